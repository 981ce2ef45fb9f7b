#!/usr/bin/env python3
"""`dfs nbd attach -socket` and `dfs nbd detach`: what the relay's client sees of failures, and what the commands say.
sim: yes"""
import contextlib
import os
import random
import signal
import socket
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.nbd import Disks, Gateway, Rejected
from kit.network import make_network
from kit.node import Server
from kit.system import free_port, run
from kit.vdisk.relay import Relay
from kit.wait import eventually

MIB = 1 << 20


class Attached(contextlib.ExitStack):
    """A server, the gateways a and b, and a relay for both, whose `client` has written to the disk 'vm'."""

    def __init__(self):
        super().__init__()
        self.server = Server(o.dfs)
        self.callback(self.server.abort)
        self.disks = Disks(o.dfs, self.server.master)
        self.disks.create('vm', '16m')
        self.a, self.b = (self.enter_context(Gateway(o.dfs, self.server.master, name=x, unix=x == 'b').start()) for x in 'ab')
        self.relay = self.new_relay().start()
        self.client = self.enter_context(self.relay.connect('vm', timeout=300))
        self.client.write(0, b'one')

    def new_relay(self, disk='vm'):
        return self.enter_context(Relay(o.dfs, disk, [self.a, self.b]))

    def attached(self):
        return self.disks.attachment('vm')[0]


def requests_pass_through(c):
    rng = random.Random(seed_of('requests'))
    with Attached() as s:
        data = rng.randbytes(9 * MIB)
        s.client.write(1, data)
        c.ok('a request may be larger than the memory of the relay', s.client.read(1, len(data)) == data)
        reads = {}
        for _ in range(600):
            at, length = rng.randrange(8 * MIB), rng.choice([1, 512, 4096, 40000] * 10 + [MIB])
            reads[s.client.submit(nbd.READ, at + 1, length)] = data[at:at + length]
        c.ok('and more may be in flight than it holds', all(x.data == reads[x.cookie] for x in [s.client.reply() for _ in reads]))
        s.client.trim(4096, 4096), s.client.zero(8192, 10), s.client.flush()
        c.equal('trim, write zeroes and flush', s.client.read(4096, 4106), bytes(4106))
        bad = [(nbd.READ, 16 * MIB, 1), (nbd.READ, 0, 33 * MIB), (nbd.READ, 0, 0), (nbd.WRITE, 16 * MIB, 1, b'x'), (99, 0, 1)]
        c.equal('invalid ones get their errors', [s.client.request(*x).error for x in bad], [nbd.EINVAL] * 3 + [nbd.ENOSPC, nbd.EINVAL])
        s.client.send(b'x' * 28)
        c.equal('a wrong magic ends only that connection', (s.client.read_until_closed(), s.relay.connect().read(0, 1)), (b'', b'o'))


def the_socket_serves_one_client(c):
    def rejection(export):
        try:
            s.relay.connect(export).close()
        except Rejected as e:
            return e.message
        return ''
    with Attached() as s:
        c.ok('a second one is rejected', 'another client uses this socket' in rejection(''))
        c.ok('so is another name', 'serves another disk' in rejection('other'))
        with s.relay.connect(None).greet() as asking:
            c.equal('but it may list the disk', asking.exports(), ['vm'])
            asking.send(nbd.OPTION_MAGIC + struct.pack('>II', nbd.OPT_GO, MIB))
            c.equal('an option that is too long ends its connection', asking.read_until_closed(), b'')
        s.a.freeze()
        s.client.submit(nbd.WRITE, 0, data=b'old')
        s.client.close()
        with s.relay.connect() as successor:
            successor.submit(nbd.WRITE, 0, data=b'new')
            s.a.thaw()
            successor.await_replies(0)
            c.equal('the next one writes after the last', successor.read(0, 3), b'new')


def restarts_are_pauses(c):
    with Attached() as s:
        for n, gateway in enumerate([s.a, s.b] * 2):
            began = time.monotonic()
            gateway.end()
            s.client.write(n, b'x')
            c.ok(f'the client leaves {gateway}, which stops', time.monotonic() - began < 10, time.monotonic() - began)
            gateway.start()
        s.a.kill(), s.b.kill()
        s.client.submit(nbd.WRITE, 4, data=b'y')
        time.sleep(90)
        c.ok('without gateways it waits, and the log says why', s.relay.says("disk 'vm' waits for a gateway"))
        s.b.start()
        s.client.await_replies(0)
        c.equal('and then goes on, and no fence is left', (s.client.read(0, 5), s.disks.attachment('vm')[2]), (b'xxxxy', []))
        s.a.start(), s.b.freeze()
        time.sleep(100)
        c.ok('an idle relay leaves a frozen gateway before it loses the disk', 'attached to the host' in s.new_relay().rejection())
        c.equal('and goes on', s.client.read(0, 5), b'xxxxy')


def a_killed_relay_continues(c):
    with Attached() as s:
        s.relay.kill()
        began = time.monotonic()
        with s.relay.start().connect() as client:
            c.ok('as the same client, so without a wait', client.read(0, 3) == b'one' and time.monotonic() - began < 10)
            c.ok('a second relay for the socket is rejected', 'already serves' in s.relay.rejection())
        s.relay.kill()
        s.disks.must('release', 'vm', '-force')
        c.ok('but not after it has lost the disk', 'dfs nbd detach vm -socket' in s.relay.rejection())
        c.equal('that removes what it has left', (s.relay.detach()[0], os.path.exists(s.relay.address)), (0, False))
        c.equal('and a new one starts', s.relay.start().connect().read(0, 3), b'one')


def a_fence_is_an_error(c):
    with Attached() as s:
        s.disks.must('release', 'vm', '-force')
        c.equal('for every request', [s.client.request(*x).error for x in [(nbd.WRITE, 0, 3, b'bad'), (nbd.READ, 0, 3), (nbd.FLUSH,)]],
                [nbd.EIO] * 3)
        c.ok('the log says why', s.relay.says('has taken the disk from this host'))
        c.equal('no byte has changed', s.a.probe('vm'), b'one')
        c.equal('and it can be detached', s.relay.detach('-force'), (0, "detached 'vm'\n"))


def a_disk_grows(c):
    with Attached() as s:
        s.disks.must('resize', 'vm', '32m')
        s.client.write(0, b'two')
        s.client.close()

        def size():
            with contextlib.suppress(Rejected), s.relay.connect() as client:
                return client.size
        c.ok('for the next client, without -reconnect', eventually(lambda: size() == 32 * MIB))


def a_detach_frees_the_disk(c):
    with Attached() as s:
        status, text = s.relay.detach()
        c.ok('not while it has a client', status == 1 and 'stop it first' in text and s.client.read(0, 3) == b'one', text)
        s.client.disconnect()
        c.equal("the client's own end leaves it attached", bool(s.attached()), True)
        c.equal('the command ends the relay', (s.relay.detach(), s.relay.p.wait()), ((0, "detached 'vm'\n"), 0))
        c.equal('at once', (s.attached(), s.b.rejection('vm'), os.path.exists(s.relay.address)), ('', '', False))
        c.ok('a second one says so', 'is not attached' in s.relay.detach()[1])


def a_stop_ends_without_gateways(c):
    with Attached() as s:
        s.a.freeze(), s.b.freeze()
        s.client.submit(nbd.WRITE, 0, data=b'two')
        time.sleep(1)
        began = time.monotonic()
        status, text = s.relay.detach('-force')
        c.ok('after half a minute', status == 0 and 'no gateway has confirmed' in text and 29 < time.monotonic() - began < 40, text)
        c.equal('and the request fails', s.client.reply().error, nbd.EIO)


def a_shutdown_limits_the_wait(c):
    with Attached() as s:
        s.relay.p.send_signal(signal.SIGUSR1)
        time.sleep(100)
        s.a.kill()
        s.client.write(0, b'two')
        c.equal('an idle time and a failover are no error', s.client.read(0, 3), b'two')
        s.b.kill()
        began = time.monotonic()
        c.equal('without gateways a request fails', s.client.request(nbd.WRITE, 0, data=b'bad').error, nbd.EIO)
        c.ok('after a minute', 59 < time.monotonic() - began < 70, time.monotonic() - began)
        c.ok('the log says why', s.relay.says('the host is shutting down'))
        c.equal('the relay stops at once', s.relay.end(5), 0)


def a_failed_start_says_why(c):
    with Attached() as s:
        c.ok('the disk is in use', 'detach it there' in s.new_relay().rejection())
        c.ok('there is no such disk', 'no such disk' in s.new_relay('other').rejection())
        c.ok('no gateway runs', 'Connection refused' in Relay(o.dfs, 'vm', [f'127.0.0.1:{free_port()}']).rejection())
        s.disks.create('other')
        blocked = s.new_relay('other')
        with open(blocked.address, 'w'):
            c.ok('a file is in the way', 'cannot listen' in blocked.rejection() and os.path.exists(blocked.address))
        c.equal('which leaves the disk free', s.disks.attachment('other')[0], '')
        for words in ['vm@s'], ['a/b'], [], ['vm', '-gateway=a b:c'], ['vm', '-tls=nowhere']:
            status, text = run([o.dfs, 'nbd', 'attach', '-foreground', f'-socket={blocked.address}', *words])
            c.ok(f'{words} is invalid', status == 2 and text.count('\n') == 1, text)


def begin_migration(s):
    """The target's relay and its client.  It tries the source's gateway first."""
    s.disks.must('migrate', 'vm', f'-to={socket.gethostname()}')
    relay = s.new_relay().start()
    return relay, s.enter_context(relay.connect(timeout=300))


def a_disk_migrates_between_relays(c):
    with Attached() as s:
        relay, target = begin_migration(s)
        seen = []
        for n in range(4):
            s.client.write(0, b'%03d' % n)
            seen.append(target.read(0, 3))
            if n in (1, 2):
                [s.a, s.b][n - 1].restart()
        c.equal('the target reads every write of the source, also across restarts', seen, [b'%03d' % n for n in range(4)])
        time.sleep(100)
        c.ok('a third is rejected, however long both are idle', s.new_relay().rejection() and s.b.rejection('vm'))
        target.write(0, b'new')
        c.equal("the target's first write fences the source", (s.client.request(nbd.WRITE, 0, data=b'old').error, target.read(0, 3)),
                (nbd.EIO, b'new'))
        c.equal('which can be detached', s.relay.detach('-force'), (0, "detached 'vm'\n"))
        back = begin_migration(s)[1]
        c.equal('a source may also end first', relay.detach('-force'), (0, "detached 'vm'\n"))
        back.write(1, b'o')
        c.equal('which ends the migration', (back.read(0, 3), s.disks.attachment('vm')[1:]), (b'now', ('', [])))


def a_failed_migration_leaves_the_source_running(c):
    with Attached() as s:
        relay, target = begin_migration(s)
        target.read(0, 3)
        relay.detach('-force')
        s.client.write(0, b'two')
        c.ok('the end of the target uses up the admission', 'attached to the host' in s.new_relay().rejection())
        relay, target = begin_migration(s)
        s.client.write(0, b'333')
        s.disks.must('migrate', 'vm', '-cancel')
        c.equal('a cancel fences the target', (target.request(nbd.WRITE, 0, data=b'bad').error, s.client.read(0, 3)), (nbd.EIO, b'333'))
        relay.detach('-force')
        relay, target = begin_migration(s)
        target.read(0, 3)
        relay.kill()
        s.client.write(0, b'444')
        c.equal('a killed target only makes it pause', s.client.read(0, 3), b'444')
        s.disks.must('migrate', 'vm', '-cancel')
        s.disks.must('migrate', 'vm', '-to=another-host')
        c.ok('an admission is for one host', 'attached to the host' in s.new_relay().rejection())


def a_dead_host_loses_the_disk(c):
    """It dies in the middle of large reads, so its gateway has bytes to send and sends no keepalives."""
    with make_network() as network, contextlib.ExitStack() as stack:
        server = Server(o.dfs)
        stack.callback(server.abort)
        Disks(o.dfs, server.master).create('vm')
        gateway = Gateway(o.dfs, server.master, ['-whiteList=0.0.0.0/0'], host=network.new_host())
        old, new = (stack.enter_context(Relay(o.dfs, 'vm', [gateway], host=network.new_host())) for _ in range(2))
        for node in gateway, old, new:
            network.connect(node)
        stack.enter_context(gateway.start())
        client = stack.enter_context(old.start().connect(timeout=300))
        client.write(0, b'one')
        for _ in range(8):
            client.submit(nbd.READ, 0, MIB)
        client.reply()
        network.cut(old, gateway), network.cut(gateway, old)
        began = time.monotonic()
        new.start(wait=False).wait('the takeover', new.is_ready, 300)
        c.ok('within 90 s', time.monotonic() - began < 90, time.monotonic() - began)
        network.heal()
        cookie = client.submit(nbd.WRITE, 0, data=b'bad')
        errors = {x.cookie: x.error for x in [client.reply() for _ in range(8)]}
        c.equal('when it returns, it changes nothing', (errors[cookie], new.connect().read(0, 3)), (nbd.EIO, b'one'))


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [requests_pass_through, the_socket_serves_one_client, restarts_are_pauses, a_killed_relay_continues, a_fence_is_an_error,
                   a_disk_grows, a_detach_frees_the_disk, a_stop_ends_without_gateways, a_shutdown_limits_the_wait, a_failed_start_says_why,
                   a_disk_migrates_between_relays, a_failed_migration_leaves_the_source_running, a_dead_host_loses_the_disk])
checks.done()

#!/usr/bin/env python3
"""The rules for a client that names itself, at gateways and masters: who gets its disk, and when it loses it.
sim: yes"""
import contextlib
import os
import socket
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of
from kit.nbd import Disks, Gateway, Rejected
from kit.node import Server
from kit.system import run, temp_dir
from kit.vdisk.relay import CAN_MOVE, OPT_CLIENT, RECONNECTS, REP_DETACHED, client_data, connect_as
from kit.wait import eventually, wait_for

SILENCE_S = 60


def rejection(gateway, *name, **more):
    """The error, or None."""
    try:
        connect_as(gateway, 'vm', *name, **more).close()
    except Rejected as e:
        return e
    return None


def insist(gateway, *name, **more):
    """Connects as a relay does, which tries again if a gateway has no lease yet."""
    def once():
        with contextlib.suppress(Rejected, ConnectionError):
            return connect_as(gateway, 'vm', *name, **more)
    return wait_for('the connection', once, 3 * SILENCE_S)


def is_closed(client):
    with contextlib.suppress(ConnectionError):
        client.write(0, b'bad')
        return False
    return True


class SharedDisk(contextlib.ExitStack):
    """A server, the gateways a and b, and the disk 'vm', to which client 1 on host1 has written through a."""

    def __init__(self, masters_age_s=0):
        super().__init__()
        self.server = Server(o.dfs)
        self.callback(self.server.abort)
        self.disks = Disks(o.dfs, self.server.master)
        self.disks.create('vm')
        self.a, self.b = (self.enter_context(Gateway(o.dfs, self.server.master, ['-lease=4s'], name=x).start()) for x in 'ab')
        time.sleep(masters_age_s)
        self.first = self.enter_context(connect_as(self.a, 'vm', 1, 10))
        self.first.write(0, b'one')

    def state(self):
        return self.disks.attachment('vm', a=self.a, b=self.b)


def a_client_moves_without_a_fence(c):
    with SharedDisk() as s:
        c.equal('the attachment names its host', s.state(), ('host1', '', []))
        with insist(s.b, 1, 20, RECONNECTS) as second:
            c.ok('another gateway takes over, and the earlier connection is closed', second.read(0, 3) == b'one' and is_closed(s.first))
            c.ok('a lower number is rejected at either', rejection(s.a, 1, 15, RECONNECTS) and rejection(s.b, 1, 15, RECONNECTS))
            second.write(0, b'two')
            with connect_as(s.b, 'vm', 1, 30, RECONNECTS) as third:
                c.ok('a higher one closes the earlier connection at the same gateway', third.read(0, 3) == b'two' and is_closed(second))
                s.b.kill()
        with insist(s.a, 1, 40, RECONNECTS) as fourth:
            c.equal('it returns to its first gateway', (fourth.read(0, 3), s.state()), (b'two', ('host1', '', [])))
            s.server.restart().wait_ready()
            c.equal('the masters have stored it', s.state(), ('host1', '', []))


def others_are_rejected_while_it_lives(c):
    with SharedDisk() as s:
        def check_rejected(when):
            texts = [text for g in (s.a, s.b) for text in (str(rejection(g, 2, 1, host='host2')), g.rejection('vm'))]
            c.ok(f'{when}, both gateways reject named and other clients', all('attached to the host host1' in x for x in texts), texts)
        time.sleep(2 * SILENCE_S)
        check_rejected('while it is idle')
        s.first.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
        s.first.close()
        time.sleep(SILENCE_S / 3)
        check_rejected('after a reset')
        s.a.restart()
        check_rejected('after a restart of its gateway')
        for words in ('rm', 'vm'), ('rename', 'vm', 'other'), ('migrate', 'vm', f'-to={s.b.label}'):
            status, text = s.disks.run(*words)
            c.ok(f'{words[0]} fails', status == 1 and 'attached to the host host1' in text, text)
        insist(s.a, 1, 20, RECONNECTS).close()
        s.a.kill(), s.b.kill()
        time.sleep(2 * SILENCE_S)
        s.a.start(), s.b.start()
        check_rejected('after it has had no gateway for long')
        with insist(s.b, 1, 30, RECONNECTS) as again:
            c.equal('and it goes on', again.read(0, 3), b'one')


def a_new_client_is_protected_at_once(c):
    """Its gateway stops before a renewal has reported the client, and the minute of a new leader is over."""
    with SharedDisk(2 * SILENCE_S) as s:
        s.a.end()
        c.ok('from another', 'attached to the host host1' in str(rejection(s.b, 2, 1, host='host2')))


def a_migration_keeps_only_recorded_connections(c):
    """A connection that the masters do not know could take the disk back from a later one, and repeat an old write."""
    with SharedDisk() as s:
        s.disks.must('migrate', 'vm', '-to=host2')
        with insist(s.b, 2, 10, host='host2'), connect_as(s.b, 'vm', 2, 20, RECONNECTS, host='host2') as unrecorded:
            s.first.write(0, b'two')
            c.equal('another is closed when its gateway gives up the disk', unrecorded.read_until_closed(), b'')
        with insist(s.b, 2, 30, RECONNECTS, host='host2') as recorded:
            s.first.write(0, b'333')
            c.equal('the next one stays', recorded.read(0, 3), b'333')


def a_release_needs_force(c):
    with SharedDisk() as s:
        s.a.end()
        status, text = s.disks.run('release', 'vm')
        c.ok('also between two connections', status == 1 and 'attached to the host host1' in text and '-force' in text, text)
        with insist(s.b, 1, 20, RECONNECTS) as again:
            c.equal('the client goes on', again.read(0, 3), b'one')


def a_silent_client_loses_the_disk(c):
    with SharedDisk() as s:
        s.first.close()
        began = time.monotonic()
        second = insist(s.a, 2, 1, host='host2')
        c.ok('after a minute', SILENCE_S - 2 <= time.monotonic() - began < 90, time.monotonic() - began)
        second.write(0, b'two')
        c.equal('its reconnect is fenced', [rejection(g, 1, 20, RECONNECTS).code for g in (s.a, s.b)], [REP_DETACHED] * 2)
        second.disconnect()
        c.ok('the other client ends', eventually(lambda: s.state() == ('', '', [])))
        c.equal('a reconnect does not take the free disk', rejection(s.a, 1, 30, RECONNECTS).code, REP_DETACHED)
        c.equal('a guest gets it at once', s.b.connect('vm').read(0, 3), b'two')


def commands_end_the_attachment(c):
    for words in ('release', 'vm', '-force'), ('rollback', 'vm@s', '-force'), ('rm', 'vm', '-snapshots', '-force'):
        with SharedDisk() as s:
            s.disks.snapshot('vm@s')
            c.equal('a snapshot leaves it', s.first.read(0, 3), b'one')
            if words[0] != 'release':
                s.first.close()
            s.disks.must(*words)
            if words[0] == 'rm':
                s.disks.create('vm')
            c.equal(f'{words[0]} fences the client', rejection(s.a, 1, 20, RECONNECTS).code, REP_DETACHED)
            c.ok('and no gateway', s.state() == ('', '', []) and s.a.rejection('vm') == '')


def the_advice_on_an_ended_lease_works(c):
    with SharedDisk() as s:
        def advice():
            findings = json_of(ask(s.server.master, '/cluster/health')[2]).get('Findings', [])
            return ''.join(f['Advice'] for f in findings if f['Kind'] == 'vdisk_lease')
        s.a.kill()
        command = wait_for('the finding', advice, 3 * SILENCE_S).partition('dfs nbd release')[2].split()
        status, text = run([o.dfs, 'nbd', 'release', *command])
        c.ok('the command releases the disk', status == 0 and s.state()[0] == '', (command, text))


def a_guest_keeps_its_disk(c):
    server = Server(o.dfs)
    disks = Disks(o.dfs, server.master)
    disks.create('vm')
    with Gateway(o.dfs, server.master, ['-lease=4s']).start() as a, Gateway(o.dfs, server.master).start() as b, a.connect('vm') as guest:
        guest.write(0, b'one')
        c.ok('while it is connected', all('a guest has it' in str(rejection(g, 1, 1)) for g in (a, b)))
        a.kill()
        time.sleep(2 * SILENCE_S)
        c.ok('and long after its gateway has died', 'dfs nbd release vm' in str(rejection(b, 2, 1)))
        for path in 'missing/key', 'missing/', '.':
            status, text = disks.run('key', 'new', 'vm', '-gateway=node1:10809', f'-keyFile={temp_dir()}/{path}')
            c.ok(f'a key whose file cannot be written is rejected ({path})', status == 1 and 'cannot write' in text, text)
        disks.must('release', 'vm')
        with connect_as(b, 'vm', 3, 1) as client:
            c.equal('until the operator releases it', (client.read(0, 3), disks.attachment('vm', a=a)), (b'one', ('host1', '', ['a'])))
    server.abort()


def a_gateway_without_its_lease_sends_the_client_on(c):
    with SharedDisk() as s:
        s.server.freeze()
        c.equal('it closes the connection', s.first.read_until_closed(), b'')
        c.equal('and keeps no reconnect waiting', [rejection(g, 1, 20, RECONNECTS).code for g in (s.a, s.b)], [nbd.REP_SHUTDOWN] * 2)
        s.server.thaw()
        with insist(s.a, 1, 30, RECONNECTS) as again:
            c.equal('the client goes on later', again.read(0, 3), b'one')


def a_gateway_may_stop_if_the_client_can_move(c):
    def obstacle():
        text = run([o.dfs, 'ok-to-stop', f'-master={s.server.master}', s.a.label])[1]
        return "is in use, such as 'vm'" in text
    with SharedDisk() as s:
        c.ok('not if it knows only that one', obstacle())
        with connect_as(s.a, 'vm', 1, 20, RECONNECTS | CAN_MOVE):
            c.ok('if it knows another', eventually(lambda: not obstacle()))
            s.b.end()
            c.ok('and that runs', eventually(obstacle))


def a_malformed_name_is_rejected(c):
    good = client_data(1, 1)
    with SharedDisk() as s, s.b.connect().greet() as client:
        for data in (b'', good[:-1], good + b'x', client_data(0, 1), client_data(1, 0), client_data(1 << 62, 1), client_data(1, 1 << 63),
                     client_data(1, 1, 4), *(client_data(1, 1, host=x) for x in ('', 'a b', 'a\0', '<', 'x' * 65))):
            try:
                client.option(OPT_CLIENT, data)
                c.ok(f'{data!r}', False)
            except Rejected as e:
                c.equal(f'{data!r}', e.code, nbd.REP_INVALID)


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [a_client_moves_without_a_fence, others_are_rejected_while_it_lives, a_silent_client_loses_the_disk,
                   a_new_client_is_protected_at_once, a_migration_keeps_only_recorded_connections, a_release_needs_force,
                   commands_end_the_attachment, a_guest_keeps_its_disk, a_gateway_without_its_lease_sends_the_client_on,
                   a_gateway_may_stop_if_the_client_can_move, a_malformed_name_is_rejected, the_advice_on_an_ended_lease_works])
checks.done()

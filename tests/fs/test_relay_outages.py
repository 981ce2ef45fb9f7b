#!/usr/bin/env python3
"""Mounts with a key go on when a relay responds but cannot do its work, or when what they know of it is outdated.  The cluster has
keys and TLS.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import errno
import json
import os
import random
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.backup.mirror import Mirror
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import volumes_of
from kit.fs import peer
from kit.fs.calls import DIRECT_READ_BYTES
from kit.fs.faults import SHORT_INTERVALS, DrivenMount
from kit.fs.relay_nodes import DEFAULT_GROWTH, FILE_BYTES, PATIENCE_OF_MOUNT_S, RelayNodes, random_files, read_all, write_all
from kit.fs.relays import LARGE_BUFFER, RelayClient
from kit.fs.servers import FsGateway
from kit.machines import make_machines
from kit.network import Simulated
from kit.security.deployment import secured
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
rng = random.Random(seed_of('outages'))
EBUSY = -17  # needle/err.h
MIB = 1 << 20
FIVE = 'a a a a a'
BY_DEMAND = [DEFAULT_GROWTH, '-growth.copy3=0']
FIRST_GRANT_S = 5  # that a relay waits for one
ROUTE_LIFE_S = GRANT_LIFE_S = 65
SILENT_GRANT_S = 30  # with SHORT_INTERVALS
RELAY_MEMORY_MIB = 192  # for large requests
STALLED_SENDER_S = 60


def seconds_of(action, *more):
    began = time.monotonic()
    action(*more)
    return round(time.monotonic() - began, 1)


def error_of(action, *more):
    try:
        action(*more)
    except OSError as e:
        return e.errno
    return 0


def read_uncached(mount, files):
    for name, content in files.items():
        with mount.calls.opened(name, os.O_RDONLY | os.O_DIRECT):
            found = b''.join(mount.calls.read_direct(x) for x in range(0, len(content), DIRECT_READ_BYTES))
        assert found == content, name


def write_new(mount, files, count):
    """Adds them to `files`."""
    new = random_files(rng, count)
    write_all(mount, new)
    files.update(new)


def written_files(s):
    """How many the gateways have stored, with the repeated ones."""
    return sum(g.relayed('write', role) for g in s.gateways if g.running for role in ('relay', 'holder')) / FILE_BYTES


def check_contents(c, s, files):
    read_all(s.keyed_mount(reachable=sum(g.running for g in s.gateways)), files)
    report = json.loads(s.holder().fs('check', '-json')[1])
    c.ok('a new mount has read everything, and the check is clean', report['Clean'], report)


def node_of(s, gateway):
    return next(x for x in s.volume_nodes if x.host == gateway.host)


def delays_during(mount, files, seconds):
    """Writes one file and reads one, twice a second.  Returns the durations of the calls that have had to wait."""
    end, durations = time.monotonic() + seconds, []
    while time.monotonic() < end:
        durations.append(seconds_of(write_new, mount, files, 1))
        durations.append(seconds_of(read_uncached, mount, dict([rng.choice(list(files.items()))])))
        time.sleep(0.5)
    return [x for x in durations if x >= 0.5]


# ---- a relay that responds, but cannot work ----

def cut_off(s, relay, what, stack):
    if what == 'all_volume_servers':
        for node in s.volume_nodes:
            s.cut_between(relay, node, [node.port])
    elif what == 'the_masters':
        s.cut_between(relay, s[0], [s[0].port])
    else:
        stack.enter_context(simulation.disk_at(node_of(s, relay).data).fault('hanging'))


def a_relay_loses(c, what):
    """The pauses between its probes double, so two minutes have at most eight attempts."""
    with RelayNodes(o.dfs, FIVE, '002', BY_DEMAND) as s:
        for node in s.volume_nodes:
            simulation.disk_at(node.data)
        mount, relay, files = s.up().keyed_mount(), s.relay(), {}
        write_new(mount, files, 15)
        with contextlib.ExitStack() as stack:
            cut_off(s, relay, what, stack)
            delays = delays_during(mount, files, 120)
        print(f'# delays: {delays}')
        c.ok('no call waits for long', max(delays, default=0) <= FIRST_GRANT_S + PATIENCE_OF_MOUNT_S, delays)
        c.ok('some wait, but few', 1 <= len(delays) <= 8, delays)
        c.equal('the other relays take its writes', s.holder().relayed('write', 'holder') // FILE_BYTES, 0)
        s.network.heal()
        s.await_relays(mount, 5)
        index = s.gateways.index(relay)
        c.ok('it is used again', eventually(lambda: time.sleep(2) or s.shares('write', lambda: write_new(mount, files, 5))[index]))
        check_contents(c, s, files)


# ---- stale routes ----

def drain(s, node):
    s.wait('the drain', lambda: run([o.dfs, 'volume', 'drain', f'-master={s.masters}', node.volume])[0] == 0)


def routes_follow_a_drain(c):
    """With one replica, the mount's route and the relay's lookup name only the drained node."""
    with RelayNodes(o.dfs, FIVE, '000', ['-growth.copy1=0']).up() as s:
        mount, relay, files = s.keyed_mount(), s.relay(), {}
        index, node = s.gateways.index(relay), node_of(s, relay)
        write_new(mount, files, 5)
        time.sleep(GRANT_LIFE_S)  # the first grants were opened before every node had a volume
        write_new(mount, files, 10)
        c.ok('the node relays reads', s.shares('read', lambda: read_uncached(mount, files))[index] > 0)
        drain(s, node)
        c.equal('it has no volume left', list(volumes_of(node.volume)), [])
        took_s = seconds_of(lambda: c.ok('the old route is used', s.shares('read', lambda: read_uncached(mount, files))[index] > 0))
        c.ok('without delay', took_s < 1, took_s)
        c.ok('nor do writes wait, whose grants name the moved volumes', (took_s := seconds_of(write_new, mount, files, 15)) < 1, took_s)
        c.equal('no task has moved', s.fallbacks(), 0)
        time.sleep(ROUTE_LIFE_S)
        read_uncached(mount, files)
        c.equal('the new routes omit the node', s.shares('read', lambda: read_uncached(mount, files))[index], 0)
        check_contents(c, s, files)


def routes_follow_a_replaced_node(c):
    """The old node loses its power, so until it is drained, it does not even refuse connections."""
    with RelayNodes(o.dfs, FIVE, '002', BY_DEMAND).up() as s:
        mount, relay, files = s.keyed_mount(), s.relay(), {}
        node, s.admin = node_of(s, relay), s.holder()
        write_new(mount, files, 15)
        read_uncached(mount, files)
        for other in s.everybody() + [mount]:
            s.cut_between(relay, other)
        s.gateways.remove(relay.kill())
        s.volume_nodes.remove(node.kill())
        delays = delays_during(mount, files, 30)
        print(f'# delays: {delays}')
        c.ok('the calls wait for a few seconds in all', sum(delays) < 15, delays)
        drain(s, node)
        s.network.heal()  # a loop of a relay that has not read from that node yet would still wait a second for it
        s.cut_between(relay, mount)
        successor = s.add_gateway(s.add_in('a').start(), 'a').up()
        c.equal('no call waits while its successor joins', delays_during(mount, files, 10), [])
        c.ok('which relays within these seconds', successor.relayed('write') > 0)
        c.equal('the mount has forgotten the old one', s.admin.reachable_relays('home')[mount.path], (5, 5))
        check_contents(c, s, files)


# ---- closed grants ----

def leave_only_relays(s, mount):
    """A relay's response to a write is small.  That to a ping is large, so the mount finds no forwarder."""
    s.network.cut(mount, s.holder())
    for gateway in s.gateways:
        simulation.limit_packet_size(gateway.host, mount.host)


def a_late_commit_writes_again(c):
    with RelayNodes(o.dfs, FIVE, '002', BY_DEMAND).up() as s, concurrent.futures.ThreadPoolExecutor() as pool:
        mount, files = s.keyed_mount(), random_files(rng, 1)
        [(name, content)] = files.items()
        mount.calls.open(name, os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        mount.calls.write(content)
        leave_only_relays(s, mount)
        syncing = pool.submit(mount.calls.fsync)
        time.sleep(2 * GRANT_LIFE_S)
        c.equal('a relay has stored the needle, which is not committed', (written_files(s), syncing.done()), (1, False))
        s.network.heal()
        syncing.result(PATIENCE_S)
        c.equal('it is stored once more', written_files(s), 2)
        check_contents(c, s, files)


def a_relay_writes_under_a_closed_grant(c):
    """The holder's timers are faster than the relay's, as if that machine had been paused without noticing."""
    with RelayNodes(o.dfs, FIVE, '002', BY_DEMAND) as s:
        for gateway in s.gateways:
            gateway.env.update(SHORT_INTERVALS)
        relay, files = s.up().relay(), {}
        relay.end()
        relay.env = {name: value for name, value in relay.env.items() if name not in SHORT_INTERVALS}
        relay.start('-loops=1').wait_serving()  # each loop has grants of its own
        mount = s.keyed_mount()
        write_new(mount, files, 10)
        time.sleep(1.5 * SILENT_GRANT_S)
        took_s = seconds_of(write_new, mount, files, 10)
        repeated = written_files(s) - len(files)
        c.ok('the commits of its needles are rejected, and other relays store them', 1 <= repeated <= 3, repeated)
        c.ok('without delay', took_s < 1, took_s)
        time.sleep(GRANT_LIFE_S - 1.5 * SILENT_GRANT_S)
        shares = s.shares('write', lambda: write_new(mount, files, 10))
        c.equal('its next renewal ends that', shares, [2] * 5)
        relay.freeze()
        time.sleep(GRANT_LIFE_S)
        relay.thaw()
        repeated, relayed_bytes = written_files(s) - len(files), relay.relayed('write')
        s.wait('its next write', lambda: time.sleep(1) or write_new(mount, files, 5) or relay.relayed('write') > relayed_bytes)
        repeated = written_files(s) - len(files) - repeated
        c.ok('a relay that was stopped meanwhile causes few repetitions', repeated <= 2, repeated)
        check_contents(c, s, files)


# ---- a relay without memory ----

@contextlib.contextmanager
def stalled_senders(s, relay):
    """They have another key, and take all of the relay's memory for large requests."""
    client = RelayClient(s.holder().new_key('home'), relay)
    request = client.request(peer.TASK, bytes(8 * MIB - 1024))
    head = b'POST /tasks HTTP/1.1\r\nHost: relay\r\nContent-Length: %d\r\n\r\n' % len(request)
    with contextlib.ExitStack() as stack:
        for _ in range(RELAY_MEMORY_MIB // 8):
            stack.enter_context(socket.create_connection((relay.host, relay.peer_port), PATIENCE_S)).sendall(head + request[:-1])
        time.sleep(1)
        assert client.write(FILE_BYTES)[0] == EBUSY
        yield stack


def a_busy_relay_keeps_its_task(c):
    def begin_writes():
        """One of five meets the relay."""
        writing = pool.submit(write_new, mount, files, 5)
        time.sleep(10)
        c.equal('the write waits, and does not move', (writing.done(), s.fallbacks() - fallbacks), (False, 0))
        return writing

    with concurrent.futures.ThreadPoolExecutor() as pool, RelayNodes(o.dfs, FIVE, '002', BY_DEMAND).up() as s:
        mount, other, relay, files, fallbacks = s.keyed_mount(), s.keyed_mount(), s.relay(), {}, 0
        write_new(mount, files, 5)
        with stalled_senders(s, relay):
            writing = begin_writes()
            c.ok('other calls of that mount do not', seconds_of(mount.connect().write_file, 'small', b'x' * 100000) < 0.5)
        c.ok('it ends soon after the memory is free', (took_s := seconds_of(writing.result, PATIENCE_S)) < 1.5, took_s)
        c.equal('at that relay, and once', [g.relayed('write') / FILE_BYTES for g in s.gateways], [2] * 5)

        with stalled_senders(s, relay):
            c.ok('small reads still have memory', (took_s := seconds_of(read_uncached, other, files)) < 1, took_s)
            took_s = seconds_of(write_new, mount, files, 5)
            c.ok('senders that stay silent lose the memory after a minute', STALLED_SENDER_S / 2 < took_s < STALLED_SENDER_S + 2, took_s)

        with stalled_senders(s, relay):
            writing = begin_writes()
            relay.kill()
            c.ok('the write leaves a relay that dies', (took_s := seconds_of(writing.result, PATIENCE_S)) < 1.5, took_s)
        relay.up()
        check_contents(c, s, files)

        s.await_relays(mount, 5)
        fallbacks = s.fallbacks()
        with stalled_senders(s, relay):
            writing = begin_writes()
            s.holder().must('key', 'rm', 'home', f'{RelayClient(s.key, relay).id:016x}')
            c.equal('and fails when its key is removed', error_of(writing.result, 2), errno.EACCES)


# ---- full disks ----

def full_nodes(c):
    if not simulation.may_mount():
        return c.skip('full disks', 'it needs small disks')
    with RelayNodes(o.dfs, FIVE, '002', BY_DEMAND) as s, make_machines(s.network) as machines, contextlib.ExitStack() as stack:
        for node, disk_mb in zip(s.volume_nodes, (128, 128, 192, 192, 256)):
            machines.equip(node, disk_mb)
            stack.callback(node.kill)
        mount, files = s.up().keyed_mount(), {}
        write_new(mount, files, 15)
        for count, node in enumerate(s.volume_nodes[:2], 1):
            s.network.fill(node)
            delays = delays_during(mount, files, 20)
            print(f'# delays: {delays}')
            c.ok(f'with {count} of 5 full, calls wait for a few seconds in all', sum(delays) < 10, delays)
        for node in s.volume_nodes:
            s.network.fill(node)
        began = time.monotonic()
        c.equal('with all full, a write fails', error_of(write_new, mount, files, 50), errno.ENOSPC)
        c.ok('soon', (took_s := time.monotonic() - began) < 30, took_s)
        c.ok('and reads do not wait', (took_s := seconds_of(read_uncached, mount, files)) < 1, took_s)
        s.network.heal()
        s.wait('room', lambda: time.sleep(1) or error_of(write_new, mount, files, 1) == 0)
        s.await_relays(mount, 5)
        c.equal('afterwards all relays write again', s.shares('write', lambda: write_new(mount, files, 10)), [2] * 5)
        check_contents(c, s, files)


# ---- a restore ----

def a_backup_during_relayed_writes(c):
    """The grants of all relays are open in the backup, and one of them has a needle that is not committed."""
    with RelayNodes(o.dfs, FIVE, '002', BY_DEMAND).up() as s, concurrent.futures.ThreadPoolExecutor() as pool:
        mount, files, backup = s.keyed_mount(), {}, Mirror(o.dfs, s.masters)
        write_new(mount, files, 10)
        mount.calls.open('unfinished', os.O_CREAT | os.O_WRONLY)
        mount.calls.write(bytes(FILE_BYTES))
        leave_only_relays(s, mount)
        pool.submit(mount.calls.fsync)
        s.wait('the needle', lambda: written_files(s) == 11)
        backup.must()
        mount.kill()
    with backup.restored() as restored, FsGateway(o.dfs, restored.masters).up() as gateway:
        key = os.path.join(temp_dir(), 'key')
        gateway.must('key', 'renew', 'home', f'{RelayClient(s.key, gateway).id:016x}', f'-keyFile={key}')
        mount = DrivenMount(restored, 'home', {'MOUNT_KEY_FILE': key, **LARGE_BUFFER})
        restored.extras.append(mount)
        mount.up()
        mount.calls = mount.connect()
        write_new(mount, files, 3)
        read_uncached(mount, files)
        c.equal('the restored key reads what was committed, and no more', mount.calls.read_file('unfinished'), b'')
        c.ok('the check is clean', (report := json.loads(gateway.fs('check', '-json')[1]))['Clean'], report)


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the hosts of the simulation')
pace.economize()
with secured(o.dfs, Simulated()):
    run_cases(checks, [*((a_relay_loses, x) for x in ('all_volume_servers', 'the_masters', 'its_own_disk')),
                       routes_follow_a_drain, routes_follow_a_replaced_node, a_late_commit_writes_again,
                       a_relay_writes_under_a_closed_grant, a_busy_relay_keeps_its_task, full_nodes,
                       a_backup_during_relayed_writes])
checks.done()

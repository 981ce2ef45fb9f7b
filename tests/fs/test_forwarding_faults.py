#!/usr/bin/env python3
"""Mounts keep their locks, leases and limits while their calls are forwarded, and leave a forwarder, a holder or a relay that half works.
The first cases have a cluster with keys and TLS.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import http.client
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import DrivenMount
from kit.fs.forwarding import (LIMIT_S, Forwarded, block, drop_large_packets, exchange, new_mount, pass_broken_links, seconds_of,
                               start, three_nodes, within)
from kit.fs.relay_nodes import SETTLE_S, random_files, write_all
from kit.fs.relays import LARGE_BUFFER
from kit.network import Simulated
from kit.security.deployment import secured
from kit.wait import PATIENCE_S

o = arguments(__doc__)
rng = random.Random(seed_of('forwarding'))
MIB = 1 << 20


def a_mount_passes_broken_links(c, has_key):
    pass_broken_links(c, o.dfs, has_key)


def locks_and_leases_are_forwarded(c):
    with three_nodes(o.dfs) as s, concurrent.futures.ThreadPoolExecutor() as pool:
        mount, other = start(new_mount(s, True, MOUNT_WRITEBACK='1')), start(new_mount(s, True))
        mount.calls.open('lock', os.O_CREAT | os.O_RDWR)
        mount.calls.lock(True)
        other.calls.open('lock', os.O_RDWR)
        waiting = pool.submit(other.calls.lock, True)
        block(s, mount, s.holder())
        time.sleep(70)
        c.ok('a lock outlasts the time for which a silent mount keeps it', not waiting.done())
        mount.calls.lock(False)
        waiting.result(PATIENCE_S)
        waiting = pool.submit(mount.calls.lock, True)
        time.sleep(2)
        other.calls.lock(False)
        c.ok('the mount gets it back', (took_s := seconds_of(waiting.result, PATIENCE_S)) < 1.5, took_s)

        mount.calls, other.calls = mount.connect(), other.connect()
        names = [f'own/{i}' for i in range(50)]
        mount.calls.mkdir('own')
        time.sleep(3)
        for name in names:
            mount.calls.write_file(name, name.encode())
        took_s = seconds_of(lambda: c.equal('a recall brings the buffered files', len(other.calls.list('own')), len(names)))
        c.ok('before the lease would have ended', took_s < 0.5, took_s)


def a_mount_leaves_a_forwarder_that_fails(c):
    with three_nodes(o.dfs) as s:
        mount, other, holder = start(new_mount(s, True)), start(new_mount(s, True)), s.holder()
        for forwarder in [g for g in s.gateways if g is not holder] * 2:
            s.network.heal()
            block(s, mount, holder)
            drop_large_packets(mount, forwarder)
            c.ok(f'without {forwarder}', within(LIMIT_S, exchange, mount, other))


def a_mount_finds_the_next_holder(c, has_key):
    """The old one loses its lease, but its host stays as it is for the mount."""
    with three_nodes(o.dfs) as s:
        mount, other = start(new_mount(s, has_key)), start(new_mount(s, True))
        for what, begin in ('drops large packets', drop_large_packets), ('is unreachable', lambda a, b: block(s, a, b)):
            exchange(mount, other)
            old = s.holder()
            s.cut_between(old, s[0], [s[0].port])
            begin(mount, old)
            for gateway in s.gateways:
                if gateway is not old:
                    block(s, gateway, old)
            with concurrent.futures.ThreadPoolExecutor() as pool:
                writing = pool.submit(mount.calls.write_file, what, bytes(3000))
                s.wait('the takeover', lambda gone=old: s.holder() not in (gone, None))
                c.ok(f'after one that {what}', (took_s := seconds_of(writing.result, PATIENCE_S)) < 4, took_s)
            s.network.heal()
            time.sleep(SETTLE_S)


def a_relay_that_loses_large_packets_is_avoided(c):
    with three_nodes(o.dfs) as s:
        mount, relay = s.keyed_mount(), s.relay()
        drop_large_packets(mount, relay)
        durations = [time.sleep(0.5) or seconds_of(write_all, mount, random_files(rng, 1)) for _ in range(24)]
        c.equal('only one write waits', sum(x > 1 for x in durations), 1)
        s.network.heal()
        s.await_relays(mount, 3)


def a_slow_holder_is_not_bypassed(c):
    with three_nodes(o.dfs) as s, concurrent.futures.ThreadPoolExecutor() as pool:
        mount = s.keyed_mount()
        for node in s.volume_nodes:
            node.freeze()
        writing = pool.submit(mount.calls.write_file, 'slow', bytes(100000))
        time.sleep(5)
        c.ok('the write waits', not writing.done())
        for node in s.volume_nodes:
            node.thaw()
        writing.result(PATIENCE_S)
        c.ok('and no call is forwarded', 'does not respond directly' not in mount.log_text())


def a_slow_link_is_not_left(c):
    """Writes of this size go to the holder."""
    with three_nodes(o.dfs) as s, concurrent.futures.ThreadPoolExecutor() as pool:
        mount = s.keyed_mount()
        for gateway in s.gateways:
            s.network.limit([mount, gateway], 1)
        took_s = seconds_of(lambda: list(pool.map(lambda name: mount.connect().write_file(name, bytes(250000)), 'abcdefgh')))
        c.ok('2 MB at 1 Mbit/s are sent once', 15 < took_s < 20, took_s)
        c.ok('and no call is forwarded', 'does not respond directly' not in mount.log_text())


def a_forwarder_bounds_its_memory(c):
    """Nobody reads the responses.  Large ones have 192 MiB."""
    with three_nodes(o.dfs) as s, contextlib.ExitStack() as stack:
        client = Forwarded(s.key, s.relay())
        needle, responses = client.write(4 * MIB)[1], []
        for _ in range(50):
            connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(client.address)))
            connection.request('POST', client.route, client.read_request(needle, 4 * MIB))
            responses.append(connection.getresponse())
        c.equal('further reads must be repeated', [x.length > MIB for x in responses], [True] * 47 + [False] * 3)
        c.equal('small ones go on', client.read(needle), 0)
        s.admin.must('key', 'rm', 'home', f'{client.id:016x}')
        time.sleep(2)
        is_whole = False
        with contextlib.suppress(OSError, http.client.IncompleteRead):
            is_whole = len(responses[0].read()) > MIB
        c.ok('a removed key loses that memory', not is_whole)


def a_limit_applies_through_a_forwarder(c):
    with three_nodes(o.dfs) as s:
        s.admin.create('home/team')
        s.admin.must('set', 'home/team', '-rate=256k')
        mount = DrivenMount(s, 'home/team', {**LARGE_BUFFER, 'MOUNT_KEY_FILE': s.admin.new_key('home/team')})
        mount.host = s.new_host('a')
        block(s, s.adopt(mount), s.holder())
        took_s = seconds_of(write_all, start(mount), {name: bytes(MIB // 2) for name in 'abcdef'})
        c.ok('3 MiB at 256 KiB/s', 10 < took_s < 14, took_s)


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the hosts of the simulation')
with secured(o.dfs, Simulated()):
    run_cases(checks, [(a_mount_passes_broken_links, True), a_mount_leaves_a_forwarder_that_fails, locks_and_leases_are_forwarded,
                       (a_mount_finds_the_next_holder, True), a_relay_that_loses_large_packets_is_avoided, a_slow_holder_is_not_bypassed])
run_cases(checks, [(a_mount_passes_broken_links, False), (a_mount_finds_the_next_holder, False), a_forwarder_bounds_its_memory,
                   a_slow_link_is_not_left, a_limit_applies_through_a_forwarder])
checks.done()

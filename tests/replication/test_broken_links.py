#!/usr/bin/env python3
"""Whom the leader excludes when volume servers cannot reach each other, or have slow disks.
sim: yes"""
import contextlib
import itertools
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import current
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.machines import make_machines
from kit.network import make_network
from kit.system import json_in, run

o = arguments(__doc__)
checks = Checks()


@contextlib.contextmanager
def three_replicas(min_replicas='majority'):
    with make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, [f'-minReplicas={min_replicas}']) as s:
        machines.populate(s, 1, ['r1'] * 3)
        fid = s.up().requires(min_replicas).put(b'old', '002')
        yield s.converge(), fid, machines


def separate(a, b):
    network.cut(a, b)
    network.cut(b, a)


def in_sync(s, fid):
    return set(s.full(volume_of(fid)))


def all_take_a_write(s, primary, fid):
    status = primary.write(fid + '?fsync=true', os.urandom(8))
    return status in (201, 204) and len(in_sync(s, fid)) == 3


def one_end_leaves_until_it_is_needed(c):
    with three_replicas() as (s, fid, _):
        a, b, third = s.volume_nodes
        separate(a, b)
        c.equal('a write waits, and succeeds', a.write(fid, b'new'), 201)
        c.equal('the other end is stale', in_sync(s, fid), {a, third})
        c.ok('it does not serve the old version as current', current(b.volume, fid) in (b'new', None))
        s[0].restart()
        s.settled()
        c.ok('a new leader keeps that choice', s.holds(lambda: in_sync(s, fid) == {a, third}, 8))
        c.equal('a write through the stale replica succeeds', b.write(fid, b'newer'), 201)
        status, output = run([o.dfs, 'status', '-json', '-master=' + s.masters])
        risks = [f['Doing'] for f in json_in(output)['Findings'] if f['Severity'] == 'at risk']
        c.ok('the status names it as a risk', status != 0 and any(f'{b.volume} is excluded from writes' in x for x in risks), output)
        a.kill()
        s.wait('a write', lambda: third.write(fid, b'newest') in (201, 204))
        c.equal('it returns when the first end dies', (in_sync(s, fid), b.read(fid)), ({b, third}, b'newest'))


def a_server_that_reaches_no_peer_leaves_itself(c):
    with three_replicas() as (s, fid, _):
        alone, *others = s.volume_nodes
        for other in others:
            separate(alone, other)
        alone.write(fid, b'lost')
        s.wait('a write', lambda: others[0].write(fid, b'new') in (201, 204))
        c.equal('its reports take no peer out', in_sync(s, fid), set(others))
        network.heal()
        c.equal('it catches up', (s.converge().differences(volume_of(fid)), alone.read(fid)), ({}, b'new'))


def nobody_leaves_if_puts_need_all(c):
    with three_replicas('all') as (s, fid, _):
        a, b, third = s.volume_nodes
        separate(a, b)
        a.write(fid, b'lost')
        time.sleep(4)
        c.equal('the third server still writes', third.write(s.assign('002')[0], b'new'), 201)


def nobody_leaves_if_two_are_slow(c):
    with three_replicas() as (s, fid, machines):
        a, b, _ = s.volume_nodes
        with machines.flushes(a, 'slow'), machines.flushes(b, 'slow'):
            c.ok('all stay in sync', s.holds(lambda: all_take_a_write(s, a, fid), 15))


def excluded(s):
    return run([o.dfs, 'status', '-master=' + s.masters])[1].count('is excluded from writes')


def the_status_and_the_exclusion_agree_without_writes(c):
    def status():
        return run([o.dfs, 'status', '-master=' + s.masters])[1]

    with three_replicas() as (s, fid, _):
        separate(*s.volume_nodes[:2])
        s.wait('the finding', lambda: 'cannot reach the volume server' in status())
        s.wait('the exclusion', lambda: excluded(s) == 1)
        c.equal('no replica steps down before a write needs that', len(in_sync(s, fid)), 3)
        network.heal()
        s.wait('the end of the finding', lambda: 'cannot reach the volume server' not in status())
        c.equal('the exclusion has ended too', excluded(s), 0)


def most_servers_stay_if_all_links_fail(c):
    with three_replicas('1') as (s, fid, _):
        for a, b in itertools.combinations(s.volume_nodes, 2):
            separate(a, b)
        for node in s.volume_nodes:
            node.write(fid, b'lost')
        s.wait('an exclusion', lambda: excluded(s) > 0)
        c.ok('two replicas stay in sync', s.holds(lambda: len(in_sync(s, fid)) >= 2, 5))


def a_busy_server_leaves_only_once(c):
    with three_replicas() as (s, fid, machines):
        busy, other, _ = s.volume_nodes
        with machines.flushes(busy, 'slow'):
            s.wait('the exclusion', lambda: not all_take_a_write(s, other, fid) and busy not in in_sync(s, fid))
        s.wait('its return', lambda: busy in in_sync(s, fid))
        with machines.flushes(busy, 'slow'):
            c.ok('it stays under the next load', s.holds(lambda: all_take_a_write(s, other, fid), 15))


def a_disk_that_always_flushes_slowly_leaves(c):
    with three_replicas() as (s, fid, machines):
        slow, other, _ = s.volume_nodes
        disks = [machines.images[node.mdir] for node in s.volume_nodes]
        for disk in disks:
            disk.set_capacity(250, 100 << 20)
        c.ok('equal disks stay in sync', s.holds(lambda: time.sleep(2) or all_take_a_write(s, other, fid), 30))
        for disk in disks[1:]:
            disk.set_capacity(0, 0)
        s.wait('the exclusion', lambda: time.sleep(2) or (not all_take_a_write(s, other, fid) and slow not in in_sync(s, fid)), 90)
        c.ok('it stays out', s.holds(lambda: slow not in in_sync(s, fid), 30))
        s.nodes[0].kill()
        s.nodes[0].start()
        s.wait('the new leader', lambda: other in in_sync(s, fid))
        c.ok('it stays out under a new leader', s.holds(lambda: slow not in in_sync(s, fid), 30))
        disks[0].set_capacity(0, 0)
        s.wait('its return', lambda: slow in in_sync(s, fid))


def a_rebuild_finishes_on_a_slow_disk(c):
    with three_replicas() as (s, fid, machines):
        fids = [fid] + [s.put(b'old', '002', f'collection=c{i}') for i in range(6)]
        node = s.converge().volume_nodes[0]
        node.kill()
        s.wait('the stale replicas', lambda: all(s.volume_nodes[1].write(x, b'new') in (201, 204) for x in fids))
        machines.swap_disk(node.mdir)
        with machines.flushes(node, 'slow'):
            node.start()
            s.wait('the rebuild', lambda: all(node in in_sync(s, x) for x in fids), 180)
        c.ok('the server stays in sync', s.holds(lambda: node in in_sync(s, fid), 20))


with make_network() as network:
    run_cases(checks, [one_end_leaves_until_it_is_needed, a_server_that_reaches_no_peer_leaves_itself, nobody_leaves_if_puts_need_all,
                       nobody_leaves_if_two_are_slow, most_servers_stay_if_all_links_fail, a_busy_server_leaves_only_once,
                       a_rebuild_finishes_on_a_slow_disk, the_status_and_the_exclusion_agree_without_writes]
              + [a_disk_that_always_flushes_slowly_leaves] * simulation.ACTIVE)
checks.done()

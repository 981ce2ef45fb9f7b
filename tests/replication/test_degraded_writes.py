#!/usr/bin/env python3
"""Three `dfs server` nodes with replication 002 are stopped or killed in turn under load, and no write fails after one retry.  Further
cases show when a write is rejected.  With DFS_TEST_WHOLE in the environment, each node also stays down for ten minutes, or for
AWAY_SECONDS.
scale: full
tier: slow
sim: yes"""
import collections
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import checker, dat
from kit.audit import audit, judge
from kit.checker import DONE, clock
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import vacuum
from kit.cluster import ReplicaCluster
from kit.majority import put, put_until_acknowledged, stored, three_nodes
from kit.observer import RETRY_AFTER_S
from kit.system import run
from kit.workload import Caller, Workers

o = arguments(__doc__)
checks = Checks()
SEED = seed_of('degraded')
AWAY_S = int(os.environ.get('AWAY_SECONDS', '600')) if os.environ.get('DFS_TEST_WHOLE') else 0
CLIENTS, PAUSE_S, SOAK_PAUSE_S = 6, 0.06, 0.6
REJECTED = (500, 'replicas')
REJECTS_FOR_S = 6  # by then the leader would have marked a stopped replica stale
NO_REPAIR = '-repairDelay=1h'


class Writers:
    """A step for Workers: a new file, an overwrite or a delete, with the one retry that the manual asks for.  The client waits a second,
    asks a master for a new id or for the volume's servers, and goes to a server that the master names, avoiding the one that failed.
    In both tries it goes on to the next master if one gives no result."""

    def __init__(self, caller):
        self.caller, self.s = caller, caller.s
        self.fids, self.changed = [], []
        self.done, self.retried, self.failed, self.slowest_s = collections.Counter(), 0, [], 0

    def from_a_master(self, rng, call, about):
        return next(filter(None, (call(master, about) for master in rng.sample(self.s.nodes, 3))), None)

    def attempt(self, rng, kind, fid, avoid):
        """The Request at the volume server, or None if no master gave a result."""
        if kind == 'create':
            a = self.from_a_master(rng, self.caller.assign, '002')
            return a and self.caller.put(a[1], a[0])
        if servers := self.from_a_master(rng, self.caller.lookup, fid):
            server = rng.choice([v for v in servers if v.name != avoid] or servers)
            return (self.caller.put if kind == 'overwrite' else self.caller.delete)(server, fid)
        return None

    def __call__(self, rng):
        kind = rng.choices(['create', 'overwrite', 'delete'], [5, 4, 1])[0] if self.fids else 'create'
        fid, began = None if kind == 'create' else rng.choice(self.fids), time.monotonic()
        r = self.attempt(rng, kind, fid, None)
        if not r or r.outcome != DONE:
            self.retried += 1
            time.sleep(RETRY_AFTER_S)
            r = self.attempt(rng, kind, fid, r and r.server)
        if not r or r.outcome != DONE:
            self.failed.append(f'{kind} at {clock(began)}: {r or "no master gave a result"}')
            return
        self.slowest_s = max(self.slowest_s, time.monotonic() - began)
        self.fids += [r.fid] * (kind == 'create')
        self.changed.append(r.fid)
        self.done[kind] += 1

    def go_on(self):
        """Waits for several more writes of each kind."""
        before = self.done.copy()
        self.s.wait('more writes', lambda: all(self.done[kind] >= before[kind] + 3 for kind in ('create', 'overwrite', 'delete')))


def compactions(server, volume_id):
    """The compaction revision in the superblock."""
    with open(server.dats()[volume_id], 'rb') as f:
        return int.from_bytes(f.read(dat.SUPERBLOCK_BYTES)[4:6], 'big')


def grow_and_vacuum(s, writers, away):
    """Waits until a file was written to a volume that the stopped node has never seen, and one that it has was vacuumed without it."""
    known = set(away.made_dats())
    s.wait('a write to a new volume', lambda: dat.volume_of(writers.fids[-1]) > max(known))
    before = {(v, volume_id): compactions(v, volume_id) for v in s.servers() for volume_id in known & set(v.made_dats())}

    def vacuumed():
        vacuum(s.leader().master)
        return {v for (v, volume_id), revision in before.items() if compactions(v, volume_id) > revision} == set(s.servers())
    s.wait('a vacuum on both running nodes', vacuumed)


def outage(c, s, writers, node, how, seconds):
    caller, back = writers.caller, time.monotonic() + seconds
    print(f'# {c.name}: {node} goes down at {clock(time.monotonic())}; the leader is {s.leader()}', flush=True)
    if how == 'end':
        c.equal(f'{node} stops cleanly', node.end(), 0)
    else:
        node.kill()
    changed_before, degraded_before = len(writers.changed), len(checker.degraded_writes(caller.history))
    writers.go_on()
    grow_and_vacuum(s, writers, node)
    while time.monotonic() < back:
        writers.go_on()
    writers.go_on()
    c.ok(f'writes were acknowledged without {node}', len(checker.degraded_writes(caller.history)) > degraded_before)
    missed, served = writers.changed[changed_before:], []

    def read_missed(rng):
        """The checker judges these reads."""
        if caller.read(node, rng.choice(missed)).outcome == DONE:
            served.append(True)
    with Workers(read_missed, 2, 0.02, SEED):
        node.start()
        s.wait('that dfs status exits with 0', lambda: time.sleep(0.5) or run([o.dfs, 'status', '-master=' + s.masters])[0] == 0)
        s.wait(f'reads at {node}', lambda: len(served) >= 20)


def under_load(c, how, turns, seconds=0):
    """`turns` are the nodes that go down: 0 is the first leader.  The next one goes down as soon as `dfs status` exits with 0."""
    with three_nodes(o.dfs).up().requires('majority') as s:
        caller = Caller(s, min_replicas='majority')
        writers, h = Writers(caller), caller.history
        with caller.fault():
            with Workers(writers, CLIENTS, SOAK_PAUSE_S if seconds else PAUSE_S, SEED):
                writers.go_on()
                nodes = [leader := s.converge().leader(), *s.others(leader)]
                for turn in turns:
                    outage(c, s, writers, nodes[turn], how, seconds)
        c.ok('no write fails after one retry', not writers.failed,
             '\n    '.join(map(str, [*writers.failed[:20], *[r for r in h.requests if r.outcome != DONE and 'Refused' not in r.said][:40]])))
        print(f'# {c.name}: {sum(writers.done.values())} writes, {len(checker.degraded_writes(h))} degraded, {writers.retried} retried, '
              f'the slowest in {writers.slowest_s:.1f} s')
        judge(c, caller, audit(caller))
        c.equal('every volume is on all three disks', {len(v.replicas) for v in h.volumes}, {3})
        c.equal('all end well', s.end(), {})


def rejects(s, server, fid):
    """Whether overwrites keep being rejected."""
    return s.holds(lambda: time.sleep(0.2) or put(server, fid, b'rejected') == REJECTED, REJECTS_FOR_S)


def ends_everywhere(c, s, fid, data):
    s.start().converge()
    c.equal('at the end every disk has the last write', {stored(v, fid) for v in s.volume_servers()}, {data})


def two_of_three_down(c):
    """The master is a process of its own, so the writes are not rejected for want of a leader."""
    with ReplicaCluster(o.dfs, 1, 3, [NO_REPAIR]).up().requires('majority') as s:
        fid = s.put(b'old', '002')
        first, second, last = s.converge().volume_nodes
        first.kill()
        c.equal('two replicas take a write', put_until_acknowledged(s, last, fid, b'two'), 2)
        second.kill()
        c.ok('one replica rejects writes', rejects(s, last, fid))
        c.equal('the second replica has missed nothing and stays in sync', set(s.sets()[dat.volume_of(fid)].get('InSync') or []),
                {second.volume, last.volume})
        c.ok('no id is assigned', s.wait('a rejected assign', lambda: 'error' in s[0].assign('replication=002')))
        first.start()
        c.equal('writes resume when the stale replica returns', put_until_acknowledged(s, last, fid, b'new'), 2)
        ends_everywhere(c, s, fid, b'new')


def all_replicas_are_required(c):
    with three_nodes(o.dfs, '-master.minReplicas=all').up() as s:
        fid = s.put(b'old', '002')
        away, last, _ = s.converge().nodes
        away.kill()
        s.leader()
        c.ok('two replicas reject writes', rejects(s, last, fid))
        c.ok('no id is assigned', s.wait('a rejected assign', lambda: 'error' in s.leader().assign('replication=002')))
        away.start()
        c.equal('writes resume when it returns', put_until_acknowledged(s, last, fid, b'new'), 3)
        ends_everywhere(c, s, fid, b'new')


def two_nodes_and_a_third_master(c, min_replicas):
    """A majority of two replicas is both, so with two volume servers the cluster has no reason to leave `all`."""
    with three_nodes(o.dfs, f'-master.minReplicas={min_replicas}') as s:
        s.drop(s[2])
        s.add(kind='master').options = [x.replace('-master.', '-') for x in s.options if x.startswith('-master.')]
        fid = s.up().requires('1' if min_replicas == '1' else 'all').put(b'old', '001')
        away, last = s.converge().volume_servers()
        away.kill()
        s.leader()
        if min_replicas == '1':
            c.equal('one replica takes a write', put_until_acknowledged(s, last, fid, b'new'), 1)
            grown = s.put(b'grown', '001', 'collection=new')
            ends_everywhere(c, s, grown, b'grown')
        else:
            c.ok('one replica rejects writes', rejects(s, last, fid))
            away.start()
            c.equal('writes resume when the other returns', put_until_acknowledged(s, last, fid, b'new'), 2)
        ends_everywhere(c, s, fid, b'new')


run_cases(checks, [*((under_load, 'kill', [turn], AWAY_S) for turn in range(3) if AWAY_S),
                   *((under_load, how, [0, 1, 2]) for how in ('end', 'kill')), two_of_three_down, all_replicas_are_required,
                   *((two_nodes_and_a_third_master, setting) for setting in ('1', 'majority'))])
checks.done()

#!/usr/bin/env python3
"""Nine known bugs (volume/engine/injected_bugs.h).  Each has a small scenario that dfs passes, and in which the checker catches a
program with that bug.
scale: full
sim: yes"""
import itertools
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import checker, dat
from kit.audit import audit, judge
from kit.checker import DONE
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.grpc_client import VOLUME, Peer, message
from kit.machines import make_machines
from kit.network import make_network
from kit.pace import economize, paced
from kit.system import ROOT, run
from kit.wait import eventually
from kit.workload import Caller, Workers

o = arguments(__doc__)
checks = Checks()
economize()
BUILD = os.path.dirname(o.dfs) if os.path.dirname(o.dfs) != ROOT else os.path.join(ROOT, 'build', 'release')
MISTAKEN = os.path.join(BUILD, 'tests', 'nemesis', 'mistaken')
OPTIONS = ['-repairDelay=1h'], ['-asideHours=0.001']
REPAIR_S = 30  # what a dead first server has left is repaired by then
THREE_REPLICAS = ('too_few_replicas', 'silent_peer_counts')
TRIES = 3  # a machine that stands still may let the moment pass at which a mistake shows


class Scenario:
    """It begins with files in one volume, on which the servers `a` and `b` have agreed.  `spare` has nothing, or with replication
    002 the third replica."""

    def __init__(self, machines, s, replication):
        self.m, self.network, self.s, self.caller, self.master = machines, machines.network, s, Caller(s, min_replicas='majority'), s[0]
        fids = [s.wait('an id', lambda: self.caller.assign(self.master, replication))[0] for _ in range(5)]
        self.volume = dat.volume_of(fids[0])
        self.fids = [fid for fid in fids if dat.volume_of(fid) == self.volume]
        self.a, self.b = s.converge().full(self.volume)[:2]
        self.spare, = set(s.volume_nodes) - {self.a, self.b}

    def insist(self, how, server, fid):
        self.s.wait('a write', lambda: how(server, fid).outcome == DONE)

    def begin(self):
        for fid in self.fids:
            self.insist(self.caller.put, self.a, fid)
        newest = max(r.time_ns for r in self.a.content(self.volume).values())
        self.s.wait('an agreed cut', lambda: all(int(self.said(v).get('AgreedNs', 0)) >= newest for v in (self.a, self.b)))

    def said(self, server):
        return server.sets().get(self.volume, {})

    def wait_for_members(self, *members):
        self.s.wait(f'the set {members}', lambda: set(self.s.full(self.volume)) == set(members) and
                    all(self.said(v).get('Role') == 'full' for v in members))

    def part(self, node, *others):
        for other in others:
            self.network.cut(node, other)
            self.network.cut(other, node)

    def no_generation_check(self):
        """A server that has not heard that it was replaced takes a write for the old set."""
        self.part(self.a, self.master)
        self.wait_for_members(self.b)
        self.s.wait('a repair', lambda: self.s.command('repair', '-now')[0] == 0)
        self.wait_for_members(self.b, self.spare)
        self.caller.put(self.a, self.fids[0])
        self.caller.read(self.spare, self.fids[0])

    def no_spool(self):
        """A write comes between the last comparison of a replica and its IN, which a slow master delays."""
        self.miss_a_delete()
        with self.m.flushes(self.master, 'slow'):
            self.b.start()
            self.s.wait('the last comparison', lambda: metric(self.b.volume, 'dfs_volume_mend_fills_total'))
            self.master.freeze()
        self.caller.put(self.a, self.fids[0])
        self.part(self.a, self.b)  # so that nothing is repaired before the read
        self.master.thaw()
        eventually(lambda: self.said(self.b).get('Role') == 'full', REPAIR_S)
        eventually(lambda: self.caller.read(self.b, self.fids[0]).outcome == DONE, REPAIR_S)

    def miss_a_delete(self):
        self.b.end()
        self.insist(self.caller.delete, self.a, self.fids[0])

    def returned_replica_serves(self):
        """A server that has missed a delete is asked before it has heard the master."""
        self.miss_a_delete()
        self.part(self.b, self.master)
        self.b.start().wait_loaded()
        self.caller.read(self.b, self.fids[0])

    def vacuum_drops_tombstones(self):
        """The only record of a delete meets a vacuum before the replica returns that has missed it."""
        self.miss_a_delete()
        with Peer(f'{self.a.host}:{self.a.grpc}') as a:  # a master would not ask for it while a replica is away
            request = message({1: self.volume})
            list(a.begin(VOLUME + 'VacuumVolumeCompact', request))
            a.unary(VOLUME + 'VacuumVolumeCommit', request)
        self.b.start()
        self.wait_for_members(self.a, self.b)
        self.caller.read(self.b, self.fids[0])

    def rollbacks_forgotten(self):
        """A first server dies with a write that only it has.  The master is away, so both stay full members."""
        size = self.a.dats()[self.volume].stat
        before = size().st_size
        self.master.kill()
        self.part(self.a, self.b)
        with Workers(lambda _: self.caller.put(self.a, self.fids[0]), 1, 0.01, 0):
            self.s.wait('half a write', lambda: size().st_size > before)
            time.sleep(0.1)  # killed at once, it often leaves the replicas equal
            self.a.kill()
        self.network.heal()
        self.a.start().wait_loaded()
        self.master.start()

    def digest_blind(self):
        self.insist(self.caller.put, self.a, self.fids[0])

    def too_few_replicas(self):
        """Two of three servers are down.  A delete, which needs no majority, leaves the last one as the only member."""
        self.b.kill()
        self.insist(self.caller.put, self.a, self.fids[0])
        self.spare.kill()
        self.insist(self.caller.delete, self.a, self.fids[1])
        self.caller.put(self.a, self.fids[0])
        self.s.start()

    def silent_peer_counts(self):
        """A server takes a write while it reaches neither peer, and then loses its disk."""
        self.part(self.a, self.b, self.spare)
        self.caller.put(self.a, self.fids[0])
        self.a.wipe()
        self.network.heal()
        self.s.wait('a read', lambda: self.caller.read(self.b, self.fids[0]).outcome == DONE)
        self.a.start()

    def move_drops_last_writes(self):
        """The only replica of a volume takes new files while it moves to a disk with slow flushes."""
        fid, server = self.s.wait('an id', lambda: self.caller.assign(self.master, '000'))
        volume_id = dat.volume_of(fid)
        target, = set(server.directories()) - {str(server.dats()[volume_id].parent)}
        fids = (f'{volume_id},{key:x}0000abcd' for key in itertools.count(1 << 40))
        move = [o.dfs, 'volume', 'move', f'-master={self.s.masters}', str(volume_id), f'{server.volume}:{target}']
        with Workers(lambda _: self.caller.put(server, next(fids)), 1, 0.2, 0), self.m.flushes(server, 'slow', target):
            self.s.wait('the move', lambda: run(move)[0] == 0)


CAUGHT_BY = {'rollbacks_forgotten': [checker.unequal_records], 'digest_blind': [checker.wrong_digests],
             'no_generation_check': [checker.wrong_reads], 'no_spool': [checker.wrong_reads],
             'returned_replica_serves': [checker.wrong_reads], 'vacuum_drops_tombstones': [checker.wrong_reads],
             'too_few_replicas': [checker.too_few_claimed, checker.too_few_stored],
             'silent_peer_counts': [checker.too_few_stored, checker.wrong_reads], 'move_drops_last_writes': [checker.wrong_at_the_end]}


def play(program, name, verdict):
    s = ReplicaCluster(program, 0, 0, *OPTIONS, env={'MISTAKE': name})
    with make_network(namespaces=False) as network, make_machines(network) as machines, s:
        machines.populate(s, 1, ['r1'] * 3)
        for node in s.volume_nodes if name == 'move_drops_last_writes' else ():
            machines.give_disks(node, ['hdd', 'hdd'])
        scenario = Scenario(machines, s.up().requires('majority'), '002' if name in THREE_REPLICAS else '001')
        with scenario.caller.fault():
            scenario.begin()
            getattr(scenario, name)()
            network.heal()
        return verdict(scenario.caller)


def without(c, name):
    play(o.dfs, name, lambda caller: judge(c, caller, audit(caller)))


def mistake(c, name):
    rules = CAUGHT_BY[name]

    def caught(caller):
        found = audit(caller, REPAIR_S) if set(rules) & set(checker.END_RULES) else checker.violations(caller.history, rules)
        for rule in rules:
            print(f'# {name}: {found[rule][0].text if rule in found else "did not show"}', flush=True)
        return all(rule in found for rule in rules)
    c.ok('breaks ' + ' and '.join(f'"{rule.__doc__}"' for rule in rules), any(play(MISTAKEN, name, caught) for _ in range(TRIES)))


run_cases(checks, [(case, name) for name in CAUGHT_BY for case in (mistake, without)], at_once=paced(12, 1))
checks.done()

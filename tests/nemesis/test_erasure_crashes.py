#!/usr/bin/env python3
"""A node is killed, or loses its power, just before each step of an encode, a re-encode, a decode, a retirement, and the rebuild and the
move of a shard.  After each crash the operation must end, and every rule of the checker must hold.

A row of POINTS is a series of steps.  One step of each row is drawn from the seed; DFS_TEST_WHOLE=1 takes all of them in turn.
scale: full
tier: slow
sim: yes"""
import collections
import concurrent.futures
import itertools
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.audit import coded_audit, coded_judge
from kit.erasure.scenario import scenario
from kit.network import make_network
from kit.pace import economize
from kit.wait import PATIENCE_S

# `pattern` is for preload/stop_at.c, and matches at least `steps` calls of the operation.  The node that makes the call crashes, except
# that for the role 'leader' it is always the leader.
Point = collections.namedtuple('Point', 'role pattern steps')

SHARD_WRITE = [Point('holder', '*{spare}/dfs.shards/*.tmp*', 6), Point('holder', '*; flush {spare}/dfs.sets*', 1)]
ENCODE = [Point('encoder', '*; send P* /shards/*.01[?]*', 4), Point('encoder', '*; send POST /shards/*', 3),
          Point('holder', '*rename {replica}/dfs.shards/*.tmp *', 2), *SHARD_WRITE,
          Point('verifier', '*; send GET /shards/*.0[12]/manifest', 2), Point('verifier', '*; send GET /shards/*.02[?]*verify=0', 1),
          Point('replica', '*; send GET /shards/*.02/confirm', 4),
          Point('leader', '*; rename */dfs.shards/*.tmp *', 1), Point('leader', '*; send GET /shards/*.02[?]*verify=0', 1)]
CONVERSION = [Point('replica', '*{replica}/*.cp[dxc]*', 18), Point('replica', '*; rename {replica}/*.ckp.tmp *', 1),
              Point('replica', '*; flush {replica}/dfs.sets*', 2), Point('leader', '*; rename *.cpd *', 1)]
RETIREMENT = [Point('holder', '*rename {spare}/dfs.shards/* */dfs.attic/*', 2),
              Point('holder', '*rename {replica}/dfs.shards/* */dfs.attic/*', 2), Point('leader', '*; rename */dfs.shards/* */dfs.attic/*', 1)]
REBUILD = [Point('holder', '*/dfs.shards/*.tmp*', 6), Point('leader', '*; rename */dfs.shards/*.tmp *', 1)]


def log_entries(count):
    return Point('leader', '*; flush {leader}/raft/log', count)


POINTS = {
    'encode': [*ENCODE, *CONVERSION, log_entries(4)],
    'reencode': [*ENCODE, *CONVERSION, *RETIREMENT, log_entries(7)],
    'decode': [Point('replica', '*; send GET /shards/*', 2), *CONVERSION, *RETIREMENT, log_entries(4)],
    'rebuild': REBUILD,
    'move': [*REBUILD, Point('holder', '*; [ru][en][nl]*/dfs.shards/*.0[012]', 1), log_entries(3)],
}


class Operations:
    """Each method prepares the volume for its operation, and returns a function that carries it out.  That function may be repeated."""

    def __init__(self, played):
        self.p, self.s = played, played.s

    def encode(self):
        self.p.decode()
        self.p.change_files()
        return self.p.encode

    def reencode(self):
        self.p.encode()
        self.p.change_files()
        before = self.p.used_sets()
        return lambda: self.p.encode(before)

    def decode(self):
        self.p.encode()
        self.p.change_files()
        return self.p.decode

    def rebuild(self):
        self.p.encode()
        self.p.change_files()
        lost = [self.p.rng.choice(self.s.shards())]

        def carry_out():
            while lost:
                self.p.rng.choice([os.unlink, lambda path: os.truncate(path, 1000)])(lost.pop().path)
            self.p.await_repair()
        return carry_out

    def move(self):
        """Drains the spare server that has a shard.  Only the other spare can take it."""
        self.p.encode()
        self.p.change_files()
        for v in self.p.spares:
            self.s.tool('volume', 'drain', '-cancel', v.volume)
        source = next(x.server for x in self.s.shards() if x.server in self.p.spares)

        def carry_out():
            self.s.must('volume', 'drain', '-wait=false', source.volume)
            self.p.until('the move', lambda: source.running and not self.s.shards([source]))
        return carry_out


def crash(p, node):
    """Half of the time the node stays away while files are read and one is deleted.  Returns how it has crashed."""
    loses_power, stays_away = p.rng.random() < 0.5 and node.data in p.m.images, p.rng.random() < 0.5
    if loses_power:
        p.m.cut_power([node])
    else:
        node.kill()
    if stays_away:
        p.read_files()
        p.delete(p.rng.choice(p.fids[1:]))
    node.start()
    return f"{node} {'loses its power' if loses_power else 'is killed'}{' and stays away' * stays_away}"


def crash_at(p, operation, point, nth):
    """Returns whether the operation has reached that step."""
    carry_out = getattr(Operations(p), operation)()
    leader = p.s.converge().leader()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:  # a request to a stopped node does not return
        with p.steps.trap(point.pattern.format(**p.directories()), nth) as trap:
            running = pool.submit(carry_out)
            p.s.wait('the step', lambda: trap.has_sprung() or running.done(), 2 * PATIENCE_S)
        if trap.node:
            victim = leader if point.role == 'leader' else trap.node
            if victim is not trap.node:
                victim.freeze()
                trap.node.thaw()
            print(f'# {operation}: {crash(p, victim)} before {trap.call}', flush=True)
        running.result()
    carry_out()
    return bool(trap.node)


def crashes(c, operation, role):
    servers = 4 if operation == 'move' else 3
    with scenario(o.dfs, network, f'{SEED} {operation} {role}', 3 if role == 'leader' else 1, ['r1'] * servers) as p:
        p.fill()
        for point in (x for x in POINTS[operation] if x.role == role):
            for nth in itertools.count(1) if WHOLE else [p.rng.randint(1, point.steps)]:
                reached, name = crash_at(p, operation, point, nth), f'step {nth} of "{point.pattern}"'
                if found := coded_audit(p.caller, PATIENCE_S):
                    coded_judge(c.named(name), p.caller, found)
                    return
                if reached or nth <= point.steps:
                    c.ok(f'{name} is reached, and every rule holds after the crash', reached)
                if not reached:
                    break
        c.equal('all end well', p.s.end(), {})


o = arguments(__doc__)
checks = Checks()
economize()
SEED, WHOLE = seed_of('crashes'), os.environ.get('DFS_TEST_WHOLE') == '1'
with make_network() as network:
    run_cases(checks, [(crashes, operation, role) for operation, points in POINTS.items() for role in sorted({x.role for x in points})],
              at_once=5)
checks.done()

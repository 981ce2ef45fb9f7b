#!/usr/bin/env python3
"""Masters bootstrap one Raft cluster from their peer lists alone: in any number and order, with earlier state, and killed at each step.
scale: every
sim: yes"""
import json
import os
import random
import shutil
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import Cluster
from kit.network import preloaded
from kit.observer import Observer
from kit.system import FIXTURES, json_in, preload, run

o = arguments(__doc__)
checks = Checks()
SEED = seed_of('boot')
FLUSHES_MAX = 60


def nobody_leads(g, seconds):
    return g.holds(lambda: not any(n.status().get('IsLeader') for n in g.awake()), seconds)


def boot(c, count, pace):
    rng = random.Random(f'{SEED} {c.name}')
    with Cluster(o.dfs, count, 'server') as g, Observer(g).watch() as w:
        for n in g.nodes:
            n.peers = [x.full for x in rng.sample(g.nodes, count) if x is not n or rng.random() < 0.7]
        *first, last = rng.sample(g.nodes, count)
        for n in first:
            n.start()
            time.sleep(rng.uniform(0.1, 0.6) if pace == 'staggered' else 0)
        if pace == 'one long after' and first:
            g.wait('word of who is missing', lambda: all(last.master in n.told() for n in first))
            c.ok('nobody leads while one is missing', nobody_leads(g, 2))
        last.start()
        g.settled()
        w.use()
        c.equal('one cluster', len({g.wait('its status', n.status)['TopologyId'] for n in g.nodes}), 1)
        w.judge(c)


def state_of(node):
    with open(os.path.join(node.mdir, 'state')) as f:
        return json.load(f)


def with_the_state_of_a_release(c, count, its_turn):
    with Cluster(o.dfs, count, 'server') as g, Observer(g).watch() as w:
        old = g[its_turn]
        shutil.copytree(os.path.join(FIXTURES, 'released', 'b64e86f', 'm'), old.mdir)
        past = {**state_of(old), 'servers': 1}  # else a second one is waited for
        with open(os.path.join(old.mdir, 'state'), 'w') as f:
            json.dump(past, f)
        for n in g.nodes:
            g.wait('a response', n.start().status)
        g.settled()
        w.use()
        c.equal('the cluster is the same', {g.wait('its status', n.status)['TopologyId'] for n in g.nodes}, {past['cluster_id']})
        c.ok('keys and volume ids go on behind its own',
             all(x.key >= int(past['key_ceiling']) and x.volume > past['max_volume_id'] for x in w.history.grants), w.history.grants)
        w.judge(c)
        c.equal('a version without a Raft log rejects the directories', {state_of(n)['format'] for n in g.nodes}, {2})


def a_single_master_gets_peers(c, order):
    with Cluster(o.dfs, 1, 'server').start() as g, Observer(g).watch() as w:
        w.use('before')
        old, new = g[0], [g.add(), g.add()]
        if order == 'they come first':
            g.start()
            c.ok('they found nothing beside it', g.holds(lambda: not any(n.status().get('IsLeader') for n in new), 1.5))
        old.restart()
        w.use('between', [old])
        g.start().settled()
        old.kill()
        g.leader()
        w.use('after')
        g.start().settled()
        w.judge(c)


def told_to_found_without_one(c):
    with Cluster(o.dfs, 3, 'server') as g, Observer(g).watch() as w:
        g.wait('a response', g[0].start('-found=2').status)
        c.ok('one is not two', nobody_leads(g, 1.5))
        g[1].start('-found=2')
        w.use()
        g[2].start('-found=2')
        g.settled()
        w.use()
        w.judge(c)


def joins_with_deaths(c, who, flush):
    """Whether somebody came as far as that flush."""
    with Cluster(o.dfs, 1, 'server') as g, Observer(g) as w:
        join = []
        if who != 'all':
            w.watch().use('before', [g[0].start()])
            join = ['-join=' + json_in(run([o.dfs, 'token', 'new', '-count=2', '-json', '-master=' + g[0].full])[1])['Token']]
            g[0].kill()
        for _ in range(2):
            g.add(kind='master').options += join
        victims = {'all': g.nodes, 'the founder': [g[0]], 'one that joins': [g[1]]}[who]
        for n in victims:
            n.env = preloaded(n, SHIM, DIE_AT_FLUSH=str(flush))
        while True:
            try:
                g.start().settled()
                break
            except RuntimeError:
                dead = [n for n in victims if n.env and n.p.poll() == -signal.SIGKILL]
                if not dead:
                    raise
                for n in dead:
                    n.abort().env = None
        if who == 'all':
            w.watch()  # a bootstrapping master that dies before its log is on the disk leaves no cluster, and the next one restarts the terms
        spared = [n for n in victims if n.env]
        for n in spared:
            n.abort().env = None
        g.start().settled()
        w.use('after')
        w.judge(c)
        return len(spared) < len(victims)


def killed_at_each_flush(c, who, first):
    """Every other one, so that two cases share them."""
    flush = first
    while flush < FLUSHES_MAX and joins_with_deaths(c, who, flush):
        flush += 2
    c.ok(f'joining has fewer than {flush} steps', 2 < flush < FLUSHES_MAX)


if o.scale == 'full':
    SHIM = preload('node_faults')
    run_cases(checks, [
        *((killed_at_each_flush, who, first) for who in ('all', 'the founder', 'one that joins') for first in (1, 2)),
        (boot, 1, 'at once'), *((boot, count, pace) for count in (2, 3, 5) for pace in ('at once', 'staggered', 'one long after')),
        *((with_the_state_of_a_release, *x) for x in ((1, 0), (3, 0), (3, 2))),
        *((a_single_master_gets_peers, order) for order in ('they come first', 'it comes first')),
        told_to_found_without_one], 8)
else:
    run_cases(checks, [(boot, 3, 'at once'), (with_the_state_of_a_release, 3, 2)], 4)
checks.done()

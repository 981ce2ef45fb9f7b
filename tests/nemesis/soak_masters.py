#!/usr/bin/env python3
"""The long runs of a Raft cluster, for `make soak`.  The seed is new each time unless SEED in the environment sets it."""
import argparse
import itertools
import os
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import Benchmark
from kit.checks import Checks, seed_of
from kit.cluster import Cluster
from kit.master_faults import MasterNemesis, run_master_nemesis
from kit.network import make_network
from kit.observer import Observer
from kit.system import ROOT, temp_dir


def nemesis(c):
    with make_network() as network:
        run_master_nemesis(c, o.dfs, network, SEED, o.seconds, [f for f in MasterNemesis.faults() if o.faults in f.__name__])


def kills(c):
    kinds = itertools.cycle([MasterNemesis.kill_and_start, MasterNemesis.kill_all, MasterNemesis.kill_and_start, MasterNemesis.kill_leader])
    with make_network() as network:
        run_master_nemesis(c, o.dfs, network, SEED, faults=list(itertools.islice(kinds, o.rounds)))


def read_back(c, benchmark):
    """How many writes have failed."""
    (written, failed), read = benchmark.finish()
    c.equal(f'the {written} files of the benchmark are read back', read, (written, 0))
    return failed


def rolling(c):
    for kind in ('master', 'server'):
        with Cluster(o.dfs, 3, kind).start() as g, Observer(g).watch() as w:
            if kind == 'master':
                g.volume_server()
            g.settled()
            benchmark = Benchmark(g)
            for n in g.nodes * 2:
                c.equal(f'dfs {kind} {n} ends', n.end(), 0)
                benchmark.goes_on()
                g.start().settled()
                w.use()
            c.ok('no request has failed', read_back(c, benchmark) == 0, benchmark.log_text()[-2000:])
            w.judge(c)


PARTS = {f.__name__: f for f in (nemesis, kills, rolling)}
a = argparse.ArgumentParser(description=__doc__)
a.add_argument('part', choices=PARTS)
a.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'), type=os.path.abspath)
a.add_argument('--seconds', default=3600, type=int, help='of the nemesis')
a.add_argument('--faults', default='', help='of the nemesis: only those with this in their names')
a.add_argument('--rounds', default=200, type=int, help='of kills')
o = a.parse_args()
o.dfs = shutil.copy(o.dfs, os.path.join(temp_dir(), 'dfs'))  # a build in the meantime does not change what is tested
os.environ.setdefault('SEED', str(random.randrange(1 << 31)))
SEED = seed_of(o.part)
checks = Checks()
PARTS[o.part](checks.named(o.part))
checks.done()

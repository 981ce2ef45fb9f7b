#!/usr/bin/env python3
"""The long runs of a Raft cluster, for `make soak`.  The seed is new each time unless SEED in the environment sets it."""
import argparse
import itertools
import os
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import Benchmark, complete_and_failed
from kit.checks import Checks, seed_of
from kit.cluster import Cluster
from kit.files import sha256_of
from kit.master_faults import MasterNemesis, run_master_nemesis
from kit.network import make_network
from kit.node import VolumeServer
from kit.observer import Observer
from kit.release import released_program
from kit.system import ROOT, run, temp_dir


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


def upgrade_in_order(c, old, order):
    """One master and two volume servers of the release; forth, back and forth again, and then the master gets peers."""
    with Cluster(old, 1).start() as g, Observer(g) as w:
        master, steps = g[0], itertools.count()
        g.volume_server()
        g.volume_server()
        g.dfs = o.dfs
        w.use()
        benchmark = Benchmark(g)

        def change(which, program):
            if which == 'master':
                c.equal('the master ends', master.end(), 0)
                master.dfs = program
                master.start()
            else:
                was = g.extras[which]
                c.equal('a volume server ends', was.end(), 0)
                g.extras[which] = VolumeServer(program, g.masters, was.directory, ports=was.ports)
            w.use(f'step{next(steps)}')
            benchmark.goes_on()
            for client in (old, o.dfs):
                text = run([client, 'benchmark', '-server=' + g.masters, '-n=200', '-list=list'], cwd=master.directory)[1]
                c.ok('no request fails in this mix of versions', complete_and_failed(text) == [(200, 0)] * 2, text[-2000:])
        for program, turns in ((o.dfs, order), (old, order), (o.dfs, order[:order.index('master') + 1])):
            for which in turns:
                change(which, program)
        g.add()
        g.add()
        g.start()
        change('master', o.dfs)  # volume servers that come later in the order are still old
        g.wait('three voters', lambda: sum(m['Voter'] for m in master.group().get('Members', [])) == 3)
        for which in (0, 1):
            change(which, o.dfs)
        g.settled()
        print(f'# {read_back(c, benchmark)} writes failed: a benchmark with one master does not ask again when a server restarts')
        w.judge(c)
        master.dfs, master.peers = old, []
        state = sha256_of(os.path.join(master.mdir, 'state'))
        status, text = run(master.command_line(), 20)
        c.ok('the release rejects the directory of a group', status == 1 and 'state' in text, (status, text))
        c.equal('and leaves it as it is', sha256_of(os.path.join(master.mdir, 'state')), state)


def upgrade(c):
    for order in (('master', 0, 1), (0, 'master', 1), (0, 1, 'master')):
        upgrade_in_order(c.named(str(order)), released_program(), order)


PARTS = {f.__name__: f for f in (nemesis, kills, rolling, upgrade)}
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

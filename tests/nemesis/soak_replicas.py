#!/usr/bin/env python3
"""Runs the replication nemesis for a long time, in rounds.  Each round is a process with a new cluster and the next seed.  A round that
finds a violation keeps its logs, disks and requests, and the next one begins.  The first seed is new unless SEED in the environment sets it."""
import argparse
import collections
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, seed_of
from kit.erasure import faults as erasure
from kit.network import make_network
from kit.operator_faults import OperatorNemesis, run_operator_nemesis
from kit.release import released_program
from kit.replica_faults import LAYOUTS, ReplicaNemesis, run_replica_nemesis
from kit.system import ROOT, temp_dir, weed_binary
from steps import ASAN_ENV, TSAN_ENV

# The clusters of the rounds, in turn.  Their number has no common factor with that of the layouts.
CLUSTERS = ('majority', 'upgraded', 'majority', 'mixed', 'all', 'majority', 'all', 'operator', 'operator')
CODED_CLUSTERS = [f'coded-{code}' for code in erasure.LAYOUTS]


def one_round(directory):
    weed = weed_binary() if o.weed else None
    clusters = o.cluster or (['majority'] if weed else CLUSTERS)
    cluster = clusters[SEED % len(clusters)]
    kind, _, variant = cluster.partition('-')
    print(f'# the cluster: {cluster}')
    if kind == 'coded':
        faults = erasure.ErasureNemesis.faults_for(erasure.LAYOUTS[variant])
    else:
        faults = (OperatorNemesis if kind == 'operator' else ReplicaNemesis).faults()
    faults = [f for f in faults if any(word in f.__name__ for word in o.faults.split(','))]
    if weed:  # a replica in a set with SeaweedFS responds before it is compared, and SeaweedFS is not kept away for long
        faults = [f for f in faults if f.__name__ not in ('restore_backup', 'stop_all_and_one_stays_away', 'lose_second_server')]
    with make_network() as network:
        common = checks, o.dfs, network, SEED, min(o.seconds, o.round), faults
        if kind == 'operator':
            counts = run_operator_nemesis(*common, o.stretch, directory)
        elif kind == 'coded':
            counts = erasure.run_erasure_nemesis(*common, erasure.LAYOUTS[variant], o.stretch, directory)
        else:
            counts = run_replica_nemesis(*common, SEED % len(LAYOUTS), o.stretch, directory, weed=weed,
                                         min_replicas='all' if kind == 'all' else 'majority',
                                         release=kind in ('upgraded', 'mixed') and released_program(), mixed=kind == 'mixed')
    (directory / 'counts').write_text(json.dumps({**counts, f'(rounds: {cluster})': 1}))


def rounds():
    program = shutil.copy(o.dfs, os.path.join(temp_dir(), 'dfs'))  # a build in the meantime does not change what is tested
    began, seed, counts = time.monotonic(), SEED, collections.Counter()
    while seed == SEED or time.monotonic() < began + o.seconds:
        directory = o.keep / str(seed)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        with open(directory / 'output', 'w') as output:
            status = subprocess.run([sys.executable, *sys.argv, '--dfs', program, '--only-round', directory], stdout=output, stderr=output,
                                    env={**ASAN_ENV, **TSAN_ENV, **os.environ, 'SEED': str(seed)}).returncode
        if (directory / 'counts').exists():
            counts.update(json.loads((directory / 'counts').read_text()))
        failures = [x[:200] for x in (directory / 'output').read_text().splitlines() if x.startswith('FAIL')]
        if checks.ok(f'the round of seed {seed}', status == 0, '\n    '.join([f'see {directory}', *failures])):
            shutil.rmtree(directory)
        seed += 1
    print(f'# {seed - SEED} rounds in {time.monotonic() - began:.0f} s')
    for what, count in sorted(counts.items()):
        print(f'# {count:9,} {what}')


a = argparse.ArgumentParser(description=__doc__)
a.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'), type=os.path.abspath)
a.add_argument('--seconds', default=3600, type=int)
a.add_argument('--round', default=280, type=int, help='seconds of faults in each')
a.add_argument('--faults', default='', help='only those with one of these words in their names, as in kill,power')
a.add_argument('--cluster', nargs='+', choices=sorted({*CLUSTERS, *CODED_CLUSTERS}), help='only these kinds of cluster, in turn')
a.add_argument('--weed', action='store_true', help='SeaweedFS is one of the volume servers')
a.add_argument('--stretch', action='store_true', help='time limits grow with the load of the machine')
a.add_argument('--keep', default=os.path.join(ROOT, 'build', 'soak'), type=pathlib.Path, help='where a round leaves what it has found')
a.add_argument('--only-round', type=pathlib.Path, help=argparse.SUPPRESS)
o = a.parse_args()
os.environ.setdefault('SEED', str(random.randrange(1 << 31)))
SEED = seed_of('copies')
checks = Checks()
if o.only_round:
    one_round(o.only_round)
else:
    rounds()
checks.done()

#!/usr/bin/env python3
"""Searches for bugs in the simulation.  It runs the nemeses in turn, each time with the next seed and in a process of its own, and
prints the command that repeats each failure.  Some seeds stall threads."""
import argparse
import collections
import concurrent.futures
import itertools
import math
import os
import pathlib
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import checker, pace, simulation
from kit.checks import Checks, run_cases, seed_of
from kit.erasure import faults as erasure
from kit.fs.faults import run_fs_nemesis
from kit.hosts import operator as host_operator
from kit.hosts.events import EVENTS
from kit.master_faults import run_master_nemesis
from kit.network import make_network
from kit.operator_faults import OperatorNemesis, run_operator_nemesis
from kit.replica_faults import LAYOUTS, run_replica_nemesis
from kit.s3.faults import SHORT_INTERVALS, run_s3_nemesis
from kit.system import ROOT, run
from kit.vdisk.faults import run_disk_nemesis
from kit.vdisk.relay_faults import run_relay_nemesis

FAULTS_S, GATEWAY_ROUNDS = 600, 25  # of one seed; each fault is injected even if that takes longer
# A thread stalls at one in so many of its waits.  Frequent stalls excuse the rules about availability, and rare ones excuse nothing.
RARE_STALLS, FREQUENT_STALLS = 5000, 300
STALLS = 0, 0, RARE_STALLS, FREQUENT_STALLS
SEED_LIMIT_S = 1800  # of real time
MISTAKEN = os.path.join(ROOT, 'build', 'release', 'tests', 'nemesis', 'mistaken')

Result = collections.namedtuple('Result', 'nemesis seed stalls passed simulated_s output')


# ---- one seed; `rng` chooses the cluster ----

def masters(c, network, seed, _rng):
    run_master_nemesis(c, o.dfs, network, seed, FAULTS_S)


def replicas(c, network, seed, rng):
    run_replica_nemesis(c, o.dfs, network, seed, FAULTS_S, layout=rng.randrange(len(LAYOUTS)),
                        min_replicas=rng.choice(['majority', 'majority', 'majority', 'all']))


def operator(c, network, seed, _rng):
    run_operator_nemesis(c, o.dfs, network, seed, FAULTS_S, OperatorNemesis.faults())


def coded(c, network, seed, rng):
    layout = rng.choice(list(erasure.LAYOUTS.values()))
    erasure.run_erasure_nemesis(c, o.dfs, network, seed, FAULTS_S, erasure.ErasureNemesis.faults_for(layout), layout)


def disks(c, network, seed, rng):
    run_disk_nemesis(c, o.dfs, network, seed, GATEWAY_ROUNDS, rng.choice(['001', '002']))


def attached(c, network, seed, rng):
    run_relay_nemesis(c, o.dfs, network, seed, GATEWAY_ROUNDS, rng.choice(['001', '002']))


def s3(c, network, seed, rng):
    intervals = {**SHORT_INTERVALS, 'DFS_TEST_TIMER_FACTOR': rng.choice(['1', '10', '10', '30'])}
    run_s3_nemesis(c, o.dfs, network, seed, GATEWAY_ROUNDS, rng.choice(['001', '002']), intervals=intervals)


def fs(c, network, seed, rng):
    run_fs_nemesis(c, o.dfs, network, seed, GATEWAY_ROUNDS, rng.choice(['001', '002']))


def hosts(c, network, seed, rng):
    layout, incidents = rng.choice(host_operator.LAYOUTS), host_operator.incidents_of(list(EVENTS), rng)
    host_operator.run_host_operator(c, o.dfs, network, seed, layout, incidents)


NEMESES = {'masters': masters, 'replicas': replicas, 'operator': operator, 'erasure': coded, 'disks': disks, 's3': s3, 'fs': fs,
           'hosts': hosts, 'attached': attached}
# The nemesis that meets each injected bug.  The search leaves the other bugs to the tests that name them.
MISTAKES = {mistake: name for name, mistakes in {
    'replicas': 'no_generation_check no_spool returned_replica_serves vacuum_drops_tombstones rollbacks_forgotten digest_blind '
                'too_few_replicas silent_peer_counts',
    'operator': 'move_drops_last_writes',
    'erasure': 'stubs_old_version no_verification domain_ignored retires_used_set',
    'disks': 'ack_before_stored no_lease_check skip_last_record error_is_absent no_fsync',
    's3': 'reads_unacknowledged no_conditions',
    'fs': 'close_does_not_wait no_invalidation opens_old_name appends_at_own_size no_fence new_ticket drain_replaces_newer '
          'no_drain no_directory_recall keeps_data_version'}.items() for mistake in mistakes.split()}


def run_one(name):
    simulation.enter()
    pace.is_search = True
    if 0 < int(os.environ.get('SIM_STALLS', '0')) < RARE_STALLS:
        checker.excused_rules = checker.AVAILABILITY_RULES
    if o.mistake:
        os.environ['MISTAKE'] = o.mistake
    checks, seed = Checks(), seed_of(name)

    def nemesis(c):
        NEMESES[name](c, network, seed, random.Random(f'cluster {seed}'))
    with make_network() as network:
        run_cases(checks, [nemesis])
    checks.done()


# ---- the search ----

def try_seed(name, seed, mistake):
    stalls = random.Random(f'stalls {seed}').choice(o.stalls)
    argv = [sys.executable, sys.argv[0], '--one', name, '--dfs', o.dfs, *['--mistake', mistake] * bool(mistake)]
    status, output = run(argv, SEED_LIMIT_S, env={'SEED': str(seed), 'SIM_STALLS': str(stalls)})
    simulated = re.search(r'^# simulation: seed \d+, ([\d.]+) s', output, re.M)
    if 'repeat with: ' not in output:
        output += f"repeat with: SEED={seed} SIM_STALLS={stalls} {' '.join(argv)}\n"
    return Result(name, seed, stalls, status == 0, float(simulated[1]) if simulated else 0, output)


def report(r, mistake):
    print(f"{'PASS' if r.passed else 'FAIL'} {r.nemesis}, seed {r.seed}, stalls {r.stalls}: {r.simulated_s:.0f} simulated s")
    if not r.passed:
        o.keep.mkdir(parents=True, exist_ok=True)
        (path := o.keep / f'{mistake or r.nemesis}-{r.seed}.txt').write_text(r.output)
        lines = [x[:200] for x in r.output.splitlines() if x.startswith('FAIL')] + re.findall(r'^repeat with: .*', r.output, re.M)
        print(*(f'    {x}' for x in [*lines, f'the output is in {path}']), sep='\n')
    sys.stdout.flush()


def search(mistake):
    """Returns the results.  A seed that has begun runs to its end."""
    nemeses = o.nemeses or ([MISTAKES[mistake]] if mistake else NEMESES)
    began, work, running, results = time.monotonic(), zip(itertools.cycle(nemeses), itertools.count(o.seed)), set(), []

    def goes_on():
        return (time.monotonic() - began < o.seconds and sum(r.simulated_s for r in results) < o.hours * 3600 and
                len(results) + len(running) < o.seeds and not (mistake and any(not r.passed for r in results)))
    simulation.built()
    with concurrent.futures.ThreadPoolExecutor(o.jobs) as pool:
        while True:
            while len(running) < o.jobs and goes_on():
                running.add(pool.submit(try_seed, *next(work), mistake))
            if not running:
                return results
            ended, running = concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED)
            for future in ended:
                results.append(future.result())
                report(results[-1], mistake)


def summarize(results, mistake):
    """Returns whether the search has had the expected outcome."""
    failed, cpu = [r.seed for r in results if not r.passed], os.times()
    print(f'# {len(results)} seeds, {sum(r.simulated_s for r in results) / 3600:.2f} simulated hours, '
          f'{cpu.children_user + cpu.children_system:.0f} s of CPU time so far, {len(failed)} failed')
    if mistake:
        print(f'# {mistake} was ' + (f'caught after {min(failed) - o.seed + 1} seeds' if failed else 'not caught'))
    return bool(failed) == bool(mistake)


def without_test(mistakes):
    """A script names a bug in lower case, and a C test by its constant."""
    tests = [path for suffix in ('py', 'c') for path in pathlib.Path(ROOT, 'tests').rglob('test_*.' + suffix)]
    words = {word for path in tests for word in re.findall(r'\w+', path.read_text())}
    return mistakes - words - {word.partition('BUG_')[2].lower() for word in words}


a = argparse.ArgumentParser(description=__doc__)
a.add_argument('--dfs', type=os.path.abspath, help='the program; by default ./dfs, or with --mistake the release build of mistaken.c')
a.add_argument('--nemeses', nargs='+', choices=NEMESES, help='by default all, or the one that meets the mistake')
a.add_argument('--seed', type=int, default=random.randrange(1 << 31), help='the first seed; by default a new one')
a.add_argument('--jobs', type=int, default=len(os.sched_getaffinity(0)), help='by default one for each core')
a.add_argument('--hours', type=float, default=24, help='begin no seed after so many simulated hours')
a.add_argument('--seconds', type=float, default=math.inf, help='begin no seed after so many real seconds')
a.add_argument('--seeds', type=int, default=math.inf, help='run at most so many seeds')
a.add_argument('--stalls', type=int, nargs='+', default=STALLS, help='the values of SIM_STALLS from which each seed draws one')
a.add_argument('--mistake', choices=[*MISTAKES, 'all'], metavar='NAME',
               help='an injected bug, or all of them in turn; the search ends at the first failure, and fails if there is none')
a.add_argument('--keep', type=pathlib.Path, default=os.path.join(ROOT, 'build', 'soak'), help='where a failed seed leaves its output')
a.add_argument('--one', choices=NEMESES, help='run only this nemesis, with SEED and SIM_STALLS from the environment')
o = a.parse_args()
o.dfs = o.dfs or (MISTAKEN if o.mistake else os.path.join(ROOT, 'dfs'))
headers = [path for module in ('gateway', 'master', 'net', 'volume') for path in pathlib.Path(ROOT, module).rglob('*_bugs.h')]
built_mistakes = {name.lower() for path in headers for name in re.findall(r'^ +\w*BUG_(\w+),', path.read_text(), re.M)}
if unknown := set(MISTAKES) - built_mistakes:
    a.error(f'no header *_bugs.h has {unknown}')
if not o.one and (untested := without_test(built_mistakes - set(MISTAKES))):
    a.error(f'neither MISTAKES nor a test names {untested}')
if o.one:
    run_one(o.one)
outcomes = [summarize(search(mistake), mistake) for mistake in (MISTAKES if o.mistake == 'all' else [o.mistake])]
sys.exit(not all(outcomes))

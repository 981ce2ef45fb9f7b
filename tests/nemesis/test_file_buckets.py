#!/usr/bin/env python3
"""S3 clients and mounts share a file bucket through snapshots and kills (kit/s3/file_bucket_mix.py), and its rules catch known bugs
(gateway/fs/base/injected_bugs.h).  Vary SEED and ROUNDS after a change to file buckets.
sim: yes"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import test_program
from kit.s3.file_bucket_mix import NO_STALE_METADATA, SEEN_BY_MOUNTS, SEEN_BY_S3, Mix, MixRig, Violation

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation has mounts without a kernel')
seed = seed_of('steps')
ROUNDS = int(os.environ.get('ROUNDS', '1'))
MISTAKEN_ROUNDS = 10  # the first violation ends a run
MISTAKES = {'keeps_info': (NO_STALE_METADATA, [Mix.put, Mix.overwrite]),
            'keeps_empty_parents': (SEEN_BY_MOUNTS, [Mix.put, Mix.delete_recursively]),
            'no_directory_recall': (SEEN_BY_MOUNTS, [Mix.change_under_lease]),
            'reads_do_not_recall': (SEEN_BY_S3, [Mix.fill_directory])}


def no_rule_is_broken(c, source):
    with MixRig(o.dfs, source) as rig, contextlib.closing(Mix(rig, f'{seed} {source}')) as mix:
        try:
            mix.run(ROUNDS)
        except Exception:
            print('\n#   '.join(['# the last steps:', *mix.history[-25:]]))
            raise
        c.ok(f'in {dict(mix.counts)}', True)


def catches(c, mistake):
    rule, steps = MISTAKES[mistake]
    os.environ.update(MISTAKE=mistake, DFS_TEST_VERIFY='0')  # the holder's own checks would stop it first
    with MixRig(test_program(o.dfs, 'mistaken'), 'team') as rig, contextlib.closing(Mix(rig, seed)) as mix:
        try:
            mix.run(MISTAKEN_ROUNDS, steps)
            c.ok('a rule is broken', False)
        except Violation as violation:
            c.ok(f'it breaks the rule that {rule}', violation.rule == rule, violation)


run_cases(checks, [(no_rule_is_broken, 'team/web'), (no_rule_is_broken, 'team'), *((catches, x) for x in MISTAKES)])
checks.done()

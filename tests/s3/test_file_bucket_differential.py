#!/usr/bin/env python3
"""A file bucket responds to random requests as an ordinary one does (kit/s3/differential.py), and the comparison catches known bugs
(gateway/fs/base/injected_bugs.h).  Vary SEED and STEPS after a change to either kind of bucket.
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import test_program
from kit.s3.differential import Comparison, Difference
from kit.s3.file_buckets import FileBucketServer

o = arguments(__doc__)
checks = Checks()
seed = seed_of('requests')
STEPS = int(os.environ.get('STEPS', '1000'))
CHANGES = 'PUT', 'conflict', 'form', 'tag', 'grant', 'copy', 'DELETE', 'part', 'copy-part', 'complete'


def prepare(server, s3):
    server.must('fs', 'create', 'team')
    return Comparison(s3, server.bind_new('files'), s3.create_bucket('usual'), seed)


def the_responses_are_equal(c):
    with FileBucketServer(o.dfs, ['-s3.loops=2']).up() as server, server.client() as s3:
        comparison = prepare(server, s3)
        comparison.run(STEPS)
        print(f'# {len(comparison.history)} requests to each bucket')
        c.equal('kinds of changes that have never succeeded', [x for x in CHANGES if not comparison.counts[x, True]], [])
        for service in 'fs', 's3':
            status, output = server.command(service, 'check', '-json')
            c.ok(f'`dfs {service} check` finds nothing', status == 0 and json.loads(output)['Clean'], output)


def catches(c, mistake):
    with FileBucketServer(test_program(o.dfs, 'mistaken'), env={'MISTAKE': mistake}).up() as server, server.client() as s3:
        try:
            prepare(server, s3).run(STEPS)
            c.ok('a response differs', False)
        except Difference as difference:
            c.ok(str(difference).partition(';')[0][:200], True)


run_cases(checks, [the_responses_are_equal, *((catches, x) for x in ('keeps_empty_parents', 'ignores_conditions'))])
checks.done()

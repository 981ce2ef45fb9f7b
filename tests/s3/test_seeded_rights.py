#!/usr/bin/env python3
"""Every key and the anonymous client can read and change exactly what a model allows, while names, bindings and rights change at random.
ROUNDS lengthens a run.
sim: yes"""
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.fs.faults import test_program
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.s3.file_buckets import FileBucketServer
from kit.s3.rights_mix import RightsMix, Violation

ROUNDS = int(os.environ.get('ROUNDS', '2'))


class AccessOnly(RightsMix):
    """Only a wrong right is a violation."""

    def expect(self, what, got, wanted):
        if re.match(r'\w+ (reads|changes) \w+/', what):
            super().expect(what, got, wanted)


def the_model_holds(c):
    with FileBucketServer(o.dfs).up() as server, RightsMix(server, seed) as mix:
        mix.run(ROUNDS)
        for what in 'anonymous reads by an ACL', 'ACLs of another key or bucket', 'deletions before a right':
            c.ok('the run has met ' + what, mix.counts[what] > 0)
        c.equal('the checks', [server.command(x, 'check')[0] for x in ('s3', 'fs')], [0, 0])


def an_injected_bug_breaks_it(c):
    server = FileBucketServer(test_program(o.dfs, 'mistaken'), env={'MISTAKE': 'acl_for_all_names'})
    with server.up(), AccessOnly(server, seed) as mix:
        try:
            mix.run(ROUNDS)
            c.ok('a violation is found', False)
        except Violation as violation:
            c.ok('a violation is found: ' + str(violation).splitlines()[0], True)


o = arguments(__doc__)
checks = Checks()
seed = seed_of('seeded rights')
run_cases(checks, [the_model_holds, an_injected_bug_breaks_it])
checks.done()

#!/usr/bin/env python3
"""The first dfs.key, and the first Raft log with a list of machines (fixtures/released/make_generated_key.py), keep their meaning.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import open_fixture
from kit.checks import Checks, arguments, run_cases
from kit.security.founding import FixedMachines, exit_status
from kit.security.machines import key_path

o = arguments(__doc__)


def the_cluster_opens(c):
    root, facts = open_fixture('generated_key')
    with FixedMachines(o.dfs, root).up() as s:
        c.equal('all nodes have the last key', {s.keys(n)['Key'] for n in s.nodes}, {facts['Key']})
        c.ok('the blob is there, and the cluster is closed', s.holds_blob(facts['Blob'], b'blob') and s.is_closed())
        s.add_server().options = ['-minFreeSpace=0', '-join=' + facts['Token']]
        c.equal('the token admits a machine', s.up().listed(s[0]), ['master'] * 3 + ['storage'])


def its_directories_need_the_key(c):
    with FixedMachines(o.dfs, open_fixture('generated_key')[0]) as s:
        os.unlink(key_path(s[0]))
        c.equal('without the file, a node exits with', exit_status(s[0].start()), 2)


checks = Checks()
run_cases(checks, [the_cluster_opens, its_directories_need_the_key])
checks.done()

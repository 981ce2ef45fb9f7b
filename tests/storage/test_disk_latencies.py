#!/usr/bin/env python3
"""A server measures its disks, follows a change, and obeys the options.  unit/net/test_latency_probe has the disks with slow reads.
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.simulation import disk_at
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
del os.environ['DFS_TEST_ROTATIONAL']


def verdicts(s):
    """The reads and flushes of each directory."""
    output = run([o.dfs, 'disk', 'ls', '-json', f'-master={s.masters}'])[1]
    return [(disk.get('Reads'), disk.get('Flushes')) for disk in json.loads(output)['Disks']]


def expect(c, s, title, *wanted):
    c.ok(title, eventually(lambda: verdicts(s) == list(wanted)), verdicts(s))


def flushes_change_as_with_a_battery(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node = s.volume_nodes[0]
        node.data = temp_dir()
        disk = disk_at(node.data)
        with disk.fault('spinning'):
            s.up(0)
            expect(c, s, 'an empty directory', ('fast', 'slow'))
        s.put(b'x', '000')
        expect(c, s, 'the battery is charged', ('fast', 'fast'))
        with disk.fault('spinning'):
            s.put(b'x', '000')
            expect(c, s, 'it has failed', ('fast', 'slow'))


def an_option_overrules_one_verdict_of_data_directories(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node = s.volume_nodes[0]
        node.options = [*node.options, '-diskReads=slow', f'-journalDir={temp_dir()}']
        s.up(0)
        expect(c, s, 'the rest is measured', ('slow', 'fast'), ('fast', 'fast'))


checks = Checks()
run_cases(checks, [flushes_change_as_with_a_battery, an_option_overrules_one_verdict_of_data_directories])
checks.done()

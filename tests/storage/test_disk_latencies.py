#!/usr/bin/env python3
"""A server measures its disks, follows a change, and obeys the options.  unit/net/test_latency_probe has the disks with slow reads.
sim: yes"""
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.simulation import disk_at
from kit.system import json_in, preload, run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
del os.environ['DFS_TEST_ROTATIONAL']


def verdicts(s):
    """The reads and flushes of each directory."""
    output = run([o.dfs, 'disk', 'ls', '-json', f'-master={s.masters}'])[1]
    return [(disk.get('Reads'), disk.get('Flushes')) for disk in json_in(output)['Disks']]


def expect(c, s, title, *wanted):
    c.ok(title, eventually(lambda: verdicts(s) == list(wanted)), verdicts(s))


def flushes_change_as_with_a_battery(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node = s.volume_nodes[0]
        node.data = temp_dir()
        disk = disk_at(node.data)
        with disk.fault('spinning'):
            s.up()
            expect(c, s, 'an empty directory', ('fast', 'slow'))
        s.put(b'x', '000')
        expect(c, s, 'the battery is charged', ('fast', 'fast'))
        with disk.fault('spinning'):
            s.put(b'x', '000')
            expect(c, s, 'it has failed', ('fast', 'slow'))


def write_for(s, minutes):
    for _ in range(minutes):
        s.put(b'x', '000')
        time.sleep(60)


def a_settled_verdict_is_tested_less_often(c):
    """Its flushes are tested after 1, 2, 3, 5, 9 and 17 minutes.  The writes come in between, because an idle minute has no test."""
    with ReplicaCluster(o.dfs, servers=1) as s:
        node = s.volume_nodes[0]
        node.data = temp_dir()
        disk = disk_at(node.data)
        s.up()
        time.sleep(30)
        write_for(s, minutes=11)
        with disk.fault('spinning'):
            write_for(s, minutes=3)
            c.equal('no test runs for some minutes', verdicts(s), [('fast', 'fast')])
            write_for(s, minutes=5)
            c.equal('a failed battery is noticed within 8', verdicts(s), [('fast', 'slow')])


def an_overloaded_disk_is_measured_later(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node = s.volume_nodes[0]
        control = pathlib.Path(temp_dir(), 'disk-fault')
        node.env = {'LD_PRELOAD': preload('bad_disk'), 'BAD_DISK': str(control), 'BAD_DISK_DIR': os.path.realpath(node.data)}
        control.write_text('slow read')
        s.up()
        time.sleep(100)  # a whole test of such reads would take 80 s
        c.equal('the reads have no verdict', verdicts(s)[0][0], None)
        control.unlink()
        s.put(b'x', '000')
        expect(c, s, 'the load has ended', ('fast', 'fast'))


def an_option_overrules_one_verdict_of_data_directories(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node = s.volume_nodes[0]
        node.options = [*node.options, '-diskReads=slow', f'-journalDir={temp_dir()}']
        s.up()
        expect(c, s, 'the rest is measured', ('slow', 'fast'), ('fast', 'fast'))


checks = Checks()
run_cases(checks, [flushes_change_as_with_a_battery, a_settled_verdict_is_tested_less_often, an_overloaded_disk_is_measured_later,
                   an_option_overrules_one_verdict_of_data_directories])
checks.done()

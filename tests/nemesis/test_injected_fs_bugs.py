#!/usr/bin/env python3
"""The nemesis for file systems catches the known bugs of the drain, of leases and of the backlog (gateway/fs/base/injected_bugs.h),
and the same rounds pass without them.  The servers have -journalDir.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.checker import DRAINED, FRESH, KEPT
from kit.fs.faults import BufferingNemesis, FsNemesis, FsRig, test_program
from kit.gateways.ssd_faults import add_ssds
from kit.network import make_network

o = arguments(__doc__)
checks = Checks()
ROUNDS = 2
BACKLOG_ROUNDS = 8  # a batch may happen to be committed in time; the first violation ends a run


def broken_rules(mistake, fault=FsNemesis.overwrite_during_drains, buffering=()):
    os.environ['MISTAKE'] = mistake
    os.environ['DFS_TEST_VERIFY'] = '1' if mistake == 'none' else '0'  # the holder's own checks would stop it first
    with make_network() as network, FsRig(test_program(o.dfs, 'mistaken'), network, '002', buffering) as rig:
        nemesis = BufferingNemesis(add_ssds(rig), seed_of('nemesis'))
        nemesis.run_rounds([fault], BACKLOG_ROUNDS if buffering else ROUNDS)
        nemesis.finish()
        return set(rig.checker.check())


def without_a_bug(c):
    c.equal('no rule is broken', broken_rules('none'), set())


def drain_replaces_newer(c):
    c.ok('a write is missing', bool(broken_rules('drain_replaces_newer') & {FRESH, KEPT}))


def no_drain(c):
    c.equal('the queue stays', broken_rules('no_drain'), {DRAINED})


def no_directory_recall(c):
    c.ok('an open misses a change', FRESH in broken_rules('no_directory_recall', FsNemesis.change_what_a_mount_has_leased))


def keeps_data_version(c):
    c.ok('an open reads kept pages', FRESH in broken_rules('keeps_data_version', FsNemesis.change_what_a_mount_has_leased))


def reads_do_not_recall(c):
    c.ok('an open misses a change', FRESH in broken_rules('reads_do_not_recall', BufferingNemesis.kill_mount_with_backlog, [1]))


def reads_pass_takeover(c):
    c.ok('an open misses a change', FRESH in broken_rules('reads_pass_takeover', BufferingNemesis.kill_holder_of_backlog, [1]))


def fsync_skips_backlog(c):
    c.ok('a confirmed change is lost', KEPT in broken_rules('fsync_skips_backlog', BufferingNemesis.kill_mount_with_backlog, [1]))


run_cases(checks, [without_a_bug, drain_replaces_newer, no_drain, no_directory_recall, reads_do_not_recall, reads_pass_takeover,
                   fsync_skips_backlog, keeps_data_version])
checks.done()

#!/usr/bin/env python3
"""The nemesis for file systems catches the known bugs of the drain and of leases (gateway/fs/base/injected_bugs.h), and the same rounds
pass without them.  The servers have -journalDir.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.checker import DRAINED, FRESH, KEPT
from kit.fs.faults import FsNemesis, FsRig, test_program
from kit.gateways.ssd_faults import add_ssds
from kit.network import make_network

o = arguments(__doc__)
checks = Checks()
ROUNDS = 2


def broken_rules(mistake, fault=FsNemesis.overwrite_during_drains):
    os.environ['MISTAKE'] = mistake
    with make_network() as network, FsRig(test_program(o.dfs, 'mistaken'), network, '002') as rig:
        nemesis = FsNemesis(add_ssds(rig), seed_of('nemesis'))
        nemesis.run_rounds([fault], ROUNDS)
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


run_cases(checks, [without_a_bug, drain_replaces_newer, no_drain, no_directory_recall])
checks.done()

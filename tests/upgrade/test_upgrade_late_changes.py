#!/usr/bin/env python3
"""Mounts and gateways of release 0.7.0 work beside new ones, also while changes are buffered.  That release itself breaks each rule of
fs/test_late_changes.py, which shows that those can fail.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.late_pairs import ADMITTED, COMMUTES, IN_ORDER, KEPT, PATIENT, RULES, SECRET, TOLD, UNTAKEN, WITHDRAWAL
from kit.fs.late_rounds import ROUND_PAIRS, LateRig, Round, all_pairs
from kit.release import released_program_with_mount

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation can cut a mount off before its next batch')
seed = seed_of('late changes')
COMMIT = '85552a6d8'
BROKEN = {KEPT: ('creates a file', 'purges the tree'), TOLD: ('extends a file', 'rewrites'),
          COMMUTES: ('extends a file', 'lets the group write'), UNTAKEN: ('removes a file', 'opens for writing'),
          SECRET: ('hides a directory and fills it', 'creates another name')}


def drawn_pairs(rig, rounds=1):
    """The driver of the release has no chown(), and its mount diverts no writes."""
    pairs = [pair for pair in all_pairs(rig.rng)
             if rig.late is None or not (pair.late.paths('chown', 'write_without_close') or pair.late is WITHDRAWAL)]
    return pairs[:rounds * ROUND_PAIRS]


def the_release_breaks_each_rule(c):
    release = released_program_with_mount(COMMIT)
    with LateRig(o.dfs, seed, holder=release, late=release) as rig:
        rig.run_pairs([pair for pair in all_pairs(rig.rng) if (pair.late.name, pair.other.name) in BROKEN.values()], [None])
        rig.lower_quota_under_writer()
        Round(rig, [pair for pair in all_pairs(rig.rng) if (pair.late.name, pair.other.name) == BROKEN[UNTAKEN]]).run_with_stall()
        for rule in *RULES, ADMITTED, PATIENT:
            c.ok(f'it breaks "{rule}"', rig.violations[rule])


def an_older_mount_is_late(c):
    """Only a new mount fails its writers."""
    with LateRig(o.dfs, seed, late=released_program_with_mount(COMMIT)) as rig:
        rig.run_pairs(drawn_pairs(rig, 3), [None, LateRig.stall_server, LateRig.lower_quota])
        rig.report(c, [KEPT, COMMUTES, UNTAKEN, SECRET, ADMITTED])
        rig.check_rows(c)


def the_gateway_is_upgraded_under_a_backlog(c, mount):
    release = released_program_with_mount(COMMIT)
    with LateRig(o.dfs, seed, holder=release, late=release if mount == 'older' else None) as rig:
        Round(rig, drawn_pairs(rig)).run_in_order()
        Round(rig, drawn_pairs(rig)).run_in_order(LateRig.upgrade_holder)
        rig.report(c, [IN_ORDER])
        rig.gateway.end()
        rig.gateway.dfs = release
        rig.gateway.up()
        rig.run_pairs(drawn_pairs(rig), [LateRig.upgrade_holder])
        rig.report(c, [KEPT] if mount == 'older' else [KEPT, TOLD])
        rig.check_rows(c)


run_cases(checks, [the_release_breaks_each_rule, an_older_mount_is_late,
                   *((the_gateway_is_upgraded_under_a_backlog, mount) for mount in ('older', 'new'))])
checks.done()

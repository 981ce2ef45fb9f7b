#!/usr/bin/env python3
"""Mounts and gateways of the last release work beside new ones, also while changes are buffered.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.late_pairs import ADMITTED, IN_ORDER, KEPT, RULES, TOLD
from kit.fs.late_rounds import ROUND_PAIRS, LateRig, Round, all_pairs
from kit.release import released_program_with_mount

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation can cut a mount off before its next batch')
seed = seed_of('late changes')


def drawn_pairs(rig, rounds=1):
    return all_pairs(rig.rng)[:rounds * ROUND_PAIRS]


def an_older_mount_is_late(c):
    with LateRig(o.dfs, seed, late=released_program_with_mount()) as rig:
        rig.run_pairs(drawn_pairs(rig, 3), [None, LateRig.stall_server, LateRig.lower_quota])
        rig.report(c, [*RULES, ADMITTED])
        rig.check_rows(c)


def the_gateway_is_upgraded_under_a_backlog(c, mount):
    release = released_program_with_mount()
    with LateRig(o.dfs, seed, holder=release, late=release if mount == 'older' else None) as rig:
        Round(rig, drawn_pairs(rig)).run_in_order()
        Round(rig, drawn_pairs(rig)).run_in_order(LateRig.upgrade_holder)
        rig.report(c, [IN_ORDER])
        rig.check_rows(c)
    with LateRig(o.dfs, seed, holder=release, late=release if mount == 'older' else None) as rig:
        rig.run_pairs(drawn_pairs(rig), [LateRig.upgrade_holder])
        rig.report(c, [KEPT, TOLD])
        rig.check_rows(c)


run_cases(checks, [an_older_mount_is_late, *((the_gateway_is_upgraded_under_a_backlog, mount) for mount in ('older', 'new'))])
checks.done()

#!/usr/bin/env python3
"""A mount with `-o writeback` comes back late, after another host has used the same names and files.  The rules are those of "Late
changes" in gateway/fs/LEASES.md.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.late_rounds import ROUND_PAIRS, check_pairs

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation can cut a mount off before its next batch')
seed = seed_of('late changes')


def drawn_pairs(c):
    check_pairs(c, o.dfs, seed, 3 * ROUND_PAIRS)


def all_pairs(c):
    check_pairs(c, o.dfs, seed)


run_cases(checks, [drawn_pairs, all_pairs])
checks.done()

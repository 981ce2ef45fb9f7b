#!/usr/bin/env python3
"""The seeds with which soak_sim.py has once found a bug.  A change of the program or the simulation gives a seed another schedule, so each
bug also has a direct test.
scale: full
tier: repeats, after test_erasure.py"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases

# (nemesis, seed, stalls), each with a comment that names the bug and that test
SEEDS = [
    # A volume was rolled back after one of its ids had been assigned (masters/test_lost_allocation).
    # The last intact replica of a record was retired as surplus (repair/test_scrub).
    ('erasure', 104, 300),
]
SEED_LIMIT_S = 1800


def seed(c, nemesis, number, stalls):
    argv = [sys.executable, os.path.join(sys.path[0], 'soak_sim.py'), '--one', nemesis, '--dfs', o.dfs]
    c.add_runner(c.name, argv, SEED_LIMIT_S, {'SEED': str(number), 'SIM_STALLS': str(stalls)})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [(seed, *x) for x in SEEDS])
checks.done()

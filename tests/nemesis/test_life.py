#!/usr/bin/env python3
"""The short form of test_whole_life.py, which grows to seven nodes and ends with four.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.life.story import run_life


def life(c):
    run_life(c, o.dfs, seed, most=7, last=4, outage_s=0, think_s=2)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('life')
if not simulation.ACTIVE:
    checks.skip_all('its hosts and its mount exist only in the simulation')
run_cases(checks, [life])
checks.done()

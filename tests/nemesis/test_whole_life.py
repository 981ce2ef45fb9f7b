#!/usr/bin/env python3
"""A cluster with keys has 3 nodes, then 4, and then 12 in three racks.  It loses a rack, is restarted node by node, retires its first
three nodes, and shrinks to 5.  The same clients use blobs, S3, a disk and a mount throughout, and are restarted at the end.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.life.story import run_life


def life(c):
    run_life(c, o.dfs, seed, most=12, last=5, outage_s=30, think_s=0.5)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('life')
if not simulation.ACTIVE:
    checks.skip_all('its hosts and its mount exist only in the simulation')
run_cases(checks, [life])
checks.done()

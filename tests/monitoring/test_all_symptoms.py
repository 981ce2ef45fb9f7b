#!/usr/bin/env python3
"""The long form of test_symptoms.py: every fault in every layout.
tier: repeats, after test_symptoms.py
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.symptoms.faults import FAULTS
from kit.symptoms.operator import run_operator
from kit.symptoms.site import LAYOUTS, Layout


def episode(c, fault, *layout):
    run_operator(c, o.dfs, seed, fault, Layout(*layout))


o = arguments(__doc__)
checks, seed = Checks(), seed_of('operator')
run_cases(checks, [(episode, fault, *layout) for fault in FAULTS for layout in LAYOUTS])
checks.done()

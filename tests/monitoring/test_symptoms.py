#!/usr/bin/env python3
"""An operator who knows only what `dfs status` says ends each kind of fault (kit/symptoms/operator.py).  The seed draws the layouts.
SHOW=1 prints what the operator reads and does.
tier: slow
sim: yes"""
import os
import random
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
rng = random.Random(seed)
run_cases(checks, [(episode, fault, *rng.choice(LAYOUTS)) for fault in FAULTS])
checks.done()

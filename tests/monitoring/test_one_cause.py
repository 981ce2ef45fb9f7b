#!/usr/bin/env python3
"""The short form of test_symptoms.py: a failed disk in the README's cluster, and a bucket that fills a node with two disks.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.symptoms.operator import run_operator
from kit.symptoms.site import Layout


def episode(c, fault, *layout):
    run_operator(c, o.dfs, seed, fault, Layout(*layout))


o = arguments(__doc__)
checks, seed = Checks(), seed_of('operator')
run_cases(checks, [(episode, 'FailedDisk', 3, 3, 1, 'first'), (episode, 'ClusterFilledByBucket', 1, 1, 2, 'first')])
checks.done()

#!/usr/bin/env python3
"""The short form of test_all_host_events.py: the seed chooses a few incidents that lose nothing, one of them with keys.
tier: slow
sim: yes"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.hosts.events import LOSSLESS
from kit.hosts.operator import Layout, incidents_of, run_host_operator
from kit.network import make_network

PLAIN_INCIDENTS = 3


def episode(c, *layout):
    with make_network() as network:
        run_host_operator(c, o.dfs, network, seed, Layout(*layout), plan[layout], breaks_links='plain' in layout)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('operator')
rng = random.Random(seed)
incidents, states = incidents_of(LOSSLESS, rng), rng.sample(['ssd', 'default'], 2)
plan = {Layout('keys', states[0]): incidents[:1], Layout('plain', states[1]): incidents[1:1 + PLAIN_INCIDENTS]}
run_cases(checks, [(episode, *layout) for layout in plan])
checks.done()

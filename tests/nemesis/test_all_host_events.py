#!/usr/bin/env python3
"""Wrong clocks, missing, exchanged and rolled-back disks, lost SSDs and forgotten options (kit/hosts/operator.py).  Every event happens once
with keys and once without.  The seed chooses which events coincide, and where the masters' state is.
EVENTS=a,b+c chooses the events instead, of which b and c coincide; each case then has all of them.  SHOW=1 prints what the operator reads.
sim: yes
tier: slow"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.hosts.events import EVENTS
from kit.hosts.operator import LAYOUTS, Layout, incidents_of, run_host_operator
from kit.network import make_network


def whole_plan(rng):
    plan = {}
    for security in 'keys', 'plain':
        incidents = incidents_of(list(EVENTS), rng)
        plan[Layout(security, 'ssd')], plan[Layout(security, 'default')] = incidents[::2], incidents[1::2]
    return plan


def episode(c, *layout):
    with make_network() as network:
        run_host_operator(c, o.dfs, network, seed, Layout(*layout), plan[layout])


o = arguments(__doc__)
checks, seed = Checks(), seed_of('operator')
if chosen := os.environ.get('EVENTS'):
    plan = dict.fromkeys(LAYOUTS, [incident.split('+') for incident in chosen.split(',')])
else:
    plan = whole_plan(random.Random(seed))
run_cases(checks, [(episode, *layout) for layout in plan])
checks.done()

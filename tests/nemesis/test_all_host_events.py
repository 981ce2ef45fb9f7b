#!/usr/bin/env python3
"""Wrong clocks, missing, exchanged and rolled-back disks, lost SSDs and forgotten options (kit/hosts/operator.py).  Every event happens once
with keys and once without.  The seed chooses which events coincide, and where the masters' state is.  Each incident is a case with a new
cluster.  EVENTS=a,b+c chooses the incidents instead, of which the second has two events; each then runs in all four layouts.  SHOW=1 prints
what the operator reads.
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
    return [(security, rng.choice(['ssd', 'default']), '+'.join(names))
            for security in ('keys', 'plain') for names in incidents_of(list(EVENTS), rng)]


def incident(c, security, state, events):
    with make_network() as network:
        run_host_operator(c, o.dfs, network, seed, Layout(security, state), [events.split('+')])


o = arguments(__doc__)
checks, seed = Checks(), seed_of('operator')
if chosen := os.environ.get('EVENTS'):
    plan = [(*layout, events) for events in chosen.split(',') for layout in LAYOUTS]
else:
    plan = whole_plan(random.Random(seed))
run_cases(checks, [(incident, *words) for words in plan])
checks.done()

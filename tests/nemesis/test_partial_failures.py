#!/usr/bin/env python3
"""One node half works, and must cost no more than a dead one; or something harmless happens, and must exclude nobody.  kit/partial/trial.py
has the rules.  The seed chooses the cluster, the victim and the fault.  FAULT, VARIANT, NODES, LEADS, HOLDS and OFF in the environment limit
its choice (Plan in that file), and SHOW=1 prints the logs and a timeline.
tier: slow
sim: yes"""
import dataclasses
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.partial.trial import Plan, run_trial


def drawn(c):
    with make_network() as network:
        run_trial(c, o.dfs, network, seed, Plan(*(os.environ.get(field.name.upper(), '') for field in dataclasses.fields(Plan))))


os.environ['OPENSSL_CONF'] = os.devnull  # a system's own choice of curves can make the handshakes several times as expensive
o = arguments(__doc__)
checks, seed = Checks(), seed_of('partial failures')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [drawn])
checks.done()

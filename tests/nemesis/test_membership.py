#!/usr/bin/env python3
"""Machines found a cluster, join it, leave it and lose their keys, under a load and beside a stranger.  kit/membership/trial.py has the
rules.  FOUNDING, EVENTS, KILLS and CLOCKS in the environment limit the choice of the seed (Plan in that file).  SHOW=1 prints the commands,
the clients' errors, and after a failure the logs.
proofs: none, because the stranger's requests must lack the key
tier: slow
sim: yes"""
import dataclasses
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.membership.trial import Plan, run_trial
from kit.network import make_network


def drawn(c):
    with make_network() as network:
        run_trial(c, o.dfs, network, seed, Plan(*(os.environ.get(field.name.upper(), '') for field in dataclasses.fields(Plan))))


os.environ['OPENSSL_CONF'] = os.devnull  # as in test_partial_failures.py
o = arguments(__doc__)
checks, seed = Checks(), seed_of('membership')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [drawn])
checks.done()

#!/usr/bin/env python3
"""Beside busy neighbors, a burst excludes nobody, and a node with a real fault is still excluded.  kit/partial/trial.py has the rules.
SHOW=1 prints the logs and a timeline.
sim: yes
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.partial.trial import Plan, run_trial

PLANS = {'burst': ('neighbors', 'burst'), 'blocked_port': ('port', 'in volume'), 'mtu': ('mtu', 'both')}


def trial(c, name):
    with make_network() as network:
        run_trial(c, o.dfs, network, seed, Plan(*PLANS[name], nodes='3', off='never', security='generated', neighbors='quota'))


os.environ['OPENSSL_CONF'] = os.devnull  # the simulation charges for handshakes by itself
o = arguments(__doc__)
checks, seed = Checks(), seed_of('busy neighbors')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [(trial, name) for name in PLANS])
checks.done()

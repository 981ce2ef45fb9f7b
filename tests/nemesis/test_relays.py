#!/usr/bin/env python3
"""Relays on six nodes with keys and TLS are killed and isolated under three busy mounts, while keys are removed and the
secret is rotated (kit/fs/relay_faults.py).  ROUNDS asks for more than one round for each fault.
tier: slow
scale: full
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, seed_of
from kit.fs.relay_faults import run_relay_nemesis
from kit.network import make_network
from kit.security.deployment import secured

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only in the simulation can a gateway share the host of a volume server')
with make_network() as network, secured(o.dfs, network):
    run_relay_nemesis(checks, o.dfs, network, seed_of('nemesis'), int(os.environ.get('ROUNDS', '0')))
checks.done()

#!/usr/bin/env python3
"""Every fault of a relay, its gateways and its links at least once against a busy attached disk (kit/vdisk/relay_faults.py).
soak_sim.py adds those of the cluster.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.vdisk.relay_faults import own_faults, run_relay_nemesis

o = arguments(__doc__)
checks = Checks()


def nemesis(c):
    run_relay_nemesis(c, o.dfs, network, seed_of('nemesis'), 0, '002', own_faults())


with make_network() as network:
    run_cases(checks, [nemesis])
checks.done()

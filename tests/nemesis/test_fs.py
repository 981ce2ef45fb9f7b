#!/usr/bin/env python3
"""Every kind of fault at least once against three busy mounts, their gateways and their cluster (kit/fs/faults.py).  With SIM=0 the mounts
are real, which needs root and FUSE.
scale: full
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import run_fs_nemesis
from kit.fs.mounts import isolate
from kit.network import make_network
from kit.security.deployment import secured

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    isolate(checks)


def nemesis(c):
    run_fs_nemesis(c, o.dfs, network, seed_of('nemesis'), 0, '002')


def with_keys_and_tls(c):
    with secured(o.dfs, network):
        nemesis(c)


with make_network() as network:
    run_cases(checks, [nemesis, with_keys_and_tls])
checks.done()

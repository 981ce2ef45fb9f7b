#!/usr/bin/env python3
"""Every kind of fault at least once against a busy virtual disk, its two gateways and its cluster (kit/vdisk/faults.py).
scale: full
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.vdisk.faults import run_disk_nemesis

o = arguments(__doc__)
checks = Checks()


def nemesis(c, replication):
    run_disk_nemesis(c, o.dfs, network, seed_of('nemesis'), 0, replication)


with make_network() as network:
    run_cases(checks, [(nemesis, '001'), (nemesis, '002')])
checks.done()

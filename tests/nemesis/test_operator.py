#!/usr/bin/env python3
"""An operator converts collections, moves replicas and changes disks while a few faults strike (kit/operator_faults.py).
scale: full
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.operator_faults import OperatorNemesis, run_operator_nemesis

o = arguments(__doc__)
checks = Checks()
FAULTS = ('kill_server', 'kill_master', 'cut_power_in_a_move', 'cut_off_server', 'fail_flushes', 'fill_disk', 'cut_all_power')


def nemesis(c):
    run_operator_nemesis(c, o.dfs, network, seed_of('operator'), 0, [f for f in OperatorNemesis.faults() if f.__name__ in FAULTS])


with make_network() as network:
    run_cases(checks, [nemesis])
checks.done()

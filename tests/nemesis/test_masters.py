#!/usr/bin/env python3
"""A minute of faults against three nodes under load (cluster/nemesis.py); a few of them under the sanitizers.
scale: every
it waits"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.raft_nemesis import Nemesis, run_nemesis

o = arguments(__doc__)
checks = Checks()
FEW = (Nemesis.kill_leader, Nemesis.stop_leader, Nemesis.cut_leader_from_masters, Nemesis.wipe_follower, Nemesis.fill_disk_of_leader)


def nemesis(c):
    run_nemesis(c, o.dfs, network, seed_of('nemesis'), *((60, Nemesis.FAULTS) if o.scale == 'full' else (0, FEW)))


with make_network() as network:
    run_cases(checks, [nemesis])
checks.done()

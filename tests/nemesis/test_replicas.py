#!/usr/bin/env python3
"""Every kind of fault once against three masters and five volume servers under load (copies/nemesis.py).
scale: full
it waits"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.util import seed_of
from kit.rig import Checks, arguments
from kit.cluster import side_by_side
from kit.network import make_world
from kit.nemesis import run_nemesis

o = arguments(__doc__)
checks = Checks()


def nemesis(c):
    run_nemesis(c, o.dfs, world, seed_of('nemesis'))


with make_world() as world:
    side_by_side(checks, [nemesis])
checks.done()

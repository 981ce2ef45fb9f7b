#!/usr/bin/env python3
"""Every kind of fault once against three masters and five volume servers under load (copies/nemesis.py).
scale: full
it waits"""
import beside  # noqa: F401
from kit import seed_of
from rig import Checks, arguments

from cluster.nodes import side_by_side
from cluster.world import make_world
from copies.nemesis import run_nemesis

o = arguments(__doc__)
checks = Checks()


def nemesis(c):
    run_nemesis(c, o.dfs, world, seed_of('nemesis'))


with make_world() as world:
    side_by_side(checks, [nemesis])
checks.done()

#!/usr/bin/env python3
"""The killed cluster and the mirror that commit c2cc18f6 wrote (fixtures/released/make_c2cc18f6.py) open with no step, whole.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.killed_site import KilledSite
from kit.checks import Checks, arguments, run_cases

fixture = KilledSite(arguments(__doc__).dfs, 'c2cc18f6')
checks = Checks()
fixture.advance_clock(checks)
run_cases(checks, [fixture.the_cluster_opens_and_the_mirror_continues, fixture.the_first_point_is_restored])
checks.done()

#!/usr/bin/env python3
"""Every kind of fault at least once against three busy S3 gateways and their cluster (kit/s3/faults.py).
scale: full
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.s3.faults import run_s3_nemesis
from kit.security.deployment import secured

o = arguments(__doc__)
checks = Checks()


def nemesis(c):
    run_s3_nemesis(c, o.dfs, network, seed_of('nemesis'), 0, '002')


def with_keys_and_tls(c):
    with secured(o.dfs, network):
        nemesis(c)


with make_network() as network:
    run_cases(checks, [nemesis, with_keys_and_tls])
checks.done()

#!/usr/bin/env python3
"""The nemeses for disks, S3 and file systems, with each gateway in the process of a volume server (kit/gateways/hosted.py).
scale: every
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import run_hosted_fs_nemesis
from kit.fs.mounts import isolate
from kit.network import make_network
from kit.s3.faults import run_hosted_s3_nemesis
from kit.security.deployment import secured
from kit.vdisk.faults import run_hosted_disk_nemesis

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    isolate(checks)


def disks(c):
    run_hosted_disk_nemesis(c, o.dfs, network, seed_of('nemesis'))


def buckets(c):
    run_hosted_s3_nemesis(c, o.dfs, network, seed_of('nemesis'))


def file_systems_with_keys_and_tls(c):
    """The mounts then have keys of their own, so their contents pass through the gateways."""
    with secured(o.dfs, network):
        run_hosted_fs_nemesis(c, o.dfs, network, seed_of('nemesis'))


with make_network() as network:
    run_cases(checks, [disks, buckets, file_systems_with_keys_and_tls])
checks.done()

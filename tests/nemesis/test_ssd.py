#!/usr/bin/env python3
"""The nemeses of disks, S3 and file systems with -journalDir: power cuts, and full, stalled and lost SSDs (kit/gateways/ssd_faults.py).
They must also catch gateways with known bugs (gateway/journal/injected_bugs.h).
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import FsRig
from kit.gateways.ssd_faults import DiskSsdNemesis, FsSsdNemesis, S3SsdNemesis, add_ssds
from kit.gateways.ssd_site import mistaken_program
from kit.network import make_network
from kit.pauses import check_links
from kit.s3.faults import S3Rig
from kit.security.deployment import secured
from kit.vdisk.checker import LOST
from kit.vdisk.faults import Rig
from kit.wait import WaitTimeout

o = arguments(__doc__)
checks = Checks()
ROUNDS_MAX = 20
EXPOSING_FAULTS = {'ssd_no_fsync': [DiskSsdNemesis.cut_all_power],
                   'ssd_full_is_stored': [DiskSsdNemesis.fill_all_ssds, DiskSsdNemesis.kill_gateway]}


def run_nemesis(c, rig_class, nemesis_class):
    with rig_class(o.dfs, network, '002') as rig:
        nemesis = nemesis_class(add_ssds(rig), seed_of('nemesis'))
        nemesis.report(c, nemesis_class.faults_of_storage(), 0, None)
        check_links(c, nemesis)


def disks(c):
    run_nemesis(c, Rig, DiskSsdNemesis)


def buckets(c):
    run_nemesis(c, S3Rig, S3SsdNemesis)


def file_systems_with_keys_and_tls(c):
    with secured(o.dfs, network):
        run_nemesis(c, FsRig, FsSsdNemesis)


def mistake(c, name):
    with Rig(o.dfs, network, '002', gateway_dfs=mistaken_program(o.dfs), gateway_env={'MISTAKE': name}) as rig:
        nemesis = DiskSsdNemesis(add_ssds(rig), seed_of('nemesis'))
        try:
            nemesis.run_rounds(EXPOSING_FAULTS[name], ROUNDS_MAX)
        except WaitTimeout:  # the power cut may damage an unflushed record instead of erasing it, and the disk then does not open
            if name != 'ssd_no_fsync':
                raise
            is_damaged = any("of 'vm' is corrupt" in g.log_text() for g in rig.gateways)
            c.ok(f'damages a record in round {nemesis.rounds}', is_damaged)
            return
        finally:
            nemesis.load.stop()
            nemesis.stop_load()
        c.ok(f'breaks "{LOST}" in round {nemesis.rounds}', LOST in rig.checker.check(), rig.checker.check())


with make_network() as network:
    run_cases(checks, [disks, buckets, file_systems_with_keys_and_tls, *((mistake, name) for name in EXPOSING_FAULTS)])
checks.done()

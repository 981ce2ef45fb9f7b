#!/usr/bin/env python3
"""Runs the nemesis for virtual disks (kit/vdisk/faults.py) or for S3 (kit/s3/faults.py).  It stops at the first violation, and keeps the
logs, disks and requests."""
import argparse
import os
import pathlib
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, run_cases
from kit.network import make_network
from kit.s3.faults import S3Nemesis, run_s3_nemesis
from kit.system import ROOT, temp_dir
from kit.vdisk.faults import DiskNemesis, run_disk_nemesis

SERVICES = {'disks': (DiskNemesis, run_disk_nemesis), 's3': (S3Nemesis, run_s3_nemesis)}
a = argparse.ArgumentParser(description=__doc__)
a.add_argument('service', choices=SERVICES)
a.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'), type=os.path.abspath)
a.add_argument('--rounds', default=200, type=int)
a.add_argument('--seed', default=random.randrange(1 << 31), type=int, help='fixes the faults, but not their timing; by default a new one')
a.add_argument('--replication', choices=['001', '002'], help='by default 001 for an even seed, and 002 for an odd one')
a.add_argument('--faults', default='', help='only those with one of these words in their names, as in kill,power')
a.add_argument('--keep', default=os.path.join(ROOT, 'build', 'soak'), type=pathlib.Path, help='where a failed run leaves its evidence')
o = a.parse_args()
checks = Checks()


def soak(c):
    nemesis, run = SERVICES[o.service]
    program = shutil.copy(o.dfs, os.path.join(temp_dir(), 'dfs'))  # a build in the meantime does not change what is tested
    faults = [f for f in nemesis.faults() if any(word in f.__name__ for word in o.faults.split(','))]
    run(c, program, network, o.seed, o.rounds, o.replication or ('001', '002')[o.seed % 2], faults, o.keep / f'{o.service}-{o.seed}')


print(f'{o.service}: seed {o.seed}', flush=True)
with make_network() as network:
    run_cases(checks, [soak])
checks.done()

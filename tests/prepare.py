#!/usr/bin/env python3
"""Fetches and builds the other programs that the tests use, so that a missing one stops the run before its first test."""
import argparse
import contextlib
import importlib
import os
import subprocess

import steps
from kit.fs.data_programs import data_python, mpich_files
from kit.fs.ganesha import ganesha_files
from kit.guest_host import host_files
from kit.image.chart import helm_binary
from kit.release import RELEASE_0_8_0, released_program, released_program_with_mount
from kit.s3.programs import boto3_directory, duckdb_directory, nginx_program
from kit.system import FIXTURES, ROOT, Unsupported, built_preload, ruff_binary, schema_tools, weed_binary
from kit.systemd.guest import system_files
from kit.vdisk.guest import IS_POSSIBLE, KERNELS, guest_files

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument('--tier', choices=steps.TIERS, help='only what the tests of this tier need')
parser.add_argument('--step', help='only what the tier of this step needs')
o = parser.parse_args()
tier = o.tier
if o.step:
    tier = {step.name: step.tier for step in steps.default_steps(ROOT)}.get(o.step) or parser.error(f'no step is named {o.step}')

weed_binary()
ruff_binary()
importlib.import_module('kit.grpcio')
subprocess.run(['sh', os.path.join(FIXTURES, 'clients', 'run.sh'), '--install', os.path.join(ROOT, 'build', 'clients')], check=True)
for source in os.listdir(os.path.join(ROOT, 'tests/preload')):
    built_preload(source.removesuffix('.c'))
if tier != 'quick':
    ganesha_files()
    schema_tools()
    with contextlib.suppress(Unsupported):  # the tests of the chart then say what is missing
        helm_binary()
if tier not in steps.GATE_TIERS:
    released_program_with_mount()
    released_program(RELEASE_0_8_0)
    boto3_directory()
    duckdb_directory()
    nginx_program()
    data_python()
    mpich_files()
    if IS_POSSIBLE:
        system_files()
        for kernel in KERNELS[:1] if tier == 'slow' else KERNELS:
            guest_files(kernel)
            host_files(kernel)

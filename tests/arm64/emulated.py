#!/usr/bin/env python3
"""Runs C tests for arm64 under qemu-user, and hands a data directory from the native program to that for arm64 and back.
`make test-arm64` builds the programs, and names them in ARM64_DFS and ARM64_TESTS, and their libraries in QEMU_LD_PREFIX."""
import os
import pathlib
import random
import re
import shlex
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import BUCKET, GatewayCluster, Name
from kit.checks import Checks, arguments, run_cases
from kit.system import ROOT, run, temp_dir

o = arguments(__doc__)
QEMU = 'qemu-aarch64'
LARGE_BYTES = 3_000_001  # many blocks and an odd rest, for the checksums


def emulated(program):
    path = pathlib.Path(temp_dir(), 'dfs')
    path.write_text(f'#!/bin/sh\nexec {QEMU} {shlex.quote(os.path.abspath(program))} "$@"\n')
    path.chmod(0o755)
    return str(path)


def c_tests(c):
    for program in os.environ['ARM64_TESTS'].split():
        status, output = run([QEMU, os.path.abspath(program)], 1200, cwd=ROOT)
        passed = sum(map(int, re.findall(r'\[ +PASSED +\] (\d+)', output)))
        c.ok(f'{program}, {passed} cases', status == 0 and passed > 0, output[-3000:])


def write_names(s, first_number):
    key, content = f'large{first_number}', random.Random(first_number).randbytes(LARGE_BYTES)
    s[0].client().put(BUCKET, key, content).must()
    return [*s.create_all(first_number), Name('object', key, content), Name('blob', s.put(content, ''), content)]


def restart_with(c, s, dfs):
    c.equal('the server ends', s[0].end(), 0)
    status, output = run([dfs, 'check', s[0].data])
    c.ok('the other program finds the volumes intact', status == 0, output)
    s.dfs = s[0].dfs = dfs
    s.up()[0].wait_serving()


def round_trip(c):
    arm64 = emulated(os.environ['ARM64_DFS'])
    c.ok('the program is for arm64', ' arm64 ' in run([arm64, 'version'])[1])
    with GatewayCluster(o.dfs) as s:
        names = write_names(s.begin(), 0)
        restart_with(c, s, arm64)
        c.equal('what arm64 cannot read', s.unreadable(names), [])
        names += write_names(s, 10)
        restart_with(c, s, o.dfs)
        c.equal('what the native program cannot read', s.unreadable(names), [])


checks = Checks()
run_cases(checks, [c_tests, round_trip])
checks.done()

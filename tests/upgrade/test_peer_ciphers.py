#!/usr/bin/env python3
"""Mounts with a key, of an earlier release and of this one, exchange large files while their gateway is upgraded and downgraded.
It runs in real time, because a released program mounts only through the kernel.
tier: slow"""
import os
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.release import released_program
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
SIZES = 16000, 17000, 100000, (5 << 20) + 1
RELEASES = {'0.4.0': 'c2cc18f6', '0.5.0': '89539989', '0.6.0': '9bbc4100'}


def check_copies(c, what, writer, reader):
    files = {f'{what}, {size} bytes': os.urandom(size) for size in SIZES}
    for name, content in files.items():
        (writer / name).write_bytes(content)
    c.equal(what, [name for name, content in files.items() if (reader / name).read_bytes() != content], [])


def beside_release(c, version):
    old, key = released_program(RELEASES[version]), os.path.join(temp_dir(), 'key')

    def mount_with(program):
        return Mount(types.SimpleNamespace(dfs=program, masters=s.masters), 'home', [f'-keyFile={key}'])
    with ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(old, s.masters).up() as gateway:
        gateway.create('home')
        gateway.must('key', 'new', 'home', f'-keyFile={key}')
        with mount_with(old) as old_mount, mount_with(o.dfs) as new_mount:
            for phase, program in ('before the upgrade', old), ('after it', o.dfs), ('after a downgrade', old):
                if program != gateway.dfs:
                    gateway.end()
                    gateway.dfs = program
                    gateway.up()
                check_copies(c, f'{phase}, the old mount reads what the new one writes', new_mount, old_mount)
                check_copies(c, f'{phase}, the new mount reads what the old one writes', old_mount, new_mount)


run_cases(checks, [(beside_release, version) for version in RELEASES])
checks.done()

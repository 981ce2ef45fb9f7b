#!/usr/bin/env python3
"""Mounts with a key, of 0.4.0 and of this release, exchange large files while their gateway is upgraded and downgraded.  It runs in real
time, because a released program mounts only through the kernel.
tier: slow"""
import os
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.release import released_program
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
old = released_program('c2cc18f6')
key = os.path.join(temp_dir(), 'key')
SIZES = 16000, 17000, 100000, (5 << 20) + 1


def mount_with(program):
    return Mount(types.SimpleNamespace(dfs=program, masters=s.masters), 'home', [f'-keyFile={key}'])


def check_copies(what, writer, reader):
    files = {f'{what}, {size} bytes': os.urandom(size) for size in SIZES}
    for name, content in files.items():
        (writer / name).write_bytes(content)
    checks.equal(what, [name for name, content in files.items() if (reader / name).read_bytes() != content], [])


with ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(old, s.masters).up() as gateway:
    gateway.create('home')
    gateway.must('key', 'new', 'home', f'-keyFile={key}')
    with mount_with(old) as old_mount, mount_with(o.dfs) as new_mount:
        for phase, program in ('before the upgrade', old), ('after it', o.dfs), ('after a downgrade', old):
            if program != gateway.dfs:
                gateway.end()
                gateway.dfs = program
                gateway.up()
            check_copies(f'{phase}, the old mount reads what the new one writes', new_mount, old_mount)
            check_copies(f'{phase}, the new mount reads what the old one writes', old_mount, new_mount)
checks.done()

#!/usr/bin/env python3
"""An upgraded cluster gets format 3 only on request, and can go back to release 0.6.0 until then.  The mounts of 0.5.0 and 0.6.0 see the
changes that a new one buffers.  They need the kernel, so the script is not simulated."""
import json
import os
import re
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.release import released_program
from kit.system import free_port, run
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
try:
    OLD, OLDER = released_program('9bbc4100'), released_program('89539989')
except LookupError as why:
    c.skip_all(why)
isolate(c)
FILES = 20
metrics_port = free_port()


def format_of(name):
    return json.loads(new.must('info', name, '-json'))['Format']


def mount_with(program):
    return Mount(types.SimpleNamespace(dfs=program, masters=s.masters), 'home')


def buffered_changes():
    return metric(f'127.0.0.1:{metrics_port}', 'dfs_fs_buffered_changes_total')


def fill(directory):
    """Returns the contents by name."""
    files = {f'f{i}': f'{directory.name} {i}' for i in range(FILES)}
    directory.mkdir()
    for name, text in files.items():
        (directory / name).write_text(text)
    return files


def contents(directory):
    return {path.name: path.read_text() for path in directory.iterdir()}


with (ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(OLD, s.masters, name='old').up() as old,
      FsGateway(o.dfs, s.masters, [f'-metricsPort={metrics_port}'], name='new').up() as new):
    old.create('home')
    with mount_with(OLDER) as older_mount, mount_with(OLD) as old_mount, Mount(new, 'home', ['-o', 'writeback']) as buffering:
        c.ok('an old gateway prevents format 3', eventually(lambda: 'older release' in new.fs('set', 'none', '-format=3')[1]))
        old.end()
        c.ok('until it has stopped', eventually(lambda: 'no file system' in new.fs('set', 'none', '-format=3')[1]))
        c.equal('a new file system has format 2', format_of(new.create('fresh')), 2)
        files = fill(buffering / 'before')
        c.equal('in which nothing is buffered', (contents(old_mount / 'before'), buffered_changes()), (files, 0))
        new.end()
        old.up()
        c.equal('so the release serves both again', [old.fs('info', name)[0] for name in ('home', 'fresh')], [0, 0])
        old.end()
        new.up()
        c.ok('the format is raised', eventually(lambda: new.fs('set', 'home', '-format=3')[0] == 0))
        rounds = []

        def is_buffered():
            rounds.append(name := f'after{len(rounds)}')
            files = fill(buffering / name)
            reader = (old_mount, older_mount)[len(rounds) % 2]
            assert contents(reader / name) == files, f'{reader} has missed a change'
            return buffered_changes() >= 4 * FILES

        c.ok('and the same mount buffers, while the old ones miss nothing', eventually(is_buffered))
    c.equal('the old command can still ask for ACLs', run([OLD, 'fs', 'set', 'home', '-acl', '-master=' + s.masters])[0], 0)
    c.equal('the format stays', format_of('home'), 3)
    c.equal('the check is clean', new.fs('check')[0], 0)
    new.end()
    old.start()
    c.ok('the release rejects it', eventually(lambda: re.search(r'fs/1.*version', old.last_log_text())), old.last_log_text())
    c.equal('and serves the other', old.fs('info', 'fresh')[0], 0)
c.done()

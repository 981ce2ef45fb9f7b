#!/usr/bin/env python3
"""Format 2 of a file system needs upgraded gateways.  Gateways of release 0.3.0 reject it, and its mounts go on working.
tier: full"""
import errno
import json
import os
import re
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, error_of, isolate, mount_point
from kit.fs.servers import FsGateway
from kit.release import released_program
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
try:
    OLD = released_program('db243ccb')
except LookupError as why:
    c.skip_all(why)
isolate(c)


def format_of(name):
    return json.loads(new.must('info', name, '-json'))['Format']


def expect_rejection(what):
    new.abort()
    old.start()
    c.ok(f'the release rejects {what}', eventually(lambda: re.search(r'fs/1.*version', old.last_log_text())), old.last_log_text())
    c.equal('and serves only format 1', [old.fs('info', 'mixed')[0], old.fs('info', 'home', '-timeout=2s')[0]], [0, 1])
    old.end()
    new.up()


with (ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(OLD, s.masters, name='old').up() as old,
      FsGateway(o.dfs, s.masters, name='new').up() as new):
    old_host = types.SimpleNamespace(dfs=OLD, masters=s.masters)
    with Mount(old_host, old.create('home')) as m:
        (m / 'before').write_text('before' * 5000)
        c.equal('beside an old gateway, a new file system has format 1', format_of(new.create('mixed')), 1)
        c.ok('and no key squashes', 'format 2' in new.fs('key', 'new', 'home', '-squash=root', '-keyFile=-')[1])
        old.end()
        new.wait_serving()
        old.up()
        c.ok('also if a new one holds the list', eventually(lambda: 'older release' in new.fs('set', 'none', '-format=2')[1]))
        c.equal('and none gets format 2', [new.fs('set', 'home', '-format=2')[0], format_of('home')], [1, 1])
        old.end()
        c.ok('until that has stopped', eventually(lambda: new.fs('set', 'home', '-format=2')[0] == 0))
        expect_rejection('its records')
        new.must('snapshot', 'home@monday')
        expect_rejection('its checkpoint')
        (m / 'after').write_text('after')
        c.ok('an old mount goes on', (m / 'before').read_text() == 'before' * 5000)
    c.equal('the format cannot be lowered', [new.fs('set', 'home', '-format=1')[0], format_of('home')], [1, 2])
    c.equal('a new file system has it at once', format_of(new.create('fresh')), 2)
    c.equal('unless format 1 is asked for', format_of(new.create('plain', '-format=1')), 1)
    new.create('home/team', '-quota=1m')
    confined, squashing = (f'-keyFile={temp_dir()}/key' for _ in range(2))
    new.must('key', 'new', 'home/team', confined)
    new.must('key', 'new', 'home', '-squash=root', squashing)
    with Mount(old_host, 'home', [confined]) as m:
        c.equal('an old mount is confined', (os.listdir(m), error_of((m / 'f').write_bytes, bytes(2 << 20))), ([], errno.EDQUOT))
    c.equal('but cannot squash', run([OLD, 'mount', squashing, 'home', mount_point()])[0], 1)
    c.equal('the check is clean', new.fs('check')[0], 0)
c.done()

#!/usr/bin/env python3
"""File systems that release 0.8.0 has left in formats 1 and 2 get format 3.  The gateways, mounts and commands of the last release work
beside the new ones.  A program that is too old is rejected.
tier: slow"""
import json
import os
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, error_of, isolate, mount_point
from kit.fs.servers import FsGateway, FsServer
from kit.release import RELEASE_0_8_0, released_program
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
try:
    OLD, TOO_OLD = released_program(), released_program(RELEASE_0_8_0)
except LookupError as why:
    checks.skip_all(why)
ACL = bytes.fromhex('02000000 01000700ffffffff 02000400e8030000 04000500ffffffff 10000500ffffffff 20000500ffffffff')


def program(dfs, s):
    return types.SimpleNamespace(dfs=dfs, masters=s.masters)


def tool(dfs, s, *words):
    return run([dfs, *words, '-master=' + s.masters])


def set_acl(path):
    return error_of(os.setxattr, path, 'system.posix_acl_access', ACL)


def a_stopped_upgrade_migrates_each(c):
    with FsServer(TOO_OLD).up() as s:
        for name, number in ('first', 1), ('second', 2), ('removed', 1):
            s.create(name, f'-format={number}')
            s.must('key', 'new', name, f'-keyFile={temp_dir()}/key')
            with Mount(s, name) as m:
                (m / 'file').write_text(name)
        s.must('snapshot', 'first@before')
        s.must('rm', 'removed')
        s.end()
        s.dfs = o.dfs
        s.up().kill()
        s.up()
        c.equal('the undo of the removal', tool(o.dfs, s, 'undo', 'fs://removed')[0], 0)
        for name in 'first', 'second', 'removed':
            s.create(f'{name}/subvolume')
            with Mount(s, name, ['-o', 'writeback']) as m:
                c.equal(name, ((m / 'file').read_text(), set_acl(m.path), 'no effect' in m.log_text()), (name, 0, False))
        with Mount(s, 'first@before') as m:
            c.equal('the snapshot', [x.read_text() for x in m.path.iterdir()], ['first'])
        status, text = s.fs('check')
        c.ok('the check, which counts the keys', status == 0, text)


def both_releases_work_together(c):
    with ReplicaCluster(o.dfs, 1, 1).up() as s, FsGateway(OLD, s.masters, name='old').up() as old:
        c.equal('a new command at the old gateway', tool(o.dfs, s, 'fs', 'create', 'home')[0], 0)
        with Mount(program(OLD, s), 'home') as a:
            (a / 'file').write_text('a')
            c.equal('an ACL', set_acl(a / 'file'), 0)
            with Mount(program(o.dfs, s), 'home') as b, FsGateway(o.dfs, s.masters, name='new').up() as new:
                c.equal('does not keep a new mount from the old gateway', (b / 'file').read_text(), 'a')
                old.end()
                (a / 'file').write_text('b')
                c.equal('the mounts go on at the new one', (b / 'file').read_text(), 'b')
                for words in ['create', 'old'], ['set', 'old', '-snapshotPlan=daily=7'], ['create', 'old/a', '-iops=9'], ['check']:
                    status, text = tool(OLD, s, 'fs', *words)
                    c.ok(f'the old `dfs fs {" ".join(words)}`', status == 0 and 'warning' not in text, text)
                old.up()
                c.ok('the status is fine', s.wait('the status', lambda: tool(o.dfs, s, 'status')[0] == 0))
                new.end()
                c.equal('the old gateway takes over again', (a / 'file').read_text(), 'b')


def an_earlier_program_is_rejected(c):
    """Release 0.8.0 cannot use a generated key, or print the reason."""
    key = f'-keyFile={temp_dir()}/key'
    with FsServer(o.dfs, ['-master.generateKey=false']).up() as s:
        s.must('key', 'new', s.create('home'), key)
        s.must('snapshot', 'home@monday')
        for what, (status, text) in {'a command': tool(TOO_OLD, s, 'fs', 'info', 'home'),
                                     'a mount': tool(TOO_OLD, s, 'mount', 'home', mount_point()),
                                     'a mount with a key': run([TOO_OLD, 'mount', key, 'home', mount_point()]),
                                     'one of a snapshot': run([TOO_OLD, 'mount', key, 'home@monday', mount_point()])}.items():
            c.ok(what, status == 1 and 'Protocol not supported' in text, text)
        c.ok('the gateway logs the reason', 'too old for the cluster' in s.log_text())
        c.equal('none has registered', json.loads(s.must('clients', 'home', '-json'))['Clients'], [])


run_cases(checks, [a_stopped_upgrade_migrates_each, both_releases_work_together, an_earlier_program_is_rejected])
checks.done()

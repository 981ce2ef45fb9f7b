#!/usr/bin/env python3
"""File systems that the last release has left in formats 1 and 2 get format 3, and its gateways, mounts and commands work beside the
new ones, which list them.  A program that is too old prints why it is rejected.
tier: slow"""
import errno
import json
import os
import pathlib
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, error_of, isolate, mount_point
from kit.fs.servers import FsGateway, FsServer
from kit.release import released_program
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
try:
    OLD = released_program()
except LookupError as why:
    checks.skip_all(why)
RELEASE = run([o.dfs, 'version'])[1].split()[1]
ACL = bytes.fromhex('02000000 01000700ffffffff 02000400e8030000 04000500ffffffff 10000500ffffffff 20000500ffffffff')


def program(dfs, s):
    return types.SimpleNamespace(dfs=dfs, masters=s.masters)


def tool(dfs, s, *words):
    return run([dfs, *words, '-master=' + s.masters])


def unreported(s):
    """The text of the note, or None unless the status is fine."""
    status, text = tool(o.dfs, s, 'status', '-json')
    return ' '.join(f['What'] for f in json.loads(text)['Findings'] if f['Kind'] == 'no_release') if status == 0 else None


def set_acl(path):
    return error_of(os.setxattr, path, 'system.posix_acl_access', ACL)


def a_stopped_upgrade_migrates_each(c):
    with FsServer(OLD).up() as s:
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
    is_open = ['-generateKey=false']  # the old programs cannot have a generated key
    with ReplicaCluster(o.dfs, 1, 1, is_open).up() as s, FsGateway(OLD, s.masters, name='old').up() as old:
        old.create('home', '-format=1')
        c.equal('a new command gives a new file system the new format', tool(o.dfs, s, 'fs', 'create', 'new')[0], 0)
        c.equal('at the old gateway too', json.loads(old.must('info', 'new', '-json'))['Format'], 3)
        with Mount(program(OLD, s), 'home') as a, Mount(program(o.dfs, s), 'home') as b:
            (a / 'file').write_text('a')
            c.equal('format 1 has no ACLs', set_acl(b / 'file'), errno.EOPNOTSUPP)
            address = f'{old.host}:{old.peer_port}'
            c.ok('the status notes the old gateway', s.wait('the note', lambda: address in (unreported(s) or '')))
            with FsGateway(o.dfs, s.masters, name='new').up() as new:
                old.end()
                (a / 'file').write_text('b')
                c.equal('the mounts go on, in the new format', ((b / 'file').read_text(), set_acl(b / 'file')), ('b', 0))
                c.ok('the status notes only the old mount', s.wait('the note', lambda: (unreported(s) or '').endswith(": 1 mount of 'home'.")))
                c.ok('the list of clients tells them apart', s.wait('the releases', lambda: {str(a.path): '', str(b.path): RELEASE} == {
                    x['MountPoint']: x['Release'] for x in json.loads(new.must('clients', 'home', '-json'))['Clients']}))
                c.equal('and names the old one', new.must('clients', 'home').count('reports no release'), 1)
                for words in ['create', 'old', '-acl'], ['set', 'old', '-format=2'], ['create', 'old/a', '-iops=9'], ['check']:
                    status, text = tool(OLD, s, 'fs', *words)
                    c.ok(f'the old `dfs fs {" ".join(words)}`', status == 0 and 'warning' not in text, text)
                old.up()
                c.ok('the old gateway is noted again', s.wait('the note', lambda: address in (unreported(s) or '')))
                new.end()
                c.equal('and serves the new format', (a / 'file').read_text(), 'b')


def a_rejected_program_prints_the_reason(c):
    """No earlier release sends its number, so a copy of this program gets a lower one."""
    too_old, key = pathlib.Path(temp_dir(), 'dfs'), f'-keyFile={temp_dir()}/key'
    too_old.write_bytes(pathlib.Path(o.dfs).read_bytes().replace(f'{RELEASE}\0'.encode(), b'0.7.0'.ljust(len(RELEASE) + 1, b'\0')))
    too_old.chmod(0o755)
    with FsServer(o.dfs).up() as s:
        s.must('key', 'new', s.create('home'), key)
        for what, (status, text) in {'a command': tool(too_old, s, 'fs', 'info', 'home'),
                                     'a mount': tool(too_old, s, 'mount', 'home', mount_point()),
                                     'a mount with a key': run([too_old, 'mount', key, 'home', mount_point()])}.items():
            c.ok(what, status == 1 and 'too old for the cluster' in text, text)
        c.equal('none has registered', json.loads(s.must('clients', 'home', '-json'))['Clients'], [])


run_cases(checks, [a_stopped_upgrade_migrates_each, both_releases_work_together, a_rejected_program_prints_the_reason])
checks.done()

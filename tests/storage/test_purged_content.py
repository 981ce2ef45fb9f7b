#!/usr/bin/env python3
"""`dfs purge` erases the content of objects, files and disks from the servers, and says what stays.
sim: yes"""
import contextlib
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.nights import DiskData, FileData, GatewayStore, ObjectData

o = arguments(__doc__)


class Store(GatewayStore):
    """Its days have their real length, so nothing leaves the trash by itself."""

    def add(self, host=None, kind=None):
        node = super().add(host, kind)
        del node.env['DFS_TEST_S3_DAY_S']
        return node


def content(mark, kib=256):
    return (mark.encode() * (kib << 10))[:kib << 10]


def is_stored(s, mark):
    def has_mark(path):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            return content(mark, 1) in path.read_bytes()
    return any(has_mark(path) for node in s.nodes for path in pathlib.Path(node.data).rglob('*'))


def erases(c, s, what, mark, *words):
    was_stored = is_stored(s, mark)
    status, text = s.tool('purge', *words)
    c.ok(what, was_stored and status == 0 and not is_stored(s, mark), f'{was_stored} {status} {text}')


def spares(c, s, what, mark, says, *words):
    status, text = s.tool('purge', *words)
    c.ok(what, status == int('-dryRun' not in words) and says in text and is_stored(s, mark), text)


def objects(c):
    with Store(o.dfs, '128m').up() as s, contextlib.ExitStack() as stack:
        s3 = ObjectData(s, stack).s3
        s3.create_bucket('pay')
        for key, kib in ('small', 2), ('large', 9 << 10), ('copied', 256), ('other', 256):
            s3.put('pay', key, content(f'<{key}>', kib)).must()
        s3.put('pay', 'copy', b'', {'x-amz-copy-source': '/pay/copied'}).must()
        for key in 'small', 'large', 'copied', 'other':
            s3.delete('pay', key).must()
        spares(c, s, 'a dry run erases nothing', '<small>', 'would be purged', 's3://pay/small', '-dryRun')
        erases(c, s, 'an object', '<small>', 's3://pay/small')
        erases(c, s, 'one with several needles', '<large>', 's3://pay/la', '-prefix')
        spares(c, s, 'a copy keeps the content', '<copied>', 'with a copy', 's3://pay/copied')
        s.must('undo', 's3://pay/other')
        c.ok('the others are whole', all(s3.get('pay', x).body == content(y) for x, y in (('other', '<other>'), ('copy', '<copied>'))))


def files(c):
    with Store(o.dfs, '128m').up() as s, contextlib.ExitStack() as stack:
        s.must('fs', 'create', 'team')
        s.must('fs', 'create', 'team/web')
        with contextlib.ExitStack() as mounted:
            calls = FileData(s, stack).mount(mounted, 'team')
            calls.write_file('old', content('<old>'))
            s.must('fs', 'snapshot', 'team@first')
            for name in 'new', 'web/page', 'last':
                calls.write_file(name, content(f'<{name}>'))
            calls.unlink('old')
            calls.unlink('new')
            erases(c, s, 'a file', '<new>', 'fs://team/new')
            spares(c, s, 'a snapshot keeps the content', '<old>', "'first'", 'fs://team')
            s.must('fs', 'rm', 'team@first')
            for mistyped in 'fs://team/odl', 'nbd://team':
                spares(c, s, f'{mistyped} rewrites no volume', '<old>', 'nothing is erased', mistyped)
            erases(c, s, 'a repetition, when the snapshot is gone', '<old>', 'fs://team/old', '-force')
            s.must('fs', 'rm', 'team/web', '-force')
            erases(c, s, 'a subvolume', '<web/page>', 'fs://team/web')
        s.must('fs', 'rm', 'team', '-force')
        erases(c, s, 'a file system', '<last>', 'fs://team')


def disks(c):
    with Store(o.dfs, '128m').up() as s, contextlib.ExitStack() as stack:
        data = DiskData(s, stack)
        data.disks.create('vm')
        with data.gateway.attach('vm') as guest:
            guest.write(0, content('<good>'))
            guest.write(1 << 20, content('<tiny>', 4))
            data.disks.snapshot('vm@good')
            guest.write(0, content('<bad!>'))
        data.disks.must('rollback', 'vm@good')
        with data.gateway.attach('vm') as guest:
            erases(c, s, 'the state before a rollback, while the disk is in use', '<bad!>', 'nbd://vm')
            c.ok('whose blocks are whole', guest.read(0, 256 << 10) == content('<good>'))
        data.disks.must('rm', 'vm', '-snapshots', '-force')
        erases(c, s, 'a removed disk', '<good>', 'nbd://vm')
        c.ok('also its small writes', not is_stored(s, '<tiny>'))


def a_server_is_offline(c):
    with Store(o.dfs, '128m', 3, ['-master.minReplicas=majority']).up() as s, contextlib.ExitStack() as stack:
        s3 = ObjectData(s, stack).s3
        s3.create_bucket('pay')
        s3.put('pay', 'may', content('<may>')).must()
        s3.delete('pay', 'may').must()
        s[2].end()
        status, text = s.tool('purge', 's3://pay')
        c.ok('the purge fails, and names it', status == 1 and s[2].host in text and 'stays on the disks' in text, text)
        s[2].start()
        spares(c, s, 'a mistyped key rewrites no volume', '<may>', 'nothing is erased', 's3://pay/mya')
        s.wait('a repetition that succeeds', lambda: s.tool('purge', 's3://pay')[0] == 0)
        c.ok('which erases the content', not is_stored(s, '<may>'))


checks = Checks()
run_cases(checks, [objects, files, disks, a_server_is_offline])
checks.done()

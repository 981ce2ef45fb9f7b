#!/usr/bin/env python3
"""Files that are removed but still open count toward the quotas.  It cannot be simulated, because it mounts.
tier: gate"""
import contextlib
import errno
import os
import sys
import tempfile

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.mounts import Mount, error_of, isolate, opened
from kit.fs.servers import FsServer
from kit.system import temp_dir
from kit.wait import eventually

SIZE = 400 << 10  # two fit in a quota

o = arguments(__doc__)
checks = Checks()
isolate(checks)


def tenant(name, *options):
    source, key = server.create(f'team/{name}', '-quota=1m', *options), f'-keyFile={temp_dir()}/key'
    server.must('key', 'new', source, key)
    return Mount(server, source, [key])


def used(path):
    space = os.statvfs(path)
    return (space.f_blocks - space.f_bfree) * space.f_frsize


def fill(fd):
    for _ in range(4):
        os.write(fd, bytes(SIZE // 4))
    os.fsync(fd)


def they_share_the_quota(c, order):
    def add():
        fd = files.enter_context(opened(m / 'f'))
        for step in order.split('-'):
            if step == 'write':
                fill(fd)
            else:
                os.unlink(m / 'f')

    with tenant(order) as m, contextlib.ExitStack() as files:
        c.equal('two fit', [error_of(add) for _ in range(2)], [0, 0])
        c.equal('df', used(m), 2 * SIZE)
        c.ok('info', 'removed but still open' in server.must('info', m.source))
        c.equal('a third does not', error_of(add), errno.EDQUOT)


def a_close_makes_room_at_once(c):
    def use_scratch_file():
        with tempfile.TemporaryFile(dir=m.path) as file:
            fill(file.fileno())
            fill(file.fileno())

    with tenant('closed', '-files=1') as m:
        c.equal('one file after another', {error_of(use_scratch_file) for _ in range(10)}, {0})
        c.ok('df', eventually(lambda: used(m) == 0))


def another_host_removes_the_file(c):
    with tenant('log') as m:
        with opened(m / 'f', os.O_WRONLY | os.O_CREAT | os.O_APPEND) as fd:
            fill(fd)
            os.unlink(other / 'log/f')
            c.ok('it counts', eventually(lambda: used(other / 'log') == SIZE))
            server.abort()
            server.up()
            c.ok('also at a new holder', eventually(lambda: used(other / 'log') == SIZE))
        c.ok('until it is closed', eventually(lambda: used(other / 'log') == 0))


with FsServer(o.dfs).up() as server, Mount(server, server.create('team')) as other:
    run_cases(checks, [(they_share_the_quota, 'remove-write'), (they_share_the_quota, 'write-remove'),
                       a_close_makes_room_at_once, another_host_removes_the_file])
checks.done()

#!/usr/bin/env python3
"""A write that a mount has accepted arrives, or its loss is reported: at the quota, and after an outage of days."""
import errno
import os
import pathlib
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.mounts import Mount, error_of, isolate, mounted, opened
from kit.fs.servers import FsServer
from kit.fs.users import User, frozen
from kit.system import preload, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
BLOCK, QUOTA = 4096, 1 << 20


def buffered_bytes_count_against_the_quota(c, name, flags, size):
    """Two files grow in turn, or have their holes filled."""
    with mounted(server, server.create(name, '-quota=1m'), 2) as (a, b):
        files = [os.open(a / x, os.O_WRONLY | os.O_CREAT | flags) for x in 'fg']
        for fd in files:
            os.ftruncate(fd, size)
        errors = [error_of(os.write, files[i % 2], b'x' * BLOCK) for i in range(QUOTA // BLOCK + 1)]
        for fd in files:
            error_of(os.close, fd)
        c.equal('only the write beyond it fails', (set(errors[:-1]), errors[-1]), ({0}, errno.EDQUOT))
        c.equal('the others arrive', sum((b / x).read_bytes().count(b'x') for x in 'fg'), QUOTA)
        with opened(a / 'f') as fd:
            c.equal('overwriting needs no room', error_of(os.write, fd, bytes(BLOCK)), 0)
            (b / 'g').unlink()
            c.equal('room that another host makes counts at once', error_of(os.pwrite, fd, bytes(BLOCK), QUOTA), 0)


def a_failed_commit_is_reported_to_the_next_fsync(c):
    """The quota is lowered while the write is buffered.  On a slow machine that may take another attempt."""
    with Mount(server, server.create('reported')) as m:
        for _ in range(20):
            server.must('set', 'reported', '-quota=0')
            writer = User(m / 'f', 'os.write(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC), bytes(500000)); stop()')
            with frozen(m):
                server.must('set', 'reported', '-quota=100k')
            writer.thaw().status()
            if (m / 'f').read_bytes() == b'':
                break
        with opened(m / 'f', os.O_RDONLY) as fd:
            c.equal('once, after the writer has exited', [error_of(os.fsync, fd) for _ in range(2)], [errno.EDQUOT, 0])


def a_commit_outlasts_an_outage_of_days(c):
    """The connection breaks while the commit is under way, so the mount cannot tell whether it has run."""
    clock = pathlib.Path(temp_dir(), 'clock')
    clock.write_bytes(bytes(8))
    env = {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(clock), 'DFS_TEST_TIMER_FACTOR': '100'}
    with FsServer(o.dfs, env=env).up() as late, Mount(late, late.create('home')) as m:
        code = 'fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND); os.write(fd, b"once"); stop(); os.write(fd, b"!");'
        writer = User(m / 'log', code + 'end(libc.fsync(fd))')
        late.freeze()
        writer.thaw()
        m.wait_blocked()
        time.sleep(3)  # any batch is sealed by then
        with frozen(m):
            late.kill()
            clock.write_bytes(struct.pack('q', 3 * 86400))
            late.up()
            time.sleep(8)  # the holder looks for idle sessions every 6 s
        c.equal('the append arrives', (writer.status(), (m / 'log').read_text()), (0, 'once!'))


with FsServer(o.dfs).up() as server:
    run_cases(checks, [(buffered_bytes_count_against_the_quota, 'growing', 0, 0),
                       (buffered_bytes_count_against_the_quota, 'appended', os.O_APPEND, 0),
                       (buffered_bytes_count_against_the_quota, 'sparse', 0, QUOTA),
                       a_failed_commit_is_reported_to_the_next_fsync, a_commit_outlasts_an_outage_of_days])
checks.done()

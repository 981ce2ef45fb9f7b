#!/usr/bin/env python3
"""Compares a file system that defers small writes (format 2) with one that does not (format 1).  One server has its volumes on XFS with
flushes of 8 ms, and its journal directory in memory.  Deferring must double each rate for a minute, including the time until the drain
has caught up.  It needs root."""
import contextlib
import json
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsServer
from kit.system import temp_dir
from slow_flush import slow_flush_disk
from slowdisk import Unavailable, sh

SECONDS, FLUSH_MS, GAIN_MIN = 60, 8, 2
OPERATIONS_MAX = 80000  # so many files fit on the disk
BLOCK, FILE_BLOCKS = os.urandom(4096), 16384


def create_files(mount, _stack):
    (mount / 'first').write_bytes(64 * BLOCK)  # creates the volumes
    return lambda number: (mount / str(number)).write_bytes(8 * BLOCK)


def write_and_fsync(mount, stack):
    def write(_number):
        os.pwrite(file.fileno(), BLOCK, chance.randrange(FILE_BLOCKS) * len(BLOCK))
        os.fsync(file)
    (mount / 'large').write_bytes(FILE_BLOCKS * BLOCK)
    file = stack.enter_context(open(mount / 'large', 'r+b'))
    chance = random.Random(1)
    return write


def start_server(stack):
    try:
        array = stack.enter_context(slow_flush_disk(temp_dir(), FLUSH_MS, 'xfs'))
    except Unavailable as error:
        checks.skip_all(str(error))
    ssd = temp_dir()
    sh('mount', '-t', 'tmpfs', 'ssd', ssd)
    stack.callback(sh, 'umount', '--lazy', ssd)
    server = FsServer(o.dfs)
    # This replaces the kit's options for tests, which turn off pre-zeroing.
    server.options = [f'-volume.journalDir={ssd}', '-master.volumeSizeLimitMB=256', '-volume.max=100']
    server.data = array
    return stack.enter_context(server.up())


def rate_of(load, format_number):
    with contextlib.ExitStack() as stack:
        server = start_server(stack)
        server.create('bench', f'-format={format_number}')
        operation = load(stack.enter_context(Mount(server, 'bench')), stack)
        began, count = time.monotonic(), 0
        while time.monotonic() - began < SECONDS and count < OPERATIONS_MAX:
            operation(count)
            count += 1
        server.wait('the drain', lambda: json.loads(server.must('info', 'bench', '-json'))['DeferredBytes'] == 0)
        return count / (time.monotonic() - began)


o = arguments(__doc__)
del os.environ['DFS_TEST_ROTATIONAL']  # the server classifies its disks, as in production
checks = Checks()
isolate(checks)
for what, load in ('files of 32 KiB', create_files), ('writes of 4 KiB with fsync', write_and_fsync):
    plain, deferred = rate_of(load, 1), rate_of(load, 2)
    checks.ok(f'{what}: {plain:.1f} a second in format 1, and {deferred:.1f} in format 2; {deferred / plain:.2f} times',
              deferred >= GAIN_MIN * plain)
checks.done()

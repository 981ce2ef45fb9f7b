#!/usr/bin/env python3
"""A server uses io_uring where it may, and works where a seccomp filter forbids it.  The cases depend on the real kernel.
scale: every"""
import errno
import os
import pathlib
import random
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import seccomp
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, metric, ring_reads
from kit.node import Server
from kit.page_cache import can_use_ring, drop_pages, require_eviction
from kit.system import ROOT
from kit.wait import wait_for

o = arguments(__doc__)
checks = Checks()
require_eviction(checks)
BLOBS = [random.Random(seed_of(f'blob {size}')).randbytes(size) for size in (1, 4096, 60000)]
NO_RING = 'io_uring is not available'
if not can_use_ring():
    checks.skip_all('it needs io_uring, and temporary files on ext4')


def read_cold_until(c, dfs, what, is_done):
    """Returns the server, which has ended."""
    s = Server(dfs, options=['-volume.diskReads=fast'])
    blobs = {s.put(data): data for data in BLOBS}

    def read_all():
        for target, data in blobs.items():
            for path in s.dats().values():
                drop_pages(path)
            assert ask(s.volume, target)[2] == data
        return is_done(s)
    wait_for(what, read_all)
    s.ring_reads = ring_reads(s.volume)
    c.equal('no errors', [x for x in s.warnings() if x.startswith('E')], [])
    c.equal('the server ends', s.end(), 0)
    return s


def the_ring_needs_no_option(c):
    s = read_cold_until(c, o.dfs, 'reads on the ring', lambda s: ring_reads(s.volume) >= 2 * len(BLOBS))
    c.ok('the log does not miss it', NO_RING not in s.log_text())


def threads_read_if_a_filter_rejects(c, call, error):
    def is_done(s):
        return NO_RING in s.log_text() and metric(s.volume, 'dfs_volume_disk_read_seconds_count') >= 4 * len(BLOBS)
    s = read_cold_until(c, seccomp.rejecting(o.dfs, [call], getattr(errno, error)), 'reads without the ring', is_done)
    c.equal('reads on the ring', s.ring_reads, 0)
    c.equal('the log says it once', s.log_text().count(NO_RING), 1)


def the_unit_permits_the_ring(c, name):
    unit = pathlib.Path(ROOT, f'conf/package/{name}.service').read_text()
    permitted, = re.findall(r'^SystemCallFilter=(.*)', unit, re.M)
    c.equal('calls that it lacks', {'io_uring_setup', 'io_uring_enter'} - set(permitted.split()), set())


run_cases(checks, [the_ring_needs_no_option, (threads_read_if_a_filter_rejects, 'io_uring_setup', 'EPERM'),
                   (threads_read_if_a_filter_rejects, 'io_uring_setup', 'ENOSYS'),
                   (threads_read_if_a_filter_rejects, 'io_uring_enter', 'EPERM'),
                   (the_unit_permits_the_ring, 'dfs-server'), (the_unit_permits_the_ring, 'dfs-volume')])
checks.done()

#!/usr/bin/env python3
"""Deferred writes in a store that is full.  Needs root and FUSE.
tier: slow"""
import errno
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.deferred import BATCH_MAX, MIB, append_in_batches, differing, site, write_samples
from kit.fs.mounts import error_of, isolate
from kit.system import small_disk

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('deferred'))


def a_full_store_keeps_them_until_it_has_room(c):
    with small_disk('256m') as disk, site(c, o.dfs, disk) as (gateway, mount):
        files, deferred = write_samples(gateway, mount, rng)
        c.equal('the store fills up', error_of(append_in_batches, mount / 'filler', bytes(256 * MIB), MIB), errno.ENOSPC)
        c.equal('a small write is rejected too', error_of(append_in_batches, mount / 'log', bytes(BATCH_MAX), BATCH_MAX), errno.ENOSPC)
        gateway.allow_drain()
        gateway.wait('the drain to fail', lambda: gateway.metric('drain_failures_total') > 0)
        c.equal('the files are readable', differing(gateway, 'home', files), [])
        (mount / 'filler').unlink()
        gateway.wait_drained(deferred)
        c.equal('and after the drain', differing(gateway, 'home', files), [])


def a_store_that_they_have_filled_can_be_emptied(c):
    content = rng.randbytes(128 * MIB)
    with small_disk('128m') as disk, site(c, o.dfs, disk) as (gateway, mount):
        gateway.allow_drain()
        c.equal('the store fills up', error_of(append_in_batches, mount / 'filler', content, BATCH_MAX), errno.ENOSPC)
        size = (mount / 'filler').stat().st_size
        c.ok('with data', size > len(content) // 2, size)
        c.equal('which is readable', differing(gateway, 'home', {'filler': content[:size]}), [])
        (mount / 'filler').unlink()
        gateway.wait('room', lambda: error_of((mount / 'later').write_bytes, content[:MIB]) == 0)
        gateway.wait_deferred(0)


run_cases(checks, [a_full_store_keeps_them_until_it_has_room, a_store_that_they_have_filled_can_be_emptied])
checks.done()

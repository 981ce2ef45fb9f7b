#!/usr/bin/env python3
"""After one change, a backup or a mirror reads a small part of the rows or of the block map.  No kill makes it miss a loss.
tier: slow
sim: yes"""
import itertools
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.mirror import is_killed_before
from kit.backup.modes import PLAIN, POINTS, in_both_modes
from kit.backup.stores import BackedUpStore, Bucket, Disk, FileSystem
from kit.checks import Checks, arguments, run_cases

o = arguments(__doc__)
OBJECTS = 400


def one_change_costs_little(c, kind, count):
    with BackedUpStore(o.dfs, PLAIN, kind) as s:
        s.store.write(range(count))
        s.must()
        s.store.write([count])
        full = s.full_cost()
        cost = s.cost_of_one_change(count + 1)
        c.ok('it is less than half of a run with a full check', cost < full / 2, (cost, full))
        c.ok('the backup restores', s.restored([0, count + 3]))


def a_kill_hides_no_loss(c, mode):
    """The run that is killed copies the tombstone."""
    for nth in itertools.count(1):
        with BackedUpStore(o.dfs, mode, Bucket) as s:
            s.store.write([0])
            s.must()
            s.store.write([1])
            command = mode.command_line(o.dfs, s.cluster.masters, s.mirror.path)
            is_killed_before(nth, command)
            s.must()
            s.lose(0)
            was_killed = is_killed_before(nth, command)
            s.reports_loss(c, f'after a kill before step {nth}')
        if not was_killed:
            return


def a_cache_that_cannot_be_stored_hides_no_loss(c):
    with BackedUpStore(o.dfs, PLAIN, Bucket) as s:
        s.store.write([0])
        s.must()
        s.cache.unlink()
        s.cache.mkdir()
        s.store.write([1])
        c.equal('the backup succeeds', s.run()[0], 0)
        s.lose(0)
        s.reports_loss(c, 'and the next finds a loss')


def a_running_mirror_reads_what_is_new(c):
    with BackedUpStore(o.dfs, POINTS, Bucket) as s:
        s.store.write(range(OBJECTS))
        s.must()
        full = s.full_cost()
        s.mirror.start('-keep=1h', '-every=5s').next_point()
        s.store.write([OBJECTS])
        cost = s.cost_of(lambda: time.sleep(60))
        c.ok('twelve points cost less than one full check', cost < full, (cost, full))
        s.lose(0)
        s.mirror.next_point()
        s.mirror.next_point()
        c.ok('the next point shows a loss', s.mirror.says('has lost data'), s.mirror.log_text())


checks = Checks()
run_cases(checks, [(one_change_costs_little, FileSystem, 3000), (one_change_costs_little, Disk, 50000),
                   a_cache_that_cannot_be_stored_hides_no_loss, a_running_mirror_reads_what_is_new,
                   *in_both_modes(a_kill_hides_no_loss)])
checks.done()

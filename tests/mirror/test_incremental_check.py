#!/usr/bin/env python3
"""A backup checks only what is new in a journal, and still notices the loss of what is old.  The slow cases are in test_check_cache.py.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.modes import PLAIN, POINTS, in_both_modes
from kit.backup.stores import BackedUpStore, Bucket, Disk, FileSystem
from kit.checks import Checks, arguments, run_cases
from kit.client import metric, vacuum
from kit.purge import purge_trash
from kit.s3.needles import stored_needles

o = arguments(__doc__)
OBJECTS = 400


def routine_changes_cause_no_full_check(c, mode):
    with BackedUpStore(o.dfs, mode, Bucket) as s:
        s.store.write(range(OBJECTS))
        s.must()
        full = s.full_cost()
        c.ok('a full check reads all keys', full > OBJECTS * 900, full)
        cost = s.cost_of_one_change(OBJECTS)
        c.ok('one change costs a fraction of that', cost < full / 8, (cost, full))

        count = len(stored_needles(s.server))
        s.store.remove([1, 7])
        s.must()
        s.cluster.wait('the deletes', lambda: len(stored_needles(s.server)) == count - 2)
        s.must()
        s.store.remove([9])
        s.must()
        s.cluster.wait('the next delete', lambda: len(stored_needles(s.server)) == count - 3)
        cost = s.cost_of(s.must)
        c.ok('so do the tombstones of deleted objects', cost < full / 8, (cost, full))

        def gets_of(*options):
            before = metric(s.server.volume, 'SeaweedFS_volumeServer_request_total', {'type': 'GET'})
            s.must(*options)
            return metric(s.server.volume, 'SeaweedFS_volumeServer_request_total', {'type': 'GET'}) - before

        idle = gets_of()
        vacuum(s.cluster[0].master)
        gets = gets_of(), gets_of('-verify')
        c.ok('a vacuum makes it read no table, and -verify does', gets[0] <= idle < gets[1], (idle, gets))
        s.cache.write_bytes(s.cache.read_bytes()[:-1])
        c.ok('a damaged cache costs one full check', s.cost_of(s.must) > full / 2 > 4 * s.cost_of(s.must))
        c.ok('the backup restores', s.restored([0, 8, OBJECTS + 2]))


def an_old_needle_is_lost(c, mode, kind, is_vacuumed):
    with BackedUpStore(o.dfs, mode, kind) as s:
        for number in range(2):
            s.store.write([number])
            s.must()
        s.lose(0)
        if is_vacuumed:
            vacuum(s.cluster[0].master)
        s.reports_loss(c, 'the next run notices')
        c.ok('and keeps no cache', not s.cache.exists())
        s.reports_loss(c, 'so does the one after it')


def a_new_needle_is_lost(c, kind):
    with BackedUpStore(o.dfs, PLAIN, kind) as s:
        s.store.write([0])
        s.must()
        s.store.write([1])
        if kind is Disk:
            s.store.disks.snapshot('vm@packed')  # the block moves from its record to a segment
        s.lose(1)
        s.reports_loss(c, 'the next run notices')


def a_rollback_revives_a_lost_needle(c):
    with BackedUpStore(o.dfs, PLAIN, Disk) as s:
        s.store.write([0])
        s.store.disks.snapshot('vm@before')
        s.must()
        with s.store.gateway.attach('vm') as disk:
            disk.trim(0, 1 << 20)
        s.must()
        s.lose(0)
        s.reports_loss(c, 'the snapshot lacks it')
        s.store.disks.must('rollback', 'vm@before')
        s.store.disks.must('rm', 'vm@before')
        s.reports_loss(c, 'and then the disk does')


def only_a_snapshot_has_lost_data(c, mode, kind):
    with BackedUpStore(o.dfs, mode, kind) as s:
        command, name = (s.store.disks.must, 'vm@before') if kind is Disk else (s.store.gateway.must, 'team@before')
        s.store.write([0])
        command('snapshot', name)
        if kind is Disk:
            with s.store.gateway.attach('vm') as disk:
                disk.trim(0, 1 << 20)
        else:
            with s.store.mounted() as calls:
                calls.unlink('0')
            purge_trash(o.dfs, s.cluster.masters, 'fs://team')
        s.store.write([1])
        s.must()
        s.lose(0)
        status, text = s.run()
        c.ok('the run names the snapshot', status == 1 and 'NOT complete' in text and "snapshots such as 'before" in text, text)
        command('rm', name)
        c.equal('it is complete without the snapshot', s.run()[0], 0)


def another_program_copies_the_loss(c, mode):
    """This program plays the other one, so the cache from before its run is put back."""
    with BackedUpStore(o.dfs, mode, Bucket) as s:
        s.store.write([0, 1])
        s.must()
        cache = s.cache.read_bytes()
        s.lose(0)
        c.equal('it notices', s.run()[0], 1)
        s.cache.write_bytes(cache)
        s.reports_loss(c, 'and so does the next run')


checks = Checks()
run_cases(checks, [*in_both_modes(routine_changes_cause_no_full_check, (an_old_needle_is_lost, Bucket, True),
                                  another_program_copies_the_loss),
                   (an_old_needle_is_lost, PLAIN, FileSystem, False), (an_old_needle_is_lost, POINTS, Disk, False),
                   *((a_new_needle_is_lost, kind) for kind in (Bucket, FileSystem, Disk)),
                   (only_a_snapshot_has_lost_data, PLAIN, Disk), (only_a_snapshot_has_lost_data, POINTS, FileSystem),
                   a_rollback_revives_a_lost_needle])
checks.done()

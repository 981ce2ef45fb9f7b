#!/usr/bin/env python3
"""A store with default options is filled, and accepts writes again after a quarter of its data was deleted.

By default it runs a sample.  ONLY selects from all cases on small file systems, as in ONLY='refill objects xfs 512m 3'; the last
number is the count of nodes.  DFS_TEST_WHOLE=1 runs them all, adds file systems of 8 GiB, and enforces the time limits."""
import concurrent.futures
import os
import random
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.full_store import MIB, Blobs, CodedBlobs, Disk, Objects, SmallStore, TinyBlobs, take_free_space, use_private_mounts

WHOLE = bool(os.environ.get('DFS_TEST_WHOLE'))
LOADS = {'blobs': Blobs, 'objects': Objects, 'disk': Disk, 'coded': CodedBlobs}
ORDERS = ['restart,undo,purge,rm,drop', 'rm,purge,restart,drop,undo', 'drop,undo,rm,restart,purge', 'purge,drop,restart,rm,undo']
LIMIT_S = 60


def recover(c, load):
    deleted = load.delete_every_fourth()
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor() as pool:  # writes resume before the purge has rewritten every volume
        purge = pool.submit(load.purge)
        load.write_again(load.ITEM_BYTES)
        resumed_s = time.monotonic() - began
        purge.result()
    print(f'# {c.name}: {deleted // MIB} MiB deleted; writes resumed {resumed_s:.1f} s after the purge began, which took '
          f'{time.monotonic() - began:.1f} s', flush=True)
    if WHOLE:
        c.ok(f'writes resume within {LIMIT_S} s', resumed_s <= LIMIT_S, resumed_s)
    load.write_again(deleted * 8 // 10 - load.ITEM_BYTES)
    print(f'# {c.name}: 80 % of that was written again after {time.monotonic() - began:.1f} s', flush=True)
    c.ok('everything that was not deleted is read back', not (wrong := load.wrong_items()), wrong)


def refill(c, kind, file_system, size, nodes):
    with SmallStore(o.dfs, file_system, size, nodes, LOADS[kind]).up() as s:
        load = LOADS[kind](s)
        share = load.fill() / s.offered_bytes
        print(f'# {c.name}: {share:.1%} of {s.offered_bytes // MIB} MiB is usable; {s.free_bytes() // MIB} MiB stay free', flush=True)
        c.ok('the store is full only when most of the disk is used', share >= (0.85 if size == '8g' else 0.6), s.describe())
        recover(c, load)


def reuse_without_vacuum_command(c, file_system, size):
    """Holes free nothing on btrfs."""
    with SmallStore(o.dfs, file_system, size, 1, Objects).up() as s:
        load = Objects(s)
        load.fill()
        deleted = load.delete_every_fourth()
        s.must('purge', f's3://{load.BUCKET}')
        load.write_again(deleted // 2)
        c.ok('everything that was not deleted is read back', not (wrong := load.wrong_items()), wrong)


def overwrite(c, file_system, size, nodes):
    with SmallStore(o.dfs, file_system, size, nodes, Disk).up() as s:
        disk_bytes = s.usable_bytes() * 8 // 10 // MIB * MIB
        jobs = Disk(s, disk_bytes).overwrite(3)
        longest_s = max(job['write']['lat_ns']['max'] for job in jobs) / 1e9
        rates = ', '.join(str(job['write']['bw_bytes'] // MIB) for job in jobs)
        print(f'# {c.name}: a disk of {disk_bytes // MIB} MiB was written at {rates} MiB/s; the longest write took {longest_s:.1f} s')
        c.equal('the disk is written four times without an error', [(job['error'], job['write']['io_bytes']) for job in jobs],
                [(0, disk_bytes)] * 4)
        if WHOLE:
            c.ok('no write takes as long as the 30 s after which a Linux guest gives up', longest_s < 30, longest_s)


def no_free_bytes(c, file_system, size, order):
    """Another program takes the last block of the disk that the master, the volumes and the S3 gateway share."""
    with SmallStore(o.dfs, file_system, size, 1, Objects).up() as s:
        node, objects, rng = s[0], Objects(s), random.Random(1)
        objects.write(2)
        files = s.put_many(40, rng, '000', 'collection=kept', 200_000)
        dropped = s.put(b'x' * 100, '000', 'collection=dropped')
        purged, undone, *removed = list(files)[:12]
        s.must('rm', purged, undone)
        filler = take_free_space(node.disk)
        s.wait('the directory to be low', s.is_low)

        def rm():
            s.must('rm', *removed)
            objects.delete([objects.items.pop()])

        def purge():
            s.must('purge', '-force', purged)  # the lack of space may already have emptied the trash

        def drop():
            s.must('collection', 'rm', 'dropped')

        def undo():
            status, text = s.tool('undo', undone)
            c.ok('undo works, or names the lack of space', status == 0 or 'space' in text, text)

        def restart():
            node.restart()
            s.up()

        steps = {step.__name__: step for step in (rm, purge, drop, undo, restart)}
        for name in order.split(','):
            steps[name]()
        filler.unlink()
        files[s.put(b'new', '000', 'collection=later')] = b'new'
        node.wait_serving()
        objects.write_again(1)
        del files[undone]
        expected = {**files, **dict.fromkeys([purged, dropped, *removed], 404)}
        c.equal('the files that differ', [fid for fid, want in expected.items() if node.read(fid) != want], [])
        c.equal('the objects that differ', objects.wrong_items(), [])


def no_room_for_the_index(c, file_system, size):
    """Deletes have used up their part of the ballast, and the rest is smaller than the index of the live files."""
    no_vacuum = '-master.vacuumIntervalSeconds=0'
    with SmallStore(o.dfs, file_system, size, 1, TinyBlobs, ['-master.growth=1', no_vacuum]).up() as s:
        blobs = TinyBlobs(s)
        blobs.write(170_000)
        blobs.delete([blobs.items.pop() for _ in range(500)])
        while not os.path.getsize(os.path.join(s[0].data, 'dfs.ballast')):
            take_free_space(s[0].disk)
            blobs.delete([blobs.items.pop() for _ in range(200)])
        s.end()
        s[0].options.remove(no_vacuum)
        s.up()
        take_free_space(s[0].disk)
        blobs.delete([blobs.items.pop() for _ in range(5000)])
        c.ok('deletes go on after a vacuum', 'reuses the space of the old index' in s[0].log_text(), s.describe())
        c.ok('everything that was not deleted is read back', not (wrong := blobs.wrong_items()), wrong)


def matrix(size):
    for file_system in ('ext4', 'xfs'):
        for nodes in (1, 3):
            yield from ((refill, kind, file_system, size, nodes) for kind in LOADS if kind != 'coded' or nodes == 3)
            yield overwrite, file_system, size, nodes
        yield from ((no_free_bytes, file_system, size, order) for order in ORDERS)
        yield no_room_for_the_index, file_system, size


SAMPLE = [(refill, 'blobs', 'ext4', '64m', 1), (refill, 'objects', 'xfs', '300m', 1), (no_free_bytes, 'ext4', '128m', ORDERS[0]),
          (reuse_without_vacuum_command, 'btrfs', '400m')]

o = arguments(__doc__)
checks = Checks()
if not use_private_mounts():
    checks.skip_all('file systems on loop devices need root')
cases = SAMPLE
if WHOLE or os.environ.get('ONLY'):
    cases = dict.fromkeys([*SAMPLE, *matrix('512m'), *(matrix('8g') if WHOLE else [])])
run_cases(checks, cases)
checks.done()

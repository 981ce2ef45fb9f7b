#!/usr/bin/env python3
"""The trash and the cleaners follow the room of their collection, and neither fill it nor leave it full.
tier: slow
sim: yes"""
import contextlib
import os
import statistics
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.full_store import MIB
from kit.room.clients import Blobs, Disk, Files, Objects, Snapshots
from kit.room.layout import Shape, ShapedCluster, free_bytes
from kit.s3.servers import empty_trash
from kit.wait import eventually

o = arguments(__doc__)


@contextlib.contextmanager
def server(size_mib, disk_type='hdd'):
    with ShapedCluster(o.dfs, Shape([('r1', size_mib)], '000', disk_type)) as s, contextlib.ExitStack() as stack:
        yield s.up(), stack


def aged(client, size):
    """A quarter of each needle is dead."""
    assert client.append(size) == 0
    assert all(client.write(unit) for unit in range(0, client.units, 4))
    return client


def removed_files_make_room_on_their_ssd(c):
    with server(48, 'ssd') as (s, stack):
        files, lacking = Files(s, stack), 0
        for _ in range(6):
            lacking += files.append(10 * MIB)
            for name in range(files.units // files.PARTS):
                files.calls.unlink(str(name))
            files.units = 0
        c.equal('bytes that did not fit', lacking, 0)


def replaced_objects_make_room_on_their_ssd(c):
    with server(48, 'ssd') as (s, stack):
        objects = Objects(s, stack)
        c.ok('all uploads succeed', all(objects.write(0, 8) for _ in range(60)))


def garbage_counts_as_stored(c):
    with server(128) as (s, stack):
        objects = Objects(s, stack)
        assert all(objects.write(0, 8) for _ in range(2)) and objects.write(8, 16)

        def listed():
            time.sleep(1)
            return next(x for x in s[0].get('/col/ls')['Collections'] if x.get('Collection') == 's3')
        s.wait('the uploads', lambda: listed()['Bytes'] >= 4 * MIB)
        empty_trash(s, 'data')
        c.ok('the replaced object is deleted', eventually(lambda: listed()['Bytes'] < 4 * MIB))
        c.ok('its bytes are still on the disk', listed()['StoredBytes'] >= 4 * MIB, listed())


def holes_do_not_count_as_stored(c):
    with server(64) as (s, stack):
        objects, node = Objects(s, stack), s.volume_nodes[0]
        assert all(objects.write(n if n % 4 else 0, 8) for n in range(24))  # with 30 % of garbage, a vacuum could remove the holes
        Blobs(s, stack).append(free_bytes(node) - 4 * MIB)
        empty_trash(s, 'data')

        def sizes():
            time.sleep(1)
            files = [path.stat() for path in node.dats().values() if path.stem.startswith('s3_')]
            listed = next(x for x in s[0].get('/col/ls')['Collections'] if x.get('Collection') == 's3')
            return listed['StoredBytes'], sum(x.st_blocks * 512 for x in files), sum(x.st_size for x in files)
        c.ok('the listing shows the blocks', eventually(lambda: (x := sizes())[0] < x[1] + MIB < x[2], 30), sizes())


def empty_volumes_after_filling(sizes_mib):
    with ShapedCluster(o.dfs, Shape([('r1', mib) for mib in sizes_mib], '001')) as s, contextlib.ExitStack() as stack:
        assert Files(s.up(), stack).append(80 * MIB) > 0
        paths = [path for node in s.volume_nodes for path in node.dats().values() if path.stem.startswith('fs_')]
        return len({path.stem for path in paths if path.stat().st_size < 4096})


def servers_that_fill_get_few_empty_volumes(c):
    """The order in which the servers fill is random, so one store has 4 to 10 empty volumes, and up to 21 if growth ignores the room."""
    sizes_mib = (12, 12, 10, 12, 14, 12, 10, 10, 20)
    counts = [empty_volumes_after_filling(sizes_mib) for _ in range(5)]
    c.ok('on average, no more volumes are empty than there are servers', statistics.mean(counts) <= len(sizes_mib), counts)


def rotating_snapshots_leave_room_in_an_idle_store(c, kind):
    with server(128) as (s, stack):
        client = aged(kind(s, stack), 60 * MIB)
        snapshots, blobs = Snapshots(client, 8), Blobs(s, stack)
        blobs.append(free_bytes(s.volume_nodes[0]) - 8 * MIB)
        rooms = []
        for _ in range(14):
            client.attempt(0, b'x' * 4096)
            snapshots.rotate()
            time.sleep(4)
            rooms.append(free_bytes(s.volume_nodes[0]))
        c.ok('a quarter of the room is always left', min(rooms) >= 2 * MIB, rooms)


def a_store_that_another_client_has_filled_recovers(c, kind, is_attached):
    with server(128) as (s, stack):
        client = aged(kind(s, stack), 60 * MIB)
        snapshots, blobs = Snapshots(client, 1), Blobs(s, stack)
        if not is_attached:
            client.guest.disconnect()
        c.ok('the store is full', blobs.append(128 * MIB) > 0)
        for _ in range(2):
            snapshots.rotate()
            time.sleep(30)
        c.ok('uploads resume', blobs.write(blobs.units), s.describe())


checks = Checks()
run_cases(checks, [removed_files_make_room_on_their_ssd, replaced_objects_make_room_on_their_ssd, garbage_counts_as_stored,
                   holes_do_not_count_as_stored, servers_that_fill_get_few_empty_volumes,
                   (rotating_snapshots_leave_room_in_an_idle_store, Disk),
                   (rotating_snapshots_leave_room_in_an_idle_store, Files),
                   (a_store_that_another_client_has_filled_recovers, Disk, False),
                   (a_store_that_another_client_has_filled_recovers, Files, True)])
checks.done()

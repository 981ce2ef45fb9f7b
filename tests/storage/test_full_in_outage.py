#!/usr/bin/env python3
"""The servers that remain in an outage are full.  Reads go on, and deletes use the reserve.  For ten minutes the masters
expect the missing server back, so uploads are told to try again, and no trash is given up.
sim: yes"""
import contextlib
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.full_store import MIB
from kit.room.clients import NOISE, UNIT_BYTES, Blobs, Disk, Files, KeptObjects
from kit.room.layout import Shape, ShapedCluster, free_bytes
from kit.system import run

o = arguments(__doc__)
EXPECTED_BACK_S, RESUME_S = 600, 120


@contextlib.contextmanager
def cluster(kind, sizes_mib, replication, master_options=(), server_options=()):
    with ShapedCluster(o.dfs, Shape([('r1', mib) for mib in sizes_mib], replication)) as s, contextlib.ExitStack() as stack:
        s[0].options += master_options
        for server in s.volume_nodes:
            server.options += server_options
        client = kind(s.up(), stack)
        for name in ('kept', 'old', 'older'):
            client.store_apart(name, client.collection)
        client.connect_reader(stack)
        yield s, client, Blobs(s, stack)


def delete_and_read(c, s, client):
    c.ok('a delete succeeds', client.remove('old'), s.describe())
    c.ok('another item is read', client.read('kept') == NOISE[:UNIT_BYTES])


def a_reboot_costs_no_trash(c, kind):
    """With both large servers, two replicas still fit."""
    with cluster(kind, (16, 16, 96, 96), '002') as (s, client, blobs):
        assert client.remove('older')
        s.volume_nodes[2].kill()
        assert blobs.append(64 * MIB) > 0
        delete_and_read(c, s, client)
        if kind is KeptObjects:
            c.equal('an upload', client.s3.put('data', 'new', b'x').status, 503)
        time.sleep(30)
        s.volume_nodes[2].start()
        c.ok('writes resume', any(client.write(0) for _ in range(4)), s.describe())
        c.equal('what is still in the trash', [client.can_undo(x) for x in ('old', 'older')], [True, True])


def a_journal_gets_a_new_volume_on_full_disks(c, max_volumes):
    """With -max 0, small collections take the slots that a disk has without any room."""
    with cluster(KeptObjects, (16, 16, 16), '001', ['-repairDelay=1h'], [f'-max={max_volumes}']) as (s, objects, blobs):
        def log_volumes(server):
            return {number for number, path in server.dats().items() if path.stem.startswith('dfs-log')}
        for i in range(12):
            blobs.COLLECTION = f'small{i}'
            assert blobs.write(i)
        for server in s.volume_nodes:
            pathlib.Path(server.data, 'foreign').write_bytes(b'x' * (free_bytes(server) + MIB // 8))
        time.sleep(10)
        lost, *others = sorted(s.volume_nodes, key=lambda x: -len(log_volumes(x)))
        assert not log_volumes(others[0]) & log_volumes(others[1]), s.describe_volumes()
        lost.kill()
        time.sleep(10)
        delete_and_read(c, s, objects)


def reads_pass_a_delete_that_cannot_be_stored(c):
    with cluster(KeptObjects, (32, 32), '001') as (s, objects, _):
        assert objects.remove('older')
        s.volume_nodes[0].kill()
        time.sleep(10)
        c.ok('the delete fails', not objects.remove('old'))
        c.ok('both objects are read', objects.read('kept') == objects.read('old') == NOISE[:UNIT_BYTES])
        c.ok('a dry run reads the trash', objects.can_undo('older'))
        s.volume_nodes[0].start()
        s.wait('the delete', lambda: objects.remove('old'), RESUME_S)
        c.equal('the object is gone', objects.s3.head('data', 'old').status, 404)


def deletes_make_room_when_it_stays_away(c):
    with cluster(KeptObjects, (32, 32, 48, 80), '002') as (s, objects, _):
        assert objects.append(20 * MIB) == 0
        s.volume_nodes[-1].kill()
        lost_at = time.monotonic()
        assert objects.append(80 * MIB) > 0
        time.sleep(lost_at + EXPECTED_BACK_S + 30 - time.monotonic())
        c.equal('an upload', objects.s3.put('data', 'new', NOISE[:MIB]).status, 507)
        c.equal('the deletes', {objects.s3.delete('data', str(unit)).status for unit in range(objects.units)}, {204})
        status, said = run([o.dfs, 'purge', 's3://data', '-master=' + s.masters])
        c.ok('a purge names the server on which the content stays', status == 1 and 'is offline' in said, said)
        time.sleep(RESUME_S)
        c.equal('bytes of new objects that do not fit', objects.append(8 * MIB), 0)


checks = Checks()
run_cases(checks, [*((a_reboot_costs_no_trash, kind) for kind in (KeptObjects, Files, Disk)),
                   (a_journal_gets_a_new_volume_on_full_disks, 200), (a_journal_gets_a_new_volume_on_full_disks, 0),
                   reads_pass_a_delete_that_cannot_be_stored,
                   deletes_make_room_when_it_stays_away])
checks.done()

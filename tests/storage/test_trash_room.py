#!/usr/bin/env python3
"""Trash goes early only if that frees the disks that are short, and a collection with a cold type has the room of both.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.full_store import MIB
from kit.room.clients import APART_BYTES, NOISE, Blobs, Disk, Files, KeptObjects
from kit.room.layout import Shape, ShapedCluster
from kit.wait import eventually

o = arguments(__doc__)
SHORTAGE_S = 40  # by then every trash has reacted


@contextlib.contextmanager
def server(size_mib, disk_type='hdd', has_hot_type=False):
    with ShapedCluster(o.dfs, Shape([('r1', size_mib)], '000', disk_type, has_hot_type)) as s, contextlib.ExitStack() as stack:
        yield s.up(), stack


def fill(s, stack):
    """Another tenant keeps the disks full, whatever a trash releases."""
    blobs = Blobs(s, stack)
    for _ in range(2):
        assert blobs.append(64 * MIB) > 0
    time.sleep(SHORTAGE_S)


def an_entry_is_judged_by_where_its_data_lies(c, kind):
    with server(16, 'ssd') as (s, stack):
        client = kind(s, stack, True)
        slow = client.COLLECTION + '@slow'
        client.set_policy(slow, '-disk=hdd')
        client.store_apart('on-hdd', slow)
        client.store_apart('on-ssd', client.collection)
        if kind is Disk:  # it has left the SSD, but its data has not
            s.must('nbd', 'set', 'on-ssd', '-collection=' + slow)
        assert client.remove('on-hdd') and client.remove('on-ssd')
        fill(s, stack)
        c.equal('what is still in the trash', [client.can_undo(x) for x in ('on-hdd', 'on-ssd')], [True, False])


def a_small_file_takes_no_space_on_the_ssd(c):
    with server(16, 'ssd') as (s, stack):
        files = Files(s, stack, True)
        files.calls.mkdir('notes')
        files.calls.write_file('notes/small', b'in its row')
        files.calls.unlink('notes/small')
        files.calls.rmdir('notes')
        fill(s, stack)
        s.must('undo', 'fs://data/notes', '-since=1h')
        c.equal('the restored file', files.calls.read_file('notes/small'), b'in its row')


def a_removed_subvolume_is_judged_by_its_files(c):
    with server(16, 'ssd') as (s, stack):
        files = Files(s, stack, True)
        files.set_policy('fs@slow', '-disk=hdd')
        for name, first, second in (('on-hdd', 'fs@slow', files.collection), ('on-ssd', files.collection, 'fs@slow')):
            s.must('fs', 'create', f'data/{name}', '-collection=' + first)
            files.calls.write_file(f'{name}/file', NOISE[:APART_BYTES])
            s.must('fs', 'set', f'data/{name}', '-collection=' + second)
            s.must('fs', 'rm', f'data/{name}', '-force')
        fill(s, stack)
        c.equal('what is still in the trash', [files.can_undo(x) for x in ('on-hdd', 'on-ssd')], [True, False])


def a_burst_has_the_room_of_both_types(c, kind):
    with server(96, has_hot_type=True) as (s, stack):
        client = kind(s, stack, True)
        client.store_apart('old', client.collection)
        assert client.remove('old')
        c.ok('the room exceeds that of the cold type', s.reported_bytes(client.collection) > 96 * MIB)
        c.equal('bytes that did not fit', client.append(40 * MIB), 0)
        c.ok('the trash is still there', client.can_undo('old'))


def volumes_move_although_none_is_full(c):
    with server(48, has_hot_type=True) as (s, stack):
        blobs, node = Blobs(s, stack), s.volume_nodes[0]

        def volumes():
            return [path for path in node.dats().values() if path.stem.startswith('blobs')]
        assert blobs.append(2 * MIB) == 0
        other = Blobs(s, stack)
        other.COLLECTION = 'other'
        other.set_policy('other', '-disk=ssd')
        assert other.append(11 * MIB) == 0
        c.ok('the volume leaves', eventually(lambda: any(path.is_relative_to(node.data) for path in volumes())), s.describe())
        before = len(volumes())
        for _ in range(12):
            assert blobs.append(MIB) == 0
            time.sleep(3)
        c.ok('new data fills the cold volumes', len(volumes()) - before <= 5, s.describe_volumes())


def the_status_knows_that_writes_go_to_the_cold_type(c):
    """An empty volume frees nothing by moving, so it stays on the full SSD."""
    with server(48, has_hot_type=True) as (s, stack):
        blobs, other = Blobs(s, stack), Blobs(s, stack)
        s.wait('an empty volume', lambda: 'fid' in s[0].assign('collection=blobs'))
        other.COLLECTION = 'other'
        other.set_policy('other', '-disk=ssd')
        assert other.append(32 * MIB) > 0
        assert blobs.append(MIB) == 0
        time.sleep(5)
        status = ' '.join(s.tool('status')[1].split())
        c.ok('only the other collection is said to reject blobs',
             "New blobs in collection 'other'" in status and 'more combination' not in status, status)


checks = Checks()
run_cases(checks, [*((an_entry_is_judged_by_where_its_data_lies, kind) for kind in (KeptObjects, Files, Disk)),
                   a_small_file_takes_no_space_on_the_ssd, a_removed_subvolume_is_judged_by_its_files,
                   (a_burst_has_the_room_of_both_types, KeptObjects), (a_burst_has_the_room_of_both_types, Files),
                   volumes_move_although_none_is_full, the_status_knows_that_writes_go_to_the_cold_type])
checks.done()

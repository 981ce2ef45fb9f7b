#!/usr/bin/env python3
"""Tests what masters and volume servers do differently in the two collections of journals, with plain HTTP requests.
sim: yes"""
import os
import pathlib
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, json_of, volumes_of, wrong_cookie
from kit.cluster import ReplicaCluster
from kit.dat import key_of, volume_of
from kit.grpc_client import MASTER, VOLUME, Peer, message
from kit.system import large_output, run, small_disk, temp_dir

o = arguments(__doc__)
checks = Checks()
LOG, DATA = 'collection=dfs-log', 'collection=dfs-data'
MB = 1 << 20
SEGMENT = random.Random(seed_of('collections')).randbytes(MB)


def enable(s, log_name='dfs-log'):
    """Makes the masters name the collections, and waits until the volume servers have saved the names."""
    form = {'Content-Type': 'application/x-www-form-urlencoded'}
    s.wait('journals', lambda: ask(s[0].master, '/journal', 'POST', 'op=enable', form)[0] == 200)
    for path in (pathlib.Path(v.data, 'dfs.collections') for v in s.volume_nodes if v.dfs == o.dfs):
        s.wait(f'{log_name} in {path}', lambda path=path: path.exists() and path.read_text().split()[0] == log_name)


def read_range(server, fid, first, last):
    return ask(server.volume, f'/{fid}?verify=false', headers={'Range': f'bytes={first}-{last}'})


def reason_of(response):
    return response[0], response[1].get('x-dfs-reason')


def corrupt(server, fid, at):
    """Flips a bit of the record, `at` bytes from its start."""
    path = server.dats()[volume_of(fid)]
    offset = next(r.offset for r in dat.records(path) if r.key == key_of(fid)) + at
    with open(path, 'r+b') as f:
        byte = os.pread(f.fileno(), 1, offset)[0]
        os.pwrite(f.fileno(), bytes([byte ^ 1]), offset)


def delete(s, fid):
    s.wait('a delete', lambda: any(v.delete(fid) in (202, 404) for v in s.listed(volume_of(fid))))


def allocated(server, volume_id):
    return server.dats()[volume_id].stat().st_blocks * 512


def unverified_reads_return_only_their_range(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        enable(s)
        server, = s.volume_nodes
        large, small, users = s.put(SEGMENT, '000', DATA), s.put(SEGMENT[:5000], '000', LOG), s.put(SEGMENT, '000')
        ranges = (large, 8200, 12299, MB), (large, 0, MB - 1, MB), (large, MB - 1, MB + 99, MB), (small, 1, 4000, 5000)
        for fid, first, last, length in ranges:
            status, headers, body = read_range(server, fid, first, last)
            end = min(last + 1, length)
            c.equal(f'bytes {first}-{last} of {length}', (status, headers.get('content-range'), 'etag' in headers, body == SEGMENT[first:end]),
                    (206, f'bytes {first}-{end - 1}/{length}', False, True))
        c.equal('a range beyond the end', read_range(server, large, MB, MB + 1)[0], 416)
        c.equal('a range without an end is verified', 'etag' in read_range(server, large, 5, '')[1], True)
        c.equal('a wrong cookie', reason_of(read_range(server, wrong_cookie('/' + large)[1:], 0, 9)), (404, 'cookie'))
        c.equal('an unwritten id', reason_of(read_range(server, large + '_1000', 0, 9)), (404, 'needle'))

        server.end()
        s[0].kill()
        corrupt(server, large, 500_000)
        corrupt(server, users, 500_000)
        server.start().wait_loaded()
        c.equal('the range does not depend on the rest, also without a master', read_range(server, large, 0, 9)[::2], (206, SEGMENT[:10]))
        c.equal('a plain read finds the corruption', server.read(large), 500)
        c.equal("a user's collection ignores the parameter", read_range(server, users, 0, 9)[0], 500)


def pages_of_a_database_are_written_over_zeros(c):
    """Such a flush commits nothing in the file system."""
    def zeros_after(size):
        fid = s.put(SEGMENT[:size], '000', LOG)
        content = s.volume_nodes[0].dats()[volume_of(fid)].read_bytes()
        return len(content) - len(content.rstrip(b'\0'))
    with ReplicaCluster(o.dfs, servers=1, server_options=['-diskFlushes=fast', '-zeroAheadMB=1']).up() as s:
        enable(s)
        c.ok('three pages of 16 KiB', zeros_after(50000) > 100000)
        c.ok('but not a deep queue, whose bytes they would double', zeros_after(200000) < 100)


def a_corrupt_cookie_is_not_absence(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        enable(s)
        fid = s.put(b'record', '001', LOG)
        s.converge()
        server = s.full(volume_of(fid))[0]
        corrupt(server, fid, 0)
        c.equal('the peer serves the record', server.read(fid), b'record')
        c.equal('an unwritten id is absent', reason_of(ask(server.volume, f'/{fid}_1000')), (404, 'needle'))


def a_damaged_volume_reports_no_absence(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        enable(s)
        server, = s.volume_nodes
        fids = [s.put(SEGMENT[:8000], '000', LOG) for _ in range(9)]
        server.end()
        path = server.dats()[volume_of(fids[0])]
        with open(path, 'r+b') as f:
            os.pwrite(f.fileno(), b'\xee' * 64, next(r.offset for r in dat.records(path) if r.key == key_of(fids[4])))
        path.with_suffix('.idx').unlink()
        server.start().wait_loaded()
        s.wait('an intact record', lambda: server.read(fids[5]) == SEGMENT[:8000])
        c.equal('the lost record is not called absent', server.read(fids[4]), 503)


def journals_cannot_be_deleted_expired_or_undone(c):
    with ReplicaCluster(o.dfs, servers=1, master_options=['-volumePreallocate', '-growth=3']).up() as s:
        enable(s)
        server, = s.volume_nodes
        for query in (LOG, DATA) * 20:
            fid = s.wait('a range of ids', lambda query=query: s[0].assign(f'{query}&count=16384&dataSize={1 << 30}').get('fid'))
        c.equal('forty ranges of ids take two volumes', len(server.dats()), 2)
        c.ok('nothing is preallocated', all(allocated(server, v) < MB for v in server.dats()))
        status, _, body = ask(s[0].master, f'/col/delete?{DATA}')
        c.ok('/col/delete is rejected', status == 409 and b'dfs nbd rm' in body, body)
        with Peer(f'{s[0].host}:{s[0].grpc}') as peer:
            c.ok('CollectionDelete is rejected', 'FAILED_PRECONDITION' in str(peer.code(MASTER + 'CollectionDelete', message({1: 'dfs-log'}))))
        c.equal('an assign with a TTL', ask(s[0].master, f'/dir/assign?{LOG}&ttl=1d')[0], 406)
        c.equal('a write with a TTL', server.write(fid + '?ttl=1d', b'x'), 400)
        c.equal('a write', server.write(fid, b'x'), 201)
        delete(s, fid)
        status, text = run([o.dfs, 'undo', f'-master={s.masters}', fid])
        c.ok('dfs undo', status == 1 and 'have no trash' in text, text)
        c.equal('readDeleted', server.read(fid + '?readDeleted=true'), 404)


def a_users_collection_of_the_same_name_is_unchanged(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, = s.volume_nodes
        fid = s.put(SEGMENT, '000', DATA)
        enable(s, 'dfs-log-2')
        delete(s, fid)
        c.ok('readDeleted finds the file', server.read(fid + '?readDeleted=true') == SEGMENT)
        c.equal('/col/delete', ask(s[0].master, f'/col/delete?{DATA}')[0], 204)


def holes_survive_backfill_check_and_export(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        enable(s)
        first, server = s.assign('001', f'{DATA}&count=40')
        fids, volume_id = [f'{first}_{i}' for i in range(1, 40)], volume_of(first)
        for fid in fids:
            s.wait('a write', lambda fid=fid: server.write(fid, SEGMENT) in (201, 204))
        for fid in fids[2:31]:
            delete(s, fid)
        for v in s.volume_nodes:
            s.wait('the holes', lambda v=v: volumes_of(v.volume)[volume_id].get('PunchedByteCount', 0) > 28 * MB)
            c.ok(f'{v} has freed the space without a vacuum', v.dats()[volume_id].stat().st_size > 39 * MB)
        source, lost = s.volume_nodes
        lost.kill()
        for path in pathlib.Path(lost.data).glob(f'dfs-data_{volume_id}.*'):
            path.unlink()
        lost.start()
        s.wait('the backfill', lambda: volumes_of(lost.volume).get(volume_id, {}).get('FileCount', 0) >= 10 and len(s.full(volume_id)) == 2)
        c.ok('the new replica has the live records', all(lost.read(fid) == SEGMENT for fid in fids[:2] + fids[31:]))
        source.end()
        path = source.dats()[volume_id]
        c.ok('the file is sparse', allocated(source, volume_id) < 12 * MB)
        c.equal('dfs check', run([o.dfs, 'check', str(path)])[0], 0)
        path.with_suffix('.idx').unlink()
        status, text = run([o.dfs, 'fix', str(path)])
        c.ok('dfs fix rebuilds the index', status == 0 and '10 files are intact' in text, text)
        c.equal('dfs export', large_output([o.dfs, 'export', str(path)])[0], 0)


def holes_survive_backup_and_restore(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        enable(s)
        first, server = s.assign('000', f'{DATA}&count=50')
        fids, volume_id, backup = [f'{first}_{i}' for i in range(1, 50)], volume_of(first), pathlib.Path(temp_dir(), 'backup')
        for fid in fids:
            s.wait('a write', lambda fid=fid: server.write(fid, SEGMENT) in (201, 204))
        for fid in fids[:39]:
            delete(s, fid)
        s.wait('the holes', lambda: volumes_of(server.volume)[volume_id].get('PunchedByteCount', 0) > 38 * MB)
        s.wait('a backup', lambda: run([o.dfs, 'backup', f'-master={s.masters}', str(backup)])[0] == 0)
    name = f'dfs-data_{volume_id}.dat'
    c.ok('the backup has only the live records', (backup / name).stat().st_size < 13 * MB)
    with small_disk('32m') as directory:
        status, text = run([o.dfs, 'restore', str(backup), f'-dir={directory}'])
        c.ok('it is restored to a disk that is smaller than the volume', status == 0, text)
        c.ok('with its live records', '10 files are intact' in run([o.dfs, 'check', os.path.join(directory, name)])[1])


def a_backup_drops_the_records_that_were_punched_later(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        enable(s)
        first, server = s.assign('000', f'{DATA}&count=13')
        fids, volume_id, backup = [f'{first}_{i}' for i in range(1, 13)], volume_of(first), pathlib.Path(temp_dir(), 'backup')
        path = backup / f'dfs-data_{volume_id}.dat'

        def back_up():
            s.wait('a backup', lambda: run([o.dfs, 'backup', f'-master={s.masters}', '-keep=0', str(backup)])[0] == 0)
            return path.stat()
        for fid in fids:
            s.wait('a write', lambda fid=fid: server.write(fid, SEGMENT) in (201, 204))
        back_up()
        for fid in fids[:9]:
            delete(s, fid)
        s.wait('the holes, without a pause', lambda: volumes_of(server.volume)[volume_id].get('PunchedByteCount', 0) > 8 * MB)
        fetched = back_up()
        c.ok('the backup has freed the space too', fetched.st_blocks * 512 < 6 * MB, fetched)
        c.equal('the next run keeps the file', back_up().st_ino, fetched.st_ino)
    c.ok('it has the live records', '3 files are intact' in run([o.dfs, 'check', str(path)])[1])


def a_failed_delete_is_completed_by_repair(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        enable(s)
        fid = s.put(SEGMENT, '001', DATA)
        s.converge()
        primary, peer = s.full(volume_of(fid))
        with Peer(f'{peer.host}:{peer.grpc}') as calls:
            calls.unary(VOLUME + 'VolumeMarkReadonly', message({1: volume_of(fid)}))
        c.ok('the delete fails', primary.delete(fid) >= 500)
        s.wait('the tombstone on both replicas', lambda: primary.read(fid) == peer.read(fid) == 404)


def the_log_is_vacuumed_without_waiting_for_the_interval(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        enable(s)
        server, = s.volume_nodes
        fid = s.put(SEGMENT[:200_000], '000', LOG)
        delete(s, fid)
        s.wait('the vacuum', lambda: volumes_of(server.volume)[volume_of(fid)]['Size'] < 100_000)
        c.ok('nothing goes to the trash', not os.path.exists(os.path.join(server.data, 'dfs.attic')))


def fill(s, server, first, query=''):
    """Writes segments until one is rejected for lack of space.  Returns the ids that were written."""
    written = []

    def is_full():
        fid = f'{first}_{len(written) + 1}'
        response = ask(server.volume, f'/{fid}?fsync=true{query}', 'PUT', SEGMENT)
        written.extend([fid] * (response[0] in (201, 204)))
        return reason_of(response) == (507, 'space')
    s.wait('a rejection with the reason "space"', is_full)
    return written


def a_full_store_does_not_vacuum_for_each_root(c):
    s = ReplicaCluster(o.dfs, servers=1)
    server, = s.volume_nodes
    with small_disk('32m') as server.data, s.up():
        enable(s)
        first = s.assign('000', f'{LOG}&count=100')[0]
        fill(s, server, s.assign('000', f'{DATA}&count=1000')[0])
        began = time.monotonic()
        for fid in (f'{first}_{n}' for n in range(1, 11)):
            assert server.write(fid + '?reserve=true', bytes(1000)) == 201
            delete(s, fid)
            time.sleep(0.2)
        vacuums = server.status()['Vacuum']['Vacuumed']
        c.ok('only the periodic rounds vacuum', vacuums <= 2 + (time.monotonic() - began) // 6, vacuums)


def the_reserve_lets_a_full_store_free_space(c):
    """Only the peer replica's disk is small, so its rejection has to pass through the primary."""
    s = ReplicaCluster(o.dfs, servers=2)
    primary, small = s.volume_nodes
    path = f'/dir/assign?{DATA}&replication=001'
    with small_disk('64m') as small.data, s.up():
        enable(s)
        first, users = s.assign('001', f'{DATA}&count=1000')[0], s.put(b'x')
        written = fill(s, primary, first)
        c.ok('most of the disk was used', len(written) > 35, len(written))
        s.wait('the master to know', lambda: reason_of(ask(s[0].master, path)) == (406, 'slots'))
        c.equal("the reserve is not for a user's assign", ask(s[0].master, '/dir/assign?replication=001&reserve=true')[0], 406)
        c.ok("nor for a user's write", small.write(users + '?reserve=true', b'y') >= 500)
        more = fill(s, primary, s.assign('001', f'{DATA}&count=100&reserve=true')[0], '&reserve=true')
        c.ok('the reserve takes several writes', len(more) >= 4, len(more))
        for fid in written[:30] + more:
            delete(s, fid)
        s.wait('ordinary writes', lambda: 'fid' in (a := json_of(ask(s[0].master, path)[2])) and primary.write(a['fid'], SEGMENT) == 201)
        c.ok('the other records are intact', all(small.read(fid) == SEGMENT for fid in written[30:]))


run_cases(checks, [unverified_reads_return_only_their_range, pages_of_a_database_are_written_over_zeros,
                   a_corrupt_cookie_is_not_absence, a_damaged_volume_reports_no_absence,
                   journals_cannot_be_deleted_expired_or_undone, a_users_collection_of_the_same_name_is_unchanged,
                   holes_survive_backfill_check_and_export,
                   holes_survive_backup_and_restore, a_backup_drops_the_records_that_were_punched_later, a_failed_delete_is_completed_by_repair,
                   the_log_is_vacuumed_without_waiting_for_the_interval, the_reserve_lets_a_full_store_free_space,
                   a_full_store_does_not_vacuum_for_each_root], 3)
checks.done()

#!/usr/bin/env python3
"""For new data, a server whose disk is full counts like one that is down; and an error names what a write lacks.
tier: slow
sim: yes"""
import contextlib
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.majority import put, put_until_acknowledged, stored
from kit.nbd import Disks, Gateway
from kit.s3.servers import S3Gateway, S3Server
from kit.system import run, small_disk

o = arguments(__doc__)
checks = Checks()
MB = 1 << 20
MASTER_OPTIONS = ['-repairDelay=1h', '-volumeSizeLimitMB=64', '-vacuumIntervalSeconds=1', '-garbageThreshold=0.3']
SERVER_OPTIONS = ['-minFreeSpace=16MiB', '-undoDays=0']


@contextlib.contextmanager
def on_small_disks(*master_options, server_options=(), size='128m'):
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk(size)) for _ in range(3)]
        s = stack.enter_context(ReplicaCluster(o.dfs, 1, 3, [*MASTER_OPTIONS, *master_options], [*SERVER_OPTIONS, *server_options]))
        for server, disk in zip(s.volume_nodes, disks):
            server.data = disk
        yield s.up()


def free_bytes(server):
    space = os.statvfs(server.data)
    return space.f_bavail * space.f_frsize


def take_space(server, left_bytes):
    """Another program takes the free space."""
    with open(pathlib.Path(server.data, 'filler'), 'ab') as f:
        os.posix_fallocate(f.fileno(), 0, free_bytes(server) - left_bytes)


def fill(s, server, left_bytes=0):
    take_space(server, left_bytes)
    s.wait(f'{server} to be full', lambda: s.ask_leader(f'/disk/ls?node={server.volume}').get('Disks', [{}])[0].get('State') == 'full')


def free(server):
    pathlib.Path(server.data, 'filler').unlink()


def waits_for_space(s, volume_id, server):
    return s.sets()[volume_id]['Filling'] == [server.volume] and 'catches up when space is freed' in str(s.replica_status())


def writes_go_on_and_the_server_catches_up(c):
    with on_small_disks('-minReplicas=majority') as s:
        a, b, full = s.requires('majority').volume_nodes
        rng = random.Random(1)
        files = s.put_many(4, rng, '002', together=True)
        first, second, doomed, kept = files
        s.converge()
        fill(s, full)
        c.equal('it stays in sync while nothing is written', len(s.full(volume_of(first))), 3)
        for fid, primary in (first, full), (second, a):
            files[fid] = rng.randbytes(3000)
            c.equal(f'an overwrite through {primary}', put_until_acknowledged(s, primary, fid, files[fid]), 2)
        s.wait('the backfill to rest', lambda: waits_for_space(s, volume_of(first), full))
        generation = s.sets()[volume_of(first)]['Generation']
        files[second] = rng.randbytes(12 * MB)
        c.equal('a large put needs no retry', put(b, second, files[second]), (201, 2))
        files |= s.put_many(3, rng, '002') | s.put_many(3, rng, '002', 'collection=new') | s.put_many(3, rng, '001')
        c.equal('it applies a delete', (a.delete(doomed), stored(full, doomed)), (202, None))
        del files[doomed]
        c.ok('it serves reads, and keeps its replica', stored(full, kept) and all(full.read(f) == files[f] for f in (first, second, kept)))
        c.equal('the set is stable', s.sets()[volume_of(first)]['Generation'], generation)
        free(full)
        s.converge()
        c.equal('all replicas are equal', {v: s.differences(v) for v in s.sets() if s.differences(v)}, {})
        c.ok('it has what it missed', all(stored(full, f) == files[f] for f in (first, second)))
        c.equal('puts reach it again', put_until_acknowledged(s, a, first, b'last'), 3)


def deletes_free_a_cluster_with_a_stale_replica(c):
    """The stale server is down during some of the deletes, so it must fetch them while it has no space for anything else."""
    with on_small_disks('-minReplicas=majority') as s:
        a, b, stale = s.requires('majority').volume_nodes
        rng = random.Random(2)
        fids = [s.put(rng.randbytes(MB), '002') for _ in range(36)]
        fids = [fid for fid in fids if volume_of(fid) == volume_of(fids[0])]
        s.converge()
        fill(s, stale, 14 * MB)
        missed = rng.randbytes(MB)
        put_until_acknowledged(s, a, fids[0], missed)
        s.wait('the backfill to rest', lambda: waits_for_space(s, volume_of(fids[0]), stale))
        fill(s, a, 14 * MB)
        fill(s, b, 14 * MB)
        c.ok('a full cluster rejects puts', put(a, fids[1], missed)[0] >= 500)
        c.equal('a majority stays in sync', set(s.full(volume_of(fids[0]))), {a, b})
        stale.end()
        for fid in fids[1:]:
            s.wait('a delete', lambda f=fid: a.delete(f) in (202, 404))
        stale.start()
        s.converge()
        c.equal('it has caught up', (stored(stale, fids[0]) == missed, len(stale.content(volume_of(fids[0])))), (True, 1))
        s.wait('a put on all replicas', lambda: put(a, fids[0], b'again') == (201, 3))


def a_purge_frees_stale_replicas(c):
    """The vacuum of the first volume is not enough for the server to catch up."""
    with on_small_disks('-minReplicas=majority', '-vacuumIntervalSeconds=0') as s:
        a, _, stale = s.requires('majority').volume_nodes
        small = s.put(b'old', '002', 'collection=small')
        fids = [s.put(random.Random(i).randbytes(MB), '002') for i in range(24)]
        large, *doomed = (fid for fid in fids if volume_of(fid) == volume_of(fids[0]))
        s.converge()
        fill(s, stale, 15 * MB)
        for fid in small, large:
            put_until_acknowledged(s, a, fid, b'missed')
            s.wait('the backfill to rest', lambda f=fid: waits_for_space(s, volume_of(f), stale))
        c.equal('the deletes', {a.delete(fid) for fid in doomed}, {202})
        status, text = run([o.dfs, 'purge', '-all', '-master=' + s.masters])
        c.ok('the purge succeeds', status == 0, text)
        c.equal('it has caught up', [stored(stale, small), stored(stale, large)], [b'missed'] * 2)


def only_large_files_do_not_fit(c):
    """The server is not low on space, but a file and its staging file do not fit.  The next file does not fit by itself either.
    The other servers append a put again whenever its replica set changes, and nothing is vacuumed, so they need larger disks."""
    options = ['-stageMB=1', '-zeroAheadMB=0']
    with on_small_disks('-minReplicas=majority', '-vacuumIntervalSeconds=0', server_options=options, size='256m') as s:
        a, _, full = s.requires('majority').volume_nodes
        fid, rng = s.put(b'old', '002'), random.Random(4)
        s.converge()
        take_space(full, (16 + 19) * MB)
        c.equal('the first file', put_until_acknowledged(s, a, fid, rng.randbytes(12 * MB)), 2)
        free(full)
        s.converge()
        take_space(full, (16 + 7) * MB)
        body = rng.randbytes(12 * MB)
        c.equal('the second file', put_until_acknowledged(s, a, fid, body), 2)
        s.wait('the backfill to rest', lambda: waits_for_space(s, volume_of(fid), full))
        free(full)
        s.converge()
        c.ok('it has caught up', stored(full, fid) == body)


def a_backfill_leaves_the_reserve_alone(c):
    with on_small_disks('-minReplicas=majority', '-defaultReplication=002') as s:
        full = s.requires('majority').volume_nodes[2]
        Disks(o.dfs, s.masters).create('vm', '32m')
        with Gateway(o.dfs, s.masters).start() as gateway, gateway.connect('vm') as disk:
            rng = random.Random(5)
            disk.write(0, rng.randbytes(MB))
            s.converge()
            fill(s, full, 15 * MB)
            before = free_bytes(full)
            for i in range(1, 9):
                disk.write(i * MB, rng.randbytes(MB))
            s.wait('the backfills to rest or end', lambda: (x := s.replica_status()).get('Settled') or 'catches up when space' in str(x))
            c.ok('the new blocks are not in the reserve', free_bytes(full) > before - 4 * MB, (before, free_bytes(full)))
            free(full)
            s.converge()


def all_replicas_are_required(c):
    with on_small_disks('-minReplicas=all') as s:
        fid = s.put(b'old', '002')
        s.converge()
        fill(s, s.volume_nodes[2])
        c.ok('a put is rejected', put(s.volume_nodes[0], fid, b'new')[0] >= 500)
        c.ok('an assign names the full disk', 'low on space' in s[0].assign('replication=002&collection=new').get('error', ''))
        c.equal('all replicas stay in sync', len(s.full(volume_of(fid))), 3)


def s3_goes_on(c):
    with on_small_disks('-minReplicas=majority', '-defaultReplication=002') as s:
        s.requires('majority')
        with S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
            body = random.Random(3).randbytes(MB)
            c.equal('before', (s3.put('photos').status, s3.put('photos', 'old', body).status), (200, 200))
            s.converge()
            fill(s, s.volume_nodes[2])
            c.equal('with a full server', (s3.put('photos', 'new', body).status, s3.delete('photos', 'old').status), (200, 204))
            free(s.volume_nodes[2])
            s.converge()
            c.ok('afterwards', s3.get('photos', 'new').body == body)


def errors_name_their_cause(c):
    def upload(server):
        with server.client() as s3:
            response = s3.put('photos', 'new', bytes(MB))
            return response.status, response.body.decode()
    with S3Server(o.dfs).up() as server:
        with server.client() as s3:
            s3.put('photos')
        c.ok('an assign', 'too few usable volume servers' in server.assign('replication=002').get('error', ''))
        server.end()
        server.start('-defaultReplication=002').wait_serving()
        status, text = upload(server)
        c.ok('too few servers', status == 503 and 'too few volume servers' in text, (status, text))
        server.options.append(f'-volume.max={len(server.dats())}')
        server.end()
        server.up()
        status, text = upload(server)
        c.ok('no free slots', status == 507 and 'volume slots' in text, (status, text))


run_cases(checks, [writes_go_on_and_the_server_catches_up, deletes_free_a_cluster_with_a_stale_replica, a_purge_frees_stale_replicas,
                   only_large_files_do_not_fit, a_backfill_leaves_the_reserve_alone, all_replicas_are_required, s3_goes_on,
                   errors_name_their_cause], at_once=3)
checks.done()

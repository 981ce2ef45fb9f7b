#!/usr/bin/env python3
"""Slots and descriptors: servers of different sizes fill together, empty volumes give their slots back without losing a file or its
undelete, and volumes leave descriptors for clients.
sim: yes"""
import os
import pathlib
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import metric, volumes_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.erasure.cluster import CodedCluster
from kit.system import run, small_disk, temp_dir

o = arguments(__doc__)
REPORTED_S = 4  # by then the leader knows of a write, and its volume counts as quiet


def dfs(s, *words):
    return run([o.dfs, *words, '-master=' + s.masters])


def holders(s, fid):
    return [v for v in s.volume_nodes if volume_of(fid) in v.dats()]


def deleted_file(s, replication, collection):
    """The id of a file whose deletion has emptied its volume."""
    fid = s.put(collection.encode(), replication, f'collection={collection}')
    s.wait('the delete', lambda: holders(s, fid)[0].delete(fid) == 202)
    return fid


def servers_of_different_sizes_fill_together(c):
    with ReplicaCluster(o.dfs, servers=3) as s:
        for server, slots in zip(s.volume_nodes, (8, 8, 16)):
            server.options = [*server.options, f'-max={slots}']
        s.up()
        for _ in range(17):
            s[0].get('/vol/grow?count=1&replication=001')
        counts = [len(v.dats()) for v in s.volume_nodes]
        c.ok('at most two of 32 slots stay unused', sum(counts) >= 30, counts)


def an_assign_takes_the_slot_of_an_empty_volume(c, servers, replication):
    with ReplicaCluster(o.dfs, 1, servers, [f'-defaultReplication={replication}'], ['-max=4']).up() as s:
        time.sleep(1)
        kept = s.put(b'kept', replication)
        unwritten, server = s.assign(replication, 'collection=pending')
        first, second = deleted_file(s, replication, 'first'), deleted_file(s, replication, 'second')
        backup = temp_dir()
        c.equal('a backup', dfs(s, 'backup', '-keep=7d', backup)[0], 0)
        time.sleep(REPORTED_S)
        c.ok('nothing is removed until a slot is needed', holders(s, first) and holders(s, second))
        c.ok('the first assign succeeds', 'fid' in s[0].assign('collection=a'))
        c.equal('one volume has gone, the oldest', [len(holders(s, fid)) for fid in (first, second)], [0, servers])
        c.ok('and so does the next', 'fid' in (said := s[0].assign('collection=b')), said)
        c.ok('volumes with files or unwritten ids stay', 'fid' not in s[0].assign('collection=c'))
        c.equal('such an id can be written', server.write(unwritten, b'late'), 201)
        c.equal('the file is there', holders(s, kept)[0].read(kept), b'kept')
        status, said = dfs(s, 'backup', '-keep=7d', backup)
        c.ok('the next backup finds no loss', status == 0, said)
        s.wait('a healthy status', lambda: dfs(s, 'status')[0] == 0)
        status, said = dfs(s, 'undo', first)
        c.ok('undo restores a file of a removed volume', status == 0, said)
        c.equal('on every replica', [v.read(first) for v in holders(s, first)], [b'first'] * servers)
        status, said = dfs(s, 'purge', second)
        c.ok('purge finds the other', status == 0 and '1 past version purged' in said, said)


def one_server_frees_a_slot(c):
    an_assign_takes_the_slot_of_an_empty_volume(c, 1, '000')


def two_replicas_free_their_slots(c):
    an_assign_takes_the_slot_of_an_empty_volume(c, 2, '001')


def doubt_keeps_an_empty_volume(c):
    with ReplicaCluster(o.dfs, 1, 2, ['-repairDelay=1h'], ['-max=1']).up() as s:
        time.sleep(1)
        fid = deleted_file(s, '001', 'old')
        time.sleep(REPORTED_S)
        s.volume_nodes[1].kill()
        time.sleep(REPORTED_S)
        c.ok('no slot while a replica is offline', 'fid' not in s[0].assign('replication=000&collection=new'))
        s.up().converge()
        unwritten, server = s.assign('001', 'collection=old')
        s[0].restart()
        s.up().converge()
        time.sleep(REPORTED_S)
        c.ok('nor from a leader that does not know which ids are unwritten', 'fid' not in s[0].assign('collection=new'))
        c.equal('both replicas are there', len(holders(s, fid)), 2)
        c.equal('and take the write', server.write(unwritten, b'late'), 201)


def emptied_volumes_take_no_automatic_slot(c):
    """A disk of this size has eight slots."""
    with small_disk('128m') as disk, ReplicaCluster(o.dfs, 1, 1, server_options=['-max=0']) as s:
        server, = s.volume_nodes
        server.data = disk
        s.up()
        for day in range(12):
            deleted_file(s, '000', f'day{day}')
            time.sleep(REPORTED_S)
        c.equal('all are kept', len(server.dats()), 12)


def limit_files(server, count):
    server.wrap = ['sh', '-c', f'ulimit -n {count}; exec "$@"', 'sh']


def more_volumes_than_descriptors(c):
    with ReplicaCluster(o.dfs, 1, 1, server_options=['-max=1000']) as s:
        server, = s.volume_nodes

        def wrong():
            return [fid for fid, data in files.items() if server.read(fid) != data]

        def scrubbed_bytes():
            return metric(server.volume, 'dfs_volume_scrub_read_bytes_total')
        limit_files(server, 160)
        s.up()[0].get('/vol/grow?count=100&collection=many')
        c.equal('all are created', len(server.dats()), 100)
        files = {f'{volume},01deadbeef': b'%3d' % volume * (700000 if volume % 40 == 0 else 10) for volume in range(1, 101)}
        c.equal('written', {server.write(fid, data) for fid, data in files.items()}, {201})
        c.equal('and read, also from the page cache', wrong() + wrong(), [])
        s.wait('a note', lambda: 'limit of 160 open files' in dfs(s, 'status')[1])
        c.equal('which is no failure', dfs(s, 'status')[0], 0)

        dead = [f'{volume},02deadbeef' for volume in range(70, 90)]
        c.equal('deletes', {(server.write(fid, bytes(100000)), server.delete(fid)) for fid in dead}, {(201, 202)})
        time.sleep(REPORTED_S)
        dfs(s, 'vacuum', '-garbageThreshold=0.01')
        c.equal('vacuums', sum(v['CompactRevision'] for v in volumes_of(server.volume).values()), len(dead))
        c.equal('a backup', dfs(s, 'backup', temp_dir())[0], 0)
        c.equal('a scrub', dfs(s, 'scrub')[0], 0)
        before = scrubbed_bytes()
        c.equal('reads after those', wrong(), [])
        time.sleep(15)
        c.equal('closing a file causes no scrub', scrubbed_bytes(), before)
        closed = pathlib.Path(server.data, 'many_60.dat')
        away = closed.rename(closed.with_name('away'))
        c.ok('a write to a closed .dat that is missing fails', server.write('60,03deadbeef', b'new') >= 400)
        away.rename(closed)
        s.wait('a write after its return', lambda: server.write('60,03deadbeef', b'new') == 201)
        pathlib.Path(server.data, 'many_75.idx').unlink()
        s.wait('a scrub that misses the closed .idx',
               lambda: metric(server.volume, 'SeaweedFS_volumeServer_scrub_volume_failures', {'mode': 'FULL'}))

        limit_files(server, 128)
        server.kill()
        s.up()
        c.equal('a start with a lower limit serves all', wrong(), [])
        c.ok('and leaves descriptors for clients', len(os.listdir(f'/proc/{server.pid}/fd')) <= 96)
        c.equal('undo', (dfs(s, 'undo', dead[0])[0], server.read(dead[0])), (0, bytes(100000)))
        s[0].get('/col/delete?collection=many')
        c.equal('all can be removed', server.dats(), {})


def shards_give_up_their_descriptors(c):
    with CodedCluster(o.dfs, server_options=['-max=1000']) as s:
        def open_shards():
            links = [link for v in s.volume_nodes for link in pathlib.Path(f'/proc/{v.pid}/fd').iterdir()]
            return [path for path in map(os.path.realpath, links) if 'dfs.shards/' in path]
        for server in s.volume_nodes:
            limit_files(server, 160)
        s.up()[0].get('/vol/grow?count=30&collection=many&replication=002')
        _, files = s.coded_volume(random.Random(1), '2+1')
        s[0].get('/vol/grow?count=25&collection=more&replication=002')
        c.equal('open shards', open_shards(), [])
        c.equal('wrong files', s.wrong_files(files), {})
        c.ok('reads have opened them', open_shards())


def leveldb_leaves_descriptors_for_clients(c):
    """Only without a key can blobs take the last slots."""
    with ReplicaCluster(o.dfs, 1, 1, ['-generateKey=false'], server_options=['-max=1000', '-index=leveldb']) as s:
        server, = s.volume_nodes
        limit_files(server, 300)
        fid = s.up().put(b'first', '000')
        s[0].get(f'/vol/grow?count={25 - len(server.dats())}&collection=many')
        s.wait('a note before the slots end', lambda: 'limit of 300 open files' in dfs(s, 'status')[1])
        for _ in range(6):
            s[0].get('/vol/grow?count=1&collection=many')
        c.equal('they leave 128 descriptors', len(server.dats()), (300 - 128) // 6)
        c.equal('which is no failure', dfs(s, 'status')[0], 0)
        limit_files(server, 128)
        server.restart()
        s.wait('the finding', lambda: 'unreadable' in (said := dfs(s, 'status')[1]) and 'LimitNOFILE' in said)
        c.ok('a lower limit is not blamed on the disk', 'dmesg' not in dfs(s, 'status')[1])
        c.equal('and the opened volumes are served', server.read(fid), b'first')


checks = Checks()
run_cases(checks, [servers_of_different_sizes_fill_together, one_server_frees_a_slot, two_replicas_free_their_slots,
                   doubt_keeps_an_empty_volume, emptied_volumes_take_no_automatic_slot, more_volumes_than_descriptors,
                   shards_give_up_their_descriptors, leveldb_leaves_descriptors_for_clients])
checks.done()

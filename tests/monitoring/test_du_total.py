#!/usr/bin/env python3
"""The total of `dfs du` is that of `du -s` on the data directories in every state, and its rows agree with the status.
tier: slow
sim: yes"""
import contextlib
import json
import os
import pathlib
import random
import shutil
import socket
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of, metric
from kit.erasure.cluster import CodedCluster
from kit.release import released_program
from kit.s3.servers import S3Server
from kit.system import run, small_disk, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
MIB = 1 << 20
WEEK_S = 7 * 86400


class Report:
    def __init__(self, site):
        result = subprocess.run([o.dfs, 'du', '-json', '-master=' + site.masters], capture_output=True, text=True, check=False)
        self.status, self.error, self.json = result.returncode, result.stderr, json.loads(result.stdout)
        self.total = next((x for x in self.json['Totals'] if x['Name'] == 'data-directories'), {})

    def row(self, kind, name='*'):
        return next((x for x in self.json['Rows'] if (x['Kind'], x['Name']) == (kind, name)), {})

    def stored(self, kind, name='*'):
        return self.row(kind, name).get('StoredBytes', 0)


def mib(size):
    return round(size / MIB)


def capacity(site):
    return json.loads(run([o.dfs, 'status', '-json', '-master=' + site.masters])[1])['Capacity']


def agreeing(c, site, directories, state, has_arrived=bool):
    """Waits for a report in that state whose total lacks no more than the blocks of the directories themselves."""
    seen = []

    def test():
        r = Report(site)
        found = int(subprocess.run(['du', '-scB1', *directories], capture_output=True, check=False).stdout.split()[-2])
        seen[:] = found, r.error, r.json
        return r.status == 0 and r.json['IsComplete'] and has_arrived(r) and abs(r.total.get('StoredBytes', 0) - found) <= 32768 and r
    r = wait_for(f'the total of du {state}', test, explain=lambda: str(seen))
    c.equal(f'the rows add up to the total {state}', sum(x.get('StoredBytes', 0) for x in r.json['Rows']), r.total['StoredBytes'])
    return r


def upload(node, collection, sizes):
    fids = [node.wait('an id', lambda: node.assign('collection=' + collection).get('fid')) for _ in sizes]
    for fid, size in zip(fids, sizes, strict=True):
        node.wait('an upload', lambda fid=fid, size=size: node.write(fid, os.urandom(size)) == 201)
    return fids


def one_node(c):
    with S3Server(o.dfs).up() as node, node.client() as s3:
        data = pathlib.Path(node.data)
        s3.put(s3.create_bucket('bucket'), 'x', os.urandom(2 * MIB)).must()
        fids = upload(node, 'photos', [MIB] * 6)
        upload(node, 'gone', [3 * MIB])
        r = agreeing(c, node, [data], 'with live data', lambda r: r.row('collection', 'photos').get('LiveBytes', 0) >= 6 * MIB)
        c.equal('nothing is in the trash', (r.row('collection', 'photos')['TrashBytes'], r.row('trash')), (0, {}))
        c.equal('nothing is preallocated', (r.row('preallocated'), capacity(node).get('PreallocatedBytes', 0)), ({}, 0))
        c.ok('indexes, the reserve and a gateway have rows', r.stored('indexes') and r.stored('reserve') and r.stored('collection', 's3'))

        for fid in fids[:4]:
            node.delete(fid)
        row = agreeing(c, node, [data], 'after deletes').row('collection', 'photos')
        c.equal('deleted blobs are trash and garbage', [mib(row[x]) for x in ('TrashBytes', 'GarbageBytes', 'StoredBytes')], [4, 4, 6])
        c.ok('for a week', abs(row['ExpiresAt'] - time.time() - WEEK_S) < 3600, row)
        words = node.wait('the garbage', lambda: mib((x := capacity(node))['GarbageBytes']) == 4 and x['Words'])
        c.ok('the status names them, and no empty trash', 'Deleted blobs take 4.0 MiB' in words and 'trash' not in words, words)

        node.must('vacuum', '-collection=photos', '-garbageThreshold=0.01')
        node.must('collection', 'rm', 'gone')
        r = agreeing(c, node, [data], 'after a vacuum and a removal', lambda r: r.row('deleted-collection', 'gone'))
        row, gone = r.row('collection', 'photos'), r.row('deleted-collection', 'gone')
        c.equal('the blobs have moved to the trash', (mib(row['TrashBytes']), mib(row['StoredBytes']), mib(r.stored('trash'))), (4, 2, 4))
        c.equal('the removed collection has a row', [mib(gone[x]) for x in ('LiveBytes', 'TrashBytes', 'StoredBytes')], [0, 3, 3])
        c.ok('both expire in a week', all(abs(x['ExpiresAt'] - time.time() - WEEK_S) < 3600 for x in (row, gone, r.row('trash'))), r.json)
        node.wait('the same trash in the status', lambda: '7.0 MiB in the trash of blobs' in capacity(node)['Words'])
        lines = [x.split() for x in node.must('du').splitlines()]
        c.equal('the name is the last column', lines[0], 'LIVE TRASH SNAPSHOTS STORED KIND NAME'.split())
        c.equal('the text has the same rows', [x[4:6] for x in lines[1:]],
                [[x['Kind'], x['Name'] or '""'] for x in r.json['Rows'] + r.json['Totals']])

        outside = pathlib.Path(temp_dir())
        (data / 'notes/deep').mkdir(parents=True)
        for path in data / 'notes/deep/1.dat', data / 'dfs.attic/stray', data / 'old_90.cut-8', data / 'old_91.dat', outside / 'x':
            path.write_bytes(os.urandom(MIB))
        with open(data / 'sparse', 'wb') as f:
            f.truncate(1 << 30)
        os.link(data / 'notes/deep/1.dat', data / 'notes/again')
        os.symlink(outside, data / 'outside')
        os.symlink('.', data / 'loop')
        os.mkfifo(data / 'pipe')
        later = agreeing(c, node, [data], 'with files of others')
        c.equal('each has its kind', [mib(later.stored(x) - r.stored(x)) for x in ('other', 'quarantine', 'unlisted-volumes')], [2, 1, 1])

        node.must('undo', '-collection=gone')
        node.must('purge', '-all')
        r = agreeing(c, node, [data], 'after an undo and a purge', lambda r: r.row('collection', 'gone'))
        c.equal('the trash is empty', (r.row('collection', 'photos')['TrashBytes'], r.row('deleted-collection', 'gone')), (0, {}))


def without_undo(c):
    with S3Server(o.dfs, ['-volume.undoDays=0']).up() as node:
        node.delete(upload(node, 'photos', [MIB] * 4)[0])
        row = agreeing(c, node, [node.data], 'without undo', lambda r: r.row('collection', 'photos')).row('collection', 'photos')
        c.equal('garbage is no trash', (mib(row['GarbageBytes']), row['TrashBytes'], 'ExpiresAt' in row), (1, 0, False))


def preallocated(c):
    def shown(size_mib):
        return node.wait(f'{size_mib} MiB in the status', lambda: mib((x := capacity(node)).get('PreallocatedBytes', 0)) == size_mib and x)

    options = ['-master.volumePreallocate', '-master.volumeSizeLimitMB=10', '-master.growth=1']
    with small_disk('128m') as disk, S3Server(o.dfs, options) as node:
        node.data = disk
        node.up().wait('the room', lambda: capacity(node).get('RoomBytes'))
        before = capacity(node)
        for n in range(5):
            upload(node, f'c{n}', [3])
        held_mib = mib(agreeing(c, node, [disk], 'with preallocated volumes').stored('preallocated'))
        c.ok('the volumes have their whole size', held_mib >= 50, held_mib)
        after = shown(held_mib)
        c.ok('the status and its page name it', 'preallocated' in after['Words'] and b'are preallocated' in ask(node.master, '/')[2], after)
        c.ok('it counts as room', all(abs(after[x] - before[x]) < 12 * MIB for x in ('RoomBytes', 'FreeBytes')), (before, after))
        node.wait('the same in the list of disks', lambda: abs(node.get('/disk/ls')['Disks'][0]['AvailableBytes'] - after['FreeBytes']) < MIB)
        node.wait('the figure of df in the pages and metrics of the server', lambda: all(abs(x - shutil.disk_usage(disk).free) < MIB for x in (
            json_of(ask(node.volume, '/status')[2])['DiskStatuses'][0]['free'],
            json_of(ask(node.volume, '/stats/disk')[2])['DiskStatuses'][0]['Free'],
            metric(node.volume, 'SeaweedFS_volumeServer_resource', {'name': disk, 'type': 'avail'}))))
        upload(node, 'c0', [5 * MIB])
        c.equal('writes use the room', mib(after['FreeBytes'] - shown(held_mib - 5)['FreeBytes']), 5)
        node.must('collection', 'rm', 'c1')
        c.equal('a removal adds none', mib(after['FreeBytes'] - shown(held_mib - 15)['FreeBytes']), 5)
        upload(node, 'c2', [4 * MIB] * (after['FreeBytes'] * 9 // 10 // (4 * MIB)))
        agreeing(c, node, [disk], 'when that room has been written', lambda r: r.stored('collection', 'c2') > after['FreeBytes'] * 0.85)


def work_gets_preallocated_space(c):
    """Two empty volumes leave less free than a move needs, and after the release of one, less than the trash needs."""
    rng = random.Random(1)
    options = ['-volumePreallocate', '-volumeSizeLimitMB=44', '-growth=1', '-garbageThreshold=1']
    with small_disk('128m') as disk, CodedCluster(o.dfs, servers=1, master_options=options) as s:
        [server], other = s.volume_nodes, os.path.realpath(temp_dir())
        server.use_disks({disk: 'hdd'})
        s.up()
        for name in 'a', 'b':
            s.put(b'x', '000', 'collection=' + name)
        server.use_disks({disk: 'hdd', other: 'hdd'})
        server.hang_up()
        s.wait('the second directory', lambda: len(json_of(ask(server.volume, '/status')[2])['DiskStatuses']) == 2)
        moved, files = s.fill(rng, [4 * MIB] * 10, replication='000', collection='photos')
        c.ok('too little is free', shutil.disk_usage(disk).free < 44 * MIB and str(server.dats()[moved].parent) == other)
        s.must('volume', 'move', moved, f'{server.volume}:{other}', f'{server.volume}:{disk}')
        for fid in files:
            s.delete(fid)
        s.must('vacuum', '-collection=photos', '-garbageThreshold=0.01')
        c.equal('the trash has every deleted blob', mib(s.wait('a scan', lambda: Report(s).stored('trash'))), 40)


def scans_wait_in_their_own_queue(c):
    def burst():
        host, _, port = node.volume.rpartition(':')
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(socket.create_connection((host, int(port)))) for _ in range(20)]
            for client, path in zip(clients, ['/stats/disk?usage=true'] * 19 + ['/status'], strict=True):
                client.sendall(f'GET {path} HTTP/1.1\r\nHost: {node.volume}\r\n\r\n'.encode())
            statuses = [int(client.recv(12, socket.MSG_WAITALL)[9:]) for client in clients]
        return 503 in statuses and statuses

    with S3Server(o.dfs).up() as node:
        for n in range(500):
            pathlib.Path(node.data, f'note{n}').touch()
        statuses = node.wait('a scan that is rejected', burst)
        c.equal('other scans and the status are served', (set(statuses[:-1]), statuses[-1]), ({200, 503}, 200))


def three_nodes(c):
    rng = random.Random(1)
    with CodedCluster(o.dfs, master_options=['-garbageThreshold=1']).up() as s:
        directories = [x.data for x in s.volume_nodes]
        moved, files = s.fill(rng, [MIB] * 4, collection='photos')
        s.fill(rng, [MIB] * 2, replication='002', collection='gone')
        s.delete(next(iter(files)))
        s.coded_volume(rng, '2+1', sizes=[MIB] * 4, collection='coded')
        r = agreeing(c, s, directories, 'with replicas and shards', lambda r: mib(r.stored('collection', 'coded')) == 6)
        c.equal('the trash counts one replica', [mib(r.row('collection', 'photos')[x]) for x in ('TrashBytes', 'GarbageBytes', 'StoredBytes')],
                [1, 2, 8])
        source, target = (next(x for x in s.volume_nodes if (moved in x.dats()) == has) for has in (True, False))
        s.must('volume', 'move', moved, source.volume, target.volume)
        for name in 'gone', 'coded':
            s.must('collection', 'rm', name)
        r = agreeing(c, s, directories, 'after a move and removals',
                     lambda r: r.stored('quarantine') >= 4 * MIB and mib(r.stored('deleted-collection', 'coded')) >= 6)
        c.equal('so does a removed collection', [mib(r.row('deleted-collection', 'gone')[x]) for x in ('TrashBytes', 'StoredBytes')], [2, 6])
        deep = pathlib.Path(target.data, *'d' * 100)
        deep.mkdir(parents=True)
        r = Report(s)
        c.equal('a scan that fails', (r.status, r.json['IsComplete'], target.volume in r.error, r.total), (1, False, True, {}))
        shutil.rmtree(pathlib.Path(target.data, 'd'))
        source.kill()
        r = s.wait('the complete list of collections', lambda: 'may be missing' not in (r := Report(s)).error and r)
        c.equal('a server that is down is named', (r.status, r.json['IsComplete'], source.volume in r.error, r.total), (0, False, True, {}))
        for server in set(s.volume_nodes) - {source}:
            server.freeze()
        began, r = time.monotonic(), Report(s)
        c.ok('silent servers cost no whole timeout', not r.total and time.monotonic() - began < 55, r.error)
        for server in set(s.volume_nodes) - {source}:
            server.thaw()


def beside_an_older_server(c):
    old = released_program()
    with CodedCluster(o.dfs, servers=2) as s:
        s.volume_nodes[0].dfs = old
        s.up().fill(random.Random(1), [MIB] * 2, collection='photos')
        r = s.wait('both replicas', lambda: mib((r := Report(s)).stored('collection', 'photos')) == 4 and r)
        c.equal('it is named', (r.status, r.json['IsComplete'], s.volume_nodes[0].volume in r.error, r.total), (0, False, True, {}))
        c.ok('its trash is unknown, and not 0', 'TrashBytes' not in r.row('collection', 'photos'), r.json)


checks = Checks()
run_cases(checks, [one_node, without_undo, preallocated, work_gets_preallocated_space, scans_wait_in_their_own_queue, three_nodes,
                   beside_an_older_server], at_once=2)
checks.done()

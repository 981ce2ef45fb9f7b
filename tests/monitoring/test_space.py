#!/usr/bin/env python3
"""A small disk fills through S3: the status warns in time, its figures agree, and it says what can be freed and what cannot.
sim: yes"""
import contextlib
import json
import os
import pathlib
import random
import re
import shlex
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.erasure.cluster import CodedCluster
from kit.full_store import take_free_space
from kit.s3.servers import S3Server
from kit.system import run, small_disk

o = arguments(__doc__)
MIB = 1 << 20


def report(node):
    return json.loads(node.command('status', '-json')[1])


def texts(doc):
    return [f[part] for f in doc['Findings'] for part in ('What', 'Doing', 'Advice') if f[part]]


def said(node, *words):
    """Waits for a report whose findings have all these words."""
    def test():
        doc = report(node)
        return all(w in ' '.join(texts(doc)) for w in words) and doc
    return node.wait(f'the words {words}', test)


def figures_agree(node):
    room = report(node)['Capacity']
    listed = [x for x in node.get('/disk/ls')['Disks'] + node.get('/node/ls')['Nodes'] if 'TotalBytes' in x]
    return ({(x['FreeBytes'], x['AvailableBytes']) for x in listed} == {(room['DiskFreeBytes'], room['FreeBytes'])} and
            room['FreeBytes'] + room['ReservedBytes'] == room['DiskFreeBytes'] + room['TrashBytes'])


def a_disk_fills(c):
    data = os.urandom(MIB)
    with small_disk('96m') as disk, S3Server(o.dfs, ['-volume.minFreeSpace=16MiB', '-master.vacuumIntervalSeconds=0']) as node:
        node.data = disk
        with node.up().client() as s3:
            s3.create_bucket('photos')
            s3.create_bucket('history')
            s3.set_versioning('history')
            for _ in range(3):
                s3.put('history', 'key', data).must()
            upload = s3.create_upload('photos', 'unfinished')
            s3.put_part('photos', 'unfinished', upload, 1, data * 4).must()
            node.wait('a count', lambda: '1 S3 object.' in report(node)['Summary'] and report(node)['S3']['NoncurrentObjects'] == 2)
            node.wait('figures that agree', lambda: figures_agree(node))
            c.equal('a nearly empty disk is fine', report(node)['Kinds'].get('space'), None)
            written = 0
            while report(node)['Capacity']['FreeBytes'] > 8 * MIB and not report(node)['Kinds'].get('space'):
                before = report(node)['Capacity']['FreeBytes']
                for _ in range(max(1, (before - 8 * MIB) // MIB // 2)):
                    s3.put('photos', str(written := written + 1), data).must()
                node.wait('new figures', lambda before=before: report(node)['Capacity']['FreeBytes'] < before - MIB // 2)
            doc = said(node, 'is filling up')
            rows = ask(node.master, '/')[2].decode().partition("id='directories'")[2].partition('</table>')[0]
            c.ok('the page marks the disk', 'filling up' in rows, rows)
            c.equal('the warning comes while uploads succeed', (doc['Status'], s3.put('photos', 'more', data).status), (1, 200))
            for i in range(1, 5):
                s3.delete('photos', str(i)).must()
            while s3.put('photos', str(written := written + 1), data).status == 200 and written < 200:
                pass
        doc = said(node, 'The cluster is full', '0 bytes of 96.0 MiB are available', 'trash of S3 can free 4.0 MiB',
                   'Purging the trash would free 4.0 MiB', 'versions of S3 objects take 2.0 MiB', 'vacuum is switched off')
        c.ok('it advises deleting first', any(t.startswith('The fastest cure is to delete') for t in texts(doc)), texts(doc))
        c.ok('the cause ranks the tenants, and says what the trash keeps',
             re.match(r'The cluster is full\. The largest tenants are s3://photos \(.*\), s3://history \(3\.0 MiB\), counting one replica\. '
                      r'Purging the trash would free 4\.0 MiB', doc['Summary']), doc['Summary'])
        c.equal('advice to vacuum a few dead records', [t for t in texts(doc) if re.search(r'free the [\d.]+ (bytes|KiB)', t)], [])
        c.equal('texts that end in the middle of a sentence', [t for t in texts(doc) if not re.search(r'(\.|\]|: dfs .*)$', t)], [])
        node.wait('figures that agree', lambda: figures_agree(node))
        c.equal('new columns are the last',
                [node.command(x, 'ls')[1].splitlines()[0].split()[-count:] for x, count in (('node', 2), ('disk', 4))],
                [['PROBLEM', 'AVAILABLE'], ['USED', 'AVAILABLE', 'READS', 'FLUSHES']])
        with node.client() as s3:
            s3.delete('photos', 'unfinished', uploadId=upload).must()
        node.wait('the garbage of the upload', lambda: report(node)['Capacity']['GarbageBytes'] >= 4 * MIB)
        commands = re.findall(r': dfs (.*)', '\n'.join(texts(said(node, 'A vacuum can free', 'To vacuum now'))))
        vacuum = next(x for x in commands if x.startswith('vacuum'))
        status, output = run([o.dfs, *shlex.split(vacuum), '-dryRun'])
        c.ok('the suggested command finds the garbage', status == 0 and 'MiB' in output, output)
        if os.environ.get('SHOW'):
            print(node.command('status')[1], node.command('disk', 'ls')[1], node.command('node', 'ls')[1], output, sep='\n')


def snapshots_keep_space_beside_other_files(c):
    with small_disk('96m') as disk, S3Server(o.dfs, ['-volume.minFreeSpace=16MiB']) as node:
        node.data = disk
        node.up().must('nbd', 'create', 'vm', '-size=16m')
        with nbd.Gateway(o.dfs, node.masters).start() as gateway, gateway.attach('vm') as guest:
            for name in 'first', 'second':
                guest.write(0, os.urandom(4 * MIB))
                node.must('nbd', 'snapshot', f'vm@{name}')
            take_free_space(disk)
            cause = (doc := said(node, 'The cluster is full', 'Removing snapshots'))['Summary']
        sizes = re.search(r'nbd://vm \(([\d.]+) MiB\).* Removing snapshots .*? at least ([\d.]+) MiB.*other files', cause)
        c.ok('it advises no deletion', 'fastest cure' not in str(doc), doc)
        c.ok('the disk counts with what only its snapshot keeps', sizes and 8 <= float(sizes[1]) < 9 and 4 <= float(sizes[2]) < 5, cause)


def other_files_fill_a_disk_with_shards(c):
    with small_disk('32m') as disk, CodedCluster(o.dfs, master_options=['-garbageThreshold=1']) as s:
        s.volume_nodes[0].data = disk
        _, files = s.up().coded_volume(random.Random(1), '2+1', sizes=[MIB] * 4)
        for fid in list(files)[:2]:
            s.delete(fid)
        with contextlib.suppress(OSError):
            pathlib.Path(disk, 'other').write_bytes(bytes(32 * MIB))
        wanted = 'other files most of the rest', 'MiB in the shards of coded volumes', 'With -garbageThreshold=1'
        text = s.wait('the causes', lambda: (x := s.tool('status')[1]) and all(w in x for w in wanted) and x,
                      explain=lambda: s.tool('status')[1])
        c.ok('half of the 6 MiB of shards is garbage', 2.5 <= float(re.search(r'about ([\d.]+) MiB in the shards', text)[1]) <= 3.5, text)


checks = Checks()
run_cases(checks, [a_disk_fills, snapshots_keep_space_beside_other_files, other_files_fill_a_disk_with_shards], at_once=2)
checks.done()

#!/usr/bin/env python3
"""The first format of derived collections (fixtures/released/make_collections.py) opens whole, and so does its backup.
sim: yes"""
import ast
import json
import os
import pathlib
import sys
import time
from unittest.mock import patch

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import client, simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.keys import keys_in
from kit.nbd import Registers
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'collections')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
OLD, NEW, LATER = (f'{label} '.encode() * FACTS['Repeats'] for label in ('old', 'new', 'add'))
OFF_S = 3600


def collections_with(g, content):
    paths = pathlib.Path(g[0].data).glob('*.dat')
    return {path.stem.rpartition('_')[0] for path in paths if content[:1000] in path.read_bytes()} - {'dfs-log'}


def compare_settings(c, g, s3, fs):
    policies = {x.get('Collection'): x.get('Policy') for x in json.loads(g.tool('collection ls', '-json')[1])['Collections']}
    c.equal('the cold settings', policies['s3@a'], {'Replication': '002', 'Disk': 'hdd', 'ColdDisk': 'ssd', 'ColdAfterSeconds': 30 * 86400})
    bucket = json.loads(s3.must('s3', 'bucket', 'moved', '-json'))
    c.equal('the bucket', (bucket['Collection'], bucket['StorageClasses']), ('s3@b', {'STANDARD_IA': 's3@a'}))
    c.equal('the file system', [json.loads(fs.must('info', x, '-json'))['Collection'] for x in ('team', 'team/moved')], ['fs@a', 'fs@b'])
    with patch.object(client, 'cluster_key', keys_in(g.root / 'cluster.key')[0]):
        registers = [Registers(g).must('get', name=name)['register'] for name in ('moved', 'back')]
    c.equal('the disks', [(x.get('dataCollection'), x['earlierCollections']) for x in registers], [('dfs-data@b', '@a'), (None, '@a')])


def compare(c, g):
    with g.fs_gateway().up() as fs, g.s3_gateway().up() as s3, g.nbd_gateway().start() as nbd:
        compare_settings(c, g, s3, fs)
        c.ok('the objects', [s3.client().get('moved', key).body for key in ('old', 'new')] == [OLD, NEW])
        s3.client().put('moved', 'later', LATER).must()
        with g.driven_mount('team') as files:
            c.ok('the files', [files.read_file(f'moved/{name}') for name in ('old', 'new')] == [OLD, NEW])
            files.write_file('moved/later', LATER)
        for name in 'moved', 'back':
            with nbd.attach(name) as disk:
                c.ok(f'the disk {name}', disk.read(0, 2 * len(OLD)) == OLD + NEW)
                disk.write(2 * len(OLD), LATER)
                disk.disconnect()
            g.disks.must('release', name)
        c.equal('where new data goes', collections_with(g, LATER), {'s3@b', 'fs@b', 'dfs-data@b', 'dfs-data'})
        for tool in 'journal check', 's3 check', 'fs check':
            status, output = g.tool(tool)
            c.ok(tool, status == 0, output)


def new_site():
    with simulation.paused():
        return FixedSite(o.dfs, unpack(FIXTURE)).use_both_types()


def the_cluster_opens(c):
    with new_site().start() as g:
        compare(c, g.healthy())


def the_backup_is_restored(c):
    with new_site() as g:
        g.start_from_point(FACTS['Point'])
        compare(c, g)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()

#!/usr/bin/env python3
"""Volumes that SeaweedFS 0.76 and 4.48 wrote, whole and damaged, each asked for every file in it.
scale: every
tier: quick"""
import glob
import json
import os
import shutil
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask
from kit.files import directory_digest
from kit.node import Server
from kit.system import FIXTURES, temp_dir

o = arguments(__doc__)
c = Checks()
VOLUMES = os.path.join(FIXTURES, 'volumes')
names = sorted(os.path.basename(os.path.dirname(f)) for f in glob.glob(os.path.join(VOLUMES, '*', 'manifest.json')))
families = {
    'idx16': [n for n in names if n.endswith('-idx16')],
    'v2': [n for n in names if n.startswith('v2-')],
    'main': [n for n in names if not n.endswith('-idx16') and not n.startswith('v2-') and n != 'ec'],
}
c.equal('all 26 volumes are there', len(names), 26)


def copy_of(some):
    folder = temp_dir()
    data = os.path.join(folder, 'data')
    os.mkdir(data)
    for n in some:
        for f in glob.glob(os.path.join(VOLUMES, n, '*')):
            if f.endswith(('.dat', '.idx', '.vif')):
                shutil.copy(f, data)
    return folder


def lasting_files(data):
    """A server may remove a volume with a TTL at any time after its files have expired."""
    expiring = {f for name in ('ttl-3m', 'ttl-5d') for f in os.listdir(os.path.join(VOLUMES, name))}
    return {f: d for f, d in directory_digest(data).items() if f.endswith(('.dat', '.idx')) and f not in expiring}


def check(title, s, some):
    c.add_runner(title, [sys.executable, os.path.join(FIXTURES, 'volcheck.py'), '--volume', s.volume,
                         *[os.path.join(VOLUMES, n) for n in some]], 300)


for index in ('memory', 'leveldb'):
    for title, some in families.items():
        folder = copy_of(some)
        s = Server(o.dfs, directory=folder, options=['-volume.max=100', f'-volume.index={index}'])
        s.wait_loaded()
        check(f'{title}, {index}', s, some)
        c.equal(f'{title}, {index}: SIGTERM', s.end(), 0)
        first = lasting_files(s.data)
        s = Server(o.dfs, directory=folder, options=['-volume.max=100', f'-volume.index={index}'], name='again')
        s.wait_loaded()
        check(f'{title}, {index}, opened again', s, some)
        c.equal(f'{title}, {index}: SIGTERM again', s.end(), 0)
        again = lasting_files(s.data)
        c.equal(f'{title}, {index}: opening a second time changes nothing', [f for f in first if first[f] != again.get(f)], [])

# Erasure-coded shards: dfs serves them, also without any four, and does not change them.
folder = temp_dir()
data = os.path.join(folder, 'data')
os.mkdir(data)
subprocess.run(['tar', 'xJf', os.path.join(VOLUMES, 'ec', 'shards.tar.xz'), '-C', data], check=True)
inner = [os.path.join(d, f) for d, _, files in os.walk(data) for f in files]
for f in inner:
    if os.path.dirname(f) != data:
        shutil.move(f, data)
before = directory_digest(data)
s = Server(o.dfs, directory=folder, options=['-volume.max=100'])
with open(os.path.join(VOLUMES, 'ec', 'manifest.json')) as f:
    first_path = json.load(f)['entries'][0]['path']
s.wait('the shards', lambda: ask(s.volume, first_path)[0] != 503)
check('ec', s, ['ec'])
c.ok('ec: files can be written beside the shards', s.put(b'beside') is not None)
c.equal('ec: SIGTERM', s.end(), 0)
after = directory_digest(data)
c.equal('ec: the shards are untouched', [f for f in before if before[f] != after.get(f)], [])
for shard in (0, 1, 7, 11):
    os.remove(os.path.join(data, f'cold_3.ec{shard:02}'))
s = Server(o.dfs, directory=folder, options=['-volume.max=100'], name='degraded')
s.wait('the shards', lambda: ask(s.volume, first_path)[0] != 503)
check('ec without four shards', s, ['ec'])
c.equal('ec without four shards: SIGTERM', s.end(), 0)
c.done()

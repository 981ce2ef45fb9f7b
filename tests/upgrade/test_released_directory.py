#!/usr/bin/env python3
"""What a release has stored must stay readable.  Each directory in fixtures/released is copied and opened, and every file is compared: with
its original index and with the other kind, after vacuums, and after a restart.  fixtures/released/make.py creates such a directory.
scale: every
tier: quick"""
import collections
import glob
import hashlib
import json
import os
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, form, split_fid, vacuum, volumes_of
from kit.node import Master, VolumeServer
from kit.system import FIXTURES, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
OTHER = {'memory': 'leveldb', 'leveldb': 'memory'}


def start(directory, index_of):
    master = Master(o.dfs, directory, ['-growth=1'])
    return master, {name: VolumeServer(o.dfs, master.full, directory, ['-index=' + index_of[name], '-max=20'], name=name,
                                       data=os.path.join(directory, name)) for name in OTHER}


def different(servers, files):
    out = []
    for name, fid, status, size, digest, media_type, owner in files:
        got, headers, body = ask(servers[name].volume, '/' + fid)
        if got != status or (status == 200 and [len(body), hashlib.sha256(body).hexdigest(), headers.get('content-type', ''),
                                                headers.get('seaweed-owner', '')] != [size, digest, media_type, owner]):
            out.append(f'{name} {fid}: {got}, {len(body)} bytes')
    return out


def ready(servers, wanted):
    for name, server in servers.items():
        server.wait_loaded()
        wait_for(f'the volumes of {name}', lambda: set(volumes_of(server.volume)) >= wanted[name])  # noqa: B023


def try_directory(released, directory, index_of, label):
    files = json.load(open(os.path.join(released, 'files.json')))
    keys = {int(split_fid('/' + f[1])[1], 16) for f in files}
    wanted = collections.defaultdict(set)
    for f in files:
        wanted[f[0]].add(int(f[1].split(',')[0]))
    master, servers = start(directory, index_of)
    ready(servers, wanted)
    c.equal(f'{label}: {len(files)} responses', different(servers, files)[:3], [])
    states = [v for s in servers.values() for v in volumes_of(s.volume).values() if v.get('ReadOnly')]
    c.equal(f'{label}: all volumes take writes', states, [])
    a = wait_for_assign(master)
    c.ok(f'{label}: a new id is none of before', int(split_fid('/' + a['fid'])[1], 16) > max(keys), a)
    c.equal(f'{label}: a new file', ask(a['url'], '/' + a['fid'], 'POST', *form(b'new'))[0], 201)
    vacuum(master.master)
    c.equal(f'{label}: after a vacuum', different(servers, files)[:3], [])
    c.equal(f'{label}: the new file', ask(a['url'], '/' + a['fid'])[2], b'new')
    c.equal(f'{label}: ends', [s.end() for s in (*servers.values(), master)], [0, 0, 0])


def wait_for_assign(master):
    wait_for('an id', lambda: 'fid' in master.assign())
    return master.assign()


for released in sorted(map(os.path.dirname, glob.glob(os.path.join(FIXTURES, 'released', '*', 'files.json')))):
    name = os.path.basename(released)
    for swap in (False, True):
        directory = os.path.join(temp_dir(), 'copy')
        shutil.copytree(released, directory)
        indexes = OTHER if swap else {x: x for x in OTHER}
        for turn in ('first start', 'second start'):
            try_directory(released, directory, indexes, f'{name}, {"the other index" if swap else "its index"}, {turn}')
c.done()

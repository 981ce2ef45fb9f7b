#!/usr/bin/env python3
"""Tests directories taken over from SeaweedFS.  Collections of any name are read, written, vacuumed and deleted under that name, and a
volume that cannot be served keeps its id.  Names of new collections stay restricted.
scale: every
tier: quick"""
import json
import os
import re
import sys
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, form
from kit.node import Server
from kit.system import temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
NAMES = ['my photos', 'фото', 'ann@example.com', 'a=b+c&d', 'say "hi" <b>\\', '100%']
RAW = b'caf\xe9'  # ISO 8859-1; the name is told as caf%E9
directory = temp_dir()


def start():
    return Server(o.dfs, directory=directory, options=['-master.volumeSizeLimitMB=64', '-volume.max=60'])


def q(name):
    return urllib.parse.quote(name, safe='')


def upload(s, name, data):
    """(status, file id) of a file in that collection."""
    status, _, body = ask(s.master, f'/dir/assign?collection={q(name)}')
    if status != 200:
        return status, None
    a = json.loads(body)
    return ask(a['url'], '/' + a['fid'], 'PUT', data)[0], a['fid']


# What a SeaweedFS left behind: its names, and a master that knows nothing of them.
s = start()
files = {}
for i, name in enumerate(NAMES + [RAW]):
    status, fid = upload(s, f'c{i}', str(name).encode())
    c.equal(f'a file for {name!r}', status, 201)
    files[name] = fid
s.end()
root = next(d for d, _, f in os.walk(directory) if any(x.endswith('.dat') for x in f))
for x in os.listdir(os.fsencode(root)):
    m = re.match(rb'c(\d)(_\d+\..*)', x)
    if m:
        name = (NAMES + [RAW])[int(m[1])]
        os.rename(os.path.join(os.fsencode(root), x), os.path.join(os.fsencode(root), os.fsencode(name) + m[2]))
for d, _, f in os.walk(directory):
    if 'state' in f:
        os.remove(os.path.join(d, 'state'))
top = max(int(f.split(',')[0]) for f in files.values())
shards = {f'{top + 50}.ec{i:02}': os.urandom(1000) for i in range(14)} | {f'{top + 50}.ecx': os.urandom(170)}
shards[f'old tier_{top + 51}.vif'] = b'{"files":[{"backendType":"s3","key":"k"}],"version":3,"datFileSize":"73400328"}'
for name, content in shards.items():
    with open(os.path.join(root, name), 'wb') as f:
        f.write(content)

s = start()
wait_for('all volumes', lambda: ask(s.volume, '/readyz')[0] == 200)
known = {name: name for name in NAMES} | {RAW: 'caf%E9'}
for name, fid in files.items():
    c.equal(f'{name!r}: its file', ask(s.volume, '/' + fid)[::2], (200, str(name).encode()))
    status, new = upload(s, name, b'new')
    c.equal(f'{name!r}: written to by its name', status, 201)
    c.equal(f'{name!r}: and read', ask(s.volume, '/' + new)[2], b'new')
    c.equal(f'{name!r}: by its text, too', upload(s, known[name], b'new')[0], 201)
    status, _, body = ask(s.master, f'/vol/grow?collection={q(name)}&count=1')
    c.equal(f'{name!r}: grows', (status, json.loads(body).get('count')), (200, 1))
    status, headers, body = ask(s.master, f'/submit?collection={q(name)}', 'POST', *form(b'submitted'))
    c.equal(f'{name!r}: submit', status, 201)
    c.equal(f'{name!r}: lookup with it', ask(s.master, f'/dir/lookup?volumeId={fid}&collection={q(name)}')[0], 200)

volumes = json.loads(ask(s.volume, '/status')[2])
c.equal('/status names them', sorted({v['Collection'] for v in volumes['Volumes']} - {''}), sorted(known.values()))
c.equal('/status tells what else is there', sorted(t['Id'] for t in volumes['TakenIds']), [top + 50, top + 51])
c.ok('new ids go on behind all that are taken',
     min(v['Id'] for v in volumes['Volumes'] if v['Id'] > top) > top + 51, sorted(v['Id'] for v in volumes['Volumes']))
for where, path in ((s.volume, '/metrics'), (s.master, '/metrics')):
    text = ask(where, path)[2].decode()
    labels = {re.sub(r'\\(.)', r'\1', x) for x in re.findall(r'collection="((?:[^"\\]|\\.)*)"', text)}
    c.ok(f'{path} of {where} has them, escaped', set(known.values()) <= labels, labels)
page = ask(s.volume, '/ui/index.html')[2].decode()
c.ok('the page shows names, not markup', '<b>' not in page and '&#60;b&#62;' in page)

# It has lost its state, so it says of what it does not know that it may yet hear of it.
wait_for('the master to have heard all', lambda: ask(s.master, '/collection/info?collection=nobody')[0] == 400)
for name in ('new name', 'новая', 'a=b', '../x', 'a/b'):
    c.equal(f'no new collection {name!r}', upload(s, name, b'x')[0], 400)
    c.equal(f'nor by growing {name!r}', ask(s.master, f'/vol/grow?collection={q(name)}&count=1')[0] >= 400, True)

for name, fid in files.items():
    c.equal(f'{name!r}: a file is deleted', ask(s.volume, '/' + fid, 'DELETE')[0], 202)
c.equal('vacuum', ask(s.master, '/vol/vacuum?garbageThreshold=0.01')[0], 200)
for name in files:
    c.equal(f'{name!r}: the collection is deleted', ask(s.master, f'/col/delete?collection={q(name)}')[0], 204)
    c.equal(f'{name!r}: and no more known', ask(s.master, f'/col/delete?collection={q(name)}')[0], 400)
left = [x for x in os.listdir(root) if x.endswith('.dat')]
c.ok('their volumes are gone', not [x for x in left if any(str(n) in x for n in NAMES)], left)
s.end()
for name, content in shards.items():
    with open(os.path.join(root, name), 'rb') as f:
        c.ok(f'{name} is as it was', f.read() == content)
c.ok('nothing was made beside the shards', not [x for x in os.listdir(root) if x.split('_')[-1].startswith((f'{top + 50}.', f'{top + 51}.'))
                                               and x not in shards])
c.done()

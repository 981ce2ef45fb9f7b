#!/usr/bin/env python3
"""dfs serves a directory that SeaweedFS wrote, with collections of any name and an erasure-coded volume.  Also tests dfs with such a
directory under SeaweedFS's master.
scale: full
tier: slow"""
import json
import os
import subprocess
import sys
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask
from kit.node import Server
from kit.process import Process
from kit.system import free_port, temp_dir, weed_binary
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
WEED = weed_binary()
directory = temp_dir()
NAMES = ['', 'my photos', 'фото', 'ann@example.com', 'a=b', '..', 'a_b', 'a%b', 'x.dat', '3']
HERE_ONLY = ['-ip=127.0.0.1', '-ip.bind=127.0.0.1']


def weed_server(kind, *words):
    """SeaweedFS's server or master alone; its HTTP address and gRPC port."""
    p, g = free_port(), free_port()
    prefix = 'master.' if kind == 'server' else ''
    w = Process([WEED, '-logtostderr', kind, *HERE_ONLY, f'-{prefix}port={p}', f'-{prefix}port.grpc={g}',
                 f'-{prefix}volumeSizeLimitMB=64', f'-{prefix}telemetry=false', *words], directory, 'weed-' + kind)
    w.addr, w.full = f'127.0.0.1:{p}', f'127.0.0.1:{p}.{g}'
    return w


def upload(master, name, data):
    status, _, body = ask(master, '/dir/assign?collection=' + urllib.parse.quote(name))
    a = json.loads(body or b'{}')
    return (ask(a['url'], '/' + a['fid'], 'PUT', data)[0], a['fid']) if 'fid' in a else (status, None)


data = os.path.join(directory, 'data')
os.mkdir(data)
w = weed_server('server', f'-dir={data}', f'-volume.port={free_port()}', f'-volume.port.grpc={free_port()}', '-volume.max=200',
                '-volume.preStopSeconds=0')
wait_for('weed', lambda: ask(w.addr, '/dir/assign')[0] == 200)
files = {}
for name in NAMES:
    status, fid = upload(w.addr, name, name.encode())
    c.equal(f'weed stores a file of {name!r}', status, 201)
    files[fid] = name
coded = upload(w.addr, 'coded', os.urandom(300_000))[1].split(',')[0]
shell = subprocess.run([WEED, 'shell', '-master=' + w.full], input=f'lock\nec.encode -volumeId={coded} -force\nunlock\nexit\n',
                       capture_output=True, text=True, timeout=120)
c.ok('weed encodes a volume', os.path.exists(f'{data}/coded_{coded}.ecx'), (shell.stdout + shell.stderr)[-500:])
w.end()
before = {x: os.path.getsize(f'{data}/{x}') for x in os.listdir(data) if x.startswith(f'coded_{coded}.')}

s = Server(o.dfs, directory=directory, options=['-master.volumeSizeLimitMB=64', '-volume.max=300'])
wait_for('all volumes', lambda: ask(s.volume, '/readyz')[0] == 200)
for fid, name in files.items():
    c.equal(f'dfs has the file of {name!r}', ask(s.volume, '/' + fid)[::2], (200, name.encode()))
    c.equal(f'dfs stores another of {name!r}', upload(s.master, name, b'new')[0], 201)
status = json.loads(ask(s.volume, '/status')[2])
c.equal('/status tells of the shards', [(t['Id'], 'erasure' in t['What']) for t in status['TakenIds']], [(int(coded), True)])
grown = json.loads(ask(s.master, '/vol/grow?collection=fresh&count=3')[2])
c.equal('new volumes are made', grown.get('count'), 3)
for wish, want in (('rack=elsewhere', (400, 'place')), ('replication=001', (406, 'slots'))):
    def rejection(wish=wish):
        status, head, _ = ask(s.master, '/dir/assign?' + wish)
        return status, head.get('x-dfs-reason')
    wait_for(f'{wish} to be called impossible, not a matter of time', lambda: rejection() == want)
c.equal('none beside the shards', {x: os.path.getsize(f'{data}/{x}') for x in os.listdir(data)
                                   if x.split('_')[-1].startswith(coded + '.')}, before)
s.end()

# A master that knows of nothing numbers from 1: an id in the directory is rejected, and it goes on.
os.mkdir(directory + '/few')
with open(directory + '/few/1.idx', 'wb') as f:
    f.write(bytes(17))
os.mkdir(directory + '/m')
m = weed_server('master', f'-mdir={directory}/m')
p, g = free_port(), free_port()
v = Process([o.dfs, 'volume', '-dir', directory + '/few', '-ip', '127.0.0.1', '-ip.bind', '127.0.0.1', '-port', str(p), '-port.grpc', str(g),
             '-max', '50', '-master', m.full], directory, 'volume')
wait_for('a file under the master of weed', lambda: upload(m.addr, 'my photos', b'x')[0] == 201)
c.ok('the reason is said', v.says("volume id 1 is taken by '1.idx'"))
c.equal('nothing is made of that id', [x for x in os.listdir(directory + '/few') if x.split('_')[-1].startswith('1.')], ['1.idx'])
v.end()
m.end()
c.done()

#!/usr/bin/env python3
"""Assigned ids can be written to, and volume growth leaves room for future collections.
scale: full
tier: slow
sim: yes"""
import os
import re
import shutil
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import benchmark, complete_and_failed
from kit.checks import Checks, arguments
from kit.client import ask, get, metric, starting_nodes, volumes_of
from kit.node import Master, Server, VolumeServer
from kit.storage.small_server import SmallServer
from kit.system import preload, small_disk
from kit.wait import eventually, wait_for

o = arguments(__doc__)
c = Checks()


def made(s):
    return len([x for x in os.listdir(s.data) if x.endswith('.dat')])


def a_store_has_room_for_many_collections():
    for options, count in ((['-volume.max=8'], 8), ([], 20)):
        s = Server(o.dfs, options=options)
        what = ' '.join(options) or 'by free space'
        stored = [s.put(b'x', assign=f'collection=c{i}') for i in range(count)]
        c.ok(f'{what}: {count} collections take files', all(stored), stored)
        c.equal(f'{what}: with one volume each', made(s), count)
        if options:
            a = s.assign('collection=one-more')
            c.ok(f'{what}: another one is told of the slots', '1 had no free slot' in a.get('error', ''), a)
        c.equal(f'{what}: ends', s.end(), 0)


def busy_writers_leave_room():
    s = Server(o.dfs, options=['-volume.max=8'])
    for i in range(5):
        status, text = benchmark(o.dfs, s.full, '-n=3000', '-size=1000', f'-collection=b{i}', '-list=l', cwd=s.directory)
        c.equal(f'a busy collection {i} is written and read', (status, complete_and_failed(text)), (0, [(3000, 0), (3000, 0)]))
    c.ok('and there are volumes left for others', made(s) <= 7, made(s))
    c.equal('the server ends', s.end(), 0)


def each_server_takes_its_share():
    m = Master(o.dfs)
    servers = [VolumeServer(o.dfs, m.full, options=['-max=20'], name=f'v{i}') for i in range(3)]
    c.ok('an id', 'fid' in m.assign('collection=x'))
    c.ok('one volume first', sum(len(volumes_of(v.volume)) for v in servers) == 1)
    status, text = benchmark(o.dfs, m.full, '-n', '20000', '-size', '100', '-collection', 'x', '-list', 'l', cwd=m.directory)
    c.equal('many write to it', (status, complete_and_failed(text)), (0, [(20000, 0), (20000, 0)]))
    have = [len(volumes_of(v.volume)) for v in servers]
    c.ok('then each server has one', have == [1] * 3, have)
    for p in (*servers, m):
        c.equal(f'{p.name} ends', p.end(), 0)


def ids_taken_far_ahead_are_written():
    for limit, replication in ((1, '000'), (30, '000'), (4, '001'), (4, '010')):
        m = Master(o.dfs, options=[f'-volumeSizeLimitMB={limit}'])
        racks = {'000': ['r'], '001': ['r', 'r'], '010': ['r', 's']}[replication]
        servers = [VolumeServer(o.dfs, m.full, options=['-max=40', f'-rack={r}'], name=f'v{i}') for i, r in enumerate(racks)]
        bad = []

        def write(n):
            """100 ids at once, for 20 times the smallest limit; then as many of one assign."""
            q = f'collection=c{n % 3}&replication={replication}'
            ids = [(a['url'], a['fid']) for a in (m.assign(q) for _ in range(50))]
            a = m.assign(q + '&count=50')
            ids += [(a['url'], a['fid'] + (f'_{i}' if i else '')) for i in range(50)]
            for url, fid in ids:
                r = ask(url, '/' + fid, 'PUT', os.urandom(200000))
                if r[0] != 201:
                    bad.append((fid, r[0], r[2][:200]))

        threads = [threading.Thread(target=write, args=(n,)) for n in range(6)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
        c.equal(f'limit {limit} MB, {replication}: 600 files to ids taken ahead are stored', bad[:3], [])
        for p in (*servers, m):
            c.equal(f'{p.name} ends', p.end(), 0)


def errors_name_the_cause():
    """From the first heartbeat on."""
    with small_disk('48m') as d:
        fill_directory = os.path.join(d, 'full')
        with open(os.path.join(d, 'else'), 'wb') as f:
            f.write(b'\1' * (40 << 20))
        m = Master(o.dfs)
        v = VolumeServer(o.dfs, m.full, data=fill_directory, options=['-minFreeSpace=20'], wait=False)
        wait_for('the server', m.nodes)
        a = m.assign()
        c.ok('a disk that is full', 'is low on space' in a.get('error', '') and re.search(r'(iB|bytes) free', a['error']), a)
        status, _, text = ask(m.master, '/vol/grow?count=1')
        c.ok('also to who asks for volumes', status == 406 and b'is low on space' in text, text)
        other = VolumeServer(o.dfs, m.full, options=['-max=1'], name='other')
        c.ok('another one serves', 'fid' in m.assign('collection=a'))
        why = m.assign('collection=b').get('error', '')
        c.ok('and when its slots are taken both causes are told', '1 had no free slot' in why and '1 had no room' in why, why)
        shutil.move(other.data, other.data + '.away')
        wait_for('the loss of a directory to be told', lambda: 'is missing' in m.assign('collection=b').get('error', ''))
        c.ok('a directory that is gone', True)
        shutil.move(other.data + '.away', other.data)
        for p in (v, other, m):
            c.equal(f'{p.name} ends', p.end(), 0)
    m = Master(o.dfs)
    v = VolumeServer(o.dfs, m.full, name='v')
    m.end()
    shutil.move(v.data, v.data + '.away')
    v.wait('the loss to be seen', lambda: v.status()['DiskStatuses'][0]['offline'])
    c.ok('the loss is logged', v.says('is missing or was replaced'))
    m = Master(o.dfs, directory=m.directory, ports=m.ports, name='again')
    wait_for('the server', m.nodes)
    a = m.assign()
    c.ok('a directory that was gone before the first heartbeat', 'is missing' in a.get('error', ''), a)
    v.end()
    m.end()
    m = Master(o.dfs)
    c.ok('no server at all', 'no volume server is up' in m.assign().get('error', ''))
    c.equal('the master ends', m.end(), 0)


def impossible_assigns_are_refused_at_once():
    s = SmallServer(o.dfs)
    for q, word in (('dataCenter=nope', 'DefaultDataCenter'), ('rack=nope', 'DefaultRack'), ('dataNode=nope:1', '')):
        t = time.monotonic()
        status, _, body = get(f'http://{s.master}/dir/assign?{q}')
        c.ok(f'assign?{q} is refused', 400 <= status < 500, (status, body[:200]))
        # what waits for growth waits for twenty seconds
        c.ok('at once, naming what there is', time.monotonic() - t < 15 and word.encode() in body, body[:300])
    for q in ('replication=001', 'replication=100'):
        status, _, body = get(f'http://{s.master}/dir/assign?{q}')
        c.ok(f'assign?{q} on one server says why not', status >= 400 and re.search(rb'server|slot|rack|center', body), body[:300])
    for q in ('replication=9x', 'replication=0000', 'collection=../x', 'collection=a/b', 'ttl=x'):
        status, _, body = get(f'http://{s.master}/dir/assign?{q}')
        c.ok(f'assign?{q} is refused', 400 <= status < 500, (status, body[:200]))
    s.end()


def servers_that_load_hold_up_what_is_theirs():
    m = Master(o.dfs)
    v = VolumeServer(o.dfs, m.full, name='v')
    c.ok('a volume', 'fid' in m.assign('collection=old'))
    v.end()
    m.end()
    gate = os.path.join(v.directory, 'gate')
    m = Master(o.dfs, directory=m.directory, ports=m.ports, name='again')
    other = VolumeServer(o.dfs, m.full, name='other')
    slow = {'LD_PRELOAD': preload('slow_loader'), 'SLOW_LOADER': gate}
    open(gate, 'w').close()
    v = VolumeServer(o.dfs, m.full, directory=v.directory, ports=v.ports, name='v', env=slow, wait=False)
    lost = VolumeServer(o.dfs, m.full, options=['-ip=no-such-host.invalid'], name='lost', wait=False)
    wait_for('all', lambda: len(m.nodes()) == 3)
    before = time.monotonic()
    a = [m.assign(f'collection=new{i}') for i in range(5)]
    waited = time.monotonic() - before
    c.ok('other collections grow while it opens its volumes', all('fid' in x for x in a), a)
    # Its own would wait for 15 s; each of these would have waited, too.
    c.ok('and wait for nothing', waited < 14, waited)
    out, asked = [], metric(m.master, 'dfs_master_assigns_total')
    t = threading.Thread(target=lambda: out.append(m.assign('collection=old')))
    t.start()
    wait_for('it to wait', lambda: metric(m.master, 'dfs_master_assigns_total') > asked)
    c.equal('what it may have is waited for', out, [])
    os.unlink(gate)
    t.join()
    c.ok('and is what it has', [x.get('url') for x in out] == [v.volume], out)
    c.ok('no other volume is made', len(volumes_of(v.volume)) + len(volumes_of(other.volume)) == 6)
    # One that takes longer is not waited for for ever.
    v.end()
    open(gate, 'w').close()
    v = VolumeServer(o.dfs, m.full, directory=v.directory, ports=v.ports, name='v', env=slow, wait=False)
    wait_for('it to register', lambda: v.volume in m.nodes())
    c.ok('a server that has returned is listed as starting', eventually(lambda: v.volume in starting_nodes(m.master)))
    c.ok('one is made in the end', 'fid' in m.assign('collection=old'))
    os.unlink(gate)
    for p in (v, other, lost, m):
        c.equal(f'{p.name} ends', p.end(), 0)


a_store_has_room_for_many_collections()
busy_writers_leave_room()
each_server_takes_its_share()
ids_taken_far_ahead_are_written()
errors_name_the_cause()
impossible_assigns_are_refused_at_once()
servers_that_load_hold_up_what_is_theirs()
c.done()

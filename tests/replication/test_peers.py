#!/usr/bin/env python3
"""Tests how volume servers recognize their peers: despite each other's allowlist, without a master, after a return, and when one of them is
too busy to send a file.
scale: full
tier: slow
sim: yes"""
import http.client
import json
import os
import random
import re
import shutil
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import Client, ask, form, get, get_json, metric, split_fid
from kit.http_proxy import HttpProxy
from kit.node import Master, VolumeServer
from kit.system import temp_dir
from kit.wait import eventually, wait_for

o = arguments(__doc__)
c = Checks()
rng = random.Random(seed_of('replication/test_peers'))


def cluster(master_options=(), options=(), wait=True):
    directory = temp_dir()
    m = Master(o.dfs, directory=directory, options=['-volumeSizeLimitMB=64', '-pulseSeconds=1', *master_options])
    v = [VolumeServer(o.dfs, m.full, directory=directory, name=f'v{i}', wait=wait,
                      options=['-max=20', '-pulseSeconds=1', *options]) for i in range(2)]
    return m, v


def again(old, m, wait=True):
    return VolumeServer(o.dfs, m.full, directory=old.directory, name=old.name, ports=old.ports, wait=wait, options=old.options)


def from_ip(ip, addr, path, method='GET', body=None, headers=None):
    """(status, body) of a request that comes from that address."""
    x = http.client.HTTPConnection(addr, timeout=30, source_address=(ip, 0))
    try:
        x.request(method, path, body, headers or {})
        r = x.getresponse()
        return r.status, r.read()
    finally:
        x.close()


def allowlist(c):
    """The application alone is on the list."""
    app, other = '127.0.0.2', '127.0.0.3'
    # Only without a cluster key do servers know each other by the key in the log.
    m, v = cluster([f'-whiteList={app}', '-generateKey=false'], [f'-whiteList={app}'], wait=False)
    body, head = form(b'hello')

    def new(query='replication=001'):
        wait_for('an id', lambda: b'fid' in from_ip(app, m.master, '/dir/assign?' + query)[1])
        a = json.loads(from_ip(app, m.master, '/dir/assign?' + query)[1])
        return '/' + a['fid'], a['url']

    def both_up():
        text = from_ip(app, m.master, '/dir/status')[1].decode()
        return all(x.volume in text for x in v)

    def replicas(path):
        return [ask(x.volume, path)[::2] for x in v]
    wait_for('both servers', both_up)
    path, at = new()
    c.equal('an allowed client writes replicated files', from_ip(app, at, path, 'POST', body, head)[0], 201)
    c.equal('they are on both', replicas(path), [(200, b'hello')] * 2)
    st, text = from_ip(app, m.master, '/submit', 'POST', body, head)
    c.equal('and uses /submit', st, 201)
    if st == 201:
        got = json.loads(from_ip(app, m.master, '/delete?fid=' + json.loads(text)['fid'])[1])
        c.equal('and the batch delete', got['Results'][0]['status'], 202)
    # A file in chunks is deleted by a server that asks others.
    chunk, at = new('replication=000')
    c.equal('a chunk', from_ip(app, at, chunk, 'PUT', b'abc', {'Content-Type': 'a/b'})[0], 201)
    doc = json.dumps({'name': 'x', 'size': 3, 'chunks': [{'fid': chunk[1:], 'offset': 0, 'size': 3}]}).encode()
    whole, _ = new()
    far = [x.volume for x in v if x.volume != at][0]
    c.equal('a file in chunks', from_ip(app, far, whole + '?cm=true', 'PUT', doc, {'Content-Type': 'a/b'})[0], 201)
    c.equal('it is deleted', from_ip(app, far, whole, 'DELETE')[0], 202)
    c.equal('with its chunk', ask(at, chunk)[0], 404)
    # Nobody else comes in, also not from the machine of a server, nor by calling itself a replica.
    key = {'X-Dfs-Cluster-Key': '0' * 32}
    for ip in (other, '127.0.0.1'):
        for query, more in (('', {}), ('?type=replicate', {}), ('?type=replicate', key), ('?type=replicate', {'X-Dfs-Cluster-Key': ''}),
                            ('?type=replicate', {'X-Dfs-Replica': 'bytes'})):
            got = [from_ip(ip, at, path + query, 'POST', body, {**head, **more})[0], from_ip(ip, at, path + query, 'DELETE', None, more)[0]]
            c.equal(f'{ip} may neither write nor delete {query} {list(more)}', got, [401, 401])
        c.equal(f'{ip} may not use /submit', from_ip(ip, m.master, '/submit', 'POST', body, {**head, **key})[0], 401)
        for where, page in ((at, path), (at, '/delete'), (m.master, '/submit')):
            c.ok(f'{where}{page[:7]} says who is rejected and by what', all(
                word in from_ip(ip, where, page, 'POST', body, head)[1] for word in (ip.encode(), b'-whiteList')))
    c.equal('the file is as it was', replicas(path), [(200, b'hello')] * 2)
    with open(os.path.join(m.directory, 'm', 'raft', 'log'), 'rb') as f:
        key = re.search(rb'[0-9a-zA-Z]{32}', f.read())[0].decode()
    c.equal('the key in the log opens', from_ip(other, at, chunk, 'DELETE', None, {'X-Dfs-Cluster-Key': key})[0], 404)
    seen = b''.join(get(f'http://{addr}{page}')[2] for addr in (m.master, v[0].volume)
                    for page in ('/dir/status', '/cluster/status', '/status', '/metrics', '/ui/index.html', '/'))
    c.ok('the key that they know each other by is on no page', len(key) == 32 and key.encode() not in seen)
    # It is the same after the master's return, and a server that came first knows it, too.
    m.end()
    m = Master(o.dfs, directory=m.directory, ports=m.ports, options=m.options)
    v[1].end()
    v[1] = again(v[1], m, wait=False)
    wait_for('both', both_up)
    c.ok('writes go on after returns',
         eventually(lambda: from_ip(app, v[0].volume, path, 'PUT', b'new', {'Content-Type': 'a/b'})[0] in (201, 204)))
    c.equal('all end with', {x.end() for x in (*v, m)}, {0})


def without_master(c):
    m, v = cluster()
    a, b = v
    files = ['/' + m.assign('replication=001')['fid'] for _ in range(6)]
    alone = '/' + m.assign('replication=000')['fid']
    for at in (a, b):
        c.equal('stored', {ask(at.volume, p, 'PUT', b'0')[0] for p in files} <= {201, 204}, True)
    home = get_json(f'http://{m.master}/dir/lookup?volumeId={split_fid(alone)[0]}')['locations'][0]['url']
    other = [x.volume for x in v if x.volume != home][0]
    c.equal('a file with one replica', (ask(home, alone, 'PUT', b'alone')[0], ask(other, alone)[2]), (201, b'alone'))
    m.kill()
    # What the servers have in their short memory is forgotten when one of them does not respond.
    b.kill()
    st = {ask(a.volume, p, 'PUT', b'1')[0] for p in files}
    c.ok('a replica is away: rejected', all(x >= 500 for x in st), st)
    b = again(b, m, wait=False)
    wait_for('it to be back', lambda: b.is_loaded() and ask(b.volume, files[0])[0] == 200)
    st = [ask(a.volume, p, 'PUT', b'2')[::2] for p in files]
    c.ok('without a master, overwrites go on', all(x[0] in (201, 204) for x in st), st)
    c.equal('on both', {ask(x.volume, p)[2] for x in (a, b) for p in files}, {b'2'})
    c.equal('deletes, too', ask(a.volume, files[-1], 'DELETE')[0], 202)
    if home == b.volume:
        c.equal('and reads of what is elsewhere', ask(a.volume, alone)[2], b'alone')
    st, head, _ = ask(a.volume, '/4000000,0112345678')
    c.ok('where an unknown volume is cannot be said: that is no 404', st == 503 and 'retry-after' in head, (st, head))
    m = Master(o.dfs, directory=m.directory, ports=m.ports, options=['-volumeSizeLimitMB=64', '-pulseSeconds=1'])
    rejected, n = [], 0
    while n < 20 or len(m.nodes()) < 2:
        n += 1
        for p in files[:-1]:
            st, _, text = ask(a.volume, p, 'PUT', b'%d' % n)
            rejected += [(n, st, text[:200])] if st not in (201, 204) else []
        time.sleep(0.05)
    c.equal('nor does a master that has just begun to hear of the servers stop them', rejected[:2], [])
    c.equal('all end with', {x.end() for x in (a, b, m)}, {0})


def after_a_return(c):
    m, v = cluster()
    a, b = v
    wait_for('volumes', lambda: get(f'http://{m.master}/vol/grow?count=4&replication=001')[0] == 200)
    files = {}
    for _ in range(300):
        p = '/' + m.assign('replication=001')['fid']
        files.setdefault(split_fid(p)[0], p)
    files = list(files.values())
    clients = [Client(a.volume) for _ in range(40)]  # enough for each loop of the server

    def all_write(data):
        return [x('PUT', p, data + b'%d' % i, {'Content-Type': 'a/b'})[::2] for i, x in enumerate(clients) for p in files]
    c.equal('stored', {st for st, _ in all_write(b'a')}, {201})
    b.kill()
    wait_for('the master to see it', lambda: len(m.nodes()) == 1)
    c.ok('rejected while it is away', all(st >= 500 for _ in range(2) for st, _ in all_write(b'b')))

    def batch(at):
        return [(x['status'], 'try again' in x.get('error', '')) for x in
                get_json(f'http://{at}/delete?fid=' + '&fid='.join(p[1:] for p in files))]
    c.ok('deletes in a batch go on', eventually(lambda: set(batch(a.volume)) == {(202, False)}))
    b = again(b, m)
    wait_for('its volumes', lambda: all(len(get_json(f'http://{m.master}/dir/lookup?volumeId={split_fid(p)[0]}')['locations']) == 2
                                        for p in files))
    c.equal('the files do not come back with it', {ask(b.volume, p)[0] for p in files}, {404})
    c.equal('every write is taken when it is back', [x for x in all_write(b'c') if x[0] != 201][:2], [])
    c.equal('and every batch, by each server for itself', [set(batch(x.volume)) for x in (a, b)], [{(202, False)}] * 2)
    c.equal('after which the files are gone', {ask(x.volume, p)[0] for x in (a, b) for p in files}, {404})
    c.equal('all end with', {x.end() for x in (a, b, m)}, {0})


def a_directory_of_yesterday(c):
    """It lacks files that the others have.  What is rejected because one of the servers takes no writes takes nothing away from them."""
    m, v = cluster()
    v.append(VolumeServer(o.dfs, m.full, directory=v[0].directory, name='v2', options=['-max=20', '-pulseSeconds=1']))
    first = m.assign('replication=002')
    c.equal('stored', ask(first['url'], '/' + first['fid'], 'PUT', b'first')[0], 201)
    vid = split_fid('/' + first['fid'])[0]
    v[0].end()
    shutil.copytree(v[0].data, v[0].data + '.saved')
    v[0] = again(v[0], m)
    wait_for('all', lambda: len(m.nodes()) == 3)
    files = [f'/{vid},{key:x}{0xabcdef01:x}' for key in range(5000, 5020)]
    c.equal('stored everywhere', {ask(v[0].volume, p, 'PUT', b'precious')[0] for p in files}, {201})
    v[0].end()
    shutil.rmtree(v[0].data)
    os.rename(v[0].data + '.saved', v[0].data)
    for sealed in (2, 0):  # another server takes no writes, and then this one
        v[sealed].end()
        os.chmod(os.path.join(v[sealed].data, f'{vid}.dat'), 0o444)
        for i in {0, sealed}:
            v[i] = again(v[i], m)
        wait_for('all again', lambda: len(m.nodes()) == 3)
        wait_for('their volumes', lambda: len(get_json(f'http://{m.master}/dir/lookup?volumeId={vid}').get('locations', [])) == 3)
        st = {ask(v[0].volume, p, 'PUT', b'changed')[0] for p in files}
        time.sleep(1)
        left = [ask(v[1].volume, p)[::2] for p in files]
        c.ok(f'v{sealed} is sealed: overwrites are rejected', min(st) >= 500, st)
        c.ok('and a version of each file stays', set(left) <= {(200, b'precious'), (200, b'changed')}, left[:3])
    c.equal('all end with', {x.end() for x in (*v, m)}, {0})


def rejected_in_the_second_round(c):
    """One replica knows a newer time, so all are asked again, and then it cannot store the file.  What the other replaced with the second
    round is the first one's: nothing stays of it."""
    m, v = cluster()
    b = HttpProxy(o.dfs, m.full, 'b', ['-max=20', '-pulseSeconds=1'], directory=v[0].directory)
    responses = []

    def at_b(method, path, headers, body):
        return ('GET', '/status?type=replicate', {}, b'') if 'type=replicate' in path and responses else (method, path, headers, body)

    def from_b(_, path, *what):
        return responses.pop(0) if 'type=replicate' in path and responses else what
    first = m.assign('replication=002')
    vid = split_fid('/' + first['fid'])[0]
    b.request, b.response = at_b, from_b
    for key in range(5000, 5005):
        path = f'/{vid},{key:x}{0xabcdef01:x}'
        responses[:] = [(409, {'x-dfs-reason': 'stale'}, b'{}'), (500, {'x-dfs-reason': 'io'}, b'{}')]
        st = ask(v[0].volume, path, 'PUT', b'new')[0]
        c.ok('a new file is rejected in the second round', st >= 500 and not responses, (st, responses))
        c.ok('and is nowhere', eventually(lambda p=path: {ask(x, p)[0] for x in (v[0].volume, v[1].volume, b.behind)} == {404}))
    c.equal('all end with', {x.end() for x in (*v, b, m)}, {0})


def copy_of_a_directory(c):
    """A server's directory was copied to another one some time ago, and both are up.  Neither a vacuum nor a restart makes the older replica
    the one that is used."""
    directory = temp_dir()
    m = Master(o.dfs, directory=directory, options=['-volumeSizeLimitMB=64', '-pulseSeconds=1'])
    a = VolumeServer(o.dfs, m.full, directory=directory, name='a', options=['-max=1', '-pulseSeconds=1'])
    vid = split_fid('/' + m.assign()['fid'])[0]
    files = {f'/{vid},{key:x}{0xabcdef01:x}': b'%d' % key * 20_000 for key in range(5000, 5030)}
    old, new = list(files)[:10], list(files)[10:]

    def used():
        return [x['url'] for x in get_json(f'http://{m.master}/dir/lookup?volumeId={vid}').get('locations', [])]
    c.equal('files', {ask(a.volume, p, 'PUT', files[p])[0] for p in old}, {201})
    c.equal('of which half is deleted', {ask(a.volume, p, 'DELETE')[0] for p in old[:5]}, {202})
    wait_for('the directory to know its cluster', lambda: os.path.exists(os.path.join(a.data, 'dfs.cluster')))
    a.end()
    shutil.copytree(a.data, os.path.join(directory, 'b'), ignore=shutil.ignore_patterns('vol_dir.uuid', 'dfs.lock'))
    a = again(a, m)
    c.equal('more files, so that little of this replica is garbage', {ask(a.volume, p, 'PUT', files[p])[0] for p in new}, {201})
    b = VolumeServer(o.dfs, m.full, directory=directory, name='b', options=['-max=1', '-pulseSeconds=1'])
    wait_for('both', lambda: len(m.nodes()) == 2)
    time.sleep(2)  # as long as a heartbeat
    c.equal('the one that has more is used', used(), [a.volume])
    c.equal('a vacuum', get(f'http://{m.master}/vol/vacuum?garbageThreshold=0.3')[0], 200)
    time.sleep(2)
    a.end()
    wait_for('the other one to stand in', lambda: used() == [b.volume])
    a = again(a, m)
    c.ok('it is used again after a restart', eventually(lambda: used() == [a.volume]), used())
    c.equal('all end with', {a.end(), b.end(), m.end()}, {0})


def too_busy_to_send(c):
    m, v = cluster(options=['-concurrentDownloadLimitMB=4'])
    big, small = rng.randbytes(30_000_000), rng.randbytes(3_000_000)
    paths = []
    for data in (big, small):
        a = m.assign('replication=001')
        paths.append('/' + a['fid'])
        c.equal('stored', ask(a['url'], paths[-1], 'PUT', data, {'Content-Type': 'a/b'})[0], 201)
    slow = http.client.HTTPConnection(v[0].volume, timeout=60)
    slow.request('GET', paths[0])
    slow.getresponse().read(1000)
    before = metric(v[1].volume, 'SeaweedFS_volumeServer_request_total', {'type': 'GET'}) or 0
    st, _, got = ask(v[0].volume, paths[1])
    c.ok('over its download limit, a server sends the replica of another', (st, got) == (200, small), (st, got[:100]))
    c.ok('which was asked', (metric(v[1].volume, 'SeaweedFS_volumeServer_request_total', {'type': 'GET'}) or 0) > before)
    slow.close()
    c.equal('all end with', {x.end() for x in (*v, m)}, {0})


def many_large_uploads(c):
    """Each is sent to the end, and then stored: none is rejected for the others' sake, and none costs memory of its size."""
    m, v = cluster(['-volumeSizeLimitMB=2000'])
    size, n = 75_000_000, 9
    content = random.Random(1).randbytes(size)
    out = []

    def one(i):
        a = m.assign(f'replication=001&dataSize={size}')
        st, _, text = ask(a['url'], '/' + a['fid'], 'PUT', b'%d' % i + content, {'Content-Type': 'a/b'}, timeout=300)
        out.append((st, text[:200], '/' + a['fid'], i))
    threads = [threading.Thread(target=one, args=(i,)) for i in range(n)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    c.equal(f'{n} uploads of {size} bytes at once', [x[:2] for x in out if x[0] != 201], [])
    wrong = []
    for _, _, path, i in out:
        for x in v:
            st, _, got = ask(x.volume, path)
            wrong += [(path, st, len(got))] if got != b'%d' % i + content else []
    c.equal('are the same on both', wrong, [])
    c.ok('and were never in memory', max(x.rss_mb() for x in v) < 400, [x.rss_mb() for x in v])
    c.equal('all end with', {x.end() for x in (*v, m)}, {0})


run_cases(c, [allowlist, without_master, after_a_return, a_directory_of_yesterday, rejected_in_the_second_round, copy_of_a_directory,
              too_busy_to_send, many_large_uploads])
c.done()

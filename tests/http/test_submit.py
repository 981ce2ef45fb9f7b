#!/usr/bin/env python3
"""A volume server accepts an upload without an id (/submit) from those who could get an id by an assign, and the tools use that.
scale: every
sim: yes
tier: quick"""
import collections
import contextlib
import http.client
import json
import os
import pathlib
import socket
import sys
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, ask, form, json_of, metric, split_fid, volumes_of
from kit.cluster import MASTER_OPTIONS, SERVER_OPTIONS, Cluster
from kit.grpc_client import VOLUME, Peer, message
from kit.node import Server
from kit.system import run, temp_dir
from kit.tls import TlsDirectory
from kit.tokens import KEYS, READ_KEY, STRANGE_KEY, WRITE_KEY, ask_signed, bearer, cluster_key, token, token_in, write_toml
from kit.wait import PATIENCE_S, eventually, wait_for

o = arguments(__doc__)
c = Checks()
SMALL_SERVER = ['-volume.zeroAheadMB=0', '-volume.minFreeSpace=0', '-volume.max=20', '-volume.loops=1']


def submit(address, query='', data=b'x', headers=BINARY):
    return ask(address, '/submit?' + query, 'PUT', data, headers)


def stored(address, query='', data=b'x', headers=BINARY):
    """The response of an upload that is repeated while the server says 503, as a client would."""
    return wait_for('a definite response', lambda: (r := submit(address, query, data, headers))[0] not in (0, 503) and r)


def create_volume(query):
    g.wait('a volume', lambda: 'fid' in g[0].assign(query))


def assigns():
    return metric(g[0].master, 'dfs_master_assigns_total')


def one_request(c):
    body, headers = form(b'hello', 'a.txt')  # the first upload to a new cluster needs no assign before it
    status, head, text = stored(a.volume, f'collection=one&ttl=3d&dataNode={a.volume}', body, {**headers, 'Seaweed-Color': 'red'})
    doc = json_of(text)
    fid = doc.get('fid')
    c.equal('a form', (status, head.get('x-dfs-fid'), doc.get('fileName'), doc.get('fileUrl'), doc.get('size')),
            (201, fid, 'a.txt', f'{a.volume}/{fid}', 5))
    _, head, data = ask(a.volume, '/' + fid)
    c.equal('is read back', (data, head.get('color')), (b'hello', 'red'))
    volume = volumes_of(a.volume)[int(split_fid(fid)[0])]
    c.equal('from a volume as requested', (volume['Collection'], volume['Ttl']['Count']), ('one', 3))
    for data in (b'', os.urandom(3 << 20)):
        c.equal(f'a raw body of {len(data)} bytes', a.read(json_of(stored(a.volume, 'collection=one&ttl=3d', data)[2])['fid']), data)
    create_volume('replication=001')
    fids = [json_of(stored(v.volume, 'replication=001', b'two')[2])['fid'] for v in (a, b)]
    c.equal('each replica takes uploads for both', {v.read(fid) for v in (a, b) for fid in fids}, {b'two'})


def rejections(c):
    for query, want in (('replication=x', 400), ('ttl=x', 400), ('collection=a/b', 400), ('collection=a%00', 400),
                        ('disk=tape', 400), ('rack=' + 'x' * 2000, 400), ('type=replicate', 400)):
        c.equal(query[:20], stored(a.volume, query)[0], want)
    c.equal('other methods are as for any path that is no id', [ask(a.volume, '/submit', m)[0] for m in ('GET', 'DELETE')],
            [ask(a.volume, '/other', m)[0] for m in ('GET', 'DELETE')])


def creates_nothing(c):
    """A firewall may keep a client from the masters, so an upload without a token must not do what only they would let it do."""
    create_volume(f'collection=closed&dataNode={a.volume}')
    volume_id, = (i for i, x in volumes_of(a.volume).items() if x['Collection'] == 'closed')
    for query in ('collection=new', 'collection=closed&ttl=7d', 'collection=closed&replication=001', 'collection=closed&rack=none',
                  'collection=closed&dataNode=none', f'collection=closed&dataNode={b.volume}'):
        status, head, text = stored(a.volume, query)
        c.equal(query[:36], (status, head.get('x-dfs-reason'), b'/dir/assign' in text, b.volume.encode() in text), (406, 'slots', True, False))
    with Peer(f'{a.host}:{a.grpc}') as peer:
        peer.begin(VOLUME + 'VolumeMarkReadonly', message({1: volume_id})).result()
    c.ok('a read-only collection stays so', eventually(lambda: submit(a.volume, 'collection=closed')[0] == 406))
    c.equal('no volume was created', [i for v in (a, b) for i, x in volumes_of(v.volume).items() if x['Collection'] in ('new', 'closed')],
            [volume_id])
    c.equal('an excessive length is rejected before the master is asked',
            submit(a.volume, 'collection=new', b'', {**BINARY, 'Content-Length': str(1 << 50)})[0], 413)


def no_suitable_volume(c):
    create_volume(f'collection=there&dataNode={a.volume}')
    status, head, _ = stored(b.volume, 'collection=there&fsync=true')
    to = urllib.parse.urlsplit(head.get('location', ''))
    c.equal('a server without one redirects', (status, to.netloc, to.path, to.query),
            (307, a.volume, '/submit', f'dataNode={a.volume}&collection=there&fsync=true'))
    c.equal('the other one stores the file', stored(to.netloc, to.query)[0], 201)
    c.equal('and no volume was created for it', [v for v in volumes_of(b.volume).values() if v['Collection'] == 'there'], [])


def blocks(c):
    query, fids = f'collection=many&dataNode={a.volume}', []
    create_volume(query)
    with contextlib.closing(Client(a.volume)) as client:
        def saves_calls():
            before = assigns()
            fids.extend(client('PUT', '/submit?' + query, b'x', BINARY)[1].get('x-dfs-fid') for _ in range(100))
            return assigns() - before < 50
        c.ok('steady uploads need few calls to the master', eventually(saves_calls))
    fids = [split_fid(fid) for fid in fids if fid]
    c.equal('no key comes twice', len({key for _, key, _ in fids}), len(fids))
    c.ok('each file has a cookie of its own', len({cookie for _, _, cookie in fids}) >= len(fids) - 2)
    g.wait('the deletion', lambda: ask(g[0].master, '/col/delete?collection=many')[0] in (204, 400))
    create_volume(query)
    status, head, _ = stored(a.volume, query)
    c.ok('a dropped volume is not used', status == 201 and split_fid(head['x-dfs-fid'])[0] not in {x[0] for x in fids}, status)


def upload_directory(master, count, *options):
    """The results of `dfs upload` for that many files, each of which contains its own name."""
    directory = temp_dir()
    for i in range(count):
        pathlib.Path(directory, str(i)).write_text(str(i))
    _, text = run([o.dfs, 'upload', '-master=' + master, '-dir=' + directory, *options], cwd=temp_dir())
    return [json.loads(line)[0] for line in text.splitlines() if line.startswith('[')]


def tools(c):
    for v in (a, b):
        create_volume(f'collection=tools&ttl=1d&dataNode={v.volume}')
    results = []

    def saves_assigns():
        before = g[0].get('/stats/counter')['Counters']['Requests']
        results[:] = upload_directory(g[0].master, 60, '-collection=tools', '-ttl=1d')
        return g[0].get('/stats/counter')['Counters']['Requests'] - before < 40
    c.ok('dfs upload makes few assigns', eventually(saves_assigns))
    c.equal('stores every file', sum(ask(x['url'].split('/')[0], '/' + x['fid'])[2].decode() == x['fileName'] for x in results), 60)
    shares = collections.Counter(x['url'].split('/')[0] for x in results)
    c.ok('and uses both servers', min(shares[v.volume] for v in (a, b)) >= 10, shares)
    lists = temp_dir()
    command = [o.dfs, 'benchmark', '-master=' + g[0].master, '-n=300', '-c=4', '-collection=tools', f'-list={lists}/benchmark_list.txt']
    report = pathlib.Path(temp_dir(), 'report.json')
    for option in ('-submit', '-write=false'):
        status, text = run([*command, option, f'-json={report}'])
        c.equal(f'dfs benchmark {option}', (status, text[-1000:] if status else ''), (0, ''))
        c.equal('its report has the option', json.loads(report.read_text())['options']['submit'], option == '-submit')
    status, text = run([o.dfs, 'benchmark', 'cleanup', '-all', '-master=' + g[0].master],
                       env={'TMPDIR': lists, 'HOME': lists})
    c.ok('a cleanup deletes its files', status == 0 and 'Removed 300 objects' in text, text)


def master_is_away(c):
    g[0].freeze()
    with socket.create_connection((a.host, a.port), PATIENCE_S) as s:
        s.sendall(b'PUT /submit?collection=gone HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nxx')
    with socket.create_connection((b.host, b.port), PATIENCE_S) as s:
        s.sendall(b'PUT /submit?collection=late HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx')
        c.equal('a server stops while an upload waits for its id', (b.end(), 'not released' in b.log_text()), (0, False))
    g[0].kill()
    status, head, text = submit(a.volume, 'collection=away')
    c.equal('without a master the client is told to retry', (status, head.get('x-dfs-reason'), b'try again' in text), (503, 'master', True))
    g.start()


def status_from(source, address, headers=None):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE_S, source_address=(source, 0))) as conn:
        conn.request('PUT', '/submit', b'x', {**BINARY, **(headers or {})})
        return conn.getresponse().status


def allowlists(c):
    for name, sections in (('without keys', {}), ('with a cluster key', cluster_key(temp_dir()))):
        security = '-security=' + write_toml(temp_dir(), sections)
        with Cluster(o.dfs, 1, options=[*MASTER_OPTIONS, security, '-whiteList=127.0.0.1,127.0.0.2,127.0.0.3'],
                     server_options=[*SERVER_OPTIONS, security, '-whiteList=127.0.0.1,127.0.0.2,127.0.0.4']) as one:
            v = one.add_server()
            one.start().settled()
            one.wait('blocks of ids', lambda: all(status_from('127.0.0.2', v.volume) == 201 for _ in range(20)))
            c.equal(f'{name}: a client must be on the lists of master and server',
                    [wait_for('a definite response', lambda: (x := status_from(f'127.0.0.{i}', v.volume)) != 503 and x) for i in (2, 3, 4)],
                    [201, 401, 401])
            c.equal('both end', one.end(), {})


def tokens(c):
    directory = temp_dir()
    security = '-security=' + write_toml(directory, {**KEYS, **cluster_key(directory)})
    s = Server(o.dfs, options=[security, *SMALL_SERVER])
    assigned = wait_for('an id', lambda: (x := s.assign()).get('fid') and x)
    looked_up = token_in(ask(s.master, f"/dir/lookup?volumeId={assigned['fid']}&fileId=submit")[1])
    for name, text in (('no token', ''), ('the token of an assign', assigned['auth']), ('a token from a lookup', looked_up),
                       ('another key', token(STRANGE_KEY, 'submit')), ('the key for reads', token(READ_KEY, 'submit')),
                       ('an expired token', token(WRITE_KEY, 'submit', -600))):
        status, head, _ = submit(s.volume, headers={**BINARY, **bearer(text)})
        c.equal(name, (status, head.get('x-dfs-reason')), (401, 'token'))
    signed = {**BINARY, **bearer(token(WRITE_KEY, 'submit', cm=False))}
    fid = json_of(stored(s.volume, 'collection=new', b'signed', signed)[2])['fid']
    c.equal('a token for /submit stores a file, even in a new collection', ask_signed(s.volume, fid)[2], b'signed')
    c.equal('but changes none', [ask(s.volume, '/' + fid, m, b'y', signed)[0] for m in ('PUT', 'DELETE')], [401, 401])
    c.equal('and with "cm":false stores no manifest', submit(s.volume, 'cm=true', b'{}', signed)[0], 401)
    before = metric(s.volume, 'dfs_volume_gate_refused_total')
    results = upload_directory(s.master, 30, security)
    c.equal('dfs upload signs such tokens', (sum('fid' in x for x in results), metric(s.volume, 'dfs_volume_gate_refused_total')),
            (30, before))
    c.equal('the server ends', s.end(), 0)


def master_without_http(c):
    s = Server(o.dfs, options=['-disableHttp', *SMALL_SERVER], wait=False)
    c.equal('-disableHttp closes this way to an id, too', stored(s.volume)[0], 401)
    s.end()


def client_certificates(c):
    site = TlsDirectory(o.dfs)
    settings = pathlib.Path(site.path('security.toml'))
    settings.write_text(settings.read_text().replace('[https.master]', '[https.master]\nca = "tls/ca.crt"'))
    s = site.server(*SMALL_SERVER)
    for shows in (None, 'tls'):
        status, text = wait_for('a definite response', lambda shows=shows: (
            r := site.ask(s.volume, '/submit', 'PUT', b'x', BINARY, site.context(shows)))[0] not in (0, 503) and r)
        c.equal(f'masters that require a certificate close the route; the client has {shows}', (status, b'certificate' in text), (401, True))
    status, text = run([o.dfs, 'upload', '-master=' + s.master, *['certs/ca.crt'] * 20], cwd=site.directory)
    c.equal('dfs upload falls back on assigns', (status, text.count('"fid"')), (0, 20))
    c.equal('the server ends', s.end(), 0)


with Cluster(o.dfs, 1, options=MASTER_OPTIONS, server_options=SERVER_OPTIONS) as g:
    a, b = g.add_server(), g.add_server()
    g.up()
    run_cases(c, [one_request, rejections, creates_nothing, no_suitable_volume, blocks, tools, master_is_away])
    g.settled()
    c.equal('all end', g.end(), {})
run_cases(c, [allowlists, tokens, master_without_http, client_certificates])
c.done()

#!/usr/bin/env python3
"""Which tokens reach other files through a chunk manifest or an _N, at every node of a replicated cluster.
scale: every
sim: yes
tier: quick"""
import gzip
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster
from kit.dat import key_of, volume_of
from kit.grpc_client import MASTER, Peer, message
from kit.system import temp_dir
from kit.tokens import WRITE_KEY, bearer, cluster_key, token, token_in, write_toml

o = arguments(__doc__)
c = Checks()
SECRET = b'not yours'


def issued(n, target):
    return g.wait('a token', lambda: token_in(ask(n.master, target)[1]))


def assign(n, query=''):
    """(file id, its token)"""
    body = json.loads(g.wait('an id', lambda: (a := ask(n.master, '/dir/assign?replication=001' + query))[0] == 200 and a[2]))
    return body['fid'], body['auth']


def assign_by_grpc(n):
    with Peer(f'127.0.0.1:{n.grpc}') as peer:
        fields = peer.unary(MASTER + 'Assign', message({1: 1, 2: '001'}))
    return fields[1][0].decode(), fields[6][0].decode()


def holders(fid):
    found = g.wait('its servers', lambda: json.loads(ask(g[0].master, '/dir/lookup?volumeId=' + fid)[2]).get('locations'))
    return [x['url'] for x in found]


def put(fid, text, data, query=''):
    return ask(holders(fid)[0], f'/{fid}{query}', 'PUT', data, bearer(text))[0]


def exists(fid):
    return {ask(url, f'/{fid}?cm=false', headers=bearer(token(WRITE_KEY, fid)))[0] for url in holders(fid)} == {200}


def stored(data, query='', assigned=None):
    fid, text = assigned or assign(g[0])
    assert put(fid, text, data, query) == 201
    return fid, text


def listing(*fids):
    return json.dumps({'chunks': [{'fid': x, 'offset': i * len(SECRET), 'size': len(SECRET)} for i, x in enumerate(fids)]}).encode()


def manifest_of(fid, assigned=None):
    """(its id, the token of its assign).  The token of a lookup stores it."""
    own, text = assigned or assign(g[0])
    stored(listing(fid), '?cm=true', (own, issued(g[0], '/dir/lookup?fileId=' + own)))
    return own, text


def older_blobs(c):
    for n, how in [*((n, assign) for n in g.nodes), (g.leader(), assign_by_grpc)]:
        older = stored(SECRET)[0]
        own, text = how(n)
        chunk = stored(SECRET)[0]
        unassigned = f'{volume_of(older)},{1 << 63:x}{older[-8:]}'
        c.equal(f'{n}, {how.__name__}: a manifest names no older blob',
                {put(own, text, listing(chunk, fid), query) for fid in (older, unassigned) for query in ('?cm=true', '?%63m=1')}, {401})
        status, _, body = ask(holders(own)[0], f'/{own}?cm=true', 'PUT', gzip.compress(listing(older)),
                              bearer(text) | {'Content-Encoding': 'gzip'})
        c.ok('nor a compressed one, and the error names the remedy', status == 401 and b'/dir/lookup' in body, body)
        c.equal('but a younger one', put(own, text, listing(chunk), '?cm=true'), 201)
    keys = [key_of(assign(g.nodes[i // 50 % 3])[0]) for i in range(300)]
    c.ok('keys rise, even at busy followers', keys == sorted(keys))


def tokens_of_assigns(c):
    other = stored(SECRET)[0]
    for n, how in [*((n, assign) for n in g.nodes), (g.leader(), assign_by_grpc)]:
        for replica, query in enumerate(('', '?cm=true&chunks=true')):
            own, text = manifest_of(other, how(n))
            reads = [ask(x.volume, '/' + own, method, headers=bearer(text))[0] for x in g.nodes for method in ('GET', 'HEAD')]
            c.equal(f'{n}, {how.__name__}: no node lets it read the chunks', set(reads), {401})
            status = ask(holders(own)[replica], f'/{own}{query}', 'DELETE', headers=bearer(text))[0]
            c.equal(f'and DELETE {query} takes the manifest alone', (status, exists(own), exists(other)), (202, False, True))
    own, text = manifest_of(other)
    relayed = ask(holders(own)[0], f'/{own}?type=replicate&relayed=true&chunks=true', 'DELETE', headers=bearer(text))[0]
    c.equal('nor as a relayed delete', (relayed, exists(other)), (401, True))
    c.equal('nor by an overwrite', (put(own, text, b'plain'), exists(other)), (201, True))


def other_tokens(c):
    for what, make, reaches in (('a lookup', lambda fid: issued(g[1], '/dir/lookup?fileId=' + fid), True),
                                ('self-signed', lambda fid: token(WRITE_KEY, fid), True),
                                ('self-signed with a count', lambda fid: token(WRITE_KEY, fid, count=1), True),
                                ('self-signed with chunks false', lambda fid: token(WRITE_KEY, fid, chunks=False), False),
                                ('a lookup with cm=false', lambda fid: issued(g[1], '/dir/lookup?cm=false&fileId=' + fid), False)):
        chunk = stored(SECRET)[0]
        fid = manifest_of(chunk)[0]
        status = ask(holders(fid)[0], '/' + fid, 'DELETE', headers=bearer(make(fid)))[0]
        c.equal(f'{what}: the chunks go: {reaches}', (status, exists(fid), exists(chunk)), (202, False, not reaches))
    fid = manifest_of(stored(SECRET)[0])[0]
    for query in ('', '&cm=false'):
        text = issued(g[2], f'/dir/lookup?read=yes&fileId={fid}{query}')
        c.equal(f'read=yes{query} reads a chunked file', {ask(n.volume, '/' + fid, headers=bearer(text))[2] for n in g.nodes}, {SECRET})


def one_id(c):
    first = assign(g[0], '&count=3')[0]
    ids = [first, first + '_1', first + '_2']
    for n, fid in zip(g.nodes, ids):
        text = issued(n, '/dir/lookup?cm=false&fileId=' + fid)
        c.equal(f'{n}: cm=false covers {fid} alone', [x for x in ids if put(x, text, os.urandom(8)) == 201], [fid])
    for fid in ids:
        text = issued(g[0], '/dir/lookup?read=yes&cm=false&fileId=' + fid)
        c.equal('for reads too', [x for x in ids if ask(holders(x)[0], '/' + x, headers=bearer(text))[0] == 200], [fid])
    text = issued(g[0], '/dir/lookup?fileId=' + first)
    c.equal('a plain lookup covers them all', [put(x, text, os.urandom(8)) for x in ids], 3 * [201])


directory = temp_dir()
same_key = {'key': WRITE_KEY, 'expires_after_seconds': 600}
write_toml(directory, {'jwt.signing': same_key, 'jwt.signing.read': same_key} | cluster_key(directory))
with Cluster(o.dfs, 3, 'server', [f'-security={directory}/security.toml', '-volume.readMode=proxy', '-volume.max=40', '-master.growth=1']) as g:
    g.start().settled()
    run_cases(c, [older_blobs, tokens_of_assigns, other_tokens, one_id])
    c.equal('all end', g.end(), {})
c.done()

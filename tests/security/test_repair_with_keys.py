#!/usr/bin/env python3
"""With the cluster's key, tokens and client certificates on every port, a lost replica is rebuilt and a damaged file is repaired.
sim: yes
tier: quick"""
import contextlib
import json
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments
from kit.node import Master, VolumeServer
from kit.system import run
from kit.tls import BYTES, TlsDirectory
from kit.wait import eventually, wait_for

o = arguments(__doc__)
c = Checks()
site, data = TlsDirectory(o.dfs), random.Random(66).randbytes(700_000)
site.trust = site.context('tls')
c.equal('dfs key new', run([o.dfs, 'key', 'new'], cwd=site.directory)[0], 0)
env = {f'WEED_HTTPS_{role}_CA': site.path('tls/ca.crt') for role in ('MASTER', 'VOLUME')}
env |= {'WEED_CLUSTER_KEY_FILE': site.path('cluster.key'), 'WEED_JWT_SIGNING_KEY': 'a5' * 32, 'WEED_JWT_SIGNING_READ_KEY': '5a' * 32}
m = Master(o.dfs, site.directory, ['-repairDelay=1s', '-growth=1'], env=env, wait=False)
m.wait('its ports', lambda: m.listens(m.port) and m.listens(m.grpc))
servers = [VolumeServer(o.dfs, f'{m.master}.{m.grpc}', site.directory, env=env, name=f'v{i}', wait=False) for i in range(3)]
fid = site.assign(m.master, 'replication=001')['fid']


def token(query=''):
    with contextlib.closing(site.client(m.master)) as client:
        client.request('GET', f'/dir/lookup?fileId={fid}&volumeId={fid}{query}')
        return {'Authorization': client.getresponse().getheader('Authorization', '')}


def members():
    sets = json.loads(site.ask(m.master, '/vol/sets')[1] or '{}').get('Sets', [])
    return [v for v in servers for x in sets if x['Id'] == dat.volume_of(fid) and not x['Loose'] and v.volume in x['Full']]


def file_of(server):
    return os.path.join(server.data, f'{dat.volume_of(fid)}.dat')


def record_at(server):
    return dat.last_records(file_of(server))[dat.key_of(fid)]


wait_for('a set of two', lambda: len(members()) == 2)
wait_for('the write', lambda: site.ask(members()[0].volume, '/' + fid, 'PUT', data, BYTES | token())[0] in (201, 204))
lost, kept = members()
lost.kill()
servers.remove(lost)
wait_for('the new replica', lambda: len(members()) == 2)
new, = set(servers) - {kept}
c.ok('it has the file', record_at(new).data == data)
c.equal('not for a client without a certificate, or without a token',
        [site.ask(new.volume, '/' + fid, context=x)[0] for x in (site.context(), site.trust)], [0, 401])
c.ok('but with both', eventually(lambda: site.ask(new.volume, '/' + fid, headers=token('&read=yes')) == (200, data)))

dat.flip_bit(file_of(kept), record_at(kept))
c.ok('a certificate may ask for a scrub', site.ask(kept.volume, '/scrub', 'POST', b'')[0] in (200, 202))
c.ok('which fetches the damaged file from the peer', eventually(lambda: record_at(kept).data == data), kept.log_text())
c.equal('dfs balance finds its keys', run([o.dfs, 'balance', f'-master={m.master}'], cwd=site.directory, env=env)[0], 0)
pages = [site.ask(m.master, '/cluster/status'), *(site.ask(v.volume, '/status') for v in servers)]
gates = [json.loads(page)['Security'] for _, page in pages]
c.equal('all have keys, and none rejected another', {(x['ClusterKeys'], x['WriteTokens'], x['Refused']['key']) for x in gates}, {(1, True, 0)})
c.equal('all end in good order', [x.end() for x in (*servers, m)], [0, 0, 0])
c.done()

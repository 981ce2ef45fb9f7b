#!/usr/bin/env python3
"""SeaweedFS's filer and S3 gateway, 4.48, on dfs: volumes are sealed under them while they write, and their users see no error.
scale: full
tier: slow"""
import hashlib
import itertools
import os
import random
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.client import get, metric, volumes_of
from kit.cluster import ReplicaCluster
from kit.grpc_client import VOLUME, Peer, message
from kit.node import Server
from kit.process import Process
from kit.system import free_port, temp_dir, weed_binary
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
c = Checks()
rng = random.Random(seed_of('seaweedfs/test_filer_and_s3'))
directory = temp_dir()
s = Server(o.dfs, options=['-volume.max=60', '-master.volumeSizeLimitMB=64'])


def weed(kind, *words):
    """One of SeaweedFS's daemons; its HTTP address and the form of it that names the gRPC port too."""
    p, g = free_port(), free_port()
    w = Process([weed_binary(), '-logtostderr', kind, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', f'-port={p}', f'-port.grpc={g}',
                 f'-localSocket={directory}/{kind}.sock', *words], directory, kind)
    w.addr, w.full = f'127.0.0.1:{p}', f'127.0.0.1:{p}.{g}'
    wait_for(f'weed {kind}', lambda: get(f'http://{w.addr}/', 2)[0] != 0)
    return w


filer = weed('filer', f'-master={s.full}', f'-defaultStoreDir={directory}')
s3 = weed('s3', f'-filer={filer.full}', '-port.iceberg=0', '-port.lance=0')
c.equal('a bucket', get(f'http://{s3.addr}/bucket', PATIENCE_S, 'PUT')[0], 200)

volume = Peer(f'127.0.0.1:{s.vgrpc}')
stored, wrong, stop = {}, [], threading.Event()
sealed, sealed_before = [], {}  # for each writer, how many were when its request began
WRITERS, FILES, SEALED, REJECTED, LONGEST_S = 4, 80, 40, 5, 60


def rejected():
    return metric(s.volume, 'SeaweedFS_volumeServer_handler_total', {'type': 'writeRefused'}) or 0


def write(number, where):
    """As a user does: a response that is no success is an error."""
    r = random.Random(number)
    for i in itertools.count():
        if stop.is_set():
            return
        data, url = r.randbytes(r.choice([100, 20000, 5 << 20])), f'http://{where}/{number}-{i}'
        sealed_before[number] = len(sealed)
        status, _, text = get(url, 120, 'PUT', data, {'Content-Type': 'application/octet-stream'})
        if status not in (200, 201):
            wrong.append((url, status, text[:300]))
        stored[url] = hashlib.sha256(data).digest()


threads = [threading.Thread(target=write, args=(i, f'{filer.addr}/dir' if i % 2 else f'{s3.addr}/bucket')) for i in range(WRITERS)]
for t in threads:
    t.start()
end = time.monotonic() + LONGEST_S
while time.monotonic() < end and (rejected() < REJECTED or len(stored) < FILES):
    mine = [i for i, v in volumes_of(s.volume).items() if not v['ReadOnly'] and v['FileCount'] > 0]
    if mine and len(sealed) < min(SEALED, min(sealed_before.values(), default=0) + 2):  # SeaweedFS tries three volumes
        sealed.append(rng.choice(mine))
        volume.unary(VOLUME + 'VolumeMarkReadonly', message({1: sealed[-1]}))
    time.sleep(0.2)
stop.set()
for t in threads:
    t.join()
c.ok(f'{len(sealed)} volumes were sealed, {rejected():.0f} writes rejected', rejected() > 0, filer.log_text()[-500:])
c.equal(f'{len(stored)} files stored without an error to a user', wrong[:3], [])
c.equal('all read back', [u for u, d in stored.items() if hashlib.sha256(get(u)[2]).digest() != d][:3], [])
url = next(iter(stored))
c.equal('a delete', get(url, PATIENCE_S, 'DELETE')[0], 204)
c.equal('is one', get(url)[0], 404)
volume.close()
s3.end()
filer.end()
c.equal('dfs ends with', s.end(), 0)

# The gateway writes to every replica by itself if it is told of them.
with ReplicaCluster(o.dfs, master_options=['-defaultReplication=001']).up() as store:
    filer = weed('filer', f'-master={store.nodes[0].full}', f'-defaultStoreDir={temp_dir()}')
    s3 = weed('s3', f'-filer={filer.full}', '-port.iceberg=0', '-port.lance=0')
    url, data = f'http://{s3.addr}/two/a', rng.randbytes(9 << 20)
    get(f'http://{s3.addr}/two', PATIENCE_S, 'PUT')
    wait_for('an object in a replica set', lambda: get(url, PATIENCE_S, 'PUT', data, {'Content-Type': 'image/png'})[0] == 200)
    c.ok('it is read back', get(url)[2] == data)
    s3.kill()
    filer.kill()
    c.equal('its replicas are equal', {(x['Loose'], len(store.differences(i))) for i, x in store.converge().sets().items()}, {(False, 0)})
    c.equal('and were written once', {x['DeleteCount'] for v in store.servers() for x in volumes_of(v.volume).values()}, {0})
c.done()

#!/usr/bin/env python3
"""Tests a disk that flips bits and one that cannot read.  Damaged files are served from a peer however often they are requested.  After five
consecutive read errors, from whichever calls, nothing more is written to the volume.
scale: full
tier: quick"""
import os
import random
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.client import ask, metric, split_fid, volumes_of
from kit.node import Master, VolumeServer
from kit.system import preload, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
IO_ERRORS = 'SeaweedFS_volumeServer_storage_io_error_total'
rng = random.Random(seed_of('repair/test_read_errors'))
directory = temp_dir()
failing = os.path.join(directory, 'failing')
m = Master(o.dfs, directory=directory, options=['-volumeSizeLimitMB=64', '-pulseSeconds=1'])
options = ['-max=20', '-pulseSeconds=1', '-loops=1']
env = {'LD_PRELOAD': preload('fail_reads'), 'FAIL_READS': failing}
a = VolumeServer(o.dfs, m.full, directory=directory, name='a', options=options, env=env)


def put(data, replication='000'):
    """The path of a new file, written through server a."""
    path = '/' + m.assign(f'replication={replication}')['fid']
    c.equal(f'{len(data)} bytes written', ask(a.volume, path, 'PUT', data)[0], 201)
    return path


def volume_of(server, path):
    return volumes_of(server.volume)[int(split_fid(path)[0])]


def damage(server, path, data):
    """Other bytes in the middle of the file, on the disk alone.  False where files live in memory."""
    at = len(data) // 2
    with open(os.path.join(server.data, split_fid(path)[0] + '.dat'), 'r+b') as f:
        place = f.read().index(data[at:at + 32])
        f.seek(place)
        f.write(bytes(x ^ 0x5a for x in data[at:at + 8]))
        f.flush()
        os.fsync(f.fileno())
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return subprocess.run(['stat', '-f', '-c', '%T', server.data], capture_output=True, text=True).stdout.strip() != 'tmpfs'


# ---- reads that fail ----
for call in ('preadv2', 'data', 'sendfile'):
    data = rng.randbytes(1_000_000)
    path = put(data)
    vid = int(split_fid(path)[0])

    def fail(times, call=call, path=path):
        with open(failing, 'w') as f:
            f.write(call)
        for i in range(times):
            ask(a.volume, path, headers={'Range': 'bytes=300000-900000'} if i % 2 else {})
        os.unlink(failing)

    errors = metric(a.volume, IO_ERRORS)
    for _ in range(3):
        fail(4)
        c.equal(f'{call}: four errors and a good read', ask(a.volume, path)[::2], (200, data))
    c.ok(f'{call}: do no harm', not volume_of(a, path)['ReadOnly'], volume_of(a, path))
    c.ok(f'{call}: but are counted', metric(a.volume, IO_ERRORS) >= errors + 12)
    fail(5)
    entry = volume_of(a, path)
    c.ok(f'{call}: five are too many', entry['ReadOnly'] and 'consecutive read errors' in entry['Reason'], entry)
    c.equal(f'{call}: what is there can be read', ask(a.volume, path)[::2], (200, data))
    st, h, text = ask(a.volume, path, 'PUT', b'new')
    c.ok(f'{call}: nothing is written', st >= 500 and h.get('x-dfs-reason') == 'readonly', (st, h, text))
    c.ok(f'{call}: the master gives out no more ids there', eventually(lambda: all(
        int(split_fid('/' + m.assign()['fid'])[0]) != vid for _ in range(30))))

marked = [v for v, x in volumes_of(a.volume).items() if 'consecutive read errors' in x.get('Reason', '')]
c.ok('it is written down', eventually(lambda: all(
    '"readOnly": true' in open(os.path.join(a.data, f'{v}.vif')).read() for v in marked)), marked)
c.equal('a ends', a.end(), 0)
a = VolumeServer(o.dfs, m.full, directory=directory, name='a', ports=a.ports, options=options)
c.ok('its volumes are opened', eventually(a.is_loaded))  # until then none takes writes
c.equal('and outlives a restart', [v for v, x in volumes_of(a.volume).items() if x['ReadOnly']], marked)

# ---- bits that turn ----
b = VolumeServer(o.dfs, m.full, directory=directory, name='b', options=options)
for n in (5000, 700_000, 5_000_000):
    data = rng.randbytes(n)
    path = put(data, '001')
    c.equal(f'{n} bytes: read before', ask(a.volume, path)[::2], (200, data))
    if not damage(a, path, data):
        continue
    got, want = [], []
    for i in range(6):
        part = n // 2 - 50
        headers = {'Range': f'bytes={part}-{part + 99}'} if i % 2 else {}
        got.append(ask(a.volume, path, headers=headers)[::2])
        want.append((206, data[part:part + 100]) if i % 2 else (200, data))
    c.ok(f'{n} bytes, damaged here: whole and in parts from the replica, each time', got == want, [(s, len(x)) for s, x in got])

# The record's head is damaged here, so that neither can it be read nor another version be stored.  Going back from that must not take
# away what the replica has.
for n in (5000, 700_000):
    data, new = rng.randbytes(n), rng.randbytes(n + 1)
    path = put(data, '001')
    with open(os.path.join(a.data, split_fid(path)[0] + '.dat'), 'r+b') as f:
        head = f.read().index(data[:32]) - 20
        f.seek(head + 4)
        f.write(b'\x7f' * 8)
    st = ask(a.volume, path, 'PUT', new)[0]
    time.sleep(1)  # gives a wrong rollback the time to do harm
    for x in (a, b):
        eventually(lambda x=x, path=path: ask(x.volume, path)[0] != 503)
        got = ask(x.volume, path)[::2]
        c.ok(f'{n} bytes, their head damaged, overwritten ({st}): one of the versions is there at {x.name}',
             got in [(200, new)] + [(200, data)] * (st >= 400), (got[0], len(got[1])))

c.equal('all end with', {a.end(), b.end(), m.end()}, {0})
c.done()

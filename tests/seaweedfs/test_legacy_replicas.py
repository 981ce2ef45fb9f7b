#!/usr/bin/env python3
"""dfs takes over two replicas that the real weed has written.  They agree without being rewritten, and can be repaired and backfilled.
timers: 5"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, seed_of
from kit.client import ask, metric
from kit.cluster import SERVER_OPTIONS
from kit.dat import key_of, volume_of
from kit.mixed import MixedCluster

o = arguments(__doc__)
c = Checks()
rng = random.Random(seed_of('heirs'))


def agreed(servers):
    newest_ns = max(r.time_ns for v in servers for r in dat.records(v.dats()[volume_id]))
    s.wait('an agreed cut', lambda: all(int(v.sets().get(volume_id, {}).get('AgreedNs', 0)) >= newest_ns for v in servers))
    s.converge()


with MixedCluster(o.dfs, 'dfs', ['weed', 'weed'], master_options=['-repairDelay=1h']).up() as s:
    a, b = both = s.volume_nodes
    volume_id = volume_of(s.assign()[0])
    files = {f'{volume_id},{0x1000 + i:x}0a0b0c0d': rng.randbytes(3000) if i % 20 else b'a text\n' * 400 for i in range(200)}
    for fid, data in files.items():
        headers = {'Content-Type': 'image/jpeg' if len(data) == 3000 else 'text/plain'}
        s.wait('a write', lambda f=fid, d=data, h=headers: ask(rng.choice(both).volume, '/' + f, 'PUT', d, h)[0] in (201, 204))
    for v in both:
        v.kill()
        v.dfs, v.options = o.dfs, SERVER_OPTIONS
    c.ok('no record is on both', not set(a.content(volume_id).values()) & set(b.content(volume_id).values()))
    before = sum(v.dats()[volume_id].stat().st_size for v in both)
    s.bring_up(a, b)
    agreed(both)
    after = sum(v.dats()[volume_id].stat().st_size for v in both)
    c.ok('at most the texts, which one has compressed, are written again', after < before * 1.05, (before, after))

    deleted, rewritten, corrupt = list(files)[1:4]
    want = b.content(volume_id)[key_of(corrupt)]
    dat.flip_bit(b.dats()[volume_id], dat.last_records(b.dats()[volume_id])[key_of(corrupt)])
    ask(b.volume, f'/scrub?volumeId={volume_id}', 'POST')
    s.wait('the record as it was', lambda: b.content(volume_id)[key_of(corrupt)] == want)
    b.restart()
    s.wait('a delete', lambda: a.delete(deleted) in (202, 404))
    s.wait('an overwrite', lambda: a.write(rewritten, b'new') in (201, 204))
    files |= {deleted: 404, rewritten: b'new'}
    agreed(both)
    a.wipe().start()
    s.wait('a new replica', lambda: metric(a.volume, 'dfs_volume_mend_fills_total'))
    c.ok('the log names its source', a.says('was backfilled from'))
    s.converge()
    c.equal('a new replica has the records of its source', s.differences(volume_id), {})
    c.equal('every file is right on both', [(v.name, fid) for v in both for fid, data in files.items() if v.read(fid) != data], [])
    c.ok('no digest was rechecked', 'scrubbing both replicas' not in a.log_text() + b.log_text())
c.done()

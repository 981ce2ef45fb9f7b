#!/usr/bin/env python3
"""S3 on a coded collection: objects of every kind, a lost node, the sweep, and the restore of a whole cluster.
tier: slow
sim: yes"""
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.cluster import CodedCluster
from kit.erasure.files import is_coded
from kit.s3.needles import SWEEP_S, check
from kit.s3.servers import S3Gateway
from kit.system import run, temp_dir
from kit.vdisk.history import wait_readable

o = arguments(__doc__)
checks = Checks()
MIB = 1 << 20


def new_cluster():
    return CodedCluster(o.dfs, master_options=['-defaultReplication=001'])


def new_gateway(s, env=None):
    return S3Gateway(o.dfs, s.masters, ['-partitions=1', '-undoDays=0'], env).up()


def volumes(s, prefix):
    return {i for v in s.servers() for i, path in v.dats().items() if path.name.startswith(prefix)}


def encode_volumes(s):
    """Skips empty volumes, which would be decoded again at once."""
    for volume_id in volumes(s.converge(), 's3_'):
        if any(map(dat.content, s.replicas(volume_id).values())):
            s.encode(volume_id)
            s.wait_coded(volume_id)


def encode_all(s):
    s.set_code('2+1', collection='s3')
    encode_volumes(s)


def answer(s, request):
    """The first response that is not a server's error."""
    return s.wait('a response', lambda: (r := request()).status < 500 and r).must()


def wrong_objects(s, s3, rng, objects):
    """`objects` is {(key, version or None): data}.  Each is read whole and in a range."""
    wrong = []
    for (key, version), data in objects.items():
        first, last = sorted(rng.choices(range(len(data)), k=2))
        for headers, want in ((None, data), ({'range': f'bytes={first}-{last}'}, data[first:last + 1])):
            if answer(s, lambda k=key, h=headers, v=version: s3.get('photos', k, h, versionId=v)).body != want:
                wrong.append((key, version, headers))
    return wrong


def objects_survive_a_server_and_a_restore(c):
    rng, backup = random.Random(seed_of('coded s3')), temp_dir()
    with new_cluster().up() as s, new_gateway(s) as gateway, gateway.client() as s3:
        s3.set_versioning(s3.create_bucket('photos'))
        objects = {}
        for size in (1, 5000, 300_000, 2 * MIB):
            data = rng.randbytes(size)
            objects['versions', answer(s, lambda d=data: s3.put('photos', 'versions', d)).version] = data
        parts, upload = [rng.randbytes(5 * MIB), rng.randbytes(70_000)], s3.create_upload('photos', 'parts')
        etags = [answer(s, lambda: s3.put_part('photos', 'parts', upload, 1, parts[0])).headers['etag']]
        encode_all(s)
        for collection in ('dfs-log', 'dfs-data'):
            status, said = s.tool('ec', 'policy', f'-collection={collection}', '-code=2+1', '-apply')
            c.ok(f'{collection} cannot have a code', status == 1 and 'stay replicated' in said, said)
        c.equal('nor can its volumes be encoded', {s.tool('ec', 'encode', i)[0] for i in volumes(s, 'dfs-')}, {1})

        etags.append(answer(s, lambda: s3.put_part('photos', 'parts', upload, 2, parts[1])).headers['etag'])
        answer(s, lambda: s3.complete('photos', 'parts', upload, etags))
        answer(s, lambda: s3.copy('photos', 'copy', 'photos', 'versions'))
        objects |= {('parts', None): b''.join(parts), ('copy', None): data}
        c.equal('wrong objects', wrong_objects(s, s3, rng, objects), [])
        c.ok('the check', (report := check(gateway))['Clean'], report)
        c.ok('only the objects are coded', all(p.name.startswith('s3_') for v in s.servers() for p in v.dats().values() if is_coded(p)))
        s.must('backup', backup)
        s.converge().shards()[0].server.kill()
        c.equal('wrong objects without a data shard', wrong_objects(s, s3, rng, objects), [])

    with new_cluster() as s:
        status, said = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', backup])
        c.ok('the restore', status == 0, said)
        s.up().must('cluster', 'repair', '-now')
        wait_readable(s.converge())
        s.must('journal', 'rebuild', '-now')
        encode_volumes(s)
        with new_gateway(s) as gateway, gateway.client() as s3:
            c.equal('wrong objects after the restore, coded by the restored policy', wrong_objects(s, s3, rng, objects), [])


def the_sweep_frees_the_shards(c):
    rng = random.Random(seed_of('coded sweep'))
    with new_cluster().up() as s, new_gateway(s, {'DFS_TEST_S3_DAY_S': '2'}) as gateway, gateway.client() as s3:
        s3.create_bucket('photos')
        objects = {(f'k{i}', None): rng.randbytes(200_000) for i in range(20)}
        for (key, _), data in objects.items():
            answer(s, lambda k=key, d=data: s3.put('photos', k, d))
        encode_all(s)

        def delete(count):
            for key in list(objects)[:count]:
                answer(s, lambda k=key[0]: s3.delete('photos', k))
                del objects[key]
        former = s.shard_sets()
        delete(10)
        s.wait('new shards', lambda: set(former) - set(s.shard_sets()), SWEEP_S, explain=s.describe_coding)
        c.equal('wrong objects', wrong_objects(s, s3, rng, objects), [])
        delete(10)
        s.wait_no_shards()


run_cases(checks, [objects_survive_a_server_and_a_restore, the_sweep_frees_the_shards])
checks.done()

#!/usr/bin/env python3
"""Bytes of a large record change in the page cache after it has been written and read.  No complete response has them, on any read
path, and a client gets the right bytes if another replica has them.  Nothing starts a scrub before the read.
sim: yes"""
import gzip
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import NoResponse, ask
from kit.cluster import ReplicaCluster
from kit.s3.client import MIB
from kit.s3.servers import S3Cluster, S3Gateway, S3Server

o = arguments(__doc__)
rng = random.Random(seed_of('repair/test_damaged_pages'))
BUCKET, SIZE = 'pages', MIB + 77
MIDDLE = SIZE // 2  # which flip_bit() changes
RANGES = {'a byte': (MIDDLE, MIDDLE), 'a short range': (MIDDLE - 1000, MIDDLE + 999), 'a long range': (3, SIZE - 3),
          'a range that ends there': (1, MIDDLE), 'all': None}
# Hot pages are verified in four runs of blocks and a rest.  These ranges have the damage in each of the five.  A short range is copied.
HOT_RANGES = [*((MIDDLE - x * 65536, SIZE - 1) for x in range(4)), (MIDDLE - 65536, MIDDLE), RANGES['a short range']]
WINDOW_MAPPING_BYTES = 4 * MIB + MIB // 4


def find_record(server, stored):
    found, = [(path, x) for path in server.dats().values() for x in dat.records(path) if x.data == stored]
    return found


def damage(server, stored):
    dat.flip_bit(*find_record(server, stored))


def headers_for(span):
    return {'Range': f'bytes={span[0]}-{span[1]}'} if span else {}


def outcome(request, data, span=None):
    """request() returns the status and the body."""
    try:
        status, body = request()
    except NoResponse:
        return 'failed'
    if status not in (200, 206):
        return 'failed'
    return 'right' if body == (data[span[0]:span[1] + 1] if span else data) else 'WRONG'


def blob_reads(c, replication, expected):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        def damaged(stored, headers=None):
            fid, server = s.assign(replication)
            s.wait('the write', lambda: ask(server.volume, '/' + fid, 'PUT', stored, headers)[0] in (201, 204))
            s.converge()
            c.equal('it is read before', ask(server.volume, '/' + fid)[0], 200)
            damage(server, stored)
            return lambda headers: ask(server.volume, '/' + fid, headers=headers)[::2]

        for name, span in RANGES.items():
            get = damaged(data := rng.randbytes(SIZE))
            c.equal(f'{name}, twice', [outcome(lambda: get(headers_for(span)), data, span) for _ in range(2)], [expected] * 2)
        get = damaged(data := rng.randbytes(SIZE))
        c.equal('a range beside the damage', outcome(lambda: get(headers_for((0, 99))), data, (0, 99)), 'right')
        if expected == 'right':
            body = get({'Range': f'bytes=5-9,{MIDDLE - 50}-{MIDDLE + 49},{SIZE - 100}-'})[1]
            c.ok('several ranges', data[MIDDLE - 50:MIDDLE + 50] in body and data[-100:] in body)
        for name, accepted in ('as gzip', 'gzip'), ('decompressed', 'identity'):
            get = damaged(stored := gzip.compress(data := rng.randbytes(SIZE), 1, mtime=0), {'Content-Encoding': 'gzip'})
            c.equal(name, outcome(lambda: get({'Accept-Encoding': accepted}), stored if accepted == 'gzip' else data), expected)


def a_repaired_gzip_file_is_decompressed_again(c):
    with ReplicaCluster(o.dfs, servers=1, server_options=['-scrubDays=0']).up() as s:
        fid, server = s.assign('000')
        stored = gzip.compress(data := rng.randbytes(SIZE), 1, mtime=0)
        s.wait('the write', lambda: ask(server.volume, '/' + fid, 'PUT', stored, {'Content-Encoding': 'gzip'})[0] in (201, 204))
        path, record = find_record(server, stored)
        for when, expected in ('damaged', 'failed'), ('intact again', 'right'):
            dat.flip_bit(path, next(x for x in dat.records(path) if x.offset == record.offset))
            c.equal(when, outcome(lambda: ask(server.volume, '/' + fid, headers={'Accept-Encoding': 'identity'})[::2], data), expected)


def s3_reads(c, server, s3, expected):
    def damaged():
        s3.put(BUCKET, 'key', data := rng.randbytes(SIZE)).must()
        s3.get(BUCKET, 'key').must()
        damage(server, data)
        return data

    def get(key, span=None):
        response = s3.get(BUCKET, key, headers_for(span))
        return response.status, response.body

    def copy():
        s3.copy(BUCKET, 'copy', BUCKET, 'key')
        return get('copy')

    def copy_part(span):
        upload = s3.create_upload(BUCKET, 'part')
        source_range = {'x-amz-copy-source-range': headers_for(span)['Range']}
        response = s3.copy(BUCKET, 'part', BUCKET, 'key', source_range, partNumber=1, uploadId=upload)
        if response.status == 200 and b'<ETag>' in response.body:
            s3.complete(BUCKET, 'part', upload, [response.text('ETag')]).must()
        return get('part')

    s3.create_bucket(BUCKET)
    for name, span in RANGES.items():
        c.equal(name, outcome(lambda: get('key', span), damaged(), span), expected)
    c.equal('a copy', outcome(copy, damaged()), expected)
    span = RANGES['a long range']
    c.equal('a copy of a range', outcome(lambda: copy_part(span), damaged(), span), expected)


def has_hot_window(server):
    lines = [x.split() for x in pathlib.Path(f'/proc/{server.pid}/maps').read_text().splitlines() if '.dat' in x]
    return WINDOW_MAPPING_BYTES in (int(end, 16) - int(start, 16) for start, end in (x[0].split('-') for x in lines))


def hot_reads(c, interface):
    """The gateway is separate, because one in the volume server's process copies cached chunks without a mapping."""
    with ReplicaCluster(o.dfs, servers=1, server_options=['-scrubDays=0']).up() as s, S3Gateway(o.dfs, s.masters).up() as gateway:
        server, s3 = s.volume_nodes[0], gateway.client()

        def get(span):
            if interface == 'blob':
                return ask(server.volume, '/' + fid, headers=headers_for(span))[::2]
            response = s3.get(BUCKET, 'key', headers_for(span))
            return response.status, response.body

        s3.create_bucket(BUCKET)
        for span in HOT_RANGES:
            data = rng.randbytes(SIZE)
            if interface == 'blob':
                fid, _ = s.assign('000')
                s.wait('the write', lambda: ask(server.volume, '/' + fid, 'PUT', data)[0] in (201, 204))
            else:
                s3.put(BUCKET, 'key', data).must()
            c.equal('before', {outcome(lambda: get(None), data) for _ in range(24)}, {'right'})
            c.ok('its pages are mapped', has_hot_window(server))
            c.equal('the range before', outcome(lambda: get(span), data, span), 'right')
            damage(server, data)
            c.equal(f'damage in {span}', outcome(lambda: get(span), data, span), 'failed')
            server.wait('idle pages to be unmapped', lambda: not has_hot_window(server))


def s3_reads_in_the_same_process(c):
    with S3Cluster(o.dfs, ['-volume.scrubDays=0']).up() as s, s[0].client() as s3:
        s3_reads(c, s[0], s3, 'right')


def s3_reads_of_the_only_replica(c):
    with S3Server(o.dfs, ['-volume.scrubDays=0']).up() as server, server.client() as s3:
        s3_reads(c, server, s3, 'failed')


def s3_reads_by_a_separate_gateway(c):
    with ReplicaCluster(o.dfs, servers=1, server_options=['-scrubDays=0']).up() as s, S3Gateway(o.dfs, s.masters).up() as gateway:
        s3_reads(c, s.volume_nodes[0], gateway.client(), 'failed')


checks = Checks()
run_cases(checks, [(blob_reads, '001', 'right'), (blob_reads, '000', 'failed'), a_repaired_gzip_file_is_decompressed_again,
                   (hot_reads, 'blob'), (hot_reads, 's3'), s3_reads_in_the_same_process, s3_reads_of_the_only_replica,
                   s3_reads_by_a_separate_gateway])
checks.done()

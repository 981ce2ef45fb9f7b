#!/usr/bin/env python3
"""A file bucket and an ordinary one give the same responses with damaged blocks, on a full disk, at a quota and at S3's limits.
sim: yes"""
import os
import random
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import NoResponse
from kit.fs.servers import FsGateway
from kit.s3.client import MIB, UNSIGNED, tagging
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Cluster
from kit.system import small_disk
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
rng = random.Random(seed_of('hardships of file buckets'))
BUCKETS = FILES, USUAL = 'files', 'usual'
UNHASHED = {'x-amz-content-sha256': UNSIGNED}
SIZE = 3 * MIB + 77
MIDDLE, MARGIN = SIZE // 2, 64 << 10  # flip_bit() changes a byte near the middle
DAMAGED = (MIDDLE - 5000, MIDDLE + 5000)
INTACT = [(5, 9), (MIDDLE + MARGIN, MIDDLE + 2 * MARGIN), (MIDDLE + MARGIN, SIZE - 1), (0, MIDDLE - MARGIN)]
SLOW_S = 10


def create_both(server, s3):
    server.must('fs', 'create', 'team')
    server.must('fs', 'create', 'team/' + FILES)
    server.must('s3', 'bucket', FILES, '-fs=team/' + FILES)
    s3.create_bucket(USUAL)


def compare(c, requests):
    """Each request is a function of the bucket's name.  Returns the outcomes."""
    def outcome(request, bucket):
        began = time.monotonic()
        return request(bucket).outcome, 'slow' if time.monotonic() - began > SLOW_S else 'prompt'

    outcomes = {}
    for what, request in requests.items():
        outcomes[what] = outcome(request, USUAL)
        c.equal(f'{what}: {outcomes[what]}', outcome(request, FILES), outcomes[what])
    return {what: status for what, ((status, _), _) in outcomes.items()}


# ---- damaged blocks ----

def read_range(s3, bucket, key, content, span):
    try:
        r = s3.get(bucket, key, {'Range': f'bytes={span[0]}-{span[1]}'})
    except NoResponse:
        return 'incomplete'
    return r.status if r.status != 206 else 'right' if r.body == content[span[0]:span[1] + 1] else 'WRONG'


def records_of(server, content):
    return [(path, x) for path in server.dats().values() for x in dat.last_records(path).values() if x.data.startswith(content[:100])]


def damage_fails_only_its_own_ranges(c):
    contents = {bucket: rng.randbytes(SIZE) for bucket in BUCKETS}
    with FileBucketServer(o.dfs, ['-volume.scrubDays=0']).up() as server:
        with server.client() as s3:
            create_both(server, s3)
            for bucket, content in contents.items():
                s3.put(bucket, 'k', content).must()
        server.end()
        for content in contents.values():
            dat.flip_bit(*records_of(server, content)[0])
        with server.up().client() as s3:
            for bucket, content in contents.items():
                c.equal(f'{bucket}: ranges before and after the damage is known',
                        [read_range(s3, bucket, 'k', content, x) for x in (*INTACT, DAMAGED, *INTACT)], [*['right'] * 4, 500, *['right'] * 4])
                c.ok(f'{bucket}: a long range across it', read_range(s3, bucket, 'k', content, (1, SIZE - 9000)) in (500, 'incomplete'))


def a_peer_supplies_a_damaged_block(c):
    spans = {'short': DAMAGED, 'long': (10000, SIZE - 9000), 'whole': (0, SIZE - 1)}
    contents = {(bucket, key): rng.randbytes(SIZE) for bucket in BUCKETS for key in spans}
    with S3Cluster(o.dfs, ['-volume.scrubDays=0']).up() as s, FsGateway(o.dfs, s.masters).up():
        with s[0].client() as s3:
            create_both(s[0], s3)
            for (bucket, key), content in contents.items():
                s3.put(bucket, key, content).must()
        intact = {x.data for content in contents.values() for _, x in records_of(s[0], content)}
        s[0].end()
        for content in contents.values():
            dat.flip_bit(*records_of(s[0], content)[0])
        s[0].up()
        s.converge()
        with s[0].client() as s3:
            for (bucket, key), content in contents.items():
                c.equal(f'{bucket}: a {key} range', read_range(s3, bucket, key, content, spans[key]), 'right')
        c.ok('the replica is repaired',
             eventually(lambda: intact <= {x.data for path in s[0].dats().values() for x in dat.last_records(path).values()}))


# ---- no room ----

def requests_without_room(s3):
    """It first stores what the requests refer to."""
    content, uploads = rng.randbytes(MIB), {}
    for bucket in BUCKETS:
        for key in ('k', 'd/deleted'):
            s3.put(bucket, key, content, UNHASHED).must()
        for key in ('completed', 'aborted'):
            upload = s3.create_upload(bucket, key)
            uploads[bucket, key] = upload, [s3.put_part(bucket, key, upload, 1, content, UNHASHED).must().headers['etag']]
    return {
        'a large PUT': lambda b: s3.put(b, 'large', content, UNHASHED),
        'a small one': lambda b: s3.put(b, 'small', b'small'),
        'an empty one': lambda b: s3.put(b, 'empty'),
        'that of a directory': lambda b: s3.put(b, 'e/'),
        'a replacement': lambda b: s3.put(b, 'k', content, UNHASHED),
        'a copy': lambda b: s3.copy(b, 'copy', b, 'k'),
        'a copy onto itself': lambda b: s3.put(b, 'k', b'', {'x-amz-copy-source': f'{b}/k', 'x-amz-metadata-directive': 'REPLACE'}),
        'tags': lambda b: s3.put(b, 'k', tagging({'a': 'b'}), tagging=''),
        'an ACL': lambda b: s3.put(b, 'k', b'', {'x-amz-acl': 'public-read'}, acl=''),
        'a new upload': lambda b: s3.post(b, 'new', uploads=''),
        'a part': lambda b: s3.put_part(b, 'aborted', uploads[b, 'aborted'][0], 2, content, UNHASHED),
        'a completion': lambda b: s3.complete(b, 'completed', *uploads[b, 'completed']),
        'a GET': lambda b: s3.get(b, 'k'),
        'a list': lambda b: s3.get(b, delimiter='/'),
        'an abort': lambda b: s3.delete(b, 'aborted', uploadId=uploads[b, 'aborted'][0]),
        'a DELETE': lambda b: s3.delete(b, 'd/deleted')}


def a_full_disk_has_the_same_effects(c):
    server = FileBucketServer(o.dfs)
    with small_disk('128m') as disk, server:
        server.data = os.path.join(disk, 'data')
        with server.up().client(timeout=60) as s3:
            create_both(server, s3)
            requests = requests_without_room(s3)
            with open(os.path.join(disk, 'filler'), 'wb') as f:
                os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(disk).free - 8 * MIB)
            for bucket in BUCKETS:
                server.wait('the rejection', lambda b=bucket: all(s3.put(b, 'probe', x, UNHASHED).status == 507 for x in (bytes(MIB), b'')))
            statuses = compare(c, requests)
            c.equal('what still works', [x for x in statuses if statuses[x] < 300],
                    ['tags', 'an ACL', 'a GET', 'a list', 'an abort', 'a DELETE'])


def a_quota_has_the_same_effects(c, quota):
    with FileBucketServer(o.dfs).up() as server, server.client() as s3:
        create_both(server, s3)
        requests = requests_without_room(s3)
        server.must('fs', 'set', 'team/' + FILES, '-quota=' + quota)
        server.must('s3', 'bucket', USUAL, '-quota=' + quota)
        time.sleep(3)  # the gateway sees the new settings
        statuses = compare(c, requests)
        c.equal('uploads get 403, and deletions work', (statuses['a large PUT'], statuses['a DELETE']), (403, 204))


# ---- limits ----

def the_limits_are_the_same(c):
    with FileBucketServer(o.dfs).up() as server, server.client() as s3:
        create_both(server, s3)
        uploads = {b: s3.create_upload(b, 'k') for b in BUCKETS}
        deep, wide = 'd/' * 511 + 'ff', '/'.join(['w' * 255] * 4)
        compare(c, {
            **{f'a key of {len(key)} bytes': lambda b, key=key: s3.put(b, key, b'x') for key in (deep, deep + 'f', wide)},
            'the list of the deepest': lambda b: s3.get(b, prefix='d/', delimiter='/'),
            'its deletion': lambda b: s3.delete(b, deep),
            **{f'metadata of {n} bytes': lambda b, n=n: s3.put(b, 'k', b'', {'x-amz-meta-a': '%' * n}) for n in (2047, 2048)},
            **{f'{n} long tags': lambda b, n=n: s3.put(b, 'k', tagging({'é' * 126 + f'{i:02}': 'é' * 256 for i in range(n)}), tagging='')
               for n in (10, 11)},
            **{f'the part {n}': lambda b, n=n: s3.put_part(b, 'k', uploads[b], n, b'x') for n in (0, 10000, 10001)},
            **{f'a batch of {n}': lambda b, n=n: s3.delete_many(b, [f'{wide[:900]}{i}' for i in range(n)]) for n in (1000, 1001)}})


run_cases(checks, [damage_fails_only_its_own_ranges, a_peer_supplies_a_damaged_block, a_full_disk_has_the_same_effects,
                   *((a_quota_has_the_same_effects, x) for x in ('4m', '1m')), the_limits_are_the_same])
checks.done()

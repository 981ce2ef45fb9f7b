#!/usr/bin/env python3
"""How a gateway writes the content of a bucket that serves files: the forms of a body, quotas, a full disk, and faults.
sim: yes"""
import concurrent.futures
import os
import random
import sys
import time
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.servers import FsGateway
from kit.s3.client import MIB, UNSIGNED, etag_of, multipart_etag_of, read_response, tagging
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Server
from kit.s3.sts import allow, set_policy
from kit.security.deployment import secured
from kit.system import small_disk
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
rng = random.Random(seed_of('writes to file buckets'))
BLOCK, INLINE, CHUNK = 4096, 8192, 4 * MIB
BLOCK_SUM_BYTES = 4  # after each block
QUOTA_EXCEEDED = 403, 'QuotaExceeded'


def needles_with(content):
    """The needles that have the content's first block."""
    return [record for path in server.dats().values() for record in dat.records(path) if content[:BLOCK] in record.data]


def is_consistent(node, name):
    return node.command('fs', 'check', name)[0] == 0


def put_around(client, bucket, key, content, change):
    """Sends half of the content, and the rest after change()."""
    half = len(content) // 2
    request = client.prepare('PUT', bucket, key, b'', {'content-length': len(content), 'x-amz-content-sha256': UNSIGNED})
    with client.connect() as connection:
        connection.sendall(request.head() + content[:half])
        time.sleep(0.5)
        change()
        connection.sendall(content[half:])
        return read_response(connection)


# ---- bodies ----

def every_size_is_stored(c):
    bucket = server.bind_new('sizes')
    for size in 0, 1, BLOCK, INLINE, INLINE + 1, 3 * BLOCK, 64 * 1024 + 1, CHUNK, CHUNK + 1:
        content = rng.randbytes(size)
        c.equal(f'the ETag of {size} bytes', s3.put(bucket, f'd/{size}', content).must().headers['etag'], etag_of(content))
        c.ok('their content', s3.get(bucket, f'd/{size}').body == content)
        if size in (INLINE, INLINE + 1):
            expected = [size + 3 * BLOCK_SUM_BYTES] * (size > INLINE)
            c.equal('their needles', [len(r.data) for r in needles_with(content) if r.data.startswith(content[:BLOCK])], expected)
    c.ok('the file system is consistent', is_consistent(server, 'team'))


def forms_and_parts_are_stored(c):
    bucket = server.bind_new('forms')
    for size in 5, 300_000:
        content = rng.randbytes(size)
        s3.post_form(bucket, {'key': 'k', **s3.form_signature([{'bucket': bucket}, {'key': 'k'}])}, content).must()
        c.ok(f'a form with {size} bytes', s3.get(bucket, 'k').body == content)
    parts = [rng.randbytes(5 * MIB + 1), b'the short last part']
    c.equal('the ETag of an upload', s3.put_multipart(bucket, 'm', parts).text('ETag'), multipart_etag_of(parts))
    c.ok('its content', s3.get(bucket, 'm').body == b''.join(parts))


def copies_go_in_all_directions(c):
    files, others, plain = server.bind_new('copies'), server.bind_new('others'), s3.create_bucket('ordinary')
    for size in 7, 100_000:
        content = rng.randbytes(size)
        source = plain, 'source'
        s3.put(*source, content, {'x-amz-meta-color': 'red'}).must()
        for target in (files, 'a'), (files, 'b'), (others, 'a'), (plain, 'back'):
            s3.copy(*target, *source).must()
            s3.delete(*source).must()
            got = s3.get(*target)
            c.ok(f'{size} bytes from {source} to {target}', got.body == content and got.headers['x-amz-meta-color'] == 'red')
            source = target
    s3.put(files, 'own', content).must()
    s3.copy(files, 'own', files, 'own', {'x-amz-metadata-directive': 'REPLACE', 'x-amz-meta-color': 'blue'}).must()
    c.equal('a copy onto itself changes the metadata', s3.head(files, 'own').headers['x-amz-meta-color'], 'blue')
    c.equal('and writes no needle', len(needles_with(content)), 6)
    for target, source in (files, (plain, 'back')), (plain, (files, 'own')):
        upload = s3.create_upload(target, 'part')
        part = s3.copy(target, 'part', *source, {'x-amz-copy-source-range': 'bytes=5000-89999'}, uploadId=upload, partNumber=1)
        s3.complete(target, 'part', upload, [part.must().text('ETag')]).must()
        c.ok(f'a part from {source}', s3.get(target, 'part').body == content[5000:90000])


def a_wrong_body_leaves_no_file(c):
    bucket = server.bind_new('wrong')
    for size in 5, 100_000:
        response = s3.put(bucket, 'k', bytes(size), {'content-md5': 'A' * 22 + '=='})
        c.equal(f'a wrong MD5 of {size} bytes', response.code, 'BadDigest')
    c.equal('encryption', s3.put(bucket, 'k', b'x', {'x-amz-server-side-encryption': 'AES256'}).status, 501)
    c.equal('the keys', s3.keys(bucket), [])


# ---- rights and admission ----

def rights_may_depend_on_the_file(c):
    bucket = server.bind_new('rights')
    s3.put(bucket, 'public', b'p', {'x-amz-acl': 'public-read'}).must()
    s3.put(bucket, 'private', b's').must()
    s3.put(bucket, 'tagged', b't').must()
    s3.put(bucket, 'tagged', tagging({'open': 'yes'}), tagging='').must()
    with server.client(None) as anonymous:
        c.equal('by its ACL', [anonymous.get(bucket, key).status for key in ('public', 'private', 'absent')], [200, 403, 403])
        c.equal('a stranger cannot write', anonymous.put(bucket, 'public', b'x').status, 403)
    key = server.new_key('tags')
    set_policy(server, 'tags', allow('s3:GetObject', f'{bucket}/*', Condition={'StringEquals': {'s3:ExistingObjectTag/open': 'yes'}}))
    with server.client(key) as reader:
        c.equal('by its tags', [reader.get(bucket, name).status for name in ('tagged', 'private')], [200, 403])


def a_quota_is_checked_before_the_body(c):
    server.must('fs', 'create', 'team/quota', '-quota=1m')
    server.must('s3', 'bucket', 'quota', '-fs=team/quota')
    s3.put('quota', 'k', bytes(700_000)).must()
    time.sleep(1.1)  # a gateway caches what the quota has left
    c.equal('a large body', s3.announce('quota', 'other', 700_000), QUOTA_EXCEEDED)
    c.equal('a part', s3.announce('quota', 'm', 700_000, uploadId=s3.create_upload('quota', 'm'), partNumber=1), QUOTA_EXCEEDED)
    c.equal('a failed condition', s3.announce('quota', 'k', 300_000, {'if-none-match': '*'}), (412, 'PreconditionFailed'))
    c.equal('a replacement fits', s3.put('quota', 'k', bytes(900_000)).status, 200)
    c.equal('a small body is rejected by the commit', s3.put('quota', 'other', bytes(200_000)).outcome, QUOTA_EXCEEDED)
    s3.delete('quota', 'k').must()
    c.equal('a deletion makes room at once', s3.put('quota', 'other', bytes(700_000)).status, 200)


def needles_go_to_the_collection_of_the_subvolume(c):
    server.wait('the policy', lambda: server.command('collection', 'set', 'fs@placed', '-replication=000')[0] == 0)
    server.must('fs', 'create', 'team/placed', '-collection=fs@placed')
    server.must('s3', 'bucket', 'placed', '-fs=team/placed')
    content = rng.randbytes(100_000)
    s3.put('placed', 'k', content).must()
    paths = [str(path) for path in server.dats().values() if any(r.data.startswith(content[:BLOCK]) for r in dat.records(path))]
    c.ok(f'the volume of the needle: {paths}', len(paths) == 1 and 'placed' in os.path.basename(paths[0]))


def the_limits_of_the_bucket_apply(c):
    bucket = server.bind_new('limited')
    server.must('s3', 'bucket', bucket, '-rate=1m')
    content, began = rng.randbytes(4 * MIB), time.monotonic()
    s3.put(bucket, 'k', content).must()
    c.ok('the upload is paced', time.monotonic() - began > 2)
    c.ok('its content', s3.get(bucket, 'k').body == content)


# ---- faults ----

def an_upload_does_not_outlast_its_binding(c):
    def unbind():
        server.must('s3', 'bucket', bucket, '-fs=none')

    bucket = server.bind_new('unbound')
    c.equal('the upload', put_around(s3, bucket, 'k', bytes(100_000), unbind).status, 503)
    server.must('s3', 'bucket', 'witness', '-fs=team/unbound')
    c.equal('no file has appeared', s3.keys('witness'), [])


def a_full_disk_gives_507(c):
    def put_another():
        key = str(len(outcomes))
        outcomes[key] = client.put('full', key, content, {'x-amz-content-sha256': UNSIGNED}).status
        return outcomes[key]

    small, content, outcomes = FileBucketServer(o.dfs), rng.randbytes(2 * MIB), {}
    with small_disk('64m') as disk, small:
        small.data = os.path.join(disk, 'data')
        small.up().must('fs', 'create', 'team')
        small.bind_new('full')
        with small.client(timeout=60) as client:
            c.equal('the first failure', next((s for s in (put_another() for _ in range(40)) if s != 200), None), 507)
            stored = [key for key, status in outcomes.items() if status == 200]
            c.equal('only acknowledged objects exist', client.keys('full'), sorted(stored))
            c.ok('the last is whole', client.get('full', stored[-1]).body == content)
            c.equal('they can be deleted', client.delete_many('full', stored).texts('Deleted/Key'), stored)
            small.must('purge', 'fs://team/full')
            c.ok('and there is room again', eventually(lambda: put_another() == 200, 300))


def a_killed_holder_loses_nothing(c):
    def write(name):
        with apart.client(timeout=60) as own:
            for n in range(12):
                content = contents[n % 2]
                own.put('home', f'{name}/{n}', content).must()
                written[f'{name}/{n}'] = content
                time.sleep(0.05)

    contents, written = [rng.randbytes(100), rng.randbytes(50_000)], {}
    with (secured(o.dfs, types.SimpleNamespace(NET='127.0.0.', hosts=0)), S3Server(o.dfs, name='apart').up() as apart,
          FsGateway(o.dfs, apart.masters).up() as holder, apart.client(timeout=60) as client):
        holder.create('home')
        apart.must('s3', 'bucket', 'home', '-fs=home')
        client.create_bucket('plain')
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = [pool.submit(write, name) for name in 'abc']
            apart.wait('some uploads', lambda: len(written) >= 6)
            holder.kill()
            c.equal('an ordinary bucket works meanwhile', client.put('plain', 'k', contents[1]).status, 200)
            holder.up()
            for writer in writers:
                writer.result()
        c.equal('the keys, with TLS and a cluster key', client.keys('home'), sorted(written))
        c.ok('their contents', all(client.get('home', key).body == content for key, content in written.items()))
        content = rng.randbytes(CHUNK + MIB)
        put_around(client, 'home', 'long', content * 2, lambda: (holder.kill(), holder.up())).must()
        c.ok('an upload whose first needle precedes the kill', client.get('home', 'long').body == content * 2)
        c.ok('the file system is consistent', is_consistent(apart, 'home'))
        c.equal('the gateway stops cleanly', apart.end(), 0)


with FileBucketServer(o.dfs, ['-s3.loops=2']).up() as server, server.client() as s3:
    server.must('fs', 'create', 'team')
    run_cases(checks, [every_size_is_stored, forms_and_parts_are_stored, copies_go_in_all_directions, a_wrong_body_leaves_no_file,
                       rights_may_depend_on_the_file, a_quota_is_checked_before_the_body, needles_go_to_the_collection_of_the_subvolume,
                       the_limits_of_the_bucket_apply, an_upload_does_not_outlast_its_binding])
run_cases(checks, [a_full_disk_gives_507, a_killed_holder_loses_nothing])
checks.done()

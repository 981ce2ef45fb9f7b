#!/usr/bin/env python3
"""The situations in which a store that serves files by S3 can list, lose or misname objects.  fs/test_file_bucket_pitfalls.py has those that
need a kernel, s3/soak_file_buckets.py those of further clients, and unit/fs/test_object_list_costs.c the cost of lists.
sim: yes"""
import concurrent.futures
import contextlib
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import DrivenMount
from kit.s3.client import PART_MIN, etag_of, multipart_etag_of, tagging
from kit.s3.file_buckets import FileBucketServer
from kit.s3.needles import live_chunks
from kit.s3.sts import allow, deny, set_policy

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation has mounts without a kernel')
rng = random.Random(seed_of('pitfalls of file buckets'))
CONFLICT = 409, 'KeyConflict'


def filled(bucket, *keys):
    """A new file bucket.  Each key is its own content."""
    server.bind_new(bucket)
    for key in keys:
        s3.put(bucket, key, b'' if key.endswith('/') else key.encode()).must()
    return bucket


@contextlib.contextmanager
def mounted():
    """The whole file system, in which each bucket is a directory."""
    mount = DrivenMount(server, 'team', {})
    mount.up()
    try:
        with contextlib.closing(mount.connect()) as calls:
            yield calls
    finally:
        mount.abort()


def on_threads(count, work):
    """The results of work(client, number)."""
    def run(number):
        with server.client() as client:
            return work(client, number)

    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(run, range(count)))


def items_of(response):
    return sorted(response.must().texts('Contents/Key') + response.texts('CommonPrefixes/Prefix'))


def all_items(bucket, query):
    """Follows the markers, but not forever."""
    items, marker = [], ''
    for _ in range(20):
        response = s3.get(bucket, **query, marker=marker)
        items += items_of(response)
        if response.text('IsTruncated') == 'false':
            break
        marker = response.text('NextMarker') or items[-1]
    return items


def content_needles():
    """Those outside the collections of the metadata."""
    return {(volume, key) for volume, path in server.made_dats().items() if not path.name.startswith(('dfs-log_', 'dfs-data_'))
            for key in live_chunks(path)}


def begin_upload(bucket, key, parts):
    """The arguments of complete()."""
    upload = s3.create_upload(bucket, key)
    return bucket, key, upload, [s3.put_part(bucket, key, upload, n, x).must().headers['etag'] for n, x in enumerate(parts, 1)]


# ---- lists ----

def a_directory_is_sorted_with_its_slash(c):
    keys = ['a.b/x', 'a/x', 'obj+', 'obj/x', 'obj1']
    bucket = filled('order', *keys)
    for size in range(1, 7):
        c.equal(f'pages of {size}', all_items(bucket, {'max-keys': size}), keys)
        c.equal('with a delimiter', all_items(bucket, {'max-keys': size, 'delimiter': '/'}), ['a.b/', 'a/', 'obj+', 'obj/', 'obj1'])
    c.equal('the order within a page', s3.keys(bucket), keys)


def a_marker_may_be_a_directory(c):
    query = {'prefix': 'd/', 'delimiter': '/', 'max-keys': 2}
    first = s3.get(filled('marker', 'd/sub/f', 'd/sub.ext', 'd/sub1.ext'), **query)
    c.equal('the first page', (items_of(first), first.text('NextMarker')), (['d/sub.ext', 'd/sub/'], 'd/sub/'))
    c.equal('the second', items_of(s3.get('marker', **query, marker='d/sub/')), ['d/sub1.ext'])


def a_list_may_start_before_its_prefix(c):
    bucket = filled('start', 'a/x', 'r/m/1', 'r/m/2/link', 'z')
    for start in ('a', 'a/x', 'r', 'r/', 'r/a/deep', 'r/m', 'r/m.'):
        for query in ({'marker': start}, {'list-type': 2, 'start-after': start}):
            c.equal(str(query), items_of(s3.get(bucket, prefix='r/m/', **query)), ['r/m/1', 'r/m/2/link'])


def a_prefix_may_have_several_levels(c):
    bucket = filled('levels', 'a/b/c/one', 'a/b/c/two/x', 'a/file')
    c.equal('a directory', items_of(s3.get(bucket, prefix='a/b/c/', delimiter='/')), ['a/b/c/one', 'a/b/c/two/'])
    c.equal('a part of a name', items_of(s3.get(bucket, prefix='a/b/c/t')), ['a/b/c/two/x'])
    for prefix in ('a/missing/c/', 'a/file/', 'a/file/c/d'):
        c.equal(prefix, items_of(s3.get(bucket, prefix=prefix, delimiter='/')), [])


# ---- directories ----

def a_folder_outlives_its_last_file(c):
    bucket = filled('folders', 'before/', 'before/f', 'after/f', 'after/', 'implied/f')
    for key in ('before/f', 'after/f', 'implied/f'):
        s3.delete(bucket, key).must()
    c.equal('only the one that nobody has made is gone', items_of(s3.get(bucket, delimiter='/')), ['after/', 'before/'])


def removing_empty_directories_loses_no_object(c):
    def work(client, number):
        missing = []
        for n in range(25):
            key = f'p{n % 2}/q{n % 3}/{number}'
            client.put(bucket, key, key.encode()).must()
            if client.get(bucket, key).body != key.encode():
                missing.append(key)
            if n < 24:
                client.delete(bucket, key).must()
        return missing

    bucket = filled('races')
    c.equal('objects that were missing', on_threads(4, work), [[]] * 4)
    c.equal('the last ones', s3.keys(bucket), [f'p0/q0/{number}' for number in range(4)])
    c.equal('the directories', items_of(s3.get(bucket, delimiter='/')), ['p0/'])


def an_upload_needs_no_directory(c):
    bucket = filled('uploads', 'd/e/f')
    uploads = [begin_upload(bucket, key, [key.encode()]) for key in ('d/e/one', 'd/two', 'new/three')]
    s3.delete(bucket, 'd/e/f').must()
    with mounted() as m:
        c.equal('a mount sees none of them', m.list(bucket), [])
    for upload in uploads:
        s3.complete(*upload).must()
        c.equal(upload[1], s3.get(bucket, upload[1]).body, upload[1].encode())


def a_directory_is_a_key_only_with_its_slash(c):
    bucket = filled('slashes', 'file', 'full/', 'full/f')
    c.equal('the ETag of a PUT', s3.put(bucket, 'd/').must().headers.get('etag'), etag_of(b''))
    c.equal('HEAD', [s3.head(bucket, key).status for key in ('d/', 'd', 'file', 'file/')], [200, 404, 200, 404])
    c.equal('a DELETE of one with files', s3.delete(bucket, 'full/').status, 204)
    c.equal('keeps them', s3.keys(bucket, 'full'), ['full/f'])
    with mounted() as m:
        m.mkdir(bucket + '/empty')
    c.equal("a mount's empty directory is listed", items_of(s3.get(bucket, prefix='empty/', delimiter='/')), ['empty/'])


# ---- names ----

def a_name_is_a_file_or_a_directory(c):
    bucket = filled('conflicts', 'file', 'd/f')
    for key in ('file/x', 'file/x/y', 'file/', 'd'):
        c.equal(key, s3.put(bucket, key).outcome, CONFLICT)
    c.equal('the first objects are unchanged', [s3.get(bucket, key).body for key in s3.keys(bucket)], [b'd/f', b'file'])


def a_directory_takes_the_name_of_an_upload(c):
    bucket = filled('taken')
    upload = begin_upload(bucket, 'name', [b'part'])
    s3.put(bucket, 'name/f').must()
    c.equal('the completion', s3.complete(*upload).outcome, CONFLICT)
    c.equal('the abort', s3.delete(bucket, 'name', uploadId=upload[2]).status, 204)
    c.equal('what is left', (s3.keys(bucket), s3.get(bucket, uploads='').texts('Upload/Key')), (['name/f'], []))


def a_long_name_is_rejected(c):
    bucket = filled('long', 'n' * 255)
    for key in ('n' * 256, 'é' * 128, 'd/' + 'n' * 256 + '/f'):
        responses = s3.put(bucket, key, b'x'), s3.copy(bucket, key, bucket, 'n' * 255), s3.post(bucket, key, uploads='')
        c.equal(key[:4], [x.outcome for x in responses], [(400, 'KeyTooLongError')] * 3)
    c.equal('nothing is created', items_of(s3.get(bucket, delimiter='/')), ['n' * 255])


def dots_do_not_leave_the_bucket(c):
    bucket, other = filled('dots', 'd/f'), filled('other', 'secret')
    for key in ('../other/secret', 'd/../../other/secret', 'd/../d/f', '..'):
        responses = s3.put(bucket, key, b'x'), s3.get(bucket, key), s3.copy(bucket, 'copy', bucket, key), s3.delete(bucket, key)
        c.equal(key, [x.status for x in responses], [400, 404, 404, 204])
    c.equal('nothing has changed', (s3.keys(bucket), s3.get(other, 'secret').body), (['d/f'], b'secret'))


# ---- ETags and uploads ----

def each_file_has_its_own_etag(c):
    bucket = filled('etags', 'uploaded')
    s3.put_multipart(bucket, 'parts', [b'part'])
    with mounted() as m:
        for name in ('one', 'two', 'empty'):
            m.write_file(f'{bucket}/{name}', b'' if name == 'empty' else b'same')
    listed = {row['Key']: row['ETag'] for row in s3.get(bucket).rows('Contents')}
    c.equal('they differ', len({*listed.values()} - {''}), 5)
    c.equal('a list agrees with HEAD', listed, {key: s3.head(bucket, key).headers['etag'] for key in listed})


def a_completion_copies_nothing_and_can_be_repeated(c):
    bucket, parts = filled('retries'), [rng.randbytes(PART_MIN), rng.randbytes(100000)]
    upload = begin_upload(bucket, 'k', parts)
    before, etag = content_needles(), multipart_etag_of(parts)
    c.equal('concurrent retries', on_threads(4, lambda client, _: client.complete(*upload).must().text('ETag')), [etag] * 4)
    c.equal('a later one', s3.complete(*upload).must().text('ETag'), etag)
    c.ok('no needle is written', before and content_needles() == before, (before, content_needles()))
    server.kill()
    server.up()
    c.equal('one after a kill', s3.complete(*upload).must().text('ETag'), etag)
    c.ok('the content', s3.get(bucket, 'k').body == b''.join(parts))


def only_a_signer_for_all_keys_retags_hard_links(c):
    bucket = filled('links', 'private/a')
    with mounted() as calls:
        calls.link('links/private/a', 'links/b')
    whole, elsewhere = allow('s3:*', 'links/*'), {'StringNotEquals': {'aws:username': 'nobody'}}
    all_but_private = {'Effect': 'Allow', 'Action': 's3:*', 'NotResource': 'arn:aws:s3:::links/private/*'}
    for name, statements, may_retag in (
            ('right', [], True), ('whole', [whole], True), ('other-bucket', [whole, deny('s3:*', 'other/private/*')], True),
            ('other-action', [whole, deny('s3:DeleteObject', 'links/private/*')], True),
            ('prefix', [allow('s3:*', 'links/b*')], False), ('all-but', [all_but_private], False),
            ('denied', [whole, deny('s3:PutObjectTagging', 'links/private/*', Condition=elsewhere)], False),
            ('denied-without-slash', [whole, deny('s3:*', 'links?private?a')], False),
            ('denied-but', [whole, {**all_but_private, 'Effect': 'Deny', 'NotResource': 'arn:aws:s3:::links/b*'}], False)):
        key = server.new_key(name, **({} if statements else {bucket: 'write'}))
        set_policy(server, name, *statements)
        outcome = s3.with_key(key).put(bucket, 'b', tagging({'by': name}), tagging='').outcome
        has_changed = s3.get(bucket, 'private/a', tagging='').must().text('TagSet/Tag/Value') == name
        c.equal(f'the key {name}', (outcome, has_changed), ((200, None) if may_retag else CONFLICT, may_retag))


with FileBucketServer(o.dfs).up() as server, server.client() as s3:
    server.must('fs', 'create', 'team')
    run_cases(checks, [a_directory_is_sorted_with_its_slash, a_marker_may_be_a_directory, a_list_may_start_before_its_prefix,
                       a_prefix_may_have_several_levels, a_folder_outlives_its_last_file, removing_empty_directories_loses_no_object,
                       an_upload_needs_no_directory, a_directory_is_a_key_only_with_its_slash, a_name_is_a_file_or_a_directory,
                       a_directory_takes_the_name_of_an_upload, a_long_name_is_rejected, dots_do_not_leave_the_bucket,
                       each_file_has_its_own_etag, a_completion_copies_nothing_and_can_be_repeated,
                       only_a_signer_for_all_keys_retags_hard_links])
checks.done()

"""The requests with which the web UI lists a bucket's trash and restores from it, and the rights that they need.
sim: yes"""
import json
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.needles import check
from kit.s3.servers import S3Server
from kit.s3.trash import DENIED, RESTORED, discard, page, restore, trash

o = arguments(__doc__)
SSE = 'x-amz-server-side-encryption'


def set_policy(bucket, *statements, principal='*'):
    policy = [{'Effect': effect, 'Principal': principal, 'Action': 's3:' + action, 'Resource': f'arn:aws:s3:::{bucket}{rest}',
               'Condition': condition} for effect, action, rest, condition in statements]
    s3.put(bucket, '', json.dumps({'Version': '2012-10-17', 'Statement': policy}).encode(), policy='').must()


def any_version_returns(c):
    b, key = s3.create_bucket('history'), 'a <\x01> b'
    for content in (b'1', b'2', b'3'):
        s3.put(b, key, content, {'x-amz-meta-of': content.decode()}).must()
    (_, second), (_, first) = trash(s3, b)
    c.equal('the oldest is restored', (restore(s3, b, key, first), s3.get(b, key).body, s3.head(b, key).headers['x-amz-meta-of']),
            (RESTORED, b'1', '1'))
    entries = [entry for _, entry in trash(s3, b)]
    c.equal('the list now has what it has replaced instead', (len(entries), entries[1]), (2, second))
    c.equal('a repetition changes nothing', (restore(s3, b, key, first), [entry for _, entry in trash(s3, b)]), (RESTORED, entries))
    c.equal('the restore can be undone', (restore(s3, b, key, entries[0]), s3.get(b, key).body), (RESTORED, b'3'))
    entry = discard(s3, b, 'big')
    server.must('s3', 'bucket', b, '-quota=1')
    c.equal('a quota holds', restore(s3, b, 'big', entry)[1], 'QuotaExceeded')
    c.equal('the counters are right', check(server)['Clean'], True)


def pages_skip_what_cannot_be_restored(c):
    b = s3.create_bucket('pages')
    s3.set_versioning(b)
    for key in ('a', 'b/1', 'b/2', 'c/1', 'd'):
        s3.delete(b, key, versionId=s3.put(b, key).must().version).must()
    for _ in range(300):
        s3.delete(b, 'b/0', versionId=s3.delete(b, 'b/0').must().version).must()
    for limit in (1, 2, 1000):
        c.equal(f'pages of {limit}', sorted(key for key, _ in trash(s3, b, delimiter='/', max_keys=limit)), ['a', 'b/', 'c/', 'd'])
    listed = trash(s3, b, prefix='b/')
    c.equal('a prefix', [key for key, _ in listed], ['b/1', 'b/2'])
    c.equal('a version returns, and leaves the trash', (restore(s3, b, *listed[0]), s3.keys(b), trash(s3, b, prefix='b/')),
            (RESTORED, ['b/1'], listed[1:]))


def tokens_hide_the_keys_below_a_prefix(c):
    b = s3.create_bucket('tokens')
    for key in ('a', 'home/secret'):
        discard(s3, b, key)
    token = page(s3, b, delimiter='/', max_keys=1).text('NextContinuationToken')
    c.equal('a token has only the prefix', [x in bytes.fromhex(token) for x in (b'home/', b'secret')], [True, False])
    inside = page(s3, b, max_keys=1).text('NextContinuationToken')
    c.equal('a token inside a prefix', page(s3, b, delimiter='/', continuation_token=inside).code, 'InvalidArgument')


def bad_input_is_rejected(c):
    mine, other = s3.create_bucket('mine'), s3.create_bucket('other')
    entry = discard(s3, other, 'secret-1')
    discard(s3, other, 'secret-2')
    token = page(s3, other, max_keys=1).text('NextContinuationToken')
    for name, bucket, query in (('another bucket', mine, {}), ('another prefix', other, {'prefix': 'x'})):
        c.equal(f'a token of {name}', page(s3, bucket, continuation_token=token, **query).code, 'InvalidArgument')
    for bad in ('zz', 'a', token[:-2], token * 40):
        c.equal(f'the token {bad:.20}', page(s3, other, continuation_token=bad).code, 'InvalidArgument')
    c.equal('the id of another bucket or key', [restore(s3, mine, 'secret-1', entry)[1], restore(s3, other, 'secret-2', entry)[1]],
            ['NoSuchVersion'] * 2)
    c.equal('a malformed id', [restore(s3, other, 'secret-1', x)[1] for x in ('', 'g' * 32, entry + '0')], ['InvalidArgument'] * 3)


def rights_apply(c):
    b = s3.create_bucket('rights', {'x-amz-acl': 'public-read-write'})
    reader, stranger, anonymous = (server.client(x) for x in (server.new_key('reader', rights='read'), server.new_key('stranger'), None))
    set_policy(b, ('Allow', '*', '', {}), ('Allow', '*', '/*', {}))
    entry = discard(s3, b, 'k', {'x-amz-acl': 'public-read'})
    for name, client in (('a stranger', stranger), ('an anonymous client', anonymous)):
        c.equal(f'{name} may list the public bucket, but not use its trash',
                (client.get(b).status, page(client, b).outcome, restore(client, b, 'k', entry)), (200, DENIED, DENIED))
    s3.delete(b, policy='').must()
    s3.put(b, '', b'', {'x-amz-acl': 'private'}, acl='').must()
    c.equal('a reader lists, and cannot restore', (page(reader, b).status, restore(reader, b, 'k', entry)), (200, DENIED))
    c.equal('nothing was restored', s3.keys(b), [])


def policies_apply(c):
    b = s3.create_bucket('policies')
    app = server.client(server.new_key('app', policies='write'))
    entries = {key: discard(s3, b, key, headers) for key, headers in (
        ('unread/k', None), ('unwritten/k', None), ('plain/k', None), ('tagged', {'x-amz-tagging': 'level=secret'}),
        ('public', {'x-amz-acl': 'public-read'}), ('copied/k', None), ('allowed', None))}
    set_policy(b, ('Deny', 'GetObject', '/unread/*', {}), ('Deny', 'PutObject', '/unwritten/*', {}),
               ('Deny', 'PutObject', '/plain/*', {'StringNotEquals': {'s3:' + SSE: 'AES256'}}),
               ('Deny', 'GetObject', '/*', {'StringEquals': {'s3:ExistingObjectTag/level': 'secret'}}),
               ('Deny', 'PutObject', '/*', {'StringEquals': {'s3:x-amz-acl': 'public-read'}}),
               ('Deny', 'PutObject', '/copied/*', {'Null': {'s3:x-amz-copy-source': 'true'}}),
               ('Deny', 'ListBucket', '', {'StringNotLike': {'s3:prefix': 'allowed*'}}), principal={'AWS': 'app'})
    for key, entry in entries.items():
        c.equal(f'{key}, whatever the headers claim', restore(app, b, key, entry, {SSE: 'AES256', 'x-amz-acl': 'private'}),
                RESTORED if key == 'allowed' else DENIED)
    c.equal('only that one is back', s3.keys(b), ['allowed'])
    c.equal('a list is held to its prefix', (page(app, b).outcome, page(app, b, prefix='allowed').status), (DENIED, 200))


def a_protected_version_stays(c):
    b = s3.create_bucket('protected')
    app = server.client(server.new_key('writer', protected='write'))
    deleted, replaced = discard(s3, b, 'deleted'), discard(s3, b, 'replaced')
    s3.put(b, 'replaced', b'kept').must()
    s3.set_versioning(b)
    set_policy(b, ('Deny', 'DeleteObjectVersion', '/*', {}), principal={'AWS': 'writer'})
    c.equal('the null version is not replaced', (restore(app, b, 'replaced', replaced), s3.get(b, 'replaced').body),
            (DENIED, b'kept'))
    c.equal('a restore that replaces nothing, and its repetition', [restore(app, b, 'deleted', deleted) for _ in range(2)],
            [RESTORED] * 2)
    c.equal('a key that may delete versions replaces it', restore(s3, b, 'replaced', replaced), RESTORED)
    s3.set_versioning(b, 'Suspended')
    hidden = discard(s3, b, 'hidden')
    s3.set_versioning(b)
    c.equal('the undo of removals needs the same right to replace a null marker',
            [x.post(b, 'hidden', headers={'x-amz-dfs-value': hidden}, **{'dfs-trash': '', 'removals-since': '1'}).outcome for x in (app, s3)],
            [DENIED, RESTORED])


def removals_need_the_rights_of_their_steps(c):
    def revert(client, since):
        listed = page(s3, b, removals_since=since).must()
        return [client.post(b, key, headers={'x-amz-dfs-value': entry}, **{'dfs-trash': '', 'removals-since': since}).outcome
                for key, entry in zip(listed.texts('Deleted/Key'), listed.texts('Deleted/Id'))]

    b = s3.create_bucket('removals')
    s3.set_versioning(b)
    writer = s3.with_key(server.new_key('reverter', removals='write'))
    for key in ('hidden', 'withdrawn'):
        s3.put(b, key, b'x').must()
    marker = s3.delete(b, 'withdrawn').must().version
    time.sleep(2)
    since = str(int(time.time()))
    s3.delete(b, 'hidden').must()
    s3.delete(b, 'withdrawn', versionId=marker).must()
    set_policy(b, ('Deny', 'DeleteObject*', '/*', {}))
    c.equal('a marker is neither restored nor deleted without them', (revert(writer, since), s3.keys(b)), ([DENIED] * 2, ['withdrawn']))
    s3.delete(b, '', policy='').must()
    c.equal('and both with them', (revert(s3, since), s3.keys(b)), ([RESTORED] * 2, ['hidden']))
    c.equal('bad lists', [page(s3, b, **{'removals_since': '1', **x}).status
                          for x in ({'removals_since': '0'}, {'removals_since': 'x'}, {'delimiter': '/'}, {'max_keys': '1'})], [400] * 4)
    keys = [f'many/{x:04}' for x in range(1300)]
    for first in (0, 1000):
        s3.delete_many(b, keys[first:first + 1000]).must()
    c.equal('the pages have every marker once', [key for key, _ in trash(s3, b, prefix='many/', removals_since='1')], keys)
    c.equal('the counters are right', check(server)['Clean'], True)


checks = Checks()
with S3Server(o.dfs, ['-s3.partitions=2']).up() as server, server.client() as s3:
    run_cases(checks, [any_version_returns, pages_skip_what_cannot_be_restored, tokens_hide_the_keys_below_a_prefix,
                       bad_input_is_rejected, rights_apply, policies_apply, a_protected_version_stays,
                       removals_need_the_rights_of_their_steps])
checks.done()

#!/usr/bin/env python3
"""A key that is disabled or has expired cannot sign in any way.
sim: yes"""
import json
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import Key
from kit.s3.servers import S3Server
from kit.s3.sts import allow, arn, assume, file_with, policy, set_policy, sts
from kit.s3.trash import discard, reach
from kit.system import run, temp_dir

o = arguments(__doc__)
REJECTED, DENIED = (403, 'InvalidAccessKeyId'), (403, 'AccessDenied')
LATER = '2999-01-01T00:00:00Z'


def set_minio_policy(s, name, *statements):
    s.must('s3', 'policy', name, file_with(json.dumps({'Dialect': 'MinIO', 'Statement': statements})))


def listed(s, name):
    return next(x for x in json.loads(s.must('s3', 'key', 'list', '-json'))['Keys'] if x['Name'] == name)


def ways_to_sign(client, bucket):
    """A function that returns the outcomes of a header, a link, a form and a session, all of which are made now."""
    link, session = client.link('PUT', bucket, 'k'), assume(client)
    form = {'key': 'k', **client.form_signature([{'bucket': bucket}, {'key': 'k'}])}
    return lambda: [client.put(bucket, 'k').outcome, client.follow('PUT', link).outcome, client.post_form(bucket, form, b'').outcome,
                    session.put(bucket, 'k').outcome]


def a_disabled_key(c):
    b = s3.create_bucket('disabled')
    app = server.client(server.new_key('alice+ci@example.org', disabled='write'))
    outcomes = ways_to_sign(app, b)
    working = outcomes()
    c.equal('all ways work', [status // 100 for status, _ in working], [2] * 4)
    server.must('s3', 'key', 'set', 'alice+ci@example.org', '-disabled')
    c.equal('and then none', outcomes(), [REJECTED] * 4)
    c.equal('a wrong secret does not reveal that', app.with_key(Key(app.key.id, 'wrong')).get(b).code, 'SignatureDoesNotMatch')
    server.must('s3', 'key', 'set', 'alice+ci@example.org', '-expires=' + LATER, '-iops=1000')
    set_policy(server, 'alice+ci@example.org', allow('s3:ListAllMyBuckets'))
    c.equal('other changes leave it so', (outcomes(), listed(server, 'alice+ci@example.org')['Disabled']), ([REJECTED] * 4, True))
    discard(s3, b, 'meanwhile')
    server.must('s3', 'key', 'set', 'alice+ci@example.org', '-disabled=false')
    discard(s3, b, 'afterwards')
    c.equal('it gets nothing from the trash of that time', reach(app, s3, b), (['afterwards'], ['afterwards']))
    c.equal('all ways work again', outcomes(), working)


def an_expiry(c):
    b = s3.create_bucket('expiring')
    app = server.client(server.new_key('expiring', expiring='write'))
    outcomes = ways_to_sign(app, b)
    server.must('s3', 'role', 'new', 'lasting', '-trust=expiring')
    server.must('s3', 'key', 'set', 'expiring', '-expires=' + time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(soon := int(time.time()) + 3000)))
    ends = sts(app, 'AssumeRole', RoleArn=arn('lasting'), RoleSessionName='test').must().text('*/Credentials/Expiration')
    c.equal('the session of a role ends with the key', ends[:19], time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(soon)))
    end = int(time.time()) + 20
    server.must('s3', 'key', 'set', 'expiring', '-expires=' + time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(end)))
    server.wait('the expiry', lambda: app.get(b).outcome == REJECTED)
    c.ok('it has not come early', time.time() >= end)
    c.equal('it ends links and sessions too', outcomes(), [REJECTED] * 4)
    c.equal('the list has it', (listed(server, 'expiring')['Expires'], ' expired=' in server.must('s3', 'key', 'list')), (end, True))
    server.must('s3', 'key', 'set', 'expiring', '-expires=never')
    c.equal('it can be lifted', app.get(b).status, 200)


def mistakes(c):
    server.new_key('plain')
    server.must('s3', 'role', 'new', 'assumed', '-trust=plain')
    for words, status in ((('key', 'set', 'admin', '-disabled'), 1), (('key', 'set', 'assumed', '-expires=2099-01-01T00:00:00Z'), 1),
                          (('key', 'set', 'nobody', '-disabled'), 1), (('key', 'set', 'plain', '-expires=soon'), 2),
                          (('key', 'set', 'plain', '-expires=1970-01-01T00:00:00Z'), 2), (('key', 'set', 'plain', '-expires='), 2),
                          (('key', 'new', 'other', '-disabled'), 2), (('key', 'new', '@home'), 2),
                          (('role', 'new', 'a@b', '-trust=plain'), 2)):
        c.equal(' '.join(words), server.command('s3', *words)[0], status)
    bucket_policy = json.dumps({'Dialect': 'MinIO', 'Statement': [allow('s3:*', 'dialect', Principal='*')]})
    c.equal("a bucket has no dialect", s3.put(s3.create_bucket('dialect'), '', bucket_policy.encode(), policy='').code, 'MalformedPolicy')


def the_dialect_gives_no_further_right(c):
    app, anonymous = server.client(server.new_key('maker')), s3.with_key(None)
    public = {'x-amz-acl': 'public-read'}
    statements = allow(['s3:CreateBucket', 's3:PutObject'], 'made*'), allow('s3:PutObjectAcl', 'made/*')
    set_minio_policy(server, 'maker', *statements)
    app.put('made', headers=public).must()
    app.put('made', 'k', headers=public).must()
    c.equal('it does not own its bucket', [app.get('made', 'k').outcome, app.delete('made').outcome], [DENIED] * 2)
    c.equal('nor can it publish', [app.put('made', 'k', headers=public, acl='').outcome, anonymous.get('made').outcome,
                                   anonymous.get('made', 'k').outcome], [DENIED] * 3)
    server.must('s3', 'policy', 'maker', file_with(policy(*statements)))
    c.equal("with AWS's meaning it owns the next", app.delete(app.create_bucket('made-too')).status, 204)


def restricted_keys(s):
    """{name: Key} of keys that may write to the bucket 'kept', but for their terms."""
    s.client().create_bucket('kept')
    keys = {name: s.new_key(name, kept='write') for name in ('off', 'ends', 'both', 'minio', 'again@example.org')}
    for name in 'off', 'both', 'again@example.org':
        s.must('s3', 'key', 'set', name, '-disabled')
    s.must('s3', 'key', 'set', 'ends', '-expires=' + LATER)
    s.must('s3', 'key', 'set', 'again@example.org', '-disabled=false')
    set_policy(s, 'both', allow('s3:*'))
    set_minio_policy(s, 'minio', allow('s3:*'))
    return keys


def working(s, keys):
    return [name for name, key in keys.items() if s.client(key).put('kept', 'k').status == 200]


def a_restore(c):
    saved = temp_dir()
    with S3Server(o.dfs).up() as s:
        keys = restricted_keys(s)
        s.must('backup', saved)
    with S3Server(o.dfs) as s:
        status, output = run([o.dfs, 'restore', f'-dir={s.data}', f'-mdir={s.mdir}', saved])
        c.ok('the cluster is restored', status == 0, output)
        c.equal('with the terms of its keys', working(s.up(), keys), ['ends', 'minio', 'again@example.org'])


checks = Checks()
with S3Server(o.dfs).up() as server, server.client() as s3:
    run_cases(checks, [a_disabled_key, an_expiry, mistakes, the_dialect_gives_no_further_right])
run_cases(checks, [a_restore])
checks.done()

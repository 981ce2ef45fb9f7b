#!/usr/bin/env python3
"""Draws users, groups, service accounts and policies in a real MinIO, imports them, and sends the same requests to both servers.
It cannot be simulated, because MinIO is another program.  With KEEP_AS=FILE it keeps the recording, such as those in fixtures/minio/ that
test_import_accounts.py replays.
tier: slow"""
import json
import os
import pathlib
import random
import shlex
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.s3.minio import ROOT_KEY, Minio
from kit.s3.minio_rights import BUCKETS, DIRECTORIES, LOCKED, OBJECTS, TAGS, USERS, OneShotClient, Site, key_of, record, replay
from kit.s3.servers import S3Server
from kit.s3.sts import allow, deny, file_with, policy as session_policy
from kit.system import temp_dir

o = arguments(__doc__)
rng = random.Random(seed_of('minio rights'))
POLICIES, GROUPS, SERVICE_ACCOUNTS, REQUESTS = 14, 4, 12, 4000
READS = ['s3:GetObject', 's3:GetObjectVersion', 's3:GetObjectTagging', 's3:DeleteObjectTagging', 's3:PutObjectTagging']
LISTS = ['s3:ListBucket', 's3:ListBucketVersions']
ACTIONS = [*READS, *LISTS, *LISTS, 's3:GetObject', 's3:PutObject', 's3:PutObject', 's3:DeleteObject', 's3:DeleteObjectVersion',
           's3:GetObjectAttributes', 's3:GetObjectVersionAttributes', 's3:GetObjectVersionTagging', 's3:AbortMultipartUpload',
           's3:ListMultipartUploadParts', 's3:ListBucketMultipartUploads', 's3:GetBucketLocation', 's3:ListAllMyBuckets', 's3:CreateBucket',
           's3:DeleteBucket', 's3:PutBucketPolicy', 's3:GetBucketPolicy', 's3:PutBucketVersioning', 's3:GetBucketTagging',
           's3:ReplicateObject', 's3:HeadBucket', 's3:Get*', 's3:Put*', 's3:List*', 's3:Delete*', 's3:*Object', 's3:*Bucket*', 's3:*t',
           's3:GetObjectV*', 's3:*Version', 's3:PutBucketCors', 's3:DeleteBucketCors', 's3:PutObjectRetention']
AGENTS, REFERERS = ['backup/1', 'browser'], ['https://example.org/a', 'https://example.com/']
SESSIONS = ['', '', session_policy(allow(['s3:Get*', 's3:List*'], 'photos*')),
            session_policy(allow('s3:*', '*/*'), deny('s3:*', 'payroll/*'))]
PREFIXES = ['', 'pub/', 'pub/deep/', 'home/', 'home/alice/', 'home/admin/']


def some(values, most=3):
    return rng.sample(values, rng.randint(1, min(most, len(values))))


def text_test(key, values):
    operator = rng.choice(['StringEquals', 'StringNotEquals', 'StringLike', 'StringNotLike', 'StringEqualsIgnoreCase', 'Null'])
    if operator == 'Null':
        return operator, key, [rng.random() < 0.5]
    return rng.choice([''] * 4 + ['ForAllValues:', 'ForAnyValue:']) + operator, key, some(values)


def general_test():
    if rng.random() < 0.04:
        return rng.choice([('StringEquals', 's3:authType', ['REST-HEADER']), ('StringNotEquals', 's3:signatureversion', ['AWS'])])
    return rng.choice([
        text_test('aws:Referer', ['', '*', 'https://example.org/*', *REFERERS]),
        text_test('aws:UserAgent', ['', 'backup/?', 'BROWSER', *AGENTS]),
        text_test(rng.choice(['aws:username', 'aws:userid', 'ldap:username']), ['', '*o*', ROOT_KEY.id, *USERS[:5]]),
        text_test('aws:principaltype', ['User', 'AssumedRole', 'Anonymous', 'Account']),
        text_test(rng.choice(['aws:groups', 'jwt:groups', 'ldap:user']), ['*', 'group0']),
        (rng.choice(['IpAddress', 'NotIpAddress']), 'aws:SourceIp', some(['127.0.0.0/8', '192.0.2.0/24'], 1)),
        ('Bool', 'aws:SecureTransport', some(['true', 'false'], 1)),
        (rng.choice(['DateLessThan', 'DateGreaterThan', 'DateNotEquals']), 'aws:CurrentTime',
         some(['2001-01-01T00:00:00Z', '2999-01-01T00:00:00Z'], 1))])


def actions_and_tests(allows):
    """MinIO accepts only some keys with each action, and all with s3:*."""
    prefix = text_test('s3:prefix', ['*', 'pub/*', 'home/${aws:username}/*', 'home/${aws:username}/', *PREFIXES])
    count = rng.choice(['NumericLessThanEquals', 'NumericGreaterThan', 'NumericNotEquals', 'NumericGreaterThanIfExists']), 's3:max-keys', ['10']
    existing = text_test('s3:ExistingObjectTag/team', ['red', 'blue', 'b*'])
    written = rng.choice([text_test('s3:RequestObjectTag/team', ['red', 'blue']), text_test('s3:RequestObjectTagKeys', ['team', 'level'])])
    days = rng.choice(['NumericLessThanEquals', 'NumericGreaterThan']), 's3:object-lock-remaining-retention-days', ['10']
    actions, tests = rng.choice([
        *[(some(ACTIONS, 8 if allows else 3), [])] * 6, *[(['s3:*'], [])] * (6 if allows else 1), *[(some(ACTIONS), [general_test()])] * 2,
        (some(LISTS), some([prefix, prefix, count, text_test('s3:delimiter', ['/', ''])], 2)), (some(READS), [existing]),
        (some(['s3:PutObject', 's3:PutObjectTagging']), [written]), (['s3:PutObject', 's3:PutObjectRetention'], [days]),
        (some(['s3:GetObject', 's3:DeleteObject', 's3:DeleteObjectVersion']), [text_test('s3:versionid', ['', '*', '?*'])]),
        (['s3:*'], [rng.choice([prefix, existing, written, days, general_test()])])])
    return actions, tests + [general_test()] * (rng.random() < 0.08)


def resource(bucket, allows):
    name = bucket or rng.choice([*BUCKETS, *BUCKETS, '*', '*', 'photos*', '*-logs', 'pay????', 'new-*', '${aws:username}-*'])
    rest = rng.choice(['', '', '/*', '/*', '*', '/', '/pub/*', '/pub/dir', '/pub/?.txt', '/*.jpg', '/home/${aws:username}/*',
                       '/home/${aws:userid}/a.txt', '/home/${jwt:sub}/*', '/home/${ldap:username}/*', '/*/deep/*',
                       *['/*', '*'] * (3 if allows else 0)])
    return 'arn:aws:s3:::' + name + (rest if rng.random() > 0.01 else '/${aws:UserAgent}/*')


def statement(bucket):
    allows = rng.random() < 0.7
    actions, tests = actions_and_tests(allows)
    result = {'Effect': 'Allow' if allows else 'Deny', 'Action': actions,
              'NotResource' if rng.random() < 0.12 else 'Resource': [resource(bucket, allows) for _ in range(rng.randint(1, 3))]}
    for operator, key, values in tests:
        result.setdefault('Condition', {}).setdefault(operator, {})[key] = values
    if bucket:
        result['Principal'] = {'AWS': [rng.choice(['*'] * 5 + ['alice'])]}
    return result


def policy(accepts, bucket=None):
    """Draws each statement until MinIO accepts it."""
    def document(statements):
        return json.dumps({'Version': '2012-10-17', 'Statement': statements}).encode()

    def accepted():
        return next(s for s in (statement(bucket) for _ in range(200)) if accepts(document([s])))
    return document([accepted() for _ in range(rng.randint(1, 4) + (2 if bucket else 0))])


def narrow_policy():
    """Conditions that see something else in a part, a copy or a batch than in a plain request.  Few drawn policies have such."""
    def where(operator, key, value):
        return {'resource': '*/*', 'Condition': {operator: {key: [value]}}}
    return session_policy(allow('s3:GetObject', **where('StringEquals', 's3:ExistingObjectTag/team', 'red')),
                          allow('s3:PutObject', **where('StringEquals', 's3:RequestObjectTag/team', 'red')),
                          allow('s3:PutObject', 'photos/*'), allow('s3:DeleteObject', **where('StringLike', 's3:versionid', '?*')),
                          allow('s3:*', **where('NumericLessThanEquals', 's3:object-lock-remaining-retention-days', '10')))


def set_up(minio, root):
    """The ids of all keys."""
    def admin(call, body=b'', **query):
        """The calls of the admin API that are not encrypted are much faster without mc."""
        return root.request('PUT', body=body, query=query, path='/minio/admin/v3/' + call)

    def mc(*words):
        minio.shell(shlex.join(['mc', *words]))

    def key_policy():
        return policy(lambda text: admin('add-canned-policy', text, name='trial').status == 200)

    def attach(name, is_group):
        chosen = ','.join(some([f'policy{i}' for i in range(POLICIES)] + ['readonly', 'readwrite', 'writeonly', 'diagnostics']))
        admin('set-user-or-group-policy', policyName=chosen, userOrGroup=name, isGroup=str(is_group).lower()).must()

    for bucket, has_versions in BUCKETS.items():
        root.create_bucket(bucket, {'x-amz-bucket-object-lock-enabled': 'true' if bucket == LOCKED else None})
        if has_versions:
            root.set_versioning(bucket)
        root.put(bucket, '', policy(lambda text, b=bucket: root.put(b, '', text, policy='').status < 300, bucket), policy='').must()
    for i in range(POLICIES):
        admin('add-canned-policy', key_policy(), name=f'policy{i}').must()
    for name in USERS:
        mc('admin', 'user', 'add', 'old', *key_of(name))
        if rng.random() < 0.9:
            attach(name, False)
    for i in range(GROUPS):
        members = {'group': f'group{i}', 'members': some(USERS, 4 if i else 1), 'isRemove': False}
        admin('update-group-members', json.dumps(members).encode()).must()
        attach(f'group{i}', True)
    accounts = [f'service{i}' for i in range(SERVICE_ACCOUNTS)]
    for i, name in enumerate(accounts):
        options = ['--policy', file_with(key_policy().decode())] if rng.random() < 0.75 else []
        mc('admin', 'user', 'svcacct', 'add', 'old', ROOT_KEY.id if i < 2 else rng.choice(USERS), '--access-key', name,
           '--secret-key', key_of(name).secret, *options)
    mc('admin', 'user', 'svcacct', 'disable', 'old', rng.choice(accounts))
    mc('admin', 'user', 'disable', 'old', rng.choice(USERS))
    mc('admin', 'group', 'disable', 'old', 'group0')
    admin('add-canned-policy', narrow_policy().encode(), name='narrow').must()
    mc('admin', 'user', 'add', 'old', *key_of('nora'))
    admin('set-user-or-group-policy', policyName='narrow', userOrGroup='nora', isGroup='false').must()
    return USERS + accounts + ['nora'] * 3


def operation(name, bucket):
    key, of_version = rng.choice(DIRECTORIES) + rng.choice(['w.txt', 'w.jpg']), BUCKETS[bucket] and rng.random() < 0.4
    read = rng.choice(list(OBJECTS))
    listing = {'prefix': rng.choice([None, *PREFIXES]), 'delimiter': rng.choice([None, '', '/']), 'max-keys': rng.choice([None, 5, 10, 50])}
    method, setting = rng.choice([('HEAD', None), ('DELETE', None), *(('GET', x) for x in (
        'location', 'uploads', 'policy', 'acl', 'versioning', 'tagging', 'lifecycle')),
        *(('PUT', x) for x in ('policy', 'versioning', 'tagging')), *[('PUT', 'cors'), ('DELETE', 'cors')] * bool(name)])
    reading = rng.choice([('GET', {})] * 3 + [('HEAD', {}), *(('GET', {x: ''}) for x in ('tagging', 'attributes', *['acl'] * bool(name)))])
    return rng.choice([
        *[('read', bucket, {'method': reading[0], 'key': read, 'query': reading[1], 'of_version': of_version and not read.endswith('/')})] * 5,
        *[('on_bucket', bucket, {'method': 'GET', 'query': {**listing, **rng.choice([{}, {'list-type': 2}, {'versions': ''}])}})] * 4,
        *[('on_bucket', bucket, {'method': method, 'query': {setting: ''} if setting else {}})] * 3,
        *[('upload', bucket, {'key': key, 'tags': rng.choice(TAGS)})] * 2,
        *[('delete', bucket, {'key': key, 'of_version': of_version, 'in_batch': rng.random() < 0.3})] * 2,
        ('copy', bucket, {'key': key, 'source': [rng.choice(list(BUCKETS)), rng.choice([x for x in OBJECTS if x[-1] != '/'])],
                          'tags': rng.choice([{}, {}, *TAGS])}),
        rng.choice([('part', bucket, {'key': key, 'tags': rng.choice(TAGS)}),
                    ('retain', LOCKED, {'key': key + '.kept', 'days': rng.choice([5, 20]), 'in_upload': bool(name) and rng.random() < 0.5})]),
        ('retag', bucket, {'key': key, 'before': rng.choice(TAGS), 'after': rng.choice(TAGS)}),
        rng.choice([('multipart', bucket, {'key': key}), ('list_buckets', '', {}),
                    ('create', rng.choice(['new-one', 'alice-own', 'admin-own', 'photos-new']), {'has_lock': rng.random() < 0.3})])])


def both_decide_alike(c):
    recording = os.environ.get('KEEP_AS') or os.path.join(temp_dir(), 'recording.zip')
    with Minio().up() as minio:
        root = OneShotClient(minio.s3, ROOT_KEY)
        names = set_up(minio, root) + [None] * 5
        minio.shell('mc admin cluster iam export old && mc admin cluster bucket export old')
        exports, site = [next(pathlib.Path(minio.home).rglob(x)) for x in ('*iam-info.zip', '*metadata.zip')], Site(root)
        requests = [[name, *operation(name, rng.choice(list(BUCKETS))),
                     {header: rng.choice(values) for header, values in (('user-agent', AGENTS), ('referer', REFERERS)) if rng.random() < 0.6},
                     rng.choice(SESSIONS) if name and rng.random() < (0.2 if name in USERS else 0.02) else None]
                    for name in rng.choices(names, k=REQUESTS)]
        record(recording, exports, requests, [site.decide(*x) for x in requests])
    with S3Server(o.dfs).up() as server:
        replay(c, server, recording)


checks = Checks()
run_cases(checks, [both_decide_alike])
checks.done()

#!/usr/bin/env python3
"""What somebody who comes from MinIO meets: warnings about policies that are set by hand, the buckets that a key with a policy sees,
and the response to `mc admin`.

sim: yes"""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.servers import S3Gateway, S3Server
from kit.s3.sts import allow, assume, deny, file_with, policy, set_policy

o = arguments(__doc__)
BUCKETS = ['carl', 'carl-logs', 'home', 'payroll', 'photos', 'team-a', 'team-abc']
NAME_THE_BUCKET = 'add "arn:aws:s3:::payroll" to Resource'


def warnings_of(text):
    return [x for x in server.must('s3', 'policy', 'dora', file_with(text)).splitlines() if 'warning' in x]


def harmful_differences_are_warnings(c):
    both = ['payroll', 'payroll/*']
    for statements, fix in (
            ([allow('s3:*'), deny('s3:*', 'payroll/*')], NAME_THE_BUCKET), ([allow('s3:*', 'payroll/*')], NAME_THE_BUCKET),
            ([allow(['s3:get*'], ['photos', 'photos/*', 'payroll/*'])], NAME_THE_BUCKET),
            ([allow('s3:*', 'payroll'), deny('s3:*', 'payroll/*')], NAME_THE_BUCKET),
            ([deny(None, 'payroll/*', NotAction='s3:Get*')], NAME_THE_BUCKET), ([allow('s3:*', '*/*')], 'add "arn:aws:s3:::*" to'),
            ([{'Effect': 'Allow', 'Action': 's3:*', 'NotResource': 'arn:aws:s3:::payroll/*'}], 'payroll" to NotResource'),
            ([deny('s3:GetObject', 'payroll/*')], 'add "s3:GetObjectVersion" to Action'),
            ([deny('s3:GetObjectVersion', 'payroll/*')], 'add "s3:GetObject" to Action'),
            ([deny('s3:DeleteObject', 'payroll/*'), deny('s3:DeleteObject*', 'photos/*')], '"s3:DeleteObjectVersion"'),
            ([deny('s3:GetObject', 'payroll/a'), deny('s3:GetObject*', 'payroll/[ab]')], 'add "s3:GetObjectVersion" to Action'),
            ([deny('s3:ListBucket', 'payroll')], '"s3:ListBucketVersions"'),
            ([deny(None, both, NotAction='s3:GetObject')], 'remove "s3:GetObject" from NotAction')):
        said = warnings_of(policy(*statements))
        c.ok(f'{statements} shows its fix', len(said) == 1 and fix in said[0], said)
    for statements in ([allow('s3:*', both)], [allow('s3:*', 'payroll/*'), allow('s3:*', 'payroll')], [allow('s3:*', ['pay*', 'payroll/*'])],
                       [allow('s3:*', 'payroll/march/*')], [allow('s3:ListBucket', 'payroll'), allow('s3:*Object', 'payroll/*')],
                       [allow('s3:*'), deny('s3:*', both)], [deny('s3:PutObject', 'payroll/*')], [deny('s3:GetObject*', 'payroll/*')],
                       [deny('s3:GetObject', 'payroll/*'), deny('s3:GetObjectVersion', 'payroll/*')]):
        c.equal(f'{statements} is harmless', warnings_of(policy(*statements)), [])
    c.equal("so is MinIO's dialect", warnings_of(json.dumps({'Dialect': 'MinIO', 'Statement': [deny('s3:GetObject', 'payroll/*')]})), [])


def policies_as_other_tools_print_them(c):
    plain = json.loads(policy(allow('s3:ListBucket', 'photos')))
    info = {'PolicyName': 'list', 'Policy': plain, 'CreateDate': '2026-01-01T00:00:00Z'}
    padded = {**plain, 'Statement': [{**plain['Statement'][0], 'NotAction': [], 'NotResource': []}]}
    with_json = {'status': 'success', 'policy': 'list', 'policyInfo': info}
    for what, written in ('policy info', info), ('with --json', with_json), ('RustFS', padded):
        c.equal(what, (warnings_of(json.dumps(written)), json.loads(server.must('s3', 'policy', 'dora'))), ([], plain))
    alone = policy({'Effect': 'Allow', 'Action': 's3:*', 'NotResource': []})
    c.equal('an empty list alone is still rejected', server.command('s3', 'policy', 'dora', file_with(alone))[0], 1)
    wrapped = file_with(json.dumps({'PolicyName': 'p', 'Policy': json.loads(policy(allow('s3:*', 'payroll/*')))}))
    declared = file_with(f'[key erin]\nid = erin\nsecret = erin-secret-0001\npolicyFile = {wrapped}\n')
    with S3Gateway(o.dfs, server.masters, ['-provision=' + declared]).up() as gateway:
        c.ok('provisioning takes that too, and warns', gateway.says(NAME_THE_BUCKET))
        c.equal('its policy', json.loads(server.must('s3', 'policy', 'erin')), json.loads(policy(allow('s3:*', 'payroll/*'))))


def names(s3, **query):
    return s3.request('GET', query=query).must().texts('Buckets/Bucket/Name')


def a_key_sees_what_it_can_use(c):
    carl = server.client(server.new_key('carl'))
    elsewhere = {'IpAddress': {'aws:SourceIp': '192.0.2.0/24'}}
    for statements, seen in (
            ([allow('s3:*', ['photos', 'photos/*'])], ['photos']), ([allow('s3:PutObject', 'photos/in/*.jpg')], ['photos']),
            ([allow('s3:GetObject', 'home/${aws:username}/*')], ['home']), ([allow('s3:GetObject', 'team-?/*')], ['team-a']),
            ([allow('s3:GetObject', ['${aws:username}/*', '${aws:username}-logs/*'])], ['carl', 'carl-logs']),
            ([allow('s3:GetObject', 'photos/a/*'), deny('s3:*', 'photos/a/*')], []), ([allow('s3:*', 'photos*', Condition=elsewhere)], []),
            ([allow('s3:ListBucket', 'home', Condition={'StringEquals': {'s3:prefix': 'p'}})], []),
            ([allow('s3:ListBucket', 'home', Condition={'StringEquals': {'s3:prefix': '', 's3:delimiter': '/'}})], ['home']),
            ([allow('s3:GetBucketLocation'), allow('s3:GetObject', 'photos/*')], ['photos']),
            ([allow('s3:Get*'), deny('s3:*', ['payroll', 'payroll/*', 'carl*', 'team*'])], ['home', 'photos']), ([deny('s3:PutObject')], [])):
        set_policy(server, 'carl', *statements)
        c.equal(f'{statements}', (names(carl), names(carl, prefix='p')), (seen, [x for x in seen if x[0] == 'p']))
    set_policy(server, 'carl', allow('s3:GetObject', ['team*', 'home/*']))
    server.must('s3', 'allow', 'carl', 'carl', 'read')
    c.equal('a right adds to it', names(carl), ['carl', 'home', 'team-a', 'team-abc'])
    pages = [carl.request('GET', query={'max-buckets': 2, 'continuation-token': after}) for after in (None, 'home')]
    c.equal('pages', [(x.texts('Buckets/Bucket/Name'), x.text('ContinuationToken')) for x in pages],
            [(['carl', 'home'], 'home'), (['team-a', 'team-abc'], None)])
    narrow = policy(allow('s3:ListAllMyBuckets'), allow('s3:GetObject', ['home/a/*', 'photos/*']))
    c.equal('a session needs both policies', [x for x in names(assume(carl, Policy=narrow)) if x != 'carl'], ['home'])


def the_search_for_buckets_is_bounded(c):
    fred = server.client(server.new_key('fred'))
    for i in range(80):
        admin.create_bucket(f'denied-{i}')
    long_names = [f'denied-*/{i:01000}' for i in range(16)]
    set_policy(server, 'fred', allow('s3:GetObject', [*long_names, 'home/fred/*', 'photos/*']), deny('s3:GetObject', 'denied-*/*'))
    c.equal('after many denied examples, it tries only the plain requests', names(fred), ['photos'])
    c.equal('a narrower list still finds the rest', names(fred, prefix='h'), ['home'])


def the_admin_api_names_its_replacement(c):
    mc = {'user-agent': 'MinIO (linux; amd64) madmin-go/3.0.70 mc/RELEASE'}

    def calls(headers):
        return [(x.status, b'dfs s3 key' in x.body) for x in (
            admin.get('minio', 'admin/v3/info', headers), admin.put('minio', 'admin/v3/add-user', b'x', headers, accessKey='a'),
            admin.put('minio', 'admin/v3/add-service-account', b'x', headers))]

    c.equal('for any client', calls(mc) + calls({}), [(501, True)] * 6)
    c.equal('another object is just missing', admin.get('minio', 'admin/a').code, 'NoSuchBucket')
    admin.create_bucket('minio')
    c.equal('for mc, even if a bucket is called minio', calls(mc), [(501, True)] * 3)
    c.equal('which keeps its objects', calls({}), [(404, False), (501, True), (200, False)])


checks = Checks()
with S3Server(o.dfs).up() as server:
    admin = server.client()
    for name in BUCKETS:
        admin.create_bucket(name)
    server.new_key('dora')
    run_cases(checks, [harmful_differences_are_warnings, a_key_sees_what_it_can_use, the_admin_api_names_its_replacement,
                       policies_as_other_tools_print_them, the_search_for_buckets_is_bounded])
checks.done()

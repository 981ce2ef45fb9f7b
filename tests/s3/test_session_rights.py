"""The policies of keys and sessions.  For every operation in the gateway's table, a session can do what both its policy and its
parent allow, and nothing else.
scale: asan
sim: yes"""
import collections
import functools
import os
import pathlib
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import document, tagging
from kit.s3.servers import S3Server
from kit.s3.sts import allow, arn, assume, deny, file_with, policy, set_policy, sts
from kit.system import ROOT

o = arguments(__doc__)
Operation = collections.namedtuple('Operation', 'name method target subresource header action')
TABLE = ''.join(pathlib.Path(ROOT, 'gateway/s3/api', x).read_text() for x in ('operations.c', 'admin.c'))
ROWS = [Operation(*(x.strip('"') if x != 'NULL' else None for x in row))
        for row in re.findall(r'"(\w+)", HTTP_(\w+), S3_ON_(\w+), ([^,]+), ([^,]+), ("[^"]*")', TABLE)]
FOR_TRASH = [x for x in ROWS if x.subresource == 'S3_TRASH_SUBRESOURCE']  # their rights differ; see test_trash_requests.py
OPERATIONS = [x for x in ROWS if x.action and x not in FOR_TRASH]
FOR_ADMINS = [x for x in ROWS if x.name.startswith('Dfs') and x not in FOR_TRASH]
ALSO_NEEDS = {'CopyObject': ['s3:GetObject'], 'UploadPartCopy': ['s3:GetObject'], 'GetObjectAttributes': ['s3:GetObject']}
ALL, DENIED = allow('s3:*'), (403, 'AccessDenied')


def attempt(s3, op, bucket):
    """The outcome of the operation.  Settings get no valid document, so that they change nothing."""
    if op.name == 'PostObject':
        fields = s3.form_signature([{'bucket': bucket}, {'key': 'k'}])
        return s3.post_form(bucket, {'key': 'k', **fields}, b'data').outcome
    if op.name == 'DeleteObjects':
        response = s3.delete_many(bucket, ['absent'])
        return DENIED if response.status == 200 and response.text('Error/Code') == 'AccessDenied' else response.outcome
    query = {op.subresource: '0' * 15 + '1' if op.subresource == 'uploadId' else ''} if op.subresource else {}
    if op.name.startswith('UploadPart'):
        query['partNumber'] = 1
    headers = {'x-amz-copy-source': op.header and f'{bucket}/source', 'x-amz-object-attributes': 'ETag'}
    key = '' if op.target != 'OBJECT' else 'absent' if op.name == 'DeleteObject' else 'k'
    if op.name == 'DeleteBucketPolicy' and bucket == 'open':
        response = s3.delete(bucket, policy='')
        admin.put(bucket, '', OPEN_POLICY, policy='').must()
        return response.outcome
    response = s3.request(op.method, '' if op.target == 'SERVICE' else bucket, key, b'', headers, query)
    return DENIED if (op.method, response.status) == ('HEAD', 403) else response.outcome


@functools.cache
def session(parent, text):
    return assume(parent, Policy=text)


def the_table_is_complete(c):
    c.equal('every row is understood', len(ROWS), len(re.findall(r', HTTP_[A-Z]+,', TABLE)))
    c.equal('only a preflight has no action', [x.name for x in ROWS if x not in OPERATIONS + FOR_ADMINS + FOR_TRASH], ['Preflight'])


def every_operation(c, name, bucket):
    """An operation that is allowed has the same outcome as for the parent.  Everybody may do everything in the bucket `open`."""
    parent, refused = PARENTS[name], 0
    for op in OPERATIONS:
        want = attempt(parent, op, bucket)
        refused += want == DENIED
        policies = {
            'no policy': (None, want),
            'everything': (policy(ALL), want),
            'only its action': (policy(allow([op.action, *ALSO_NEEDS.get(op.name, [])])), want),
            'all other actions': (policy(allow(None, NotAction=op.action)), DENIED),
            'a Deny': (policy(ALL, deny(op.action)), DENIED),
            'another bucket': (policy(allow('s3:*', ['other', 'other/*'])), DENIED),
            'another address': (policy(allow('s3:*', Condition={'IpAddress': {'aws:SourceIp': '192.0.2.0/24'}})), DENIED),
        }
        if op.target == 'OBJECT' or op.name in ('PostObject', 'DeleteObjects'):
            policies['another prefix'] = (policy(allow('s3:*', [bucket, bucket + '/other/*'])), DENIED)
        got = {what: attempt(session(parent, text), op, bucket) for what, (text, _) in policies.items()}
        c.equal(op.name, got, {what: outcome for what, (_, outcome) in policies.items()})
    least, most = {'admin': (0, 0), 'owner': (0, 0), 'reader': (20, 50), 'nobody': (len(OPERATIONS) - 2,) * 2}[name]
    c.ok('the parent is refused as often as its right implies', least <= refused <= most if bucket != 'open' else refused == 0, refused)


def every_action_in_the_policy_of_a_key(c):
    """The sessions are older than the policies, and have their parents' present rights."""
    strong, weak = (server.client(server.new_key(*x)) for x in (('strong', '-admin'), ('weak',)))
    strong_session, weak_session = (assume(x, Policy=policy(ALL)) for x in (strong, weak))
    for action in sorted({x.action for x in OPERATIONS}):
        operations = [x for x in OPERATIONS if x.action == action]
        set_policy(server, 'strong', ALL, deny(action))
        set_policy(server, 'weak', allow([action, 's3:GetObject']))
        for op in operations:
            c.equal(f'{op.name} is denied to an admin, even where everybody may do it',
                    [attempt(x, op, bucket) for x in (strong, strong_session) for bucket in ('closed', 'open')], [DENIED] * 4)
            want = attempt(admin, op, 'closed') if op.name != 'CreateBucket' else (409, 'BucketAlreadyExists')
            c.equal('and allowed to a key without a right', [attempt(x, op, 'closed') for x in (weak, weak_session)], [want] * 2)
    set_policy(server, 'strong')
    set_policy(server, 'weak')
    c.equal('`none` removes a policy', (strong.get('closed').status, weak_session.get('closed', 'k').status), (200, 403))


def only_an_unrestricted_admin_manages_keys(c):
    limited = server.client(server.new_key('limited', '-admin'))
    set_policy(server, 'limited', deny('s3:DeleteBucket'))
    senders = [assume(admin), assume(admin, Policy=policy(ALL)), limited, PARENTS['owner'], admin.with_key(None)]
    for op in FOR_ADMINS:
        c.equal(op.name, [attempt(x, op, 'open') for x in senders], [DENIED] * len(senders))
        c.equal('the admin may, with arguments', attempt(admin, op, 'open'), (200, None) if op.method == 'GET' else (400, 'InvalidArgument'))
    listed = admin.get('', **{'dfs-keys': ''}).must()
    c.ok('the list has no secret', b'limited' in listed.body and limited.key.secret.encode() not in listed.body)
    for method, bucket, what, name, value, code in (
            ('PUT', '', 'keys', '<b>', 'plain', 'InvalidArgument'), ('PUT', '', 'keys', 'new', 'root', 'InvalidArgument'),
            ('PUT', '', 'keys', 'owner', 'admin', 'EntityAlreadyExists'), ('DELETE', '', 'keys', 'admin', None, 'InvalidRequest'),
            ('DELETE', '', 'keys', 'absent', None, 'InvalidArgument'), ('PUT', 'closed', 'right', 'absent', 'own', 'InvalidArgument'),
            ('PUT', 'absent', 'right', 'owner', 'own', 'NoSuchBucket'), ('PUT', 'closed', 'quota', None, '-1', 'InvalidArgument')):
        query = {'dfs-' + what: '', 'x-amz-dfs-key': name, 'x-amz-dfs-value': value}
        c.equal(f'{method} {query}', admin.request(method, bucket, query=query).code, code)


def further_actions_of_a_request(c):
    bucket = admin.create_bucket('locked', {'x-amz-bucket-object-lock-enabled': 'true'})
    lock = {'x-amz-object-lock-mode': 'GOVERNANCE', 'x-amz-object-lock-retain-until-date': '2100-01-01T00:00:00Z'}
    version = admin.put(bucket, 'own/locked', b'', lock).must().version
    admin.put(bucket, 'foreign', b'', {'x-amz-tagging': 'team=a'}).must()
    s3 = assume(admin, Policy=policy(allow(['s3:GetObject', 's3:PutObject', 's3:DeleteObject*'], 'locked/own/*')))
    upload = s3.create_upload(bucket, 'own/parts')
    c.equal("a copy's source", [s3.copy(bucket, 'own/copy', *x).status for x in ((bucket, 'foreign'), ('closed', 'k'), ('open', 'k'))],
            [403] * 3)
    c.equal("a part's source", s3.copy(bucket, 'own/parts', bucket, 'foreign', uploadId=upload, partNumber=1).outcome, DENIED)
    batch = s3.delete_many(bucket, ['own/a', 'foreign']).must()
    c.equal('each key of a batch', (batch.texts('Deleted/Key'), batch.texts('Error/Key')), (['own/a'], ['foreign']))
    c.equal('a batch in another bucket', s3.delete_many('closed', ['k']).outcome, DENIED)
    c.equal('a missing key is not revealed', s3.get(bucket, 'own/absent').outcome, DENIED)
    for headers in ({'x-amz-acl': 'public-read'}, {'x-amz-tagging': 'a=b'}, lock):
        c.equal(f'an upload with {list(headers)}', s3.put(bucket, 'own/new', b'', headers).outcome, DENIED)
    bypass = {'x-amz-bypass-governance-retention': 'true'}
    c.equal('the bypass of governance', s3.delete(bucket, 'own/locked', bypass, versionId=version).outcome, DENIED)
    c.equal('which its action allows', assume(admin, Policy=policy(ALL)).delete(bucket, 'own/locked', bypass, versionId=version).status, 204)

    tagger = server.client(server.new_key('tagger', locked='write'))
    guard = deny('s3:PutObjectTagging', Condition={'StringEquals': {'s3:ExistingObjectTag/team': 'a'}})
    c.equal('existing tags, for a session', assume(tagger, Policy=policy(ALL, guard)).put(bucket, 'foreign', tagging({}), tagging='').outcome,
            DENIED)
    set_policy(server, 'tagger', guard)
    c.equal('and for a key', [tagger.put(bucket, x, tagging({}), tagging='').status for x in ('foreign', 'own/parts')], [403, 404])


def buckets_are_created_and_listed(c):
    s3 = server.client(server.new_key('maker'))
    set_policy(server, 'maker', allow('s3:CreateBucket', 'made-*'))
    c.equal('a policy lets a key create some buckets', [s3.put(x).status for x in ('made-1', 'made-1', 'unmade')], [200, 200, 403])
    c.equal('it lists those that it owns', s3.get('').texts('Buckets/Bucket/Name'), ['made-1'])
    c.equal('its session cannot create others', assume(s3, Policy=policy(ALL)).put('unmade').outcome, DENIED)
    c.equal('nor can the narrow session of an admin', assume(admin, Policy=policy(allow('s3:*', 'made-*'))).put('unmade').outcome, DENIED)
    narrow = assume(admin, Policy=policy(allow('s3:CreateBucket')))
    tags = document('CreateBucketConfiguration', {'Tags': {'Tag': {'Key': 'a', 'Value': 'b'}}})
    for body, headers in ((b'', {'x-amz-acl': 'public-read-write'}), (b'', {'x-amz-bucket-object-lock-enabled': 'true'}), (tags, {})):
        c.equal(f'a setting needs its own action: {headers or "tags"}', narrow.put('unmade', '', body, headers).outcome, DENIED)
    set_policy(server, 'maker', allow('s3:ListAllMyBuckets'))
    c.equal('an Allow shows all buckets', *(x.get('').texts('Buckets/Bucket/Name') for x in (s3, admin)))


def the_policy_of_the_bucket_applies_to_a_role(c):
    bucket = admin.create_bucket('homes')
    server.must('s3', 'role', 'new', 'guest', '-trust', 'nobody')
    s3 = assume(PARENTS['nobody'], 'guest')
    admin.put(bucket, '', policy(allow('s3:PutObject', 'homes/${aws:username}/*', Principal={'AWS': 'guest'}),
                                 deny('s3:PutObject', 'homes/*.exe', Principal='*')).encode(), policy='').must()
    c.equal('by its name', [s3.put(bucket, x).status for x in ('guest/a', 'nobody/a')], [200, 403])
    set_policy(server, 'guest', ALL)
    c.equal("a Deny of the bucket outweighs the role's Allow", [s3.put(bucket, x).status for x in ('a', 'a.exe')], [200, 403])


def a_role_has_the_values_of_aws(c):
    bucket = admin.create_bucket('values')
    server.must('s3', 'role', 'new', 'crew', '-trust', 'nobody')
    s3 = assume(PARENTS['nobody'], 'crew')
    userid = sts(s3, 'GetCallerIdentity').text('*/UserId')
    role_id = userid.removesuffix(':test')

    def permits(*statements, key='k', client=s3):
        admin.put(bucket, '', policy(*statements).encode(), policy='').must()
        return client.put(bucket, key).status == 200

    def rule(effect=allow, resource='values/*', principal='*', **more):
        return effect('s3:PutObject', resource, Principal={'AWS': principal}, **more)
    session = 'arn:aws:sts::1:assumed-role/crew/'
    for principal, expected in ((arn('path/crew'), True), (arn('other'), False), (session + 'test', True), (session + 'other', False)):
        c.equal(principal, permits(rule(principal=principal)), expected)
    c.ok('the ARN of a role names no key', not permits(rule(principal=arn('nobody')), client=PARENTS['nobody']))
    c.equal('${aws:userid}', [permits(rule(resource='values/${aws:userid}'), key=x) for x in (userid, role_id)], [True, False])
    c.ok('no ${aws:username}', not permits(rule(resource='values/${aws:username}'), key='crew'))
    for condition in ({'StringLike': {'aws:userid': role_id + ':*'}}, {'Null': {'aws:username': 'true'}},
                      {'ArnLike': {'aws:PrincipalArn': 'arn:aws:iam::*:role/crew'}}):
        c.ok(str(condition), permits(rule(Condition=condition)))
    c.ok('a Deny of all others', permits(rule(), rule(deny, Condition={'StringNotLike': {'aws:userid': role_id + ':*'}})))
    for old in ({'aws:username': 'crew'}, {'aws:userid': role_id}):
        c.ok('a Deny that was written for 0.3.0 holds', not permits(rule(), rule(deny, Condition={'StringEquals': old})))
        c.ok('and so does an exception from an Allow', not permits(rule(Condition={'StringNotEquals': old})))
    for variable, value in (('${aws:username}', 'crew'), ('${aws:userid}', role_id)):
        all_but = rule()
        del all_but['Resource']
        all_but['NotResource'] = 'arn:aws:s3:::values/' + variable
        for statements in ([rule(), rule(deny, 'values/' + variable)], [all_but]):
            c.equal(f'a resource stays excluded by {variable}', [permits(*statements, key=x) for x in (value, 'k')], [False, True])
        listing = allow('s3:ListBucket', bucket, Principal='*', Condition={'StringNotEquals': {'s3:prefix': variable}})
        admin.put(bucket, '', policy(listing).encode(), policy='').must()
        c.equal('and so does a prefix', [s3.get(bucket, prefix=x).status for x in (value, 'k')], [403, 200])


def a_role_is_no_way_around_a_deny_of_everything(c):
    s3 = server.client(server.new_key('barred'))
    server.must('s3', 'role', 'new', 'way-out', '-trust', 'barred')
    for statement, status in (
            (deny('*'), 403), (deny(None, NotAction='s3:GetObject'), 403),
            ({'Effect': 'Deny', 'Action': '*', 'NotResource': 'arn:aws:s3:::open'}, 403),
            (deny('*', Condition={'NotIpAddress': {'aws:SourceIp': '192.0.2.0/24'}}), 403),
            (deny('*', Condition={'IpAddress': {'aws:SourceIp': '192.0.2.0/24'}}), 200),
            (deny('s3:*'), 200), ({'Effect': 'Deny', 'Action': '*', 'Resource': 'arn:aws:s3:::*'}, 200), (allow('*'), 200)):
        set_policy(server, 'barred', statement)
        c.equal(str(statement), sts(s3, 'AssumeRole', RoleArn=arn('way-out')).status, status)


def policies_written_for_aws_and_minio(c):
    s3, in_prefix = server.client(server.new_key('moved')), {'StringLike': {'s3:prefix': 'table/*'}}
    partial = allow(['s3:ListBucket', 's3:GetBucketLocation', 's3:GetObject'], ['closed', 'closed/*'], Condition=in_prefix)
    c.ok('a key that fits only some actions is a warning',
         'does not allow that action' in server.must('s3', 'policy', 'moved', file_with(policy(partial))))
    for client in (s3, assume(admin, Policy=policy(partial))):
        c.equal('and only those are allowed', [x.status for x in (
            client.get('closed', prefix='table/'), client.get('closed'), client.get('closed', 'source', prefix='table/'))], [200, 403, 403])
    unfit = allow('s3:GetObject', Condition=in_prefix)
    c.equal('one that fits no action, or is in a Deny, is rejected',
            [server.command('s3', 'policy', 'moved', file_with(policy(*x)))[0]
             for x in ([unfit], [unfit, partial], [partial, unfit], [{**partial, 'Effect': 'Deny'}])], [1] * 4)
    for effect, actions, status in (('Allow', ['admin:*'], 0), ('Deny', ['admin:CreateUser'], 0), ('Deny', ['admin:*', 's3:GetObject'], 1)):
        got, output = server.command('s3', 'policy', 'moved', file_with(policy({'Effect': effect, 'Action': actions}, allow('s3:GetObject'))))
        c.equal(f'{effect} of {actions}', (got, 'allow nothing' in output, s3.get('closed', 'source').status, s3.get('closed').status),
                (status, effect == 'Allow', 200, 403))


def the_command_rejects_bad_policies(c):
    set_policy(server, 'nobody', deny('s3:DeleteBucket'))
    for text, words in (('', 'is empty'), ('{', 'not JSON'), ('{\0}\0', 'UTF-16'),
                        (policy(allow('s3:*', Principal='*')), 'Principal'), (policy(allow('s3:Misspelled')), 'not one of'),
                        (policy(deny('s3:ListAllMyBuckets', 'closed')), 'only to the resource'), (' ' * 30000, 'larger')):
        status, output = server.command('s3', 'policy', 'nobody', file_with(text))
        c.ok(words, status == 1 and words in output, output)
    c.equal('the policy is kept, and shown', server.must('s3', 'policy', 'nobody').strip(), policy(deny('s3:DeleteBucket')))
    c.equal('a missing key or file', [server.command('s3', 'policy', *x)[0] for x in (('absent', 'none'), ('nobody', '/absent'), ())],
            [1, 1, 2])


OPEN_POLICY = policy(allow('s3:*', ['open', 'open/*'], Principal='*')).encode()
checks = Checks()
with S3Server(o.dfs, ['-s3.partitions=2']).up() as server:
    admin = server.client()
    for name, acl in (('closed', 'private'), ('open', 'public-read-write')):
        admin.create_bucket(name, {'x-amz-acl': acl})
        for key in ('k', 'source'):
            admin.put(name, key, b'data', {'x-amz-acl': acl}).must()
    admin.put('open', '', OPEN_POLICY, policy='').must()
    PARENTS = {'admin': admin, **{name: server.client(server.new_key(name, **rights)) for name, rights in (
        ('owner', {'closed': 'own', 'open': 'own'}), ('reader', {'closed': 'read'}), ('nobody', {}))}}
    run_cases(checks, [the_table_is_complete, *((every_operation, x, 'closed') for x in PARENTS), (every_operation, 'nobody', 'open'),
                       every_action_in_the_policy_of_a_key, only_an_unrestricted_admin_manages_keys, further_actions_of_a_request,
                       buckets_are_created_and_listed, the_policy_of_the_bucket_applies_to_a_role, policies_written_for_aws_and_minio,
                       a_role_is_no_way_around_a_deny_of_everything, a_role_has_the_values_of_aws, the_command_rejects_bad_policies])
checks.done()

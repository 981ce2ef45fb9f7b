"""Who may run which operation: every row of the operation table against every right, canned ACL and kind of policy.
scale: asan
sim: yes"""
import json
import os
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import document
from kit.s3.servers import S3Server
from kit.system import ROOT
from kit.wait import eventually

o = arguments(__doc__)
DENIED = (403, 'AccessDenied')

# The operations that each right adds to the one before it.
ANYBODY = {'Preflight'}
ANY_KEY = {'ListBuckets', 'CreateBucket'}  # of a bucket that exists, which changes nothing
GETS = {'GetObject', 'HeadObject', 'GetObjectAttributes'}
LISTS = {'HeadBucket', 'ListObjects', 'ListObjectVersions', 'ListMultipartUploads'}
READ = GETS | LISTS | {
    'GetObjectTagging', 'GetObjectAcl', 'GetObjectRetention', 'GetObjectLegalHold', 'GetBucketLocation', 'GetBucketAcl', 'GetBucketTagging',
    'GetBucketVersioning', 'GetBucketCors', 'GetBucketLifecycle', 'GetObjectLockConfiguration', 'GetBucketEncryption',
    'GetBucketAccelerate', 'GetBucketLogging', 'GetBucketNotification', 'GetBucketOwnershipControls', 'GetBucketReplication',
    'GetBucketRequestPayment', 'GetBucketWebsite', 'GetPublicAccessBlock', 'GetBucketPolicyStatus'}
PUTS = {'PutObject', 'PostObject', 'CopyObject', 'CreateMultipartUpload', 'UploadPart', 'UploadPartCopy', 'ListParts',
        'CompleteMultipartUpload', 'AbortMultipartUpload', 'DeleteObject', 'DeleteObjects'}
WRITE = PUTS | {'PutObjectTagging', 'DeleteObjectTagging', 'PutObjectAcl', 'PutObjectRetention'}
POLICY = {'GetBucketPolicy', 'PutBucketPolicy', 'DeleteBucketPolicy'}
OWN = POLICY | {'PutObjectLegalHold', 'DeleteBucket', 'PutBucketAcl', 'PutBucketTagging', 'DeleteBucketTagging', 'PutBucketVersioning',
                'PutBucketCors', 'DeleteBucketCors', 'PutBucketLifecycle', 'DeleteBucketLifecycle', 'PutObjectLockConfiguration',
                'PutBucketEncryption', 'DeleteBucketEncryption', 'PutBucketOwnershipControls', 'DeleteBucketOwnershipControls',
                'PutPublicAccessBlock', 'DeletePublicAccessBlock', 'PutBucketNotification'}
ALL = ANYBODY | ANY_KEY | READ | WRITE | OWN

# From AWS's API reference: the action of each operation that does not have the action's own name.
ACTIONS = {name: action for action, names in {
    'GetObject': 'HeadObject', 'ListBucket': 'HeadBucket ListObjects', 'ListBucketVersions': 'ListObjectVersions',
    'ListBucketMultipartUploads': 'ListMultipartUploads', 'ListMultipartUploadParts': 'ListParts', 'DeleteObject': 'DeleteObjects',
    'PutObject': 'PostObject CopyObject CreateMultipartUpload UploadPart UploadPartCopy CompleteMultipartUpload',
    'PutBucketTagging': 'DeleteBucketTagging', 'PutBucketCORS': 'DeleteBucketCors', 'GetLifecycleConfiguration': 'GetBucketLifecycle',
    'PutLifecycleConfiguration': 'PutBucketLifecycle DeleteBucketLifecycle', 'GetEncryptionConfiguration': 'GetBucketEncryption',
    'PutEncryptionConfiguration': 'PutBucketEncryption DeleteBucketEncryption', 'GetAccelerateConfiguration': 'GetBucketAccelerate',
    'GetBucketObjectLockConfiguration': 'GetObjectLockConfiguration', 'PutBucketObjectLockConfiguration': 'PutObjectLockConfiguration',
    'GetReplicationConfiguration': 'GetBucketReplication', 'GetBucketPublicAccessBlock': 'GetPublicAccessBlock',
    'PutBucketPublicAccessBlock': 'PutPublicAccessBlock DeletePublicAccessBlock', 'PutBucketOwnershipControls': 'DeleteBucketOwnershipControls',
}.items() for name in names.split()}

with open(os.path.join(ROOT, 'gateway/s3/api/operations.c')) as f:
    TABLE = f.read()
# DeleteBucketPolicy comes last, so that a policy lasts for all others.
OPERATIONS = sorted(re.findall(r'\{"(\w+)", HTTP_(\w+), S3_ON_(\w+), (?:NULL|"([\w-]+)"), (\w+),', TABLE),
                    key=lambda row: row[0] == 'DeleteBucketPolicy')


def is_allowed(s3, bucket, name, method, target, subresource, header):
    """An operation that is allowed may still fail, because most get no valid document.  Only `victim` is ever changed."""
    key, body, headers = '' if target != 'OBJECT' else 'kept' if method in ('GET', 'HEAD') else 'victim', b'', {}
    query = {subresource: '0000000000000001' if subresource == 'uploadId' else ''} if subresource else {}
    if name.startswith('UploadPart'):
        query['partNumber'] = 1
    if header != 'NULL':
        headers['x-amz-copy-source'] = '/source/public'
    if name == 'GetObjectAttributes':
        headers['x-amz-object-attributes'] = 'ETag'
    if name == 'DeleteObjects':
        body = document('Delete', {'Object': {'Key': 'victim'}})
    if name == 'PostObject':
        return s3.post_form(bucket, {'key': 'victim', **s3.form_signature([{'bucket': bucket}, {'key': 'victim'}])}, b'').status != 403
    r = s3.request(method, bucket if target != 'SERVICE' else '', key, body, headers, query)
    assert r.status < 500 and r.code not in ('SignatureDoesNotMatch', 'InvalidAccessKeyId'), (name, r)
    return r.code != 'AccessDenied' and (method != 'HEAD' or r.status != 403) and b'<Code>AccessDenied' not in r.body


def check_allowed(c, who, key, bucket, expected):
    with server.client(key) as s3:
        allowed = {row[0] for row in OPERATIONS if is_allowed(s3, bucket, *row)}
    expected = expected | ANYBODY | (ANY_KEY if key else set())
    c.ok(who, allowed == expected, f'also allowed: {sorted(allowed - expected)}, denied: {sorted(expected - allowed)}')


def new_bucket(name, acl='private', object_acl='private'):
    admin.put(admin.create_bucket(name, {'x-amz-acl': acl}), 'kept', b'x', {'x-amz-acl': object_acl}).must()
    return name


def statement(effect, action='s3:*', resource='*', principal='*', **conditions):
    return {'Effect': effect, 'Principal': {'AWS': principal}, 'Action': action, 'Resource': 'arn:aws:s3:::' + resource,
            'Condition': conditions}


def put_policy(bucket, *statements):
    return admin.put(bucket, '', json.dumps({'Version': '2012-10-17', 'Statement': statements}).encode(), policy='')


def every_operation_is_classified(c):
    c.equal('the rows that were recognised', len(OPERATIONS), TABLE.count('", HTTP_'))
    c.equal('the operations that only one side has', {row[0] for row in OPERATIONS} ^ ALL, set())


def rights_of_keys(c):
    b, other = new_bucket('rights'), new_bucket('other')
    check_allowed(c, 'anonymous', None, b, set())
    check_allowed(c, 'a key that may create buckets and owns another', server.new_key('neighbour', '-create', **{other: 'own'}), b, set())
    for right, expected in (('read', READ), ('write', READ | WRITE), ('own', ALL)):
        check_allowed(c, right, server.new_key(f'may-{right}', **{b: right}), b, expected)
    check_allowed(c, 'an admin', server.new_key('second-admin', '-admin'), b, ALL)


def creating_buckets(c):
    maker = server.client(server.new_key('maker', '-create'))
    c.equal('without the right', [server.client(x).put('made').outcome for x in (None, stranger)], [DENIED] * 2)
    maker.put(maker.create_bucket('made'), 'kept').must()
    check_allowed(c, 'the creator', maker.key, 'made', ALL)
    server.must('s3', 'allow', 'maker', 'made', 'none')
    c.ok('the creator can lose the right, also to its own objects', eventually(lambda: maker.get('made', 'kept').outcome == DENIED))


def canned_acls(c):
    for key in (None, stranger):
        who = 'stranger' if key else 'anonymous'
        check_allowed(c, f'{who}, public-read bucket', key, new_bucket(f'read-{who}', 'public-read'), LISTS)
        check_allowed(c, f'{who}, public-read-write bucket', key, new_bucket(f'write-{who}', 'public-read-write'), LISTS | PUTS)
        check_allowed(c, f'{who}, public-read-write object', key, new_bucket(f'object-{who}', 'private', 'public-read-write'), GETS)
    anybody = server.client(None)
    c.equal('a public-read-write bucket keeps its versions', anybody.delete('write-anonymous', 'kept', versionId='null').outcome, DENIED)
    server.must('s3', 'bucket', new_bucket('public'), '-public')
    c.ok('-public takes effect', eventually(lambda: anybody.get('public', 'kept').status == 200))
    check_allowed(c, '-public', None, 'public', GETS)
    c.equal('-public does not cover versions', anybody.get('public', 'kept', versionId='null').outcome, DENIED)


def a_policy_covers_every_operation(c):
    b = new_bucket('policy', 'public-read-write', 'public-read')
    put_policy(b, statement('Allow'), statement('Deny')).must()
    check_allowed(c, 'Deny, anonymous', None, b, set())
    check_allowed(c, 'Deny, the owner', server.new_key('owner', **{b: 'own'}), b, set())
    check_allowed(c, 'Deny, an admin', admin.key, b, POLICY)
    c.equal('the admin has removed the policy', admin.get(b, 'kept').status, 200)
    b = new_bucket('allowed')
    put_policy(b, statement('Allow', principal='arn:aws:iam:::user/stranger')).must()
    check_allowed(c, 'Allow for a key, anonymous', None, b, set())
    check_allowed(c, 'Allow for a key, that key', stranger, b, ALL)


def each_operation_has_its_action(c):
    b, wrong = new_bucket('actions'), []
    with server.client(stranger) as s3:
        for row in (x for x in OPERATIONS if x[0] not in ANYBODY | ANY_KEY):
            action, resource = 's3:' + ACTIONS.get(row[0], row[0]), b + '/*' if row[2] == 'OBJECT' or row[1] == 'POST' else b
            needed = [action, 's3:GetObject'] if row[0] == 'GetObjectAttributes' else action
            put_policy(b, statement('Allow', needed, resource, 'stranger')).must()
            is_enough = is_allowed(s3, b, *row)
            put_policy(b, statement('Allow', principal='stranger'), statement('Deny', action, resource, 'stranger')).must()
            if not is_enough or is_allowed(s3, b, *row):
                wrong.append(row[0])
    c.equal('operations that their action does not allow or deny', wrong, [])


def conditions_of_policies(c):
    b, anybody = new_bucket('conditions'), server.client(None)
    put_policy(b, statement('Allow', 's3:ListBucket', b, StringLike={'s3:prefix': 'home/*'})).must()
    c.equal('s3:prefix', [anybody.get(b, prefix=x).status for x in ('home/a', 'home', None)], [200, 403, 403])
    for conditions, status in (({'IpAddress': {'aws:SourceIp': '127.0.0.0/8'}}, 200), ({'IpAddress': {'aws:SourceIp': '10.0.0.0/8'}}, 403),
                               ({'Bool': {'aws:SecureTransport': 'false'}}, 200), ({'Bool': {'aws:SecureTransport': 'true'}}, 403)):
        put_policy(b, statement('Allow', 's3:GetObject', b + '/k*', **conditions)).must()
        c.equal(f'{conditions}', anybody.get(b, 'kept', {'x-forwarded-for': '127.0.0.9', 'x-forwarded-proto': 'https'}).status, status)
    put_policy(b, statement('Allow', 's3:GetObject')).must()
    c.equal('a version needs its own action', [anybody.get(b, 'kept', versionId=x).status for x in (None, 'null')], [200, 403])
    c.equal('a condition that cannot be enforced', put_policy(b, statement('Deny', StringLike={'aws:SourceVpc': '*'})).outcome,
            (400, 'MalformedPolicy'))
    c.equal('the old policy stays', anybody.get(b, 'kept').status, 200)


checks = Checks()
with S3Server(o.dfs).up() as server:
    admin, stranger = server.client(), server.new_key('stranger')
    admin.put(admin.create_bucket('source'), 'public', b'x', {'x-amz-acl': 'public-read'}).must()
    run_cases(checks, [every_operation_is_classified, rights_of_keys, creating_buckets, canned_acls, a_policy_covers_every_operation,
                       each_operation_has_its_action, conditions_of_policies])
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()

"""Ownership controls, the public access block and the blocking of SSE-C hold on every path.
sim: yes"""
import base64
import hashlib
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import document
from kit.s3.servers import S3Server

o = arguments(__doc__)
OK, DENIED, NO_ACLS = (200, None), (403, 'AccessDenied'), (400, 'AccessControlListNotSupported')
SWITCHES = ['BlockPublicAcls', 'IgnorePublicAcls', 'BlockPublicPolicy', 'RestrictPublicBuckets']
ALL_USERS = 'http://acs.amazonaws.com/groups/global/AllUsers'
PUBLIC = {'x-amz-acl': 'public-read'}
ENFORCED = {'x-amz-object-ownership': 'BucketOwnerEnforced'}


def put_block(s3, bucket, *switches):
    return s3.put(bucket, '', document('PublicAccessBlockConfiguration', dict.fromkeys(switches, True)), publicAccessBlock='')


def put_ownership(s3, bucket, value):
    return s3.put(bucket, '', document('OwnershipControls', {'Rule': {'ObjectOwnership': value}}), ownershipControls='')


def put_blocked_type(s3, bucket, value):
    rule = {'Rule': {'BlockedEncryptionTypes': {'EncryptionType': value}}}
    return s3.put(bucket, '', document('ServerSideEncryptionConfiguration', rule), encryption='')


def put_policy(bucket, *principals, **conditions):
    statements = [{'Effect': 'Allow', 'Principal': {'AWS': x}, 'Action': 's3:GetObject', 'Resource': f'arn:aws:s3:::{bucket}/*',
                   'Condition': conditions} for x in principals]
    return admin.put(bucket, '', json.dumps({'Version': '2012-10-17', 'Statement': statements}).encode(), policy='')


def is_public(bucket):
    return admin.get(bucket, policyStatus='').must().text('IsPublic') == 'true'


def uploads(s3, bucket, headers):
    """The outcomes of all ways to create an object."""
    fields = {'key': 'form', **headers}
    signature = s3.form_signature([{'bucket': bucket}, *({name: value} for name, value in fields.items())])
    form = s3.post_form(bucket, {**fields, **signature}, b'x')
    return {s3.put(bucket, 'put', b'x', headers).outcome, s3.copy(bucket, 'copy', bucket, 'kept', headers).outcome,
            s3.post(bucket, 'parts', b'', headers, uploads='').outcome, OK if form.status == 204 else form.outcome,
            s3.follow('PUT', s3.link('PUT', bucket, 'link', headers), b'x').outcome}


def acl_changes(bucket):
    """The outcomes of all ways to give the bucket or an object a public ACL."""
    grant = document('AccessControlPolicy', {'AccessControlList': {'Grant': {'Grantee': {'URI': ALL_USERS}, 'Permission': 'READ'}}})
    return {admin.put(bucket, key, body, headers, acl='').outcome for key in ('', 'kept')
            for body, headers in ((b'', PUBLIC), (b'', {'x-amz-grant-read': f'uri="{ALL_USERS}"'}), (grant, {}))}


def each_switch_does_only_its_job(c):
    for switch in [None, *SWITCHES]:
        by_acl, by_policy, by_option = (admin.create_bucket(f'{x}-{switch}'.lower()) for x in ('acl', 'policy', 'option'))
        admin.put(by_acl, headers={'x-amz-acl': 'public-read-write'}, acl='').must()
        put_policy(by_policy, '*', 'friend').must()
        server.must('s3', 'bucket', by_option, '-public')
        for b in (by_acl, by_policy, by_option):
            admin.put(b, 'kept', b'x', PUBLIC if b == by_acl else {}).must()
        upload = admin.create_upload(by_acl, 'early', PUBLIC)
        etag = admin.put_part(by_acl, 'early', upload, 1, b'x').must().headers['etag']
        for b in (by_acl, by_policy, by_option):
            put_block(admin, b, *filter(None, [switch])).must()
        c.equal(f'{switch}: is read back', admin.get(by_acl, publicAccessBlock='').rows('.'), [{x: str(x == switch).lower() for x in SWITCHES}])

        def expect(what, outcomes, stopped_by, switch=switch):
            c.equal(f'{switch}: {what}', outcomes, {DENIED if switch == stopped_by else OK})
        expect('using ACLs', {x.outcome for s3 in (anybody, stranger) for x in (
            s3.get(by_acl), s3.get(by_acl, 'kept'), s3.put(by_acl, 'new'))} | {stranger.copy('own', 'k', by_acl, 'kept').outcome},
               'IgnorePublicAcls')
        expect('setting ACLs', uploads(admin, by_acl, PUBLIC) | acl_changes(by_acl) | {admin.complete(by_acl, 'early', upload, [etag]).outcome},
               'BlockPublicAcls')
        expect('using policies', {x.outcome for b in (by_policy, by_option) for x in (
            anybody.get(b, 'kept'), stranger.get(b, 'kept'), stranger.copy('own', 'k', b, 'kept'))}, 'RestrictPublicBuckets')
        expect('a key that the policy names', {friend.get(by_policy, 'kept').outcome}, 'nothing')
        c.equal(f'{switch}: setting policies', [put_policy(by_policy, '*').status, server.command('s3', 'bucket', by_acl, '-public')[0]],
                [403, 1] if switch == 'BlockPublicPolicy' else [204, 0])
        c.equal(f'{switch}: the status', [is_public(b) for b in (by_acl, by_policy, by_option)], [True] * 3)
        admin.delete(by_policy, publicAccessBlock='').must()
        expect('without the block', {anybody.get(by_policy, 'kept').outcome}, 'nothing')


def private_settings_pass_the_block(c):
    b = admin.create_bucket('closed')
    admin.put(b, 'kept', b'x').must()
    admin.put(b, 'was-public', b'x', PUBLIC).must()
    admin.delete(b, 'was-public').must()
    put_block(admin, b, 'BlockPublicAcls').must()
    server.must('undo', f's3://{b}/was-public')
    c.equal('an undo restores no public ACL', [s3.get(b, 'was-public').outcome for s3 in (admin, anybody)], [OK, DENIED])
    put_block(admin, b, *SWITCHES).must()
    c.equal('private uploads', uploads(admin, b, {'x-amz-acl': 'private'}), {OK})
    c.equal('a policy for one address', put_policy(b, '*', IpAddress={'aws:SourceIp': '127.0.0.1/32'}).status, 204)
    c.equal('it is in effect, and not public', (anybody.get(b, 'kept').status, is_public(b)), (200, False))
    for content in ({'BlockPublicAcl': True}, {'BlockPublicAcls': 'yes'}, {'BlockPublicAcls': [True, False]}):
        c.equal(f'{content}', admin.put(b, '', document('PublicAccessBlockConfiguration', content), publicAccessBlock='').code, 'MalformedXML')


def ownership(c):
    def owners(key):
        return {admin.get(b, key, acl='').text('Owner/ID'), admin.get(b, prefix=key).text('Contents/Owner/ID'),
                admin.get(b, prefix=key, versions='').text('Version/Owner/ID')}

    b, handed_over = admin.create_bucket('owned', PUBLIC), {'x-amz-acl': 'bucket-owner-full-control'}
    writer = server.client(server.new_key('writer', **{b: 'write'}))
    writer.put(b, 'kept', b'x', PUBLIC).must()
    for value, owner in (('ObjectWriter', 'writer'), ('BucketOwnerPreferred', 'admin')):
        put_ownership(admin, b, value).must()
        c.equal(value, (uploads(writer, b, handed_over), owners('put'), owners('form'), owners('kept')), ({OK}, {owner}, {owner}, {'writer'}))
    c.equal('a public bucket cannot disable ACLs', [put_ownership(admin, b, 'BucketOwnerEnforced').code,
                                                    admin.put('unmade', headers={**ENFORCED, **PUBLIC}).code],
            ['InvalidBucketAclWithObjectOwnership'] * 2)
    c.equal('nor can a repeated creation', admin.put(b, headers=ENFORCED).code, 'InvalidBucketState')
    admin.put(b, headers={'x-amz-acl': 'private'}, acl='').must()
    put_ownership(admin, b, 'BucketOwnerEnforced').must()
    c.equal('an earlier ACL is disabled', (anybody.get(b, 'kept').outcome, owners('kept'), admin.get(b, 'kept', acl='').texts('.//Permission')),
            (DENIED, {'admin'}, ['FULL_CONTROL']))
    c.equal('no ACL can be set', uploads(writer, b, PUBLIC) | acl_changes(b), {NO_ACLS})
    c.equal('except that for the owner', uploads(writer, b, handed_over) | uploads(writer, b, {}), {OK})
    statement = {'Effect': 'Allow', 'Principal': {'AWS': 'stranger'}, 'Action': 's3:*', 'Resource': f'arn:aws:s3:::{b}/*'}
    admin.put(b, '', json.dumps({'Version': '2012-10-17', 'Statement': [statement]}).encode(), policy='').must()
    c.equal('private needs a right to the bucket', [uploads(s3, b, {'x-amz-acl': 'private'}) for s3 in (admin, writer, stranger)],
            [{OK}, {OK}, {NO_ACLS}])
    admin.delete(b, ownershipControls='').must()
    c.equal('the earlier ACL returns', (anybody.get(b, 'kept').outcome, owners('kept'), owners('put')), (OK, {'writer'}, {'admin'}))
    c.equal('at creation', admin.get(admin.create_bucket('born', ENFORCED), ownershipControls='').text('Rule/*'), 'BucketOwnerEnforced')
    c.equal('an unknown value', [put_ownership(admin, b, 'Nobody').status,
                                 admin.put('unmade', headers={'x-amz-object-ownership': 'Nobody'}).status], [400, 400])


def customer_keys(c):
    b, key = admin.create_bucket('ciphers'), bytes(32)
    headers = {'x-amz-server-side-encryption-customer-' + name: value for name, value in {
        'algorithm': 'AES256', 'key': base64.b64encode(key).decode(), 'key-md5': base64.b64encode(hashlib.md5(key).digest()).decode()}.items()}
    admin.put(b, 'kept', b'x').must()
    upload = admin.post(b, 'begun', b'', headers, uploads='').must().text('UploadId')
    etag = admin.put(b, 'begun', b'x', headers, uploadId=upload, partNumber=1).must().headers['etag']
    parts = document('CompleteMultipartUpload', {'Part': {'PartNumber': 1, 'ETag': etag}})
    for value, outcome in (('NONE', OK), ('SSE-C', DENIED)):
        put_blocked_type(admin, b, value).must()
        c.equal(value, (admin.get(b, encryption='').text('.//EncryptionType'), uploads(admin, b, headers)), (value, {outcome}))
    c.equal('an earlier object is readable', admin.get(b, 'put', headers).body, b'x')
    c.equal('an earlier upload cannot go on', [admin.put(b, 'begun', b'x', headers, uploadId=upload, partNumber=2).outcome,
                                               admin.post(b, 'begun', parts, headers, uploadId=upload).outcome], [DENIED] * 2)


checks = Checks()
with S3Server(o.dfs).up() as server:
    admin, anybody = server.client(), server.client(None)
    stranger, friend = server.client(server.new_key('stranger', '-create')), server.client(server.new_key('friend'))
    stranger.create_bucket('own')
    run_cases(checks, [each_switch_does_only_its_job, private_settings_pass_the_block, ownership, customer_keys])
checks.done()

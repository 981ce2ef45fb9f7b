"""A bucket policy does what it says on every path, or is rejected.  test_rights.py has the action of each operation.
sim: yes"""
import base64
import hashlib
import json
import os
import pathlib
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.backup.fixed_site import open_fixture
from kit.s3.client import Key
from kit.system import run
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import document, tagging
from kit.s3.servers import S3Server
from kit.system import temp_dir

o = arguments(__doc__)
ALL_USERS = 'http://acs.amazonaws.com/groups/global/AllUsers'
SSE = 'x-amz-server-side-encryption'
CUSTOMER = {SSE + '-customer-algorithm': 'AES256', SSE + '-customer-key': base64.b64encode(bytes(32)).decode(),
            SSE + '-customer-key-md5': base64.b64encode(hashlib.md5(bytes(32)).digest()).decode()}
LOCKED = {'x-amz-bucket-object-lock-enabled': 'true'}


def put_policy(s3, bucket, *statements):
    """A statement is (effect, actions without "s3:", the resource after the bucket's name, and perhaps conditions).  It is for 'app'."""
    policy = [{'Effect': effect, 'Principal': {'AWS': 'app'}, 'Action': ['s3:' + x for x in actions.split()],
               'Resource': f'arn:aws:s3:::{bucket}{rest}', 'Condition': conditions[0] if conditions else {}}
              for effect, actions, rest, *conditions in statements]
    return s3.put(bucket, '', json.dumps({'Version': '2012-10-17', 'Statement': policy}).encode(), policy='')


def begin(name, *statements, headers=None):
    """Clients of the admin and of 'app', and a new bucket with that policy."""
    s3 = server.client()
    put_policy(s3, s3.create_bucket(name, headers), *statements).must()
    return s3, server.client(app_key), name


def everything_but(actions, conditions, rest='/*'):
    return ('Allow', '*', '*'), ('Deny', actions, rest, conditions)


def denied(*responses):
    """A letter for each response: d if it is denied, and a dot if it is a success."""
    return ''.join('d' if r.status == 403 or b'<Code>AccessDenied' in r.body else '.' if r.status < 300 else '?' for r in responses)


def uploads(s3, b, headers):
    """The four ways to create an object with those headers.  The copy's source is 'source'."""
    fields = {'key': 'k', **headers}
    return denied(s3.put(b, 'k', b'x', headers), s3.post(b, 'k', b'', headers, uploads=''),
                  s3.copy(b, 'k', b, 'source', {'x-amz-tagging-directive': 'REPLACE', **headers}),
                  s3.post_form(b, {**fields, **s3.form_signature([{'bucket': b}, *({n: x} for n, x in fields.items())])}, b'x'))


def what_does_not_apply_is_rejected(c):
    s3 = server.client()
    b, private = s3.create_bucket('rejected'), {'StringNotLike': {'s3:prefix': 'private/*'}}
    for statement in (('Allow', 'GetObject', '/*', private), ('Deny', 'GetObject ListBucket', '*', private), ('Deny', 'GetObject', ''),
                      ('Deny', 'ListBucket', '/*'), ('Deny', 'DeleteObject', '/*', {'StringEquals': {'s3:ExistingObjectTag/a': 'b'}}),
                      ('Deny', 'ListAllMyBuckets', '*')):
        c.equal(f'{statement}', put_policy(s3, b, statement).outcome, (400, 'MalformedPolicy'))
    put_policy(s3, b, ('Allow', 'GetObject', '')).must()
    c.ok('an Allow on the wrong kind of resource is a warning', 'does not apply' in server.must('s3', 'bucket', b))
    c.equal('actions that dfs lacks', put_policy(s3, b, ('Deny', 'RestoreObject PutBucketWebsite CreateJob', '*')).status, 204)
    put_policy(s3, b, ('Allow', '*', '*', private)).must()
    c.ok('a condition that does not limit a wildcard is a warning', 'regardless of the key' in server.must('s3', 'bucket', b))


def some_requests_have_two_actions(c):
    s3, app, b = begin('two-actions', *everything_but('DeleteObjectVersion', {}, '/k'))
    s3.put(b, 'k', b'x').must()
    c.equal('deletes without versioning', denied(app.delete(b, 'k'), app.delete_many(b, ['k']), app.delete(b, 'other')), 'dd.')
    s3.set_versioning(b)
    c.equal('a delete marker', denied(app.delete(b, 'k')), '.')
    version = s3.put(b, 'k', b'x').must().version
    excluded = {'NotAction': ['s3:GetObjectAttributes', 's3:GetObjectVersionAttributes']}
    for elements, expected in (([excluded], '.dd'), ([excluded, {'Action': 's3:GetObjectAttributes'}], '..d'),
                               ([{'Action': ['s3:GetObject', 's3:GetObjectVersion']}], '...'), ([{'Action': 's3:Get*Attributes'}], 'ddd')):
        policy = [{'Effect': 'Allow', 'Principal': {'AWS': 'app'}, 'Resource': '*', **x} for x in elements]
        s3.put(b, '', json.dumps({'Statement': policy}).encode(), policy='').must()
        attributes = [app.get(b, 'k', {'x-amz-object-attributes': 'ETag'}, attributes='', versionId=x) for x in (None, version)]
        c.equal(f'attributes with {elements}', denied(app.get(b, 'k'), *attributes), expected)


def max_keys_may_be_absent(c):
    s3, app, b = begin('max-keys', ('Allow', '*', '*'))
    for operator, value, expected in (('Null', 'true', 'd..'), ('NumericLessThanIfExists', 10, 'dd.'), ('NumericGreaterThan', 10, 'd.d')):
        put_policy(s3, b, *everything_but('ListBucket', {operator: {'s3:max-keys': value}}, '')).must()
        c.equal(operator, denied(*(app.get(b, **{'max-keys': x}) for x in (None, '5', '1000'))), expected)


def a_deny_holds_for_the_null_version(c):
    actions = 'GetObject DeleteObject GetObjectAcl PutObjectAcl GetObjectTagging PutObjectTagging DeleteObjectTagging'
    s3, app, b = begin('null', *everything_but(actions, {}, '/private/*'), ('Deny', 'ListBucket', ''))
    key, null = 'private/a', {'versionId': 'null'}

    def attempts():
        s3.put(b, key, b'x').must()
        source, upload = {'x-amz-copy-source': f'{b}/{key}?versionId=null'}, app.create_upload(b, 'k')
        return denied(app.get(b, key, **null), app.head(b, key, **null), app.get(b, key, acl='', **null), app.get(b, key, tagging='', **null),
                      app.get(b, key, {'x-amz-object-attributes': 'ETag'}, attributes='', **null), app.put(b, 'k', b'', source),
                      app.put_part(b, 'k', upload, 1, b'', source), app.put(b, key, b'', {'x-amz-acl': 'private'}, acl='', **null),
                      app.put(b, key, tagging({}), tagging='', **null), app.delete(b, key, tagging='', **null),
                      app.delete_many(b, [{'Key': key, 'VersionId': 'null'}]), app.delete(b, key, **null))

    c.equal('without versioning', attempts(), 'd' * 12)
    c.equal('its list of versions', denied(app.get(b, versions=''), app.get(b, versions='', **null)), 'dd')
    s3.set_versioning(b, 'Suspended')
    c.equal('with versioning suspended', attempts(), 'd' * 12)
    s3.set_versioning(b)
    c.equal('with versioning, a version has its own actions', attempts() + denied(app.get(b, versions='')), '.' * 13)


def existing_tags_are_those_of_the_version(c):
    secret, public = {'StringEquals': {'s3:ExistingObjectTag/class': 'secret'}}, {'StringEquals': {'s3:ExistingObjectTag/class': 'public'}}
    for name, statements in (('tags-deny', everything_but('*', secret)),
                             ('tags-allow', [('Allow', '*', '/*', public), ('Allow', 'PutObject', '/*')])):
        s3, app, b = begin(name, *statements)
        s3.set_versioning(b)
        old = {key: s3.put(b, key, b'x', {'x-amz-tagging': 'class=' + first}).must().version
               for key, first in (('opened', 'secret'), ('closed', 'public'))}
        s3.put(b, 'opened', b'x', {'x-amz-tagging': 'class=public'}).must()
        s3.put(b, 'closed', b'x', {'x-amz-tagging': 'class=secret'}).must()
        upload = app.create_upload(b, 'k')
        for key, version, expected in (('opened', old['opened'], 'd'), ('closed', None, 'd'), ('opened', None, '.'),
                                       ('closed', old['closed'], '.')):
            v, source = {'versionId': version}, {'x-amz-copy-source': f'{b}/{key}' + (f'?versionId={version}' if version else '')}
            c.equal(f'{name}, {key}, {"old" if version else "current"}', denied(
                app.get(b, key, **v), app.head(b, key, **v), app.get(b, key, {'x-amz-object-attributes': 'ETag'}, attributes='', **v),
                app.get(b, key, acl='', **v), app.get(b, key, tagging='', **v), app.put_part(b, 'k', upload, 1, b'', source),
                app.put(b, 'k', b'', {**source, 'x-amz-tagging-directive': 'REPLACE'}),
                app.put(b, key, b'', {'x-amz-acl': 'private'}, acl='', **v), app.put(b, key, tagging({'class': 'public'}), tagging='', **v),
                app.delete(b, key, tagging='', **v)), expected * 10)
    c.equal('a missing object has no tags', denied(app.get(b, 'none', tagging=''), app.delete(b, 'none', tagging='')), 'dd')


def new_tags_count_wherever_they_come_from(c):
    s3, app, b = begin('new-tags', *everything_but('PutObject PutObjectTagging', {'StringNotEquals': {'s3:RequestObjectTag/team': 'a b'}}))
    good = {'x-amz-tagging': 'team=a%20b'}
    s3.put(b, 'source', b'x', {'x-amz-tagging': 'team=other'}).must()
    c.equal('headers', [uploads(app, b, x) for x in ({}, {'x-amz-tagging': 'team=other'}, good)], ['dddd', 'dddd', '....'])
    c.equal('a copy keeps the tags of its source, whatever its header says',
            denied(app.copy(b, 'copy', b, 'source', good), app.copy(b, 'copy', b, 'k')), 'd.')
    c.equal('a document', denied(*(app.put(b, 'k', tagging({'team': x}), good, tagging='') for x in ('other', 'a b'))), 'd.')
    app.put_multipart(b, 'k', [b'x'], good)
    upload = s3.create_upload(b, 'k')
    etag = s3.put_part(b, 'k', upload, 1, b'x').must().headers['etag']
    c.equal('an upload without the tag', denied(app.put_part(b, 'k', upload, 1, b'x', good), app.complete(b, 'k', upload, [etag], good)), 'dd')


def encryption_can_be_required(c):
    for name, headers in (('sse-s3', {SSE: 'AES256'}), ('sse-c', CUSTOMER)):
        s3, app, b = begin(name, *everything_but('PutObject', {'Null': {'s3:' + next(iter(headers)): 'true'}}))
        s3.put(b, 'source', b'x').must()
        c.equal(name, [uploads(app, b, x) for x in ({}, headers)], ['dddd', '....'])
        encrypted, plain, repeated = app.create_upload(b, 'k', headers), s3.create_upload(b, 'k'), headers if name == 'sse-c' else {}
        part = app.put_part(b, 'k', encrypted, 1, b'x', repeated).must()
        c.equal(f'{name}: parts are judged by their upload',
                denied(app.complete(b, 'k', encrypted, [part.headers['etag']]), app.put_part(b, 'k', plain, 1, b'x', headers)), '.d')
    s3, app, b = begin('sse-and-more', *everything_but('PutObject*', {'Null': {'s3:' + SSE: 'true'}}), headers=LOCKED)
    s3.put(b, 'source', b'x').must()
    more = {'x-amz-tagging': 'a=b', 'x-amz-acl': 'public-read', 'x-amz-object-lock-legal-hold': 'ON'}
    c.equal('with tags, an ACL and a lock', [uploads(app, b, x) for x in (more, {**more, SSE: 'AES256'})], ['dddd', '....'])


def an_acl_counts_in_every_spelling(c):
    public = {'StringLike': {'s3:x-amz-acl': 'public*'}}
    s3, app, b = begin('acls', *everything_but('PutObject PutObjectAcl PutBucketAcl', public, '*'))
    s3.put(b, 'source', b'x').must()
    spellings = [{'x-amz-acl': 'public-read'}, {'x-amz-grant-read': f'uri="{ALL_USERS}"'}, {'x-amz-acl': 'private'}]
    c.equal('uploads', [uploads(app, b, x) for x in spellings], ['dddd', 'dddd', '....'])
    body = document('AccessControlPolicy', {'AccessControlList': {'Grant': {'Grantee': {'URI': ALL_USERS}, 'Permission': 'READ'}}})
    for key in ('', 'source'):
        c.equal(f'the ACL of "{key}"', denied(app.put(b, key, body, acl=''), *(app.put(b, key, b'', x, acl='') for x in spellings)), 'ddd.')


def locks_count_in_headers_and_documents(c):
    s3, app, b = begin('locks', ('Deny', 'PutObject PutObjectLegalHold', '/*', {'StringEquals': {'s3:object-lock-legal-hold': 'ON'}}),
                       *everything_but('PutObject PutObjectRetention', {'NumericGreaterThan': {'s3:object-lock-remaining-retention-days': 9}}),
                       ('Deny', 'BypassGovernanceRetention', '/source'), headers=LOCKED)
    version = s3.put(b, 'source', b'x').must().version
    for days, expected in ((10, 'd'), (9, '.')):
        date = time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(time.time() + (days - 0.5) * 86400))
        body = document('Retention', {'Mode': 'GOVERNANCE', 'RetainUntilDate': date})
        c.equal(f'{days} days', uploads(app, b, {'x-amz-object-lock-mode': 'GOVERNANCE', 'x-amz-object-lock-retain-until-date': date}) +
                denied(app.put(b, 'source', body, retention='')), expected * 5)
    for status, expected in (('ON', 'd'), ('OFF', '.')):
        c.equal(f'a hold that is {status}', uploads(app, b, {'x-amz-object-lock-legal-hold': status}) +
                denied(app.put(b, 'source', document('LegalHold', {'Status': status}), **{'legal-hold': ''})), expected * 5)
    bypass = {'x-amz-bypass-governance-retention': 'true'}
    c.equal('a bypass', denied(app.delete(b, 'source', bypass, versionId=version), app.put(b, 'source', b'<Retention/>', bypass, retention=''),
                               app.delete_many(b, [{'Key': 'source', 'VersionId': version}], bypass)), 'ddd')


def sources_and_versions_count_in_every_spelling(c):
    s3, app, b = begin('spelling', ('Allow', '*', '*'))
    s3.set_versioning(b)
    versions = [s3.put(b, 'a b', b'x').must().version for _ in range(2)]
    put_policy(s3, b, *everything_but('PutObject', {'StringEquals': {'s3:x-amz-copy-source': b + '/a b'}}),
               ('Deny', 'GetObjectVersion DeleteObjectVersion', '/*', {'StringEquals': {'s3:VersionId': versions[0]}})).must()
    upload = app.create_upload(b, 'k')
    for source in ('spelling/a%20b', '/spelling/%61%20b', f'spelling%2Fa%20b?versionId={versions[1]}'):
        header = {'x-amz-copy-source': source}
        c.equal(source, denied(app.put(b, 'k', b'', header), app.put_part(b, 'k', upload, 1, b'', header)), 'dd')
    for version, expected in ((versions[0], 'd'), (versions[0].upper(), 'd'), (versions[1], '.')):
        c.equal('a version', denied(app.get(b, 'a b', versionId=version), app.delete_many(b, [{'Key': 'a b', 'VersionId': version}])),
                expected * 2)
    put_policy(s3, b, ('Allow', 'PutObject', '/*', {'StringLike': {'s3:x-amz-copy-source': '*'}})).must()
    c.equal('a header that is ignored allows nothing', denied(app.post(b, 'k', b'', header, uploads='')), 'd')


def each_key_has_its_own_directory(c):
    s3, app, b = begin('homes', ('Allow', '*', '/${aws:username}/*'),
                       ('Allow', 'ListBucket', '', {'StringLike': {'s3:prefix': '${aws:username}/*'}, 'StringEquals': {'s3:delimiter': '/'}}),
                       ('Deny', 'GetObject', '/*', {'StringLike': {'aws:Referer': 'https://other.example/*'}}))
    c.equal('objects', denied(app.put(b, 'app/a'), app.put(b, 'admin/a'), app.put(b, '${aws:username}/a')), '.dd')
    c.equal('lists', denied(app.get(b, prefix='app/', delimiter='/'), app.get(b, prefix='app/'), app.get(b, prefix='a', delimiter='/')), '.dd')
    c.equal('aws:Referer', denied(app.get(b, 'app/a'), app.get(b, 'app/a', {'referer': 'https://other.example/a'})), '.d')
    c.equal('a batch of a sender with a right, and of one without', [x.delete_many(b, ['admin/a']).status for x in (app, server.client(None))],
            [200, 403])


def an_unknown_principal_is_a_warning(c):
    s3 = server.client()
    b = s3.create_bucket('principals')
    s3.put(b, 'k', b'x', {'x-amz-acl': 'public-read'}).must()
    statement = {'Effect': 'Deny', 'Principal': {'AWS': ['admin', app_key.id, 'later', 'later', 'last']},
                 'Action': 's3:GetObject', 'Resource': '*'}
    s3.put(b, '', json.dumps({'Statement': statement}).encode(), policy='').must()
    c.ok('the log', server.says("'last', which matches no key") and server.last_log_text().count("'later', which matches no key") == 1)
    c.equal('the command', server.must('s3', 'bucket', b).count('matches no key'), 2)
    server.new_key('last')
    c.equal('a name and an id', denied(server.client(server.new_key('later')).get(b, 'k'), server.client(app_key).get(b, 'k')), 'dd')
    c.equal('the key has ended the warning', json.loads(server.must('s3', 'bucket', b, '-json'))['PolicyWarnings'], [])


def a_stored_policy_that_is_now_rejected_is_a_finding(c):
    def findings():
        return [x for x in json.loads(old.command('status', '-json')[1]).get('Findings', []) if x['Kind'] == 's3_policy']

    root, facts = open_fixture('early_restore')
    old, b = S3Server(o.dfs), 'stored'
    status, output = run([o.dfs, 'restore', root / 'backup', f'-dir={old.data}', f'-mdir={old.mdir}'])
    assert status == 0, output
    with old.up():
        s3, app = old.client(), old.client(Key(*facts['App']))
        c.equal('the policy holds as far as it applies', denied(*(app.get(b, x) for x in ('private/a', 'open/a', 'open/secret', ''))), 'd.d.')
        finding, = old.wait('the finding', findings)
        c.ok('it is a note that names the bucket', finding['Severity'] == 'fine' and "'stored'" in finding['What'], finding)
        c.ok('the command gives a reason', 'does not apply' in old.must('s3', 'bucket', b))
        put_policy(s3, b, ('Allow', 'GetObject', '/open/*')).must()
        old.wait('the end of the finding', lambda: not findings())


checks = Checks()
key_file = pathlib.Path(temp_dir(), 'keys')
key_file.touch(0o600)
key_file.write_text('5' * 64)
with S3Server(o.dfs, [f'-s3.keyFile={key_file}']).up() as server:
    app_key = server.new_key('app')
    run_cases(checks, [a_stored_policy_that_is_now_rejected_is_a_finding,
                       what_does_not_apply_is_rejected, a_deny_holds_for_the_null_version, existing_tags_are_those_of_the_version,
                       new_tags_count_wherever_they_come_from, encryption_can_be_required, an_acl_counts_in_every_spelling,
                       locks_count_in_headers_and_documents, sources_and_versions_count_in_every_spelling, each_key_has_its_own_directory,
                       an_unknown_principal_is_a_warning, some_requests_have_two_actions, max_keys_may_be_absent], at_once=5)
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()

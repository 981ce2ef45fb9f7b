#!/usr/bin/env python3
"""Buckets and their settings through S3: names, sub-resources that the gateway lacks, CORS, lifecycle rules, and XML past its limits.
scale: asan
sim: yes"""
import os
import sys
from xml.etree import ElementTree

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import document, read_response, tagging
from kit.s3.servers import S3Server

o = arguments(__doc__)
c = Checks()
server = S3Server(o.dfs, ['-s3.domain=s3.example']).up()
s3 = server.client()


def names(c):
    for name in ('ab', 'a' * 64, 'Upper', 'a_b', '-ab', 'ab-', 'a..b', 'a.-b', '192.168.0.1', '<b>'):
        c.equal(f'{name} is not a name', s3.put(name).code, 'InvalidBucketName')
    for name in ('a' * 63, '1.2.3', 'a-b.c'):
        c.equal(f'{name} is created, found and deleted', [x(name).status for x in (s3.put, s3.head, s3.delete, s3.head)], [200, 200, 204, 404])
    c.equal('deleting it again', s3.delete('a-b.c').code, 'NoSuchBucket')


def creation(c):
    s3.put('made', body=document('CreateBucketConfiguration', {'LocationConstraint': 'eu-west-1'})).must()
    s3.put('made', 'key', b'content').must()
    c.equal('the location is kept', s3.get('made', location='').xml.text, 'eu-west-1')
    writer, stranger = s3.with_key(server.new_key('writer', made='write')), s3.with_key(server.new_key('stranger', '-create'))
    c.equal('the owner and a writer may create it again', [x.put('made').status for x in (s3, writer)], [200, 200])
    c.equal('another key may not', stranger.put('made').code, 'BucketAlreadyExists')
    c.equal('a writer creates no other bucket', writer.put('other').code, 'AccessDenied')
    c.equal('a lock is not ignored', s3.put('made', headers={'x-amz-bucket-object-lock-enabled': 'true'}).code, 'InvalidBucketState')
    c.equal('nor a namespace, nor a region to list', [s3.put('other', headers={'x-amz-bucket-namespace': 'account-regional'}).status,
                                                      s3.get('', **{'bucket-region': 'eu-west-1'}).status], [501, 501])
    c.equal('the expected owner', [s3.head('made', headers={'x-amz-expected-bucket-owner': x}).status for x in ('admin', 'x')], [200, 403])
    c.equal('a stranger cannot guess it',
            len({stranger.get('made', headers={'x-amz-expected-bucket-owner': x}).text('Message') for x in ('admin', 'x')}), 1)
    c.equal('a bucket with an object is not deleted', s3.delete('made').code, 'BucketNotEmpty')
    c.equal('each key lists its own buckets', [x.get('').texts('Buckets/Bucket/Name') for x in (writer, stranger)], [['made'], []])
    s3.delete('made', 'key').must()
    s3.delete('made').must()
    stranger.put('made').must()
    c.equal('a right does not pass to a new bucket of that name', writer.get('made').code, 'AccessDenied')


def creations_are_limited(c):
    """One loop runs 256 at a time.  The frozen server finds all requests at once, and none can end before a flush."""
    with S3Server(o.dfs, ['-s3.loops=1'], name='crowded').up() as crowded, crowded.client() as client:
        def send_many(prefix):
            connections = [client.connect() for _ in range(600)]
            client.get('').must()
            crowded.freeze()
            for number, connection in enumerate(connections):
                connection.sendall(client.prepare('PUT', f'{prefix}{number}').head())
            crowded.thaw()
            return connections

        first, *abandoned = send_many('abandoned')
        read_response(first)
        for connection in (first, *abandoned):
            connection.close()
        crowded.wait('a free place', lambda: client.put('after').status == 200)
        responses = []
        for connection in send_many('kept'):
            with connection:
                responses.append(read_response(connection))
        c.equal('the surplus is told to slow down', {x.code for x in responses if x.status != 200}, {'SlowDown'})
        created = {f'kept{number}' for number, x in enumerate(responses) if x.status == 200}
        c.ok('clients that have disconnected keep no places', len(created) >= 256, len(created))
        c.equal('exactly the others are created', {x for x in client.get('').texts('Buckets/Bucket/Name') if x.startswith('kept')}, created)
        c.equal('the server ends', crowded.end(), 0)


def host_style(c):
    s3.create_bucket('a.b-c')
    s3.request('PUT', path='/d//e', body=b'content', headers={'host': 'a.b-c.s3.example:1'}).must()
    c.equal('the host names the bucket', s3.keys('a.b-c'), ['d//e'])
    c.equal('also with a final dot', s3.request('GET', path='/d//e', headers={'host': 'A.b-c.s3.example.'}).body, b'content')
    for host in ('s3.example', 'a.b-cs3.example'):
        c.equal(f'{host} names none', s3.get('a.b-c', 'd//e', headers={'host': host}).body, b'content')


def unknown_subresources(c):
    s3.create_bucket('kept')
    s3.put('kept', 'key', b'content').must()
    s3.create_bucket('empty')
    for query in ({'torrent': ''}, {'website': ''}, {'restore': '1'}, {'tagging': '', 'acl': ''}, {'Tagging': ''}, {'download': ''},
                  {'location': 'eu'}):
        outcomes = {s3.request(method, *target, query=query).code for method in ('PUT', 'DELETE', 'POST')
                    for target in (['kept', 'key'], ['empty'])}
        c.equal(f'changes with {query}', outcomes, {'NotImplemented'})
    c.equal('reads with one', {s3.get('kept', 'key', torrent='').code, s3.get('kept', 'key', annotation='').code,
                               s3.get('kept', download='').code}, {'NotImplemented'})
    c.equal('a part without its upload', s3.put('kept', 'key', b'other', partNumber=1).code, 'InvalidArgument')
    c.equal('a PUT of a version', s3.put('kept', 'key', b'other', versionId='null').code, 'InvalidArgument')
    c.equal('nothing has changed', (s3.get('kept', 'key').body, s3.head('empty').status), (b'content', 200))
    for query in ({'x-id': 'GetObject'}, {'v': '3'}, {'1766775649': ''}, {'h6xgdm': ''}, {'download': '', 'utm_source': ''},
                  {'cors': '1'}, {'location': 'eu', 'versions': '2'}, {'policy': ''}, {'metrics': ''}):
        c.equal(f'{query} is ignored', (s3.get('kept', 'key', **query).body, s3.head('kept', 'key', **query).status), (b'content', 200))
    c.equal('also beside a sub-resource', s3.get('kept', 'key', tagging='', download='').xml.tag, 'Tagging')
    c.equal('x-id is ignored in a change too', s3.put('kept', 'key', b'new', **{'x-id': 'PutObject'}).status, 200)


def unset_settings(c):
    s3.create_bucket('plain')
    for name, code in {'tagging': 'NoSuchTagSet', 'cors': 'NoSuchCORSConfiguration', 'lifecycle': 'NoSuchLifecycleConfiguration',
                       'policy': 'NoSuchBucketPolicy', 'website': 'NoSuchWebsiteConfiguration',
                       'replication': 'ReplicationConfigurationNotFoundError',
                       'object-lock': 'ObjectLockConfigurationNotFoundError', 'encryption': 'ServerSideEncryptionConfigurationNotFoundError',
                       'ownershipControls': 'OwnershipControlsNotFoundError',
                       'publicAccessBlock': 'NoSuchPublicAccessBlockConfiguration'}.items():
        response = s3.get('plain', **{name: ''})
        c.equal(name, (response.status, response.code), (404, code))
    for name in ('versioning', 'accelerate', 'logging', 'notification', 'location'):
        response = s3.get('plain', **{name: ''})
        c.equal(f'{name} is empty', (response.status, len(response.xml), response.xml.text), (200, 0, None))
    c.equal('the owner pays', s3.get('plain', requestPayment='').text('Payer'), 'BucketOwner')
    rule = {'Rule': {'ApplyServerSideEncryptionByDefault': {'SSEAlgorithm': 'AES256'}}}
    c.equal('encryption without a key file', s3.put('plain', body=document('ServerSideEncryptionConfiguration', rule), encryption='').code,
            'NotImplemented')


def cors(c):
    s3.create_bucket('shared')
    rule = {'AllowedOrigin': ['https://*.example'], 'AllowedMethod': ['PUT', 'GET'], 'AllowedHeader': ['x-amz-*'], 'ExposeHeader': ['ETag'],
            'MaxAgeSeconds': 0}
    s3.put('shared', body=document('CORSConfiguration', {'CORSRule': rule}), cors='').must()
    c.equal('the rule is returned', s3.get('shared', cors='').texts('CORSRule/*'), ['https://*.example', 'PUT', 'GET', 'x-amz-*', 'ETag', '0'])

    def preflight(origin='https://app.example', method='PUT', headers='X-Amz-Date, x-amz-acl'):
        return s3.with_key(None).request('OPTIONS', 'shared', 'key', query={'uploads': ''}, headers={
            'origin': origin, 'access-control-request-method': method, 'access-control-request-headers': headers})
    c.equal('a preflight needs no signature', preflight().headers.get('access-control-allow-headers'), 'x-amz-date, x-amz-acl')
    for change in ({'origin': 'https://app.example.org'}, {'origin': 'https://example'}, {'method': 'DELETE'},
                   {'headers': 'x-amz-date, range'}):
        response = preflight(**change)
        c.equal(f'{change} is rejected', (response.status, response.headers.get('access-control-allow-origin')), (403, None))
    for who, status in ((s3, 200), (s3.with_key(type(s3.key)(s3.key.id, 'wrong')), 403)):
        response = who.put('shared', 'key', b'content', {'origin': 'https://app.example'})
        c.equal(f'a response {status} exposes the ETag', [response.status, *(response.headers.get('access-control-' + x) for x in (
            'allow-origin', 'expose-headers'))], [status, 'https://app.example', 'ETag'])
    c.ok('caches learn that the origin matters', 'Origin' in s3.get('shared', 'key').headers.get('vary', ''))
    for change in ({'ExposeHeader': 'a\nb: c'}, {'AllowedMethod': 'PATCH'}, {'AllowedOrigin': '*.*'}, {'AllowedOrigin': None},
                   {'AllowedHeaders': 'a'}):
        c.equal(f'{change} is not stored',
                s3.put('shared', body=document('CORSConfiguration', {'CORSRule': {**rule, **change}}), cors='').status, 400)
    s3.delete('shared', cors='').must()
    c.equal('without rules nothing is allowed', preflight().status, 403)


def lifecycle(c):
    s3.create_bucket('aging')
    rule = {'ID': '<a&b>', 'Filter': {'And': {'Prefix': 'logs/', 'Tag': [{'Key': 'a', 'Value': 'b'}], 'ObjectSizeLessThan': 9}},
            'Status': 'Enabled',
            'Expiration': {'Date': '2099-01-01T00:00:00.000Z'},
            'NoncurrentVersionExpiration': {'NoncurrentDays': 2, 'NewerNoncurrentVersions': 3}}

    def put(**change):
        return s3.put('aging', body=document('LifecycleConfiguration', {'Rule': {**rule, **change}}), lifecycle='')
    put().must()
    c.equal('a transition', put(Transition={'Days': 1, 'StorageClass': 'GLACIER'}).code, 'NotImplemented')
    for change in ({'Filter': {'Suffix': '.log'}}, {'Filter': 'logs/'}, {'Filter': {'Prefix': ['a', 'b']}}, {'Prefix': 'a'},
                   {'Filter': {'Prefix': 'a', 'And': {}}}, {'Filter': {'ObjectSizeLessThan': 0}}, {'Expiration': {'Days': 2 ** 32 + 1}},
                   {'Expiration': {'Date': '2099-02-30T00:00:00Z'}}, {'Expiration': {'Date': '2099-01-01T01:00:00Z'}}):
        c.equal(f'{change} is rejected', put(**change).status, 400)
    c.equal('the first rule is returned unchanged', [x.text for x in s3.get('aging', lifecycle='').xml.iter() if x.text],
            ['<a&b>', 'logs/', 'a', 'b', '9', 'Enabled', '2099-01-01T00:00:00.000Z', '2', '3'])
    put(Filter={'ObjectSizeGreaterThan': 0}).must()
    c.equal('a size above 0 is returned', s3.get('aging', lifecycle='').text('.//ObjectSizeGreaterThan'), '0')
    c.equal('and spares an empty object', ['x-amz-expiration' in s3.put('aging', 'k', x).must().headers for x in (b'', b'x')], [False, True])


def settings_are_read_back_as_written(c):
    """Terraform waits until it reads what it has written, even the parts that have no effect."""
    def shape(element):
        return element.tag, element.text, sorted(map(shape, element), key=str)

    tags = {'Tags': {'Tag': [{'Key': 'b', 'Value': ''}, {'Key': 'a', 'Value': '1'}]}}
    creation = document('CreateBucketConfiguration', {'LocationConstraint': 'eu-west-1', **tags})
    c.equal('a creation with tags can be repeated', [s3.put('planned', body=creation).status for _ in range(2)], [200, 200])
    c.equal('the tags', s3.get('planned', tagging='').texts('TagSet/Tag/*'), ['a', '1', 'b', ''])
    c.equal('other tags are not ignored', s3.put('planned', body=creation.replace(b'>1<', b'>2<')).code, 'InvalidBucketState')
    c.equal('an invalid tag creates nothing', [s3.put('unplanned', body=creation.replace(b'>a<', b'>b<')).code, s3.head('unplanned').status],
            ['InvalidTag', 404])
    filters = [{}, {'Prefix': ''}, {'And': {'Prefix': 'a'}}, {'And': {'Prefix': '', 'Tag': {'Key': 'a', 'Value': ''}}},
               {'And': {'Tag': {'Key': 'a', 'Value': 'b'}, 'ObjectSizeGreaterThan': 0}}]
    expirations = [{}, {'ExpiredObjectDeleteMarker': False}, {'Days': 1, 'ExpiredObjectDeleteMarker': False}]
    rules = [{'ID': f'{x}{y}', 'Status': 'Enabled', 'Filter': x, 'Expiration': y} for x in filters for y in expirations]
    header = 'x-amz-transition-default-minimum-object-size'
    for name, content in (('lifecycle', {'Rule': rules}), ('versioning', {'Status': 'Enabled', 'MfaDelete': 'Disabled'})):
        body = document(name.title() + 'Configuration', content)
        s3.put('planned', body=body, **{name: ''}).must()
        c.equal(name, shape(s3.get('planned', **{name: ''}).xml), shape(ElementTree.fromstring(body)))
    for sent, returned in (('varies_by_storage_class',) * 2, (None, 'all_storage_classes_128K')):
        put = s3.put('planned', '', document('LifecycleConfiguration', {'Rule': rules}), {header: sent}, lifecycle='')
        c.equal(f'{header}: {sent}', [x.headers.get(header) for x in (put, s3.get('planned', lifecycle=''))], [returned] * 2)


def the_largest_settings(c):
    """Calls on objects skip most of such a bucket's row, and must neither miss the rest nor lose what they skip."""
    b = s3.create_bucket('large')
    rules = [{'ID': i, 'Status': 'Enabled', 'Filter': {'And': {'Prefix': f'{i}/', 'Tag': {'Key': 'a', 'Value': 'b'}}},
              'Expiration': {'Days': 1}} for i in range(1001)]
    c.equal('1,001 and 1,000 rules', [s3.put(b, body=document('LifecycleConfiguration', {'Rule': rules[:n]}), lifecycle='').status
                                      for n in (1001, 1000)], [400, 200])
    c.equal('51 and 50 tags', [s3.put(b, body=tagging(dict.fromkeys(range(n), 'x')), tagging='').status for n in (51, 50)], [400, 204])
    s3.set_versioning(b)
    r = s3.put(b, '999/k', b'x', {'x-amz-tagging': 'a=b'}).must()
    c.ok('a PUT has a version and an expiration', r.version and r.headers['x-amz-expiration'].endswith('rule-id="999"'), r.headers)
    c.equal('the rules are kept', len(s3.get(b, lifecycle='').texts('Rule/ID')), 1000)


def xml_past_its_limits(c):
    s3.create_bucket('tagged')
    s3.put('tagged', body=b'\xef\xbb\xbf' + tagging({'a': 'b'}), tagging='').must()
    attributes = b''.join(b' a%x=""' % i for i in range(400000))
    for what, body in {'a DOCTYPE': b'<!DOCTYPE Tagging [<!ENTITY e "x">]>' + tagging({'c': 'd'}), 'no document': b'', 'no XML': b'\xff{}',
                       'UTF-16': tagging({'c': 'd'}).decode().encode('utf-16'),
                       'depth 17': b'<Tagging>' + b'<a>' * 16 + b'</a>' * 16 + b'<TagSet/></Tagging>',
                       'a million elements': b'<Tagging><TagSet/>' + b'<a/>' * 10 ** 6 + b'</Tagging>',
                       'many attributes': b'<Tagging' + attributes + b'><TagSet/></Tagging>', 'another root': b'<Delete/>'}.items():
        c.equal(what, s3.put('tagged', body=body, tagging='').code, 'MalformedXML')
    c.equal('more than 4 MiB', s3.put('tagged', body=tagging({'c': 'd'}) + b' ' * (4 << 20), tagging='').code, 'MaxMessageLengthExceeded')
    c.equal('the tags are unchanged', s3.get('tagged', tagging='').texts('TagSet/Tag/*'), ['a', 'b'])


run_cases(c, [names, creation, creations_are_limited, host_style, unknown_subresources, unset_settings, cors, lifecycle,
              settings_are_read_back_as_written, the_largest_settings, xml_past_its_limits])
c.equal('the server ends', server.end(), 0)
c.done()

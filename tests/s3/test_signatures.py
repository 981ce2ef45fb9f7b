"""Signatures in headers and links: what clients differ in is accepted, and a signature serves only the request that it was made for.
tier: quick
scale: asan
sim: yes"""
import hashlib
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import ADMIN, Key, encode_query
from kit.s3.servers import S3Gateway, S3Server
from kit.s3.sts import deny, policy

o = arguments(__doc__)
B = 'signed'
DENIED, MISMATCH = (403, 'AccessDenied'), (403, 'SignatureDoesNotMatch')
DAY_S = 86400


def v2_query(method, resource, amz_lines='', content_type='', expires_s=3600):
    expires = int(time.time()) + expires_s
    signature = s3.sign_v2(f'{method}\n\n{content_type}\n{expires}\n{amz_lines}{resource}')
    return encode_query({'AWSAccessKeyId': ADMIN.id, 'Expires': expires, 'Signature': signature})


def v2_headers(method, resource, date_header='date'):
    date = time.strftime('%a, %d %b %Y %H:%M:%S +0000', time.gmtime())
    lines = date if date_header == 'date' else f'\n{date_header}:{date}'
    return {date_header: date, 'authorization': f'AWS {ADMIN.id}:' + s3.sign_v2(f'{method}\n\n\n{lines}\n{resource}')}


def a_wrong_key_is_rejected(c):
    c.equal('an unknown id', s3.with_key(Key('NOBODY', 'x')).get(B, 'k').outcome, (403, 'InvalidAccessKeyId'))
    c.equal('a wrong secret, after the right one was used', s3.with_key(Key(ADMIN.id, 'x')).put(B, 'k', b'new').outcome, MISMATCH)
    c.equal('a session token', s3.get(B, 'k', {'x-amz-security-token': 't'}).outcome, (400, 'InvalidToken'))
    r = s3.follow('GET', f'/{B}/k', headers=v2_headers('GET', f'/{B}/other'))
    c.equal('Version 2 with a wrong signature', r.outcome, MISMATCH)
    c.equal('the object is unchanged', s3.get(B, 'k').body, b'old')


def any_region_is_accepted(c):
    regions = ['us-east-1', 'garage', 'auto', '', *(f'r{n}' for n in range(100))]
    c.equal('the failures', [x for x in regions if server.client(region=x).get(B, 'k').status != 200], [])


def the_path_is_tried_in_two_forms(c):
    s3.put(B, 'a+b c=(ä)', b'x').must()
    q = s3.prepare('GET', B, 'a+b c=(ä)')
    q.target = f'/{B}/a+b%20c=(%c3%a4)'
    c.equal('signed strictly, sent loosely', s3.send(q).body, b'x')
    c.equal('signed as it is sent', s3.request('GET', path=q.target).body, b'x')
    q = s3.prepare('GET', B, 'a b')
    q.target = f'/{B}/a+b'
    c.equal('a plus is no space', s3.send(q).outcome, MISMATCH)
    q.target = f'/{B}/a%2520b'
    c.equal('the path is decoded only once', s3.send(q).outcome, MISMATCH)


def the_host_is_signed_as_sent(c):
    c.equal('any name, with or without a port', [s3.get(B, 'k', {'host': x}).body for x in ('proxy', 'proxy:443')], [b'old'] * 2)
    q = s3.prepare('GET', B, 'k', headers={'host': 'proxy:443'})
    q.headers['host'] = 'proxy'
    r = s3.send(q)
    c.equal('a proxy has removed the port', r.outcome, MISMATCH)
    c.ok('the error shows the canonical request', f'GET\n/{B}/k\n\nhost:proxy\n' in r.text('Message'), r)
    c.equal('a bucket in the host', s3.request('GET', path='/k', headers={'host': f'{B}.s3.test:80'}).body, b'old')


def times_are_limited(c):
    now = time.time()
    c.equal('a clock that is off by 10 minutes', [s3.request('GET', B, 'k', now=now + x).status for x in (-600, 600)], [200] * 2)
    c.equal('by 20 minutes', [s3.request('GET', B, 'k', now=now + x).outcome for x in (-1200, 1200)], [(403, 'RequestTimeTooSkewed')] * 2)
    c.equal('a link on its seventh day', s3.follow('GET', s3.link('GET', B, 'k', expires_s=7 * DAY_S, now=now - 6.5 * DAY_S)).body, b'old')
    c.equal('a link for more than 7 days', s3.follow('GET', s3.link('GET', B, 'k', expires_s=7 * DAY_S + 1)).outcome,
            (400, 'AuthorizationQueryParametersError'))
    for what, lifetime_s, made in ('that has expired', 60, now - 61), ('from tomorrow', 60, now + DAY_S):
        c.equal(f'a link {what}', s3.follow('GET', s3.link('GET', B, 'k', expires_s=lifetime_s, now=made)).outcome, DENIED)


def the_digest_of_the_body(c):
    c.equal('it is verified', s3.put(B, 'k', b'new', {'x-amz-content-sha256': hashlib.sha256(b'other').hexdigest()}).outcome,
            (400, 'XAmzContentSHA256Mismatch'))
    c.equal('an unknown kind', s3.put(B, 'k', b'new', {'x-amz-content-sha256': 'STREAMING-X'}).outcome, (400, 'InvalidArgument'))
    r = s3.put(B, 'k', b'new', {'x-amz-content-sha256': None})
    c.ok('a body needs the header', r.outcome == (400, 'InvalidRequest') and 'UNSIGNED-PAYLOAD' in r.text('Message'), r)


def requests_of_curl_7(c):
    """They have no x-amz-content-sha256, and their query is signed as it is sent."""
    for query in ('', 'location', 'prefix=k/&list-type=2'):
        q = s3.prepare('GET', B, headers={'x-amz-content-sha256': None})
        signature = s3.signature('GET', q.target, query, {'host': s3.address, 'x-amz-date': q.date}, hashlib.sha256().hexdigest(), q.date)
        q.headers['authorization'] = q.headers['authorization'].replace(q.signature, signature)
        q.target += '?' + query
        c.equal(f'the query "{query}"', s3.send(q).status, 200)
        q.target += '&max-keys=1'
        c.equal('with another parameter', s3.send(q).outcome, MISMATCH)


def a_signature_serves_one_operation(c):
    q = s3.prepare('PUT', B, 'upload')
    q.headers['x-amz-copy-source'] = f'/{B}/k'
    c.equal('a header with an unsigned x-amz-* header', s3.send(q).outcome, DENIED)
    for version, link in ((4, s3.link('PUT', B, 'upload')), (2, f'/{B}/upload?' + v2_query('PUT', f'/{B}/upload'))):
        c.equal(f'V{version}: the link as a copy', s3.follow('PUT', link, headers={'x-amz-copy-source': f'/{B}/k'}).status, 403)
        c.equal(f'V{version}: other methods', [s3.follow(x, link).outcome for x in ('GET', 'DELETE')], [MISMATCH] * 2)
        for more in ('acl', 'tagging', 'retention', 'legal-hold', 'uploadId=1&partNumber=1', f'X-Amz-Copy-Source={B}/k',
                     'x-amz-acl=public-read'):
            c.equal(f'V{version}: with {more}', s3.follow('PUT', f'{link}&{more}').outcome, MISMATCH)
        c.equal(f'V{version}: as it was signed', (s3.follow('PUT', link, b'v%d' % version).status, s3.get(B, 'upload').body),
                (200, b'v%d' % version))
    s3.put(B, 'k,2', b'second').must()
    q = s3.prepare('PUT', B, 'split', headers={'x-amz-copy-source': f'/{B}/k,2'})
    q.headers['x-amz-copy-source'] = [f'/{B}/k', '2']
    c.equal('a value that is split into two headers keeps its meaning', (s3.send(q).status, s3.get(B, 'split').body), (200, b'second'))
    c.equal('a parameter that is signed twice', s3.request('GET', B, query=[('prefix', 'a'), ('prefix', 'b')]).outcome,
            (400, 'InvalidArgument'))


def parameters_of_a_link_act_as_headers(c):
    link = s3.link('PUT', B, 'linked', {'X-Amz-Meta-Colour': 'dark red', 'x-amz-acl': 'public-read', 'x-id': 'PutObject',
                                        'x-amz-checksum-crc32': 'AAAAAA==', 'x-amz-sdk-checksum-algorithm': 'CRC32'})
    c.equal('a header cannot replace them', s3.follow('PUT', link, b'x', {'x-amz-acl': 'private'}).outcome, DENIED)
    c.equal('the checksum of an empty body is ignored', s3.follow('PUT', link, b'x').status, 200)
    c.equal('the ACL and the metadata are stored', s3.follow('GET', f'/{B}/linked').headers.get('x-amz-meta-colour'), 'dark red')
    c.equal('another checksum is verified', s3.follow('PUT', s3.link('PUT', B, 'linked', {'x-amz-checksum-crc32': 'AAAAAQ=='}), b'x').outcome,
            (400, 'BadDigest'))
    s3.follow('PUT', s3.link('PUT', B, 'copied', {'x-amz-copy-source': f'{B}/k'})).must()
    c.equal('a link can copy', s3.get(B, 'copied').body, b'old')
    link = s3.link('PUT', B, 'typed', headers={'content-type': 'image/png'})
    c.equal('a signed header must be sent', [s3.follow('PUT', link, b'x', x).status for x in ({}, {'content-type': 'image/png'})], [403, 200])


def version_2_links(c):
    query = v2_query('GET', f'/{B}/k')
    c.equal('path style', s3.follow('GET', f'/{B}/k?{query}').body, b'old')
    c.equal('host style', s3.follow('GET', f'/k?{query}', headers={'host': f'{B}.s3.test'}).body, b'old')
    c.equal('other operations', [s3.follow('GET', f'/{B}/k?{query}&{x}').outcome for x in ('attributes', 'versionId=null')], [MISMATCH] * 2)
    c.ok('the error names the remedy', b'use Signature Version 4' in s3.follow('GET', f'/{B}/k?{query}&attributes').body)
    c.equal('an expired one', s3.follow('GET', f'/{B}/k?' + v2_query('GET', f'/{B}/k', expires_s=-1)).outcome, DENIED)
    c.equal('a bucket, signed with a slash', s3.follow('GET', f'/{B}?' + v2_query('GET', f'/{B}/')).status, 200)
    query = v2_query('GET', f'/{B}/k/')
    c.equal('a key, signed with a slash', [s3.follow('GET', f'/{B}{x}k?{query}').outcome for x in ('/', '%2F')], [MISMATCH] * 2)
    query = v2_query('GET', f'/{B}/k?response-content-type=a/b')
    c.equal('a response header', s3.follow('GET', f'/{B}/k?response-content-type=a%2Fb&{query}').headers.get('content-type'), 'a/b')
    query = v2_query('PUT', f'/{B}/v2', 'x-amz-meta-a:1\n', 'image/png')
    s3.follow('PUT', f'/{B}/v2?{query}&x-amz-meta-a=1&content-type=image%2Fpng', b'x').must()
    r = s3.get(B, 'v2')
    c.equal('headers in the query', (r.headers.get('x-amz-meta-a'), r.headers.get('content-type')), ('1', 'image/png'))


def version_2_headers(c):
    for name in ('date', 'x-amz-date'):
        s3.follow('PUT', f'/{B}/{name}', b'new', v2_headers('PUT', f'/{B}/{name}', name)).must()
        headers = {**v2_headers('GET', f'/{B}/{name}', name), 'host': f'{B}.s3.test'}
        c.equal(f'with {name}', s3.follow('GET', f'/{name}', headers=headers).body, b'new')
    c.equal('a list', s3.follow('GET', f'/{B}?prefix=date', headers=v2_headers('GET', f'/{B}/')).texts('Contents/Key'), ['date'])


def policies_see_the_signature(c):
    def statuses(name, condition):
        """Of a header, a link, an old link and a form of Version 4, and of a header and a link of Version 2."""
        b = s3.create_bucket(name)
        s3.put(b, '', policy(deny('s3:PutObject', b + '/*', Principal='*', Condition=condition)).encode(), policy='').must()
        path, form = f'/{b}/k', {'key': 'k', **s3.form_signature([{'bucket': b}, {'key': 'k'}])}
        links = [s3.link('PUT', b, 'k', expires_s=DAY_S, now=time.time() - age_s) for age_s in (0, 7200)]
        return [x.status for x in (s3.put(b, 'k'), *(s3.follow('PUT', x) for x in links), s3.post_form(b, form, b''),
                                   s3.follow('PUT', path, b'', v2_headers('PUT', path)), s3.follow('PUT', f'{path}?{v2_query("PUT", path)}'))]
    for name, condition, want in (('old', {'NumericGreaterThan': {'s3:signatureAge': 3600000}}, [200, 200, 403, 204, 200, 200]),
                                  ('young', {'NumericLessThan': {'s3:signatureAge': 3600000}}, [200, 403, 200, 403, 200, 200]),
                                  ('links', {'StringEquals': {'s3:authType': 'REST-QUERY-STRING'}}, [200, 403, 403, 204, 200, 403]),
                                  ('forms', {'StringEquals': {'s3:authType': 'POST'}}, [200, 200, 200, 403, 200, 200]),
                                  ('headers', {'StringEquals': {'s3:authType': 'REST-HEADER'}}, [403, 200, 200, 204, 403, 200]),
                                  ('two', {'StringEquals': {'s3:signatureversion': 'AWS'}}, [200, 200, 200, 204, 403, 403]),
                                  ('four', {'StringEquals': {'s3:signatureversion': 'AWS4-HMAC-SHA256'}}, [403] * 4 + [200] * 2)):
        c.equal(f'a Deny with {condition}', statuses(name, condition), want)


def version_2_can_be_turned_off(c):
    def outcomes(client):
        def form(version):
            return client.post_form(B, {'key': 'form', **client.form_signature([{'bucket': B}, {'key': 'form'}], version)}, b'x')
        return [r.outcome for r in (client.follow('GET', f'/{B}/k', headers=v2_headers('GET', f'/{B}/k')),
                                    client.follow('GET', f'/{B}/k?' + v2_query('GET', f'/{B}/k')), form(2),
                                    client.get(B, 'k'), client.follow('GET', client.link('GET', B, 'k')), form(4))]
    accepted = [(200, None), (200, None), (204, None)]
    c.equal('header, link and form of both versions', outcomes(s3), accepted * 2)
    with S3Gateway(o.dfs, server.masters, ['-signatureV2=false']).up() as gateway:
        c.equal('with -signatureV2=false', outcomes(gateway.client()), [(400, 'InvalidRequest')] * 3 + accepted)
        c.equal('the gateway exits with 0', gateway.end(), 0)


checks = Checks()
with S3Server(o.dfs, ['-s3.domain=s3.test']).up() as server:
    s3 = server.client()
    s3.put(s3.create_bucket(B), 'k', b'old').must()
    run_cases(checks, [a_wrong_key_is_rejected, any_region_is_accepted, the_path_is_tried_in_two_forms, the_host_is_signed_as_sent,
                       times_are_limited, the_digest_of_the_body, a_signature_serves_one_operation, parameters_of_a_link_act_as_headers,
                       version_2_links, version_2_headers, requests_of_curl_7, policies_see_the_signature, version_2_can_be_turned_off])
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()

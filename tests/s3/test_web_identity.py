"""AssumeRoleWithWebIdentity: wrong tokens, the rotation of keys, and issuers that fail.
scale: asan
sim: yes"""
import concurrent.futures
import hmac
import json
import os
import pathlib
import ssl
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.servers import S3Server
from kit.s3.sts import (AUDIENCE, DISCOVERY, SUBJECT, EllipticKey, Issuer, LargeEllipticKey, RsaKey, allow, arn, encoded, file_with, policy,
                        session_of, sts, web_identity)
from kit.tls import TlsDirectory

o = arguments(__doc__)
GRANTED, INVALID, UNREACHABLE = (200, None), (400, 'InvalidIdentityToken'), (400, 'IDPCommunicationError')


def new_role(name, issuer, *options):
    server.must('s3', 'role', 'new', name, *issuer.options(), *options)
    return lambda *args, **claims: web_identity(s3, name, issuer.token(*args, **claims)).outcome


class Forger:
    """A signing key with any algorithm, whose signature is a function of the text."""

    def __init__(self, algorithm, name, sign):
        self.algorithm, self.name, self.sign = algorithm, name, sign


def tokens(c, source):
    rsa, small, now = RsaKey('rsa'), RsaKey('small', (521, 607)), int(time.time())
    with Issuer() as issuer, Issuer() as foreign:
        elliptic, = issuer.keys
        longer = [RsaKey('r384', bits=384), RsaKey('r512', bits=512), LargeEllipticKey('e384', 384), LargeEllipticKey('e512', 512)]
        longer[0].public['alg'] = 'RS384'
        issuer.keys += [rsa, small, *longer]
        foreign.keys = [EllipticKey('first', 5)]
        outcome = new_role(source, issuer, *(['-jwks', file_with(json.dumps(issuer.key_set()))] if source == 'file' else []))
        server.must('s3', 'allow', source, 'photos', 'write')
        response = web_identity(s3, source, f'\ufeff {issuer.token(rsa)} \r\n', Policy=policy(allow('s3:GetObject')))
        session = s3.with_key(session_of(response))
        c.equal('RS256 gives a session', (response.text('*/SubjectFromWebIdentityToken'), session.get('photos', 'k').status,
                                          session.put('photos', 'k').status), (SUBJECT, 200, 403))
        for what, claims in (('ES256', {}), ('several audiences', {'aud': ['other', AUDIENCE]}), ('no key id', {'header': {'kid': None}}),
                             ('a clock that is a little ahead', {'nbf': now + 30, 'iat': now + 30, 'exp': now + 9999.5})):
            c.equal(what, outcome(**claims), GRANTED)
        for claims in ({'iss': issuer.url + '/'}, {'iss': foreign.url}, {'iss': None}, {'aud': 'other'}, {'aud': None}, {'aud': []},
                       {'aud': [[AUDIENCE]]}, {'sub': 'system:serviceaccount:test:app'}, {'sub': 'x' + SUBJECT}, {'sub': None}, {'sub': 1},
                       {'sub': SUBJECT + '\0'}, {'exp': None}, {'exp': str(now + 99)}, {'aud': 'account', 'azp': 'wiki'}, {'nbf': now + 9999},
                       {'nbf': 'soon'}, {'iat': now + 9999}, {'header': {'crit': ['b64']}}, {'header': {'kid': 'rsa'}}, {'x': 'x' * 16000}):
            c.equal(f'{claims!s:.60}', outcome(**claims), INVALID)
        for key in longer:
            c.equal(key.algorithm, outcome(key), GRANTED)
        c.equal('a key verifies only the algorithm that it names', outcome(RsaKey('r384')), INVALID)
        for claims in ({'aud': 'account', 'azp': AUDIENCE}, {'aud': None, 'azp': AUDIENCE}, {'azp': 'wiki'}, {'nbf': now + 290},
                       {'exp': int(time.time()) - 5}):
            c.equal(str(claims), outcome(**claims), GRANTED)
        for end in (now - 301, -1e300):
            c.equal('an expired token', outcome(exp=end), (400, 'ExpiredTokenException'))
        query = {'Action': 'AssumeRoleWithWebIdentity', 'RoleArn': arn(source), 'WebIdentityToken': issuer.token(sub=SUBJECT + '\nforged')}
        issued = session_of(s3.with_key(None).get('', **query))
        c.ok('GET gives a session, which is logged', server.says(f'the session {issued.id} '))
        line, = (x for x in server.last_log_text().splitlines() if issued.id in x)
        c.ok('in one line with its issuer and subject', all(x in line for x in (issuer.url, SUBJECT, 'forged')), line)
        forgers = {
            'alg none': Forger('none', 'rsa', lambda _: b''), 'alg none with a signature': Forger('none', 'first', elliptic.sign),
            'HS256 with the public key': Forger('HS256', 'rsa', lambda x: hmac.digest(json.dumps(rsa.public).encode(), x, 'sha256')),
            'zeros': Forger('ES256', 'first', lambda _: bytes(64)), 'no signature': Forger('ES256', 'first', lambda _: b''),
            'the wrong algorithm': Forger('RS256', 'first', elliptic.sign), 'a small key': small, 'a foreign key': foreign.keys[0],
            'other claims': Forger('ES256', 'first', lambda x: elliptic.sign(x + b' ')),
        }
        for what, key in forgers.items():
            c.equal(what, outcome(key), INVALID)
        header = {'jku': foreign.url + '/keys', 'x5u': foreign.url + '/keys', 'jwk': foreign.keys[0].public}
        c.equal('keys and addresses in the token are ignored', (outcome(foreign.keys[0], header), foreign.requests), (INVALID, []))
        for text in (None, '', '.', '..', 'a.b.c', issuer.token() + '.x', f'{encoded(b"[" * 5000)}.e30.AA'):
            c.equal(f'the text {text!r:.20}', web_identity(s3, source, text).outcome, INVALID)
        c.ok('a file needs no fetch, and an issuer hardly any', issuer.fetches() <= (0 if source == 'file' else 2), issuer.requests)
        c.equal('they carry nothing of the cluster', {x.lower() for _, y in issuer.requests for x in y} - {'host', 'accept', 'user-agent'},
                set())


def roles(c):
    with Issuer() as issuer:
        server.must('s3', 'role', 'new', 'for-a-key', '-trust=admin')
        server.must('s3', 'role', 'new', 'exact', *issuer.options('a?c*.x'))
        refusals = [web_identity(s3, x, issuer.token()) for x in ('absent', 'for-a-key', 'admin', None)]
        refusals.append(sts(s3, 'AssumeRole', RoleArn=arn('exact')))
        c.equal('the same refusal', {(x.status, x.text('Error/Message')) for x in refusals},
                {(403, 'The role does not exist, or does not trust the caller.')})
        c.equal('a pattern matches the whole subject', [web_identity(s3, 'exact', issuer.token(sub=x)).status for x in
                                                        ('abc.x', 'aéc.x.x', 'ac.x', 'abc.xy', 'abcax', 'Abc.x')],
                                                        [200, 200, 400, 400, 400, 400])
        server.must('s3', 'role', 'set', 'exact', *issuer.options())
        c.equal('a policy is parsed only for a valid token',
                [web_identity(s3, 'exact', issuer.token(aud=x), Policy='{').code for x in ('other', AUDIENCE)],
                ['InvalidIdentityToken', 'MalformedPolicyDocument'])
        c.equal('`role set` changes the pattern', web_identity(s3, 'exact', issuer.token()).outcome, GRANTED)


def keys_rotate(c):
    with Issuer() as issuer:
        outcome, (old,), new, newest = new_role('rotating', issuer), issuer.keys, EllipticKey('new', 4), EllipticKey('newest', 6)
        c.equal('one fetch serves many tokens', ({outcome() for _ in range(5)}, issuer.fetches()), ({GRANTED}, 1))
        issuer.keys = [old, new]
        began = time.monotonic()
        c.equal('a new key is found at once', (outcome(new), issuer.fetches()), (GRANTED, 2))
        issuer.keys = [new, newest]
        outcomes = {outcome(EllipticKey(f'unknown-{n}')) for n in range(20)}
        c.ok('unknown ids cause one fetch a minute', outcomes == {INVALID} and issuer.fetches() <= 2 + (time.monotonic() - began) // 60)
        time.sleep(61)
        c.equal('after which the next key is found, and a withdrawn one ends', (outcome(newest), outcome(old)), (GRANTED, INVALID))
        issuer.keys = [newest]
        time.sleep(601)
        c.equal('it also ends without a new one', (outcome(new), outcome(newest)), (INVALID, GRANTED))


def known_keys_outlast_an_outage(c):
    with Issuer() as issuer:
        outcome = new_role('lasting', issuer)
        outcome()
        issuer.overrides[DISCOVERY] = lambda h: h.reply(b'', 503)
        time.sleep(601)
        c.equal('only an unknown key fails', (outcome(), outcome(), outcome(EllipticKey('unknown'))), (GRANTED, GRANTED, UNREACHABLE))


def the_last_key_is_withdrawn(c):
    with Issuer() as issuer:
        outcome, (old,) = new_role('emptied', issuer), issuer.keys
        outcome()
        issuer.keys = []
        outcome(EllipticKey('unknown'))
        c.equal('a set without a usable key is no outage', (outcome(old), outcome(old, {'kid': None})), (UNREACHABLE, INVALID))


def hangs(h):
    h.server.closing.wait()


def floods(h):
    h.wfile.write(b'HTTP/1.1 200 OK\r\n\r\n')
    for _ in range(1 << 14):
        h.wfile.write(b' ' * 65536)
        h.server.sent += 65536


def trickles(h):
    h.wfile.write(b'HTTP/1.1 200 OK\r\n\r\n')
    while not h.server.closing.wait(0.5):
        h.wfile.write(b' ')


def redirects(h):
    h.reply(b'', 302, Location=h.server.url + '/elsewhere')


def closes(_):
    pass


def talks_nonsense(h):
    h.reply(b'private words')


def names_another_issuer(h):
    h.reply({'issuer': h.server.url + '/other', 'jwks_uri': h.server.url + '/keys'})


def an_issuer_fails(c, fault, path):
    with Issuer() as issuer, Issuer() as healthy, concurrent.futures.ThreadPoolExecutor(8) as pool:
        name = fault + str(len(path))
        outcome, other = new_role(name, issuer), new_role(name + '-other', healthy)
        issuer.overrides[path], issuer.sent = FAULTS[fault], 0
        began, waiting = time.monotonic(), [pool.submit(web_identity, s3, name, issuer.token()) for _ in range(8)]
        server.wait('the fetch', lambda: path in dict(issuer.requests))
        with server.client() as own:
            c.equal('other requests and issuers are served', (own.get('photos', 'k').status, other()), (200, GRANTED))
        if fault in ('hangs', 'trickles'):
            c.ok('without waiting for it', not any(x.done() for x in waiting) or time.monotonic() > began + 5)
        c.equal('its own requests fail, and learn nothing', {(x.result().outcome, b'private' in x.result().body) for x in waiting},
                {(UNREACHABLE, False)})
        c.ok('they share a fetch, which reads little and goes nowhere else', issuer.fetches() <= 1 + (time.monotonic() - began) // 10 and
             issuer.sent < 32 << 20 and '/elsewhere' not in dict(issuer.requests), (issuer.requests, issuer.sent))
        c.ok('the log says why', server.says(f"cannot fetch the keys of the issuer '{issuer.url}'"))
        issuer.overrides.clear()
        time.sleep(11)
        c.equal('it recovers', outcome(), GRANTED)


def an_issuer_with_https(c):
    site, context = TlsDirectory(o.dfs), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(site.path('tls/node.crt'), site.path('tls/node.key'))
    ca = '-ca=' + site.path('certs/ca.crt')
    with Issuer(context) as issuer, Issuer(context) as downgrading, Issuer() as plain:
        c.equal('it needs its CA', (new_role('with-ca', issuer, ca)(), new_role('without-ca', issuer)()), (GRANTED, UNREACHABLE))
        with_key = file_with(''.join(pathlib.Path(site.path(x)).read_text() for x in ('tls/node.crt', 'tls/node.key')))
        c.ok('a private key is not stored', 'private key' in server.command('s3', 'role', 'new', 'leak', *issuer.options(), '-ca', with_key)[1])
        downgrading.overrides[DISCOVERY] = lambda h: h.reply({'issuer': downgrading.url, 'jwks_uri': plain.url + '/keys'})
        c.equal('its keys need HTTPS too', (new_role('downgrading', downgrading, ca)(), plain.requests), (UNREACHABLE, []))


def the_gateway_stops_during_a_fetch(c):
    with Issuer() as issuer, concurrent.futures.ThreadPoolExecutor(1) as pool:
        issuer.overrides[DISCOVERY] = hangs
        pool.submit(new_role('interrupted', issuer))
        server.wait('the fetch', issuer.fetches)
        c.equal('it stops cleanly', server.end(), 0)


FAULTS = {x.__name__: x for x in (hangs, floods, trickles, redirects, closes, talks_nonsense, names_another_issuer)}
checks = Checks()
with S3Server(o.dfs, ['-s3.partitions=1', '-stopTimeout=1']).up() as server:
    s3 = server.client()
    s3.put(s3.create_bucket('photos'), 'k').must()
    run_cases(checks, [keys_rotate, known_keys_outlast_an_outage, (tokens, 'file'), (tokens, 'issuer'), roles, an_issuer_with_https,
                       the_last_key_is_withdrawn,
                       *((an_issuer_fails, x, y) for x in FAULTS for y in (DISCOVERY, '/keys'))], 3)
    run_cases(checks, [the_gateway_stops_during_a_fetch])
checks.done()

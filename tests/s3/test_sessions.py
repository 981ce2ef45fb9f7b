"""Temporary credentials: AssumeRole, their tokens, and how they end.  They survive a restore and a rolling upgrade from 0961982d.
scale: asan
sim: yes"""
import contextlib
import hmac
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse
from kit.clocks import WallClock
from kit.cluster import ReplicaCluster
from kit.erasure.steps import LINE_BYTES
from kit.s3.client import Key, Session, encode_query, read_response, tagging
from kit.s3.servers import S3Gateway
from kit.s3.sts import (FORM, Issuer, allow, arn, assume, deny, file_with, policy, session_of, set_policy, signer_for_sts, sts,
                        web_identity)
from kit.system import FIXTURES, preload, run, temp_dir
from kit.vdisk.history import wait_readable
from kit.wait import eventually

o = arguments(__doc__)
B, DENIED, INVALID_TOKEN = 'photos', (403, 'AccessDenied'), (400, 'InvalidToken')
READ = policy(allow('s3:GetObject', B + '/*'))


def identities(c):
    app = first.client(first.new_key('app'))
    first.must('s3', 'role', 'new', 'reader', '-trust', 'app')
    first.must('s3', 'allow', 'reader', B, 'read')
    s3 = assume(app, 'path/reader')
    c.equal("a session has the role's rights, and its caller has not", [x.get(B, 'k').status for x in (s3, app)], [200, 403])
    c.equal('at another gateway too', second.client(s3.key).get(B, 'k').body, b'data')
    own = assume(app).key
    c.ok('the token and the secret of its key do not give the secret of the session', own.secret !=
            hmac.digest(app.key.secret.encode(), own.token.encode(), 'sha256')[:20].hex())
    c.equal('GetCallerIdentity', [sts(x, 'GetCallerIdentity').text('*/Arn') for x in (app, s3)],
            ['arn:aws:iam::000000000000:user/app', 'arn:aws:sts::000000000000:assumed-role/reader/test'])
    own = app.with_key(session_of(sts(admin, 'AssumeRole', RoleArn='arn:xxx:xxx:xxx:xxxx', ExternalId='a', PolicyArns='')))
    c.equal('an ARN without a role gives a session of the key', own.get('').text('Owner/ID'), 'admin')
    c.equal('a session cannot assume anything',
            [sts(x, 'AssumeRole', RoleArn=arn(y)).outcome for x in (s3, assume(app)) for y in ('reader', None)],
            [DENIED] * 4)
    refusals = [sts(x, 'AssumeRole', RoleArn=y) for x, y in ((app, arn('absent')), (admin, arn('reader')), (app, arn('admin')), (app, 'role/'))]
    c.equal('an unknown role and one without trust look the same', {(x.outcome, x.text('Error/Message')) for x in refusals},
            {(DENIED, 'The role does not exist, or does not trust the caller.')})
    role, = (x for x in json.loads(first.must('s3', 'key', 'list', '-json'))['Keys'] if x['IsRole'])
    c.equal('a role cannot sign', app.with_key(Key(role['Id'], '')).get(B, 'k').outcome, (403, 'InvalidAccessKeyId'))
    c.ok('the access log names the session', eventually(lambda: ' reader/test ' in ACCESS_LOG.read_text()))
    c.ok('and its id', f' {s3.key.id}\n' in ACCESS_LOG.read_text())
    c.ok('which the log connects with the caller', first.says(f"{s3.key.id} (reader/test, 3600 s) was issued to 127.0.0.1 for the key 'app'"))
    for text in ('reader', ' reader\n', '"reader"', 'arn:aws:iam::1:reader', 'arn:aws:iam::1:user/reader', 'arn:aws:iam:1:rol/reader/',
                 'arn:aws:iam::1:Role/raeder', 'arn:aws:iam::1:role-reader', 'arn%3Aaws%3Aiam%3A%3A1%3Arole%2Freader', 'a/' * 99):
        c.equal(f'the RoleArn {text!r:.50}', sts(admin, 'AssumeRole', RoleArn=text).outcome, (400, 'ValidationError'))
    for text in ('', 'unused', 'arn:aws:s3:::*', 'arn:aws:iam::1:user/admin', 'x' * 2000):
        c.equal(f'the placeholder {text!r:.50}', sts(admin, 'AssumeRole', RoleArn=text).status, 200)
    c.equal('a signed GET', signer_for_sts(app).get('', Action='AssumeRole', RoleArn=arn('reader')).status, 200)


def links_and_forms(c):
    s3, anonymous = assume(admin, Policy=policy(allow('s3:*Object', B + '/own/*'))), admin.with_key(None)
    for version in (4, 2):
        def post(key, version=version, **changes):
            fields = {'key': key, **s3.form_signature([{'bucket': B}, {'key': key}], version), **changes}
            return s3.post_form(B, {n: v for n, v in fields.items() if v}, b'form')
        c.equal(f'a form of Version {version}', [post(x).status for x in ('own/form', 'form')], [204, 403])
        c.equal('without its token, or with another',
                [post('own/a', **{'x-amz-security-token': x}).code for x in (None, assume(admin).key.token)],
                ['InvalidAccessKeyId', 'InvalidToken'])
    response = anonymous.follow('GET', s3.link('GET', B, 'own/form'))
    c.ok('a link works, and the token is not stored', response.body == b'form' and s3.key.token not in str(response.headers), response)
    c.equal('and obeys the policy', anonymous.follow('GET', s3.link('GET', B, 'k')).outcome, DENIED)


def bad_tokens(c):
    s3, other = assume(admin, Policy=READ), assume(admin)
    key = s3.key
    s3.get(B, 'k').must()
    changed = [key.token[:n] + 'AB'[key.token[n] == 'A'] + key.token[n + 1:] for n in range(len(key.token))]
    c.equal('any changed character', {s3.with_key(key._replace(token=x)).get(B, 'k').outcome for x in changed}, {INVALID_TOKEN})
    for what, token in (('a shorter one', key.token[:-1]), ('a longer one', key.token + 'A'), ('a huge one', 'A' * 9000),
                        ('that of another session', other.key.token)):
        c.equal(what, s3.with_key(key._replace(token=token)).get(B, 'k').outcome, INVALID_TOKEN)
    c.equal("the parent's id", s3.with_key(key._replace(id=admin.key.id, secret=admin.key.secret)).get(B, 'k').outcome, INVALID_TOKEN)
    c.equal('no token', s3.with_key(Key(key.id, key.secret)).get(B, 'k').code, 'InvalidAccessKeyId')
    c.equal('the secret of another session', s3.with_key(other.key._replace(secret=key.secret)).get(B, 'k').code, 'SignatureDoesNotMatch')


def bad_requests(c):
    for what, parameters, code in (
            ('a long policy', {'Policy': READ.ljust(2049)}, 'MalformedPolicyDocument'),
            ('an empty one', {'Policy': ''}, 'MalformedPolicyDocument'),
            ('a principal', {'Policy': policy(allow('s3:*', Principal='*'))}, 'MalformedPolicyDocument'),
            ('another service', {'Policy': policy(deny('iam:*'))}, 'MalformedPolicyDocument'),
            ('an unknown condition', {'Policy': policy(allow('s3:*', Condition={'Bool': {'aws:ViaAWSService': 'true'}}))},
             'MalformedPolicyDocument'),
            ('a managed policy', {'PolicyArns.member.1.arn': 'arn:aws:iam::aws:policy/X'}, 'MalformedPolicyDocument'),
            *((f'a duration of {x!r}', {'DurationSeconds': x}, 'ValidationError') for x in (899, 43201, -1, '', '1e3', 2 ** 64 + 900)),
            *((f'the name {x!r:.9}', {'RoleSessionName': x}, 'ValidationError') for x in ('a b', 'a\n', '<b>', 'x' * 65)),
            ('a NUL', {'Policy': READ + '\0'}, 'MalformedPolicyDocument'),
            ('a huge body', {'Policy': ' ' * 40000}, 'MaxMessageLengthExceeded')):
        c.equal(what, sts(admin, 'AssumeRole', **parameters).outcome, (400, code))
    c.equal('another action', sts(admin, 'GetSessionToken').outcome, (400, 'InvalidAction'))
    c.equal('a second factor', sts(admin, 'AssumeRole', TokenCode='123456').outcome, (501, 'NotImplemented'))
    c.equal('no signature', [sts(admin.with_key(None), x).outcome for x in ('AssumeRole', 'GetCallerIdentity')], [DENIED] * 2)
    longest = session_of(sts(admin, 'AssumeRole', Policy=READ.ljust(2048), DurationSeconds=43200, RoleSessionName='x' * 64))
    c.equal('the limits themselves', admin.with_key(longest).get(B, 'k').status, 200)
    for_kms = {'Effect': 'Allow', 'Action': ['kms:Decrypt'], 'Resource': 'arn:aws:kms:us-east-1:1:key/*'}
    c.equal('a statement for KMS allows nothing', assume(admin, Policy=policy(for_kms)).get(B, 'k').outcome, DENIED)

    signer, body = signer_for_sts(admin), encode_query({'Action': 'AssumeRole', 'Policy': READ}).encode()
    for header in (None, 'UNSIGNED-PAYLOAD'):
        request = (admin if header else signer).prepare('POST', body=body, headers={**FORM, 'x-amz-content-sha256': header})
        request.body = body.replace(b'GetObject', b'PutObject')
        c.equal(f'a changed body with the digest {header}', signer.send(request).code, 'SignatureDoesNotMatch')
    headers = {'content-type': FORM['content-type'], 'date': time.strftime('%a, %d %b %Y %H:%M:%S GMT', time.gmtime())}
    version_2 = f'AWS {admin.key.id}:' + admin.sign_v2('\n'.join(['POST', '', *headers.values(), '/']))
    c.equal('Version 2 does not sign a body', admin.follow('POST', '/', body, {**headers, 'authorization': version_2}).outcome, DENIED)
    c.equal('nor does a link', admin.follow('POST', admin.link('POST', ''), body, headers).status, 501)
    c.equal('a parameter twice', signer.post('', '', body, FORM, Policy=READ).code, 'ValidationError')
    c.equal('parameters in the query', signer.post('', Action='GetCallerIdentity').status, 200)
    c.equal('a signature for STS does not serve S3', signer.get(B, 'k').code, 'AuthorizationHeaderMalformed')


def the_role_command(c):
    first.new_key('caller')
    web = ['-issuer=https://127.0.0.1', '-audience=a', '-subject=*']
    first.must('s3', 'role', 'new', 'taken', '-trust=caller')
    for status, *words in ((2, 'new', 'r'), (2, 'new', 'r', '-trust=caller', *web), (2, 'new', 'r', *web[:2]), (2, 'new', 'admin', *web),
                           (2, 'new', 'r', '-issuer=file:///keys', *web[1:]), (2, 'new', '<b>', *web), (2, 'list', *web),
                           (1, 'new', 'r', '-trust=absent'), (1, 'new', 'r', '-trust=taken'), (1, 'new', 'taken', *web),
                           (1, 'new', 'caller', *web), (1, 'set', 'caller', *web), (1, 'set', 'absent', *web), (1, 'remove', 'caller'),
                           (1, 'new', 'r', *web, '-jwks', file_with('{"keys": []}')), (1, 'new', 'r', *web, '-ca', file_with('no PEM'))):
        c.equal(' '.join(words[:4]), first.command('s3', 'role', *words)[0], status)
    c.equal('no key takes the name of a role', first.command('s3', 'key', 'new', 'taken')[0], 1)
    first.must('s3', 'key', 'remove', 'caller')
    c.equal('a new key with the trusted name is not trusted',
            sts(first.client(first.new_key('caller')), 'AssumeRole', RoleArn=arn('taken')).outcome,
            DENIED)
    c.ok('and the list says so', "role/taken trusts the key 'caller', which has been removed" in first.must('s3', 'role', 'list'))


def sessions_end_with_their_parent(c):
    def create():
        first.must('s3', 'role', 'new', 'brief', '-trust=admin')
        first.must('s3', 'allow', 'brief', B, 'read')
        return assume(admin, 'brief').key

    def outcomes(key):
        return {x.client(key).get(B, 'k').outcome for x in (first, second)}

    key = create()
    first.must('s3', 'role', 'set', 'brief', '-trust=admin')
    c.equal('`role set` keeps rights and sessions', outcomes(key), {(200, None)})
    first.must('s3', 'role', 'remove', 'brief')
    c.equal('a role that is removed', outcomes(key), {(403, 'InvalidAccessKeyId')})
    c.equal('and created again', (outcomes(create()), outcomes(key)), ({(200, None)}, {(403, 'InvalidAccessKeyId')}))

    def declare(secret):
        text = f'[key declared]\nid = DECLARED\nsecret = {secret}\nread = {B}\n[bucket {B}]'
        with S3Gateway(o.dfs, cluster.masters, env={'DFS_S3_PROVISION_TEXT': text}).up() as gateway:
            gateway.end()
        return admin.with_key(Key('DECLARED', secret))

    key = assume(declare('one')).key
    with S3Gateway(o.dfs, cluster.masters, env={'DFS_S3_PROVISION_TEXT': f'[bucket {B}]'}).up() as gateway:
        gateway.end()
    first.must('s3', 'key', 'remove', 'declared')
    parent = declare('one')
    c.equal('a key that returns with the same id and secret', outcomes(key), {(403, 'InvalidAccessKeyId')})
    key = assume(parent).key
    set_policy(first, 'declared', deny('s3:ListBucket'))
    declare('one')
    c.equal('a new policy and a restart end no session', outcomes(key), {(200, None)})
    parent = declare('two')
    c.ok('a new secret does', eventually(lambda: outcomes(key) == {(403, 'SignatureDoesNotMatch')}))
    c.equal('and keeps the policy', (parent.get(B, 'k').status, parent.get(B).status), (200, 403))


def sessions_expire(c):
    """The clock of one gateway jumps, and then all do.  It starts after the session, and gets a request before it is ready."""
    def shift(seconds):
        own_clock.set(seconds)
        cluster_clock.set(seconds)
        time.sleep(4)  # the gateway hears of the vote

    own_clock, key = WallClock(), assume(admin, DurationSeconds=900).key
    with S3Gateway(o.dfs, cluster.masters, env=own_clock.env) as gateway:
        def first_response():
            try:
                return s3.get(B, 'k')
            except NoResponse:
                return None

        s3 = gateway.start().client(key)
        c.equal('a gateway that is starting accepts it', gateway.wait('a response', first_response).outcome, (200, None))
        link = s3.link('GET', B, 'k', expires_s=86400)
        slow = s3.prepare('PUT', B, 'k', tagging({}), {'expect': '100-continue'}, {'tagging': ''})
        own_clock.set(3600)
        time.sleep(15)
        c.equal('a clock that is outvoted does not end it', s3.follow('GET', link).status, 200)
        shift(600)
        c.equal('before its end', s3.follow('GET', link).status, 200)
        with s3.connect() as connection:
            connection.sendall(slow.head())
            connection.recv(100)
            shift(901)
            connection.sendall(slow.body)
            c.equal('a document that arrives after it', read_response(connection).outcome, (400, 'ExpiredToken'))
        c.equal('a request and a link', {s3.request('GET', B, 'k', now=time.time() + 901).outcome, s3.follow('GET', link).outcome},
                {(400, 'ExpiredToken')})
        shift(0)
        gateway.end()


def the_holder_is_killed_during_a_command(c):
    """The command stops before its last request, when it has already seen that all gateways are upgraded."""
    def start(nth, *words):
        trace.write_text(f'{nth} *; send *\n'.ljust(LINE_BYTES))
        return subprocess.Popen([o.dfs, 's3', *words, '-master=' + s.masters], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                env={**os.environ, 'LD_PRELOAD': preload('stop_at'), 'STOP_AT': str(trace)})

    def requests():
        return trace.stat().st_size // LINE_BYTES - 1

    trace = pathlib.Path(temp_dir(), 'stop-at')
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        gateway.must('s3', 'role', 'new', 'role', '-trust=admin')
        for words in (('role', 'set', 'role', '-trust=admin'), ('policy', 'role', file_with(READ))):
            start(0, *words).communicate()
            command = start(last := requests(), *words)
            s.wait('the command to stop', lambda x=command, last=last: requests() >= last or x.poll() is not None)
            gateway.kill().up()
            s.wait('it to end', lambda x=command: x.send_signal(signal.SIGCONT) or x.poll() is not None)
            output = command.communicate()[0]
            c.ok(f'`{words[0]}` succeeds', command.returncode == 0, output)


@contextlib.contextmanager
def restored(backup):
    with ReplicaCluster(o.dfs, servers=1) as s:
        run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', backup])
        wait_readable(s.up())
        with S3Gateway(o.dfs, s.masters).up() as gateway:
            yield gateway


def the_first_format_opens(c):
    """make_s3_roles.py has written the fixture."""
    fixture = pathlib.Path(FIXTURES, 'released', 's3_roles')
    facts = json.loads((fixture / 'facts.json').read_text())
    with restored(shutil.copytree(fixture / 'backup', os.path.join(temp_dir(), 'backup'))) as gateway:
        app = gateway.client(Key(*facts['Key']))
        c.equal('a key has its policy', (app.get(B).status, app.put(B, 'k').status), (200, 403))
        c.equal('a role trusts it', assume(app, 'writer').put(B, 'k').status, 200)
        c.equal('another has the keys of its issuer', [web_identity(app, 'pods', x).status for x in facts['WebTokens']], [200, 200])
        c.equal('a token is opened', gateway.client(Session(*facts['Session'])).get(B).code, 'ExpiredToken')


def a_restore(c):
    backup = os.path.join(temp_dir(), 'backup')
    with Issuer() as issuer:
        first.must('s3', 'role', 'new', 'saved', *issuer.options(), '-jwks', file_with(json.dumps(issuer.key_set())))
        set_policy(first, 'saved', allow('s3:*'), deny('s3:DeleteObject'))
        key = session_of(web_identity(admin, 'saved', issuer.token(), Policy=policy(allow('s3:*Object'))))
        c.equal('the backup', run([o.dfs, 'backup', f'-master={cluster.masters}', backup])[0], 0)
        with restored(backup) as gateway:
            s3 = gateway.client(key)
            c.equal('a session has both policies', [x.status for x in (s3.get(B, 'k'), s3.delete(B, 'k'), s3.get(B))], [200, 403, 403])
            own = session_of(web_identity(s3, 'saved', issuer.token()))
            c.equal('the role has its keys', gateway.client(own).get(B).status, 200)
            c.equal('a session of the copy does not work in the original', first.client(own).get(B).code, 'InvalidToken')
            c.equal('the check finds nothing', gateway.command('s3', 'check')[0], 0)


checks, ACCESS_LOG = Checks(), pathlib.Path(temp_dir(), 'access.log')
cluster = ReplicaCluster(o.dfs, servers=1)
cluster_clock = WallClock(*cluster.everybody())
with cluster.up(), \
        S3Gateway(o.dfs, cluster.masters, ['-partitions=2', f'-accessLog={ACCESS_LOG}']).up() as first, \
        S3Gateway(o.dfs, cluster.masters).up() as second:
    admin = first.client()
    admin.put(admin.create_bucket(B), 'k', b'data').must()
    run_cases(checks, [identities, links_and_forms, bad_tokens, bad_requests, the_role_command, sessions_end_with_their_parent, a_restore,
                       sessions_expire])
run_cases(checks, [the_holder_is_killed_during_a_command, the_first_format_opens])
checks.done()

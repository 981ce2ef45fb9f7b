#!/usr/bin/env python3
"""Keys, buckets and rights that are declared in a file or in the environment, and applied when a gateway starts.
sim: yes"""
import json
import os
import pathlib
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.manual import commands
from kit.s3.client import ADMIN, Key, document
from kit.s3.servers import ADMIN_ENVIRONMENT, S3Gateway, S3Server
from kit.s3.sts import allow, arn, assume, deny, policy, sts
from kit.system import run, temp_dir

o = arguments(__doc__)
EXAMPLE = commands('docs/s3.md', 'Provision keys and buckets')
APP = Key('AKIAIOSFODNN7EXAMPLE', 'hidden ; #"secret')
KEY = '[key app]\nsecret = hidden\n'


def file_with(content):
    path = pathlib.Path(temp_dir(), 'file')
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return path


def state(gateway):
    def json_of(*words):
        output = gateway.must('s3', *words, '-json')
        return json.loads(output[output.index('{'):])
    return ({x['Name']: (x['Id'], x['Admin'], x['MayCreate'], x['Rights']) for x in json_of('key', 'list')['Keys'] if x['Name'] != 'admin'},
            {x['Name']: (x['Public'], x['QuotaBytes'], x['Versioning']) for x in json_of('bucket')['Buckets']})


def mistakes_end_the_start(c):
    for content, line, text in (
            ('secret = hidden\n', 1, 'must follow'), ('[user app]\nsecret = hidden\n', 1, '[key NAME]'), ('[key]\n', 1, 'name of a key'),
            ('[key admin]\n', 1, 'belongs to'), ('[bucket Photos]\n', 1, 'lowercase'), ('[bucket abc] [bucket def]\n', 1, 'alone'),
            ('[key app]\n', 1, 'needs `secret`'), (KEY + 'hidden=\n', 3, 'unknown setting'), (KEY + 'hidden\n', 3, 'name = value'),
            (KEY + 'secret = hidden\n', 3, 'twice'), (KEY + 'secretVariable = PATH\n', 3, 'only one'), (KEY * 2, 3, 'already declared'),
            (KEY + 'admin = maybe\n', 3, 'true or false'), (KEY + 'id = a b\n', 3, 'the id of a key'),
            (KEY + f'id = {ADMIN.id}\n', 1, 'id of the admin key'), (KEY + '[key b]\nid = app\nsecret = hidden\n', 3, 'same id'),
            (KEY + 'id = admin\n', 1, "'admin' and 'app' apart"), (f'[key {ADMIN.id}]\nid = x\nsecret = hidden\n', 1, "keys 'admin' and"),
            (KEY + 'id = x\n[key b]\nid = app\nsecret = hidden\n', 4, "'app' and 'b' apart"),
            (KEY + 'id = c\n[key c]\nid = x\nsecret = hidden\n', 4, "'app' and 'c' apart"),
            *((f'[key app]\nsecret = {x}\n', 2, 'secretVariable = NAME')
              for x in ('${hidden}', '"a${hidden:-b}"', '$(hidden)', '$APP_SECRET')),
            ('[key app]\nsecret = \u201chidden\u201d\n', 2, 'needs `secretVariable`'), (KEY + 'id = ${APP_ID}\n', 3, 'not expanded'),
            (KEY + 'id = \u2018app\u2019\n', 3, 'typographic'),
            (KEY + 'read = phtos\n[bucket photos]\n', 3, "'phtos' is not declared"),
            (KEY + 'read = photos\nwrite = photos\n[bucket photos]\n', 4, 'already declared'),
            ('[key app]\nsecret = "hidden ;x"\n', 2, 'closing quote'), ('[key app]\nsecret = #hidden\n', 2, 'is empty'),
            ('[key app]\nsecretVariable = hidden\n', 2, 'that is set'), ('[key app]\nsecretFile = missing\n', 2, 'No such file'),
            ('[bucket abc]\nquota = 1,5g\n', 2, 'a size'), (KEY.encode('utf-16'), None, 'UTF-16'), (KEY.replace('\n', '\r'), 1, 'carriage')):
        path = file_with(content)
        status, said = run([o.dfs, 'config', 'check', 's3', f'-provision={path}'], cwd=path.parent, env=ADMIN_ENVIRONMENT)
        c.ok(text, status == 2 and (f'{path}:{line}: ' if line else f"'{path}': ") in said and text in said and 'hidden' not in said, said)


def declarations_are_applied(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        def gateway_with(content, **env):
            return S3Gateway(o.dfs, s.masters, ['-partitions=2', f'-provision={file_with(content)}'], {'APP_SECRET': APP.secret, **env})

        def findings():
            return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == 's3_provision']

        with gateway_with(EXAMPLE) as a, gateway_with('\ufeff' + EXAMPLE.replace('\n', '\r\n')) as b, \
                gateway_with('', DFS_S3_PROVISION_TEXT=EXAMPLE) as third:
            for gateway in [x.start() for x in (a, b, third)]:
                gateway.wait('its readiness', lambda g=gateway: g.listens(g.s3_port) and ask(g.s3, '/-/ready')[0] == 200)
                c.equal('a gateway that is ready serves the key', gateway.client(APP).put('photos', 'k', b'data').outcome, (200, None))
            keys = {'app': (APP.id, False, False, {'photos': 'write', 'downloads': 'read'})}
            buckets = {'photos': (False, 100 << 30, 'enabled'), 'downloads': (True, 0, 'off')}
            c.equal('three gateways that start together agree', state(a), (keys, buckets))
            c.equal('they report no error', [x for g in (a, b, third) for x in g.log_text().splitlines() if 'cannot provision' in x], [])
            c.equal('and stop', [b.end(), third.end(), a.end()], [0] * 3)
            c.ok('a restart writes nothing', a.up().end() == 0 and 'provisioned' not in a.last_log_text(), a.last_log_text())

        secret_file = file_with('\ufeffrotated\r\n')
        changed = (f'[key app]\nid = {APP.id}\nsecretFile = {secret_file}\ncreate = yes\nnone = downloads\n'
                   '[bucket downloads]\npublic = false\nversioning = false\n[key late]\nid = moving\nsecret = $ecret\n')
        with gateway_with(changed, MINIO_DEFAULT_BUCKETS='plain, site:download;No,photos:public').up() as gateway:
            keys = {'app': (APP.id, False, True, {}), 'late': ('moving', False, False, {})}
            buckets |= {'downloads': (False, 0, 'off'), 'plain': (False, 0, 'off'), 'site': (True, 0, 'off')}
            c.equal('what is declared changes, a right that is not ends, and the rest stays', state(gateway), (keys, buckets))
            gateway.must('s3', 'allow', 'app', 'photos', 'write')
            keys['app'][3]['photos'] = 'write'
            c.equal('the secret is replaced', [gateway.client(x).get('photos', 'k').status for x in (APP, Key(APP.id, 'rotated'))], [403, 200])
            c.ok('the log has no secret', 'rotated' not in gateway.log_text())
            gateway.must('s3', 'bucket', 'site', '-public=false')
            block = document('PublicAccessBlockConfiguration', {'BlockPublicPolicy': True})
            gateway.client().put('plain', '', block, publicAccessBlock='').must()
            gateway.end()

        # The key 'early' fails only once, because 'late' gives up its id afterwards.
        rejected = ('[key early]\nid = moving\nsecret = x\n[key late]\nsecret = x\n'
                    f'[key heir]\nid = {APP.id}\nsecret = "new #1"\nread = photos\n[bucket photos]\n'
                    '[bucket plain]\npublic = true\nquota = 1g\nversioning = true\n')
        with gateway_with(rejected, MINIO_DEFAULT_BUCKETS='site:download').up() as gateway:
            c.ok('a rejected declaration is logged', gateway.says("cannot provision the key 'heir'"))
            buckets |= {'plain': (False, 1 << 30, 'enabled'), 'site': (False, 0, 'off')}
            keys |= {name: (key_id, False, False, {}) for name, key_id in (('early', 'moving'), ('late', 'late'))}
            finding, = s.wait('the finding', findings)
            c.ok('the status names the first failure that is repeated',
                 finding['Severity'] == 'at risk' and "the key 'heir'" in finding['What'], finding)
            c.equal('the other settings are applied, and a private bucket stays private', state(gateway), (keys, buckets))
            gateway.client().delete('plain', publicAccessBlock='').must()
            gateway.must('s3', 'key', 'remove', 'app')
            heir = gateway.client(Key(APP.id, 'new #1'))
            gateway.wait('the retry', lambda: heir.get('photos', 'k').body == b'data')
            s.wait('the end of the finding', lambda: not findings())
            c.equal('the rejected setting is retried too', state(gateway)[1]['plain'], (True, 1 << 30, 'enabled'))
            c.equal('the gateway stops', gateway.end(), 0)


def access_ends_with_its_declaration(c):
    def start(text, **env):
        if s.running:
            s.end()
        s.env |= {'DFS_S3_PROVISION_TEXT': '', 'MINIO_DEFAULT_BUCKETS': '', **env}
        path.write_text(text)
        s.up()

    def readers():
        """The names of the keys that can list the bucket abc, and of the buckets that anybody can read."""
        return {name for name in names if s.client(Key(name, 'x')).get('abc').status == 200} | \
            {bucket for bucket in buckets if s.client(None).get(bucket, 'k').status == 200}

    def sections(**lines):
        return ''.join(f'[key {name}]\nsecret = x\n{line}\n' for name, line in lines.items())

    def public(bucket, *more):
        return policy(allow('s3:GetObject', bucket + '/*', Principal='*'), *more)
    names, buckets = ('left', 'app', 'wide', 'raised', 'stopped', 'other'), ('abc', 'site', 'replaced', 'minio')
    site_policy = public('site', deny('s3:DeleteObject', 'site/*', Principal='*'))
    full = (f'[bucket abc]\npublic = true\n[bucket site]\npolicyFile = {file_with(site_policy)}\n'
            f'[bucket replaced]\npolicyFile = {file_with(public("replaced"))}\n[role pods]\ntrust = admin\nread = abc\n' +
            sections(left='write = abc', app='read = abc', wide='read = *', raised='read = abc', stopped='read = abc'))
    path = file_with('')
    with S3Server(o.dfs, [f'-s3.provision={path}']) as s:
        start(full, DFS_S3_PROVISION_TEXT=sections(other='read = *'), MINIO_DEFAULT_BUCKETS='minio:download')
        for bucket in buckets:
            s.client().put(bucket, 'k', b'data').must()
        session = assume(s.client(), 'pods').key
        for words in ('key', 'remove', 'app'), ('role', 'remove', 'pods'), ('allow', 'app', 'abc', 'none'):
            status, said = s.command('s3', *words)
            c.ok(f'{" ".join(words)} is rejected, with the name of the file', status == 1 and f'declared in {path}' in said, said)
        start('; nothing\n')
        c.equal('an empty file and absent variables end nothing', readers(), {*names, *buckets})
        start('', MINIO_DEFAULT_BUCKETS='abc,site,minio:download')
        c.equal('nor does that file if a variable names its buckets too', readers(), {*names, *buckets})

        s.must('s3', 'allow', 'raised', 'abc', 'write')
        s.must('s3', 'key', 'set', 'stopped', '-disabled')
        s.client().put('replaced', '', public('replaced', deny('s3:PutObject', 'replaced/*', Principal='*')).encode(), policy='').must()
        start('[bucket abc]\n' + sections(app='', wide='', raised=''))
        c.equal('what commands and variables have given stays', readers(), {'raised', 'other', 'replaced', 'minio'})
        c.equal('a key and a role are disabled', [s.client(x).get('').code for x in (Key('left', 'x'), session)], ['InvalidAccessKeyId'] * 2)
        c.equal('and the role cannot be assumed', sts(s.client(), 'AssumeRole', RoleArn=arn('pods'), RoleSessionName='test').status, 403)
        c.equal('the objects and a Deny stay', (s.client().get('site', 'k').body, s.client(Key('raised', 'x')).get('abc', 'k').body,
                                                [x['Effect'] for x in json.loads(s.client().get('site', policy='').body)['Statement']]),
                (b'data', b'data', ['Deny']))
        c.equal('the rows are sound', s.command('s3', 'check')[0], 0)

        start(full, DFS_S3_PROVISION_TEXT='[bucket more]\n', MINIO_DEFAULT_BUCKETS='minio')
        s.must('s3', 'bucket', 'abc', '-public=false')
        c.equal('declarations return, but not a key that a command has disabled; variables end their own',
                readers(), {'left', 'app', 'wide', 'raised', 'site', 'replaced'})
        c.equal('the role works again', assume(s.client(), 'pods').get('abc', 'k').status, 200)
        s.must('s3', 'key', 'remove', 'other')


def a_rolling_change_leaves_no_access(c):
    """The gateway with the old declarations succeeds with one only after the other has ended it."""
    def declaring(text):
        return S3Gateway(o.dfs, s.masters, env={'DFS_S3_PROVISION_TEXT': '[bucket abc]\n' + text})

    def is_recorded():
        s.must('s3', 'allow', 'late', 'abc', 'read')
        return s.command('s3', 'allow', 'late', 'abc', 'none')[0] == 1

    with S3Server(o.dfs).up() as s:
        late = s.client(Key(s.new_key('obstacle').id, 'x'))
        with declaring(f'[key late]\nid = {late.key.id}\nsecret = x\nread = abc\n').up() as old:
            with declaring('[key new]\nsecret = x\nread = abc\n').up():
                s.must('s3', 'key', 'remove', 'obstacle')
                s.wait('the retry', lambda: late.get('abc').status == 200)
                s.wait('its record', is_recorded)
                c.equal('which has ended nothing', s.client(Key('new', 'x')).get('abc').status, 200)
            old.end()
        with declaring('[key new]\nsecret = x\nread = abc\n').up() as new:
            c.equal('its restart ends the access', new.client(late.key).get('abc').code, 'InvalidAccessKeyId')


checks = Checks()
run_cases(checks, [mistakes_end_the_start, declarations_are_applied, access_ends_with_its_declaration, a_rolling_change_leaves_no_access], 2)
checks.done()

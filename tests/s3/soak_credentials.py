#!/usr/bin/env python3
"""boto3, the aws cli and the SDKs for Go and JavaScript with their own providers of temporary credentials, and with the tokens of a real
OIDC provider.  PyIceberg with credentials for one prefix.  Needs root.  They are installed first, and then run in a network that has only
loopback."""
import json
import os
import sys
import urllib.parse
import urllib.request

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands
from kit.process import Process
from kit.s3 import programs
from kit.s3.session import Clients
from kit.s3.sts import SUBJECT, allow, arn, assume, policy, set_policy
from kit.system import free_port, temp_dir

o = arguments(__doc__)
INSTALLERS = {'aws': programs.boto3_directory, 'go': programs.go_directory, 'javascript': programs.javascript_directory,
              'iceberg': programs.iceberg_directory, 'issuer': programs.issuer_directory}


class Provider(Process):
    def __init__(self, algorithm):
        super().__init__(None, temp_dir(), 'issuer')
        self.port = free_port()
        self.url = f'http://127.0.0.1:{self.port}'
        self.spawn([clients.directories['issuer'] + '/issuer', str(self.port), algorithm])
        self.wait('its port', lambda: self.listens(self.port))

    def token(self, subject=SUBJECT):
        form = urllib.parse.urlencode({'grant_type': 'client_credentials', 'client_id': subject, 'client_secret': 'made-up'})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.url + '/token', form.encode()) as response:
            return json.load(response)['access_token']


def sign_in(s, source):
    """Replaces the admin key of the client by a role, in the ways that AWS documents.  Returns the action that the client will use."""
    catalog, provider = s.server.new_key('catalog'), providers.get(source, providers['RS256'])
    s.words[:] = [x for x in s.words if not x.startswith(('AWS_ACCESS_KEY_ID=', 'AWS_SECRET_ACCESS_KEY='))]
    exported = s.shell(f'dfs() {{ {o.dfs} "$@" -master={s.server.masters} >/dev/null; }}; ISSUER={provider.url}\n' +
                       commands('docs/s3.md', 'Temporary credentials') + 'env | grep "^AWS_ROLE\\|^AWS_WEB\\|_STS="').split()
    s.words += [x for x in exported if source != 'key' or '_STS=' in x]
    if source != 'key':
        (s.home / 'token').write_text(provider.token() + '\n')
        return 'AssumeRoleWithWebIdentity'
    s.server.must('s3', 'allow', 'tables', 'photos', 'write')
    (s.home / '.aws').mkdir()
    (s.home / '.aws/config').write_text(f'[default]\nrole_arn = {arn("tables")}\nsource_profile = catalog\n[profile catalog]\n'
                                        f'aws_access_key_id = {catalog.id}\naws_secret_access_key = {catalog.secret}\n')
    return 'AssumeRole'


def boto3_and_the_cli(c, source, route):
    with clients.session(c, 'aws', route) as s, s.server.client() as s3:
        action = sign_in(s, source)
        s.make_photos(0, many=0)
        link = s.python(commands('docs/s3.md', 'boto3')).strip()
        c.equal('boto3 uploads, and signs a link', s3.follow('GET', '/' + link.split('/', 3)[3]).body, b'a.jpg')
        c.ok('the cli knows its role', ':assumed-role/' in s.shell('aws sts get-caller-identity'))
        s.shell('aws s3 sync photos s3://photos; aws s3 sync s3://photos copy')
        s.check_copy('copy')
        c.ok('it has no other rights', 'AccessDenied' in s.shell('! aws s3 mb s3://another 2>&1'))
        c.ok(f'they have used {action}', s.requests(operation=action, code=200) >= 2)
        if source != 'key':
            (s.home / 'token').write_text(providers[source].token(SUBJECT.replace('prod', 'test')))
            c.ok('another subject is told why', 'subject does not match' in s.shell('rm -rf .aws; ! aws s3 ls 2>&1'))


def sdk(c, language, source):
    """soak_applications.py says what the program does."""
    with clients.session(c, language, 'http') as s:
        action = sign_in(s, source)
        set_policy(s.server, 'tables' if source == 'key' else 'pods', allow('s3:*', ['photos', 'photos/*']))
        s.make_photos(20, many=0)
        s.run('sdk')
        s.check_both_kinds_of_upload()
        s.check_copy('copy')
        c.ok(f'it has used {action}', s.requests(operation=action, code=200) >= 1)


def iceberg(c, file_io):
    """The script takes the place of a catalog that vends credentials, with a policy of the kind that those write."""
    with clients.session(c, 'iceberg', 'http') as s, s.server.client() as s3:
        sign_in(s, 'key')
        (s.home / '.aws/config').unlink()
        s.server.must('s3', 'role', 'set', 'tables', '-trust=admin')
        key = assume(s3, 'tables', Policy=policy(
            allow(['s3:PutObject', 's3:DeleteObject', 's3:GetObject', 's3:GetObjectVersion'], 'photos/iceberg/logs/events/*'),
            allow('s3:ListBucket', 'photos', Condition={'StringLike': {'s3:prefix': 'iceberg/logs/events/*'}}),
            allow('s3:GetBucketLocation', 'photos'))).key
        settings = {'PY_IO_IMPL': 'pyiceberg.io.' + file_io, 'S3__ACCESS_KEY_ID': key.id, 'S3__SECRET_ACCESS_KEY': key.secret,
                    'S3__SESSION_TOKEN': key.token}
        s.words += [f'PYICEBERG_CATALOG__LOCAL__{name}={value}' for name, value in settings.items()]
        output = s.python(commands('docs/s3.md', 'PyIceberg') + '''
print(*catalog.load_table('logs.events').scan().to_arrow()['n'].to_pylist())
try:
    catalog.create_table('logs.other', rows.schema)
except OSError:
    print('denied')''')
        c.equal('it writes and reads its table, and no other', output.split()[-4:], [*'123', 'denied'])
        c.equal('all objects have the prefix', {x[:20] for x in s.keys()}, {'iceberg/logs/events/'})


checks = Checks()
clients = Clients(checks, o.dfs, INSTALLERS)
providers = {x: Provider(x) for x in ('RS256', 'ES256')}
run_cases(checks, [(boto3_and_the_cli, 'key', 'http'), (boto3_and_the_cli, 'RS256', 'nginx'), (boto3_and_the_cli, 'ES256', 'https'),
                   *((sdk, x, y) for x in ('go', 'javascript') for y in ('key', 'RS256')),
                   (iceberg, 'pyarrow.PyArrowFileIO'), (iceberg, 'fsspec.FsspecFileIO')])
for provider in providers.values():
    provider.abort()
checks.done()

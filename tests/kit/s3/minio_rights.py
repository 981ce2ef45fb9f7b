"""Sends the same requests to MinIO and to a dfs that has imported it, and compares what they allow.

A *recording* is a ZIP file with MinIO's two exports and with responses.json, which has the requests and MinIO's decisions.  A request
is [key's id or None, operation, bucket, arguments, headers], and for a session of that key also its policy or ''.  None of them
changes what a later one is judged by."""
import collections
import fnmatch
import functools
import json
import pathlib
import re
import time
import zipfile

from kit.s3.client import Client, Key, checksum_of, document, encode_query, tagging
from kit.s3.minio import ROOT_KEY
from kit.s3.sts import session_of, sts
from kit.system import temp_dir

LOCKED = 'payroll'  # the only bucket with an object lock
BUCKETS = {'photos': True, 'photos-raw': False, 'payroll': True, 'app-logs': False}  # whether each has versions
USERS = ['alice', 'bob@example.org', 'admin', 'zoë', 'carl', 'dora', 'emil', 'fred', 'gina', 'hugo']
DIRECTORIES = ['', 'pub/', 'pub/deep/', *(f'home/{x}/' for x in (*USERS[:4], ROOT_KEY.id))]
TAGS = [{}, {'team': 'red'}, {'team': 'blue', 'level': 'secret'}, {'Team': 'red'}]
# Only these are read, and only other keys are written.
OBJECTS = {**{x + 'a.txt': {} for x in DIRECTORIES}, 'pub/é.txt': {}, 'pub/dir/': {}, 'pub/red.jpg': TAGS[1], 'blue.jpg': TAGS[2],
           'pub/other.jpg': TAGS[3]}
# What dfs lacks.  The report may give no other reason.
INEXPRESSIBLE = r'\$\{aws:UserAgent\}'
INEXPRESSIBLE_FOR_ROOT = INEXPRESSIBLE + '|aws:principaltype'
RARE_IN_BUCKETS = 'Attributes apart from reading|only one of s3:ListBucket'  # these concern only attributes and lists of versions
INEXPRESSIBLE_IN_BUCKETS = INEXPRESSIBLE + '|ObjectTag|s3:prefix|s3:delimiter|' + RARE_IN_BUCKETS
INVALID = b'<VersioningConfiguration><Status>wrong</Status></VersioningConfiguration>'  # invalid for each setting, so it changes nothing


def key_of(name):
    return name and Key(name, 'secret-of-' + name.encode().hex()[:24])


def tag_header(tags):
    return {'x-amz-tagging': encode_query(tags)} if tags else {}


class OneShotClient(Client):
    """MinIO may close a connection without notice after it has denied a request."""

    def send(self, request):
        with self:
            return super().send(request)


class Site:
    """One of the two servers.  The buckets exist."""

    def __init__(self, admin):
        self.admin = admin
        self.versions = {(b, key): admin.put(b, key, b'' if key.endswith('/') else b'x', tag_header(tags)).must().version
                         for b in BUCKETS for key, tags in OBJECTS.items()}

    @functools.cache  # noqa: B019
    def credentials(self, name, session):
        """A key that gets no session has credentials with which everything is denied."""
        if session is None:
            return key_of(name)
        response = sts(Client(self.admin.address, key_of(name)), 'AssumeRole', Policy=session or None)
        return session_of(response) if response.status == 200 else key_of('unknown')

    def decide(self, name, operation, bucket, arguments, headers, session=None):
        """Whether it is allowed; for some operations a list."""
        s3 = OneShotClient(self.admin.address, self.credentials(name, session))
        result = getattr(self, operation)(s3, bucket, headers, **arguments)
        if isinstance(result, (bool, list)):
            return result
        assert result.status < 500 or 'cors' in arguments.get('query', {}), (name, operation, bucket, arguments, result)
        return result.status != 403

    def on_bucket(self, s3, bucket, headers, method, query):
        return s3.request(method, bucket, '', INVALID if method == 'PUT' else b'', headers, query)

    def read(self, s3, bucket, headers, method, key, query, of_version):
        more = {'x-amz-object-attributes': 'ETag'} if 'attributes' in query else {}
        version = self.versions[bucket, key] if of_version else None
        return s3.request(method, bucket, key, b'', {**headers, **more}, {**query, 'versionId': version})

    def upload(self, s3, bucket, headers, key, tags):
        return s3.put(bucket, key, b'x', {**headers, **tag_header(tags)})

    def copy(self, s3, bucket, headers, key, source, tags=None):
        return s3.copy(bucket, key, *source, {**headers, **tag_header(tags), 'x-amz-tagging-directive': 'REPLACE' if tags else None})

    def part(self, s3, bucket, headers, key, tags):
        upload = self.admin.create_upload(bucket, key, tag_header(tags))
        return s3.put_part(bucket, key, upload, 1, b'x', headers)

    def retain(self, s3, bucket, headers, key, days, in_upload):
        until = time.strftime('%FT%TZ', time.gmtime(time.time() + (days - 0.5) * 86400))
        body = b'x' if in_upload else document('Retention', {'Mode': 'GOVERNANCE', 'RetainUntilDate': until})
        headers = {**headers, 'content-md5': checksum_of('md5', body)}
        if in_upload:
            return s3.put(bucket, key, body, {**headers, 'x-amz-object-lock-mode': 'GOVERNANCE', 'x-amz-object-lock-retain-until-date': until})
        self.admin.put(bucket, key).must()
        response = s3.put(bucket, key, body, headers, retention='')
        return response.status == 200

    def delete(self, s3, bucket, headers, key, of_version, in_batch):
        version = self.admin.put(bucket, key).must().version if of_version else None
        if not in_batch:
            return s3.delete(bucket, key, headers, versionId=version)
        body = document('Delete', {'Object': {'Key': key, 'VersionId': version}})
        response = s3.post(bucket, '', body, {**headers, 'content-md5': checksum_of('md5', body)}, delete='')
        assert response.status in (200, 403), response
        return response.status == 200 and response.texts('Deleted/Key') == [key]

    def retag(self, s3, bucket, headers, key, before, after):
        self.admin.put(bucket, key, headers=tag_header(before)).must()
        return s3.put(bucket, key, tagging(after), headers, tagging='') if after else s3.delete(bucket, key, headers, tagging='')

    def multipart(self, s3, bucket, headers, key):
        upload = self.admin.create_upload(bucket, key)
        return [x.status != 403 for x in (s3.post(bucket, key, headers=headers, uploads=''), s3.get(bucket, key, headers, uploadId=upload),
                                          s3.delete(bucket, key, headers, uploadId=upload))]

    def create(self, s3, bucket, headers, has_lock):
        """Creates a bucket, and then tries what its owner could do."""
        if s3.put(bucket, headers={**headers, 'x-amz-bucket-object-lock-enabled': 'true' if has_lock else None}).status == 403:
            return [False] * 4
        decisions = [True, *(x.status != 403 for x in (s3.get(bucket, '', headers), s3.put(bucket, '', INVALID, headers, policy=''),
                                                       s3.delete(bucket, '', headers)))]
        assert self.admin.delete(bucket).status in (204, 404)
        return decisions

    def list_buckets(self, s3, _bucket, headers):
        response = s3.get('', headers=headers)
        shown = response.texts('Buckets/Bucket/Name') if response.status != 403 else []
        return [x in shown for x in BUCKETS]


def record(path, exports, requests, decisions):
    with zipfile.ZipFile(path, 'w', zipfile.ZIP_DEFLATED, compresslevel=9) as z:
        z.write(exports[0], 'iam.zip')
        z.write(exports[1], 'buckets.zip')
        z.writestr('responses.json', json.dumps(list(zip(requests, decisions))))


class Accounts:
    """What the export says about each account's policies, as far as the comparison needs it."""

    def __init__(self, path):
        with zipfile.ZipFile(path) as z:
            self.files = {pathlib.PurePath(x).stem: json.loads(z.read(x)) for x in z.namelist()}

    def parent(self, name):
        return self.files['svcaccts'].get(name, {}).get('parent')

    def statements(self, name):
        """Its own, without those of its parent."""
        if self.parent(name):
            return (self.files['svcaccts'][name]['sessionPolicy'] or {}).get('Statement') or []
        mappings = [self.files['user_mappings'].get(name, {}), *(self.files['group_mappings'].get(x, {}) for x, group in
                                                                self.files['groups'].items() if name in (group['members'] or []))]
        return [s for x in mappings for p in x.get('policy', '').split(',') if p for s in self.files['policies'][p]['Statement']]

    def may_use(self, name, bucket):
        """False if no statement allows anything in the bucket."""
        def names_it(statement):
            resources = [re.sub(r'\$\{.*?\}', '*', x.removeprefix('arn:aws:s3:::')) for x in statement.get('Resource', ['*'])]
            patterns = [re.split(r'(?<=\*)|/', x)[0] for x in resources]
            return statement['Effect'] == 'Allow' and any(fnmatch.fnmatchcase(bucket, x) for x in patterns)
        own, parent = self.statements(name), self.parent(name)
        if not parent:
            return any(map(names_it, own))
        return (not own or any(map(names_it, own))) and (parent == ROOT_KEY.id or self.may_use(parent, bucket))


def is_judged_by_its_effect(statements, operation, arguments):
    """Whether the report's general note covers the request: a condition tests something that only dfs sees of it."""
    key = {'copy': 'ObjectTag', 'part': 'ObjectTag', 'delete': arguments.get('in_batch') and arguments['of_version'] and 's3:versionid',
           'retain': arguments.get('in_upload') and 'retention-days'}.get(operation)
    return bool(key) and key in json.dumps(statements)


def check_losses(c, accounts, buckets_path, report):
    """{name: note} of the accounts and buckets of which the report says that they have lost a right."""
    notes = [x for x in report['Notes'] if x['Reason'] == 'policy_narrowed']

    def is_justified(note):
        name, loss = note['Name'], note['Text'].split('. So ')[0]
        if note['Kind'].lower() == 'bucket':
            with zipfile.ZipFile(buckets_path) as z:
                return name + '/policy.json' in z.namelist() and re.search(INEXPRESSIBLE_IN_BUCKETS, loss)
        found = re.search(INEXPRESSIBLE_FOR_ROOT if accounts.parent(name) == ROOT_KEY.id else INEXPRESSIBLE, loss)
        return found and found[0] in json.dumps(accounts.statements(name))
    c.equal('the report leaves out only what dfs cannot express', [x for x in notes if not is_justified(x)], [])
    c.equal('and no account', [report[x]['LeftOut'] + report[x]['Kept'] for x in ('Users', 'ServiceAccounts', 'Buckets')], [0] * 3)
    return {x['Name']: x['Text'] for x in notes}


def replay(c, server, recording):
    """Imports the recording into an empty S3Server, and compares the decisions."""
    directory = pathlib.Path(temp_dir())
    with zipfile.ZipFile(recording) as z:
        z.extractall(directory)
    exports = [str(directory / x) for x in ('iam.zip', 'buckets.zip')]
    output = server.must('s3', 'import', '-json', '-rootUser=' + ROOT_KEY.id, *exports)
    report, accounts = json.loads(output), Accounts(exports[0])
    c.ok('the report has no secret', 'secret-of-' not in output)
    narrowed = check_losses(c, accounts, exports[1], report)
    limits_tags = {x['Name'] for x in report['Notes'] if x['Reason'] == 'policy_anonymous_uploads'}
    with zipfile.ZipFile(exports[1]) as z:
        policies = {x.split('/')[0]: json.loads(z.read(x)) for x in z.namelist() if x.endswith('/policy.json')}
    site, counts, gained, lost = Site(server.client()), collections.Counter(), [], []

    for request, theirs in json.loads((directory / 'responses.json').read_text()):
        name, operation, bucket, arguments = request[:4]
        ours = site.decide(*request)
        if name:
            statements = [accounts.statements(x) for x in (name, accounts.parent(name)) if x]
            is_reported = name in narrowed or accounts.parent(name) in narrowed
        else:
            statements = [policies[x] for x in (bucket, arguments.get('source', [bucket])[0]) if x in policies]
            is_rare = {'attributes', 'versions'} & arguments.get('query', {}).keys()
            notes = [narrowed[x] for x in (bucket, arguments.get('source', [bucket])[0]) if x in narrowed]
            is_reported = any(is_rare or not re.search(RARE_IN_BUCKETS, x) for x in notes) or (arguments.get('tags') and bucket in limits_tags)
        is_reported = is_reported or is_judged_by_its_effect(statements, operation, arguments)
        for i, (old, new) in enumerate(zip(*(x if isinstance(x, list) else [x] for x in (theirs, ours)))):
            if new and not old and not (operation == 'list_buckets' and accounts.may_use(name, list(BUCKETS)[i])):
                gained.append((request, i))
            if old and not new and not is_reported:
                lost.append((request, i))
            counts['allowed by MinIO' if old else 'denied by MinIO'] += 1
            counts['denied as the report says'] += old and not new and bool(is_reported)
    print(f'# {dict(counts)}; the report narrows {len(narrowed)} of '
          f'{sum(report[x]["Created"] for x in ("Users", "ServiceAccounts", "Buckets"))} accounts and buckets', flush=True)
    c.ok('dfs allows nothing that MinIO denies', not gained, f'{len(gained)}: {gained[:8]}')
    c.ok('and denies nothing else unless the report says so', not lost, f'{len(lost)}: {lost[:8]}')
    c.ok('MinIO has both allowed and denied many', min(counts['allowed by MinIO'], counts['denied by MinIO']) >= 100, counts)
    return exports

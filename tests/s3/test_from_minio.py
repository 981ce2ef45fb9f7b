#!/usr/bin/env python3
"""Follows docs/from-minio.md from a real MinIO with 1,000 users and 100 buckets, and checks what it says that each tool loses.  It
prints the time of the import, and that for ten times as many.  MinIO and its clients cannot run in the simulation.

tier: slow"""
import base64
import hashlib
import json
import os
import pathlib
import sys
import time
import zipfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands
from kit.s3 import programs
from kit.s3.client import Key, document
from kit.s3.minio import ROOT_KEY, Minio
from kit.s3.servers import S3Server
from kit.s3.sts import allow, policy
from kit.wait import wait_for

o = arguments(__doc__)
USERS, BUCKETS = 1000, 100
LOCKED = {'x-amz-bucket-object-lock-enabled': 'true'}
RETAINED = {'x-amz-object-lock-mode': 'GOVERNANCE', 'x-amz-object-lock-retain-until-date': '2090-01-01T00:00:00.000Z'}
DENIED = 403


def shell(script):
    return old.shell(script, *programs.admin_of(server), 'DFS_MASTER=' + server.masters, f'OLD_URL=http://{old.s3}',
                     'OLD_USER=' + ROOT_KEY.id, 'OLD_PASSWORD=' + ROOT_KEY.secret,
                     path=[os.path.dirname(os.path.abspath(o.dfs)), programs.conda_directory('rclone', 'rclone')])


def user(i):
    return Key(f'user{i}@example.org', f'secret-of-user-{i}')


def write_zip(name, files):
    with zipfile.ZipFile(pathlib.Path(old.home, name), 'w', zipfile.ZIP_DEFLATED) as z:
        for path, content in files.items():
            z.writestr(path, content)


def accounts(users, buckets):
    """An IAM export in which each user has a directory in the bucket of its team."""
    teams = [f'team-{i}' for i in range(buckets)]
    files = {'users': {user(i).id: {'secretKey': user(i).secret, 'status': 'enabled'} for i in range(users)},
             'policies': {x: json.loads(policy(allow('s3:ListBucket', x), allow('s3:*Object', x + '/${aws:username}/*'))) for x in teams},
             'groups': {x: {'version': 1, 'status': 'enabled', 'members': [user(i).id for i in range(n, users, buckets)]}
                        for n, x in enumerate(teams)},
             'group_mappings': {x: {'version': 1, 'policy': x} for x in teams}, 'user_mappings': {}, 'stsuser_mappings': {}, 'svcaccts': {}}
    return {f'iam-assets/{name}.json': json.dumps(content) for name, content in files.items()}


def put_locked(key, headers):
    return source.put('records', key, b'x', {'content-md5': base64.b64encode(hashlib.md5(b'x').digest()).decode(), **headers})


def put_released():
    """Stores an object, and returns the time at which its retention ends; None if that has passed before MinIO got the request."""
    ends_s = int(time.time()) + 3
    until = {'x-amz-object-lock-retain-until-date': time.strftime('%FT%TZ', time.gmtime(ends_s))}
    return ends_s if put_locked('released', {**RETAINED, **until}).status == 200 else None


def fill_minio():
    write_zip('accounts.zip', accounts(USERS, BUCKETS - 2))  # `mc admin user add` would take minutes
    old.shell('mc admin cluster iam import old accounts.zip')
    for i in range(BUCKETS - 2):
        source.put(source.create_bucket(f'team-{i}'), f'{user(i).id}/a', b'of the user').must()
    source.create_bucket('empty')
    source.create_bucket('records', LOCKED)
    ends_s = wait_for('a short retention', put_released)
    put_locked('retained', RETAINED).must()
    put_locked('held', {'x-amz-object-lock-legal-hold': 'ON'}).must()
    for key, body in ('versions', b'1'), ('versions', b'2'), ('deleted', b'1'), ('logs/', b''), ('public/a', b'1'):
        source.put('records', key, body).must()
    source.delete('records', 'deleted').must()
    source.put('records', 'tagged', b'1', {'x-amz-tagging': 'a=b', 'x-amz-meta-color': 'red', 'content-type': 'text/csv'}).must()
    source.put_multipart('records', 'parts', [bytes(5 << 20), b'1'])
    old.shell('mc anonymous set download old/records/public/; mc ilm rule add --noncurrent-expire-days 9 old/records\n'
              'mc quota set old/team-0 --size 1GiB; mc ilm rule add --expire-days 90 old/team-0')
    wait_for('the end of a retention', lambda: time.time() > ends_s + 1)


def timed_import(node, what, *files):
    start = time.monotonic()
    output = node.must('s3', 'import', '-json', *(os.path.join(old.home, x) for x in files))
    print(f'# the import of {what} took {time.monotonic() - start:.1f} s')
    report = json.loads(output[output.index('{'):])
    return report['Users']['Created'], report['Buckets']['Created']


def settings_are_imported(c):
    shell(commands('docs/from-minio.md', 'Name both servers'))
    shell(commands('docs/from-minio.md', 'Export the settings'))
    output = shell(commands('docs/from-minio.md', 'Import them'))
    c.ok('the report names the bucket with locks, and no secret', "bucket 'records'" in output and 'secret-of' not in output, output)
    c.equal('all buckets', *(x.get('').texts('Buckets/Bucket/Name') for x in (target, source)))
    c.equal('all users sign, and see their bucket', [i for i in range(USERS) if buckets_of(user(i)) != [f'team-{i % (BUCKETS - 2)}']], [])


def buckets_of(key):
    with server.client(key) as s3:
        return s3.get('').texts('Buckets/Bucket/Name')


def what_is_kept(bucket):
    """The rows of the page's table that hold for a copy of the bucket `records`."""
    versions, tagged = target.get(bucket, versions=''), target.head(bucket, 'tagged').headers
    original = source.head('records', 'tagged').headers
    rows = {'metadata': (tagged['x-amz-meta-color'], tagged['content-type']) == ('red', 'text/csv'),
            'versions': versions.texts('Version/Key').count('versions') > 1 or versions.texts('DeleteMarker/Key') or
            tagged['x-amz-version-id'] == original['x-amz-version-id'],
            'tags': 'x-amz-tagging-count' in tagged, 'directories': 'logs/' in target.keys(bucket),
            'retention': RETAINED.items() <= target.head(bucket, 'retained').headers.items(),
            'holds': target.head(bucket, 'held').headers.get('x-amz-object-lock-legal-hold') == 'ON',
            'times': tagged['last-modified'] == original['last-modified'], 'saved times': 'x-amz-meta-mtime' in tagged,
            'ETags': target.head(bucket, 'parts').headers['etag'] == source.head('records', 'parts').headers['etag']}
    return {name for name, holds in rows.items() if holds}


def mirror(script):
    """Runs mc, and returns its errors."""
    return [x for x in shell(f'set +e\n{script}\ntrue').splitlines() if 'ERROR' in x]


def objects_are_copied(c):
    errors = mirror(commands('docs/from-minio.md', 'Copy the objects'))
    c.ok('mc fails only for a retention that has ended', errors and all('released' in x and 'in the future' in x for x in errors), errors)
    shell(commands('docs/from-minio.md', 'Copy the objects', 1))
    by_mc = {'metadata', 'directories', 'retention', 'holds'}
    c.equal('mc mirror --preserve', what_is_kept('records'), {*by_mc, 'tags'})
    c.equal('a public prefix is still only that', [server.client(None).get('records', x).status for x in ('public/a', 'tagged')], [200, DENIED])
    mirror(f'mc mirror --quiet --skip-errors old/records dfs/{target.create_bucket("by-mc", LOCKED)}')
    c.equal('mc mirror', what_is_kept('by-mc'), by_mc)
    output = shell(f'rclone sync --metadata old:records dfs:{target.create_bucket("by-rclone", LOCKED)}\n'
                   'rclone check --download old:records dfs:by-rclone')
    c.equal('rclone sync', what_is_kept('by-rclone'), {'metadata', 'saved times'})
    c.ok('whose check finds no difference', ' 0 differences found' in output, output)


def verify(c):
    output = shell(commands('docs/from-minio.md', 'Verify and switch'))
    c.equal('no bucket differs', (output.count(' 0 differences found'), output.count('DIFFERENT')), (BUCKETS, 0))


def the_switch_and_the_way_back(c):
    own = user(1).id + '/'
    with old.client(user(1)) as before, server.client(user(1)) as after:
        before.put('team-1', own + 'late', b'late').must()
        before.delete('team-1', own + 'a').must()
        source.put('records', 'versions', document('Tagging', {'TagSet': {'Tag': {'Key': 'a', 'Value': 'b'}}}), tagging='').must()
        c.equal('the last copy has no error', mirror(commands('docs/from-minio.md', 'Copy the objects')), [])
        verify(c)
        c.equal('a repeated copy misses new tags', target.get('records', 'versions', tagging='').rows('TagSet/Tag'), [])
        rule = target.get('records', lifecycle='').rows('Rule')[0]
        shell(f'mc ilm rule edit --enable --id {rule["ID"]} dfs/records')
        edited = target.get('records', lifecycle='').rows('Rule')[0]
        c.equal('the rule is enabled by hand', (rule['Status'], edited['Status']), ('Disabled', 'Enabled'))
        c.equal('a user has the same rights', [after.get('team-1', own + 'late').body, after.put('team-1', own + 'new', b'new').status,
                                               after.put('team-1', 'other').status, after.get('team-2').status], [b'late', 200, DENIED, DENIED])
        shell(commands('docs/from-minio.md', 'Go back'))
        verify(c)
        c.equal('MinIO has what was written since', before.get('team-1', own + 'new').body, b'new')


def mc_without_the_import(c):
    with S3Server(o.dfs).up() as other:
        output = old.shell('mc mirror --quiet --preserve --skip-errors old other || true; mc admin info other || true',
                           f'MC_HOST_other=http://{target.key.id}:{target.key.secret}@{other.s3}')
        c.equal('it publishes the whole bucket', other.client(None).get('records', 'tagged').status, 200)
        c.ok('mc admin names the command', 'dfs s3 key' in output, output[-2000:])


def ten_times_as_many(c):
    with S3Server(o.dfs).up() as node:
        c.equal('the exports', timed_import(node, f'{USERS} users and {BUCKETS} buckets', 'old-iam-info.zip', 'old-bucket-metadata.zip'),
                (USERS, BUCKETS))
    with zipfile.ZipFile(pathlib.Path(old.home, 'old-bucket-metadata.zip')) as z:
        files = {x.split('/')[1]: z.read(x) for x in z.namelist() if x.startswith('team-0/')}
    write_zip('buckets.zip', {f'team-{i}/{name}': text for i in range(10 * BUCKETS) for name, text in files.items()})
    write_zip('too-many.zip', accounts(10 * USERS, 10 * BUCKETS))
    write_zip('most.zip', accounts(10 * USERS - 1, 10 * BUCKETS))
    with S3Server(o.dfs).up() as node:
        status, output = node.command('s3', 'import', old.home + '/too-many.zip', old.home + '/buckets.zip')
        c.ok('with the admin key, they exceed the limit', status == 1 and 'nothing was changed' in output, output)
        c.equal('one fewer fits', timed_import(node, 'ten times as many', 'most.zip', 'buckets.zip'), (10 * USERS - 1, 10 * BUCKETS))


checks = Checks()
with Minio().up() as old, S3Server(o.dfs).up() as server:
    source, target = old.client(), server.client()
    fill_minio()
    run_cases(checks, [settings_are_imported, objects_are_copied, the_switch_and_the_way_back, mc_without_the_import, ten_times_as_many])
checks.done()

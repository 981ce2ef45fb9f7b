#!/usr/bin/env python3
"""`dfs s3 import`: the forms of an export, damaged ones, the settings of buckets, and what it does with buckets that exist.
fixtures/minio/bucket-metadata.zip is from MinIO RELEASE.2025-01-20.

sim: yes"""
import functools
import io
import json
import os
import pathlib
import random
import subprocess
import sys
import zipfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.s3.client import Key, document
from kit.s3.servers import S3Server
from kit.s3.sts import allow, policy
from kit.system import FIXTURES, kill_at_exit, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
SEED = seed_of('import')
RECORDED = pathlib.Path(FIXTURES, 'minio', 'bucket-metadata.zip')
SECRET = 'a-secret-of-the-export'
NO_QUOTA = '{"quota":0,"size":0,"rate":0,"requests":0}'
VERSIONED = document('VersioningConfiguration', {'Status': 'Enabled'})
NOTHING = {'Created': 0, 'Changed': 0, 'Unchanged': 0, 'Kept': 0, 'LeftOut': 0}


def recorded_files():
    with zipfile.ZipFile(RECORDED) as z:
        return {name: z.read(name) for name in z.namelist()}


def file_with(content):
    path = pathlib.Path(temp_dir(), 'export.zip')
    path.write_bytes(content)
    return str(path)


def zipped(files):
    content = io.BytesIO()
    with zipfile.ZipFile(content, 'w', zipfile.ZIP_DEFLATED) as z:
        for name, text in files.items():
            z.writestr(name, text)
    return file_with(content.getvalue())


def unpacked(files):
    top = temp_dir()
    for name, content in files.items():
        pathlib.Path(top, name).parent.mkdir(parents=True, exist_ok=True)
        pathlib.Path(top, name).write_bytes(content)
    return top


def bucket(name, files=None):
    return {f'{name}/{file}': text for file, text in {'quota.json': NO_QUOTA, **(files or {})}.items()}


def lifecycle(**rules):
    return document('LifecycleConfiguration', {'Rule': [{'ID': name, 'Status': 'Enabled', **rule} for name, rule in rules.items()]})


def lock(mode, days):
    return document('ObjectLockConfiguration', {'ObjectLockEnabled': 'Enabled', 'Rule': {'DefaultRetention': {'Mode': mode, 'Days': days}}})


def imported(*words):
    output = server.must('s3', 'import', '-json', *words)
    return json.loads(output[output.index('{'):])


def counts(report):
    return {name: n for name, n in report['Buckets'].items() if n}


def reasons(report, name):
    return sorted(x['Reason'] for x in report['Notes'] if x['Name'] == name)


def rules_of(name):
    return {x['ID']: x['Status'] for x in s3.get(name, lifecycle='').rows('Rule')}


def buckets():
    return s3.get('').must().texts('Buckets/Bucket/Name')


def a_real_export(c):
    rehearsal = imported('-dryRun', str(RECORDED))
    c.equal('a dry run creates nothing', buckets(), [])
    report = imported(str(RECORDED))
    c.equal('and has the same report', {**rehearsal, 'DryRun': False}, report)
    c.equal('the buckets', (buckets(), counts(report)), (['full', 'locked', 'plain', 'susp'], {'Created': 4}))
    c.equal('versioning', [s3.get(x, versioning='').text('Status') for x in buckets()], ['Enabled', 'Enabled', None, 'Suspended'])
    c.equal('the lock', s3.request('GET', 'locked', query={'object-lock': ''}).rows('Rule/DefaultRetention'),
            [{'Mode': 'GOVERNANCE', 'Days': '30'}])
    c.equal('tags', s3.get('full', tagging='').rows('TagSet/Tag'), [{'Key': 'a', 'Value': 'b'}, {'Key': 'team', 'Value': 'x y'}])
    c.equal('the quota', s3.head('full', headers={'x-dfs-usage': 'true'}).headers['x-dfs-quota-bytes'], str(1 << 30))
    c.equal('nothing is stored in the clear', [s3.put(x, 'a', b'a').status for x in ('full', 'locked', 'plain')], [501, 501, 200])
    c.equal('the rule with a tag is off, and two are left out', list(rules_of('full').values()), ['Enabled', 'Disabled'] + ['Enabled'] * 4)
    c.equal('their filters', [s3.get('full', lifecycle='').texts(f'Rule/Filter/{x}') for x in ('Prefix', 'And/ObjectSizeLessThan')],
            [['logs/', '', ''], [str(1 << 30)]])
    c.equal('a rule beside a lock is off', list(rules_of('locked').values()), ['Disabled'])
    c.equal('the notes', [[x for x in reasons(report, name) if 'policy' not in x] for name in buckets()],
            [['encryption', 'excluded_from_versioning', 'rule_left_out', 'rule_left_out', 'rule_needs_tags'],
             ['encryption', 'kms', 'locks', 'rule_needs_locks'], [], []])
    text = server.must('s3', 'import', str(RECORDED))
    c.ok('the report for people', "buckets 'full', 'locked':" in text and 'ExpiredObjectAllVersions' in text, text)

    again = {**report, 'Buckets': {**NOTHING, 'Unchanged': 4}}
    files = recorded_files()
    c.equal('a second run', imported('-overwrite', str(RECORDED)), again)
    c.equal('unpacked', imported(unpacked({**files, '.DS_Store': b'\0', 'README.txt': b'mine'})), again)
    nested = {'old/' + x: y for x, y in files.items()}
    c.equal('packed again on a Mac', imported(zipped({**nested, '__MACOSX/full/._quota.json': b'\0'})), again)
    c.equal('and on Windows', imported(zipped({x.replace('/', '\\'): b'\xef\xbb\xbf' + y + b'\r\n' for x, y in files.items()})), again)
    c.equal('the directory of one bucket', counts(imported(unpacked(files) + '/plain/.')), {'Unchanged': 1})
    with RECORDED.open('rb') as f:
        piped = subprocess.run([o.dfs, 's3', 'import', '-json', '-master=' + server.masters, '-'], stdin=f, capture_output=True, check=True)
    c.equal('standard input', json.loads(piped.stdout), again)

    rng, whole = random.Random(SEED), RECORDED.read_bytes()
    for _ in range(40):
        at = rng.randrange(len(whole))
        changed = whole[:at] + bytes([whole[at] ^ 1 << rng.randrange(8)]) + whole[at + 1:] if rng.random() < 0.8 else whole[:at]
        status, output = server.command('s3', 'import', '-json', file_with(changed))
        c.ok(f'damage at byte {at} is rejected or harmless', 'nothing was changed' in output if status else json.loads(output) == again, output)


def overlapping():
    """A ZIP file in which the data of the first entry runs on through the second."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, 'w') as z:
        z.writestr('aaa/quota.json', NO_QUOTA, zipfile.ZIP_DEFLATED)
        z.writestr('zzz/quota.json', NO_QUOTA + ' ' * 9000)
    whole = bytearray(content.getvalue())
    for header, offset in (b'PK\3\4', 18), (b'PK\1\2', 20):
        whole[whole.index(header) + offset + 1] = 0x20
    return file_with(whole)


def bad_files_change_nothing(c):
    before, good = buckets(), bucket('aaa-good')

    def with_file(name, text):
        return zipped({**good, **bucket('zzz', {name: text})})

    with zipfile.ZipFile(bomb := temp_dir() + '/bomb.zip', 'w') as z:
        z.writestr('zzz/quota.json', NO_QUOTA)
    lying = bytearray(pathlib.Path(bomb).read_bytes())
    for header, offset in (b'PK\3\4', 22), (b'PK\1\2', 24):
        lying[lying.index(header) + offset + 3] = 0x10
    for what, words, text in (
            ('no file', ['missing.zip'], 'No such file'), ('an empty file', [file_with(b'')], 'is empty'),
            ('text', [file_with(SECRET.encode())], 'is not a ZIP file'), ('endless input', ['/dev/zero'], '64 MiB'),
            ('half a file', [file_with(RECORDED.read_bytes()[:3000])], 'truncated'), ('too large', [file_with(lying)], '128 MiB'),
            ('entries that share their data', [overlapping()], 'overlap'),
            ('another ZIP file', [zipped({'word/document.xml': '<a/>', 'a/policy.json': '{}'})], 'not an export'),
            ('another directory', [temp_dir()], 'not an export'), ('the same kind twice', [zipped(good)] * 2, 'both exports of buckets'),
            ('two exports in one', [zipped({**good, 'older/aaa-good/quota.json': NO_QUOTA})], 'twice'),
            ('a stray file', [zipped({**good, 'zzz/policy.json': '{}'})], 'not part of a bucket'),
            ('broken JSON', [with_file('policy.json', f'{{"a": {SECRET}')], 'zzz/policy.json is not valid JSON'),
            ('no policy', [with_file('policy.json', '[]')], 'is not a policy'),
            ('no quota', [with_file('quota.json', '{"quota": "1GB"}')], 'no quota'),
            ('half a rule', [with_file('lifecycle.xml', lifecycle(a={'Expiration': {'Days': 1}})[:-9])], 'not valid XML'),
            ('an empty rule', [with_file('lifecycle.xml', '<LifecycleConfiguration><Rule/></LifecycleConfiguration>')], 'without a Status'),
            ('another document', [with_file('object-lock.xml', VERSIONED)], 'is not a <ObjectLockConfiguration>'),
            ('a wrong lock', [with_file('object-lock.xml', lock('GOVERNANCE', 0))], 'retention'),
            ('UTF-16', [with_file('quota.json', NO_QUOTA.encode('utf-16'))], 'UTF-16')):
        status, output = server.command('s3', 'import', *words)
        c.ok(what, status == 1 and text in output and 'nothing was changed' in output and SECRET not in output, output)
    c.equal('usage', [server.command('s3', 'import', *x)[0] for x in ([], ['a', 'b', 'c'], ['-expireExisting', 'a'])], [2] * 3)
    c.equal('no bucket was created', buckets(), before)


def what_dfs_lacks(c):
    days = {'Expiration': {'Days': 9}}
    export = zipped({**bucket('Upper\x1b[2J'), **bucket('iam-assets'), **bucket('lacking', {
        'bucket-targets.json': f'<BucketTargets><SecretKey>{SECRET}</SecretKey></BucketTargets>', 'cors.xml': '<a/>',
        'replication.xml': document('ReplicationConfiguration', {'Rule': {'ID': 'a'}}),
        'notification.xml': document('NotificationConfiguration', {'QueueConfiguration': {'Queue': 'arn:minio:sqs::a:kafka'}}),
        'lifecycle.xml': lifecycle(tier={**days, 'Transition': {'Days': 1, 'StorageClass': 'COLD'}},
                                   markers={**days, 'DelMarkerExpiration': {'Days': 1}}, filter={**days, 'Filter': {'Suffix': '.tmp'}},
                                   old={**days, 'Filter': {'Prefix': ''}, 'Prefix': 'tmp/'},
                                   plain={'Expiration': {'Days': 1, 'ExpiredObjectAllVersions': 'false'}}, **{'': days})})})
    report = imported(export)
    c.equal('the counts', counts(report), {'Created': 2, 'LeftOut': 1})
    c.equal('the notes', reasons(report, 'lacking'), ['notifications', 'replication', *['rule_left_out'] * 3, 'unknown_file'])
    c.equal('a rule is whole or absent', list(rules_of('lacking')), ['old', 'plain', 'imported-6'])
    c.equal('the older form of a prefix', s3.get('lacking', lifecycle='').texts('Rule/Prefix'), ['tmp/'])
    text = server.must('s3', 'import', export)
    c.ok('the output has no secret and no control character', SECRET not in text + json.dumps(report) and '\x1b' not in text, text)
    c.equal('a second run', counts(imported(export)), {'Unchanged': 2, 'LeftOut': 1})


def buckets_that_exist(c):
    s3.put(s3.create_bucket('used'), 'logs/a', b'a').must()
    settings = {'quota.json': '{"quota":0,"size":5000,"quotatype":"hard"}', 'versioning.xml': VERSIONED}

    def with_rule(rule, *options):
        report = imported(zipped(bucket('used', {**settings, 'lifecycle.xml': lifecycle(a=rule)})), *options)
        return counts(report), reasons(report, 'used')

    def logs(**expiration):
        return {'Filter': {'Prefix': 'logs/'}, 'Expiration': expiration}

    c.equal('it is kept', with_rule(logs(Days=9)), ({'Kept': 1}, ['exists']))
    c.equal('also in a dry run', with_rule(logs(Days=9), '-overwrite', '-expireExisting', '-dryRun'), ({'Changed': 1}, ['overwritten']))
    c.equal('as it was', (s3.get('used', versioning='').text('Status'), rules_of('used')), (None, {}))
    c.equal('-overwrite', with_rule(logs(Days=9), '-overwrite'), ({'Changed': 1}, ['expire_existing', 'overwritten']))
    c.equal('sets all but the rule', (s3.get('used', versioning='').text('Status'), rules_of('used')), ('Enabled', {}))
    c.equal('such as the quota', s3.put('used', 'b', b'b' * 6000).code, 'QuotaExceeded')
    unconfirmed, done = ({'Kept': 1}, ['expire_existing']), ({'Changed': 1}, ['overwritten'])
    c.equal('a date needs the confirmation too', with_rule(logs(Date='2020-01-01T00:00:00Z'), '-overwrite'), unconfirmed)
    c.equal('a rule for no object does not', with_rule({**logs(Days=1), 'Filter': {'Prefix': 'tmp/'}}, '-overwrite'), done)
    c.equal('-expireExisting', with_rule(logs(Days=9), '-overwrite', '-expireExisting'), done)
    c.equal('a shorter rule needs it again', with_rule(logs(Days=8), '-overwrite'), unconfirmed)
    c.equal('a longer one does not', with_rule(logs(Days=10), '-overwrite'), done)
    c.equal('the rule', s3.get('used', lifecycle='').texts('Rule/Expiration/Days'), ['10'])

    s3.create_bucket('open', {'x-amz-acl': 'public-read'})
    c.equal('one that is public gets a note', reasons(imported(zipped(bucket('open'))), 'open'), ['public'])

    imported(zipped(bucket('strict', {'object-lock.xml': lock('COMPLIANCE', 9)})))
    for what, weaker in ('no lock', None), ('governance', lock('GOVERNANCE', 9)), ('a day', lock('COMPLIANCE', 1)):
        report = imported('-overwrite', zipped(bucket('strict', weaker and {'object-lock.xml': weaker})))
        c.ok(f'{what} does not weaken a lock', counts(report) == {'Kept': 1} and 'protected' in reasons(report, 'strict'), report)
    longer = zipped(bucket('strict', {'object-lock.xml': lock('COMPLIANCE', 10)}))
    c.equal('a longer retention', counts(imported('-overwrite', longer)), {'Changed': 1})


def a_killed_run_is_repeated(c):
    names = [f'many-{i:03}' for i in range(120)]
    reads = json.loads(policy(allow('s3:ListBucket', '${aws:username}')))
    accounts = {'users': {x: {'secretKey': SECRET, 'status': 'enabled'} for x in names}, 'policies': {'own': reads},
                'user_mappings': {x: {'policy': 'own'} for x in names}, 'groups': {}, 'group_mappings': {}, 'svcaccts': {}}
    exports = [zipped({x: y for name in names for x, y in bucket(name, {'object-lock.xml': lock('GOVERNANCE', 1)}).items()}),
               zipped({f'iam-assets/{name}.json': json.dumps(content) for name, content in accounts.items()})]

    def has_key(name):
        return f'{name} ' in server.must('s3', 'key', 'list')

    rng = random.Random(SEED)
    for is_reached in (lambda name: name in buckets()), has_key:
        for name in sorted(rng.sample(names[:90], 2)):
            run = subprocess.Popen([o.dfs, 's3', 'import', '-master=' + server.masters, *exports], stdout=subprocess.DEVNULL)
            kill_at_exit(run)
            wait_for(name, functools.partial(is_reached, name))
            run.kill()
            run.wait()
            left = imported('-dryRun', *exports)
            print(f'# killed with {left["Buckets"]["Created"]} buckets and {left["Users"]["Created"]} users to go')
            c.equal('nothing is half made', [left[x]['Kept'] for x in ('Buckets', 'Users')], [0, 0])
    imported(*exports)
    report = imported(*exports)
    c.equal('the last run has completed it', [report['Buckets'], report['Users']], [{**NOTHING, 'Unchanged': len(names)}] * 2)
    with server.client(Key(names[-1], SECRET)) as last:
        c.equal('a user has its rights', [last.get(x).status for x in names[-2:]], [403, 200])
    c.ok('the log has no secret', SECRET not in server.log_text())


def an_export_without_policies(c):
    c.equal('only it gets the note', [reasons(imported('-dryRun', x), '*') for x in (zipped(bucket('site')), str(RECORDED))],
            [['policies_unknown'], []])


def the_limit_of_memory(c):
    """Four million empty objects would take 900 MiB.  The allocator of a sanitizer does not report its size."""
    export = zipped({'iam-assets/users.json': '[' + '{},' * (4 << 20) + '{}]'})
    status, output = server.command('s3', 'import', export)
    c.ok('a small file is rejected at it', status == 1 and 'at most 768 MiB' in output and 'nothing was changed' in output, output)


def the_limit_of_buckets(c):
    before = buckets()
    status, output = server.command('s3', 'import', zipped({f'more-{i}/quota.json': NO_QUOTA for i in range(10001)}))
    c.ok('it is met before a change', status == 1 and 'at most 10000 buckets' in output and buckets() == before, output)


checks = Checks()
with S3Server(o.dfs, ['-s3.partitions=2']).up() as server, server.client() as s3:
    run_cases(checks, [a_real_export, bad_files_change_nothing, what_dfs_lacks, buckets_that_exist, a_killed_run_is_repeated,
                       an_export_without_policies, the_limit_of_buckets, *[the_limit_of_memory] * (o.scale == 'full')])
checks.done()

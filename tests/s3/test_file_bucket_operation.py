#!/usr/bin/env python3
"""File buckets as an operator meets them: provisioning, usage, checks, quotas, limits, placement, undo, backups and downgrades.
sim: yes"""
import json
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.mirror import Mirror
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.s3.client import MIB, etag_of
from kit.s3.file_buckets import FileBucketServer
from kit.s3.needles import stored_needles
from kit.s3.servers import S3Gateway, S3Server
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
rng = random.Random(seed_of('operation of file buckets'))
CONTENT = rng.randbytes(300000)
CACHE_S = 3  # after which a gateway has seen a bucket's new settings


def json_of(endpoint, *words):
    output = endpoint.command(*words, '-json')[1]
    return json.JSONDecoder().raw_decode(output, output.index('{'))[0]


def bindings(endpoint):
    return {x['Name']: x['FileSystem'] for x in json_of(endpoint, 's3', 'bucket')['Buckets']}


def usage_headers(bucket):
    return s3.head(bucket, '', {'x-dfs-usage': 'true'}).must().headers


def fails_with(c, what, text, endpoint, *words):
    status, output = endpoint.command(*words)
    c.ok(what, status != 0 and text in output, output)


def declaring(masters, text):
    return S3Gateway(o.dfs, masters, env={'DFS_S3_PROVISION_TEXT': text})


# ---- provisioning ----

def a_first_start_binds(c):
    env = {'DFS_FS_PROVISION_TEXT': '[fs home]\n',
           'DFS_S3_PROVISION_TEXT': '[bucket home]\nfs = home\n[bucket keyed]\nfs = home\nimplicitDirs = false\n'
                                    '[key app]\nsecret = a-long-secret\nwrite = home\n'}
    with FileBucketServer(o.dfs, env=env).up() as s, s.client() as client:
        c.ok('the bucket serves the declared file system', eventually(lambda: bindings(s) == {'home': 'home', 'keyed': 'home'}),
             bindings(s))
        client.put('home', 'f', CONTENT).must()
        c.ok('an object is a file', 'f' in s.must('ls', 'fs://home').split())
        c.equal('implicitDirs is the default', [json_of(s, 's3', 'bucket', x)['ImplicitDirs'] for x in ('home', 'keyed')], [True, False])
        c.equal('the key has its right', {x['Name']: len(x['Rights']) for x in json_of(s, 's3', 'key', 'list')['Keys']}['app'], 1)
        with declaring(s.masters, '[bucket home]\nimplicitDirs = false\n').up():
            c.ok('which a later start changes', not json_of(s, 's3', 'bucket', 'home')['ImplicitDirs'])


def a_declaration_is_checked(c):
    for text, message in (('fs = a/b/c', '`fs` must be'), ('fs = team@monday', '`fs` must be'), ('fs = a\nquota = 1g', 'the quota'),
                          ('fs = a\nversioning = true', 'cannot have versioning')):
        status, output = run([o.dfs, 's3', '-master=' + server.masters, '-dir=' + temp_dir(), '-ip=127.0.0.1'],
                             env={'DFS_S3_PROVISION_TEXT': f'[bucket abc]\n{text}\n'})
        c.ok(repr(text), status != 0 and message in output, output)
    with S3Server(o.dfs).up() as s, FsGateway(o.dfs, s.masters).up() as holder, s.client() as client, s.client(None) as anonymous:
        holder.create('team')
        holder.create('team/web')
        client.put(client.create_bucket('used'), 'k').must()
        for name in ('taken', 'freed'):
            s.must('s3', 'bucket', name, '-fs=team')
        site = '[bucket site]\nfs = team/web\npublic = true\n'
        with declaring(s.masters, site + '[bucket used]\nfs = team\npublic = true\n[bucket taken]\nfs = team/web\n'
                       '[bucket freed]\nfs = none\nquota = 1m\n[bucket early]\nfs = team/late\n').up() as gateway:
            c.equal('the bindings', bindings(s), {'site': 'team/web', 'used': '', 'taken': 'team', 'freed': ''})
            time.sleep(CACHE_S)
            client.put('site', 'f', b'f').must()
            c.equal('only the accepted one publishes', (anonymous.get('site', 'f').status, anonymous.get('used', 'k').status), (200, 403))
            holder.create('team/late')
            gateway.wait('the bucket of a late subvolume', lambda: bindings(s).get('early') == 'team/late')
            gateway.end()
        holder.kill()
        with declaring(s.masters, site + '[bucket after]\n') as gateway:
            began = time.monotonic()
            gateway.up()
            c.ok('a later start does not wait for the file systems', time.monotonic() - began < 4, time.monotonic() - began)
        c.ok('nor does the list of buckets fail', 'does not respond' in s.must('s3', 'bucket'))
        c.equal('but the check does', [x['Kind'] for x in json_of(s, 's3', 'check')['Findings']], ['Unverified'])
        c.ok('a binding still ends, with a warning', 'cannot abort the open uploads' in s.must('s3', 'bucket', 'taken', '-fs=none'))
        with declaring(s.masters, '[bucket site]\nfs = none\n[bucket early]\nfs = none\n').up() as gateway:
            c.ok('and so does a declared one', eventually(lambda: not any(bindings(s).values())), gateway.log_text())


def the_missing_gateway_is_named(c):
    advice = 'add -fs to the options of `dfs server`'
    with S3Server(o.dfs).up() as s:
        fails_with(c, 'by the command', advice, s, 's3', 'bucket', 'site', '-fs=team')
        with declaring(s.masters, '[bucket site]\nfs = team\n').up() as gateway:
            c.ok('and by provisioning', gateway.says(advice), gateway.log_text())


# ---- commands and pages ----

def the_usage_is_that_of_the_files(c):
    server.bind_new('counted')
    server.must('fs', 'set', 'team/counted', '-quota=1m')
    empty = json_of(server, 's3', 'bucket', 'counted')['Objects']
    for key in 'abc':
        s3.put('counted', key, CONTENT).must()
    shown = json_of(server, 's3', 'bucket', 'counted')
    c.equal('the objects', shown['Objects'] - empty, 3)
    c.ok('the bytes', 3 * len(CONTENT) <= shown['Bytes'] < MIB, shown)
    c.equal('the list', [x['Bytes'] for x in json_of(server, 's3', 'bucket')['Buckets'] if x['Name'] == 'counted'], [shown['Bytes']])
    c.equal('the web UI', [usage_headers('counted')['x-dfs-' + x] for x in ('files', 'objects', 'bytes', 'quota-bytes')],
            ['team/counted', str(shown['Objects']), str(shown['Bytes']), str(MIB)])
    c.equal("the subvolume's quota applies", s3.put('counted', 'd', CONTENT).code, 'QuotaExceeded')
    c.equal('`dfs ls`', [json.loads(x)['key'] for x in server.must('ls', 's3://counted', '-json').splitlines()], list('abc'))


def the_check_reports_removed_files(c):
    s3.put(server.bind_new('checked'), 'f', CONTENT).must()
    c.equal('both checks are clean', [server.command(x, 'check')[0] for x in ('s3', 'fs')], [0, 0])
    server.must('fs', 'rm', 'team/checked', '-force')
    fails_with(c, 'a removed subvolume', "bucket 'checked' cannot serve its files", server, 's3', 'check')
    c.ok('the bucket says so', 'are removed' in json_of(server, 's3', 'bucket', 'checked')['FileSystemError'])
    c.ok('the web UI gets no counts', 'x-dfs-objects' not in usage_headers('checked'))
    server.must('undo', 'fs://team/checked')
    c.equal('an undo ends the finding', server.command('s3', 'check')[0], 0)


def open_uploads_are_aborted(c):
    upload = s3.create_upload(server.bind_new('aborted'), 'k')
    s3.put_part('aborted', 'k', upload, 1, CONTENT).must()
    c.equal('a recent one is kept', json_of(server, 's3', 'bucket', 'abort', 'aborted')['Kept'], 1)
    time.sleep(2)
    c.equal('unless all are meant', json_of(server, 's3', 'bucket', 'abort', 'aborted', '-until=0s')['Aborted'], 1)
    c.equal('it is gone', s3.put_part('aborted', 'k', upload, 2, b'x').code, 'NoSuchUpload')


def uploads_end_with_their_binding(c):
    def declare_none():
        with declaring(server.masters, '[bucket ending]\nfs = none\n').up() as gateway:
            gateway.end()

    def begin(bucket):
        upload = s3.create_upload(bucket, 'k')
        s3.put_part(bucket, 'k', upload, 1, CONTENT).must()
        return upload

    def used_bytes():
        return int(usage_headers('sharing')['x-dfs-bytes'])

    other = begin(server.bind_new('sharing'))
    before = used_bytes()
    for what, end in (('-fs none', lambda: server.must('s3', 'bucket', 'ending', '-fs=none')), ('provisioning', declare_none),
                      ('DeleteBucket', lambda: s3.delete('ending').must()),
                      ('a removal', lambda: server.must('s3', 'bucket', 'remove', 'ending'))):
        server.must('s3', 'bucket', 'ending', '-fs=team/sharing')
        begin('ending')
        server.must('s3', 'bucket', 'remove', 'ending', '-dryRun')
        held = used_bytes()
        end()
        c.equal(f'{what} frees the quota', held - used_bytes(), len(CONTENT))
    c.equal("another bucket's upload stays", (used_bytes(), s3.get('sharing', 'k', uploadId=other).status), (before, 200))
    s3.put('sharing', 'f').must()
    c.equal('a bucket with a file is not deleted', s3.delete('sharing').code, 'BucketNotEmpty')
    c.equal('and keeps its upload', s3.get('sharing', 'k', uploadId=other).status, 200)


def a_deletion_is_undone(c):
    server.bind_new('undone')
    for key in ('d/kept', 'purged'):
        s3.put('undone', key, CONTENT).must()
        s3.delete('undone', key).must()
    for command in ('undo', 'purge'):
        fails_with(c, command + ' names the files', 'fs://team/undone', server, command, 's3://undone/purged')
    server.must('purge', 'fs://team/undone/purged')
    server.must('undo', 'fs://team/undone', '-since=1h')
    c.equal('only what was not purged returns', [x for x in s3.keys('undone') if not x.endswith('/')], ['d/kept'])
    c.equal('with its ETag', s3.get('undone', 'd/kept').headers.get('etag'), etag_of(CONTENT))


def a_recursive_removal_is_undone(c):
    bucket, keys = server.bind_new('tree'), ['d/', 'd/e/', 'd/e/f', 'd/implicit/f']
    for key in keys:
        s3.put(bucket, key, b'', {'x-amz-meta-name': key}).must()
    s3.delete_many(bucket, keys).must()
    c.equal('the check accepts the trash', server.command('fs', 'check', 'team')[0], 0)
    server.must('undo', 'fs://team/tree/d', '-since=1h')
    c.equal('every key returns with its metadata', [s3.head(bucket, x).headers.get('x-amz-meta-name') for x in s3.keys(bucket)], keys)


def the_limit_is_that_of_the_bucket(c):
    def seconds_for(count):
        began = time.monotonic()
        for _ in range(count):
            s3.get('limited', 'f').must()
        return time.monotonic() - began

    s3.put(server.bind_new('limited'), 'f', b'f').must()
    s3.create_bucket('ordinary')
    server.must('fs', 'set', 'team/limited', '-iops=5')
    time.sleep(CACHE_S)
    c.ok("the subvolume's limit does not slow S3", (took := seconds_for(80)) < 5, took)
    server.must('s3', 'bucket', 'limited', '-iops=5')
    c.ok("the bucket's does", (took := seconds_for(80)) > 12, took)
    rows = {x['Name']: x for x in json_of(server, 'top')['Rows']}
    c.ok('top has its rate', 3 <= rows['bucket:limited']['ReadsPerSecond'] <= 7, rows)
    c.ok('the status page has its load', b'bucket:limited' in ask(server.master, '/')[2])
    server.wait('the sizes', lambda: b'#bucket=ordinary' in ask(server.master, '/')[2])
    c.ok('but does not call it empty', b'#bucket=limited' not in ask(server.master, '/')[2])


def the_placement_is_that_of_the_subvolume(c):
    server.must('collection', 'set', 'fs@apart', '-replication=000')
    server.must('fs', 'create', 'team/placed', '-collection=fs@apart')
    server.must('s3', 'bucket', 'placed', '-fs=team/placed')
    s3.put('placed', 'whole', CONTENT).must()
    s3.put_multipart('placed', 'parts', [CONTENT])
    c.equal('the needles of both objects', len(stored_needles(server, 'fs@apart')), 2)


# ---- backups and releases ----

def a_backup_has_the_objects(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters).up() as holder, \
            S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as client:
        holder.create('site')
        gateway.must('s3', 'bucket', 'site', '-fs=site')
        client.put('site', 'f', CONTENT, {'x-amz-meta-color': 'red'}).must()
        upload = client.create_upload('site', 'open')
        part = client.put_part('site', 'open', upload, 1, CONTENT).must().headers['etag']
        plain, mirror = Mirror(o.dfs, s.masters), Mirror(o.dfs, s.masters)
        plain.must()
        first = mirror.add_point()
        time.sleep(2)
        client.delete('site', 'f').must()
        mirror.add_point()
        fails_with(c, 'a restore of objects names the files', 'fs://site', gateway, 'restore', str(plain.path), 's3://site/f')
        gateway.must('restore', str(plain.path), 'fs://site/f')
        found = client.get('site', 'f')
        c.ok('which brings back content and metadata', (found.body, found.headers.get('x-amz-meta-color')) == (CONTENT, 'red'), found)
    for what, restored in (('a backup', plain.restored()), ("a mirror's earlier point", mirror.restored(first))):
        with restored as s, FsGateway(o.dfs, s.masters).up(), S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as client:
            found = client.get('site', 'f')
            c.ok(what + ': the object', (found.body, found.headers.get('etag')) == (CONTENT, etag_of(CONTENT)), found)
            client.complete('site', 'open', upload, [part]).must()
            c.ok(what + ': the open upload', client.get('site', 'open').body == CONTENT)
            c.equal(what + ': the checks', [gateway.command(x, 'check')[0] for x in ('s3', 'fs')], [0, 0])


with FileBucketServer(o.dfs).up() as server, server.client() as s3:
    server.must('fs', 'create', 'team')
    run_cases(checks, [a_first_start_binds, a_declaration_is_checked, the_missing_gateway_is_named, the_usage_is_that_of_the_files,
                       the_check_reports_removed_files, open_uploads_are_aborted, uploads_end_with_their_binding, a_deletion_is_undone,
                       a_recursive_removal_is_undone, the_limit_is_that_of_the_bucket, the_placement_is_that_of_the_subvolume,
                       a_backup_has_the_objects])
checks.done()

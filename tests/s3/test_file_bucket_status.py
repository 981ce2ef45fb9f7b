#!/usr/bin/env python3
"""A binding as the file system's side and the status show it: `dfs fs info`, the space of open uploads, the warnings of removals,
and the finding for a bucket that serves nothing, whose command is run as it is printed.
sim: yes"""
import json
import os
import shlex
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Gateway
from kit.system import run
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
PART = bytes(300000)
MANY_UPLOADS, MANY_BUCKETS = 300, 140  # more than one call visits
WATCH_S = 12  # in which the status has looked at every binding


def json_of(endpoint, *words):
    return json.loads(endpoint.must(*words, '-json'))


def buckets_in_info(name):
    return [(x['Name'], x['FileSystem']) for x in json_of(server, 'fs', 'info', name)['Buckets']]


def uploads_in(*words):
    shown = json_of(server, *words)
    return shown['Uploads'], shown['UploadBytes']


def finding(s):
    return next((x for x in s.get('/cluster/health').get('Findings', []) if x['Kind'] == 's3_binding'), None)


def run_command_in(text):
    words = shlex.split(text[text.rindex(': dfs ') + len(': dfs '):].splitlines()[0])
    return run([o.dfs, *words])


# ---- the commands of file systems ----

def the_buckets_are_named(c):
    for name in ('named', 'named/web', 'named/idle', 'other'):
        server.must('fs', 'create', name)
    for bucket, files in (('site', 'named/web'), ('preview', 'named/web'), ('top', 'named'), ('elsewhere', 'other')):
        server.must('s3', 'bucket', bucket, '-fs=' + files)
    both = [('preview', 'named/web'), ('site', 'named/web')]
    c.equal('of a subvolume', buckets_in_info('named/web'), both)
    c.equal('of one without any', buckets_in_info('named/idle'), [])
    c.equal('of a file system, with those of its subvolumes', buckets_in_info('named'), [*both, ('top', 'named')])
    c.ok('in the text', "s3://site, for 'named/web'" in server.must('fs', 'info', 'named'))

    def warned_of(*words):
        output = server.must(*words)
        return [x for x in ('elsewhere', 'preview', 'site', 'top') if f"the bucket '{x}'" in output]

    c.equal('the removal of another subvolume', warned_of('fs', 'rm', 'named/idle'), [])
    for files, buckets in ('named/web', ['preview', 'site']), ('named', ['preview', 'site', 'top']):
        for words in ('fs', 'rm', files), ('purge', 'fs://' + files):
            c.equal(f'{words} with -dryRun', warned_of(*words, '-dryRun'), buckets)
            c.equal(f'{words}', warned_of(*words), buckets)
            if files == 'named/web':
                c.equal('the marks of `dfs fs info`', [x.get('Fault') for x in json_of(server, 'fs', 'info', 'named')['Buckets']],
                        ['removed', 'removed', None])
    for bucket in ('preview', 'site', 'top'):
        server.must('s3', 'bucket', 'remove', bucket)


def a_purge_counts_the_files_of_a_subvolume(c):
    for name in 'counted', 'counted/web':
        server.must('fs', 'create', name)
    server.must('s3', 'bucket', 'counted', '-fs=counted/web')
    s3.put('counted', 'f', b'12345').must()
    size = server.must('fs', 'rm', 'counted/web', '-dryRun').split('which has ')[1].split(', and')[0]
    server.must('fs', 'rm', 'counted/web')
    for options in ['-dryRun'], []:
        output = server.must('purge', 'fs://counted/web', *options)
        c.ok(f'{options}', f'fs://counted/web: {size}' in output and '0 files' not in output, output)
    server.must('s3', 'bucket', 'remove', 'counted')


def open_uploads_are_shown(c):
    server.must('fs', 'create', 'team')
    for name in ('filled', 'neighbor'):
        s3.put_part(server.bind_new(name), 'k', s3.create_upload(name, 'k'), 1, PART).must()
    server.must('s3', 'bucket', 'second', '-fs=team/filled')
    for i in range(MANY_UPLOADS):
        upload = s3.create_upload('second', str(i))
    s3.put_part('second', str(i), upload, 1, PART).must()
    c.equal('of a subvolume', uploads_in('fs', 'info', 'team/filled'), (MANY_UPLOADS + 1, 2 * len(PART)))
    c.equal('of its file system', uploads_in('fs', 'info', 'team'), (MANY_UPLOADS + 2, 3 * len(PART)))
    shown = [json_of(server, 's3', 'bucket', x) for x in ('filled', 'second')]
    c.equal('of each bucket', [(x['Uploads'], x['FileUploadBytes']) for x in shown], [(1, len(PART)), (MANY_UPLOADS, len(PART))])
    c.equal('a sum counts them once', [x['Bytes'] + x['OldVersionBytes'] + x['UploadBytes'] for x in shown], [2 * len(PART)] * 2)
    c.ok('in the text of a bucket', 'open uploads  1 (' in server.must('s3', 'bucket', 'filled'))
    time.sleep(2)
    text = server.must('fs', 'info', 'team/neighbor')
    c.equal('the suggested command', (run_command_in(text)[0], run_command_in(text.replace(' abort n', ' -until 0s abort n'))[0]), (0, 0))
    c.equal('frees the space', uploads_in('fs', 'info', 'team/neighbor'), (0, 0))


def an_outage_of_s3_fails_no_command(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters).up() as holder, \
            S3Gateway(o.dfs, s.masters).up() as gateway:
        holder.create('team')
        holder.create('unbound')
        gateway.must('s3', 'bucket', 'site', '-fs=team')
        gateway.kill()
        c.ok('a file system without buckets does not notice it', 'bucket' not in gateway.must('fs', 'info', 'unbound'))
        for words in ('fs', 'info', 'team'), ('fs', 'rm', 'team'):
            began = time.monotonic()
            status, output = gateway.command(*words)
            c.ok(f'{words}', status == 0 and 'does not respond' in output and time.monotonic() - began < 10, output)


# ---- the status ----

def follow_the_advice(c, s, bucket, word):
    s.wait('the finding', lambda: finding(s) and word in finding(s)['Advice'])
    status, output = s.command('status')
    c.ok(f'the status fails, and names {bucket}', status == 1 and f"The bucket '{bucket}' serves nothing" in output, output)
    status, output = run_command_in(finding(s)['Advice'])
    c.ok('its command works', status == 0, output)
    c.ok('and ends the finding', eventually(lambda: not finding(s)), finding(s))


def a_bucket_without_files_is_reported(c):
    def remove(name):
        time.sleep(1)  # an undo tells removals apart by their second
        s.must('fs', 'rm', name)

    with FileBucketServer(o.dfs, ['-s3.partitions=1']).up() as s, s.client() as client:
        for i in range(MANY_BUCKETS):
            client.create_bucket(f'plain{i}')
        s.must('fs', 'create', 'team')
        client.put(s.bind_new('shop'), 'f', b'first').must()
        time.sleep(WATCH_S)
        c.equal('a working bucket is no finding', finding(s), None)
        for name in ('team/shop', 'team'):
            for has_namesake in (False, True):
                remove(name)
                if has_namesake:
                    s.must('fs', 'create', name)
                    remove(name)
                    time.sleep(WATCH_S)
                follow_the_advice(c, s, 'shop', '-since' if has_namesake else 'dfs undo')
                c.equal(f'{name} is served again', client.get('shop', 'f').body, b'first')

        remove('team/shop')
        s.must('fs', 'create', 'team/shop')
        s.must('s3', 'bucket', 'new', '-fs=team/shop')
        client.put('new', 'f', b'second').must()
        follow_the_advice(c, s, 'shop', '-fs team/shop')
        c.equal('it serves the files that have the name now', client.get('shop', 'f').body, b'second')
        s.must('s3', 'bucket', 'new', '-fs=none')

        remove('team/shop')
        s.must('purge', 'fs://team')
        follow_the_advice(c, s, 'shop', '-fs none')
        c.equal('it is an ordinary bucket', client.keys('shop'), [])


with FileBucketServer(o.dfs).up() as server, server.client() as s3:
    run_cases(checks, [the_buckets_are_named, open_uploads_are_shown, an_outage_of_s3_fails_no_command, a_bucket_without_files_is_reported,
                       a_purge_counts_the_files_of_a_subvolume])
checks.done()

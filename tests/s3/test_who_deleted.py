#!/usr/bin/env python3
"""The trash and the access log say who has deleted an object, and `dfs undo` says when it finds nothing or is repeated.
sim: yes"""
import json
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.s3.file_buckets import FileBucketServer
from kit.s3.trash import page
from kit.system import temp_dir

o = arguments(__doc__)
ODD = 'a "b"\n%c'


def removers(address):
    lines = server.must('undo', address, '-since=1h', '-dryRun', '-json').splitlines()
    return {x['name']: x.get('byAccessKey') for x in map(json.loads, filter(lambda x: x.startswith('{'), lines))}


def the_trash_names_the_key(c):
    for bucket in ('plain', 'versioned'):
        s3.create_bucket(bucket, {'x-amz-acl': 'public-read-write'})
        if bucket == 'versioned':
            s3.set_versioning(bucket)
        cleaner, other = (s3.with_key(server.new_key(f'{name}-{bucket}', **{bucket: 'write'})) for name in ('cleaner', 'other'))
        ids = {key: s3.put(bucket, key, b'x').must().version for key in ('single', 'batch', 'version', 'anonymous')}
        cleaner.delete(bucket, 'single').must()
        cleaner.delete_many(bucket, ['batch']).must()
        other.delete(bucket, 'version', versionId=ids['version'] or 'null').must()
        s3.with_key(None).delete(bucket, 'anonymous').must()
        c.equal(f'in {bucket}', removers(f's3://{bucket}'),
                {'single': f'cleaner-{bucket}', 'batch': f'cleaner-{bucket}', 'version': f'other-{bucket}', 'anonymous': '-'})
        text = server.must('undo', f's3://{bucket}', '-since=1h', '-dryRun')
        c.ok('also in words', f"by the key 'cleaner-{bucket}'" in text and 'by an anonymous client' in text, text)
        if bucket == 'versioned':
            c.equal('a list of versions names it on request', [s3.get(bucket, headers=x, versions='').texts('DeleteMarker/RemovedBy')
                                                               for x in ({}, {'x-dfs-removers': 'true'})],
                    [[], ['-', 'cleaner-versioned', 'cleaner-versioned']])
        c.equal('a key learns only its own name, and an admin all',
                [f'other-{bucket}' in page(x, bucket).texts('Deleted/RemovedBy') for x in (cleaner, other, s3)], [False, True, True])


def the_trash_of_files_names_the_key(c):
    server.must('fs', 'create', 'team')
    bucket = server.bind_new('web')
    s3.put(bucket, 'k', b'x').must()
    s3.with_key(server.new_key('editor', web='write')).delete(bucket, 'k').must()
    c.equal('of a bucket', removers('fs://team/web'), {'web/k': 'editor'})


def the_log_names_the_objects_of_a_batch(c):
    def lines():
        return [x.split(' ') for x in log.read_text().splitlines() if ' logged ' in x and 'Delete' in x]

    long_key = 'é' * 512
    s3.create_bucket('logged')
    denial = {'Effect': 'Deny', 'Principal': '*', 'Action': 's3:DeleteObject', 'Resource': 'arn:aws:s3:::logged/kept'}
    s3.put('logged', '', json.dumps({'Statement': [denial]}).encode(), policy='').must()
    s3.with_key(server.new_key('batcher', logged='write')).delete_many('logged', [ODD, 'kept', long_key], quiet=True).must()
    *items, request = server.wait('the lines', lambda: len(lines()) >= 4 and lines())
    c.equal('each has a line', [(x[2], x[6], x[8], *x[-4:]) for x in items], [
        ('batcher', '/logged/a%20%22b%22%0A%25c', '204', 'BatchDeleteObject', 'logged', '-', '-'),
        ('batcher', '/logged/kept', '403', 'BatchDeleteObject', 'logged', 'AccessDenied', '-'),
        ('batcher', '/logged/' + '%C3%A9' * 512, '204', 'BatchDeleteObject', 'logged', '-', '-')])
    c.equal('with the id of the request, whose own line stays', ({x[12] for x in items}, request[-3]), ({request[12]}, 'DeleteObjects'))


def an_undo_explains_itself(c):
    for bucket in ('typed', 'typed-versions'):
        s3.create_bucket(bucket)
        if bucket != 'typed':
            s3.set_versioning(bucket)
        for content in (b'good', b'bad'):
            s3.put(bucket, 'Reports/a', content).must()
        status, text = server.command('undo', f's3://{bucket}/reports/', '-prefix', '-since=14d')
        c.ok('a wrong prefix fails', status == 1 and 'spelling' in text and 'for 7 days' in text, text)
        status, text = server.command('undo', f's3://{bucket}/reports')
        c.ok('a wrong key fails', status == 1 and 'for 7 days' in text, text)
        s3.put(bucket, 'Done/a', b'a').must()
        s3.delete(bucket, 'Done/a').must()
        c.equal('a repeated undo is no failure', [server.command('undo', f's3://{bucket}/{key}', *options, '-since=14d')[0]
                                                 for key, *options in (['Done/'], ['Done/'], ['Done'], ['Do', '-prefix'])], [0] * 4)
        c.equal('a mistyped address of any kind is',
                [server.command('undo', x, '-since=14d')[0] for x in (f's3://{bucket}/done/', f's3://{bucket}/done', 's3://typo', 'nbd://typo',
                                                                      'fs://typo', '-collection=typo')], [1] * 6)
        for is_repeated in False, True:
            text = server.must('undo', f's3://{bucket}/Reports/a')
            c.equal('only the second undo says that it follows one', ('was an undo' in text, s3.get(bucket, 'Reports/a').body),
                    (is_repeated, b'good'))


checks, log = Checks(), pathlib.Path(temp_dir(), 'access.log')
with FileBucketServer(o.dfs, ['-s3.partitions=1', f'-accessLog={log}']).up() as server, server.client() as s3:
    run_cases(checks, [the_trash_names_the_key, the_trash_of_files_names_the_key, the_log_names_the_objects_of_a_batch,
                       an_undo_explains_itself])
checks.done()

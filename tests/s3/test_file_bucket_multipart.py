#!/usr/bin/env python3
"""Open multipart uploads of a bucket that serves files, in checks, snapshots, clones and backups.  unit/fs/test_object_uploads has their rows.
sim: yes"""
import contextlib
import json
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.dat import key_of
from kit.fs.servers import FsGateway
from kit.s3.client import MIB, multipart_etag_of
from kit.s3.needles import stored_needles
from kit.s3.servers import S3Gateway
from kit.system import run, temp_dir
from kit.vdisk.history import wait_readable
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
rng = random.Random(seed_of('file bucket multipart'))
MANY_PARTS = 520  # more than one step of a completion passes


@contextlib.contextmanager
def gateways(s):
    with FsGateway(o.dfs, s.masters).up() as fs, S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
        yield fs, s3


@contextlib.contextmanager
def cluster():
    """Its bucket `web` serves team/web."""
    with ReplicaCluster(o.dfs, servers=1).up() as s, gateways(s) as (fs, s3):
        fs.must('create', 'team')
        fs.must('create', 'team/web')
        dfs(s, 's3', 'bucket', 'web', '-fs=team/web')
        yield s, fs, s3


def dfs(s, *words):
    status, text = run([o.dfs, *words, f'-master={s.masters}'], PATIENCE_S)
    assert status == 0, text


def needles(s):
    return stored_needles(s.volume_nodes[0], 'fs')


def findings(fs):
    return json.loads(fs.fs('check', '-json')[1])['Findings']


def begin(s3, key, parts):
    """The id of a new upload with these parts, and their ETags."""
    upload = s3.create_upload('web', key)
    return upload, [s3.put_part('web', key, upload, n, data).must().headers['etag'] for n, data in enumerate(parts, 1)]


def an_upload_outlasts_a_repair_a_clone_and_a_restore(c):
    parts, directory = [rng.randbytes(5 * MIB), rng.randbytes(30000)], temp_dir()
    with cluster() as (s, fs, s3):
        upload, etags = begin(s3, 'd/k', parts)
        c.equal('the check finds nothing', findings(fs), [])
        fs.must('check', '-repair')
        fs.must('snapshot', 'team/web@monday')
        fs.must('clone', 'team/web@monday', 'team/copy')
        dfs(s, 's3', 'bucket', 'copy', '-fs=team/copy')
        c.ok('a clone has no upload', upload.encode() not in s3.get('copy', '', uploads='').must().body)
        dfs(s, 'backup', directory)
    with ReplicaCluster(o.dfs, servers=1) as s:
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', directory], PATIENCE_S)
        c.ok('the restore', status == 0, text)
        wait_readable(s.up())
        with gateways(s) as (fs, s3):
            c.ok('the upload is listed', upload.encode() in s3.get('web', '', uploads='').must().body)
            c.equal('and completes', s3.complete('web', 'd/k', upload, etags).must().text('ETag'), multipart_etag_of(parts))
            c.ok('with its content', s3.get('web', 'd/k').must().body == b''.join(parts))
            c.ok('and its parts', s3.get('web', 'd/k', partNumber=2).must().body == parts[1])
            fs.must('check', '-repair')
            c.equal('the check is clean', findings(fs), [])


def the_gateway_takes_a_completion_through_its_steps(c):
    content = rng.randbytes(30000)
    with cluster() as (s, fs, s3):
        upload, etags = begin(s3, 'k', [b'unlisted'] * MANY_PARTS + [content])
        before = needles(s)
        for attempt in ('the completion', 'its repetition'):
            c.equal(attempt, s3.complete('web', 'k', upload, {len(etags): etags[-1]}).must().text('ETag'), multipart_etag_of([content]))
        c.ok('the content', s3.get('web', 'k').must().body == content)
        c.equal('no needle was written', needles(s) - before, set())
        c.equal('the check is clean', findings(fs), [])


def the_check_names_a_damaged_upload(c):
    with cluster() as (s, fs, s3):
        upload, _ = begin(s3, 'k', [rng.randbytes(30000), rng.randbytes(30000)])
        s.volume_nodes[0].delete(max(needles(s), key=key_of))
        status, text = fs.fs('check')
        c.ok('by its id', status == 1 and f'of the multipart upload {upload}' in text, text)
        s3.delete('web', 'k', uploadId=upload).must()
        s.wait('the deletion of its other needle', lambda: not needles(s))
        c.equal('after an abort the check is clean', findings(fs), [])


run_cases(checks, [an_upload_outlasts_a_repair_a_clone_and_a_restore, the_gateway_takes_a_completion_through_its_steps,
                   the_check_names_a_damaged_upload])
checks.done()

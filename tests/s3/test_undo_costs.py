#!/usr/bin/env python3
"""An undo does not pay for old trash or old versions with writes to the journal, and finds the newest removal of a file.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.stores import FileSystem
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.s3.servers import S3Gateway
from kit.system import run

o = arguments(__doc__)
KEYS = [f'{number:04}' for number in range(3000)]


def writes(s):
    return sum(metric(s.volume_nodes[0].volume, 'SeaweedFS_volumeServer_request_total', {'type': x}) or 0 for x in ('PUT', 'POST'))


def old_markers_cost_no_writes(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        s3 = gateway.client()
        s3.set_versioning(s3.create_bucket('photos'))
        for first in range(0, len(KEYS), 1000):
            s3.delete_many('photos', KEYS[first:first + 1000]).must()
        mistakes = ['1500a', '2999a']
        for key in mistakes:
            s3.put('photos', key, b'x').must()
        time.sleep(120)
        s3.delete_many('photos', mistakes).must()
        before = writes(s)
        output = gateway.must('undo', 's3://photos', '-since=30s')
        c.ok('a session, the first call and each change cost a write, not each of the 12 calls', 0 < writes(s) - before <= 5,
             writes(s) - before)
        c.equal('both objects are back, and reported once', (s3.keys('photos'), output.count('is restored')), (mistakes, 2))


def many_keys_return_from_behind_old_trash(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        s3 = gateway.client()
        s3.create_bucket('photos')
        old, recent = KEYS[:300], KEYS[300:600]
        for key in old + recent:
            s3.put('photos', key, b'first').must()
        s3.delete_many('photos', old).must()
        time.sleep(120)
        s3.put('photos', recent[-1], b'second').must()
        s3.delete_many('photos', recent[::-1]).must()
        output = gateway.must('undo', 's3://photos', '-since=60s')
        c.equal('each is back, and reported once', (s3.keys('photos'), output.count('is restored')), (recent, len(recent)))
        c.equal('with its earliest content', s3.get('photos', recent[-1]).body, b'first')


def the_newest_removal_of_a_file_is_found_at_any_age(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, contextlib.ExitStack() as stack:
        store = FileSystem(o.dfs, s.masters, stack)
        store.create()
        with store.mounted() as calls:
            for names in ('ab', 'a'):
                for name in names:
                    calls.write_file(name, names.encode())
                    calls.unlink(name)
                time.sleep(130 * (names == 'ab'))
        statuses = [run([o.dfs, 'undo', f'-master={s.masters}', f'fs://team/{name}'])[0] for name in 'abc']
        with store.mounted() as calls:
            c.equal('the statuses and the files', (statuses, calls.read_file('a'), calls.read_file('b')), ([0, 0, 1], b'a', b'ab'))


checks = Checks()
run_cases(checks, [old_markers_cost_no_writes, many_keys_return_from_behind_old_trash,
                   the_newest_removal_of_a_file_is_found_at_any_age])
checks.done()

"""The holder's background work, with a day of two seconds: failed uploads, old trash, readers, and lifecycle rules.
scale: asan
tier: slow
sim: yes"""
import http.client
import os
import pathlib
import struct
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import MIB, PART_MIN, document
from kit.s3.needles import SETTLE_S, SWEEP_S, check, stored_needles
from kit.s3.servers import S3Server
from kit.system import preload, temp_dir
from kit.wait import eventually, wait_for

o = arguments(__doc__)
TRICKLE_BYTES = 8192  # what a slow reader takes each second, so that its connection stays open


def new_server(undo_days):
    return S3Server(o.dfs, ['-s3.partitions=1', f'-s3.undoDays={undo_days}'], {'DFS_TEST_S3_DAY_S': '2'}).up()


def begin_upload(server, s3, bucket):
    """Sends the most of a large PUT, and returns the connection once a needle of it is stored."""
    before, request, connection = stored_needles(server), s3.prepare('PUT', bucket, 'cut', bytes(10 * MIB)), s3.connect()
    connection.sendall(request.head() + request.body[:9 * MIB])
    wait_for('a chunk', lambda: stored_needles(server) - before)
    return connection


def failed_uploads_leave_no_needle(c):
    with new_server(3650) as server, server.client() as s3:
        b = s3.create_bucket('failed')
        s3.put(b, 'kept', b'kept').must()
        kept = stored_needles(server)
        begin_upload(server, s3, b).close()
        s3.close()
        r = s3.put(b, 'kept', bytes(5 * MIB), {'content-md5': 'A' * 22 + '=='})
        c.ok('a wrong digest', r.status in (400, 503), r)
        upload = s3.create_upload(b, 'aborted')
        for _ in range(2):
            s3.put_part(b, 'aborted', upload, 1, bytes(PART_MIN))
        s3.delete(b, 'aborted', uploadId=upload).must()
        gone = s3.create_bucket('gone')
        s3.put_part(gone, 'open', s3.create_upload(gone, 'open'), 1, b'part')
        s3.delete(gone).must()
        with begin_upload(server, s3, b):
            c.equal('an upload under way is no orphan', check(server)['Findings'], [])
            server.kill()
        s3.close()
        server.up()
        c.ok('only the object is left', eventually(lambda: stored_needles(server) == kept, SWEEP_S), stored_needles(server) - kept)
        c.equal('and it is whole', (s3.get(b, 'kept').body, check(server)['Findings']), (b'kept', []))


def trash_is_swept_but_not_what_is_in_use(c):
    def reader_outlasts_sweep():
        def is_swept():
            received.append(response.read(TRICKLE_BYTES))
            return stored_needles(server) <= being_read

        s3.put(b, 'read', data).must()
        being_read, received = stored_needles(server), []
        with s3.connect() as connection, http.client.HTTPResponse(connection) as response:
            connection.sendall(s3.prepare('GET', b, 'read').head())
            response.begin()
            s3.delete(b, 'read').must()
            for _ in range(2):  # the parts of a body are retired a step later than a single chunk
                s3.put(b, 'later', b'data').must()
                s3.delete(b, 'later').must()
                wait_for('the sweep of a later deletion', is_swept, SWEEP_S)
            return b''.join([*received, response.read()]) == data

    with new_server(1) as server, server.client() as s3:
        b, data = s3.create_bucket('swept'), os.urandom(MIB) * 48
        c.ok('a reader keeps a deleted object', reader_outlasts_sweep())
        s3.put(b, 'source', data[:5 * MIB]).must()
        s3.copy(b, 'copy', b, 'source').must()
        s3.delete(b, 'source').must()
        earlier = stored_needles(server)
        for _ in range(20):
            s3.put(b, 'replaced', b'data').must()
        c.ok('replaced objects go', eventually(lambda: len(stored_needles(server) - earlier) == 1, SWEEP_S))
        c.equal('a copy outlasts the sweep of its source', s3.get(b, 'copy').body == data[:5 * MIB], True)
        s3.delete_many(b, ['copy', 'replaced']).must()
        c.ok('in the end nothing is left', eventually(lambda: not stored_needles(server), SWEEP_S), stored_needles(server))
        c.equal('and the check agrees', check(server)['Findings'], [])
        c.ok('the short day is logged', server.says('DFS_TEST_S3_DAY_S'))


def lifecycle_rules_are_applied(c):
    def set_rules(bucket, **actions):
        rule = {'ID': 'rule', 'Status': 'Enabled', 'Filter': {'Prefix': 'tmp/'}, **actions}
        s3.put(bucket, '', document('LifecycleConfiguration', {'Rule': [rule]}), lifecycle='').must()

    with new_server(3650) as server, server.client() as s3:
        plain, versioned = s3.create_bucket('plain'), s3.create_bucket('versioned')
        s3.set_versioning(versioned)
        for bucket in (plain, versioned, versioned):
            for key in ('kept', 'tmp/a'):
                s3.put(bucket, key, b'data').must()
                s3.create_upload(bucket, key)
        set_rules(plain, Expiration={'Days': 1}, AbortIncompleteMultipartUpload={'DaysAfterInitiation': 1})
        set_rules(versioned, Expiration={'Days': 1}, NoncurrentVersionExpiration={'NoncurrentDays': 1})
        c.ok('an object expires', eventually(lambda: s3.keys(plain) == ['kept']))
        c.ok('an upload is aborted', eventually(lambda: s3.get(plain, uploads='').texts('Upload/Key') == ['kept']))
        c.ok('versions expire, and then their marker', eventually(lambda: b'tmp/a' not in s3.get(versioned, versions='').must().body))
        c.equal('other versions stay', s3.get(versioned, versions='').texts('Version/Key'), ['kept', 'kept'])
        for bucket in (plain, versioned):
            s3.delete(bucket, lifecycle='').must()
            server.must('undo', f's3://{bucket}', '-since=1h')
            c.equal(f'in {bucket}, an expiry can be undone', s3.get(bucket, 'tmp/a').body, b'data')


def a_clock_jump_leaves_the_trash(c):
    shift = pathlib.Path(temp_dir(), 'shift')

    def shift_clock(seconds):
        with shift.open('r+b') as f:
            f.write(struct.pack('q', seconds))

    shift.write_bytes(bytes(8))
    env = {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(shift)}
    with S3Server(o.dfs, ['-s3.partitions=1'], env).up() as server, server.client() as s3:
        b = s3.create_bucket('jump')
        s3.put(b, 'deleted', b'data').must()
        s3.delete(b, 'deleted').must()
        shift_clock(400 * 86400)
        c.ok('the jump is logged', server.says('the S3 trash and lifecycle rules ignore the jump'))
        time.sleep(SETTLE_S + 100)
        shift_clock(0)
        c.equal('the trash is still there', server.command('undo', 's3://jump/deleted')[0], 0)


checks = Checks()
run_cases(checks, [failed_uploads_leave_no_needle, trash_is_swept_but_not_what_is_in_use, lifecycle_rules_are_applied,
                   a_clock_jump_leaves_the_trash], at_once=4)
checks.done()

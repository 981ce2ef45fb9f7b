#!/usr/bin/env python3
"""The status names the bucket whose open uploads take space, and its command aborts only those that get no more parts.
sim: yes"""
import json
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.s3.servers import S3Server

o = arguments(__doc__)
PART = bytes(100000)


def abandoned_uploads_are_named_and_aborted(c):
    with S3Server(o.dfs).up() as server, server.client() as s3:
        def begin(bucket, key):
            upload = s3.create_upload(bucket, key)
            s3.put_part(bucket, key, upload, 1, PART).must()
            return upload

        def abort(*options):
            said = server.must('s3', 'bucket', 'abort', 'backups', '-json', *options)
            return json.JSONDecoder().raw_decode(said, said.index('{'))[0]

        def open_keys(bucket):
            return s3.get(bucket, uploads='').texts('Upload/Key')
        begin(s3.create_bucket('photos'), 'other')
        server.must('s3', 'bucket', 'backups', f'-quota={4 * len(PART)}')
        slow = begin('backups', 'slow')
        begin('backups', 'dump')
        begin('backups', 'dump')
        time.sleep(20)
        s3.put_part('backups', 'slow', slow, 2, PART).must()
        c.equal('a dry run counts', abort('-until=15s', '-dryRun')['WouldAbort'], 2)
        c.equal('the default keeps the uploads of the last day', abort()['Kept'], 3)
        c.equal('so all are still there', open_keys('backups'), ['dump', 'dump', 'slow'])
        server.wait('the advice', lambda: re.search(r'dfs s3 bucket .*abort backups', server.command('status')[1]))
        s3.put_part('backups', 'slow', slow, 2, PART).must()
        c.equal('the bytes that are freed', abort('-until=15s')['Bytes'], 2 * len(PART))
        c.equal('an old upload with a new part stays', open_keys('backups'), ['slow'])
        c.equal('0s aborts it too', abort('-until=0s')['Aborted'], 1)
        c.equal('other buckets are not touched', open_keys('photos'), ['other'])
        c.equal('a wrong time', server.command('s3', 'bucket', 'abort', 'backups', '-until=soon')[0], 2)
        c.equal('an unknown bucket', server.command('s3', 'bucket', 'abort', 'nothing')[0], 1)


checks = Checks()
run_cases(checks, [abandoned_uploads_are_named_and_aborted])
checks.done()

#!/usr/bin/env python3
"""What a bucket shows of the inodes and times that only a real mount can create.  s3/test_file_buckets.py has the rest."""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.mounts import Mount, isolate
from kit.s3.file_buckets import FileBucketServer

o = arguments(__doc__)
checks = Checks()
isolate(checks)


def links_and_special_files_are_hidden(c):
    with Mount(server, 'team/' + server.bind_new('links')) as m:
        (m / 'private').mkdir()
        (m / 'private/f').write_bytes(b'secret')
        os.link(m / 'private/f', m / 'hard')
        os.symlink('private/f', m / 'to-file')
        os.symlink('private', m / 'to-directory')
        os.mkfifo(m / 'fifo')
    c.equal('the list', s3.keys('links'), ['hard', 'private/f'])
    c.equal('below a link', s3.keys('links', 'to-directory/'), [])
    for key in ('to-file', 'to-directory/', 'to-directory/f', 'fifo'):
        c.equal(key, s3.get('links', key).code, 'NoSuchKey')
    c.equal('a hard link', s3.get('links', 'hard').body, b'secret')


def every_mtime_is_a_date(c):
    with Mount(server, 'team/' + server.bind_new('times')) as m:
        for name, mtime in (('early', -5), ('late', 1 << 40), ('usual', 86400)):
            (m / name).touch()
            os.utime(m / name, (0, mtime))
    c.equal('the dates', s3.get('times').texts('Contents/LastModified'),
            ['1970-01-01T00:00:00.000Z', '9999-12-31T23:59:59.000Z', '1970-01-02T00:00:00.000Z'])


with FileBucketServer(o.dfs).up() as server, server.client() as s3:
    server.must('fs', 'create', 'team')
    run_cases(checks, [links_and_special_files_are_hidden, every_mtime_is_a_date])
checks.done()

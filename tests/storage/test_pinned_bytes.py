#!/usr/bin/env python3
"""The status and the commands say how much only snapshots and backups keep.
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.full_store import MIB, SmallStore
from kit.nights import FileData, ObjectData, Usage
from kit.purge import purge_trash

o = arguments(__doc__)
METADATA_BYTES = 32 << 10  # at most; a pin also keeps the tables of its checkpoint


def wait_for_pinned(s, section, content_bytes):
    def reported():
        return json.loads(s.tool('status', '-json')[1])[section]['PinnedBytes']
    s.wait(f'{content_bytes} pinned bytes', lambda: 0 <= reported() - content_bytes < METADATA_BYTES, explain=lambda: str(reported()))


def a_backup_keeps_purged_objects(c):
    with SmallStore(o.dfs, 'tmpfs', '96m').up() as s, Usage(s, [ObjectData], 0.02, 1) as usage:
        objects, = usage.data
        objects.s3.put('reports', 'large', bytes(9 * MIB)).must()
        usage.night(has_points=False)
        objects.s3.put('reports', 'later', bytes(MIB)).must()
        for key in 'large', 'later', '0', '1':
            objects.s3.delete('reports', key).must()
        purge_trash(o.dfs, s.masters, 's3://reports')
        wait_for_pinned(s, 'S3', 9 * MIB + 2 * objects.UNIT_BYTES)
        c.ok('the status', 'Backups keep at least 9.5 MiB more.' in (said := s.tool('status')[1]), said)
        objects.restart()
        c.ok('the bucket, after a restart', 'at least 9.5 MiB' in (said := s.tool('s3', 'bucket', 'reports')[1]), said)
        usage.night(has_points=False)
        wait_for_pinned(s, 'S3', 0)


def a_snapshot_keeps_overwritten_and_purged_files(c):
    with SmallStore(o.dfs, 'tmpfs', '96m').up() as s, Usage(s, [FileData], 0.02, 1) as usage:
        files, = usage.data
        file_bytes = files.PARTS * files.UNIT_BYTES
        files.snapshot('@first', '')
        for unit in range(files.PARTS):
            files.write(unit, 0)
        wait_for_pinned(s, 'FileSystems', file_bytes)
        files.calls.unlink(str(files.PARTS))
        purge_trash(o.dfs, s.masters, 'fs://home')
        wait_for_pinned(s, 'FileSystems', 2 * file_bytes)
        c.ok('the status', 'keep at least 1.0 MiB more.' in (said := s.tool('status')[1]), said)
        c.ok('info', 'at least 1.0 MiB' in (said := s.tool('fs', 'info', 'home')[1]), said)
        s.must('fs', 'rm', 'home@first')
        wait_for_pinned(s, 'FileSystems', 0)


checks = Checks()
run_cases(checks, [a_backup_keeps_purged_objects, a_snapshot_keeps_overwritten_and_purged_files])
checks.done()

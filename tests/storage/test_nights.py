#!/usr/bin/env python3
"""Each kind of data is overwritten for more than the free space, under nightly snapshots and backups.  test_sixty_nights.py has
all of them in one cluster.
sim: yes"""
import json
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import volumes_of
from kit.full_store import SmallStore
from kit.nights import BlobData, DiskData, FileData, ObjectData, Usage

o = arguments(__doc__)
SEED = seed_of('nights')
PAUSE_S = 2


def vacuums(s, collection):
    return sum(v['CompactRevision'] for v in volumes_of(s[0].volume).values() if v['Collection'] == collection)


def pins_do_not_stop_the_cleaning(c, kind):
    with SmallStore(o.dfs, 'tmpfs', '96m').up() as s, Usage(s, [kind], 0.55, SEED) as usage:
        for _ in range(12):
            usage.night(has_points=False)
            usage.day(0.08)
        c.ok('no write has waited long', usage.longest_s < PAUSE_S, usage.longest_s)
        c.equal('wrong data', usage.wrong_now(), [])
        c.equal('vacuums of the contents of files', vacuums(s, 'fs'), 0)


def old_trash_makes_room_for_uploads(c):
    with SmallStore(o.dfs, 'tmpfs', '96m').up() as s, Usage(s, [ObjectData], 0.3, SEED) as usage:
        objects, = usage.data
        usage.day(0.5)
        trashed = int(objects.s3.head('reports', '', {'x-dfs-usage': 'true'}).headers['x-dfs-trash-objects'])
        c.equal('the trash keeps all while there is room', trashed, round(len(objects.state) * 0.5))
        punched_bytes = 0
        for _ in range(7):
            usage.day(0.5)
            punched_bytes += sum(v['PunchedByteCount'] for v in volumes_of(s[0].volume).values() if v['Collection'] == 's3')
        c.ok('its space is freed without copying', punched_bytes > 0)
        c.equal('wrong data', usage.wrong_now(), [])


def vacuum_waits_until_space_is_needed(c):
    options = ['-master.vacuumIntervalSeconds=1']
    with SmallStore(o.dfs, 'tmpfs', '96m', options=options).up() as s, Usage(s, [BlobData], 0.2, SEED) as usage:
        blobs, = usage.data
        first = dict(blobs.state)
        usage.day(1)
        c.equal('vacuums while space is ample', vacuums(s, ''), 0)
        s.must('undo', '-since=1h')
        c.equal('files that undo has not restored', blobs.wrong(first), [])
        for _ in range(8):
            usage.day(0.5)
        c.equal('wrong data', usage.wrong_now(), [])


def garbage_causes_no_warning(c):
    with SmallStore(o.dfs, 'tmpfs', '96m').up() as s, Usage(s, [BlobData], 0.7, SEED) as usage:
        def warns():
            return 'space' in json.loads(s.tool('status', '-json')[1])['Kinds']

        time.sleep(30)  # until the filling no longer counts as growth
        warned_days = 0
        for _ in range(6):
            usage.day(0.05)
            time.sleep(5)
            warned_days += warns()
        c.equal('days on which the status has warned', warned_days, 0)


checks = Checks()
run_cases(checks, [(pins_do_not_stop_the_cleaning, DiskData), (pins_do_not_stop_the_cleaning, FileData),
                   old_trash_makes_room_for_uploads, vacuum_waits_until_space_is_needed, garbage_causes_no_warning])
checks.done()

#!/usr/bin/env python3
"""Each kind of data is overwritten for more than the free space, under nightly snapshots and backups.  The first case is the short
form of test_sixty_nights.py.
tier: slow
sim: yes"""
import json
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import volumes_of
from kit.full_store import SmallStore
from kit.nights import BlobData, DiskData, FileData, ObjectData, Usage, deployment

o = arguments(__doc__)
SEED = seed_of('nights')
STALL_S = 15


def the_deployment_needs_no_operator(c):
    """Most of the data is of the kinds that need cleaning, so that their overwrites exceed the room within these few nights."""
    with deployment(o.dfs, '96m') as s, Usage(s, [BlobData, ObjectData, DiskData, FileData], 0.58, SEED, [1, 1, 6, 6]) as usage:
        for night in range(12):
            usage.night()
            if night == 2:
                usage.restart()
            usage.day(0.08, is_skewed=night == 1)
        c.ok('no write has stalled', usage.longest_s < STALL_S, usage.longest_s)
        c.equal('wrong data', usage.wrong_now(), [])


def a_full_day_does_not_cost_the_next(c):
    """Each day the guest writes until the store stays full.  The cleaner then borrows, and the night repays that.
    It does not borrow under the first snapshot, which may be meant to stay."""
    with SmallStore(o.dfs, 'tmpfs', '64m').up() as s, Usage(s, [DiskData], 0.69, SEED) as usage:
        disk, = usage.data

        def submit():
            disk.guest.submit(nbd.WRITE, usage.rng.randrange(len(disk.state)) * disk.UNIT_BYTES, data=disk.content(0))

        def writes_of_a_day():
            count = 0
            while count < len(disk.state) and disk.guest.has_input(STALL_S):
                count += disk.guest.reply().error == 0
                submit()
            return count

        submit()
        days = []
        for night in range(6):
            disk.snapshot(f'@n{night}', f'@n{night - 1}' if night else '')
            days.append(writes_of_a_day())
        c.ok('the store becomes full', max(days) < len(disk.state), days)
        c.ok(f'the guest writes on every day after the second: {days}', all(days[2:]))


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
        c.equal('vacuums while space is ample', usage.vacuums(''), 0)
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
run_cases(checks, [the_deployment_needs_no_operator, a_full_day_does_not_cost_the_next, old_trash_makes_room_for_uploads,
                   vacuum_waits_until_space_is_needed, garbage_causes_no_warning])
checks.done()

#!/usr/bin/env python3
"""The three nodes of docs/deployment.md are 70 % full of blobs, objects, a disk and files, and live through sixty nights without an
operator.  Each snapshot is read just before it is replaced.  A write that fails ends the script.
tier: repeats, after test_nights.py
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.full_store import MIB
from kit.nights import BlobData, DiskData, FileData, ObjectData, Usage, deployment

NIGHTS, LEVEL_FROM = 60, 20
DAILY_SHARE = 0.03

o = arguments(__doc__)
c = Checks()
KINDS = [BlobData, ObjectData, DiskData, FileData]
with deployment(o.dfs, '192m') as s, Usage(s, KINDS, 0.7, seed_of('nights')) as usage:
    used = []
    for night in range(1, NIGHTS + 1):
        usage.night()
        if night % 15 == 10:
            usage.restart()
        usage.day(DAILY_SHARE, is_skewed=night % 4 == 0)
        used.append(usage.used_bytes())
        print(f'# day {night}: {used[-1] // MIB} MiB are used; the longest write so far took {usage.longest_s:.1f} s', flush=True)
        if night % LEVEL_FROM == 0:
            c.equal(f'wrong data in the store and its snapshots on day {night}', usage.wrong_now(), [])
        else:
            c.equal(f'wrong data in the snapshots on day {night}', usage.wrong_in_snapshots(), [])
    early, late = used[LEVEL_FROM:2 * LEVEL_FROM], used[2 * LEVEL_FROM:]
    growth_bytes = sum(late) / len(late) - sum(early) / len(early)
    c.ok('the space is level', growth_bytes < usage.live_bytes * DAILY_SHARE, used)
    c.ok('no write has stalled', usage.longest_s < 15, usage.longest_s)
    c.ok('several recovery points are kept', len(usage.backup.points()) > 1, usage.backup.points())
    for point in usage.backup.points():
        c.equal('wrong data in a recovery point', usage.wrong_at(point), [])
c.done()

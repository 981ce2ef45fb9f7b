#!/usr/bin/env python3
"""A disk or a file system alone fills half of one server, and is overwritten under nightly snapshots and plain backups.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.full_store import SmallStore
from kit.nights import DiskData, FileData, Usage

o = arguments(__doc__)
SEED = seed_of('pinned cleaning')
PAUSE_S = 2


def pins_do_not_stop_the_cleaning(c, kind):
    with SmallStore(o.dfs, 'tmpfs', '96m').up() as s, Usage(s, [kind], 0.55, SEED) as usage:
        for _ in range(12):
            usage.night(has_points=False)
            usage.day(0.08)
        c.ok('no write has waited long', usage.longest_s < PAUSE_S, usage.longest_s)
        c.equal('wrong data', usage.wrong_now(), [])
        c.equal('vacuums of the contents of files', usage.vacuums('fs'), 0)


checks = Checks()
run_cases(checks, [(pins_do_not_stop_the_cleaning, DiskData), (pins_do_not_stop_the_cleaning, FileData)])
checks.done()

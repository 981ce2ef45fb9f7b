#!/usr/bin/env python3
"""-coldDisk and -coldAfter: which volumes move to the cold disk type, when, and when they return.
sim: yes"""
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.dat import volume_of
from kit.placement import files_with, types_with
from kit.repair.cold import COLLECTION, ColdCluster


def a_full_volume_moves_by_its_last_put(c):
    """Deletes and restarts advance the modification time, which must not count."""
    with ColdCluster(o.dfs, servers=2, master_options=['-garbageThreshold=1']).up() as s:
        s.set_cold('-coldDisk=hdd', '-coldAfter=40s')
        volume_id, files = s.volume_with('old', RNG)
        written = time.monotonic()
        s.volume_with('open', RNG, 2)
        c.ok('it stays at first', s.holds(lambda: types_with(s, 'old') == {'ssd'}, 28))
        fids = list(files)
        s.delete(fids[0])
        files[fids[0]] = 404
        c.equal('exit statuses', s.end(), {})
        s.up().wait_on('old', 'hdd')
        c.ok('it moves after -coldAfter', 38 < time.monotonic() - written < 60, time.monotonic() - written)
        c.equal('wrong files', s.wrong_files(files), {})
        c.equal('a volume that is not full stays', types_with(s, 'open'), {'ssd'})

        for fid in fids[1:4]:
            s.delete(fid)
        s.must('vacuum', volume_id, '-garbageThreshold=0.01')
        s.set_cold('-coldAfter=30d')
        c.ok('a half-empty cold volume stays', s.holds(lambda: types_with(s, 'old') == {'hdd'}, 5))
        c.ok('and gets no new files', volume_id not in {volume_of(s.assign(query='collection=' + COLLECTION)[0]) for _ in range(20)})
        for fid in fids[4:]:
            s.delete(fid)
        s.overwrite(fids[0], files[fids[1]][:1000])
        s.must('vacuum', volume_id, '-garbageThreshold=0.01')
        s.wait_on('old', 'ssd')
        s.wait('an id in the volume that has returned', lambda: volume_of(s.assign(query='collection=' + COLLECTION)[0]) == volume_id)


def the_oldest_go_early_when_room_is_short(c):
    with ColdCluster(o.dfs, servers=2, server_options=['-max=4']).up() as s:
        s.set_cold('-coldDisk=hdd', '-coldAfter=30d')
        for tag in 'abcd':
            s.volume_with(tag, RNG)
            time.sleep(2)
        s.wait_on('a', 'hdd')
        c.equal('the next one stays', types_with(s, 'b'), {'ssd'})
        for tag in 'efgh':
            s.volume_with(tag, RNG)
            time.sleep(2)
        s.wait_told("or 'hdd' for cold volumes")
        c.equal('when the cold disks are full, volumes stay', [types_with(s, tag) for tag in 'abcdefgh'], [{'hdd'}] * 4 + [{'ssd'}] * 4)


def the_shards_of_a_cold_volume_are_on_the_cold_type(c):
    with ColdCluster(o.dfs).up() as s:
        s.set_cold('-coldDisk=hdd', '-coldAfter=15s', '-code=2+1', '-quiet=1s')
        volume_id, files = s.volume_with('coded', RNG)
        c.ok('it is not encoded before it is cold', s.holds(lambda: not s.shards(), 10))
        s.wait_coded(volume_id)
        s.wait_on('coded', 'hdd')
        c.equal('its shards', len(files_with(s, 'coded')), 3)
        s.set_cold('-coldDisk=none')
        s.wait_on('coded', 'ssd')
        c.equal('wrong files after its return', s.wrong_files(files), {})


o = arguments(__doc__)
checks = Checks()
RNG = random.Random(seed_of('cold'))
run_cases(checks, [a_full_volume_moves_by_its_last_put, the_oldest_go_early_when_room_is_short,
                   the_shards_of_a_cold_volume_are_on_the_cold_type])
checks.done()

#!/usr/bin/env python3
"""What `df` shows in subvolumes with different collections, and which unlocks wait for a stalled collection.
It cannot be simulated, because it mounts.
tier: slow"""
import concurrent.futures
import os
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.calls import Calls
from kit.fs.mounts import Mount, isolate
from kit.fs.placement import FAST, IN_SLOW, ON_SSD, SLOW, TwoTypes, marked
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
MIB = 1 << 20


def df_shows_the_room_of_the_collection(c):
    def is_small(path):
        return 32 * MIB < shutil.disk_usage(path).free <= 64 * MIB

    with Mount(s, 'team') as whole, Mount(s, 'team/db', ['-keyFile=' + s.new_key('team/db')]) as confined:
        c.ok('in the subvolume', eventually(lambda: is_small(whole / 'db')), shutil.disk_usage(whole / 'db'))
        c.ok('with its key', is_small(confined.path), shutil.disk_usage(confined.path))
        c.ok('not beside it', shutil.disk_usage(whole.path).free > 64 * MIB)
        c.ok('these mounts know the collections', 'warning' not in s.gateway.must('set', 'team/db', f'-collection={FAST}'))


def an_unlock_waits_only_for_its_own_job_in_a_stalled_collection(c):
    """The script's session has written to the stalled collection, and a process in it has been killed in fsync()."""
    def locked(path, in_new_session):
        calls = Calls.in_process(mount.path, in_new_session)
        calls.open(path, os.O_CREAT | os.O_WRONLY)
        calls.lock(True)
        return calls

    s.gateway.create('team/web')
    with Mount(s, 'team') as mount, concurrent.futures.ThreadPoolExecutor() as pool:
        (mount / 'db/first').write_bytes(marked('first', MIB))
        writer, own_job = Calls.in_process(mount.path), locked('web/own', False)
        same_subvolume, other_job = locked('db/lock', True), locked('web/other', True)
        writer.open('db/stalled', os.O_CREAT | os.O_WRONLY)
        for node in s.ssd_nodes:
            node.freeze()
        try:
            writer.write(marked('stalled', MIB // 2))
            pool.submit(writer.fsync)
            waiting = [pool.submit(calls.lock, False) for calls in (own_job, same_subvolume)]
            time.sleep(1)
            writer.process.kill()
            other_job.write(marked('other', MIB // 2))
            unlock = pool.submit(other_job.lock, False)
            c.ok('another job unlocks', eventually(unlock.done) and unlock.exception() is None)
            c.equal('after its own writes', s.places('other'), IN_SLOW)
            for _ in range(3):
                other_job.lock(True)
                other_job.lock(False)
            c.equal('while the locks that may protect those writes stay', [x.done() for x in waiting], [False, False])
        finally:
            for node in s.ssd_nodes:
                node.thaw()
        c.equal('until they are stored', ([x.result() for x in waiting], s.places('stalled')), ([None, None], ON_SSD))
        for calls in writer, own_job, same_subvolume, other_job:
            calls.close()


with TwoTypes(o.dfs, 2, 2, '64m').up() as s:
    s.gateway.create('team', f'-collection={SLOW}')
    s.gateway.create('team/db', f'-collection={FAST}')
    run_cases(checks, [df_shows_the_room_of_the_collection, an_unlock_waits_only_for_its_own_job_in_a_stalled_collection])
checks.done()

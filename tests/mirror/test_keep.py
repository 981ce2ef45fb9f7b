#!/usr/bin/env python3
"""How long a backup keeps its recovery points: seven days unless it is told otherwise, which it remembers.
sim: yes"""
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.mirror import Mirror, files_of, lose_volumes
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.system import run

o = arguments(__doc__)
DAY_S = 86400


def tool(s, *words):
    status, text = run([o.dfs, *words, f'-master={s.masters}'])
    assert status == 0, text


def a_nightly_backup_keeps_a_file_that_was_damaged_in_place(c):
    """No trash covers that."""
    good = random.Random(1).randbytes(100 << 10)
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters).up() as s.gateway:
        m, mount = Mirror(o.dfs, s.masters), DrivenMount(s, s.gateway.create('team'), {})
        s.extras.append(mount)
        mount.up()
        calls = mount.connect()
        calls.write_file('ledger.db', good)
        m.must()
        time.sleep(2)
        yesterday = int(time.time())
        time.sleep(2)
        with calls.opened('ledger.db', os.O_WRONLY):
            calls.write(bytes(len(good)))
        m.must()
        tool(s, 'restore', str(m.path), 'fs://team/ledger.db', f'-at={yesterday}', '-overwrite')
        c.ok('the file is back', calls.read_file('ledger.db') == good)


def a_directory_remembers_its_time(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        s.put(b'x', '000')
        backups = {keep: Mirror(o.dfs, s.masters) for keep in ('', '0', '30d')}
        for keep, m in backups.items():
            m.must(*[f'-keep={keep}'] * (keep != ''))
        for days, want in (6, [2, 1, 2]), (2, [2, 1, 3]):
            for node in s.everybody():
                node.end()
            time.sleep(days * DAY_S)
            s.up()
            for m in backups.values():
                s.wait('a run', lambda m=m: m.command()[0] == 0)
            c.equal(f'the points after {days} more days', [len(m.points()) for m in backups.values()], want)


def a_lost_volume_outlasts_the_points(c):
    """It is too small to stop their expiry as a mass delete."""
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        s.put(bytes(10000), '000')
        fid, m, repeating = s.put(b'only copy', '000', 'collection=lost'), Mirror(o.dfs, s.masters), Mirror(o.dfs, s.masters)

        def a_run_after(days, *options):
            for node in s.everybody():
                node.end()
            time.sleep(days * DAY_S)
            s.up()
            for backup, words in (m, options), (repeating, ['-keep=7d']):
                s.wait('a run', lambda backup=backup, words=words: backup.command(*words)[0] == 0)
        a_run_after(0)
        name, = lose_volumes(s, 'lost')
        a_run_after(8, '-keep=170h')
        c.equal('-keep does not imply -prune',
                [(len(x.points()), (x.path / name).exists()) for x in (m, repeating)], [(1, True), (1, True)])
        a_run_after(8)
        with m.restored() as r:
            c.equal('without it, the newest point has the blob', files_of(r, [fid]), {fid: b'only copy'})
        a_run_after(1, '-prune')
        c.ok('after -prune, the earlier point still has it', (m.path / name).exists())
        a_run_after(8)
        c.ok('and takes it along', not (m.path / name).exists())


def keep_0_follows_a_mass_delete_and_a_purge(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        m, secret = Mirror(o.dfs, s.masters), random.Random(1).randbytes(100)
        small, large = s.put_together([secret, random.Random(2).randbytes(100000)], '000', '')
        m.must('-keep=0')
        for words in ('rm', small), ('purge', small):
            tool(s, *words)
        m.must()
        c.equal('no file has the purged blob', [x.name for x in m.path.glob('*.dat') if secret in x.read_bytes()], [])
        tool(s, 'rm', large)
        m.must()
        c.ok('no point keeps the deleted one', len(m.points()) == 1 and m.stored_bytes() < 1000, m.listing())


checks = Checks()
run_cases(checks, [a_nightly_backup_keeps_a_file_that_was_damaged_in_place, a_directory_remembers_its_time,
                   a_lost_volume_outlasts_the_points, keep_0_follows_a_mass_delete_and_a_purge])
checks.done()

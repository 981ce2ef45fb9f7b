#!/usr/bin/env python3
"""Scrub finds each kind of damage and repairs it in place.  A record that is intact on no replica is reported and kept.  Progress is saved.
scale: every
sim: yes
tier: quick"""
import os
import pathlib
import random
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import content, key_of, volume_of
from kit.grpc_client import VOLUME, Peer, message
from kit.repair.scrub import FIELDS, SEED, Replica, fill
from kit.system import run
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()


def flipped_bytes_are_repaired_with_nobody_asking(c):
    """With default options, in a volume that the server goes on writing to."""
    with ReplicaCluster(o.dfs).up() as s:
        files, (a, b) = fill(s)
        fids = list(files)
        for i, field in enumerate(FIELDS):
            a.flip(fids[i], field)
        for i, field in enumerate(('cookie', 'name', 'microsecond', 'data')):
            b.flip(fids[10 + i], field)
        a.write(a.records[key_of(fids[20])].offset + 100, bytes(2000))
        a.write(5, b'\x02')
        s.wait('both replicas to be as they were', lambda: s.put(b'more') and a.is_intact() and b.is_intact())
        s.wait('them to say so', lambda: [(x.said().get('Mended'), x.said().get('Corrupt')) for x in (a, b)] == [(14, 0), (4, 0)])
        s.wait('the leader to hear it', lambda: s.replica_status().get('MendedRecords') == 18)
        c.ok('a metric counts them', b'dfs_volume_scrub_mended_total 14\n' in ask(a.server.volume, '/metrics')[2])
        c.equal('no digest gave way', [x.server for x in (a, b) if 'was recomputed' in x.server.log_text()], [])


def what_a_reader_finds_is_repaired(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        files, (a, _) = fill(s)
        fid = list(files)[7]
        a.flip(fid)
        s.wait('the record', lambda: a.server.read(fid) == files[fid] and a.is_intact())
        c.equal('without a pass over all', a.server.get('/status')['Scrub']['Passes'], 0)


def what_is_corrupt_everywhere_is_named_and_kept(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        files, (a, b) = fill(s)
        fid = list(files)[7]
        a.flip(fid)
        b.flip(fid)
        corrupt = a.path.read_bytes()
        c.equal('an operator asks for a pass', a.scrub(), 202)
        s.wait('its key', lambda: a.said().get('CorruptKeys') == [f'{key_of(fid):x}'])
        s.wait('the leader to hear it', lambda: s.replica_status().get('CorruptRecords'))
        c.ok('the log names it', f'the record of key {key_of(fid):x} at' in a.server.log_text())
        c.ok('no byte is changed', a.path.read_bytes() == corrupt)
        b.write(0, b.intact)
        s.wait('the next try', lambda: a.is_intact() and a.said().get('Corrupt') == 0)
        for query, want in (('', 202), ('?volumeId=999', 404), ('?volumeId=x', 400), ('?volumeId=4294967297', 400)):
            c.equal(f'/scrub{query}', ask(a.server.volume, '/scrub' + query, 'POST', b'')[0], want)


def verdict_of(s):
    """The exit status of `dfs status`, or 2 if its text denies an intact replica."""
    status, text = run([o.dfs, 'status', f'-master={s.masters}'])
    return 2 if 'no intact replica' in text else status


def a_truncated_replica_is_rebuilt_without_a_false_alarm(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        files, (a, _) = fill(s, 8)
        os.truncate(a.path, len(a.intact) // 2)
        c.ok('the files are read from the peer', {fid: a.server.read(fid) for fid in files} == files)
        verdicts = set()
        s.wait('the old files to be retired', lambda: verdicts.add(verdict_of(s)) or a.server.status().get('SetAside'))
        s.wait('a healthy cluster', lambda: verdicts.add(verdict := verdict_of(s)) or verdict == 0)
        c.ok('nothing was called unreadable', 2 not in verdicts)
        c.equal('both replicas are whole', (len(s.converge().full(a.id)), s.differences(a.id)), (2, {}))


def a_record_is_unreadable_only_while_its_intact_replica_is_offline(c):
    """The damaged file is write-protected, so it stays damaged.  The retries have slowed down by the time the peer returns."""
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        files, (a, b) = fill(s, 3)
        a.flip(next(iter(files)))
        a.path.chmod(0o444)
        a.scrub()
        s.wait('the count', lambda: a.said().get('Corrupt') == 1)
        c.ok('with the peer, it is at risk', eventually(lambda: verdict_of(s) == 1) and s.holds(lambda: verdict_of(s) == 1, 2))
        b.server.end()
        c.ok('without the peer, it is unreadable', eventually(lambda: verdict_of(s) == 2))
        time.sleep(33)
        b.server.start().wait_loaded()
        c.ok('the return of the peer is noticed soon', eventually(lambda: verdict_of(s) < 2, 15))


def corruption_stays_known_while_a_volume_is_unmounted(c):
    with ReplicaCluster(o.dfs, servers=1, server_options=['-scrubDays=0']).up() as s:
        files, (a,) = fill(s, 3, '000')
        a.flip(next(iter(files)))
        a.scrub()
        s.wait('the count', lambda: a.said().get('Corrupt') == 1)

        def call(method):
            with Peer(f'{a.server.host}:{a.server.grpc}') as peer:
                peer.unary(VOLUME + method, message({1: a.id}))

        call('VolumeUnmount')
        c.ok('it is still counted', s.holds(lambda: a.said().get('Corrupt') == 1, 8))
        a.server.restart().wait_loaded()
        c.equal('also after a restart', a.said().get('Corrupt'), 1)
        s.wait('the status of the cluster to say so', lambda: 'corrupt' in run([o.dfs, 'status', f'-master={s.masters}'])[1])
        call('VolumeDelete')
        s.wait('it to go with the volume', lambda: not a.said())


def a_replaced_replica_supplies_what_was_corrupted_meanwhile(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=0s'], server_options=['-scrubDays=0.00003']).up() as s:
        files, (away, damaged) = fill(s, 3)
        fid = next(iter(files))
        away.server.kill()
        damaged.flip(fid)
        s.add_server().start()  # only now, or it might get the file while that is intact
        s.wait('a new replica with the same corruption', lambda: s.replica_status().get('CorruptRecords') == 2 and len(s.full(away.id)) == 2)
        away.server.start()
        s.wait('the repair', lambda: s.replica_status().get('CorruptRecords') == 0)
        c.equal('two replicas have the file', [v.read(fid) for v in s.converge().full(away.id)], [files[fid]] * 2)


def start_uninterrupted(s, new):
    new.start()


def kill_after_the_copy(s, new):
    new.start()
    s.wait('the copy of all three records', lambda: [len(content(path)) for path in new.made_dats().values()] == [3])
    new.kill().start().wait_loaded()


def fail_to_save_at_first(s, new):
    obstacle = pathlib.Path(new.data, 'dfs.scrub.tmp')
    obstacle.mkdir(parents=True)
    new.start()
    s.wait('the failure of the backfill', lambda: 'cannot save the scrub state' in str(new.status()))
    new.kill()
    obstacle.rmdir()
    new.start().wait_loaded()


INTERRUPTIONS = {'none': start_uninterrupted, 'kill': kill_after_the_copy, 'failed save': fail_to_save_at_first}


def a_replaced_replica_is_kept_although_a_member_reports_no_corruption(c, interruption):
    """The source of the new replica is not scrubbed, so it does not know of its corrupt record."""
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=0s'], server_options=['-scrubDays=0']).up() as s:
        files, (away, damaged) = fill(s, 3)
        fid = next(iter(files))
        away.server.kill()
        damaged.flip(fid)
        new = s.add_server()
        INTERRUPTIONS[interruption](s, new)
        s.wait('the new member', lambda: new in s.full(away.id))
        c.ok('it has copied the corrupt record', 'it is copied unchanged' in new.log_text())
        c.equal('it counts that record', sum(x['Corrupt'] for x in new.get('/status')['Scrub']['Copies']), 1)
        away.server.start()
        s.wait('the retirement of a replica', lambda: sum(away.id in v.dats() for v in s.volume_nodes) == 2)
        c.ok('the file is still readable', eventually(lambda: [v.read(fid) for v in s.full(away.id)] == [files[fid]] * 2))


def what_a_reader_found_is_known_after_a_kill(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        files, (a, b) = fill(s, 3)
        fid = next(iter(files))
        a.flip(fid)
        b.flip(fid)
        a.server.read(fid)
        s.wait('the saved state', a.path.with_name('dfs.scrub').exists)
        a.server.kill().start()
        c.equal('the first status names the key', s.wait('its status', a.said)['CorruptKeys'], [f'{key_of(fid):x}'])
        b.write(0, b.intact)
        c.ok('the record is repaired without another read', eventually(lambda: a.is_intact() and a.said().get('Corrupt') == 0))


def a_drain_ends_once_a_record_is_known_to_be_corrupt_everywhere(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        files, (drained, other) = fill(s, 3)
        fid = next(iter(files))
        drained.flip(fid)
        other.flip(fid)
        s.add_server().start()
        drain = [o.dfs, 'volume', 'drain', '-master=' + s.masters, '-wait=false', drained.server.volume]
        s.wait('the start of the drain', lambda: run(drain)[0] == 0)
        s.wait('the advice to scrub', lambda: 'to repair corrupt records of another' in str(s.replica_status()))
        c.ok('the replica is kept', drained.id in drained.server.dats())
        run([o.dfs, 'scrub', '-master=' + s.masters])
        c.ok('it is retired after the scrub', eventually(lambda: drained.id not in drained.server.dats()))


def progress_outlasts_a_restart(c):
    with ReplicaCluster(o.dfs).up() as s:
        files, (a, b) = fill(s)
        c.equal('both are asked', [a.scrub(), b.scrub()], [202, 202])
        when = [s.wait('a pass', lambda x=x: x.said().get('ScrubbedAtSecond')) for x in (a, b)]
        b.server.end()
        b.server.start()
        said = s.wait('its status', lambda: (said := b.said()).get('ScrubbedAtSecond') and said)
        c.equal('a volume that nobody touched is not read again', (said['ScrubbedAtSecond'], said['Due']), (when[1], False))
        s.converge()
        a.server.end()
        for fid, field in zip(files, ('data', 'cookie', 'name', 'year'), strict=False):
            a.flip(fid, field)
        a.server.start()
        s.wait('what was changed meanwhile to be repaired', lambda: a.server.content(a.id) == b.server.content(b.id))
        c.ok('the peer has not followed it', b.is_intact())


def passes_under_writes_find_nothing(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0.00000001']).up() as s:
        files, (a, _) = fill(s)
        rng = random.Random(SEED)

        def churn():
            for fid in rng.sample(list(files), 10):
                _ = a.server.delete(fid) if rng.random() < 0.3 else a.server.write(fid, rng.randbytes(rng.randrange(300)))
            return a.server.status().get('Scrub', {}).get('Passes', 0)
        s.wait('some passes', lambda: churn() >= 30)
        s.ask_leader('/vol/vacuum?garbageThreshold=0.01')
        passes = churn()
        s.wait('some more after a vacuum', lambda: churn() >= passes + 10)
        c.equal('nothing is reported', [line for v in s.servers() for line in v.log_text().splitlines() if 'scrub' in line], [])


def what_was_appended_from_outside_is_removed(c, suffix):
    """The only replica.  The next start would believe an appended tombstone or record."""
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        fid = s.put(b'stays', '000')
        server, = s.volume_nodes
        a = Replica(server, volume_of(fid))
        path = a.path.with_suffix(suffix)
        before = path.read_bytes()
        with open(path, 'ab') as f:
            f.write(before[:-4] + b'\xff' * 4 if suffix == '.idx' else before[8:])
        s.wait('a pass that nobody asked for', lambda: a.said().get('Mended') == 1)
        c.equal('the file is as it was', (path.read_bytes(), a.said()['Corrupt']), (before, 0))
        c.equal('what was cut from the .dat is saved', [x.read_bytes() for x in a.path.parent.glob('*.cut-*')],
                [before[8:]] if suffix == '.dat' else [])
        server.kill().start()
        s.wait('the stored file', lambda: server.read(fid) == b'stays')


def more_than_can_be_saved_stays(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, = s.volume_nodes
        a = Replica(server, volume_of(s.put(b'stays', '000')))
        with open(a.path, 'r+b') as f:
            f.seek(64 << 20, os.SEEK_END)
            f.write(b'appended')
            size = f.tell()
        s.wait('a pass that reports it', lambda: a.said().get('Corrupt') == 1)
        c.equal('nothing is truncated', a.path.stat().st_size, size)


INDEX_CHANGES = {
    'replaced': lambda idx: shutil.copy(idx, idx.with_suffix('.new')).rename(idx),
    'removed': lambda idx: idx.unlink(),
    'truncated': lambda idx: idx.write_bytes(idx.read_bytes()[:20]),
    'overwritten': lambda idx: idx.write_bytes(idx.read_bytes()[::-1]),
}


def a_replica_with_a_changed_index_is_rebuilt(c, how):
    with ReplicaCluster(o.dfs).up() as s:
        files, (a, _) = fill(s, 3)
        INDEX_CHANGES[how](a.path.with_suffix('.idx'))
        s.wait('the old files to be retired', lambda: a.server.status().get('SetAside'))
        s.converge()
        c.equal('both replicas are whole', (len(s.full(a.id)), s.differences(a.id)), (2, {}))
        c.equal('the new one serves', {fid: a.server.read(fid) for fid in files}, files)


run_cases(checks, [*((what_was_appended_from_outside_is_removed, x) for x in ('.idx', '.dat')), more_than_can_be_saved_stays,
                   *((a_replica_with_a_changed_index_is_rebuilt, x) for x in INDEX_CHANGES),
                   flipped_bytes_are_repaired_with_nobody_asking, progress_outlasts_a_restart, what_a_reader_finds_is_repaired,
                   what_is_corrupt_everywhere_is_named_and_kept, passes_under_writes_find_nothing,
                   a_replaced_replica_supplies_what_was_corrupted_meanwhile,
                   *((a_replaced_replica_is_kept_although_a_member_reports_no_corruption, x) for x in INTERRUPTIONS),
                   a_truncated_replica_is_rebuilt_without_a_false_alarm, a_record_is_unreadable_only_while_its_intact_replica_is_offline,
                   what_a_reader_found_is_known_after_a_kill, corruption_stays_known_while_a_volume_is_unmounted,
                   a_drain_ends_once_a_record_is_known_to_be_corrupt_everywhere])
checks.done()

"""The space of a restore and of a backup with recovery points: thinning, a full disk, and a kill at each step that frees space.
tier: slow
sim: yes"""
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.backup.mirror import Mirror, files_of, is_killed_before, status_of, time_text
from kit.backup.modes import in_both_modes
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway
from kit.system import run, small_disk, temp_dir
from kit.vdisk.history import journal_command, wait_readable

o = arguments(__doc__)
rng = random.Random(seed_of('space'))
DISK_BYTES = 2 << 20


def cluster():
    return ReplicaCluster(o.dfs, servers=1, server_options=['-undoDays=0']).up()


def allocated_bytes(directory):
    return sum(x.stat().st_blocks * 512 for x in pathlib.Path(directory).glob('*.dat'))


def overwrite(s, fids, size):
    files = {fid: rng.randbytes(size) for fid in fids}
    for fid, data in files.items():
        s.volume_nodes[0].write(fid, data)
    return files


def has_files(c, what, m, at, fids, want):
    with m.restored(at) as r:
        c.ok(what, files_of(r, fids) == want, r.said)


def disk_at(m, at, export='vm'):
    with m.restored(at) as r, Gateway(o.dfs, r.masters).start() as gateway, gateway.attach(export) as disk:
        status, text = journal_command(o.dfs, r.masters, 'check')
        assert status == 0, text
        return disk.read(0, DISK_BYTES)


def back_up_overwrites(s, m, count, options):
    """Overwrites a new disk before each run, and returns its contents."""
    contents = [rng.randbytes(DISK_BYTES) for _ in range(count)]
    Disks(o.dfs, s.masters).create('vm', '2m')
    with Gateway(o.dfs, s.masters).start() as gateway, gateway.attach('vm') as disk:
        for content in contents:
            disk.write(0, content)
            m.must(*options)
    return contents


def a_restore_takes_the_live_data(c, mode):
    with cluster() as s:
        m, fids = Mirror(o.dfs, s.masters), s.put_together([b'x'] * 10, '000')
        for _ in range(3):
            files = overwrite(s, fids, 100_000)
            m.must(*mode.options)
        contents = back_up_overwrites(s, m, 4, mode.options)
    data = temp_dir()
    for attempt in ('the restore succeeds', 'it can be repeated'):
        status, text = run([o.dfs, 'restore', f'-dir={data}', m.path])
        c.ok(attempt, status == 0, text)
    c.ok('it takes at most 1.2 times the live data', allocated_bytes(data) <= 1.2 * (DISK_BYTES + 1_000_000), allocated_bytes(data))
    has_files(c, 'it has the files', m, None, fids, files)
    c.ok('and the disk', disk_at(m, None) == contents[-1])


def another_point_of_the_same_size_does_not_pass_for_restored(c):
    with cluster() as s, ReplicaCluster(o.dfs, servers=1) as r:
        m, fids = Mirror(o.dfs, s.masters), s.put_together([b'x'], '000')
        s.put(b'x', '000', 'collection=late')
        for _ in range(3):
            files = overwrite(s, fids, 100_000)
            m.add_point()
        restore = [o.dfs, 'restore', f'-dir={r.volume_nodes[0].data}', f'-mdir={r[0].mdir}', m.path]
        path = next(m.path.glob('late_*.dat'))
        intact = path.read_bytes()
        path.write_bytes(intact[:8] + bytes(len(intact) - 8))
        c.equal('the restore of an earlier point fails at its last volume', run([*restore, f'-at={time_text(m.points()[1])}'])[0], 1)
        path.write_bytes(intact)
        c.equal('that of the newest succeeds', run(restore)[0], 0)
        wait_readable(r.up())
        c.ok('with its own files', files_of(r, fids) == files)


def thinning_frees_the_blocks_of_a_disk(c):
    with cluster() as s:
        m = Mirror(o.dfs, s.masters)
        contents = back_up_overwrites(s, m, 9, ['-keep=1h'])
        kept = dict(zip(m.points()[::4], contents[::4]))
        for at, path in zip(m.points(), m.point_files()):
            if at not in kept:
                path.unlink()  # as thinning does after an hour
        m.add_point()
    c.ok('the backup has only the states of its points', allocated_bytes(m.path) < 1.1 * len(kept) * DISK_BYTES, allocated_bytes(m.path))
    for at, content in kept.items():
        c.ok('the point is whole', disk_at(m, at) == content)


def random_points_survive_repeated_compaction(c):
    with cluster() as s:
        m, fids, states = Mirror(o.dfs, s.masters), s.put_together([b'x'] * 12, '000'), {}
        files = overwrite(s, fids, 9000)
        m.must('-keep=0')
        states[None] = dict(files)
        time.sleep(1)
        for _ in range(25):
            files.update(overwrite(s, rng.sample(fids, 6), rng.randrange(8000, 10000)))
            deleted = rng.choice(list(files))
            s.volume_nodes[0].delete(deleted)
            del files[deleted]
            if len(m.points()) > 4:
                rng.choice(m.point_files()[1:-1]).unlink()
            states[m.add_point()] = dict(files)
        states[m.points()[0]] = states[None]
    needed = sum(map(len, {data for at in m.points() for data in states[at].values()}))
    c.ok('less than a third of the backup is dead', m.stored_bytes() < 1.5 * needed, (m.stored_bytes(), needed))
    for at in m.points():
        has_files(c, 'the point is whole', m, at, fids, states[at])
    for path in m.path.glob('dfs.points/*.lengths*'):
        path.write_bytes(path.read_bytes()[:-1])
    status, text = run([o.dfs, 'restore', f'-dir={temp_dir()}', f'-at={time_text(m.points()[0])}', m.path])
    c.ok('a corrupt table of lengths fails the restore of an earlier point', status == 1 and 'missing' in text, text)
    has_files(c, 'the newest point does not need it', m, None, fids, files)


def a_passing_read_error_does_not_stop_compaction(c):
    with cluster() as s, Mirror(o.dfs, s.masters) as m:
        fids = s.put_together([b'x'], '000')
        m.start('-keep=1h', '-every=5s').next_point()
        for _ in range(3):
            overwrite(s, fids, 100_000)
            m.next_point()
        first = m.point_files()[0]
        moved = first.rename(pathlib.Path(m.directory, 'point'))
        first.mkdir()
        c.ok('the error is reported', m.says('no space is freed'))
        first.rmdir()
        moved.rename(first)
        for path in m.point_files()[1:-1]:
            path.unlink()
        c.ok('the volume is compacted', m.wait('the compaction', lambda: m.stored_bytes() < 110_000))


def fill_up(disk):
    with contextlib.suppress(OSError), open(f'{disk}/ballast', 'wb', buffering=0) as f:
        for _ in range(shutil.disk_usage(disk).total // 4096):
            f.write(bytes(4096))


def a_full_mirror_warns_and_recovers(c, count):
    with cluster() as s, small_disk('2m') as disk:
        m, fids = Mirror(o.dfs, s.masters, f'{disk}/backup'), s.put_together([b'x'] * count, '000')
        warnings = []
        for _ in range(4):
            overwrite(s, fids, 450_000 // count)
            warnings.append('nearly full' in m.must('-keep=7d'))
        c.equal('the last runs that fit warn', warnings, [False, False, True, True])
        text = status_of(s)
        c.ok('so does the status', 'AT RISK' in text and 'nearly full' in text, text)
        files = overwrite(s, fids, 450_000 // count)
        fill_up(disk)
        status, text = m.command('-keep=7d')
        c.ok('the next run fails, and keeps the points', status == 1 and 'space' in text and len(m.points()) == 4, text)
        time.sleep(11)
        status, text = m.command('-keep=10s', '-accept')
        c.ok('the advice works without a free block', status == 0, text)
        c.ok('the warning ends', 'nearly full' not in status_of(s), status_of(s))
        c.equal('the checksums are right', m.command('-keep=10s', '-verify')[0], 0)
        has_files(c, 'the point is whole', m, None, fids, files)


def copy_to_full_disk(m, disk, thinned):
    """The copy has the room of the point files at the indexes `thinned`."""
    copy = Mirror(o.dfs, m.masters, f'{disk}/backup')
    shutil.copytree(m.path, copy.path)
    fill_up(disk)
    for path in copy.point_files()[thinned]:
        path.unlink()
    return copy


def a_kill_at_each_step_of_freeing_loses_nothing(c):
    """The run punches the records between two points, and then compacts."""
    with cluster() as s:
        m, fids, states = Mirror(o.dfs, s.masters), s.put_together([b'x'] * 5, '000'), []
        for _ in range(8):
            states.append(overwrite(s, fids, 10_000))
            m.add_point()
        for nth in itertools.count(1):
            with small_disk('1m') as disk:
                copy = copy_to_full_disk(m, disk, slice(1, -1))
                if not is_killed_before(nth, copy.command_line('-keep=1h')):
                    c.ok('the run has compacted', nth > 7 and copy.stored_bytes() < 110_000, nth)
                    break
                has_files(c, f'step {nth}: the oldest point is whole', copy, m.points()[0], fids, states[0])
                copy.must('-keep=1h', '-verify')
                c.ok(f'step {nth}: the next run finishes the work', copy.stored_bytes() < 110_000, copy.listing())
                has_files(c, f'step {nth}: its point is whole', copy, None, fids, states[-1])


def a_punched_mirror_is_promoted(c):
    """What the holes free is too little for a copy."""
    with cluster() as s, small_disk('4m') as disk, ReplicaCluster(o.dfs, servers=2) as r:
        m, fids = Mirror(o.dfs, s.masters), s.put_together([b'x'] * 301, '000')
        files = overwrite(s, fids[:1], 900_000)
        for _ in range(2):
            files.update(overwrite(s, fids[1:], 2000))
            for _ in range(4):
                m.add_point()
        copy = copy_to_full_disk(m, disk, slice(0, -1))
        copy.add_point()
        c.ok('the volume has holes', allocated_bytes(copy.path) < copy.stored_bytes() - 500_000)
        c.equal('`dfs check` finds no fault', run([o.dfs, 'check', copy.path])[0], 0)
        status, text = run([o.dfs, 'restore', '-inPlace', f'-mdir={r[0].mdir}', copy.path])
        c.ok('it is promoted', status == 0, text)
        first, second = r.volume_nodes
        shutil.copytree(copy.path, first.data, dirs_exist_ok=True)
        wait_readable(r.up())
        c.ok('with all files', files_of(r, fids) == files)
        run([o.dfs, 'volume', 'move', f'-master={r.masters}', fids[0].split(',')[0], first.volume, second.volume])
        r.wait('the move', lambda: not first.dats())
        c.ok('another server gets all files', all(second.read(fid) == data for fid, data in files.items()))
        status, text = run([o.dfs, 'scrub', f'-master={r.masters}'])
        c.ok('a scrub leaves no error', status == 0, text)


checks = Checks()
run_cases(checks, [*in_both_modes(a_restore_takes_the_live_data), another_point_of_the_same_size_does_not_pass_for_restored,
                   thinning_frees_the_blocks_of_a_disk, random_points_survive_repeated_compaction,
                   a_passing_read_error_does_not_stop_compaction,
                   (a_full_mirror_warns_and_recovers, 2), (a_full_mirror_warns_and_recovers, 150),
                   a_kill_at_each_step_of_freeing_loses_nothing, a_punched_mirror_is_promoted])
checks.done()

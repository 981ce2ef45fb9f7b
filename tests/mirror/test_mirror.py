"""`dfs backup -every`: idle runs, pins, the lag in the status and the metrics, a wrong clock, and a kill before each step on disk.
tier: slow
sim: yes"""
import os
import pathlib
import re
import shutil
import struct
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.backup.site import loss_option
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, vacuum
from kit.clocks import WallClock
from kit.cluster import ReplicaCluster
from kit.backup.mirror import Mirror, calls_in, files_of, is_killed_before, status_of, stopping_at
from kit.nbd import Disks, Gateway
from kit.s3.servers import S3Gateway
from kit.system import free_port, preload, run, temp_dir
from kit.vdisk.history import Busy, History, journal_command, stamps_of, until_killed, wait_readable

o = arguments(__doc__)


def cluster(env=None, masters=1):
    return ReplicaCluster(o.dfs, masters, servers=1, server_options=['-undoDays=0'], env=env).up()


def lag_at(address):
    found = re.search(rb'^dfs_backup_lag_seconds\S* (\d+)', ask(address, '/metrics')[2], re.M)
    return found and int(found[1])


def pin_count(s):
    return len(re.findall('^Backup', journal_command(o.dfs, s.masters, 'unpin')[1], re.M))


def source_bytes(s):
    return sum(x.stat().st_size for x in pathlib.Path(s.volume_nodes[0].data).glob('*.dat'))


def an_idle_run_writes_only_its_point(c):
    env, trace = stopping_at(0, '*; flush *')
    with cluster() as s, Gateway(o.dfs, s.masters).start() as gateway, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as s3, \
            Mirror(o.dfs, s.masters, env=env) as m:
        disks, vm = Disks(o.dfs, s.masters), History(256)
        s3.client().create_bucket('pail')
        for name in ('vm', 'detached'):
            disks.create(name, '1m')
        with gateway.attach('vm') as disk:
            vm.write(disk, 5)
            m.start('-keep=1h', '-every=5s')
            for _ in range(6):  # the holders delete their garbage meanwhile
                m.next_point()
            time.sleep(2)
            size, flushes = source_bytes(s), calls_in(trace)
            m.next_point()
            time.sleep(2)
            c.equal('it writes no needle', source_bytes(s), size)
            c.ok('it makes at most 5 flushes', 0 < calls_in(trace) - flushes <= 5, calls_in(trace) - flushes)
            c.equal('each journal has one pin', pin_count(s), 3)
            vm.write(disk, 1, 1)
            at = m.next_point()
        with m.restored(at) as r, Gateway(o.dfs, r.masters).start() as other, other.attach('vm') as disk:
            c.ok('one more write is in the next point', stamps_of(disk) == vm.state())


def the_lag_is_reported(c):
    with cluster() as s, Mirror(o.dfs, s.masters) as m:
        Disks(o.dfs, s.masters).create('vm', '1m')
        m.start('-keep=1h', '-every=5s', f'-metricsPort={(port := free_port())}').next_point()
        s.wait('the report', lambda: 'has a lag of' in status_of(s))
        c.ok('the status shows it without a warning', 'AT RISK' not in status_of(s), status_of(s))
        c.ok('the leader and the mirror export it', max(lag_at(s[0].master), lag_at(f'127.0.0.1:{port}')) <= 10)
        s[0].kill()
        m.wait('the lag to grow while the cluster is down', lambda: lag_at(f'127.0.0.1:{port}') > 20)
        s.up()
        m.next_point()
        c.equal('SIGTERM ends the mirror with status 0', m.end(), 0)
        s.wait('the report, or the pin', lambda: 'mirror' in status_of(s))
        s.wait('a warning', lambda: 'AT RISK' in (text := status_of(s)) and 'journal unpin' in text, 100)
        status, text = journal_command(o.dfs, s.masters, 'unpin', re.search(r'backup id (\w+)', m.output())[1])
        s.wait('the warning to end', lambda: 'mirror' not in status_of(s))
        c.ok('`dfs journal unpin` ends the warning', status == 0 and 'Dropped' in text, text)


def a_busy_disk_keeps_its_guest_and_little_garbage(c):
    with cluster() as s, Gateway(o.dfs, s.masters).start() as gateway, Mirror(o.dfs, s.masters) as m:
        disks, vm = Disks(o.dfs, s.masters), History(128)
        disks.create('vm', '512k')
        with gateway.attach('vm') as disk, Busy(vm, disk):
            m.start('-keep=10s', '-every=5s')
            for _ in range(4):
                m.next_point()
        c.ok('the source keeps at most two pins', pin_count(s) <= 2)
        with until_killed(gateway, 'vm') as (disk,):
            m.end()
            vm.write(disk, 3)
        m.add_point('10s')
        with m.restored() as r, Gateway(o.dfs, r.masters).start() as other, other.attach('vm') as disk:
            c.ok('the tail of a crashed gateway is in the next point', stamps_of(disk) == vm.state())


def a_gateway_drops_the_pin_of_a_dead_mirror(c):
    """A single master would doubt the downtime for an hour."""
    clock = WallClock()
    with cluster(clock.env, masters=3) as s, Gateway(o.dfs, s.masters, env={**clock.env, 'DFS_TEST_TIMER_FACTOR': '100'}).start() as gateway:
        m, disks, vm = Mirror(o.dfs, s.masters), Disks(o.dfs, s.masters), History(128)
        disks.create('vm', '512k')
        with gateway.attach('vm') as disk:
            first = vm.write(disk, 20).state()
            with m.start('-every=1h', '-keep=1h'):
                at = m.wait('a recovery point', m.points)[0]
            vm.write(disk, 20)
            disks.snapshot('vm@later')
            time.sleep(10)
            c.equal('a young pin stays', pin_count(s), 1)
            s.end()
            clock.set(2 * 86400)
            for master in s.nodes:  # they doubt a downtime for five minutes
                master.env = {**master.env, 'DFS_TEST_TIMER_FACTOR': '100'}
            s.up()
            s.wait('the pin to go', lambda: pin_count(s) == 0)
            vm.write(disk, 5)
            m.add_point()
        for time_s, want in (at, first), (None, vm.state()):
            with m.restored(time_s) as r, Gateway(o.dfs, r.masters).start() as other, other.attach('vm') as disk:
                c.ok('the points before and after are whole', stamps_of(disk) == want)


def the_pins_of_an_unused_directory_expire(c):
    """Disks that nobody has open, one of them removed, get the pins of a single backup, of a weekly one, and of a run that hangs."""
    def pins_after(hours):
        gateway.end()
        s.end()
        clock.set(hours * 3600)
        s.up()
        gateway.start()
        time.sleep(15)  # the masters doubt the downtime for a hundredth of five minutes, and the sweeper pauses for five seconds
        return set(re.findall(r'^Backup (\w+)', journal_command(o.dfs, s.masters, 'unpin')[1], re.M))

    def back_up(m):
        return re.search(r'backup id (\w+)', m.command(env=clock.env)[1])[1]

    def write():
        with gateway.attach('vm') as disk:
            vm.write(disk, 5)
        s.wait('the release', lambda: disks.run('release', 'vm')[0] == 0)

    clock = WallClock()
    with cluster(clock.env, masters=3) as s, Gateway(o.dfs, s.masters, ['-undoDays=0'], env=clock.env).start() as gateway:
        for master in s.nodes:
            master.env = {**master.env, 'DFS_TEST_TIMER_FACTOR': '100'}
        disks, vm, (single, weekly, hung) = Disks(o.dfs, s.masters), History(128), (Mirror(o.dfs, s.masters) for _ in range(3))
        for name in 'vm', 'removed':
            disks.create(name, '512k')
        write()
        ids = [back_up(weekly)]
        pins_after(48)
        back_up(weekly)
        ids.append(back_up(single))
        hung.env, trace = stopping_at(1, '*; * */dfs.points/*[0-9]-*')
        with hung.start():
            s.wait('the run to stop', lambda: calls_in(trace) > 0)
        write()
        disks.must('rm', 'removed', '-permanently')
        c.equal('after 26 hours, all stay for the next night', len(pins := pins_after(48 + 26)), 3)
        c.equal('after two days, that of the single backup is gone', pins_after(48 + 48), pins - {ids[1]})
        c.equal('after nine days, all are, with the removed disk', (pins_after(11 * 24), disks.ls()['Removed']), (set(), []))
        c.equal('the next run', single.command(env=clock.env)[0], 0)
        with single.restored() as r, Gateway(o.dfs, r.masters).start() as other, other.attach('vm') as disk:
            c.ok('the next point is whole', stamps_of(disk) == vm.state())


def a_clock_that_is_a_year_ahead_expires_nothing(c):
    with cluster() as s:
        m = Mirror(o.dfs, s.masters)
        s.put(b'file', '000')
        first = m.add_point('7d')
        status, text = m.command('-keep=7d', env=clock_ahead(365 * 86400))
        c.ok('the run says so, and keeps the points', status == 0 and 'ahead' in text and m.points()[0] == first, text)
        fid = s.put(b'later', '000')
        m.add_point('7d')
        with m.restored() as r:
            c.equal('the newest point is that of the last run', files_of(r, [fid]), {fid: b'later'})


def clock_ahead(seconds):
    """The environment of a process whose clock is wrong."""
    shift = pathlib.Path(temp_dir(), 'shift')
    shift.write_bytes(struct.pack('q', seconds))
    return {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(shift)}


def a_clock_that_is_a_year_behind_loses_no_point(c):
    with cluster() as s:
        m = Mirror(o.dfs, s.masters)
        s.put(b'file', '000')
        first, fid = m.add_point('7d'), s.put(b'later', '000')
        m.command('-keep=7d', env=clock_ahead(-365 * 86400))
        with m.restored(first) as r:
            c.equal('-at does not take the later point', files_of(r, [fid]), {})
        m.add_point('7d')
        c.equal('that point stays when the clock is right again', len(m.points()), 3)


def a_resumed_mirror_dates_its_points_by_the_true_time(c):
    clock = WallClock()
    clock.set(-3 * 86400)
    with cluster() as s, Mirror(o.dfs, s.masters, env=clock.env) as m:
        s.put(b'file', '000')
        m.start('-every=10s', '-keep=7d')
        s.wait('a point', m.point_files, explain=m.output)
        clock.set(0)
        time.sleep(25)
        age_s = time.time() - int(m.point_files()[-1].name.split('-')[1])
        c.ok('the newest point is recent', age_s < 60, age_s)


def a_passing_fault_after_a_pause_makes_no_damaged_point(c):
    """The pin of the newest point is gone, as after a day, and a volume of the disk cannot be updated."""
    with cluster() as s, Gateway(o.dfs, s.masters).start() as gateway:
        m, vm = Mirror(o.dfs, s.masters), History(128)
        Disks(o.dfs, s.masters).create('vm', '512k')
        with gateway.attach('vm') as disk:
            vm.write(disk, 20)
            journal_command(o.dfs, s.masters, 'unpin', re.search(r'backup id (\w+)', m.must('-keep=7d'))[1])
            vm.write(disk, 20)
            before = m.points()
            for path in m.path.glob('dfs-*.idx'):
                path.unlink()
            status, text = m.command('-keep=7d', env=clock_ahead(86400))
            c.ok('the run fails without a point', status == 1 and 'lost the pin' in text and m.points() == before, text)
            text = m.command('-keep=7d', env=clock_ahead(86400 + 700))[1]
            c.ok('a fault that lasts does not stop the points', len(m.points()) == 2 and 'NOT complete' in text, text)
            listing, promote = m.listing(), [o.dfs, 'restore', '-inPlace', m.path]
            status, text = run(promote)
            c.ok('a promotion does not erase the complete point unasked', status == 1 and '-accept' in text and m.listing() == listing, text)
            text = run([*promote, '-accept'])[1]
            text += run([*promote, '-accept', loss_option(text)])[1]
            c.ok('with -accept it does', m.points() == [], text)


def a_point_from_the_future_does_not_prolong_the_wait(c, is_reached):
    with cluster() as s, Gateway(o.dfs, s.masters).start() as gateway:
        m, vm = Mirror(o.dfs, s.masters), History(128)
        Disks(o.dfs, s.masters).create('vm', '512k')
        with gateway.attach('vm') as disk:
            vm.write(disk, 20)
            text = m.command('-keep=7d', env=clock_ahead(3600 if is_reached else 365 * 86400))[1]
            journal_command(o.dfs, s.masters, 'unpin', re.search(r'backup id (\w+)', text)[1])
            vm.write(disk, 20)
            for path in m.path.glob('dfs-*.idx'):
                path.unlink()
            c.ok('the run fails without a point', 'lost the pin' in (text := m.command('-keep=7d')[1]), text)
            text = m.command('-keep=7d', env=clock_ahead(700))[1]
            c.ok('a fault that lasts does not stop the points', len(m.points()) == 2, text)
            if is_reached:
                text = m.command('-keep=7d', env=clock_ahead(3700))[1]
                c.ok('nor when the clock has passed that point', len(m.points()) == 3, text)
        status, text = run([o.dfs, 'restore', '-inPlace', m.path])
        c.ok('and its promotion needs -accept', status == 1 and 'incomplete and may' in text, text)


def a_mirror_that_was_never_complete_is_not_promoted_after_a_wait(c, loses_pin):
    """A corrupt file keeps every point incomplete.  The journals wait for a volume, or, without their pin, prevent the points."""
    with cluster() as s, Gateway(o.dfs, s.masters).start() as gateway:
        m, vm = Mirror(o.dfs, s.masters), History(128)
        fid = s.put(bytes(100), '000', 'collection=corrupt')
        path, = (x for x in pathlib.Path(s.volume_nodes[0].data).glob('corrupt_*.dat') if list(dat.records(x)))
        dat.flip_bit(path, next(dat.records(path)))
        Disks(o.dfs, s.masters).create('vm', '512k')
        with gateway.attach('vm') as disk:
            vm.write(disk, 20)
            backup_id = re.search(r'backup id (\w+)', m.command('-keep=7d')[1])[1]
            if loses_pin:
                journal_command(o.dfs, s.masters, 'unpin', backup_id)
            vm.write(disk, 20)
            hidden = [x.rename(x.with_suffix('.hidden')) for x in list(m.path.glob('dfs-*.idx'))]
            m.command('-keep=7d', env=clock_ahead(86400))
            shutil.copytree(m.path, (copy := Mirror(o.dfs, '')).path)
            text = run([o.dfs, 'restore', '-inPlace', copy.path])[1]
            text += run([o.dfs, 'restore', '-inPlace', loss_option(text), copy.path])[1]
            c.ok('while they wait, it needs no -accept', copy.points() == [], text)
            m.command('-keep=7d', env=clock_ahead(86400 + 700))
        c.equal('no point is complete', m.must('-list').count('incomplete'), 2 if loses_pin else 3)
        listing = m.listing()
        status, text = run([o.dfs, 'restore', '-inPlace', m.path])
        c.ok('afterwards it needs -accept', status == 1 and 'incomplete and may' in text and m.listing() == listing, text)
        for path in hidden:
            path.rename(path.with_suffix('.idx'))
        s.volume_nodes[0].write(fid, b'intact')
        for nth in range(1, 100):
            shutil.copytree(m.path, (copy := Mirror(o.dfs, s.masters)).path)
            was_killed = is_killed_before(nth, copy.command_line('-keep=7d'))
            is_complete = ' complete' in copy.must('-list')
            text = run([o.dfs, 'restore', '-inPlace', copy.path])[1]
            c.ok(f'step {nth} of a complete run: only its point ends that', (copy.points() == []) == (is_complete or not was_killed), text)
            if not was_killed:
                break


def a_kill_before_each_step_loses_nothing(c):
    """The run compares after a vacuum, appends, and compacts."""
    with cluster() as s:
        m, contents = Mirror(o.dfs, s.masters), [bytes([i]) * 5000 for i in range(10)]
        files = dict(zip(fids := s.put_together(contents, '000'), contents))
        Disks(o.dfs, s.masters).create('vm', '1m')
        m.add_point('1h')
        run([o.dfs, 'rm', f'-master={s.masters}', *fids[:4]])
        kept = m.add_point('1h')
        run([o.dfs, 'rm', f'-master={s.masters}', fids[4]])
        vacuum(s[0].master)
        m.point_files()[0].unlink()  # as if it had expired
        nth, want = 0, {fid: files[fid] for fid in fids[5:]}
        while True:
            copy = Mirror(o.dfs, s.masters)
            shutil.copytree(m.path, copy.path)
            if not is_killed_before(nth := nth + 1, copy.command_line('-keep=1h')):
                break
            with copy.restored(kept) as r:
                c.ok(f'run, step {nth}: the old point is whole', files_of(r, fids) == {**want, fids[4]: files[fids[4]]})
            copy.add_point()
            with copy.restored() as r:
                c.ok(f'run, step {nth}: the next point is whole', files_of(r, fids) == want)
        c.ok('the run has compacted', nth > 5 and copy.stored_bytes() < m.stored_bytes() - 15_000, nth)
        s.put(b'after the point', '000')
        c.ok('a run is killed before its point', is_killed_before(2, copy.command_line('-keep=1h')))
        for nth in range(1, 100):
            with ReplicaCluster(o.dfs, servers=1) as r:
                shutil.copytree(copy.path, data := r.volume_nodes[0].data, dirs_exist_ok=True)
                promote = [o.dfs, 'restore', '-inPlace', f'-mdir={r[0].mdir}', data]
                if was_killed := is_killed_before(nth, promote):
                    status, text = run(promote)
                    c.ok(f'promotion, step {nth}: it can be repeated', status == 0, text)
                wait_readable(r.up())
                c.ok(f'promotion, step {nth}: the cluster has the point',
                     files_of(r, fids) == want and Disks(o.dfs, r.masters).ls()['Disks'][0]['Name'] == 'vm')
            if not was_killed:
                break
        status, text = Mirror(o.dfs, s.masters, data).command('-keep=1h')
        c.ok('a promoted directory is no backup any more', status == 1, text)
        c.ok('a second promotion says that the first is complete', 'is complete' in (text := run(promote)[1]), text)


checks = Checks()
run_cases(checks, [an_idle_run_writes_only_its_point, the_lag_is_reported, a_busy_disk_keeps_its_guest_and_little_garbage,
                   a_gateway_drops_the_pin_of_a_dead_mirror, the_pins_of_an_unused_directory_expire,
                   a_clock_that_is_a_year_ahead_expires_nothing,
                   a_clock_that_is_a_year_behind_loses_no_point, a_passing_fault_after_a_pause_makes_no_damaged_point,
                   *((a_point_from_the_future_does_not_prolong_the_wait, x) for x in (True, False)),
                   *((a_mirror_that_was_never_complete_is_not_promoted_after_a_wait, x) for x in (True, False)),
                   a_resumed_mirror_dates_its_points_by_the_true_time, a_kill_before_each_step_loses_nothing])
checks.done()

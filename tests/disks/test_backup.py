"""`dfs backup` and `dfs restore` with virtual disks: busy disks, snapshots and clones, interrupted runs, and the backup's pins.
scale: asan
sim: yes"""
import contextlib
import os
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.backup.modes import POINTS, in_both_modes, journals_file, read_journals, write_journals
from kit.checks import Checks, arguments, run_cases
from kit.client import vacuum
from kit.cluster import ReplicaCluster
from kit.vdisk.history import Busy, History, journal_command, journal_needles, stamps_of, until_killed, wait_readable
from kit.nbd import Disks, Gateway, live_needles
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)
BLOCKS, SIZE = 1024, '4m'


def backed_up(c, mode, s, directory):
    """Runs a backup that must be complete, and returns its id."""
    status, text = mode.back_up(o.dfs, s.masters, directory)
    c.ok('the backup is complete', status == 0, text)
    return (re.findall(r'backup id (\w+)', text) or [None])[0]


def pins(s):
    """The ids of the backups that have pins, once for each pin."""
    return sorted(re.findall(r'^Backup (\w+) has pinned', journal_command(o.dfs, s.masters, 'unpin')[1], re.M))


def names(disks):
    return sorted(d['Name'] for d in disks.ls()['Disks'])


@contextlib.contextmanager
def cluster(servers=1):
    with ReplicaCluster(o.dfs, servers=servers).up() as s, Gateway(o.dfs, s.masters).start() as gateway:
        yield s, Disks(o.dfs, s.masters), gateway


@contextlib.contextmanager
def restored(c, directory, servers=1, intact=True):
    """A new cluster from the backup; also yields what the restore has printed."""
    with ReplicaCluster(o.dfs, servers=servers) as s:
        for attempt in ('the restore succeeds', 'it can be repeated'):
            status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', directory], PATIENCE_S)
            c.ok(attempt, (status == 0 or not intact) and 'The restored master has' in text, text)
        s.up()
        if servers > 1:
            s.repair_now()
        wait_readable(s)
        disks = Disks(o.dfs, s.masters)
        status, checked = journal_command(o.dfs, s.masters, 'check')
        c.ok('the check finds every needle', status == 0, checked)
        c.equal('no pin of a backup is restored', pins(s), [])
        with Gateway(o.dfs, s.masters).start() as gateway:
            yield s, disks, gateway, text


def read(gateway, export):
    with gateway.attach(export) as disk:
        return stamps_of(disk)


def busy_disks_are_restored_crash_consistent(c, mode):
    directory, vm = temp_dir(), History(BLOCKS)
    with cluster(2) as (s, disks, gateway):
        disks.create('vm', SIZE, '001')
        with gateway.attach('vm') as disk:
            vm.write(disk, 60)
            disks.snapshot('vm@base')
            base, copy = vm.fork(2), vm.fork(3)
            disks.clone('vm@base', 'copy')
            with gateway.attach('copy') as clone, Busy(vm, disk), Busy(copy, clone):
                backed_up(c, mode, s, directory)
                before = vm.acknowledged, copy.acknowledged
                backup = backed_up(c, mode, s, directory)
        c.equal('each disk has the pin of the last run only', pins(s), [backup] * 2)
    with restored(c, directory, 2) as (s, disks, gateway, _):
        c.equal('both disks are back', names(disks), ['copy', 'vm'])
        for name, history, least in zip(('vm', 'copy'), (vm, copy), before):
            writes = history.prefix_of(read(gateway, name))
            c.ok(f'{name} has a prefix of its writes, with all from before the run', writes is not None and writes >= least, (writes, least))
        c.ok('the snapshot is as it was', read(gateway, 'vm@base') == base.state())

        later = History(BLOCKS, 4)
        with gateway.attach('vm') as disk:
            later.write(disk, count=BLOCKS).write(disk, 20)
        disks.snapshot('vm@later')
        c.ok('overwriting the disk leaves the snapshot', read(gateway, 'vm@base') == base.state())
        gateway.end()
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-force')
        c.ok('a second rebuild does not go back to the backup', status == 0 and read(gateway.start(), 'vm') == later.state(), text)


def an_interrupted_run_leaves_the_previous_state(c, mode):
    directory, vm, old = temp_dir(), History(BLOCKS), History(BLOCKS, 2)
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        disks.create('old', SIZE)
        with gateway.attach('old') as disk:
            old.write(disk, 20)
            disks.snapshot('old@base')
            disks.clone('old@base', 'child')
        disks.remove('old', '-snapshots')
        with gateway.attach('vm') as disk:
            vm.write(disk, count=BLOCKS)
            disks.snapshot('vm@gone')
            vm.write(disk, count=BLOCKS).write(disk, 20)
            backed_up(c, mode, s, directory)
            first_run, writes = read_journals(directory), vm.acknowledged
            vm.write(disk, count=BLOCKS)
            disks.snapshot('vm@newer')
        disks.remove('vm@gone')
        disks.remove('child')
        disks.create('newer', SIZE)
        vacuum(s[0].master)
        backed_up(c, mode, s, directory)
    write_journals(directory, first_run)  # as if the second run had saved only the volumes
    with restored(c, directory) as (s, disks, gateway, text):
        c.equal('the disks are those of the complete run', names(disks), ['child', 'vm'])
        c.ok('with its data', read(gateway, 'vm') == vm.state(writes))
        c.ok('a clone has the data of its removed parent', read(gateway, 'child') == old.state())
        c.ok('an incomplete snapshot is named and left out', "'vm@gone'" in text and disks.info('vm')['Snapshots'] == [], text)
        disks.remove('child')
        c.equal('the parent goes with its last clone', disks.ls()['Removed'], [])
        gateway.end()
        journal_command(o.dfs, s.masters, 'rebuild', '-force')
        c.equal('a later rebuild finds no disk of the interrupted run', names(disks), ['vm'])


def a_rolled_back_disk_is_restored_without_the_trash(c, mode):
    directory, vm = temp_dir(), History(BLOCKS)
    with cluster() as (s, disks, gateway):
        states = {}
        for name in 'vm', 'gone':
            disks.create(name, SIZE)
        disks.snapshot('gone@s')
        with gateway.attach('vm') as disk:
            for name in 'vm@a', 'vm@b':
                states[name] = vm.write(disk, count=BLOCKS).state()
                disks.snapshot(name)
            vm.write(disk, count=BLOCKS)
        disks.must('rollback', 'vm@a')
        disks.must('rm', '-snapshots', 'gone')
        backed_up(c, mode, s, directory)
    with restored(c, directory) as (s, disks, gateway, _):
        c.ok('the disk and its snapshots are intact', [read(gateway, x) for x in ('vm', *states)] == [states['vm@a'], *states.values()])
        c.equal('nothing can be undone', [disks.trash('undo', f'nbd://{x}')[0] for x in ('vm', 'gone')], [1, 1])
        disks.must('rollback', 'vm@b')
        for name in states:
            disks.remove(name)
        disks.purge('vm')
        c.ok('it can be rolled back again', read(gateway, 'vm') == states['vm@b'])
        disks.remove('vm')
        c.equal('nothing is left', (disks.ls()['Removed'], live_needles(s.volume_nodes)), ([], {}))


def limits_are_restored(c, mode):
    def limits():
        return {d['Name']: (d['RateBytes'], d['Iops']) for d in disks.ls()['Disks']}

    def restore_disk(*options):
        status, text = run([o.dfs, 'restore', f'-master={s.masters}', *options, directory, 'nbd://vm'], PATIENCE_S)
        c.ok(f'the disk is restored with {options}', status == 0, text)

    directory = temp_dir()
    with cluster() as (s, disks, _):
        for name in 'vm', 'free':
            disks.create(name, SIZE)
        backed_up(c, mode, s, directory)
        disks.must('set', '-rate=1m', '-iops=7', 'vm')
        backed_up(c, mode, s, directory)
    with restored(c, directory) as (s, disks, _, _):
        c.equal('with the cluster', limits(), {'vm': (1 << 20, 7), 'free': (0, 0)})
        disks.must('set', '-iops=8', 'vm')
        restore_disk('-to=nbd://copy')
        restore_disk('-overwrite')
        c.equal('with a disk, unless that replaces one', limits(), {'vm': (1 << 20, 8), 'copy': (1 << 20, 7), 'free': (0, 0)})


def a_broken_disk_keeps_its_previous_state(c, mode):
    directory, broken, intact = temp_dir(), History(BLOCKS), History(BLOCKS, 2)
    with cluster() as (s, disks, gateway):
        disks.create('broken', SIZE)
        disks.create('intact', SIZE)
        with gateway.attach('broken') as disk:
            broken.write(disk, 10)
        backed_up(c, mode, s, directory)
        with until_killed(gateway, 'broken', 'intact') as (one, other):
            broken.write(one, count=1)
            tail = journal_needles(s.volume_nodes, 'record')
            intact.write(other, 10)
        for record in tail:
            dat.flip_bit(record.path, record.record)
        status, text = mode.back_up(o.dfs, s.masters, directory)
        c.ok('the run names the disk that it cannot pin', status == 1 and "disk 'broken' is not up to date" in text, text)
        c.equal('each disk has one pin', len(pins(s)), 2)
    with restored(c, directory, intact=False) as (_, _, gateway, _):
        c.ok('that disk is restored from the run before', read(gateway, 'broken') == broken.state(10))
        c.ok('the other is up to date', read(gateway, 'intact') == intact.state())


def a_disk_that_has_lost_data_keeps_its_previous_state(c, mode):
    directory, vm = temp_dir(), History(BLOCKS)
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        with gateway.attach('vm') as disk:
            writes = vm.write(disk, 10).acknowledged
            backed_up(c, mode, s, directory)
            saved = {x.fid for x in journal_needles(s.volume_nodes)}
            vm.write(disk, count=BLOCKS)
        disks.must('release', 'vm')
        for needle in journal_needles(s.volume_nodes):  # as if a stale replica had been accepted
            if needle.fid not in saved and needle.kind in ('record', 'blob') and len(needle.data) > 800_000:
                needle.server.delete(needle.fid)
        status, text = mode.back_up(o.dfs, s.masters, directory)
        c.ok('the run names the disk', status == 1 and "disk 'vm' is not up to date" in text, text)
    with restored(c, directory, intact=False) as (_, _, gateway, _):
        c.ok('it is restored from the run before', read(gateway, 'vm') == vm.state(writes))


def pins_belong_to_their_directory(c, mode):
    first, second, vm = temp_dir(), temp_dir(), History(BLOCKS)
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        with until_killed(gateway, 'vm') as (disk,):
            vm.write(disk, 20)
        a, b = backed_up(c, mode, s, first), backed_up(c, mode, s, second)
        c.equal('each directory has a pin', pins(s), sorted([a, b]))

        killed = Process(mode.command_line(o.dfs, s.masters, first), temp_dir(), 'backup')
        s.wait('the pin of the next run', lambda: disks.info('vm')['Pins'] > 2 or killed.p.poll() is not None)
        killed.abort()
        backed_up(c, mode, s, first)
        c.equal('a run drops the older pins of its own directory only', pins(s), sorted([a, b]))

        disks.remove('vm', '-force')
        backed_up(c, mode, s, first)
        c.ok('a removed disk stays for the other directory', pins(s) == [b] and live_needles(s.volume_nodes))
        c.equal('an unknown id is an error', journal_command(o.dfs, s.masters, 'unpin', '0' * 8)[0], 1)
        c.equal('an invalid id is a usage error', journal_command(o.dfs, s.masters, 'unpin', 'vm')[0], 2)
        c.equal('its pins can be dropped', journal_command(o.dfs, s.masters, 'unpin', b)[0], 0)
        c.equal('then the disk is gone', disks.ls(), {'Disks': [], 'Removed': []})
        journal_command(o.dfs, s.masters, 'check', '-force')  # the killed run may have left a root
        c.equal('with all its needles', live_needles(s.volume_nodes), {})
    with restored(c, second) as (_, _, gateway, _):
        c.ok('a directory without pins is still restorable, with the tail of a killed gateway', read(gateway, 'vm') == vm.state())


def a_removed_disk_is_freed_by_the_next_run(c, mode):
    directory = temp_dir()
    with cluster() as (s, disks, gateway):
        s.put(b'x', '000')
        backed_up(c, mode, s, directory)
        c.equal('a backup without disks saves no journals', read_journals(directory), b'')
        disks.create('vm', SIZE)
        with gateway.attach('vm') as disk:
            History(BLOCKS).write(disk, 20)
        backed_up(c, mode, s, directory)
        disks.remove('vm')
        c.ok('the backup keeps a removed disk', live_needles(s.volume_nodes))
        backed_up(c, mode, s, directory)
        c.equal('until its next run', (disks.ls()['Removed'], live_needles(s.volume_nodes)), ([], {}))

        saved = journals_file(directory)
        saved.write_bytes(saved.read_bytes()[:-1])
        status, text = run([o.dfs, 'restore', f'-dir={temp_dir()}', directory], PATIENCE_S)
        c.ok('a restore names a damaged file, and fails without an earlier point', saved.name in text and (status == 1 or mode is POINTS), text)
        backed_up(c, mode, s, directory)
        c.equal('the next run replaces it', run([o.dfs, 'restore', f'-dir={temp_dir()}', directory], PATIENCE_S)[0], 0)


def needles_of_this_restore(directory):
    with ReplicaCluster(o.dfs, servers=1) as s:
        run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', directory], PATIENCE_S)
        roots = [x.data for x in journal_needles(s.volume_nodes, 'root')]
    assert roots
    return roots


def needles_of_an_older_restore(directory):
    return [read_journals(directory)]


def a_restored_volume_rolls_back_no_disk_of_a_running_cluster(c, mode, restored_needles):
    directory, vm = temp_dir(), History(BLOCKS)
    with cluster() as (s, disks, gateway):
        disks.create('vm', SIZE)
        backed_up(c, mode, s, directory)
        disks.create('newer', SIZE)
        with gateway.attach('vm') as disk:
            vm.write(disk, 20)
        gateway.end()
        for needle in restored_needles(directory):
            s.put(needle, '000', 'collection=dfs-log')
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild keeps the disks and their writes',
             status == 0 and names(disks) == ['newer', 'vm'] and read(gateway.start(), 'vm') == vm.state(), text)


checks = Checks()
run_cases(checks, in_both_modes(
    busy_disks_are_restored_crash_consistent, an_interrupted_run_leaves_the_previous_state, limits_are_restored,
    a_broken_disk_keeps_its_previous_state, pins_belong_to_their_directory, a_removed_disk_is_freed_by_the_next_run,
    a_disk_that_has_lost_data_keeps_its_previous_state, a_rolled_back_disk_is_restored_without_the_trash,
    (a_restored_volume_rolls_back_no_disk_of_a_running_cluster, needles_of_this_restore),
    (a_restored_volume_rolls_back_no_disk_of_a_running_cluster, needles_of_an_older_restore)), 2)
checks.done()

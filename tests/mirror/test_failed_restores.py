"""No failed or mismatched restore, promotion or rebuild ends in a healthy cluster that lacks data, and the corrected command needs no
cleaning by hand.  A promoted mirror accepts writes.
tier: slow
sim: yes"""
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.backup.modes import journals_file
from kit.backup.site import BUCKET, GatewayCluster, loss_option, new_backup_path, remove_volumes
from kit.checks import Checks, arguments, run_cases
from kit.files import directory_digest
from kit.node import empty_directory
from kit.s3.needles import stored_needles
from kit.system import temp_dir
from kit.vdisk.history import journal_needles
from kit.wait import eventually

MODES = {'plain': ['-keep=0'], 'points': ['-keep=1d']}


def copy_of(backup):
    return shutil.copytree(backup, new_backup_path())


def refuses(c, s, words):
    reason = s.try_start()
    c.ok(f'no server starts: {words}', reason and words in reason, reason)
    s.stop()


def serves(c, s, result, wanted):
    c.ok('the corrected command succeeds', result[0] == 0, result)
    c.equal('the server starts', s.try_start(), None)
    s.wait('a healthy status', s.is_healthy, explain=lambda: s.run('status')[1])
    c.equal('all is readable', s.unreadable(wanted), [])


def an_early_failure_marks_the_directories(c, mode):
    backup = copy_of(backups[mode])
    before = directory_digest(backup)
    for words in [backup, '-at=3d'], [backup, '-at=soon'], [f'{backup}-mistyped'], [temp_dir()]:
        with GatewayCluster(o.dfs) as s:
            status, text = s.restore(*words)
            c.ok('it fails with one line', status != 0 and text.count('\n') == 1, text)
            refuses(c, s, 'has not finished')
    with s:
        status, text = s.run('master', f'-mdir={s[0].mdir}', '-ip=127.0.0.1', f'-port={s[0].port}')
        c.ok('nor does a master', status == 1 and 'has not finished' in text, text)
        c.equal('the backup is no target', s.run('restore', temp_dir(), f'-dir={backup}')[0], 1)
        c.equal('it is untouched', directory_digest(backup), before)
        serves(c, s, s.restore(backup), names)
        s.end()
        c.equal('a cluster is no target', s.restore(backup)[0], 1)
        c.equal('and still starts', s.try_start(), None)


def missing_volumes_are_accepted_by_name(c, mode, command, pattern):
    backup = copy_of(backups[mode])
    remove_volumes(backup, pattern)
    before = directory_digest(backup)
    with GatewayCluster(o.dfs) as s:
        restore = getattr(s, command)
        status, text = restore(backup)
        c.ok('it fails', status == 1 and 'start it now' not in text and 'is now the data' not in text, text)
        c.equal('another name accepts nothing', restore(backup, '-accept', '-acceptLoss=999')[0], 1)
        c.equal('the backup is untouched', directory_digest(backup), before)
        refuses(c, s, 'dfs restore')
        serves(c, s, restore(backup, loss_option(text)), [x for x in names if x.kind != 'object'])


def needles_that_the_cluster_had_lost_are_accepted_by_name(c, mode, kind):
    backup = new_backup_path()
    with GatewayCluster(o.dfs).begin() as a:
        wanted = a.create_all()
        before = {x.fid for x in journal_needles([a[0]])}
        damaged = a.create(kind, 9)
        segments = {x.fid for x in journal_needles([a[0]]) if len(x.data) > len(damaged.content)} - before
        lost = stored_needles(a[0], 's3') if kind == 'object' else segments
        a.must('backup', backup, *MODES[mode])
        for fid in lost:
            a[0].delete(fid)
        time.sleep(1)
        c.equal('the backup notices the loss', a.run('backup', backup, *MODES[mode])[0], 1)
    option = '-acceptLoss=' + ('s3/0' if kind == 'object' else damaged.text)
    with GatewayCluster(o.dfs) as s:
        status, text = s.restore(backup)
        c.ok('the restore names only what is damaged', (status, loss_option(text)) == (1, option) and 'is damaged' in text, text)
        refuses(c, s, 'has not finished')
        serves(c, s, s.restore(backup, option), [x for x in wanted if x.kind != kind])


def the_masters_know_the_missing_volumes(c, mode):
    backup = copy_of(backups[mode])
    remove_volumes(backup, 's3_*')
    with GatewayCluster(o.dfs) as s:
        volume_id = int(loss_option(s.restore(backup)[1]).partition('=')[2])
        for directory in s[0].data, s[0].mdir:
            pathlib.Path(directory, 'dfs.restoring').unlink()
        s.up()
        c.ok('the status names the volume', eventually(lambda: f'Volume {volume_id} is in the backup' in s.run('status')[1]))
        awaited = s.sets()[volume_id]
        c.equal('its set has no server', (awaited['Full'], awaited.get('AwaitsRestore')), ([], True))
        c.equal('nor is the backup a drained one', list(s.ask_leader(f'/vol/sets?volumeId={volume_id}')['Drained']), [s[0].volume])


def another_state_replaces_a_failed_attempt(c, mode):
    backup = copy_of(later[mode])
    path, = backup.glob('s3_*.dat')
    dat.flip_bit(path, next(dat.records(path)))
    with GatewayCluster(o.dfs) as s:
        for attempt in 'first', 'second':
            status, text = s.restore(backup)
            c.ok(f'the {attempt} attempt reports the damage', status == 1 and 'is damaged' in text, text)
        refuses(c, s, 'has not finished')
        serves(c, s, s.restore(copy_of(backups[mode])), names)
        c.ok('nothing is left of the attempt', not s.reads(late_blob))


def volumes_in_a_marked_directory_are_not_removed(c):
    with GatewayCluster(o.dfs) as s:
        s.restore(temp_dir())
        shutil.copytree(original[0].data, s[0].data, dirs_exist_ok=True)
        before = directory_digest(s[0].data)
        c.equal('the restore fails', s.restore(copy_of(backups['plain']))[0], 1)
        c.equal('and changes nothing', directory_digest(s[0].data), before)


def the_masters_state_must_match(c, mode):
    backup = copy_of(backups[mode])
    with GatewayCluster(o.dfs) as s:
        s.must('restore', backup, f'-dir={s[0].data}')
        refuses(c, s, "does not have the master's state")
        s.must('restore', copy_of(later[mode]), f'-dir={temp_dir()}', f'-mdir={s[0].mdir}')
        refuses(c, s, "does not have the master's state")
        serves(c, s, s.restore(backup), names)
        s.end()
        empty_directory(s[0].data)
        status, text = s.restore(backup)
        c.ok('a state that has been used is rejected', status == 1 and 'already used' in text, text)
        s.must('restore', backup, f'-dir={s[0].data}')
        refuses(c, s, "does not have the master's state")


def an_incomplete_failback_is_not_promoted(c, mode, was_complete):
    backup = new_backup_path()
    with GatewayCluster(o.dfs).begin() as b, GatewayCluster(o.dfs) as a:
        if was_complete:
            b.must('backup', backup, *MODES[mode])
        wanted = b.create_all()
        with b.failing_backup(backup):
            c.equal('the run is incomplete', b.run('backup', backup, *MODES[mode])[0], 1)
        status, text = a.promote(backup)
        c.ok('the promotion fails', status == 1 and 'run of this backup was' in text, text)
        refuses(c, a, 'is a backup')
        b.must('backup', backup, *MODES[mode])
        serves(c, a, a.promote(backup), wanted)


def a_backup_with_a_corrupt_newest_point_is_not_promoted(c):
    backup = copy_of(later['points'])
    os.truncate(journals_file(backup), 20)
    before = {x: x.read_bytes() for x in backup.glob('*.dat')}
    with GatewayCluster(o.dfs) as s:
        status, text = s.promote(backup)
        c.ok('the promotion fails', status == 1 and '-acceptLoss incomplete' in text, text)
        c.ok('the volumes are untouched', before == {x: x.read_bytes() for x in backup.glob('*.dat')})
        serves(c, s, s.promote(backup, loss_option(text)), names)


def a_backup_without_its_journals_is_a_loss(c):
    backup = copy_of(backups['plain'])
    journals_file(backup).unlink()
    with GatewayCluster(o.dfs) as s:
        status, text = s.restore(backup)
        c.ok('it fails', status == 1 and '-acceptLoss journals' in text, text)
        c.equal('the loss can be accepted', s.restore(backup, loss_option(text))[0], 0)


def a_backup_in_the_wrong_command_gets_advice(c):
    backup, link = copy_of(backups['plain']), pathlib.Path(temp_dir(), 'link')
    (backup / 'empty').mkdir()
    link.symlink_to(backup / 'empty')
    before = sorted(backup.rglob('*'))
    with GatewayCluster(o.dfs) as s:
        for words in [f'-dir={backup}/new/'], [f'-dir={link}'], [f'-dir={temp_dir()}', f'-mdir={link}/new']:
            status, text = s.run('restore', backup, *words)
            c.ok('a target in the backup is rejected', status == 1 and 'inside the backup' in text and text.count('\n') == 1, text)
        c.equal('nothing is created there', sorted(backup.rglob('*')), before)
        c.ok('a restore without a target', '-list shows' in s.run('restore', backup)[1])
        s[0].data = str(backup)
        refuses(c, s, '-dir NEW')


def lost_roots_need_force(c, with_master):
    with GatewayCluster(o.dfs).begin() as s:
        s.create_all()
        s.move_roots_to_ssd()
        volume_ids = [x.stem.split('_')[1] for x in pathlib.Path(s.ssd).glob('*.dat')]
        s.lose_ssd(with_master)
        s.up()
        time.sleep(30)
        s.run('cluster', 'repair', '-now')
        for volume_id in volume_ids:
            s.run('volume', 'accept', volume_id, 'none')
        s.wait('the advice', lambda: 'journal rebuild' in s.run('status')[1], explain=lambda: s.run('status')[1])
        time.sleep(10)
        status, text = s.run('journal', 'rebuild', '-now')
        c.ok('the rebuild fails', status == 1 and 'root' in text and '-force' in text, text)
        c.ok('the status stays bad', s.holds(lambda: not s.is_healthy(), 10))
        s.must('journal', 'rebuild', '-now', '-force')
        s[0].restart()
        c.ok('until the loss is accepted', eventually(s.is_healthy), s.run('status'))


def data_without_a_root_needs_force(c):
    with GatewayCluster(o.dfs).begin() as s:
        disk = s.create('disk', 0)
        journal, = {x.journal for x in journal_needles([s[0]]) if len(x.data) > len(disk.content)}
        for root in journal_needles([s[0]], 'root'):
            if root.journal == journal:
                s[0].delete(root.fid)
        s.stop()
        s[0].lose_log()
        s.up()
        time.sleep(40)
        status, text = s.run('journal', 'rebuild', '-now')
        c.ok('the rebuild names the journal', status == 1 and journal in text and text.count('its data, but no root') == 1, text)
        s.must('journal', 'rebuild', '-now', '-force')


def a_promoted_mirror_accepts_writes(c, policy):
    backup = new_backup_path()
    with GatewayCluster(o.dfs, 3 if policy == 'replication' else 1).begin() as a:
        blob, item, disk, _ = wanted = a.create_all()
        if policy == 'replication':
            for collection in 'c0', 's3', 'dfs-log', 'dfs-data':
                a.must('collection', 'set', collection, '-replication=002')
        else:
            a.move_roots_to_ssd()
        a.wait('a backup', lambda: a.run('backup', backup, '-keep=1d')[0] == 0)
    with GatewayCluster(o.dfs) as b:
        c.ok('the advice names -ip', '-ip' in b.promote(backup)[1])
        wanted += b.up().create_all(10)
        c.equal('old and new data are readable', b.unreadable(wanted), [])
        b.write_disk(disk.text, blob.content)
        c.ok('an old disk is written', b.read_disk(disk) == blob.content)
        c.equal('an old object is deleted', b[0].client().delete(BUCKET, item.text).status, 204)
        c.equal('an old blob is overwritten', b[0].write(blob.text, b'new'), 201)
        c.equal('and deleted', b[0].delete(blob.text), 202)
        b.must('backup', new_backup_path(), '-keep=1d')


o = arguments(__doc__)
checks = Checks()
backups, later = {}, {x: new_backup_path() for x in MODES}
with GatewayCluster(o.dfs).begin() as original:
    names = original.create_all()
    for name, options in MODES.items():
        original.must('backup', later[name], *options)
        backups[name] = copy_of(later[name])
    late_blob = original.create('blob', 5)
    time.sleep(1)
    for name, options in MODES.items():
        original.must('backup', later[name], *options)
run_cases(checks, [
    *((case, x) for case in (an_early_failure_marks_the_directories, the_masters_know_the_missing_volumes,
                             another_state_replaces_a_failed_attempt, the_masters_state_must_match) for x in MODES),
    *((missing_volumes_are_accepted_by_name, x, command, pattern)
      for x in MODES for command in ('restore', 'promote') for pattern in ('s3_*', 's3_*.dat')),
    *((needles_that_the_cluster_had_lost_are_accepted_by_name, x, kind) for x in MODES for kind in ('object', 'disk')),
    volumes_in_a_marked_directory_are_not_removed, a_backup_with_a_corrupt_newest_point_is_not_promoted,
    a_backup_without_its_journals_is_a_loss, a_backup_in_the_wrong_command_gets_advice,
    *((an_incomplete_failback_is_not_promoted, x, was_complete) for x in MODES for was_complete in (False, True)),
    (lost_roots_need_force, False), (lost_roots_need_force, True), data_without_a_root_needs_force,
    (a_promoted_mirror_accepts_writes, 'replication'), (a_promoted_mirror_accepts_writes, 'disk')])
checks.done()

#!/usr/bin/env python3
"""The backups without recovery points that release 0.8.0 has written (fixtures/released/make_plain.py) are restored and continued.
sim: yes"""
import ast
import contextlib
import json
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.backup.mirror import Mirror, files_of, is_killed_before
from kit.checks import Checks, arguments, run_cases
from kit.s3.servers import S3Gateway
from kit.system import FIXTURES, run, temp_dir
from kit.vdisk.history import wait_readable

FIXTURE = pathlib.Path(FIXTURES, 'released', 'plain')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
FIDS = FACTS['Fids']
SAVED = {fid: name.encode() for name, fid in FIDS.items() if name != 'deleted'}
OBJECT = b'saved ' * FACTS['Repeats']
OFF_S = 3600
OTHER_RUN = 'is not what the last run has left'


@contextlib.contextmanager
def running_site():
    with simulation.paused():
        site = FixedSite(o.dfs, unpack(FIXTURE))
    with site.start() as g:
        g.settled()
        wait_readable(g)
        yield g


def check_restore(c, what, backup, blobs, options=()):
    with backup.restored(options=options) as r, S3Gateway(o.dfs, r.masters).up() as gateway, gateway.client() as s3:
        c.equal(f'{what}: the blobs', files_of(r, FIDS.values()), blobs)
        c.ok('the object', s3.get('bucket', 'data').body == OBJECT)
        c.ok('the disk and the policy', 'disk' in gateway.must('nbd', 'ls') and 'kept' in gateway.must('collection', 'ls'))


def without(blobs, name):
    return {fid: text for fid, text in blobs.items() if fid != FIDS[name]}


def it_goes_on_as_it_is_configured(c):
    with running_site() as g:
        m = g.mirror
        check_restore(c, 'as it was left', m, SAVED)
        g.change(FIDS['first'], None)
        g.change(FIDS['second'], 'changed')
        blobs = without(SAVED, 'first') | {FIDS['second']: b'changed'}
        objects = {x: x.stat().st_size for x in m.path.glob('s3_*.dat')}
        text = m.must(g.security)
        c.ok('the run stores no object again, and keeps the dropped volume',
             objects and objects == {x: x.stat().st_size for x in objects} and 'It is kept' in text, text)
        check_restore(c, 'after it', m, blobs)
        m.must(g.security, '-prune')
        c.equal('one state is kept', (len(m.points()), list(m.path.glob('dropped_*'))), (1, []))
        c.equal('dfs.backup has its time', json.loads((m.path / 'dfs.backup').read_text())['CompleteSecond'], m.points()[0])
        check_restore(c, 'after -prune', m, without(blobs, 'dropped'))


def with_keep_its_state_is_the_first_point(c):
    with running_site() as g:
        g.change(FIDS['first'], None)
        g.add_point()
        with g.mirror.restored(g.mirror.points()[0]) as r:
            c.equal('the blobs', files_of(r, FIDS.values()), SAVED)


def a_kill_during_the_conversion_loses_nothing(c):
    def volumes_of(backup):
        target = pathlib.Path(temp_dir())
        status, text = run([o.dfs, 'restore', backup.path, f'-dir={target}'])
        blobs = {path.name: dat.content(path) for path in target.glob('*.dat') if path.name.startswith(('kept', 'dropped', 'single'))}
        return status, OTHER_RUN in text, '1 virtual disk' in text, blobs

    with running_site() as g:
        saved, nth, is_converted = volumes_of(g.mirror), 0, False
        c.ok('the restore before it', saved[:3] == (0, False, True) and len(saved[3]) >= 3, saved)
        while not is_converted:
            nth += 1
            copy = Mirror(o.dfs, g.masters, shutil.copytree(g.mirror.path, temp_dir() + '/copy'))
            c.ok(f'killed at step {nth}', is_killed_before(nth, copy.command_line(g.security)))
            c.equal('it is restored as it was', volumes_of(copy), saved)
            is_converted = not (copy.path / 'dfs.policies').exists()
            copy.must(g.security)
            c.equal('and so after the next run', (volumes_of(copy), len(copy.points())), (saved, 1))


def a_backup_that_was_never_complete_keeps_its_state(c):
    with running_site() as g:
        m = Mirror(o.dfs, g.masters, g.root / 'failed')
        g.change(FIDS['first'], None)
        m.add_point('7d', g.security)
        target = temp_dir()
        status, text = run([o.dfs, 'restore', m.path, f'-dir={target}', f'-at={m.points()[0]}'])
        c.ok('its first point needs consent, as the backup did', status == 1 and 'incomplete' in text, text)
        c.equal('and has the blob that was deleted since', g.tool('restore', str(m.path), FIDS['first'], f'-at={m.points()[0]}')[0], 0)
        c.equal('which is back', set(g.read(FIDS['first'])), {'first'})
        with m.restored() as r:
            c.equal('the corrupt blob has been fetched again', files_of(r, [FIDS['single']]), {FIDS['single']: b'single'})


def a_restore_names_what_has_changed_in_it(c):
    with simulation.paused():
        root = unpack(FIXTURE)
    name = f'kept_{dat.volume_of(FIDS["first"])}.backup'

    def restore_after(change, *options):
        copy = shutil.copytree(root / 'mirror', pathlib.Path(temp_dir(), 'copy'))
        change(copy)
        return run([o.dfs, 'restore', copy, *(options or [f'-dir={temp_dir()}'])])
    for what, change, want in (
            ('a missing volume', lambda x: (x / name).unlink(), '-acceptLoss'),
            ('missing journals', lambda x: (x / 'dfs.journals').unlink(), '-acceptLoss journals'),
            ('damaged policies', lambda x: os.truncate(x / 'dfs.policies', 20), 'dfs.policies')):
        status, text = restore_after(change)
        c.ok(what, status == 1 and want in text, text)
    text = restore_after(lambda x: [shutil.copy(path, x) for path in (root / 'failed').glob('dfs-log_*')])[1]
    c.ok('a volume of another run', OTHER_RUN in text, text)
    status, text = restore_after(lambda x: (x / 'dfs.journals').unlink(), '-inPlace')
    c.ok('a promotion without the journals', status == 1 and '-acceptLoss journals' in text, text)
    c.ok('a list of points', f'dfs restore {root}/mirror -list' in run([o.dfs, 'backup', root / 'mirror', '-list'])[1])
    status, text = restore_after(lambda x: None, '-inPlace')
    c.ok('an intact one can be promoted', status == 0 and OTHER_RUN not in text, text)


def an_outage_outlasts_the_conversion(c):
    """The backup has an earlier state of the bucket `scratch`, whose only server is still down (fixtures/released/make_outage.py)."""
    with simulation.paused():
        site = FixedSite(o.dfs, unpack(FIXTURE.with_name('outage'))).use_both_types(first=2)
    with site as g:
        for node in g.nodes[:2]:
            node.start()
        g.wait('the outage', lambda: g.replica_status().get('Unavailable'))
        for _ in range(2):
            status, text = g.mirror.command(g.security)
            c.ok('the run is not complete', status == 1 and 'NOT complete' in text, text)
            with g.mirror.restored() as r, S3Gateway(o.dfs, r.masters).up() as gateway, gateway.client() as s3:
                c.equal('the restore needs no consent', [s3.get(x, 'data').body[:5] for x in ('scratch', 'other')], [b'saved', b'later'])


def damage_does_not_end_the_backup(c):
    def shorten(path):
        path.write_bytes(path.read_bytes()[:-1])

    base = f'kept_{dat.volume_of(FIDS["first"])}'
    with running_site() as g:
        for suffix, spoil in ('.idx', shorten), ('.dat', os.unlink), ('.backup', lambda path: path.write_text('{')):
            m = Mirror(o.dfs, g.masters, shutil.copytree(g.mirror.path, temp_dir() + '/copy'))
            shorten(m.path / 'dfs.journals')
            spoil(m.path / (base + suffix))
            damaged = {path.name: path.read_bytes() for path in m.path.glob(base + '.*')}
            text = m.must(g.security, '-keep=36500d')
            c.ok(f'{suffix}: the run names the volume and the journals', 'dfs.unusable' in text and 'is corrupt' in text, text)
            c.equal('its files are kept', {path.name: path.read_bytes() for path in m.path.glob('dfs.unusable/*')}, damaged)
            status, text = run([o.dfs, 'restore', m.path, f'-dir={temp_dir()}', f'-at={m.points()[0]}'])
            c.ok('the first point, which lacks it, needs consent', status == 1 and 'incomplete' in text, text)
            with m.restored() as r:
                c.equal('the next has all blobs', files_of(r, FIDS.values()), SAVED)
        check_restore(c, 'and all else', m, SAVED)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [it_goes_on_as_it_is_configured, with_keep_its_state_is_the_first_point, a_kill_during_the_conversion_loses_nothing,
                   a_backup_that_was_never_complete_keeps_its_state, a_restore_names_what_has_changed_in_it,
                   an_outage_outlasts_the_conversion, damage_does_not_end_the_backup])
checks.done()

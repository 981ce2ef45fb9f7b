#!/usr/bin/env python3
"""A volume or a data directory is moved away, unmounted or mounted read-only.  The rest is served, and nothing is taken for lost.  It needs
root.
sim: yes"""
import glob
import os
import subprocess
import sys
import tempfile

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, get_json, split_fid, vacuum, volumes_of
from kit.expected import ExpectedFiles, put_many
from kit.storage.small_server import SmallServer, filled
from kit.system import small_disk, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
SEED = seed_of('storage/test_missing_directories')


def a_dat_is_moved_away(c):
    s, ledger, paths = filled(o.dfs, SEED, 20)
    os.rename(s.first_dat(), s.first_dat() + '.away')
    wait_for('the loss to be seen', lambda: any(split_fid(paths[0])[0] in x for x in s.warnings()))
    status, h, body = ask(s.volume, paths[0], 'PUT', b'x')
    c.ok('a .dat that was moved away takes no writes', status == 503 and 'retry-after' in h, (status, body[:200]))
    status, h, body = ask(s.volume, paths[0])
    c.ok('and a read of it is told the same', status == 503 and 'retry-after' in h, (status, body[:200]))
    wait_for('the master to know', lambda: int(split_fid(paths[0])[0]) not in [
        v for y in get_json(f'http://{s.master}/dir/status')['Topology'].get('Layouts') or [] for v in y['writables'] or []])
    c.ok('a new file goes elsewhere', split_fid(put_many(s, ledger, 1, SEED)[0])[0] != split_fid(paths[0])[0])
    s.end()


def a_volume_is_removed_between_starts(c):
    s, ledger, paths = filled(o.dfs, SEED, 10)
    s.end()
    for f in glob.glob(os.path.join(s.data, split_fid(paths[0])[0] + '.*')):
        os.unlink(f)
    s = s.again()
    c.equal('starts though a volume that was known is gone, and does not take it for deleted', s.status_of(paths[0]), 503)
    c.ok('and takes writes', put_many(s, ExpectedFiles(), 2, SEED) != [])
    s.end()


def a_directory_is_unmounted(c):
    with small_disk('96m') as d:
        ledger = ExpectedFiles()
        s = SmallServer(o.dfs, disk=d)
        paths = put_many(s, ledger, 10, SEED)
        other = tempfile.mkdtemp(prefix='dfs-aside-')
        subprocess.run(['mount', '--bind', d, other], check=True)
        subprocess.run(['umount', '-l', d], check=True)
        try:
            wait_for('the loss to be seen', lambda: s.warnings())
            status = s.status_of(paths[0], method='PUT', body=b'x')
            c.ok('a folder that was unmounted takes no writes', status >= 500, status)
            wait_for('the master to know', lambda: 'error' in s.assign())
            c.equal('nothing is created in the bare mount point', os.listdir(d), [])
            subprocess.run(['mount', '--bind', other, d], check=True)
            wait_for('the folder to come back', lambda: 'fid' in s.assign() and s.status_of(paths[0]) != 503)
            c.equal('mounted again, all is there', ledger.wrong(s.volume), [])
            put_many(s, ledger, 3, SEED + 1)
            s.end()
        finally:
            s.kill()
            subprocess.run(['umount', '-l', other])
            os.rmdir(other)


def a_directory_is_not_mounted_at_the_start(c):
    """One of three folders is not mounted at start: nothing is taken for lost, nothing is given out twice."""
    folder = temp_dir()
    with small_disk('96m') as disk:
        dirs = [os.path.join(folder, 'a'), disk, os.path.join(folder, 'c')]
        options = ['-dir', ','.join(dirs), '-master.dir', os.path.join(folder, 'm'), '-master.growth=6']
        s = SmallServer(o.dfs, options, directory=folder)
        ledger = ExpectedFiles()
        put_many(s, ledger, 120, SEED)
        for p in ledger.live()[:20]:
            if ask(s.volume, p, 'DELETE')[0] == 202:
                ledger.deleted(p)
        on_disk = {os.path.basename(f)[:-4] for f in glob.glob(disk + '/*.dat')}
        c.ok('each folder has volumes', on_disk and all(glob.glob(d + '/*.dat') for d in dirs))
        c.equal('SIGTERM', s.end(), 0)
        aside = tempfile.mkdtemp(prefix='dfs-aside-')
        subprocess.run(['mount', '--bind', disk, aside], check=True)
        subprocess.run(['umount', '-l', disk], check=True)
        try:
            s = SmallServer(o.dfs, options, directory=folder, ports=s.ports, name='away')
            here = [p for p in ledger.may if split_fid(p)[0] not in on_disk]
            c.equal('without the one the others serve', ledger.wrong(s.volume, paths=here)[:3], [])
            files = {d: sorted(glob.glob(d + '/*.dat')) for d in (dirs[0], dirs[2])}
            vacuum(s.master)
            put_many(s, ledger, 30, SEED + 1)
            c.equal('a vacuum deletes no volume', {d: sorted(f for f in glob.glob(d + '/*.dat') if f in files[d]) for d in files}, files)
            c.ok('no id of a volume that is away is used anew',
                 on_disk.isdisjoint(map(str, volumes_of(s.volume))), on_disk)
            c.equal('SIGTERM without it', s.end(), 0)
            subprocess.run(['mount', '--bind', aside, disk], check=True)
            s = s.again(name='back')
            c.equal('mounted again, all is there', ledger.wrong(s.volume)[:3], [])
            c.equal('SIGTERM with it', s.end(), 0)
        finally:
            s.kill()
            subprocess.run(['umount', '-l', disk], capture_output=True)
            subprocess.run(['umount', '-l', aside], capture_output=True)
            os.rmdir(aside)


def a_read_only_directory_is_served(c):
    """As a kernel leaves a file system after an error: what is there is served, beside a folder that is well."""
    with small_disk('64m') as d:
        other = temp_dir()
        s = first = SmallServer(o.dfs, disk=d)
        ledger = ExpectedFiles()
        paths = put_many(s, ledger, 50, SEED, 200, 800)
        c.equal('SIGTERM', s.end(), 0)
        try:
            subprocess.run(['mount', '-o', 'remount,ro', d], check=True)
            s = s.again([f'-dir={s.data},{other}', '-volume.max=20,20'], name='readonly')
            c.equal('a folder mounted read-only is read', ledger.wrong(s.volume), [])
            c.ok('and that it is one is said', any('cannot be written' in x and 'ead-only' in x for x in s.warnings()), s.warnings())
            for method in ('PUT', 'DELETE'):
                got = s.status_of(paths[0], method=method, body=b'x')
                c.ok(f'it takes no {method}', got >= 400 and got != 404, got)
            c.ok('new files go to the other folder', s.put(b'new') is not None and glob.glob(os.path.join(other, '*.dat')))
            c.equal('all of it is still there', ledger.wrong(s.volume), [])
            c.equal('SIGTERM of the read-only one', s.end(), 0)
            c.equal('with no error in its log', [x for x in s.warnings() if x[:1] == 'E'], [])
        finally:
            subprocess.run(['mount', '-o', 'remount,rw', d], check=True)
        s = first.again()
        c.equal('mounted for writing again it takes writes', s.status_of(paths[0], method='DELETE'), 202)
        s.end()


checks = Checks()
run_cases(checks, [a_dat_is_moved_away, a_volume_is_removed_between_starts, a_directory_is_unmounted,
                   a_directory_is_not_mounted_at_the_start, a_read_only_directory_is_served])
checks.done()

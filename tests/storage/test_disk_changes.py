#!/usr/bin/env python3
"""Disks are added, removed and replaced while their server runs and clients use its other disks.  The disks are real mounts, so that a
descriptor that stays open makes the unmount fail.
scale: every
tier: slow
sim: yes"""
import collections
import contextlib
import ctypes
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import Client, ask, json_of, metric
from kit.cluster import Cluster, ReplicaCluster
from kit.dat import key_of, volume_of
from kit.network import CLONE_NEWNS, sh
from kit.repair.scrub import Replica
from kit.system import kill_at_exit, preload, run, temp_dir
from kit.wait import eventually
from kit.workload import Workers

o = arguments(__doc__)
BAD_DISK = preload('bad_disk')
MOUNTS = contextlib.ExitStack()
OUTCOME = 'options reloaded', 'options not reloaded'


class DiskCluster(ReplicaCluster):
    def up(self):
        """A server that takes the key from its master's machine offers it to commands up to 2 s later, when it also records it."""
        super().up().wait('the records of the key', lambda: all(os.path.exists(n.data + '/dfs.protection') for n in self.volume_nodes))
        return self


class Disk:
    """A mount point.  `path` is the data directory: the mount point itself, or one below it."""

    def __init__(self, below='', name='disk'):
        self.mount_point = os.path.join(os.path.realpath(temp_dir()), name)
        os.mkdir(self.mount_point)
        self.path = os.path.join(self.mount_point, below) if below else self.mount_point
        MOUNTS.callback(run, ['umount', '-l', self.mount_point])
        self.mount()

    def mount(self):
        sh('mount', '-t', 'tmpfs', '-o', 'size=200m', 'tmpfs', self.mount_point)
        os.makedirs(self.path, exist_ok=True)

    def unmount(self):
        """Whether that has succeeded."""
        return run(['umount', self.mount_point])[0] == 0

    def volumes(self):
        return {int(p.stem.split('_')[-1]) for p in pathlib.Path(self.path).glob('*.dat')}


class Host:
    """A node that is not started yet, and takes its directories from dfs.ini.  Its first directory has the disk type hdd."""

    def __init__(self, cluster, node, *disks):
        self.cluster, self.node, self.ini = cluster, node, pathlib.Path(node.directory, 'dfs.ini')
        self.control = pathlib.Path(node.directory, 'disk-fault')
        plain = node.command_line
        node.command_line = lambda *more: [x for x in plain(*more) if not x.startswith('-dir=')] + [f'-conf={self.ini}']
        self.write([node.data, *(d.path for d in disks)])

    def write(self, dirs, more=''):
        types = ','.join('hdd' if d == self.node.data else 'ssd' for d in dirs)
        self.ini.write_text(f'[common]\ndir = {",".join(dirs)}\n{more}\n[volume]\ndisk = {types}\n')

    def replica(self, fid):
        self.node.directories = self.dirs
        return Replica(self.node, volume_of(fid))

    def can_fail(self, disk):
        self.node.env = {'LD_PRELOAD': BAD_DISK, 'BAD_DISK': str(self.control), 'BAD_DISK_DIR': disk.path}

    def reload(self, dirs, more=''):
        """What the reload has logged."""
        offset = len(self.node.log_text())
        self.write(dirs, more)
        self.node.p.send_signal(signal.SIGHUP)
        return self.cluster.wait('the reload', lambda: self.outcome(offset))

    def outcome(self, offset):
        text = self.node.log_text()[offset:]
        return any(x in text for x in OUTCOME) and 'security settings re' in text and text

    def dirs(self):
        return {d['dir']: d for d in json_of(ask(self.node.volume, '/status')[2]).get('DiskStatuses', [])}

    def command(self, verb, name, *options):
        return [o.dfs, 'disk', verb, self.node.volume, str(name), *options]

    def replacement(self, disk):
        """The state and the text of a pending replacement."""
        said = json_of(ask(self.node.volume, f'/disk/replace?dir={disk.path}', 'POST', b'')[2])
        return ' '.join([said.get('State', ''), *said.get('Story', [])])

    def verdict(self):
        return run([o.dfs, 'status', '-master=' + self.cluster.masters])[0]


@contextlib.contextmanager
def load(c, s, replications=('000', '001')):
    """Overwrites, looks up and reads files on the first directories, without retries."""
    fids = [s.put(b'first', r, 'disk=hdd') for r in replications]
    servers, master = {fid: s.listed(volume_of(fid))[0] for fid in fids}, s.leader().master
    failures, successes = [], collections.Counter()

    def step(rng):
        for fid, server in servers.items():
            data = rng.randbytes(100)
            got = server.write(fid, data), server.read(fid) == data, ask(master, f'/dir/lookup?volumeId={volume_of(fid)}')[0]
            if got == (201, True, 200):
                successes[fid] += 1
            else:
                failures.append((fid, got))
    with Workers(step, 1, 0.01, 0):
        yield
        before = successes.copy()
        s.wait('the other disks to serve after the change', lambda: all(successes[fid] > before[fid] for fid in fids))
    c.equal('failed requests for the other disks', failures[:5], [])


def a_disk_is_added_and_removed(c):
    with DiskCluster(o.dfs) as s:
        a, b = (Host(s, v) for v in s.volume_nodes)
        first, new, spare = a.node.data, Disk('dfs'), Disk()
        s.up()
        with load(c, s):
            c.ok('inserted in front', 'options reloaded' in (said := a.reload([new.path, first])) and 'restart' not in said, said)
            fid = s.put(b'on the new disk', '000', 'disk=ssd&collection=new')
            c.equal('it takes the volumes of its type', (new.volumes(), new.path in a.dirs()), ({volume_of(fid)}, True))
            said = a.reload([first, spare.path])
            c.ok('a removal with replicas is rejected', f'dfs disk drain {a.node.volume} {new.path}' in said, said)
            c.equal('and nothing has changed', (set(a.dirs()), a.node.read(fid)), ({first, new.path}, b'on the new disk'))
            said = run(a.command('replace', new.path))
            c.ok('so is a replacement', said[0] == 1 and 'drain it first' in said[1], said)

            said = run(a.command('replace', new.path, '-force', '-wait=false'))
            c.ok('-force states the risk', said[0] == 0 and 'only current replica' in said[1], said)
            s.wait('the release', lambda: a.replacement(new).startswith('released'))
            c.ok('the directory leaves the list', 'options reloaded' in a.reload([first]) and set(a.dirs()) == {first})
            c.ok('another server takes it', 'options reloaded' in b.reload([b.node.data, new.path]))
            s.wait('its volume', lambda: s.listed(volume_of(fid)) == [b.node] and b.node.read(fid) == b'on the new disk')
            s.wait('a write to it', lambda: b.node.write(fid, b'moved') == 201)

            # The unknown volume id makes the master look for missing directories.  Those that were released are not missing.
            a.reload([first, Disk().path])
            s.wait('the count of directories', lambda: pathlib.Path(first, 'dfs.cluster').read_text().split()[3:4] == ['4'])
            shard = pathlib.Path(spare.path, '900.ec00')
            shard.write_bytes(b'x')
            a.reload([first, spare.path])
            s.wait('the master to see the id', lambda: s[0].status().get('MaxVolumeId', 0) >= 900)
            c.ok('files that are not served count too', 'does not serve' in a.reload([first]))
            shard.unlink()
            c.ok('a disk in use is busy', spare.path in a.dirs() and not spare.unmount())
            c.ok('an empty one is removed', 'options reloaded' in a.reload([first]) and set(a.dirs()) == {first})
            s.wait('the unmount', spare.unmount)
            s.wait('the master to see that', lambda: spare.path not in run([o.dfs, 'disk', 'ls', '-master=' + s.masters])[1])
            s.wait('a healthy cluster', lambda: a.verdict() == 0)
        c.equal('a clean stop', s.end(), {})


def a_bad_directory_changes_nothing(c):
    with DiskCluster(o.dfs) as s:
        a, first = Host(s, s.volume_nodes[0]), s.volume_nodes[0].data
        volume = volume_of(s.up().put(b'x'))
        good, read_only = Disk(), Disk()
        sh('mount', '-o', 'remount,ro', read_only.mount_point)
        other, clone, twice, link = temp_dir(), temp_dir(), temp_dir(), os.path.join(temp_dir(), 'link')
        pathlib.Path(other, 'dfs.cluster').write_text('12345678-1234-4234-8234-123456789abc 1 1\n')
        shutil.copy(os.path.join(first, 'vol_dir.uuid'), clone)
        shutil.copy(os.path.join(first, f'{volume}.dat'), twice)
        os.symlink(first, link)
        for path, why in ((good.path + '/missing', 'does not exist'), (other, 'belongs to cluster'), (clone, 'is a copy'),
                          (twice, f'holds volume {volume}'), (link, 'the same directory'), (good.path + '/.', 'the same directory'),
                          (first, 'the same directory'), (s.volume_nodes[1].data, 'in use by another process'),
                          (read_only.path, 'cannot be written'), (str(a.ini), 'not a directory')):
            said = a.reload([first, good.path, path], 'logLevel = debug')
            lines = [x for x in said.splitlines() if 'reloaded' in x and 'security' not in x]
            c.ok(why, len(lines) == 1 and why in lines[0] and 'is now' not in said and set(a.dirs()) == {first}, said)
        a.write([first, other])
        said = run([o.dfs, 'config', 'check', 'volume', f'-conf={a.ini}'])
        c.ok('config check', said[0] == 2 and 'belong to different clusters' in said[1], said)
        c.ok('the good directory was let go', good.unmount())
        said = run(a.command('replace', first, '-force'))
        c.ok('the only directory is not released', said[0] == 1 and 'no working data directory besides' in said[1], said)
        for verb in 'replace', 'clear':
            got = [run(a.command(verb, name)) for name in ('7', '/no/such', '')]
            c.equal(f'{verb} with wrong names', [(status, text.count('\n')) for status, text in got], [(1, 1), (1, 1), (2, 1)])


def a_disk_of_fstab_must_be_mounted(c):
    with DiskCluster(o.dfs, servers=1) as s:
        a, disk, fstab = Host(s, s.volume_nodes[0]), Disk(name='a disk'), pathlib.Path(temp_dir(), 'fstab')
        dirs, check = [a.node.data, disk.path], [o.dfs, 'config', 'check', 'volume', f'-conf={a.ini}']
        fstab.write_text('tmpfs %s tmpfs noauto 0 0\n' % disk.mount_point.replace(' ', r'\040'))
        sh('mount', '--bind', str(fstab), '/etc/fstab')
        MOUNTS.callback(run, ['umount', '/etc/fstab'])
        s.up().wait('the unmount', disk.unmount)
        c.ok('a reload rejects the empty mount point', 'is not mounted' in a.reload(dirs) and not os.listdir(disk.path))
        said = run(check)
        c.ok('config check notes it', said[0] == 0 and f"'{disk.mount_point}' of /etc/fstab is not mounted" in said[1], said)
        disk.mount()
        c.ok('the mounted disk is added', 'options reloaded' in a.reload(dirs) and 'not mounted' not in run(check)[1])


def a_failed_disk_is_replaced(c, fault):
    with DiskCluster(o.dfs, master_options=['-repairDelay=1h']) as s:
        disk = Disk()
        a, _ = Host(s, s.volume_nodes[0], disk), Host(s, s.volume_nodes[1], Disk())
        a.can_fail(disk)
        files = s.up().put_many(5, random.Random(1), '001', 'disk=ssd&collection=c')
        volumes = disk.volumes()
        s.converge()
        with load(c, s):
            a.control.write_text(fault)
            s.wait('the replicas to be OUT', lambda: run(a.command('replace', 1, '-dryRun'))[0] == 0)
            c.ok('-dryRun has changed nothing', a.replacement(disk).startswith('in_use'))
            command = subprocess.Popen(a.command('replace', 1), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            kill_at_exit(command)
            s.wait('the order', lambda: not a.replacement(disk).startswith('in_use'))
            if 'hang' in fault:
                c.ok('a disk that hangs is not called released', s.holds(lambda: a.replacement(disk).startswith('closing'), 1))
            a.control.unlink()
            s.wait('the release', lambda: 'old disk is still mounted' in a.replacement(disk))
            c.ok('the disk can be unmounted', eventually(disk.unmount))
            s.wait('the missing mount', lambda: 'no disk is mounted' in a.replacement(disk))
            c.equal('the mount point stays empty', (os.listdir(disk.path), a.verdict()), ([], 1))
            disk.mount()
            s.wait('the command', lambda: command.poll() is not None)
            said = command.stdout.read()
            c.equal('it ends when the new disk is in use', (command.returncode, 'new disk of' in said), (0, True))
            c.ok('it reports the release once', said.count('is released') <= 1, said)
            s.wait('the rebuild', lambda: all(a.node in s.full(v) for v in volumes))
            s.wait('a healthy cluster', lambda: a.verdict() == 0)
        c.equal('the files are on the new disk', (disk.volumes() >= volumes, {f: a.node.read(f) for f in files}), (True, files))
        c.equal('a clean stop', s.end(), {})


def a_drained_disk_is_replaced(c):
    with DiskCluster(o.dfs) as s:
        old, other = Disk('dfs'), Disk()
        a, _ = Host(s, s.volume_nodes[0], old, other), Host(s, s.volume_nodes[1], Disk())
        s.up()
        files = {s.put(b'%d' % n, '001', f'disk=ssd&collection=c{n}'): b'%d' % n for n in range(2)}
        s.converge()
        with load(c, s):
            c.ok('both disks have a replica', old.volumes() and other.volumes())
            c.equal('the drain', run(a.command('drain', old.path, '-master=' + s.masters))[0], 0)
            c.equal('the release', run(a.command('replace', old.path, '-wait=false'))[0], 0)
            s.wait('the unmount', old.unmount)
            old.mount()
            s.wait('the new disk', lambda: any(a.replacement(old).startswith('in_use') for _ in range(5000)))  # without pauses
            status, said = run(a.command('drain', other.path, '-master=' + s.masters))
            c.ok('the other disk is drained at once', status == 0, said)
            c.equal('into the new one, which has not inherited the drain', old.volumes(), {volume_of(f) for f in files})
            c.ok('a reload removes it', 'options reloaded' in a.reload([a.node.data, old.path]))
            s.wait('the unmount', other.unmount)
            s.wait('a healthy cluster', lambda: a.verdict() == 0)
        c.equal('the files', {f: a.node.read(f) for f in files}, files)
        c.equal('a clean stop', s.end(), {})


def a_hanging_save_of_the_scrub_state_spares_the_next_disk(c):
    with DiskCluster(o.dfs) as s:
        old, new = Disk(), Disk()
        a = Host(s, s.volume_nodes[0], old)
        a.can_fail(old)
        fid = s.up().put(b'old', '000', 'disk=ssd&collection=old')
        a.control.write_text('hang flush dfs.scrub.tmp')
        a.replica(fid).scrub()
        s.wait('the save', pathlib.Path(old.path, 'dfs.scrub.tmp').exists)
        c.equal('the release', run(a.command('replace', old.path, '-force', '-wait=false'))[0], 0)
        eventually(lambda: a.replacement(old).startswith('released'), 10)  # only then is the slot reused
        c.ok('the old disk is removed', 'options reloaded' in a.reload([a.node.data]))
        c.ok('the new one is added', 'options reloaded' in a.reload([a.node.data, new.path]))
        fid = s.put(b'new', '000', 'disk=ssd&collection=new')
        a.replica(fid).scrub()
        c.ok('its state is saved', eventually(pathlib.Path(new.path, 'dfs.scrub').exists), a.node.tasks())
        a.control.unlink()
        c.equal('a clean stop', s.end(), {})


def corruption_outlasts_a_move_to_a_disk_that_cannot_save_the_scrub_state(c):
    with DiskCluster(o.dfs, server_options=['-scrubDays=0']) as s:
        old, new = Disk(), Disk()
        a = Host(s, s.volume_nodes[0], old)
        fid, *_ = s.up().put_together([b'x' * 10_000, *[b'intact'] * 20], '000', 'disk=ssd')  # a start checks the last records
        replica, keys = a.replica(fid), [f'{key_of(fid):x}']
        replica.flip(fid)
        replica.scrub()
        s.wait('the saved state', lambda: replica.said().get('CorruptKeys') == keys and pathlib.Path(old.path, 'dfs.scrub').exists())
        a.reload([a.node.data, old.path, new.path])
        pathlib.Path(new.path, 'dfs.scrub.tmp').mkdir()
        c.equal('the drain', run(a.command('drain', old.path, '-master=' + s.masters, '-wait=false'))[0], 0)
        s.wait('the move', lambda: replica.id in new.volumes() - old.volumes())
        before = metric(a.node.volume, 'dfs_volume_scrub_read_bytes_total')
        time.sleep(20)  # the old directory must not forget the record in its next review and save
        passes = (metric(a.node.volume, 'dfs_volume_scrub_read_bytes_total') - before) // len(replica.intact)
        c.ok('the retries pause', passes < 50, passes)
        c.equal('the record counts once', metric(a.node.volume, 'dfs_volume_scrub_corrupt'), 1)
        a.node.restart()
        c.equal('the first status after a kill names its key', s.wait('its status', replica.said).get('CorruptKeys'), keys)


def the_last_replica_needs_force(c):
    with DiskCluster(o.dfs, servers=1) as s:
        disk = Disk('dfs')
        a = Host(s, s.volume_nodes[0], disk)
        a.can_fail(disk)
        fid = s.up().put(b'only', '000', 'disk=ssd')
        a.control.write_text('EIO write')
        s.wait('the failure', lambda: a.dirs()[disk.path]['health'] == 'failed')
        said = run(a.command('replace', disk.path))
        c.ok('replace', said[0] == 1 and 'only current replica' in said[1], said)
        c.ok('reload', 'only current replica' in a.reload([a.node.data]) and a.node.read(fid) == b'only')
        c.equal('-force', run(a.command('replace', disk.path + '/', '-force', '-wait=false'))[0], 0)
        a.control.unlink()
        s.wait('the release', lambda: a.replacement(disk).startswith('released'))
        c.equal('clear takes the old disk back', run(a.command('clear', disk.path))[0], 0)
        s.wait('its file', lambda: a.node.read(fid) == b'only' and s.listed(volume_of(fid)))
        s.wait('a healthy cluster', lambda: a.verdict() == 0)


def a_replacement_survives_restarts(c, masters, servers):
    with DiskCluster(o.dfs, masters, servers) as s:
        disk = Disk()
        a = Host(s, s.volume_nodes[0], disk)
        fid = s.up().put(b'stays', '000', 'disk=hdd')
        command = subprocess.Popen(a.command('replace', disk.path), stdout=subprocess.DEVNULL)
        kill_at_exit(command)
        s.wait('the release', lambda: a.replacement(disk).startswith('released'))
        c.ok('the disk can be unmounted', eventually(disk.unmount))
        record = pathlib.Path(a.node.data, 'dfs.replacing')
        record.write_bytes((entry := record.read_bytes())[:-2] + bytes([entry[-2] ^ 2]) + b'\0')  # its checksum corrects that
        a.node.restart()
        s.leader().restart()
        s.wait('the missing mount', lambda: 'no disk is mounted' in a.replacement(disk))
        c.equal('the mount point stays empty', os.listdir(disk.path), [])
        disk.mount()
        s.wait('the command', lambda: command.poll() is not None)
        c.equal('the command has followed', command.returncode, 0)
        new = s.put(b'new', '000', 'disk=ssd')
        s.wait('a healthy cluster', lambda: a.verdict() == 0)
        c.equal('the record is gone', list(pathlib.Path(a.node.data).glob('dfs.replacing*')), [])
        a.node.restart()
        s.wait('both files', lambda: a.node.read(new) == b'new' and s.listed(volume_of(fid)))
        s.wait('a healthy cluster', lambda: a.verdict() == 0)


def the_first_directory_has_the_masters_state(c):
    with Cluster(o.dfs, 1, 'server') as s:
        s[0].mdir = None
        a, first, disk = Host(s, s[0]), s[0].data, Disk()
        s.up()
        with load(c, s, ['000']):
            for dirs in [disk.path, first], [disk.path]:
                c.ok('it must stay first', 'keep it first' in a.reload(dirs) and set(a.dirs()) == {first})
            c.ok('a disk is appended', 'options reloaded' in a.reload([first, disk.path]) and disk.path in a.dirs())
            said = run(a.command('replace', 0, '-force'))
            c.ok('it is not released', said[0] == 1 and 'the master or a gateway uses' in said[1], said)
            a.reload([first])
            s.wait('the unmount', disk.unmount)
            s.wait('a healthy cluster', lambda: a.verdict() == 0)
        c.equal('a clean stop', s.end(), {})


def the_allowlist_follows_a_reload(c):
    with Cluster(o.dfs, 1, 'server') as s:
        a = Host(s, s[0])
        s.up()
        master, volume = Client(s[0].master), Client(s[0].volume)  # both connections stay open
        for value, outcome, want in (('127.0.0.1', "whiteList is now '127.0.0.1'", [200, 404]), ('127.0.0.2', 'is now', [401, 401]),
                                     ('127.0.0.1,x', 'options not reloaded', [401, 401]), ('', 'requires a restart', [401, 401]),
                                     ('127.0.0.0/8', 'is now', [200, 404])):
            said = a.reload([s[0].data], f'whiteList = {value}')
            got = [master('GET', '/dir/status')[0], volume('DELETE', '/9,0100000000')[0]]
            c.ok(repr(value), outcome in said and got == want, (got, said))


checks = Checks()
CASES = [a_disk_is_added_and_removed, a_bad_directory_changes_nothing, a_drained_disk_is_replaced, the_last_replica_needs_force,
         *((a_failed_disk_is_replaced, x) for x in ('EIO all', 'hang all')), (a_replacement_survives_restarts, 3, 2),
         (a_replacement_survives_restarts, 1, 1), the_first_directory_has_the_masters_state, the_allowlist_follows_a_reload,
         a_hanging_save_of_the_scrub_state_spares_the_next_disk, corruption_outlasts_a_move_to_a_disk_that_cannot_save_the_scrub_state]
if ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0:  # otherwise another namespace could keep a disk mounted
    sh('mount', '--make-rprivate', '/')
    CASES += [a_disk_of_fstab_must_be_mounted] * os.path.exists('/etc/fstab')  # it covers that file, in this namespace only
with MOUNTS:
    run_cases(checks, CASES, at_once=len(CASES))
checks.done()

#!/usr/bin/env python3
"""`dfs restore` and starting the servers is the whole procedure: in any order, from several directories, after a kill or a power cut, and
after a full disk.  A few steps are interrupted, or all with DFS_TEST_WHOLE=1.
sim: yes"""
import contextlib
import os
import pathlib
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import open_fixture
from kit.backup.modes import PLAIN, POINTS, in_both_modes
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.erasure.steps import DAMAGES, LINE_BYTES, damage_unflushed
from kit.files import directory_digest
from kit.nbd import Disks, Gateway, Registers
from kit.process import Process
from kit.s3.needles import check
from kit.s3.servers import S3Gateway
from kit.system import preload, run, small_disk, temp_dir
from kit.vdisk.history import History, journal_command, stamps_of, wait_readable
from kit.wait import PATIENCE_S, eventually

SAMPLES = 2
BLOCKS = 256
OBJECT = random.Random(1).randbytes(3 << 20)
JOURNALS = ['s3/0', 'vm']


class Backup:
    """A backup of a cluster that has a file, a policy, an object and a disk."""

    def __init__(self, replication, mode=PLAIN):
        self.directory, self.vm, self.servers = temp_dir(), History(BLOCKS), 1 + int(replication)
        self.options = ['-defaultReplication=' + replication]
        with self.cluster(1, self.servers).up() as s, gateways(s) as (s3, nbd):
            self.fid = s.put(b'file', replication, 'collection=photos')
            s3.must('collection', 'set', 'photos', '-quota=1t')
            client = s3.wait_serving().client()
            client.put(client.create_bucket('bucket'), 'k', OBJECT).must()
            Disks(o.dfs, s.masters).create('vm', '1m', replication)
            with nbd.attach('vm') as disk:
                self.vm.write(disk, 20)
            s.wait('a backup', lambda: s3.command('backup', *mode.options, self.directory)[0] == 0)

    def cluster(self, masters, servers):
        return ReplicaCluster(o.dfs, masters, servers, self.options)

    def volumes(self, *collections):
        paths = [x for name in collections for x in pathlib.Path(self.directory).glob(name + '_*.dat')]
        return '-volumes=' + ','.join(x.stem.split('_')[-1] for x in paths)

    def restore(self, data, *options):
        """The command.  It gets its own copy of the backup, because it locks that."""
        return [o.dfs, 'restore', shutil.copytree(self.directory, temp_dir() + '/backup'), f'-dir={data}', *options]

    def must_restore(self, c, *arguments):
        status, text = run(self.restore(*arguments), PATIENCE_S)
        c.ok('the restore succeeds', status == 0, text)

    def compare(self, c, s, s3, nbd):
        s.wait('the file', lambda: any(v.read(self.fid) == b'file' for v in s.servers()))
        wait_readable(s)
        c.equal('the policy', [x['Collection'] for x in s.ask_leader('/col/policy')['Policies']], ['photos'])
        client = s3.wait_serving().client()
        c.ok('the object', client.get('bucket', 'k').body == OBJECT)
        c.equal('a new object', client.put('bucket', 'new', b'new').status, 200)
        with nbd.attach('vm') as disk:
            c.ok('the disk', stamps_of(disk) == self.vm.state())


@contextlib.contextmanager
def gateways(s):
    with S3Gateway(o.dfs, s.masters, ['-partitions=1']).start() as s3, Gateway(o.dfs, s.masters).start() as nbd:
        yield s3, nbd


def the_restored_servers_start_last(c):
    """The masters have the registers before any server reports, so the length of the delay cannot matter."""
    with single.cluster(3, 3) as s:
        empty, logs, rest = s.volume_nodes
        single.must_restore(c, logs.data, single.volumes('dfs-log'))
        single.must_restore(c, rest.data, '-mdir=' + s[2].mdir, single.volumes('photos', 's3', 'dfs-data'))
        for node in (empty, *s.nodes):
            node.start()
        s.settled()
        c.equal('the masters know the journals', sorted(Registers(s).names()), JOURNALS)
        with gateways(s) as (s3, nbd):
            s.wait('the finding', lambda: 'is in the backup' in s3.command('status')[1])
            c.equal('the status is not green', s3.command('status')[0], 2)
            c.ok('no empty S3 is served', not s3.serves())
            status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
            c.ok('a rebuild drops no journal', status == 0 and sorted(Registers(s).names()) == JOURNALS, text)
            logs.start()
            rest.start()
            single.compare(c, s, s3, nbd)
            c.ok('the check finds nothing', (report := check(s3))['Clean'], report)


def a_rebuild_changes_nothing(c):
    with single.cluster(1, 1) as s:
        single.must_restore(c, s.volume_nodes[0].data, '-mdir=' + s[0].mdir)
        wait_readable(s.up())

        def state():
            return Registers(s).must('list')['registers'], [s.volume_nodes[0].content(x) for x in sorted(s.sets())]
        before = state()
        status, text = journal_command(o.dfs, s.masters, 'rebuild')
        c.ok('it succeeds', status == 0, text)
        c.ok('the registers and the volumes are unchanged', state() == before)


def replicated_data_needs_no_command(c, mode, restores):
    """One node or two have a whole restore, with a master's state."""
    replicated = replicated_backups[mode]
    with replicated.cluster(3, 2) as s:
        for i in range(restores):
            replicated.must_restore(c, s.volume_nodes[i].data, '-mdir=' + s[i].mdir)
        s.start().settled()
        with gateways(s) as (s3, nbd):
            replicated.compare(c, s, s3, nbd)
            s3.end()
            nbd.end()
        s.repair_now()
        c.ok('the replicas are equal', eventually(lambda: not any(map(s.differences, s.sets()))))


class Steps:
    """Stops a process before its nth write, flush or rename, or never for 0."""

    def __init__(self, nth):
        self.trace = pathlib.Path(temp_dir(), 'steps')
        self.trace.write_text(f'{nth} *; [wfru]*\n'.ljust(LINE_BYTES))
        self.nth, self.env = nth, {'LD_PRELOAD': LIBRARY, 'STOP_AT': str(self.trace)}

    def taken(self):
        return [line.partition('; ')[2].strip() for line in self.trace.read_text().splitlines()[1:]]

    def cut(self, process, has_finished, damage):
        """Returns the number of steps."""
        process.wait('the step', lambda: has_finished() or process.proc_status('State') == 'T')
        process.abort()
        steps = self.taken()
        if 0 < self.nth <= len(steps):
            print(f'# step {self.nth}: {steps[self.nth - 1]}', flush=True)
            damage_unflushed(steps[:self.nth - 1] + steps[self.nth:], damage)
        self.trace.unlink()
        return len(steps)


def interrupt_restore(s, nth, damage='kept'):
    steps = Steps(nth)
    restore = Process(single.restore(s.volume_nodes[0].data, '-mdir=' + s[0].mdir), temp_dir(), 'restore', steps.env)
    restore.running = False  # it may exit
    return steps.cut(restore, lambda: restore.p.poll() is not None, damage)


def interrupt_master(s, nth, damage='kept'):
    steps = Steps(nth)
    s[0].env = steps.env
    return steps.cut(s[0].start(), lambda: s[0].status(0.5).get('IsLeader'), damage)


def an_interrupted_restore_is_repeated(c, nth, damage):
    with single.cluster(1, 1) as s:
        interrupt_restore(s, nth, damage)
        single.must_restore(c, s.volume_nodes[0].data, '-mdir=' + s[0].mdir)
        with gateways(s.up()) as (s3, nbd):
            single.compare(c, s, s3, nbd)


def an_interrupted_first_start_is_repeated(c, nth, damage):
    with single.cluster(1, 1) as s:
        single.must_restore(c, s.volume_nodes[0].data, '-mdir=' + s[0].mdir)
        interrupt_master(s, nth, damage)
        wait_readable(s.up())
        with gateways(s) as (s3, nbd):
            single.compare(c, s, s3, nbd)


def also_after_an_early_restore(c, nth, damage):
    """The restore of release 0.2.0 leaves the policies in a file, and the journals to the rebuild."""
    root, facts = open_fixture('early_restore')
    with single.cluster(1, 1) as s:
        s[0].mdir, s.volume_nodes[0].data = str(root / 'm'), str(root / 'data')
        interrupt_master(s, nth, damage)
        wait_readable(s.up())
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild verifies the objects', status == 0 and 'nothing is missing' in text, text)
        c.equal('the policy', [x['Collection'] for x in s.ask_leader('/col/policy')['Policies']], ['photos'])
        with S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
            c.equal('wrong objects', [key for key in facts['Keys'] if s3.get('stored', key).body != key.encode()], [])


def a_full_disk_fails_the_restore(c):
    with single.cluster(1, 1) as s, small_disk('16m') as disk:
        server, ballast = s.volume_nodes[0], pathlib.Path(disk, 'ballast')
        server.data, s[0].mdir = disk + '/data', disk + '/m'
        for free in (0, 2 << 20):
            ballast.write_bytes(b'')
            ballast.write_bytes(bytes(os.statvfs(disk).f_bavail * os.statvfs(disk).f_frsize - free))
            status, text = run(single.restore(server.data, '-mdir=' + s[0].mdir), PATIENCE_S)
            c.ok(f'with {free} bytes free, it names the cause', status == 1 and 'space' in text, text)
        before = directory_digest(server.data)
        status, text = run(server.command_line())
        c.ok('no server starts on the part', status == 1 and 'has not finished' in text and directory_digest(server.data) == before, text)
        ballast.unlink()
        single.must_restore(c, server.data, '-mdir=' + s[0].mdir)
        s.up().wait('the file', lambda: server.read(single.fid) == b'file')
        c.equal('the journals', sorted(Registers(s).names()), JOURNALS)
        s.end()


def chosen(count, name):
    """[(step, damage)]"""
    steps = list(range(1, count + 1))
    if not os.environ.get('DFS_TEST_WHOLE'):
        steps = random.Random(seed_of(name)).sample(steps, SAMPLES)
    return [(nth, list(DAMAGES)[nth % len(DAMAGES)]) for nth in steps]


o = arguments(__doc__)
checks = Checks()
LIBRARY = preload('stop_at')
single = Backup('000')
replicated_backups = {mode: Backup('001', mode) for mode in (PLAIN, POINTS)}
with single.cluster(1, 1) as counted:
    restore_steps, start_steps = interrupt_restore(counted, 0), interrupt_master(counted, 0)
run_cases(checks, [the_restored_servers_start_last, a_rebuild_changes_nothing, a_full_disk_fails_the_restore,
                   *in_both_modes((replicated_data_needs_no_command, 1), (replicated_data_needs_no_command, 2)),
                   *((an_interrupted_restore_is_repeated, *x) for x in chosen(restore_steps, 'restore')),
                   *((an_interrupted_first_start_is_repeated, *x) for x in chosen(start_steps, 'start')),
                   *((also_after_an_early_restore, *x) for x in chosen(start_steps, 'early start'))], 3)
checks.done()

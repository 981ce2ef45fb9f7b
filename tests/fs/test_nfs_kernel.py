#!/usr/bin/env python3
"""The promises of an export, and its failures, with the kernel's NFS server and client in guests.  Each check covers NFS 3 and 4.2.
tier: slow"""
import contextlib
import errno
import fcntl
import functools
import json
import os
import random
import re
import stat
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.fs.agent import SHARED_GROUP, summary
from kit.fs.mounts import error_of, opened
from kit.fs.nfs_site import METRICS_PORT, VERSIONS, NfsServer, nfs_site
from kit.node import empty_directory
from kit.system import run, temp_dir
from kit.wait import eventually

USER = 4001
SIZE = 100000
NAMES = [f'{i:0250}' for i in range(400)]  # a process reads a third of them at once
SMALL_FILES = 10
COMMIT_INTERVAL_S = 5
EARLIEST_COMMIT_S = 2.5  # after a write; OPEN_MS in gateway/fs/mount/commits.c
EAGER = '/eager'  # the mounts there send each write at once, and commit it only at fsync() or close()

o = arguments(__doc__)
checks = Checks()


def content(seed, size=SIZE):
    return random.Random(seed).randbytes(size)


class Clients(contextlib.AbstractContextManager):
    """A process for each version of NFS, each in a new directory.  `directories` are those on the other mount."""

    def __init__(self, c, user=0, top='/nfs'):
        self.c, self.directories = c, [site.other / f'{c.name} {version}' for version in VERSIONS]
        for directory in self.directories:
            directory.mkdir()
            directory.chmod(0o777)
        self.agents = [site.client.agent(f'{top}/{version}/{x.name}', user) for version, x in zip(VERSIONS, self.directories)]

    def __exit__(self, *_):
        for agent in self.agents:
            agent.end()

    def paths(self, name):
        return [x / name for x in self.directories]

    def begin(self, *call):
        for agent in self.agents:
            agent.begin(*call)

    def results(self):
        return [x.result() for x in self.agents]

    def call(self, *call):
        self.begin(*call)
        return self.results()

    def errors(self, *calls):
        """The first error of each process, or None."""
        return [next((x for x in results if isinstance(x, str)), None) for results in zip(*(self.call(*call) for call in calls))]

    def must(self, *calls):
        if any(errors := self.errors(*calls)):
            raise RuntimeError(f'{calls}: {errors}')

    def write(self, name, seed, size=SIZE):
        return self.errors(('open', name, name, 'WRONLY CREAT'), ('pwrite', name, 0, size, seed), ('close', name))

    def read(self, name):
        self.must(('open', 'reader', name, 'RDONLY'))
        results = self.call('pread', 'reader', 0, 2 * SIZE)
        self.must(('close', 'reader'))
        return results

    def equal(self, what, results, want):
        for version, got in zip(VERSIONS, results):
            self.c.equal(f'{what} ({version})', got, want)

    def check_stored(self, what, name, seed):
        self.equal(what, [summary(x.read_bytes()) for x in self.paths(name)], summary(content(seed)))

    def check_waiting(self, seconds=2):
        self.c.ok('the clients wait', site.nodes.holds(lambda: all(x.is_waiting() for x in self.agents), seconds))

    def write_uncommitted(self, name, seed):
        """Below EAGER, the server has acknowledged these writes as unstable.  The file stays open."""
        self.must(('open', name, name, 'RDWR CREAT'))
        self.commit_due = time.monotonic() + EARLIEST_COMMIT_S
        self.must(('pwrite', name, 0, SIZE, seed))

    def check_lost(self, name, failed_at):
        """The failure must have come before the mount's own commit of write_uncommitted()."""
        sizes = [len(x.read_bytes()) for x in self.paths(name)]
        if any(sizes) and failed_at >= self.commit_due:
            self.c.skip('the cluster lacks the writes', 'this machine was too slow to prevent their commit')
        else:
            self.equal('the cluster lacks the writes', sizes, 0)


def lock_call(how):
    return 'lock', 'lock', 'posix', how, 0, 10, False


def is_locked(path):
    with opened(path) as fd:
        return error_of(fcntl.lockf, fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 10) == errno.EAGAIN


def calls_at(node, kind):
    return metric(f'{node.host}:{METRICS_PORT}', 'dfs_fs_calls_total', {'kind': kind})


def calls_during(kind, function):
    """{node: the number of such calls that its gateway has served meanwhile}"""
    before = {n: calls_at(n, kind) for n in site.nodes.nodes}
    function()
    return {n: calls_at(n, kind) - count for n, count in before.items()}


def evict_exports():
    for client in json.loads(site.nodes.must('clients', 'team', '-json'))['Clients']:
        if client['MountPoint'] == '/mnt':
            site.nodes.must('evict', 'team', client['Id'])


def an_open_sees_what_was_closed(c):
    with Clients(c) as clients:
        for seed in range(0, 9, 3):
            clients.write('f', seed)
            clients.check_stored('by a client', 'f', seed)
            for how, name, data in ('overwritten', 'f', content(seed + 1)), ('replaced', 'new', content(seed + 2)):
                clients.read('f')
                for path in clients.paths(name):
                    with opened(path) as fd:
                        os.write(fd, data)
                    if name != 'f':
                        path.rename(path.with_name('f'))
                clients.equal(f'{how} by another mount', clients.read('f'), summary(data))


def locks_exclude_other_mounts(c):
    with Clients(c) as clients:
        agent, path = clients.agents[-1], clients.paths('lock')[-1]
        agent.call('open', 'lock', 'lock', 'RDWR CREAT')
        c.equal('the lock of a client', (agent.call(*lock_call('exclusive')), is_locked(path)), (None, True))
        c.equal('its release', (agent.call(*lock_call('unlock')), is_locked(path)), (None, False))
        with opened(path) as fd:
            fcntl.lockf(fd, fcntl.LOCK_EX)
            c.equal('the lock of another mount', agent.call(*lock_call('shared')), 'EAGAIN')
            agent.begin('lock', 'lock', 'posix', 'exclusive', 0, 10, True)
            c.ok('a client waits for it', site.nodes.holds(agent.is_waiting, 1))
            os.write(fd, content(1))
        c.equal('and then sees its writes', (agent.result(), agent.call('pread', 'lock', 0, SIZE)), (None, summary(content(1))))
        c.ok('it has the lock', is_locked(path))
        agent.call('close', 'lock')
        c.ok('until it closes the file', eventually(lambda: not is_locked(path)))


def users_have_their_own_rights(c):
    with Clients(c, USER) as clients:
        for mode, group, left in (0o4777, 0, 0o777), (0o2777, 0, 0o777), (0o2767, 0, 0o767), (0o660, SHARED_GROUP, 0o660):
            name = f'{mode:o}'
            for path in clients.paths(name):
                path.touch()
                os.chown(path, 0, group)
                path.chmod(mode)
            clients.equal(f'a write with mode {name}', clients.write(name, 1, 10), None)
            clients.equal(f'it leaves {left:o}', [stat.S_IMODE(x.stat().st_mode) for x in clients.paths(name)], left)
        for path in clients.paths('private'):
            path.touch(0o600)
        clients.equal('the file of another user', clients.call('open', 'f', 'private', 'RDONLY'), 'EACCES')
        clients.equal('an owner changes an open file that is read-only', clients.errors(
            ('umask', 0o222), ('open', 'f', 'f', 'WRONLY CREAT'), ('pwrite', 'f', 0, 10, 1), ('ftruncate', 'f', 5), ('close', 'f')), None)


def a_small_file_takes_three_commits(c):
    for version in VERSIONS:
        script = f'for i in $(seq {SMALL_FILES}); do echo small >/nfs/{version}/small-{version}-$i; done'
        commits = sum(calls_during('change', lambda script=script: site.client.must(script)).values())
        c.ok(f'{commits:.0f} for {SMALL_FILES} files ({version})', SMALL_FILES <= commits <= 3 * SMALL_FILES)


def listing_responses():
    statistics = site.client.must('cat /proc/self/mountstats')
    return sum(int(count) for part in statistics.split('device ') if ' on /nfs/' in part for count in re.findall(r'READDIR\w*: (\d+)', part))


def check_listing(c, agent, version):
    names = agent.call('readdir', None)
    c.equal(f'it has all names ({version})', names if isinstance(names, str) else sorted(names) == NAMES, True)


def a_listing_takes_no_call_for_each_name(c):
    """A response takes two, and more if the emulator is so slow that the attributes of its entries expire meanwhile."""
    for version in VERSIONS:
        agent, before = site.client.agent(f'/nfs/{version}/names'), listing_responses()
        c.equal(f'the directory opens ({version})', agent.call('opendir', '.'), None)
        calls = sum(calls_during('read', functools.partial(check_listing, c, agent, version)).values())
        responses = listing_responses() - before
        c.ok(f'{calls:.0f} for {responses} responses ({version})', 0 < calls < len(NAMES) / 4)
        agent.end()


@contextlib.contextmanager
def work_in_progress(c):
    """Yields Clients with a listing and uncommitted writes.  The block interrupts the service, and lets them begin an fsync."""
    with Clients(c, top=EAGER) as clients:
        clients.write('closed', 1)
        site.client.must('echo 1 >/proc/sys/vm/drop_caches')
        clients.must(('opendir', '../names'))
        first = clients.call('readdir', 1)
        clients.write_uncommitted('open', 2)
        yield clients
        clients.equal('fsync succeeds', clients.results(), None)
        clients.check_stored('the open file is whole', 'open', 2)
        clients.equal('the working directory has the closed file', clients.read('closed'), summary(content(1)))
        site.client.must('echo 1 >/proc/sys/vm/drop_caches')
        rest = clients.call('readdir', None)
        clients.equal('the listing goes on', [b if isinstance(b, str) else sorted(a + b) == NAMES for a, b in zip(first, rest)], True)


def the_server_and_the_mount_restart(c):
    with work_in_progress(c) as clients:
        c.equal('the mount stops', site.server.stop_serving(), 0)
        clients.begin('fsync', 'open')
        clients.check_waiting()
        site.server.serve()


def the_address_moves_after_a_power_cut(c):
    second = NfsServer(o.dfs, site.network, 'second', site.keys).up()
    with work_in_progress(c) as clients:
        site.server.kill()
        clients.check_lost('open', time.monotonic())
        clients.begin('fsync', 'open')
        clients.check_waiting()
        site.server = second
        second.serve()
        second.take_address()


def the_mount_is_killed(c):
    with Clients(c, top=EAGER) as clients:
        clients.write('closed', 1)
        clients.write_uncommitted('open', 2)
        site.server.stop_daemon('mount', 'KILL')
        clients.check_lost('open', time.monotonic())
        clients.equal('requests fail', clients.call('mkdir', 'd'), 'EIO')
        clients.check_stored('a closed file is whole', 'closed', 1)
        site.server.must('umount -l /mnt')
        status, log = site.server.try_mount(), site.server.mount_log()
        c.ok('no mount starts under the running server', status and 'NFS server' in log, log)
        site.server.stop_threads()
        site.server.serve()
        clients.equal('fsync succeeds after a restart of both', clients.call('fsync', 'open'), None)
        clients.check_stored('the open file is whole', 'open', 2)


def delegations_must_be_off(c):
    site.server.must('echo 1 >/proc/sys/fs/leases-enable')
    c.ok('a running mount logs the change', site.server.wait_daemon('mount', 'grep leases-enable /tmp/mount.log') is None)
    site.server.stop_serving()
    status, log = site.server.try_mount(), site.server.mount_log()
    c.ok('a new one fails', status and 'fs.leases-enable' in log, log)
    site.server.must('echo 0 >/proc/sys/fs/leases-enable')
    site.server.serve()


def unsafe_exports_are_logged(c):
    server = site.server
    server.export('/mnt', 1, 'async')
    site.client.must('touch /nfs/3/logged')
    c.ok('async', server.wait_daemon('mount', 'grep "exported with async" /tmp/mount.log') is None)
    server.stop_serving()
    server.serve('rw')
    site.client.must('echo x >/nfs/3/without-the-option')
    c.ok('a mount without the option', server.wait_daemon('mount', 'grep -e "-o export" /tmp/mount.log') is None)
    server.stop_serving()
    server.serve()


def the_gateway_dies(c):
    changes = calls_during('change', (site.other / 'probe').touch)
    holder = max(changes, key=changes.get)
    with work_in_progress(c) as clients:
        holder.kill()
        clients.begin('fsync', 'open')
    site.nodes.up().converge()


def the_cluster_is_unavailable(c):
    with work_in_progress(c) as clients:
        for node in site.nodes.nodes:
            node.kill()
        clients.begin('mkdir', 'd')
        clients.check_waiting(20)
        site.nodes.up().converge()
        clients.equal('and go on', clients.results(), None)
        clients.begin('fsync', 'open')


def the_mount_loses_its_locks(c):
    with Clients(c) as clients:
        owner = clients.agents[-1]
        clients.must(('open', 'lock', 'lock', 'RDWR CREAT'), lock_call('exclusive'))
        evict_exports()
        c.ok('another mount can take them', not is_locked(clients.paths('lock')[-1]))
        clients.call('listdir', '.')
        clients.equal('changes fail', clients.call('mkdir', 'd'), 'EIO')
        clients.equal('so do writes', clients.errors(('pwrite', 'lock', 0, 10, 1), ('fsync', 'lock')), 'EIO')
        clients.equal('and nothing is written', [x.read_bytes() for x in clients.paths('lock')], b'')
        owner.call('close', 'lock')
        c.ok('until the locks are released', eventually(lambda: owner.call('mkdir', 'later') is None))
        clients.equal('then writes succeed', clients.write('f', 2), None)


def fill_nodes():
    """Leaves each 3 % of its disk, and returns whether all have noticed.  It must be repeated, because they then free some space."""
    for node in site.nodes.nodes:
        with opened(node.data + '/filler') as fd:
            space = os.fstatvfs(fd)
            if (blocks := space.f_bavail - space.f_blocks * 3 // 100) > 0:
                os.posix_fallocate(fd, os.fstat(fd).st_size, blocks * space.f_frsize)
    return not any(n.has_space() for n in site.nodes.nodes)


def space_runs_out(c, error):
    with Clients(c) as clients:
        clients.write('old', 1)
        if error == 'EDQUOT':
            site.nodes.must('set', 'team', '-quota=1k')
        else:
            site.nodes.wait('low space', fill_nodes)
        clients.equal('a write fails', clients.write('old', 2, 10 * SIZE), error)
        clients.equal('a removal works', clients.call('unlink', 'old'), None)
        if error == 'EDQUOT':
            site.nodes.must('set', 'team', '-quota=1t')
        else:
            for node in site.nodes.nodes:
                os.unlink(node.data + '/filler')
        site.nodes.wait('room for a name', lambda: not any(clients.call('open', 'empty', 'new', 'WRONLY CREAT')))
        clients.must(('close', 'empty'))
        site.nodes.wait('room for its content', lambda: not any(clients.write('new', 3)))
        clients.check_stored('writes work again', 'new', 3)


def a_late_fsync_reports_lost_writes(c, cause):
    """Meanwhile the mount's own commit fails, and the server closes the files of NFS 3.  Clients may also send the writes again."""
    with Clients(c, top=EAGER) as clients:
        clients.must(('open', 'lock', 'lock', 'RDWR CREAT'), lock_call('exclusive'))  # so an eviction drops all writes
        clients.write_uncommitted('f', 2)
        if cause == 'quota':
            site.nodes.must('set', 'team', '-quota=1k')
        else:
            evict_exports()
        failed_at = time.monotonic()
        site.server.must(f'sleep {2 * COMMIT_INTERVAL_S}')
        clients.call('close', 'lock')
        site.server.must('exportfs -f; echo 2 >/proc/sys/vm/drop_caches')
        clients.check_lost('f', failed_at)
        site.nodes.must('set', 'team', '-quota=1t')
        for version, error, path in zip(VERSIONS, clients.call('fsync', 'f'), clients.paths('f')):
            if error and cause != 'quota':
                c.equal(f'it reports the loss ({version})', error, 'EIO')
            else:
                c.ok(f'it succeeds, and the file is whole ({version})', not error and path.read_bytes() == content(2))
        clients.call('close', 'f')
        clients.equal('the file can be saved again', clients.write('f', 3), None)


def the_cluster_is_backed_up_and_restored(c):
    backup, nodes = temp_dir(), site.nodes
    with Clients(c, top=EAGER) as clients:
        clients.write('saved', 1)
        clients.write_uncommitted('open', 2)
        status, text = run([o.dfs, 'backup', '-master=' + nodes.masters, backup])
        c.ok('the backup', status == 0, text)
        clients.equal('clients notice nothing', clients.call('close', 'open'), None)
        clients.write('later', 3)
        clients.must(*(('open', name, name, 'RDONLY') for name in ('saved', 'later')))
        site.server.stop_serving()
        site.other.unmount()
        for node in nodes.nodes:
            empty_directory(node.wipe().data)
        status, text = run([o.dfs, 'restore', backup, f'-dir={nodes[0].data}', f'-mdir={nodes[0].mdir}'])
        c.ok('the restore', status == 0, text)
        nodes.start().settled()
        nodes.repair_now()
        site.other.up()
        for i in range(SMALL_FILES):  # none may get the id of a lost file
            (site.other / f'after-{i}').write_text('new')
        site.server.serve()
        site.client.must('echo 1 >/proc/sys/vm/drop_caches')
        clients.equal('a restored file keeps its handle', clients.call('pread', 'saved', 0, SIZE), summary(content(1)))
        clients.equal('that of a later one is stale', clients.call('pread', 'later', 0, SIZE), 'ESTALE')
    site.client.unmount(EAGER)
    site.client.mount(top=EAGER, options=['write=wait'])
    clients.equal('a new mount has the names of the backup',
                  [site.client.must(f'ls "{EAGER}/{version}/{c.name} {version}"').split() for version in VERSIONS], ['open', 'saved'])


def create_names():
    (site.other / 'names').mkdir()
    for name in NAMES:
        os.mknod(site.other / 'names' / name)


CASES = [an_open_sees_what_was_closed, locks_exclude_other_mounts, users_have_their_own_rights, a_small_file_takes_three_commits,
         (a_late_fsync_reports_lost_writes, 'quota'), (a_late_fsync_reports_lost_writes, 'eviction'),
         the_server_and_the_mount_restart, the_address_moves_after_a_power_cut, the_mount_is_killed, delegations_must_be_off,
         the_gateway_dies, the_cluster_is_unavailable, the_mount_loses_its_locks, (space_runs_out, 'EDQUOT'), (space_runs_out, 'ENOSPC'),
         the_cluster_is_backed_up_and_restored, a_listing_takes_no_call_for_each_name, unsafe_exports_are_logged]

with nfs_site(o.dfs, checks, options=['lookupcache=positive']) as site:
    site.client.mount(top=EAGER, options=['write=wait'])
    create_names()
    run_cases(checks, CASES)
checks.done()

#!/usr/bin/env python3
"""`dfs umount` and umount.fuse.dfs: containers, outages, lost changes, other users, and mounts without a socket.
It cannot be simulated, because it mounts.
tier: gate"""
import errno
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs import mounts
from kit.fs.mounts import AS_USER, NOBODY, covered, error_of, isolate, mount_point, opened, own_devices, table_entry
from kit.fs.servers import FsServer
from kit.fs.traffic import isolate_network
from kit.fs.users import frozen, outage_with_write
from kit.system import run, temp_dir
from kit.wait import eventually, wait_for

o = arguments(__doc__)
checks = Checks()
isolate(checks)
# -shutdown reaches all mounts of these two namespaces, and must find only those of this script.
isolate_network()
subprocess.run(['umount', '--all', '--lazy', '--internal-only', '--no-canonicalize', '--no-mtab', '--types', 'fuse.dfs'], check=False)
assert ' fuse.dfs ' not in pathlib.Path('/proc/self/mounts').read_text()
WRITEBACK = ['-o', 'writeback']
FILES = {str(i): str(i) * 100 for i in range(100)}
WRITTEN = 100_000
CONTAINER = '"$1" mount -master="$2" -o writeback home "$3" && cp -r "$4" "$3/$5" && exec "$1" umount "$3"'


class Mount(mounts.Mount):
    """It is up when it listens, which is a moment after it has mounted."""

    def up(self):
        super().up().wait('its socket', lambda: sockets_of(self))
        return self


def dfs_umount(*words, wrap=(), dfs=o.dfs):
    return run([*wrap, dfs, 'umount', *map(str, words)], cwd='/')


def fails(c, what, result, status, text):
    c.ok(what, result[0] == status and text in result[1], result)


def fill(top):
    top.mkdir()
    for name, text in FILES.items():
        (top / name).write_text(text)
    return top


def is_filled(name):
    return (other / name).is_dir() and {path.name: path.read_text() for path in (other / name).iterdir()} == FILES


def clients(path):
    return [x['Id'] for x in json.loads(server.must('clients', 'home', '-json'))['Clients'] if x['MountPoint'] == str(path)]


def exit_status(mount):
    mount.running = False
    return mount.p.wait()


def crash(mount):
    """Ends its process at once, if that still runs.  The eviction spares other mounts the wait for its leases."""
    mount.p.kill()
    exit_status(mount)
    for client in clients(mount.path):
        server.fs('evict', 'home', client)


def outage_with_writes(mount, name):
    return outage_with_write(server, mount / name, WRITTEN)


def containers_leave_their_files(c, runs):
    """The kernel kills the mount's process when the first one of its PID namespace ends."""
    source, path = fill(pathlib.Path(temp_dir(), 'source')), mount_point()
    names = [f'container {i} of {runs}' for i in range(runs)]
    results = {run(['unshare', '--mount', '--pid', '--kill-child', '--mount-proc', 'sh', '-c', CONTAINER, 'sh', o.dfs, server.masters, path,
                    source, name]) for name in names}
    c.equal('each succeeds', results, {(0, '')})
    c.equal('no mount is left at the gateway', clients(path), [])
    c.equal('incomplete copies', [name for name in names if not is_filled(name)], [])


def bad_requests_change_nothing(c):
    fails(c, 'no directory', dfs_umount(), 2, 'name one directory')
    fails(c, 'two', dfs_umount(other.path, other.path), 2, 'name one directory')
    fails(c, 'a directory and -shutdown', dfs_umount('-shutdown', other.path), 2, 'name no directory')
    with covered(temp_dir(), '-t', 'tmpfs', 'tmpfs') as foreign:
        for path in '', temp_dir(), foreign, foreign / 'missing':
            fails(c, 'no mount of dfs', dfs_umount(path), 1, 'no dfs file system is mounted there')
    with opened(other / 'open'):
        fails(c, 'a busy mount', dfs_umount(other.path), 1, 'it is busy')
    c.ok('stays', other.is_mounted())


def a_link_or_a_slash_names_the_mount(c):
    for what in 'link', 'slash':
        with Mount(server, 'home') as a:
            (link := a.path.parent / 'link').symlink_to(a.path)
            c.equal(what, (dfs_umount(link if what == 'link' else f'{a.path}/'), exit_status(a)), ((0, ''), 0))


def it_fails_in_an_outage_and_can_be_repeated(c):
    with Mount(server, 'home', WRITEBACK) as a:
        with frozen(a):
            fails(c, 'a stopped process', dfs_umount('-timeout=200ms', a.path), 1, 'stays mounted: its process does not respond')
        with outage_with_writes(a, 'outage'):
            a.wait('the reason', lambda: 'the cluster has not responded' in dfs_umount('-timeout=1s', a.path)[1])
            fails(c, 'it fails', dfs_umount('-timeout=200ms', a.path), 1, 'stays mounted')
            fails(c, 'so does -shutdown', dfs_umount('-timeout=200ms', '-shutdown'), 1, 'has a problem')
            c.ok('the mount stays', a.is_mounted())
        c.equal('afterwards', (dfs_umount(a.path), exit_status(a)), ((0, ''), 0))
    c.equal('the writes', (other / 'outage').stat().st_size, WRITTEN)


def an_outage_without_changes_is_no_error(c):
    with Mount(server, 'home', WRITEBACK) as a, frozen(server):
        c.equal('the command and the process', (dfs_umount(a.path), exit_status(a)), ((0, ''), 0))


def it_reports_lost_changes(c):
    with Mount(server, 'home') as a:
        crash(a)
        fails(c, 'a killed process', dfs_umount(a.path), 1, 'is unmounted, but its process has ended')
        c.equal('is unmounted', table_entry(a.path), None)
    with Mount(server, 'home') as a:
        with outage_with_writes(a, 'given up'):
            a.p.terminate()
            a.wait('the stop', lambda: error_of(os.getxattr, a.path, 'security.any') == errno.ENOTCONN)
            command = subprocess.Popen([o.dfs, 'umount', a.path], stderr=subprocess.PIPE, text=True)
            a.wait('the command', lambda: len(sockets_of(a)) == 2)
            a.running = False
            wait_for('the second signal', lambda: a.p.terminate() or a.p.poll() is not None)
        output = command.communicate()[1]
        fails(c, 'a second signal', (command.returncode, output), 1, 'give up')


def it_reports_a_rejected_change(c):
    def has_dropped_changes():
        """Whether the mount was stopped before its next batch, which a busy machine may prevent."""
        with Mount(server, 'home', WRITEBACK) as a:
            client, = clients(a.path)
            fill(a / client)
            with frozen(a):
                server.must('evict', 'home', client)
            status, output = dfs_umount(a.path)
            assert status == exit_status(a) == (not is_filled(client)), output
            return 'is unmounted, but changes were lost' in output

    c.ok('it unmounts, and fails', eventually(has_dropped_changes))


def an_earlier_failure_is_reported(c, when):
    """Nobody has got the error.  A command that finds the mount busy does not use it up."""
    key_file = os.path.join(temp_dir(), 'key')
    key = json.loads(server.must('key', 'new', 'home', '-json', '-keyFile=' + key_file))['Id']
    with Mount(server, 'home', ['-keyFile=' + key_file]) as a:
        with opened(a.path, os.O_PATH):
            with outage_with_writes(a, when):
                if when == 'between two attempts':
                    a.wait('a first attempt', lambda: 'bytes are not committed' in dfs_umount('-timeout=1s', a.path)[1])
                a.freeze()
            server.must('key', 'rm', 'home', key)
            a.thaw()
            a.wait('the rejection', lambda: error_of(os.mkdir, a / 'rejected') == errno.EACCES)
            for attempt in 'one attempt', 'another':
                fails(c, attempt, dfs_umount(a.path), 1, 'stays mounted: changes were lost')
        fails(c, 'the last', dfs_umount(a.path), 1, 'is unmounted, but changes were lost')
        exit_status(a)


def a_bind_mount_keeps_the_process(c):
    with Mount(server, 'home', WRITEBACK) as a, covered(mount_point(), '--bind', a.path) as bound:
        fill(a / 'bound')
        c.equal('the command does not wait for it',
                (dfs_umount(a.path), table_entry(a.path), (bound / 'bound/1').exists()), ((0, ''), None, True))
        crash(a)
    c.ok('but for its changes', is_filled('bound'))


def sockets_of(mount):
    """The names of its listener and of the connections to it."""
    prefix = f'@dfs-mount/{table_entry(mount.path)["device"].split(":")[1]}/'
    return [x for x in pathlib.Path('/proc/net/unix').read_text(errors='replace').split() if x.startswith(prefix)]


def only_root_and_the_owner_unmount(c):
    path = mount_point()
    dfs = shutil.copy(o.dfs, path.parent)
    os.chown(path, NOBODY, NOBODY)
    (other / 'users').mkdir()
    os.chown(other / 'users', NOBODY, NOBODY)
    source = shutil.copytree(fill(pathlib.Path(temp_dir(), 'source')), path.parent / 'source')
    fails(c, "root's mount", dfs_umount(other.path, wrap=AS_USER, dfs=dfs), 1, 'another user has mounted it')
    fails(c, '-shutdown', dfs_umount('-shutdown', wrap=AS_USER, dfs=dfs), 1, 'only root')
    server.must('key', 'new', 'home', f'-keyFile={(key := path.parent / "key")}')
    os.chown(key, NOBODY, NOBODY)
    with own_devices():
        for who, wrap in ('the owner', AS_USER), ('root', []):
            c.equal('a mount', run([*AS_USER, dfs, 'mount', f'-keyFile={key}', *WRITEBACK, 'home/users', path], cwd='/'), (0, ''))
            run([*AS_USER, 'cp', '-r', source, path / who])
            c.equal(who, (dfs_umount(path, wrap=wrap, dfs=dfs), table_entry(path), clients(path)), ((0, ''), None, []))
            c.ok('its files', is_filled('users/' + who))


def the_socket_rejects_bad_messages(c):
    for message in b'x', bytes(24), b'\xff' * 4096:
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as s:
            s.connect('\0' + sockets_of(other)[0][1:])
            s.send(message)
            c.equal(f'{len(message)} bytes', (s.recv(100), (other / 'alive').write_text('x')), (b'', 1))


def a_mount_without_a_socket_is_synced(c):
    """The command runs in another network namespace."""
    wrap = ['unshare', '--net']
    for words in ['-shutdown'], []:
        with mounts.Mount(server, 'home', WRITEBACK) as a:
            with frozen(a):
                fails(c, 'not while it is stopped', dfs_umount('-timeout=200ms', *words or [a.path], wrap=wrap), 1, 'does not respond')
            fill(a / f'without a socket {words}')
            c.equal('the command', dfs_umount(*words or [a.path], wrap=wrap), (0, ''))
            crash(a)
        c.ok('its files outlive a kill', is_filled(f'without a socket {words}'))


def a_users_socket_does_not_speak_for_a_mount(c):
    """The socket has the name of root's mount, whose own is in another network namespace.  It reports progress without end."""
    code = f"""import os, socket, struct, sys
os.setuid({NOBODY}); s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET); s.bind('\\0dfs-mount/' + sys.argv[1] + '/1'); s.listen()
print(flush=True); command = s.accept()[0]
while True: command.send(struct.pack('IiQQ', 3, 0, 1, 0))"""
    with Mount(server, 'home', WRITEBACK) as a:
        words = ['unshare', '--net', sys.executable, '-c', code, table_entry(a.path)['device'].split(':')[1]]
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as user, frozen(a):
            user.stdout.readline()
            result = dfs_umount('-timeout=200ms', '-shutdown', wrap=['nsenter', f'--net=/proc/{user.pid}/ns/net'])
            user.kill()
        fails(c, 'the mount itself is asked', result, 1, f"the mount on '{a.path}' has a problem")


def a_bound_file_is_synced(c):
    (other / 'bound file').touch()
    (path := pathlib.Path(temp_dir(), 'file')).touch()
    subprocess.run(['mount', '--bind', other / 'bound file', path], check=True)
    c.equal('without a socket', (dfs_umount(path, wrap=['unshare', '--net']), table_entry(path)), ((0, ''), None))


def a_shutdown_commits_and_ends_the_buffering(c):
    with Mount(server, 'home', WRITEBACK) as a, Mount(server, 'home', WRITEBACK) as b:
        fill(a / 'before')
        c.equal('the command', dfs_umount('-shutdown'), (0, ''))
        crash(a)
        fill(b / 'after')
        crash(b)
    c.equal('the files outlive a kill', (is_filled('before'), is_filled('after')), (True, True))


def the_helper_waits_but_does_not_hang(c):
    sbin = pathlib.Path(temp_dir())
    (sbin / 'umount.fuse.dfs').symlink_to(o.dfs)

    def umount(*words):
        with covered(os.path.realpath('/sbin'), '--bind', sbin):
            return run(['umount', '-c', *words])

    with Mount(server, 'home', WRITEBACK) as a:
        with opened(a / 'open'):
            fails(c, 'a busy mount', umount(a.path), 32, 'busy')
        fill(a / 'helper')
        status, output = umount(a.path)
        crash(a)
        c.equal('as systemd calls it', (status, table_entry(a.path)), (0, None))
    c.ok('the files outlive a kill, unless its time was up', is_filled('helper') or 'warning' in output)
    for words, warns in ([], True), (['-l'], False):
        with Mount(server, 'home') as a:
            with outage_with_writes(a, f'helper {words}'):
                status, output = umount(*words, a.path)
                c.equal(f'{words} in an outage', (status, 'warning' in output, table_entry(a.path)), (0, warns, None))
            c.equal('the process commits later', (exit_status(a), (other / f'helper {words}').stat().st_size), (0, WRITTEN))


def also_fifty_containers(c):
    containers_leave_their_files(c, 50)


with FsServer(o.dfs).up() as server, Mount(server, server.create('home')) as other:
    run_cases(checks, [(containers_leave_their_files, 3), also_fifty_containers, bad_requests_change_nothing,
                       a_link_or_a_slash_names_the_mount, it_fails_in_an_outage_and_can_be_repeated, an_outage_without_changes_is_no_error,
                       it_reports_lost_changes, it_reports_a_rejected_change,
                       *((an_earlier_failure_is_reported, when) for when in ('before any attempt', 'between two attempts')),
                       a_bind_mount_keeps_the_process, only_root_and_the_owner_unmount, the_socket_rejects_bad_messages,
                       a_mount_without_a_socket_is_synced,
                       a_users_socket_does_not_speak_for_a_mount, a_bound_file_is_synced,
                       a_shutdown_commits_and_ends_the_buffering, the_helper_waits_but_does_not_hang])
checks.done()

#!/usr/bin/env python3
"""`dfs mount` and mount.dfs: bad command lines, the background, options, snapshots, an ordinary user, fstab, remounts,
and a missing libfuse."""
import concurrent.futures
import contextlib
import errno
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs import trees
from kit.fs.mounts import AS_USER, NOBODY, Mount, covered, error_of, force_unmount, isolate, mount_point, own_devices, processes_of, table_entry
from kit.fs.servers import FsGateway, FsServer
from kit.keys import Keys
from kit.node import Server
from kit.process import Process
from kit.system import free_port, run, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)


def dfs_mount(*words, wrap=(), dfs=o.dfs):
    """It returns only if the process in the background has closed its output."""
    return run([*wrap, dfs, 'mount', '-master=' + server.masters, *map(str, words)], cwd='/')


def fails(c, what, result, status, words):
    c.ok(what, result[0] == status and words in result[1] and result[1].count('\n') == 1, result)


def is_gone(path):
    return eventually(lambda: not processes_of(path)) and table_entry(path) is None


def a_bad_command_line_fails_with_one_line(c):
    path = mount_point()
    (path.parent / 'file').touch()
    for words, status, text in (
            (['home'], 2, 'name a file system and a directory'), (['home', path, 'more'], 2, 'name a file system and a directory'),
            *(([name, path], 2, 'does not name a file system') for name in ('', '/home', 'a b', 'n' * 64, 'home@', 'home@check:1')),
            (['home', path, '-o', 'ro,fast'], 2, "unknown mount option 'fast'"), (['home', path / 'none'], 1, 'No such file'),
            (['home', ''], 1, 'No such file'), (['home', path.parent / 'file'], 1, 'Not a directory'),
            (['home/web@monday', path], 1, "write 'home@monday/web'"), (['fs://other', path], 1, "there is no file system 'other'"),
            (['other', path], 1, "there is no file system 'other'"), (['home@never', path], 1, "there is no snapshot 'home@never'"),
            (['home/none', path], 1, 'No such file'), (['home/hello', path], 1, 'Not a directory'),
            (['home/' + 'n' * 256, path], 1, 'too long'), (['9333:/home', path], 2, '9333'),
            ([f'127.0.0.1:{free_port()}:/home', path], 1, '127.0.0.1')):
        fails(c, ' '.join(map(str, words))[:60], dfs_mount(*words), status, text)
    c.ok('nothing is left', is_gone(path) and str(path) not in server.must('clients', 'home'))


def a_cluster_without_a_gateway_is_an_error(c):
    path, other = mount_point(), Server(o.dfs)
    fails(c, 'if none has ever run', dfs_mount(f'{other.full}:/home', path), 1, 'gateway')
    other.abort()
    with FsServer(o.dfs).up() as other:
        other.create('home')
        other.end()
        other.spawn([x for x in other.command_line() if x != '-fs'])
        other.wait('the master', lambda: other.status().get('IsLeader'))
        fails(c, 'if none is running', dfs_mount(f'{other.full}:/home', path), 1, 'gateway')
        other.end()
        booting = Process([o.dfs, 'mount', '-timeout=10m', f'{other.full}:/home', path], temp_dir(), 'booting')
        other.up()
        c.equal('with -timeout it waits for the cluster', (booting.p.wait(PATIENCE_S), booting.output(), os.listdir(path)), (0, '', []))
        force_unmount(path)
        c.ok('it ends', is_gone(path))


def a_wait_is_explained_on_a_terminal(c):
    other = Server(o.dfs)
    with FsGateway(o.dfs, other.full).up() as gateway:
        gateway.create('home')
        gateway.freeze()
        screen, terminal = os.openpty()
        with subprocess.Popen([o.dfs, 'mount', '-foreground', f'{other.full}:/home', mount_point()], stderr=terminal) as waiting:
            os.close(terminal)
            text = os.read(screen, 4096).decode()
            waiting.kill()
        os.close(screen)
        c.ok('while the gateway hangs', 'waiting for the gateway' in text, text)
    other.abort()


def a_wrong_key_is_an_error(c):
    keys, wrong = Keys(o.dfs), Keys(o.dfs)
    with FsServer(o.dfs, [keys.option], keys.env).start() as other:
        other.wait('a file system', lambda: other.fs('create', 'home', keys.option)[0] == 0)
        fails(c, 'without a key', dfs_mount(f'{other.full}:/home', mount_point()), 1, 'key')
        fails(c, 'with another', dfs_mount(f'{other.full}:/home', mount_point(), wrong.option), 1, 'key')
        m = Mount(other, 'home', ['-security=security.toml'], keys.env)
        m.directory = keys.directory
        with m:
            m.p.send_signal(signal.SIGHUP)
            c.ok('a relative path is found again', m.says('security settings reloaded'), m.log_text())
            (m / 'f').write_bytes(bytes(100000))
        with Mount(other, 'home', [keys.option], keys.env) as m:
            c.ok('the right one works', (m / 'f').read_bytes() == bytes(100000))


def the_mount_goes_into_the_background(c, stop):
    path = mount_point()
    with own_devices() as log:
        c.equal('the command returns', dfs_mount('home', path), (0, ''))
        c.equal('the files can be read', (path / 'hello').read_text(), 'hello')
        line = next(x for x in iter(lambda: log.recv(4096).decode(), '') if 'mounted' in x)
        pid = int(re.fullmatch(rf"<30>.* dfs-mount\[(\d+)\]: .* mounted 'home' on '{path}'", line)[1])
        c.equal('it has left its session', os.getsid(pid), pid)
        run(['umount', path]) if stop == 'umount' else os.kill(pid, getattr(signal, stop))
        if stop == 'SIGKILL':
            c.ok('it fails its users', eventually(lambda: error_of(os.stat, path) == errno.ENOTCONN))
            fails(c, 'a new mount says what to do', dfs_mount('home', path), 1, '`umount`')
            run(['umount', path])
        c.ok('no process and no mount is left', is_gone(path))


def a_lazy_unmount_spares_the_next_mount(c):
    with Mount(server, 'home') as first:
        busy = os.open(first, os.O_PATH)
        run(['umount', '--lazy', first.path])
        c.equal('a second mount on the path', dfs_mount('home/dir', first.path), (0, ''))
        c.equal('the first one ends', first.end(), 0)
        os.close(busy)
        c.equal('the second one stays', os.listdir(first), ['inside'])


def options_reach_the_kernel(c):
    with Mount(server, 'home//dir/', ['-o', 'ro,suid', '-o', 'dev,noexec,noallow_other,defaults,_netdev,x-systemd.automount']) as m:
        options = table_entry(m.path)['options']
        c.ok('in the table', {'ro', 'noexec', 'default_permissions'} <= options and not {'nosuid', 'nodev', 'allow_other'} & options, options)
        c.equal('a directory, read-only', (os.listdir(m), error_of((m / 'new').touch)), (['inside'], errno.EROFS))


def a_snapshot_stays_as_it_was(c):
    with Mount(server, server.create('changing')) as m:
        before = trees.describe(trees.build(m / 'tree', random.Random(1)))
        server.must('snapshot', 'changing@monday')
        shutil.rmtree(m / 'tree')
    with Mount(server, 'changing@monday/tree') as m:
        c.equal('its tree', trees.differences(m, before, ignored=()), [])
        c.equal('it is read-only', error_of((m / 'new').touch), errno.EROFS)


def an_ordinary_user_mounts(c):
    path = mount_point()
    dfs = shutil.copy(o.dfs, path.parent)
    key = shutil.copy(server.key_file.path(), path.parent)
    os.chown(key, NOBODY, NOBODY)
    with_key = [*AS_USER, 'env', f'DFS_KEY_PATH={key}']
    with own_devices():
        fails(c, 'not on the directory of another', dfs_mount('home', path, wrap=with_key, dfs=dfs), 1, 'no write access')
        os.chown(path, NOBODY, NOBODY)
        for stop in ('fusermount3', 'SIGTERM'):
            c.equal('on its own', dfs_mount('home', path, wrap=with_key, dfs=dfs), (0, ''))
            c.equal('it can read', run([*AS_USER, 'cat', path / 'hello']), (0, 'hello'))
            c.equal('others cannot', error_of(os.listdir, path), errno.EACCES)
            if stop == 'fusermount3':
                run([*AS_USER, 'fusermount3', '-u', path])
            else:
                for pid in processes_of(path):
                    error_of(os.kill, pid, signal.SIGTERM)  # the mount's child may have ended with it
            c.ok(f'{stop} unmounts', is_gone(path))


def it_warns_of_the_kernels_timeout(c):
    """Only this script sees the settings, so the kernel does not apply them."""
    with covered('/proc/sys/fs', '-t', 'tmpfs', 'tmpfs') as settings:
        (settings / 'fuse').mkdir()
        for default, most, want in (None, None, []), (0, 0, []), (60, 0, [('60', 'default')]), (0, 90, [('90', 'max')]), \
                                   (60, 90, [('60', 'default')]), (60, 1, [('15', 'max')]):
            if default is not None:
                (settings / 'fuse/default_request_timeout').write_text(f'{default}\n')
                (settings / 'fuse/max_request_timeout').write_text(f'{most}\n')
            status, output = dfs_mount('home', path := mount_point())
            warnings = re.findall(r'warning: .* (\d+) seconds; .* fs\.fuse\.(\w+)_request_timeout', output)
            c.equal(f'{default} and {most}', (status, warnings, run(['umount', path])[0]), (0, want, 0))


def fstab_mounts(c):
    path, sbin = mount_point(), pathlib.Path(temp_dir())
    (sbin / 'mount.dfs').symlink_to(o.dfs)
    source, helper = f'{server.masters},{server.masters}:/home' + '/dir', sbin / 'mount.dfs'
    (sbin / 'fstab').write_text(f'{source} {path} dfs ro,_netdev,nofail,x-systemd.mount-timeout=80,bufferMB=32 0 0\n')
    with covered(os.path.realpath('/sbin'), '--bind', sbin):
        for _ in range(2):
            c.equal('mount -a', run(['mount', '--no-mtab', '--all', '--fstab', sbin / 'fstab']), (0, ''))
    entry = table_entry(path)
    c.equal('it is mounted', (entry['source'], 'ro' in entry['options'], os.listdir(path)), (source, True, ['inside']))
    c.ok('only once', run(['umount', path])[0] == 0 and is_gone(path))
    c.equal('-f mounts nothing', (run([helper, source, path, '-fnv', '-o', 'rw']), table_entry(path)), ((0, ''), None))
    fails(c, 'an unknown option', run([helper, source, path, '-o', 'rw,fast']), 1, "'fast'")
    fails(c, 'a bad value', run([helper, source, path, '-o', 'bufferMB=x']), 1, 'bufferMB')
    fails(c, 'a missing word', run([helper, source]), 1, 'usage')
    fails(c, 'an unknown name', run([helper, f'{server.masters}:/other', path]), 32, "'other'")
    c.equal('-s ignores an unknown option', (run([helper, source, path, '-s', '-o', 'fast']), run(['umount', path])), ((0, ''), (0, '')))


def new_key(*options):
    path = os.path.join(temp_dir(), 'key')
    server.must('key', 'new', 'home', '-keyFile=' + path, *options)
    return path


@contextlib.contextmanager
def fstab_with(path, options):
    """Yields a function that runs mount(8) with the helpers installed, and with one line in fstab."""
    sbin = pathlib.Path(temp_dir())
    for name in ('mount.dfs', 'mount.fuse.dfs'):
        (sbin / name).symlink_to(o.dfs)
    (sbin / 'fstab').write_text(f'{server.masters}:/home {path} dfs {options} 0 0\n')
    with covered(os.path.realpath('/sbin'), '--bind', sbin):
        yield lambda *words: run(['mount', '--no-mtab', '--fstab', sbin / 'fstab', *words])


def a_remount_changes_the_flags(c, access):
    path = mount_point()
    with fstab_with(path, 'ro' + (f',keyFile={new_key()}' if access == 'with a key' else '')) as mount:
        fails(c, 'not before the mount', mount('-o', 'remount', path), 32, 'no dfs file system is mounted')
        c.equal('it begins read-only', (mount(path), error_of((path / 'new').touch)), ((0, ''), errno.EROFS))
        c.equal('rw', (mount('-o', 'remount,rw', path), error_of((path / 'new').write_bytes, bytes(100000))), ((0, ''), 0))
        c.ok('the list of clients shows that', re.search(rf'{path} .*\brw\b', server.must('clients', 'home')))
        with open(path / 'new', 'a'):
            fails(c, 'not ro while a file is written', mount('-o', 'remount,ro', path), 32, 'open for writing')
        c.equal('ro', (mount('-o', 'remount,ro', path), error_of((path / 'new').unlink)), ((0, ''), errno.EROFS))
        for words, want in (('noexec,sync', {'ro', 'noexec', 'sync'}), ('rw', {'noexec', 'sync'}), ('exec,async', set())):
            result = mount('--options-source=mtab', '-o', 'remount,' + words, path)
            flags = table_entry(path)['options'] & {'ro', 'noexec', 'sync', 'nosuid', 'nodev'}
            c.equal(f'{words} without fstab', (result, flags), ((0, ''), want | {'nosuid', 'nodev'}))
        c.equal('suid', (mount('-o', 'remount,rw,o=suid', path), 'nosuid' in table_entry(path)['options']), ((0, ''), False))
        fails(c, 'allow_other is fixed', mount('-o', 'remount,noallow_other', path), 32, 'allow_other')
    (path / 'new').unlink()
    c.ok('one umount is enough', run(['umount', path])[0] == 0 and is_gone(path))


def a_remount_gives_no_rights(c):
    server.must('snapshot', 'home@fixed')
    for what, source, options in (('a snapshot', 'home@fixed', []), ('a read-only key', 'home', ['-keyFile=' + new_key('-readOnly')])):
        with Mount(server, source, options) as m:
            fails(c, 'remount,rw', dfs_mount('home', m.path, '-o', 'remount,rw'), 1, 'is read-only')
            subprocess.run(['mount', '--internal-only', '-o', 'remount,rw', m.path], check=True)
            errors = {error_of(os.open, m / 'hello', os.O_WRONLY), error_of(os.unlink, m / 'hello'), error_of(os.mkdir, m / 'new')}
            c.equal(f'{what} stays read-only', errors, {errno.EROFS})


def mounts_do_not_stack(c):
    path = mount_point()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        results = list(pool.map(lambda _: dfs_mount('home', path), range(4)))
    c.equal('one of four simultaneous commands mounts', sorted(status for status, _ in results), [0, 1, 1, 1])
    (path.parent / 'link').symlink_to(path)
    for words in (['home', path], ['home/dir', path.parent / 'link'], ['home', f'{path}/', '-keyFile=' + new_key()]):
        fails(c, 'a later one fails', dfs_mount(*words), 1, "'home' is already mounted")
    with covered(path.parent, '-t', 'tmpfs', 'tmpfs'):
        path.mkdir()
        c.equal('a hidden mount does not count', (dfs_mount('home', path), run(['umount', path])), ((0, ''), (0, '')))
    c.ok('one umount is enough', run(['umount', path])[0] == 0 and is_gone(path))
    c.ok('no client is left', str(path) not in server.must('clients', 'home'))


def harmless_options_of_nfs_are_accepted(c):
    path = mount_point()
    options = 'hard,intr,bg,nfsvers=4.1,proto=tcp,port=2049,rsize=1048576,timeo=600,actimeo=30,nolock,sec=sys,lookupcache=all,strictatime'
    with fstab_with(path, options) as mount:
        for word in ('soft', 'noac', 'actimeo=0', 'sec=krb5p'):
            fails(c, f'{word} is not harmless', mount('-o', word, path), 1, f"'{word}' is not supported: ")
        c.equal('the line mounts', (mount(path), run(['umount', path])), ((0, ''), (0, '')))


def only_a_mount_needs_libfuse(c):
    with Mount(server, 'home') as m:
        library = re.search(r'/\S*libfuse3\S*', pathlib.Path(f'/proc/{m.pid}/maps').read_text())[0]
    with covered(library, '--bind', '/dev/null'):
        fails(c, 'it names the package', dfs_mount('home', mount_point()), 1, 'fuse3')
        c.equal('other commands work', server.fs('ls')[0], 0)


with FsServer(o.dfs).up() as server:
    with Mount(server, server.create('home')) as home:
        (home / 'hello').write_text('hello')
        (home / 'dir/inside').mkdir(parents=True)
    run_cases(checks, [
        a_bad_command_line_fails_with_one_line, a_cluster_without_a_gateway_is_an_error, a_wrong_key_is_an_error,
        *((the_mount_goes_into_the_background, stop) for stop in ('umount', 'SIGTERM', 'SIGKILL')), a_lazy_unmount_spares_the_next_mount,
        options_reach_the_kernel, a_snapshot_stays_as_it_was, an_ordinary_user_mounts, fstab_mounts, only_a_mount_needs_libfuse,
        (a_remount_changes_the_flags, 'without a key'), (a_remount_changes_the_flags, 'with a key'), a_remount_gives_no_rights,
        mounts_do_not_stack, harmless_options_of_nfs_are_accepted, a_wait_is_explained_on_a_terminal, it_warns_of_the_kernels_timeout])
checks.done()

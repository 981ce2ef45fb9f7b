#!/usr/bin/env python3
"""What pods and other containers expect of a volume: access modes, fsGroup, outages, SELinux contexts, id mappings, and their groups.
It cannot be simulated, because it mounts."""
import contextlib
import ctypes
import errno
import os
import pathlib
import struct
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.acls import ACCESS, encode, set_acl
from kit.fs.csi import FILE_SYSTEM, Controller, NodeDriver, SecureServer, capability
from kit.fs.mounts import Mount, c_call, error_of, isolate, kernel_version, mount_point, opened
from kit.grpc_client import message
from kit.grpcio import Code
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S, eventually, wait_for

o = arguments(__doc__)
checks = Checks()
isolate(checks)
ONE_POD, ONE_NODE = 6, 7
OWN_PID_NAMESPACE = ['unshare', '--pid', '--kill-child']


@contextlib.contextmanager
def published(volume, driver=None, **more):
    path, driver = mount_point(), driver or node
    driver.publish(volume, path, **more).result()
    try:
        yield path
    finally:
        driver.unpublish(volume, path).result()


def key_option(cluster, source, *options):
    option = f'-keyFile={temp_dir()}/key'
    cluster.must('key', 'new', source, option, *options)
    return option


def succeeds(command, group, groups=()):
    """As user 1000."""
    return subprocess.run(command, user=1000, group=group, extra_groups=groups, capture_output=True, timeout=PATIENCE_S).returncode == 0


def owners(*paths):
    return [(x.stat().st_gid, x.stat().st_mode & 0o7777) for x in paths]


def access_modes_are_enforced(c):
    def outcome(driver, volume, mode):
        path = mount_point()
        code = driver.publish(volume, path, use=capability(mode)).code()
        driver.unpublish(volume, path).result()
        return code
    volume, other = controller.new_volume('once', use=capability(ONE_NODE)), controller.new_volume('other', use=capability(ONE_POD))
    with NodeDriver(o.dfs, key, '-nodeId=second') as second:
        for mode, on_same_node in (ONE_NODE, Code.OK), (ONE_POD, Code.FAILED_PRECONDITION):
            with published(volume, use=capability(mode)):
                c.equal(f'mode {mode}: a second pod, a second node, and another volume',
                        [outcome(node, volume, mode), outcome(second, volume, mode), outcome(second, other, mode)],
                        [on_same_node, Code.FAILED_PRECONDITION, Code.OK])
            c.equal(f'mode {mode}: the pod moves', outcome(second, volume, mode), Code.OK)


def an_evicted_owner_cannot_write_late(c):
    """It can register again, as if another owner had come and gone."""
    def write_late():
        os.write(fd, b'late')
        os.fsync(fd)
    name = server.create('moved')
    with Mount(server, name, [key_option(server, name), '-o', 'exclusive=first']) as mount:
        fd = os.open(mount / 'f', os.O_WRONLY | os.O_CREAT)
        server.must('evict', name, str(server.report('clients', name)['Clients'][0]['Id']))
        c.equal('a file that was open', error_of(write_late), errno.EIO)
        error_of(os.close, fd)
        c.equal('its content', (mount / 'f').read_bytes(), b'')
        c.equal('a new open', error_of((mount / 'f').write_bytes, b'new'), 0)


def the_fs_group_stays_in_its_volume(c):
    name = server.create('grouped')
    server.create('grouped/claim')
    own_key = server.new_key(name)
    with published(name, key=own_key) as root:
        deep = root.joinpath(*'d' * 300)
        with contextlib.ExitStack() as stack:  # whole paths would take a quadratic number of lookups
            fd = stack.enter_context(opened(root, os.O_RDONLY))
            for _ in range(300):
                os.mkdir('d', dir_fd=fd)
                fd = os.open('d', os.O_RDONLY, dir_fd=fd)
                stack.callback(os.close, fd)
        files = root / 'claim', root / 'claim/f', deep, root / 'program'
        for file, mode in (root / 'claim/f', 0o600), (root / 'program', 0o6750):
            file.touch()
            file.chmod(mode)
        before = owners(*files)
        with published(name, key=own_key, use=capability(group=2000, options=['nofsgroup'])):
            c.equal('nofsgroup', owners(*files), before)
        with published(name, key=own_key, use=capability(group=2000)) as again:
            c.equal('a subvolume stays, and set-ID bits too', owners(*(again / x.relative_to(root) for x in files)),
                    [*before[:2], (2000, 0o2775), (2000, 0o6770)])


def an_outage_holds_up_no_other_call(c):
    def ask(method, path, timeout):
        return node.peer.begin('/csi.v1.Node/' + method, message({1: FILE_SYSTEM, 2: str(path)}), timeout=timeout)
    with SecureServer(o.dfs).up() as lost:
        lost_key, paths = lost.new_key(lost.create(FILE_SYSTEM)), [mount_point() for _ in range(2)]
        for path in paths:
            node.publish(FILE_SYSTEM, path, key=lost_key).result()
        lost.freeze()
        c.equal('a call ends at its deadline', ask('NodeGetVolumeStats', paths[0], 1).code(), Code.DEADLINE_EXCEEDED)
        patient = ask('NodeGetVolumeStats', paths[1], PATIENCE_S)
        c.ok('and leaves nothing running', eventually(lambda: ask('NodeGetVolumeStats', paths[0], 1).code() == Code.DEADLINE_EXCEEDED))
        with published(controller.new_volume('healthy')) as healthy:
            c.equal('a volume of another cluster works', error_of((healthy / 'f').touch), 0)
        calls = [node.unpublish(FILE_SYSTEM, path) for path in paths]
        c.equal('both pods can leave', [x.code() for x in calls], [Code.OK] * 2)
        c.equal('a call that still waited has ended', patient.code(), Code.ABORTED)


def a_context_reaches_the_kernel(c):
    context, trace = 'context="system_u:object_r:container_file_t:s0:c1,c2"', pathlib.Path(temp_dir(), 'trace')
    mount = Mount(server, FILE_SYSTEM, [key_option(server, FILE_SYSTEM), '-o', f'{context},noexec'])
    mount.wrap = ['strace', '-e', 'trace=mount', '-s', '500', '-o', str(trace), '-E', 'ASAN_OPTIONS=detect_leaks=0']
    with mount:
        pass
    c.ok('in one piece', context.replace('"', '\\"') in trace.read_text(), trace.read_text())
    with published(controller.new_volume('labelled'), use=capability(options=[context])) as path:
        c.equal('the driver takes it', error_of((path / 'f').touch), 0)


def map_ids(source, target, first_id):
    """Mounts `source` on `target`, where its id 0 appears as `first_id`."""
    open_tree, move_mount, mount_setattr = 428, 429, 442
    at_fdcwd, at_empty_path, open_tree_clone, move_mount_f_empty_path, mount_attr_idmap = -100, 0x1000, 1, 4, 0x100000
    with subprocess.Popen(['unshare', '--user', 'cat'], stdin=subprocess.PIPE) as holder:
        proc = pathlib.Path(f'/proc/{holder.pid}')
        wait_for('the namespace', lambda: os.readlink(proc / 'ns/user') != os.readlink('/proc/self/ns/user'))
        for name in 'uid_map', 'gid_map':
            (proc / name).write_text(f'0 {first_id} 65536')
        with opened(proc / 'ns/user', os.O_RDONLY) as namespace:
            tree = c_call('syscall', open_tree, at_fdcwd, source, open_tree_clone | os.O_CLOEXEC)
            try:
                attributes = ctypes.create_string_buffer(struct.pack('4Q', mount_attr_idmap, 0, 0, namespace))
                c_call('syscall', mount_setattr, tree, '', at_empty_path, attributes, ctypes.c_size_t(32))
                c_call('syscall', move_mount, tree, '', at_fdcwd, target, move_mount_f_empty_path)
            finally:
                os.close(tree)


def a_volume_gets_an_id_mapping(c):
    if kernel_version() < (6, 12):
        return c.skip('id mappings', 'FUSE has them since Linux 6.12')
    mapped = mount_point()
    with published(controller.new_volume('mapped'), use=capability(options=['idmap'])) as path:
        map_ids(path, mapped, 1000)
        c.ok("the pod's root uses it", succeeds(['sh', '-c', f'cd {mapped} && echo x >f && chmod 600 f && cat f && mkdir d && mv f d'], 1000))
        c.equal('and is root in the volume', [(x / 'd/f').stat().st_uid for x in (path, mapped)], [0, 1000])
        c_call('umount2', mapped, 0)
    status, text = run([o.dfs, 'mount', key_option(server, FILE_SYSTEM, '-squash=root'), '-o', 'idmap', FILE_SYSTEM, mapped])
    c.ok('not with a key that squashes', status == 1 and 'idmap' in text, text)


def group_0_is_squashed(c, is_visible):
    name = server.create(f'squashed{int(is_visible)}')
    squashed = Mount(server, name, [key_option(server, name, '-squash=root')])
    squashed.wrap = [] if is_visible else OWN_PID_NAMESPACE
    with Mount(server, name, [key_option(server, name)]) as admin, squashed:
        for file, uid, gid in ('theirs', 2000, 0), ('own', 1000, 0), ('shared', 0, 2000), ('acl', 0, 0):
            (admin / file).touch()
            os.chown(admin / file, uid, gid)
            os.chmod(admin / file, 0o660)
        set_acl(admin / 'acl', 'u::6 g::6 g:2000:6 m::6 o::0')
        (admin / 'd').mkdir()
        os.chown(admin / 'd', 2000, 0)
        os.chmod(admin / 'd', 0o775)
        def writable(group, groups, files=('theirs', 'own', 'shared', 'acl', 'd/new')):
            return [x for x in files if succeeds(['sh', '-c', f'echo x >>{squashed / x}'], group, groups)]
        c.equal('as the own group', writable(0, []), ['own'])
        c.equal('as a supplementary group', writable(1000, [0], ('theirs', 'own', 'd/new')), ['own'])
        c.equal('other groups count', writable(1000, [2000]), ['own', 'shared', 'acl'])
        c.equal('also beside it', writable(0, [2000]), ['own', 'shared', 'acl'] if is_visible else ['own', 'shared'])
        c.ok('truncate()', not succeeds(['perl', '-e', f'truncate("{squashed / "theirs"}", 0) or die'], 0))


def a_squashed_root_drops_set_id_bits(c):
    """The kernel exempts root, so it announces nothing, and keeps the mode that it has cached."""
    name = server.create('setid')
    with Mount(server, name, [key_option(server, name)]) as admin, Mount(server, name, [key_option(server, name, '-squash=root')]) as m:
        for number, command in enumerate(('echo x 1<>$0', 'echo x >>$0', 'fallocate -l 8k $0', 'truncate -s 1 $0')):
            (admin / str(number)).write_text('content')
            (admin / str(number)).chmod(0o6777)
            status = run(['sh', '-c', command, m / str(number)])[0]
            c.ok(command, status == 0 and eventually(lambda: run(['stat', '-c', '%a', m / str(number)])[1].strip() == '777'), status)


def a_squashed_root_reverts_no_mode(c):
    """Each call clears the bits of a file that was opened before another host has changed its mode."""
    name = server.create('reverted')
    changes = {'write': lambda fd: os.write(fd, b'x'), 'truncate': lambda fd: os.ftruncate(fd, 1),
               'allocate': lambda fd: os.posix_fallocate(fd, 0, 8192)}
    with Mount(server, name, [key_option(server, name)]) as admin, Mount(server, name, [key_option(server, name, '-squash=root')]) as m:
        for what, change in changes.items():
            (admin / what).write_text('content')
            (admin / what).chmod(0o6777)
            with open(m / what, 'r+b') as f:
                (admin / what).chmod(0o6733)
                change(f.fileno())
            c.equal(what, run(['stat', '-c', '%a', admin / what])[1].strip()[-3:], '733')


def a_member_keeps_the_set_group_id_bit(c):
    name = server.create('project')
    mount = Mount(server, name, [key_option(server, name)])
    mount.wrap = OWN_PID_NAMESPACE
    setting = f'import os, sys; os.setxattr(sys.argv[1], {ACCESS!r}, {encode("u::7 u:3000:5 g::7 m::7 o::0")!r})'
    with mount:
        for who, groups, bit in ('member', [2000], 0o2000), ('stranger', [], 0):
            directory, file = mount / who, mount / f'{who}.txt'
            directory.mkdir()
            file.touch()
            for path, mode in (directory, 0o2770), (file, 0o2660):
                os.chown(path, 1000, 2000)
                path.chmod(mode)
            c.ok(f'{who}: an ACL and a write', succeeds(['/usr/bin/python3', '-c', setting, directory], 1000, groups) and
                 succeeds(['sh', '-c', f'echo x 1<>{file}'], 1000, groups))
            want = [(2000, bit | 0o770), (2000, bit | 0o660)]
            c.ok(f'{who}: the modes', eventually(lambda: owners(directory, file) == want), owners(directory, file))
        file.chmod(0o2660)
        with open(file, 'r+b'):
            subprocess.run(['/usr/bin/python3', '-c', f'import os; os.chown("{file}", -1, -1)'], user=4000, group=4000, check=True)
            c.ok("another user's chown(-1, -1) does not turn a member into a stranger",
                 succeeds(['sh', '-c', f'echo x 1<>{file}'], 1000, [2000]) and owners(file) == [(2000, 0o2660)], owners(file))
        os.setxattr(file, 'user.x', b'value', os.XATTR_CREATE)
        c.equal('other xattrs keep their values and flags',
                (os.getxattr(file, 'user.x'), error_of(os.setxattr, file, 'user.x', b'', os.XATTR_CREATE)), (b'value', errno.EEXIST))


def no_mount_loses_its_secret(c):
    def secret(*words):
        return run([o.dfs, 'secret', *words, 'fs', '-master=' + own.masters, own.security])
    def renew(name, option):
        own.must('key', 'renew', name, own.report('key', 'ls', name)['Keys'][0]['Id'], option)
    with SecureServer(o.dfs).up() as own:
        keys = {name: key_option(own, own.create(name)) for name in ('idle', 'silent')}
        own.must('snapshot', 'idle@monday')
        with Mount(own, 'idle@monday', [keys['idle']]) as snapshot, Mount(own, 'silent', [keys['silent']]) as silent:
            silent.freeze()
            c.equal('a new secret', secret('add')[0], 0)
            renew('silent', keys['silent'])
            status, text = secret('drop', '-timeout=22s')
            c.ok('a silent mount is named', status == 1 and 'dfs fs clients silent' in text, text)
            own.must('evict', 'silent', str(own.report('clients', 'silent')['Clients'][0]['Id']))
            status, text = secret('drop', '-timeout=3s')
            c.ok('an idle snapshot is noticed', status == 1 and 'in use' in text, text)
            renew('idle', keys['idle'])
            c.ok('it takes the renewed key', eventually(lambda: secret('drop')[0] == 0))
            silent.thaw()
            c.equal('both work', [error_of(os.statvfs, x.path) for x in (snapshot, silent)], [0, 0])


with SecureServer(o.dfs).up() as server:
    key = server.new_key(server.create(FILE_SYSTEM))
    with Controller(server) as controller, NodeDriver(o.dfs, key, '-nodeId=first') as node:
        run_cases(checks, [access_modes_are_enforced, an_evicted_owner_cannot_write_late, the_fs_group_stays_in_its_volume,
                           an_outage_holds_up_no_other_call, a_context_reaches_the_kernel, a_volume_gets_an_id_mapping,
                           (group_0_is_squashed, True), (group_0_is_squashed, False), a_member_keeps_the_set_group_id_bit,
                           a_squashed_root_drops_set_id_bits, a_squashed_root_reverts_no_mode, no_mount_loses_its_secret])
checks.done()

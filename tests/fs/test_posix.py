#!/usr/bin/env python3
"""One mount behaves like a local file system.
tier: quick
scale: every"""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import random
import re
import stat
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs import trees
from kit.fs.mounts import NOBODY, Mount, as_user, c_call, error_of, isolate, mount_point, opened, table_entry
from kit.fs.servers import FsServer
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('posix'))
AT_FDCWD, RENAME_NOREPLACE, RENAME_EXCHANGE = -100, 1, 2
KEEP_SIZE, PUNCH_HOLE = 1, 2
FLOCK = 'hhqqi'


def directory(c):
    path = mount / c.name
    path.mkdir()
    return path


def the_mount_has_safe_defaults(c):
    entry = table_entry(mount.path)
    c.equal('its type and source', (entry['type'], entry['source']), ('fuse.dfs', 'home'))
    c.ok('its options', {'rw', 'nosuid', 'nodev', 'default_permissions', 'allow_other'} <= entry['options'], entry)
    space = os.statvfs(mount)
    c.ok('statfs', space.f_namemax == 255 and 0 < space.f_bavail <= space.f_blocks, space)


def a_copy_of_a_tree_is_identical(c):
    local = trees.build(os.path.join(temp_dir(), 'tree'), rng)
    c.equal('cp -a', run(['cp', '-a', local, mount / 'tree']), (0, ''))
    c.equal('the copy', trees.differences(mount / 'tree', local), [])
    with Mount(server, 'home/tree') as again:
        c.equal('through a new mount of that directory', trees.differences(again, mount / 'tree', ignored=()), [])
    c.equal('rm -r', (run(['rm', '-r', mount / 'tree']), (mount / 'tree').exists()), ((0, ''), False))


def names_fail_with_the_right_errors(c):
    d = directory(c)
    (d / 'full').mkdir()
    (d / 'full/x').touch()
    (d / 'empty').mkdir()
    (d / 'file').touch()
    for want, function, *words in (
            (errno.EEXIST, os.mkdir, d / 'file'), (errno.EEXIST, os.open, d / 'file', os.O_CREAT | os.O_EXCL),
            (errno.ENOTEMPTY, os.rmdir, d / 'full'), (errno.ENOTEMPTY, os.rename, d / 'empty', d / 'full'),
            (errno.ENOENT, os.unlink, d / 'none'), (errno.EISDIR, os.rename, d / 'file', d / 'empty'),
            (errno.ENAMETOOLONG, os.mkdir, d / ('n' * 256)), (errno.ENAMETOOLONG, os.stat, d / ('n' * 256)),
            (errno.EEXIST, c_call, 'renameat2', AT_FDCWD, d / 'file', AT_FDCWD, d / 'full/x', RENAME_NOREPLACE)):
        c.equal(f'{function.__name__} gives {errno.errorcode[want]}', error_of(function, *words), want)
    c_call('renameat2', AT_FDCWD, d / 'file', AT_FDCWD, d / 'full', RENAME_EXCHANGE)
    c.equal('an exchange', (os.listdir(d / 'file'), (d / 'full').is_file(), d.stat().st_nlink), (['x'], True, 4))
    os.symlink('t' * 4095, d / 'link')
    c.equal('the longest target', os.readlink(d / 'link'), 't' * 4095)


def an_overlay_has_its_upper_directory_here(c):
    d, merged = directory(c), mount_point()
    for name in 'lower', 'upper', 'work':
        (d / name).mkdir()
    for name in 'moved', 'removed', 'replaced':
        (d / 'lower' / name).write_text(name)
    c_call('mount', 'none', merged, 'overlay', ctypes.c_ulong(0), f'lowerdir={d}/lower,upperdir={d}/upper,workdir={d}/work')
    try:
        os.unlink(merged / 'removed')
        os.rename(merged / 'moved', merged / 'new')
        os.rename(merged / 'new', merged / 'replaced')
        c.equal('its files', {x.name: x.read_text() for x in merged.iterdir()}, {'replaced': 'moved'})
    finally:
        c_call('umount2', merged, 0)
    whiteout = (d / 'upper/moved').stat()
    c.equal('a rename leaves a whiteout', (whiteout.st_mode, whiteout.st_rdev), (stat.S_IFCHR, 0))
    c.equal('which is listed', sorted(os.listdir(d / 'upper')), ['moved', 'removed', 'replaced'])
    c.equal('O_TMPFILE is rejected', error_of(os.open, d, os.O_TMPFILE | os.O_RDWR), errno.EOPNOTSUPP)


def every_byte_is_allowed_in_a_name(c):
    d, name = os.fsencode(directory(c)), bytes(x for x in range(1, 256) if x != ord('/'))
    os.mkdir(d + b'/' + name)
    os.mkdir(d + b'/...')
    c.equal('they are listed', sorted(os.listdir(d)), [name, b'...'])


def offsets_end_at_16_tib(c):
    with opened(directory(c) / 'f') as fd:
        os.pwrite(fd, b'x', (1 << 44) - 1)
        os.fsync(fd)
        c.equal('the last byte', (os.fstat(fd).st_size, os.pread(fd, 10, (1 << 44) - 3)), (1 << 44, b'\0\0x'))
        beyond = [error_of(os.pwrite, fd, b'x', 1 << 44), error_of(os.pwrite, fd, b'x', (1 << 63) - 2),
                  error_of(os.ftruncate, fd, (1 << 44) + 1), error_of(os.posix_fallocate, fd, 1 << 44, 1)]
        c.equal('beyond it', (beyond, os.fstat(fd).st_size), ([errno.EFBIG] * 4, 1 << 44))


def random_changes_match_a_model(c):
    path, model = directory(c) / 'f', bytearray()
    for _ in range(6):
        with opened(path, os.O_RDWR | os.O_CREAT | rng.choice((0, os.O_DIRECT))) as fd:
            for _ in range(12):
                at, n, kind = rng.randrange(200000), rng.choice((1, 100, 4096, 70000)), rng.random()
                if kind < 0.7:
                    model += bytes(max(0, at - len(model)))
                    model[at:at + n] = data = rng.randbytes(n)
                    os.pwrite(fd, data, at)
                elif kind < 0.85:
                    model = model[:at].ljust(at, b'\0')
                    os.ftruncate(fd, at)
                else:
                    model[at:at + n] = bytes(len(model[at:at + n]))
                    c_call('fallocate64', fd, KEEP_SIZE | PUNCH_HOLE, ctypes.c_int64(at), ctypes.c_int64(n))
            c.ok('before the close', os.pread(fd, 1 << 20, 0) == model)
    with opened(path, os.O_RDONLY | os.O_DIRECT) as fd:
        c.ok('after it', os.pread(fd, 1 << 20, 0) == model)


def a_removed_file_stays_usable(c):
    d = directory(c)
    with opened(d / 'f') as fd:
        os.write(fd, b'before ')
        os.unlink(d / 'f')
        os.write(fd, b'after')
        os.fsync(fd)
        os.fchmod(fd, 0o600)
        c.equal('it has no name', (os.listdir(d), os.fstat(fd).st_nlink, os.pread(fd, 99, 0)), ([], 0, b'before after'))


def times_follow_changes(c):
    d = directory(c)
    (d / 'f').write_text('content')
    for what, path, change in (('a write', d / 'f', lambda: run(['sh', '-c', 'echo x >> f'], cwd=d)),
                               ('truncate', d / 'f', lambda: os.truncate(d / 'f', 2)),
                               ('O_TRUNC', d / 'f', lambda: (d / 'f').write_text('')),
                               ('touch', d / 'f', lambda: os.utime(d / 'f')), ('a new name', d, (d / 'g').touch)):
        os.utime(path, ns=(1, 2))
        change()
        c.ok(f'{what} sets the mtime', path.stat().st_mtime > 1e9, path.stat())
    with opened(d / 'f') as fd:
        os.write(fd, b'dirty')
        os.utime(fd, ns=(-5, 7))
    c.equal('times that are set after a write stay', ((d / 'f').stat().st_atime_ns, (d / 'f').stat().st_mtime_ns), (-5, 7))


def xattrs_have_sizes_and_namespaces(c):
    f = directory(c)
    os.setxattr(f, 'user.a', b'12345')
    os.setxattr(f, 'trusted.b', bytes(65536))
    small = ctypes.create_string_buffer(4)
    c.equal('their sizes', (c_call('getxattr', f, 'user.a', None, 0), c_call('listxattr', f, None, 0)), (5, 17))
    c.equal('a small buffer', [error_of(c_call, 'getxattr', f, 'user.a', small, 4), error_of(c_call, 'listxattr', f, small, 4)],
            [errno.ERANGE] * 2)
    c.equal('the largest value', os.getxattr(f, 'trusted.b'), bytes(65536))
    c.equal('flags', [error_of(os.setxattr, f, 'user.a', b'', os.XATTR_CREATE), error_of(os.setxattr, f, 'user.c', b'', os.XATTR_REPLACE)],
            [errno.EEXIST, errno.ENODATA])
    c.equal('other namespaces', {error_of(os.setxattr, f, x, b'1') for x in ('system.x', 'x.y')},
            {errno.EOPNOTSUPP})
    with as_user():
        c.equal('a user does not see trusted names', os.listxattr(f), ['user.a'])
    os.removexattr(f, 'user.a')
    c.equal('a removed one', [error_of(os.getxattr, f, 'user.a'), error_of(os.removexattr, f, 'user.a')], [errno.ENODATA] * 2)


def permissions_are_checked(c):
    d = directory(c)
    (d / 'open').mkdir()
    os.chown(d / 'open', 0, 77)
    (d / 'open').chmod(0o2777)
    with as_user() as user:
        c.equal('the directory of root', error_of(os.mkdir, d / 'x'), errno.EACCES)
        (d / 'open/x').mkdir()
    s = (d / 'open/x').stat()
    c.equal('a new directory inherits the group', (s.st_uid, s.st_gid, s.st_mode & stat.S_ISGID), (user, 77, stat.S_ISGID))


def changes_drop_privileges(c):
    path, group = directory(c) / 'f', 77
    user = ['setpriv', f'--reuid={NOBODY}', f'--regid={NOBODY}']
    outsider, member = [*user, '--clear-groups'], [*user, f'--groups=5,{group}']
    capability = struct.pack('<5I', 0x2000000, 1 << 13, 0, 0, 0)
    writes = ('echo x 1<>f', 'echo x >>f', 'echo x | dd of=f oflag=direct conv=notrunc bs=2 status=none', ': >f', 'truncate -s 1 f',
              'fallocate -l 8k f', 'fallocate -p -l 2 f')

    def after(caller, command, mode):
        path.write_text('content')
        os.chown(path, NOBODY, group)
        path.chmod(mode)
        os.setxattr(path, 'security.capability', capability)
        output = run([*caller, 'sh', '-c', command + ' && stat -c %a f'], cwd=path.parent)[1]
        return output.strip(), os.listxattr(path)
    for name, caller, mode, want in (
            ('root', [], 0o6777, '6777'), ('root without CAP_FSETID', ['setpriv', '--bounding-set=-fsetid'], 0o6666, '666'),
            ('root of a user namespace', ['unshare', '--map-root-user'], 0o6777, '777'),
            ('a member', member, 0o6666, '2666'), ('a member', member, 0o6777, '777'),
            ('an outsider', outsider, 0o2666, '666'), ('an outsider', outsider, 0o6666, '666')):
        c.equal(f'{name} writes to mode {mode:o}', {x: after(caller, x, mode) for x in writes}, {x: (want, []) for x in writes})
    c.equal('chgrp', [after(x, f'chgrp {NOBODY} f', 0o6666) for x in ([], member, outsider)], [('2666', []), ('2666', []), ('666', [])])
    c.equal('touch', after(outsider, 'touch f', 0o6666), ('6666', ['security.capability']))
    c.equal('chmod', after(member, 'chmod u-s f', 0o6666), ('2666', ['security.capability']))


def only_owners_and_writers_drop_privileges(c):
    path = directory(c) / 'f'
    user = ['setpriv', f'--reuid={NOBODY}', f'--regid={NOBODY}', '--clear-groups']
    keep_owner = ['/usr/bin/python3', '-c', 'import os; os.chown("f", -1, -1)']

    def after(caller, command, owner, mode):
        os.chown(path, owner, 77)
        path.chmod(mode)
        status = run([*caller, *command], cwd=path.parent)[0]
        return status, int(run(['stat', '-c', '%a', path])[1], 8)  # the mode alone comes from the kernel's cache
    path.write_text('content')
    modes = 0o6777, 0o4666, 0o2666
    c.equal('chown(-1, -1) of a stranger', [after(user, keep_owner, 0, x) for x in modes], [(1, x) for x in modes])
    c.equal('of the owner, and of root', [after(x, keep_owner, NOBODY, 0o6777) for x in (user, [])], [(0, 0o777)] * 2)
    with opened(path):
        c.equal('of a stranger while the file is open', [after(user, keep_owner, 0, x)[1] for x in modes], list(modes))
    for command in 'echo x 1<>f', 'echo x >>f', 'truncate -s 1 f', 'fallocate -l 8k f', 'fallocate -n -l 16k f', 'fallocate -p -l 2 f':
        c.equal(f'a stranger runs {command}', [after(user, ['sh', '-c', command], 0, x) for x in modes], [(0, x & 0o777) for x in modes])


def a_write_takes_one_request(c):
    def responses():
        with open(f'/proc/{mount.pid}/task/{mount.pid}/io') as f:
            return int(re.search(r'syscw: (\d+)', f.read())[1])
    (path := directory(c) / 'f').touch()
    with opened(path) as fd:
        before = responses()
        for _ in range(400):
            os.write(fd, bytes(4096))
        each = (responses() - before) / 400
    c.ok('and not two', 1 <= each < 1.5, each)


def entry_at(fd, offset):
    """(name, next offset) of the directory's entry at that offset, or None at the end."""
    entry = ctypes.create_string_buffer(280)
    os.lseek(fd, offset, os.SEEK_SET)
    if c_call('getdents64', fd, entry, len(entry)) == 0:
        return None
    return entry.raw[19:].split(b'\0')[0].decode(), struct.unpack_from('q', entry, 8)[0]


def directory_offsets_stay_valid(c):
    d = directory(c)
    for i in range(600):  # more than one call lists
        os.mknod(d / f'{i:0250}')
    with opened(d, os.O_RDONLY) as fd:
        entries = [('', 0)]
        while entry := entry_at(fd, entries[-1][1]):
            entries.append(entry)
        c.equal('all are listed', len(entries), 603)
        picks = [rng.randrange(*x) for _ in range(20) for x in ((90,), (602,), (601, 602))]
        c.equal('each seek finds the same name and offset', [i for i in picks if entry_at(fd, entries[i][1]) != entries[i + 1]], [])
        c.equal('other offsets are invalid', {error_of(entry_at, fd, x) for x in (entries[9][1] + 1, 1 << 30)}, {errno.EINVAL})
        for name, _ in entries[100:111]:
            os.unlink(d / name)
        entry_at(fd, 0)
        c.equal('also after a name that was removed', entry_at(fd, entries[105][1]), entries[111])


def a_shared_mapping_is_written(c):
    path = directory(c) / 'f'
    path.write_bytes(bytes(20000))
    with opened(path) as fd, mmap.mmap(fd, 20000) as mapping:
        fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
        mapping[12000:12005] = b'paged'
        mapping.flush()
    with opened(path, os.O_RDONLY | os.O_DIRECT) as fd:
        c.ok('in place, even if its file appends by now', os.read(fd, 30000) == bytes(12000) + b'paged' + bytes(7995))


def data_ranges(path):
    found = [(0, 0)]
    with opened(path, os.O_RDONLY) as fd:
        while error_of(os.lseek, fd, found[-1][1], os.SEEK_DATA) != errno.ENXIO:
            start = os.lseek(fd, found[-1][1], os.SEEK_DATA)
            found.append((start, os.lseek(fd, start, os.SEEK_HOLE)))
    return found[1:]


def holes_are_found(c):
    path, block, tib = directory(c) / 'f', 4096, 1 << 40
    with opened(path) as fd:
        for offset in (*range(block, 3 * block, 10), 1 << 30, tib):  # more extents than one call lists
            os.pwrite(fd, b'x', offset + 1)
    c.equal('in whole blocks', data_ranges(path), [(block, 3 * block), (1 << 30, (1 << 30) + block), (tib, tib + 2)])
    os.truncate(path, 1 << 20)
    with opened(path, os.O_RDONLY) as fd:
        c.equal('from within', [os.lseek(fd, block + 5, os.SEEK_DATA), os.lseek(fd, 5, os.SEEK_HOLE)], [block + 5, 5])
        c.equal('outside of the file', {error_of(os.lseek, fd, x, os.SEEK_HOLE) for x in (-1, 1 << 20, 1 << 60)}, {errno.ENXIO})
    with opened(path, os.O_WRONLY | os.O_APPEND) as fd:
        os.write(fd, b'x')
        c.equal('with a buffered append', data_ranges(path), [(block, 3 * block), (1 << 20, (1 << 20) + 1)])
    with opened(path) as fd, mmap.mmap(fd, 0) as mapping:
        mapping[9 * block] = 1
        c.equal('a mapping may have filled any hole', data_ranges(path), [(0, (1 << 20) + 1)])


def a_program_runs(c):
    program = directory(c) / 'echo'
    run(['cp', '/bin/echo', program])
    c.equal('from the mount', run([program, 'hello']), (0, 'hello\n'))


def locks_exclude_each_other(c):
    path = directory(c) / 'f'
    with opened(path) as first, contextlib.ExitStack() as stack:
        second = stack.enter_context(opened(path))
        fcntl.flock(first, fcntl.LOCK_SH)
        c.equal('flock', [error_of(fcntl.flock, second, x | fcntl.LOCK_NB) for x in (fcntl.LOCK_EX, fcntl.LOCK_SH)], [errno.EAGAIN, 0])
        fcntl.lockf(second, fcntl.LOCK_EX, 10, 5)

        def conflict():
            return struct.unpack(FLOCK, fcntl.fcntl(first, fcntl.F_OFD_GETLK, struct.pack(FLOCK, fcntl.F_RDLCK, 0, 0, 0, 0)))[:4]
        c.equal('the range of a lock', conflict(), (fcntl.F_WRLCK, 0, 5, 10))
        stack.close()
        c.equal('a close releases it', conflict()[0], fcntl.F_UNLCK)


def a_directory_can_be_flushed(c):
    with opened(directory(c), os.O_RDONLY) as fd:
        c.equal('fsync', error_of(os.fsync, fd), 0)


with FsServer(o.dfs).up() as server, Mount(server, server.create('home')) as mount:
    run_cases(checks, [
        the_mount_has_safe_defaults, a_copy_of_a_tree_is_identical, names_fail_with_the_right_errors, every_byte_is_allowed_in_a_name,
        offsets_end_at_16_tib, random_changes_match_a_model, a_removed_file_stays_usable, times_follow_changes,
        xattrs_have_sizes_and_namespaces, permissions_are_checked, a_shared_mapping_is_written, a_program_runs, locks_exclude_each_other,
        a_directory_can_be_flushed, holes_are_found, changes_drop_privileges, directory_offsets_stay_valid,
        an_overlay_has_its_upper_directory_here, only_owners_and_writers_drop_privileges, a_write_takes_one_request])
    checks.equal('the mount logs no warning, except of slow calls',
                 [x for x in mount.warnings() if ' is unavailable: ' not in x and not re.search('a write of .*: timed out$', x)], [])
checks.done()

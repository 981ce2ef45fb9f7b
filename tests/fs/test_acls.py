#!/usr/bin/env python3
"""POSIX ACLs on two mounts: their enforcement, inheritance, limits and cost, and their way through snapshots, the trash and a backup.
test_differential.py compares random ones with a local directory."""
import errno
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import MODES, PartSource
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.fs.acls import DEFAULT, encode, get_acl, set_acl
from kit.fs.mounts import NOBODY, Mount, as_user, error_of, isolate, opened
from kit.fs.servers import FsServer
from kit.system import free_port, run, small_disk, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
os.umask(0o022)
numbers = itertools.count()
# The two give the same mode.
GRANTS, DENIES = (f'u::7 u:{NOBODY}:{rights} g::0 m::7 o::0' for rights in (7, 0))


def directories():
    name = str(next(numbers))
    (first / name).mkdir()
    return first / name, second / name


def describe(top):
    return {str(x.relative_to(top)): (oct(x.lstat().st_mode), get_acl(x), get_acl(x, DEFAULT), sorted(os.listxattr(x)))
            for x in (top, *top.rglob('*'))}


def build(top):
    top.mkdir()
    (top / 'older').write_text('it has no ACL')
    set_acl(top, GRANTS, DEFAULT)
    (top / 'd').mkdir(0o750)
    (top / 'd/f').write_text('inherited')
    os.mkfifo(top / 'fifo')
    os.symlink('older', top / 'link')
    set_acl(top / 'd', 'u::7 g::6 o::2', DEFAULT)
    (top / 'd/minimal').touch()
    with opened(top / 'written') as fd:
        os.write(fd, b'x')
        os.fchmod(fd, 0o531)
    for name, group, text in (('member', NOBODY, GRANTS), ('stranger', 77, GRANTS), ('plain', 77, 'u::7 g::5 o::0')):
        (top / 'd' / name).touch()
        os.chown(top / 'd' / name, NOBODY, group)
        os.chmod(top / 'd' / name, 0o2755)
        with opened(top / 'd' / name) as fd, as_user():
            set_acl(fd, text)
    return describe(top)


def inheritance_and_modes_are_as_on_a_local_disk(c):
    a, b = directories()
    with small_disk('1m') as disk:
        local = build(pathlib.Path(disk, 'top'))
        c.equal('on the mount', build(a / 'top'), local)
        c.equal('on the other', describe(b / 'top'), local)
        subprocess.run(['cp', '-a', f'{disk}/top', b / 'copy'], check=True)
        c.equal('after cp -a', describe(a / 'copy'), local)


def a_change_is_in_force_at_once(c):
    a, b = directories()
    (a / 'd').mkdir()
    (a / 'd/f').touch()
    with opened(b / 'd', os.O_PATH) as directory, opened(b / 'd/f', os.O_PATH) as file:
        uses = (('a file', 'd/f', lambda: (b / 'd/f').read_text()),
                ('a directory above', 'd', lambda: (b / 'd/f').read_text()),
                ('the directory at which a path begins', 'd', lambda: os.stat('f', dir_fd=directory)),
                ('an open without a name', 'd/f', pathlib.Path(f'/proc/self/fd/{file}').read_text),
                ('a truncation without one', 'd/f', lambda: os.truncate(f'/proc/self/fd/{file}', 0)),
                ('an xattr', 'd/f', lambda: os.setxattr(f'/proc/self/fd/{file}', 'user.a', b'1')))
        for what, changed, use in uses:
            seen = []
            for text in (GRANTS, DENIES, GRANTS):
                set_acl(a / changed, text)
                with as_user():
                    seen.append(error_of(use))
            c.equal(what, seen, [0, errno.EACCES, 0])


def a_new_name_brings_the_new_acl(c):
    a, b = directories()
    (a / 'f').touch()
    set_acl(a / 'f', GRANTS)
    with opened(b / 'f', os.O_PATH) as fd:
        time.sleep(2.5)  # the attributes expire, so the feed does not drop them
        get_acl(f'/proc/self/fd/{fd}')
        set_acl(a / 'f', DENIES)
        os.link(a / 'f', a / 'g')
        c.equal('of a cached inode', get_acl(b / 'g'), encode(DENIES))


def only_the_present_owner_sets_one(c):
    a, b = directories()
    (a / 'f').touch()
    os.chown(a / 'f', NOBODY, 0)
    with opened(b / 'f', os.O_PATH) as fd:
        os.chown(a / 'f', 0, 0)
        with as_user():
            c.equal('the former one', error_of(set_acl, f'/proc/self/fd/{fd}', GRANTS), errno.EPERM)


def the_size_is_limited(c):
    def with_users(count):
        return ' '.join(['u::7', *(f'u:{1000 + i}:5' for i in range(count)), 'g::0 m::7 o::0'])
    a, b = directories()
    set_acl(a, with_users(507), DEFAULT)
    c.equal('512 entries', error_of(set_acl, a, with_users(508), DEFAULT), errno.E2BIG)
    (a / 'd').mkdir()
    c.equal('511 are inherited', get_acl(b / 'd'), encode(with_users(507)))


def checking_costs_no_calls(c):
    def reading_calls():
        return metric(metrics_address, 'dfs_fs_calls_total', {'kind': 'read'})
    for what, text in (('without an ACL', 'u::7 g::7 o::7'), ('with one', GRANTS)):
        a = directories()[0]
        set_acl(a, text)
        before, began = reading_calls(), time.monotonic()
        with as_user():
            for i in range(300):
                os.mknod(a / str(i))
        calls, seconds = reading_calls() - before, time.monotonic() - began
        c.ok(f'one lookup for each file in a directory {what}', calls < 320 + 40 * seconds, (calls, seconds))


def the_first_one_enables_them(c):
    def state(name):
        info = json.loads(server.must('info', name, '-json'))
        return info['Format'], info['Acls']
    with Mount(server, server.create('first', '-format=1', '-acl')) as m:
        server.must('set', 'first', '-format=2', '-acl')
        c.equal('-format and -acl have no effect', state('first'), (3, False))
        c.equal('an ACL does', (error_of(set_acl, m.path, GRANTS), state('first')), (0, (3, True)))


def they_return_with_their_files(c):
    with Mount(server, server.create('kept')) as m:
        before = build(m / 'top')
        server.must('snapshot', 'kept@monday')
        backup = PartSource(o.dfs, server.masters, MODES[0]).take()
        shutil.rmtree(m / 'top')
        set_acl(m.path, DENIES, DEFAULT)
        run([o.dfs, 'undo', 'fs://kept/top', '-since=10m', '-master=' + server.masters])
        c.equal('from the trash', describe(m / 'top'), before)
        backup.must_restore('fs://kept/top', '-to=fs://kept/restored')
        c.equal('from a backup, without inheriting', describe(m / 'restored'), before)
    backup.must_restore('fs://kept', '-to=fs://copy')
    for source in ('copy', 'kept@monday'):
        with Mount(server, source) as m:
            c.equal(f'in {source}', describe(m / 'top'), before)
    status, text = server.fs('check')
    c.ok('the check is clean', status == 0, text)


metrics_address = f'127.0.0.1:{free_port()}'
with FsServer(o.dfs, ['-fs.metricsPort=' + metrics_address.split(':')[1]]).up() as server:
    key_option = f'-keyFile={temp_dir()}/key'
    server.must('key', 'new', server.create('home'), key_option)
    with Mount(server, 'home') as first, Mount(server, 'home', [key_option]) as second:
        run_cases(checks, [checking_costs_no_calls, inheritance_and_modes_are_as_on_a_local_disk, a_change_is_in_force_at_once,
                           a_new_name_brings_the_new_acl, only_the_present_owner_sets_one, the_size_is_limited, the_first_one_enables_them,
                           they_return_with_their_files])
checks.done()

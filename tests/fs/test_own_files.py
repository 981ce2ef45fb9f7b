#!/usr/bin/env python3
"""Users restore their own files from the trash and from snapshots, through mounts and with key files, and reach nothing else.
The cluster has keys and mutual TLS, whose settings the users cannot read."""
import errno
import json
import os
import pathlib
import random
import shutil
import socket
import struct
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.files import flip_bit
from kit.fs import acls
from kit.fs.mounts import Mount, covered, error_of, isolate, mount_point
from kit.fs.servers import FsServer
from kit.plans import fs_snapshots
from kit.system import run, temp_dir
from kit.tokens import KEYS, certificates, cluster_key, write_toml
from kit.vdisk.history import journal_needles

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('own_files'))
secrets, public = temp_dir(), pathlib.Path(temp_dir())
SECURITY = '-security=' + write_toml(secrets, {**KEYS, **cluster_key(secrets), **certificates(secrets, https=True)})
public.chmod(0o1777)
DFS = shutil.copy(o.dfs, public)  # the users may be unable to reach the build
ALICE, BOB, TEAM = 4001, 4002, 4100


def operator(*words):
    return run([o.dfs, *map(str, words), '-master=' + server.masters, SECURITY])


def must(*words):
    status, output = operator(*words)
    if status != 0:
        raise RuntimeError(f'dfs {words} exited with {status}: {output}')
    return output


def shell(uid, directory, script, groups=()):
    """(exit status, output) of a user's script, in which `dfs` has no settings."""
    identity = [f'--reuid={uid}', f'--regid={uid}', '--groups=' + ','.join(map(str, groups)) if groups else '--clear-groups']
    return run(['setpriv', *identity, 'sh', '-ec', f'PATH={public}:$PATH; umask 022; cd "$0"; {script}', directory])


def do(uid, directory, script, groups=()):
    status, output = shell(uid, directory, script, groups)
    if status != 0:
        raise RuntimeError(f'{script} exited with {status}: {output}')
    return output


def directory(path, uid, mode, gid=None):
    path.mkdir()
    os.chown(path, uid, gid or uid)
    path.chmod(mode)
    return path


def new_key(name, *options):
    path = os.path.join(temp_dir(), 'key')
    must('fs', 'key', 'new', name, '-keyFile=' + path, *options)
    return path


def mount(source, *options):
    return Mount(server, source, [SECURITY, *options])


def with_key(key, *words):
    return run([o.dfs, *map(str, words), '-keyFile=' + key, SECURITY])


def trash(output):
    return {x['name']: x for x in map(json.loads, filter(lambda x: x.startswith('{'), output.splitlines()))}


def says(c, what, result, status, *words):
    c.ok(what, result[0] == status and all(x in result[1] for x in words), result)


def the_trash_names_user_and_host(c):
    must('fs', 'create', 'who')
    key = new_key('who')
    for i, (kind, options) in enumerate({'plain': [], 'buffering': ['-o=writeback'], 'keyed': ['-keyFile=' + key]}.items()):
        with mount('who', *options) as m:
            do(ALICE, directory(m / str(i), ALICE, 0o755), 'mkdir d; cd d; for x in a b c n; do echo x >$x; done; rm a; mv n b; : >c; sync .')
        entries = trash(must('undo', f'fs://who/{i}', '-since=1h', '-overwrite', '-dryRun', '-json'))
        c.equal(f'of a removal, a rename and a truncation, in a {kind} mount',
                {k: (x.get('byUid'), x.get('byHost'), 'byKey' in x) for k, x in entries.items()},
                {f'{i}/d/{x}': (ALICE, socket.gethostname(), i == 2) for x in 'abc'})
    says(c, 'in words', operator('undo', 'fs://who/0/d/a', '-dryRun'), 0, f"by the user {ALICE} on the host '{socket.gethostname()}'")
    entries = trash(with_key(key, 'undo', 'fs://who', '-since=1h', '-dryRun', '-json')[1])
    c.equal('a key learns only the hosts of its own mounts', {k: 'byHost' in x for k, x in entries.items()},
            {'0/d/a': False, '1/d/a': False, '2/d/a': True})


def a_user_restores_through_a_mount(c):
    must('fs', 'create', 'home')
    for i, options in enumerate(([], ['-o=writeback'], ['-keyFile=' + new_key('home')])):
        with mount('home', *options) as m:
            home = directory(m / f'alice{i}', ALICE, 0o700)
            do(ALICE, home, 'mkdir -p notes/deep; echo one >notes/deep/a; ln -s deep notes/link; echo good >f; echo bad >f; rm -r notes')
            c.equal('another user sees nothing of it', trash(do(BOB, m, 'dfs undo . -since 1h -dryRun -json')), {})
            says(c, 'and restores nothing', shell(BOB, m, f'dfs undo {home}/f'), 1, 'that you may see')
            c.ok('its owner restores a directory', do(ALICE, home, 'dfs undo notes -since 1h; cat notes/link/a').endswith('\none\n'))
            says(c, 'a repetition changes nothing', shell(ALICE, home, 'dfs undo notes -since 1h'), 0, '0 files', 'for 7 days')
            says(c, 'a mistyped path fails', shell(ALICE, home, 'dfs undo Notes -since 1h'), 1, 'spelling')
            says(c, 'so does one that is closed to the user', shell(BOB, m, f'dfs undo {home}/notes -since 1h'), 1, 'that you may see')
            first, second = (do(ALICE, home, 'dfs undo f; cat f') for _ in range(2))
            c.equal('a second undo says that it changes nothing', [(x.split()[-1], 'was an undo' in x) for x in (first, second)],
                    [('good', False), ('good', True)])
            c.ok('the last loss counts, even if it is still buffered',
                 do(ALICE, home, 'echo early >g; rm g; sync .; echo late >g; rm g; dfs undo g; cat g').endswith('\nlate\n'))
            c.ok('files return to a directory that was created again',
                 do(ALICE, home, 'rm -r notes; mkdir notes; cd notes; dfs undo .; cat deep/a').endswith('\none\n'))


def permissions_limit_an_undo(c):
    must('fs', 'create', 'rules')
    with mount('rules') as m:
        sticky, shared = directory(m / 'tmp', 0, 0o1777), directory(m / 'team', 0, 0o2770, TEAM)
        readable, listed = directory(m / 'readable', ALICE, 0o755), directory(m / 'acl', ALICE, 0o700)
        acls.set_acl(listed, f'u::7 u:{BOB}:7 g::0 m::7 o::0')
        for path in (sticky, shared, readable, listed):
            do(ALICE, path, 'echo x >open; echo x >secret; chmod 600 secret; rm open secret', [TEAM])
        do(ALICE, shared, 'echo old >opened; chmod 600 opened; echo new >opened; chmod 666 opened', [TEAM])
        do(ALICE, shared, 'mkdir -m 700 d; echo x >d/f; rm -r d', [TEAM])
        do(0, shared, 'echo x >program; chmod 4755 program; rm program')
        do(BOB, sticky, 'echo x >taken; rm taken')
        do(ALICE, sticky, 'echo hers >taken')
        c.equal('outside the group, only an ACL counts',
                set(trash(shell(BOB, m, 'dfs undo . -since 1h -overwrite -dryRun -json')[1])), {'acl/open'})
        status, output = shell(BOB, m, 'dfs undo . -since 1h -overwrite', [TEAM])
        c.equal('what the user may not restore fails the undo', status, 1)
        c.ok('the others are counted, but not named', 'do not allow you to restore' in output and 'secret' not in output, output)
        c.equal('a member restores what it could read', {str(x.relative_to(m)): x.read_text() for x in m.path.glob('*/*')},
                {'acl/open': 'x\n', 'team/open': 'x\n', 'team/opened': 'new\n', 'tmp/taken': 'hers\n'})
        says(c, 'a file that it names', shell(BOB, m, 'dfs undo readable/open'), 1, 'your permissions do not allow')
        do(0, m, 'dfs undo team -since 1h')
        c.ok('root restores the rest', (shared / 'program').exists() and (shared / 'd/f').exists())


def what_was_private_stays_so(c):
    must('fs', 'create', 'earlier')
    for i, options in enumerate(([], ['-o=writeback'])):
        with mount('earlier', *options) as m:
            top = directory(m / str(i), ALICE, 0o777)
            do(ALICE, top, 'mkdir -m 700 private opened; mkdir -m 755 listed; mkdir -m 777 opened/d')
            do(ALICE, top, 'for x in opened/f opened/d/f listed/f linked relinked; do echo x >$x; done; ln linked relinked private')
            do(ALICE, top, 'rm -r opened/* listed/f linked relinked; echo later | tee private/linked private/relinked; rm private/relinked')
            do(ALICE, top, 'chmod 777 opened listed')
            c.equal('another user restores only what it could read then', list(trash(shell(BOB, top, 'dfs undo . -since 1h -json')[1])),
                    [f'{i}/listed/f'])
            do(ALICE, top, 'dfs undo . -since 1h')
            c.ok('the owner restores the rest', all((top / x).exists() for x in ('opened/f', 'opened/d/f', 'linked', 'relinked')))


def the_directories_above_count_as_they_were(c):
    must('fs', 'create', 'above')
    for i, options in enumerate(([], ['-o=writeback'])):
        with mount('above') as m:
            directory(m / str(i), ALICE, 0o777)
            m.path.chmod(0o700)
        with mount(f'above/{i}', *options) as top:  # the closed root is above this mount
            do(ALICE, top, 'umask 0; for x in opened moved public team; do mkdir -p $x/d; echo x >$x/d/removed; echo x >$x/d/cut; done')
            do(ALICE, top, f'chmod 700 opened moved; chgrp {TEAM} team; chmod 770 team; rm */d/removed; for x in */d/cut; do : >$x; done',
               [TEAM])
            do(ALICE, top, 'chmod 777 opened team; mv moved/d out; chmod 755 public')
            do(ALICE, top, 'echo old >saved; (umask 077; echo new >next); mv next saved')
            c.equal('another user restores only what was within reach then, and has no private successor',
                    set(trash(shell(BOB, top, 'dfs undo . -since 1h -overwrite -json', [TEAM])[1])),
                    {f'{x}/d/{y}' for x in ('public', 'team') for y in ('removed', 'cut')})
            do(ALICE, top, 'dfs undo . -since 1h -overwrite')
            c.equal('the owner restores the rest', do(ALICE, top, 'cat opened/d/* out/* saved'), 'x\n' * 4 + 'old\n')


def a_new_key_reaches_only_what_is_younger(c):
    def reach(key):
        names = [list(trash(with_key(key, *words, '-json')[1])) for words in
                 (('undo', 'fs://handed/web', '-since=1h', '-dryRun'), ('ls', '-snapshots', 'fs://handed/web'))]
        return [*names, [x for x in ('all', 'first', 'second') if with_key(key, 'ls', f'fs://handed@{x}/web')[0] == 0]]

    must('fs', 'create', 'handed')
    must('fs', 'create', 'handed/web')
    with mount('handed/web') as m:
        do(0, m, 'echo x >early; rm early')
        must('fs', 'snapshot', 'handed@all')
        must('fs', 'snapshot', 'handed/web@first')
        limited, lifted = new_key('handed/web'), new_key('handed/web', '-past')
        do(0, m, 'echo x >late; rm late')
        must('fs', 'snapshot', 'handed/web@second')
    c.equal('with -past', reach(lifted), [['early', 'late'], ['all', 'first', 'second'], ['all', 'first', 'second']])
    c.equal('without it', reach(limited), [['late'], ['second'], ['second']])
    says(c, 'nor does it mount an earlier one', with_key(limited, 'mount', 'handed@first/web', mount_point()), 1, '-past')


def an_xattr_alone_restores_nothing(c):
    """It may come through overlayfs, which sends it in the name of another user."""
    must('fs', 'create', 'upper')
    undo = b'\x0a\x03\x0a\x01f'  # a UserRequest for the file f
    with mount('upper') as m:
        do(0, m, 'echo x >f; rm f')
        error = error_of(os.setxattr, m, 'system.dfs.request', struct.pack('=QIIII8160s', 1, 0, len(undo), 0, 0, undo))
        c.equal('it is rejected', (error, os.listdir(m)), (errno.ENOMSG, []))


def what_is_read_only_restores_nothing(c):
    must('fs', 'create', 'fixed')
    key = new_key('fixed', '-readOnly')
    with mount('fixed') as m, mount('fixed', '-o=ro') as ro, mount('fixed', '-keyFile=' + key) as keyed:
        do(0, m, 'echo x >f; rm f')
        bound = mount_point()
        with covered(bound, '--bind', '-o', 'ro', m.path):
            for what, path in (('a mount', ro), ('a mount with such a key', keyed), ('a bind mount', bound)):
                says(c, what, shell(0, path, 'dfs undo f'), 1, 'read-only')
        says(c, 'a key', with_key(key, 'undo', 'fs://fixed/f'), 1, 'read-only')
        says(c, 'the file is still in the trash', shell(0, ro, 'dfs undo f -dryRun'), 0, 'would be restored')


def a_key_reaches_its_own_files(c):
    must('fs', 'create', 'tenants')
    for name in ('one', 'two'):
        must('fs', 'create', 'tenants/' + name, '-mode=777')
    key, squashing = new_key('tenants/one'), new_key('tenants/one', '-squash=all', f'-owner={BOB}:{BOB}')
    with mount('tenants') as m:
        for name in ('one', 'two'):
            do(ALICE, m / name, f'echo {name} >open; mkdir -m 700 d; echo x >d/secret')
            must('fs', 'snapshot', f'tenants/{name}@of-{name}')
        must('fs', 'snapshot', 'tenants@all')
        do(ALICE, m, 'rm one/open one/d/secret two/open')
        for words in (('undo', 'fs://tenants/two/open'), ('undo', 'fs://tenants', '-since=1h'), ('ls', 'fs://tenants@all/two')):
            says(c, f'{words} is rejected', with_key(key, *words), 1, 'only for')
        c.equal('it lists its own snapshots', list(trash(with_key(key, 'ls', '-snapshots', 'fs://tenants/one', '-json')[1])), ['of-one', 'all'])
        says(c, "and reads no other's", with_key(key, 'ls', 'fs://tenants@of-two/one'), 1, 'no such snapshot')
        for name in ('of-one', 'all'):
            c.equal(f'it copies a file out of {name}', with_key(key, 'get', f'fs://tenants@{name}/one/open', '-o', '-'), (0, 'one\n'))
        c.equal('so does the operator', operator('get', 'fs://tenants@of-two/two/open', '-o', '-'), (0, 'two\n'))
        target, link = (pathlib.Path(temp_dir(), x) for x in ('target', 'link'))
        target.write_text('longer than the file')
        link.symlink_to(target)
        c.equal('only a file that exists replaces the target of a link',
                [(operator('get', 'fs://tenants@of-two/two/' + x, '-o', str(link))[0], target.read_text()) for x in ('typo', 'open')],
                [(1, 'longer than the file'), (0, 'two\n')])
        for room, left in (0, 'longer than the file'), (2, ''):
            target.write_text('longer than the file')
            status, _ = run(['env', '--ignore-signal=XFSZ', 'prlimit', f'--fsize={room}', o.dfs, 'get', 'fs://tenants@all/one/open', '-o', link,
                             '-keyFile=' + key, SECURITY])
            c.equal(f'a write that fails after {room} bytes leaves no mixture', (status, target.read_text()), (1, left))
        says(c, 'a key that squashes reads as its user', with_key(squashing, 'get', 'fs://tenants@all/one/d/secret', '-o', '-'), 1, 'denied')
        for key_of_user in squashing, new_key('tenants', '-squash=root'):
            says(c, 'such a key mounts no snapshot', with_key(key_of_user, 'mount', 'tenants@all/one', mount_point()), 1, 'squashes')
        c.equal('but copies from it', with_key(squashing, 'get', 'fs://tenants@all/one/open', '-o', '-'), (0, 'one\n'))
        c.equal('and restores as its user', list(trash(with_key(squashing, 'undo', 'fs://tenants/one', '-since=1h', '-json')[1])), ['open'])
        c.equal('the other restores the rest', list(trash(with_key(key, 'undo', 'fs://tenants/one', '-since=1h', '-json')[1])), ['d/secret'])
        c.ok('and nothing of the other tenant', not (m / 'two/open').exists())
        with mount('tenants/two', '-keyFile=' + new_key('tenants/two', '-squash=root', '-past')) as two:
            do(ALICE, two, 'rm d/secret')
            c.equal('a squashed root sees nothing private', list(trash(do(0, two, 'dfs undo . -since 1h -dryRun -json'))), ['open'])


def a_user_reads_a_snapshot(c):
    must('fs', 'create', 'past')
    must('fs', 'create', 'past/alice', f'-owner={ALICE}:{ALICE}', '-mode=700')
    content = rng.randbytes(2500000) + bytes(3 << 20) + b'end'
    with mount('past') as m:
        do(ALICE, m / 'alice', 'mkdir -p d/many; echo old >d/f; echo x >d/secret; chmod 600 d/secret; : >d/large; ln -s f d/link')
        with open(m / 'alice/d/large', 'wb') as f:
            f.write(content[:2500000])
            f.seek(len(content) - 3)
            f.write(b'end')
        for i in range(300):
            (m / f'alice/d/many/{i:0100}').touch()
        must('fs', 'snapshot', 'past@closed')
        (m / 'alice').chmod(0o755)
        must('fs', 'snapshot', 'past/alice@open')
        do(ALICE, m / 'alice/d', 'echo new >f; rm large')
    for options in ([], ['-keyFile=' + new_key('past')]):
        with mount('past', *options) as m:
            d = m / 'alice/d'
            c.equal('the snapshots of a path', [list(trash(do(ALICE, x, 'dfs ls -snapshots . -json'))) for x in (d, m)],
                    [['closed', 'open'], ['closed']])
            c.equal('a directory', len(trash(do(ALICE, d, 'dfs ls -snapshot open many -json'))), 300)
            do(ALICE, d, 'dfs get -snapshot closed large f')
            c.equal('files are copied, and the present one is kept', ((d / 'large').read_bytes() == content, (d / 'f').read_text(),
                                                                      (d / 'f.~1~').read_text()), (True, 'old\n', 'new\n'))
            c.equal('another user reads what was open', do(BOB, d, 'dfs get -snapshot open f -o -'), 'old\n')
            for words in ('get -snapshot open secret -o -', 'get -snapshot closed f -o -', 'ls -snapshot closed .'):
                says(c, f'but `dfs {words}` is denied', shell(BOB, d, 'dfs ' + words), 1, 'denied')
            says(c, 'a link is not followed', shell(ALICE, d, 'dfs get -snapshot open link -o -'), 1, 'not a regular file')
            says(c, 'a failure leaves no file', shell(ALICE, d, 'dfs get -snapshot open absent || ! ls -A | grep download'), 0, 'has nothing')


def a_snapshot_is_no_more_open_than_the_present(c):
    changes = {'chmod': 'chmod 600 f', 'directory': 'chmod 700 .', 'moved': 'mv f ../private', 'removed': 'chmod 600 f; rm f',
               'replaced': 'echo y >g; chmod 600 g; mv g f', 'renamed': 'chmod 700 .; mv ../renamed ../other'}
    harmless = {'kept': 'true', 'linked': 'ln f ../private/link', 'gone': 'rm f', 'public': 'mv f ../kept/g', 'widened': 'chmod 777 . f'}
    must('fs', 'create', 'closed', f'-owner={ALICE}:{ALICE}')
    for i, options in enumerate(([], ['-o=writeback'], ['-keyFile=' + new_key('closed')])):
        with mount('closed', *options) as m:
            top, copy = directory(m / str(i), ALICE, 0o755), directory(public / f'closed{i}', BOB, 0o755)
            do(ALICE, top, f'mkdir -m 700 private; for x in {" ".join(changes | harmless)}; do mkdir $x; echo x >$x/f; sync $x/f; done')
            must('fs', 'snapshot', f'closed@{i}')
            do(ALICE, top, '; '.join(f'(cd {name}; {script})' for name, script in (changes | harmless).items()))
            script = f'for x in {" ".join(changes | harmless)}; do if dfs get -snapshot {i} $x/f -o - >/dev/null 2>&1; then echo $x; fi; done'
            c.equal('another user copies only what is still open', do(BOB, top, script).split(), list(harmless))
            c.equal('the owner copies all', do(ALICE, top, script).split(), list(changes | harmless))
            says(c, 'a tree names what it leaves out', shell(BOB, top, f'dfs get -snapshot {i} . -o {copy}'),
                 1, "'./chmod/f': Permission denied")
            c.equal('and has the rest', {x.parent.name for x in copy.glob('*/*')}, set(harmless))
            says(c, 'a source that fails stops no other', shell(BOB, top, f'dfs get -snapshot {i} absent chmod/f kept/f -dir {copy}'), 1)
            c.equal('which is copied', (copy / 'f').read_text(), 'x\n')


def present_acls_apply_to_a_snapshot(c):
    must('fs', 'create', 'listed')
    with mount('listed') as m:
        do(0, m, 'mkdir d; for x in d/f denied granted; do echo x >$x; done')
        must('fs', 'snapshot', 'listed@s')
        for name, acl in (('d', f'u::7 u:{BOB}:0 g::5 m::5 o::5'), ('denied', f'u::6 u:{BOB}:0 g::4 m::4 o::4'),
                          ('granted', f'u::6 u:{BOB}:4 g::0 m::4 o::0')):
            acls.set_acl(m / name, acl)
        script = 'for x in d/f denied granted; do if dfs get -snapshot s $x -o - >/dev/null 2>&1; then echo $x; fi; done'
        c.equal('what each user copies', [do(x, m, script).split() for x in (ALICE, BOB)], [['d/f', 'denied'], ['granted']])


def a_damaged_file_does_not_hide_its_directory(c):
    contents = {name: rng.randbytes(300000) for name in 'abc'}
    must('fs', 'create', 'damaged')
    with mount('damaged') as m:
        for name, content in contents.items():
            (m / name).write_bytes(content)
        must('fs', 'snapshot', 'damaged@s')
    places = [(x, at) for x in pathlib.Path(server.directory).rglob('*.dat') if (at := x.read_bytes().find(contents['b'][100:132])) != -1]
    copy = pathlib.Path(temp_dir())
    for place in places:
        flip_bit(*place)
    says(c, 'the copy names it', operator('get', 'fs://damaged@s', '-o', copy), 1, "/b': Input/output error")
    c.equal('and has the others', {x.name: x.read_bytes() == contents[x.name] for x in copy.iterdir()}, {'a': True, 'c': True})
    for place in places:
        flip_bit(*place)


def tree_of(top):
    """The inode numbers are replaced with the first of their names."""
    entries, first = {}, {}
    for x in sorted(top.rglob('*')):
        st, name = x.lstat(), str(x.relative_to(top))
        content = os.readlink(x) if x.is_symlink() else x.read_bytes() if x.is_file() else None
        entries[name] = st.st_mode, st.st_uid, st.st_gid, st.st_mtime_ns, first.setdefault(st.st_ino, name), hash(content)
    return entries


def a_tree_is_copied(c):
    must('fs', 'create', 'trees')
    must('fs', 'create', 'trees/sub', f'-owner={ALICE}:{ALICE}')
    with mount('trees') as m:
        do(ALICE, m / 'sub', 'mkdir -p d/deep/er many; echo x >d/deep/f; ln d/deep/f hard; ln -s /etc absolute; ln -s ../.. d/up; mkfifo pipe')
        do(ALICE, m / 'sub', 'echo x >set-id; chmod 6755 set-id')
        do(ALICE, m / 'sub', 'truncate -s 3m sparse; : >empty; chmod 666 hard; chmod 4750 empty; chmod 555 d/deep; touch -hd 2001-02-03 d d/up')
        for i, size in enumerate([9000, 700000, 700000, 1 << 20, 1500000] + [rng.randrange(3000) for _ in range(300)]):
            (m / f'sub/many/{i}').write_bytes(rng.randbytes(size))
        for name in '-rf', ' two\nlines\x1b', '...', os.fsdecode(b'\xff' * 255):
            (m / 'sub/many' / name).write_text('odd')
        expected = tree_of(m.path)
        must('fs', 'snapshot', 'trees@s')
        do(ALICE, m / 'sub', 'rm hard')
        must('fs', 'snapshot', 'trees/sub@s')
        for options in ([], ['-keyFile=' + new_key('trees')]):
            copy = pathlib.Path(temp_dir())
            must('get', 'fs://trees@s', f'-dir={copy}', *options)
            c.equal('root gets all of it, from one snapshot', tree_of(copy / 'trees'), expected)
        do(ALICE, m / 'sub', f'dfs get -snapshot s d -o {public}/d')
        c.equal('so does its owner', tree_of(public / 'd'), tree_of(m / 'sub/d'))
        do(BOB, m / 'sub', f'dfs get -snapshot s many -o {public}/many')
        c.equal('the copies of another user are that user\'s', {x[1] for x in tree_of(public / 'many').values()}, {BOB})
        says(c, 'a closed file is left out', shell(BOB, m / 'sub', f'dfs get -snapshot s . -o {public}/sub'), 1, "'./empty'")
        c.equal('the others lose their set-ID bits', (public / 'sub/set-id').stat().st_mode & 0o7777, 0o755)


def a_tree_is_merged(c):
    must('fs', 'create', 'merged', f'-owner={ALICE}:{ALICE}')
    outside = directory(public / 'outside', ALICE, 0o755)
    with mount('merged') as m:
        do(ALICE, m, 'mkdir -p p/d; cd p; for x in same changed lost link d/f; do echo old >$x; done')
        must('fs', 'snapshot', 'merged@s')
        do(ALICE, m / 'p', f'echo new >added; cp -p changed t; echo new >changed; touch -r t changed; rm -r t lost link d; chmod 700 .; '
                           f'ln -s {outside} d; ln -s {outside}/f link')
        for _ in range(2):
            do(ALICE, m, 'dfs get -snapshot s p')
            c.equal('only what differs is kept', sorted(os.listdir(m / 'p')),
                    ['added', 'changed', 'changed.~1~', 'd', 'd.~1~', 'link', 'link.~1~', 'lost', 'same'])
        c.equal('the files are back', do(ALICE, m / 'p', 'cat changed lost link d/f changed.~1~'), 'old\n' * 4 + 'new\n')
        do(ALICE, m, f'rm -r p/d p/*~; ln -s {outside} p/d; echo new >p/same; dfs get -snapshot s p -overwrite')
        c.equal('-overwrite keeps nothing', (list(m.path.glob('p/*~')), (m / 'p/same').read_text()), ([], 'old\n'))
        says(c, 'a file replaces no directory', shell(ALICE, m, 'dfs get -snapshot s p/same -o p/d -overwrite'), 1, 'Is a directory')
        c.equal('no link is followed, and no directory is opened again', (os.listdir(outside), (m / 'p').stat().st_mode & 0o777), ([], 0o700))


def holes_are_kept_and_skipped(c):
    """A copy that visits each part of the hole would take hours."""
    blocks = {at: rng.randbytes(4096) for at in (0, 1 << 20, (2 << 20) - 100, 5 << 20)}
    must('fs', 'create', 'sparse')
    with mount('sparse') as m:
        for name, size, more in ('small', 9 << 20, {}), ('huge', 1 << 40, {1 << 39: b'far'}):
            with open(m / name, 'wb') as f:
                for at, data in (blocks | more).items():
                    os.pwrite(f.fileno(), data, at)
                f.truncate(size)
        must('fs', 'snapshot', 'sparse@s')
        copy, small = pathlib.Path(temp_dir()), (m / 'small').read_bytes()
        for what in 'a copy', 'its repetition':
            do(0, m, f'dfs get -snapshot s . -o {copy}')
            c.equal(f'{what} has the sizes, and takes little space',
                    {x.name: (x.stat().st_size, x.stat().st_blocks < 1000) for x in copy.iterdir()},
                    {'small': (9 << 20, True), 'huge': (1 << 40, True)})
        with open(copy / 'huge', 'rb') as f:
            c.ok('and the bytes', (copy / 'small').read_bytes() == small == f.read(9 << 20) and os.pread(f.fileno(), 4, 1 << 39) == b'far\0')
        c.equal('a pipe gets the zeros', shell(0, m, 'dfs get -snapshot s small -o - | cmp - small'), (0, ''))


def a_repeated_copy_finishes_a_killed_one(c):
    """A limit on the size of files kills it in the middle of one."""
    must('fs', 'create', 'again', f'-owner={ALICE}:{ALICE}')
    with mount('again') as m:
        do(ALICE, m, 'mkdir -p p/a p/b/c p/d; cd p; echo x >a/f; ln -s f a/link; chmod 555 a; yes | head -c 300k >b/c/large; ln a/f d/hard')
        must('fs', 'snapshot', 'again@s')
        for uid in 0, ALICE:
            command = f'dfs get -snapshot s p -o {public}/again{uid}'
            for _ in range(2):
                c.ok('the run is killed', shell(uid, m, f'prlimit --core=0 --fsize=100000 env --default-signal=XFSZ {command}')[0] > 128)
            c.equal('the next one has nothing to report', shell(uid, m, command), (0, ''))
            c.equal('and the copy is whole', tree_of(public / f'again{uid}'), tree_of(m / 'p'))
            c.equal('with its top', [(x.st_mode, x.st_uid) for x in [(public / f'again{uid}').stat()]], [(0o40755, ALICE)])
        mine, others = public / f'again{ALICE}', public / 'again0'
        do(ALICE, m, f'rm {mine}/b/c/large; chmod 555 p/b/c {mine}/b/c; cd {others}; chmod 1700 d; '
                     'echo mine >d/new; mv d/new d/hard; chmod 1600 d/hard')
        must('fs', 'snapshot', 'again@t')
        shell(ALICE, m, f'prlimit --core=0 --fsize=100000 env --default-signal=XFSZ dfs get -snapshot t p -o {mine}')
        c.equal('a read-only directory stays open to others', [(mine / x).stat().st_mode for x in ('a', 'b/c')], [0o40555, 0o40755])
        do(0, m, f'dfs get -snapshot s p -o {others}')
        c.equal("another user's modes are no marks", ((others / 'd').stat().st_mode, (others / 'd/hard.~1~').read_text()), (0o41700, 'mine\n'))


def only_different_versions_are_listed(c):
    must('fs', 'create', 'versions', f'-owner={ALICE}:{ALICE}')
    with mount('versions') as m:
        scripts = 'true', 'echo one >f', 'chmod 640 f', 'cp -p f t; echo two >f; touch -r t f', 'echo three >f', 'true', 'rm f'
        for i, script in enumerate(scripts):
            do(ALICE, m, script)
            must('fs', 'snapshot', f'versions@{i}')
        c.equal('with their sizes', {k: x['size'] for k, x in trash(do(ALICE, m, 'dfs ls -snapshots f -json')).items()},
                {'1': 4, '3': 4, '4': 6})
        c.equal('the columns', do(ALICE, m, 'dfs ls -snapshots f').split()[:4], ['TAKEN', 'NAME', 'SIZE', 'WRITTEN'])
        c.equal('a directory has all', len(trash(do(ALICE, m, 'dfs ls -snapshots . -json'))), 7)


def an_undo_outlasts_its_gateway(c):
    """The command has more to print than its pipe holds, so it is in the middle when the server is killed.  It begins while
    the mount may still buffer removals."""
    must('fs', 'create', 'killed')
    names = {f'{i:0250}' for i in range(400)}
    with mount('killed', '-o=writeback') as m:
        home = directory(m / 'alice', ALICE, 0o700)
        do(ALICE, home, f'seq -f %0250.0f 0 {len(names) - 1} | xargs touch; rm ./*')
        with subprocess.Popen([DFS, 'undo', home, '-since=1h', '-json'], stdout=subprocess.PIPE, text=True, user=ALICE, group=ALICE) as undo:
            lines = [undo.stdout.readline()]
            server.kill()
            server.up()
            lines += undo.stdout
        c.equal('it reports and restores each file once', (undo.returncode, len(lines), set(os.listdir(home)) == names), (0, len(names), True))


def a_read_marks_the_snapshot_of_a_plan(c):
    def is_marked():
        """A root with plans has the header flag 4, and ends with its marks."""
        return any(x.data[7] & 4 and x.data[-1] != 0 for x in journal_needles([server], 'root', deleted=True))

    must('fs', 'create', 'planned')
    with mount('planned') as m:
        (m / 'f').write_text('old')
        must('fs', 'set', 'planned', '-snapshotPlan=monthly=2')
        name = server.wait('a snapshot', lambda: fs_snapshots(server, 'planned'))[''][0].name
        do(ALICE, m, 'dfs ls -snapshots f')
        c.ok('a list of versions leaves no mark', not is_marked())
        c.equal('its file', do(ALICE, m, f'dfs get -snapshot {name} f -o -'), 'old')
        server.wait('the mark', is_marked)


def an_owner_has_a_name(c):
    must('fs', 'create', 'named', '-owner=nobody')
    with mount('named') as m:
        c.equal('on this host', m.path.owner(), 'nobody')


class Server(FsServer):
    def fs(self, *words):
        return super().fs(*words, SECURITY)


with Server(o.dfs, [SECURITY]).up() as server:
    run_cases(checks, [the_trash_names_user_and_host, a_user_restores_through_a_mount, permissions_limit_an_undo,
                       what_was_private_stays_so, the_directories_above_count_as_they_were, a_new_key_reaches_only_what_is_younger,
                       a_snapshot_is_no_more_open_than_the_present, a_tree_is_copied, a_tree_is_merged, only_different_versions_are_listed,
                       present_acls_apply_to_a_snapshot, a_damaged_file_does_not_hide_its_directory,
                       an_xattr_alone_restores_nothing, what_is_read_only_restores_nothing,
                       a_key_reaches_its_own_files, a_user_reads_a_snapshot, an_owner_has_a_name, a_read_marks_the_snapshot_of_a_plan,
                       holes_are_kept_and_skipped, a_repeated_copy_finishes_a_killed_one, an_undo_outlasts_its_gateway])
    checks.equal('the file systems are intact', server.fs('check')[0], 0)
checks.done()

#!/usr/bin/env python3
"""`dfs restore` brings files, directories and file systems back into a running cluster, from both kinds of backup."""
import contextlib
import os
import pathlib
import random
import re
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import MODES, PartSource
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs import trees
from kit.fs.acls import DEFAULT, set_acl
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsServer
from kit.s3.servers import S3Cluster
from kit.system import free_port, run, small_disk, temp_dir
from kit.tls import TlsDirectory
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('restore'))


def tree_of(server, name, path='.', options=()):
    with Mount(server, name, options) as mount:
        return trees.describe(mount / path)


def fill(server, options=(), large_bytes=300000):
    with Mount(server, 'team', options) as mount:
        trees.build(mount / 'top', rng, large_bytes)
        os.chmod(mount, 0o751)
    return tree_of(server, 'team', options=options)


@contextlib.contextmanager
def site(mode):
    with FsServer(o.dfs).up() as server:
        server.create('team', '-quota=1g')
        yield server, PartSource(o.dfs, server.masters, mode)


def check_rows(c, server):
    status, text = server.fs('check')
    c.ok('`dfs fs check` finds nothing', status == 0, text)


def a_tree_returns_as_it_was(c, mode):
    with site(mode) as (server, backup):
        with Mount(server, 'team') as mount, open(mount / 'patched', 'wb', buffering=0) as f:
            f.write(rng.randbytes(200000))
            os.fsync(f.fileno())
            for i in range(300):
                os.pwrite(f.fileno(), rng.randbytes(100), i * 20011)
        before = fill(server, large_bytes=(4 << 20) + 5000)
        files = backup.take().listing()
        c.ok('the file system is listed', 'fs://team' in backup.names())
        c.equal('and its files', len(backup.names('fs://team')), len(before))
        c.ok('a dry run names them', 'would restore fs://copy/top/a/1\n' in backup.must_restore('fs://team', '-to=fs://copy', '-dryRun'))
        c.ok('and creates nothing', 'copy' not in server.must('ls'))
        with Mount(server, 'team') as mount:
            top, blocks = trees.describe(mount / 'top'), os.stat(mount / 'patched').st_blocks
            shutil.rmtree(mount / 'top')
            backup.must_restore('fs://team/top/')
            c.ok('a mount sees the directory again', eventually(lambda: os.path.exists(mount / 'top')))
            c.equal('with all its metadata', trees.differences(mount / 'top', top), [])
        backup.must_restore('fs://team/top', '-to=fs://team/old/monday')
        c.equal('under a new name', trees.differences(tree_of(server, 'team', 'old/monday'), top), [])
        backup.must_restore('fs://team/top/a/b/second name', '-to=fs://one')
        one = tree_of(server, 'one')
        c.equal('one file brings its parents', sorted(one), ['.', 'top', 'top/a', 'top/a/b', 'top/a/b/second name'])
        c.equal('with their modes', one['top/a/b']['mode'], before['top/a/b']['mode'])
        server.must('rm', 'team', '-force')
        backup.must_restore('fs://team')
        with Mount(server, 'team') as mount:
            c.equal('an access time', os.stat(mount / 'top/a/4095').st_atime_ns, 1)
            c.equal('a removed file system', trees.differences(mount, before), [])
            c.equal('holes stay holes', os.stat(mount / 'patched').st_blocks, blocks)
        c.ok('the quota', 'of 1.0 GiB' in server.must('info', 'team'))
        c.ok('a second run has nothing to do', 'restored 0 files' in backup.must_restore('fs://team'))
        check_rows(c, server)
        c.equal('the backup is untouched', backup.listing(), files)


def nothing_is_overwritten_unless_asked(c, mode):
    with site(mode) as (server, backup):
        before = fill(server)
        backup.take()
        with Mount(server, 'team') as mount:
            (mount / 'top/a/4096').write_bytes(b'newer')
            (mount / 'top/a/4095').write_bytes(b'x' * 4095)
            os.utime(mount / 'top/a/4095', ns=(1, before['top/a/4095']['mtime']))
            os.unlink(mount / 'top/a/8193')
            os.chmod(mount / 'top/a', 0o700)
        backup.fails(c, 1, '-overwrite', 'fs://team/top/a/4096')
        backup.fails(c, 1, 'no such file', 'fs://team/top/none')
        backup.fails(c, 1, 'is a directory', 'fs://team/top/a/1', '-to=fs://team/top', '-overwrite')
        backup.fails(c, 1, 'not a directory', 'fs://team/top/a', '-to=fs://team/top/link', '-overwrite')
        status, text = backup.restore('fs://team')
        c.ok('conflicts are counted', status == 1 and 'restored 1 file' in text and '4 differ' in text, text)
        now = tree_of(server, 'team')
        c.equal('what has changed stays', (now['top/a/4096']['size'], now['top/a']['mode']), (5, 'drwx------'))
        backup.must_restore('fs://team', '-overwrite')
        now = tree_of(server, 'team')
        c.equal('-overwrite restores all', trees.differences(now, before), [])
        c.equal('and spares an unchanged file', now['top/a/100000']['inode'], before['top/a/100000']['inode'])

        with Mount(server, 'team') as mount:
            piece = (mount / 'top/a/100000').read_bytes()[50000:50016]
        backup.replace_bytes(piece, bytes(16))
        status, text = backup.restore('fs://team', '-to=fs://copy')
        c.ok('a corrupt file is named', status == 1 and re.search('fs://copy/top/a/100000: .*corrupt', text), text)
        c.equal('and only it is missing', trees.differences(tree_of(server, 'copy'), before), ["'top/a/100000' is missing"])
        check_rows(c, server)


def the_bytes_decide_whether_a_file_is_there(c):
    """Each script keeps the size and the mtime."""
    same = {'touched': 'true', 'copied': 'cp -p $f t; mv t $f', 'rewritten': 'dd if=$f of=$f bs=3000 skip=1 seek=1 count=1 conv=notrunc'}
    changed = {'patched': 'printf x | dd of=$f bs=1 seek=8999 conv=notrunc', 'replaced': 'tr a b <$f >t; mv t $f'}
    with site('plain') as (server, backup), Mount(server, 'team') as mount:
        def run_scripts(scripts):
            lines = [f'f={name}{size}; {script}; touch -d 2001-02-03 $f; sync $f' for name, script in scripts.items() for size in sizes]
            status, text = run(['sh', '-ec', '; '.join(lines)], cwd=mount.path)
            assert status == 0, text

        def differing():
            status, text = backup.restore('fs://team')
            return status, set(re.findall(r'fs://team/(\w+)', text))
        sizes = 9000, 300000
        run_scripts(dict.fromkeys(same | changed, 'yes abc | head -c $(echo $f | tr -d a-z) >$f'))
        backup.take()
        run_scripts(same)
        c.equal('files with the saved bytes are there', differing(), (0, set()))
        for what in 'saved', 'restored':
            run_scripts(changed)
            c.equal(f'changes to the {what} files', differing(), (1, {f'{name}{size}' for name in changed for size in sizes}))
            backup.must_restore('fs://team', '-overwrite')
            mount.wait('the restore', lambda: all((mount / f'{name}{size}').read_bytes() == (b'abc\n' * size)[:size]
                                                  for name in changed for size in sizes))


def later_attributes_are_named_or_removed(c):
    def attributes(path):
        return os.stat(path).st_mode, {name: os.getxattr(path, name) for name in os.listxattr(path)}
    with site(MODES[0]) as (server, backup), Mount(server, 'team') as mount:
        paths = mount.path, mount / 'd', mount / 'd/f'
        paths[1].mkdir(0o750)
        paths[2].touch()
        for path in paths:
            os.setxattr(path, 'user.saved', b'old')
        before = [attributes(x) for x in paths]
        backup.take()
        for path in paths:
            os.setxattr(path, 'user.saved', b'new')
        for path in paths[:2]:
            os.setxattr(path, 'user.later', b'')
            set_acl(path, 'u::7 u:2000:7 g::5 m::7 o::0')
            set_acl(path, 'u::7 u:2000:7 g::5 m::7 o::0', DEFAULT)
        status, text = backup.restore('fs://team')
        c.ok('what stays is named', status == 1 and 'fs://team/d exists and its owner' in text and
             'fs://team/d/f exists and differs' in text, text)
        c.ok('also by a dry run', 'attributes of fs://team/d\n' in backup.must_restore('fs://team', '-overwrite', '-dryRun'))
        backup.must_restore('fs://team', '-overwrite')
        c.ok('-overwrite leaves none', eventually(lambda: [attributes(x) for x in paths] == before))


def only_the_result_needs_quota(c):
    with site(MODES[0]) as (server, backup), Mount(server, server.create('team/db', '-quota=1m', '-files=2')) as mount:
        saved = {'a': rng.randbytes(900000), 'b': b'small'}
        for name, content in saved.items():
            (mount / name).write_bytes(content)
        backup.take()
        (mount / 'a').write_bytes(b'small')
        (mount / 'b').write_bytes(bytes(900000))
        backup.must_restore('fs://team/db', '-overwrite', '-dryRun')
        for more in ['-dryRun'], []:
            backup.fails(c, 1, 'dfs fs set team/db -quota 1800000', 'fs://team/db/a', '-overwrite', *more)
            backup.fails(c, 1, 'dfs fs set team/db -files 3', 'fs://team/db/b', '-to=fs://team/db/c', *more)
        backup.must_restore('fs://team/db', '-overwrite')
        c.ok('one file shrinks, and then the other grows', eventually(lambda: {x.name: x.read_bytes() for x in mount.path.iterdir()} == saved))
        check_rows(c, server)


def a_slash_names_a_directory_and_omissions_are_named(c):
    with site(MODES[0]) as (server, backup):
        with Mount(server, 'team') as mount:
            (mount / 'd').mkdir()
            (mount / 'd/f').touch()
        server.must('key', 'new', 'team', f'-keyFile={temp_dir()}/key')
        server.must('snapshot', 'team@monday')
        backup.take()
        for source, target in ('d/f', 'file/'), ('d', 'directory/'), ('d/', 'contents/'):
            backup.must_restore(f'fs://team/{source}', f'-to=fs://new/{target}')
        c.equal('the names', sorted(x for x in tree_of(server, 'new') if x.endswith('/f')), ['contents/f', 'directory/d/f', 'file/f'])
        c.ok('the original lacks nothing', 'left out' not in backup.must_restore('fs://team'))
        text = backup.must_restore('fs://team', '-to=fs://copy')
        c.ok('a copy lacks keys and snapshots', 'left out 1 key' in text and "left out the snapshot 'team@monday'" in text, text)


def directories_above_the_address_keep_their_protection(c):
    def access(path):
        found = os.stat(path)
        return found.st_uid, found.st_mode & 0o777

    with site('plain') as (server, backup), Mount(server, 'team') as mount:
        (mount / 'private/open').mkdir(parents=True)
        (mount / 'private/open/file').write_bytes(b'secret')
        os.chmod(mount / 'private', 0o700)
        os.chmod(mount, 0o751)
        backup.take()
        for top, rest in ('long', 'private/open/file'), ('short', 'file'):
            backup.must_restore('fs://team/private/open/file', f'-to=fs://team/{top}/{rest}')
            c.equal(f'a {top} new path is private', access(mount / top), access(mount / 'private'))
        server.create('unused')
        before = tree_of(server, 'unused')['.']['mode']
        server.create('other')
        for name, mode in ('other', before), ('new', 'drwxr-x--x'):
            backup.must_restore('fs://team/private/open/file', f'-to=fs://{name}/file')
            c.equal(f'the root of the {name} file system', tree_of(server, name)['.']['mode'], mode)


def a_killed_restore_is_finished(c, mode):
    with site(mode) as (server, backup):
        before = fill(server, large_bytes=9 << 20)
        backup.take()
        server.create('copy')
        pause_s = 0.005

        def pause():
            time.sleep(pause_s)
        while backup.restore_and_kill(pause, 'fs://team', '-to=fs://copy'):
            files = {name: x for name, x in tree_of(server, 'copy').items() if 'size' in x and name in before}
            wrong = trees.differences(files, {name: before[name] for name in files}, ignored=('ctime', 'inode', 'names', 'links'))
            c.equal(f'the {len(files)} files that have their names are whole', wrong, [])
            pause_s *= 1.3
        c.equal('the last run has finished it', trees.differences(tree_of(server, 'copy'), before), [])
        check_rows(c, server)


def a_full_cluster_stops_it(c):
    with site('plain') as (server, backup), small_disk('256m') as disk:
        before = fill(server, large_bytes=48 << 20)
        backup.take()
        target = FsServer(o.dfs, ['-volume.minFreeSpace=10'])
        target.data, target.mdir = os.path.join(disk, 'data'), temp_dir()
        filler = pathlib.Path(disk, 'filler')
        filler.write_bytes(bytes(200 << 20))
        with target.up():
            backup.masters = target.masters
            status, text = backup.restore('fs://team')
            c.ok('one line has the cause', status == 1 and text.count('dfs restore:') == 1 and re.search('space|full', text), text)
            filler.unlink()
            target.wait('the same command', lambda: backup.restore('fs://team')[0] == 0)
            c.equal('it finishes once there is room', trees.differences(tree_of(target, 'team'), before), [])


def serve_files(node):
    node.options = [*node.options, '-fs', f'-fs.port.peer={free_port()}']
    return node


def three_nodes_with_keys_and_tls(c):
    tls = TlsDirectory(o.dfs)
    status, text = run([o.dfs, 'key', 'new'], cwd=tls.directory)
    assert status == 0, text
    with open(tls.path('security.toml'), 'a') as f:
        f.write(f'\n[cluster]\nkey_file = "{tls.path("cluster.key")}"\n')
        for section in ('jwt.signing', 'jwt.signing.read'):
            f.write(f'[{section}]\nkey = "{rng.randbytes(32).hex()}"\n')
    security = '-security=' + tls.path('security.toml')
    with S3Cluster(o.dfs, [security]) as s:
        for node in s.nodes:
            serve_files(node).start()
        s3 = s[0].wait_serving().client()
        s.wait('a file system', lambda: s[0].command('fs', 'create', 'team', security)[0] == 0)
        before = fill(s, [security])
        s3.create_bucket('photos')
        s3.put('photos', 'a', b'object').must()
        fid = re.search(r'\d+,[0-9a-f]{10,}', s[0].must('put', security, __file__))[0]
        for mode in MODES:
            backup = PartSource(o.dfs, s.masters, mode, [security]).take()
            backup.must_restore('fs://team', f'-to=fs://{mode}')
            c.equal('a file system', trees.differences(tree_of(s, mode, options=[security]), before), [])
            s3.delete('photos', 'a').must()
            s[0].must('rm', security, fid)
            backup.must_restore('s3://photos/a', fid)
            c.equal('an object', s3.get('photos', 'a').body, b'object')
            c.ok('a blob', s[0].must('get', security, '-o=-', fid) == pathlib.Path(__file__).read_text())
        backup.options = []
        backup.fails(c, 1, 'fs://team', 'fs://team', '-timeout=2s')


CASES = (a_tree_returns_as_it_was, nothing_is_overwritten_unless_asked, a_killed_restore_is_finished)
run_cases(checks, [*((case, mode) for case in CASES for mode in MODES), a_full_cluster_stops_it, three_nodes_with_keys_and_tls,
                   the_bytes_decide_whether_a_file_is_there,
                   directories_above_the_address_keep_their_protection,
                   later_attributes_are_named_or_removed, only_the_result_needs_quota, a_slash_names_a_directory_and_omissions_are_named])
checks.done()

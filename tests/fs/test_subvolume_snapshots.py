#!/usr/bin/env python3
"""The snapshots of subvolumes: what they keep, who reads them, and their limits.  test_snapshot_mix.py compares whole trees.
tier: slow
sim: yes"""
import contextlib
import errno
import json
import os
import random
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.mirror import Mirror
from kit.backup.modes import in_both_modes
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.fs import peer
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.nbd import Registers
from kit.purge import purge_trash
from kit.s3.needles import stored_needles
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
rng = random.Random(seed_of('snapshots'))
FILE_BYTES = 20000  # too many for a row
CLEANING_S = 30  # by then a fragmented file has been rewritten, and its first needles are gone
PIN, COPY_PIN = 1, 2  # enum journal_request_kind
ROOT = 1


@contextlib.contextmanager
def team(*options):
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters).up() as gateway:
        gateway.create('team', *options)
        for name in ('team/web', 'team/db'):
            gateway.create(name)
        yield s, gateway


def driver(gateway, source, key):
    return DrivenMount(gateway, source, {'MOUNT_KEY_FILE': key} if key else {})


@contextlib.contextmanager
def mounted(gateway, source, key=None):
    """Its paths begin at the subvolume to which it is confined, and otherwise at the root of the file system."""
    mount = driver(gateway, source, key)
    try:
        mount.up()
        with contextlib.closing(mount.connect()) as calls:
            yield calls
    finally:
        mount.abort()


def rejection(gateway, source, key=None):
    mount = driver(gateway, source, key)
    return run(['env', *[f'MOUNT_KEY_FILE={key}'] * bool(key), mount.program, gateway.masters, source, mount.path, str(mount.port)])[1]


def read(gateway, source, path, key=None):
    with mounted(gateway, source, key) as calls:
        return calls.read_file(path)


def write(calls, path):
    calls.write_file(path, content := rng.randbytes(FILE_BYTES))
    return content


def needles(s):
    return stored_needles(s.volume_nodes[0], 'fs')


def purge(s):
    purge_trash(o.dfs, s.masters, 'fs://team')


def new_key(gateway, name):
    path = os.path.join(temp_dir(), 'mount.key')
    gateway.must('key', 'new', name, f'-keyFile={path}')
    return path


def listed(gateway, name='team'):
    return json.loads(gateway.must('info', name, '-json'))['Snapshots']


def names(gateway, name='team'):
    return [x['Name'] for x in listed(gateway, name)]


def fill(s, calls, directory):
    """Returns the contents by name, and their needles.  `fragmented` has more rows than one transaction deletes."""
    before = needles(s)
    files = {name: write(calls, f'{directory}/{name}') for name in ('removed', 'truncated', 'overwritten')}
    with calls.opened(f'{directory}/fragmented', os.O_CREAT | os.O_RDWR):
        for offset in range(0, 5000 * 32, 32):
            calls.write(rng.randbytes(16), offset)
    files['fragmented'] = calls.read_file(f'{directory}/fragmented')
    time.sleep(CLEANING_S)
    return files, needles(s) - before


def destroy(calls, directory):
    write(calls, f'{directory}/overwritten')
    with calls.opened(f'{directory}/truncated', os.O_WRONLY):
        calls.truncate(0)
    calls.unlink(f'{directory}/removed')
    calls.unlink(f'{directory}/fragmented')


def has_files(gateway, source, files):
    with mounted(gateway, source) as calls:
        return all(calls.read_file(name) == content for name, content in files.items())


def a_snapshot_keeps_only_its_own_data(c):
    with team() as (s, gateway), mounted(gateway, 'team') as calls:
        calls.mkdir('plain')
        files, own = fill(s, calls, 'web')
        foreign = fill(s, calls, 'db')[1] | fill(s, calls, 'plain')[1]
        files['kept'] = write(calls, 'web/kept')
        gateway.must('snapshot', 'team/web@monday')
        for directory in ('db', 'plain', 'web'):
            destroy(calls, directory)
        purge(s)
        c.ok('the other needles are deleted', len(foreign) >= 8 and eventually(lambda: not foreign & needles(s)))
        c.ok('its own are not', own <= needles(s) and has_files(gateway, 'team@monday/web', files))
        c.equal('the checks are clean', [gateway.fs('check')[0], run([o.dfs, 'journal', 'check', f'-master={s.masters}'])[0]], [0, 0])
        before = needles(s)
        write(calls, 'web/later')
        later = needles(s) - before
        gateway.must('rm', 'team/web')
        purge(s)
        s.wait('the deletion of the subvolume', lambda: not later & needles(s))
        full = 'team@' + names(gateway)[0]
        c.ok('it outlives its subvolume', has_files(gateway, full, files))
        c.ok('and keeps its name', f"{full}, of a removed subvolume named 'web'" in gateway.must('info', 'team'))
        c.equal('also in JSON', [(x['Subvolume'], x['SubvolumeRemoved']) for x in listed(gateway)], [('web', True)])
        status, text = gateway.fs('clone', full.split('+')[0] + '/web', 'team/web')
        c.ok('its former name is explained', status == 1 and 'a removed subvolume' in text, text)
        c.ok('and keeps the file system', full in gateway.fs('rm', 'team', '-force')[1])
        c.equal('a new subvolume of that name does not inherit it', names(gateway, gateway.create('team/web')), [])
        gateway.must('rm', full)
        c.ok('its removal frees its needles', eventually(lambda: not own & needles(s)))


def an_undo_keeps_the_scope(c):
    with team() as (s, gateway), mounted(gateway, 'team') as calls:
        files = {name: write(calls, f'web/{name}') for name in ('removed', 'truncated', 'renamed')}
        own = needles(s)
        gateway.must('snapshot', 'team/web@monday')
        write(calls, 'web/later')
        calls.unlink('web/removed')
        calls.rename('web/renamed', 'web/moved')
        with calls.opened('web/truncated', os.O_WRONLY):
            calls.truncate(0)
        gateway.must('rm', 'team/web')
        for path in ('web', 'web/removed', 'web/truncated'):
            status, text = run([o.dfs, 'undo', f'-master={s.masters}', f'fs://team/{path}'])
            c.ok(f'{path} is restored', status == 0, text)
        c.equal('the subvolume has its snapshot again', names(gateway, 'team/web'), ['monday'])
        gateway.must('rm', 'team/web')
        purge(s)
        s.wait('the deletion of the subvolume', lambda: needles(s) <= own)
        c.ok('which is intact', needles(s) == own and has_files(gateway, 'team@' + names(gateway)[0], files))


def a_mount_prefers_the_snapshot_of_its_subvolume(c):
    with team() as (_, gateway), mounted(gateway, 'team') as calls:
        whole, web, db = (new_key(gateway, name) for name in ('team', 'team/web', 'team/db'))
        old, other = write(calls, 'web/f'), write(calls, 'db/f')
        gateway.must('snapshot', 'team@s')
        new = write(calls, 'web/f')
        gateway.must('snapshot', 'team/web@s')
        write(calls, 'web/f')
        full = 'team@' + names(gateway)[1]
        for what, key in (('no key', None), ("the file system's key", whole), ('its own key', web)):
            c.ok(f'with {what}', all(read(gateway, source, 'f', key) == new for source in ('team@s/web', full, full + '/web')))
            c.ok('which reaches no other directory', 'only for the subvolume' in rejection(gateway, full + '/db', key))
        c.ok('the whole snapshot is as it was', all(read(gateway, 'team@s', 'web/f', key) == old for key in (None, whole)))
        c.ok('and serves the other subvolume', read(gateway, 'team@s/db', 'f', db) == read(gateway, 'team@s/db', 'db/f', whole) == other)
        c.equal("another key finds none", rejection(gateway, full, db).replace(full[5:], 'x'), rejection(gateway, 'team@x', db))

        client, stranger = peer.KeyClient(whole, gateway), peer.KeyClient(db, gateway)
        attached = peer.fields_of(client.task({6: b's'}, b'web')[1])
        task, lookup = {1: 3, 6: b's', 7: attached[7]}, peer.message({1: attached[2], 13: {1: ROOT, 2: b'db'}, **peer.RELEASE})
        c.equal('the relay confines calls', peer.fields_of(client.task(task, lookup)[1])[1], errno.ESTALE)
        c.equal('and the tag is of no use to that key', stranger.task(task, lookup), stranger.task({6: b'x'}))


def mistakes_get_one_line(c):
    with team() as (_, gateway), mounted(gateway, 'team') as calls:
        calls.mkdir('plain')
        gateway.must('snapshot', 'team/web@' + 's' * 100)
        for command, subject, status, words in (
                ('snapshot', 'team/web@' + 's' * 100, 1, 'already exists'), ('snapshot', 'team/plain@s', 1, 'there is no subvolume'),
                ('rm', 'team/db@' + 's' * 100, 1, 'there is no snapshot'), ('rm', 'team@' + 's' * 100, 1, 'there is no snapshot'),
                ('snapshot', 'team/web/a@s', 2, 'directly below the root'),
                *(('snapshot', x, 2, 'expected NAME') for x in ('team/web', 'team@s/web/a', 'team@s+5', 'team/web@' + 's' * 101)),
                *(('rm', x, 2, 'expected NAME') for x in ('team/web@s+5', 'team@s+05', 'team@s+' + '9' * 20, 'team@claim=s', 'team@a:b'))):
            got, text = gateway.fs(command, subject)
            c.ok(f'{command} {subject[:30]}', got == status and words in text and text.count('\n') == 1, text)
        c.equal('they change nothing', [x['Subvolume'] for x in listed(gateway)], ['web'])


def the_holder_enforces_the_limits(c):
    with team() as (s, gateway):
        gateway.must('snapshot', 'team/web@first')
        first, registers = names(gateway)[0], Registers(s)
        scope, journal = first.split('+')[1], registers.must('get', name='fs/1')['register']['id']

        def send(kind, *wanted):
            """Waits for the last pin.  The masters pass on eight requests at a time, and the holder keeps their order."""
            for name in wanted:
                registers.must('request', id=journal, request_kind=kind, request_name=name, request_source=first)
            s.wait('the pins', lambda: wanted[-1] in names(gateway))

        for start in range(1, 256, 8):
            send(PIN, *(f's{i}+{scope}' for i in range(start, min(start + 8, 256))))
        c.ok('a further snapshot is rejected', '256 snapshots' in gateway.fs('snapshot', 'team/web@more')[1])
        send(COPY_PIN, f'more+{scope}', 'wider', 'other+7', f'claim=a+{scope}', f'clone=b+{scope}')
        c.equal('also by the holder, like a copy that covers more; claims and clones are not', len(names(gateway)), 258)
        gateway.must('snapshot', 'team/db@first')
        counts = {'snapshot': 257, 'claim': 1, 'clone': 1}
        c.ok('the metrics count them', eventually(
            lambda: all(metric(s.leader().master, 'dfs_cluster_fs_snapshots', {'kind': kind}) == n for kind, n in counts.items())))
        c.ok('so does the status', eventually(
            lambda: '257 snapshots, 1 read-only claim, 1 unfinished clone' in run([o.dfs, 'status', f'-master={s.masters}'])[1]))
        gateway.kill()
        gateway.up()
        c.ok('the next holder has the same limit', '256 snapshots' in gateway.fs('snapshot', 'team/web@more')[1])
        gateway.must('rm', 'team/web@first')
        c.equal('a removal makes room', gateway.fs('snapshot', 'team/web@more')[0], 0)


def many_snapshots_share_their_commits(c):
    with team() as (s, gateway), mounted(gateway, 'team') as calls:
        for count, limit_s in ((1, 2), (100, 5)):
            write(calls, 'web/f')
            time.sleep(2)  # until then the holder asks for requests more often
            began = time.monotonic()
            commands = [subprocess.Popen([o.dfs, 'fs', 'snapshot', f'-master={s.masters}', f'team/web@{count}.{i}'], stdout=subprocess.DEVNULL)
                        for i in range(count)]
            c.equal(f'{count} at once succeed', {x.wait() for x in commands}, {0})
            print(f'# in {(took_s := time.monotonic() - began):.2f} s')
            if simulation.ACTIVE:
                c.ok(f'within {limit_s} s', took_s < limit_s)


def a_backup_has_the_snapshot(c, mode):
    with team() as (s, gateway), mounted(gateway, 'team') as calls:
        write(calls, 'db/f')
        foreign, content = needles(s), write(calls, 'web/f')
        gateway.must('snapshot', 'team/web@monday')
        for directory in ('web', 'db'):
            calls.unlink(f'{directory}/f')
        purge(s)
        s.wait('the deletion', lambda: not foreign & needles(s))
        backup, saved = Mirror(o.dfs, s.masters), listed(gateway)
        backup.must(*mode.options)
        gateway.must('snapshot', 'team/web@tuesday')
    with backup.restored() as r, FsGateway(o.dfs, r.masters).up() as gateway:
        c.equal('it keeps its name', listed(gateway), saved)
        gateway.must('check', '-repair')
        c.ok('and its data', read(gateway, 'team@monday/web', 'f') == content)
        gateway.must('rm', 'team/web@monday')
        c.ok('which its removal frees', eventually(lambda: not needles(r)))


run_cases(checks, [a_snapshot_keeps_only_its_own_data, a_mount_prefers_the_snapshot_of_its_subvolume, mistakes_get_one_line,
                   the_holder_enforces_the_limits, many_snapshots_share_their_commits, *in_both_modes(a_backup_has_the_snapshot),
                   an_undo_keeps_the_scope])
checks.done()

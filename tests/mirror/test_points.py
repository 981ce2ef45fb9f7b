"""Recovery points: `dfs backup -keep`, `-list` and `-accept`, `dfs restore -at`, expiry, compaction, and bad input.
scale: every
sim: yes"""
import itertools
import json
import os
import pathlib
import random
import shutil
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import vacuum
from kit.cluster import ReplicaCluster
from kit.backup.mirror import Mirror, fetched_bytes, files_of, time_text
from kit.erasure.cluster import CodedCluster
from kit.nbd import Disks, Gateway
from kit.s3.servers import S3Gateway
from kit.system import ROOT, free_port, run, small_disk, temp_dir
from kit.vdisk.history import History, journal_command, stamps_of

o = arguments(__doc__)
FILE_BYTES = 20_000


def cluster(servers=1):
    return ReplicaCluster(o.dfs, servers=servers, server_options=['-undoDays=0']).up()


def put_files(s, count, seed=1, replication='000', query=''):
    rng = random.Random(seed)
    contents = [rng.randbytes(FILE_BYTES) for _ in range(count)]
    return dict(zip(s.put_together(contents, replication, query), contents))


def tool(s, *words):
    status, text = run([o.dfs, words[0], f'-master={s.masters}', *words[1:]])
    if status != 0:
        raise RuntimeError(text)


def delete(s, files, fids):
    tool(s, 'rm', *fids)
    return {fid: data for fid, data in files.items() if fid not in fids}


def has_files(c, what, m, at, fids, want):
    with m.restored(at) as r:
        c.ok(what, files_of(r, fids) == want, r.said)


def each_point_keeps_its_state_through_vacuums(c):
    with cluster() as s:
        m, first = Mirror(o.dfs, s.masters), put_files(s, 20)
        m.must('-keep=0')
        time.sleep(1)
        second = delete(s, first, list(first)[:3])
        second[fid := list(first)[5]] = b'new'
        s.volume_nodes[0].write(fid, b'new')
        m.add_point()
        c.equal('the only point stays once there is a time', len(m.points()), 2)
        third = delete(s, second, list(first)[6:9])
        third[fid := list(first)[10]] = bytes(FILE_BYTES)
        s.volume_nodes[0].write(fid, third[fid])
        vacuum(s[0].master)
        before = m.stored_bytes()
        text = m.must('-keep=1h')
        c.ok('only the change is fetched and stored', max(fetched_bytes(text), m.stored_bytes() - before) < FILE_BYTES + 2000, text)
        c.equal('an idle run fetches nothing', fetched_bytes(m.must('-keep=1h')), 0)
        c.ok('-verify finds nothing to store', m.must('-keep=1h', '-verify') and m.stored_bytes() - before < FILE_BYTES + 2000)
        for at, want in zip(m.points(), (first, second, third)):
            has_files(c, f'the point with {len(want)} files is restored', m, at, first, want)
        text = m.must('-list')
        c.ok('the list has every point', all(time_text(at) in text for at in m.points()) and 'incomplete' not in text, text)
        status, text = run([o.dfs, 'check', str(m.path)])
        c.ok('`dfs check` reads the directory', status == 0, text)


def expiry_frees_space(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 50)
        put_files(s, 2, query='collection=gone')
        m.add_point('20s')
        kept = delete(s, files, list(files)[:20])
        s[0].get('/col/delete?collection=gone')
        time.sleep(12)
        second = m.add_point('20s')
        last = delete(s, kept, list(kept)[:2])
        c.ok('nothing is freed while a point needs it', m.stored_bytes() > 52 * FILE_BYTES)
        time.sleep(12)
        third = m.add_point('20s')
        c.equal('the first point has expired', m.points(), [second, third])
        c.ok('its files and its volume are freed', m.stored_bytes() < 31 * FILE_BYTES and not list(m.path.glob('gone_*')), m.listing())
        has_files(c, 'the oldest point is whole', m, second, files, kept)
        last.update(put_files(s, 1, 2))
        c.ok('the next run goes on where it was', fetched_bytes(m.must('-keep=20s')) < FILE_BYTES + 2000)
        has_files(c, 'the newest point is whole', m, None, {**files, **last}, last)


def everything_is_deleted_and_purged(c):
    """What an intruder with all keys of the source can do."""
    with cluster() as s, Gateway(o.dfs, s.masters).start() as nbd, S3Gateway(o.dfs, s.masters, ['-partitions=2']).up() as s3:
        m, files, vm, disks = Mirror(o.dfs, s.masters), put_files(s, 20), History(256), Disks(o.dfs, s.masters)
        client = s3.client()
        client.put(client.create_bucket('pail'), 'key', b'object' * 50_000).must()
        disks.create('vm', '1m')
        with nbd.attach('vm') as disk:
            vm.write(disk, 30)
        before = m.add_point('10s')
        journal_command(o.dfs, s.masters, 'unpin', m.must('-keep=10s').split('backup id ')[1][:8])
        client.delete('pail', 'key').must()
        s3.must('purge', 's3://pail/key')
        disks.must('rm', 'vm')
        tool(s, 'purge', 'nbd://vm')
        delete(s, files, list(files))
        nbd.end()
        s[0].get('/col/delete?collection=s3')
        tool(s, 'purge', '-all')
        for _ in range(3):
            text = m.command('-keep=10s')[1]
            time.sleep(11)
        c.ok('expiry has stopped, and the run says so', before in m.points() and '-accept' in text, text)
        c.ok('the status says so too', '-accept' in (text := run([o.dfs, 'status', f'-master={s.masters}'])[1]), text)
        with m.restored(before) as r, Gateway(o.dfs, r.masters).start() as nbd2, S3Gateway(o.dfs, r.masters).up() as s32:
            with nbd2.attach('vm') as disk:
                c.ok('the point before has the disk', stamps_of(disk) == vm.state())
            c.ok('and the files', files_of(r, files) == files)
            c.ok('and the object', s32.client().get('pail', 'key').body == b'object' * 50_000)
        disks.must('restore', f'-at={time_text(before)}', str(m.path), 'vm')
        with nbd.start().attach('vm') as disk:
            c.ok('`dfs nbd restore -at` brings the disk back', stamps_of(disk) == vm.state())
        m.must('-accept')
        m.command('-keep=10s')
        c.ok('after -accept the points expire', before not in m.points(), m.points())


def a_promotion_after_a_mass_delete_needs_accept(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 5)
        m.add_point()
        delete(s, files, list(files)[:3])
        at, listing = m.add_point(), m.listing()
        status, text = run([o.dfs, 'restore', '-inPlace', m.path])
        c.ok('it names the point, and changes nothing', status == 1 and time_text(at) in text and m.listing() == listing, text)
        shutil.copytree(m.path, (copy := Mirror(o.dfs, '')).path)
        c.equal('with -accept it goes on', run([o.dfs, 'restore', '-inPlace', '-accept', copy.path])[0], 0)
        m.must('-accept')
        c.equal('as it does after `dfs backup -accept`', run([o.dfs, 'restore', '-inPlace', m.path])[0], 0)


def bad_input_changes_nothing(c):
    with cluster() as s, cluster() as other:
        m, new = Mirror(o.dfs, s.masters), temp_dir()
        put_files(s, 2)
        first, before = m.add_point('7d'), m.listing()

        def rejects(status, words, result):
            c.ok(f'status {status}: {words}', result[0] == status and words in result[1] and m.listing() == before, result)

        def restore(*options):
            return run([o.dfs, 'restore', *options, str(m.path)])

        rejects(2, 'at least 5s', m.command('-keep=7d', '-every=4s'))
        rejects(2, '-every does not go', m.command('-keep=0', '-every=15s'))
        for keep in ('7', '0s', '-1h', 'soon', '9' * 30 + 'd'):
            rejects(2, '-keep takes', m.command(f'-keep={keep}'))
        rejects(2, '-prune', m.command('-keep=7d', '-prune'))
        rejects(2, '-metricsPort needs', m.command('-keep=7d', '-metricsPort=1'))
        rejects(2, '-list', m.command('-keep=7d', '-list'))
        rejects(1, 'add -accept', m.command('-keep=0'))
        rejects(1, 'add -accept', m.command('-keep=1d'))
        rejects(1, 'cluster', Mirror(o.dfs, other.masters, m.path).command('-keep=7d'))
        rejects(1, 'cluster', Mirror(o.dfs, other.masters, m.path).command('-keep=7d', '-every=5s'))
        rejects(1, 'in use', m.command('-keep=7d', f'-seed={other.volume_nodes[0].data}'))
        rejects(2, '-inPlace', restore('-inPlace', '-at=1h'))
        rejects(2, '-inPlace', restore('-inPlace', f'-dir={new}'))
        rejects(2, '-at takes', restore(f'-dir={new}', '-at=soon'))
        rejects(1, time_text(first), restore(f'-dir={new}', '-at=1h'))
        rejects(1, '-inPlace', run([o.dfs, 'volume', f'-dir={m.path}', f'-master={other.masters}', f'-port={free_port()}']))
        with m.start('-keep=7d', '-every=1h'):
            m.wait('a point', lambda: len(m.points()) == 2)
            c.ok('a second run and a promotion are rejected', m.command('-keep=7d')[0] == 1 == restore('-inPlace')[0])
            c.equal('a restore is not', restore(f'-dir={new}')[0], 0)
        c.equal('-accept allows a shorter time', m.command('-keep=1d', '-accept')[0], 0)
        m.must('-keep=0', '-accept')
        before = m.listing()
        rejects(1, '-every needs -keep', m.command('-every=15s'))


def a_corrupt_point_is_skipped(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 5)
        m.add_point()
        later = delete(s, files, list(files)[:1])
        m.add_point()
        path = m.point_files()[-1]
        path.write_bytes(path.read_bytes()[:-1])
        status, text = m.command('-list')
        c.ok('the list names it', status == 1 and path.name in text, text)
        with m.restored() as r:
            c.ok('a restore names it, and takes the one before', path.name in r.said and files_of(r, files) == files, r.said)
        m.add_point()
        has_files(c, 'the next point is whole', m, None, files, later)


def the_blobs_outlast_the_only_point(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 2)
        m.add_point('0')
        path, = m.point_files()
        path.write_bytes(path.read_bytes()[:-1])
        status, text = run([o.dfs, 'restore', f'-dir={temp_dir()}', m.path])
        c.ok('a restore needs consent', status == 1 and '-acceptLoss incomplete' in text, text)
        with m.restored(options=['-acceptLoss=incomplete']) as r:
            c.equal('and then has the blobs', files_of(r, files), files)
        m.must()
        has_files(c, 'the next point is whole', m, None, files, files)


def a_missing_point_is_named(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 2)
        m.add_point()
        m.add_point()
        path = m.point_files()[-1]
        path.unlink()
        status, text = m.command('-list')
        c.ok('the list names it', status == 1 and path.name in text, text)
        with m.restored() as r:
            c.ok('a restore names it, and takes the one before', path.name in r.said and files_of(r, files) == files, r.said)
        status, text = run([o.dfs, 'restore', m.path, '-inPlace'])
        c.ok('a promotion stops', status == 1 and path.name in text and '-accept' in text, text)
        m.add_point()
        c.equal('the next point takes its place', m.command('-list')[0], 0)


def a_lost_volume_keeps_its_last_state(c):
    with cluster(2) as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 3)
        m.add_point('5s')
        holder = s.full(int(next(iter(files)).split(',')[0]))[0]
        holder.kill()
        s.wait('the server to be offline', lambda: run([o.dfs, 'status', f'-master={s.masters}'])[0] != 0)
        files.update(put_files(s, 1, 2, query='collection=new'))
        for _ in range(2):
            time.sleep(6)
            status, text = m.command('-keep=5s')
        c.ok('the run reports it', status == 1 and 'not up to date' in text and 'incomplete' in m.must('-list'), text)
        has_files(c, 'the point has it, and the other volumes are up to date', m, None, files, files)


def moves_restarts_and_encoding_store_nothing_again(c):
    with CodedCluster(o.dfs, server_options=['-undoDays=0']).up() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 20, replication='001', query='collection=cold')
        fids, volume_id = list(files), dat.volume_of(next(iter(files)))
        m.add_point()

        def restart():
            for v in s.volume_nodes:
                v.restart()
                s.repair_now()

        def move():
            for holder in s.full(volume_id):
                s.must('volume', 'move', volume_id, holder.volume, next(v.volume for v in s.volume_nodes if v not in s.full(volume_id)))
                s.wait('the move', lambda holder=holder: holder not in s.full(volume_id))
                s.converge()

        def encode():
            s.set_code('2+1', collection='cold')
            s.encode(volume_id)
            s.wait('small replicas', lambda: all(x.stat().st_size < 5 * FILE_BYTES for v in s.volume_nodes
                                                 for x in pathlib.Path(v.data).glob('cold_*.dat')))

        for change in (restart, move, encode):
            files, before = delete(s, files, [next(iter(files))]), m.stored_bytes()
            change()
            text = s.wait('a complete run', lambda: (result := m.command('-keep=1h'))[0] == 0 and result[1])
            c.ok(f'{change.__name__}: no file is fetched or stored', max(fetched_bytes(text), m.stored_bytes() - before) < 2000, text)
            has_files(c, f'{change.__name__}: no deleted file returns', m, None, fids, files)


def corruption_at_either_site_loses_nothing(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 3)
        m.add_point()
        path, = m.path.glob('*.dat')
        dat.flip_bit(path, next(dat.records(path)))
        status, text = m.command('-keep=1h', '-verify')
        c.ok('-verify reports a change in the backup', 'volume 1' in text, text)
        has_files(c, 'and fetches the volume again', m, None, files, files)
        fid, source = list(files)[1], pathlib.Path(s.volume_nodes[0].data, path.name)
        s.volume_nodes[0].write(fid, bytes(FILE_BYTES))
        dat.flip_bit(source, list(dat.records(source))[-1])
        files.update(put_files(s, 1, 2))
        status, text = m.command('-keep=1h')
        c.ok('a corrupt file at the source is reported', status == 1 and 'intact' in text, text)
        has_files(c, 'it keeps its earlier version, and the others are up to date', m, None, files, files)


def no_point_is_complete_while_a_file_of_the_backup_is_lost(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 3)
        m.add_point()

        def copy_with(suffix, damage):
            copy = Mirror(o.dfs, s.masters)
            shutil.copytree(m.path, copy.path)
            damage(copy.path / f'1.{suffix}')
            return copy

        def truncate(path):
            os.truncate(path, path.stat().st_size - 20)

        for suffix, damage in itertools.product(('dat', 'idx'), (truncate, os.unlink)):
            with copy_with(suffix, damage).start('-keep=1h', '-every=5s') as copy:
                copy.wait('two more points', lambda: len(copy.points()) >= 3)
                c.equal(f'{damage.__name__} .{suffix}: only the first point is complete', copy.must('-list').count(' complete'), 1)
        (copy := copy_with('vif', os.unlink)).add_point()
        has_files(c, 'a .vif is fetched again', copy, None, files, files)
        (copy := copy_with('backup', os.unlink)).command('-keep=1h')
        status, text = run([o.dfs, 'restore', f'-dir={temp_dir()}', str(copy.path)])
        c.ok('a restore of a later point reports a volume without metadata', status == 1 and 'missing' in text, text)
        files.update(put_files(s, 1, 2))
        status, text = (copy := copy_with('dat', truncate)).command('-keep=1h')
        c.ok('nothing is appended to a truncated file', status == 1 and '-verify' in text, text)
        copy.command('-keep=1h', '-verify')
        copy.add_point()
        has_files(c, '-verify fetches the volume again', copy, None, files, files)


def write_marker_of_0_4_0(path):
    fields = dict(line.split('=', 1) for line in path.read_text().splitlines() if '=' in line)
    path.write_text('`dfs restore` has not finished in this directory. Run it again.\n'
                    "It creates the cluster {cluster} from the {volumes} volumes of '{backup}'.\n"
                    "With -at '{at}', it has chosen the recovery point of second {point_time_s}.\n".format(**fields))


def an_interrupted_restore_continues_with_its_point(c):
    with cluster() as s:
        m, files = Mirror(o.dfs, s.masters), put_files(s, 3)
        put_files(s, 1, query='collection=late')
        for options, has_old_marker in ([], False), (['-at=0s'], False), (['-at=0s'], True):
            directories = temp_dir(), temp_dir()
            at, (path,) = m.add_point(), m.path.glob('late_*.dat')
            restore = [o.dfs, 'restore', '-dir=' + ','.join(directories), *options, str(m.path)]
            hidden = path.rename(path.with_name('hidden'))
            c.equal('the first attempt leaves a volume out', run(restore)[0], 1)
            if has_old_marker:
                for directory in directories:
                    write_marker_of_0_4_0(pathlib.Path(directory, 'dfs.restoring'))
            hidden.rename(path)
            files = delete(s, files, list(files)[:1])
            m.add_point()
            status, text = run(restore)
            c.ok(f'{options}: the second one finishes', status == 0 and f'This is the recovery point of {time_text(at)}' in text, text)


def a_full_disk_keeps_the_points(c):
    with cluster() as s, small_disk('1m') as disk:
        m, files = Mirror(o.dfs, s.masters, f'{disk}/backup'), put_files(s, 5)
        first, ballast = m.add_point(), pathlib.Path(disk, 'ballast')
        ballast.write_bytes(bytes(700_000))
        more = put_files(s, 20, 2)
        status, text = m.command('-keep=1h')
        c.ok('the run fails without a point', status == 1 and 'space' in text and m.points() == [first], text)
        has_files(c, 'the last point is whole', m, None, files | more, files)
        ballast.unlink()
        m.add_point()
        has_files(c, 'with space the next run succeeds', m, None, files | more, files | more)


def the_stored_format_is_read(c):
    fixture, m = pathlib.Path(ROOT, 'tests/fixtures/released/points'), Mirror(o.dfs, '')
    shutil.copytree(fixture / 'backup', m.path)
    expected = json.loads((fixture / 'expected.json').read_text())
    for at, files in expected['points'].items():
        with m.restored(int(at)) as r:
            c.equal('the files', files_of(r, expected['fids']), {fid: text.encode() for fid, text in files.items()})
            c.equal('the disk', [d['Name'] for d in Disks(o.dfs, r.masters).ls()['Disks']], ['vm'])


checks = Checks()
run_cases(checks, [a_missing_point_is_named, the_blobs_outlast_the_only_point,
                   each_point_keeps_its_state_through_vacuums, expiry_frees_space, everything_is_deleted_and_purged, bad_input_changes_nothing,
                   a_promotion_after_a_mass_delete_needs_accept,
                   a_corrupt_point_is_skipped, a_lost_volume_keeps_its_last_state, moves_restarts_and_encoding_store_nothing_again,
                   corruption_at_either_site_loses_nothing, no_point_is_complete_while_a_file_of_the_backup_is_lost,
                   an_interrupted_restore_continues_with_its_point, a_full_disk_keeps_the_points, the_stored_format_is_read])
checks.done()

#!/usr/bin/env python3
"""Snapshots and clones of claims under kills, a full cluster, corruption and a restore.
It cannot be simulated, because it mounts, and calls by grpcio."""
import concurrent.futures
import contextlib
import functools
import itertools
import json
import os
import pathlib
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs import trees
from kit.fs.clones import CsiDeployment
from kit.fs.csi import FILE_SYSTEM, MB, READ_ONLY, Controller, from_snapshot, from_volume, outcome
from kit.fs.mounts import Mount, isolate, mount_point
from kit.fs.servers import FsServer
from kit.grpcio import Code
from kit.nbd import ask_registers
from kit.purge import purge_trash
from kit.strace import Strace
from kit.system import run, small_disk, temp_dir
from kit.tokens import write_toml
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('clone failures'))
PIN = 1  # enum journal_request_kind


def check_is_clean(c, s):
    c.ok('the check is clean', (report := s.server.fs('check'))[0] == 0, report)


@contextlib.contextmanager
def stalled_copies(controller):
    """Each copy hangs while it starts its last worker.  No other thread starts that many.  Meanwhile the other workers
    copy all files but those with several names."""
    trace = Strace(controller.pid, '/^clone', controller.directory, ['--inject=/^clone:delay_enter=3600s:when=7'])
    try:
        yield
    finally:
        trace.p.kill()
        trace.p.wait()


def files_of(s, name):
    status, _ = s.server.fs('info', f'kubernetes/{name}')
    return s.server.report('info', f'kubernetes/{name}')['Files'] if status == 0 else 0


def a_killed_command_is_resumed_or_removed(c):
    def interrupt(nth):
        target = f'kubernetes/clone{nth}'
        status, _ = run(['strace', '-o/dev/null', f'--inject=/^recv:signal=KILL:when={nth}', *s.command('fs', 'clone', volume, target)],
                        PATIENCE_S)
        if nth % 3 == 0:
            s.server.fs('rm', target)
        else:
            s.server.must('clone', volume, target)
            c.equal(f'resumed after read {nth}', trees.differences(s.path(target), tree), [])
        return status != 0

    with CsiDeployment(o.dfs) as s, concurrent.futures.ThreadPoolExecutor(8) as pool:
        volume, tree = s.filled('source', rng)
        reads, kills = itertools.count(rng.randrange(1, 5), 4), []
        while all(kills):
            kills += pool.map(interrupt, itertools.islice(reads, 8))
        c.ok('it was killed', any(kills))
        c.equal('no pin is left', s.pins(), [])
        check_is_clean(c, s)


def a_removal_follows_earlier_requests(c):
    """Each request is sent once, as by a command that is then killed."""
    def pins():
        return {x['Name'] for x in json.loads(server.must('info', FILE_SYSTEM, '-json'))['Snapshots']}

    server = FsServer(o.dfs)
    server.security = '-security=' + write_toml(temp_dir(), {})
    with server.up(), Controller(server) as controller:
        server.create(FILE_SYSTEM)
        scope = controller.new_snapshot('first', controller.new_volume('source')).split('+')[1]
        journal = ask_registers(server.master, 'get', name='fs/1')['register']['id']
        remove = functools.partial(server.fs, 'rm')
        delete, delete_snapshot = (lambda x: controller.delete(x).result()), (lambda x: controller.delete_snapshot(x).result())
        for pin, removal, subject in ((f'clone=a.{7:016x}', remove, '/a'), (f'clone=b.{7:016x}', delete, '/b'), ('c', remove, '/source@c'),
                                      ('d', delete_snapshot, f'@d+{scope}'), ('claim=e', delete, f'@claim=e+{scope}')):
            before = pins()
            response = ask_registers(server.master, 'request', id=journal, request_kind=PIN, request_name=f'{pin}+{scope}')
            c.equal('the masters have the request', response['result'], 'ok')
            removal(FILE_SYSTEM + subject)
            server.must('snapshot', 'kubernetes@later')
            c.equal(f'{pin} does not outlive its removal', pins() - before, {'later'})
            server.must('rm', 'kubernetes@later')


def a_lone_pin_makes_no_clone(c):
    with CsiDeployment(o.dfs) as s:
        volume, target = s.controller.new_volume('source'), 'kubernetes/clone'
        for nth in itertools.count(5, 4):
            run(['strace', '-o/dev/null', f'--inject=/^recv:signal=KILL:when={nth}', *s.command('fs', 'clone', volume, target)], PATIENCE_S)
            if s.server.fs('rm', '-dryRun', target)[0] == 0:
                break
        c.ok('the source is needed', 'name its source' in (output := s.server.fs('clone', target)[1]), output)
        s.server.must('create', target)
        status, output = s.server.fs('clone', target)
        c.ok('a namesake is not reported as complete', status == 1 and 'no clone' in output, output)
        c.ok('it stays', target in s.server.subvolumes())


def a_killed_controller_leaks_nothing(c):
    def interrupt(begin, *values, **more):
        call = functools.partial(begin, *values, **more)
        kills = next(i for i in itertools.count() if not controller.is_killed('/^recv', 5 + 7 * i, lambda: outcome(call)))
        c.ok(f'{begin.__name__} {values[0]} was killed', kills > 0)

    with CsiDeployment(o.dfs) as s:
        controller = s.controller
        volume, tree = s.filled('source', rng)
        before = s.state()
        interrupt(controller.snapshot, 'snapshot', volume)
        [(snapshot, _, _)], _ = controller.snapshots()
        interrupt(controller.create, 'reader', use=READ_ONLY, source=from_snapshot(snapshot))
        interrupt(controller.create, 'clone', source=from_snapshot(snapshot))
        c.equal('the clone', trees.differences(s.root / 'clone', tree), [])
        c.equal('the pins', len(s.pins()), 2)
        interrupt(controller.delete, controller.new_volume('reader', use=READ_ONLY, source=from_snapshot(snapshot)))
        interrupt(controller.delete, 'kubernetes/clone')
        interrupt(controller.delete_snapshot, snapshot)
        c.equal('nothing is left', s.state(), before)


def copies_run_in_the_background(c):
    with CsiDeployment(o.dfs) as s:
        controller = s.controller
        volume, tree = s.filled('source', rng)
        create = functools.partial(controller.create, source=from_volume(volume))
        with stalled_copies(controller):
            c.equal('two calls', [x.code() for x in (create('deleted'), create('taken'))], [Code.ABORTED] * 2)
            controller.wait('their copies', lambda: files_of(s, 'deleted') and files_of(s, 'taken'))
            for call in create('withdrawn'), create('queued'):
                c.ok('another one waits', call.code() == Code.ABORTED and 'other clones' in call.details(), call.details())
            (s.path(volume) / 'later').touch()
            c.equal('one that waits is deleted at once', controller.delete('kubernetes/withdrawn').code(), Code.OK)
            c.equal('a running one must stop first', controller.delete('kubernetes/deleted').code(), Code.ABORTED)
            c.equal('an unfinished clone is no source', controller.snapshot('x', 'kubernetes/taken').code(), Code.ABORTED)
            s.server.must('clone', 'kubernetes/taken')
            c.equal('the command takes a copy over', trees.differences(s.root / 'taken', tree), [])
            shutil.rmtree(s.root / 'taken/top/a')
            changed = trees.describe(s.root / 'taken')
            s.server.abort()
        s.server.up()
        outcome(lambda: controller.delete('kubernetes/deleted')).result()
        controller.wait('the last copy, without a call', lambda: not s.pins())
        c.equal('the calls succeed', [outcome(functools.partial(create, x)).code() for x in ('taken', 'queued')], [Code.OK] * 2)
        c.equal('the copy has outlasted a kill of the holder', trees.differences(s.root / 'queued', tree), [])
        c.equal('the one that was taken over has written no more', trees.differences(s.root / 'taken', changed), [])
        c.equal('the subvolumes', set(s.server.subvolumes()), {volume, 'kubernetes/taken', 'kubernetes/queued'})
        with stalled_copies(controller):
            c.equal('three more', [call.code() for call in [create(name) for name in 'abc']], [Code.ABORTED] * 3)
            controller.p.terminate()
        c.equal('the controller stops during its copies', controller.p.wait(PATIENCE_S), 0)
        controller.up()
        for name in 'abc':
            outcome(functools.partial(create, name)).result()
            c.equal('the next one completes it', trees.differences(s.root / name, s.path(volume)), [])
        check_is_clean(c, s)


def leave_unfinished(s, name, *values, **more):
    with stalled_copies(s.controller):
        s.controller.create(name, *values, **more).code()
        s.controller.wait('its copy', lambda: files_of(s, name))
        s.controller.p.kill()
    s.controller.abort()
    s.controller.up()


def free_bytes(s):
    space = os.statvfs(s.root)
    return space.f_bavail * space.f_frsize


def a_clone_leaves_room_for_other_tenants(c):
    s = CsiDeployment(o.dfs)
    with small_disk('384m') as s.server.data, s:
        volume, web = s.controller.new_volume('db', size=200 * MB), s.path(s.server.create('kubernetes/web'))
        (web / 'page').write_bytes(bytes(MB))
        (web / 'page').unlink()
        (s.path(volume) / 'table').write_bytes(bytes(140 * MB))
        status, output = s.server.fs('clone', volume, 'kubernetes/copy')
        c.ok('the command is rejected, although the source is new', status == 1 and 'needs' in output, output)
        call = outcome(lambda: s.controller.create('clone', 200 * MB, source=from_volume(volume)))
        c.equal('so is the call', call.code(), Code.RESOURCE_EXHAUSTED)
        c.equal('they leave nothing', (set(s.server.subvolumes()), s.pins()), ({volume, 'kubernetes/web'}, []))
        c.equal('another tenant writes', (web / 'upload').write_bytes(bytes(16 * MB)), 16 * MB)
        s.must('undo', 'fs://kubernetes/web/page')
        s.server.must('clone', 'kubernetes/web', 'kubernetes/small')


def a_clone_has_garbage_released_but_no_trash(c, undo_days):
    def reported_garbage():
        reserve = 64 * MB
        return shutil.disk_usage(root).free + reserve - shutil.disk_usage(server.data).free

    server, block = FsServer(o.dfs), rng.randbytes(MB)
    server.options.append(f'-undoDays={undo_days}')
    with small_disk('512m') as server.data, server.up(), Mount(server, server.create('team')) as root:
        server.create('team/db')
        (root / 'db/table').write_bytes(block * 80)
        fids = sorted(server.assign()['fid'] for _ in range(200))
        for fid in fids:
            server.write(fid, block)
        for fid in fids[::2]:
            server.delete(fid)
        server.wait('the report of the garbage', lambda: 70 * MB < reported_garbage() < 110 * MB)
        status, output = server.fs('clone', 'team/db', 'team/copy')
        if undo_days == 0:
            c.ok('it is copied', status == 0, output)
            return
        c.ok('it is rejected', status == 1 and 'needs' in output, output)
        status, output = run([o.dfs, 'undo', '-master=' + server.master, *fids[::2]])
        c.ok('the deleted blobs can be restored', status == 0, output)


def a_copy_that_loses_its_room_is_removed(c):
    s = CsiDeployment(o.dfs)
    with small_disk('2g') as s.server.data, s:
        volume, _ = s.filled('source', rng, large_bytes=2 * MB)
        source = s.path(volume)
        os.link(source / f'top/a/{2 * MB}', source / 'large')  # so it remains to be copied; a small rest would fit
        tree = trees.describe(source)
        snapshot = s.controller.new_snapshot('snapshot', volume)
        before = s.state()
        create = functools.partial(s.controller.create, 'clone', source=from_snapshot(snapshot))
        with stalled_copies(s.controller):
            create().code()
            s.controller.wait('its copy', lambda: files_of(s, 'clone'))
            run(['mount', '-o', 'remount,size=128m', s.server.data])
            disk = os.statvfs(s.server.data)
            left_bytes = 35 * MB // 2  # the reserve, and less than a quarter of the capacity
            pathlib.Path(s.server.data, 'filler').write_bytes(bytes(disk.f_bavail * disk.f_frsize - left_bytes))
            s.controller.wait('little room', lambda: free_bytes(s) < 25 * MB)
        s.controller.wait('its removal, without a call', lambda: s.server.subvolumes() == before[0])
        c.ok('the call fails', (call := outcome(create)).code() == Code.RESOURCE_EXHAUSTED, call.details())
        c.equal('it leaves nothing', s.state(), before)
        s.server.must('clone', s.server.create('kubernetes/tiny'), 'kubernetes/tiny2')
        run(['mount', '-o', 'remount,size=2g', s.server.data])
        s.controller.wait('the clone', lambda: create().code() == Code.OK)
        c.equal('its tree', trees.differences(s.root / 'clone', tree), [])


def an_unfinished_clone_keeps_its_claim_and_its_source(c):
    def check_fails(words, *line):
        status, output = s.server.fs('clone', *line)
        c.ok(words, status == 1 and words in output, output)

    with CsiDeployment(o.dfs) as s:
        volume, tree = s.filled('source', rng)
        used, snapshot = s.server.report('info', volume)['Bytes'], s.controller.new_snapshot('night', volume)
        leave_unfinished(s, 'clone', source=from_snapshot(snapshot))
        s.server.must('set', FILE_SYSTEM, f'-quota={3 * used - 1}')
        check_fails("unfinished ones such as 'kubernetes/clone'", volume, 'kubernetes/second')
        s.server.must('rm', snapshot)
        (s.path(volume) / 'later').touch()
        s.controller.new_snapshot('night', volume)
        check_fails('clone of an earlier', snapshot, 'kubernetes/clone')
        s.server.must('rm', snapshot)
        s.server.must('set', FILE_SYSTEM, f'-quota={used}')
        for _ in range(2):
            check_fails('stays pinned', snapshot, 'kubernetes/clone')
        s.server.must('set', FILE_SYSTEM, '-quota=0')
        s.server.must('clone', snapshot, 'kubernetes/clone')
        c.equal('it is completed', (trees.differences(s.root / 'clone', tree), s.pins()), ([], []))


def a_corrupt_source_is_never_published(c):
    with CsiDeployment(o.dfs) as s:
        volume, content = s.controller.new_volume('source'), rng.randbytes(2 * MB)
        (s.path(volume) / 'ledger').write_bytes(content)
        before = s.state()
        for path in pathlib.Path(s.server.data).glob('fs_*.dat'):
            path_bytes = path.read_bytes()
            with path.open('r+b') as file:
                file.write(path_bytes.replace(content[MB:MB + 32], bytes(32)))
        call = outcome(lambda: s.controller.create('clone', source=from_volume(volume)))
        c.ok('the call names the file', call.code() == Code.DATA_LOSS and 'ledger' in call.details(), call.details())
        c.equal('it leaves nothing', s.state(), before)
        for _ in range(2):
            status, output = s.server.fs('clone', volume, 'kubernetes/clone')
            c.ok('the command names it', status == 1 and 'ledger' in output and 'corrupt' in output, output)
        s.server.must('snapshot', 'kubernetes@all')
        status, output = s.server.fs('clone', 'kubernetes@all/clone', 'kubernetes/second')
        c.ok('a snapshot of its clone is no source', status == 1 and 'unfinished' in output, output)
        for name in 'kubernetes@all', 'kubernetes/second', 'kubernetes/clone':
            s.server.must('rm', name)
        c.equal('their removal leaves nothing', s.state(), before)
        s.must('undo', 'fs://kubernetes/clone')
        status, output = s.server.fs('clone', volume, 'kubernetes/clone')
        c.ok('an undo does not make it complete', status == 1 and 'unfinished' in output, output)


def a_restored_cluster_resumes_its_clones(c):
    backup = temp_dir()
    with CsiDeployment(o.dfs) as s:
        volume, tree = s.filled('source', rng)
        early = s.controller.new_snapshot('early', volume)
        (s.path(volume) / 'more').write_bytes(rng.randbytes(MB))
        cloned = trees.describe(s.path(volume))
        leave_unfinished(s, 'clone', source=from_volume(volume))
        (s.path(volume) / 'more').unlink()
        purge_trash(o.dfs, s.server.masters, s.server.security, 'fs://kubernetes')
        s.must('backup', backup)
        late = s.controller.new_snapshot('late', volume)
    s = CsiDeployment(o.dfs)
    status, output = run([o.dfs, 'restore', f'-dir={s.server.data}', f'-mdir={s.server.mdir}', backup], PATIENCE_S)
    c.ok('the restore', status == 0, output)
    with s:
        path = mount_point()
        call = s.node.publish('kubernetes/clone', path)
        c.ok('no pod gets the clone', call.code() == Code.ABORTED and 'unfinished' in call.details(), call.details())
        s.controller.new_volume('clone', source=from_volume(volume))
        s.node.publish('kubernetes/clone', path).result()
        c.equal('until it is complete', trees.differences(path, cloned), [])
        s.node.unpublish('kubernetes/clone', path).result()
        c.equal('the earlier snapshot', trees.differences(s.path(s.controller.new_volume('a', source=from_snapshot(early))), tree), [])
        c.equal('the later one', (s.controller.create('b', source=from_snapshot(late)).code(), s.controller.delete_snapshot(late).code()),
                (Code.NOT_FOUND, Code.OK))


def a_claim_has_at_most_256_snapshots(c):
    with CsiDeployment(o.dfs) as s:
        volume, codes = s.controller.new_volume('source'), []
        for first in range(0, 260, 65):
            codes += [call.code() for call in [s.controller.snapshot(f's{i}', volume) for i in range(first, first + 65)]]
        c.equal('the outcomes', (codes.count(Code.OK), codes.count(Code.RESOURCE_EXHAUSTED)), (256, 4))
        c.equal('it can still be cloned', outcome(lambda: s.controller.create('clone', source=from_volume(volume))).code(), Code.OK)


run_cases(checks, [a_killed_command_is_resumed_or_removed, a_killed_controller_leaks_nothing, copies_run_in_the_background,
                   a_clone_leaves_room_for_other_tenants, a_copy_that_loses_its_room_is_removed,
                   an_unfinished_clone_keeps_its_claim_and_its_source,
                   (a_clone_has_garbage_released_but_no_trash, 0), (a_clone_has_garbage_released_but_no_trash, 7),
                   a_corrupt_source_is_never_published, a_restored_cluster_resumes_its_clones,
                   a_claim_has_at_most_256_snapshots, a_lone_pin_makes_no_clone,
                   a_removal_follows_earlier_requests])
checks.done()

#!/usr/bin/env python3
"""`dfs fs clone`, and the CSI driver's snapshots, clones and read-only claims.  test_clone_failures.py interrupts them.
It cannot be simulated, because it mounts, and calls by grpcio.
tier: gate
scale: asan"""
import errno
import functools
import os
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs import trees
from kit.fs.clones import CsiDeployment
from kit.fs.csi import FILE_SYSTEM, MB, READ_ONLY, WRITABLE, capability, from_snapshot, from_volume, outcome
from kit.fs.mounts import error_of, isolate
from kit.grpc_client import fields_of
from kit.grpcio import Code
from kit.purge import purge_trash
from kit.s3.needles import stored_needles

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('clones'))


def the_command_copies_everything(c):
    volume, monday = s.filled('web', rng, large_bytes=4 * MB + 5000)
    server.must('snapshot', f'{volume}@monday')
    shutil.rmtree(s.path(volume) / 'top/a')
    tuesday = trees.describe(s.path(volume))
    server.must('snapshot', 'kubernetes@all')
    (s.path(volume) / 'new').write_text('new')
    for source, name, tree in ('kubernetes@monday/web', 'a', monday), ('kubernetes@all/web', '_' * 128, tuesday), (volume, 'c', s.path(volume)):
        server.must('clone', source, f'kubernetes/{name}')
        c.equal(f'from {source}', trees.differences(s.root / name, tree), [])
    c.equal('holes', *((s.root / name / 'top/sparse').stat().st_blocks for name in ('a', 'web')))
    c.equal('the quota', server.subvolumes()['kubernetes/a'], 8 * MB)
    server.must('rm', 'kubernetes@all')
    (s.root / 'c/new').unlink()
    c.ok('a repetition copies nothing', 'already' in server.must('clone', volume, 'kubernetes/c') and not (s.root / 'c/new').exists())

    (s.root / 'plain').mkdir()
    before = s.state()
    for status, words, *line in [
            (2, 'expected'), (2, 'expected', volume, 'x'), (2, 'is a subvolume', 'kubernetes@all', 'kubernetes/x'),
            (2, 'is a subvolume', f'{volume}/top', 'kubernetes/x'), (2, 'file system of its source', volume, 'other/x'),
            (1, 'not a subvolume', 'kubernetes/plain', 'kubernetes/x'), (1, 'no subvolume', 'kubernetes/none', 'kubernetes/x'),
            (1, 'no snapshot', 'kubernetes@none/web', 'kubernetes/x'), (1, 'no unfinished clone', volume),
            (1, 'already exists', volume, volume), (1, 'already exists', volume, 'kubernetes/a'),
            (1, 'already exists', volume, 'kubernetes/plain'), (1, 'exceed', 'kubernetes@monday/web', 'kubernetes/x', '-quota=1m'),
            (1, 'exceed', volume, 'kubernetes/x', '-files=2'), (1, 'another quota', volume, 'kubernetes/c', '-quota=1g')]:
        got, output = server.fs('clone', *line)
        c.ok(f'{line}: {words}', got == status and words in output, output)
    c.equal('bad input leaves nothing', s.state(), before)
    server.must('rm', f'{volume}@monday')
    c.equal('no pin is left', s.pins(), [])


def a_replaced_source_is_another_source(c):
    def check_rejected(source, target):
        status, output = server.fs('clone', source, target)
        c.ok(source, status == 1 and 'clone of an earlier' in output, output)

    volume = server.create('kubernetes/daily')
    clones = ('kubernetes@night/daily', 'kubernetes/of-snapshot'), (volume, 'kubernetes/of-subvolume')
    server.must('snapshot', f'{volume}@night')
    for clone in clones * 2:
        server.must('clone', *clone)
    (s.path(volume) / 'tuesday').touch()
    server.must('rm', f'{volume}@night')
    server.must('snapshot', f'{volume}@night')
    check_rejected(*clones[0])
    snapshot = controller.new_snapshot('night', volume)
    server.must('rm', volume)
    server.create(volume)
    check_rejected(*clones[1])
    c.equal('a snapshot of the new one', controller.snapshot('night', volume).code(), Code.ALREADY_EXISTS)
    server.must('rm', snapshot)


def a_snapshot_outlives_its_claim(c):
    volume, tree = s.filled('db', rng)
    used = server.report('info', volume)['Bytes']
    snapshot = controller.new_snapshot('nightly', volume)
    (s.path(volume) / 'later').write_text('later')
    live = controller.new_volume('live', source=from_volume(volume))
    c.equal('a clone of the claim', trees.differences(s.path(live), s.path(volume)), [])
    controller.delete(volume).result()
    purge_trash(o.dfs, s.server.masters, s.server.security, f'fs://{volume}')
    c.equal('the call is repeated', controller.new_snapshot('nightly', volume), snapshot)
    c.equal('it is listed', controller.snapshots(snapshot=snapshot), ([(snapshot, volume, used)], ''))

    before, source = server.subvolumes(), from_snapshot(snapshot)
    reader = controller.new_volume('reader', use=READ_ONLY, source=source)
    c.equal('a read-only claim has no subvolume', server.subvolumes(), before)
    clone = controller.new_volume('restored', size=used, use=[READ_ONLY, WRITABLE], source=source)
    controller.delete(snapshot).result()
    controller.delete_snapshot(reader).result()
    c.equal('neither call deletes the other kind', len(s.pins()), 2)
    c.equal('deleting it twice', [controller.delete_snapshot(snapshot).code() for _ in range(2)], [Code.OK] * 2)
    c.equal('the claim is no snapshot', controller.snapshots(), ([], ''))
    c.equal('the read-only claim is found again', controller.new_volume('reader', use=READ_ONLY, source=source), reader)
    c.equal('so is the clone, with its source', fields_of(fields_of(controller.create('restored', used, source=source).result())[1][0]),
            {1: [used], 2: [clone.encode()], 4: [source]})
    with s.node.published(reader, use=capability(group=2000)) as path:
        c.equal('the tree of the read-only claim', trees.differences(path, tree), [])
        c.equal('a write', error_of(os.mkdir, path / 'x'), errno.EROFS)
    with s.node.published(clone) as path:
        c.equal('the tree of the clone', trees.differences(path, tree), [])
    second = controller.new_volume('second', source=from_volume(reader))
    c.equal('a clone of the read-only claim', trees.differences(s.path(second), tree), [])
    c.equal('its expansion', controller.expand(reader, 16 * MB).code(), Code.OK)
    for use, field in (READ_ONLY, 1), (WRITABLE, 2):
        c.equal('its validation', list(fields_of(controller.call('ValidateVolumeCapabilities', {1: reader, 3: use}).result())), [field])
    controller.delete(reader).result()
    c.equal('no pin is left', s.pins(), [])


def snapshots_are_listed_in_pages(c):
    volumes = [controller.new_volume('listed', parameters={'fileSystem': name}) for name in (FILE_SYSTEM, server.create('a' * 63))]
    volumes.append(controller.new_volume('listed2'))
    for call in [controller.snapshot(f'{name}{i}', x) for i, x in enumerate(volumes) for name in ('s' * 127, 'odd/@+=: ')]:
        call.result()
    listed, _ = controller.snapshots()
    c.ok('the ids are unique, and within the limit', len({x[0] for x in listed if len(x[0]) <= 128}) == 6, listed)
    c.equal('by source', [x[1] for x in controller.snapshots(volume=volumes[2])[0]], [volumes[2]] * 2)
    first, token = controller.snapshots(limit=3)
    controller.delete_snapshot(listed[3][0]).result()
    c.equal('two pages around a deletion', (first, controller.snapshots(limit=2, token=token)), (listed[:3], (listed[4:], '')))
    for call in [controller.delete_snapshot(x[0]) for x in listed]:
        call.result()


def simultaneous_snapshots_share_no_name(c):
    volumes = [controller.new_volume('rival', parameters={'fileSystem': x}) for x in (FILE_SYSTEM, server.create('rivals'))]
    calls = [controller.snapshot('contested', x) for x in volumes]
    c.equal('one call succeeds', [x.code() for x in calls].count(Code.OK), 1)
    codes = {outcome(functools.partial(controller.snapshot, 'contested', x)).code() for x in volumes}
    c.equal('both are repeated', codes, {Code.OK, Code.ALREADY_EXISTS})
    for snapshot, _, _ in controller.snapshots()[0]:
        controller.delete_snapshot(snapshot).result()


def bad_input_changes_nothing(c):
    def fails(code, words, begin, *values, **more):
        call = outcome(functools.partial(begin, *values, **more))
        c.ok(words, call.code() == code and words in call.details(), (call.code(), call.details()))
    (volume, _), other = s.filled('source', rng), controller.new_volume('other')
    (s.root / 'directory').mkdir()
    for i in range(75):
        (s.path(other) / str(i // 15)).touch()
        os.setxattr(s.path(other) / str(i // 15), f'user.{i}', bytes(60000))
    snapshot = controller.new_snapshot('taken', volume)
    [(heavy, _, size)], _ = controller.snapshots(snapshot=controller.new_snapshot('heavy', other))
    c.ok('the size of a snapshot covers its metadata', size > 0)
    controller.new_volume('exact', size=size, use=READ_ONLY, source=from_snapshot(heavy))
    foreign = controller.new_volume('foreign', parameters={'fileSystem': server.create('second')})
    source = from_snapshot(snapshot)
    reader = controller.new_volume('view', use=READ_ONLY, source=from_volume(volume))
    controller.new_volume('clone', source=source)
    before = s.state()
    for name in FILE_SYSTEM, 'kubernetes/directory', f'{volume}/top':
        fails(Code.INVALID_ARGUMENT, 'subvolume', controller.snapshot, 'x', name)
        fails(Code.INVALID_ARGUMENT, 'subvolume', controller.create, 'x', source=from_volume(name))
    fails(Code.INVALID_ARGUMENT, 'writable', controller.snapshot, 'x', reader)
    fails(Code.INVALID_ARGUMENT, 'name is missing', controller.snapshot, '', volume)
    fails(Code.INVALID_ARGUMENT, 'unknown parameter', controller.snapshot, 'x', volume, {'a': 'b'})
    fails(Code.NOT_FOUND, 'no subvolume', controller.snapshot, 'x', 'kubernetes/none')
    fails(Code.ALREADY_EXISTS, 'another volume', controller.snapshot, 'taken', other)
    fails(Code.ALREADY_EXISTS, 'another volume', controller.snapshot, 'taken', foreign)
    server.must('set', FILE_SYSTEM, f'-quota={server.report("info", FILE_SYSTEM)["Bytes"] + 100000}')
    fails(Code.RESOURCE_EXHAUSTED, "file system's quota", controller.create, 'x', source=source)
    server.must('set', FILE_SYSTEM, '-quota=0')
    for use in WRITABLE, READ_ONLY:
        fails(Code.INVALID_ARGUMENT, 'fileSystem', controller.create, 'x', use=use, source=source, parameters={'fileSystem': 'other'})
        fails(Code.OUT_OF_RANGE, 'bytes', controller.create, 'x', 1000, use=use, source=source)
        for name in 'kubernetes@none+5', volume, reader, 'x' * 5000:
            fails(Code.NOT_FOUND, 'snapshot', controller.create, 'x', use=use, source=from_snapshot(name))
    fails(Code.OUT_OF_RANGE, 'files', controller.create, 'x', source=source, parameters={'files': '2'})
    fails(Code.OUT_OF_RANGE, 'metadata', controller.create, 'x', 1000, source=from_volume(other))
    fails(Code.ALREADY_EXISTS, 'no clone', controller.create, 'other', source=source)
    fails(Code.ALREADY_EXISTS, 'no clone', controller.create, 'clone', source=from_volume(other))
    fails(Code.ALREADY_EXISTS, 'is a clone', controller.create, 'clone')
    fails(Code.ALREADY_EXISTS, 'another quota', controller.create, 'clone', 16 * MB, source=source)
    fails(Code.ALREADY_EXISTS, 'another source', controller.create, 'view', use=READ_ONLY, source=from_volume(other))
    for content in None, from_volume(volume):
        fails(Code.ALREADY_EXISTS, 'is read-only', controller.create, 'view', source=content)
    for name in 'clone', 'other':
        fails(Code.ALREADY_EXISTS, 'is writable', controller.create, name, use=READ_ONLY, source=source)
    c.equal('a wrong token', controller.call('ListSnapshots', {2: 'x'}).code(), Code.ABORTED)
    for name in volume, 'kubernetes@taken', 'none@a+5', f'{snapshot}/source', '@', 'x' * 5000:
        c.equal(f'the snapshot {name[:40]}', (controller.snapshots(snapshot=name)[0], controller.delete_snapshot(name).code()), ([], Code.OK))
    c.equal('the subvolumes and pins', s.state(), before)


def a_class_names_a_collection(c):
    def collection_of(volume):
        return server.report('info', volume)['Collection']

    s.must('collection', 'set', 'fs@fast', '-replication=000')
    fast = {'collection': 'fs@fast'}
    before = s.state()
    for name in 'fs@slow', 's3@fast', 'fs@\n':
        call = controller.create('placed', parameters={'collection': name})
        c.ok(f'{name!r} gets the valid names', call.code() == Code.INVALID_ARGUMENT and 'fs@fast' in call.details(), call.details())
    c.equal('and leaves nothing', s.state(), before)
    volume = controller.new_volume('placed', parameters=fast)
    with s.node.published(volume) as path:
        (path / 'f').write_bytes(rng.randbytes(MB))
    c.equal('a pod writes there', len(stored_needles(server, 'fs@fast')), 1)
    c.equal('a repetition', controller.new_volume('placed', parameters=fast), volume)
    c.equal('with another class', controller.create('placed').code(), Code.ALREADY_EXISTS)
    for name, parameters, want in ('inherits', {}, 'fs@fast'), ('follows', {'collection': 'none'}, ''):
        clone = controller.new_volume(name, parameters=parameters, source=from_volume(volume))
        c.equal(f'a clone that {name}', [collection_of(clone), len(stored_needles(server, 'fs@fast'))], [want, 2])
    c.equal('a clone with another class', controller.create('follows', parameters=fast, source=from_volume(volume)).code(),
            Code.ALREADY_EXISTS)


with CsiDeployment(o.dfs) as s:
    server, controller = s.server, s.controller
    run_cases(checks, [the_command_copies_everything, a_replaced_source_is_another_source, a_snapshot_outlives_its_claim,
                       snapshots_are_listed_in_pages, simultaneous_snapshots_share_no_name, bad_input_changes_nothing,
                       a_class_names_a_collection])
    checks.ok('the check is clean', (report := server.fs('check'))[0] == 0, report)
checks.done()

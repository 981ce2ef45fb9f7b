#!/usr/bin/env python3
"""The block volumes of `dfs csi`, called as kubelet and the sidecars call it, with keys and TLS.  test_csi_guest.py has the kernel's own
NBD driver, and the growth of ext4.  It cannot be simulated, because it mounts, and calls by grpcio.
tier: slow"""
import contextlib
import errno
import functools
import itertools
import json
import os
import pathlib
import subprocess
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.csi import FILE_SYSTEM, MANY_READERS, MANY_WRITERS, MB, Controller, NodeDriver, capability, from_snapshot, from_volume, outcome
from kit.fs.mounts import error_of, isolate, table_entry
from kit.grpc_client import fields_of, message
from kit.grpcio import Code
from kit.system import run, temp_dir
from kit.vdisk.csi import CLASS, EXT4, ONE_NODE, ONE_POD, RAW, XFS, BlockNode, BlockStore, disk_of, shared_directory
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)


def has_module(name):
    return run(['sh', '-c', f'test -e /sys/module/{name} || grep -qw {name} /proc/filesystems || modprobe -n {name}'])[0] == 0


if not os.path.exists('/dev/loop-control') or not has_module('xfs'):
    checks.skip_all('block volumes need loop devices and XFS')
pods, numbers = shared_directory(), itertools.count()
SIZE = 16 * MB


def target():
    return pods / f'pod{next(numbers)}'


def create(name, use=EXT4, size=SIZE, parameters=None, **more):
    return controller.create(name, size=size, use=use, parameters={**CLASS, **(parameters or {})}, **more)


def new_volume(*request, **more):
    return fields_of(fields_of(outcome(lambda: create(*request, **more)).result())[1][0])[2][0].decode()


@contextlib.contextmanager
def published(volume, use=EXT4, on=None, **more):
    path, driver = target(), on or node
    outcome(lambda: driver.publish(volume, path, use=use, **more)).result()
    try:
        yield path
    finally:
        outcome(lambda: driver.unpublish(volume, path)).result()


def save(path, content):
    with open(path, 'r+b' if path.exists() else 'wb') as f:
        f.write(content)
        f.flush()
        os.fsync(f.fileno())


def device_size(path):
    with open(path, 'rb') as f:
        return f.seek(0, os.SEEK_END)


def check_fails(c, what, call, code, words=''):
    c.ok(what, call.code() == code and words in call.details(), (call.code(), call.details()))


def check_nothing_is_left(c, what='afterwards'):
    left = [os.listdir(pods), os.listdir(node.state), [x['Name'] for x in store.disks.ls()['Disks'] if x['Attached']]]
    c.ok(f'{what}: no target, relay or attachment is left', not any(left), left)


def check_is_intact(c, volume, *command):
    image = pathlib.Path(temp_dir(), 'image')
    store.disks.must('export', disk_of(volume), str(image))
    status, text = run([*command, str(image)])
    c.ok(f'{command[0]} finds nothing', status == 0, text)
    image.unlink()


class Load(threading.Thread):
    """Commits files until the block ends.  It then raises its error, if it has had one."""

    def __init__(self, directory):
        super().__init__(daemon=True)
        self.directory, self.commits, self.error, self.ended = directory, 0, None, threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.join()
        if self.error:
            raise self.error

    def run(self):
        try:
            while not self.ended.wait(0.2):
                save(self.directory / str(self.commits), b'%d' % self.commits * 1000)
                self.commits += 1
        except OSError as e:
            self.error = e

    def goes_on(self):
        before = self.commits
        return eventually(lambda: self.error or self.commits > before + 1) and not self.error

    def is_in(self, directory):
        return all((directory / str(i)).read_bytes() == b'%d' % i * 1000 for i in range(self.commits))


def pods_of_one_node_share_a_volume(c):
    volume = new_volume('shared')
    with published(volume, capability(ONE_NODE, ['noatime,commit=7', '_netdev'], group=2000)) as first:
        save(first / 'f', bytes(3 * MB))
        mount = table_entry(first)
        c.ok('the default is ext4, with the options', mount['type'] == 'ext4' and {'noatime', 'commit=7'} <= mount['options'], mount)
        c.equal('the fsGroup', (first / 'f').stat().st_gid, 2000)
        used, _, total = node.usage(volume, first)['bytes']
        c.ok('the usage', 3 * MB <= used < total <= SIZE, (used, total))
        c.equal('a repeated call', node.publish(volume, first, use=EXT4).code(), Code.OK)
        c.equal('with another mode', node.publish(volume, first, True, EXT4).code(), Code.ALREADY_EXISTS)
        check_fails(c, 'ReadWriteOncePod', node.publish(volume, target(), use=capability(ONE_POD)), Code.FAILED_PRECONDITION, 'another pod')
        check_fails(c, 'a pod with another key', node.publish(volume, target(), use=EXT4, key=foreign_key), Code.FAILED_PRECONDITION, 'key')
        check_fails(c, 'a deletion', controller.delete(volume), Code.FAILED_PRECONDITION, 'in use')
        with published(volume, read_only=True) as second:
            c.equal('a read-only pod', ((second / 'f').stat().st_size, error_of((second / 'g').touch)), (3 * MB, errno.EROFS))
            c.equal('one relay serves both', len(node.relays()), 1)
        save(first / 'g', b'the disk stays attached')
    check_nothing_is_left(c)
    check_is_intact(c, volume, 'e2fsck', '-fn')
    controller.delete(volume).result()
    c.equal('a deleted claim is in the trash', store.disks.trash('undo', volume)[0], 0)
    with published(volume) as pod:
        c.equal('with its data', (pod / 'g').read_bytes(), b'the disk stays attached')


@contextlib.contextmanager
def bound_elsewhere(device):
    path = target()
    path.touch()
    subprocess.run(['mount', '--bind', device, path], check=True)
    try:
        yield path
    finally:
        subprocess.run(['umount', path], check=True)
        path.unlink()


def a_raw_volume_is_a_device(c):
    volume = new_volume('raw', RAW, size=MB + 1)
    with published(volume, RAW) as writer, published(volume, RAW, read_only=True) as reader:
        c.equal('it has only zeros', writer.read_bytes() == bytes(MB + 4096), True)
        save(writer, b'data')
        c.equal('a read-only pod reads', reader.read_bytes()[:4], b'data')
        c.ok('but cannot write', error_of(save, reader, b'more') in (errno.EPERM, errno.EROFS, errno.EACCES))
        c.equal('expansion', fields_of(controller.expand(volume, 2 * MB).result()), {1: [2 * MB], 2: [1]})
        outcome(lambda: node.expand(volume, writer, 2 * MB)).result()
        c.equal('both grow', (device_size(writer), device_size(reader)), (2 * MB, 2 * MB))
        c.equal('the usage has only the size', node.usage(volume, writer), {'bytes': (0, 0, 2 * MB)})
        for pod in writer, reader:
            with bound_elsewhere(pod) as path:
                c.equal("also at kubelet's own path", node.usage(volume, path), {'bytes': (0, 0, 2 * MB)})
        c.equal('shrinking', controller.expand(volume, MB, limit=MB).code(), Code.OUT_OF_RANGE)
        loop = pathlib.Path(f'/sys/dev/block/7:{os.minor(reader.stat().st_rdev)}/loop/backing_file')
        backing = loop.read_text()
    c.ok('the loop device is gone', eventually(lambda: error_of(loop.read_text) or loop.read_text() != backing))
    check_nothing_is_left(c)


def the_driver_and_the_relay_are_replaced_under_load(c):
    volume = new_volume('replaced', XFS)
    with published(volume, XFS) as pod, Load(pod) as load:
        relays, before = node.relays(), node.usage(volume, pod)['bytes'][2]
        node.abort()
        c.ok('the load needs no driver', load.goes_on())
        node.up()
        c.equal('a new driver keeps the relay', (node.publish(volume, pod, use=XFS).code(), node.relays()), (Code.OK, relays))
        controller.expand(volume, 400 * MB).result()
        node.expand(volume, pod, 400 * MB).result()
        c.ok('it grows and measures the volume', node.usage(volume, pod)['bytes'][2] > before + 90 * MB)
        node.kill_relays()
        c.ok('it restarts a relay that is killed', load.goes_on())
        old_id = next(x['Id'] for x in json.loads(store.disks.must('key', 'ls', '-json'))['Keys'] if x['Disks'] == 'k8s-*')
        store.key = node.key = other_node.key = store.new_key('k8s-*')
        node.publish(volume, pod, use=XFS).result()
        store.disks.must('key', 'rm', old_id)
        store.gateway.restart()
        c.ok('the relay takes a rotated key', load.goes_on())
    check_nothing_is_left(c)
    check_is_intact(c, volume, 'xfs_repair', '-nf')
    with published(volume, XFS) as pod:
        c.ok('all commits are there', load.is_in(pod))


def a_second_node_is_rejected(c):
    volume = new_volume('contested')

    def check_rejection(what):
        def names_the_first():
            call = outcome(lambda: other_node.publish(volume, target(), use=EXT4))
            assert call.code() != Code.OK, 'two nodes have the volume'
            return call.code() == Code.FAILED_PRECONDITION and 'first-node' in call.details()
        c.ok(what, eventually(names_the_first))
    with published(volume) as pod, Load(pod) as load:
        node.abort()
        check_rejection('with the name of the first, whose driver is dead')
        store.gateway.kill()
        check_fails(c, 'while the gateway is down', outcome(lambda: other_node.publish(volume, target(), use=EXT4)), Code.INTERNAL)
        store.gateway.start()
        check_rejection('and after its restart')
        c.ok('the first gets no error', load.goes_on())
        node.up()
    with published(volume, on=other_node) as pod:
        c.ok('the second gets it afterwards, with all commits', load.is_in(pod))
    c.equal('its attempts have left nothing', os.listdir(other_node.state), [])
    check_nothing_is_left(c)


def a_node_never_formats(c):
    volume, path = new_volume('precious', size=160 * MB), target()  # it has a second group, with a copy of the superblock
    with published(volume) as pod:
        save(pod / 'f', b'precious')
    with published(volume, RAW, on=other_node), frozen_gateway():
        check_fails(c, 'while its reads stall', other_node.publish(volume, path, use=EXT4), Code.ABORTED, 'cannot mount')
        other_node.unpublish(volume, path).result()
    (node.devices / 'fail').touch()
    check_fails(c, 'while they fail', node.publish(volume, path, use=EXT4), Code.INTERNAL, 'cannot mount')
    (node.devices / 'fail').unlink()
    with published(volume, RAW) as device:
        save(device, bytes(64 << 10))
    check_fails(c, 'after its start was zeroed', node.publish(volume, path, use=EXT4), Code.INTERNAL, 'cannot mount')
    check_nothing_is_left(c)
    with published(volume, RAW) as device:
        status, text = run(['e2fsck', '-fy', '-b', '32768', '-B', '4096', str(device)])
        c.ok('e2fsck repairs it', status == 1, text)
    with published(volume) as pod:
        c.equal('and the file is there', (pod / 'f').read_bytes(), b'precious')


@contextlib.contextmanager
def frozen_gateway():
    store.gateway.freeze()
    try:
        yield
    finally:
        store.gateway.thaw()


def copies_are_independent(c):
    before, source = store.names(), new_volume('source', XFS)
    with published(source, XFS) as pod:
        save(pod / 'f', b'first')
        snapshot = controller.new_snapshot('snapshot', source)
        save(pod / 'f', b'later')
        clone = new_volume('clone', XFS, source=from_volume(source))
        restored = new_volume('restored', EXT4, size=400 * MB, source=from_snapshot(snapshot))
        with published(clone, XFS) as cloned, published(restored, EXT4) as old:
            c.equal('all three mount on one node', [(x / 'f').read_bytes() for x in (pod, cloned, old)], [b'later', b'later', b'first'])
            save(cloned / 'f', b'clone')
            c.equal('and are independent', [(x / 'f').read_bytes() for x in (pod, old)], [b'later', b'first'])
            c.ok('a larger copy has grown', node.usage(restored, old)['bytes'][2] > node.usage(source, pod)['bytes'][2] + 90 * MB)
    c.equal('a smaller one', create('small', XFS, limit=SIZE, source=from_snapshot(snapshot)).code(), Code.OUT_OF_RANGE)
    c.equal('the same name with another source', create('clone', XFS, source=from_volume(restored)).code(), Code.ALREADY_EXISTS)
    for _ in range(2):
        controller.delete(source).result()
    c.equal('the snapshot outlives its claim', controller.snapshots(snapshot=snapshot)[0], [(snapshot, source, 300 * MB)])
    c.equal('whose disk is out of reach', node.publish(source, target(), use=XFS).code(), Code.NOT_FOUND)
    reader = new_volume('reader', capability(MANY_READERS), source=from_snapshot(snapshot))
    controller.delete_snapshot(snapshot).result()
    for volume, use, content in (clone, XFS, b'clone'), (restored, XFS, b'first'), (reader, capability(MANY_READERS), b'first'):
        with published(volume, use) as pod:
            c.equal(f'{volume} survives', (pod / 'f').read_bytes(), content)
        controller.delete(volume).result()
    c.equal('no disk or snapshot is left', (store.names(), controller.snapshots(volume=source)[0]), (before, []))
    c.equal('the trash is purged', store.disks.trash('purge', 'nbd://csi-deleted.k8s-source', clone, restored, reader)[0], 0)
    c.equal('and no pin kept anything else', store.disks.ls()['Removed'], [])


def a_plan_keeps_no_deleted_claim(c):
    before, volume = store.names(), new_volume('planned', RAW)
    with published(volume, RAW):
        store.disks.must('set', disk_of(volume), '-snapshotPlan=monthly=3')
        c.ok('the plan takes a snapshot', eventually(lambda: controller.snapshots(volume=volume)[0]))
    planned = controller.snapshots(volume=volume)[0][0]
    controller.delete(volume).result()
    c.equal('the disk is in the trash', store.names(), before)
    c.equal('and returns', store.disks.trash('undo', volume)[0], 0)
    c.ok('with that snapshot', planned in controller.snapshots(volume=volume)[0])
    snapshot = controller.new_snapshot('beside-the-plan', volume)
    controller.delete(volume).result()
    c.ok("the driver's snapshot keeps it", 'csi-deleted.k8s-planned' in store.names())
    controller.delete_snapshot(snapshot).result()
    c.equal('until it is deleted', store.names(), before)


def a_snapshot_during_the_deletion_keeps_the_disk(c):
    volume = new_volume('late', RAW)
    with published(volume, RAW):
        deletion = controller.delete(volume)  # It reads the snapshots, and then waits for the node.
        store.disks.must('snapshot', disk_of(volume) + '@by-hand')
    deletion.code()
    outcome(lambda: controller.delete(volume)).result()
    c.ok('it is kept', 'csi-deleted.k8s-late' in store.names(), store.names())


def the_log_says_whether_a_deletion_is_permanent(c):
    """It leaves the cluster low on space."""
    early, late = new_volume('roomy', RAW), new_volume('cramped', RAW)
    controller.delete(early).result()
    c.ok('with room, it names the undo', f'`dfs undo {early}` restores it' in controller.log_text())
    store.server.options.append('-volume.minFreeSpace=100')
    store.server.restart()
    store.server.wait('the shortage', lambda: 'permanently' in store.disks.run('rm', '-dryRun', disk_of(late))[1])
    outcome(lambda: controller.delete(late)).result()
    log = controller.log_text()
    c.ok('without room, it warns instead', f"'{late}' permanently" in log and f'dfs undo {late}' not in log, log)


def a_class_sets_the_disk(c):
    wanted = {'rate': '10m', 'iops': '500', 'replication': '000'}
    claim = {'csi.storage.k8s.io/pvc/namespace': 'shop', 'csi.storage.k8s.io/pvc/name': 'db'}
    volume = new_volume('pvc-1', parameters=wanted | claim)
    c.equal('the name shows the claim', volume, 'nbd://k8s-shop.db.pvc-1')
    clone = new_volume('limited', parameters={'iops': '7'}, source=from_volume(volume))
    for which, limit in (volume, '10.0 MiB/s, 500 IOPS'), (clone, ' 7 IOPS'):
        c.ok(f'the limit of {which}', limit in (text := store.disks.must('info', disk_of(which))), text)
    c.equal('a repeated call', new_volume('pvc-1', parameters=wanted | claim), volume)
    others = [{'parameters': wanted | claim | x} for x in ({'rate': '1m'}, {'iops': '0'}, {'replication': '001'})]
    others += [{'parameters': wanted | claim, **x} for x in ({'use': XFS}, {'size': 2 * SIZE}, {'source': from_volume(clone)})]
    c.equal('one that differs', {create('pvc-1', **x).code() for x in others}, {Code.ALREADY_EXISTS})
    names = [new_volume(name, RAW) for name in ('x' * 127 + 'a', 'x' * 127 + 'b', 'odd/@: ')]
    c.ok('any name gets an id', len(set(names)) == 3 and all(x.startswith('nbd://k8s-') and len(x) <= 128 for x in names), names)


def snapshots_of_both_kinds_are_listed(c):
    volumes = [new_volume('one', RAW), new_volume('two', RAW), controller.new_volume('subvolume')]
    taken = [controller.new_snapshot(f's{i}{j}', x) for i, x in enumerate(volumes) for j in range(2)]
    store.disks.snapshot('k8s-one@by-hand')
    listed, token = [], ''
    while not listed or token:
        page, token = controller.snapshots(limit=1, token=token)
        listed += [x[0] for x in page]
    c.equal('page by page, without those of others', sorted(listed), sorted(taken))
    c.equal('a name is unique', controller.snapshot('s00', volumes[1]).code(), Code.ALREADY_EXISTS)
    c.equal('a shared source for a disk', create('mixed', source=from_snapshot(taken[-1])).code(), Code.INVALID_ARGUMENT)
    c.equal('and the reverse', controller.create('mixed', source=from_snapshot(taken[0])).code(), Code.INVALID_ARGUMENT)


def mkfs_gets_the_newer_features_and_a_file_that_ext4_can_hold(c):
    """The wrapper records its calls, and formats only the start of the file."""
    wrapper = pathlib.Path(temp_dir(), 'mkfs.xfs')
    wrapper.write_text('#!/bin/sh\necho "$* $(stat -L -c %s /proc/self/fd/3)" >>"$0.log"\nexec /sbin/mkfs.xfs -d size=300m "$@"\n')
    wrapper.chmod(0o755)
    with Controller(store.server, env={'PATH': f'{wrapper.parent}:/usr/bin:/bin'}) as wrapped:
        outcome(lambda: wrapped.create('largest', parameters=CLASS, use=XFS, size=16 << 40)).result()
    call = pathlib.Path(f'{wrapper}.log').read_text().splitlines()[0].split()
    c.ok('they are turned off', {'metadir=0', 'exchange=0', 'parent=0'} <= set(call), call)
    c.ok('the file is smaller than 16 TiB', int(call[-1]) < 16 << 40, call)
    c.equal('but the disk is not', [x['SizeBytes'] for x in store.disks.ls()['Disks'] if 'largest' in x['Name']], [16 << 40])


def bad_input_changes_nothing(c):
    volume, before = new_volume('good'), store.names()
    for parameters in {'disks': ''}, {'disks': 'a/b'}, {'disks': 'csi-deleted.'}, {'replication': '7x'}, {'mode': '755'}, {'collection': 'no'}:
        c.equal(f'{parameters}', create('bad', parameters=parameters).code(), Code.INVALID_ARGUMENT)
    for what, use in (('btrfs', capability(ONE_NODE, fs_type='btrfs')), ('ReadWriteMany', capability(MANY_WRITERS)),
                      ('no access type', message({3: message({1: ONE_NODE})}))):
        c.equal(what, create('bad', use).code(), Code.INVALID_ARGUMENT)
    c.equal('too large', create('bad', size=1 << 62).code(), Code.OUT_OF_RANGE)
    c.equal('too small for XFS', create('bad', XFS, limit=SIZE).code(), Code.OUT_OF_RANGE)
    for source in from_volume('nbd://none'), from_snapshot('nbd://0000000000000001@none'), from_snapshot(volume):
        c.equal('a missing source', create('bad', source=source).code(), Code.NOT_FOUND)
    with Controller(store.server, env={'TMPDIR': '/nonexistent'}) as cramped:
        check_fails(c, 'no scratch space', cramped.create('bad', parameters=CLASS, use=EXT4, size=SIZE), Code.FAILED_PRECONDITION, 'TMPDIR')
    c.equal('no disk was created', store.names(), before)
    check_fails(c, 'a mount option', node.publish(volume, target(), use=capability(ONE_NODE, ['odd'])), Code.INTERNAL, "'odd'")
    check_fails(c, 'no key', node.publish(volume, target(), use=EXT4, key=''), Code.INVALID_ARGUMENT, 'dfs nbd key new')
    c.ok('a key of other disks', outcome(lambda: other_node.publish(volume, target(), use=EXT4, key=foreign_key)).code() != Code.OK)
    c.equal('usage elsewhere', node.stats(volume, target()).code(), Code.NOT_FOUND)
    if not has_module('nbd'):
        with NodeDriver(o.dfs, store.key) as plain:
            check_fails(c, 'no NBD driver', plain.publish(volume, target(), use=EXT4), Code.FAILED_PRECONDITION, 'modprobe nbd')
    check_nothing_is_left(c)


def a_killed_node_leaks_nothing(c):
    volume, path = new_volume('interrupted'), target()
    publish, unpublish = functools.partial(node.publish, volume, path, use=EXT4), functools.partial(node.unpublish, volume, path)
    for system_call, nth in ('/^rename', 2), ('/^(clone|fork)$', 2), ('fsmount', 1), ('move_mount', 1):
        c.ok(f'a publication is killed at {system_call}', node.is_killed(system_call, nth, publish))
        outcome(publish).result()
        c.equal('and repeated', (table_entry(path)['type'], len(node.relays())), ('ext4', 1))
        outcome(unpublish).result()
    for system_call in 'umount2', 'rmdir', 'kill':
        outcome(publish).result()
        node.is_killed(system_call, 1, unpublish)
        outcome(unpublish).result()
        check_nothing_is_left(c, f'its end is killed at {system_call}')


def a_killed_controller_leaks_nothing(c):
    source = new_volume('parent', RAW)
    for name, more in ('killed', {}), ('killed-clone', {'source': from_volume(source)}):
        before, begin = store.names(), functools.partial(create, name, RAW, size=2 * SIZE, parameters={'iops': '9'}, **more)
        nth = 4
        while controller.is_killed('/^recv', nth, begin):
            nth *= 2
        volume = new_volume(name, RAW, size=2 * SIZE, parameters={'iops': '9'}, **more)
        c.ok(f'{name}: it was interrupted', nth > 4)
        c.equal('and is there once', store.names(), sorted([*before, disk_of(volume)]))
        c.ok('with its size and limit', all(x in store.disks.must('info', disk_of(volume)) for x in ('32.0 MiB', '9 IOPS')))


with BlockStore(o.dfs) as store:
    store.server.create(FILE_SYSTEM)
    foreign_key = store.new_key('other-*')
    with Controller(store.server) as controller, BlockNode(o.dfs, store.key, 'first-node') as node, \
            BlockNode(o.dfs, store.key, 'second-node', '-timeout=2s') as other_node:
        run_cases(checks, [copies_are_independent, pods_of_one_node_share_a_volume, a_raw_volume_is_a_device, a_second_node_is_rejected,
                           the_driver_and_the_relay_are_replaced_under_load, a_node_never_formats, a_class_sets_the_disk,
                           snapshots_of_both_kinds_are_listed, bad_input_changes_nothing, a_killed_node_leaks_nothing,
                           a_killed_controller_leaks_nothing, a_plan_keeps_no_deleted_claim,
                           mkfs_gets_the_newer_features_and_a_file_that_ext4_can_hold,
                           a_snapshot_during_the_deletion_keeps_the_disk, the_log_says_whether_a_deletion_is_permanent])
checks.done()

#!/usr/bin/env python3
"""`dfs csi`, called as kubelet and the sidecars call it, in a cluster with keys and TLS.  soak_csi.py runs the real ones.
It cannot be simulated, because it mounts, and calls by grpcio.
tier: gate
scale: asan"""
import contextlib
import errno
import functools
import itertools
import os
import pathlib
import select
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.csi import FILE_SYSTEM, MANY_READERS, MB, READ_ONLY, WRITABLE, Controller, NodeDriver, SecureServer, capability
from kit.fs.csi import from_volume, target
from kit.fs.mounts import NOBODY, as_user, c_call, error_of, isolate, mount_point, opened, processes_of, table_entry
from kit.fs.users import outage_with_write
from kit.grpc_client import fields_of, message
from kit.grpcio import Code
from kit.meters import seconds_of
from kit.release import released_program
from kit.s3.servers import S3Gateway
from kit.system import run, small_disk, temp_dir
from kit.wait import PATIENCE_S, eventually, wait_for

o = arguments(__doc__)
checks = Checks()
isolate(checks)
BLOCK = message({1: b'', 3: message({1: 1})})
LIMIT_DELAY_S = 2  # within which a change applies, as docs/rate-limits.md says


def check_nothing_is_left(c, what, path, driver):
    eventually(lambda: not processes_of(path))
    left = [table_entry(path), os.listdir(path.parent), processes_of(path), os.listdir(driver.state)]
    c.ok(f'{what}: no mount, directory, process or log is left', not any(left), left)


def mounts_of(path):
    """The processes, without their children.  A child has its parent's name at first, and may outlive its parent."""
    parents = {}
    for pid in processes_of(path):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            head, fields = pathlib.Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)
            if not head.endswith('(fuse-abort'):
                parents[pid] = int(fields.split()[1])
    return [pid for pid, parent in parents.items() if parent not in parents]


@contextlib.contextmanager
def ending_mount(path):
    """Waits after the block until the mount's processes have closed their files, which is later than they lose their command lines."""
    descriptors = []
    for pid in processes_of(path):
        with contextlib.suppress(ProcessLookupError):
            descriptors.append(c_call('pidfd_open', int(pid), 0))  # not every Python has that call
    yield
    for fd in descriptors:
        wait_for('the end of the mount', lambda: select.select([fd], [], [], 0)[0])
        os.close(fd)


def the_driver_describes_itself(c):
    def features(response):
        return [(field, fields_of(x)[1][0]) for entry in fields_of(response.result())[1] for field, (x,) in fields_of(entry).items()]
    for driver in controller, node:
        c.equal('name', driver.peer.unary('/csi.v1.Identity/GetPluginInfo')[1], [b'dfs.csi'])
        c.equal('probe', driver.peer.code('/csi.v1.Identity/Probe'), Code.OK)
        c.equal('services', features(driver.peer.begin('/csi.v1.Identity/GetPluginCapabilities')), [(1, 1), (2, 1)])
    c.equal('controller', features(controller.call('ControllerGetCapabilities', {})), [(1, 1), (1, 5), (1, 6), (1, 7), (1, 9), (1, 13)])
    c.equal('node', features(node.call('NodeGetCapabilities', {})), [(1, 2), (1, 3), (1, 5), (1, 6)])
    c.equal('its id', node.peer.unary('/csi.v1.Node/NodeGetInfo'), {1: [b'worker']})
    c.equal('registration', node.peer.unary('/pluginregistration.Registration/GetInfo'), {1: [b'CSIPlugin'], 2: [b'dfs.csi'], 4: [b'1.0.0']})
    c.equal('a node deletes no volumes', node.peer.code('/csi.v1.Controller/DeleteVolume'), Code.UNIMPLEMENTED)


def a_class_limits_its_volumes(c):
    volume = controller.new_volume('rated', parameters={'rate': '10m', 'iops': '500'})
    c.ok('`dfs fs info` shows the limit', '10.0 MiB/s, 500 IOPS' in server.must('info', volume))
    volume = controller.new_volume('slow', parameters={'iops': '10'})
    with node.published(volume) as pod:
        took = seconds_of(lambda: [(pod / f'{i}').write_bytes(b'content') for i in range(25)])
    c.ok('a pod is held to it, although its key is of the whole file system', took > 1.2, took)
    c.equal('a repeated call', controller.new_volume('slow', parameters={'iops': '10'}), volume)
    for other in {'iops': '20'}, {'iops': '10', 'rate': '1m'}, {}:
        c.equal(f'a call with {other}', controller.create('slow', parameters=other).code(), Code.ALREADY_EXISTS)


def a_claim_with_a_source_has_the_limit_of_its_class(c):
    source, slow = controller.new_volume('source'), {'rate': '1m'}
    with node.published(source) as pod:
        (pod / 'large').write_bytes(bytes(3 * MB))
    for kind, use in ('read-only', READ_ONLY), ('cloned', WRITABLE):
        for first, other in (slow, {'rate': '2m'}), (slow, {}), ({}, slow):
            name, how = f'{kind}-{first.get("rate")}-' + 'x' * 50, {'use': use, 'source': from_volume(source)}
            volume = controller.new_volume(name, parameters=first, **how)
            c.equal(f'{kind} with {first}: repeated', controller.new_volume(name, parameters=first, **how), volume)
            c.equal(f'and with {other}', controller.create(name, parameters=other, **how).code(), Code.ALREADY_EXISTS)
    how = {'parameters': slow, 'source': from_volume(source)}
    volume = controller.new_volume('late-limit', source=from_volume(source))
    server.must(*controller.create('late-limit', **how).details().split('`')[1].split()[2:])
    c.equal('after the command that the rejection names', controller.new_volume('late-limit', **how), volume)

    def time_to_read(name, parameters):
        volume = controller.new_volume(name, parameters=parameters, use=READ_ONLY, source=from_volume(source))
        with node.published(volume, use=READ_ONLY) as pod:
            return seconds_of((pod / 'large').read_bytes)
    c.ok('a read-only claim is held to its own limit', (took := time_to_read('own', slow)) > 0.9, took)
    c.ok('the source has got none', 'MiB/s' not in server.must('info', source))
    server.must('set', source, '-rate=1m')
    time.sleep(LIMIT_DELAY_S)
    c.ok("the source's limit applies too", (took := time_to_read('both', {'rate': '100m'})) > 0.9, took)


def a_claim_of_an_earlier_controller_is_found(c):
    how = {'parameters': {'rate': '1m'}, 'use': READ_ONLY, 'source': from_volume(controller.new_volume('earlier-source'))}
    earlier = Controller(server)
    earlier.command[0] = released_program()
    with earlier:
        volume = earlier.new_volume('earlier', **how)
    c.equal('the same request gets the same volume', controller.new_volume('earlier', **how), volume)


def a_class_may_write_back(c):
    volume, names = controller.new_volume('buffered'), [str(i) for i in range(100)]
    with node.published(volume, use=capability(options=['writeback'])) as path:
        c.equal('the mount has the option', [x['Writeback'] for x in server.report('clients', volume)['Clients']], [True])
        for name in names:
            (path / name).mkdir()
    with node.published(volume) as path:
        c.equal('the next pod finds all changes', sorted(os.listdir(path)), sorted(names))


def pods_share_a_volume_up_to_its_size(c):
    volume = controller.new_volume('shared', parameters={'files': '100'})
    with node.published(volume) as a, node.published(volume) as b, node.published(controller.new_volume('other')) as other:
        (a / 'f').write_bytes(bytes(3 * MB))
        c.equal('the second pod reads it', (b / 'f').read_bytes() == bytes(3 * MB), True)
        want = {'bytes': (3 * MB, 5 * MB, 8 * MB), 'inodes': (1, 99, 100)}
        c.ok('usage', eventually(lambda: node.usage(volume, b) == want), node.usage(volume, b))
        c.equal('beyond the size', error_of((a / 'g').write_bytes, bytes(6 * MB)), errno.EDQUOT)
        c.equal('another volume has room', error_of((other / 'g').write_bytes, bytes(6 * MB)), 0)
        for size in 32, 32, 16:
            c.equal(f'expansion to {size} MiB', fields_of(controller.expand(volume, size * MB).result()), {1: [32 * MB]})
        c.equal('shrinking', controller.expand(volume, MB, limit=MB).code(), Code.OUT_OF_RANGE)
        c.ok('the mount sees the new size', eventually(lambda: node.usage(volume, a)['bytes'][2] == 32 * MB))
        c.equal('and can use it', error_of((a / 'g').write_bytes, bytes(6 * MB)), 0)
    check_nothing_is_left(c, 'afterwards', a, node)
    c.equal('no client is left', server.report('clients', FILE_SYSTEM)['Clients'], [])


def access_is_limited(c):
    volume = controller.new_volume('limited', parameters={'mode': '0750'})
    ways = {'a read-only pod': {'read_only': True, 'use': capability(options=['rw'])}, 'ReadOnlyMany': {'use': capability(MANY_READERS)},
            'a mount option': {'use': capability(options=['noexec,ro', 'bufferMB=16'])},
            'a read-only key of the subvolume': {'key': server.new_key(volume, '-readOnly')}}
    for what, way in ways.items():
        with node.published(volume, **way) as path:
            c.equal(what, error_of((path / 'f').touch), errno.EROFS)
            c.equal('repeated', node.publish(volume, path, **way).code(), Code.OK)
    with node.published(volume, key='\ufeff' + key.replace('\n', '\r\n')) as path:
        with as_user():
            c.equal('the mode keeps a user out', error_of(os.listdir, path), errno.EACCES)
        (path / 'f').touch()
        c.equal('a damaged secret is no final error', node.publish(volume, path, key='').code(), Code.ABORTED)
        c.equal('another access mode', node.publish(volume, path, read_only=True).code(), Code.ALREADY_EXISTS)
        c.equal('another volume', node.publish(FILE_SYSTEM, path).code(), Code.ALREADY_EXISTS)
        node.unpublish(FILE_SYSTEM, path).result()
        c.equal('unpublishing another volume leaves it', os.listdir(path), ['f'])


def the_fs_group_gets_access(c):
    def owners():
        return [(x.stat().st_gid, x.stat().st_mode & 0o7777) for x in (path, path / 'd', path / 'd/f', path / 'pipe', outside)]
    volume, outside, use = controller.new_volume('grouped'), pathlib.Path(temp_dir()), capability(group=NOBODY)
    with node.published(volume) as path:
        (path / 'd').mkdir(0o700)
        (path / 'd/f').touch(0o400)
        (path / 'link').symlink_to(outside)
        os.mkfifo(path / 'pipe', 0o600)
        before = owners()
    with node.published(volume, use=use, read_only=True) as path:
        c.equal('a read-only pod changes nothing', owners(), before)
    c.ok('the first attempt is killed', node.is_killed('/chown', 2, lambda: node.publish(volume, path, use=use)))
    node.publish(volume, path, use=use).result()
    c.equal('all but the target of a link', owners(), [(NOBODY, 0o2775), (NOBODY, 0o2770), (NOBODY, 0o660), (NOBODY, 0o660), before[-1]])
    with as_user():
        c.equal('a member writes', error_of((path / 'd/f').write_text, 'x'), 0)
    (path / 'd/f').chmod(0o600)
    with node.published(volume, use=use):
        path.chmod(0o700)
    node.publish(volume, path, use=use).result()
    c.equal('a second pod and a repeated call change nothing', [mode for _, mode in owners()[:3]], [0o700, 0o2770, 0o600])
    node.unpublish(volume, path).result()


def a_running_mount_gets_a_renewed_key(c):
    def secret(verb):
        return run([o.dfs, 'secret', verb, 'fs', '-master=' + own.masters, own.security])[0]
    with SecureServer(o.dfs).up() as own, node.published(FILE_SYSTEM, key=own.new_key(own.create(FILE_SYSTEM))) as path:
        c.equal('a new secret', secret('add'), 0)
        renewed = own.must('key', 'renew', FILE_SYSTEM, own.report('key', 'ls', FILE_SYSTEM)['Keys'][0]['Id'], '-keyFile=-')
        node.publish(FILE_SYSTEM, path, key=renewed).result()
        c.ok('the old one can be dropped', eventually(lambda: secret('drop') == 0))
        c.equal('the mount works', error_of((path / 'f').write_text, 'x'), 0)


def a_full_state_directory_is_reported(c):
    volume, path = controller.new_volume('full'), target()
    with small_disk('64k') as disk, NodeDriver(o.dfs, key, f'-stateDir={disk}/state') as worker:
        worker.state = f'{disk}/state'
        c.equal('it is full', error_of(pathlib.Path(disk, 'filler').write_bytes, bytes(MB)), errno.ENOSPC)
        c.ok('the error', 'No space' in worker.publish(volume, path).details())
        check_nothing_is_left(c, 'afterwards', path, worker)


def names_are_unique_and_show_the_claim(c):
    def of_claim(name, claim):
        return controller.new_volume(name, parameters={'csi.storage.k8s.io/pvc/namespace': 'shop', 'csi.storage.k8s.io/pvc/name': claim})
    c.equal('a claim', of_claim('pvc-1', 'photos'), 'kubernetes/shop.photos.pvc-1')
    names = ['pvc-2', '..', 'a/b', '-x', 'é\n', *('n' * n for n in (115, 116, 117, 128, 5000))]
    ids = [of_claim(name, 'c' * 253) for name in names]
    c.ok('each name has a short id of its own', len(set(ids)) == len(names) and max(map(len, ids)) <= 128, ids)
    c.equal('repeated', [of_claim(name, 'c' * 253) for name in names], ids)
    calls = [controller.create(f'burst{i}') for i in range(100)]
    c.equal('many at once', {x.code() for x in calls}, {Code.OK})
    c.equal('a larger one of the same name', controller.create('burst0', 9 * MB).code(), Code.ALREADY_EXISTS)


def a_deleted_claim_is_undone(c):
    volume = controller.new_volume('undone')
    with node.published(volume) as path:
        (path / 'f').write_text('kept')
    c.equal('deleted twice', [controller.delete(volume).code() for _ in range(2)], [Code.OK] * 2)
    c.equal('it cannot be mounted', node.publish(volume, path).code(), Code.NOT_FOUND)
    c.equal('or expanded', controller.expand(volume, 16 * MB).code(), Code.NOT_FOUND)
    status, output = run([o.dfs, 'undo', '-master=' + server.masters, server.security, 'fs://' + volume])
    c.ok('undo', status == 0, output)
    with node.published(volume) as path:
        c.equal('its file', (path / 'f').read_text(), 'kept')


def a_deletion_names_the_bucket(c):
    with S3Gateway(o.dfs, server.masters, [server.security, '-partitions=1']).up() as gateway:
        for attempt in range(10):  # the driver asks the gateway once for each deletion, and gives up after three seconds
            volume, text = controller.new_volume(f'served{attempt}'), f"the bucket 'site{attempt}'"
            gateway.must('s3', 'bucket', f'site{attempt}', '-fs=' + volume, server.security)
            start = len(controller.log_text())
            c.equal('the deletion', controller.delete(volume).code(), Code.OK)
            outcomes = text, 'cannot tell which buckets'
            c.ok('an outcome is logged', eventually(lambda n=start, texts=outcomes: any(x in controller.log_text()[n:] for x in texts)))
            if text in controller.log_text():
                break
        c.ok('the log', text in controller.log_text(), controller.log_text())


def bad_input_changes_nothing(c):
    def fails(code, words, call):
        c.ok(words, call.code() == code and words in call.details(), (call.code(), call.details()))
    invalid = functools.partial(fails, Code.INVALID_ARGUMENT)
    volume, path = controller.new_volume('target'), target()
    with node.published(FILE_SYSTEM) as root:
        (root / 'plain').mkdir()
    before = server.subvolumes()
    invalid('name is missing', controller.create(''))
    invalid('negative', controller.create('x', (1 << 64) - 1))
    invalid('above the limit', controller.create('x', 2 * MB, MB))
    invalid('block volumes', controller.create('x', use=BLOCK))
    invalid('access mode 99', controller.create('x', use=capability(99)))
    invalid('ext4', controller.create('x', use=capability(fs_type='ext4')))
    invalid('content source', controller.call('CreateVolume', {1: 'x', 3: WRITABLE, 6: message({2: b''})}))
    for name, value in ('filesystem', 'a'), ('fileSystem', 'a' * 64), ('files', '-1'), ('mode', '888'):
        invalid(name, controller.create('x', parameters={name: value}))
    fails(Code.FAILED_PRECONDITION, "no file system 'none'", controller.create('x', parameters={'fileSystem': 'none'}))
    fails(Code.ALREADY_EXISTS, 'not a subvolume', controller.create('plain'))
    for other in FILE_SYSTEM, 'kubernetes/', 'kubernetes/plain', volume + '/dir', 'none/x', '/', 'x' * 5000 + '/x':
        c.equal(f'deleting {other[:30]}', controller.delete(other).code(), Code.OK)
    for use, field in (WRITABLE, 1), (BLOCK, 2):
        c.equal('validation', list(fields_of(controller.call('ValidateVolumeCapabilities', {1: volume, 3: use}).result())), [field])
    invalid('cannot decode', controller.peer.begin('/csi.v1.Controller/CreateVolume', b'\x0a\x7f'))
    invalid('no request', controller.peer.stream('/csi.v1.Controller/CreateVolume', iter([])))
    c.equal('a huge request', controller.create('x' * MB).code(), Code.RESOURCE_EXHAUSTED)
    c.equal('the subvolumes', server.subvolumes(), before)

    for option in 'remount', 'soft', 'keyFile=k', 'bufferMB', 'writeback,sync':
        invalid(option.partition(',')[0], node.publish(volume, path, use=capability(options=[option])))
    invalid('too long', node.publish(volume, path, use=capability(options=['ro'] * 1000)))
    for bad in '', 'relative', f'{path}/', f'{path}/..', f'{path}{"x" * 5000}':
        invalid('target path', node.publish(volume, bad))
    invalid('fsGroup', node.publish(volume, path, use=capability(group=1 << 32)))
    invalid("contain '#'", node.publish(volume + '/c#', path))
    invalid('secret', node.publish(volume, path, key=''))
    for other in '-h', f'{server.masters}:/kubernetes', 'kubernetes/none':
        fails(Code.NOT_FOUND, other, node.publish(other, path))
    fails(Code.INTERNAL, 'the key is for', node.publish(volume, path, key=server.new_key(server.create('other'))))
    fails(Code.INTERNAL, 'No such file', node.publish(volume, path / 'below'))
    fails(Code.NOT_FOUND, 'not mounted', node.stats(volume, path.parent))
    check_nothing_is_left(c, 'afterwards', path, node)
    status, output = run(['unshare', '--pid', '--kill-child', *node.command], env={**os.environ, 'ASAN_OPTIONS': 'detect_leaks=0'})
    c.ok('a pod without hostPID', status == 1 and 'hostPID' in output, output)
    for options, words in ([], 'in use'), (['-cgroupDir=' + temp_dir()], 'control group'):
        status, output = run([*node.command, *options])
        c.ok(words, status == 1 and words in output, output)


def a_dead_mount_is_replaced_or_removed(c):
    def kill_mount():
        with ending_mount(path):
            os.kill(mounts_of(path)[0], signal.SIGKILL)
    volume, path = controller.new_volume('dead'), target()
    c.ok('a call is killed', node.is_killed('/chown', 1, lambda: node.publish(volume, path, use=capability(group=NOBODY))))
    kill_mount()
    c.equal('a mount that no pod has is replaced', node.publish(volume, path).code(), Code.OK)
    with opened(path / 'f'):
        c.equal('a busy mount stays', node.unpublish(volume, path).code(), Code.ABORTED)
    node.publish(volume, path).result()
    kill_mount()
    c.equal('usage', node.stats(volume, path).code(), Code.INTERNAL)
    c.ok('that of a pod is reported', 'delete the pod' in node.publish(volume, path).details())
    c.equal("and covers the node's disk", error_of((path / 'g').touch), errno.ENOTCONN)
    node.unpublish(volume, path).result()
    check_nothing_is_left(c, 'afterwards', path, node)


def an_ended_mount_does_not_expose_the_node(c):
    volume = controller.new_volume('ended')
    for what, end in ('SIGTERM', lambda: os.kill(mounts_of(path)[0], signal.SIGTERM)), ('umount', lambda: run(['umount', path])):
        with node.published(volume) as path:
            with ending_mount(path):
                end()
            c.equal(f'{what}: root cannot write', error_of((path / 'f').touch), errno.EROFS)
            c.ok(f'{what}: it is reported', 'delete the pod' in node.publish(volume, path).details())
            c.equal(f'{what}: a damaged secret is no final error', node.publish(volume, path, key='').code(), Code.ABORTED)
            c.equal(f'{what}: root still cannot write', error_of((path / 'f').touch), errno.EROFS)
        check_nothing_is_left(c, what, path, node)


def mounts_propagate_from_the_container_of_the_driver(c):
    volume, worker = controller.new_volume('propagated'), NodeDriver(o.dfs, key)
    worker.command = ['unshare', '--mount', '--propagation=unchanged', *worker.command]
    with small_disk('64k') as pods:
        assert run(['mount', '--make-shared', pods])[0] == 0
        kept, ended = (pathlib.Path(pods, name).resolve() for name in ('kept', 'ended'))
        with worker:
            for path in kept, ended:
                worker.publish(volume, path).result()
        with ending_mount(ended):
            os.kill(mounts_of(ended)[0], signal.SIGTERM)
        c.equal('writes on the node', [error_of((path / 'f').touch) for path in (kept, ended)], [0, errno.EROFS])
        with worker:
            c.equal('the next driver', [worker.publish(volume, path).code() for path in (kept, ended)], [Code.OK, Code.ABORTED])
            for path in ended, kept:
                worker.unpublish(volume, path).result()
        check_nothing_is_left(c, 'afterwards', kept, worker)


def a_large_log_is_emptied(c):
    volume = controller.new_volume('verbose')
    with node.published(volume) as path:
        log, = pathlib.Path(node.state).glob('*/log')
        for call in node.publish, node.stats:
            with log.open('a') as file:
                file.write(('x' * 1023 + '\n') * 300)
            call(volume, path).result()
            c.ok(f'by {call.__name__}', log.stat().st_size < 4096, log.stat())
        with ending_mount(path):
            os.kill(mounts_of(path)[0], signal.SIGTERM)
        c.ok('the mount continues at its start', 0 < log.stat().st_size < 4096, log.stat())


def unpublishing_waits_for_the_writes(c):
    """Their writer is killed during an outage."""
    volume, path = controller.new_volume('unwritten'), target()
    with NodeDriver(o.dfs, key, '-timeout=200ms') as worker:
        wait_for('the mount', lambda: worker.publish(volume, path, use=capability(options=['writeback'])).code() == Code.OK)
        with outage_with_write(server, path / 'f', 4):
            c.equal('during the outage', [worker.unpublish(volume, path).code() for _ in range(2)], [Code.ABORTED] * 2)
        c.ok('afterwards', eventually(lambda: worker.unpublish(volume, path).code() == Code.OK))
    with node.published(volume) as path:
        c.equal('the file', (path / 'f').read_bytes(), b'xxxx')


def calls_are_repeated_after_an_outage(c):
    volume, path = controller.new_volume('outage'), target()
    with Controller(server, '-timeout=1s') as hasty, NodeDriver(o.dfs, key, '-timeout=200ms') as worker:
        server.freeze()
        try:
            calls = [hasty.create('late'), hasty.delete('kubernetes/later'), hasty.expand(volume, 16 * MB)]
            c.equal('the controller has no final result', [x.code() for x in calls], [Code.UNAVAILABLE] * 3)
            c.equal('nor has the node', [worker.publish(volume, path).code() for _ in range(2)], [Code.ABORTED] * 2)
            pid, *others = wait_for('the process', lambda: mounts_of(path))
            c.equal('it has started one process', others, [])
            os.kill(pid, signal.SIGSTOP)  # one that has not yet looked at its mount point would exit as soon as that is removed
            try:
                c.equal('for which it waits', worker.unpublish(volume, path).code(), Code.ABORTED)
            finally:
                os.kill(pid, signal.SIGCONT)
        finally:
            server.thaw()
        c.ok('the node recovers', eventually(lambda: worker.unpublish(volume, path).code() == Code.OK))
        c.ok('the controller recovers', eventually(lambda: hasty.create('late').code() == Code.OK))
        check_nothing_is_left(c, 'afterwards', path, worker)


@contextlib.contextmanager
def control_group():
    """A new one of version 2, without controllers."""
    root = mount_point()
    # In a new namespace, the mount shows only the script's group, and leaves the host's options of the hierarchy alone.
    assert run(['unshare', '--cgroup', 'mount', '-t', 'cgroup2', 'none', root])[0] == 0
    group = root / root.parent.name
    group.mkdir()
    try:
        yield group
    finally:
        destroy(group)


def destroy(group):
    (group / 'cgroup.kill').write_text('1')
    wait_for('an empty group', lambda: 'populated 0' in (group / 'cgroup.events').read_text())
    for directory, _, _ in os.walk(group, topdown=False):
        os.rmdir(directory)


def a_mount_outlives_the_pod_of_the_driver(c):
    volume, path = controller.new_volume('survivor'), target()
    with control_group() as host, NodeDriver(o.dfs, key, f'-cgroupDir={host}') as worker:
        (host / 'pod').mkdir()
        (host / 'pod/cgroup.procs').write_text(str(worker.pid))
        worker.publish(volume, path).result()
        processes = mounts_of(path)
        with opened(path / 'f') as fd:
            os.write(fd, b'a')
            destroy(host / 'pod')
            c.equal('the driver is killed', worker.p.wait(PATIENCE_S), -signal.SIGKILL)
            os.write(fd, b'b')
            c.equal('the next one is stopped', worker.up().end(), 0)
            os.write(fd, b'c')
        worker.up().publish(volume, path).result()
        c.equal('the third keeps the mount', mounts_of(path), processes)
        worker.unpublish(volume, path).result()
        check_nothing_is_left(c, 'afterwards', path, worker)
    with node.published(volume) as path:
        c.equal('the writes', (path / 'f').read_text(), 'abc')


def a_killed_node_leaks_nothing(c):
    volume, path = controller.new_volume('killed'), target()
    publish, unpublish = functools.partial(node.publish, volume, path), functools.partial(node.unpublish, volume, path)
    steps = [*((publish, x, 1) for x in ('/^mkdir', 'mount', '/^rename', 'flock', 'clone', 'setsid', 'clock_nanosleep')),
             *itertools.product([unpublish], ('umount2', '/^(rmdir|unlinkat)'), (1, 2))]
    for (call, system_call, nth), is_wanted in itertools.product(steps, (True, False)):
        what = f'{call.func.__name__} at {system_call} {nth}, then {"publish" if is_wanted else "unpublish"}'
        if call is unpublish:
            publish().result()
        elif system_call == 'clock_nanosleep':
            server.freeze()  # so that the driver has to wait for the mount
        c.ok(f'{what}: killed', node.is_killed(system_call, nth, call))
        server.thaw()
        if is_wanted:
            publish().result()
            c.equal(f'{what}: one mount works', (len(mounts_of(path)), error_of((path / 'f').write_text, what)), (1, 0))
        if unpublish().code() == Code.ABORTED:  # the process of the killed call has mounted at that moment
            unpublish().result()
        check_nothing_is_left(c, what, path, node)
    c.equal('no client is left', [x for x in server.report('clients', FILE_SYSTEM)['Clients'] if x['MountPoint'] == str(path)], [])


def a_killed_controller_leaks_nothing(c):
    before, volume = server.subvolumes(), 'kubernetes/interrupted'
    calls = [(functools.partial(controller.create, 'interrupted'), {volume: 8 * MB}),
             (functools.partial(controller.expand, volume, 16 * MB), {volume: 16 * MB}), (functools.partial(controller.delete, volume), {})]
    interrupted, next_read = set(), {call: 1 for call, _ in calls}
    for _ in range(100):
        for call, added in calls:
            nth = next_read[call]
            was_killed = controller.is_killed('/^recv', nth, call)
            next_read[call] = nth + 1 if was_killed else max(1, nth - 1)  # the number of reads varies, so a round can miss the last one
            if was_killed:
                interrupted.add((call.func.__name__, server.subvolumes() == before | added))
            c.equal(f'{call.func.__name__} at read {nth}, repeated', (call().code(), server.subvolumes()), (Code.OK, before | added))
        if len(interrupted) == 2 * len(calls):
            break
    c.ok('each call was killed both before and after its change', len(interrupted) == 2 * len(calls), interrupted)


with SecureServer(o.dfs).up() as server:
    key = server.new_key(server.create(FILE_SYSTEM))
    with Controller(server) as controller, NodeDriver(o.dfs, key, '-nodeId=worker') as node:
        run_cases(checks, [the_driver_describes_itself, pods_share_a_volume_up_to_its_size, access_is_limited, a_deleted_claim_is_undone,
                           a_killed_node_leaks_nothing, a_killed_controller_leaks_nothing, names_are_unique_and_show_the_claim,
                           bad_input_changes_nothing, a_dead_mount_is_replaced_or_removed, a_mount_outlives_the_pod_of_the_driver,
                           the_fs_group_gets_access, a_full_state_directory_is_reported, calls_are_repeated_after_an_outage,
                           a_running_mount_gets_a_renewed_key, an_ended_mount_does_not_expose_the_node, a_large_log_is_emptied,
                           mounts_propagate_from_the_container_of_the_driver, a_class_limits_its_volumes, a_class_may_write_back,
                           a_claim_with_a_source_has_the_limit_of_its_class, a_claim_of_an_earlier_controller_is_found,
                           unpublishing_waits_for_the_writes, a_deletion_names_the_bucket])
checks.done()

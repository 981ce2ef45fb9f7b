#!/usr/bin/env python3
"""At a start, disks are missing, dead, new, or on each other's mount points.  /etc/fstab does not name them.  It needs root.
tier: slow
sim: yes"""
import os
import pathlib
import shutil
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of
from kit.cluster import MASTER_OPTIONS, Cluster, ReplicaCluster
from kit.dat import volume_of
from kit.s3.servers import S3Server
from kit.storage.bays import Bays
from kit.system import preload, run, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
BAD_DISK = preload('bad_disk')


def status(masters):
    return run([o.dfs, 'status', '-master=' + masters])


def check_healthy(c, what, masters):
    c.ok(what, eventually(lambda: status(masters)[0] == 0), status(masters)[1])


def check_reported(c, masters, path, words):
    c.ok(f'the status says: {words}', eventually(lambda: f"'{path}'" in (text := status(masters)[1]) and words in text), status(masters)[1])


def check_refuses_to_start(c, node, words):
    exit_status = node.start().p.wait(PATIENCE_S)
    c.ok(f'{node} does not start, and says why', exit_status == 1 and words in node.last_log_text(), node.last_log_text())
    node.abort()


def served(node):
    """The directories in use."""
    disks = json_of(ask(node.volume, '/status')[2]).get('DiskStatuses') or []
    return {d['dir'] for d in disks if not d.get('offline')}


def fill(s, dirs):
    """{directory: {fid: contents}}, with a file on each."""
    files = {s.put(b'%d' % n, '000', f'collection=c{n}'): (n, b'%d' % n) for n in range(2 * len(dirs))}
    on = {d: {fid: data for fid, (n, data) in files.items() if os.path.exists(f'{d}/c{n}_{volume_of(fid)}.dat')} for d in dirs}
    assert all(on.values()), on
    return on


def check_reads(c, what, node, *groups):
    c.ok(what, eventually(lambda: all(node.read(fid) == data for files in groups for fid, data in files.items())))


# ---- a volume server ----

def a_disk_is_missing(c, index, below, end):
    with Bays(3) as bays, ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = s.volume_nodes[0], bays.dirs(below)
        node.use_disks(dict.fromkeys(dirs, 'hdd'))
        files = fill(s.up(), dirs)
        lost = files.pop(dirs[index])
        node.end()
        disk = bays.unmount(index)
        for _ in range(2):
            check_reads(c, 'the other disks serve', node.restart() if node.running else node.start(), *files.values())
        check_reported(c, s.masters, dirs[index], 'no disk is mounted')
        s.put(b'new', '000', 'collection=new')
        c.equal('a lookup does not deny its volumes', ask(s[0].master, f'/dir/lookup?volumeId={volume_of(min(lost))}')[0], 503)
        c.equal('the mount point stays empty', bays.files(index), [])
        if end == 'returns':
            bays.mount(index, disk)
            check_reads(c, 'the disk is used when it returns', node, lost)
            check_healthy(c, 'the status is healthy', s.masters)
        elif end == 'is replaced':
            bays.mount(index)
            os.makedirs(dirs[index], exist_ok=True)
            c.ok('a new disk is used', eventually(lambda: served(node) == set(dirs)))
        else:
            node.use_disks(dict.fromkeys(files, 'hdd'))
            node.p.send_signal(signal.SIGHUP)
            c.ok('a reload removes it', eventually(lambda: dirs[index] not in status(s.masters)[1]))
            node.use_disks(dict.fromkeys(dirs, 'hdd'))
            node.p.send_signal(signal.SIGHUP)
            c.ok('and does not add the mount point', node.says('options not reloaded') and not bays.files(index))
        c.equal('a clean stop', s.end(), {})


def a_disk_returns_after_the_rebuild(c, when):
    """Its server is the only place for the third replicas."""
    with Bays(2) as bays, ReplicaCluster(o.dfs, servers=3) as s:
        node, dirs = s.volume_nodes[0], bays.dirs()
        node.use_disks(dict.fromkeys(dirs, 'hdd'))
        files = {s.up().put(bytes(5000), '002', f'collection=c{n}'): b'%d' % n for n in range(4)}
        for fid, data in files.items():  # an old replica is then larger than a rebuilt one
            s.wait('an overwrite', lambda fid=fid, data=data: node.write(fid, data) in (201, 204))
        s.converge()
        node.end()
        disk = bays.unmount(0)
        moved = {path.name for path in pathlib.Path(disk, 'dfs').glob('*.dat')}
        node.start()
        s.wait('the rebuild', lambda: moved and moved <= set(os.listdir(dirs[1])))
        s.converge()
        for fid in min(files), max(files):
            files[fid] = b'changed'
            s.wait('a write', lambda fid=fid: node.write(fid, b'changed') in (201, 204))
        if when == 'at a restart':
            node.end()
        bays.mount(0, disk)
        s.start()
        c.ok('both disks are used', eventually(lambda: served(node) == set(dirs)))
        check_healthy(c, 'the status is healthy', s.masters)
        s.converge()
        c.equal('the files are current', {fid: node.read(fid) for fid in files}, files)


def a_disk_is_faulty(c, fault, words):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = s.volume_nodes[0], [temp_dir(), temp_dir()]
        disk = simulation.disk_at(dirs[0])
        node.use_disks(dict.fromkeys(dirs, 'hdd'))
        files = fill(s.up(), dirs)
        node.end()
        with disk.fault(fault):
            check_reads(c, 'the other disk serves', node.start(), files[dirs[1]])
            check_reported(c, s.masters, dirs[0], words)
        check_reads(c, 'the disk is used when it works again', node, files[dirs[0]])
        check_healthy(c, 'the status is healthy', s.masters)


def a_disk_hangs(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = s.volume_nodes[0], [temp_dir(), temp_dir()]
        control = pathlib.Path(node.directory, 'disk-fault')
        node.env = {'LD_PRELOAD': BAD_DISK, 'BAD_DISK': str(control), 'BAD_DISK_DIR': dirs[0]}
        node.use_disks(dict.fromkeys(dirs, 'hdd'))
        files = fill(s.up(), dirs)
        node.end()
        control.write_text('hang all')
        check_reads(c, 'the other disk serves', node.start(), files[dirs[1]])
        check_reported(c, s.masters, dirs[0], 'did not respond')
        control.unlink()
        check_reads(c, 'the disk is used when it responds', node, files[dirs[0]])
        c.equal('a clean stop', s.end(), {})


def the_only_disk_is_missing(c, below):
    with Bays(2) as bays, ReplicaCluster(o.dfs) as s:
        node = s.volume_nodes[0]
        node.data, s[0].mdir = bays.dirs(below)
        fid = s.up().put(b'x')
        s.converge().end()
        _, master_disk = bays.unmount(0), bays.unmount(1)
        for i, daemon in enumerate([node, s[0]]):
            check_refuses_to_start(c, daemon, f"no disk is mounted at '{bays.points[i]}'")
            c.equal('the mount point stays empty', bays.files(i), [])
        bays.mount(0)
        bays.mount(1, master_disk)
        s.start()
        check_reads(c, 'a new disk needs no step', node, {fid: b'x'})
        node.end()
        bays.unmount(0)
        os.makedirs(node.data, exist_ok=True)
        pathlib.Path(node.data, 'vol_dir.uuid').touch()
        check_reads(c, 'the advice for a directory without a disk of its own works', node.start(), {fid: b'x'})


def the_home_directory_moves_to_the_root_file_system(c):
    """A container's home is its data directory, and a laptop's has a partition of its own."""
    with Bays(1) as bays, ReplicaCluster(o.dfs, servers=1) as s:
        node, home = s.volume_nodes[0], bays.points[0]
        node.data, node.env = f'{home}/data', {'HOME': home, 'XDG_STATE_HOME': ''}
        s.up()
        node.end()
        c.equal('the disk has no record of itself', bays.files(0), ['data'])
        shutil.rmtree(node.data)
        shutil.copytree(bays.unmount(0), home, dirs_exist_ok=True)
        node.start()
        c.ok('a new directory is created', eventually(lambda: served(node) == {node.data}))


def disk_types_follow_their_disks(c):
    with Bays(2) as bays, ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = s.volume_nodes[0], bays.dirs()
        ssd = pathlib.Path(bays.disks[1], 'dfs')
        node.use_disks(dict(zip(dirs, ['hdd', 'ssd'])))
        s.up()
        node.end()
        bays.exchange(0, 1)
        for n, types in enumerate([['hdd', 'ssd'], ['hdd', 'ssd'], ['ssd', 'hdd']]):  # at last the operator adapts the option
            node.use_disks(dict(zip(dirs, types)))
            fid = s.up().put(b'x', '000', f'disk=ssd&collection=c{n}')
            c.ok(f'with {types}, a volume for an SSD is on the SSD', (ssd / f'c{n}_{volume_of(fid)}.dat').exists())
            node.end()
        node.use_disks(dict(zip(dirs, ['hdd', 'ssd'])))
        fid = s.up().put(b'x', '000', 'disk=hdd&collection=changed')
        c.ok('a type can still be changed', (ssd / f'changed_{volume_of(fid)}.dat').exists())


# ---- with a master and a gateway ----

def server_with_data(data, mdir=None, options=()):
    server = S3Server(o.dfs, options)
    server.data, server.mdir = data, mdir
    with server.up().client() as s3:
        s3.create_bucket('photos')
        s3.put('photos', 'a', b'photo').must()
    server.must('collection', 'set', 'scans', '-quota=7g')
    return server


def check_whole(c, what, server):
    with server.up().client() as s3:
        c.ok(f'{what}: the object is there', eventually(lambda: s3.get('photos', 'a').body == b'photo'))
        s3.put('photos', 'b', b'more').must()
    c.ok(f'{what}: the policy is there', '7.0GiB' in server.must('collection', 'ls'))
    check_healthy(c, f'{what}: the status is healthy', server.masters)


def files_named(bays, name):
    return sorted(str(path) for disk in bays.disks for path in pathlib.Path(disk).rglob(name))


def disks_are_exchanged(c, layout):
    with Bays(2) as bays:
        a, b = bays.points
        arguments_of = {
            'two data directories': (f'{a}/dfs,{b}/dfs',),
            'with other names': (f'{a}/one,{b}/two',),
            'a journal directory': (f'{a}/dfs', None, [f'-volume.journalDir={b}/journal']),
            'a journal directory of the same name': (f'{a}/dfs', None, [f'-volume.journalDir={b}/dfs']),
            "the master's own disk": (f'{a}/dfs', f'{b}/master'),
            'an index directory': (a, None, [f'-volume.dir.idx={b}']),
        }
        with server_with_data(*arguments_of[layout]) as server:
            server.kill()
            before = [files_named(bays, name) for name in ('state', 's3.lock', 'vol_dir.uuid')]
            for what, is_exchanged in ('exchanged', True), ('started again', False), ('put back', True):
                if is_exchanged:
                    bays.exchange(0, 1)
                check_whole(c, what, server)
                server.kill()
            c.equal('nothing was begun a second time', [files_named(bays, name) for name in ('state', 's3.lock', 'vol_dir.uuid')], before)


def every_disk_moves_to_the_next_mount_point(c):
    with Bays(4) as bays, server_with_data(','.join(bays.dirs()[:3]), bays.dirs('master')[3]) as server:
        before = files_named(bays, 'vol_dir.uuid')
        for turn in range(4):
            server.kill()
            for i in range(3):
                bays.exchange(i, i + 1)
            check_whole(c, f'turn {turn}', server)
            c.equal('nothing was begun a second time', files_named(bays, 'vol_dir.uuid'), before)


def directories_without_records_are_exchanged(c):
    """As release 0.4.0 leaves them."""
    with Bays(2) as bays, server_with_data(','.join(bays.dirs())) as server:
        server.end()
        for path in files_named(bays, 'dfs.directories'):
            os.unlink(path)
        bays.exchange(0, 1)
        check_whole(c, 'exchanged', server)


def an_old_state_is_not_taken_for_the_current_one(c):
    with Bays(2) as bays, server_with_data(','.join(bays.dirs())) as server:
        first, second = bays.dirs()
        server.end()
        shutil.copy(f'{first}/state', second)
        bays.exchange(0, 1)
        check_whole(c, 'exchanged', server)
        server.end()
        disk = bays.unmount(1)
        check_refuses_to_start(c, server, f"master's directory '{second}': no disk is mounted")
        c.equal('the mount point stays empty', bays.files(1), [])
        bays.mount(1, disk)
        check_whole(c, 'mounted again', server)


def the_operator_copies_the_state(c):
    first, second = temp_dir(), temp_dir()
    with server_with_data(f'{first},{second}') as server:
        server.end()
        shutil.copy(f'{first}/state', second)
        shutil.copytree(f'{first}/raft', f'{second}/raft')
        old = pathlib.Path(first, 'raft/log').read_bytes()
        server.data = f'{second},{first}'
        for what in 'copied', 'started again':
            check_whole(c, what, server)
            server.end()
        c.ok('the master uses the copy that the options name', pathlib.Path(first, 'raft/log').read_bytes() == old)


def a_gateway_lacks_its_own_disk(c):
    with Bays(1) as bays, server_with_data(temp_dir(), None, [f'-s3.dir={bays.points[0]}/s3']) as server:
        server.end()
        disk = bays.unmount(0)
        server.start()
        check_reported(c, server.masters, f'{bays.points[0]}/s3', 'runs without a gateway')
        c.equal('the mount point stays empty', bays.files(0), [])
        bays.mount(0, disk)
        server.wait_serving()
        check_healthy(c, 'the gateway starts when its disk returns', server.masters)


def one_of_three_masters_lacks_its_disk(c, end):
    with Bays(2) as bays, Cluster(o.dfs, 3, 'server', ['-pulseSeconds=1', '-volume.max=20', '-volume.minFreeSpace=0',
                                                      *('-master.' + x[1:] for x in MASTER_OPTIONS if 'pulse' not in x)]) as s:
        node, dirs = s[0], bays.dirs()
        node.data, node.mdir = ','.join(dirs), None
        node.options.append('-nbd')
        node.options.append(f'-nbd.unix={node.directory}/nbd.sock')
        s.up()
        files = {s.put(b'%d' % n, '002', f'collection=c{n}'): b'%d' % n for n in range(2)}
        s.converge()
        node.end()
        disk = bays.unmount(0)
        node.start()
        check_reported(c, s.masters, dirs[0], 'no disk is mounted')
        c.equal('the other disk serves, and holds no new state', (served(node), files_named(bays, 'state')),
                ({dirs[1]}, [f'{disk}/dfs/state']))
        c.equal('the mount point stays empty', bays.files(0), [])
        bays.mount(0, disk if end == 'returns' else None)
        os.makedirs(dirs[0], exist_ok=True)
        s.settled()
        c.ok('the gateway starts too', eventually(pathlib.Path(dirs[0], 'dfs.nbd', 'nbd.lock').exists))
        check_reads(c, 'all files are there', node, files)
        check_healthy(c, 'the status is healthy', s.masters)
        c.equal('a clean stop', s.end(), {})


checks = Checks()
run_cases(checks, [
    (a_disk_is_missing, 0, 'dfs', 'returns'), (a_disk_is_missing, 1, '', 'is replaced'), (a_disk_is_missing, 2, '', 'is removed'),
    (a_disk_is_faulty, 'dead', 'cannot be read'), a_disk_hangs, (the_only_disk_is_missing, 'dfs'), (the_only_disk_is_missing, ''),
    (a_disk_returns_after_the_rebuild, 'while it runs'), (a_disk_returns_after_the_rebuild, 'at a restart'), disk_types_follow_their_disks,
    *((disks_are_exchanged, layout) for layout in ('two data directories', 'with other names', 'a journal directory',
                                                   'a journal directory of the same name', "the master's own disk", 'an index directory')),
    the_home_directory_moves_to_the_root_file_system, the_operator_copies_the_state, a_gateway_lacks_its_own_disk,
    directories_without_records_are_exchanged, an_old_state_is_not_taken_for_the_current_one, every_disk_moves_to_the_next_mount_point,
    (one_of_three_masters_lacks_its_disk, 'returns'), (one_of_three_masters_lacks_its_disk, 'is replaced')])
checks.done()

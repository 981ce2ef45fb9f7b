#!/usr/bin/env python3
"""`dfs disk drain`, `dfs volume move` and the balance between disks: under load, with a kill of the leader, and with disks that fail.
scale: every
sim: yes"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import re
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, json_of
from kit.cluster import Cluster, ReplicaCluster
from kit.dat import volume_of
from kit.network import Simulated
from kit.system import preload, run, small_disk, temp_dir

o = arguments(__doc__)
SEED = seed_of('repair/test_moves')
BAD_DISK = preload('bad_disk')
NEVER, SLOW = ['-repairDelay=1h'], ['-backgroundMBps=1']


def give_disks(node, *directories):
    """The node is not started yet.  Returns the absolute paths."""
    paths = [os.path.realpath(os.path.join(node.directory, d)) for d in directories]
    for path in paths:
        os.makedirs(path, exist_ok=True)
    node.data = ','.join(paths)
    return paths


def give_a_bad_disk(node):
    """(a directory that can fail, another one, the file that names the fault)."""
    bad, good = give_disks(node, 'bad', 'good')
    control = pathlib.Path(node.directory, 'fault')
    node.env = {'LD_PRELOAD': BAD_DISK, 'BAD_DISK': str(control), 'BAD_DISK_DIR': bad}
    return bad, good, control


def volumes_in(directory):
    return {int(m[1]) for name in os.listdir(directory) if (m := re.fullmatch(r'(?:.*_)?(\d+)\.dat', name))}


def dfs(s, command, *words):
    return run([o.dfs, *command.split(), '-master=' + s.masters, *map(str, words)])


def fill(s, volumes, replication, query='', size=1000):
    """{fid: data}, each in a volume of its own."""
    rng, first = random.Random(SEED), len(s.ask_leader('/vol/sets').get('Sets') or [])
    return {s.put(data, replication, f'collection=c{replication}-{first + i}&{query}'): data
            for i, data in enumerate(rng.randbytes(size) for _ in range(volumes))}


def check_files(c, s, files, replicas):
    sets = s.converge().sets()
    c.equal('replicas of each volume', {len(sets[volume_of(fid)]['Full']) for fid in files}, {replicas})
    c.equal('files that a member gets wrong', [(fid, url) for fid, data in files.items() for url in sets[volume_of(fid)]['Full']
                                               if s.wait('a read', lambda f=fid, u=url: (r := s.at(u).read(f)) != 503 and r) != data], [])


def check_rejected(c, s, status, cause, command, *words):
    got, said = dfs(s, command, *words)
    c.ok(f'{command} {words}: one line with {cause!r}', got == status and cause in said and len(said.strip().splitlines()) == 1, said)


@contextlib.contextmanager
def load(s, files):
    """Keeps adding files to the volumes of `files`, and records those that were acknowledged."""
    stop, volumes, written = threading.Event(), sorted({volume_of(fid) for fid in files}), {}

    def write():
        for key in range(1 << 40, 1 << 41):
            fid, data = f'{volumes[key % len(volumes)]},{key:x}0000abcd', b'%d' % key
            for master in s.awake()[:1]:
                for place in json_of(ask(master.master, f'/dir/lookup?volumeId={volume_of(fid)}')[2]).get('locations', [])[:1]:
                    if s.at(place['url']).write(fid, data) == 201:
                        written[fid] = data
            if stop.wait(0.1):
                return
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            s.wait('a write', lambda: written)
            yield
        finally:
            stop.set()
        writer.result()
    files |= written


def without_its_leader(s, has_begun, command, *words):
    """Runs the command, and kills the leader once the work has begun."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(dfs, s, command, *words)
        s.wait('the work to begin', lambda: result.done() or has_begun())
        killed = s.leader().kill()
        s.leader()
        killed.start()
        return result.result()


def last_set_changes(s):
    """One short line for a failure message: the generation and the member counts of each set, and the latest changes first."""
    sets = [(i, x['Generation'], *(len(x[role]) for role in ('Full', 'Filling', 'Awaited'))) for i, x in s.sets().items()]
    changes = re.findall(r' volume (\d+) at \S+:(\d+) (.{,24})', s.leader().log_text())
    return f'{sets} ' + '; '.join(map(' '.join, changes[::-1]))


def is_draining(s, server, directory):
    return json_of(ask(s.leader().master, f'/disk/drain?server={server.volume}&dir={directory}&follow=true', 'POST')[2]).get('Draining')


def a_single_node_drains_a_disk(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, = s.volume_nodes
        old, new = give_disks(node, 'old', 'new <b>')
        files = fill(s.up(), 4, '000')
        s.wait('the dry run', lambda: '2 replicas' in dfs(s, 'disk drain', node.volume, old, '-dryRun')[1])
        c.ok('one file system is not balanced', 'Nothing to move' in dfs(s, 'balance', '-dryRun')[1])
        volume = min(volumes_in(old))
        c.ok('the dry run of a move', 'would move' in dfs(s, 'volume move', volume, f'{node.volume}:{new}', '-dryRun')[1])
        c.ok('with a URL', 'would move' in dfs(s, 'volume move', volume, f'http://{node.volume}:{new}', '-dryRun')[1])
        c.ok('with disks as `volume ls` shows them',
             'would move' in dfs(s, 'volume move', volume, f'{node.volume}#0', f'{node.volume}#1', '-dryRun')[1])
        c.equal('dry runs change nothing', len(volumes_in(old)), 2)
        check_rejected(c, s, 1, 'has no data directory', 'disk drain', node.volume, '/nowhere')
        check_rejected(c, s, 1, 'has no data directory', 'disk drain', node.volume, 2)
        check_rejected(c, s, 1, 'not a known volume server', 'disk drain', s[0].master, 0)
        check_rejected(c, s, 2, 'name a volume server', 'disk drain', node.volume)

        status, said = dfs(s, 'volume move', volume, f'{node.volume}:{new}')
        c.ok('a move within the server', status == 0 and volume in volumes_in(new), said)
        with load(s, files):
            status, said = dfs(s, 'disk drain', node.volume, old + '/')
        c.ok('the drain', status == 0 and said.strip().endswith('may be removed.') and not volumes_in(old), said)
        files |= fill(s, 3, '000')
        c.equal('new volumes avoid the disk', volumes_in(old), set())
        check_rejected(c, s, 1, 'add a disk', 'disk drain', node.volume, 1)
        check_rejected(c, s, 1, 'is being drained', 'volume move', volume, f'{node.volume}:0')
        s.wait('the status', lambda: f'Disk 0 of {node.volume} is drained' in s.command('status')[1])
        check_files(c, s, files, 1)
        node.freeze()
        c.equal('cancel', dfs(s, 'disk drain', node.volume, 0, '-cancel')[0], 0)
        said = dfs(s, 'balance', '-dryRun')[1]
        node.thaw()
        c.ok('a balance knows that the disk is not back yet', 'Nothing to move' not in said and 'ask again' in said, said)
        s.wait('a volume on the disk again', lambda: fill(s, 1, '000') and volumes_in(old))


def a_directory_is_named_as_in_the_options(c):
    link = os.path.join(temp_dir(), 'link')
    os.symlink(temp_dir(), link)
    with ReplicaCluster(o.dfs, 1, 1) as s:
        node = s.volume_nodes[0]
        node.data = f'{temp_dir()},{link}/'
        s.up()
        for name in (link, os.path.realpath(link)):
            c.ok('it is found', s.wait(name, lambda name=name: dfs(s, 'disk drain', node.volume, name, '-dryRun')[0] == 0))


def three_nodes_drain_a_disk_through_an_election(c):
    with ReplicaCluster(o.dfs, masters=3, servers=3, master_options=NEVER, server_options=SLOW) as s:
        node = s.volume_nodes[0]
        old, new = give_disks(node, 'old', 'new')
        files = fill(s.up(), 4, '002', size=700000)
        with load(s.converge(), files):
            status, said = without_its_leader(s, lambda: is_draining(s, node, 0), 'disk drain', node.volume, old)
        c.ok('the drain', status == 0 and 'may be removed' in said and not volumes_in(old), said)
        c.ok('the replicas stay on their server', set(map(volume_of, files)) <= volumes_in(new))
        check_files(c, s, files, 3)


def the_drains_of_a_disk_and_its_server_are_separate(c):
    with ReplicaCluster(o.dfs, servers=2, master_options=NEVER) as s:
        node, other = s.volume_nodes
        fast, _ = give_disks(node, 'fast', 'slow')
        node.options.append('-disk=ssd,hdd')
        other.options.append('-disk=ssd')
        files = fill(s.up(), 1, '000', f'disk=ssd&dataNode={node.volume}')
        volume = volume_of(next(iter(files)))
        check_rejected(c, s.converge(), 1, "needs a disk of type 'ssd'", 'volume move', volume, f'{node.volume}:1')
        status, said = dfs(s, 'volume drain', node.volume, '-dryRun')
        c.ok('the dry run of a server', status == 0 and '1 replica' in said and s.full(volume) == [node], said)
        status, said = dfs(s, 'disk drain', node.volume, fast)
        c.ok('the replica keeps its disk type on another server', status == 0 and s.full(volume) == [other] and not volumes_in(fast), said)
        c.equal('the whole server', dfs(s, 'volume drain', node.volume)[0], 0)
        c.ok('its cancellation names the disk', '1 of its disks is still drained' in dfs(s, 'volume drain', node.volume, '-cancel')[1])
        c.ok('which stays drained', is_draining(s, node, 0))
        dfs(s, 'volume drain', node.volume)
        c.ok('and the other way round', 'still drained with its whole server' in dfs(s, 'disk drain', node.volume, 0, '-cancel')[1])
        check_files(c, s, files, 1)


def a_failing_disk_is_rebuilt_on_its_own_server(c, fault):
    with ReplicaCluster(o.dfs, servers=3, master_options=NEVER) as s:
        node = s.volume_nodes[0]
        bad, good, control = give_a_bad_disk(node)
        files = fill(s.up(), 3, '002', size=10000)
        s.converge()
        control.write_text(fault)
        if '.' not in fault:
            s.wait('the failure', lambda: node.status()['DiskStatuses'][0]['health'] == 'failed')
        if fault == 'EIO write':  # the repair for a disk that hangs waits for -repairDelay
            s.wait('the advice', lambda: 'with its replica on a failed disk' in dfs(s, 'cluster status')[1])
        if fault == 'EIO page .dat':  # a new leader does not wait for -repairDelay either
            before = s.sets()
            s.wait('the start', lambda: dfs(s, 'disk drain', node.volume, bad, '-wait=false')[0] == 0)
            s.wait('a retirement', lambda: any(s.sets()[i] != before[i] for i in before))
            s[0].kill().start()
            s.settled()
        status, said = dfs(s, 'disk drain', node.volume, bad)
        c.ok('the drain', status == 0 and 'may be removed' in said and set(map(volume_of, files)) <= volumes_in(good),
             f'{last_set_changes(s)}\n{said}')
        c.equal('every volume is complete by then', {len(x['Full']) for x in s.sets().values()}, {3})
        check_files(c, s, files, 3)
        control.unlink()
        s.wait('the disk to recover', lambda: node.status()['DiskStatuses'][0]['health'] == 'healthy')
        node.restart().wait_loaded()
        check_files(c, s, files, 3)


def the_only_replica_is_never_discarded(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, = s.volume_nodes
        bad, good, control = give_a_bad_disk(node)
        files = fill(s.up(), 1, '000')
        s.wait('the dry run', lambda: '1 replica' in dfs(s, 'disk drain', node.volume, bad, '-dryRun')[1])
        control.write_text('EIO read .dat')
        said = s.wait('the cause', lambda: 'blocked' in (said := dfs(s, 'disk drain', node.volume, bad, '-wait=false')[1]) and said)
        c.ok('the replica stays', 'may be removed' not in said and volumes_in(bad) and not volumes_in(good), said)
        control.unlink()
        node.restart()
        s.wait('the drain', lambda: dfs(s, 'disk drain', node.volume, bad)[0] == 0)
        check_files(c, s, files, 1)


def a_retirement_waits_for_the_drain_of_a_read_only_disk(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=['-repairDelay=1s']) as s:
        files = fill(s.up(), 1, '001')
        volume_id = volume_of(next(iter(files)))
        node = s.converge().full(volume_id)[0].kill()
        s.wait('the rebuild', lambda: len(members := s.full(volume_id)) == 2 and node not in members)
        old = os.path.realpath(node.data)
        give_disks(node, old, 'new')
        os.chmod(old, 0o555)
        node.start().wait_loaded()
        stays = s.holds(lambda: volume_id in volumes_in(old), 8)  # the leader orders its retirement once, and the server waits 5 s
        c.ok('the old replica cannot be retired', stays)
        said = s.wait('the drain', lambda: (r := dfs(s, 'disk drain', node.volume, old))[0] == 0 and r[1])
        c.ok('the drain ends', 'may be removed' in said, said)
        check_files(c, s, files, 2)
        os.chmod(old, 0o755)


def the_only_replica_is_rescued_from_a_disk_that_cannot_write(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, = s.volume_nodes
        bad, good, control = give_a_bad_disk(node)
        files = fill(s.up(), 1, '000')
        fid = next(iter(files))
        control.write_text('EIO write')
        s.wait('the failure', lambda: node.status()['DiskStatuses'][0]['health'] == 'failed')
        status, said = dfs(s, 'disk drain', node.volume, bad)
        c.ok('the drain', status == 0 and 'may be removed' in said and volume_of(fid) in volumes_in(good), said)
        check_files(c, s, files, 1)
        files[fid] = b'newer'
        s.wait('an overwrite', lambda: node.write(fid, files[fid]) in (201, 204))
        control.unlink()  # the old files are still there
        node.restart().wait_loaded()
        check_files(c, s, files, 1)


def a_conversion_names_the_local_move_that_fails(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, = s.volume_nodes
        bad, good, control = give_a_bad_disk(node)
        node.options.append('-disk=hdd,ssd')
        files = {s.up().put(b'data', '000', 'collection=photos&disk=hdd'): b'data'}
        control.write_text('EIO read .idx')
        s.wait('the policy', lambda: dfs(s, 'collection set', 'photos', '-disk=ssd', '-wait=false')[0] == 0)
        s.wait('the cause', lambda: 'repeatedly fails to move to another disk' in ' '.join(dfs(s, 'status')[1].split()))
        c.ok('the replica stays', volumes_in(bad) and not volumes_in(good))
        control.unlink()
        s.wait('the move', lambda: volumes_in(good) and not volumes_in(bad))
        check_files(c, s, files, 1)


def the_named_replica_moves(c):
    with ReplicaCluster(o.dfs, masters=3, servers=['r1', 'r1', 'r1', 'r2'], master_options=NEVER, server_options=SLOW).up() as s:
        files = fill(s, 1, '001', size=2000000)
        volume, far = volume_of(next(iter(files))), s.volume_nodes[3]
        source, stays = s.converge().full(volume)
        target, = set(s.volume_nodes) - {source, stays, far}
        fill(s, 1, '000', f'dataNode={stays.volume}', 3000000)  # by itself, the planner retires the replica on the fullest server
        s.converge()
        check_rejected(c, s, 1, 'replication 001', 'volume move', volume, source.volume, far.volume)
        check_rejected(c, s, 1, 'has a replica of it already', 'volume move', volume, source.volume, stays.volume)
        check_rejected(c, s, 1, 'has no replica on', 'volume move', volume, far.volume, target.volume)
        check_rejected(c, s, 1, 'several replicas', 'volume move', volume, target.volume)
        check_rejected(c, s, 1, 'does not exist', 'volume move', 999, source.volume, target.volume)
        check_rejected(c, s, 2, 'ends with a colon', 'volume move', volume, source.volume, target.volume + ':')

        def has_joined(node):
            return node.volume in json.dumps(s.sets()[volume])
        with load(s, files):
            c.equal('the start', dfs(s, 'volume move', volume, source.volume, target.volume, '-wait=false')[0], 0)
            s.wait('the backfill', lambda: has_joined(target))
            s.leader().kill().start()
            s.wait('the move to end without its command', lambda: target in (full := s.full(volume)) and len(full) == 2)
            c.equal('the named replica has left', set(s.converge().full(volume)), {stays, target})
            status, said = without_its_leader(s, lambda: has_joined(source), 'volume move', volume, target.volume, source.volume)
        c.ok('the command follows it back', status == 0 and set(s.full(volume)) == {stays, source}, said)
        check_files(c, s, files, 2)


def a_move_to_a_server_that_its_peers_cannot_reach_ends(c, delay_ms):
    """The link drops everything, or refuses connections.  Only the leader reaches the target."""
    with Simulated() as network, ReplicaCluster(o.dfs, servers=0, master_options=NEVER) as s:
        for _ in range(3):
            network.connect(s.add_server('r1', network.new_host()))
        files = fill(s.up(), 1, '001')
        volume = volume_of(fid := next(iter(files)))
        source, stays = s.converge().full(volume)
        target, = set(s.volume_nodes) - {source, stays}
        for peer in (source, stays):
            simulation.impair_link(peer.host, target.host, 0, delay_ms)
            simulation.impair_link(target.host, peer.host, 0, delay_ms)
        for server in s.volume_nodes:
            server.restart()
        s.converge().wait('the start', lambda: dfs(s, 'volume move', volume, source.volume, target.volume, '-wait=false')[0] == 0)
        s.wait('the backfill', lambda: s.sets()[volume]['Filling'])
        s.wait('its end', lambda: time.sleep(1) or (source.write(fid, b'later') in (201, 204) and not s.sets()[volume]['Filling']))
        c.equal('the replicas stay', set(s.full(volume)), {source, stays})


def a_new_disk_gets_its_share(c):
    with small_disk('200m') as first, small_disk('200m') as second, ReplicaCluster(o.dfs, masters=3, servers=1, server_options=SLOW) as s:
        node, = s.volume_nodes
        give_disks(node, first)
        files = fill(s.up(), 6, '000', size=600000)
        node.end()
        give_disks(node, first, second)
        node.start().wait_loaded()

        def moves():
            return [(m['FromDisk'], m['ToDisk']) for m in json_of(dfs(s, 'balance', '-json')[1].encode()).get('Moves', [])]
        s.wait('a plan', lambda: moves() == [(0, 1)] * 3)
        with load(s, files):
            status, said = without_its_leader(s, lambda: volumes_in(second), 'balance', '-apply', '-wait')
        c.ok('the balance', status == 0 and 'is complete' in said, said)
        check_files(c, s, files, 1)
        s.wait('the sources to be removed', lambda: (len(volumes_in(first)), len(volumes_in(second))) == (3, 3))
        c.equal('nothing moves back', moves(), [])


def a_drained_disk_has_no_free_space_and_may_hold_the_master(c):
    with small_disk('200m') as first, small_disk('200m') as second, Cluster(o.dfs, 1, 'server') as s:
        node = s[0]
        node.mdir, node.data = None, f'{first},{second}'
        node.options.append('-volume.minFreeSpace=0')

        def free_mb():
            return s.ask_leader('/cluster/health').get('Capacity', {}).get('FreeBytes', 0) >> 20
        s.up().wait('both disks', lambda: free_mb() > 300)
        for disk in 0, 1:
            said = s.wait('the drain', lambda d=disk: (r := dfs(s, 'disk drain', node.volume, d))[0] == 0 and r[1])
            c.equal(f'disk {disk} holds the master', "holds the master's state" in said, disk == 0)
            s.wait('less free space', lambda d=disk: free_mb() <= 200 * (1 - d))


checks = Checks()
run_cases(checks, [(a_failing_disk_is_rebuilt_on_its_own_server, fault)
                   for fault in ('hang all', 'EIO write', 'EIO read .dat', 'EIO page .dat')] +
          [the_named_replica_moves, a_directory_is_named_as_in_the_options,
           a_single_node_drains_a_disk, three_nodes_drain_a_disk_through_an_election,
           the_drains_of_a_disk_and_its_server_are_separate, the_only_replica_is_never_discarded,
           the_only_replica_is_rescued_from_a_disk_that_cannot_write, a_new_disk_gets_its_share,
           a_retirement_waits_for_the_drain_of_a_read_only_disk,
           a_drained_disk_has_no_free_space_and_may_hold_the_master, a_conversion_names_the_local_move_that_fails], at_once=5)
if simulation.ACTIVE:
    run_cases(checks, [(a_move_to_a_server_that_its_peers_cannot_reach_ends, delay_ms) for delay_ms in (-1, -2)])
checks.done()

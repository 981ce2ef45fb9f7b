#!/usr/bin/env python3
"""Disks that hang or return errors: they are named, avoided and repaired around, the other disks go on, and they come back.  A slow or
full disk and a paused process are not taken for one.
scale: full
tier: slow
sim: yes"""
import os
import pathlib
import random
import re
import shlex
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of, metric, split_fid
from kit.cluster import Cluster, ReplicaCluster
from kit.dat import volume_of
from kit.expected import ExpectedFiles, put_many
from kit.health import AT_RISK, FINE, HealthCheck
from kit.storage.small_server import SmallServer
from kit.system import preload, run, temp_dir

o = arguments(__doc__)
BAD_DISK = preload('bad_disk')
LONG_DELAY = ['-repairDelay=1h']  # only a disk that hangs is waited for


class Disk:
    """The disk under one directory of a node that is not started yet."""

    def __init__(self, node, directory):
        self.node, self.control = node, pathlib.Path(node.directory, 'disk-fault')
        node.env = {'LD_PRELOAD': BAD_DISK, 'BAD_DISK': str(self.control), 'BAD_DISK_DIR': os.path.realpath(directory)}

    def set(self, fault):
        new = self.control.with_suffix('.new')  # the disk must not work for a moment between two faults
        new.write_text(fault)
        new.rename(self.control)

    def fix(self):
        self.control.unlink()

    def health(self):
        return (self.node.status().get('DiskStatuses') or [{}])[0].get('health')


def in_background(fn, *args):
    threading.Thread(target=fn, args=args, daemon=True).start()


def two_and_a_spare(s):
    """({fid: data} on the first two servers, their volume)."""
    files = s.up().put_many(3, random.Random(1), together=True)
    s.add_server().start()
    s.settled()
    s.converge()
    return files, volume_of(next(iter(files)))


def first_try_succeeds(s):
    a = json_of(ask(s.leader().master, '/dir/assign?replication=001')[2])
    return 'fid' in a and s.at(a['url']).write(a['fid'], b'new') == 201


def a_bad_disk_is_repaired_around(c, fault):
    """A fault of the .dat files alone is seen only in real I/O; the others are found on an idle server."""
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1s'] if 'hang' in fault else LONG_DELAY) as s:
        bad, good = s.volume_nodes
        disk, health = Disk(bad, bad.data), HealthCheck(c, s)
        files, volume = two_and_a_spare(s)
        fid = next(iter(files))
        disk.set(fault)
        if fault.endswith('.dat'):
            in_background(bad.read if 'read' in fault else lambda x: good.write(x[:-9] + 'ff' + x[-9:], b'stuck'), fid)
        s.wait('the new replica', lambda: set(s.full(volume)) == {good, s.volume_nodes[2]})
        kinds = 'disk_failed folder_gone' if fault == 'EIO all' else 'disk_failed'
        health.expect(AT_RISK, kinds, f"'{bad.data}' on {bad.volume} has failed", 'are hanging' if 'hang' in fault else 'fail with',
                      server=(bad.volume, AT_RISK, kinds, 503 if 'gone' in kinds else 200))
        c.equal('/status and the metric', (disk.health(), metric(bad.volume, 'dfs_volume_disk_health', {'name': bad.data})), ('failed', 2))
        c.ok('new files are accepted', all(first_try_succeeds(s) for _ in range(10)))
        c.ok('a new volume is created elsewhere', bad not in s.listed(volume_of(s.put(b'x', '001', 'collection=new'))))
        s.wait('an overwrite', lambda: good.write(fid, b'newer') in (201, 204))
        c.equal('the bad server relays reads', bad.read(fid), b'newer')
        disk.fix()
        health.fine(server=bad.volume)
        c.equal('nothing stale comes back', (bad.read(fid), s.differences(volume)), (b'newer', {}))


def a_dead_disk_is_no_target(c, remedy):
    """There is no other server, so the volume stays under-replicated until one comes, or the disk works again."""
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=0s']) as s:
        bad, good = s.volume_nodes
        disk = Disk(bad, bad.data)
        volume = volume_of(s.up().put(b'x'))
        s.converge()
        disk.set('EIO write')
        s.wait('the replica to leave its set', lambda: s.full(volume) == [good])
        generation = s.sets()[volume]['Generation']
        c.ok('no backfill is begun', s.holds(lambda: s.sets()[volume]['Generation'] == generation, 5))
        if remedy == 'fixed':
            disk.fix()
        for _ in range(2 if remedy == 'spares' else 0):  # the replica on the dead disk holds up no later repair either
            for spare in set(s.full(volume)) - {good}:
                spare.kill()
            spare = s.add_server().start()
            s.wait('a replica on the spare', lambda spare=spare: spare in s.full(volume))
        s.wait('both replicas', lambda: len(s.full(volume)) == 2)
        c.equal('they are equal', s.differences(volume), {})


def the_log_is_on_the_disk_that_hangs(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1s']) as s:
        bad, good = s.volume_nodes
        disk = Disk(bad, bad.data)
        _, volume = two_and_a_spare(s)
        disk.set('freeze write')
        s.wait('the new replica', lambda: set(s.full(volume)) == {good, s.volume_nodes[2]})
        disk.fix()
        HealthCheck(c, s).fine()
        c.ok('the log catches up', bad.says('writes are hanging'))


def a_hanging_log_does_not_block_a_stop(c):
    with ReplicaCluster(o.dfs, master_options=LONG_DELAY) as s:
        server = s.volume_nodes[0]
        logs = temp_dir()
        disk = Disk(server, logs)
        server.options = [*server.options, f'-logFile={logs}/log']
        s.up()
        disk.set('freeze all')
        server.hang_up()  # reopening the file hangs too
        c.equal('the server stops cleanly', server.end(), 0)


def a_stall_moves_no_replica(c):
    with ReplicaCluster(o.dfs, master_options=LONG_DELAY) as s:
        bad, good = s.volume_nodes
        disk = Disk(bad, bad.data)
        files, volume = two_and_a_spare(s)
        fid = next(iter(files))
        disk.set('hang flush')
        s.wait('the replica to leave its set', lambda: s.full(volume) == [good])
        s.wait('a delete', lambda: good.delete(fid) == 202)
        c.ok('the spare gets no replica', s.holds(lambda: not s.volume_nodes[2].dats(), 4))
        disk.fix()
        HealthCheck(c, s).fine()
        c.equal('the old replica has caught up', (set(s.full(volume)), bad.read(fid), s.differences(volume)), ({bad, good}, 404, {}))


def the_last_replica_returns_by_itself(c, replication):
    """With two replicas, the other one is in sync but its server has stopped."""
    with ReplicaCluster(o.dfs, master_options=LONG_DELAY) as s:
        disks = {v: Disk(v, v.data) for v in s.volume_nodes}
        fid = s.up().put(b'x', replication)
        server, *others = s.converge().full(volume_of(fid))
        for other in others:
            other.end()
        disks[server].set('hang flush')
        s.wait('the disk to fail', lambda: disks[server].health() == 'failed')
        if not others:
            c.equal('it serves reads meanwhile', server.read(fid), b'x')
        disks[server].fix()
        s.wait('the file', lambda: server.read(fid) == b'x')
        s.wait('a delete', lambda: server.delete(fid) == 202)


def a_probe_without_descriptors_does_not_pass(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        server, = s.volume_nodes
        disk = Disk(server, server.data)
        s.up()
        disk.set('EIO write')
        s.wait('the disk to fail', lambda: disk.health() == 'failed')
        disk.set('EMFILE open')
        c.ok('it stays failed', s.holds(lambda: disk.health() in ('failed', None), 6))
        disk.fix()
        s.wait('its return', lambda: disk.health() == 'healthy')


def all_replicas_hang_and_return(c):
    with ReplicaCluster(o.dfs, master_options=LONG_DELAY) as s:
        disks = [Disk(v, v.data) for v in s.volume_nodes]
        fid = s.up().put(b'x')
        s.converge()
        for disk in disks:
            disk.set('hang flush')
        s.wait('both to fail', lambda: all(disk.health() == 'failed' for disk in disks))
        for disk in disks:
            disk.fix()
        HealthCheck(c, s).fine()
        c.equal('the file is there', [v.read(fid) for v in s.volume_nodes], [b'x'] * 2)


def threads_of(node):
    return len(os.listdir(f'/proc/{node.p.pid}/task'))


def the_other_disk_goes_on(c):
    with ReplicaCluster(o.dfs, master_options=LONG_DELAY) as s:
        server, peer = s.volume_nodes
        second = os.path.join(server.directory, 'second')
        server.options = [*server.options, f'-dir={server.data},{second}']
        disk = Disk(server, server.data)
        s.up()
        fids = [s.put(b'x', '001', f'collection=c{i}') for i in range(20)]
        s.converge()
        on_first = [f for f in fids if volume_of(f) in server.dats()]
        on_second = [f for f in fids if f not in on_first]
        c.ok('each disk has more volumes than there are repair threads', min(len(on_first), len(on_second)) > 7)
        for fid in fids:  # so that comparisons are due
            peer.write(fid, b'y')
        disk.set('hang all')
        for fid in on_first:
            in_background(peer.write, fid, b'stuck')
        s.wait('its replicas to leave their sets', lambda: all(s.full(volume_of(f)) == [peer] for f in on_first))
        s.wait('leases for the other disk', lambda: all(server.sets().get(volume_of(f), {}).get('Leased') for f in on_second))
        c.equal('it takes writes', {server.write(f, b'z') for f in on_second}, {201})
        fid = s.put(b'new', '001', 'collection=new')
        c.ok('and new volumes', server in s.listed(volume_of(fid)) and volume_of(fid) not in server.dats())
        peer.restart()
        s.wait('and compares its replicas', lambda: all(peer.sets().get(volume_of(f), {}).get('Checked') for f in on_second))
        before = threads_of(server)
        for _ in range(30):
            c.equal('its pages respond', {ask(server.volume, x)[0] for x in ('/status', '/metrics', '/ui/index.html', '/readyz')}, {200})
        c.ok('threads do not pile up', threads_of(server) < before + 10, (before, threads_of(server)))


def a_stop_does_not_wait_forever(c):
    with ReplicaCluster(o.dfs, servers=1, server_options=['-stopTimeout=1']) as s:
        server, = s.volume_nodes
        disk = Disk(server, server.data)
        fid = s.up().put(b'x', '000')
        disk.set('hang all')
        s.wait('the stall', lambda: disk.health() != 'healthy')
        c.equal('it exits', server.end(), 1)
        disk.fix()
        server.start()
        s.wait('the file', lambda: server.read(fid) == b'x')


def an_operator_clears_it(c):
    """Only real writes fail, so the disk passes its probes and fails again, and is held down for longer each time."""
    with ReplicaCluster(o.dfs, servers=1) as s:
        server, = s.volume_nodes
        disk = Disk(server, server.data)
        fid = s.up().put(b'x', '000')

        def long_hold_down():
            server.write(fid, os.urandom(9))
            found = [f for f in server.get('/health').get('Findings', []) if f['Kind'] == 'disk_failed']
            return found and re.search(r'returns to service in \d\d s', found[0]['Doing']) and found[0]['Advice']
        disk.set('EIO write .dat')
        command = re.search(r': dfs (disk clear .*)', s.wait('a long hold-down time', long_hold_down))[1]
        disk.fix()
        c.equal('the advice works', (run([o.dfs, *shlex.split(command)])[0], server.write(fid, b'y')), (0, 201))
        for query in '', '?diskId=1', '?diskId=x':
            c.equal(f'/disk/clear{query}', ask(server.volume, '/disk/clear' + query, 'POST', b'')[0], 400)
        disk.set('hang flush')
        s.wait('the stall', lambda: disk.health() != 'healthy')
        c.equal('a disk that hangs cannot be cleared', ask(server.volume, '/disk/clear?diskId=0', 'POST', b'')[0], 409)
        disk.fix()


def it_is_not_condemned(c, fault):
    with ReplicaCluster(o.dfs, servers=1) as s:
        server, = s.volume_nodes
        disk = Disk(server, server.data)
        fid = s.up().put(b'x', '000')
        disk.set('slow flush' if fault == 'paused' else fault)
        in_background(lambda: [server.write(fid, os.urandom(9)) for _ in range(6)])
        if fault == 'paused':
            time.sleep(1)
            server.freeze()
            time.sleep(13)
            server.thaw()
        c.ok('it stays healthy', s.holds(lambda: disk.health() in ('healthy', None), 3 if fault == 'paused' else 14))
        c.ok('it always was', 'the disk of' not in server.log_text(), server.log_text())
        c.equal('the probe leaves no file', [x for x in os.listdir(server.data) if not re.match(r'\d+\.|dfs\.|vol_dir', x)], [])
        disk.fix()


def the_disk_of_a_master(c, masters, fault):
    with ReplicaCluster(o.dfs, masters) as s:
        disks, health = {n: Disk(n, n.mdir) for n in s.nodes}, HealthCheck(c, s)
        s.up().put(b'x')
        bad = s.converge().leader()
        disks[bad].set(fault)
        s.wait('the status', lambda: (said := health.status())[0] == AT_RISK and f'{bad.master} cannot write' in said[1])
        if masters > 1:
            s.wait('another leader', lambda: s.leader() is not bad)
            c.ok('new volumes are created', s.put(b'x', '001', 'collection=new'))
        disks[bad].fix()
        health.fine()


def the_only_disk_of_a_leading_server(c):
    """`dfs server`: the master's state and the volumes hang together."""
    with Cluster(o.dfs, 3, 'server') as g:
        disks, health = {n: Disk(n, n.directory) for n in g.nodes}, HealthCheck(c, g)

        def stored():
            a = json_of(ask(g.leader().master, '/dir/assign?replication=001', timeout=2)[2])
            return 'fid' in a and ask(a['url'], '/' + a['fid'], 'PUT', b'x', timeout=2)[0] == 201
        bad = g.start().settled()
        g.wait('a write', stored)
        disks[bad].set('hang all')
        g.wait('the status', lambda: (said := health.status())[0] == AT_RISK and f'{bad.volume} has failed' in said[1])
        g.wait('another leader', lambda: g.leader() is not bad)
        g.wait('ten writes in a row', lambda: all(stored() for _ in range(10)))
        disks[bad].fix()
        g.wait('the end', lambda: health.status()[0] == FINE)
        c.ok('writes go on', g.wait('a write', stored))


def a_failed_flush_fails_the_write(c):
    folder = temp_dir()
    count = pathlib.Path(folder, 'failures')
    count.write_text('0 \n')
    s = SmallServer(o.dfs, directory=folder, env={'LD_PRELOAD': preload('fail_fdatasync'), 'FAIL_FDATASYNC': str(count)})
    ledger = ExpectedFiles()
    paths = put_many(s, ledger, 20, 1)
    before = s.volume_entry(paths[0])
    count.write_text('1 \n')
    status, _, body = ask(s.volume, paths[0], 'PUT', b'overwritten')
    c.ok('a failed flush is no success', status >= 500, f'{status} {body[:200]}')
    c.equal('the previous content is still there', ledger.wrong(s.volume), [])
    now = s.volume_entry(paths[0])
    c.equal('counters are as before', (now['FileCount'], now['Size']), (before['FileCount'], before['Size']))
    c.ok('the volume takes no more writes', now['ReadOnly'], now)
    status = s.status_of(paths[1], method='PUT', body=b'again')
    c.ok('nor does a later flush make them good', status >= 400, status)
    more = put_many(s, ledger, 3, 2)
    c.ok('writing goes on in another volume', {split_fid(p)[0] for p in more}.isdisjoint({split_fid(paths[0])[0]}), more)
    c.equal('SIGTERM', s.end(), 0)
    s = s.again()
    c.equal('after a restart the answers are the same', ledger.wrong(s.volume), [])
    c.equal('again SIGTERM', s.end(), 0)


checks = Checks()
FAULTS = ['hang write', 'hang flush', 'hang read', 'hang all', 'hang write .dat', 'hang flush .dat', 'hang read .dat', 'EIO all',
          'EIO read', 'EROFS write']
CASES = [the_other_disk_goes_on, an_operator_clears_it, the_only_disk_of_a_leading_server, a_failed_flush_fails_the_write,
         *((a_bad_disk_is_repaired_around, x) for x in FAULTS),
         *((a_dead_disk_is_no_target, x) for x in ('fixed', 'spares')), all_replicas_hang_and_return, a_stop_does_not_wait_forever,
         a_stall_moves_no_replica, *((the_last_replica_returns_by_itself, x) for x in ('000', '001')),
         a_probe_without_descriptors_does_not_pass, the_log_is_on_the_disk_that_hangs, a_hanging_log_does_not_block_a_stop,
         *((it_is_not_condemned, x) for x in ('slow flush', 'ENOSPC write', 'paused')),
         (the_disk_of_a_master, 1, 'hang flush'), (the_disk_of_a_master, 3, 'hang all'), (the_disk_of_a_master, 3, 'EIO write')]
run_cases(checks, CASES, at_once=len(CASES))
checks.done()

#!/usr/bin/env python3
"""The ttl of a policy deletes old volumes, and never a young file: races, wrong clocks, late calls and a change of the leader.
sim: yes"""
import concurrent.futures
import json
import os
import pathlib
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import volumes_of
from kit.cluster import ReplicaCluster
from kit.grpc_client import Code, Peer, message
from kit.majority import put_until_acknowledged
from kit.system import preload, run, small_disk, temp_dir

DAY_S = 86400
TTL_DAYS, AGE_DAYS = 5, 10


class Clock:
    """The wall clock of the nodes that have `env`.  It starts AGE_DAYS behind."""

    def __init__(self):
        self.path = pathlib.Path(temp_dir(), 'shift')
        self.path.write_bytes(struct.pack('q', -AGE_DAYS * DAY_S))
        self.env = {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(self.path)}

    def shift(self, days):
        with open(self.path, 'r+b') as f:
            f.write(struct.pack('q', days * DAY_S))


def dfs(s, *words):
    return run([o.dfs, *words, '-master=' + s.masters])


def set_ttl(s, collection, ttl=f'{TTL_DAYS}d'):
    words = 'collection', 'set', collection, '-ttl=' + ttl, '-force'
    s.wait('the policy', lambda: dfs(s, *words)[0] == 0, explain=lambda: dfs(s, *words)[1])


def volume_of(fid):
    return int(fid.split(',')[0])


def holders(s, fid):
    return [v for v in s.volume_nodes if volume_of(fid) in v.dats()]


def findings(s):
    return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == 'expiry']


def end_with_old_files(s, clock):
    """Gives every .dat the age AGE_DAYS, and corrects the clock.  The masters lose their checkpoints, or they would postpone expiry."""
    s.end()
    for master in s.nodes:
        pathlib.Path(master.mdir, 'raft', 'clock').unlink(missing_ok=True)
    for path in (path for v in s.volume_nodes for path in v.dats().values()):
        os.utime(path, (time.time() - AGE_DAYS * DAY_S,) * 2)
    clock.shift(0)


def restart_with_old_files(s, clock):
    end_with_old_files(s, clock)
    s.up().converge()


def expire(server, collection, fid, apply):
    """The status of the call that a leader makes."""
    request = {1: volume_of(fid), 2: collection, 3: int(time.time()) - TTL_DAYS * DAY_S, 4: TTL_DAYS * DAY_S, 5: int(apply)}
    with Peer(f'{server.host}:{server.grpc}') as peer:
        return peer.code('/dfs_pb.Attic/Expire', message(request))


def old_volumes_expire_into_the_trash(c):
    clock = Clock()
    with ReplicaCluster(o.dfs, masters=3, servers=3, master_options=['-repairDelay=1h'], env=clock.env) as s:
        s.up()
        old, single = s.put(b'old', '001', 'collection=logs'), s.put(b'single', '000', 'collection=logs&ttl=1y')
        other = s.put(b'other', '001', 'collection=photos')
        restart_with_old_files(s, clock)
        young = s.put(b'young', '002', 'collection=logs')
        restart_with_old_files(s, clock)
        status, said = dfs(s, 'collection', 'set', 'logs', '-ttl=5d')
        c.ok('a ttl that deletes files needs -force', status == 1 and '-force' in said, said)
        c.equal('and is not set without it', s.ask_leader('/col/policy').get('Policies', []), [])
        offline = next(v for v in s.full(volume_of(old)) if v not in s.full(volume_of(single))).kill()
        set_ttl(s, 'logs')
        s.wait('the expiry of the volume with a longer ttl', lambda: not holders(s, single))
        s.wait('the finding', lambda: findings(s))
        c.equal('a volume with an offline replica is kept', len(holders(s, old)), 2)
        offline.start()
        s.wait('the expiry of the replicated volume', lambda: not holders(s, old))
        s.wait('the rejection of the young volume', lambda: 'younger' in json.dumps(findings(s)))
        c.ok('a wrong file time deletes nothing', holders(s, young))
        status, said = dfs(s, 'undo', '-collection=logs')
        c.ok('undo restores both', status == 0 and '2 volumes' in said, said)
        s.converge()
        c.equal('with their files', [s.full(volume_of(fid))[0].read(fid) for fid in (old, single)], [b'old', b'single'])
        s.end()
        s.up().converge()
        s.wait('a whole pass', lambda: findings(s))
        c.ok('restored volumes are kept, also after a restart', holders(s, old) and holders(s, single))
        clock.shift(30)
        c.ok('a jump of all clocks deletes nothing', s.holds(lambda: all(holders(s, x) for x in (old, single, young, other)), 4))


def a_stale_replica_on_a_full_disk_expires(c):
    """The replica cannot catch up, and only its expiry frees the disk."""
    clock, mb = Clock(), 1 << 20
    options = ['-repairDelay=1h', '-minReplicas=majority', '-volumeSizeLimitMB=64']
    with small_disk('64m') as disk, ReplicaCluster(o.dfs, 3, 3, options, ['-minFreeSpace=16MiB'], env=clock.env) as s:
        a, _, stale = s.volume_nodes
        stale.data = disk
        fid = s.up().requires('majority').put(os.urandom(8 * mb), '002', 'collection=logs')
        s.converge()
        space = os.statvfs(disk)
        pathlib.Path(disk, 'filler').write_bytes(bytes(space.f_bavail * space.f_frsize - 14 * mb))

        def is_full():
            return s.ask_leader(f'/disk/ls?node={stale.volume}').get('Disks', [{}])[0].get('State') == 'full'

        def rests():
            return s.sets()[volume_of(fid)]['Filling'] == [stale.volume] and 'when space is freed' in str(s.replica_status())
        s.wait('the disk to be full', is_full)
        put_until_acknowledged(s, a, fid, b'missed')
        s.wait('the backfill to rest', rests)
        end_with_old_files(s, clock)
        s.up().wait('the backfill to rest again', rests)
        set_ttl(s, 'logs')
        s.wait('the expiry', lambda: not holders(s, fid), explain=lambda: findings(s))
        s.wait('the disk to have space', lambda: not is_full())
        status, said = dfs(s, 'undo', '-collection=logs')
        c.ok('undo restores the volume', status == 0, said)
        c.equal('with the write that the stale replica had missed', s.wait('a read', lambda: (r := a.read(fid)) != 503 and r), b'missed')


def a_server_keeps_a_young_write(c):
    """The master's clock stays behind, so it deletes nothing, and the test makes its calls at chosen moments."""
    clock, slow = Clock(), pathlib.Path(temp_dir(), 'slow')
    env = {**clock.env, 'LD_PRELOAD': f'{preload("shift_clock")}:{preload("slow_disk")}', 'SLOW_DISK': str(slow)}
    with ReplicaCluster(o.dfs, servers=2, master_options=['-repairDelay=1s'], env=env) as s:
        s[0].env = Clock().env
        s.up()
        fids = {name: s.put(b'old', '001' if name == 'between' else '000', 'collection=' + name)
                for name in ('behind', 'same', 'removed', 'between', 'racing')}
        restart_with_old_files(s, clock)
        for name, fid in fids.items():
            set_ttl(s, name)
            s.wait(f'the age of {name}', lambda n=name, f=fid: all(expire(v, n, f, False) == Code.OK for v in holders(s, f)))

        def check_kept(name, what, server, content):
            code = expire(server, name, fids[name], True)
            c.ok(what, code != Code.OK and s.wait('a read', lambda: (x := server.read(fids[name])) != 503 and x) == content, code)

        server, = holders(s, fids['same'])
        s.wait('a write', lambda: server.write(fids['same'], b'old') in (201, 204))
        check_kept('same', 'a write of the same content', server, b'old')

        server, = holders(s, fids['removed'])
        set_ttl(s, 'removed', 'none')
        s.wait('the news at the server', lambda: expire(server, 'removed', fids['removed'], False) != Code.OK)
        check_kept('removed', 'a call that arrives after the ttl was removed', server, b'old')

        first, second = holders(s, fids['between'])
        c.equal('one replica is deleted', expire(first, 'between', fids['between'], True), Code.OK)
        s.wait('a write', lambda: second.write(fids['between'], b'new') == 201)
        check_kept('between', 'a write between the deletions of two replicas', second, b'new')

        # A server that has noticed the jump back to the present deletes nothing, so this follows the deletion.
        server, = holders(s, fids['behind'])
        clock.shift(-AGE_DAYS)
        s.wait('a write', lambda: server.write(fids['behind'], b'new') == 201)
        clock.shift(0)
        check_kept('behind', 'a write under a clock that was behind', server, b'new')

        s.wait('the repair', lambda: first.read(fids['between']) == b'new' and len(s.full(volume_of(fids['between']))) == 2)

        fid = fids['racing']
        server, = holders(s, fid)
        slow.write_text('flushes do not end')
        with concurrent.futures.ThreadPoolExecutor() as pool:
            write = pool.submit(server.write, fid + '?fsync=true', b'racing write')
            s.wait('the record', lambda: write.done() or b'racing write' in server.dats()[volume_of(fid)].read_bytes())
            call = pool.submit(expire, server, 'racing', fid, True)
            s.wait('the call', lambda: call.done() or 'closing' in json.dumps(server.get('/status')))
            slow.unlink()
            status, code = write.result(), call.result()
        c.ok('a write in flight', status != 201 or (code != Code.OK and server.read(fid) == b'racing write'), (status, code))


def the_leader_is_killed_during_an_expiry(c):
    def is_repaired(fid):
        """The volume has lost only one replica, and the new one starts its ttl again."""
        times = [volumes_of(v.volume).get(volume_of(fid), {}).get('ModifiedAtSecond', 0) for v in s.volume_nodes]
        return min(times) > 0 and max(times) > time.time() - DAY_S

    clock = Clock()
    with ReplicaCluster(o.dfs, masters=3, servers=2, env=clock.env) as s:
        s.up()
        old = [s.put(b'old', '001', f'collection=logs&ttl={years}y') for years in range(1, 13)]
        young = s.put(b'old', '001', 'collection=logs')
        restart_with_old_files(s, clock)
        s.wait('a write', lambda: s.volume_nodes[0].write(young, b'young') == 201)
        set_ttl(s, 'logs')
        leader = s.leader()
        s.wait('the first deletion', lambda: len(holders(s, old[0])) < 2)
        leader.kill()
        s.wait('the expiry under the next leader', lambda: all(not holders(s, fid) or is_repaired(fid) for fid in old))
        set_ttl(s, 'logs', 'none')
        s.converge()
        c.equal('the young file', [v.read(young) for v in s.volume_nodes], [b'young'] * 2)
        s.wait('the undo', lambda: dfs(s, 'undo', '-collection=logs') and all(len(holders(s, fid)) == 2 for fid in old))
        s.converge()
        c.equal('every old file returns', {v.read(fid) for fid in old for v in s.volume_nodes}, {b'old'})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [old_volumes_expire_into_the_trash, a_server_keeps_a_young_write, the_leader_is_killed_during_an_expiry,
                   a_stale_replica_on_a_full_disk_expires], at_once=4)
checks.done()

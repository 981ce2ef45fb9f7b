#!/usr/bin/env python3
"""Peers compare, repair and backfill their replicas: under writes, after a restore from a backup, with bit rot or garbage, and with either
end killed at each step.
scale: every
sim: yes"""
import contextlib
import os
import pathlib
import random
import shutil
import struct
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import BINARY, ask, metric, vacuum, volumes_of
from kit.cluster import ReplicaCluster
from kit.dat import key_of, volume_of
from kit.grpc_client import VOLUME, Code, Peer, fields_of, message
from kit.legacy_volumes import COOKIE, plant
from kit.network import preloaded
from kit.system import preload, small_disk, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
seed = seed_of('mend')
FAULTS = preload('peer_faults') if o.scale == 'full' else None  # a sanitizer wants to be loaded first
BAD_READS = FAULTS and preload('fail_reads')
PEER_SERVICE = '/dfs_pb.Sister/'
MB = 1 << 20


class OneVolume(ReplicaCluster):
    """One volume with a replica on each server.  `files` has the bytes of each fid, or 404."""

    def __init__(self, c, servers=2, options=(), faults=False):
        super().__init__(o.dfs, servers=servers, master_options=['-repairDelay=1h'], server_options=['-scrubDays=0', *options])
        self.c, self.rng, self.files = c, random.Random(seed), {}
        for v in self.volume_nodes:
            v.fault = pathlib.Path(v.directory, 'fault')
            v.env = {'LD_PRELOAD': FAULTS, 'PEER_FAULT': str(v.fault)} if faults else None
        self.id = volume_of(self.up().assign(f'00{servers - 1}')[0])
        self.members = self.converge().full(self.id)

    def fid(self):
        return f'{self.id},{self.rng.randrange(1 << 28, 1 << 32):x}0a0b0c0d'

    def write(self, fid=None, size=1000):
        fid, data = fid or self.fid(), self.rng.randbytes(size)
        self.wait('a write', lambda: self.servers()[0].write(fid, data) in (201, 204))
        self.files[fid] = data
        return fid

    def write_many(self, count, size=1000):
        return [self.write(size=size) for _ in range(count)]

    def delete(self, fid):
        self.wait('a delete', lambda: self.servers()[0].delete(fid) in (202, 404))
        self.files[fid] = 404

    def half_write(self, server, fid, data):
        """What a first server leaves that dies after it has reached one member; None deletes."""
        def once():
            path = f'/{fid}?type=replicate&gen={self.sets()[self.id]["Generation"]}&ts_ns={time.time_ns()}'
            return ask(server.volume, path, 'PUT' if data else 'DELETE', data, BINARY)[0] in (201, 202)
        self.wait('half a write', once)

    def agreed(self):
        newest_ns = max(r.time_ns for v in self.servers() for r in dat.records(v.dats()[self.id]))
        self.wait('an agreed cut', lambda: all(int(v.sets()[self.id]['AgreedNs']) >= newest_ns for v in self.servers()))

    def leave(self, server):
        self.c.equal('it ends well', server.end(), 0)
        absent = self.fid()  # a stopped member stays one until it misses something
        self.wait('a delete', lambda: self.servers()[0].delete(absent) == 404)
        self.wait('its OUT', lambda: server not in self.full(self.id))

    def backup(self, server):
        self.leave(server)
        directory = shutil.copytree(server.data, temp_dir(), dirs_exist_ok=True, ignore=shutil.ignore_patterns('dfs.*'))
        self.whole()
        return directory

    def restore(self, server, backup):
        for path in pathlib.Path(server.data).glob(f'{self.id}.*'):
            path.unlink()
        shutil.copytree(backup, server.data, dirs_exist_ok=True)

    def drop_tombstones(self):
        def gone():
            vacuum(self[0].master)
            return not any(r.deletes for v in self.servers() for r in dat.records(v.dats()[self.id]))
        self.agreed()
        self.wait('a vacuum that drops them', gone)

    def whole(self):
        self.start().wait('all members', lambda: len(self.full(self.id)) == len(self.members) and not self.not_converged())

    def verify(self, what):
        self.whole()
        self.wait('equal replicas', lambda: not self.differences(self.id))
        want = {key_of(fid): data for fid, data in self.files.items() if data != 404}
        for v in self.members:
            got = {key: r.data for key, r in v.content(self.id).items()}
            self.c.equal(f'{what}: wrong on {v}', [f'{k:x}' for k in got.keys() | want.keys() if got.get(k) != want.get(k)], [])

    @contextlib.contextmanager
    def under_writes(self, fids):
        """Each request is made again until it is acknowledged."""
        def work():
            while not done.wait(0.005):
                self.write(self.rng.choice([None, self.rng.choice(fids)]))
                self.delete(self.rng.choice(fids))
        done, thread = threading.Event(), threading.Thread(target=work)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()


def counted(server, what):
    return metric(server.volume, f'dfs_volume_mend_{what}_total') or 0 if server.status() else 0


def half_done_writes(c):
    with OneVolume(c, 3) as s:
        old = s.write_many(6)
        s.agreed()
        generation = s.sets()[s.id]['Generation']
        for v in s.members[1:]:  # the first, which begins rounds, sees no change
            for fid, data in (s.fid(), b'new'), (old.pop(), b'over'), (old.pop(), None):
                s.half_write(v, fid, data)
                s.files[fid] = data or 404
        s.wait('equal replicas', lambda: not s.differences(s.id))
        if s.sets()[s.id]['Generation'] == generation:  # else a backfill has decided
            s.verify('the later version wins')
        s.agreed()
        c.equal('all end well', s.end(), {})


def a_stale_replica(c):
    with OneVolume(c) as s:
        a, b = s.members
        fids = s.write_many(40, 50000)
        s.agreed()
        s[0].kill()
        generation = b.sets()[s.id]['Generation']
        a.freeze()
        for fid, method in (s.fid(), 'PUT'), (fids.pop(), 'PUT'), (fids.pop(), 'DELETE'):
            path = f'/{fid}?type=replicate&gen={generation}&ts_ns={time.time_ns()}'
            c.ok('b alone takes a write', ask(b.volume, path, method, b'x' if method == 'PUT' else None, BINARY)[0] in (201, 202))
        b.end()
        a.thaw()
        s[0].start()
        for fid in [*fids[:10], never := s.fid()]:
            s.delete(fid)
        s.verify('it has the deletes, and nothing of its own')
        c.ok('that is said', 'discards' in b.log_text())
        c.ok('tombstones are taken over', dat.last_records(b.dats()[s.id])[key_of(never)].deletes)
        c.ok('only the two files are fetched', 100000 < counted(b, 'received_bytes') < 400000, counted(b, 'received_bytes'))


def a_full_backfill_under_writes(c):
    with OneVolume(c, options=['-backgroundMBps=6']) as s:
        a, b = s.members
        empty = s.backup(b)
        fids = s.write_many(60, 100000)
        for size in 0, 1, 5 * MB:
            s.write(size=size)
        s.leave(b)
        s.restore(b, empty)
        b.start()
        s.wait('a part of it', lambda: counted(b, 'versions') >= 20)
        b.restart()
        with s.under_writes(fids[10:50]):
            s.whole()
        s.verify('filled')
        had = {key_of(fid) for fid in fids[:10]}
        c.equal('what it had is stored once', sum(r.key in had for r in dat.records(b.dats()[s.id])), len(had))
        if b.last_log_text().count('was backfilled from') == 1 and len(s.files) > 63:
            c.ok('and not fetched again', counted(b, 'received_bytes') < 6000000 + 5 * MB - MB, counted(b, 'received_bytes'))
        c.equal('all end well', s.end(), {})


def a_backup_returns(c, when):
    with OneVolume(c) as s:
        a, b = s.members
        fids = s.write_many(6)
        backup = s.backup(b)
        s.write_many(3)
        s.write(fids.pop())
        s.delete(fids.pop())
        s.agreed() if when == 'first' else s.drop_tombstones()
        if when == 'late':
            s.leave(b)
        else:
            s[0].kill()
            b.end()
        s.restore(b, backup)
        if when == 'unnoticed':
            b.start()
            s.wait('that it steps down without a master', lambda: b.sets().get(s.id, {}).get('Role') == 'outside')
        elif when == 'first':
            a.end()
            s[0].start()
            b.start()
            s.delete(fids.pop())
        s.verify('nothing is lost, nothing is back')
        if when == 'unnoticed':
            c.ok('the status says why', 'possibly after a restore from backup' in str(s.replica_status()['History']), s.replica_status())


def a_backup_beside_a_peer_that_crashed(c):
    with OneVolume(c) as s:
        a, b = s.members
        fids = s.write_many(4)
        s.agreed()
        s.leave(a)  # which saves its agreed cut
        s.whole()
        short_lived = s.write()
        backup = s.backup(b)
        s.delete(short_lived)
        new = s.write_many(3)
        s.write(fids.pop())
        s.delete(fids.pop())
        for node in s[0], a, b:
            node.kill()
        s.restore(b, backup)
        s[0].start()
        b.start()
        s.delete(new.pop())
        s.verify('what came behind the saved cut is kept')


def a_backup_is_believed(c, how):
    """A new leader cannot know it for one."""
    with OneVolume(c) as s:
        a, b = s.members
        changed, again, deleted, early = s.write_many(4)
        s.delete(early)
        if how == 'without its checkpoint':
            s.drop_tombstones()
        s.delete(again)
        backup = s.backup(b)
        for fid in changed, again, None:
            s.write(fid)
        s[0].kill()
        a.kill()
        s.restore(b.kill(), backup)
        if how == 'without its checkpoint':
            b.dats()[s.id].with_suffix('.ckp').unlink()
            b.dats()[s.id].touch()
        s[0].start()
        b.start()
        s.delete(deleted)
        if how == 'and its sister replaced':
            third = s.add_server().start()
            s.wait('a new replica', lambda: s.command('repair', '-now') and third in s.full(s.id))
            s.write()
            s.agreed()
            s.wait('a vacuum',
                   lambda: [vacuum(s[0].master)] and all(r.deletes for r in dat.records(b.dats()[s.id]) if r.key == key_of(deleted)))
            s[0].restart()
        a.start()
        s.wait('its return', lambda: metric(a.volume, 'dfs_volume_mend_fills_total') or s.id not in a.dats())
        s.wait('two replicas', lambda: s.command('repair', '-now') and sum(s.id in v.dats() for v in s.servers()) == 2)
        s.members = s.converge().full(s.id)
        s.verify('nothing is lost, nothing is back')


def a_torn_cookie(c, rank):
    with OneVolume(c) as s:
        torn = s.members[rank]
        s[0].kill()
        s.wait('that no cut can be agreed on', lambda: not any(v.sets()[s.id]['Leased'] for v in s.members))
        fid, _ = s.write_many(2)
        with open(torn.kill().dats()[s.id], 'r+b') as f:
            f.seek(dat.last_records(f.name)[key_of(fid)].offset)
            f.write(b'torn')
        torn.start()
        s.wait('the right cookie on both', lambda: {v.content(s.id)[key_of(fid)].cookie for v in s.members} == {COOKIE})
        s.verify('equal')


def a_bad_sector_in_the_last_replica(c, size):
    with OneVolume(c) as s:
        a, b = s.members
        empty = s.backup(b)
        fids = s.write_many(20, size)
        s.leave(b)
        s.restore(b, empty)
        a.env = {'LD_PRELOAD': BAD_READS, 'FAIL_READS': str(a.fault)}
        a.end()
        a.start()
        s.wait('the volume', lambda: a.read(fids[0]) == s.files[fids[0]])
        hit = {r.key for r in dat.records(a.dats()[s.id]) if not r.deletes and 4096 - size < r.offset < 8192}
        a.fault.write_text('page 1')
        b.start()
        s.wait('its IN', lambda: b in s.full(s.id))
        a.kill()
        s.wait('that it serves', lambda: s.full(s.id) == [b] and b.sets()[s.id]['Leased'])
        c.equal('the rest is right, and what is hit is an error',
                [fid for fid in fids if b.read(fid) != (500 if key_of(fid) in hit else s.files[fid])], [])
        s.wait('that the leader knows', lambda: s.replica_status()['CorruptRecords'] == len(hit))


def what_a_vacuum_may_have_dropped(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']) as s:
        a, b = s.volume_nodes
        plant([a], 1, 10, 3)
        plant([b], 1, 9, 3, vacuums=1)
        s.up().wait('the comparison', lambda: s.replica_status().get('Differing') or s.sets().get(1, {}).get('Generation', 0) > 1)
        c.ok('the difference is logged, or a replica is replaced',
             eventually(lambda: 'lacks key a,' in a.log_text() + b.log_text() or s.sets().get(1, {}).get('Generation', 0) > 1))
        c.ok('it is neither back nor dropped', (len(a.content(1)), len(b.content(1))) == (10, 9) or s.sets()[1]['Generation'] > 1)
        s.wait('a delete', lambda: a.delete(f'1,0a{COOKIE:08x}') in (202, 404))
        s.converge()


def checked_without_a_master(c):
    with OneVolume(c) as s:
        fids = s.write_many(10)
        s[0].kill()
        with s.under_writes(fids):
            b = s.volume_nodes[1].restart()
            s.wait('the check', lambda: b.sets().get(s.id, {}).get('Checked'))
        s.verify('equal')


def rot_at_the_sources(c):
    with OneVolume(c, 3) as s:
        a, b, new = s.members
        empty = s.backup(new)
        on_a, on_b, on_both, _ = map(key_of, s.write_many(4))
        want = a.content(s.id)
        s.leave(new)
        s.restore(new, empty)
        for v, key in (a, on_a), (b, on_b), (a, on_both), (b, on_both):
            dat.flip_bit(v.dats()[s.id], dat.last_records(v.dats()[s.id])[key])
        for v in a, b:
            with Peer(f'{v.host}:{v.grpc}') as peer:
                peer.unary(VOLUME + 'VolumeMarkReadonly', message({1: s.id, 2: 1}))
        new.start()
        s.wait('its IN', lambda: new in s.full(s.id))
        c.equal('intact where any is, else as it is', new.content(s.id), {**want, on_both: a.content(s.id)[on_both]})
        c.ok('the log names the key', f'key {on_both:x} is corrupt' in new.log_text())
        new.restart()
        s.wait('the volume', lambda: new.sets().get(s.id, {}).get('Checked'))
        c.ok('the mark has come along', volumes_of(new.volume)[s.id]['ReadOnly'])


def rot_that_no_checksum_covers(c):
    with OneVolume(c) as s:
        a, b = s.members
        empty = s.backup(b)
        s.write_many(4)
        s.leave(b)
        s.restore(b, empty)
        _, cookie, key, _ = (r for r in dat.records(a.dats()[s.id]) if not r.deletes)
        with open(a.dats()[s.id], 'r+b') as f:
            for at in cookie.offset, key.offset + 4:
                f.seek(at)
                f.write(b'\x55')
        b.start()
        s.wait('its IN', lambda: b in s.full(s.id))
        c.equal('all bytes are kept', {r.data for r in b.content(s.id).values()}, set(s.files.values()))


def an_upgraded_store(c, version):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h'], server_options=['-scrubDays=0']) as s:
        a, b = s.volume_nodes
        fids = [f'1,{key:02x}{COOKIE:08x}' for key in range(1, 101)]
        plant([a], 1, 100, 3, version)
        plant([b], 1, 90, 3, version)
        s.up().wait('an agreed cut', lambda: b.sets().get(1, {}).get('AgreedNs', '0') != '0')
        c.ok('what one lacks is fetched', counted(b, 'versions') == 10 or s.sets()[1]['Generation'] > 1)
        s.wait('a write', lambda: a.write(fids[1], b'new') in (201, 204))
        b.end()
        s.wait('a delete', lambda: a.delete(fids[0]) in (202, 404))
        for path in pathlib.Path(b.data).glob('1.*'):
            path.unlink()
        plant([b], 1, 50, 3, version)
        b.start()
        s.wait('its IN', lambda: b in s.full(1))
        s.converge()
        c.equal('an old replica is backfilled', [b.read(fid) for fid in fids[:90]], [404, b'new'] + [b'xxx'] * 88)


def an_expired_file_is_not_fetched(c, size):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0', '-backgroundMBps=1']) as s:
        a, b = s.volume_nodes
        plant([a], 1, 20, size, minutes=1)
        plant([b], 1, 0, 0)
        s.up().wait('an agreed cut', lambda: b.sets().get(1, {}).get('AgreedNs', '0') != '0')
        c.equal('the replicas agree', a.content(1), b.content(1))
        c.ok('it is dropped', (not a.content(1) and counted(b, 'received_bytes') < 50000) or s.sets()[1]['Generation'] > 1)


def one_clock_ends_no_life(c):
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']) as s:
        a, ahead = s.volume_nodes
        clock = pathlib.Path(ahead.directory, 'clock')
        clock.write_bytes(struct.pack('q', 3600))
        ahead.env = preloaded(ahead, preload('shift_clock'), SHIFT_CLOCK=str(clock))
        plant([a], 1, 3, 10, minutes=100)  # forty are left
        plant([ahead], 1, 0, 0)
        s.up().wait('an agreed cut', lambda: a.sets().get(1, {}).get('AgreedNs', '0') != '0')
        c.equal('the files live on', [len(v.content(1)) for v in (a, ahead)], [3, 3])


def a_target_runs_full(c):
    with small_disk('24m') as disk, ReplicaCluster(o.dfs, servers=3, master_options=['-repairDelay=0s', '-volumeSizeLimitMB=8'],
                                         server_options=['-scrubDays=0', '-backgroundMBps=1']) as s:
        a, b, target = s.volume_nodes
        target.data = disk
        plant([a, b], 1, 60, 100000)
        s.up().wait('the set', lambda: len(s.full(1)) == 2)
        b.end()
        s.wait('a part of it', lambda: counted(target, 'versions'))
        with contextlib.suppress(OSError):
            pathlib.Path(disk, 'other').write_bytes(bytes(24 * MB))
        s.wait('that the leader says why', lambda: 'no space left' in str(s.replica_status()))
        c.equal('the source stays, alone', (s.full(1), len(a.content(1))), ([a], 60))


def an_old_replica_that_cannot_catch_up_stays(c):
    with OneVolume(c) as s:
        b = s.members[1]
        fids = s.write_many(4)
        s.agreed()
        s.leave(b)
        s.delete(fids.pop())
        path = b.dats()[s.id]
        path.chmod(0o444)
        b.start()
        s.wait('that the backfill is given up', lambda: 'read' in str(s.replica_status()['History']))
        generation = s.sets()[s.id]['Generation']
        s.wait('the next attempt', lambda: s.command('repair', '-now') and s.sets()[s.id]['Generation'] > generation + 1)
        c.equal('it is not quarantined', (b.status().get('SetAside') or [], len(b.content(s.id))), ([], 4))
        b.end()
        path.chmod(0o644)
        s.verify('it catches up')


def strangers_are_rejected(c):
    with OneVolume(c) as s:
        a, b = s.members
        key = key_of(s.write()).to_bytes(8, 'little')
        s[0].kill()  # the generation stays
        generation = a.sets()[s.id]['Generation']
        right = {1: b.volume, 2: s.id, 3: generation, 5: key, 6: MB}
        with Peer(f'{a.host}:{a.grpc}') as peer:
            c.equal('a member is served', peer.code(PEER_SERVICE + 'Fetch', message(right)), Code.OK)
            for call in 'Buckets', 'List', 'Find', 'Fetch', 'Take':
                for wrong in {1: s[0].master}, {3: generation - 1}, {3: generation + 1}:
                    c.equal(f'{call} with {wrong}', peer.code(PEER_SERVICE + call, message(right | wrong)), Code.FAILED_PRECONDITION)
            for call, wrong in ('List', {}), ('Find', {5: key * 8193}), ('Fetch', {6: 0}), ('Fetch', {7: 2**64 - 1}), ('Take', {9: b'x'}):
                c.ok(f'{call} out of bounds', peer.code(PEER_SERVICE + call, message(right | wrong)) != Code.OK)
            question = message({1: s.id, 2: generation})
            said = [fields_of(peer.unary(PEER_SERVICE + 'Compare', message({1: who, 2: question}))[1][0]) for who in (b.volume, s[0].master)]
            c.equal('only a member hears the digest', [6 in x for x in said], [True, False])
        c.equal('all end well', s.end(), {})


def a_bad_source(c, fault):
    with OneVolume(c, 3, faults=True) as s:
        *sources, new = s.members
        empty = s.backup(new)
        s.write_many(20, 100000)
        s.leave(new)
        s.restore(new, empty)
        source = s.full(s.id)[s.id % 2]
        for v in sources if fault == 'garbles' else [source]:
            v.fault.write_text('g 1' if fault == 'garbles' else 's 8')
        new.start()
        s.wait('its IN', lambda: new in s.full(s.id))
        if fault == 'garbles':
            c.ok('it is said', 'is invalid' in new.log_text() and 'corrupt' not in new.log_text(), new.log_text())
        for v in sources:
            v.fault.unlink(missing_ok=True)
            v.thaw()
        s.verify('filled')


def killed_at_each_step(c, who):
    with OneVolume(c, faults=True) as s:
        source, filler = s.members
        victim = source if who == 'source' else filler
        fids = s.write_many(4)
        s.agreed()
        backup = s.backup(filler)
        s.delete(fids.pop())
        s.drop_tombstones()
        s.write(fids.pop())
        s.write()
        for step in range(1, 60):
            s.leave(filler)
            s.restore(filler, backup)
            victim.fault.write_text(f'k {step}')
            process, victim.must_live = filler.start() and victim.p, lambda: None
            s.wait('the kill or its IN', lambda p=process: p.poll() is not None or filler in s.full(s.id))
            victim.kill()
            del victim.must_live
            spared = victim.fault.exists()
            victim.fault.unlink(missing_ok=True)
            s.verify(f'step {step}')
            if spared:
                break
        c.ok('every step was tried', spared and step > 8, step)


WITH_FAULTS = [(killed_at_each_step, 'source'), (killed_at_each_step, 'filler'), (a_bad_source, 'garbles'), (a_bad_source, 'stops'),
               (a_bad_sector_in_the_last_replica, 1000), (a_bad_sector_in_the_last_replica, 20000)]
run_cases(checks, [*((a_backup_is_believed, how) for how in ('and its sister replaced', 'without its checkpoint', 'for a moment')),
                   *(WITH_FAULTS if FAULTS else []), half_done_writes, a_stale_replica, a_full_backfill_under_writes,
                   *((a_backup_returns, when) for when in ('late', 'unnoticed', 'first')), checked_without_a_master,
                   a_backup_beside_a_peer_that_crashed, (a_torn_cookie, 0), (a_torn_cookie, 1), what_a_vacuum_may_have_dropped,
                   rot_at_the_sources, rot_that_no_checksum_covers, (an_upgraded_store, 2), (an_upgraded_store, 3),
                   (an_expired_file_is_not_fetched, 50000), (an_expired_file_is_not_fetched, 200000), one_clock_ends_no_life,
                   a_target_runs_full, an_old_replica_that_cannot_catch_up_stays, strangers_are_rejected], at_once=12)
checks.done()

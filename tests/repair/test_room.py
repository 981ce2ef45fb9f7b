#!/usr/bin/env python3
"""Repair and drains count what a copy takes, have garbage and quarantine released for it, and leave room for clients.
tier: slow
sim: yes"""
import contextlib
import os
import pathlib
import random
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.erasure.files import is_coded
from kit.full_store import MIB
from kit.system import run, small_disk
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
BLOB = random.Random(1).randbytes(MIB // 4)
DISK_MIB, RESERVE_MIB = 32, 2
CLIENTS_MIB = (DISK_MIB - RESERVE_MIB) / 10
WARNING = 'would not fit on the other servers'


class Fleet(ReplicaCluster):
    """Volume servers on small disks."""

    def __init__(self, replication, sizes, volume_mib=1, server_options=()):
        super().__init__(o.dfs, 1, 0, [f'-volumeSizeLimitMB={volume_mib}', f'-defaultReplication={replication}', '-repairDelay=3s'],
                         ['-max=200', f'-minFreeSpace={RESERVE_MIB}MiB', *server_options])
        self.disks = contextlib.ExitStack()
        for mib in sizes:
            self.add_small(mib)

    def __exit__(self, *_):
        super().__exit__()
        self.disks.close()

    def add_small(self, mib=DISK_MIB):
        server = self.add_server(host=f'127.0.0.{11 + len(self.volume_nodes)}')
        server.data = self.disks.enter_context(small_disk(f'{mib}m'))
        return server

    def replace_disk(self, server):
        server.kill()
        server.data = self.disks.enter_context(small_disk(f'{DISK_MIB}m'))
        server.start()

    def tool(self, *words):
        return run([self.dfs, *map(str, words), '-master=' + self.masters])

    def store(self, query=''):
        """The id of a new blob, or None."""
        a = self[0].get(f'/dir/assign?dataSize={len(BLOB)}&{query}')
        return a['fid'] if 'fid' in a and ask(a['url'], '/' + a['fid'], 'PUT', BLOB, BINARY)[0] == 201 else None

    def fill(self, mib, query=''):
        fids = []
        for _ in range(int(mib * MIB) // len(BLOB)):
            fids.append(self.wait('a write', lambda: self.store(query)))
            time.sleep(0.1)
        return fids

    def delete(self, fids):
        for fid in fids:
            self.wait('a delete', lambda fid=fid: self.listed(volume_of(fid))[0].delete(fid) == 202)
        time.sleep(3)

    def status_has(self, words):
        time.sleep(1)
        return words in ' '.join(self.tool('status')[1].split())

    def converges(self):
        return eventually(lambda: time.sleep(1) or not self.not_converged(), 60)

    def room(self):
        time.sleep(3)
        return self[0].get('/col/ls')['Collections'][0]


def room_mib(server):
    return shutil.disk_usage(server.data).free / MIB - RESERVE_MIB


def quarantined(server):
    return list(pathlib.Path(server.data).glob('*.aside-*-dat'))


def was_full(s):
    return [v.name for v in s.volume_nodes if 'is low on space and rejects' in v.log_text()]


def the_reported_room_can_be_written(c, replication, sizes, volume_mib):
    with Fleet(replication, sizes, volume_mib).up() as s:
        s.delete(s.fill(4))
        room = s.room()
        c.ok('the garbage is reclaimable', room['ReclaimableBytes'] >= 3 * MIB, room)
        written = 0
        while eventually(lambda: time.sleep(0.1) or s.store(), 8):
            written += len(BLOB)
        c.ok('within a tenth', abs(written - room['RoomBytes']) <= room['RoomBytes'] / 10, (written, room))


def a_volume_weighs_its_live_data(c):
    with Fleet('001', [128, 128], volume_mib=1000).up() as s:
        s.delete(s.fill(36)[40:])
        s.replace_disk(s.volume_nodes[1])
        c.ok('a disk that is shorter than the volume gets it', s.converges(), s.not_converged())


def a_rebuild_leaves_room_for_clients(c):
    with Fleet('002', [DISK_MIB] * 4).up() as s:
        s.fill(14)
        time.sleep(4)
        c.ok('no warning while a rebuild would fit', not s.status_has(WARNING))
        s.fill(11)
        s.converge()
        c.ok('the status warns beforehand', eventually(lambda: s.status_has(WARNING), 10))
        c.ok('a drain is rejected', s.tool('volume', 'drain', s.volume_nodes[3].volume)[0] == 1)
        s.volume_nodes[3].kill()
        time.sleep(30)
        rooms = [room_mib(v) for v in s.servers()]
        c.ok('the rebuild leaves a tenth', min(rooms) >= 0.9 * CLIENTS_MIB, rooms)
        c.ok('and uses the rest', min(rooms) <= CLIENTS_MIB + 2, rooms)
        c.ok('the status names the option', s.status_has('-clientRoom'), s.tool('status')[1])
        c.ok('clients write', all(s.store() for _ in range(8)))


def the_warning_counts_shards(c):
    with Fleet('001', [DISK_MIB] * 4, volume_mib=1000).up() as s:
        s.wait('the policy', lambda: s.tool('ec', 'policy', '-collection=cold', '-code=2+1', '-apply')[0] == 0)
        for volume_id in {volume_of(fid) for fid in s.fill(12, 'collection=cold')}:
            s.wait('the encode', lambda i=volume_id: s.tool('ec', 'encode', i)[0] == 0)
        s.wait('the stubs', lambda: all(is_coded(path) for v in s.volume_nodes for path in v.dats().values()))
        time.sleep(10)
        c.ok('no warning while the shards would fit', not s.status_has(WARNING))
        for server in s.volume_nodes:
            pathlib.Path(server.data, 'filler').write_bytes(bytes(int((room_mib(server) - 2) * MIB)))
        c.ok('the status warns', eventually(lambda: s.status_has(WARNING), 20), s.tool('status')[1])


def a_replaced_disk_becomes_as_full_as_its_peers(c, replication, servers):
    with Fleet(replication, [DISK_MIB] * servers).up() as s:
        while room_mib(s.volume_nodes[0]) > 0.8 * CLIENTS_MIB:
            s.fill(0.25)
        s.converge()
        c.ok('no warning without a spare server', not s.status_has(WARNING))
        s.replace_disk(s.volume_nodes[1])
        c.ok('all volumes are repaired', s.converges(), s.not_converged())


def a_drain_has_garbage_released(c):
    with Fleet('000', [DISK_MIB] * 2, volume_mib=1000).up() as s:
        source, target = s.volume_nodes
        s.fill(16, f'collection=moved&dataNode={source.volume}')
        s.delete(s.fill(16, f'collection=aged&dataNode={target.volume}')[24:])
        c.ok('the free space is too little', room_mib(target) < 16)
        status, text = s.tool('volume', 'drain', source.volume)
        c.ok('the drain ends', status == 0, text)
        c.equal('disks that were full', was_full(s), [])


def a_shared_disk_is_repaired(c):
    """Another program takes more than nine tenths of it."""
    with Fleet('002', [DISK_MIB, DISK_MIB, 128]).up() as s:
        shared = s.volume_nodes[2]
        s.fill(1)
        s.converge()
        shared.kill()
        shared.data = s.disks.enter_context(small_disk('128m'))
        pathlib.Path(shared.data, 'filler').write_bytes(bytes(116 * MIB))
        shared.start()
        c.ok('it gets its replicas', s.converges(), s.not_converged())


def small_volumes_use_up_no_automatic_slots(c, target_max, status):
    with Fleet('000', [64, 64], volume_mib=8) as s:
        source, target = s.volume_nodes
        target.options = [*target.options, f'-max={target_max}']
        s.up()
        for i in range(12):
            s.fill(0.25, f'collection=small{i}&dataNode={source.volume}')
        time.sleep(3)
        result = s.tool('volume', 'drain', source.volume)
        c.ok('the drain of twelve volumes to eight slots', result[0] == status, result)


def garbage_is_room_for_slots(c):
    """Less than a whole volume is free on the target."""
    with Fleet('000', [64, 64], volume_mib=28, server_options=['-max=0']).up() as s:
        source, target = s.volume_nodes
        for i in range(6):
            s.fill(0.25, f'collection=small{i}&dataNode={source.volume}')
        aged = [s.fill(8, f'collection=aged{i}&dataNode={target.volume}') for i in range(4)]
        s.delete([fid for fids in aged for fid in fids[12:]])
        c.ok('the garbage is still there', room_mib(target) + RESERVE_MIB < 28, room_mib(target))
        status, text = s.tool('volume', 'drain', source.volume)
        c.ok('the drain ends', status == 0, text)


@contextlib.contextmanager
def after_a_move(*server_options):
    """Half of the first server is the quarantined replica of a volume that is now on the second."""
    with Fleet('000', [DISK_MIB] * 2, 1000, server_options).up() as s:
        old, new = s.volume_nodes
        fid = s.fill(16, f'dataNode={old.volume}')[0]
        s.wait('the move', lambda: s.tool('volume', 'move', volume_of(fid), old.volume, new.volume)[0] == 0)
        s.wait('the quarantine', lambda: quarantined(old))
        time.sleep(3)
        yield s, old, new


def a_drain_has_quarantine_released(c):
    with after_a_move() as (s, old, new):
        old.end()
        s.up()
        time.sleep(8)
        c.ok('it stays while nobody needs its space', quarantined(old))
        status, text = s.tool('volume', 'drain', new.volume)
        c.ok('the volume returns, also after a restart', status == 0, text)
        c.equal('disks that were full', was_full(s), [])


def clients_have_quarantine_released(c):
    with after_a_move() as (s, old, _):
        s.fill(20, f'dataNode={old.volume}')
        c.equal('disks that were full', was_full(s), [])


def a_configured_quarantine_is_no_room(c):
    with after_a_move('-asideHours=24') as (s, old, new):
        c.equal('reclaimable bytes', s.room()['ReclaimableBytes'], 0)
        c.equal('the drain is rejected', s.tool('volume', 'drain', new.volume)[0], 1)
        s.fill(7, f'dataNode={old.volume}')
        c.ok('it stays', s.holds(lambda: quarantined(old), 8))


def the_last_data_of_a_volume_stays_in_quarantine(c):
    with after_a_move() as (s, old, new):
        new.kill()
        time.sleep(8)
        s.fill(7)
        c.ok('while the volume is unavailable', s.holds(lambda: quarantined(old), 8))
        new.start()
        c.ok('but no longer', eventually(lambda: not quarantined(old), 20))


run_cases(checks, [(the_reported_room_can_be_written, '001', [16, 20, 64], 1),
                   (the_reported_room_can_be_written, '001', [24, 24, 28], 1000),
                   (the_reported_room_can_be_written, '001', [16, 16, 20, 40], 1000),
                   a_volume_weighs_its_live_data, a_rebuild_leaves_room_for_clients, the_warning_counts_shards,
                   (a_replaced_disk_becomes_as_full_as_its_peers, '001', 2), (a_replaced_disk_becomes_as_full_as_its_peers, '002', 3),
                   a_shared_disk_is_repaired, garbage_is_room_for_slots,
                   (small_volumes_use_up_no_automatic_slots, 0, 0), (small_volumes_use_up_no_automatic_slots, 8, 1),
                   a_drain_has_garbage_released, a_drain_has_quarantine_released, clients_have_quarantine_released,
                   a_configured_quarantine_is_no_room, the_last_data_of_a_volume_stays_in_quarantine])
checks.done()

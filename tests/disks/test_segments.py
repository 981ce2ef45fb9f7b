"""A disk's segments on real volume servers: corrupt blocks, a lost map blob, the cleaner, and a map that is loaded on demand.
scale: asan
sim: yes"""
import contextlib
import os
import random
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.vdisk.history import journal_command, journal_needles
from kit.nbd import BLOCK, EIO, READ, WRITE, Disks, Gateway, live_needles
from kit.wait import eventually, wait_for

o = arguments(__doc__)
MIB = 1 << 20
JOURNAL_HEADER = 48


@contextlib.contextmanager
def cluster(servers=1, env=None):
    with ReplicaCluster(o.dfs, 1, servers).up() as s, Gateway(o.dfs, s.masters, env=env).start() as gateway:
        yield s, Disks(o.dfs, s.masters), gateway


def needles_with(s, magic):
    return [x for x in journal_needles(s.volume_nodes) if x.data[JOURNAL_HEADER:].startswith(magic)]


def release(disks, name):
    wait_for('the release', lambda: disks.run('release', name)[0] == 0)


def corrupt_blocks_are_never_returned(c):
    data = random.Random(1).randbytes(2 * MIB)
    with cluster(2) as (s, disks, gateway):
        disks.create('vm', '4m', '001')
        with gateway.attach('vm') as disk:
            disk.write(0, data)
            segments = needles_with(s, b'dfsS')
            first, second = ([x for x in segments if data[at:at + BLOCK] in x.data] for at in (0, MIB))
            c.equal('each MiB is a segment with two replicas', (len(first), len(second)), (2, 2))

            dat.flip_bit(first[0].path, first[0].record)
            c.ok('reads use the intact replica', all(disk.read(0, MIB) == data[:MIB] for _ in range(30)))

            for replica in second:
                dat.flip_bit(replica.path, replica.record)
            c.equal('a read of a block that is corrupt on both fails', disk.request(READ, MIB, MIB).error, EIO)
            c.ok('the other blocks of its segment are read', disk.read(MIB, 100 * BLOCK) == data[MIB:MIB + 100 * BLOCK])
            disk.write(MIB, data[:MIB])
            c.ok('a write replaces the block', disk.read(MIB, MIB) == data[:MIB])


def a_read_waits_for_the_intact_replica(c):
    data = random.Random(3).randbytes(MIB)
    with cluster(2) as (s, disks, gateway):
        disks.create('vm', '4m', '001')
        with gateway.attach('vm') as disk:
            disk.write(0, data)
            corrupt, intact = needles_with(s, b'dfsS')
            intact.server.end()
            dat.flip_bit(corrupt.path, corrupt.record)
            disk.submit(READ, 0, MIB)
            c.equal('the needle is not reported as lost', corrupt.server.read(corrupt.fid), 503)
            c.ok('the client gets no error', not disk.has_input(1))
            intact.server.start()
            c.ok('it gets the data when the replica is back', disk.reply().data == data)


def a_disk_without_its_map_can_be_removed(c):
    with cluster() as (s, disks, gateway):
        disks.create('vm', '4m')
        with gateway.attach('vm') as disk:
            disk.write(0, b'x' * MIB)
        release(disks, 'vm')
        disks.snapshot('vm@old')
        blob, = needles_with(s, b'dfsB')
        segment, = needles_with(s, b'dfsS')
        blob.server.delete(blob.fid)

        status, text = disks.run('resize', 'vm', '8m')
        c.ok('the disk cannot be opened, and the error names the needle', status == 1 and blob.fid in text, text)
        c.equal('its snapshot still protects it', disks.run('rm', 'vm')[0], 1)
        status, text = disks.run('rm', '-snapshots', 'vm')
        disks.purge('vm')
        c.ok('it is removed', status == 0 and disks.ls() == {'Disks': [], 'Removed': []}, text)
        c.equal('only the segment that the blob named is left', [key for _, key in live_needles(s.volume_nodes)], [segment.record.key])


def the_cleaner_frees_overwritten_space(c):
    size, rng = 16 * MIB, random.Random(2)
    expected = bytearray(rng.randbytes(size))
    with cluster() as (s, disks, gateway):
        disks.create('vm', '16m')
        with gateway.attach('vm') as disk:
            disk.write(0, bytes(expected))
            for _ in range(6):  # a snapshot forces a checkpoint
                blocks = rng.sample(range(size // BLOCK), 1536)
                for at in range(0, len(blocks), 32):
                    for block in blocks[at:at + 32]:
                        expected[block * BLOCK:(block + 1) * BLOCK] = data = rng.randbytes(BLOCK)
                        disk.submit(WRITE, block * BLOCK, data=data)
                    assert not any(disk.reply().error for _ in range(32))
                disks.snapshot('vm@now')
                disks.remove('vm@now')
            c.ok('52 MiB of writes leave at most 26 MiB of needles',
                 eventually(lambda: sum(live_needles(s.volume_nodes).values()) <= 26 * MIB))
        gateway.restart()
        with gateway.attach('vm') as disk:
            c.ok('the moved blocks are read after a restart', disk.read(0, size) == expected)


def a_large_map_is_loaded_on_demand(c):
    size, rng = 8 * MIB, random.Random(4)
    expected = bytearray(size)

    def scatter(disk, count):
        for block in rng.sample(range(size // BLOCK), count):
            expected[block * BLOCK:(block + 1) * BLOCK] = data = rng.randbytes(BLOCK)
            disk.submit(WRITE, block * BLOCK, data=data)
        assert not any(disk.reply().error for _ in range(count))

    def reads():
        return metric(s.volume_nodes[0].volume, 'SeaweedFS_volumeServer_request_total', {'type': 'GET'})

    def restart_cleanly():
        gateway.end()
        return gateway.start().attach('vm', structured=True)

    with cluster(env={'DFS_TEST_LARGE_MAP_BYTES': '1'}) as (s, disks, gateway):
        disks.create('vm', '8m')
        with gateway.attach('vm') as disk:
            for count in [60] * 20 + [10] * 20:
                scatter(disk, count)
                disks.snapshot('vm@now')
                disks.remove('vm@now')
        with restart_cleanly() as disk:
            before = reads()
            c.ok('a block is read', disk.read(size - BLOCK, BLOCK) == expected[-BLOCK:])
            first = reads() - before
            mapped = sum(length for _, length in disk.extents())
            whole = reads() - before - first
            c.ok('that has read a part of the map, and the block status all of it', 1 < first < whole * 2 / 3, (first, whole))
            c.equal('which is exact', mapped, sum(BLOCK for at in range(0, size, BLOCK) if any(expected[at:at + 16])))
        with restart_cleanly() as disk:
            expected[100:103] = b'abc'
            disk.write(100, b'abc')
            scatter(disk, 60)
            disks.snapshot('vm@early')
        c.ok('a snapshot of the first writes has all blocks', gateway.attach('vm@early').read(0, size) == expected)
        with restart_cleanly() as disk:
            scatter(disk, 60)
            gateway.restart()
        with gateway.attach('vm') as disk:
            c.ok('so has the disk after a kill', disk.read(0, size) == expected)
        status, text = journal_command(o.dfs, s.masters, 'check')
        c.ok('no needle is missing', status == 0, text)


checks = Checks()
run_cases(checks, [corrupt_blocks_are_never_returned, a_read_waits_for_the_intact_replica, a_disk_without_its_map_can_be_removed,
                   the_cleaner_frees_overwritten_space, a_large_map_is_loaded_on_demand], 2)
checks.done()

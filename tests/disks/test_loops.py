#!/usr/bin/env python3
"""Worker loops carry the large reads and writes of a disk: through corruption, outages, cancels, a takeover and a stop.
scale: every
sim: yes"""
import contextlib
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nbd import BLOCK, EIO, READ, WRITE, Disks, Gateway
from kit.vdisk.history import journal_needles

o = arguments(__doc__)
rng = random.Random(seed_of('disk loops'))
MIB = 1 << 20
SIZE = 8 * MIB


def new_gateway(s, *options):
    return Gateway(o.dfs, s.masters, ['-loops=3', '-cacheMB=0', *options])


@contextlib.contextmanager
def written_disk(*options):
    """(the cluster, a gateway, its client of the disk 'vm', the content)."""
    with ReplicaCluster(o.dfs, 1, 2).up() as s, new_gateway(s, *options).start() as gateway:
        Disks(o.dfs, s.masters).create('vm', '8m', '001')
        with gateway.attach('vm') as disk:
            yield s, gateway, disk, overwrite(disk)


def submit_writes(disk):
    data = rng.randbytes(SIZE)
    for at in range(0, SIZE, MIB):
        disk.submit(WRITE, at, data=data[at:at + MIB])
    return data


def overwrite(disk):
    data = submit_writes(disk)
    disk.await_replies(0)
    return data


def submit_reads(disk):
    return [disk.submit(READ, at, MIB) for at in range(0, SIZE, MIB)]


def collect(disk, cookies):
    replies = {x.cookie: x.data for x in (disk.reply() for _ in cookies)}
    return b''.join(replies[x] for x in cookies)


def content(disk):
    return collect(disk, submit_reads(disk))


@contextlib.contextmanager
def frozen(servers):
    for server in servers:
        server.freeze()
    yield
    for server in servers:
        server.thaw()


def reads_see_overlapping_writes(c):
    with written_disk() as (_, gateway, disk, data):
        data = bytearray(data)
        for _ in range(12):
            length = rng.choice((100, BLOCK, 130000, 300000, 2 * MIB))
            at, piece = rng.randrange(SIZE - length), rng.randbytes(length)
            disk.submit(WRITE, at, data=piece)
            data[at:at + length] = piece
        disk.await_replies(0)
        c.ok('aligned reads', content(disk) == data)
        c.ok('an unaligned one', disk.read(777, 3 * MIB) == data[777:777 + 3 * MIB])
        with gateway.restart('-loops=1').attach('vm') as again:
            c.ok('after a kill, without workers', content(again) == data)


def corrupt_blocks_are_never_returned(c):
    with written_disk() as (s, _, disk, data):
        first, second = ([x for x in journal_needles(s.volume_nodes) if data[at:at + BLOCK] in x.data] for at in (0, MIB))
        for replica in first[0], *second:
            dat.flip_bit(replica.path, replica.record)
        c.ok('reads use the intact replica', all(disk.read(0, MIB) == data[:MIB] for _ in range(6)))
        c.equal('without one they fail', disk.request(READ, MIB, MIB).error, EIO)


def transfers_wait_out_an_outage(c):
    with written_disk() as (s, _, disk, data):
        with frozen(s.volume_nodes):
            cookies = submit_reads(disk)
            c.ok('reads get no error', not disk.has_input(5))
        c.ok('and their data afterwards', collect(disk, cookies) == data)
        with frozen(s.volume_nodes):
            data = submit_writes(disk)
            c.ok('writes are not acknowledged', not disk.has_input(1))
            s.volume_nodes[0].kill().start()
        disk.await_replies(0)
        c.ok('until they are stored', content(disk) == data)


def a_lost_client_cancels_its_reads(c):
    """Its buffers go to the next client's writes, which a late response must not change."""
    with written_disk() as (s, gateway, disk, _):
        with frozen(s.volume_nodes):
            submit_reads(disk)
            time.sleep(0.5)
            disk.close()
            again = gateway.connect('vm')
            data = submit_writes(again)
        with again:
            again.await_replies(0)
            c.ok('the next client reads what it has written', content(again) == data)
        c.equal('the gateway stops', gateway.end(), 0)


def a_deposed_gateway_acknowledges_nothing(c):
    with written_disk('-lease=2s') as (s, first, outdated, _), new_gateway(s).start() as second:
        with frozen(s.volume_nodes):
            submit_writes(outdated)
            time.sleep(0.5)
            first.freeze()
        with second.attach('vm') as disk:
            data = overwrite(disk)
            first.thaw()
            c.equal('its client gets no reply', outdated.read_until_closed(), b'')
            c.equal('it stops', first.end(), 0)
        with second.restart().attach('vm') as disk:
            c.ok("the disk has its successor's writes", content(disk) == data)


def a_stop_ends_the_transfers(c):
    with written_disk('-stopTimeout=1') as (s, gateway, disk, data):
        with frozen(s.volume_nodes):
            submit_reads(disk)
            disk.submit(WRITE, 0, data=data[:MIB])
            time.sleep(0.5)
            c.equal('although no server responds', gateway.end(), 0)
        with gateway.start().attach('vm') as again:
            c.ok('the content is intact', content(again) == data)


checks = Checks()
run_cases(checks, [reads_see_overlapping_writes, corrupt_blocks_are_never_returned, transfers_wait_out_an_outage,
                   a_lost_client_cancels_its_reads, a_deposed_gateway_acknowledges_nothing, a_stop_ends_the_transfers])
checks.done()

#!/usr/bin/env python3
"""`dfs s3 check` compares cookies, and replicas delete garbage, without reading the needles.
sim: yes"""
import json
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.dat import key_of, volume_of
from kit.s3.needles import SWEEP_S, stored_needles, write_orphan
from kit.s3.servers import S3Cluster, S3Server, empty_trash
from kit.system import temp_dir

o = arguments(__doc__)
OBJECTS, OBJECT_BYTES, SEEK_MS, BYTES_PER_S = 150, 60_000, 50, 100_000_000


def check(server, *words):
    return json.loads(server.command('s3', 'check', '-json', *words)[1])['Findings']


def fill(s3):
    bucket = s3.create_bucket('photos')
    for number in range(OBJECTS):
        s3.put(bucket, str(number), bytes(OBJECT_BYTES)).must()
    return bucket


def only_verify_reads_each_needle(c):
    server = S3Server(o.dfs, ['-s3.partitions=1', '-volume.scrubDays=0'])
    server.data = temp_dir()
    disk = simulation.disk_at(server.data)

    def measured_check(*words):
        """The findings, and the simulated time in seeks."""
        began = time.monotonic()
        return check(server, *words), (time.monotonic() - began) * 1000 / SEEK_MS

    with server.up(), server.client() as s3:
        fill(s3)
        check(server)  # its pin takes a checkpoint
        disk.set_capacity(SEEK_MS, BYTES_PER_S)
        (quick, quick_seeks), (whole, whole_seeks) = measured_check(), measured_check('-verify')
        disk.set_capacity(0, 0)
        c.equal('both find nothing', (quick, whole), ([], []))
        c.ok('the default saves most seeks', whole_seeks - quick_seeks > OBJECTS * 2 / 3, (quick_seeks, whole_seeks))

        lost, replaced, neighbor = sorted(stored_needles(server))[:3]
        for fid in lost, replaced:
            server.delete(fid)
        write_orphan(server, f'{replaced[:-8]}{int(replaced[-8:], 16) ^ 1:08x}')
        orphan = write_orphan(server, f'{volume_of(neighbor)},{key_of(neighbor) + (1 << 24):08x}12345678')
        before = stored_needles(server)
        for words in [], ['-verify']:
            found = json.dumps(check(server, *words))
            c.equal(f'{words}: the loss, the orphan and the reused key are found',
                    [x in found for x in (lost, orphan, replaced)], [True] * 3)
        check(server, '-repair')
        c.equal('a repair deletes only the orphan', before - stored_needles(server), {orphan})


def no_replica_reads_what_it_frees(c):
    with S3Cluster(o.dfs, ['-s3.partitions=1', '-volume.scrubDays=0', '-master.vacuumIntervalSeconds=0']) as site:
        for node in site.nodes:
            node.data = temp_dir()
        disks = [simulation.disk_at(node.data) for node in site.nodes]
        first = site.up().nodes[0]
        with first.client() as s3:
            bucket = fill(s3)
            s3.delete_many(bucket, [str(number) for number in range(OBJECTS)]).must()
        for disk in disks:
            disk.set_capacity(1, BYTES_PER_S)
        empty_trash(first, bucket)
        first.wait('the deletes', lambda: not any(stored_needles(node) for node in site.nodes), SWEEP_S)
        read = [disk.read_bytes() for disk in disks]
        c.ok('a delete reads pages of the table at most', max(read) < OBJECTS * OBJECT_BYTES / 3, read)


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only simulated disks have a capacity')
run_cases(checks, [only_verify_reads_each_needle, no_replica_reads_what_it_frees])
checks.done()

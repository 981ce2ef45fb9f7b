#!/usr/bin/env python3
"""`dfs s3 check` takes the needles from the volumes' indexes, and still finds orphans and losses.  -verify compares cookies too.
sim: yes"""
import json
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.dat import key_of, volume_of
from kit.s3.needles import stored_needles, write_orphan
from kit.s3.servers import S3Server
from kit.system import temp_dir

o = arguments(__doc__)
OBJECTS, OBJECT_BYTES, SEEK_S = 150, 100_000, 0.05


def check(server, *words):
    """The findings, and the simulated seconds that the check took."""
    began = time.monotonic()
    findings = json.loads(server.command('s3', 'check', '-json', *words)[1])['Findings']
    return findings, time.monotonic() - began


def only_verify_seeks_for_each_needle(c):
    server = S3Server(o.dfs, ['-s3.partitions=1'])
    server.data = temp_dir()
    disk = simulation.disk_at(server.data)
    with server.up(), server.client() as s3:
        bucket = s3.create_bucket('photos')
        for number in range(OBJECTS):
            s3.put(bucket, str(number), bytes(OBJECT_BYTES)).must()
        check(server)  # its pin takes a checkpoint
        disk.set_capacity(SEEK_S * 1000, 100_000_000)
        (quick, quick_s), (whole, whole_s) = check(server), check(server, '-verify')
        disk.set_capacity(0, 0)
        c.equal('both find nothing', (quick, whole), ([], []))
        c.ok('the default saves most seeks', whole_s - quick_s > OBJECTS * SEEK_S * 2 / 3, (quick_s, whole_s))

        lost, replaced, neighbor = sorted(stored_needles(server))[:3]
        for fid in lost, replaced:
            server.delete(fid)
        write_orphan(server, f'{replaced[:-8]}{int(replaced[-8:], 16) ^ 1:08x}')
        orphan = write_orphan(server, f'{volume_of(neighbor)},{key_of(neighbor) + (1 << 24):08x}12345678')
        before = stored_needles(server)
        found = json.dumps(check(server)[0])
        c.equal('the default finds the loss and the orphan', [fid in found for fid in (lost, orphan, replaced)], [True, True, False])
        c.ok('-verify finds the other cookie too', replaced in json.dumps(check(server, '-verify')[0]))
        check(server, '-repair')
        c.equal('a repair deletes only the orphan', before - stored_needles(server), {orphan})


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only simulated disks have a capacity')
run_cases(checks, [only_verify_seeks_for_each_needle])
checks.done()

"""A chunk is damaged while its server is stopped, so a range can be verified only by what is on the disk.  A damaged block is never
returned, and damage elsewhere in the record fails no range.
scale: asan
sim: yes"""
import os
import random
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse
from kit.s3.client import MIB
from kit.s3.needles import BLOCK_SUMS
from kit.s3.servers import S3Cluster, S3Server
from kit.wait import eventually

o = arguments(__doc__)
B, BLOCK = 'blocks', 32 << 10
SIZE = MIB + 77
MIDDLE = SIZE // 2  # which flip_bit() changes
DAMAGED, BESIDE = (MIDDLE - 10, MIDDLE + 9), (MIDDLE + BLOCK, SIZE - 1)
rng = random.Random(11)


def outcome(s3, key, data, span):
    try:
        r = s3.get(B, key, {'Range': f'bytes={span[0]}-{span[1]}'})
    except NoResponse:
        return 'incomplete'
    return r.outcome if r.status != 206 else 'right' if r.body == data[span[0]:span[1] + 1] else 'WRONG'


def find_record(server, data):
    found, = [(path, x) for path in server.dats().values() for x in dat.records(path) if x.data == data]
    return found


def change_first_sum(path, record, digit, keeps_field_sum):
    """Without a field sum, the record is like one that release 0.6.0 has stored."""
    at = record.body.rindex(BLOCK_SUMS) + len(BLOCK_SUMS) + 3
    padding_at = record.offset + dat.HEADER.size + len(record.body) + dat.TRAILER.size
    with open(path, 'r+b', buffering=0) as f:
        os.pwrite(f.fileno(), digit if record.body[at:at + 1] != digit else b'B', record.offset + dat.HEADER.size + at)
        if not keeps_field_sum:
            os.pwrite(f.fileno(), bytes(8 - padding_at % 8), padding_at)


def the_only_replica_serves_what_is_intact(c):
    objects = {key: rng.randbytes(SIZE) for key in ('cold', 'known', 'doubted', 'wrong', 'junk')}
    with S3Server(o.dfs, ['-volume.scrubDays=0']).up() as server:
        with server.client() as s3:
            s3.create_bucket(B)
            for key, data in objects.items():
                s3.put(B, key, data).must()
        server.end()
        for key in 'cold', 'known':
            dat.flip_bit(*find_record(server, objects[key]))
        for key, digit, keeps_field_sum in ('doubted', b'A', True), ('wrong', b'A', False), ('junk', b'"', False):
            change_first_sum(*find_record(server, objects[key]), digit, keeps_field_sum)
        with server.up().client() as s3:
            failed = 500, 'InternalError'
            c.equal('a damaged block', outcome(s3, 'cold', objects['cold'], DAMAGED), failed)
            for span, expected in (BESIDE, 'right'), (DAMAGED, failed), ((0, BLOCK), 'right'):
                c.equal(f'then the range {span} of another chunk', outcome(s3, 'known', objects['known'], span), expected)
            for key in 'doubted', 'wrong', 'junk':
                outcomes = [outcome(s3, key, objects[key], span) for span in (BESIDE, (5, 9), (0, SIZE - 1))]
                c.equal(f'a damaged checksum ({key})', outcomes, ['right'] * 3)


def a_peer_supplies_a_damaged_block(c):
    objects = {key: rng.randbytes(SIZE) for key in ('cold', 'known')}
    with S3Cluster(o.dfs, ['-volume.scrubDays=0']).up() as s:
        with s[0].client() as s3:
            s3.create_bucket(B)
            for key, data in objects.items():
                s3.put(B, key, data).must()
        c.ok('all replicas have the checksums', all(BLOCK_SUMS in find_record(x, objects['cold'])[1].body for x in s.nodes))
        s[0].end()
        for data in objects.values():
            dat.flip_bit(*find_record(s[0], data))
        s[0].up()
        s.converge()
        with s[0].client() as s3:
            for key, span in ('cold', DAMAGED), ('known', BESIDE), ('known', DAMAGED):
                c.equal(f'the range {span} of {key}', outcome(s3, key, objects[key], span), 'right')

        def stored():
            return {x.data for path in s[0].dats().values() for x in dat.last_records(path).values()}
        c.ok('the replica is repaired', eventually(lambda: set(objects.values()) <= stored()))


checks = Checks()
run_cases(checks, [the_only_replica_serves_what_is_intact, a_peer_supplies_a_damaged_block])
checks.done()

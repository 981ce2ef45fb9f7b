#!/usr/bin/env python3
"""A read verifies the header and the metadata of a record too, and takes a damaged one from a peer.  Junk in the padding is no damage.
scale: asan
sim: yes"""
import gzip
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, metric, vacuum
from kit.cluster import ReplicaCluster
from kit.dat import key_of, volume_of
from kit.erasure.cluster import CodedCluster
from kit.repair.scrub import SEED, Replica
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
NO_SCRUB = ['-scrubDays=0']
LARGE_BYTES = 300_000
# The offset in a record, and the bit.
FAULTS = {
    'cookie': (lambda r: 1, 1), 'gzip flag': (lambda r: 20 + len(r.data), 1), 'manifest flag': (lambda r: 20 + len(r.data), 128),
    'name': (lambda r: 22 + len(r.data), 2), 'checksum': (lambda r: 17 + len(r.body), 4), 'year': (lambda r: 20 + len(r.body), 16),
}


def store(s, contents, replication='001', query=''):
    """(the ids, a Replica for each member) of new files with names, in one volume.  Those that are gzip are stored as such."""
    first, server = s.assign(replication, f'count={len(contents)}&{query}')
    fids = [f'{volume_of(first)},{key_of(first) + i:02x}{first[-8:]}' for i in range(len(contents))]
    for fid, data in zip(fids, contents):
        upload = form(data, head=['Content-Encoding: gzip'] * data.startswith(b'\x1f\x8b'))
        s.wait('a write', lambda fid=fid, upload=upload: ask(server.volume, f'/{fid}?{query}', 'POST', *upload)[0] in (201, 204))
    return fids, [Replica(v, volume_of(first)) for v in s.converge().listed(volume_of(first))]


def packed(rng, count):
    return gzip.compress(rng.randbytes(count), 0, mtime=0)


def flip(replica, fid, fault):
    record, (place, bit) = replica.records[key_of(fid)], FAULTS[fault]
    at = record.offset + place(record)
    replica.write(at, bytes([replica.intact[at] ^ bit]))


def padding_of(record):
    """(its offset, its length)."""
    at = record.offset + dat.HEADER.size + len(record.body) + dat.TRAILER.size
    return at, 8 - at % 8


def fill_paddings_with_junk(replica, rng):
    for record in replica.records.values():
        at, count = padding_of(record)
        replica.write(at, rng.randbytes(count))


def junk_differs(a, b):
    """Only that tells it from damage."""
    first, second = a.path.read_bytes(), b.path.read_bytes()
    return all(first[at] != second[at] for at, _ in map(padding_of, a.records.values()))


def response(server, fid, method='GET', headers=None):
    status, head, body = ask(server.volume, '/' + fid, method, headers=headers)
    return status, {k: v for k, v in head.items() if k not in ('date', 'x-amz-request-id')}, body


def reads_during(server, action):
    """(the result of the action, the GETs that the server has had meanwhile).  One of those that it counts is for its metrics."""
    def count():
        return metric(server.volume, 'SeaweedFS_volumeServer_request_total', {'type': 'GET'}) or 0
    before, result = count(), action()
    return result, count() - before - 1


def every_kind_of_read_is_right_at_once(c):
    """With a padding of each length.  Each file is damaged just before its first read, so no repair can come first."""
    kinds = {'GET': ('GET', None), 'HEAD': ('HEAD', None), 'range': ('GET', {'Range': 'bytes=3-9'})}
    with ReplicaCluster(o.dfs, server_options=NO_SCRUB).up() as s:
        rng = random.Random(SEED)
        plan = [(fault, kind, size) for fault in FAULTS for kind in kinds for size in (700, LARGE_BYTES)]
        fids, (a, b) = store(s, [packed(rng, size + i // 2 % 8) for i, (_, _, size) in enumerate(plan)], query='ttl=3d')
        c.equal('the lengths of the paddings', {padding_of(r)[1] for r in a.records.values()}, set(range(1, 9)))
        wrong = []
        for fid, (fault, kind, size) in zip(fids, plan):
            want = response(a.server, fid, *kinds[kind])
            flip(a, fid, fault)
            if want[0] not in (200, 206) or response(a.server, fid, *kinds[kind]) != want:
                wrong.append((fault, kind, size))
        c.equal('the reads that differ', wrong, [])
        c.ok('the reads have started the repair', eventually(a.is_intact))
        c.ok('the peer is unchanged', b.is_intact())


def an_empty_file_and_a_zeroed_time_are_found(c):
    """Neither has a sum."""
    with ReplicaCluster(o.dfs, server_options=NO_SCRUB).up() as s:
        (empty, *others), (a, _) = store(s, [b'', *(b'x' * n for n in range(1, 9))], query='ttl=1m')
        timed = next(fid for fid in others if padding_of(a.records[key_of(fid)])[1] == 1)
        flip(a, empty, 'cookie')
        a.write(padding_of(a.records[key_of(timed)])[0] - 7, bytes(8))
        c.equal('the reads', [response(a.server, fid)[0] for fid in (empty, timed)], [200, 200])


def a_server_without_the_volume_passes_the_damage_by(c):
    with ReplicaCluster(o.dfs, servers=3, server_options=NO_SCRUB).up() as s:
        fids, replicas = store(s, [packed(random.Random(SEED), 700)] * 12)
        third, = set(s.volume_nodes) - {x.server for x in replicas}
        want = [response(third, fid) for fid in fids]
        for i, fid in enumerate(fids):
            flip(replicas[i % 2], fid, ('cookie', 'gzip flag', 'name')[i % 3])
        c.ok('the responses are the same', [response(third, fid) for fid in fids] == want)


def without_the_peer_no_content_is_guessed(c):
    with ReplicaCluster(o.dfs, server_options=NO_SCRUB).up() as s:
        faults, data = ('cookie', 'gzip flag', 'year', 'name'), packed(random.Random(SEED), 700)
        fids, (a, b) = store(s, [data] * len(faults), query='ttl=3d')
        b.server.end()
        for fid, fault in zip(fids, faults):
            flip(a, fid, fault)
        s.wait('the files whose date or name is damaged', lambda: [a.server.read(fid) for fid in fids[2:]] == [gzip.decompress(data)] * 2)
        c.equal('the others', [a.server.read(fid) for fid in fids[:2]], [503] * 2)
        b.server.start()
        s.converge()
        c.equal('with the peer', [a.server.read(fid) == gzip.decompress(data) for fid in fids], [True] * 4)
        c.ok('all are repaired', eventually(a.is_intact))


def the_last_replica_gives_no_other_bytes(c, replication):
    """With two replicas, both have the damage, as after a copy."""
    with ReplicaCluster(o.dfs, server_options=NO_SCRUB).up() as s:
        rng = random.Random(SEED)
        plan = [(packed(rng, size + i), 'gzip flag') for size in (700, LARGE_BYTES) for i in range(8)]
        harmless = [(b'=' * size, fault) for size in (700, LARGE_BYTES) for fault in ('gzip flag', 'manifest flag', 'name')]
        fids, replicas = store(s, [data for data, _ in [*plan, *harmless, (b'{"chunks":[]}', 0)]], replication)
        damaged, intact = [*fids[:len(plan)], fids[-1]], fids[len(plan):-1]
        for replica in replicas:
            for fid, (_, fault) in zip(fids, [*plan, *harmless, (0, 'manifest flag')]):
                flip(replica, fid, fault)
        a = replicas[0]
        for when in 'before', 'after':
            c.equal(f'{when} the scrub, reads fail', {response(a.server, fid, m)[0] for fid in damaged for m in ('GET', 'HEAD')}, {500})
            c.ok('but not if the data rules the flag out',
                 [response(a.server, fid, headers={'Accept-Encoding': 'gzip'})[2] for fid in intact] == [data for data, _ in harmless])
            c.ok('the scrub reports all', eventually(lambda: a.said().get('Corrupt') == len(fids)), a.said())
        c.equal('they can be deleted', {a.server.delete(fid) for fid in damaged}, {202})


def a_single_replica_tells_a_damaged_cookie_from_junk(c):
    with ReplicaCluster(o.dfs, server_options=NO_SCRUB).up() as s:
        rng = random.Random(SEED)
        contents = [b'=' + rng.randbytes(size + i) for size in (100, LARGE_BYTES) for i in range(16)]
        fids, (a,) = store(s, contents, '000')
        flip(a, fids[0], 'cookie')
        c.equal('the blob is not denied', a.server.read(fids[0]), 500)
        a.write(0, a.intact)
        fill_paddings_with_junk(a, rng)
        c.ok('junk is served', [a.server.read(fid) for fid in fids] == contents)


def junk_is_served_and_soon_costs_nothing(c):
    with ReplicaCluster(o.dfs, servers=3, server_options=NO_SCRUB).up() as s:
        rng = random.Random(SEED)
        contents = [b'=' + rng.randbytes(100 + i) for i in range(40)]
        fids, (a, b) = store(s, contents)
        third, = set(s.volume_nodes) - {a.server, b.server}
        fill_paddings_with_junk(a, rng)
        s.wait('other junk in the peer', lambda: fill_paddings_with_junk(b, rng) or junk_differs(a, b))
        before = a.path.read_bytes()
        for server in third, a.server, b.server:
            c.ok('all files are served', [server.read(fid) for fid in fids] == contents)

        def needs_no_peer():
            return reads_during(b.server, lambda: [a.server.read(fid) for fid in fids]) == (contents, 0)
        c.ok('the peer is no longer asked', eventually(needs_no_peer))
        c.equal('nothing is changed or reported', (a.path.read_bytes() == before, a.said()['Corrupt']), (True, 0))
        b.server.end()
        fill_paddings_with_junk(a, rng)
        c.ok('they are served without the peer', [a.server.read(fid) for fid in fids] == contents)


def guessed_cookies_stay_on_their_server(c):
    with ReplicaCluster(o.dfs, server_options=NO_SCRUB).up() as s:
        rng = random.Random(SEED)
        fids, (a, b) = store(s, [bytes(n) for n in range(17)])

        def guess():
            return reads_during(b.server, lambda: {a.server.read(f'{fid[:-8]}{rng.getrandbits(32):08x}') for fid in fids * 12})
        c.equal('with sums', guess(), ({404}, 0))
        for replica in a, b:
            fill_paddings_with_junk(replica, rng)
        statuses, asked = guess()
        c.ok('with junk', statuses == {404} and asked <= 5, (statuses, asked))


def a_vacuum_neither_hides_nor_expires_the_damage(c):
    with ReplicaCluster(o.dfs, server_options=NO_SCRUB).up() as s:
        (garbage, *fids), (a, b) = store(s, [b'x' * 700] * 4, query='ttl=3d')
        a.server.delete(garbage)
        flip(a, fids[0], 'name')
        flip(a, fids[1], 'gzip flag')
        record = a.records[key_of(fids[2])]
        a.write(record.offset + dat.HEADER.size + len(record.body) - 2, b'\1\1')  # a TTL of one minute
        s.holds(lambda: True, 70)
        s.wait('the vacuum', lambda: vacuum(s.leader().master) is not None and key_of(garbage) not in a.server.content(a.id) and
               a.path.read_bytes()[4:6] != a.intact[4:6])
        c.ok('the records are repaired', eventually(lambda: a.server.content(a.id) == b.server.content(b.id)))
        c.equal('and are all there', len(a.server.content(a.id)), 3)


def a_damaged_date_of_a_single_replica_expires_nothing(c):
    """Neither the blob nor its volume, whose other blob expires."""
    with ReplicaCluster(o.dfs, servers=1, server_options=NO_SCRUB).up() as s:
        contents = [b'x' * n for n in range(1, 11)]
        fids, (a,) = store(s, contents, '000', 'ttl=1m')
        zeroed = next(fid for fid in fids[2:] if padding_of(a.records[key_of(fid)])[1] == 1)
        a.server.end()
        flip(a, fids[0], 'year')
        a.write(padding_of(a.records[key_of(zeroed)])[0] - 7, bytes(8))
        a.server.start()
        s.converge()
        time.sleep(240)
        vacuum(s.leader().master)
        c.equal('the reads', [a.server.read(fid) for fid in (fids[0], zeroed, fids[1])], [contents[0], contents[fids.index(zeroed)], 404])
        c.ok('the scrub reports both', eventually(lambda: a.said().get('Corrupt') == 2), a.said())
        c.equal('they can be deleted', {a.server.delete(fid) for fid in (fids[0], zeroed)}, {202})
        time.sleep(240)
        c.ok('and then the volume expires', eventually(lambda: not a.path.exists()))


def a_copy_of_the_damage_is_repaired_too(c):
    """The sums that the writer of the new replica keeps agree with the damage."""
    with ReplicaCluster(o.dfs, servers=3, master_options=['-repairDelay=0s'], server_options=NO_SCRUB).up() as s:
        (fid,), (a, b, lost) = store(s, [b'x' * 700], '002')
        want, content = response(a.server, fid), a.server.content(a.id)
        lost.server.kill()
        flip(a, fid, 'name')
        flip(b, fid, 'name')
        new = s.add_server().start()
        s.wait('the new member', lambda: new in s.full(a.id))
        c.ok('it has the damage', new.content(a.id) != content)
        b.write(0, b.intact)
        s.converge()
        c.ok('a read there', response(new, fid) == want)
        c.ok('its record', eventually(lambda: response(new, fid) and new.content(a.id) == content))


def damage_is_not_encoded(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.fill(random.Random(SEED))
        s.converge()
        large = [fid for fid, data in files.items() if len(data) > 10_000]
        for server, fid in zip(s.full(volume_id), large):  # either replica may become the encoder
            flip(Replica(server, volume_id), fid, 'gzip flag')
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id)
        c.equal('the responses that announce gzip',
                [fid for v in s.full(volume_id) for fid in large[:2] if 'vary' in response(v, fid, 'HEAD')[1]], [])


run_cases(checks, [every_kind_of_read_is_right_at_once, an_empty_file_and_a_zeroed_time_are_found,
                   a_server_without_the_volume_passes_the_damage_by, without_the_peer_no_content_is_guessed,
                   (the_last_replica_gives_no_other_bytes, '000'), (the_last_replica_gives_no_other_bytes, '001'),
                   a_single_replica_tells_a_damaged_cookie_from_junk, junk_is_served_and_soon_costs_nothing,
                   guessed_cookies_stay_on_their_server, a_vacuum_neither_hides_nor_expires_the_damage,
                   a_damaged_date_of_a_single_replica_expires_nothing, a_copy_of_the_damage_is_repaired_too, damage_is_not_encoded])
checks.done()

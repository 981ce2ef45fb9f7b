#!/usr/bin/env python3
"""The checker's rules for replicas pass a good history, and find each kind of violation that is put into it.
scale: full
tier: quick"""
import os
import pathlib
import sys
import time
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import audit, checker, dat
from kit.checker import DECLINED, DONE, FAILED, GARBAGE, GONE, STALE, NO_RESPONSE, Ack, Green, History, Replica, Request, Volume
from kit.checks import Checks, arguments
from kit.system import temp_dir
from kit.workload import NO_ID, bytes_of, version_in

arguments(__doc__)
c = Checks()
KEPT, DELETED = '1,01aaaaaaaa', '1,02bbbbbbbb'
RECORD = dat.Record(0, 1, 0xaaaaaaaa, b'\0\0\0\1x\0', 7, 1000, False)
tried = set()


def write(at, version, outcome=DONE, fid=KEPT):
    return Request('write', fid, 'a', at, at + 2, outcome, version)


def read(at, version, outcome=DONE, fid=KEPT):
    return Request('read', fid, 'b', at, at + 0.5, outcome, version)


def put(min_replicas, wanted, claimed, disks):
    """An acknowledged write at 5 s, whose disks were counted at 8 s."""
    return write(5, 6)._replace(ack=Ack(min_replicas, wanted, claimed, disks, 8))


def replica(server, place='d/r', record=RECORD):
    content = {1: record} if record else {}
    return Replica(server, *place.split('/'), content, dat.digest(content))


def volume(*others, replication='001', legacy=False):
    return [Volume(2, replication, [replica('a'), *others], legacy)]


def judged(what, rule, **more):
    """A good history with these additions breaks that rule and no other."""
    h = History()
    h.requests = [Request('assign', KEPT, 'm', 0, 1, DONE), write(1, 1), write(10, 2), write(20, 3, FAILED), write(30, 4),
                  write(1, 5, fid=DELETED), write(10, GONE, fid=DELETED)]
    h.faults, h.last_reads, h.volumes = [(19, 25)], [read(99, 4), read(99, GONE, fid=DELETED)], volume(replica('b'))
    for name, value in more.items():
        setattr(h, name, getattr(h, name) + value)
    tried.add(rule)
    c.equal(what + (' is found' if rule else ' passes'), list(checker.violations(h, checker.REPLICA_RULES)), [rule] if rule else [])


judged('a good history', None)
judged('a key twice', checker.ids_twice, requests=[Request('assign', '2,01cccccccc', 'm', 5, 6, DONE)])
for what, requests in {
    'either version during a write': [read(2, GONE), read(2, 1), read(11, 1), read(11, 2)],
    'either version after a failed write': [read(25, 2), read(25, 3)],
    'either of two writes at one time': [write(11, 6), read(15, 2), read(15, 6)],
    'a write without an answer that lands late': [write(21, 6, NO_RESPONSE), read(40, 6)],
    'an old version that is marked': [read(20, 1, STALE)],
    'a failure soon after a fault': [read(34, None, FAILED)],
}.items():
    judged(what, None, requests=requests)
for what, requests in {
    'a 404': [read(5, GONE)],
    'a 404 that is marked': [read(20, GONE, STALE)],
    'an old version': [read(13, 1)],
    'a version before its write': [read(5, 2)],
    'garbage': [read(5, GARBAGE)],
    'garbage that is marked': [read(20, GARBAGE, STALE)],
    'a failed write that lands after the next': [read(33, 3)],
    'a declined write that lands': [write(40, 6, DECLINED), read(50, 6)],
    'a deleted file': [read(13, 5, fid=DELETED)],
}.items():
    judged(what, checker.wrong_reads, requests=requests)
for min_replicas, wanted, enough in (('all', 2, 2), ('all', 3, 3), ('majority', 2, 2), ('majority', 3, 2), ('majority', 4, 3), ('1', 2, 1)):
    for claimed, disks, rule in ((enough, enough, None), (None, enough, None), (enough - 1, wanted, checker.too_few_claimed),
                                 (enough, enough - 1, checker.too_few_stored), (None, enough - 1, checker.too_few_stored)):
        judged(f'a put with -minReplicas {min_replicas} of {wanted} that names {claimed} replicas and is on {disks} disks', rule,
               requests=[put(min_replicas, wanted, claimed, disks)])
judged('a put that names more replicas than have it', checker.too_few_stored, requests=[put('majority', 3, 3, 2)])
for other, rule in ((write(4, 7), None), (write(7.5, 7), None), (write(2, 7, NO_RESPONSE), None), (write(2, 7), checker.too_few_stored),
                    (write(8.5, 7), checker.too_few_stored), (write(4, 7, DECLINED), checker.too_few_stored),
                    (write(4, 7, fid=DELETED), checker.too_few_stored)):
    judged(f'a put on too few disks, with a write of {other.fid} at {other.began} s that is {other.outcome},', rule,
           requests=[put('majority', 3, 2, 1), other], faults=[(2, 4)])
h = History()
h.requests = [put('majority', 3, claimed, 3) for claimed in (None, 0, 2, 3, 4)]
c.equal('degraded writes are counted', [r.ack.claimed for r in checker.degraded_writes(h)], [2])
for outcome in (FAILED, NO_RESPONSE, STALE):
    judged(f'a read {outcome} before a fault', checker.failures_in_calm, requests=[read(15, 2, outcome)])
    judged(f'a read {outcome} 11 s after it', checker.failures_in_calm, requests=[read(36, 4, outcome)])
judged('the same on a slow machine', None, requests=[read(36, None, FAILED)], stretch=1)
FAILURE = write(50, 6, FAILED)
judged('a green status with requests that succeed', None, greens=[Green(50, 52, None)])
judged('a green status with a write that fails', checker.false_greens, greens=[Green(50, 52, FAILURE)])
for onset, rule in ((34, checker.false_greens), (36, None), (51, None), (53, checker.false_greens)):
    judged(f'the same at 50 s with a fault that began at {onset} s', rule, greens=[Green(50, 52, FAILURE)], onsets=[onset])
SUSPECTED = FAILURE._replace(said='500 the replica of volume 1 at b has not responded for 6279 ms')
for failure, ended, rule in ((SUSPECTED, 46, checker.false_greens), (SUSPECTED, 48, None), (SUSPECTED, 51, checker.false_greens),
                             (FAILURE, 48, checker.false_greens)):
    judged(f'the same with {failure.said!r} and a fault that ended at {ended} s', rule, greens=[Green(50, 52, failure)], faults=[(10, ended)])
judged('an older fault on a slow machine', None, greens=[Green(50, 52, FAILURE, 2)], onsets=[34])
for failed, rule in (((34, 60), checker.unnoticed_disks), ((36, 60), None), ((20, 51), None)):
    judged(f'a green status at 50 s with a disk that failed during {failed}', rule, greens=[Green(50, 52, None)], failed_disks=[failed])
for last in (read(99, 2), read(99, GONE), read(99, 5, fid=DELETED), read(99, None, FAILED), read(99, 4, STALE)):
    judged(f'a member that ends with {last.version}, {last.outcome},', checker.wrong_at_the_end, last_reads=[last])
judged('a volume that is gone', checker.wrong_at_the_end, requests=[write(1, 6, fid='3,03cccccccc')])
judged('a missing record', checker.unequal_records, volumes=volume(replica('b', record=None)))
for field, value in {'cookie': 1, 'body': b'\0\0\0\1x\1', 'checksum': 8, 'time_ns': 1001}.items():
    judged(f'another {field}', checker.unequal_records, volumes=volume(replica('b', record=RECORD._replace(**{field: value}))))
judged('another time at SeaweedFS', None, volumes=volume(replica('b', record=RECORD._replace(time_ns=1))._replace(digest=None), legacy=True))
for digest in (1, None):
    judged(f'the digest {digest}', checker.wrong_digests, volumes=volume(replica('b')._replace(digest=digest)))
for rule, cases in {None: ['000', '010 d/s', '100 e/r', '011 d/s d/s', '111 d/r d/s e/r'],
                    checker.misplaced: ['001', '000 d/r', '001 d/s', '001 e/r', '010 d/r', '010 e/s', '020 d/s d/s', '200 e/r e/s']}.items():
    for replication, *places in map(str.split, cases):
        judged(f'{replication} in d/r and {places}', rule, volumes=volume(*map(replica, 'bcd', places), replication=replication))
judged('a leftover', checker.leftovers, leftovers=['a: 1.cpd'])
disk, now_s = pathlib.Path(temp_dir()), int(time.time())
wrong = {'2.move': 1, '3.move': 2, f'4.aside-{now_s - 1}-dat': 0}
for name, flags in {'1.dat': 0, '1.move': 3, '2.dat': 0, f'5.aside-{now_s + 3600}-dat': 0, **wrong}.items():
    (disk / name).write_bytes(bytes(87) + bytes([flags]) + bytes(4))
server = types.SimpleNamespace(dats=lambda: {i: disk / f'{i}.dat' for i in (1, 2)}, directories=lambda: [str(disk)])
c.equal('files that stay on purpose are no leftovers', {os.path.basename(x) for x in audit.leftovers(server)}, set(wrong))
judged('a status that is not green', checker.unrest, unrest='a copy fills')
c.equal('every rule was tried', tried, {None, *checker.REPLICA_RULES})
data = bytes_of(KEPT, 7)
c.equal('bytes tell their version', [version_in(KEPT, x) for x in (data, data[:-1], bytes_of(DELETED, 7), b'')], [7, *[GARBAGE] * 3])
c.equal('also those of an upload without an id', [version_in(KEPT, bytes_of(NO_ID, 7)[:end]) for end in (None, -1)], [7, GARBAGE])
c.done()

#!/usr/bin/env python3
"""Sends every call of SeaweedFS's VolumeServer service to dfs and to the real `weed volume`, which hold the same volumes.

Responses are compared field by field, and errors by words that both must contain.  dfs-seaweedfs(7) explains each difference.
scale: asan"""
import json
import os
import pathlib
import random
import shutil
import socket
import struct
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments
from kit.client import ask, form
from kit.grpc_client import VOLUME, fields_of, message
from kit.grpcio import Peer
from kit.mixed import ANY_REVISION, WEED_FETCHES, MixedCluster, RpcError, call, content_of, file_of
from kit.system import ROOT

o = arguments(__doc__)
checks = Checks()
COOKIE, ABSENT, MINUS_ONE = 0xc0ffee01, 99, (1 << 64) - 1
SMALL, NAMED, LARGE, OVERWRITTEN, DELETED, DOCUMENTS, MANIFEST, MORTAL = range(1, 9)
FULL, CORRUPT, COPIED, NEW = 1, 2, 3, 10
JSON_LINES = (b'{"n":3,"s":"abc","b":true,"o":{"a":[1, 2.50,{"x":"]"}]}}\n{"n":12.0,"s":"a\\u0062d","b":false}\n'
              b'{ "n" : 18, "s":null}\n{"z":1}')

# Cases that differ: what dfs does, and words of the paragraph that says why.
DIFFERENCES = {
    'ReceiveFile cut short': (True, 'whole or not at all'),
    'ReceiveFile of a .vif': (True, "a volume's own files"),
    'ReadNeedleBlob corrupt': ('refused', 'does not verify'),
    'WriteNeedleBlob corrupt': ('refused', 'does not verify'),
    'ReadAllNeedles and deleted ones': (False, 'no deleted needles'),
    'BatchDelete of another cookie': ([[404]], 'a wrong cookie'),
    'BatchDelete of it again, with any': ([[404]], 'deleted already'),
    'BatchDelete of no volume': ([[500]], 'a filer tries again'),
    'a delete in a tail': ([404], 'is stored as a delete'),
    'SetState without a version': ('done', 'version 0'),
    'health after it': (200, '/healthz stays'),
}


def fid(key, volume=FULL, cookie=COOKIE):
    return f'{volume},{key:02x}{cookie:08x}'


def fill(v, volume):
    call(v, 'AllocateVolume', {1: volume, 2: 'c', 4: '000', 8: 3})
    large = random.Random(1).randbytes(5 << 20 if volume == FULL else 9)
    manifest = json.dumps({'size': 5, 'chunks': [{'fid': fid(SMALL, volume), 'offset': 0, 'size': 5}]}).encode()
    for key, more, data in ((SMALL, '', b'small'), (NAMED, '', b'named'), (LARGE, '', large), (OVERWRITTEN, '', b'first'),
                            (DELETED, '', b'gone'), (DOCUMENTS, '', JSON_LINES), (MANIFEST, '?cm=true', manifest),
                            (MORTAL, '?ttl=7d', b'mortal'), (OVERWRITTEN, '', b'second')):
        response = ask(v.volume, f'/{fid(key, volume)}{more}', 'POST', *form(data, 'a.png' if key == NAMED else ''))
        assert response[0] == 201, response
    assert v.delete(fid(DELETED, volume)) == 202


def make_volumes(s):
    """Written by dfs, which is then stopped; {id: its .dat}."""
    v = s.volume_nodes[0]
    for volume in FULL, CORRUPT, COPIED:
        fill(v, volume)
    v.end()
    dat.flip_bit(v.dats()[CORRUPT], dat.last_records(v.dats()[CORRUPT])[SMALL])
    return v.dats()


def only(*numbers):
    return lambda responses: [{n: a.get(n) for n in numbers} for a in responses]


def present(*numbers):
    return lambda responses: [[n in a for n in numbers] for a in responses]


def error_has(number, words):
    return lambda responses: words.encode() in responses[0].get(number, [b''])[0] or responses


def results(responses):
    return [x[2] + x.get(4, []) for x in map(fields_of, responses[0].get(1, []))]


class Trial:
    """All cases at one server; `seen` has what came of each."""

    def __init__(self, s, dats):
        self.s, (self.v, self.source), self.seen = s, s.volume_nodes, {}
        self.dats, self.records, self.last = dats, list(dat.records(dats[FULL])), dat.last_records(dats[FULL])

    def case(self, name, *requests, view=lambda x: x, says=None):
        """`says`: it is to be rejected with these words."""
        assert name not in self.seen, name
        try:
            self.seen[name] = view(call(self.v, name.split()[0], *requests or [{}]))
        except RpcError as e:
            self.seen[name] = 'refused' if says is not None and says in str(e).lower() else e

    def reads(self, name, *fids):
        self.seen[name] = [self.v.read(x) for x in fids]

    def volumes_that_are_not_there(self):
        for method in ('VolumeStatus', 'VolumeSyncStatus', 'ReadVolumeFileStatus', 'VolumeIncrementalCopy', 'VolumeTailSender',
                       'ReadNeedleBlob', 'ReadNeedleMeta', 'WriteNeedleBlob', 'ReadAllNeedles',
                       'FetchAndWriteNeedle'):
            self.case(f'{method} of no volume', {1: ABSENT}, says='not found volume id 99')
        for method in ('VolumeMount', 'VolumeUnmount', 'VolumeDelete', 'VolumeMarkReadonly', 'VolumeMarkWritable', 'VolumeNeedleStatus',
                       'VolumeConsolidateIndex', *(f'VacuumVolume{x}' for x in ('Check', 'Compact', 'Commit', 'Cleanup'))):
            self.case(f'{method} of no volume', {1: ABSENT}, says='not found')
        self.case('CopyFile of no volume', {1: ABSENT, 2: '.dat'}, says='not found volume id')
        self.case('ScrubVolume of no volume', {1: 1, 2: ABSENT}, says='not found')
        self.case('VolumeConfigure of no volume', {1: ABSENT, 2: '000'}, view=error_has(1, 'not found on disk'))
        self.case('ReceiveFile of no volume', {1: message({1: ABSENT, 2: '.x'})}, view=error_has(2, 'not found'))

    def numbers(self):
        for method in 'VolumeStatus', 'VolumeSyncStatus', 'VolumeConsolidateIndex':
            self.case(method, {1: FULL})
        self.case('ReadVolumeFileStatus', {1: FULL}, view=only(1, 3, 5, 6, 7, 8, 9, 10, 11))
        self.case('VacuumVolumeCheck', {1: FULL}, view=lambda a: round(struct.unpack('<d', a[0][1][0])[0], 3))
        self.case('VolumeServerStatus', view=lambda a: (present(1, 2, 3)(a), only(4, 5, 6)(a)))
        self.case('Ping', view=present(1, 3))
        self.case('Ping of the master', {1: self.s.masters, 2: 'master'}, view=present(1, 2, 3))
        self.case('Ping of another server', {1: self.source.full, 2: 'volumeServer'}, says='unknown ping target')

    def files(self):
        for name, more, says in (('.dat', {}, None), ('.idx', {2: '.idx'}, None), ('a part', {4: 100}, None), ('no bytes', {4: 0}, None),
                                 ('any revision', {3: ANY_REVISION}, None), ('another revision', {3: 1}, 'is compacted'),
                                 ('no file', {2: '.none'}, 'no such file'), ('no file, ignored', {2: '.none', 7: 1}, None),
                                 ('no bytes of no file', {2: '.none', 4: 0}, None), ('a path', {2: '/../c_2.dat'}, 'invalid'),
                                 ('no suffix', {2: ''}, 'invalid'), ('a bad collection', {5: 'a/b'}, 'invalid'),
                                 ('a shard', {2: '.ec00', 6: 1}, 'not found ec volume'),
                                 ('a shard, ignored', {2: '.ec00', 6: 1, 7: 1}, None)):
            self.case(f'CopyFile of {name}', {1: FULL, 2: '.dat', 4: 1 << 40, **more}, says=says,
                      view=lambda a: (content_of(a), present(2)(a[:1])))
        self.case('ReceiveFile', {1: message({1: FULL, 2: '.mine', 6: 3 << 20})}, *({2: bytes([i]) * (1 << 16)} for i in range(48)))
        self.seen['what was received'] = file_of(self.v, FULL, '.mine')
        self.case('ReceiveFile without info', {2: b'x'})
        self.case('ReceiveFile of an empty message', {})
        self.case('ReceiveFile of a path', {1: message({1: FULL, 2: '/../x'})}, view=error_has(2, 'invalid'))
        self.case('ReceiveFile cut short', {1: message({1: FULL, 2: '.half', 6: 2})}, {2: b'x'}, view=error_has(2, '1 of 2'))
        self.case('ReceiveFile of a .vif', {1: message({1: CORRUPT, 2: '.vif'})}, {2: b'{}'}, view=error_has(2, 'cannot overwrite'))

    def tails(self):
        times = {'0': 0, 'a record': self.records[3].time_ns, 'between two': self.records[3].time_ns + 1,
                 'the last': self.records[-1].time_ns, 'the future': MINUS_ONE}
        for name, since in times.items():
            self.case(f'VolumeIncrementalCopy since {name}', {1: FULL, 2: since}, view=content_of)
        with ThreadPoolExecutor(len(times)) as pool:
            list(pool.map(lambda name: self.case(f'VolumeTailSender since {name}', {1: FULL, 2: times[name], 3: 1}), times))

    def needles(self):
        for name, r in (('small', self.last[SMALL]), ('large', self.last[LARGE]), ('mortal', self.last[MORTAL]), ('old', self.records[3])):
            self.case(f'ReadNeedleBlob {name}', {1: FULL, 3: r.offset, 4: len(r.body)})
            self.case(f'ReadNeedleMeta {name}', {1: FULL, 2: r.key, 3: r.offset, 4: len(r.body)})
            self.case(f'VolumeNeedleStatus {name}', {1: FULL, 2: r.key})
        self.case('ReadNeedleMeta of a tombstone', {1: FULL, 2: DELETED, 3: self.last[DELETED].offset, 4: MINUS_ONE})
        self.case('ReadNeedleMeta of another size', {1: FULL, 2: SMALL, 3: 8, 4: 1}, says='')
        self.case('ReadNeedleMeta behind the end', {1: FULL, 2: SMALL, 3: 1 << 40, 4: 9}, says='')
        self.case('ReadNeedleBlob behind the end', {1: FULL, 3: 1 << 40, 4: 9}, says='read needle blob')
        self.case('ReadNeedleBlob before the start', {1: FULL, 3: MINUS_ONE, 4: 9}, says='read needle blob')
        self.case('ReadNeedleBlob corrupt', {1: CORRUPT, 3: 8, 4: len(self.last[SMALL].body)}, says='read needle blob')
        self.case('VolumeNeedleStatus of no needle', {1: FULL, 2: ABSENT}, says='not found')
        with Peer(f'{self.v.host}:{self.v.grpc}') as peer:
            self.seen['300 calls at once'] = set(peer.many(VOLUME + 'VolumeNeedleStatus', message({1: FULL, 2: SMALL}), 300))
        self.case('VolumeNeedleStatus deleted', {1: FULL, 2: DELETED}, says='')
        self.case('VolumeNeedleStatus corrupt', {1: CORRUPT, 2: SMALL}, says='')
        self.case('ReadAllNeedles', {1: FULL}, view=lambda a: [x for x in a if x[2] != [DELETED]])
        self.case('ReadAllNeedles and deleted ones', {1: FULL}, view=lambda a: any(x[2] == [DELETED] for x in a))
        self.case('ReadAllNeedles of none')
        self.case('ReadAllNeedles up to a missing volume', {1: [FULL, ABSENT]}, says='not found volume id')

    def queries(self):
        query = {1: ['n', 'o.a.1', 'o.a', 'o.a.2.x', 's'], 2: fid(DOCUMENTS), 3: message({1: 'n'}), 4: message({3: b''})}
        for condition in ('n', 'none', 'n = 12', 'n != 12', 'n < 12', 'n <= 12', 'n > 12', 'n >= 12', 'n ~ 12', 's = abd', 's < abd',
                          's % a*c', 's !% a?c', 'b = true', 'b != true', 'b > false', 'o.a.0 = 1', 'o = 1'):
            self.case(f'Query {condition}', {**query, 3: message(dict(enumerate(condition.split(), 1)))})
        self.case('Query of two files', {**query, 2: [fid(DOCUMENTS), fid(SMALL)]})
        self.case('Query as CSV', {**query, 4: message({2: b''})})
        self.case('Query with another cookie', {**query, 2: fid(DOCUMENTS, cookie=7)})
        self.case('Query of no file', {**query, 2: fid(ABSENT)}, says='not found')
        self.case('Query of no fid', {**query, 2: 'x'}, says='fid')

    def scrubs(self):
        for mode in range(6):
            self.case(f'ScrubVolume in mode {mode}', {1: mode, 2: FULL, 3: 1}, says='unsupported volume scrub mode')
        self.case('ScrubVolume of all', {1: 2}, view=only(1, 2, 3))
        self.case('ScrubVolume that marks', {1: 2, 2: CORRUPT, 3: 1}, view=lambda a: (a[0][3], a[0][4][-1]))
        self.case('VolumeStatus of what it marked', {1: CORRUPT}, view=only(1))

    def blob(self, index, **more):
        r, following = self.records[index:index + 2]
        return {1: NEW, 2: r.key, 3: more.get('size', len(r.body)), 4: self.dats[FULL].read_bytes()[r.offset:following.offset]}

    def writes(self):
        self.case('AllocateVolume', {1: NEW, 2: 'new', 4: '000', 8: 3})
        self.case('AllocateVolume twice', {1: NEW, 2: 'new', 4: '000', 8: 3}, says='already exists')
        self.case('AllocateVolume with a bad replication', {1: NEW + 1, 4: 'abc', 8: 3}, says='replication')
        self.case('AllocateVolume on no such disk', {1: NEW + 1, 7: 'ssd', 8: 3}, says='')
        for name, index in ('new', 0), ('again', 0), ('large', 2), ('newer', 8), ('older', 3):
            self.case(f'WriteNeedleBlob {name}', self.blob(index))
        self.case('WriteNeedleBlob of another size', self.blob(1, size=3), says='size')
        self.case('WriteNeedleBlob of a few bytes', {**self.blob(1), 4: b'abc'}, says='blob')
        self.case('VolumeStatus after the blobs', {1: NEW})
        self.reads('the blobs', *(fid(key, NEW) for key in (SMALL, NAMED, LARGE, OVERWRITTEN)))
        self.case('WriteNeedleBlob corrupt', {**self.blob(1), 4: self.blob(1)[4].replace(b'named', b'nomed')}, says='intact')
        self.case('FetchAndWriteNeedle', {1: NEW, 2: 1, 15: message({1: 'none', 2: 'none'}), 16: b''}, says='get remote client')
        for name, fids, skip in (('nothing', [], 0), ('a file', fid(SMALL, NEW), 0), ('it again', fid(SMALL, NEW), 0), ('no fid', 'x', 0),
                                 ('a manifest', fid(MANIFEST), 0), ('another cookie', fid(LARGE, NEW, 7), 0),
                                 ('any cookie', fid(LARGE, NEW, 7), 1), ('it again, with any', fid(LARGE, NEW, 7), 1),
                                 ('no volume', fid(SMALL, ABSENT), 0)):
            self.case(f'BatchDelete of {name}', {1: fids, 2: skip}, view=results)
        self.case('WriteNeedleBlob deleted', self.blob(0))
        self.reads('after the deletes', fid(SMALL, NEW), fid(LARGE, NEW))

    def marks(self):
        self.case('VolumeMarkReadonly', {1: NEW, 2: 1})
        self.case('WriteNeedleBlob read-only', self.blob(0), says='read only')
        for method in 'VolumeUnmount', 'VolumeMount':
            self.case(method, {1: NEW})
            self.case(f'VolumeStatus after {method}', {1: NEW}, view=only(1), says='not found')
        self.case('VolumeMarkWritable', {1: NEW})
        self.case('VolumeConfigure badly', {1: NEW, 2: 'abc'}, view=error_has(1, 'replication'))
        self.case('VolumeConfigure', {1: NEW, 2: '010'})
        self.case('VolumeSyncStatus after it', {1: NEW}, view=only(4))
        self.case('VolumeDelete if empty', {1: NEW, 2: 1}, says='volume not empty')
        self.case('DeleteCollection', {1: 'new'})
        self.case('DeleteCollection again', {1: 'new'})
        self.case('VolumeStatus after that', {1: NEW}, says='not found')
        self.v.delete(fid(MORTAL))  # weed's vacuum takes it for expired, since the volume has no ttl
        self.case('VacuumVolumeCompact', {1: FULL}, view=lambda _: 'done')
        self.case('VacuumVolumeCommit', {1: FULL})
        self.case('VacuumVolumeCleanup', {1: FULL})
        self.case('VolumeSyncStatus after the vacuum', {1: FULL})

    def copies(self):
        if not WEED_FETCHES:
            checks.skip('copies to weed', 'no network namespace can be made')
            return
        self.case('VolumeTailReceiver of no volume', {1: ABSENT, 4: self.source.full}, says='receiver not found volume id')
        request = {1: COPIED, 5: self.source.full}
        self.case('VolumeCopy of no volume', {**request, 1: ABSENT}, says='not found volume id')
        self.case('VolumeCopy to no such disk', {**request, 6: 'ssd'}, says='no space left')
        with socket.socket() as closed:
            closed.bind((self.v.host, 0))
            self.case('VolumeCopy from nobody', {**request, 5: '{0}:{1}.{1}'.format(*closed.getsockname())}, says='')
        self.case('VolumeCopy', request)
        self.v.write(fid(ABSENT, COPIED), b'only here')
        self.case('VolumeCopy over a copy', request)
        for suffix in '.dat', '.idx':
            self.case(f'CopyFile of the {suffix} that was copied', {1: COPIED, 2: suffix, 4: 1 << 40}, view=content_of)
        since = list(dat.records(self.dats[COPIED]))[-1].time_ns
        assert self.source.write(fid(LARGE, COPIED), self.last[LARGE].data) == 201
        assert self.source.delete(fid(SMALL, COPIED)) == 202
        self.case('VolumeTailReceiver', {1: COPIED, 2: since, 3: 1, 4: self.source.full})
        self.reads('a write in a tail', fid(LARGE, COPIED))
        self.reads('a delete in a tail', fid(SMALL, COPIED))
        self.case('VolumeDelete', {1: COPIED})

    def maintenance(self):
        self.case('GetState')
        self.case('SetState of nothing')
        self.case('SetState', {1: message({1: 1})})
        self.case('SetState with another version', {1: message({2: 9})}, says='version mismatch')
        self.s.bring_up(self.v.kill())
        self.case('GetState after a restart')
        for method, request in (('AllocateVolume', {1: NEW, 8: 3}), ('BatchDelete', {}), ('VolumeConfigure', {1: FULL, 2: '000'}),
                                ('VolumeCopy', {1: COPIED, 5: self.source.full}), ('ReceiveFile', {}), ('WriteNeedleBlob', self.blob(0)),
                                ('FetchAndWriteNeedle', {1: ABSENT}), ('CopyFile', {1: FULL, 2: '.idx', 3: ANY_REVISION}),
                                ('ScrubVolume', {1: 2, 2: CORRUPT, 3: 1}), ('DeleteCollection', {1: 'new'}),
                                *((f'VacuumVolume{x}', {1: FULL}) for x in ('Check', 'Compact', 'Commit', 'Cleanup')),
                                *((f'Volume{x}', {1: FULL}) for x in ('ConsolidateIndex', 'MarkReadonly', 'MarkWritable', 'Unmount', 'Mount',
                                                                      'Status', 'Delete'))):
            self.case(f'{method} in maintenance', request, view=lambda _: 'done', says='maintenance mode')
        self.case('SetState back', {1: message({2: 1})})
        self.case('SetState without a version', {1: b''}, view=lambda _: 'done', says='version mismatch')
        self.case('VolumeServerLeave')
        self.case('VolumeServerLeave again')
        self.seen['health after it'] = ask(self.v.volume, '/healthz')[0]


def try_all(kinds, dats):
    """The source of copies is of the other kind."""
    with MixedCluster(o.dfs, 'weed', kinds) as s:
        for volume, path in dats.items():
            for suffix in '.dat', '.idx', '.vif':
                shutil.copy(path.with_suffix(suffix), s.volume_nodes[volume == COPIED].data)
        t = Trial(s.up(), dats)
        for step in (t.volumes_that_are_not_there, t.numbers, t.files, t.tails, t.needles, t.queries, t.scrubs, t.writes, t.marks, t.copies,
                     t.maintenance):
            step()
        checks.equal('dfs ends cleanly', s.end_ours(), {0})
        return t.seen


def brief(x):
    return repr(x) if len(repr(x)) < 500 else f'{x!r:.300} ... {repr(x)[-200:]}'


with MixedCluster(o.dfs, 'dfs', ['dfs']).up() as first, ThreadPoolExecutor(2) as both:
    ours, theirs = both.map(try_all, (['dfs', 'weed'], ['weed', 'dfs']), [make_volumes(first)] * 2)
manual = pathlib.Path(ROOT, 'docs', 'man', 'dfs-seaweedfs.7').read_text().replace('\n', ' ')
for case, got in ours.items():
    want, words = DIFFERENCES.get(case, (theirs[case], ''))
    good = got == want and words in manual and (got != theirs[case]) == (case in DIFFERENCES)
    checks.ok(case, good, '' if good else f'\n   dfs  {brief(got)}\n   weed {brief(theirs[case])}')
print(f'{len(ours) - len(DIFFERENCES)} of {len(ours)} cases are to be answered alike')
checks.done()

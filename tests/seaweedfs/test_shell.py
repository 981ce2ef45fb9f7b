#!/usr/bin/env python3
"""Tests `weed shell` and `weed backup` on dfs and SeaweedFS servers, volume copies that fail, and sets with a SeaweedFS member.

With DFS_TEST_WHOLE=1 in the environment each command of the shell is tried on every mix, under both masters."""
import itertools
import os
import pathlib
import random
import select
import shutil
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checker import DONE, GONE, Request, wrong_reads
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form
from kit.dat import key_of, volume_of
from kit.grpc_client import VOLUME, message
from kit.grpcio import grpc, raw
from kit.mixed import WEED, WEED_FETCHES, MixedCluster, call, content_of, file_of, rejection
from kit.process import Process
from kit.system import free_port, temp_dir
from kit.tokens import certificates, cluster_key, write_toml
from kit.wait import eventually
from kit.workload import Caller, bytes_of

o = arguments(__doc__)
checks = Checks()
PATIENT = ['-repairDelay=1h']


def store(mix):
    """'master:server,server'."""
    master, servers = mix.split(':')
    return MixedCluster(o.dfs, master, servers.split(','), master_options=PATIENT)


def write(s, server, fid, data):
    s.wait(f'a write of {fid}', lambda: server.write(fid, data) in (201, 204))
    return data


def delete(s, server, fid):
    s.wait(f'the delete of {fid}', lambda: server.delete(fid) == 202)
    return 404


def volume_on(s, servers, volume=1, size=500):
    """Makes a volume there; {fid: what a read must bring}."""
    rng = random.Random(volume)
    for v in servers:
        call(v, 'AllocateVolume', {1: volume, 4: f'00{len(servers) - 1}', 8: 3})
    s.wait('the volume', lambda: len(s.listed(volume)) == len(servers))
    fids = [f'{volume},{key:02x}c0ffee01' for key in range(1, 13)]
    files = {fid: write(s, servers[0], fid, b'\0' + rng.randbytes(size)) for fid in fids + fids[-2:]}
    return files | {fids[-1]: delete(s, servers[0], fids[-1])}


def lies_on(c, s, servers, files, said=''):
    """It is listed there and nowhere else, has its files on each, and takes writes."""
    volume = volume_of(next(iter(files)))
    if not c.ok(f'volume {volume} is on {servers}', all(volume in v.dats() for v in servers) and 'error' not in said, said):
        return
    s.wait('the lookup', lambda: set(s.listed(volume)) == set(servers))
    for v in servers:
        s.wait('reads', lambda v=v: v.read(next(iter(files))) != 503)
        c.equal(f'wrong files on {v}', [fid for fid, want in files.items() if v.read(fid) != want], [])
    write(s, servers[-1], f'{volume},77c0ffee01', b'more')


# ---- the shell ----

def move(c, mix):
    """From the first to the last; those between have a replica, too."""
    with store(mix).up() as s:
        source, *stay, target = s.volume_nodes
        files = volume_on(s, [source, *stay])
        lies_on(c, s, [*stay, target], files, s.shell(f'volume.move -source {source.full} -target {target.full} -volumeId 1'))
        c.equal('the source has none', source.dats(), {})
        c.equal('dfs ends', s.end_ours(), {0})


def copy(c, mix):
    with store(mix).up() as s:
        a, b = s.volume_nodes
        files = volume_on(s, [a])
        said = s.shell(f'volume.copy -source {a.full} -target {b.full} -volumeId 1')
        c.ok('the new replica is equal', 'error' not in said and a.content(1) == b.content(1), said)
        lies_on(c, s, [b], files, s.shell(f'volume.delete -node {a.full} -volumeId 1'))


def balance_and_evacuate(c, mix):
    with store(mix) as s:
        s[0].options = [*s[0].options, '-volumeSizeLimitMB=1']  # the shell counts in whole volumes
        a, b = s.up().volume_nodes
        files = {volume: volume_on(s, [a], volume, 70000) for volume in range(1, 5)}
        s.wait('the heartbeats', lambda: s.shell('volume.list').count('DeleteCount:3') >= len(files))
        said = s.shell('volume.balance -apply')
        if c.ok('some have moved', a.dats() and b.dats(), said):
            lies_on(c, s, [b], files[min(b.dats())], said)
        said = s.shell(f'volumeServer.evacuate -node {a.volume} -apply')
        for of_one in files.values():
            lies_on(c, s, [b], of_one, said)


def fix_replication(c, mix):
    with store(mix).up() as s:
        a, b = s.volume_nodes
        files = volume_on(s, [a, b])
        s.bring_up(b.wipe())
        s.wait('the loss', lambda: s.listed(1) == [a] or b.dats())
        said = s.shell('volume.fix.replication -apply')
        if mix == 'dfs:dfs,dfs':  # the master may be first
            said = s.converge() and ''
        lies_on(c, s, [a, b], files, said)


def become_stale(s, v, change):
    """The server comes back with its files from before the change."""
    before = shutil.copytree(v.data, os.path.join(temp_dir(), 'before'))
    change()
    shutil.copytree(before, v.wipe().data, dirs_exist_ok=True)
    s.bring_up(v)


def no_rollback_goes_to_weed(c, mix):
    """A write through SeaweedFS has reached its own replica, and reaches ours only after another one has failed."""
    with store(mix) as s:
        ours, theirs = s.volume_nodes
        ours.options = [*ours.options, '-loops=1']  # each loop learns the make for itself
        volume_on(s.up(), s.volume_nodes)
        fid, data = '1,20c0ffee01', b'\0acknowledged'
        write(s, theirs, fid + '?type=replicate', data)
        theirs.freeze()
        c.equal('a write fails', ours.write(fid, b'\0failed'), 500)
        s.bring_up(theirs.kill())
        c.ok('the file is not deleted', s.holds(lambda: theirs.read(fid) != 404, 4))
        write(s, ours, fid, data)
        c.ok('the next write stays', s.holds(lambda: theirs.read(fid) == data, 3))


def a_rejected_write_reaches_every_replica(c):
    with store('dfs:dfs,weed').up() as s:
        ours, theirs = s.volume_nodes
        fid = next(iter(volume_on(s, s.volume_nodes)))
        theirs.freeze()
        c.equal('a write fails', ours.write(fid, b'\0failed'), 500)
        s.bring_up(theirs.kill())
        s.wait('equal replicas', lambda: ours.read(fid) == theirs.read(fid) != 404)


def a_replica_that_lacks_a_file_deletes_none(c):
    """Going back to nothing would leave a tombstone as the latest version."""
    with store('dfs:dfs,weed').up() as s:
        ours, theirs = s.volume_nodes
        volume_on(s, s.volume_nodes)
        fid = '1,20c0ffee01'
        for data in b'\0missed', b'\0missed again':  # replicas with one row each count as equal
            write(s, theirs, fid + '?type=replicate', data)
        call(theirs, 'VolumeMarkReadonly', {1: 1})
        c.ok('a write fails', ours.write(fid, b'\0failed') >= 400)
        call(theirs, 'VolumeMarkWritable', {1: 1})
        s.wait('equal replicas', lambda: ours.read(fid) == theirs.read(fid))
        c.ok('the file is there', theirs.read(fid) in (data, b'\0failed'))


def a_first_rollback_spares_a_later_write(c):
    with store('dfs:dfs,weed,dfs').up() as s, ThreadPoolExecutor(1) as pool:
        ours, theirs, slow = s.volume_nodes
        fid = next(iter(volume_on(s, s.volume_nodes)))
        slow.freeze()
        failing = pool.submit(ours.write, fid, b'\0failed')
        s.wait('its arrival', lambda: failing.done() or ours.read(fid) == theirs.read(fid) == b'\0failed')
        for v in ours, theirs:  # as a client does that writes to each replica
            data = write(s, v, fid + '?type=replicate', b'\0later')
        c.equal('the first write fails', failing.result(), 500)
        c.ok('the later one stays', s.holds(lambda: theirs.read(fid) == data, 1))


def a_put_and_a_delete_cross(c, mix):
    """Each replica gets them in another order.  SeaweedFS then drops the next delete, also towards a server of its own."""
    with store(mix).up() as s:
        first, second = s.volume_nodes
        caller, fid = Caller(s), '1,20c0ffee01'
        volume_on(s, s.volume_nodes)
        caller.put(first, fid)
        began, data, here = time.monotonic(), bytes_of(fid, 99), fid + '?type=replicate'
        c.equal('all are taken', [second.delete(here), first.write(here, data), second.write(here, data), first.delete(here)],
                [202, 201, 201, 202])
        crossed = [caller.note(Request('write', fid, 'both', began, time.monotonic(), DONE, x)) for x in (99, GONE)]
        said, left = caller.delete(first, fid).said, caller.read(second, fid).version
        c.equal('the next delete', (said[:3], left), ('404', 99 if first.weed else GONE))
        c.equal('the checker allows that', list(wrong_reads(caller.history)), [])
        if first.weed:
            caller.history.requests.remove(crossed[1])
            c.equal('but no 404 without the overlap', len(list(wrong_reads(caller.history))), 1)


def a_replaced_member_stays_out(c):
    with MixedCluster(o.dfs, 'dfs', ['dfs', 'weed'], master_options=['-repairDelay=1s']).up() as s:
        old, theirs = s.volume_nodes
        s.put(b'\0first')
        s.bring_up(new := s.add_server())
        s.wait('a set', lambda: set(s.full(1)) == {old, theirs})
        old.kill()
        s.wait('a new member', lambda: set(s.full(1)) == {theirs, new})
        data = write(s, new, '1,20c0ffee01', b'\0missed')
        s.bring_up(old)
        s.wait('its replica to be quarantined', lambda: s.command('repair', '-now') and 1 not in old.dats())  # a new replica delays that
        c.equal('it relays a read', old.read('1,20c0ffee01'), data)


def an_extra_replica_forwards_and_is_retired(c):
    """Its backfill ends when the set is whole, as that of a replacement does whose member has returned."""
    with store('dfs:dfs,weed,dfs').up() as s:
        ours, theirs, late = s.volume_nodes
        files = volume_on(s, [ours, theirs])
        s.wait('a set', lambda: len(s.full(1)) == 2)
        since = call(late, 'VolumeCopy', {1: 1, 5: ours.full})[-1][1][0]
        s.wait('three members', lambda: len(s.full(1)) == 3)
        files |= {fid: write(s, ours, fid, b'\0missed') for fid in ('1,01c0ffee01', '1,20c0ffee01')}
        files['1,02c0ffee01'] = delete(s, ours, '1,02c0ffee01')
        got = {fid: s.wait('a response', lambda fid=fid: (x := late.read(fid)) != 503 and x) for fid in files}
        c.equal('wrong files on the extra replica', [fid for fid in files if got[fid] != files[fid]], [])
        call(late, 'VolumeTailReceiver', {1: 1, 2: since, 3: 1, 4: ours.full})
        c.equal('it takes the tail of a move', live_data(late), live_data(ours))
        s.wait('its replica to be quarantined', lambda: s.command('repair', '-now') and 1 not in late.dats())
        lies_on(c, s, [ours, theirs], files)


def a_replaced_weed_is_unmounted(c):
    with MixedCluster(o.dfs, 'dfs', ['dfs', 'weed', 'dfs'], master_options=['-repairDelay=1s']).up() as s:
        ours, theirs, new = s.volume_nodes
        fid = next(iter(volume_on(s, [ours, theirs])))
        s.wait('a set', lambda: len(s.full(1)) == 2)
        theirs.kill()
        s.wait('a new member', lambda: set(s.full(1)) == {ours, new})
        data = write(s, new, fid, b'\0missed')
        s.bring_up(theirs)
        s.wait('a relayed read', lambda: theirs.read(fid) == data)
        c.ok('its files stay', 1 in theirs.dats())


def check_disk_and_scrub(c, mix):
    with store(mix).up() as s:
        a, b = s.volume_nodes
        files, new = volume_on(s, [a, b]), '1,20c0ffee01'
        become_stale(s, b, lambda: files.update({new: write(s, a, new, b'\0missed')}))
        s.converge() if mix == 'dfs:dfs,dfs' else s.wait('both', lambda: len(s.listed(1)) == 2)
        lies_on(c, s, [a, b], files, s.shell('volume.check.disk -slow -resurrectMissingNeedles -apply'))
        volume_on(s, [b], 2)
        scrub = f'volume.scrub -mode full -node {a.full},{b.full}'
        said = s.shell(scrub)
        c.ok('a scrub finds nothing', '3 volumes' in said and 'failures' not in said, said)
        dat.flip_bit(b.dats()[2], dat.last_records(b.dats()[2])[1])
        said = s.shell(scrub)
        c.ok('and then the flipped bit', 'failures on 1 volumes' in said, said)


def fsck(c, mix):
    with store(mix).up() as s:
        orphans, port, rpc = volume_on(s, s.volume_nodes), free_port(), free_port()
        s.extras.append(Process([WEED, 'filer', '-ip=127.0.0.1', f'-port={port}', f'-port.grpc={rpc}', '-master=' + s.masters,
                                 '-defaultReplicaPlacement=001', '-defaultStoreDir=' + s[0].directory], s[0].directory, 'filer'))
        filer, data = f'127.0.0.1:{port}', random.Random(1).randbytes(5000)
        s.wait('the filer', lambda: ask(filer, '/kept', 'POST', *form(data))[0] == 201)
        said = s.shell('volume.fsck -reallyDeleteFromVolume -forcePurging -cutoffTimeAgo 0s -tempPath ' + s[0].directory,
                       options=[f'-filer={filer}.{rpc}'])
        c.ok('the orphans are gone', {v.read(fid) for v in s.volume_nodes for fid in orphans} == {404}, said)
        c.equal('the file is kept', ask(filer, '/kept')[2], data)


# ---- backups and tails ----

def blob_of(server, key):
    r = dat.last_records(server.dats()[1])[key]
    return {1: 1, 2: key, 3: len(r.body), 4: content_of(call(server, 'ReadNeedleBlob', {1: 1, 3: r.offset, 4: len(r.body)}))}


def backup_misses_no_late_record(c):
    """A blob keeps its time in a managed set, so it stands behind later records."""
    with store('dfs:dfs,dfs').up() as s:
        files, directory = list(volume_on(s, s.volume_nodes)), temp_dir()
        a, b = s.listed(1)

        def late(key):
            s.wait('the blob', lambda: not rejection(a, 'WriteNeedleBlob', {**blob_of(a, 1), 2: key}))
            s.wait('its spread', lambda: key in b.content(1))

        def back_up(what):
            s.wait('a backup', lambda: 'Successfully' in s.weed('backup', '-master=' + s.masters, '-volumeId=1', '-dir=' + directory))
            c.equal(what, dat.content(pathlib.Path(directory, '1.dat')), a.content(1))

        back_up('the first backup')
        since = list(dat.records(a.dats()[1]))[-1].time_ns
        late(0x30)
        tail = call(a, 'VolumeTailSender', {1: 1, 2: since, 3: 1})
        c.equal('a tail has the late record alone', [x[1][0][11] for x in tail if 1 in x], [0x30])
        back_up('a late record')
        old = blob_of(a, 2)
        delete(s, a, files[1])
        c.ok('a blob brings no delete back', 'later' in rejection(a, 'WriteNeedleBlob', old))
        back_up('a delete')
        late(0x31)
        for v in a, b:
            s.wait('a vacuum', lambda v=v: not (rejection(v, 'VacuumVolumeCompact', {1: 1}) or rejection(v, 'VacuumVolumeCommit', {1: 1})))
        back_up('a vacuum')


# ---- copies that go wrong ----

def arriving(server):
    return sorted(x.name for x in pathlib.Path(server.data).glob('1.*'))


def only_listed_sources(c):
    with store('dfs:dfs,dfs').up() as s, socket.create_server((s.volume_nodes[0].host, 0)) as ear:
        (a, b), port = s.volume_nodes, ear.getsockname()[1]
        volume_on(s, [a])
        named = f'{a.host}:{port}.{port}'
        c.ok('no copy from a stranger', 'lists no replica' in rejection(b, 'VolumeCopy', {1: 1, 5: named}))
        c.ok('no tail', 'lists no replica' in rejection(a, 'VolumeTailReceiver', {1: 1, 3: 1, 4: named}))
        c.ok('no fetch',
             'does not connect to addresses' in rejection(a, 'FetchAndWriteNeedle', {1: 1, 6: message({1: f'{a.host}:{port}', 3: port})}))
        c.ok('none from itself', 'own source' in rejection(a, 'VolumeCopy', {1: 1, 5: a.full}))
        c.equal("the gRPC port is the master's", rejection(b, 'VolumeCopy', {1: 1, 5: f'{a.volume}.{port}'}), '')
        c.ok('the source stays listed', a in s.listed(1))
        c.equal('nobody has come', select.select([ear], [], [], 0)[0], [])
        volume_on(s, [a, b], 2)
        s.wait('a managed set', lambda: not rejection(a, 'VolumeSyncStatus', {1: 2}) and a.sets()[2]['Role'] == 'full')
        s[0].kill()
        s.wait('the end of the lease', lambda: not a.sets()[2]['Leased'])
        c.ok('a member in doubt is no source', 'no lease from the leader' in rejection(a, 'CopyFile', {1: 2, 2: '.dat', 4: 8}))


def a_new_replica_is_not_over_replication(c):
    """The leader may hear of it while it is still being opened."""
    with store('dfs:dfs,dfs').up() as s:
        a, b = s.volume_nodes
        for volume in range(1, 11):
            volume_on(s, [a], volume)
            call(b, 'VolumeCopy', {1: volume, 5: a.full})
        c.ok('all count', s.wait('ten sets of two', lambda: [len(x['Full']) for x in s.sets().values()] == [2] * 10))


def failed_volume_copies_leave_nothing(c):
    with store('dfs:dfs,dfs').up() as s, ThreadPoolExecutor(1) as pool:
        a, b = s.volume_nodes
        files = volume_on(s, [a])
        for stop in b.kill, b.end:
            slow = pool.submit(rejection, b, 'VolumeCopy', {1: 1, 5: a.full, 7: 1})
            s.wait('its files', lambda: len(arriving(b)) == 3)
            c.ok('a second replica at once', 'already being copied' in rejection(b, 'VolumeCopy', {1: 1, 5: a.full}))
            c.ok(f'{stop.__name__} ends the call', stop() in (b, 0) and slow.result())
            s.bring_up(b)
            c.equal('and nothing is left', arriving(b), [])
        dat.flip_bit(a.dats()[1], dat.last_records(a.dats()[1])[3])
        c.ok('a corrupt record is named', 'needle 3 is corrupt' in rejection(b, 'VolumeCopy', {1: 1, 5: a.full}) and not arriving(b))
        files['1,03c0ffee01'] = delete(s, a, '1,03c0ffee01')
        c.equal('a dead one does not count', rejection(b, 'VolumeCopy', {1: 1, 5: a.full}), '')
        s.wait('the delete', lambda: not rejection(a, 'VolumeDelete', {1: 1}))
        b.kill()
        for suffix in 'idx', 'vif':  # as a crash behind the first rename leaves them
            pathlib.Path(b.data, f'1.{suffix}').rename(pathlib.Path(b.data, f'1.arriving-{suffix}'))
        s.bring_up(b)
        c.ok('the renames are finished', 'arriving' not in str(arriving(b)) and ".idx' is missing" not in b.log_text(), arriving(b))
        lies_on(c, s, [b], files)


class Liar(grpc.GenericRpcHandler):
    """Responds with these files, whatever it is asked for."""

    def __init__(self, files):
        self.files, self.status = files, message({3: len(files['.idx']), 5: len(files['.dat'])})

    def service(self, details):
        def respond(request, _):
            yield self.status if details.method != VOLUME + 'CopyFile' else message({1: self.files[request[4:8].decode()], 2: 1})
        return grpc.unary_stream_rpc_method_handler(respond, raw, raw)


def a_source_that_sends_garbage(c):
    """The listed server has its gRPC port on another address, and a mock stands in its place."""
    with store('dfs:dfs,dfs').up() as s:
        a, b = s.volume_nodes
        volume_on(s, [a])
        good = {x: file_of(a, 1, x) for x in ('.dat', '.idx', '.vif')}
        a.kill().options.append('-ip.bind.cluster=127.0.0.2')
        s.bring_up(a)
        liar = Liar(good)
        mock = grpc.server(ThreadPoolExecutor(2), [liar])
        mock.add_insecure_port(f'{a.host}:{a.grpc}')
        mock.start()
        s.wait('the volume', lambda: s.listed(1))
        for suffix, bad, words in (('.dat', good['.dat'][:-8], 'shorter'), ('.dat', good['.dat'] * 2, 'more data'), ('.vif', b'[', '.vif'),
                                   ('.dat', good['.dat'][::-1], 'no valid superblock'), ('.idx', b'\1' * len(good['.idx']), 'corrupt')):
            liar.files = good | {suffix: bad}
            said = rejection(b, 'VolumeCopy', {1: 1, 5: a.full})
            c.ok(f'{suffix}: {words}', words in said and not arriving(b), said)
        mock.stop(0)
        c.equal('dfs ends', s.end_ours(), {0})


# ---- SeaweedFS as a member ----

def live_data(server):
    return {key: r.data for key, r in server.content(1).items()}


def a_stale_member_is_repaired(c, mix):
    with store(mix).up() as s:
        a, *_, b = s.volume_nodes
        files = volume_on(s, s.volume_nodes)

        def change():
            for fid, size in ('1,01c0ffee01', 501), ('1,02c0ffee01', 9), ('1,20c0ffee01', 9):  # the first keeps its size
                files[fid] = write(s, a, fid, b'\0' + random.Random(7).randbytes(size - 1))
            files['1,03c0ffee01'] = delete(s, a, '1,03c0ffee01')
        become_stale(s, b, change)
        s.wait('the repair', lambda: live_data(b) == {key_of(fid): data for fid, data in files.items() if data != 404})
        lies_on(c, s, s.volume_nodes, files)
        c.equal('dfs ends', s.end_ours(), {0})


def repairs_revert_no_write(c, mix):
    """A client overwrites and deletes the very files that are being repaired."""
    with store(mix).up() as s:
        (a, b), rng = s.volume_nodes, random.Random(3)
        files, fids = volume_on(s, [a, b]), [f'1,{key:04x}c0ffee01' for key in range(256, 856)]

        def write_all():
            files.update({fid: write(s, a, fid, b'\0' + rng.randbytes(9)) for fid in fids})

        def one_more():
            if not fids:
                return True
            fid, v = fids.pop(rng.randrange(len(fids))), rng.choice([a, b])
            files[fid] = write(s, v, fid, b'\0' + rng.randbytes(9)) if rng.random() < 0.5 else delete(s, v, fid)
            on_disk = live_data(b)
            return all(on_disk.get(key_of(x)) == files[x] for x in fids)  # the repair has reached every file that is left
        write_all()
        become_stale(s, b, write_all)
        s.wait('repairs among the writes', one_more)
        s.wait('the last word', lambda: live_data(b) == {key_of(fid): data for fid, data in files.items() if data != 404})
        lies_on(c, s, [a, b], files)


def a_vacuumed_delete_is_not_brought_back(c, mix):
    with store(mix).up() as s:
        a, b = s.volume_nodes
        fid = next(iter(volume_on(s, [a, b])))

        def change():
            delete(s, a, fid)
            s.wait('a vacuum', lambda: not (rejection(a, 'VacuumVolumeCompact', {1: 1}) or rejection(a, 'VacuumVolumeCommit', {1: 1})))
        become_stale(s, b, change)
        s.wait('the comparison', lambda: s.replica_status().get('Differing'))
        c.ok('the decision is logged', eventually(lambda: 'deleted before a vacuum' in a.log_text() + b.log_text()))
        c.equal('it stays deleted', a.read(fid), 404)


def with_certificates_and_a_key(c):
    with MixedCluster(o.dfs, 'dfs', [], master_options=[*PATIENT, '-pulseSeconds=5']) as s:
        a, b = s.add_server(host='127.0.0.1'), s.add_server(host='127.0.0.1').become_weed(WEED)
        sections = certificates(s[0].directory) | cluster_key(s[0].directory)
        for n in s.everybody():
            write_toml(n.directory, sections)
        fid = s.up().assign()[0]
        volume = volume_of(fid)
        become_stale(s, b, lambda: write(s, a, fid, b'\0missed'))
        s.wait('the repair', lambda: b.read(fid) == b'\0missed')
        target = s.add_server(host='127.0.0.1')
        write_toml(target.directory, sections)
        s.bring_up(target)
        c.ok('a caller without either is rejected', rejection(target, 'VolumeCopy', {1: volume, 5: b.full}))
        lies_on(c, s, [a, target], {fid: b'\0missed'}, s.shell(f'volume.move -source {b.full} -target {target.full} -volumeId {volume}'))


def mixes(servers):
    return [f'{master}:{",".join(kinds)}' for master, *kinds in itertools.product(('dfs', 'weed'), repeat=servers + 1) if 'dfs' in kinds]


if os.environ.get('DFS_TEST_WHOLE'):
    cases = [*itertools.product((move, copy, balance_and_evacuate, fix_replication, check_disk_and_scrub, fsck), mixes(2)),
             *((move, mix) for mix in mixes(3)), (a_vacuumed_delete_is_not_brought_back, 'dfs:dfs,weed'),
             (repairs_revert_no_write, 'dfs:dfs,weed'), (repairs_revert_no_write, 'dfs:weed,dfs'), with_certificates_and_a_key]
else:
    cases = [a_rejected_write_reaches_every_replica, a_replaced_member_stays_out, an_extra_replica_forwards_and_is_retired,
             a_replaced_weed_is_unmounted,
             (move, 'dfs:dfs,dfs'), (move, 'dfs:dfs,weed'), backup_misses_no_late_record, only_listed_sources,
             failed_volume_copies_leave_nothing,
             (move, 'dfs:dfs,weed,dfs'), a_first_rollback_spares_a_later_write, a_replica_that_lacks_a_file_deletes_none,
             *((no_rollback_goes_to_weed, mix) for mix in ('dfs:dfs,weed', 'weed:dfs,weed')),
             *((a_put_and_a_delete_cross, mix) for mix in ('dfs:weed,weed', 'dfs:dfs,weed')),
             a_new_replica_is_not_over_replication, a_source_that_sends_garbage, (a_vacuumed_delete_is_not_brought_back, 'dfs:weed,dfs'),
             *((a_stale_member_is_repaired, mix) for mix in ('dfs:dfs,dfs,weed', 'dfs:weed,dfs'))]
if not WEED_FETCHES:
    checks.skip('copies to weed', 'no network namespace can be made')
    cases = [x for x in cases if callable(x) or not x[1].endswith('weed')]
run_cases(checks, cases, 10)
checks.done()

#!/usr/bin/env python3
"""Tests what reads a coded volume as if it were an ordinary one: backup, SeaweedFS's calls, `dfs ls`, undo and purge.
scale: every
sim: yes"""
import contextlib
import os
import pathlib
import random
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, form
from kit.dat import key_of
from kit.erasure.cluster import COLLECTION, CodedCluster
from kit.erasure.files import BLOCK_BYTES
from kit.grpc_client import VOLUME, Code, Peer, RpcError, fields_of, message
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
seed = seed_of('coded tools')

ANY_REVISION, TO_THE_END = (1 << 32) - 1, 1 << 62


def live_data(path):
    last = dat.last_records(path)
    return {key: last[key].data for key in dat.content(path)}


def by_key(files):
    return {key_of(fid): data for fid, data in files.items() if data != 404}


def change_some(s, rng, files):
    """The files are coded, but too small for their garbage to cause another encoding."""
    deleted, overwritten = rng.sample([fid for fid, data in files.items() if data != 404 and 256 < len(data) < 5000], 2)
    s.delete(deleted)
    files[deleted], files[overwritten] = 404, rng.randbytes(1000)
    s.overwrite(overwritten, files[overwritten])


def backup(s, directory):
    """The bytes that were fetched."""
    return sum(map(int, re.findall(r'(\d+) bytes\.', s.must('backup', directory))))


def a_backup_holds_whole_records(c):
    rng, directory = random.Random(seed), temp_dir()
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.fill(rng, [1, 1_300_000, *(rng.randrange(200, 900) for _ in range(270))])
        path = pathlib.Path(directory, f'{COLLECTION}_{volume_id}.dat')
        backup(s, directory)
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id)
        c.ok('encoding costs a backup little', backup(s, directory) < 50_000)
        c.ok('the same records', live_data(path) == by_key(files))
        change_some(s, rng, files)
        backup(s.converge(), directory)
        c.ok('later changes', live_data(path) == by_key(files))
        next(x.server for x in s.shards() if x.number < 2).kill()
        directory = temp_dir()
        backup(s, directory)
        c.ok('a first backup without a shard', live_data(pathlib.Path(directory, path.name)) == by_key(files))
    home = temp_dir()
    c.equal('it is restored', run([o.dfs, 'restore', directory, '-dir=' + home])[0], 0)
    c.ok('as an ordinary volume', live_data(pathlib.Path(home, path.name)) == by_key(files))


def seaweedfs_calls_see_an_ordinary_volume(c):
    rng = random.Random(seed)
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(rng, '2+1')
        change_some(s, rng, files)
        server = s.converge().full(volume_id)[0]
        with Peer(f'{server.host}:{server.grpc}') as peer:
            def stream(name, fields):
                def once():
                    with contextlib.suppress(RpcError):
                        return [[fields_of(m) for m in peer.stream(VOLUME + name, iter([message(fields)]))]]
                return s.wait(name, once)[0]

            def copy(suffix, start=0, stop=TO_THE_END):
                request = {1: volume_id, 2: suffix, 3: ANY_REVISION, 4: stop, 1170: start}
                return b''.join(m.get(1, [b''])[0] for m in stream('CopyFile', request))

            def records_of(data):
                path = pathlib.Path(temp_dir(), '1.dat')
                path.write_bytes(data)
                return live_data(path)
            whole, index = copy('.dat'), copy('.idx')
            status = stream('ReadVolumeFileStatus', {1: volume_id})[0]
            c.equal('the version and the sizes', (whole[0], status[5], status[3]), (3, [len(whole)], [len(index)]))
            c.ok('the records', records_of(whole) == by_key(files))
            for suffix, data in (('.dat', whole), ('.idx', index)):
                cuts = [(3, 11), *(sorted(rng.sample(range(len(data)), 2)) for _ in range(10))]
                c.equal(f'parts of the {suffix}', [(a, b) for a, b in cuts if copy(suffix, a, b) != data[a:b]], [])
            increment = b''.join(m[1][0] for m in stream('VolumeIncrementalCopy', {1: volume_id}))
            c.ok('an incremental copy', increment == whole[8:])
            tail = b''.join(m[1][0] + m[2][0] for m in stream('VolumeTailSender', {1: volume_id, 3: 1}) if 1 in m)
            c.ok('a tail', tail == whole[8:])
            c.ok('all needles', {m[2][0]: m[5][0] for m in stream('ReadAllNeedles', {1: volume_id})} == by_key(files))


def ls_undo_and_purge(c):
    rng = random.Random(seed)
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.fill(rng, [5000] * 4 + [200_000])
        named, undone, secret, kept, _ = files
        upload = form(files[named], 'plan.xyz')
        s.wait('an upload', lambda: ask(s.reader(volume_id).volume, '/' + named, 'POST', *upload)[0] in (201, 204))
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id)
        listing = s.must('ls', f'-collection={COLLECTION}', '-json')
        c.ok('ls has all files, and a name from the shards', all(x in listing for x in [*files, 'plan.xyz']), listing)

        for fid in (undone, secret, kept):
            s.delete(fid)
        s.wait('readDeleted', lambda: ask(s.full(volume_id)[0].volume, f'/{undone}?readDeleted=true')[::2] == (200, files[undone]))
        s.must('undo', undone)
        c.equal('undo', s.wrong_files({undone: files[undone], secret: 404}), {})

        c.ok('a shard has the deleted file', s.files_with(files[secret]))
        former = s.shard_sets()
        replica = s.full(volume_id)[0]
        with Peer(f'{replica.host}:{replica.grpc}') as peer:
            c.ok('a caller that has not replaced the shards is refused', peer.code('/dfs_pb.Attic/Purge', message({1: volume_id})) != Code.OK)
        c.ok('a dry run', 'would be encoded again' in s.must('purge', '-dryRun', secret) and s.shard_sets() == former)
        holder = next(v for v in s.servers() if v not in s.full(volume_id))
        holder.kill()
        c.equal('a purge without a holder fails', s.tool('purge', secret)[0], 1)
        holder.start()
        s.must('purge', secret)
        c.equal('no file has it after a purge', s.files_with(files[secret]), [])
        s.wait_shards('2+1', other_than=former)
        s.must('undo', kept)
        c.equal('other deleted files are kept', s.wrong_files(files | {secret: 404}), {})

        s.delete(kept)
        s.set_code('none')
        s.wait_decoded(volume_id)
        s.wait_no_shards()
        s.must('purge', kept)
        c.equal('a purge after decoding finds the retired shards', s.files_with(files[kept]), [])


def a_deleted_collection_returns_or_is_purged(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1')

        def drop():
            s.wait('the delete', lambda: 200 <= ask(s.leader().master, f'/col/delete?collection={COLLECTION}', 'POST')[0] < 300)
            s.wait('the replicas to go', lambda: not s.replicas(volume_id))
            s.wait_no_shards()
        drop()
        s.must('undo', f'-collection={COLLECTION}')
        c.equal('after an undo', s.wrong_files(files), {})
        s.wait_coded(volume_id)
        s.wait_shards('2+1')
        drop()
        c.ok('the shards are retained', s.files_with(max(files.values(), key=len)))
        s.must('purge', f'-collection={COLLECTION}')
        c.equal('after a purge', [path for data in files.values() if len(data) > 64 for path in s.files_with(data)], [])


def a_lost_block_costs_a_backup_only_its_files(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1', sizes=[20_000] * 40)
        shards, directory = s.shards()[::2], temp_dir()
        for step in (lambda x: x.server.freeze(), lambda x: x.flip_bit(2 * BLOCK_BYTES), lambda x: x.server.thaw()):
            for shard in shards:
                step(shard)
        path = pathlib.Path(directory, f'{COLLECTION}_{volume_id}.dat')
        said = s.wait('a backup', lambda: ((r := s.tool('backup', directory))[0] == 0 or 'no intact replica' in r[1]) and path.exists() and r,
                      explain=lambda: s.tool('backup', directory)[1])
        c.ok('the backup reports corruption', said[0] != 0 and 'no intact replica' in said[1], said)
        saved = path.read_bytes()
        c.equal('the files that touch the block', [i for i, data in enumerate(files.values()) if data not in saved], [6, 7, 8, 9])


run_cases(checks, [a_backup_holds_whole_records, seaweedfs_calls_see_an_ordinary_volume, ls_undo_and_purge,
                   a_deleted_collection_returns_or_is_purged, a_lost_block_costs_a_backup_only_its_files], 2)
checks.done()

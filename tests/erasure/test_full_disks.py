#!/usr/bin/env python3
"""One server's disk is full while a volume waits for its conversion, or for a re-encode that needs this server's stale replica.  That
server must accept writes again without a command.  A decode that the policy asks for leaves -clientRoom.
sim: yes"""
import contextlib
import os
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import get, metric
from kit.dat import volume_of
from kit.erasure.cluster import COLLECTION, CodedCluster
from kit.full_store import MIB, use_private_mounts
from kit.system import small_disk

DISK_MIB = 64


def rollbacks(s):
    return sum(metric(v.volume, 'SeaweedFS_volumeServer_handler_total', {'type': 'undo'}) for v in s.volume_nodes)


def is_rejected_for_space(v, fid):
    status, _, body = get(f'http://{v.volume}/{fid}', method='PUT', data=b'x')
    return status >= 500 and b'space' in body


def late_writes_fill_a_disk(c, encoded_mib, ends_coded):
    """The fewer bytes were encoded, the less the conversion frees.  If that is too little for new shards, the volume is decoded."""
    noise = random.Random(1).randbytes(2 * MIB)
    with small_disk(f'{DISK_MIB}m') as disk, CodedCluster(o.dfs, 1, 3, ['-minReplicas=majority'], ['-minFreeSpace=auto', '-loops=1']) as s:
        small = s.volume_nodes[0]
        small.data = disk
        first, _ = s.up().requires('majority').assign('002', f'collection={COLLECTION}&count={DISK_MIB}')
        volume_id, fids = volume_of(first), [first, *(f'{first}_{i}' for i in range(1, DISK_MIB))]
        content = {fid: noise[i:i + MIB] for i, fid in enumerate(fids)}
        s.converge()
        for fid in fids[:encoded_mib]:
            s.overwrite(fid, content[fid])
        # A conversion fails, and is repeated, while a directory has the name of its new file.
        obstacles = [path.with_suffix('.cpd') for path in s.replicas(volume_id).values()]
        for path in obstacles:
            path.mkdir()
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait('the conversion', lambda: s.ask_leader(f'/ec/status?volume={volume_id}').get('Volume', {}).get('Stage') == 'converting')
        (first_set,), files = s.shard_sets(), {fid: content[fid] for fid in fids[:encoded_mib]}
        for fid in fids[encoded_mib:]:
            s.wait('a write, or a full disk', lambda f=fid: small.write(f, content[f]) in (201, 204) and files.setdefault(f, content[f]) or
                   any(small.low_directories().values()))
            if fid not in files:
                break
        c.ok('the disk is full', len(files) < DISK_MIB)
        s.delete(fid)  # if its rollback has timed out, the live data would no longer fit
        for v, unused in zip(s.volume_nodes, reversed(fids), strict=False):
            s.wait('a write that is rejected for lack of space', lambda v=v, f=unused: is_rejected_for_space(v, f))
        before = rollbacks(s)
        c.equal('servers that accept an overwrite', [v for v in s.volume_nodes if v.write(first, b'new') < 500], [])
        c.equal('rollbacks, once the full member is known', rollbacks(s) - before, 0)
        c.equal('the full replica stays in sync', set(s.full(volume_id)), set(s.volume_nodes))
        for path in obstacles:
            path.rmdir()
        s.wait('space', small.has_space, explain=s.describe_coding)
        if first_set not in s.shard_sets([small]):  # while the ballast is released, the conversion alone may free enough
            (s.wait_coded if ends_coded else s.wait_decoded)(volume_id)
        s.overwrite(first, b'new')
        c.equal('wrong files', s.wrong_files({**files, first: b'new', fid: 404}, [small]), {})


def a_stale_replica_returns_to_a_full_disk(c):
    """Only a re-encode frees the space of the deleted files, and it waits until the replica has the overwrite that it has missed."""
    rng = random.Random(2)
    with small_disk(f'{DISK_MIB}m') as disk, CodedCluster(o.dfs, 1, 3, ['-minReplicas=majority'], ['-minFreeSpace=auto']) as s:
        small = s.volume_nodes[0]
        small.data = disk
        volume_id, files = s.up().requires('majority').fill(rng, [MIB] * 16, '002')
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id)
        old_sets = s.wait_shards('2+1')
        small.kill()
        overwritten, *deleted = list(files)[:13]
        files |= {overwritten: rng.randbytes(MIB // 2), **dict.fromkeys(deleted, 404)}
        s.overwrite(overwritten, files[overwritten])
        for fid in deleted:
            s.delete(fid)
        with open(os.path.join(disk, 'filler'), 'wb') as f:  # the reserve is a shard of 8 MiB and half of -minFreeSpace
            os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(disk).free - 12 * MIB)
        small.start()
        s.wait_shards('2+1', other_than=old_sets)
        s.converge().wait('space', small.has_space, explain=s.describe_coding)
        c.equal('wrong files', s.wrong_files(files, [small]), {})


def a_decode_leaves_room_for_clients(c):
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk(f'{DISK_MIB}m')) for _ in range(3)]
        s = stack.enter_context(CodedCluster(o.dfs, 1, 3, ['-clientRoom=50'], ['-minFreeSpace=auto']))
        for node, disk in zip(s.volume_nodes, disks, strict=True):
            node.data = disk
        volume_id, files = s.up().fill(random.Random(3), [MIB] * 4, '002')
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id)
        filler = os.path.join(disks[0], 'filler')
        free_bytes = (DISK_MIB // 8 + 6) * MIB  # the reserve, and less than half of the capacity beside the decode
        with open(filler, 'wb') as f:
            os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(filler).free - free_bytes)
        s.wait('a heartbeat', lambda: min(d['FreeBytes'] for d in s.ask_leader('/disk/ls')['Disks']) < free_bytes + MIB)
        s.set_code('none')
        s.wait('the decode to wait', lambda: 'beyond -clientRoom' in s.describe_coding(), explain=s.describe_coding)
        os.unlink(filler)
        s.wait_decoded(volume_id)
        c.equal('wrong files', s.wrong_files(files, s.volume_nodes[:1]), {})


o = arguments(__doc__)
checks = Checks()
if not use_private_mounts():
    checks.skip_all('small file systems need root')
run_cases(checks, [(late_writes_fill_a_disk, 14, True), (late_writes_fill_a_disk, 8, False), a_stale_replica_returns_to_a_full_disk,
                   a_decode_leaves_room_for_clients], at_once=3)
checks.done()

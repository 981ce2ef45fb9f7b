#!/usr/bin/env python3
"""A cluster that the real `weed shell` has erasure-coded, with deletes, is exchanged for dfs node by node, and then adopted.  Every
server gives every file after each step.  SeaweedFS copies no shard from a loopback address, so the test spreads the files itself.
tier: slow"""
import os
import pathlib
import random
import shutil
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.client import ask
from kit.cluster import SERVER_OPTIONS, ReplicaCluster
from kit.dat import volume_of
from kit.erasure.legacy import shard_files, wrong_files
from kit.grpc_client import MASTER, Code, Peer, fields_of, message
from kit.system import run, weed_binary
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
c = Checks()
rng = random.Random(seed_of('weed exchange'))
WEED = weed_binary()


def shards_known(s, volume_id):
    with Peer(f'{s[0].host}:{s[0].grpc}') as peer:
        call = MASTER + 'LookupEcVolume', message({1: volume_id})
        return sum(2 in fields_of(x) for x in peer.unary(*call).get(2, [])) if peer.code(*call) == Code.OK else 0


def check_all(what, s, files):
    """A SeaweedFS server may serve a file whose delete another one has recorded, so only dfs is asked for those."""
    for v in s.volume_nodes:
        wanted = {fid: x for fid, x in files.items() if v.dfs != WEED or x != 404}
        good = eventually(lambda v=v, wanted=wanted: not wrong_files(v, wanted))
        c.ok(f'{what}: {v.name} gives every file', good, '' if good else wrong_files(v, wanted))


def delete_some(server, files, count):
    """SeaweedFS fails a delete that it must record at a dfs holder.  Returns how many it has acknowledged."""
    chosen = rng.sample([fid for fid, x in files.items() if x != 404], count)
    done = [fid for fid in chosen if server.delete(fid) in (200, 202)]
    files |= dict.fromkeys(done, 404)
    for fid in set(chosen) - set(done):
        del files[fid]  # it may have been recorded all the same
    return len(done)


with ReplicaCluster(o.dfs, servers=4) as s:
    master, servers = s[0], s.volume_nodes
    master.dfs, master.options = WEED, ['-volumeSizeLimitMB=64', '-telemetry=false', '-peers=none']
    for v in servers:
        v.become_weed(WEED)
    master.start().wait('the master', lambda: master.status().get('IsLeader'))
    first = servers[0].start()
    s.wait('a volume', lambda: master.get('/vol/grow?collection=cold&count=1').get('count'))
    files = {}
    for size in [*(rng.randint(1, 20_000) for _ in range(30)), *(rng.randint(400_000, 900_000) for _ in range(18))]:
        fid = s.wait('an id', lambda: master.assign('collection=cold').get('fid'))
        files[fid] = rng.randbytes(size)
        assert first.write(fid, files[fid]) == 201
    [volume_id] = {volume_of(fid) for fid in files}
    c.equal('weed deletes before the encoding', delete_some(first, files, 3), 3)
    shell = subprocess.run([WEED, 'shell', '-master=' + master.full], input=f'lock\nec.encode -volumeId={volume_id} -force\nunlock\nexit\n',
                           capture_output=True, text=True, timeout=PATIENCE_S)
    c.ok('weed encodes the volume', len(shard_files(first)) > 14 and not first.dats(), (shell.stdout + shell.stderr)[-500:])
    first.end()
    for path in sorted(pathlib.Path(first.data).glob(f'cold_{volume_id}.*')):
        if not path.suffix[3:].isdigit():
            for v in servers[1:]:
                shutil.copy(path, v.data)
        elif (holder := servers[int(path.suffix[3:]) % len(servers)]) is not first:
            shutil.move(path, holder.data)
    s.start()
    s.wait('all shards', lambda: shards_known(s, volume_id) == 14)
    check_all('SeaweedFS', s, files)
    c.equal('weed deletes from the shards', delete_some(servers[1], files, 8), 8)

    for v in servers:
        v.end()
        if v is servers[1]:
            c.ok('with a holder down, dfs reconstructs from weed', eventually(lambda: not wrong_files(first, files)))
        v.dfs, v.options, v.weed, v.reports_to_leader_only = o.dfs, SERVER_OPTIONS, None, False
        v.start()
        s.wait('its shards', lambda v=v: v.is_loaded() and shards_known(s, volume_id) == 14)
        check_all(f'{v.name} runs dfs', s, files)
        if v is first:
            print('# deletes that weed acknowledged beside dfs:', delete_some(servers[3], files, 6))
            check_all('after further deletes', s, files)
        if v is servers[2]:
            master.end()
            master.wipe()
            master.dfs, master.options = o.dfs, ['-volumeSizeLimitMB=64']  # SeaweedFS needs the default heartbeat interval
            master.start()
            s.wait('the shards at the new master', lambda: shards_known(s, volume_id) == 14)
            check_all('the master runs dfs', s, files)
            dry_run = [o.dfs, 'ec', 'adopt', '-master=' + s.masters, '-collection=cold', '-replication=001', '-dryRun']
            c.ok('a SeaweedFS holder would block the adoption', eventually(lambda: f'{servers[3].volume} does not run' in run(dry_run)[1]))

    s.up()
    status, text = run([o.dfs, 'ec', 'adopt', '-master=' + s.masters, '-collection=cold', '-replication=001'], 4 * PATIENCE_S)
    c.ok('the adoption ends', status == 0, text)
    s.converge()
    c.equal('the volume has two replicas, and no shards', (len(s.full(volume_id)), [x for v in servers for x in shard_files(v)]), (2, []))
    check_all('adopted', s, files)
    c.ok('it accepts deletes', eventually(lambda: delete_some(s.full(volume_id)[0], files, 1)))
    check_all('after a delete', s, files)
    c.equal('the master redirects to it', ask(master.master, '/' + next(iter(files)))[0], 308)
    c.equal('SIGTERM', s.end(), {})
c.done()

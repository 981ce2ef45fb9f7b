#!/usr/bin/env python3
"""A flipped bit in a superblock or a side file does not outvote the Raft log and the other replicas.
sim: yes"""
import json
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.grpc_client import VOLUME, Peer, message
from kit.nbd import Registers
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
DATA = b'acknowledged'


def flip(path, at, mask):
    content = bytearray(path.read_bytes())
    content[at] ^= mask
    path.write_bytes(content)


def start_first(s, first):
    """Starts the cluster so that the leader hears that server's volumes before those of the others."""
    s[0].start()
    first.start()
    s.wait('its volumes', lambda: all(first in s.listed(x) for x in first.dats()))
    return s.up()


def replications(s):
    return {volume_id: (x['Replication'], len(x['Full'])) for volume_id, x in s.sets().items()}


def the_vif_repairs_the_superblock(c):
    fields = {'replication': ('', 1, 2), 'placement': ('', 1, 0x80), 'ttl': ('&ttl=5d', 2, 4), 'unit': ('&ttl=5d', 3, 2),
              'longer': ('&ttl=5d', 2, 8), 'extra': ('', 7, 8), 'end': ('', 6, 0x80)}
    with ReplicaCluster(o.dfs, 1, 3).up() as s:
        fids = {name: s.put(DATA, '002', f'collection={name}{ttl}') for name, (ttl, _, _) in fields.items()}
        victim = s.converge().volume_nodes[0]
        s.end()
        dats = {name: victim.dats()[volume_of(fid)] for name, fid in fids.items()}
        before = {name: (path.read_bytes(), path.stat().st_ino) for name, path in dats.items()}
        for name, (_, at, mask) in fields.items():
            flip(dats[name], at, mask)
        victim.start().wait_loaded()
        c.equal('the files are repaired without a peer', [x for x in dats if dats[x].read_bytes() != before[x][0]], [])
        s.up().converge()
        c.equal('the sets are as before', set(replications(s).values()), {('002', 3)})
        c.equal('the blobs are served', {v.read(fid) for v in s.volume_nodes for fid in fids.values()}, {DATA})
        c.ok('the log names the files', all(f"superblock of '{path}'" in victim.log_text() for path in dats.values()))


def the_log_outvotes_an_unverified_superblock(c):
    with ReplicaCluster(o.dfs, 1, 3).up() as s:
        volume_id = volume_of(s.put(DATA, '002'))
        victim = s.converge().volume_nodes[0]
        s.end()
        vifs = {v: v.dats()[volume_id].with_suffix('.vif') for v in s.volume_nodes}
        for path in vifs.values():  # as another program writes them
            path.write_text(json.dumps(json.loads(path.read_text())))
        flip(victim.dats()[volume_id], 1, 2)
        start_first(s, victim)
        s.wait('all replicas', lambda: len(s.listed(volume_id)) == 3)
        c.ok('the set keeps its replication', s.holds(lambda: replications(s) == {volume_id: ('002', 3)}, 3), replications(s))
        s.end()
        for path in vifs.values():
            path.write_text(json.dumps({**json.loads(path.read_text()), 'replication': '001'}))
        s.up().wait('the change that all replicas agree on', lambda: replications(s)[volume_id][0] == '001')


def the_scrub_protects_an_older_volume(c):
    with ReplicaCluster(o.dfs, 1, 2).up() as s:
        volume_id = volume_of(s.put(DATA))
        vif = s.converge().volume_nodes[0].dats()[volume_id].with_suffix('.vif')
        protected = vif.read_text()
        vif.write_text(protected.rstrip())
        status, text = run([o.dfs, 'scrub', '-master=' + s.masters])
        c.ok('the checksum is back', s.wait('a change', lambda: vif.read_text() != protected.rstrip() and vif.read_text(), 30,
                                            lambda: f'{status} {text}') == protected)


def two_replicas_outvote_an_unverified_ttl(c):
    with ReplicaCluster(o.dfs, 1, 3).up() as s:
        fid = s.put(DATA, '002', 'ttl=5d')
        victim, *others = s.converge().volume_nodes
        s.end()
        dat = victim.dats()[volume_of(fid)]
        dat.with_suffix('.vif').unlink()
        flip(dat, 2, 4)
        start_first(s, victim)
        s.wait('the intact replicas', lambda: set(others) <= set(s.listed(volume_of(fid))), 60)
        s.wait('their blob', lambda: [v.read(fid) for v in others] == [DATA] * 2, 60)
        status, text = run([o.dfs, 'status', '-master=' + s.masters])
        c.ok('the damaged one does not count', status != 0 and victim not in s.listed(volume_of(fid)), text)
        c.ok('the log names it', f'volume server {victim.volume}: its volume' in s[0].log_text())


def a_wrong_version_or_revision_is_healed(c):
    with ReplicaCluster(o.dfs, 1, 3, ['-repairDelay=5s']).up() as s:
        fids = {(at, mask): s.put(DATA, '002', f'collection=c{at}x{mask}') for at, mask in ((0, 1), (0, 0x10), (4, 0x40), (5, 1))}
        victim = s.converge().volume_nodes[0]
        s.end()
        for (at, mask), fid in fids.items():
            flip(victim.dats()[volume_of(fid)], at, mask)
        s.up().converge()
        c.equal('the blobs are served', {v.read(fid) for v in s.volume_nodes for fid in fids.values()}, {DATA})
        c.equal('and can be deleted', {s.wait('a delete', lambda fid=fid: victim.delete(fid) == 202) for fid in fids.values()}, {True})


def a_backup_corrects_its_files(c):
    with ReplicaCluster(o.dfs, 1, 2).up() as s:
        fid, backup = s.put(DATA), pathlib.Path(temp_dir())
        c.equal('the backup', s.converge() and run([o.dfs, 'backup', '-master=' + s.masters, backup])[0], 0)
        path = backup / f'{volume_of(fid)}.backup'
        flip(path, re.search(r'"DatBytes": ?', path.read_text()).end(), 1)
        status, text = run([o.dfs, 'restore', backup, '-dir=' + temp_dir()])
        c.ok('the restore succeeds', status == 0 and '1 volume is restored, with 1 file' in text, text)


def a_directory_keeps_its_identity(c):
    with ReplicaCluster(o.dfs, 1, 2).up() as s:
        fid = s.put(DATA)
        r, victim = Registers(s), s.converge().volume_nodes[0]
        r.create('a1', 'vm1')
        cluster, uuid = pathlib.Path(victim.data, 'dfs.cluster'), pathlib.Path(victim.data, 'vol_dir.uuid')
        s.wait('the volume id', lambda: cluster.read_text().split()[1] == '1')
        term_at = len(' '.join(cluster.read_text().split()[:2])) + 1
        first_digit = next(i for i, x in enumerate(cluster.read_text()) if x.isdigit())
        for what, at, mask in ('cluster id', first_digit, 1), ('volume id', 37, 8), ('term', term_at, 8), ('separator', 38, 0x10):
            victim.end()
            before = cluster.read_text().split()[:3]
            flip(cluster, at, mask)
            victim.start()
            s.converge().wait('the right values', lambda before=before: cluster.read_text().split()[:3] == before, 30)
            c.equal(f'{what}: journals and blobs are served', [r.result('list'), victim.read(fid)], ['ok', DATA])
        c.ok('the log names the file', f"'{cluster}' is damaged" in victim.log_text())
        victim.end()
        before = uuid.read_text()
        flip(uuid, next(i for i, x in enumerate(before) if x.isdigit()), 1)
        victim.start().wait_loaded()
        c.equal('the id of the directory is repaired', uuid.read_text(), before)
        victim.end()
        uuid.unlink()
        victim.start().wait_loaded()
        victim.restart().wait_loaded()
        c.ok('one that was removed stays replaced', uuid.read_text() != before)


def small_files_are_corrected_unless_rewritten(c):
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        server, = s.volume_nodes
        names, state = pathlib.Path(server.data, 'dfs.collections'), pathlib.Path(server.data, 'state.pb')

        def call(method, request=b''):
            with Peer(f'{server.host}:{server.grpc}') as peer:
                return peer.unary(VOLUME + method, request)[1][0]
        s.put(DATA, '000')
        Registers(s).create('a1', 'vm1')
        s.wait('the names, and the cluster id', lambda: names.exists() and names.with_name('dfs.cluster').exists())
        in_maintenance, before = call('SetState', message({1: message({1: 1})})), names.read_text()
        s.end()
        flip(names, 0, 1)
        flip(state, 1, 1)
        server.start().wait_loaded()
        c.equal('the server stays in maintenance', call('GetState'), in_maintenance)
        c.ok('the names are repaired without a master', eventually(lambda: names.read_text() == before), names.read_text())
        c.ok('the log names the files', all(f"'{path}' has a flipped bit" in server.log_text() for path in (names, state)))
        server.end()
        state.write_bytes(message({2: 2}))
        server.start().wait_loaded()
        c.equal('what another program has written counts', call('GetState'), state.read_bytes())


def a_master_starts_with_a_damaged_state(c):
    with ReplicaCluster(o.dfs, 1, 2).up() as s:
        fid = s.put(DATA)
        s[0].end()
        state = pathlib.Path(s[0].mdir, 'state')
        flip(state, state.read_text().index('2'), 1)
        s.up().converge()
        c.equal('the blob is found', len(s.listed(volume_of(fid))), 2)


checks = Checks()
run_cases(checks, [the_vif_repairs_the_superblock, the_log_outvotes_an_unverified_superblock, two_replicas_outvote_an_unverified_ttl,
                   a_wrong_version_or_revision_is_healed, a_backup_corrects_its_files, a_directory_keeps_its_identity,
                   small_files_are_corrected_unless_rewritten,
                   a_master_starts_with_a_damaged_state, the_scrub_protects_an_older_volume])
checks.done()

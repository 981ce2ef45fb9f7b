#!/usr/bin/env python3
"""Repair, scrub and conversion where SeaweedFS holds a replica or the operator's lock.
scale: every
tier: slow"""
import os
import pathlib
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import volumes_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.network import preloaded
from kit.repair import conversion, scrub
from kit.repair.planner import NEVER, SOON, check_files, one_volume, told
from kit.system import preload, weed_binary

o = arguments(__doc__)
WEED = weed_binary()


def an_operator_has_the_lock(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NEVER).up() as s:
        files, volume = one_volume(s)
        with subprocess.Popen([WEED, 'shell', '-master=' + s.masters], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True,
                              bufsize=1, cwd=s[0].directory) as shell:
            shell.stdin.write(f'lock\nvolume.configure.replication -volumeId {volume} -replication 002\n')
            told(s, 'under-replicated')
            c.ok('nothing is copied', s.holds(lambda: sum(volume in v.dats() for v in s.servers()) == 2, 1))
            told(s, 'holds the lock')
            shell.stdin.write('unlock\n')
            check_files(c, s, files, 3)
            shell.stdin.write(f'lock\nvolume.configure.replication -volumeId {volume} -replication 001\nunlock\n')
            s.wait('one replica fewer', lambda: len(s.full(volume)) == 2)
            check_files(c, s, files, 2)
            shell.stdin.write(f'lock\nvolume.unmount -volumeId {volume} -node {s.full(volume)[0].full}\nunlock\n')
            told(s, 'dfs cluster repair -now')
            c.ok('an unmounted replica is waited for', s.holds(lambda: sum(volume in v.dats() for v in s.servers()) == 2, 1))


def a_mixed_set_loses(c, which):
    with ReplicaCluster(o.dfs, servers=2, master_options=[*SOON, '-pulseSeconds=5']) as s:
        servers = {'dfs': s.volume_nodes[0], 'weed': s.volume_nodes[1].become_weed(WEED)}
        files, volume = one_volume(s.up())
        spare = s.add_server().start()
        servers[which].kill()
        s.wait('a new replica', lambda: spare in s.full(volume))
        check_files(c, s, files, 2)


def a_mixed_set_waits_for_seaweedfs(c):
    """Nothing can bring its replica up to date, and there is no other place."""
    with ReplicaCluster(o.dfs, servers=3, master_options=[*NEVER, '-pulseSeconds=5']) as s:
        stays, emptied, weed = s.volume_nodes
        weed.become_weed(WEED)
        files, volume = one_volume(s.up(), '002')
        weed.kill()
        s.wait('its absence', lambda: weed not in s.listed(volume))
        emptied.wipe().start()
        s.wait('the second replica', lambda: all(emptied.read(fid) == data for fid, data in files.items()) and volume in emptied.dats())
        s.wait('that it counts', lambda: s.replica_status().get('Filling') == 0 and emptied in s.full(volume))
        gone = next(iter(files))
        c.ok('no delete is acknowledged meanwhile', stays.delete(gone) >= 500)
        c.ok('it stays a member', weed in s.full(volume))
        weed.start()
        s.wait('the third replica', lambda: len(s.listed(volume)) == 3)
        s.wait('a delete', lambda: stays.delete(gone) in (202, 404))
        check_files(c, s, files | {gone: 404}, 3)


def a_broken_member_of_a_mixed_set_stays_out(c):
    """A new leader hears SeaweedFS last, and must not take the three that it has for the set."""
    with ReplicaCluster(o.dfs, servers=3, master_options=[*NEVER, '-pulseSeconds=5']) as s:
        stays, broken, weed = s.volume_nodes
        weed.become_weed(WEED)
        broken.mdir = broken.data  # where its flushes fail
        broken.env = preloaded(broken, preload('node_faults'), FAULTS=broken.directory, NODE_HOST=broken.host)
        files, volume = one_volume(s.up(), '002')
        spare, failing = s.add_server().start(), pathlib.Path(broken.directory, broken.host + '-failing')
        s.settled()
        failing.touch()
        s.wait('the new replica', lambda: broken.write(f'{volume},10000badc0de', b'x') and spare in s.full(volume))
        failing.unlink()
        for node in s[0], broken, weed:
            node.kill()
        s[0].start()
        broken.start()
        s.settled()
        s.wait('the old replica', lambda: volume in broken.sets())
        c.ok('it is not listed', s.holds(lambda: broken not in s.listed(volume), 1))
        c.ok('no write goes past SeaweedFS', stays.write(f'{volume},10010badc0de', b'x') >= 500)
        weed.start()
        s.wait('SeaweedFS', lambda: weed in s.listed(volume))  # else the repair replaces it
        s.wait('its end', lambda: s.command('repair', '-now') and volume not in broken.dats())
        c.equal('the members', set(s.full(volume)), {stays, weed, spare})
        c.equal('wrong files', [f for v in (stays, weed, spare) for f, data in files.items()
                                if s.wait('a read', lambda f=f, v=v: (r := v.read(f)) != 503 and r) != data], [])


def a_corrupt_record_on_seaweedfs_bars_no_replica(c):
    with ReplicaCluster(o.dfs, master_options=[*NEVER, '-pulseSeconds=5']) as s:
        emptied, weed = s.volume_nodes
        weed.become_weed(WEED)
        files, volume = one_volume(s.up())
        corrupt = min(files, key=lambda fid: int(fid.split(',')[1][:-8], 16))
        records = dat.last_records(weed.dats()[volume])
        dat.flip_bit(weed.dats()[volume], records[min(records)])
        emptied.wipe().start()
        s.wait('the new replica', lambda: volume in emptied.dats())
        check_files(c, s, files | {corrupt: 500}, 2)


def a_mixed_set_is_repaired_in_place(c):
    """The only server that fits has lost the files, has broken ones, has old ones."""
    def goes_to(server):
        s.wait('the new replica', lambda: s.command('repair', '-now') and set(s.full(volume)) == {stays, weed, server})
        check_files(c, s, files, 3)

    with ReplicaCluster(o.dfs, servers=3, master_options=[*NEVER, '-pulseSeconds=5']) as s:
        stays, hit, weed = s.volume_nodes
        weed.become_weed(WEED)
        files, volume = one_volume(s.up(), '002')
        path, fid = hit.dats()[volume], next(iter(files))
        for harm in lambda: [p.unlink() for p in path.parent.glob(path.stem + '.*')], lambda: path.write_bytes(b'\xff' * 64):
            hit.kill()
            harm()
            hit.start()
            s.wait('the new replica', lambda: volume in hit.dats() and hit.dats()[volume].stat().st_size > 64)
            c.ok('the log names its source', hit.says(f'volume {volume} was copied from'))
            check_files(c, s, files, 3)
        s.wait('a write', lambda: stays.write(fid, b'looked up') in (201, 204))
        files[fid] = b'looked up'
        spare = s.add_server().start()
        hit.kill()
        goes_to(spare)
        s.wait('the news', lambda: {v.sets()[volume]['Generation'] for v in (stays, spare)} == {s.sets()[volume]['Generation']})
        c.equal('no write is sent to the replaced replica', stays.write(fid, b'new'), 201)
        files[fid] = b'new'
        spare.kill()
        s.wait('its absence', lambda: spare not in s.listed(volume))
        hit.start()
        goes_to(hit)


def scrub_repairs_from_seaweedfs(c):
    with ReplicaCluster(o.dfs, master_options=['-pulseSeconds=5'], server_options=['-scrubDays=0']) as s:
        s.volume_nodes[1].become_weed(WEED)
        files, replicas = scrub.fill(s.up())
        ours, = (x for x in replicas if x.server is s.volume_nodes[0])
        for fid, field in zip(files, ('data', 'checksum', 'key', 'cookie', 'data'), strict=False):
            ours.flip(fid, field)
        c.equal('a pass is asked for', ours.scrub(), 202)
        s.wait('the records, with the times that they had here', lambda: dat.last_records(ours.path) == ours.records)


def seaweedfs_opens_converted_volumes(c, min_replicas, changes):
    with ReplicaCluster(o.dfs, servers=['r1', 'r1', 'r1', 'r2'], master_options=[*NEVER, f'-minReplicas={min_replicas}']).up() as s:
        files, sealed, volume = conversion.fill_and_seal(s)
        for replication in changes.split():
            with conversion.Load(s, files):
                conversion.set_policy(s, f'-replication={replication}')
                conversion.wait_converted(s, replication)
        server = s.full(volume)[0]
        own = {fid: data for fid, data in (files | sealed).items() if server in s.full(volume_of(fid))}
        s.end()
        server.become_weed(WEED).start()
        s[0].start()
        opened = s.wait('SeaweedFS', lambda: volume in (x := volumes_of(server.volume)) and x)[volume]['ReplicaPlacement']
        c.equal('the replication that SeaweedFS finds', f"{opened.get('dc', 0)}{opened.get('rack', 0)}{opened.get('node', 0)}", replication)
        c.equal('files that SeaweedFS gets wrong', [fid for fid in own if server.read(fid) not in own[fid]], [])


def a_conversion_says_why_it_waits(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NEVER) as s:
        old = s.volume_nodes[2]
        own_options = old.options
        old.become_weed(WEED)
        files = conversion.fill(s.up(), 2, query=f'dataNode={s.volume_nodes[0].volume}')
        conversion.set_policy(s, '-replication=002')
        code, said = conversion.told(s, 'can place only 2 of 3 replicas')
        c.ok('without room, the status asks for an operator', code == 1 and 'is being converted' in ' '.join(said.split()), said)
        c.ok('and claims no safety', 'fully replicated' not in said + s.command('status')[1], said)
        c.equal('no volume is under-replicated, and all are left', (s.replica_status()['Lacking'], conversion.left(s)), (0, len(s.sets())))
        c.equal('a file can be overwritten', s.volume_nodes[0].write(fid := next(iter(files)), b'new'), 201)
        files[fid] = b'new'
        conversion.set_policy(s, '-replication=none')
        files |= conversion.fill(s, 1, query=f'dataNode={old.volume}')
        conversion.set_policy(s, '-replication=001')
        conversion.told(s, f'has a replica on {old.volume}, which runs SeaweedFS')
        s.wait('the other volumes', lambda: conversion.left(s) == 1)
        old.end()
        old.dfs, old.options = o.dfs, own_options
        old.start()
        conversion.check_files(c, s, conversion.certain(files), '001')


checks = Checks()
run_cases(checks, [an_operator_has_the_lock, (a_mixed_set_loses, 'dfs'), (a_mixed_set_loses, 'weed'), a_mixed_set_waits_for_seaweedfs,
                   a_mixed_set_is_repaired_in_place, a_corrupt_record_on_seaweedfs_bars_no_replica, a_broken_member_of_a_mixed_set_stays_out,
                   scrub_repairs_from_seaweedfs, a_conversion_says_why_it_waits, (seaweedfs_opens_converted_volumes, 'all', '010'),
                   (seaweedfs_opens_converted_volumes, 'majority', '002 001')], at_once=11 if o.scale == 'full' else 4)
checks.done()

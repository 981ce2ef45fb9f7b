#!/usr/bin/env python3
"""Adoption turns SeaweedFS's erasure-coded volumes into ordinary ones.  No file is lost and no deleted file returns, although
servers are away, the leader changes, or an interrupted ec.encode has left its .dat.
sim: yes"""
import json
import os
import pathlib
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, json_of
from kit.cluster import ReplicaCluster
from kit.dat import key_of
from kit.erasure.cluster import CodedCluster
from kit.erasure.legacy import Source, file_of, shard_files, wait_served, wrong_files
from kit.system import run
from kit.wait import eventually

o = arguments(__doc__)
rng = random.Random(seed_of('adoption'))
source = Source(o.dfs, rng)


def adopt(s, query='replication=001&apply=1'):
    return json_of(ask(s.leader().master, '/ec/adopt?collection=cold&' + query, 'POST')[2])


def finish(s, query='replication=001&apply=1'):
    s.wait('the adoption', lambda: adopt(s, query).get('Done'), explain=lambda: str(adopt(s, '')))


def is_blocked(s, words, query='replication=001&apply=1'):
    return eventually(lambda: (r := adopt(s, query)).get('Blocked') and words in ' '.join(r['Story']))


def drain(s, server):
    s.wait('the drain', lambda: run([o.dfs, 'volume', 'drain', '-master=' + s.masters, '-wait=false', server.volume])[0] == 0)


def with_deletes(holders, volume_id, **how):
    """Spreads a volume, with another delete at each holder.  Returns what each file is to give."""
    source.spread(holders, volume_id, **how)
    deleted = source.fids(volume_id)[:len(holders)]
    for v, fid in zip(holders, deleted, strict=True):
        source.record_delete(v, volume_id, fid)
    return source.files(volume_id) | dict.fromkeys(deleted, 404)


def hold(server, volume_id):
    os.mkdir(held := pathlib.Path(server.data, 'dfs.adopted'))
    for path in pathlib.Path(server.data).glob(f'cold_{volume_id}.*'):
        path.rename(held / path.name)
    return held


def check_adopted(c, s, volume_id, files, copies=2):
    s.converge()
    c.equal(f'volume {volume_id} has its replicas', len(s.full(volume_id)), copies)
    for v in s.servers():
        c.ok(f'{v.name} gives every file of it', eventually(lambda v=v: not wrong_files(v, files)))
    fid = source.fids(volume_id)[-1]
    c.ok('it accepts a delete', eventually(lambda: s.full(volume_id)[0].delete(fid) in (202, 404)))
    c.ok('which every server honours', eventually(lambda: all(v.read(fid) == 404 for v in s.servers())))


def both_layouts_are_adopted(c):
    with ReplicaCluster(o.dfs, servers=4) as s:
        holders = s.volume_nodes
        files = {7: with_deletes(holders, 7), 8: with_deletes(holders, 8, classic=True)}
        rotten = file_of(holders[1], 7, '.ec01')
        rotten.write_bytes(bytes(rotten.stat().st_size))
        file_of(holders[0], 8, '.ec00').unlink()
        s.up()
        wait_served(s, 8, source.fids(8)[-1], holders)
        command = [o.dfs, 'ec', 'adopt', '-master=' + s.masters, '-collection=cold']
        status, text = run([*command, '-dryRun'])
        c.ok('a dry run counts the volumes', status == 0 and '2 volumes would be' in text, text)
        c.ok('and changes nothing', s.holds(lambda: not any(v.dats() for v in holders), 1))
        status, text = run(command)
        c.ok('a single copy is refused', status != 0 and '-replication' in text, text)
        c.equal('a wrong replication too', ask(s.leader().master, '/ec/adopt?collection=cold&replication=9x&apply=1', 'POST')[0], 400)
        status, text = run([*command, '-replication=002'])
        c.ok('the command waits for the end', status == 0, text)
        c.equal('no shard is left', [x for v in holders for where in ('.', 'dfs.adopted') for x in shard_files(v, where)], [])
        c.ok('they are in the trash', all(shard_files(v, 'dfs.attic') for v in holders))
        for volume_id, wanted in files.items():
            check_adopted(c, s, volume_id, wanted, 3)
        c.equal('SIGTERM', s.end(), {})


def a_drained_holder_does_not_bring_a_deleted_volume_back(c):
    with ReplicaCluster(o.dfs, servers=3) as s:
        *others, away = s.volume_nodes
        source.spread([others[0]], 7)
        source.spread([away], 7)
        fid = source.fids(7)[0]
        s.up()
        wait_served(s, 7, fid, [others[0], away])
        s.wait('the log to know the server', lambda: away.volume in s.ask_leader('/vol/sets?volumeId=7').get('Drained', {}))
        away.kill()
        s.wait('the master to notice', lambda: away not in s.listed(7))
        c.ok('an offline server blocks the adoption', is_blocked(s, away.volume))
        c.ok('nothing is decoded', s.holds(lambda: not any(v.dats() for v in others), 1))
        drain(s, away)
        finish(s)
        check_adopted(c, s, 7, source.files(7))
        s.wait('the delete', lambda: ask(s.leader().master, '/col/delete?collection=cold', 'POST')[0] in (200, 204))
        s[0].kill()
        away.start().wait('its port', lambda: away.read(fid) != 0)
        c.ok('without a master it serves nothing', s.holds(lambda: away.read(fid) == 503, 1))
        s[0].start()
        seen = set()
        s.wait('its shards to go', lambda: seen.add(away.read(fid)) or shard_files(away, 'dfs.attic') and not shard_files(away))
        c.equal('nor with one', seen - {404, 503}, set())
        c.ok('the volume stays deleted', eventually(lambda: away.read(fid) == 404))


def a_leftover_dat_is_set_aside_and_the_volume_is_encoded_again(c):
    """The holder that is the first to be asked to decode also has a flipped bit, which makes a size in its index negative."""
    with CodedCluster(o.dfs, servers=4) as s:
        *holders, other = s.volume_nodes
        files = with_deletes(holders, 7)
        index = bytearray(source.index(True))
        index[17 * [row[0] for row in source.rows].index(key_of(source.fids(7)[5])) + 13] ^= 0x80
        file_of(holders[1], 7, '.ecx').write_bytes(index)
        for v in (holders[0], other):
            file_of(v, 7, '.dat').write_bytes(source.dat[:1] + b'\1' + source.dat[2:])
            shutil.copy(source.path.with_suffix('.idx'), file_of(v, 7, '.idx'))
        s.up()
        c.ok('its holder serves the shards', eventually(lambda: not wrong_files(holders[0], files)), wrong_files(holders[0], files))
        c.ok('the corrupt row is not a delete', eventually(lambda: holders[1].read(source.fids(7)[5]) == 500))
        finish(s)
        check_adopted(c, s, 7, files)
        s.set_code('2+1')
        s.encode(7)
        s.wait_coded(7)
        c.equal('a policy encodes it', s.wrong_files(files | {source.fids(7)[-1]: 404}), {})


def a_leftover_dat_is_not_taken_for_the_replica_of_a_crashed_decoding(c):
    with ReplicaCluster(o.dfs, servers=3) as s:
        *holders, other = s.volume_nodes
        files = with_deletes(holders, 7)
        (hold(holders[0], 7) / 'cold_7.ecclosed').write_text('001')
        for suffix in ('.dat', '.idx'):
            shutil.copy(source.path.with_suffix(suffix), file_of(other, 7, suffix))
        s.up()
        finish(s)
        check_adopted(c, s, 7, files)


def a_leftover_dat_that_joins_the_decoded_replica_brings_no_file_back(c):
    """The second cluster is as after a crash just before SUPERSEDE, with the replica that the first one has decoded."""
    with ReplicaCluster(o.dfs, servers=2) as s:
        with_deletes(s.volume_nodes, 7)
        finish(s.up())
        s.end()
        path = next(p for v in s.volume_nodes if (p := file_of(v, 7, '.dat')).read_bytes()[4:6] != bytes(2))  # has a revision
        decoded = {suffix: path.with_suffix(suffix).read_bytes() for suffix in ('.dat', '.idx')}
    with ReplicaCluster(o.dfs, servers=3) as s:
        *holders, other = s.volume_nodes
        files = with_deletes(holders, 7)
        (hold(holders[0], 7) / 'cold_7.ecclosed').write_text('001')
        for suffix, data in decoded.items():
            file_of(holders[0], 7, suffix).write_bytes(data[:1] + b'\1' + data[2:] if suffix == '.dat' else data)
        file_of(holders[0], 7, '.vif').write_text('{"version": 3, "readOnly": true}')
        file_of(other, 7, '.dat').write_bytes(source.dat[:1] + b'\1' + source.dat[2:])
        shutil.copy(source.path.with_suffix('.idx'), file_of(other, 7, '.idx'))
        finish(s.up())
        check_adopted(c, s, 7, files)


def the_shards_stay_until_a_replica_without_its_mark_is_open(c):
    """The files are as after the holder with the mark has been drained and stopped."""
    with ReplicaCluster(o.dfs, servers=3) as s:
        *holders, other = s.volume_nodes
        source.spread(holders, 7)
        for v in holders:
            hold(v, 7)
        for suffix in ('.dat', '.idx'):
            shutil.copy(source.path.with_suffix(suffix), file_of(other, 7, suffix))
        file_of(other, 7, '.vif').write_text('{"version": 3, "readOnly": true}')
        s.up()
        c.ok('the replication is asked for', is_blocked(s, 'still read-only', 'apply=1'))
        c.ok('the shards stay', all(shard_files(v, 'dfs.adopted') for v in holders))
        finish(s)
        check_adopted(c, s, 7, source.files(7))


def a_dat_that_is_newer_than_the_shards_stays(c):
    with ReplicaCluster(o.dfs, servers=3) as s:
        *holders, other = s.volume_nodes
        source.spread(holders, 7)
        for suffix in ('.dat', '.idx'):
            shutil.copy(source.path.with_suffix(suffix), file_of(other, 7, suffix))
        s.up()
        s.wait('a write', lambda: other.write('7,ffff12345678', b'newer') == 201)
        c.ok('the adoption is refused', is_blocked(s, 'has changed'))
        c.equal('the file is there', other.read('7,ffff12345678'), b'newer')


def a_record_that_cannot_be_reconstructed_stops_it(c):
    with ReplicaCluster(o.dfs, servers=2) as s:
        holders = s.volume_nodes
        source.spread(holders, 7)
        for shard in range(1, 6):
            path = file_of(holders[shard % 2], 7, f'.ec{shard:02}')
            path.write_bytes(path.read_bytes()[:1000].ljust(path.stat().st_size, b'x'))
        before = [shard_files(v) for v in holders]
        s.up()
        c.ok('the record is named', is_blocked(s, 'is corrupt'))
        c.equal('the shards stay, and there is no replica', [(shard_files(v), v.dats()) for v in holders], [(x, {}) for x in before])


def held_shards_that_the_log_does_not_know_are_not_adopted_again(c):
    with ReplicaCluster(o.dfs, servers=2) as s:
        source.spread(s.volume_nodes, 7)
        hold(s.volume_nodes[0], 7)
        s.up()
        c.ok('the adoption is refused', is_blocked(s, 'adopted before'))


def a_new_leader_does_not_wait_for_replicas_that_never_existed(c):
    """The second server comes only after the restart, so the old leader cannot have begun the second replica."""
    with ReplicaCluster(o.dfs, servers=1) as s:
        files = with_deletes(s.volume_nodes, 7)
        s.up()
        s.wait('the replica to be open', lambda: 'being completed' in ' '.join(adopt(s).get('Story', [])))
        s[0].restart()
        s.wait('the new leader to count it', lambda: s.ask_leader('/cluster/status').get('Copies', {}).get('Lacking'))
        s.add_server().start()
        finish(s)
        check_adopted(c, s, 7, files)


def crashes_do_not_stop_it(c):
    """The leader, and then a holder, is killed as soon as the disks show a step."""
    with ReplicaCluster(o.dfs, masters=3, servers=4) as s:
        holders = s.volume_nodes
        files = {volume_id: with_deletes(holders, volume_id) for volume_id in (7, 8, 9)}
        (hold(holders[0], 9) / 'cold_9.ecclosed').write_text('001')  # as after a crash just before the replica is mounted
        s.up()
        journals = [file_of(v, volume_id, '.ecj') for v in holders[1:] for volume_id in files]
        first = key_of(source.fids(7)[0]).to_bytes(8, 'big')
        s.wait('the first delete to spread', lambda: all(first in p.read_bytes() for p in journals))  # its holder may be killed
        steps = {'a replica': lambda: any(v.dats() for v in holders),
                 'held shards': lambda: sum(bool(shard_files(v, 'dfs.adopted')) for v in holders) > 2,
                 'a second replica': lambda: sum(len(v.dats()) for v in holders) > 3}
        for step, is_reached in steps.items():
            s.wait(step, lambda is_reached=is_reached: adopt(s).get('Done') or is_reached())
            s.leader().restart()
            rng.choice(holders).restart()
            for volume_id in files:
                fid = source.fids(volume_id)[0]
                c.equal(f'after {step}, a deleted file is not served', {v.read(fid) for v in holders} - {0, 404, 500, 503}, set())
        finish(s)  # it does not wait for a holder that is still starting
        s.wait('the shards to go', lambda: not any(shard_files(v, where) for v in holders for where in ('.', 'dfs.adopted')))
        for volume_id, wanted in files.items():
            check_adopted(c, s, volume_id, wanted)
        c.equal('nothing is left over', [p.name for v in holders for p in pathlib.Path(v.data).rglob('*') if 'dfs.attic' not in str(p) and
                                         ('.ec' in p.name or 'arriving' in p.name)], [])
        c.ok('the replicas are writable', not any(json.loads(p.read_text())['readOnly'] for v in holders
                                                  for p in pathlib.Path(v.data).glob('*.vif')))


checks = Checks()
run_cases(checks, [both_layouts_are_adopted, a_drained_holder_does_not_bring_a_deleted_volume_back,
                   a_leftover_dat_is_set_aside_and_the_volume_is_encoded_again,
                   a_leftover_dat_that_joins_the_decoded_replica_brings_no_file_back,
                   a_leftover_dat_is_not_taken_for_the_replica_of_a_crashed_decoding,
                   the_shards_stay_until_a_replica_without_its_mark_is_open,
                   a_dat_that_is_newer_than_the_shards_stays, a_record_that_cannot_be_reconstructed_stops_it,
                   held_shards_that_the_log_does_not_know_are_not_adopted_again,
                   a_new_leader_does_not_wait_for_replicas_that_never_existed, crashes_do_not_stop_it], at_once=3)
checks.done()

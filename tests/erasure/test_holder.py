#!/usr/bin/env python3
"""Holders repair, rebuild and move their shards, serve them without a master, and give up a disk only if that is safe.
scale: asan tsan
sim: yes"""
import contextlib
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, json_of, metric
from kit.erasure.cluster import CodedCluster
from kit.erasure.files import BLOCK_BYTES, shard_files
from kit.system import preload, run
from kit.wait import eventually

o = arguments(__doc__)
SEED = seed_of('holder')
FOOTER_BYTES = 336


def content(path):
    with contextlib.suppress(FileNotFoundError):
        return path.read_bytes()


def coded(s, **more):
    """(volume id, files, the three shards, their bytes)."""
    volume_id, files = s.coded_volume(random.Random(SEED), '2+1', **more)
    [shards] = s.wait_shards('2+1').values()
    return volume_id, files, shards, [content(x.path) for x in shards]


def listed(server):
    return json_of(ask(server.volume, '/status')[2]).get('Shards', [])


def is_intact(s, originals):
    """Whether the running servers have each shard once, with its original bytes, and know of no fault."""
    return ([content(x.path) for x in s.shards()] == originals and
            [(x['State'], x['BadBlocks']) for v in s.servers() for x in listed(v)] == [('whole', 0)] * len(originals))


def wait_intact(s, what, originals):
    s.wait(what, lambda: is_intact(s, originals), explain=s.describe_coding)


def with_second_disk(s):
    """Gives each server a second directory, before its start."""
    for v in s.volume_nodes:
        os.mkdir(second := os.path.join(os.path.realpath(v.directory), 'second'))
        v.use_disks({os.path.realpath(v.data): 'hdd', second: 'hdd'})
    return s


def alone_on_its_disk(s, volume_id, shards):
    """A shard in a directory without replicas, if possible on a server without one."""
    return min((x for x in shards if not any(x.path.parents[1].glob('*.dat'))), key=lambda x: x.server in s.replicas(volume_id))


def disk_command(verb, shard, *options):
    return run([o.dfs, 'disk', verb, shard.server.volume, str(shard.path.parents[1]), *options])


def every_kind_of_damage_is_repaired(c):
    with CodedCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        _, files, shards, originals = coded(s)
        size = len(originals[0])
        # No two in a row are in the parity, which nobody reads: its holder would miss a change in the clock tick of its own repair.
        damage = {'a bit of parity': lambda: shards[2].flip_bit(0),
                  'a bit of data': lambda: shards[0].flip_bit(BLOCK_BYTES + 7),
                  'the CRC of a block': lambda: shards[2].flip_bit(size - FOOTER_BYTES - 1),
                  'the footer': lambda: shards[1].flip_bit(size - 20),
                  'a truncation': lambda: os.truncate(shards[0].path, size // 2),
                  'another shard': lambda: shards[1].path.write_bytes(originals[0]),
                  'a removed file': shards[0].path.unlink,
                  'a block of each shard': lambda: [x.flip_bit(x.number * BLOCK_BYTES) for x in shards]}
        for what, cause in damage.items():
            cause()
            c.equal(f'wrong files after {what}', s.wrong_files(files), {})
            wait_intact(s, f'the repair of {what}', originals)
        c.ok('single blocks were repaired in place',
             eventually(lambda: metric(shards[2].server.volume, 'dfs_volume_shard_repaired_blocks_total') >= 2))
        shards[2].flip_bit(0)
        wait_intact(s, 'the repair of one more block', originals)
        s.wait('a scrub to count it', lambda: json_of(ask(shards[2].server.volume, '/scrub/run?since=1', 'POST')[2]).get('Repaired'))
        c.equal('a clean stop', s.end(), {})


def a_shard_of_another_cluster_is_replaced(c):
    with CodedCluster(o.dfs).up() as s:
        foreign = coded(s)[3][0]
    with CodedCluster(o.dfs).up() as s:
        _, files, shards, originals = coded(s)
        shards[0].path.write_bytes(foreign)
        c.equal('wrong files', s.wrong_files(files), {})
        wait_intact(s, 'the repair', originals)


def swapped_shards_are_found_although_too_few_are_left(c):
    with CodedCluster(o.dfs).up() as s:
        _, files, shards, originals = coded(s)
        for shard in shards[:2]:
            shard.server.kill()
            shard.path.write_bytes(originals[1 - shard.number])
        s.start()
        s.wait('a shard on each server', lambda: is_intact(s, originals) and len({x.server for x in s.shards()}) == 3,
               explain=s.describe_coding)
        c.equal('wrong files', s.wrong_files(files), {})


def a_lost_shard_is_rebuilt_around_a_lost_block(c):
    with CodedCluster(o.dfs, servers=4, master_options=['-repairDelay=1h']).up() as s:
        volume_id, files, shards, originals = coded(s)
        c.equal('a scrub of intact shards', s.tool('scrub', volume_id)[0], 0)
        scrubbed = [metric(x.server.volume, 'dfs_volume_shard_scrubbed_bytes_total') for x in shards]
        c.ok('has read all of them', min(scrubbed) >= len(originals[0]), scrubbed)
        shards[0].server.kill()
        shards[1].flip_bit(BLOCK_BYTES)
        [rebuilt] = s.wait('the rebuild', lambda: s.tool('cluster', 'repair', '-now') and [x for x in s.shards() if x.number == 0],
                           explain=s.describe_coding)
        got = content(rebuilt.path)
        differing = [at for at in range(0, len(got), BLOCK_BYTES) if got[at:at + BLOCK_BYTES] != originals[0][at:at + BLOCK_BYTES]]
        c.equal('only the block that is intact nowhere differs', differing, [BLOCK_BYTES])
        s.wait('the finding', lambda: rebuilt.path.name in str(ask(rebuilt.server.volume, '/health')[2]))
        said = s.tool('scrub', f'-node={rebuilt.server.volume}')
        c.ok('a scrub reports it', said[0] == 1 and '1 corrupt' in said[1], said)
        shards[0].server.start()
        wait_intact(s, 'the repair from the holder that has returned', originals)
        c.equal('wrong files', s.wrong_files(files), {})


def two_lost_shards_are_rebuilt_around_a_corrupt_block(c):
    with CodedCluster(o.dfs, servers=6, master_options=['-repairDelay=1h']).up() as s:
        volume_id, _ = s.coded_volume(random.Random(SEED), '2+2')
        s.wait_coded(volume_id, replicas=3)  # so that one is left, wherever the shards are
        [shards] = s.wait_shards('2+2').values()
        originals = [content(x.path) for x in shards]
        shards[0].server.kill()
        shards[1].server.kill()
        shards[2].flip_bit(BLOCK_BYTES)
        s.wait('both rebuilds', lambda: s.tool('cluster', 'repair', '-now') and len(s.shards()) == 4, explain=s.describe_coding)
        c.equal('the other blocks have their redundancy again',
                [content(x.path)[2 * BLOCK_BYTES:] == originals[x.number][2 * BLOCK_BYTES:] for x in s.shards()], [True] * 4)
        shards[0].server.start()
        wait_intact(s, 'the repair from the holder that has returned', originals)


def shards_are_served_without_a_master(c):
    """Without a cluster key, that takes the key which the master has issued."""
    with CodedCluster(o.dfs, master_options=['-generateKey=false']).up() as s:
        volume_id, files, _, _ = coded(s)
        replicas = list(s.replicas(volume_id))
        for node in (s.leader(), *s.volume_nodes):
            node.kill()
        key_file = pathlib.Path(replicas[0].data, 'dfs.issued-key')
        key_file.write_bytes((line := key_file.read_bytes())[:-2] + bytes([line[-2] ^ 1]) + b'\n')  # its checksum corrects that
        for v in s.volume_nodes:
            v.start()
        fid = max(files, key=lambda f: len(files[f]))
        for v in replicas:
            s.wait(f'a read from {v}', lambda v=v: v.read(fid) == files[fid], explain=lambda v=v: str(ask(v.volume, '/' + fid))[:500])
        c.equal('the routes still need the key', ask(replicas[0].volume, f'/shards/{s.shards()[0].path.name}/manifest')[0], 401)
        c.equal('which only the owner may read', key_file.stat().st_mode & 0o077, 0)


def a_drain_moves_shards(c):
    with with_second_disk(CodedCluster(o.dfs, servers=4)).up() as s:
        volume_id, files, shards, originals = coded(s, sizes=(300_000,) * 20)
        shard = alone_on_its_disk(s, volume_id, shards)
        said = disk_command('replace', shard, '-wait=false', '-master=' + s.masters)
        c.ok('a disk with a shard must be drained first', said[0] == 1 and '1 shard' in said[1], said)
        c.equal('the drain of the disk', disk_command('drain', shard, '-master=' + s.masters)[0], 0)
        c.ok('has emptied it', not shard.path.exists())
        wait_intact(s, 'the moved shard', originals)
        c.equal('the disk is released', disk_command('replace', shard, '-wait=false')[0], 0)
        holder = s.shards()[0].server
        s.must('volume', 'drain', holder.volume)
        s.wait('the drain of a server', lambda: not shard_files(holder), explain=s.describe_coding)
        wait_intact(s, 'the shard of the drained server', originals)
        c.equal('wrong files', s.wrong_files(files), {})
        c.equal('a clean stop', s.end(), {})


def a_failed_disk_needs_the_other_shards(c):
    with with_second_disk(CodedCluster(o.dfs, master_options=['-repairDelay=1h'])).up() as s:
        volume_id, files, shards, originals = coded(s)
        shard = alone_on_its_disk(s, volume_id, shards)
        other, control = shards[shard.number - 1].server, pathlib.Path(shard.server.directory, 'disk-fault')
        shard.server.env = {'LD_PRELOAD': preload('bad_disk'), 'BAD_DISK': str(control), 'BAD_DISK_DIR': str(shard.path.parents[1])}
        shard.server.restart()
        s.wait('its shard', lambda: listed(shard.server))
        s.converge()
        other.kill()
        control.write_text('EIO write')
        s.wait('the failure', lambda: any(d['health'] == 'failed' for d in json_of(ask(shard.server.volume, '/status')[2])['DiskStatuses']))
        said = disk_command('replace', shard, '-wait=false')
        c.ok('it is kept while another holder is down', said[0] == 1 and shard.path.name in said[1], said)
        other.start()
        s.wait('the release', lambda: disk_command('replace', shard, '-wait=false')[0] == 0)

        def is_rebuilt():
            """If another server takes the shard first, that server's own shard moves to the remaining disk."""
            left = [x for x in s.shards() if x.path != shard.path]
            return [content(x.path) for x in left] == originals and len({x.server for x in left}) == len(left)
        s.wait('an intact shard on each server', is_rebuilt, explain=s.describe_coding)
        c.equal('wrong files', s.wrong_files(files), {})


checks = Checks()
run_cases(checks, [every_kind_of_damage_is_repaired, a_lost_shard_is_rebuilt_around_a_lost_block, shards_are_served_without_a_master,
                   a_shard_of_another_cluster_is_replaced, swapped_shards_are_found_although_too_few_are_left, a_drain_moves_shards,
                   a_failed_disk_needs_the_other_shards, two_lost_shards_are_rebuilt_around_a_corrupt_block], at_once=3)
checks.done()

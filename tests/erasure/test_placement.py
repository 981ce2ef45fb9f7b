#!/usr/bin/env python3
"""Where the leader puts shards: by failure domain, after a loss, for a drain and for a balance, and what it reports meanwhile.
sim: yes"""
import collections
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.erasure.cluster import CodedCluster
from kit.erasure.formats import FOOTER, footer_of
from kit.legacy_volumes import crc32c
from kit.wait import eventually


def wait_status(s, verdict, *phrases):
    def test():
        status, said = s.tool('status')
        return status == verdict and all(p in said for p in phrases)
    s.wait(f'status {verdict} with {phrases}', test, explain=s.describe_coding)


def per_rack(s):
    return sorted(collections.Counter(x.server.rack for x in s.shards()).values())


def add_started(s, place='r1'):
    return s.add_server(place).start()


def shards_follow_the_failure_domain(c):
    rng = random.Random(seed_of('domains'))
    with CodedCluster(o.dfs, servers=['r1', 'r1', 'r1', 'r1']).up() as s:
        volume_id, files = s.coded_volume(rng, '2+2')
        s.wait_coded(volume_id, replicas=3)
        wait_status(s, 0, 'two more hosts may fail')
        for _ in range(2):
            add_started(s, 'r2')
        s.set_code('2+2', '-domain=rack', '-survive=1')
        s.wait('two shards in each rack', lambda: per_rack(s) == [2, 2], explain=s.describe_coding)
        s.wait('replicas in both racks', lambda: {v.rack for v in s.full(volume_id)} == {'r1', 'r2'}, explain=s.describe_coding)
        s.wait_coded(volume_id, replicas=3)
        wait_status(s, 0, 'one more rack may fail')
        for server in s.servers():
            if server.rack == 'r1':
                server.kill()
        wait_status(s, 1, 'no more racks may fail', 'has 2 of 4 shards')
        c.equal('files without a whole rack', s.wrong_files(files), {})


def a_rebuild_waits_for_the_repair_delay(c):
    rng = random.Random(seed_of('delay'))
    with CodedCluster(o.dfs, servers=3, master_options=['-repairDelay=1h']).up() as s:
        volume_id, files = s.coded_volume(rng, '2+1')
        [lost] = [x for x in s.shards() if x.server not in s.replicas(volume_id)]
        lost.server.kill()
        wait_status(s, 1, f'shard {lost.number} on {lost.server.volume} is offline', 'The rebuild of 1 shard starts in')
        s.must('cluster', 'repair', '-now')
        wait_status(s, 1, 'cannot be rebuilt', '1 server is down')
        c.equal('the metric of spare domains', metric(s.leader().master, 'dfs_master_coding_spare_domains'), 0)
        c.ok('an operator is asked for', eventually(lambda: s.replica_status().get('NeedsOperator')))
        new = add_started(s)
        s.wait_shards('2+1')
        c.equal('the new server has the shard', [x.number for x in s.shards([new])], [lost.number])
        c.equal('files', s.wrong_files(files), {})
        lost.server.start()
        s.wait_shards('2+1')
        wait_status(s, 0, 'one more host may fail')

        for server in [x.server for x in s.shards() if x.server is new] + [next(iter(s.replicas(volume_id)))]:
            server.kill()
        wait_status(s, 2, 'too few shards')
        s.wait('the report on the volume to say so', lambda: 'too few shards' in s.tool('ec', 'status', volume_id)[1])


def a_rebuild_exceeds_the_limit_of_a_host_only_until_another_comes(c):
    with CodedCluster(o.dfs, servers=4, master_options=['-repairDelay=0s']).up() as s:
        volume_id, files = s.coded_volume(random.Random(1), '2+2')
        s.wait_coded(volume_id, replicas=3)
        [lost] = [v for v in s.servers() if v not in s.replicas(volume_id)]
        neighbour = s.add_server(host=s.full(volume_id)[0].host).start()
        lost.kill()
        s.wait('the rebuild', lambda: s.shards([neighbour]), explain=s.describe_coding)
        wait_status(s, 1, 'a failure domain that has too many', 'one more host may fail')
        add_started(s)
        wait_status(s, 0, 'two more hosts may fail')
        s.wait('one shard on each host', lambda: len({x.server.host for x in s.shards()}) == len(s.shards()) == 4)
        c.equal('files', s.wrong_files(files), {})


def encode_without_an_old_replica(s):
    """Returns the volume, its files, and a killed server that still has its whole records."""
    volume_id, files = s.fill(random.Random(seed_of('old replica')))
    old = s.converge().full(volume_id)[0].kill()
    s.wait('another replica', lambda: old not in s.full(volume_id) and len(s.full(volume_id)) == 2)
    s.set_code('2+1')
    s.encode(volume_id)
    s.wait_coded(volume_id)
    deleted = next(iter(files))
    s.delete(deleted)
    files[deleted] = 404
    return volume_id, files, old


def kill_and_remove(s, shards):
    for shard in shards:
        shard.server.freeze()
    for shard in shards:
        shard.server.kill()
        shard.path.unlink()
    s.wait('the leader to miss them', lambda: s.ask_leader('/ec/status').get('Coding', {}).get('MissingShards', 0) >= len(shards))


def lost_shards_are_replaced_by_an_old_replica(c):
    with CodedCluster(o.dfs, servers=4, master_options=['-repairDelay=0s']).up() as s:
        volume_id, files, old = encode_without_an_old_replica(s)
        lost = s.shards()[:2]
        kill_and_remove(s, lost)
        for shard in lost:
            shard.server.start()
        wait_status(s, 2, 'too few shards', 'is missing')
        old.start()
        s.wait_decoded(volume_id)
        s.wait_no_shards()
        c.equal('files', s.wrong_files(files), {})


def an_old_replica_completes_a_decode_that_lacks_shards(c):
    """The server that has only a shard stays down, because a surplus replica on it would keep the decode from beginning."""
    with CodedCluster(o.dfs, servers=4, master_options=['-repairDelay=0s']).up() as s:
        volume_id, files, old = encode_without_an_old_replica(s)
        stays, restarts = s.full(volume_id)
        kill_and_remove(s, [shard for shard in s.shards() if shard.server is not stays])
        restarts.start()
        s.set_code('none')
        wait_status(s, 2, 'is being decoded', 'repeatedly fails to convert')
        old.start()
        s.wait_decoded(volume_id)
        c.equal('files', s.wrong_files(files), {})


def a_drain_waits_for_the_shards(c):
    rng = random.Random(seed_of('drain'))
    with CodedCluster(o.dfs, servers=3).up() as s:
        volume_id, files = s.coded_volume(rng, '2+1')
        [holder] = [v for v in s.servers() if v not in s.replicas(volume_id)]
        status, said = s.tool('volume', 'drain', holder.volume)
        c.ok('a drain is refused while the shard has nowhere to go', status == 1 and 'nowhere to go' in said, said)
        new = add_started(s)
        s.must('volume', 'drain', holder.volume)
        holder.kill()
        c.equal('when it ends, the shard is on the new server', len(s.shards([new])), 1)
        wait_status(s, 0, 'one more host may fail')
        c.equal('files', s.wrong_files(files), {})


def a_balance_moves_shards(c):
    rng = random.Random(seed_of('balance'))
    with CodedCluster(o.dfs, servers=3).up() as s:
        files = {}
        for i in range(4):
            files |= s.coded_volume(rng, '2+1', collection=f'cold{i}')[1]
        new = add_started(s)
        s.wait('a plan', lambda: 'to emptier disks' in s.tool('balance')[1])
        c.equal('a dry run moves nothing', s.shards([new]), [])
        s.must('balance', '-apply', '-wait')
        sets = s.wait_shards('2+1', sets=4)
        c.ok('the new server has its share', len(s.shards([new])) >= 2, s.shards([new]))
        c.equal('each set is still on three hosts', {len({x.server for x in shards}) for shards in sets.values()}, {3})
        c.equal('files', s.wrong_files(files), {})


def copy_into_set(shard, set_id):
    """Stores an intact shard of another shard set beside this one, and returns it."""
    image, name = shard.path.read_bytes(), f'{set_id:016x}'
    footer = FOOTER.pack(*footer_of(shard, image)._replace(set_id=set_id))[:-4]
    staged = pathlib.Path(shard.server.directory, name)
    staged.write_bytes(image[:-FOOTER.size] + footer + crc32c(footer).to_bytes(4, 'big'))
    return shard._replace(set_id=name, path=staged.rename(shard.path.with_stem(name)))


def unknown_shards_are_reported_and_can_be_discarded(c):
    rng = random.Random(seed_of('unknown'))
    with CodedCluster(o.dfs, servers=3).up() as s:
        _, files = s.coded_volume(rng, '2+1')
        current = s.wait_shards('2+1')
        shard = copy_into_set(s.shards()[0], 1234)
        s.wait('the finding', lambda: 'dfs ec discard' in s.tool('status')[1], explain=s.describe_coding)
        c.ok('a dry run names the shard', shard.path.name in s.must('ec', 'discard', shard.server.volume) and shard.path.exists())
        s.wait('its removal', lambda: s.must('ec', 'discard', shard.server.volume, '-apply') and not shard.path.exists())
        c.equal('the other shards stay', s.wait_shards('2+1'), current)
        c.equal('files', s.wrong_files(files), {})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [shards_follow_the_failure_domain, a_rebuild_waits_for_the_repair_delay,
                   a_rebuild_exceeds_the_limit_of_a_host_only_until_another_comes, lost_shards_are_replaced_by_an_old_replica,
                   a_drain_waits_for_the_shards, a_balance_moves_shards, unknown_shards_are_reported_and_can_be_discarded,
                   an_old_replica_completes_a_decode_that_lacks_shards])
checks.done()

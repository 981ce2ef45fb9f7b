#!/usr/bin/env python3
"""The life of a shard set in the Raft log: a change of leader, retirement, replicas from a backup, deletion and undo.
sim: yes"""
import contextlib
import os
import pathlib
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask
from kit.erasure.cluster import COLLECTION, CodedCluster
from kit.erasure.files import shard_files



def shard_sets(s, volume_id):
    return s.ask_leader(f'/ec/status?volume={volume_id}').get('Volume', {}).get('ShardSets', [])


def states(s, volume_id):
    return [x['State'] for x in shard_sets(s, volume_id)]


def only_holder(s, volume_id):
    return next(v for v in s.volume_nodes if v not in s.full(volume_id))


def files_are_read_without_a_master(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.fill(random.Random(seed))
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id)
        replicas = s.full(volume_id)
        s[0].kill()
        for server in s.volume_nodes:
            server.restart()
        c.equal('wrong files', s.wrong_files(files, replicas), {})


def begin_an_encode(s):
    """Returns (volume id, files, a frozen holder), with an encode that cannot finish until that holder is thawed."""
    volume_id, files = s.fill(random.Random(seed))
    s.set_code('2+1')
    holder = only_holder(s.converge(), volume_id)

    def begin():  # the leader may notice the frozen holder first
        holder.thaw()
        s.converge()
        holder.freeze()
        s.tool('ec', 'encode', volume_id)
        return not s.holds(lambda: not states(s, volume_id), 2)
    s.wait('a next shard set', begin)
    return volume_id, files, holder


def finish_the_encode(s, volume_id):
    """A shard set that was dropped needs a new request."""
    def is_current():
        if not (now := states(s, volume_id)):
            s.tool('ec', 'encode', volume_id)
        return 'current' in now
    s.wait('a current shard set', is_current, explain=s.describe_coding)
    s.wait_coded(volume_id)
    return s.wait_shards('2+1')


def an_encode_ends_well_under_a_new_leader(c):
    with CodedCluster(o.dfs, masters=3).up() as s:
        volume_id, files, holder = begin_an_encode(s)
        s.leader().kill()
        holder.thaw()
        finish_the_encode(s, volume_id)
        c.equal('wrong files', s.wrong_files(files), {})


def an_id_is_not_encoded_again_after_a_crash(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files, holder = begin_an_encode(s)
        begun = {x['Id'] for x in shard_sets(s, volume_id)} - set(s.shard_sets([holder]))  # a repeated attempt may outrun the freeze
        for server in s.volume_nodes:
            if server is not holder:
                server.restart()
        holder.thaw()
        c.equal('ids that were used again', begun & set(finish_the_encode(s, volume_id)), set())
        c.equal('wrong files', s.wrong_files(files), {})


def a_replica_from_before_a_retirement_is_replaced(c, earlier_encodes):
    """The records of earlier shard sets are erased meanwhile, each after 10 s without a change."""
    with CodedCluster(o.dfs, master_options=['-repairDelay=1s']).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1')
        [first] = s.wait_shards('2+1')
        for _ in range(earlier_encodes):
            s.must('ec', 'status', volume_id, '-wait')
            s.encode(volume_id)
            [first] = s.wait_shards('2+1', other_than=[first])
        s.must('ec', 'status', volume_id, '-wait')  # the .idx is replaced after the .dat
        server, dat = next(iter(s.replicas(volume_id).items()))
        backup = {path: path.read_bytes() for path in (dat, dat.with_suffix('.idx'))}
        s.encode(volume_id)
        [second] = s.wait_shards('2+1', other_than=[first])
        s.wait('the retirement', lambda: states(s, volume_id) == ['current'])
        server.kill()
        for path, content in backup.items():
            path.write_bytes(content)
        server.start()

        def has_backup():
            with contextlib.suppress(FileNotFoundError):
                return any(path.read_bytes()[:32] == backup[dat][:32] for v, path in s.replicas(volume_id).items() if v in s.full(volume_id))
            return True  # it is being removed, so look again
        c.equal('wrong files meanwhile', s.wrong_files(files, [server]), {})
        s.wait('its replacement', lambda: not has_backup() and len(s.full(volume_id)) == 2, explain=s.describe_coding)
        s.wait_coded(volume_id, 2)
        c.equal('the current shard set stays', list(s.wait_shards('2+1')), [second])
        c.equal('wrong files', s.wrong_files(files), {})


def nothing_is_retired_while_a_replica_is_away(c):
    with CodedCluster(o.dfs, servers=4, master_options=['-repairDelay=1h']).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1')
        s.wait_shards('2+1')
        away, other = s.full(volume_id)
        paths = [shard.path for shard in s.shards()]
        away.kill()
        s.delete(gone := next(iter(files)))
        files[gone] = 404
        s.set_code('none')
        c.ok('the shards stay', s.holds(lambda: all(path.exists() for path in paths), 4))
        away.start()
        s.wait_decoded(volume_id)
        s.wait_no_shards()
        c.equal('wrong files', s.wrong_files(files, [away, other]), {})


def a_deleted_collection_takes_its_shards_and_returns_with_them(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1')
        [set_id] = s.wait_shards('2+1')
        holder = only_holder(s, volume_id).kill()
        s.wait('the removal', lambda: ask(s.leader().master, f'/col/delete?collection={COLLECTION}')[0] in (204, 400))
        s.wait_no_shards()
        s[0].restart()
        c.ok('an offline holder still has its shard', shard_files(holder))
        [shard] = s.shards([holder])  # a repair that was cut off from the leader may have given a file another number
        shutil.copy(shard.path, shard.path.with_suffix(f'.{(shard.number + 1) % 3:02}'))
        holder.start()
        s.wait_no_shards()
        trashed = {v: path for v in s.volume_nodes for path in pathlib.Path(v.data).glob('dfs.attic/*.shard-*')}

        s.wait('the undo', lambda: s.tool('undo', f'-collection={COLLECTION}') and len(s.replicas(volume_id)) == 2)
        c.equal('wrong files', s.wrong_files(files), {})
        s.wait('a current shard set', lambda: states(s, volume_id) == ['current'], explain=s.describe_coding)
        c.equal('the same shards are back', list(s.wait_shards('2+1')), [set_id])

        shards = s.shards()
        for shard in shards:  # as if the holders had obeyed the deletion only now
            shard.server.kill()
        for shard in shards:
            shard.path.rename(trashed[shard.server])
        s.start()
        c.equal('the shards return again', list(s.wait_shards('2+1')), [set_id])
        c.equal('wrong files after that', s.wrong_files(files), {})


o = arguments(__doc__)
seed = seed_of('shard sets')
checks = Checks()
run_cases(checks, [files_are_read_without_a_master, an_encode_ends_well_under_a_new_leader, an_id_is_not_encoded_again_after_a_crash,
                   *((a_replica_from_before_a_retirement_is_replaced, n) for n in (0, 30)), nothing_is_retired_while_a_replica_is_away,
                   a_deleted_collection_takes_its_shards_and_returns_with_them], at_once=3)
checks.done()

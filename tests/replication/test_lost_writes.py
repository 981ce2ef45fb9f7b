#!/usr/bin/env python3
"""A replica whose files have lost acknowledged writes yields to its peers, waits for those that are offline, and reports a loss that
none of them can make up for.  What a power cut may leave is no loss.
sim: yes"""
import os
import random
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.damage.layouts import entries_in
from kit.system import run

o = arguments(__doc__)
checks = Checks()
BLOCK = 4096
LOST = 'lost acknowledged writes'


def replace_end(path, make_bytes, count=BLOCK):
    data = path.read_bytes()
    path.write_bytes(data[:-count] + make_bytes(count))


def put_back(path, older, *suffixes):
    for suffix in suffixes:
        path.with_suffix(suffix).write_bytes(older[suffix])


# Each gets the path of the .dat, and the volume's files from before the last writes.
FAULTS = {
    'zeros': lambda path, older: replace_end(path, bytes),
    'junk': lambda path, older: replace_end(path, random.Random(1).randbytes),
    'trailer': lambda path, older: replace_end(path, bytes, 100),
    'truncated': lambda path, older: replace_end(path, lambda count: b''),
    'older': lambda path, older: put_back(path, older, '.dat'),
}
FAULTS_AFTER_A_STOP = {**FAULTS, 'restored': lambda path, older: put_back(path, older, '.dat', '.idx')}


class Volume:
    """A volume of its own, and what clients were told about it."""

    def __init__(self, s, collection, replication):
        self.s, self.rng = s, random.Random(collection)
        self.files = s.put_many(40, self.rng, replication, f'collection={collection}', most_bytes=600, together=True)
        self.id = dat.volume_of(next(iter(self.files)))
        self.last = list(self.files)[-1]

    def overwrite(self, server, count=20):
        for fid in list(self.files)[-count:]:
            self.files[fid] = self.rng.randbytes(300)
            self.s.wait('a write', lambda fid=fid: server.write(fid, self.files[fid]) in (201, 204))

    def delete_last(self, server):
        self.s.wait('a delete', lambda: server.delete(self.last) in (202, 404))
        self.files[self.last] = 404

    def copy_files(self, server):
        return {suffix: server.dats()[self.id].with_suffix(suffix).read_bytes() for suffix in ('.dat', '.idx')}

    def is_whole_at(self, server):
        """A read that counts as proxied is served from the server's own replica."""
        return all(server.read(fid + '?proxied=true') == data for fid, data in self.files.items())

    def misleads_at(self, server):
        """Whether the last write is denied, or an older version is passed off as current."""
        status, _, body = ask(server.volume, '/' + self.last)
        if status == 404:
            return self.files[self.last] != 404
        return status == 200 and body != self.files[self.last]


def cluster(servers, *server_options, min_replicas='majority', master=None):
    options = ['-repairDelay=1h', f'-minReplicas={min_replicas}']
    s = ReplicaCluster(o.dfs, servers=servers, master_options=options, server_options=server_options)
    s.nodes[0].dfs = master or o.dfs
    return s.up()


def status(s):
    code, text = run([o.dfs, 'status', '-master=' + s.masters])
    return code, ' '.join(text.split())


def advised_commands(s, pattern, count=1):
    found = s.wait('the advice', lambda: len(found := set(re.findall(f'dfs ({pattern})', status(s)[1]))) >= count and found,
                   explain=lambda: status(s)[1])
    return [[o.dfs, *command.split()] for command in sorted(found)]


def becomes_healthy(s):
    s.wait('a healthy status', lambda: status(s)[0] == 0, explain=lambda: status(s)[1])


def kill_all(s):
    for node in s.everybody():
        node.kill()


def stop_all(s):
    s.nodes[0].end()
    s.end()


def lose_writes_that_one_peer_has(s, faults, shut_down):
    """Returns {fault: volume}.  The second server has all writes and is offline, and the third has missed the last ones."""
    damaged, _, stale = s.volume_nodes
    volumes = {name: Volume(s, name, '002') for name in faults}
    s.converge()
    older = {name: v.copy_files(damaged) for name, v in volumes.items()}
    stale.kill()
    for name, v in volumes.items():
        v.overwrite(damaged)
        if name == 'tombstone':
            v.delete_last(damaged)
    shut_down(s)
    for name, v in volumes.items():
        faults[name](damaged.dats()[v.id], older[name])
    for node in s.nodes[0], damaged, stale:
        node.start()
    return volumes


def waits_for_the_intact_peer(c, faults, shut_down):
    with cluster(3).requires('majority') as s:
        damaged, intact, stale = s.volume_nodes
        volumes = lose_writes_that_one_peer_has(s, faults, shut_down)

        def misleading():
            return [name for name, v in volumes.items() if v.misleads_at(damaged) or v.misleads_at(stale)]
        c.ok('no read gets a 404 or old bytes', s.holds(lambda: not misleading(), 8), misleading())
        c.ok('the status names the offline server', f'{LOST}, which the replica on {intact.volume} may have' in status(s)[1], status(s))
        damaged.restart()
        s.nodes[0].restart()
        c.ok('nor after a restart, when the files have been repaired', s.holds(lambda: not misleading(), 8), misleading())
        c.equal('the intact replica stays in sync', [name for name, v in volumes.items() if intact not in s.full(v.id)], [])
        intact.start()
        becomes_healthy(s.converge())
        c.equal('then every server returns every write',
                [name for name, v in volumes.items() if not all(map(v.is_whole_at, s.volume_nodes))], [])


def index_entries_prove_a_loss(c):
    waits_for_the_intact_peer(c, FAULTS, kill_all)


def a_record_beyond_the_index_has_another_key(c):
    """All files of a volume have the same cookie here, so the last record then stands for a neighbor."""
    def change_key(path, older):
        data, at = path.read_bytes(), list(dat.records(path))[-1].offset + 11
        path.write_bytes(data[:at] + bytes([data[at] ^ 8]) + data[at + 1:])
        put_back(path, older, '.idx')
    waits_for_the_intact_peer(c, {'file': change_key, 'tombstone': change_key}, kill_all)


def a_checkpoint_proves_a_loss(c):
    waits_for_the_intact_peer(c, FAULTS_AFTER_A_STOP, stop_all)


def a_stale_replica_does_not_replace_destroyed_records(c):
    """Opening does not see damage in front of the last record of the checkpoint."""
    def destroy_all_but_the_last_write(path, older):
        data = bytearray(path.read_bytes())
        data[-BLOCK - 400:-400] = bytes(BLOCK)
        path.write_bytes(data)

    with cluster(3).requires('majority') as s:
        damaged, intact, stale = s.volume_nodes
        v = lose_writes_that_one_peer_has(s, {'middle': destroy_all_but_the_last_write}, stop_all)['middle']
        v.last = list(v.files)[-5]
        c.ok('no read gets a 404 or old bytes', s.holds(lambda: not v.misleads_at(damaged) and not v.misleads_at(stale), 10))
        c.ok('the status names the offline server', f'the replica on {intact.volume} may have' in status(s)[1], status(s))
        intact.start()
        becomes_healthy(s.converge())
        c.ok('then every server returns every write', all(map(v.is_whole_at, s.volume_nodes)))


def a_destroyed_tombstone_still_deletes(c):
    with cluster(3).requires('majority') as s:
        damaged, _, stale = s.volume_nodes
        v = Volume(s, 'deleted', '002')
        s.converge()
        stale.kill()
        v.overwrite(damaged, 1)
        path = damaged.dats()[v.id]
        deleted = next(iter(v.files))
        s.wait('a delete', lambda: damaged.delete(deleted) == 202)
        v.files[deleted] = 404
        v.overwrite(damaged, 1)
        stop_all(s)
        data = path.read_bytes()
        tombstone_at = data.rindex(data[8:20])
        path.write_bytes(data[:tombstone_at] + bytes(32) + data[tombstone_at + 32:])
        for node in s.nodes[0], damaged, stale:
            node.start()
        s.wait('the backfill', lambda: stale in s.full(v.id) and stale.read(v.last + '?proxied=true') == v.files[v.last])
        c.equal('the stale replica does not bring the blob back', [server.read(deleted) == 404 for server in (damaged, stale)], [True] * 2)


def the_peer_of_an_unusable_replica_is_named(c):
    faults = {'truncated': FAULTS['truncated'], 'missing': lambda path, older: path.unlink()}
    with cluster(3).requires('majority') as s:
        intact = s.volume_nodes[1]
        lose_writes_that_one_peer_has(s, faults, stop_all)
        advised_commands(s, r'volume accept \d+', len(faults))
        text = status(s)[1]
        c.ok('beside a truncated .dat', f'its replica on {intact.volume} is offline. Start that server' in text, text)
        c.ok('beside a missing one', f'was last on {intact.volume}, which is offline. Start that server' in text, text)


def an_operator_accepts_the_loss(c):
    with cluster(3).requires('majority') as s:
        damaged, intact, stale = s.volume_nodes
        v = lose_writes_that_one_peer_has(s, {'zeros': FAULTS['zeros']}, kill_all)['zeros']
        s.wait('the finding', lambda: LOST in status(s)[1])
        code, text = run(advised_commands(s, rf'volume accept {v.id} \S+ -master \S+')[0])
        c.ok('the advised command warns and succeeds', code == 0 and LOST in text and intact.volume in text, text)
        first = next(iter(v.files))
        s.wait('reads and a second replica', lambda: damaged.read(first) == v.files[first] and stale in s.full(v.id))
        c.equal('writes continue', damaged.write(first, b'new'), 201)
        intact.start()
        becomes_healthy(s)


def a_stale_replica_supplies_what_the_last_member_has_lost(c):
    with cluster(3, min_replicas='1').requires('1') as s:
        damaged, intact, stale = s.volume_nodes
        v = Volume(s, 'last', '002')
        s.converge()
        stale.kill()
        v.overwrite(damaged)
        intact.kill()
        deleted = next(iter(v.files))
        s.wait('a delete', lambda: damaged.delete(deleted) == 202)
        v.files[deleted] = 404
        damaged.kill()
        FAULTS['zeros'](damaged.dats()[v.id], None)
        damaged.start()
        stale.start()
        c.ok('reads wait for both stale replicas', s.holds(lambda: not v.misleads_at(damaged) and not v.misleads_at(stale), 8))
        intact.start()
        misled = []
        s.wait('reads', lambda: misled.extend(filter(v.misleads_at, s.volume_nodes)) or len(s.full(v.id)) == 3 and v.is_whole_at(stale))
        c.equal('and until those have given their writes', misled, [])
        becomes_healthy(s.converge())
        c.ok('nothing is lost', all(map(v.is_whole_at, s.volume_nodes)))


def the_last_member_is_truncated(c, is_running):
    with cluster(2, min_replicas='1').requires('1') as s:
        damaged, intact = s.volume_nodes
        v = Volume(s, 'half', '001')
        s.converge()
        intact.kill()
        deleted = next(iter(v.files))
        s.wait('a delete', lambda: damaged.delete(deleted) == 202)
        v.files[deleted] = 404
        if not is_running:
            damaged.end()
        path = damaged.dats()[v.id]
        os.truncate(path, path.stat().st_size // 2)
        if is_running:
            s.wait('the finding', lambda: re.search('truncated or overwritten|acknowledged writes', status(s)[1]))
        else:
            damaged.start()
        intact.start()
        misled = []
        s.wait('every write', lambda: misled.extend(filter(v.misleads_at, s.volume_nodes)) or all(map(v.is_whole_at, s.volume_nodes)))
        c.equal('no read gets a 404 or old bytes meanwhile', misled, [])
        becomes_healthy(s.converge())
        s.wait('a write', lambda: damaged.write(v.last, b'new') == 201)


def is_served_and_reported(c, s, replication, reporters):
    v = Volume(s, 'gone', replication)
    first = next(iter(v.files))
    becomes_healthy(s)
    kill_all(s)
    for server in s.volume_nodes:
        FAULTS['zeros'](server.dats()[v.id], None)
    s.start().wait('reads', lambda: all(server.read(first) == v.files[first] for server in s.volume_nodes))
    s.wait('a write', lambda: s.volume_nodes[0].write(first, b'new') in (201, 204))
    s.wait('the finding', lambda: 'acknowledged writes were lost' in status(s)[1])
    stop_all(s)
    s.start()
    commands = advised_commands(s, r'disk clear \S+ \S+', reporters)
    c.equal('the report outlasts a restart', status(s)[0], 1)
    c.equal('the advised commands succeed', {run(command)[0] for command in commands}, {0})
    becomes_healthy(s)
    stop_all(s)
    becomes_healthy(s.start())


def the_only_replica_has_lost_writes(c):
    with cluster(1) as s:
        is_served_and_reported(c, s, '000', 1)


def all_replicas_have_lost_the_same_writes(c):
    with cluster(2) as s:
        is_served_and_reported(c, s, '001', 2)


def append_as_another_program(path):
    """Fills a block with copies of the last record, and indexes them.  A killed server has left zeros there."""
    data, index = path.read_bytes(), path.with_suffix('.idx').read_bytes()
    entry = entries_in(index)[-1]
    unpadded = data[entry.offset:entry.offset + dat.HEADER.size + entry.size + dat.TRAILER.size]
    record = unpadded + bytes(8 - len(unpadded) % 8)
    data = data[:entry.offset + len(record)]
    while len(data) < entry.offset + len(record) + BLOCK:
        index += entry.key.to_bytes(8, 'big') + (len(data) // 8).to_bytes(4, 'big') + b'\0' + entry.size.to_bytes(4, 'big')
        data += record
    path.write_bytes(data)
    path.with_suffix('.idx').write_bytes(index)


def a_power_cut_is_no_loss(c):
    """The .dat loses its end while the .idx keeps its entries, which is what a power cut may do to writes that were not flushed."""
    with cluster(1) as s:
        server = s.volume_nodes[0]

        def is_taken_for_a_loss(v):
            if server.running:
                server.kill()
            FAULTS['zeros'](server.dats()[v.id], None)
            server.start().wait_loaded()
            return LOST in server.last_log_text()

        for mode in 'paced', 'none':
            v = Volume(s, mode, '000')
            server.restart('-durability=' + mode)
            for fid in v.files:  # `paced` flushes a write over a live file
                s.wait('a delete', lambda fid=fid: server.delete(fid) in (202, 404))
            v.overwrite(server)
            c.ok(f'with -durability {mode}, between two runs with group', not is_taken_for_a_loss(v))

        for event, stop in ('stop', server.end), ('crash', server.kill):
            v = Volume(s, event, '000')
            stop()
            append_as_another_program(server.dats()[v.id])
            c.ok(f'after a {event}, and writes by another program', not is_taken_for_a_loss(v))
        becomes_healthy(s)

        v = Volume(s, 'flushed', '000')
        server.end()
        v.overwrite(server.start())
        c.ok('but the same damage to flushed writes is one', is_taken_for_a_loss(v))

        v = Volume(s, 'mixed', '000')
        v.overwrite(server.restart('-durability=none'))
        s.wait('a flushed write', lambda: server.write(v.last + '?fsync=true', b'flushed') == 201)
        c.ok('also after writes without a flush', is_taken_for_a_loss(v))


def torn_metadata_is_no_loss(c):
    """The power cut leaves one sector of a record unwritten.  It has metadata, but no checksum, and no data other than zeros."""
    distances = {'flags': 0, 'pairs': 1024}
    with cluster(2, min_replicas='1').requires('1') as s:
        server, peer = s.volume_nodes
        volumes = {name: Volume(s, name, '001') for name in distances}
        s.converge()
        peer.kill()
        older, new = {}, bytes(1000)
        for name, v in volumes.items():
            v.overwrite(server, 1)
            older[name] = v.copy_files(server)
            s.wait('a write', lambda v=v: ask(server.volume, '/' + v.last, 'PUT', new, {'Seaweed-Note': 'n' * 2000})[0] == 201)
        server.kill()
        for name, v in volumes.items():
            path = server.dats()[v.id]
            flags_at = list(dat.records(path))[-1].offset + dat.HEADER.size + 4 + len(new)
            data, at = path.read_bytes(), (flags_at + distances[name]) // 512 * 512
            path.write_bytes(data[:at] + bytes(512) + data[at + 512:])
            put_back(path, older[name], '.idx')
        server.start().wait_loaded()
        c.ok('no record is called damaged', 'damaged record' not in server.last_log_text())
        s.wait('reads without the peer', lambda: all(server.read(v.last) in (v.files[v.last], new) for v in volumes.values()))


run_cases(checks, [index_entries_prove_a_loss, a_checkpoint_proves_a_loss, a_stale_replica_does_not_replace_destroyed_records,
                   a_destroyed_tombstone_still_deletes, a_record_beyond_the_index_has_another_key,
                   the_peer_of_an_unusable_replica_is_named,
                   an_operator_accepts_the_loss,
                   a_stale_replica_supplies_what_the_last_member_has_lost, the_only_replica_has_lost_writes,
                   (the_last_member_is_truncated, False), (the_last_member_is_truncated, True),
                   all_replicas_have_lost_the_same_writes, a_power_cut_is_no_loss, torn_metadata_is_no_loss])
checks.done()

#!/usr/bin/env python3
"""Tests `dfs undo` and `dfs purge` across vacuum, restart, repair and a move, with dropped collections, and on a nearly full disk.
scale: every
tier: gate"""
import concurrent.futures
import fcntl
import gzip
import json
import os
import pathlib
import random
import re
import shutil
import struct
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, ask, metric, nodes_of, vacuum, volumes_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.network import preloaded
from kit.process import Process
from kit.system import preload, run, small_disk, temp_dir, weed_binary
from kit.tokens import certificates, cluster_key, write_toml
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
MB = 1 << 20


def noise(count):
    return random.Random(count).randbytes(count)


def dfs(s, command, *words):
    return run([o.dfs, *command.split(), '-master=' + s.masters, *words])


def expect(c, what, outcome, status, *texts):
    c.ok(what, outcome[0] == status and all(x in outcome[1] for x in texts), outcome)


def first(s, fid):
    return s.wait('a server', lambda: s.listed(volume_of(fid)))[0]


def failures_before(s, what, attempt):
    """Repeats an attempt until it succeeds, and returns how often it has failed."""
    outcomes = []
    s.wait(what, lambda: outcomes.append(attempt()) or outcomes[-1])
    return len(outcomes) - 1


def delete(s, *fids):
    return sum(failures_before(s, 'a delete', lambda fid=fid: first(s, fid).delete(fid) in (202, 404)) for fid in fids)


def write(s, fid, data, headers=BINARY):
    return failures_before(s, 'a write', lambda: ask(first(s, fid).volume, '/' + fid, 'PUT', data, headers)[0] in (201, 204))


def files_with(s, data, pattern='**/*'):
    def has(path):
        try:
            return data in path.read_bytes()
        except (FileNotFoundError, IsADirectoryError):
            return False
    return [p for v in s.volume_nodes for p in pathlib.Path(v.data).glob(pattern) if has(p)]


def vacuum_away(s, data):
    s.wait('the vacuum', lambda: [vacuum(s.leader().master)] and not files_with(s, data, '*.dat'))


def boxed(s, data):
    fid = s.put(data, '000')
    delete(s, fid)
    vacuum_away(s, data[:99])
    return fid


def everywhere(s, fid):
    return s.wait('replicas that respond', lambda: 503 not in (got := [v.read(fid) for v in s.converge().listed(volume_of(fid))]) and got)


def trash_bytes(v):
    return sum(x['attic_bytes'] for x in v.get('/status')['DiskStatuses'])


def dropped(v):
    """The files go first."""
    return not v.dats() and (status := v.status()) and not status.get('Volumes')


def put_chunked(s, parts):
    chunks = [{'fid': s.put(x), 'offset': sum(map(len, parts[:i])), 'size': len(x)} for i, x in enumerate(parts)]
    fid = s.assign()[0]
    write(s, fid + '?cm=true', json.dumps({'size': sum(map(len, parts)), 'chunks': chunks}).encode())
    return fid


def it_holds_through_vacuum_restart_repair_and_a_move(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1s']).up() as s:
        files = {s.put(x): x for x in (b'', noise(100), noise(3 * MB), noise(101), noise(102))}
        empty, small, large, changed, late = files
        chunked, text = put_chunked(s, [noise(103), noise(104)]), s.assign()[0]
        write(s, text, gzip.compress(b'text' * 99), {'Content-Type': 'text/x-mine', 'Content-Encoding': 'gzip', 'Seaweed-A': 'b'})
        files |= {chunked: noise(103) + noise(104), text: b'text' * 99}
        write(s, changed, b'a mistake')
        delete(s, empty, large, chunked, text, small)
        vacuum_away(s, files[small])
        delete(s, late)
        a, b = (v.restart() for v in s.volume_nodes)
        s.converge()
        s.wait('the space is shown',
               lambda: 3 * MB < trash_bytes(a) < 4 * MB and b'dfs_volume_attic_bytes 3' in ask(a.volume, '/metrics')[2])
        a.kill()
        heirs = [s.add_server().start()]
        s.wait('the repair', lambda: set(s.full(volume_of(small))) == {b, *heirs})
        heirs.append(s.add_server().start())
        s.wait('the move', lambda: dfs(s, 'volume drain', '-wait=false', b.volume)[0] == 0)
        s.wait('its end', lambda: all(set(s.full(x)) == set(heirs) for x in s.sets()))
        b.end()
        for fid in empty, small, large, late, chunked:
            c.ok('readDeleted has it', everywhere(s, fid + '?readDeleted=true') == [files[fid]] * 2)
        c.equal('but not for another cookie', everywhere(s, small[:-8] + '00000001?readDeleted=true'), [404] * 2)
        expect(c, 'a dry run says what it would replace', dfs(s, 'undo', '-dry', *files), 0, 'would be restored', 'in place of')
        c.equal('and does nothing', everywhere(s, small), [404] * 2)
        for segment in pathlib.Path(min(heirs, key=lambda v: v.volume).data).glob('dfs.attic/*.box'):
            segment.write_bytes(segment.read_bytes().replace(files[small], bytes(100)))
        expect(c, 'undo, though one box is damaged', dfs(s, 'undo', *files), 0, small + ' is restored')
        c.equal('all is back on both', [f for f, data in files.items() if everywhere(s, f) != [data] * 2], [])
        c.equal('whose files agree', s.differences(volume_of(small)), {})
        headers = {k.lower(): v for k, v in ask(heirs[0].volume, '/' + text)[1].items()}
        c.equal('with type and pairs', (headers['content-type'], headers['a']), ('text/x-mine', 'b'))
        expect(c, 'a repetition says so', dfs(s, 'undo', *files), 0, changed + ' is left as it is')
        c.equal('and changes nothing', everywhere(s, changed), [files[changed]] * 2)


def since_a_time_with_keys_and_tls(c):
    with ReplicaCluster(o.dfs, servers=1, server_options=['-index=leveldb']).up() as s:
        write_toml(s[0].directory, certificates(s[0].directory) | cluster_key(s[0].directory))  # for the next start
        keys = f'-security={s[0].directory}/security.toml'
        early, gone, changed = (s.put(noise(n), '000') for n in (100, 101, 102))
        other = s.put(b'other', '000', 'collection=other')
        delete(s, early)
        time.sleep(1)
        since = time.strftime('-since=%H:%M:%S', time.localtime(time.time()))  # strftime's own clock lags by a tick
        write(s, changed, b'second')
        delete(s, other, gone)
        vacuum_away(s, noise(101))
        write(s, changed, b'third')
        v, = s.volume_nodes
        c.equal('readDeleted', v.read(gone + '?readDeleted=true'), noise(101))
        for node in s.everybody():
            node.options = [*node.options, keys]
            node.restart()
        s.wait('a dry run', lambda: '3 single files would' in dfs(s, 'undo', keys, since, '-dry')[1])
        s.wait('the master says who is away', lambda: 'does not report' not in dfs(s, 'purge', keys, '-all', '-dry')[1])
        expect(c, 'not without the keys', dfs(s, 'purge', '-all'), 1, '-security')
        expect(c, 'one collection', dfs(s, 'undo', keys, since, '-collection=other'), 0, '1 single file were restored')
        expect(c, 'the rest', dfs(s, 'undo', keys, since), 0, '2 single files were restored')
        expect(c, 'again changes nothing', dfs(s, 'undo', keys, since), 0, '0 single files')
        c.equal('all is as it was then', [v.read(f) for f in (early, gone, changed, other)], [404, noise(101), noise(102), b'other'])
        for words in [], ['x'], ['-since=25:00'], ['-since=2999-01-01'], ['-since=2020-02-30'], ['-collection=a', gone]:
            expect(c, f'undo {words}', dfs(s, 'undo', *words), 2)
        expect(c, 'purge of nothing', dfs(s, 'purge'), 2)
        for word, text in (early[:-8] + '00000001', 'id is wrong'), ('99,0100000001', 'no online server'), ('-collection=x',
                                                                                                            'no online server'):
            expect(c, f'undo {word}', dfs(s, 'undo', keys, word), 1, text)


def a_vacuum_comes_in_between(c):
    """The tool is held by its output.  Afterwards the server must not read its whole index for each file."""
    def bytes_read():
        return int(re.search(r'rchar: (\d+)', pathlib.Path(f'/proc/{v.pid}/io').read_text())[1])

    with ReplicaCluster(o.dfs, servers=1, server_options=['-durability=none', '-scrubDays=0']).up() as s:
        first_id, v = s.assign('000', 'count=1200')
        fids = [f'{first_id}_{n}' for n in range(1, 1200)]
        client = Client(v.volume)
        c.equal('the writes', {client('PUT', '/' + fid, fid.encode(), BINARY)[0] for fid in fids}, {201})
        c.equal('the deletes', {client('DELETE', '/' + fid)[0] for fid in fids[:150]}, {202})
        out, into = os.pipe()
        fcntl.fcntl(into, fcntl.F_SETPIPE_SZ, 4096)
        os.write(into, bytes(4096))
        with subprocess.Popen([o.dfs, 'undo', '-master=' + s.masters, '-since=1h'], stdout=into) as tool, open(out, 'rb') as said:
            os.close(into)
            s.wait('its start', lambda: v.read(fids[0]) != 404)
            s.wait('the vacuum', lambda: [vacuum(s[0].master)] and any(x['CompactRevision'] for x in volumes_of(v.volume).values()))
            left, before = [fid for fid in fids[:150] if v.read(fid) == 404], bytes_read()
            c.ok('the rest comes back', left and b'150 single files were restored' in said.read() and tool.wait() == 0)
        c.ok('at little cost', bytes_read() - before < len(left) * 17 * len(fids), bytes_read() - before)
        c.equal('as it was', [fid for fid in fids[:150] if v.read(fid) != fid.encode()], [])


def a_rejected_write_stays_away(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        s.put(b'there')
        fid = s.converge().assign()[0]
        a, b = s.volume_nodes
        s[0].freeze()  # or b might be out of the set before the write
        b.kill()
        c.ok('it is rejected, but was stored', a.write(fid, noise(100)) >= 500 and files_with(s, noise(100)))
        s[0].thaw()
        a.restart()
        b.start()
        expect(c, 'undo', dfs(s.converge(), 'undo', fid), 1, 'no such version')
        vacuum_away(s, noise(100))
        c.equal('no trash segment has it', files_with(s, noise(100)), [])


def a_peer_is_away_for_a_moment(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        fid = s.put(b'first')
        write(s, fid, b'second')
        a, b = s.converge().volume_nodes
        b.end()
        s.wait('its absence', lambda: b.volume not in nodes_of(s[0].master) and a.read(fid) == b'second')
        tool = Process([o.dfs, 'undo', '-master=' + s.masters, fid], a.directory, 'undo')
        s.wait('a rejection', lambda: tool.output() or tool.p.poll() is not None)
        b.start()
        expect(c, 'undo waits for it', (tool.p.wait(PATIENCE_S), tool.log_text()), 0, 'trying again', fid + ' is restored')
        c.equal('on both', everywhere(s, fid), [b'first'] * 2)


def a_dropped_collection_comes_back(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1s']).up() as s:
        def drop():
            s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=pics')[0] < 500 and dropped(a))

        a, b = s.volume_nodes
        kept, gone = s.put_together([noise(100), noise(101)], '001', 'collection=pics')
        single = s.put(b'single', '000', 'collection=pics')
        s.converge()
        drop()
        s.wait('both', lambda: dropped(b))
        expect(c, 'a file of it', dfs(s, 'undo', kept), 1, '-collection')
        expect(c, 'at once', dfs(s, 'undo', '-collection=pics'), 0, 'with 2 files in 2 replicas')
        c.equal('it is read', everywhere(s, kept) + everywhere(s, single), [noise(100)] * 2 + [b'single'])
        b.end()
        delete(s, gone)
        drop()
        s.wait('its absence', lambda: b.volume not in nodes_of(s[0].master))
        expect(c, 'while a server is away', dfs(s, 'undo', '-dry', '-collection=pics'), 1, 'waits for ' + b.volume)
        b.start()
        s.settled()
        s.wait('its drop', lambda: dropped(b))
        expect(c, 'when it is back', dfs(s, 'undo', '-collection=pics'), 0, 'with 1 file in 1 replica')
        s.wait('the second replica', lambda: dfs(s, 'cluster', '-now', 'repair') and len(s.full(volume_of(kept))) == 2)
        c.equal('the replica that was stale does not count', everywhere(s, kept) + everywhere(s, gone), [noise(100)] * 2 + [404] * 2)
        write(s, kept, b'new')
        drop()
        s.wait('both', lambda: dropped(b))
        expect(c, 'purge', dfs(s, 'purge', '-collection=pics'), 0)
        c.equal('leaves nothing', files_with(s, noise(100)) + files_with(s, noise(101)), [])


def a_dropped_collection_has_lost_a_server(c, fate):
    with ReplicaCluster(o.dfs).up() as s:
        fid = s.put(b'kept', '001', 'collection=pics')
        a, b = s.converge().volume_nodes
        b.kill()
        s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=pics') and dropped(a))
        if fate == 'drained':
            s.wait('the drain', lambda: dfs(s, 'volume drain', '-wait=false', b.volume)[0] == 0)
        else:
            b.wipe().start()
            s.settled()
        expect(c, 'undo', dfs(s, 'undo', '-collection=pics'), 0, 'in 1 replica')
        s.wait('the file', lambda: first(s, fid).read(fid) == b'kept')


def health(v):
    """It is empty if the server does not respond."""
    return {disk['health'] for disk in v.status().get('DiskStatuses', [])}


def hold_up(v, name):
    """Returns the file whose existence makes the server's flushes hang for the paths with that name."""
    switch = pathlib.Path(temp_dir(), name)
    v.env = preloaded(v, preload('slow_disk'), SLOW_NAME=str(switch))
    return switch


def the_disk_hangs_at_the_undo(c, is_known):
    with concurrent.futures.ThreadPoolExecutor() as pool, ReplicaCluster(o.dfs, servers=1) as s:
        v, = s.volume_nodes
        switch = pathlib.Path(v.directory, 'slow')
        v.env = preloaded(v, preload('slow_disk'), SLOW_DISK=str(switch))
        fid, other = s.up().put(b'x', '000', 'collection=pics'), s.put(b'x', '000')
        s.converge()
        s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=pics') and len(v.dats()) == 1)
        s.wait('that the master knows', lambda: (x := s[0].get(f'/vol/sets?volumeId={volume_of(fid)}')) and not x.get('Leftover'))
        switch.write_text('for good')
        pool.submit(v.delete, other)
        early = None if is_known else pool.submit(dfs, s, 'undo', '-collection=pics')
        s.wait('the stall', lambda: health(v) & {'stalled', 'failed'})
        if is_known:
            expect(c, 'it is refused', dfs(s, 'undo', '-collection=pics'), 1, 'not in service')
        switch.unlink()
        s.wait('its end', lambda: health(v) == {'healthy'})
        outcome = early and early.result()
        if not outcome or 'not in service' in outcome[1]:
            outcome = dfs(s, 'undo', '-collection=pics')
        expect(c, 'the volume is restored', outcome, 0, '1 volume and')
        s.wait('the file', lambda: v.read(fid) == b'x')


def an_order_to_drop_is_late(c):
    """It waits behind the save of another volume's set until after the undo."""
    with concurrent.futures.ThreadPoolExecutor() as pool, ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']) as s:
        v, other = s.volume_nodes
        switch = hold_up(v, 'dfs.sets')
        s.up().put(b'x', '001', 'collection=ahead')
        fid = s.put(b'x', '000', f'collection=pics&dataNode={v.volume}')
        s.converge()
        switch.touch()
        s.wait('the other drop', lambda: ask(s[0].master, '/col/delete?collection=ahead') and dropped(other))
        v.freeze()  # so that the leader finds the replica still there
        ask(s[0].master, '/col/delete?collection=pics', timeout=1)
        v.thaw()
        s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=pics') and dropped(v))
        undo = pool.submit(dfs, s, 'undo', '-collection=pics')
        s.wait('its return', lambda: v.status().get('Volumes') or health(v) != {'healthy'} or undo.done())
        switch.unlink()
        if 'is restored' not in undo.result()[1]:  # on a busy machine, the flush has been held for too long
            s.wait('a later undo', lambda: dfs(s, 'undo', '-collection=pics')[0] == 0)
        s.wait('the file', lambda: v.read(fid) == b'x')
        s.converge()
        c.equal('the volume is deleted once', v.log_text().count("of collection 'pics' deleted"), 1)


def a_drop_is_under_way(c):
    with ReplicaCluster(o.dfs) as s:
        slow, quick = s.volume_nodes
        switch = pathlib.Path(slow.directory, 'slow')
        slow.env = preloaded(slow, preload('slow_disk'), SLOW_DISK=str(switch))
        s.up()
        fids = [s.put(b'x', '000', f'collection=pics&dataNode={v.volume}') for v in s.volume_nodes]
        second = volume_of(fids[1])
        s.converge()
        switch.write_text('for good')
        s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=pics', timeout=1) and dropped(quick))
        s.wait('that the master knows', lambda: (x := s[0].get(f'/vol/sets?volumeId={second}')) and not x.get('Leftover'))
        expect(c, 'half is not all', dfs(s, 'undo', '-collection=pics'), 1, f'{volume_of(fids[0])} is still being dropped', 'is restored')
        switch.unlink()
        s.wait('its end, and the half that is back', lambda: dropped(slow) and health(slow) == {'healthy'} and s.full(second) == [quick])
        expect(c, 'the rest', dfs(s, 'undo', '-collection=pics'), 0, '1 volume and')
        s.wait('both files', lambda: [v.read(fid) for v, fid in zip(s.volume_nodes, fids)] == [b'x'] * 2)


def an_order_to_drop_has_failed(c):
    """It meets the deletion of the collection at work, and would be repeated a second later.  Rarely the order comes first."""
    with concurrent.futures.ThreadPoolExecutor() as pool, ReplicaCluster(o.dfs, servers=1) as s:
        v, = s.volume_nodes
        switch = hold_up(v, 'dfs.attic')
        fid = s.up().put(b'x', '000', 'collection=pics')
        s.converge()

        def failures():
            return sum(task['Failures'] for task in v.tasks() if task['Kind'] == 'drop')
        switch.touch()
        deletion = pool.submit(ask, s[0].master, '/col/delete?collection=pics', timeout=PATIENCE_S)
        s.wait('a second attempt', lambda: failures() > 1 or deletion.done())
        switch.unlink()
        s.wait('the undo', lambda: '1 volume and' in dfs(s, 'undo', '-collection=pics')[1])
        s.wait('the end of the order', lambda: not failures())
        c.equal('the volume is deleted once', v.log_text().count("of collection 'pics' deleted"), 1)
        s.wait('the file', lambda: v.read(fid) == b'x')


def a_drop_is_as_old_as_its_first_replica(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        s.put(b'x', '001', 'collection=pics')
        away, stays = sorted(s.converge().volume_nodes, key=lambda v: v.volume)
        away.end()
        s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=pics') and dropped(stays))
        time.sleep(1)
        since = time.strftime('-since=%H:%M:%S', time.localtime(time.time()))
        away.start()
        s.settled()
        s.wait('its drop', lambda: dropped(away))
        expect(c, 'it is older', dfs(s, 'undo', since), 0, '0 volumes')
        expect(c, 'but kept', dfs(s, 'undo', '-since=1h'), 0, 'in 2 replicas')


def a_volume_that_opens_slowly_stays(c):
    """Meanwhile its server asks the master for the set of the replica that it has dropped."""
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']) as s:
        switch = pathlib.Path(s[0].directory, 'slow')
        for v in s.volume_nodes:
            v.env = preloaded(v, preload('slow_disk'), SLOW_OPEN=str(switch))
        fid = s.up().put(b'x', '001', 'collection=pics')
        s.converge()
        s.wait('the drop', lambda: ask(s[0].master, '/col/delete?collection=pics') and all(map(dropped, s.volume_nodes)))
        switch.touch()
        expect(c, 'undo', dfs(s, 'undo', '-since=1h'), 0, 'in 2 replicas')
        switch.unlink()
        c.equal('both have it', everywhere(s, fid), [b'x'] * 2)
        c.equal('none was quarantined', [v for v in s.volume_nodes if 'is quarantined' in v.log_text()], [])


def purge_names_a_second_dat(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        v, = s.volume_nodes
        fid, other = s.put(noise(100), '000'), temp_dir()
        second = shutil.copy(v.dats()[volume_of(fid)], other)
        delete(s, fid)
        v.end()
        v.start(f'-dir={v.data},{other}')
        s.settled()
        s.wait('the volume', lambda: v.read(fid) == 404)
        expect(c, 'it has the file', dfs(s, 'purge', fid), 1, 'TakenIds')
        os.unlink(second)
        expect(c, 'without it', dfs(s, 'purge', fid, '-force'), 0)


def purge_reaches_every_replica(c):
    with ReplicaCluster(o.dfs, master_options=['-repairDelay=1h']).up() as s:
        secret, spared, live = s.put_together([noise(n) for n in (100, 101, 102)])
        chunked = put_chunked(s, [noise(103), noise(104)])
        a, b = s.volume_nodes
        former = s.add_server().start()
        shutil.copy(a.dats()[volume_of(secret)], f'{former.data}/{volume_of(secret)}.aside-{int(time.time())}-dat')
        failures = write(s, secret, noise(105))
        delete(s, spared)
        vacuum_away(s, noise(101))
        failures += delete(s, secret, chunked)  # the rollback of a failed attempt adds a version
        s.settled()
        b.end()
        s.wait('it is missed', lambda: s.listed(volume_of(secret)) == [a])
        expect(c, 'it names who is away', dfs(s, 'purge', secret), 1, b.volume)
        b.start()
        expect(c, 'then', dfs(s.converge(), 'purge', secret, chunked, live), 1,
               secret + (': ' if failures else ': 2 past versions purged'), 'still exists', 'The chunk ')
        c.equal('no file has the bytes', [p for n in (100, 103, 104, 105) for p in files_with(s, noise(n))], [])
        expect(c, 'an id that has nothing', dfs(s, 'purge', secret), 1, 'or the id is wrong')
        expect(c, 'undo', dfs(s, 'undo', secret, spared), 1, secret + ': no such version', spared + ' is restored')
        c.equal('the others are whole', everywhere(s, spared) + everywhere(s, live), [noise(101)] * 2 + [noise(102)] * 2)


def the_oldest_make_room(c):
    with small_disk('64m') as disk, ReplicaCluster(o.dfs, servers=1) as s:
        v, = s.volume_nodes
        v.data = disk
        s.up()
        reserve, fids = shutil.disk_usage(disk).used, []
        for n in 14, 13, 2:
            fids.append(boxed(s, noise(n * MB)))
            s.wait('the room of the old .dat', lambda: shutil.disk_usage(disk).used < reserve + trash_bytes(v) + MB)
        s.wait('all three are kept', lambda: trash_bytes(v) // MB == 29)
        c.equal('no write is rejected', {v.write(s.assign('000')[0], noise(MB)) for _ in range(42)}, {201})
        c.equal('the newest is left', [dfs(s, 'undo', f)[0] for f in fids], [1, 1, 0])


def a_snapshot_holds_the_room(c):
    with small_disk('32m') as disk, ReplicaCluster(o.dfs, servers=1, server_options=['-minFreeSpace=8MiB']) as s:
        v, = s.volume_nodes
        v.data, trash = disk, pathlib.Path(disk, 'dfs.attic')
        s.up()
        for n in range(4):
            boxed(s, noise(MB + n))
        snapshot = shutil.copytree(trash, f'{disk}/snapshot', copy_function=os.link)
        v.freeze()  # while the free space changes it cannot tell what a removal has freed
        pathlib.Path(disk, 'other').write_bytes(bytes(shutil.disk_usage(disk).free - 4 * MB))
        v.thaw()
        s.wait('the removal of two trash segments', lambda: len(os.listdir(trash)) <= 2)
        c.ok('the log says why no more are removed', v.says('is low on space') and v.says('frees no space'))
        c.equal('two have gone', len(os.listdir(trash)), 2)
        shutil.rmtree(snapshot)
        s.wait('that the rest makes room', lambda: not os.listdir(trash))


def the_clock_jumps_a_month(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        v, = s.volume_nodes
        clock = pathlib.Path(v.directory, 'clock')
        clock.write_bytes(bytes(8))
        v.env = preloaded(v, preload('shift_clock'), SHIFT_CLOCK=str(clock))
        fids = [boxed(s.up(), noise(100)), s.put(noise(101), '000')]
        delete(s, fids[1])
        with clock.open('r+b') as f:
            f.write(struct.pack('q', 30 * 86400))
        vacuum_away(s, noise(101))
        for what in 'both are kept', 'also by a start':
            s.wait('the volume', lambda: v.read(fids[0]) == 404)
            c.ok('the jump of the clock is logged', v.says('clock has jumped'))
            c.equal(what, [v.read(fid + '?readDeleted=true') for fid in fids], [noise(100), noise(101)])
            v.restart()


def the_trash_cannot_be_written(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        v, = s.volume_nodes
        pathlib.Path(v.data, 'dfs.attic').touch()  # which stops root, too
        boxed(s.up(), noise(100))
        c.ok('the vacuum tells what it has cost',
             v.says('dfs.attic cannot be written') and metric(v.volume, 'dfs_volume_attic_losses_total'))


def a_move_counts_what_it_cannot_take(c):
    with ReplicaCluster(o.dfs).up() as s:
        source = first(s, boxed(s, noise(100)))
        target, = set(s.volume_nodes) - {source}
        segment, = pathlib.Path(source.data).glob('dfs.attic/*.box')
        segment.unlink()
        segment.symlink_to(segment)
        s.wait('the move', lambda: dfs(s, 'volume drain', '-wait=false', source.volume)[0] == 0)
        s.wait('its end', lambda: all(s.full(x) == [target] for x in s.sets()))
        c.ok('it is told', target.says('cannot copy the trash') and metric(target.volume, 'dfs_volume_attic_losses_total'))


def it_ends_with_its_days_and_seaweedfs_opens_the_directory(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        v, = s.volume_nodes
        kept, gone, options = s.put(b'kept', '000'), s.put(noise(100), '000'), v.options
        delete(s, gone)
        vacuum_away(s, noise(100))
        v.end()
        expect(c, 'dfs fix', run([o.dfs, 'fix', v.data]), 0)
        v.become_weed(weed_binary()).start()
        s.wait('SeaweedFS', lambda: v.read(kept) == b'kept' and 'cannot purge' in dfs(s, 'purge', '-all')[1])
        c.ok('the trash segment is still there', files_with(s, noise(100)))
        v.kill().dfs, v.options = o.dfs, [*options, '-undoDays=0.00001']
        v.start()
        s.wait('its end', lambda: not files_with(s, noise(100)) and v.read(gone + '?readDeleted=true') == 404)


run_cases(checks, [*((a_dropped_collection_has_lost_a_server, fate) for fate in ('drained', 'wiped')),
                   it_holds_through_vacuum_restart_repair_and_a_move, since_a_time_with_keys_and_tls, a_rejected_write_stays_away,
                   a_dropped_collection_comes_back, purge_reaches_every_replica,
                   the_oldest_make_room, it_ends_with_its_days_and_seaweedfs_opens_the_directory, a_snapshot_holds_the_room,
                   the_clock_jumps_a_month, the_trash_cannot_be_written, a_vacuum_comes_in_between,
                   an_order_to_drop_has_failed, a_drop_is_under_way, a_drop_is_as_old_as_its_first_replica,
                   purge_names_a_second_dat, a_move_counts_what_it_cannot_take, a_peer_is_away_for_a_moment,
                   a_volume_that_opens_slowly_stays, (the_disk_hangs_at_the_undo, True), (the_disk_hangs_at_the_undo, False),
                   an_order_to_drop_is_late], 22)
checks.done()

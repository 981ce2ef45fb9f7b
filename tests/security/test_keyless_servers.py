#!/usr/bin/env python3
"""Which volume servers a cluster with a generated key admits without that key, how they leave it again, and which slots the clients
of blobs cannot take.
sim: yes
tier: slow"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.dat import flip_bit, records, volume_of
from kit.grpc_client import MASTER, VOLUME, Code, Peer, mark, message
from kit.network import Simulated
from kit.s3.servers import S3Gateway
from kit.security.machines import NO_LOCAL_KEY, KeyedCluster, give_key, key_of, key_path
from kit.system import run, temp_dir

o = arguments(__doc__)
network = Simulated()
GUEST = '10.0.0.9'
TESTER = Simulated.NET + '1'  # every allowlist names it
RETRIES_S = 10  # a rejected server tries several times meanwhile
NEW = 'is a new volume server without the cluster key'


def add(s, host):
    node = s.add_server(host=host)
    network.connect(node)
    return node


def allow(entries):
    return f'-whiteList={entries},{TESTER}'


def private_cluster(servers, entries='private'):
    """A master and servers with the key, each at a private address of its own."""
    s = KeyedCluster(o.dfs, masters=0, servers=0, master_options=[allow(entries)])
    network.connect(s.add('10.0.0.1'))
    give_key(s.nodes, [add(s, f'10.0.0.{2 + i}') for i in range(servers)])
    return s.up()


def tool(s, *words):
    return s.dfs_on(s[0], *words)


def is_registered(s, node):
    return node.volume in s[0].nodes()


def registers(s, node):
    return s.wait(f'the registration of {node}', lambda: is_registered(s, node))


def is_rejected(s, node, reason):
    s.wait('its port', lambda: ask(node.volume, '/healthz')[0])
    return s.holds(lambda: not is_registered(s, node), RETRIES_S) and reason in node.last_log_text()


def a_new_server_must_be_named(c):
    with private_cluster(1) as s:
        guest = add(s, GUEST).start()
        c.ok('on a private network', is_rejected(s, guest, NEW))
        c.ok('its log has both steps', all(x in guest.log_text() for x in ('dfs token new', f'add {GUEST} to whiteList')), guest.log_text())
        s[0].restart(allow('0.0.0.0/0,::/0'))
        c.ok('if the list admits everybody', is_rejected(s, guest.restart(), NEW))
        s[0].restart(allow(f'private,{GUEST}'))
        registers(s, guest)
        c.ok('its log recommends no new key', 'no cluster key' in (log := guest.log_text()) and 'dfs key new' not in log, log)
        s.wait('its directory in the log', lambda: guest.volume in s[0].get('/vol/sets?volumeId=1').get('Drained', {}))
        s.wait('the cluster id', lambda: os.path.exists(guest.data + '/dfs.cluster'))
        s[0].restart(allow('10.0.0.2'))
        c.ok('once it is known, it needs no entry', registers(s, guest.restart()))
        s[0].kill()
        for name in os.listdir(s[0].mdir):
            if name != 'dfs.key':
                os.rename(f'{s[0].mdir}/{name}', f'{s[0].directory}/lost-{name}')
        s[0].start()
        c.ok('nor after a lost log, although it is empty', registers(s, guest))


def a_server_with_volumes_needs_only_the_allowlist(c):
    with private_cluster(1) as s:
        keyed = s.volume_nodes[0]
        fid = s.put(b'x', '000')
        keyed.end()
        for host, is_admitted in ('192.0.2.9', False), (GUEST, True):
            guest = add(s, host)
            for suffix in '.dat', '.idx':
                os.link(f'{keyed.data}/{volume_of(fid)}{suffix}', f'{guest.data}/77{suffix}')
            guest.start()
            c.ok(host, registers(s, guest) if is_admitted else is_rejected(s, guest, NEW))
            guest.kill()


def the_address_of_a_keyed_node_stays_its_own(c):
    with private_cluster(1, '10.0.0.0/24') as s:
        keyed, guest = s.volume_nodes[0], add(s, '10.0.0.2')
        s.put(b'x', '000')
        guest.use_ports(keyed.kill().ports)
        s.wait('the loss', lambda: not is_registered(s, keyed))
        c.ok('while it is down', is_rejected(s, guest.start(), 'needs the cluster key'))
        s[0].restart()
        c.ok('also for a master that has never seen it', is_rejected(s, guest.restart(), 'needs the cluster key'))
        s.wait('its removal', lambda: tool(s, 'node', 'rm', keyed.volume, '-force')[0] == 0)
        c.ok('until it is removed', registers(s, guest))


def a_keyless_server_is_drained_and_removed(c):
    with private_cluster(3, 'private,10.0.0.8/31') as s:
        guest, other = add(s, GUEST).start(), add(s, '10.0.0.8').start()
        s.settled()
        counts = {'000': 1, '001': 2, '002': 3}
        blobs = {s.put(x.encode(), x, f'collection=c{i}&dataNode={guest.volume}'): x for i in range(2) for x in counts}
        s.converge()
        said = s.wait('the note', lambda: all(w in (x := tool(s, 'status')[1]) for w in ('lack the cluster key', 'majority')) and x)
        c.ok('the status does not take them for SeaweedFS', 'run SeaweedFS' not in said, said)
        holders = {fid: s.listed(volume_of(fid))[0] for fid in blobs}
        contents = {fid: {x.encode()} for fid, x in blobs.items()}
        drain, round_, has_restarted = s.start_dfs(s[0], 'volume', 'drain', guest.volume), 0, False

        def overwrite():
            nonlocal round_, has_restarted
            round_ += 1
            for fid, holder in holders.items():
                data = str(round_).encode()
                contents[fid] = {data} if holder.write(fid, data) == 201 else contents[fid] | {data}
            if not has_restarted and 'was copied from' in ''.join(n.log_text() for n in s.volume_nodes):
                has_restarted = s[0].restart()
            return has_restarted and f'{guest.volume} is drained' in str(s.replica_status().get('Story'))
        s.wait('the drain, beside overwrites and a restart of the master', overwrite)
        drain.kill(), drain.communicate()
        key = key_of(s[0]).keys
        for node in guest, other:
            c.equal(f'the drain of {node}', (said := tool(s, 'volume', 'drain', node.volume))[0] and said, 0)
            for _ in range(2):
                said = s.wait('its removal', lambda node=node: (x := tool(s, 'node', 'rm', node.volume))[0] == 0 and x[1])
                c.equal('the command confirms it', said.count(f'{node.volume} is removed'), 1)
            s.wait('the end of its registration', lambda node=node: not is_registered(s, node))
        c.ok('it stays out, although the allowlist names it', is_rejected(s, guest.restart(), 'was removed'))
        c.equal('the key is the same', key_of(s[0]).keys, key)
        guest.kill(), other.kill()
        s.converge()
        for fid, x in blobs.items():
            found = [n.read(fid) for n in s.listed(volume_of(fid))]
            c.ok(f'the replicas of {x}', len(found) == counts[x] and set(found) <= contents[fid], (found, contents[fid]))
            c.equal('it can be deleted', s.wait('a delete', lambda fid=fid: s.listed(volume_of(fid))[0].delete(fid) == 202), True)
        s.wait('a healthy status', lambda: tool(s, 'status')[0] == 0, explain=lambda: tool(s, 'status')[1])
        for words in ['node', 'ls'], ['disk', 'ls'], ['status']:
            status, said = tool(s, *words)
            c.ok(f'{words} names neither', status == 0 and guest.volume not in said and other.volume not in said, said)
        page = ask(s[0].master, '/')[2].decode()
        c.equal('the tables of the status page', [f'>{n.volume}<' in page for n in (guest, s.volume_nodes[0])], [False, True])
        c.ok('a new directory at its address is admitted', registers(s, guest.wipe().start()))
        c.ok('and listed', guest.volume in tool(s, 'node', 'ls')[1])
        s.put(b'x', '001', f'collection=late&dataNode={guest.volume}')
        s.wait('the removal of a lost server', lambda: tool(s, 'node', 'rm', guest.kill().volume, '-force')[0] == 0)
        c.ok('its replicas are rebuilt at once', s.converge(60))


def a_keyless_server_on_a_keyed_host_is_replaced(c):
    with private_cluster(1, '10.0.0.0/24') as s:
        guests = [add(s, '10.0.0.1').start(), add(s, '10.0.0.2').start()]
        for guest in guests:
            registers(s, guest)
            s.put(b'x', '000', f'collection=c{guest.host[-1]}&dataNode={guest.volume}')
        s.converge()
        for guest in guests:
            guest.kill()
        s[0].restart()
        c.ok('with a new disk, beside the master', registers(s, guests[0].wipe().start()))
        c.ok('it is removed by its address', s.wait('its removal', lambda: tool(s, 'node', 'rm', guests[1].volume, '-force')[0] == 0))


def a_rejected_command_shows_the_step(c):
    with private_cluster(1) as s:
        stranger = '203.0.113.9'
        for words in (['status'], ['node', 'ls'], ['cluster', 'status'], ['undo', '-collection=x'], ['put', __file__],
                      ['benchmark', '-n=1'], ['backup', temp_dir()]):
            status, said = run([o.dfs, *words, f'-master=10.0.0.1:1,{s.masters}'], env={**NO_LOCAL_KEY, 'SIM_HOST': stranger})
            c.equal(f'dfs {words[0]}', (status, f'add {stranger} to whiteList' in said, 'tart the masters' in said),
                    (2 if words == ['status'] else 1, True, False))


def call(node, method, fields):
    with Peer(f'{node.host}:{node.grpc}') as peer:
        return peer.code(VOLUME + method, message(fields))


def is_read_only(node, fid):
    with Peer(f'{node.host}:{node.grpc}') as peer:
        return bool(peer.unary(VOLUME + 'VolumeStatus', message({1: volume_of(fid)})).get(1))


def says(s, text):
    return s.wait(f'a status with "{text}"', lambda: text in str(s.replica_status()), explain=lambda: str(s.replica_status()))


@contextlib.contextmanager
def guest_with_blobs(replication):
    """Yields a cluster with one spare server, its keyless server, and three blobs of one volume there."""
    with private_cluster(1 + int(replication), f'private,{GUEST}') as s:
        guest = add(s, GUEST).start()
        registers(s, guest)
        fids = s.put_together([b'first', b'other', b'third'], replication, f'dataNode={guest.volume}')
        yield s.converge(), guest, fids


def begin_drain(s, guest):
    command = s.start_dfs(s[0], 'volume', 'drain', guest.volume)
    says(s, 'drain')
    command.kill(), command.communicate()


@contextlib.contextmanager
def between_the_tasks(s, guest, fid, pause_s=3):
    """Begins a drain, and takes the shell's lock during its slow copy.  Yields the successor, that long after it has joined the set."""
    spare, = (n for n in s.volume_nodes if n not in s.listed(volume_of(fid)))
    network.delay(guest, spare, 200)
    begin_drain(s, guest)
    s.wait('the freeze', lambda: is_read_only(guest, fid))
    with Peer(f'{s[0].host}:{s[0].grpc}') as peer:
        lease = peer.unary(MASTER + 'LeaseAdminToken', message({3: 'shell', 4: 'test'}))
        mine = message({1: lease[1], 2: lease[2], 3: 'shell', 4: 'test'})
        s.wait('the successor', lambda: spare in s.full(volume_of(fid)))
        network.heal()
        time.sleep(pause_s)
        yield spare
        peer.code(MASTER + 'ReleaseAdminToken', mine)


def a_single_replica_stays_frozen_across_a_restart(c):
    with guest_with_blobs('000') as (s, guest, fids):
        with between_the_tasks(s, guest, fids[0]) as successor:
            guest.kill()
            s.wait('a delete on the successor', lambda: successor.delete(fids[0]) == 202)
            guest.start().wait_loaded()
            c.ok('the leaver accepts no delete', guest.delete(fids[1]) != 202)
        s.wait('the end of the move', lambda: s.full(volume_of(fids[0])) == [successor])
        c.equal('the blobs', [successor.read(fid) for fid in fids], [404, b'other', b'third'])


def diverged_single_replicas_are_both_kept(c, pause_s):
    """Without a pause, the master still waits for the response to the copy."""
    with guest_with_blobs('000') as (s, guest, fids):
        with between_the_tasks(s, guest, fids[0], pause_s) as successor:
            mark(guest, volume_of(fids[0]), 'Writable')
            c.equal('each accepts a delete', (successor.delete(fids[0]), guest.delete(fids[1])), (202, 202))
            time.sleep(3)
        says(s, 'may both have changed')
        c.equal('no delete is undone', (successor.read(fids[0]), guest.read(fids[1]), len(guest.dats())), (404, 404, 1))


def a_cancelled_drain_restores_the_mark(c, replication):
    with guest_with_blobs(replication) as (s, guest, fids):
        with between_the_tasks(s, guest, fids[0]):
            tool(s, 'volume', 'drain', guest.volume, '-cancel')
        s.wait('a delete', lambda: guest.delete(fids[0]) == 202)
        guest.restart().wait_loaded()
        c.ok('also after a restart', not is_read_only(guest, fids[0]))


def a_slow_thaw_is_sent_once(c):
    """The response to a second call would be taken for that of another step."""
    with guest_with_blobs('001') as (s, guest, fids):
        with between_the_tasks(s, guest, fids[0]):
            network.delay(s[0], guest, 3500)
            tool(s, 'volume', 'drain', guest.volume, '-cancel')
        s.wait('the thaw', lambda: not is_read_only(guest, fids[0]))
        time.sleep(5)
        network.heal()
        c.equal('the replica stays, and no move fails', (len(guest.dats()), 'differs' in s[0].log_text()), (1, False))


def a_new_leader_names_the_step_that_thaws(c):
    with guest_with_blobs('001') as (s, guest, fids):
        for spare in s.volume_nodes[:-1]:
            network.delay(guest, spare, 200)
        mark(guest, volume_of(fids[0]), 'Readonly')  # as an earlier leader has left it
        time.sleep(3)
        begin_drain(s, guest)
        time.sleep(0.5)
        tool(s, 'volume', 'drain', guest.volume, '-cancel')
        network.heal()
        says(s, f'dfs volume unseal {volume_of(fids[0])}')
        c.equal('that step', tool(s, 'volume', 'unseal', str(volume_of(fids[0])))[0], 0)
        c.ok('ends the finding', s.wait('its end', lambda: 'unseal' not in str(s.replica_status())))


def a_corrupt_leaver_is_drained(c):
    with guest_with_blobs('001') as (s, guest, fids):
        path = guest.dats()[volume_of(fids[0])]
        flip_bit(path, next(iter(records(path))))
        c.equal('the drain', tool(s, 'volume', 'drain', guest.volume)[0], 0)
        s.converge()
        c.equal('both replicas are intact', [n.read(fids[0]) for n in s.listed(volume_of(fids[0]))], [b'first'] * 2)


def copies_of_a_changing_successor_back_off(c):
    with guest_with_blobs('001') as (s, guest, fids):
        with between_the_tasks(s, guest, fids[0]) as successor:
            call(successor, 'VacuumVolumeCompact', {1: volume_of(fids[0])})
            call(successor, 'VacuumVolumeCommit', {1: volume_of(fids[0])})

        def change():
            for method in 'VacuumVolumeCompact', 'VacuumVolumeCommit':
                call(successor, method, {1: volume_of(fids[0])})
            return 'repeatedly fails to move' in str(s.replica_status())
        c.ok('the status asks for an operator', s.wait('the finding', change, 120))
        c.ok('the leaver is thawed meanwhile', s.wait('a thaw', lambda: not is_read_only(guest, fids[0])))


def mounts_and_copies_leave_slots_to_the_gateways(c):
    with KeyedCluster(o.dfs, server_options=['-max=20']).up() as s:
        server, source = s.volume_nodes[0], s.add_server().start()
        registers(s, source)

        def fill(node, name, count):
            for i in range(count):
                ask(s[0].master, f'/vol/grow?count=1&replication=000&collection={name}{i}&dataNode={node.volume}')
            return sorted(node.dats())
        others, own = fill(source, 'other', 6), fill(server, 'own', 15)
        with Peer(f'{server.host}:{server.grpc}') as peer:
            codes = [x.code() for x in [peer.begin(VOLUME + 'VolumeCopy', message({1: v, 5: source.full})) for v in others]]
        c.equal('one of the parallel copies gets the last slot', (codes.count(Code.OK), len(server.dats())), (1, 16))
        again = others[codes.index(Code.OK)]
        c.equal('a copy may replace a replica', call(server, 'VolumeCopy', {1: again, 5: source.full}), Code.OK)
        with S3Gateway(o.dfs, s.masters, env={**NO_LOCAL_KEY, 'DFS_KEY_PATH': key_path(s[0])}).start() as gateway:
            gateway.wait_serving()
            gateway.client().create_bucket('late')
            gateway.client().put('late', 'x', bytes(1 << 20))
        c.ok('a gateway has taken kept slots', len(server.dats()) > 16)
        c.equal('volumes are remounted', [call(server, x, {1: v}) for x in ('VolumeUnmount', 'VolumeMount') for v in own[:2]], [Code.OK] * 4)
        for v in own[:6]:
            call(server, 'VolumeUnmount', {1: v})
        before = len(server.dats())
        s.wait('new volumes in their slots', lambda: len(fill(server, 'new', 6)) > before)
        mounted = [call(server, 'VolumeMount', {1: v}) for v in own[:6]].count(Code.OK)
        c.equal('but not beside those that took their slots', mounted, 6 - (len(server.dats()) - before))


def blobs_leave_slots_to_the_gateways(c, slots, for_blobs):
    with KeyedCluster(o.dfs, servers=2, server_options=[f'-max={slots}']).up() as s:
        server, source = s.volume_nodes
        extra = s.put(b'x', '000', f'collection=extra&dataNode={source.volume}')
        for i in range(2 * slots):
            ask(s[0].master, f'/{"dir/assign" if i % 2 else "vol/grow"}?count=1&collection=day{i}')
        c.equal('the volumes of blobs', len(server.dats()), for_blobs)
        said = s[0].assign('collection=more').get('error', '')
        c.ok('an assign fails', 'had no free slot' in said and ('kept for S3' in said) == (for_blobs < slots), said)
        with Peer(f'{s[0].host}:{s[0].grpc}') as peer:
            c.ok('VolumeGrow', peer.code(MASTER + 'VolumeGrow', message({1: 1, 3: 'more'})) != Code.OK)
        with Peer(f'{server.host}:{server.grpc}') as peer:
            c.ok('VolumeCopy', peer.code(VOLUME + 'VolumeCopy', message({1: volume_of(extra), 5: source.full})) != Code.OK)
        c.equal('no call has added one', len(server.dats()), for_blobs)
        if for_blobs == slots:
            return
        with S3Gateway(o.dfs, s.masters, env={**NO_LOCAL_KEY, 'DFS_KEY_PATH': key_path(s[0])}).start() as gateway:
            gateway.wait_serving()
            gateway.client().create_bucket('late')
            c.equal('a gateway that starts later stores an object', gateway.client().put('late', 'x', bytes(1 << 20)).status, 200)


checks = Checks()
run_cases(checks, [a_rejected_command_shows_the_step,
                   a_new_server_must_be_named, a_server_with_volumes_needs_only_the_allowlist, the_address_of_a_keyed_node_stays_its_own,
                   a_keyless_server_is_drained_and_removed, a_keyless_server_on_a_keyed_host_is_replaced,
                   a_single_replica_stays_frozen_across_a_restart, (diverged_single_replicas_are_both_kept, 0),
                   (diverged_single_replicas_are_both_kept, 3),
                   (a_cancelled_drain_restores_the_mark, '000'), (a_cancelled_drain_restores_the_mark, '001'),
                   a_slow_thaw_is_sent_once, a_new_leader_names_the_step_that_thaws, a_corrupt_leaver_is_drained,
                   copies_of_a_changing_successor_back_off,
                   mounts_and_copies_leave_slots_to_the_gateways, (blobs_leave_slots_to_the_gateways, 20, 16),
                   (blobs_leave_slots_to_the_gateways, 8, 8)])
checks.done()

#!/usr/bin/env python3
"""Every gateway relays for the mounts with a key, on several loops, and keeps the promises of the keys.
scale: every
sim: yes"""
import concurrent.futures
import contextlib
import functools
import http.client
import json
import os
import random
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import volumes_of
from kit.fs import peer
from kit.fs.calls import DIRECT_READ_BYTES
from kit.fs.relay_nodes import DEFAULT_GROWTH, FILE_BYTES, PATIENCE_OF_MOUNT_S, SETTLE_S, RelayNodes, random_files, read_all, write_all
from kit.fs.relays import ATTACH, ROUTE, RelayClient, RelayGateway
from kit.machines import make_machines
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
rng = random.Random(seed_of('relays'))
EINVAL, ENOSPC, EREADONLY, EPROTO, EUNSUPPORTED, ESTALE, EDENIED = -1, -4, -8, -20, -21, -22, -24  # needle/err.h
MIB = 1 << 20
GRANT_LIFE_S = 65
Nodes = functools.partial(RelayNodes, o.dfs)


def new_files(count):
    return random_files(rng, count)


def exchange(writer, reader, count=4):
    """Returns the seconds that it has taken."""
    began, files = time.monotonic(), new_files(count)
    write_all(writer, files)
    read_all(reader, files)
    return time.monotonic() - began


def listed_gateways(s, needle):
    code, route = peer.KeyClient(s.key, s.holder()).task({1: ROUTE, 2: needle})
    assert code == 0, code
    return {g.host for g in s.gateways if f'{g.host}:{g.peer_port}'.encode() in route}


def contents_take_the_nodes_that_store_them(c):
    with Nodes('a a a a a', '001', [DEFAULT_GROWTH]).up() as s:
        writer, reader, files = s.keyed_mount(), s.keyed_mount(), new_files(10)
        c.equal('large writes take turns', s.shares('write', lambda: write_all(writer, files)), [2] * 5)
        shares = s.shares('read', lambda: read_all(reader, files))
        c.ok('relays carry the reads, and none more than 60 %', round(sum(shares)) == 10 and max(shares) <= 6, shares)
        c.equal("the holder's main loop has carried nothing", [s.holder().relayed(x, 'holder') for x in ('read', 'write')], [0, 0])
        writer.calls.write_file('small', rng.randbytes(200000))
        c.equal('but it gets a small write', s.holder().relayed('write', 'holder'), 200000)
        for gateway in s.gateways:
            needle = RelayClient(s.key, gateway).write()[1]
            replicas = {x.host for x in s.volume_nodes if needle[1] in volumes_of(x.volume)}
            c.equal('a route names the hosts of the replicas', listed_gateways(s, needle), replicas)
        time.sleep(GRANT_LIFE_S)  # the first grants were opened before every node had a volume
        volumes = [RelayClient(s.key, gateway).write()[1][1] for gateway in s.gateways]
        c.equal('each relay writes to its own node', [x for x, n in zip(s.volume_nodes, volumes) if n not in volumes_of(x.volume)], [])
        c.equal('the gateways stop', [g.end() for g in s.gateways], [0] * 5)


def small_reads_stay_with_one_relay(c):
    def read_first(count):
        return s.shares('read', lambda: [reader.calls.read_direct(0) for _ in range(count)])

    with Nodes('a a a', '002').up() as s:
        writer, reader = s.keyed_mount(), s.keyed_mount()
        files = {f'small{i}': rng.randbytes(30000) for i in range(30)}
        write_all(writer, files)
        shares = s.shares('read', lambda: read_all(reader, files))
        c.equal('a tree is read at the holder alone', [g for g, share in zip(s.gateways, shares) if share > 0], [s.holder()])
        with reader.calls.opened('small0', os.O_RDONLY | os.O_DIRECT):
            shares = read_first(600)
        c.equal('a long run moves on', sum(share > 0 for share in shares), 2)


def write_blocks(mount, name, size):
    block = rng.randbytes(DIRECT_READ_BYTES)
    with mount.calls.opened(name, os.O_WRONLY | os.O_CREAT | os.O_DIRECT):
        for offset in range(0, size, len(block)):
            mount.calls.write(block, offset)


def streams_that_begin_together_take_different_relays(c):
    """One mount writes more in between, so that its own turns would meet those of the other."""
    with Nodes('a a a a', '000').up() as s:
        mounts, counts = [s.keyed_mount(), s.keyed_mount()], []
        for _ in s.gateways:
            time.sleep(1)
            shares = s.shares('write', lambda: [write_blocks(x, x.host, MIB) for x in mounts])
            counts.append(sum(x > 0 for x in shares))
            write_all(mounts[0], new_files(1))
        c.equal('the relays of two needles', counts, [2] * 4)


def a_relay_prepares_while_a_needle_arrives(c):
    def begin_write(key):
        client = RelayClient(key, relay)
        body = client.write_request(MIB, client.probe()[1])
        with socket.create_connection((relay.host, relay.peer_port), PATIENCE_S) as connection:
            connection.sendall(b'POST /tasks HTTP/1.1\r\nHost: relay\r\nContent-Length: %d\r\n\r\n' % len(body) + body[:1000])
            time.sleep(3)
        return [any(x.name.startswith('fs_') for x in node.dats().values()) for node in s.volume_nodes]
    with Nodes('a a a a', '001', [DEFAULT_GROWTH]).up() as s:
        relay = s.relay()
        c.equal('a read-only key causes no volume', begin_write(s.admin.new_key('home', '-readOnly')), [False] * 4)
        c.equal('every node has one before the first needle is complete', begin_write(s.key), [True] * 4)


def contents_stay_in_the_site(c):
    with Nodes('a b', '100').up() as s:
        writer, reader, files = s.keyed_mount('b'), s.keyed_mount('b'), new_files(4)
        exchange(writer, reader)
        c.equal('the holder is elsewhere', s.holder(), s.gateways[0])
        c.equal('writes take the near relay', s.shares('write', lambda: write_all(writer, files)), [0, 4])
        crossings = s.crossings(4 * FILE_BYTES, lambda: read_all(reader, files))
        c.ok('a read does not cross', crossings < 0.1, crossings)


def a_replica_without_a_gateway_is_read_within_its_site(c, site):
    """The gateway of that site is on a host that stores nothing."""
    s = Nodes('a b', '100')
    index = 'ab'.index(site)
    s.extras.remove(s.gateways.pop(index))
    s.gateways.insert(index, s.gateway(RelayGateway, site, '-holderDataCenter=a'))
    with s.up():
        writer, reader, files = s.keyed_mount(site), s.keyed_mount(site), new_files(4)
        write_all(writer, files)
        crossings = s.crossings(4 * FILE_BYTES, lambda: read_all(reader, files))
        c.ok('a read does not cross', crossings < 0.1, crossings)


def saturated_writers_send_everything_once(c):
    """A needle takes several times as long as a mount waits without progress."""
    with Nodes('a a a a', '002').up() as s:
        mounts = [s.keyed_mount(), s.keyed_mount()]
        s.network.limit(mounts + s.volume_nodes, 8, 1)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda x: write_blocks(x, x.host, 12 * MIB), mounts))
        c.equal('no task moves', s.fallbacks(), 0)
        c.equal('the relays store each byte once', sum(g.relayed('write') for g in s.gateways), 24 * MIB)


def tasks_leave_a_relay_that_fails(c):
    with Nodes('a a a a', '002').up() as s:
        writer, reader, relay, holder = s.keyed_mount(), s.keyed_mount(), s.relay(), s.holder()

        def cut_from_holder():
            for other in s.gateways:
                s.cut_between(relay, other, [other.peer_port])
            time.sleep(1)
        for what, begin, end in (('is dead', relay.kill, relay.up), ('is frozen', relay.freeze, relay.thaw),
                                 ('cannot reach the holder', cut_from_holder, s.network.heal)):
            exchange(writer, reader)
            fallbacks = s.fallbacks()
            begin()
            took_s = exchange(writer, reader, 8)
            c.ok(f'a relay that {what} delays each mount at most once', took_s < 2 * PATIENCE_OF_MOUNT_S + 2, took_s)
            end()
            c.ok('the fallback is counted', s.fallbacks() > fallbacks)
            time.sleep(SETTLE_S)
            exchange(writer, reader)
            for mount in writer, reader:
                s.await_relays(mount, 4)
            c.equal('it is used again', s.shares('write', lambda: exchange(writer, reader)), [1] * 4)

        for other in s.gateways:
            if other is not holder:
                s.cut_between(writer, other)
        exchange(writer, reader)
        s.await_relays(writer, 1)
        c.ok('a mount that reaches only the holder does not wait', (took_s := exchange(writer, reader)) < 1, took_s)
        s.network.heal()
        holder.kill()
        exchange(writer, reader)
        c.ok('the check is clean after a takeover', json.loads(relay.must('check', '-json'))['Clean'])


def a_slow_relay_gets_fewer_writes(c):
    with Nodes('a a a', '000').up() as s:
        writer, relay = s.keyed_mount(), s.relay()
        s.network.limit([writer, relay], 2)
        shares = s.shares('write', lambda: write_all(writer, new_files(15)))
        c.equal('it gets only the two that show its speed', shares[s.gateways.index(relay)], 2)
        s.network.heal()
        time.sleep(20)
        c.equal('and its turns once it has recovered', s.shares('write', lambda: write_all(writer, new_files(6))), [2] * 3)
        relay.kill().up()
        shares = s.shares('write', lambda: write_all(writer, new_files(3)))
        c.equal('a restart between two writes is no failure', (shares, s.fallbacks()), ([1] * 3, 0))


def nothing_begins_after_a_removal(c):
    with Nodes('a a a', '002').up() as s:
        relay = s.relay()
        s.admin.create('home/team')
        for what, source, removal in (('a key', 'home', None), ('a subvolume', 'home/team', ['rm', 'home/team']),
                                      ('a file system', 'home', ['rm', 'home'])):
            client = RelayClient(s.admin.new_key(source), relay)
            time.sleep(2)
            needle = client.write()[1]
            c.equal('every loop has a permit', {client.read(needle) for _ in range(6)}, {0})
            s.admin.must(*removal or ['key', 'rm', 'home', f'{client.id:016x}'])
            c.equal(f'no read after the removal of {what}', {client.read(needle) for _ in range(6)}, {EDENIED})
            c.equal('and no write', [client.write(n)[0] for n in (4, FILE_BYTES)], [EDENIED] * 2)


def a_slow_read_is_cut_after_a_removal(c):
    with Nodes('a a a', '002').up() as s:
        relay = s.relay()
        client = RelayClient(s.key, relay)
        request = client.read_request(client.write(4 * MIB)[1], 4 * MIB)
        with contextlib.closing(http.client.HTTPConnection(client.address)) as connection:
            connection.request('POST', client.route, request)
            response = connection.getresponse()
            c.ok('the response has begun', response.length > 4 * MIB)
            s.admin.must('key', 'rm', 'home', f'{client.id:016x}')
            time.sleep(1)
            is_whole = False
            with contextlib.suppress(OSError, http.client.IncompleteRead):
                is_whole = len(response.read()) > 4 * MIB
            c.ok('it breaks off', not is_whole)


def a_permit_is_not_extended(c):
    with Nodes('a a a', '002').up() as s:
        relay = s.relay()
        client = RelayClient(s.key, relay)
        needle = client.write()[1]
        c.equal('every loop has a permit', {client.read(needle) for _ in range(6)}, {0})
        for other in s.gateways:
            s.cut_between(relay, other, [other.peer_port])
        c.equal('a read needs no holder', client.read(needle), 0)
        c.equal('a write does', client.write()[0], ESTALE)
        c.equal('and so does a later read', client.read(needle), ESTALE)


def the_holder_counts_the_uncommitted_needles_of_all_relays(c):
    """Their limit is the quota plus 32 MiB, because half of the room is less."""
    if not simulation.may_mount():
        return c.skip('the limit', 'it needs small disks')
    with Nodes('a a', '000') as s, make_machines(s.network) as machines, contextlib.ExitStack() as stack:
        for node in s.volume_nodes:
            machines.equip(node, 48)
            stack.callback(node.kill)
        key = s.up().admin.new_key(s.admin.create('home/team', '-quota=1m'))
        codes = [RelayClient(key, gateway).write(4 * MIB)[0] for gateway in s.gateways * 5]
        c.equal('the key reaches its limit', codes, [0] * 8 + [ENOSPC] * 2)
        c.equal('another key still writes', RelayClient(s.key, s.admin).write(4 * MIB)[0], 0)


def a_relay_that_misses_a_rotation_stops(c):
    with Nodes('a a a', '002').up() as s:
        relay = s.relay()
        client = RelayClient(s.key, relay)
        c.equal('it admits the key', client.probe()[0], 0)
        relay.freeze()
        s.cut_between(relay, s[0], [s[0].port])
        time.sleep(SETTLE_S)
        s.dfs_must('secret', 'add', 'fs')
        relay.thaw()
        c.equal('not while the holder has later secrets', {client.probe()[0] for _ in range(3)}, {ESTALE})
        s.network.heal()
        c.ok('but once it has read them', eventually(lambda: client.probe()[0] == 0))


def status_on(connection, path, body):
    connection.request('POST', path, body)
    response = connection.getresponse()
    response.read()
    return response.status


def status_of_slow_start(relay, client, pause_s):
    body = client.request(peer.TASK)
    with socket.create_connection((relay.host, relay.peer_port), PATIENCE_S) as connection:
        connection.sendall(b'POST')
        time.sleep(pause_s)
        connection.sendall(b' /tasks HTTP/1.1\r\nHost: relay\r\nContent-Length: %d\r\n\r\n' % len(body) + body)
        return int(connection.recv(100).split()[1])


def bad_input_is_rejected(c):
    with Nodes('a a a', '002').up() as s:
        relay, holder = s.relay(), s.holder()
        client, at_holder = RelayClient(s.key, relay), peer.KeyClient(s.key, holder)
        needle = client.write()[1]
        forged = {**needle, 2: needle[2] + 1}
        c.equal('a wrong proof or length', [client.read(forged), client.read(needle, 9)], [EINVAL] * 2)
        c.equal('a wrong proof for a route', at_holder.task({1: ROUTE, 2: forged})[0], EINVAL)
        c.equal('a write of nothing', client.write(0)[0], EPROTO)
        c.equal('a read-only key', RelayClient(s.admin.new_key('home', '-readOnly'), relay).write()[0], EREADONLY)
        c.equal('a key that admits', [x.send(peer.ADMIT, bytes(13))[1] for x in (client, at_holder)], [EUNSUPPORTED] * 2)
        c.equal('a call', client.send(peer.CALL)[1], EUNSUPPORTED)
        c.equal("the holder's tasks", [client.task({1: x})[0] for x in (ATTACH, ROUTE)], [EUNSUPPORTED] * 2)
        c.equal('a write without a window', client.post(client.write_request(4, 0))[1], ESTALE)
        request = client.write_request(4, client.probe()[1])
        c.equal('a replay on any loop', [client.post(request)[1] for _ in range(5)], [0] + [ESTALE] * 4)
        c.equal('or at another gateway', [x.post(request)[1] for x in (RelayClient(s.key, holder), at_holder)], [ESTALE] * 2)
        for paths in ('/tasks', '/partitions'), ('/partitions', '/tasks'):
            with contextlib.closing(http.client.HTTPConnection(client.address)) as connection:
                statuses = [status_on(connection, x, client.request(peer.TASK)) for x in paths]
            c.equal(f'a connection that leaves {paths[0]}', statuses, [200, 404])
        c.equal('a connection has a second for its route', [status_of_slow_start(relay, client, x) for x in (0.5, 1.5)], [200, 404])
        with socket.create_connection((relay.host, relay.peer_port)):
            c.equal('a silent one does not hinder a stop', relay.end(), 0)


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the hosts of the simulation')
run_cases(checks, [contents_take_the_nodes_that_store_them, small_reads_stay_with_one_relay, contents_stay_in_the_site,
                   (a_replica_without_a_gateway_is_read_within_its_site, 'a'), (a_replica_without_a_gateway_is_read_within_its_site, 'b'),
                   streams_that_begin_together_take_different_relays, a_relay_prepares_while_a_needle_arrives,
                   saturated_writers_send_everything_once, tasks_leave_a_relay_that_fails, a_slow_relay_gets_fewer_writes,
                   nothing_begins_after_a_removal, a_slow_read_is_cut_after_a_removal, a_permit_is_not_extended,
                   the_holder_counts_the_uncommitted_needles_of_all_relays, a_relay_that_misses_a_rotation_stops,
                   bad_input_is_rejected])
checks.done()

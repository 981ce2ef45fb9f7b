#!/usr/bin/env python3
"""A gateway with four request loops behaves as one.  New connections go to the loop that has the fewest, so eight that are opened in
a row reach all loops.
scale: tsan
sim: yes"""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import resource
import select
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.s3.client import MIB, PART_MIN, UNSIGNED, document, etag_of, read_response
from kit.s3.servers import S3Gateway
from kit.s3.sts import DISCOVERY, FORM, EllipticKey, Issuer, assume, deny, policy, signer_for_sts, web_identity
from kit.system import free_port, run
from kit.wait import PATIENCE_S

o = arguments(__doc__)
B, LOOPS, CONNECTIONS = 'photos', 4, 8
NOISE = random.Random(1).randbytes(PART_MIN)
UNHASHED = {'x-amz-content-sha256': UNSIGNED}


@contextlib.contextmanager
def new_gateway(*options, env=None):
    """Yields the only gateway, which has `metrics` and a stack for connections, and requires it to stop cleanly."""
    port = free_port()
    with S3Gateway(o.dfs, s.masters, [f'-loops={LOOPS}', '-partitions=2', f'-metricsPort={port}', *options], env).up() as gateway, \
            contextlib.ExitStack() as gateway.stack:
        gateway.metrics = f'127.0.0.1:{port}'
        with gateway.client() as s3:
            s3.put(B).must()
            s3.put(B, 'k', b'content').must()
        wait_for_metric(gateway, 'dfs_s3_connections', 0)
        yield gateway
        checks.equal('the gateway exits with 0', gateway.end(), 0)


def wait_for_metric(gateway, name, value):
    gateway.wait(f'{name} to be {value}', lambda: metric(gateway.metrics, name) == value)


def on_all_loops(gateway, *key, count=CONNECTIONS):
    clients = [gateway.stack.enter_context(gateway.client(*key)) for _ in range(count)]
    for client in clients:
        client.get(B, 'k').must()
    return clients


def statuses(clients, bucket=B, key='k'):
    return {client.get(bucket, key).status for client in clients}


def begin(gateway, request, body_bytes=None):
    connection = gateway.stack.enter_context(gateway.client().connect())
    connection.sendall(request.head() + request.body[:body_bytes])
    return connection


def at_once(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def the_option(c):
    for value in '65', '-1', 'many':
        status, output = run([o.dfs, 's3', '-master=' + s.masters, '-loops=' + value])
        c.ok(f'-loops={value} is rejected', status != 0 and '-loops' in output, output)
    most = min(64, (resource.getrlimit(resource.RLIMIT_NOFILE)[1] - 1024) // 128)
    for loops, threads in (1, 0), (64, most if most > 1 else 0):
        with new_gateway(f'-loops={loops}', '-poolMB=16', '-requestMB=32') as gateway:
            clients = on_all_loops(gateway, count=loops)
            names = [x.read_text() for x in pathlib.Path(f'/proc/{gateway.pid}/task').glob('*/comm')]
            c.equal(f'the further threads of -loops={loops}', sum(x.startswith('dfs-s3-') for x in names), threads)
            c.equal('a large upload with the least memory', clients[-1].put(B, 'large', NOISE, UNHASHED).status, 200)


def changes_of_buckets_reach_all_loops(c):
    with new_gateway() as gateway:
        admin, clients = gateway.client(), on_all_loops(gateway, gateway.new_key('creator', '-create', photos='read'))
        wait_for_metric(gateway, 'dfs_s3_gateways', 1)
        began = time.monotonic()
        admin.put(B, '', policy(deny('s3:GetObject', B + '/k', Principal='*')).encode(), policy='').must()
        c.equal('a new policy', statuses(clients), {403})
        admin.delete(B, policy='').must()
        c.equal('a removed policy', statuses(clients), {200})
        clients[0].create_bucket('own')
        c.equal("the creator's right", {x.put('own', 'k').status for x in clients}, {200})
        admin.delete('own', 'k').must()
        admin.delete('own').must()
        c.equal('a removed bucket', {x.get('own', 'k').code for x in clients}, {'NoSuchBucket'})
        admin.put(admin.create_bucket('own'), 'k').must()
        c.equal('another bucket of that name', statuses(clients, 'own'), {403})
        if simulation.ACTIVE:
            c.ok('no change has waited for caches to expire', time.monotonic() - began < 1, time.monotonic() - began)


def removed_credentials_end_on_all_loops(c):
    with new_gateway() as gateway:
        key = gateway.new_key('app', photos='read')
        gateway.must('s3', 'role', 'new', 'reader', '-trust', 'app')
        gateway.must('s3', 'allow', 'reader', B, 'read')
        with gateway.client(key) as s3:
            session = assume(s3, 'reader').key
        for kind, name, credentials in ('role', 'reader', session), ('key', 'app', key):
            clients = on_all_loops(gateway, credentials)
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                removal = pool.submit(gateway.must, 's3', kind, 'remove', name)
                while not removal.done():  # keeps it in every cache
                    statuses(clients)
                    time.sleep(0.1)
                removal.result()
            c.equal(f'a removed {kind} works nowhere', statuses(clients) & {200}, set())


def loops_share_the_keys_of_an_issuer(c):
    def slowly(handler):
        time.sleep(0.5)
        handler.reply({'issuer': issuer.url, 'jwks_uri': issuer.url + '/keys'})

    def outcomes(*key):
        token = issuer.token(*key)
        return set(at_once(lambda s3: web_identity(s3, 'pod', token).status, clients)), issuer.fetches()

    with new_gateway() as gateway, Issuer() as issuer:
        gateway.must('s3', 'role', 'new', 'pod', *issuer.options())
        clients, (old,), issuer.overrides[DISCOVERY] = on_all_loops(gateway), issuer.keys, slowly
        c.equal('all wait for one fetch', outcomes(), ({200}, 1))
        issuer.keys, began = [EllipticKey('new', 4)], time.monotonic()
        c.equal('one loop finds a new key', web_identity(clients[0], 'pod', issuer.token()).status, 200)
        for name, key in ('the withdrawn key', old), ('an unknown key', EllipticKey('unknown')):
            found, fetches = outcomes(key)
            c.ok(f'{name} is rejected without a further fetch', found == {400} and fetches <= 2 + (time.monotonic() - began) // 60, fetches)


def uploads_share_the_pool(c):
    """It has room for two chunks, which stalled uploads on two loops hold."""
    with new_gateway('-poolMB=16') as gateway:
        s3 = gateway.client()
        stalled = [begin(gateway, s3.prepare('PUT', B, f'stalled{i}', NOISE, UNHASHED), MIB) for i in range(2)]
        other, = on_all_loops(gateway, count=1)
        c.equal('an upload on a third loop preempts them', other.put(B, 'other', NOISE, UNHASHED).status, 200)
        etags = at_once(lambda x: x.put(B, 'other', NOISE, UNHASHED).headers.get('etag'), on_all_loops(gateway))
        c.equal('uploads on all loops take turns', set(etags), {etag_of(NOISE)})
        for i, connection in enumerate(stalled):
            connection.sendall(NOISE[MIB:])
            c.ok('a stalled one can be completed', read_response(connection).status == 200 and other.get(B, f'stalled{i}').body == NOISE)


def documents_share_their_budget(c):
    """It is 8 MiB, and each document is on a loop of its own."""
    body = document('Delete', {'Object': {'Key': 'none'}}).ljust(3 * MIB)
    with new_gateway('-requestMB=32') as gateway:
        request = gateway.client().prepare('POST', B, '', body, UNHASHED, {'delete': ''})
        stalled = [begin(gateway, request, -1) for _ in range(3)]
        rejected = gateway.wait('a rejection', lambda: select.select(stalled, [], [], 0)[0])
        c.equal('of three stalled ones, one gives way', [read_response(x).outcome for x in rejected], [(503, 'SlowDown')])


def the_limit_of_connections(c):
    with new_gateway('-maxConnections=16') as gateway:
        clients = on_all_loops(gateway, count=16)
        with gateway.client() as late:
            c.equal('it applies to all loops together', late.get(B, 'k').status, 503)
        for denied in clients[:LOOPS]:
            wait_for_metric(gateway, 'dfs_s3_connections', 16)
            denied.get('none', 'k')
            c.equal('a connection without a right makes room', gateway.stack.enter_context(gateway.client()).get(B, 'k').status, 200)


def metrics_count_all_loops(c):
    with new_gateway() as gateway:
        at_once(lambda s3: [s3.head(B, 'k').must() for _ in range(10)], on_all_loops(gateway))
        gateway.stack.close()
        wait_for_metric(gateway, 'dfs_s3_connections', 0)
        c.equal('the requests', metric(gateway.metrics, 'dfs_s3_requests_total', {'bucket': B, 'code': '200', 'operation': 'HeadObject'}),
                10 * CONNECTIONS)
        c.equal('every loop is ready', {x.follow('GET', '/-/ready').status for x in on_all_loops(gateway)}, {200})


def many_large_results_at_once(c):
    """The partitions list faster than the request loops take the results, so some lists are repeated."""
    with new_gateway() as gateway:
        clients = on_all_loops(gateway)
        at_once(lambda i: [clients[i].put(B, f'list/{i}/{n}' + 'k' * 1000).must() for n in range(25)], range(CONNECTIONS))
        connections = [begin(gateway, clients[0].prepare('GET', B, 'k')) for _ in range(64)]
        for connection in connections:
            read_response(connection).must()
        gateway.freeze()
        try:
            for connection in connections:
                connection.sendall(clients[0].prepare('GET', B, query={'prefix': 'list/'}).head())
        finally:
            gateway.thaw()
        c.equal('all lists are complete', {read_response(x).body.count(b'<Key>') for x in connections}, {25 * CONNECTIONS})


def calls_are_cancelled(c):
    """No change completes while the volume server is frozen."""
    with new_gateway('-stopTimeout=1') as gateway:
        s3, = on_all_loops(gateway, count=1)
        upload = s3.create_upload(B, 'parts')
        for _ in range(4 * CONNECTIONS):
            begin(gateway, s3.prepare('PUT', B, 'parts', NOISE, UNHASHED, {'uploadId': upload, 'partNumber': 1}), 100).close()
        c.equal('requests follow those whose clients have left', statuses(on_all_loops(gateway)), {200})
        s3.delete(B, 'parts', uploadId=upload).must()
        s.volume_nodes[0].freeze()
        for i in range(CONNECTIONS):
            begin(gateway, s3.prepare('DELETE', B, 'k') if i % 2 else s3.prepare('PUT', B, 'never', NOISE[:200000], UNHASHED))
    s.volume_nodes[0].thaw()


def a_stop_completes_the_requests_of_all_loops(c):
    with new_gateway() as gateway:
        request = gateway.client().prepare('PUT', B, 'last', NOISE[:MIB], {**UNHASHED, 'expect': '100-continue'})
        connections = [begin(gateway, request, 0) for _ in range(CONNECTIONS)]
        for connection in connections:
            connection.recv(100)
        gateway.p.terminate()
        gateway.wait('the port to close', lambda: not gateway.listens(gateway.s3_port))
        for connection in connections:
            connection.sendall(request.body)
        c.equal('the uploads', {read_response(x).status for x in connections}, {200})
        gateway.stack.close()
        gateway.p.wait(PATIENCE_S)


def a_stop_ends_a_backlog(c):
    """The loops end while requests wait for their turn.  Those of STS are complete before their first lookup."""
    for loops in 1, 2:
        with new_gateway(f'-loops={loops}', '-stopTimeout=1', env={'DFS_TEST_S3_SLEEP_MS': '100'}) as gateway:
            request = signer_for_sts(gateway.client()).prepare('POST', '', '', b'Action=AssumeRole&Version=2011-06-15', FORM)
            for _ in range(200):
                begin(gateway, request)
        c.equal(f'errors with -loops={loops}', [x for x in gateway.warnings() if x.startswith('E')], [])


checks = Checks()
with ReplicaCluster(o.dfs, servers=1).up() as s:
    run_cases(checks, [the_option, changes_of_buckets_reach_all_loops, removed_credentials_end_on_all_loops, loops_share_the_keys_of_an_issuer,
                       uploads_share_the_pool, documents_share_their_budget, the_limit_of_connections, metrics_count_all_loops,
                       many_large_results_at_once, a_stop_completes_the_requests_of_all_loops, a_stop_ends_a_backlog,
                       calls_are_cancelled])
checks.done()

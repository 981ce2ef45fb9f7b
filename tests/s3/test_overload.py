#!/usr/bin/env python3
"""A gateway that is short of CPU or of bandwidth gives buckets turns, drops what clients have given up, and says SlowDown.
sim: yes"""
import concurrent.futures
import contextlib
import os
import select
import socket
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.network import make_network
from kit.node import Node
from kit.overload import OpenLoad, request_text
from kit.s3.client import MIB, UNSIGNED, read_response
from kit.s3.servers import SERVER_OPTIONS, S3Gateway
from kit.system import free_port

o = arguments(__doc__)
UNHASHED = {'x-amz-content-sha256': UNSIGNED}
CONTENT = bytes(MIB // 2)
SCRIPT_HOST = '10.92.2.1'


@contextlib.contextmanager
def new_gateway(sleep_ms=0, mbit=0):
    """Each request takes sleep_ms of its only loop, and `mbit` limits its links to the volume server."""
    port, env = free_port(), {'DFS_TEST_S3_SLEEP_MS': str(sleep_ms)} if sleep_ms else None
    options = ['-loops=1', '-partitions=1', '-poolMB=32', f'-metricsPort={port}']
    with S3Gateway(o.dfs, server.full, options, env, host=network.new_host()) as g, contextlib.ExitStack() as g.stack:
        network.connect(g)
        g.metrics, g.admin = f'127.0.0.1:{port}', g.stack.enter_context(g.up().client())
        for bucket in 'busy', 'light':
            g.admin.put(bucket).must()
            g.admin.put(bucket, 'k', CONTENT).must()
        if mbit:
            network.limit([g, server], mbit)
        yield g
        g.stack.close()
        simulation.control.sim_heal_links()
        checks.equal('the gateway exits with 0', g.end(), 0)


def send_quietly(connection, data):
    with contextlib.suppress(OSError):
        connection.sendall(data)


def begin(g, count, method, body=b''):
    """Sends so many requests for the busy bucket, each on a connection of its own."""
    head = g.admin.prepare(method, 'busy', 'k', body, UNHASHED).head()
    connections = [g.stack.enter_context(g.admin.connect()) for _ in range(count)]
    for connection in connections:
        connection.sendall(head)
        if body:
            threading.Thread(target=send_quietly, args=(connection, body), daemon=True).start()
    return connections


def answered(connections):
    return len(select.select(connections, [], [], 0)[0])


def buckets_share_the_cpu(c):
    with new_gateway(sleep_ms=30) as g:
        busy = begin(g, 200, 'HEAD')
        g.wait('the backlog', lambda: answered(busy) >= 60)
        before = answered(busy)
        g.admin.head('light', 'k').must()
        c.ok('the light bucket passes the backlog', answered(busy) - before < 20, answered(busy) - before)
        c.equal('the busy one is served too', {read_response(x, 'HEAD').status for x in busy}, {200})


def abandoned_requests_cost_no_cpu(c):
    with new_gateway(sleep_ms=30) as g:
        busy = begin(g, 400, 'HEAD')
        time.sleep(2)
        for connection in busy:
            connection.close()
        began = time.monotonic()
        g.wait('the end of the backlog', lambda: metric(g.metrics, 'dfs_s3_connections') <= 1)
        c.ok('10 s of work are dropped', time.monotonic() - began < 3, time.monotonic() - began)


def a_long_wait_ends_with_slow_down(c):
    with new_gateway(sleep_ms=200) as g:
        outcomes = [read_response(x).outcome for x in begin(g, 200, 'PUT')]
        c.equal('the outcomes', set(outcomes), {(200, None), (503, 'SlowDown')})
        c.ok('the requests of 20 s are served', outcomes.count((200, None)) >= 95, outcomes.count((200, None)))
        c.equal('the gateway keeps its lease', [x for x in g.warnings() if 'lease' in x or 'taken' in x], [])


def a_half_close_is_served(c):
    with new_gateway(mbit=8) as g:
        connection, = begin(g, 1, 'GET')
        connection.shutdown(socket.SHUT_WR)
        c.ok('the content arrives', read_response(connection).body == CONTENT)


def a_half_close_outlasts_a_pause_of_the_volume_server(c, method):
    body = CONTENT if method == 'PUT' else b''
    with new_gateway() as g, contextlib.ExitStack() as stack:
        connections = [stack.enter_context(g.admin.connect()) for _ in range(3)]
        server.freeze()
        threading.Timer(2, server.thaw).start()
        for connection in connections:
            connection.sendall(g.admin.prepare(method, 'busy', 'k', body, UNHASHED).head() + body)
            connection.shutdown(socket.SHUT_WR)
        c.equal('all are served', [read_response(x).status for x in connections], [200] * 3)


def a_half_close_behind_others_gets_a_response(c):
    with new_gateway(sleep_ms=30) as g:
        busy = begin(g, 100, 'HEAD')
        for connection in busy:
            connection.shutdown(socket.SHUT_WR)
        c.equal('the statuses', {read_response(x, 'HEAD').status for x in busy}, {200, 503})


def buckets_share_the_link(c, method):
    body = CONTENT if method == 'PUT' else b''
    with new_gateway(mbit=160) as g:
        busy = begin(g, 180, method, body)
        g.wait('the first responses', lambda: answered(busy) >= 10)
        g.admin.request(method, 'light', 'k', body).must()
        c.ok('the light bucket passes the backlog', answered(busy) < 120, answered(busy))


def download_of(g):
    text = request_text(g.admin.address, 'GET', g.admin.link('GET', 'busy', 'k'))
    return lambda: text


def a_saturated_link_to_the_clients_recovers(c):
    per_s, peak_s, size = 2, 30, 8 * MIB  # a socket takes 1 MiB at once
    with new_gateway() as g:
        g.admin.put('busy', 'k', bytes(size)).must()
        simulation.limit_link(g.host, SCRIPT_HOST, per_s * size * 8 / 1e6)
        load, download = OpenLoad(g.admin.address), download_of(g)
        peak = load.offer(download, 2 * per_s, 0, peak_s)
        load.offer(download, per_s / 2, peak_s, peak_s + 10)
        after = load.offer(download, per_s / 2, peak_s + 10, peak_s + 15)
        load.run()
        goodput = sum(r.due + r.took_s < load.began + peak_s for r in peak) / peak_s / per_s
        c.ok(f'the goodput in the peak is at least half of the capacity ({goodput:.2f})', goodput >= 0.5)
        c.equal('all downloads succeed from 10 s after it', sum(r.is_served for r in after), len(after))


def a_download_that_gets_no_turn_ends_with_slow_down(c):
    """The newest downloads go first while clients time out, so those of patient clients stay in the queue."""
    per_s, size = 2, 8 * MIB
    with new_gateway() as g, concurrent.futures.ThreadPoolExecutor(1) as pool:
        g.admin.put('busy', 'k', bytes(size)).must()
        simulation.limit_link(g.host, SCRIPT_HOST, per_s * size * 8 / 1e6)
        load = OpenLoad(g.admin.address)
        load.offer(download_of(g), 2 * per_s, 0, 38)
        running = pool.submit(load.run)
        time.sleep(15)
        patient = begin(g, 8, 'GET')
        running.result()
        outcomes = {read_response(x).outcome for x in patient}
        c.equal('the outcomes beside success', outcomes - {(200, None)}, {(503, 'SlowDown')})


def slow_clients_that_leave_hold_up_nobody(c):
    """They read nothing, which looks like a saturated link, but turns would not help them."""
    with new_gateway() as g:
        g.admin.put('busy', 'k', bytes(8 * MIB)).must()
        leaving = begin(g, 12, 'GET')
        time.sleep(2)
        for connection in leaving:
            connection.close()
        time.sleep(1)
        stalled = begin(g, 30, 'GET')
        time.sleep(1)
        c.ok('new downloads take turns at first', answered(stalled) < len(stalled))
        time.sleep(8)
        c.equal('but all have begun within 10 s', answered(stalled), len(stalled))


checks = Checks()
with make_network() as network:
    server = Node(o.dfs, 'server', 'server', SERVER_OPTIONS, {}, network.new_host())
    network.connect(server)
    network.callback(server.start().abort)
    run_cases(checks, [buckets_share_the_cpu, abandoned_requests_cost_no_cpu, a_long_wait_ends_with_slow_down, a_half_close_is_served,
                       *((a_half_close_outlasts_a_pause_of_the_volume_server, x) for x in ('GET', 'PUT')),
                       a_half_close_behind_others_gets_a_response,
                       (buckets_share_the_link, 'PUT'), (buckets_share_the_link, 'GET'), a_saturated_link_to_the_clients_recovers,
                       a_download_that_gets_no_turn_ends_with_slow_down, slow_clients_that_leave_hold_up_nobody])
checks.done()

#!/usr/bin/env python3
"""Masters at host names, IPv6 addresses and high ports; a server that ends while clients are connected.
scale: asan
tier: quick"""
import os
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, json_of
from kit.cluster import Cluster
from kit.node import Server
from kit.wait import wait_for

o = arguments(__doc__)
checks = Checks()


def stores(g, node, query=''):
    return g.wait('an upload', lambda: ask(node.master, '/submit?' + query, 'POST', *form(b'x'))[0] == 201)


def names_and_ipv6(c):
    """Where the machine has no IPv6, names alone."""
    try:
        socket.create_server(('::1', 0), family=socket.AF_INET6).close()
        v6 = '[::1]'
    except OSError:
        v6 = 'localhost'
    with Cluster(o.dfs, 0, 'server') as g:
        for host in (v6, v6, 'localhost'):
            g.add(host)
        g[0].host = v6.strip('[]')  # -ip takes both spellings
        g.start().settled()
        c.equal('each calls itself as the list does', [n.group()['Self'] for n in g.nodes], [n.full for n in g.nodes])
        for n in g.nodes:
            g.wait(f'{n} as the leader', lambda n=n: g.command('transfer', n.master)[0] == 0)
            c.ok(f'{n.master} makes volumes for all', all(stores(g, x, f'replication=002&collection={n}') for x in g.nodes))
        c.equal('all end', g.end(), {})


def its_own_peer_at_a_high_port(c):
    """The port plus 10000 is no port, so the list does not tell where gRPC is."""
    with Cluster(o.dfs, 1, 'server') as g:
        n = g[0]
        n.port = 61000 + n.port % 4000  # above those of outgoing connections
        n.master = f'{n.host}:{n.port}'
        n.start('-peers=' + n.master)
        c.ok('it serves', stores(g, n))


def a_client_outstays_the_stop(c):
    with Cluster(o.dfs, 1, options=['-stopTimeout=1']).start() as g:
        n = g.leader()
        with socket.create_connection((n.host, n.port)) as s:
            s.sendall(b'POST /submit HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n')
            c.ok('its upload has begun', s.recv(99).startswith(b'HTTP/1.1 100'))
            c.equal('the master ends cleanly', g.end(), {})


def a_pause_before_the_stop(c, replication):
    with Cluster(o.dfs, 3 if replication == '002' else 1, 'server', ['-volume.preStopSeconds=3600']).start() as g:
        n, reply = g[0], {}
        g.wait('an upload', lambda: reply.update(json_of(ask(n.master, '/submit?replication=' + replication, 'POST', *form(b'x'))[2])) or
               'fid' in reply)
        n.p.terminate()
        g.wait('the last heartbeat', lambda: ask(n.volume, '/readyz')[0] == 503)
        c.equal('the server still serves reads', ask(n.volume, '/' + reply['fid'])[::2], (200, b'x'))
        for x in g.nodes:
            x.kill()


def a_transfer_outlasts_the_pause(c):
    s = Server(o.dfs, options=['-volume.preStopSeconds=1', '-stopTimeout=600'])
    fid = wait_for('an id', lambda: s.assign().get('fid'))
    with socket.create_connection((s.host, int(s.volume.split(':')[1]))) as upload:
        upload.sendall(f'PUT /{fid} HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\nExpect: 100-continue\r\n\r\n'.encode())
        c.ok('an upload has begun', upload.recv(99).startswith(b'HTTP/1.1 100'))
        s.p.terminate()
        wait_for('the end of the pause', lambda: ask(s.volume, '/healthz')[0] != 200)
        upload.sendall(b'data')
        c.ok('it is completed', upload.recv(99).startswith(b'HTTP/1.1 201'))
    c.equal('the server ends cleanly', s.p.wait(), 0)


run_cases(checks, [names_and_ipv6, its_own_peer_at_a_high_port, a_client_outstays_the_stop, a_transfer_outlasts_the_pause,
                   (a_pause_before_the_stop, '000'), (a_pause_before_the_stop, '002')], 4)
checks.done()

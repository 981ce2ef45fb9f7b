#!/usr/bin/env python3
"""Masters at host names, IPv6 addresses and high ports; a master that ends while clients are connected.
scale: asan
tier: quick"""
import os
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form
from kit.cluster import Cluster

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


run_cases(checks, [names_and_ipv6, its_own_peer_at_a_high_port, a_client_outstays_the_stop], 4)
checks.done()

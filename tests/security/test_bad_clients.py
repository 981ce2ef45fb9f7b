#!/usr/bin/env python3
"""Bad clients of all kinds together, in small numbers: an honest one is served, memory is bounded, and all is given back.
scale: asan"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.security.bad_clients import SMALL, BadClients, bound_mb
from kit.checks import Checks, arguments
from kit.tls import BYTES, TlsDirectory, dial, exchange, speaks_grpc
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
site = TlsDirectory(o.dfs)
s = site.server(f'-volume.poolMB={SMALL.pool_mb}', '-idleTimeout=600')
path, honest = site.put(s.master, b'honest'), site.client(s.volume)
bad = BadClients(site, s, SMALL)
c.equal('before', exchange(honest, path), (200, b'honest'))


def descriptors():
    return len(os.listdir(f'/proc/{s.pid}/fd'))


before, silent = descriptors(), dial(s.volume)
bad.arrive()
bad.begin()
with contextlib.closing(bad):
    c.equal('a kept connection is served', {exchange(honest, path) for _ in range(200)}, {(200, b'honest')})
    c.ok('a new one is served', eventually(lambda: site.ask(s.volume, path) == (200, b'honest')))
    c.ok('by the master too', eventually(lambda: site.ask(s.master, '/dir/assign')[0] == 200))
    c.ok('and by gRPC', eventually(lambda: all(speaks_grpc(site, port, 'tls') for port in (s.grpc, s.vgrpc))))
    if o.scale == 'full':
        c.equal('one that never shakes hands is closed', silent.recv(1), b'')
        c.ok(f'memory: {s.rss_mb():.0f} MiB of {bound_mb(SMALL):.0f}', s.rss_mb() <= bound_mb(SMALL))
c.ok('their connections are given back', eventually(lambda: descriptors() < before + SMALL.readers), f'{descriptors()}, before {before}')
c.equal('and the memory for uploads', exchange(honest, path, 'PUT', bad.noise * 2, BYTES)[0], 201)
bad.stop_half_way()
c.ok('the server ends in good order, amid handshakes', s.end() == 0, s.log_text()[-6000:])
c.done()

#!/usr/bin/env python3
"""readDeleted has an effect only for a client that may write, at a replica and through a server that proxies.
scale: every
sim: yes
tier: quick"""
import contextlib
import http.client
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.system import free_port, temp_dir
from kit.tokens import WRITE_KEY, bearer, token, write_toml
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
WRITER, VISITOR = '127.0.0.2', '127.0.0.3'


def call(source, address, fid, query='', method='GET', body=None, signs=False):
    """The body of a 200, or else the status."""
    headers = bearer(token(WRITE_KEY, fid)) if signs else {}
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE_S, source_address=(source, 0))) as connection:
        connection.request(method, f'/{fid}{query}', body, headers)
        response = connection.getresponse()
        return response.read() if response.status == 200 else response.status


def only_a_writer_reads_them(c, guard):
    """The servers are not on each other's allowlist, and have no cluster key."""
    directory, signs = temp_dir(), guard == 'token'
    write_toml(directory, {'jwt.signing': {'key': WRITE_KEY}})
    with ReplicaCluster(o.dfs, server_options=[f'-security={directory}/security.toml' if signs else f'-whiteList={WRITER}']) as s:
        public = {v: free_port() for v in s.volume_nodes}
        for server, port in public.items():
            server.options.append(f'-port.public={port}')
        home = s.up().volume_nodes[0]

        def stored(data, query=''):
            fid, _ = s.assign('000', f'dataNode={home.volume}')
            s.wait('a write', lambda: call(WRITER, home.volume, fid, query, 'PUT', data, signs) in (201, 204))
            return fid
        kept, plain = stored(b'kept'), stored(b'gone')
        chunked = stored(json.dumps({'chunks': [{'fid': stored(b'gone'), 'offset': 0, 'size': 4}]}).encode(), '?cm=true')
        c.equal('the deletes', [call(WRITER, home.volume, fid, '', 'DELETE', None, signs) for fid in (plain, chunked)], [202] * 2)
        for server, port in public.items():
            def reads(source, address, has_token):
                return [call(source, address, fid, query, signs=has_token)
                        for fid, query in ((kept, '?readDeleted=true'), (plain, '?read%44eleted=1'), (chunked, '?readDeleted=true'))]
            s.wait('a read', lambda server=server: server.read(kept) == b'kept')
            c.equal(f'{server}: the writer', reads(WRITER, server.volume, signs), [b'kept', b'gone', b'gone'])
            c.equal('a visitor', reads(VISITOR, server.volume, False), [b'kept', 404, 404])
            c.equal('the public port', reads(WRITER, f'{server.host}:{port}', signs), [b'kept', 404, 404])


run_cases(checks, [(only_a_writer_reads_them, 'allowlist'), (only_a_writer_reads_them, 'token')])
checks.done()

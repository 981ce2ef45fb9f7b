#!/usr/bin/env python3
"""A proof of the cluster key is valid for one host and one request.
scale: every
sim: yes"""
import http.server
import os
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.grpc_client import MASTER, Code, Peer, message
from kit.keys import Keys, legacy_proof, proof
from kit.node import Server
from kit.system import run

o = arguments(__doc__)
c = Checks()
k = Keys(o.dfs)
FORM = {'Content-Type': 'application/x-www-form-urlencoded'}
GUARDED = {'master': '/vol/repair', 'volume': '/ui/index.html'}  # with keys and no allowlist, for the key alone


class Recorder(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.seen = (self.command, self.path, dict(self.headers))
        self.send_error(400)

    do_POST = do_GET

    def log_message(self, *_):
        pass


def one_host(c):
    s = Server(o.dfs, options=[k.option], env=k.env)
    port = s.volume.split(':')[1]
    node, master = (ask(getattr(s, kind), path, headers=proof(k.key, 'store.test:1', 'GET', path))[1]['x-dfs-node']
                    for kind, path in reversed(GUARDED.items()))
    for named, want in ((s.volume, 200), (f'name.test,127.0.0.1:{port}', 200), (f'0.0.0.0:{port}', 200), (f'store.test,#{node}:1', 200),
                        (f'store.test,#{master}:1', 401), (s.master, 401), (f'127.0.0.2:{port}', 401), (f'other.test:{port}', 401)):
        shown = proof(k.key, named, 'GET', '/ui/index.html') | {'Host': named.split(',')[-1]}
        c.equal(f'a proof for {named}', ask(s.volume, '/ui/index.html', headers=shown)[0], want)
    with http.server.HTTPServer(('127.0.0.1', 0), Recorder) as other:
        threading.Thread(target=other.serve_forever, daemon=True).start()
        run([o.dfs, 'cluster', 'status', f'-master=127.0.0.1:{other.server_port}', k.option])
        other.shutdown()
    method, target, headers = other.seen
    c.ok('a tool sends no proof that names no host', 'x-dfs-proof' not in headers, headers)
    c.equal('it says its release', headers.get('User-Agent'), 'dfs/' + run([o.dfs, 'version'])[1].split()[1])
    c.equal('the server ends', s.end(), 0)
    s = Server(o.dfs, options=[k.option, '-whiteList=127.0.0.1'], env=k.env)
    status, _, body = ask(s.master, target, method, headers=headers | {'X-Dfs-Passed-For': '127.0.0.9'})
    c.ok('its request to another host, replayed', status == 401 and b'another address' in body, body)
    c.equal('it ends', s.end(), 0)


def one_request(c):
    s = Server(o.dfs, options=[k.option], env=k.env)
    for name in 'ab':
        s.assign('collection=' + name)
    shown = proof(k.key, s.master, 'POST', '/col/delete', body=b'collection=a', covered=True)
    c.equal('another form, and none', [ask(s.master, '/col/delete', 'POST', b'collection=b', shown | x)[0] for x in (FORM, {})], [401, 401])
    c.equal('a form where there was none', ask(s.master, '/col/delete', 'POST', b'collection=b',
                                               proof(k.key, s.master, 'POST', '/col/delete') | FORM)[0], 401)
    with Peer(f'127.0.0.1:{s.grpc}') as peer:
        path = MASTER + 'CollectionDelete'
        metadata = list(proof(k.key, peer.addr, 'gRPC', path, body=message({1: 'c'}), covered=True).items())
        c.equal('another message', [peer.code(path, message({1: x}), metadata=metadata) == Code.UNAUTHENTICATED for x in 'bc'], [True, False])
        c.equal('the legacy form', peer.code(path, message({1: 'b'}), metadata=list(legacy_proof(k.key, 'gRPC', path).items())),
                Code.UNAUTHENTICATED)
    c.equal('its own form', ask(s.master, '/col/delete', 'POST', b'collection=a', shown | FORM)[0], 204)
    fid = s.assign()['fid']
    target = f'/{fid}?type=replicate&ts_ns={time.time_ns()}'
    for content in (b'first', b'other'):
        ask(s.volume, target, 'PUT', content, proof(k.key, s.volume, 'PUT', target, body=b'first'))
    c.equal('a replica write with other content', ask(s.volume, '/' + fid, headers=proof(k.key, s.volume, 'GET', '/' + fid))[2], b'first')
    c.equal('b is still there', (ask(s.master, '/collection/info?collection=b')[0], s.end()), (200, 0))


run_cases(c, [one_host, one_request])
c.done()

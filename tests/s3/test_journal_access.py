#!/usr/bin/env python3
"""A host that is only on the allowlist reaches no needle of a journal, even if it knows the id and has a token.

Each route is tried at a server that has the volume and at one that does not, since that one asks its peer with the cluster key.
sim: yes"""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, json_of
from kit.cluster import ReplicaCluster
from kit.grpc_client import MASTER, Peer, message
from kit.keys import keys_in, proof
from kit.s3.servers import S3Gateway
from kit.system import temp_dir
from kit.tokens import KEYS, READ_KEY, WRITE_KEY, ask_signed, bearer, cluster_key, token, token_in, write_toml

o = arguments(__doc__)


class JournalCluster:
    """Two masters, two volume servers and a gateway.  `root` is the id of the first partition's root, which one server has."""

    def __init__(self, settings):
        directory = temp_dir()
        security = ['-security=' + write_toml(directory, {**settings, **cluster_key(directory)})]
        self.key, self.security = keys_in(directory + '/cluster.key')[0], security
        self.cluster = ReplicaCluster(o.dfs, 2, 2, security, security)

    def __enter__(self):
        s = self.cluster.up()
        self.gateway = S3Gateway(o.dfs, s.masters, ['-partitions=1', *self.security])
        s.extras.append(self.gateway)
        self.gateway.up()
        self.gateway.end()  # the root no longer changes
        self.root = json_of(self.with_key(s[0].master, '/journal?op=list')[2])['registers'][0]['root']
        self.servers = [n.volume for n in s.volume_nodes]
        self.content = self.stored_root()
        return self

    def __exit__(self, *_):
        self.cluster.__exit__()

    def answer(self, *request):
        """Repeats a request during an election."""
        return self.cluster.wait(request[1], lambda: (r := ask(*request))[0] != 503 and b'"status":503' not in r[2] and r)

    def with_key(self, addr, target):
        return self.answer(addr, target, 'GET', None, proof(self.key, addr, 'GET', target))

    def stored_root(self):
        """As a holder of the key reads it, through both servers."""
        first, second = (self.with_key(x, '/' + self.root)[2] for x in self.servers)
        return first if first == second and first.startswith(b'DFSJ') else None

    def manifest(self):
        """(server, id) of a new file whose only chunk is the root."""
        assigned = json_of(self.answer(self.cluster[0].master, '/dir/assign')[2])
        text = json.dumps({'size': len(self.content), 'chunks': [{'fid': self.root, 'offset': 0, 'size': len(self.content)}]})
        assert ask_signed(assigned['url'], assigned['fid'], 'PUT', text.encode(), query='?cm=true')[0] == 201
        return assigned['url'], assigned['fid']


def try_every_route(c, site):
    s, root = site.cluster, site.root
    c.ok('a holder of the key reads the root at both servers', site.content)
    c.equal('no master lists the registers', [ask(n.master, '/journal?op=list')[0] for n in s.nodes], [401, 401])
    for addr in site.servers:
        for path in (root, root.replace(',', '/') + '/a.txt', 'prefix/' + root, '%3' + root, root + '_0'):
            c.equal(f'GET /{path}', ask(addr, '/' + path, headers=bearer(token(READ_KEY, root)))[0], 401)
        for method, query in (('PUT', ''), ('PUT', '?type=replicate'), ('DELETE', ''), ('DELETE', '?type=replicate')):
            status = ask_signed(addr, root, method, b'', query=query)[0]
            c.ok(f'{method} {query}', status >= 400, status)
        status, _, body = ask(addr, '/delete?fid=' + root, 'POST', b'')
        c.ok('a batch delete', status == 401 or json.loads(body)[0]['status'] >= 400, body)
        status, _, body = site.answer(addr, '/submit?collection=dfs-log', 'PUT', b'forged', bearer(token(WRITE_KEY, 'submit')))
        c.equal('an upload without an id', (status, b'takes no uploads' in body), (400, True))
    for n in s.nodes:
        c.ok("a master's /delete", b'"status":401' in site.answer(n.master, '/delete?fid=' + root, 'POST', b'')[2])
        c.equal("a master's /submit", site.answer(n.master, '/submit?collection=dfs-log', 'POST', *form(b'forged'))[0], 401)
    addr, fid = site.manifest()
    c.ok('a manifest does not read it', b'DFSJ' not in ask_signed(addr, fid)[2])
    c.equal('nor delete it', ask_signed(addr, fid, 'DELETE')[0], 500)
    c.ok('the root is unchanged', site.stored_root() == site.content)


def with_all_keys(c):
    with JournalCluster(KEYS) as site:
        try_every_route(c, site)
        own = site.manifest()[1]
        for n in site.cluster.nodes:
            def issues(target, n=n):
                return token_in(site.answer(n.master, target)[1]) != ''
            c.equal('tokens from lookups', [issues(f'/dir/lookup?volumeId={own}&fileId={fid}&read={read}')
                                            for fid in (own, site.root) for read in ('yes', 'no')], [True, True, False, False])
            c.equal('and from assigns', [issues('/dir/assign?collection=' + x) for x in ('', 'dfs-log', 'dfs-data')], [True, False, False])
            with Peer(f'{n.host}:{n.grpc}') as peer:
                c.equal('over gRPC too', ['eyJ' in str(peer.unary(MASTER + call, message(fields))) for call, fields in (
                    ('LookupVolume', {1: own}), ('LookupVolume', {1: site.root}), ('Assign', {1: 1}), ('Assign', {1: 1, 3: 'dfs-log'}))],
                    [True, False, True, False])


def with_only_the_cluster_key(c):
    with JournalCluster({'guard': KEYS['guard']}) as site:
        try_every_route(c, site)
        site.gateway.up()
        c.equal('a command works with the key, and not without',
                [site.gateway.command('s3', 'key', 'list', *x)[0] for x in (site.security, [])], [0, 1])


checks = Checks()
run_cases(checks, [with_all_keys, with_only_the_cluster_key], at_once=2)
checks.done()

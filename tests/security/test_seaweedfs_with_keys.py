#!/usr/bin/env python3
"""SeaweedFS's own programs, 4.48, on three dfs nodes with tokens, mutual TLS and an allowlist, all from one security.toml.
scale: full
tier: slow"""
import http.client
import os
import re
import ssl
import subprocess
import sys
from pathlib import Path

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import WEED_READS_ALL, complete_and_failed
from kit.checks import Checks, arguments, run_cases
from kit.client import form, json_of
from kit.cluster import Cluster
from kit.node import Server
from kit.process import Process
from kit.security.retry import retrying
from kit.system import free_port, run, temp_dir, weed_binary
from kit.tls import exchange
from kit.tokens import KEYS, STRANGE_KEY, bearer, certificates, cluster_key, key_for, token, write_private, write_toml
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
WEED = [weed_binary(), '-logtostderr']
FILER_KEYS = {'jwt.filer_signing': {'key': STRANGE_KEY}, 'jwt.filer_signing.read': {'key': STRANGE_KEY}}


class MixedCluster:
    """SeaweedFS does not know the key between the servers.  It writes replicas by its certificate, or without https by a token."""

    def __init__(self, https):
        self.directory, self.tls, self.daemons = temp_dir(), None, []
        self.sections = KEYS | FILER_KEYS | certificates(self.directory, https) | cluster_key(self.directory)
        self.sections['cluster']['replicate_by_token'] = not https
        toml = write_toml(self.directory, self.sections | {'jwt.signing.read': {}})
        if https:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            self.tls.load_verify_locations(self.directory + '/ca.crt')
            self.tls.load_cert_chain(self.directory + '/node.crt', self.directory + '/node.key')
        self.g = Cluster(o.dfs, 3, 'server', ['-security=' + toml, '-volume.max=40', '-master.volumeSizeLimitMB=64', '-master.growth=1',
                                              '-master.defaultReplication=001', '-master.electionTimeout=10s']).start()
        self.masters = '-master=' + self.g.masters

    @retrying
    def ask(self, addr, path, method='GET', body=None, headers=None, plain=False):
        """(status, body); status 0 when nothing responded."""
        link = (http.client.HTTPSConnection(addr, timeout=PATIENCE_S, context=self.tls) if self.tls and not plain else
                http.client.HTTPConnection(addr, timeout=PATIENCE_S))
        try:
            return exchange(link, path, method, body, headers)
        finally:
            link.close()

    def file(self, addr, fid, method='GET', *content):
        return self.ask(addr, f'/{fid}?jwt={token(key_for(method), fid)}', method, *content)

    def at_master(self, path, *more):
        return json_of(self.ask(self.g[1].master, path, *more)[1])

    def weed(self, *words, stdin=''):
        return subprocess.run([*WEED, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace',
                              timeout=PATIENCE_S, cwd=self.directory, input=stdin).stdout

    def daemon(self, kind, *options):
        port = free_port()
        p = Process([*WEED, kind, '-ip.bind=127.0.0.1', f'-port={port}', f'-port.grpc={port + 1}', *options], self.directory, kind)
        p.addr, p.full = f'127.0.0.1:{port}', f'127.0.0.1:{port}.{port + 1}'
        self.daemons.append(p)
        return p


def benchmark(c, s):
    """It cannot read where there is a key for reads, from SeaweedFS either; so that key is added after it."""
    text = s.weed('benchmark', s.masters, '-n=200', '-c=4', WEED_READS_ALL, '-replication=000', f'-list={s.directory}/list')
    c.ok('weed benchmark', complete_and_failed(text) == [(200, 0), (200, 0)], text[-2000:])
    write_toml(s.directory, s.sections)
    for n in s.g.nodes:
        n.hang_up()
    c.ok('the key for reads is added', all(n.says('security settings reloaded') for n in s.g.nodes))


def tools(c, s):
    data = os.urandom(1_200_000).hex()
    text = s.weed('upload', '-master=' + s.g[1].full, '-maxMB=1', write_private(s.directory + '/big', data),
                  write_private(s.directory + '/small', 'small'))
    c.ok('weed upload of two files, one in chunks',
         [s.file(s.g[0].volume, fid)[1] for fid in re.findall(r'"fid":"(.*?)"', text)] == [data.encode(), b'small'], text[-2000:])
    text = s.weed('shell', s.masters, stdin='volume.list\nlock\nvolume.vacuum\ncollection.delete -collection=benchmark -apply\nunlock\n')
    c.ok('weed shell', s.g[2].volume in text and 'is deleted' in text and not re.search('^error|rpc error', text, re.M), text[-2000:])


def volume_server(c, s):
    weed = s.daemon('volume', '-ip=127.0.0.1', '-dir=' + temp_dir(), '-rack=weed', s.masters).addr
    s.g.wait('the weed volume server', lambda: weed in str(s.at_master('/dir/status')))
    for first in ('weed', 'dfs'):
        fid = s.g.wait('an id', lambda: s.at_master('/dir/assign?collection=both&replication=010').get('fid'))
        dfs = s.g.wait('its place', lambda fid=fid: {x['url'] for x in s.at_master('/dir/lookup?fileId=' + fid).get('locations', [])} - {weed})
        one, other = (weed, *dfs) if first == 'weed' else (*dfs, weed)
        s.g.wait('a write at ' + first, lambda one=one, fid=fid: s.file(one, fid, 'POST', *form(b'twice'))[0] in (201, 204))
        c.equal(f'a write at {first} reaches the other replica', s.file(other, fid), (200, b'twice'))
        if first == 'dfs' or s.tls:  # SeaweedFS passes the token of a delete on only over https
            c.equal(f'and a delete at {first}', (s.file(one, fid, 'DELETE')[0], s.file(other, fid)[0]), (202, 404))
    fid = s.g.wait('/submit', lambda: s.at_master('/submit?collection=w&replication=000&rack=weed', 'POST', *form(b'there')).get('fid'))
    c.equal('/submit to it, and a read through dfs', s.file(s.g[0].volume, fid), (200, b'there'))
    s.at_master('/delete?fid=' + fid, 'POST')
    c.equal('/delete of a master there', s.file(weed, fid)[0], 404)


def mount(c, s, filer, data):
    point = temp_dir()
    p = Process([*WEED, 'mount', '-filer=' + filer.full, '-dir=' + point, '-cacheDir=' + temp_dir()], s.directory, 'mount')
    try:
        wait_for('the mount', lambda: p.p.poll() is not None or os.path.ismount(point))
        c.ok('weed mount reads', Path(point, 'a').read_bytes() == data)
        Path(point, 'b').write_bytes(data[::-1])
        c.ok('and writes', s.ask(filer.addr, '/b', headers=bearer(token(STRANGE_KEY, None)))[1] == data[::-1])
    finally:
        run(['umount', '-l', point])
        p.kill()


def gateways(c, s):
    filer = s.daemon('filer', '-ip=127.0.0.1', '-defaultStoreDir=' + s.directory, f'-localSocket={s.directory}/f.sock', '-maxMB=1', s.masters)
    data, to_filer = os.urandom(1_500_000), bearer(token(STRANGE_KEY, None))
    s.g.wait('a write at the filer', lambda: s.ask(filer.addr, '/a', 'PUT', data, to_filer)[0] == 201)
    c.ok('weed filer', s.ask(filer.addr, '/a', headers=to_filer)[1] == data, filer.log_text()[-2000:])
    s3 = s.daemon('s3', '-filer=' + filer.full, f'-localSocket={s.directory}/s.sock', '-port.iceberg=0', '-port.lance=0')
    s.g.wait('a bucket', lambda: s.ask(s3.addr, '/bucket', 'PUT', plain=True)[0] == 200)
    responses = [s.ask(s3.addr, '/bucket/a', *x, plain=True) for x in (('PUT', data), ('GET',), ('DELETE',))]
    c.ok('weed s3', responses == [(200, b''), (200, data), (204, b'')], s3.log_text()[-2000:])
    if os.geteuid() == 0 and os.path.exists('/dev/fuse'):
        mount(c, s, filer, data)
    chunk = json_of(s.ask(filer.addr, '/a?metadata=true', headers=to_filer)[1])['chunks'][0]['file_id']
    c.equal('its chunks need a token', (s.ask(s.g[0].volume, '/' + chunk)[0], s.file(s.g[0].volume, chunk)[0]), (401, 200))
    s.ask(filer.addr, '/a', 'DELETE', headers=to_filer)
    s.g.wait('the filer to delete them', lambda: s.file(s.g[0].volume, chunk)[0] == 404)


def all_programs(c, scheme):
    s = MixedCluster(scheme == 'https')
    with s.g:
        s.g.wait('three volume servers', lambda: all(n.volume in str(s.at_master('/dir/status')) for n in s.g.nodes))
        benchmark(c, s)
        tools(c, s)
        volume_server(c, s)
        gateways(c, s)
        for p in s.daemons:
            p.kill()
        c.equal('all end', s.g.end(), {})


def scaffold(c):
    directory = temp_dir()
    run([*WEED, 'scaffold', '-config=security', '-output=' + directory])
    s = Server(o.dfs, directory, ['-security=security.toml'])
    c.ok('the file of `weed scaffold` is read, and sets nothing', s.put(b'x') and s.end() == 0)


checks = Checks()
run_cases(checks, [(all_programs, 'http'), (all_programs, 'https'), scaffold], 4)
checks.done()

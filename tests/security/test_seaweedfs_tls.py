#!/usr/bin/env python3
"""TLS as SeaweedFS's sites have it: [tls] and the system's policy, certificates renewed on disk, and certificates as the only secret.
scale: every
tier: slow
sim: yes"""
import concurrent.futures
import json
import os
import re
import shutil
import ssl
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster
from kit.keys import Keys, write_private
from kit.node import Server
from kit.release import released_program
from kit.system import run
from kit.tls import TlsDirectory, dial, speaks_grpc
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
V12, V13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
AES128, AES256 = 'ECDHE-ECDSA-AES128-GCM-SHA256', 'ECDHE-ECDSA-AES256-GCM-SHA384'
ALL = {AES128, AES256, 'TLS_AES_128_GCM_SHA256'}


def system_policy(site, lines):
    write_private(site.path('openssl.cnf'), f'openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\n{lines}\n')
    return {'OPENSSL_CONF': site.path('openssl.cnf')}


def negotiated(site, port):
    """The suites that result from two offers of TLS 1.2 and one of TLS 1.3."""
    suites = set()
    for version, offer in ((V12, AES128), (V12, AES256), (V13, AES128)):
        context = site.context('tls')
        context.minimum_version = context.maximum_version = version
        context.set_ciphers(offer)
        try:
            with site.connect(f'127.0.0.1:{port}', context) as t:
                suites.add(t.cipher()[0])
        except OSError:
            pass
    return suites


def policies(c):
    site = TlsDirectory(o.dfs)
    for system, settings, want in (
            ('MinProtocol = TLSv1', {'MIN_VERSION': 'TLS 1.0'}, ALL),
            ('', {'MIN_VERSION': 'TLS 1.3'}, ALL - {AES128, AES256}),
            ('', {'MIN_VERSION': 'newest'}, ALL),
            ('', {'MAX_VERSION': 'TLS 1.2'}, {AES128, AES256}),
            ('', {'CIPHER_SUITES': 'TLS_RSA_WITH_AES_128_CBC_SHA, TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384'}, ALL - {AES128}),
            ('', {'CIPHER_SUITES': 'TLS_AES_256_GCM_SHA384'}, {'TLS_AES_256_GCM_SHA384'}),
            ('MinProtocol = TLSv1.3', {'MIN_VERSION': 'TLS 1.2', 'MAX_VERSION': 'TLS 1.2'}, ALL - {AES128, AES256}),
            ('MaxProtocol = TLSv1.2', {'MAX_VERSION': 'TLS 1.3'}, {AES128, AES256}),
            (f'CipherString = {AES256}\nCiphersuites = TLS_AES_256_GCM_SHA384', {}, {AES256, 'TLS_AES_256_GCM_SHA384'})):
        s = site.server(env=system_policy(site, system) | {'WEED_TLS_' + k: v for k, v in settings.items()})
        c.equal(f'{system!r} and {settings}: every port', [negotiated(site, port) for port in s.ports], 4 * [want])
        c.equal('it ends', s.end(), 0)
    s = site.server(env={'WEED_TLS_MAX_VERSION': 'TLS 1.2'})
    upload = [o.dfs, 'upload', '-master=' + s.master, 'certs/ca.crt']
    c.equal('a tool speaks TLS 1.2', run(upload, cwd=site.directory)[0], 0)
    for env in (system_policy(site, 'MinProtocol = TLSv1.3'), {'WEED_TLS_MIN_VERSION': 'TLS 1.3'}):
        status, said = run([o.dfs, 'status', '-master=' + s.master], cwd=site.directory, env=env)
        c.ok(f'but not with {list(env)}', status != 0 and 'protocol version' in said, said)
    c.equal('it ends', s.end(), 0)


def renewal(c):
    site, other = TlsDirectory(o.dfs), TlsDirectory(o.dfs)
    os.rename(site.path('tls'), site.path('version0'))
    os.symlink('version0', site.path('tls'))
    s, stop = site.server(), threading.Event()
    path, context = site.put(s.master, b'x'), site.context('version0')

    def serials():
        found = set()
        for port in s.ports:
            with site.connect(f'127.0.0.1:{port}', context) as t:
                found.add(t.getpeercert()['serialNumber'])
        return found

    def renewed(what, before):
        c.ok(f'{what}: every port has the new certificate', eventually(lambda: len(now := serials()) == 1 and now != before))
        return serials()

    def read_on():
        responses = set()
        while not responses or not stop.wait(0.05):
            responses.add(site.ask(s.volume, path))
        return responses

    def rejected(what, words, before):
        c.ok(f'{what} is reported', s.says(words), s.log_text())
        c.equal('and changes nothing', serials(), before)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        reader = pool.submit(read_on)
        try:
            first = serials()
            site.cert('spare,127.0.0.1')
            shutil.copytree(site.path('certs/spare'), site.path('version1'))
            os.symlink('version1', site.path('next'))
            os.rename(site.path('next'), site.path('tls'))
            second = renewed('a link is replaced', first)
            site.cert('spare,127.0.0.1')
            os.truncate(site.path('tls/node.crt'), 200)
            rejected('half a certificate', 'PEM certificate', second)
            shutil.copy(site.path('certs/spare/node.crt'), site.path('tls'))
            rejected('a certificate without its key', 'is not the key of', second)
            shutil.copy(site.path('certs/spare/node.key'), site.path('tls'))
            third = renewed('the files are overwritten', second)
            shutil.copy(other.path('tls/ca.crt'), site.path('tls'))
            rejected('a CA that would lock this node out', 'is not verified by grpc.ca', third)
            c.ok('a client of the other CA stays out', not speaks_grpc(site, s.grpc, other.path('tls')))
            with open(site.path('tls/ca.crt'), 'a') as bundle, open(site.path('certs/ca.crt')) as own:
                bundle.write(own.read())
            c.ok('it gets in once both CAs are in the file', eventually(
                lambda: all(speaks_grpc(site, port, other.path('tls')) for port in (s.grpc, s.vgrpc))))
        finally:
            stop.set()
    c.equal('no request was lost', reader.result(), {(200, b'x')})
    c.equal('it ends', s.end(), 0)


def without_https(site):
    with open(site.path('security.toml')) as f:
        return re.sub(r'\[https\.[^[]*', '', f.read())


def grpc_only_site():
    """As the Helm chart has it: one certificate that names no server, a key of mode 0644, no HTTPS and no cluster key."""
    site = TlsDirectory(o.dfs)
    status, said = run(['openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=store', '-CA', 'certs/ca.crt', '-CAkey',
                        'certs/ca.key', '-addext', 'subjectAltName=DNS:*.store.example', '-days', '365', '-keyout', 'tls/node.key',
                        '-addext', 'basicConstraints=CA:false', '-out', 'tls/node.crt'], cwd=site.directory)
    assert status == 0, said
    write_private(site.path('security.toml'), without_https(site))
    os.chmod(site.path('tls/node.key'), 0o644)
    return site


def host_names(c):
    site = grpc_only_site()
    s = Server(o.dfs, site.directory)
    c.ok('a file is stored', eventually(lambda: s.put(b'x')))
    c.ok('the status notes both weaknesses', eventually(
        lambda: all(w in ask(s.master, '/cluster/health')[2] for w in (b'accessible to other users', b'does not name'))))
    purge = [o.dfs, 'purge', '-master=' + s.full, '-all', '-dry']
    status, said = run(purge, cwd=site.directory)
    c.ok('a tool works, with warnings', status == 0 and 'accessible to other users' in said and 'names another host' in said, said)
    os.chmod(site.path('tls/node.key'), 0o600)
    status, said = run([*purge, '-strictSecurity'], cwd=site.directory)
    c.ok('a strict one does not', status != 0 and 'names another host' in said, said)
    c.equal('it ends', s.end(), 0)
    site = TlsDirectory(o.dfs)  # one certificate of `dfs cert` for all, which names none of them
    write_private(site.path('security.toml'), without_https(site))
    with Cluster(o.dfs, 0, 'server', ['-security=' + site.path('security.toml')]) as g:
        n = g.add('127.0.0.2').start()
        g.wait('an id', lambda: 'fid' in n.assign())
        c.ok('the status notes an accepted name', eventually(lambda: b'was accepted' in ask(n.master, '/cluster/health')[2]))


def https_without_its_client_section(c):
    site, other = TlsDirectory(o.dfs), TlsDirectory(o.dfs)
    files = f'cert = "{site.path("tls/node.crt")}"\nkey = "{site.path("tls/node.key")}"\n'
    write_private(site.path('file'), 'content')
    for roles, ca in ((['master'], ''), (['volume'], site.path('tls/ca.crt')), (['master', 'volume'], site.path('tls/ca.crt'))):
        write_private(site.path('security.toml'), ''.join(f'[https.{r}]\n{files}' for r in roles) +
                      f'[https.client]\nenabled = false\ncert = "missing"\nkey = "missing"\nca = "{ca}"\n')
        with Cluster(o.dfs, 2, 'server', ['-security=' + site.path('security.toml'), '-master.defaultReplication=001']) as g:
            for n in g.nodes:
                n.start()
            for n in g.nodes:  # one of them forwards
                upload = [o.dfs, 'upload', '-master=' + n.master, 'file']
                c.ok(f'HTTPS on {roles}: a tool writes two replicas through {n}',
                     eventually(lambda u=upload: run(u, cwd=site.directory)[0] == 0))
            c.ok('with warnings', 'add enabled = true' in n.log_text() and ('not verified' in n.log_text()) == (not ca), n.log_text())
            for name in ('WEED_HTTPS_CLIENT_CA', 'WEED_GRPC_CA') if not ca else ():
                c.ok(f'{name} is enforced', run([o.dfs, 'cluster', 'status', '-master=' + n.master], cwd=site.directory,
                                              env={name: other.path('tls/ca.crt')})[0] != 0)
            c.equal('all end', g.end(), {})


def rolling_upgrades(c):
    site, keys = TlsDirectory(o.dfs), Keys(o.dfs)
    write_private(site.path('security.toml'), without_https(site))
    for options, env in ((['-master.key=' + keys.key], {}), ([], {'WEED_CLUSTER_KEY_FILE': keys.file})):
        common = ['-security=' + site.path('security.toml'), '-volume.max=100']
        with Cluster(released_program(), 3, 'server', common + options, env) as g:
            g.start().settled()
            for i, n in enumerate(g.nodes):
                n.end()
                n.dfs = o.dfs
                n.start()
                g.settled()
                a = g.wait('an id', lambda i=i, n=n: 'fid' in (a := n.assign(f'replication=002&collection=c{i}')) and a)
                c.ok(f'{list(env) or "-master.key"}, {i + 1} upgraded: three replicas are written',
                     eventually(lambda a=a: ask(a['url'], '/' + a['fid'], 'PUT', b'x')[0] in (201, 204)))
            c.equal('all end', g.end(), {})


def raft_without_a_key(c):
    site, other = grpc_only_site(), TlsDirectory(o.dfs)
    with Cluster(o.dfs, 3, 'master', ['-security=' + site.path('security.toml')]) as g:
        g.start().settled()
        node = g.nodes[0]

        def greeting(shows):
            context = site.context(shows)
            context.check_hostname = False
            try:
                with site.connect(f'127.0.0.1:{node.raft}', context) as t:
                    return t.recv(8)
            except OSError:
                return b''
        c.ok('the Raft port greets a certificate of the CA', eventually(lambda: greeting('tls') == b'dfsraft1'))
        c.equal('and nobody else', [greeting(None), greeting(other.path('tls'))], [b'', b''])
        with dial(f'127.0.0.1:{node.raft}') as plain:
            plain.sendall(b'dfsraft1'.ljust(64, b'\0'))
            try:
                c.ok('nor a client without TLS', b'dfsraft1' not in plain.recv(64))
            except ConnectionResetError:
                pass
        c.equal('a master ends', node.end(), 0)
        node.start()
        g.settled()
        c.ok('and rejoins', json.loads(ask(node.master, '/cluster/status')[2])['Leader'])


run_cases(c, [policies, renewal, host_names, https_without_its_client_section, rolling_upgrades, raft_without_a_key])
c.done()

#!/usr/bin/env python3
"""Tests TLS: data arrives intact, both sides reject unknown peers, certificates are rotated under load, and bad ones prevent the start.
scale: every
tier: quick"""
import concurrent.futures
import http.client
import json
import os
import random
import re
import shutil
import socket
import socketserver
import ssl
import struct
import subprocess
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import form, get, raw
from kit.node import Master, Server, VolumeServer
from kit.system import free_port, preload, run, temp_dir
from kit.tls import BYTES, TlsDirectory, exchange, speaks_grpc
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
c = Checks()
rng = random.Random(64)
RECORD = 16384


def ends_well(*processes):
    for p in processes:
        c.ok(f'{p.name} ends in good order', p.end() == 0, p.log_text()[-6000:])


def edit(site, pattern, new):
    with open(site.path('security.toml'), 'r+') as f:
        text = re.sub(pattern, new, f.read())
        f.seek(0)
        f.truncate()
        f.write(text)


def upload(site, master, *options, env=None):
    return run([o.dfs, 'upload', f'-master={master}', *options, 'certs/ca.crt'], cwd=site.directory, env=env)


def read_response(f):
    status = int(f.readline().split()[1])
    return status, f.read(int(http.client.parse_headers(f)['Content-Length']))


def bytes_arrive(c):
    site = TlsDirectory(o.dfs)
    s = site.server()
    sizes = (1, RECORD - 1, RECORD, RECORD + 1, 4 * RECORD, 300_001, 9_000_001)
    files = {site.put(s.master, data): data for data in map(rng.randbytes, sizes)}
    small, *_, large = files
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context = site.context(protocols=['h2', 'http/1.1'])
        context.maximum_version = version
        # More requests than one record holds, and more responses than the sockets do.
        paths = [small] * 600 + list(files) * 2
        with site.connect(s.volume, context) as t, t.makefile('rb') as f:
            c.equal(f'{version.name}: ALPN', t.selected_alpn_protocol(), 'http/1.1')
            t.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
            t.sendall((''.join(f'GET {p} HTTP/1.1\r\nHost: x\r\n\r\n' for p in paths) + f'GET {large} HTTP/1.0\r\n\r\n').encode())
            c.ok(f'{version.name}: pipelined responses are whole', all(read_response(f) == (200, files[p]) for p in [*paths, large]))
    with site.connect(s.volume) as t, t.makefile('rb') as f:
        for byte in f'GET {small} HTTP/1.1\r\nHost: x\r\n\r\n'.encode():
            t.send(bytes([byte]))
        c.equal('a record for each byte', read_response(f), (200, files[small]))
        t.sendall(f'PUT {small} HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n'.encode())
        c.equal('100 Continue', f.readline() + f.readline(), b'HTTP/1.1 100 Continue\r\n\r\n')
        # The rest of this record stays with OpenSSL, where the socket does not show it.
        t.sendall(f'newGET {small} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
        c.equal('a request in the record of a body', (read_response(f)[0], read_response(f)), (201, (200, b'new')))
    with site.connect(s.volume) as t, t.makefile('rb') as f:
        t.sendall(f'GET {large} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
        socket.socket.shutdown(t, socket.SHUT_WR)
        c.ok('a client that has ended its direction', read_response(f) == (200, files[large]))
    with site.connect(s.volume) as t, t.makefile('rb') as f:
        t.sendall(f'GET {small} HTTP/1.0\r\n\r\n'.encode())
        c.equal('the end is said in TLS', (read_response(f), f.read()), ((200, b'new'), b''))
    few = list(files)[-2]
    said = subprocess.run(['openssl', 's_client', '-quiet', '-tls1_2', '-maxfraglen', '512', '-connect', s.volume],
                          input=f'GET {few} HTTP/1.0\r\n\r\n'.encode(), capture_output=True, timeout=PATIENCE_S)
    c.ok('a client that wants the smallest records', said.stdout.endswith(files[few]), said.stderr)
    c.ok('a range', site.ask(s.volume, large, headers={'Range': 'bytes=7-5000006'}) == (206, files[large][7:5000007]))
    c.equal('a rejection reaches a client that still sends', site.ask(s.volume, '/x,y', 'PUT', bytes(3_000_000))[0], 400)
    c.ok('plain HTTP is told what is wrong', b'use https://' in raw(s.volume, b'GET /status HTTP/1.1\r\nHost: x\r\n\r\n')[0])
    status, body = site.ask(s.master, '/submit', 'POST', *form(files[large]))
    c.ok('/submit', status == 201 and site.ask(s.volume, '/' + json.loads(body)['fid']) == (200, files[large]), body)
    with open(site.path('large'), 'wb') as f:
        f.write(files[large])
    status, text = upload(site, s.master, 'large')
    c.ok('chunks, by our own client', status == 0 and site.ask(s.volume, '/' + json.loads(text)[0]['fid']) == (200, files[large]), text)
    ends_well(s)


def strangers(c):
    site, other = TlsDirectory(o.dfs, 'node', 'friend', 'friends', 'a.site.example'), TlsDirectory(o.dfs, 'node')
    edit(site, r'\[grpc\.(master|volume)\]', r'\g<0>\nallowed_commonNames = "node, friend"')
    edit(site, r'\[grpc\]', r'\g<0>\nallowed_wildcard_domain = ".site.example"')
    edit(site, r'\[https\.volume\]', r'\g<0>\nca = "tls/ca.crt"')
    s = site.server()
    for lost, words in ((r'allowed_.*', 'allowed names were removed'), (r'\nca = "tls/ca.crt"', 'disabling client certificates')):
        shutil.copy(site.path('security.toml'), site.path('whole'))
        edit(site, lost, '')
        s.hang_up()
        c.ok(f'a file that has lost lines opens nothing: {words}', s.says(words))
        os.rename(site.path('whole'), site.path('security.toml'))
    for name, port in (('master', s.grpc), ('volume', s.vgrpc)):
        for who, shows, want in (('a name that is not listed', 'certs/friends', False), ('a listed name', 'certs/friend', True),
                                 ('a name in the domain', 'certs/a.site.example', True), ('no certificate', None, False),
                                 ('another authority', other.path('tls'), False)):
            c.equal(f'gRPC of the {name}: {who}', speaks_grpc(site, port, shows), want)
    c.ok('the log says why', s.says('not among allowed_commonNames'))
    c.ok('gRPC: another protocol', not speaks_grpc(site, s.grpc, 'tls', 'http/1.1'))
    c.equal('https.volume.ca: none, foreign, ours',
            [site.ask(s.volume, '/healthz', context=site.context(x))[0] for x in (None, other.path('tls'), 'tls')], [0, 0, 200])
    c.equal('our client shows its certificate', upload(site, s.master)[0], 0)
    c.equal('and needs none for gRPC', upload(site, s.master, env={'WEED_GRPC_CLIENT_KEY': 'none'})[0], 0)
    status, text = run([o.dfs, 'cluster', 'status', f'-master={s.master}', '-timeout=60s'], cwd=other.directory)
    c.ok('our client rejects another CA', status != 0 and 'unable to get local issuer' in text, text)
    edit(site, r'\[grpc\.client\][^\[]*', '')
    status, text = run([o.dfs, 'purge', f'-master={s.full}', '-all', '-dry'], cwd=site.directory)
    c.ok('a tool without its certificate says so', status == 1 and 'needs a gRPC certificate' in text, text)
    ends_well(s)


def host_names(c):
    site = TlsDirectory(o.dfs)
    m = Master(o.dfs, site.directory, ['-ip.bind=127.0.0.2'], wait=False)
    m.wait('its ports', lambda: m.listens(m.port) and m.listens(m.grpc))
    status = [o.dfs, 'cluster', 'status', f'-master=127.0.0.2:{m.port}', '-timeout=60s']
    c.ok('HTTP: a server under a name that is not its own', 'names another host' in run(status, cwd=site.directory)[1])
    text = run(status, cwd=site.directory, env={'WEED_HTTPS_CLIENT_INSECURE_SKIP_VERIFY': 'true'})[1]
    c.ok('insecure_skip_verify', 'names another host' not in text and m.master in text, text)
    v = VolumeServer(o.dfs, f'127.0.0.2:{m.port}.{m.grpc}', site.directory, wait=False)
    c.ok('gRPC: the same', v.says('names another host') and 'connected to master' not in v.log_text())
    site.cert('127.0.0.1,127.0.0.2')
    m.hang_up()
    c.ok('it joins once the certificate has the name', v.says('connected to master'))
    ends_well(v, m)


def third_party_certificates(c):
    """RSA, and a common name alone: servers must call one another by the name, not by what it was looked up to."""
    site = TlsDirectory(o.dfs)
    status, text = run(['openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=localhost', '-CA', 'certs/ca.crt',
                        '-CAkey', 'certs/ca.key', '-addext', 'basicConstraints=CA:false', '-keyout', 'tls/node.key',
                        '-out', 'tls/node.crt'], cwd=site.directory)
    c.ok('openssl issues with our CA', status == 0, text)
    s = site.server('-ip=localhost')
    v = VolumeServer(o.dfs, s.full, site.directory, ['-ip=localhost'], wait=False)
    master, data = f'localhost:{s.port}', rng.randbytes(6_000_000)
    a = site.assign(master, 'replication=001')
    c.ok('a replicated write', eventually(lambda: site.ask(a['url'], '/' + a['fid'], 'PUT', data, BYTES)[0] in (201, 204)))
    single = json.loads(site.ask(master, '/submit', 'POST', *form(data))[1])
    for what, fid in (('both have it', a['fid']), ('one relays what the other has', single['fid'])):
        c.ok(what, all(eventually(lambda p=p, fid=fid: site.ask(f'localhost:{p}', '/' + fid) == (200, data)) for p in (s.vport, v.port)))
    for size in range(1000, 32_000, 5000):
        c.ok(f'{size} bytes over the replication stream',
             eventually(lambda size=size: site.ask(a['url'], '/' + a['fid'], 'PUT', data[:size], BYTES)[0] in (201, 204)) and
             all(site.ask(f'localhost:{p}', '/' + a['fid']) == (200, data[:size]) for p in (s.vport, v.port)))
    ends_well(v, s)


def plain_master(c):
    site = TlsDirectory(o.dfs)
    edit(site, r'\[https\.master\][^[]*', '')
    s = site.server()
    s.wait_ready()
    status, text = upload(site, s.master)
    c.ok('HTTPS on the volume server alone', status == 0, text)
    ends_well(s)


def reload(c):
    site, metrics = TlsDirectory(o.dfs), free_port()
    s = site.server(f'-metricsPort={metrics}', '-idleTimeout=600')
    path, kept, stop = site.put(s.master, b'x'), site.client(s.volume), threading.Event()

    def serials():
        for port in s.ports:
            with site.connect(f'127.0.0.1:{port}', site.context('certs/client')) as t:
                yield t.getpeercert()['serialNumber']

    def warns():
        pages = (site.ask(s.volume, '/status'), site.ask(s.master, '/cluster/status'))
        return ({x['ExpiresSoon'] for _, page in pages for x in json.loads(page)['Tls']['Certificates']},
                re.findall(rb'^dfs_tls_certificates_expiring (\d+)', site.ask(f'127.0.0.1:{metrics}', '/metrics')[1], re.M))

    def hang_up(text):
        before = s.log_text().count(text)
        s.hang_up()
        c.ok(f'SIGHUP: {text}', eventually(lambda: s.log_text().count(text) > before), s.log_text())

    def read_on():
        responses = set()
        while not responses or not stop.wait(0.005):
            responses |= {exchange(kept, path), site.ask(s.volume, path)}
        return responses

    site.cert('client')
    first = set(serials())
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        reader = pool.submit(read_on)
        try:
            for left, days, soon in ((1, 1, False), (20, 90, False), (16, 90, True), (61, 900, False), (59, 900, True)):
                site.cert(f'-days={days}', '127.0.0.1', days_ago=days - left)
                hang_up('security settings reloaded')
                c.equal(f'{left} of {days} days left: status and metrics', warns(), ({soon}, [b'5' if soon else b'0']))
            second = set(serials())
            c.ok('every port shows the new certificate', len(second) == 1 and second != first)
            shutil.copy(site.path('certs/client/node.key'), site.path('tls/node.key'))
            hang_up('is not the key of')
            site.cert('127.0.0.1')
            c.ok('whole files are taken without a signal', eventually(lambda: len(now := set(serials())) == 1 and now != second))
            second = set(serials())
            shutil.copytree(site.path('certs/client'), site.path('elsewhere'))
            edit(site, 'tls/', 'elsewhere/')
            edit(site, r'\Z', '[cluster]\nkey_file = "none"\n')
            hang_up('the cluster key requires a restart')
            edit(site, r'(?s).+', '')
            hang_up('disabling TLS requires a restart')
            c.equal('what is rejected changes nothing', set(serials()), second)
        finally:
            stop.set()
    c.equal('no request was lost', reader.result(), {(200, b'x')})
    ends_well(s)


def rejected(what, site, words, options=(), env=None):
    s = Server(o.dfs, site.directory, ['-strictSecurity', *options], env, wait=False)
    status, text = s.p.wait(PATIENCE_S), s.log_text()
    c.ok(what, status == 2 and re.fullmatch(rf'dfs: \S*security.toml:\d+: .*{re.escape(words)}.*\n', text) and not os.path.exists(s.data),
         f'{status} {text}')


def bad_input(c):
    other = TlsDirectory(o.dfs)
    for what, spoil, words in (
            ('a key that others can read', lambda x: os.chmod(x.path('tls/node.key'), 0o644), 'chmod 600'),
            ('another key', lambda x: shutil.copy(other.path('tls/node.key'), x.path('tls')), 'is not the key of'),
            ('another authority', lambda x: shutil.copy(other.path('tls/ca.crt'), x.path('tls')), 'is not verified by grpc.ca'),
            ('half a certificate', lambda x: os.truncate(x.path('tls/node.crt'), 200), 'PEM'),
            ('half a key', lambda x: os.truncate(x.path('tls/node.key'), 100), 'is not a PEM key'),
            ('an empty authority', lambda x: os.truncate(x.path('tls/ca.crt'), 0), 'cannot be used'),
            ('no file', lambda x: os.unlink(x.path('tls/node.crt')), 'No such file'),
            ('no authority', lambda x: edit(x, r'\[grpc\][^[]*', ''), 'add ca = "FILE" to [grpc]'),
            ('one port left out', lambda x: edit(x, r'\[grpc\.volume\][^[]*', ''), 'add cert = "FILE" to [grpc.volume]'),
            ('clients left out', lambda x: edit(x, 'enabled = true', ''), 'add enabled = true to [https.client]')):
        site = TlsDirectory(o.dfs)
        spoil(site)
        rejected(what, site, words)
    rejected('another host', other, "does not name '127.0.0.2'", ['-ip=127.0.0.2'])
    if o.scale == 'full':  # a sanitizer wants to be the first library
        env = {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': other.path('shift')}
        for what, days, words in (('expired', 900, 'expired'), ('not valid yet', -2, 'clock right?')):
            with open(env['SHIFT_CLOCK'], 'wb') as f:
                f.write(struct.pack('q', days * 86400))
            rejected(what, other, words, env=env)
    for words in ([], [''], ['..'], ['a/b'], ['a:http'], [',a'], ['good', 'b c'], ['x' * 300]):
        c.equal(f'dfs cert {words!s:.30}', run([o.dfs, 'cert', *words], cwd=other.directory)[0], 2)
    os.unlink(other.path('certs/ca.key'))
    c.equal('dfs cert replaces no CA', run([o.dfs, 'cert', 'a'], cwd=other.directory)[0], 1)
    c.equal('and has made nothing', sorted(os.listdir(other.path('certs'))), ['127.0.0.1', 'ca.crt'])


def expired_master(c):
    """Such a master cannot be asked, so the status takes the date from the handshake.  Older problems are then not blamed on it."""
    site = TlsDirectory(o.dfs)
    site.cert('-days=1', '127.0.0.2', days_ago=10)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(site.path('certs/127.0.0.2/node.crt'), site.path('certs/127.0.0.2/node.key'))
    with socketserver.TCPServer(('127.0.0.2', 0), socketserver.BaseRequestHandler) as master:
        master.socket = context.wrap_socket(master.socket, server_side=True)
        threading.Thread(target=master.serve_forever, daemon=True).start()
        text = run([o.dfs, 'status', '-json', f'-server=127.0.0.2:{master.server_address[1]}'], cwd=site.directory)[1]
        master.shutdown()
    findings = json.loads(text[text.index('{'):])['Findings']
    c.equal('the age of the expiry, in days', [round((time.time() - f['SinceSecond']) / 86400) for f in findings if f.get('Expired')], [9])


def without_tls(c):
    """openssl.cnf allows only FIPS algorithms, and there is no FIPS provider.  Content-MD5 and tokens must not depend on it."""
    config = os.path.join(temp_dir(), 'openssl.cnf')
    with open(config, 'w') as f:
        f.write('openssl_conf = a\n[a]\nalg_section = b\n[b]\ndefault_properties = fips=yes\n')
    s = Server(o.dfs, env={'OPENSSL_CONF': config, 'WEED_JWT_SIGNING_KEY': 'k' * 32})
    for body, want in ((b'md5data', 201), (b'other data', 400)):
        a = s.assign()
        headers = {'Content-Type': 'x/y', 'Content-MD5': 'LVHwiJPUF0yXKOynkhSR0A==', 'Authorization': 'Bearer ' + a['auth']}
        c.equal(f'FIPS only: Content-MD5 of {body}', get(f'http://{s.volume}/{a["fid"]}', PATIENCE_S, 'PUT', body, headers)[0], want)
    ends_well(s)


WITH_THREADS = (bytes_arrive, third_party_certificates, reload)
run_cases(c, WITH_THREADS + (() if o.scale == 'tsan' else (strangers, host_names, plain_master, bad_input, without_tls)) +
          ((expired_master,) if o.scale == 'full' else ()))  # a sanitizer does not allow the library that shifts the clock
c.done()

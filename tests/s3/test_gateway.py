#!/usr/bin/env python3
"""The S3 gateway as a daemon: its admin key, restarts and stops, TLS, health checks, metrics, and a cluster with keys.
sim: yes"""
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import ssl
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask, metric
from kit.s3.client import ADMIN, MIB, Key, read_response
from kit.s3.servers import S3Gateway, S3Server
from kit.system import free_port, run, temp_dir
from kit.tls import TlsDirectory
from kit.tokens import KEYS, certificates, cluster_key, write_toml
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
NO_KEY = {'AWS_ACCESS_KEY_ID': '', 'AWS_SECRET_ACCESS_KEY': ''}
FEW = '-s3.partitions=2'


def wait_ready(*gateways):
    for gateway in gateways:
        gateway.wait('readiness', lambda gateway=gateway: ask(gateway.s3, '/-/ready')[0] == 200)


def key_in(path):
    return Key(*re.findall(r'^export AWS_(?:ACCESS_KEY_ID|SECRET_ACCESS_KEY)=(\w+)$', path.read_text(), re.M))


def first_start_and_restart(c):
    with S3Server(o.dfs, [FEW], NO_KEY).start() as server:
        wait_ready(server)
        path = pathlib.Path(server.data, 'dfs.s3', 'admin.env')
        key = key_in(path)
        c.equal('only the owner may read the key', path.stat().st_mode & 0o777, 0o600)
        c.ok('the log shows how to use it', server.says(f". '{path}' && aws --endpoint-url http://{server.s3} "))
        s3, data = server.client(key), os.urandom(5 * MIB)
        s3.create_bucket('first')
        s3.put('first', 'small', b'hello').must()
        s3.put('first', 'large', data).must()

        server.restart().wait('the port', lambda: server.listens(server.s3_port))
        c.equal('the first request after a kill waits, and succeeds', s3.get('first', 'small').body, b'hello')
        c.ok('a large object is intact', s3.get('first', 'large').body == data)
        c.equal('the list', s3.keys('first'), ['large', 'small'])
        c.equal('the key is generated only once', key_in(path), key)
        c.ok('the secret is not logged', key.secret not in server.log_text())

        c.equal('a clean stop', server.end(), 0)
        server.env.update(AWS_ACCESS_KEY_ID=ADMIN.id, AWS_SECRET_ACCESS_KEY=ADMIN.secret)
        server.start().wait('the port', lambda: server.listens(server.s3_port))
        c.equal("AWS's variables do not replace a generated key", [x.get('').status for x in (s3, server.client())], [200, 403])
        c.ok('the log says how to do that', server.says('dfs s3 key remove admin'))
        for what, other in ('that they have the same key', key), ('a further start', ADMIN):
            server.env.update(AWS_ACCESS_KEY_ID=other.id, AWS_SECRET_ACCESS_KEY=other.secret)
            server.restart().wait('the port', lambda: server.listens(server.s3_port))
            c.equal(f'{what} changes nothing', s3.get('').status, 200)
        server.must('s3', 'key', 'remove', 'admin')
        server.restart().wait('the port', lambda: server.listens(server.s3_port))
        c.equal('a key from the environment works at once', server.client().get('first', 'small').body, b'hello')
        c.equal('in place of the removed one', s3.get('first', 'small').outcome, (403, 'InvalidAccessKeyId'))
        c.ok('which is logged', server.says('replaces any earlier key'))
        server.env.update(AWS_SECRET_ACCESS_KEY='another-secret')
        server.restart().wait('the port', lambda: server.listens(server.s3_port))
        c.equal('they replace a key that they have set',
                [server.client(x).get('').status for x in (ADMIN, Key(ADMIN.id, 'another-secret'))], [403, 200])
        app = server.new_key('app')
        server.env.update(AWS_ACCESS_KEY_ID=app.id, AWS_SECRET_ACCESS_KEY=app.secret)
        server.restart().wait('the port', lambda: server.listens(server.s3_port))
        c.equal('another key in the environment does not become admin', server.client(app).get('first', 'small').status, 403)
        server.env.update(NO_KEY)
        c.ok('an outdated file is not recommended', server.restart().says('with the keys of the cluster'))
        c.ok('but reported', server.says(f"does not have the key in '{path}'"))
        c.ok('these secrets are not logged either', not re.search(f'{ADMIN.secret}|another-secret', server.log_text()))


def gateways_that_start_together(c):
    server = S3Server(o.dfs)
    server.command_line = lambda: [*S3Server.command_line(server), '-s3=false']
    with server, S3Gateway(o.dfs, server.masters, ['-partitions=2'], NO_KEY).start() as a, \
            S3Gateway(o.dfs, server.masters, ['-partitions=2'], NO_KEY).start() as b:
        a.wait('both ports', lambda: a.listens(a.s3_port) and b.listens(b.s3_port))
        c.equal('alive but not ready without masters', [ask(a.s3, x)[0] for x in ('/-/healthy', '/-/ready')], [200, 503])
        with S3Gateway(o.dfs, server.masters, ['-stopTimeout=0', f'-metricsPort={(port := free_port())}']).start() as stopped:
            stopped.wait('the ports', lambda: stopped.listens(port))
            with stopped.client().connect() as waiting:
                waiting.sendall(stopped.client().prepare('GET').head())
                stopped.wait('the request', lambda: metric(f'127.0.0.1:{port}', 'dfs_s3_connections') == 1)
                c.equal('a request that waits does not prevent a stop', stopped.end(), 0)
            c.equal('which logs no error', [x for x in stopped.warnings() if x.startswith('E')], [])
        server.start()
        wait_ready(a, b)
        files = [path for x in (a, b) for path in pathlib.Path(x.directory).glob('admin.env')]
        c.equal('one of them has a key file', len(files), 1)
        c.equal('both accept its key', [x.client(key_in(files[0])).get('').status for x in (a, b)], [200, 200])
        status, said = run([*a.argv, f'-port={free_port()}', f'-port.peer={free_port()}'])
        c.ok('a directory serves one gateway', status == 1 and 'another S3 gateway uses' in said, said)
        status, said = run([*a.argv, f'-dir={temp_dir()}'])
        c.ok('a port that is in use', status == 1 and 'cannot listen for S3 clients' in said, said)


def stop_under_load(c):
    def write(number):
        """Returns the acknowledged keys and the error responses.  A connection that is closed between requests is no error."""
        written, errors = [], []
        with server.client() as s3:
            while True:
                key = f'{number}/{len(written)}'
                try:
                    response = s3.put('load', key, key.encode())
                except NoResponse:
                    return written, errors
                (written if response.status == 200 else errors).append(key if response.status == 200 else response)
                if len(written) == 5:
                    under_way.release()

    with S3Server(o.dfs, [FEW, '-stopTimeout=600']).up() as server, concurrent.futures.ThreadPoolExecutor(4) as pool:
        s3, under_way, data = server.client(), threading.Semaphore(0), os.urandom(MIB)
        s3.create_bucket('load')
        writers = [pool.submit(write, n) for n in range(4)]
        try:
            for _ in writers:
                server.wait('the writers', lambda: under_way.acquire(timeout=0.1))
            upload = s3.connect()
            upload.sendall(s3.prepare('PUT', 'load', 'slow', data, {'expect': '100-continue'}).head())
            c.ok('an upload has begun', upload.recv(100).startswith(b'HTTP/1.1 100'))
            server.p.terminate()
            server.wait('the port to close', lambda: not server.listens(server.s3_port))
            upload.sendall(data)
            c.equal('it completes after the signal', read_response(upload, 'PUT').status, 200)
            upload.close()
            c.equal('the exit status', server.p.wait(PATIENCE_S), 0)
        finally:
            server.abort()
        results = [x.result() for x in writers]
        c.equal('no request got an error', [x for _, errors in results for x in errors], [])
        server.up()
        c.equal('every acknowledged write is there', {x for written, _ in results for x in written} - set(s3.keys('load')), set())
        c.ok('the upload too', s3.get('load', 'slow').body == data)

        server.options.append('-stopTimeout=0')
        server.kill().up()
        with s3.connect() as upload:
            upload.sendall(s3.prepare('PUT', 'load', 'slow', data[::-1], {'expect': '100-continue'}).head())
            upload.recv(100)
            upload.sendall(data[:1000])
            c.equal('a stalled upload does not prevent the stop', server.end(), 0)


def tls_and_renewal(c):
    def served():
        return ssl.get_server_certificate(('127.0.0.1', server.s3_port))

    site, renewed = TlsDirectory(o.dfs), TlsDirectory(o.dfs)
    with S3Server(o.dfs, [FEW, f'-s3.cert.file={site.path("tls/node.crt")}', f'-s3.key.file={site.path("tls/node.key")}']) as server:
        server.tls = site.trust
        s3, data = server.up().client(), os.urandom(5 * MIB)
        s3.put(s3.create_bucket('safe'), 'a', data).must()
        c.ok('an object travels over HTTPS', s3.get('safe', 'a').body == data)
        c.equal('a connection works after a denial', [s3.get('none', 'a').status, s3.head('safe', 'a').status], [404, 200])
        status, _, body = ask(server.s3, '/-/healthy')
        c.ok('plain HTTP gets an error that S3 clients show', status == 400 and b'<Message>This port requires TLS' in body, body)
        before = served()
        for name in ('node.key', 'node.crt'):
            shutil.copy(renewed.path('tls', name), site.path('tls', name))
        c.ok('a renewed certificate is served without a signal', eventually(lambda: served() != before))
        server.tls = renewed.trust
        c.equal('and clients accept it', server.client().head('safe', 'a').status, 200)


def in_place_of_minio(c):
    root = Key('minioadmin', 'minio-password')
    env = {'MINIO_ROOT_USER': root.id, 'MINIO_ROOT_PASSWORD': root.secret, 'MINIO_DOMAIN': 's3.test', 'MINIO_REGION': 'moon-1',
           'MINIO_BROWSER': 'off'}
    with S3Server(o.dfs, [FEW], env).start() as server:
        server.wait('readiness', lambda: ask(server.s3, '/minio/health/ready')[0] == 200)
        s3 = server.client(root)
        c.equal('liveness', ask(server.s3, '/minio/health/live')[0], 200)
        c.equal("MinIO's key takes precedence", server.client().get('').status, 403)
        s3.put(s3.create_bucket('minio'), 'health/live', b'an object').must()
        c.equal('a signed request gets the object of that name', s3.get('minio', 'health/live').body, b'an object')
        c.equal('the region', s3.head('minio').headers['x-amz-bucket-region'], 'moon-1')
        c.equal('a bucket in the host hides the health routes', ask(server.s3, '/-/ready', headers={'Host': 'minio.s3.test'})[0], 403)
        c.ok('an unused variable is reported', server.says('MINIO_BROWSER is ignored'))


def metrics_and_access_log(c):
    shared, own, log = free_port(), free_port(), pathlib.Path(temp_dir(), 'access.log')
    with S3Server(o.dfs, [FEW, f'-metricsPort={shared}', f'-s3.metricsPort={own}', f'-accessLog={log}']).up() as server:
        s3, name = server.client(), '0123456789abcdef0123'
        s3.put(s3.create_bucket('counted'), name, bytes(1000)).must()
        s3.follow('GET', s3.link('GET', 'counted', name)).must()
        s3.get('counted', 'a "b"\n')
        s3.get('missing', 'a')
        c.equal("MinIO's routes are ordinary paths", ask(server.s3, '/minio/health/live')[0], 404)
        server.wait('the last request', lambda: metric(f'127.0.0.1:{own}', 'dfs_s3_requests_total', {'code': 404}) == 3)
        for port in (shared, own):
            def value(name, port=port, **labels):
                return metric(f'127.0.0.1:{port}', 'dfs_s3_' + name, labels)
            c.equal('requests', [value('requests_total', bucket='counted', operation='GetObject', code=x) for x in (200, 404)], [1, 1])
            c.equal('a missing bucket is no label', value('requests_total', bucket='missing'), None)
            c.equal('bytes received', value('received_bytes_total', operation='PutObject'), 1000)
            c.ok('bytes sent', value('sent_bytes_total', operation='GetObject', code=200) >= 1000)
            c.equal('the histogram', value('request_seconds_count', operation='PutObject'), 1)
            c.ok('the gauges', eventually(lambda: [value(x) for x in ('ready', 'partitions', 'gateways')] == [1, 2, 1]))
            families = re.findall(r'^# TYPE (\S+)', ask(f'127.0.0.1:{port}', '/metrics')[2].decode(), re.M)
            c.equal('no family is repeated', len(families), len(set(families)))
        text = log.read_text()
        c.ok('the log has the key, path and operation',
             re.search(rf' - admin \[.*"PUT /counted/{name} HTTP/1.1" 200 .* s3 PutObject counted -$', text, re.M), text)
        c.ok('and the error', re.search(r'"GET /counted/a%20%22b%22%0A HTTP/1.1" 404 .* s3 GetObject counted NoSuchKey$', text, re.M), text)
        c.ok('but no signature', 'Signature' not in text)


def in_a_cluster_with_keys(c):
    """It has a cluster key, tokens for reads and writes, an allowlist, and mutual TLS."""
    directory = temp_dir()
    security = '-security=' + write_toml(directory, {**KEYS, **cluster_key(directory), **certificates(directory, https=True)})
    with S3Server(o.dfs, [FEW, security]).up() as server, S3Gateway(o.dfs, server.masters, [security]).up() as gateway:
        status, said = server.command('s3', 'key', 'new', 'app', '-create', '-json', security)
        c.ok('a command with the settings works', status == 0, said)
        fields = json.loads(said[said.index('{'):])
        s3, data = gateway.client(Key(fields['Id'], fields['Secret'])), os.urandom(5 * MIB)
        s3.put(s3.create_bucket('secured'), 'a', data).must()
        c.ok('the other gateway reads the object', server.client().get('secured', 'a').body == data)
        c.equal('a command without them fails', server.command('s3', 'key', 'list', '-timeout=1s')[0], 1)
        c.equal('clean stops', (gateway.end(), server.end()), (0, 0))


def open_ports_are_logged(c):
    """Only a cluster without a key has them."""
    for option, warns in (('-ip.bind=0.0.0.0', True), ('-s3.ip.bind=0.0.0.0', False)):
        with S3Server(o.dfs, ['-s3.partitions=1', '-generateKey=false', option]).up() as server:
            server.end()
            c.equal(option, 'create an admin key. To open only S3' in server.log_text(), warns)


checks = Checks()
run_cases(checks, [first_start_and_restart, gateways_that_start_together, stop_under_load, tls_and_renewal, in_place_of_minio,
                   metrics_and_access_log, in_a_cluster_with_keys, open_ports_are_logged])
checks.done()

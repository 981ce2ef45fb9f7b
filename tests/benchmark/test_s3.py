#!/usr/bin/env python3
"""`dfs benchmark s3` against a real gateway: its counts match the bucket, and wrong content, a missing object and a wrong key fail it.
sim: yes"""
import concurrent.futures
import json
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments
from kit.s3.servers import ADMIN_ENVIRONMENT, S3Cluster, S3Server
from kit.system import free_port, run
from kit.tls import TlsDirectory

o = arguments(__doc__)
simulation.set_latency(2000)  # so that a load for some time has few requests
c = Checks()


def benchmark(server, *words, endpoint=None, **environment):
    """Returns the exit status, the output, and the phases of the report by name."""
    path = os.path.join(server.directory, 'report.json')
    status, output = run([o.dfs, 'benchmark', 's3', f'-endpoint={endpoint or "http://" + server.s3}', '-runtime=300ms', '-size=100',
                          f'-json={path}', *words], env={**os.environ, **ADMIN_ENVIRONMENT, **environment})
    if not os.path.exists(path) or not os.path.getsize(path):
        return status, output, {}
    with open(path) as f:
        report = json.load(f)
    phases = {phase['name']: {**phase, 'load': report['load']} for phase in report['phases']}
    os.unlink(path)
    return status, output, phases


def all_phases(server, s3):
    chart = os.path.join(server.directory, 'chart.svg')
    status, output, phases = benchmark(server, '-n=1100', '-mix=1:1:1', f'-svg={chart}')
    c.ok('a whole run succeeds', status == 0, output)
    c.equal('its phases', [name.split()[0] for name in phases if name not in ('mix read', 'mix delete')],
            ['put', 'get', 'list', 'mix', 'delete'])
    c.equal('it writes -n objects', phases['put']['completed'], 1100)
    c.equal('and records their size', phases['put']['load']['object_bytes'], 100)
    c.equal('the delay on loopback is not blamed on a network',
            (max(phases['get']['limit']['shares'].items(), key=lambda x: x[1])[0], phases['get']['limit']['cause']), ('network', 'unclear'))
    c.ok('every phase completes requests', all(p['completed'] and not p['failed'] for p in phases.values()), phases)
    c.ok('it prints percentiles, and draws a chart', '99.9%' in output and os.path.getsize(chart) > 1000, output)
    c.equal('it leaves the bucket empty', s3.keys('benchmark'), [])


def verification(server, s3):
    c.equal('a run keeps its objects', benchmark(server, 'put', '-n=2', '-no-cleanup')[0], 0)
    keys = s3.keys('benchmark')
    c.equal('a later run reads and lists them', benchmark(server, 'get', 'list', '-n=2')[0], 0)
    c.equal('and leaves them', (len(keys), s3.keys('benchmark')), (2, keys))
    c.equal('-first adds others', (benchmark(server, 'put', '-n=2', '-first=3', '-no-cleanup')[0], len(s3.keys('benchmark'))), (0, 4))
    for key in keys:
        s3.put('benchmark', key, bytes(100)).must()
    status, output, phases = benchmark(server, 'get', '-n=2')
    c.ok('other bytes of the same length are corrupt', status == 1 and phases['get']['corrupt'] > 0 and not phases['get']['completed'], output)
    s3.delete_many('benchmark', keys).must()
    status, output, _ = benchmark(server, 'get', '-n=2')
    c.ok('a missing object fails the run', status == 1 and 'HTTP 404 NoSuchKey' in output, output)
    status, output, phases = benchmark(server, 'list', '-n=2')
    c.ok('and so does a list that lacks it', status == 1 and phases['list']['corrupt'] > 0, output)


def versions(server, s3):
    def left():
        return sorted(re.findall(r'<VersionId>(.*?)<', s3.get('kept', versions='').must().body.decode()))

    s3.set_versioning(s3.create_bucket('kept'))
    status, output, _ = benchmark(server, 'put', '-n=3', '-bucket=kept', '-no-cleanup')
    earlier = left()
    c.ok('a run says which versions it leaves', status == 0 and len(earlier) == 3 and 'keeps 3 versions' in output, output)
    status, output, phases = benchmark(server, 'put', 'mix', '-n=10', '-mix=1:1:1', '-bucket=kept')
    c.equal('a cleanup deletes its own versions and markers, and no others', (status, left()), (0, earlier))
    c.equal('the time of S3 has three parts', {part for part, share in phases['put']['limit']['shares'].items() if share > 0} - {'client'},
            {'network', 'server'})


def check_mistake(what, remedy, server, **how):
    """Only a run that begins with put creates the bucket, and fails there."""
    status, output, _ = benchmark(server, 'put', **how)
    c.ok(f'{what} is named with its remedy', status == 1 and remedy in output, output)
    status, output, phases = benchmark(server, 'get', '-n=2', '-t=1', **how)
    c.ok('and ends a phase at once', status == 1 and remedy in output and phases['get']['failed'] == 1, output)


def bad_input(server):
    check_mistake('a wrong secret', 'SignatureDoesNotMatch; the secret is not', server, AWS_SECRET_ACCESS_KEY='wrong')
    check_mistake('a wrong key', 'check AWS_ACCESS_KEY_ID', server, AWS_ACCESS_KEY_ID='wrong')
    with S3Server(o.dfs, ['-generateKey=false']).up() as plain:  # with a key, the port also serves HTTPS
        check_mistake('https for a port without TLS', 'begin -endpoint with http://', plain, endpoint=f'https://{plain.s3}')
    status, output, _ = benchmark(server, endpoint=f'http://127.0.0.1:{free_port()}')
    c.ok('an endpoint where nothing listens is named', status == 1 and 'http://127.0.0.1' in output, output)
    for words in (['post'], ['get'], ['-prefix=a&b'], ['-endpoint=ftp://127.0.0.1:1'], ['-endpoint=http://127.0.0.1:1/path'], ['-mix=1']):
        c.equal(f'{words[0]} is a usage error', benchmark(server, *words)[0], 2)


def check_shares(what, output, servers):
    rows = re.findall(r'^share of (\S+): ([\d.]+)% of the bytes written, ([\d.]+)%', output, re.M)
    c.equal(f'the {what} with a share', sorted(row[0] for row in rows), sorted(servers))
    for column in 1, 2:
        c.equal('their shares add up', round(sum(float(row[column]) for row in rows)), 100)


def several_servers():
    with S3Cluster(o.dfs).up() as cluster:
        first = cluster.nodes[0]
        status, output, _ = benchmark(first, 'put', 'get', '-n=60', endpoint=','.join(f'http://{n.s3}/' for n in cluster.nodes))
        c.ok('a run on three gateways succeeds', status == 0, output)
        check_shares('gateways', output, [n.s3 for n in cluster.nodes])
        output = run([o.dfs, 'benchmark', f'-server={first.master}', '-n=100', '-replication=002', f'-list={first.directory}/list'])[1]
        check_shares('volume servers', output, [n.volume for n in cluster.nodes])
        for wrong in ',', f'http://{first.s3},https://{first.s3}', ','.join([f'http://{first.s3}'] * 65):
            c.equal('a wrong list of endpoints', benchmark(first, endpoint=wrong)[0], 2)


def https():
    site = TlsDirectory(o.dfs)
    server = S3Server(o.dfs, [f'-s3.cert.file={site.path("tls/node.crt")}', f'-s3.key.file={site.path("tls/node.key")}'])
    server.tls = site.trust
    with server.up():
        url = f'https://{server.s3}'
        status, output, _ = benchmark(server, 'put', '-n=5', endpoint=url, SSL_CERT_FILE=site.path('tls/ca.crt'))
        c.ok('a run with TLS succeeds', status == 0, output)
        status, output, _ = benchmark(server, 'put', '-n=1', endpoint=url, AWS_CA_BUNDLE=site.path('tls/ca.crt'))
        c.ok('also with AWS_CA_BUNDLE', status == 0, output)
        status, output, _ = benchmark(server, 'put', '-n=1', endpoint=url, SSL_CERT_FILE=site.path('tls/ca.crt'), AWS_CA_BUNDLE='missing')
        c.ok('a bundle that is missing is only noted', status == 0 and "AWS_CA_BUNDLE 'missing' cannot be read" in output, output)
        check_mistake('an unknown CA', 'set AWS_CA_BUNDLE', server, endpoint=url, AWS_CA_BUNDLE='')
        check_mistake('http for a port with TLS', 'begin -endpoint with https://', server)


def a_starting_server():
    server = S3Server(o.dfs)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(benchmark, server, 'put', '-n=5')
        time.sleep(1)
        with server.up():
            status, output, _ = result.result()
            c.ok('it waits for a server that starts a second later', status == 0, output)
            for address, phrase in (server.volume, 'a volume server'), (server.s3, 'an S3 endpoint'):
                check_wrong_port(address, phrase, server.directory)


def check_wrong_port(address, phrase, directory):
    for mode in [], ['mix']:
        status, output = run([o.dfs, 'benchmark', *mode, f'-master={address}'], cwd=directory)
        c.equal(f'the benchmark of blobs at {phrase} fails', status, 1)
        c.ok('it names the mistake', f'names {phrase}, not a master' in output, output)
        c.equal('it prints nothing else', len(output.splitlines()), 1)


several_servers()
a_starting_server()
https()
with S3Server(o.dfs).up() as gateway, gateway.client() as client:
    all_phases(gateway, client)
    verification(gateway, client)
    versions(gateway, client)
    bad_input(gateway)
c.done()

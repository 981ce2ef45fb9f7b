#!/usr/bin/env python3
"""A word that names a server may be HOST, HOST:PORT or a URL.  The node has the usual ports, on a loopback address of its own.
sim: yes"""
import json
import os
import pathlib
import sys
import urllib.request

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.servers import FsServer
from kit.system import run, temp_dir

o = arguments(__doc__)
HOST = '127.0.0.84'
MASTER, VOLUME = f'{HOST}:9333', f'{HOST}:8080'
METRICS = f'http://{HOST}:9327/'


def forms(address):
    return HOST, address, f'http://{address}', f'http://{HOST}/'


def dfs(line):
    return run([o.dfs, *line.split()], env={'DFS_MASTER': HOST})


def says(c, line, wanted, status=0):
    result = dfs(line)
    c.ok(line, result[0] == status and wanted in result[1], result)


def volume_servers(c):
    volume = node.assign()['fid'].split(',')[0]
    for server in (*forms(VOLUME), 'shelf'):
        says(c, f'volume ls {volume} -node={server}', VOLUME)
        says(c, f'disk ls {server}', node.data)
        c.equal(f'ec discard {server}', dfs(f'ec discard {server}')[0], 0)
        c.equal(f'ok-to-stop {server}', json.loads(dfs(f'ok-to-stop {server} -json')[1])['Servers'], [VOLUME])
    for server in forms(VOLUME):
        says(c, f'cluster scrub {server} {volume}', f'{VOLUME} is scrubbing')
    for directory in f':{node.data}', '#0':
        wanted = dfs(f'volume move {volume} {VOLUME}{directory} -dryRun')
        c.ok('a move with the port reaches the master', VOLUME in wanted[1] and wanted[0] != 2, wanted)
        c.equal(f'a move to HOST{directory}', dfs(f'volume move {volume} {HOST}{directory} -dryRun'), wanted)
    says(c, 'disk ls 127.0.0.85', "no volume server is named '127.0.0.85:8080'", 1)


def masters(c):
    for master in forms(MASTER):
        says(c, f'cluster transfer {master}', 'is already the leader')
    says(c, 'cluster transfer 9333', 'name the master', 2)


def mounts(c):
    for master in HOST, MASTER, f'http://{MASTER}', f'http://{HOST},{MASTER}', f'http://{MASTER}/', f'http://{HOST}/,{MASTER}':
        result = run([o.dfs, 'mount', f'{master}:/absent', temp_dir()], env={'DFS_MASTER': f'{HOST}:1'})
        c.ok(master, result[0] == 1 and "there is no file system 'absent'" in result[1], result)
    says(c, f'mount https://{MASTER}:/absent {temp_dir()}', 'no security.toml turns on TLS', 2)


def options_of_a_host(c):
    def check(line):
        status, text = dfs(f'config check {line} -conf=/dev/null -dir={temp_dir()}')
        return status, {x.split()[0]: x.split()[1] for x in text.splitlines() if ' restart ' in x}, text

    for line, port, wanted in ((f'master -ip=http://{HOST}:9444/', 'port', '9444'), (f'volume -ip.bind={HOST}:81', 'port', '81'),
                               (f'server -ip={HOST}:9444', 'volume.master', f'{HOST}:9444.19444'),
                               (f'server -ip={VOLUME}', 'volume.master', f'{MASTER}.19333'),
                               (f'server -ip=[{HOST}]', 'volume.master', f'{MASTER}.19333'),
                               ('server -ip=http://[::1]', 'volume.master', '[::1]:9333.19333'),
                               (f'server -master=false -ip={HOST}:81', 'volume.port', '81'),
                               ('server -s3 -s3.ip.bind=[::]:9000', 's3.port', '9000'),
                               (f'server -fs -fs.metricsIp={HOST}:9100 -fs.metricsPort=9100', 'fs.metricsPort', '9100')):
        status, values, text = check(line)
        c.ok(line, status == 0 and values[port] == wanted and 'note:' not in text, text)
    for line, port, wanted in ((f'master -ip={HOST}:81 -port=82', 'port', '82'), (f'master -ip.admin={HOST}:81', 'port.admin', '0'),
                               (f'volume -metricsIp={HOST}:81', 'metricsPort', '0')):
        status, values, text = check(line)
        c.ok(line, status == 0 and values[port] == wanted and f'is ignored: -{port} sets' in text, text)
    minio = {'MINIO_ROOT_USER': 'admin', 'MINIO_ROOT_PASSWORD': 'a long secret'}
    text = run([o.dfs, 'config', 'check', 's3', '-conf=/dev/null', f'-ip.bind={HOST}:8333'], env=minio)[1]
    c.ok("the usual port overrides MinIO's", ['port', '8333'] in [x.split()[:2] for x in text.splitlines()], text)
    says(c, f'backup -metricsIp={HOST}:9100 {temp_dir()}', 'The backup is complete')
    status, _, text = check('master -ip=10.0.0.1/24')
    c.ok('a network', status == 2 and "'10.0.0.1/24' is not a host" in text, text)
    c.ok('the metrics are served at a URL', b'dfs_' in urllib.request.urlopen(METRICS + 'metrics', timeout=30).read())
    result = run([o.dfs, 'node', 'ls'], env={'DFS_MASTER': '', 'DFS_IP': f'http://{MASTER}/'})
    c.ok("a command finds the master in the node's -ip", result[0] == 0 and VOLUME in result[1], result)


def public_urls(c):
    path = pathlib.Path(temp_dir(), 'photo')
    path.write_text('content')
    fid = json.loads(dfs(f'put -usePublicUrl {path}')[1])[0]['fid']
    says(c, f'get -usePublicUrl {fid} -o -', 'content')


def certificates(c):
    directory = temp_dir()
    run([o.dfs, 'cert', f'https://n1:9333/,[::1],{MASTER}', 'n2:8080', '101'], cwd=directory)
    c.equal('the nodes', sorted(os.listdir(directory + '/certs')), ['101', 'ca.crt', 'ca.key', 'n1', 'n2'])


checks = Checks()
node = FsServer(o.dfs, ['-volume.id=shelf', f'-volume.publicUrl=http://{VOLUME}/', f'-metricsIp={METRICS}', '-metricsPort=9327'], host=HOST)
node.use_ports([9333, 8080, 19333, 18080])
with node.up():
    run_cases(checks, [volume_servers, masters, mounts, options_of_a_host, public_urls, certificates])
checks.done()

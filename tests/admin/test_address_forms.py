#!/usr/bin/env python3
"""A word that names a server may be HOST, HOST:PORT or a URL.  The node has the usual ports, on a loopback address of its own.
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.servers import FsServer
from kit.system import run, temp_dir

o = arguments(__doc__)
HOST = '127.0.0.84'
MASTER, VOLUME = f'{HOST}:9333', f'{HOST}:8080'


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


checks = Checks()
node = FsServer(o.dfs, ['-volume.id=shelf'], host=HOST)
node.use_ports([9333, 8080, 19333, 18080])
with node.up():
    run_cases(checks, [volume_servers, masters, mounts])
checks.done()

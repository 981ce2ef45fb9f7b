#!/usr/bin/env python3
"""The series that SeaweedFS's Grafana dashboards read exist, once each, and have true values.
scale: every
tier: quick"""
import collections
import os
import re
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, metric, vacuum
from kit.grpc_client import MASTER, Peer, message
from kit.node import Master, Server, VolumeServer
from kit.s3.servers import S3Server
from kit.system import free_port
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
V = 'SeaweedFS_volumeServer_'


def cpu_s(pid):
    with open(f'/proc/{pid}/stat') as f:
        return sum(map(int, f.read().rsplit(')', 1)[1].split()[11:13])) / os.sysconf('SC_CLK_TCK')


def check_process(what, addr, p, started):
    before = cpu_s(p.pid)
    lines = ask(addr, '/metrics')[2].decode().splitlines()
    names = [x.split()[2] if x.startswith('# TYPE') else x.rsplit(' ', 1)[0] + ' sample' for x in lines if not x.startswith('# HELP')]
    c.equal(f'{what}: nothing is there twice', [x for x, n in collections.Counter(names).items() if n > 1], [])
    c.equal(f'{what}: build_info', metric(addr, 'SeaweedFS_build_info'), 1)
    c.ok(f'{what}: CPU', before <= metric(addr, 'process_cpu_seconds_total') <= cpu_s(p.pid) + 0.05)
    c.ok(f'{what}: memory', wait_for('equal sizes', lambda: abs(metric(addr, 'process_resident_memory_bytes') / 2**20 - p.rss_mb('VmRSS')) < 1))
    c.ok(f'{what}: open files',  # the request's own connection is one more
         wait_for('equal counts', lambda: len(os.listdir(f'/proc/{p.pid}/fd')) + 1 == metric(addr, 'process_open_fds')))
    with open(f'/proc/{p.pid}/limits') as f:
        c.equal(f'{what}: their limit', metric(addr, 'process_max_fds'), int(re.search(r'open files +(\d+)', f.read()).group(1)))
    c.ok(f'{what}: start', started - 2 <= metric(addr, 'process_start_time_seconds') <= time.time() + 1)


began, port = time.time(), free_port()
s = Server(o.dfs, options=[f'-metricsPort={port}'])
for name, addr in (('master port', s.master), ('volume port', s.volume), ('metrics port', f'127.0.0.1:{port}')):
    check_process(f'dfs server, {name}', addr, s, began)

began_added, port = time.time(), free_port()
added = S3Server(o.dfs, ['-master=false', f'-volume.master={s.full}', '-fs', f'-fs.port.peer={free_port()}', f'-metricsPort={port}'],
                 name='added').start()
page = f'127.0.0.1:{port}'
added.wait('the metrics of both gateways', lambda: all(metric(page, f'dfs_{kind}_gateways') == 1 for kind in ('s3', 'fs')))
check_process('dfs server without a master, metrics port', page, added, began_added)
own = ask(added.volume, '/metrics')[2]
c.ok("its volume port has only the volume server's metrics", V.encode() in own and b'dfs_fs_gateways' not in own)
c.equal('both end', [added.end(), s.end()], [0, 0])

m = Master(o.dfs, options=['-growth.copy2=1', '-defaultReplication=001'])
a, b = (VolumeServer(o.dfs, m.full, name=name, options=['-undoDays=0']) for name in 'ab')
check_process('master', m.master, m, began)
check_process('volume server', a.volume, a, began)


def failures():
    return [metric(a.volume, V + name) for name in ('file_read_failures', 'file_read_invalid_needles', 'file_write_failures')]


paths = ['/' + m.assign()['fid'] for _ in range(4)]
c.equal('three writes, a read and a delete', [*(ask(a.volume, p, 'PUT', b'x' * 9999)[0] for p in paths[:3]), ask(a.volume, paths[0])[0],
                                              ask(a.volume, paths[1], 'DELETE')[0]], [201, 201, 201, 200, 202])
ask(a.volume, '/status')
c.equal('none has failed', failures(), [0, 0, 0])
c.equal('their replication', [metric(a.volume, V + 'replication_seconds_count', {'operation': x}) for x in ('write', 'delete')], [3, 1])
c.equal('to one peer each', [metric(a.volume, V + 'replication_targets_' + x) for x in ('sum', 'count')], [4, 4])
c.equal('bad requests', [ask(a.volume, paths[3])[0], ask(a.volume, paths[3], 'HEAD')[0], ask(a.volume, paths[3] + '?ts=x', 'PUT', b'x')[0],
                         ask(a.volume, paths[3], 'DELETE')[0]], [404, 404, 400, 404])
c.ok('are counted', wait_for('the counters', lambda: failures() == [2, 2, 1]))

with socket.create_connection(a.volume.split(':')) as slow:
    slow.sendall(f'PUT {paths[3]} HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nx'.encode())
    c.ok('an upload in flight', wait_for('it', lambda: metric(a.volume, V + 'in_flight_requests', {'type': 'PUT'}) == 1))
c.ok('and none after it', wait_for('its end', lambda: metric(a.volume, V + 'in_flight_requests') == 0))

vacuum(m.master)
for step in ('compact', 'commit'):
    c.ok(f'a vacuum: {step}', wait_for(step, lambda: metric(a.volume, f'{V}vacuuming_{step}_count', {'success': 'true'}) == 1))
    c.equal(f'a vacuum: time of {step}', metric(a.volume, V + 'vacuuming_seconds_count', {'type': step}), 1)
c.equal('the disk has no error', metric(a.volume, V + 'disk_error_status'), 0)

c.equal('no lock', metric(m.master, 'SeaweedFS_master_admin_lock'), None)
peer = Peer(f'127.0.0.1:{m.grpc}')
for name in ('shell', 'other'):
    peer.unary(MASTER + 'LeaseAdminToken', message({3: name, 4: 'me'}))
c.equal('a client with locks', metric(m.master, 'SeaweedFS_master_admin_lock', {'client': 'me'}), 1)
peer.close()

c.equal('no upload error', metric(a.volume, 'SeaweedFS_upload_error_total'), 0)
b.end()
b = VolumeServer(o.dfs, m.full, directory=b.directory, name='b', ports=b.ports, options=['-fileSizeLimitMB=1'])
wait_for('a write to both', lambda: ask(a.volume, paths[0], 'PUT', b'y')[0] in (201, 204))
c.ok('a peer that rejects a write', ask(a.volume, paths[3], 'PUT', bytes((1 << 20) + 1))[0] >= 400)
c.ok('is counted', metric(a.volume, 'SeaweedFS_upload_error_total') >= 1)
c.equal('all end', [x.end() for x in (a, b, m)], [0] * 3)
c.done()

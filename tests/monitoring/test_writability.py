#!/usr/bin/env python3
"""`dfs status` exits with 0 only while new files are accepted, without any client traffic, and recovers by itself.  After a restart
no master shows findings from before it.
scale: every
tier: gate
sim: yes"""
import contextlib
import os
import pathlib
import re
import resource
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of
from kit.cluster import ReplicaCluster
from kit.health import AT_RISK, HealthCheck
from kit.system import preload, small_disk
from kit.tcp_proxy import TcpProxy

o = arguments(__doc__)
ELSEWHERE = '127.0.0.9'
SHIFT_CLOCK = preload('shift_clock')


def writes_at_once(c, s, query=''):
    a = s[0].assign(query)
    c.equal('the first write after that succeeds', 'fid' in a and s.at(a['url']).write(a['fid'], b'x'), 201)


def replication_cannot_be_met(c):
    with ReplicaCluster(o.dfs, 1, ['r1', 'r2', 'r3'], ['-defaultReplication=001']).up() as s:
        health = HealthCheck(c, s)
        health.expect(AT_RISK, 'no_writes', 'with replication 001 are rejected', 'are in 3 racks')
        s.add_server('r1').start()
        health.fine()
        writes_at_once(c, s)


def a_mistyped_assign_changes_nothing(c):
    with ReplicaCluster(o.dfs, 1, 2).up() as s:
        health = HealthCheck(c, s)
        health.fine()
        for query in ('replication=200', 'replication=010&collection=new', 'dataCenter=typo', 'rack=typo', 'disk=typo', 'ttl=x'):
            c.ok(f'{query} is rejected', 'fid' not in s[0].assign(query))
            c.equal('and writes are not in doubt', {'no_writes', 'unknown'} & set(s[0].get('/cluster/health')['Kinds']), set())


def a_collection_cannot_grow(c):
    with ReplicaCluster(o.dfs, 1, 1, ['-volumeSizeLimitMB=1'], ['-max=2']).up() as s:
        health = HealthCheck(c, s)
        s.put(b'x', '000')
        fid, server = s.assign('000', 'collection=photos')
        health.fine('No server has a free volume slot')
        c.equal('a write fills its volume', server.write(fid, os.urandom(1500000)), 201)
        health.expect(AT_RISK, 'no_writes', "in collection 'photos'", 'had no free slot')
        c.ok('assigns agree', 'fid' in s[0].assign() and 'fid' not in s[0].assign('collection=photos'))
        server.restart('-max=3')
        health.fine()
        writes_at_once(c, s, 'collection=photos')


def a_port_is_closed(c, port):
    """The second server listens at another address than it announces, and a relay publishes the port or does not."""
    with ReplicaCluster(o.dfs, 1, 2, ['-defaultReplication=001'], ['-accessLog=access']) as s:
        health, (first, hidden) = HealthCheck(c, s), s.volume_nodes
        hidden.options = [*hidden.options, *([f'-ip.bind.cluster={ELSEWHERE}'] if port == 'grpc' else
                                             [f'-ip.bind={ELSEWHERE}', '-ip.bind.cluster=127.0.0.1'])]
        s.start()
        if port == 'grpc':
            broken = (AT_RISK, 'unreachable no_writes', f'{hidden.volume} at its gRPC port {hidden.grpc}')
        else:
            broken = (AT_RISK, 'unreachable', f'{first.volume} cannot reach the volume server {hidden.volume}')
        verdicts = set()

        def note_verdict():
            verdicts.add(s[0].get('/cluster/health').get('Verdict'))
        health.expect(*broken, meanwhile=note_verdict)
        c.ok('it was never fine before', 'fine' not in verdicts)
        number = hidden.grpc if port == 'grpc' else hidden.port
        link = TcpProxy(('127.0.0.1', number), (ELSEWHERE, number))
        health.fine()
        link.break_after(0, silent=True)
        health.expect(*broken)
        link.heal()
        health.fine()
        writes_at_once(c, s)
        c.ok('probes stay out of the access log', '/healthz' not in pathlib.Path(first.directory, 'access').read_text())


def the_only_http_port_is_closed(c):
    with ReplicaCluster(o.dfs, 1, 1, [], [f'-ip.bind={ELSEWHERE}', '-ip.bind.cluster=127.0.0.1']).start() as s:
        health, server, verdicts = HealthCheck(c, s), s.volume_nodes[0], set()
        health.expect(AT_RISK, 'unreachable', f'{server.volume} at its HTTP port',
                      meanwhile=lambda: verdicts.add(s[0].get('/cluster/health').get('Verdict')))
        c.ok('it was never fine before', 'fine' not in verdicts)
        TcpProxy(('127.0.0.1', server.port), (ELSEWHERE, server.port))
        health.fine()
        writes_at_once(c, s)


def stray_files_have_the_next_ids(c):
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        health, strays = HealthCheck(c, s), [pathlib.Path(s.volume_nodes[0].data, f'{n}.dat') for n in range(1, 3000)]
        health.fine()
        for path in strays:
            path.mkdir()
        c.ok('an assign fails', 'fid' not in s[0].assign())
        c.equal('the status agrees at once', health.status()[0], AT_RISK)
        s.wait('the cause', lambda: 'is taken by' in health.status()[1])
        for path in strays:
            path.rmdir()
        health.fine()
        c.equal('the retries have created one volume', len(s.volume_nodes[0].dats()), 1)
        writes_at_once(c, s)


def the_masters_disk_is_full(c):
    with small_disk('32m') as disk, ReplicaCluster(o.dfs, 1, 1) as s:
        health, s[0].mdir, other = HealthCheck(c, s), disk, pathlib.Path(disk, 'other')
        s.up()
        health.fine()
        with contextlib.suppress(OSError):
            other.write_bytes(bytes(32 << 20))
        health.expect(AT_RISK, 'masters', disk)
        other.unlink()
        health.fine()
        writes_at_once(c, s)


def an_archive_cannot_grow(c):
    """A collection counts while it is in use."""
    with ReplicaCluster(o.dfs, 1, 1, ['-volumeSizeLimitMB=1'], ['-max=2']) as s:
        health, ahead = HealthCheck(c, s), pathlib.Path(s[0].directory, 'ahead')
        ahead.write_bytes(bytes(8))
        for n in s.everybody():
            n.env = {'LD_PRELOAD': SHIFT_CLOCK, 'SHIFT_CLOCK': str(ahead)}
        s.up().put(b'x', '000')
        s.put(os.urandom(1500000), '000', 'collection=archive')
        health.expect(AT_RISK, 'no_writes', "in collection 'archive'")
        s.end()
        ahead.write_bytes(struct.pack('q', 8 * 86400))
        s.start()
        health.fine()
        c.ok('an assign fails', 'fid' not in s[0].assign('collection=archive'))
        health.expect(AT_RISK, 'no_writes', "in collection 'archive'")


def allocations_fail(c):
    """The server responds to every probe, but cannot open another file."""
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        health, pid = HealthCheck(c, s), s.volume_nodes[0].pid
        health.fine()
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        s.wait('a finding before any assign', lambda: 'Too many open files' in health.status()[1])
        c.ok('an assign fails', 'fid' not in s[0].assign())
        tries, kinds = s[0].status()['MaxVolumeId'], []

        def has_retried():
            kinds.append(s[0].get('/cluster/health')['Kinds'])
            return s[0].status()['MaxVolumeId'] > tries
        s.wait("the master's own retry", has_retried)
        c.ok('the finding outlasts the backoff', all('no_writes' in x for x in kinds), kinds)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        health.fine()
        writes_at_once(c, s)


def signing_keys_differ(c, masters_key):
    with ReplicaCluster(o.dfs, 1, 1) as s:
        health, server = HealthCheck(c, s), s.volume_nodes[0]
        s[0].env = {'WEED_JWT_SIGNING_KEY': masters_key * 32} if masters_key != 'none' else None
        server.env = {'WEED_JWT_SIGNING_KEY': 'v' * 32}
        s.start()
        health.expect(AT_RISK, 'no_writes', f'{server.volume} rejects the write tokens')
        s[0].env = server.env
        s[0].restart()
        health.fine()


def is_fine(master, way):
    status, _, body = ask(master, way)
    if way == '/cluster/health':
        return json_of(body).get('Verdict') == 'fine'
    return status == 200 and re.search({'/metrics': rb'\ndfs_cluster_health 0\n', '/readyz': rb'^fine\n'}[way], body)


def a_quick_restart(c):
    """The first "fine" after a restart, from any master and in any form, means that the server's replicas serve again."""
    with ReplicaCluster(o.dfs, 3, 2, ['-repairDelay=1h']).up() as s:
        health, volume = HealthCheck(c, s), dat.volume_of(s.put(b'x'))
        for i, way in enumerate(['/cluster/health', '/metrics', '/readyz'] * 2):
            s.converge()
            health.fine()
            master, server = (s.leader() if i < 2 else s.followers()[0]).master, s.volume_nodes[i % 2]
            server.end() if i % 3 else server.kill()
            server.start()
            s.wait('its port', lambda server=server: ask(server.volume, '/healthz')[0])
            s.wait('fine', lambda master=master, way=way: any(is_fine(master, way) or time.sleep(0.002) for _ in range(50)))
            own = server.sets().get(volume, {})
            c.ok(f'{way}: its replica is listed and verified', server in s.listed(volume) and own.get('Checked'), own)


checks = Checks()
run_cases(checks, [a_quick_restart, replication_cannot_be_met, a_mistyped_assign_changes_nothing, a_collection_cannot_grow,
                   (a_port_is_closed, 'grpc'), (a_port_is_closed, 'http'), allocations_fail, the_only_http_port_is_closed,
                   stray_files_have_the_next_ids, the_masters_disk_is_full, an_archive_cannot_grow,
                   (signing_keys_differ, 'm'), (signing_keys_differ, 'none')], 4)
checks.done()

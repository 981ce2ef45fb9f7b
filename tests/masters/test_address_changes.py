#!/usr/bin/env python3
"""Nodes that listen on all addresses, have no -ip, get their names late, or return at other addresses; a closed Raft port.
Everything runs in network namespaces, with a hosts file in place of DNS.
key: none, because its volume servers join from other hosts without a token, and many clusters share one port
scale: asan"""
import ast
import contextlib
import itertools
import os
import pathlib
import shutil
import socket
import sys
import threading
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import unpack
from kit.wildcard_layouts import LAYOUTS, command_lines, replicas_in
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, json_of, nodes_of
from kit.cluster import Cluster
from kit.network import Namespaces, sh
from kit.process import Process
from kit.system import FIXTURES, free_port, preload, run, temp_dir
from kit.wait import eventually, wait_for

o = arguments(__doc__)
checks = Checks()
if not Namespaces.possible():
    checks.skip_all('network namespaces cannot be created')
network, lock, records = Namespaces(), threading.Lock(), {}
etc = pathlib.Path(temp_dir())
FIXTURE = pathlib.Path(FIXTURES, 'released', 'wildcards')
HUB, HUB_V6 = network.NET + '1', 'fd92::1'


def dns(changes):
    """The file is overwritten in one write of the same length, so that no reader finds it empty."""
    with lock, open(etc / 'hosts', 'r+b', buffering=0) as f:
        records.update(changes)
        f.write(''.join(f'{address} {name}\n' for name, address in records.items()).ljust(4000).encode())


(etc / 'hosts').touch()
(etc / 'nsswitch.conf').write_text('hosts: files\n')
dns({'localhost': '127.0.0.1'})
for file in ('hosts', 'nsswitch.conf'):
    sh('mount', '--bind', str(etc / file), '/etc/' + file)
sh('ip', 'address', 'add', HUB_V6 + '/64', 'dev', 'hub', 'nodad')


def new_host():
    with lock:
        return network.new_host()


def machine(ipv4=True):
    """A namespace on the bridge with an IPv6 address, and usually an IPv4 address."""
    m = types.SimpleNamespace(host=new_host())
    m.v6 = 'fd92::' + m.host.removeprefix(network.NET)
    network.connect(m)
    sh(*m.wrap, 'ip', 'address', 'add', m.v6 + '/64', 'dev', 'eth0', 'nodad')
    if not ipv4:
        sh(*m.wrap, 'ip', '-4', 'address', 'flush', 'dev', 'eth0')
    return m


@contextlib.contextmanager
def daemon(m, *words, env=None, directory=None):
    p = Process([*m.wrap, o.dfs, *words], directory or temp_dir(), words[0], env)
    try:
        yield p
    finally:
        p.kill()


def upload(master, query=''):
    """Tries until an upload succeeds; returns the file's id."""
    reply = {}
    wait_for(f'an upload at {master}',
             lambda: reply.update(json_of(ask(master, '/submit?' + query, 'POST', *form(b'data'))[2])) or 'fid' in reply)
    return reply['fid']


def accepts(host, port):
    with contextlib.suppress(OSError), socket.create_connection((host, port), 5):
        return True
    return False


def a_wildcard_covers_both_families(c, wildcard):
    m = machine()
    sh(*m.wrap, 'sh', '-c', 'echo 1 >/proc/sys/net/ipv6/bindv6only')
    log = pathlib.Path(temp_dir(), 'access.log')
    with daemon(m, 'server', f'-ip={m.host}', f'-ip.bind={wildcard}', f'-master.ip.admin={wildcard}', '-master.port.admin=9334',
                '-volume.port.public=8081', '-metricsPort=9100', f'-master.peers={m.host}:9333,{m.host}:9433', '-master.found=1',
                f'-whiteList={HUB}', f'-accessLog={log}'):
        upload(f'{m.host}:9333')
        ports = (9333, 19333, 29333, 9334, 8080, 18080, 8081, 9100)
        c.equal('closed ports', [(host, port) for host in (m.host, m.v6) for port in ports if not accepts(host, port)], [])
        c.equal('the allowlist tells the clients apart', [ask(a, '/dir/assign')[0] for a in (f'{m.host}:9333', f'[{m.v6}]:9333')], [200, 401])
        wait_for('the access log', lambda: HUB_V6 in log.read_text())
        text = log.read_text()
        c.ok('IPv4 clients are logged as such', HUB in text and '::ffff:' not in text, text)


def a_kernel_without_ipv6(c, wildcard):
    m = machine()
    with daemon(m, 'server', f'-ip={wildcard}', env={
            'LD_PRELOAD': preload('no_ipv6'), 'ASAN_OPTIONS': os.environ.get('ASAN_OPTIONS', '') + ':verify_asan_link_order=0'}):
        upload(f'{m.host}:9333')
        c.ok('it serves IPv4 alone', not accepts(m.v6, 9333))


def a_server_announces_its_address(c, option, family='IPv4'):
    m = machine(family == 'IPv4')
    host = m.host if family == 'IPv4' else f'[{m.v6}]'
    with daemon(m, 'server', option.replace('OWN', m.host)):
        upload(f'{host}:9333')
        c.equal('the volume server', list(nodes_of(f'{host}:9333')), [f'{host}:8080'])
        c.equal('the master', json_of(ask(f'{host}:9333', '/cluster/status')[2])['Leader'], f'{host}:9333.19333')


def without_options_it_stays_on_loopback(c):
    m = machine()
    with daemon(m, 'server'):
        wait_for('the server', lambda: run([*m.wrap, o.dfs, 'cluster', 'status'])[1].startswith('127.0.0.1:9333 has been the leader'))
        c.ok('no other machine reaches it', not any(accepts(host, port) for host in (m.host, m.v6) for port in (9333, 8080)))


def an_upgrade_without_ip(c, layout):
    """The command lines with which release 0.1.0 has written the fixture keep the cluster and its replicas."""
    m, root, facts = machine(), unpack(FIXTURE), ast.literal_eval((FIXTURE / 'facts.txt').read_text())[layout]
    master, count = f'{m.host}:9333', replicas_in(layout)
    servers = [f'{m.host}:{8080 + i}' for i in range(count)] * (layout != 'gRPC on loopback')
    with contextlib.ExitStack() as stack:
        for i, line in enumerate(command_lines(layout, m.host)):
            stack.enter_context(daemon(m, *line, directory=str(root / layout / str(i))))
        upload(master, f'replication=00{count - 1}')
        c.equal('it is the same cluster', json_of(ask(master, '/cluster/status')[2])['TopologyId'], facts['Cluster'])
        lookup = '/dir/lookup?volumeId=' + facts['File'].split(',')[0]
        wait_for('all replicas', lambda: len(json_of(ask(master, lookup)[2]).get('locations', [])) == count)
        wait_for('the stored file', lambda: all(ask(x, '/' + facts['File'])[2] == b'data' for x in servers))
        wait_for('a healthy status', lambda: run([o.dfs, 'status', '-master=' + master])[0] == 0)
        if layout == 'gRPC on loopback':
            c.ok('the master is announced where its gRPC port is', ask(master, '/cluster/status')[2].count(b'"Leader":"127.0.0.1:'))


def only_loopback_clients_may_write(c):
    m, path = machine(), pathlib.Path(temp_dir(), 'file')
    path.write_text('data')
    with daemon(m, 'server', '-ip.bind=0.0.0.0', '-whiteList=127.0.0.0/8,::1'):
        c.ok('they can', wait_for('an upload', lambda: run([*m.wrap, o.dfs, 'upload', str(path)])[0] == 0))


def a_volume_server_announces_the_address_that_faces_its_master(c):
    a, b = machine(), machine()
    sh(*b.wrap, 'ip', 'address', 'add', '198.51.100.7/24', 'dev', 'eth0')
    with daemon(a, 'master', '-ip=::'), daemon(b, 'volume', '-ip.bind=0.0.0.0', f'-master=[{a.v6}]:9333'):
        upload(f'{a.host}:9333')
        c.equal('its address', list(nodes_of(f'{a.host}:9333')), [f'[{b.v6}]:8080'])


def a_server_connects_from_its_own_address(c, *options):
    a, b, second = machine(), machine(), new_host()
    sh(*b.wrap, 'ip', 'address', 'add', second + '/24', 'dev', 'eth0')
    sh(*a.wrap, 'ip', 'route', 'add', 'blackhole', b.host)
    with daemon(a, 'master', f'-ip={a.host}'), daemon(b, 'volume', f'-master={a.host}:9333', *(x.format(second) for x in options)):
        upload(f'{a.host}:9333')
        c.equal('it joins, although the master cannot reach its first one', list(nodes_of(f'{a.host}:9333')), [f'{second}:8080'])


def the_routes_choose_without_ip_bind(c):
    a, b, second = machine(), machine(), new_host()
    sh(*b.wrap, 'ip', 'address', 'add', second + '/24', 'dev', 'eth0')
    with daemon(a, 'master', f'-ip={a.host}'), daemon(b, 'volume', f'-master={a.host}:9333', f'-ip={second}'):
        upload(f'{a.host}:9333')
        lines = run([*b.wrap, 'ss', '-Htn', 'dst', f'{a.host}:19333'])[1].splitlines()
        c.equal('it connects from its first address', {x.split()[3].split(':')[0] for x in lines}, {b.host})


def masters_find_themselves_in_the_peer_list(c):
    machines = {f'listed-{i}': machine() for i in range(3)}
    peers = ','.join(f'{name}:9333' for name in machines)
    with contextlib.ExitStack() as stack:
        for p in [stack.enter_context(daemon(m, 'server', '-ip.bind=0.0.0.0', f'-master.peers={peers}')) for m in machines.values()]:
            c.ok('it logs that it waits for its name', p.says('waiting up to'))
        dns({name: m.host for name, m in machines.items()})
        for name in machines:
            upload(f'{name}:9333', 'replication=002')
        c.equal('they go by their names', sorted(nodes_of('listed-0:9333')), [f'{name}:8080' for name in machines])


def its_own_name_comes_late(c, kind, before):
    m, name = machine(), f'late-{kind}'
    if before == 'stale':
        dns({name: new_host()})
    with daemon(m, kind, f'-ip={name}') as p, daemon(m, kind, '-ip=never') as never:
        c.ok('they log that they wait for their names', all(x.says('waiting up to') for x in (p, never)))
        c.equal('SIGTERM ends the wait', never.end(), 0)
        dns({name: m.host})
        c.ok('it starts', wait_for('its port', lambda: accepts(m.host, 8080 if kind == 'volume' else 9333)))


def named_cluster(prefix, kind):
    """Three nodes with the same ports, each on a machine of its own and known by name."""
    g = Cluster(o.dfs, 0, kind, ['-ip.bind=0.0.0.0', '-pulseSeconds=1'])
    for i in range(3):
        n, m = g.add(f'{prefix}-{i}'), machine()
        n.wrap, n.port, n.grpc, n.raft = m.wrap, 9333, 19333, 29333
        n.master, n.full = f'{n.host}:9333', f'{n.host}:9333.19333'
        n.vport, n.vgrpc, n.volume = 8080, 18080, f'{n.host}:8080'
        dns({n.host: m.host})
    g.write_lists()
    return g


def two_nodes_exchange_addresses(c, when):
    """With late DNS, each of the two starts while its name still leads to the other."""
    with named_cluster(f'swap-{when}', 'server').start() as g:
        g.settled()
        old = upload(g[2].master, 'replication=002')
        a, b = g[0].kill(), g[1].kill()
        a.wrap, b.wrap = b.wrap, a.wrap
        exchanged = {a.host: records[b.host], b.host: records[a.host]}
        if when == 'early':
            dns(exchanged)
        elif when == 'partly':
            dns({a.host: exchanged[a.host]})
        g.start()
        if when != 'early':
            g.wait('the mix-up', lambda: len(nodes_of(exchanged[a.host] + ':9333', '?local=true')) == 3)
            g.wait('its notice', lambda: b'by another name' in ask(exchanged[a.host] + ':9333', '/cluster/status')[2])
            c.ok('the mix-up is logged', a.says('by another name'))
            dns(exchanged)
        g.settled()
        for n in g.nodes:
            g.wait(f'{n} as the leader', lambda n=n: g.command('transfer', n.master)[0] == 0)
            new = upload(n.master, f'replication=002&collection={n}')
            c.ok(f'with {n} as the leader, each node has both files',
                 g.wait('the files', lambda new=new: all(ask(x.volume, '/' + fid)[2] == b'data' for x in g.nodes for fid in (old, new))))


def a_stale_name_leads_a_heartbeat_stream_to_another_master(c):
    with named_cluster('crossed', 'master').start() as g:
        g.settled()
        a, b, m = g[0], g[1], machine()
        right = {n.host: records[n.host] for n in (a, b)}
        dns({a.host: right[b.host], b.host: machine().host})
        with daemon(m, 'volume', f'-ip={m.host}', '-pulseSeconds=1', f'-master={g.masters}'):
            g.wait('the crossed stream', lambda: nodes_of(right[b.host] + ':9333', '?local=true'))
            dns(right)
            c.ok('every master gets a stream', g.wait('the streams', lambda: all(nodes_of(n.master, '?local=true') for n in g.nodes)))


def volume_servers_exchange_their_ip_options(c):
    m, *machines = (machine() for _ in range(3))
    master, directories, files = f'{m.host}:9333', [temp_dir(), temp_dir()], []
    with daemon(m, 'master', f'-ip={m.host}'):
        for order in (directories, directories[::-1]):
            with contextlib.ExitStack() as stack:
                for x, directory in zip(machines, order, strict=True):
                    stack.enter_context(daemon(x, 'volume', f'-ip={x.host}', f'-dir={directory}', '-max=30', f'-master={master}'))
                files += [upload(master, f'replication={replication}') for replication in ('001', '000')]
                c.ok(f'each server gives {len(files)} files',
                     wait_for('the files', lambda: all(ask(f'{x.host}:8080', '/' + f)[2] == b'data' for x in machines for f in files)))


def a_master_follows_the_name_of_a_volume_server(c):
    a, b = machine(), machine()
    dns({'moved-volume': machine().host})
    with daemon(a, 'master', f'-ip={a.host}'), daemon(b, 'volume', '-ip=moved-volume', '-ip.bind=0.0.0.0', f'-master={a.host}:9333'):
        wait_for('the server', lambda: nodes_of(f'{a.host}:9333'))
        c.ok('no volume is created at the stale address', ask(f'{a.host}:9333', '/vol/grow?count=1')[0] != 200)
        dns({'moved-volume': b.host})
        c.ok('then the name is looked up again', upload(f'{a.host}:9333'))


def a_stale_name_leads_a_replica_write_to_its_sender(c):
    """The sender must not count its own replica twice."""
    m, a, b = machine(), machine(), machine()
    master = f'{m.host}:9333'
    dns({'sender': a.host, 'peer': b.host})
    with (daemon(m, 'master', f'-ip={m.host}'), daemon(a, 'volume', '-ip=sender', f'-master={master}'),
          daemon(b, 'volume', '-ip=peer', f'-master={master}')):
        volume = upload(master, 'replication=001').split(',')[0]
        wait_for('a replica set', lambda: 'Level' in json_of(ask(master, '/vol/sets')[2]))
        dns({'peer': a.host})
        keys, missing = itertools.count(1 << 20), []

        def write():
            path = f'/{volume},{next(keys):08x}12345678'
            status, _, body = ask(f'{a.host}:8080', path, 'POST', *form(b'data'))
            if status == 201 and ask(f'{b.host}:8080', path)[0] == 404:
                missing.append(path)
            return status, body
        wait_for('the stale address', lambda: b'not meant for sender:8080' in write()[1] or missing or
                 b'peer:8080' not in ask(master, f'/dir/lookup?volumeId={volume}')[2])
        dns({'peer': b.host})
        wait_for('a write', lambda: write()[0] == 201)
        c.equal('acknowledged files that the peer denies', missing, [])


def the_raft_port_is_closed(c, when):
    with Cluster(o.dfs, 0) as g:
        for _ in range(3):
            m = machine()
            g.add(m.host).wrap = m.wrap
        if when == 'later':
            g.start().settled()
        for a in g.nodes:
            for b in g.nodes:
                network.cut(a, b, [b.raft])
        g.start()
        for n in g.nodes:
            for words in (f'Raft port {x.raft}' for x in g.others(n)):
                g.wait(words, lambda: words in n.told())
                c.ok(f'{n} logs {words}', eventually(lambda: words in n.log_text()))
        for tool in (['cluster', 'status'], ['status']):
            c.ok(f'dfs {" ".join(tool)} names one',
                 g.wait('its advice', lambda tool=tool: 'Raft port' in (text := run([o.dfs, *tool, f'-master={g.masters}'])[1]) and
                        any(str(n.raft) in text for n in g.nodes)))


def all_addresses_change(c, recover):
    with Cluster(o.dfs, 3, 'server').start() as g:
        g.settled()
        old = upload(g[0].master, 'replication=002')
        g.settled()
        g.end()
        for n in g.nodes:
            n.host, n.port = '127.0.9.1', free_port()
            n.raft, n.master, n.full, n.volume = n.port + 1, f'{n.host}:{n.port}', f'{n.host}:{n.port}.{n.grpc}', f'{n.host}:{n.vport}'
        g.write_lists()
        status, text = run(g[0].command_line(), cwd=g[0].directory)
        c.ok('the advice is for one master', status == 1 and 'only one of the masters' in text and '-master.recover' in text, text)
        if recover != 'all at once':
            g.leader([g[0].start('-recover')])
        for n in g.nodes[recover != 'all at once':]:
            if recover == 'one':
                shutil.rmtree(os.path.join(n.mdir, 'raft'))
                os.unlink(os.path.join(n.mdir, 'state'))
            n.start(*['-recover'] * (recover != 'one'))
        cluster = g.settled().status()['TopologyId']
        if recover != 'one':
            g.end()
            g[2].start('-recover')
            g.wait('the option to be ignored', lambda: 'no leader' in g[2].told())
        g.end()
        c.equal('restarts keep the cluster', g.start().settled().status()['TopologyId'], cluster)
        c.ok('files can be stored', all(upload(n.master, 'replication=002') for n in g.nodes))
        c.ok('the old one is there', g.wait('the file', lambda: all(ask(n.volume, '/' + old)[2] == b'data' for n in g.nodes)))


with network:
    run_cases(checks, [
        *((all_addresses_change, x) for x in ('one', 'all at once', 'all in turn')),
        *((two_nodes_exchange_addresses, x) for x in ('early', 'partly', 'late')),
        *((the_raft_port_is_closed, x) for x in ('from the start', 'later')),
        *((case, x) for case in (a_wildcard_covers_both_families, a_kernel_without_ipv6) for x in ('0.0.0.0', '::')),
        *((a_server_announces_its_address, x) for x in ('-ip.bind=0.0.0.0', '-ip=0.0.0.0', '-ip=[::]', '-ip.bind=OWN')),
        (a_server_announces_its_address, '-ip.bind=0.0.0.0', 'IPv6'),
        (a_server_connects_from_its_own_address, '-ip={0}', '-ip.bind={0}'), (a_server_connects_from_its_own_address, '-ip.bind={}'),
        the_routes_choose_without_ip_bind,
        *((an_upgrade_without_ip, x) for x in LAYOUTS),
        only_loopback_clients_may_write, without_options_it_stays_on_loopback, a_volume_server_announces_the_address_that_faces_its_master,
        masters_find_themselves_in_the_peer_list, a_master_follows_the_name_of_a_volume_server,
        a_stale_name_leads_a_replica_write_to_its_sender, a_stale_name_leads_a_heartbeat_stream_to_another_master,
        volume_servers_exchange_their_ip_options,
        (its_own_name_comes_late, 'master', 'unknown'), (its_own_name_comes_late, 'volume', 'unknown'),
        (its_own_name_comes_late, 'server', 'stale'),
    ] if o.scale == 'full' else [masters_find_themselves_in_the_peer_list, (two_nodes_exchange_addresses, 'late')], 4)
checks.done()

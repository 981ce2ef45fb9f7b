#!/usr/bin/env python3
"""Names as hosts have them: with an IPv4 and an IPv6 address, with an address that appears late or is silent, and with Debian's line
`127.0.1.1 NAME`.  The script moves into a network and a mount namespace of its own.  The simulation has neither IPv6 nor names."""
import ctypes
import os
import pathlib
import socket
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.network import CLONE_NEWNET, CLONE_NEWNS, sh
from kit.node import Node
from kit.s3.servers import S3Server
from kit.security.machines import give_key
from kit.system import Unsupported, free_port, require_namespaces, run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
V4, V6, LATE, OTHER, SILENT = '192.0.2.1', '2001:db8::1', '192.0.2.2', '192.0.2.3', '2001:db8::99'
HOSTS = f'''127.0.0.1 localhost
{V4} both
{V6} both
{V4} late
{LATE} late
127.0.1.1 debian
127.0.1.1 twice
{V4} twice
{SILENT} half
{V4} half
'''
is_isolated = False


def isolate():
    global is_isolated  # noqa: PLW0603
    require_namespaces()
    if not os.path.exists('/proc/sys/net/ipv6'):
        raise Unsupported('the kernel has no IPv6')
    if is_isolated:
        return
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), 'unshare')
    hosts = pathlib.Path(temp_dir(), 'hosts')
    hosts.write_text(HOSTS)
    sh('mount', '--make-rprivate', '/')
    sh('mount', '--bind', str(hosts), '/etc/hosts')
    sh('ip', '-batch', '-', script=f'''link set lo up
link add eth0 type veth peer name eth1
address add {V4}/24 dev eth0
address add {OTHER}/24 dev eth0
address add {V6}/64 dev eth0 nodad
link set eth0 up
link set eth1 up
neighbour add {SILENT} lladdr 02:00:00:00:00:99 dev eth0
''')
    is_isolated = True


def is_open(host, port):
    try:
        socket.create_connection((host, port), 5).close()
    except OSError:
        return False
    return True


def status(node):
    return run([o.dfs, 'status', '-master', node.full])


def every_port_has_both_addresses(c):
    isolate()
    ports = {name: free_port() for name in ('nbd', 'fs', 'metrics', 'admin')}
    options = ['-nbd', f'-nbd.listen=both:{ports["nbd"]}', f'-nbd.whiteList={V4},{V6}', '-fs', f'-fs.port.peer={ports["fs"]}',
               f'-metricsPort={ports["metrics"]}', '-master.ip.admin=both', f'-master.port.admin={ports["admin"]}']
    with S3Server(o.dfs, options, host='both') as node:
        node.start().wait('a healthy status', lambda: status(node)[0] == 0)
        ports |= {'master': node.port, 'its gRPC': node.grpc, 'volume': node.vport, 'volume gRPC': node.vgrpc,
                  'S3': node.s3_port, 'S3 peer': node.peer_port}
        for address in V4, V6:
            c.equal(f'closed ports of {address}', [name for name, port in ports.items() if not is_open(address, port)], [])
        for address in OTHER, '127.0.0.1':
            c.equal(f'open ports of {address}', [name for name, port in ports.items() if is_open(address, port)], [])
        c.ok('the log names the addresses', all(f'both:{node.port} listens at {x}' in node.log_text() for x in (V4, V6)))


def the_raft_port_has_both_addresses(c):
    isolate()
    node = Node(o.dfs, 'both', host='both')
    node.peers = [node.full, f'{OTHER}:{free_port()}', f'{OTHER}:{free_port()}']
    give_key([node])  # the first contact comes before the Raft port
    node.start().wait('the master', node.status)
    c.equal('where it is open', [x for x in (V4, V6, OTHER) if is_open(x, node.raft)], [V4, V6])
    node.end()


def a_master_finds_its_address_among_its_peers(c):
    def own_ip(peers, *options):
        text = run([o.dfs, 'config', 'check', f'-dir={temp_dir()}', f'-master.peers={peers}', *options])[1]
        return [line.split()[1] for line in text.splitlines() if line.startswith('ip ')]

    isolate()
    remote = '192.0.2.8,192.0.2.9'
    c.equal('a number', own_ip(f'{remote},{V4}'), [V4])
    c.equal('a name', own_ip(f'both,{remote}'), ['both'])
    c.equal('of two on this machine, the one with its port', own_ip(f'{V4}:9334,{OTHER},192.0.2.9'), [OTHER])
    c.equal('-ip wins', own_ip(f'{V4},{remote}', f'-ip={OTHER}'), [OTHER])
    c.equal('loopback peers keep it on loopback', own_ip('127.0.0.1,127.0.0.1:9334,127.0.0.1:9335'), ['127.0.0.1'])
    c.equal('IPv6 without brackets', own_ip(f'{V6},2001:db8::8,2001:db8::9'), [V6])
    for count, peers in ('2', f'{V4},{OTHER},192.0.2.9'), ('none', remote):
        text = run([o.dfs, 'config', 'check', f'-master.peers={peers}'])[1]
        c.ok(f'{count} of the peers', 'set -ip' in text and f'{count} of the peers' in text, text)


def a_master_waits_for_its_name_among_its_peers(c):
    isolate()
    node = Node(o.dfs, 'master', host=V4)
    argv = [o.dfs, 'master', f'-dir={temp_dir()}', f'-port={node.port}', f'-port.grpc={node.grpc}', f'-raftPort={node.raft}',
            f'-peers=newborn:{node.port},192.0.2.8:{node.port},192.0.2.9:{node.port}']
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as master:
        try:
            c.ok('it says so', 'does not resolve' in master.stderr.readline())
            with open('/etc/hosts', 'a') as hosts:
                hosts.write(f'{V4} newborn\n')
            c.ok('then it listens at that name', eventually(lambda: is_open(V4, node.port)))
        finally:
            master.kill()


def started(host, kind='master', *options):
    isolate()
    node = Node(o.dfs, host, kind, options, host=host).start()
    node.wait('the master', node.status)
    return node


def a_late_address_is_served(c):
    node = started('late')
    c.ok('the log names it', f'does not listen at {LATE}' in node.log_text(), node.log_text())
    sh('ip', 'address', 'add', f'{LATE}/24', 'dev', 'eth0')
    c.ok('it is served once it exists', eventually(lambda: is_open(LATE, node.port)))
    node.end()


def a_loopback_name_is_reported(c):
    node = started('debian', 'server')
    node.wait('a healthy status', lambda: status(node)[0] == 0)
    c.equal('the status names the address once', status(node)[1].count('loopback address 127.0.1.1'), 1)
    c.ok('so does the log', 'loopback address 127.0.1.1' in node.log_text())
    c.ok('no other address is opened', not is_open(V4, node.port))
    node.end()
    node.options.append('-ip.bind=0.0.0.0')
    node.start().wait('a healthy status', lambda: status(node)[0] == 0)
    c.ok('the remedy works', is_open(V4, node.port) and '127.0.1.1' not in status(node)[1], status(node))
    node.end()


def a_master_without_its_peers_reports_it(c):
    isolate()
    node = Node(o.dfs, 'debian', host='debian')
    node.peers = [node.full, f'late:{free_port()}', f'both:{free_port()}']
    node.start().wait('the master', node.status)
    c.ok('the status names the address', eventually(lambda: 'loopback address 127.0.1.1' in status(node)[1]), status(node))
    node.end()


def a_second_line_for_the_name_is_enough(c):
    node = started('twice')
    c.ok('the network address is served', is_open(V4, node.port))
    c.ok('the status has no note', '127.0.1.1' not in status(node)[1])
    node.end()


def clients_pass_a_silent_address(c):
    node = started(V4, 'server')
    node.wait('a healthy status', lambda: status(node)[0] == 0)
    for words in ['status'], ['nbd', 'ls'], ['benchmark', '-n=1', '-c=1', f'-list={temp_dir()}/ids']:
        result = run([o.dfs, *words], env={'DFS_MASTER': node.full.replace(V4, 'half')})
        c.ok(words[0], result[0] == 0, result)
    node.end()


checks = Checks()
run_cases(checks, [every_port_has_both_addresses, the_raft_port_has_both_addresses, a_master_finds_its_address_among_its_peers,
                   a_master_waits_for_its_name_among_its_peers, a_late_address_is_served, a_loopback_name_is_reported,
                   a_master_without_its_peers_reports_it, a_second_line_for_the_name_is_enough, clients_pass_a_silent_address])
checks.done()

#!/usr/bin/env python3
"""SQLite on ext4 and PostgreSQL on XFS keep all commits while the gateways of their attached disks fail.  The relays run in the background
and use TLS, and the cluster has keys.  nbdfuse and loop devices need the real kernel, and root."""
import contextlib
import os
import shutil
import signal
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.network import Namespaces
from kit.node import Node
from kit.system import run, temp_dir
from kit.vdisk.databases import Database, check_commits_go_on, possible_databases
from kit.vdisk.nodes import in_new_directory
from kit.vdisk.relay import Relay
from kit.wait import eventually


def holder():
    address = disks.info('sqlite')['Holder']
    return next(g for g in gateways if g.label == address)


def gateways_fail(c):
    check_commits_go_on(c, databases, 'at first')
    holder().restart()
    check_commits_go_on(c, databases, 'the gateway is killed and restarted')
    for gateway in gateways * 2:
        gateway.end()
        check_commits_go_on(c, databases, f'{gateway} stops')
        gateway.start()
    frozen = holder().freeze()
    check_commits_go_on(c, databases, 'the gateway freezes')
    frozen.thaw()
    check_commits_go_on(c, databases, 'and wakes up')
    network.cut(relay_host, holder())
    check_commits_go_on(c, databases, 'it cannot be reached')
    network.heal()
    for gateway in gateways:
        gateway.kill()
    c.ok('without gateways a second host gets nothing', 'Connection refused' in second_host().rejection())
    for gateway in gateways:
        gateway.start()
    c.ok('nor right after their start', 'attached to the host' in second_host().rejection())
    check_commits_go_on(c, databases, 'all gateways were down')
    server.restart().wait('the server', is_healthy)
    check_commits_go_on(c, databases, 'the master and the volume server are killed and restarted')


def second_host(certificate='certs/client.example', directory=None):
    return Relay(o.dfs, 'sqlite', gateways, [f'-tls={directory or certificates}/{certificate}'] * bool(certificate))


def the_relays_are_upgraded(c):
    shutil.copy(o.dfs, program + '.new')
    os.replace(program + '.new', program)
    for pid in [x.pid() for x in databases]:
        os.kill(pid, signal.SIGHUP)
        c.ok('a reload executes the new program', eventually(lambda pid=pid: os.readlink(f'/proc/{pid}/exe') == program))
    check_commits_go_on(c, databases, 'and nbdfuse, which cannot reconnect, goes on')


def a_wrong_certificate_is_named(c):
    c.ok('none', 'requires TLS' in (text := second_host('').rejection()), text)
    c.ok('one of another CA', "a certificate from the gateway's CA" in (text := second_host('tls', cluster).rejection()), text)


def nothing_is_lost(c):
    for x in databases:
        x.verify(c)


def new_database(name):
    relay = Relay(program, name, gateways, [f'-tls={certificates}/certs/client.example'], host=relay_host.host)
    relay.wrap = relay_host.wrap
    return stack.enter_context(Database(relay)).create(disks)


def is_healthy():
    return run([o.dfs, 'status', security, f'-master={server.master}'])[0] == 0


o = arguments(__doc__)
checks = Checks()
names = possible_databases(checks)
with Namespaces() as network, contextlib.ExitStack() as stack:
    own_host, hosts = network.NET + '1', [network.new_host() for _ in range(2)]
    cluster = in_new_directory(o.dfs, 'key new', f'cert {own_host} 127.0.0.1')
    certificates = in_new_directory(o.dfs, f"cert {' '.join(hosts)} client.example")
    security, program = f'-security={cluster}/security.toml', shutil.copy(o.dfs, os.path.realpath(temp_dir()) + '/dfs')
    server = Node(o.dfs, 'server', 'server', [security], host=own_host).start()
    stack.callback(server.abort)
    server.wait('the server', is_healthy)
    disks = Disks(o.dfs, server.master, [security])
    gateways = [stack.enter_context(Gateway(o.dfs, server.master, [security, '-lease=5s', f'-tls={certificates}/certs/{x}'], name=name, host=x))
                for name, x in zip('ab', hosts)]
    relay_host = types.SimpleNamespace(host=network.new_host())
    for node in *gateways, relay_host:
        network.connect(node)
    for node in gateways:
        node.start()
    databases = [new_database(x) for x in names]
    run_cases(checks, [gateways_fail, the_relays_are_upgraded, a_wrong_certificate_is_named, nothing_is_lost])
checks.done()

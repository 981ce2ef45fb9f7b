#!/usr/bin/env python3
"""SQLite on ext4 and PostgreSQL on XFS keep all commits while whole nodes fail, and when their own host or relay does.  All timers have
their defaults.  test_attach_databases.py has the short failures.
tier: slow"""
import hashlib
import os
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.network import Namespaces
from kit.vdisk.databases import Database, check_commits_go_on, possible_databases
from kit.vdisk.nodes import Nodes
from kit.wait import PATIENCE_S, eventually

TAKEOVER_S = 90


class Host:
    """A network namespace for relays."""

    def __init__(self):
        self.host = network.new_host()
        network.connect(self)


def new_database(name, host):
    relay = keys[name].relay(name)
    relay.wrap = host.wrap
    return network.enter_context(Database(relay))


def isolate(node, others):
    for other in others:
        network.cut(node, other), network.cut(other, node)


def the_nodes_restart_in_turn_twice(c):
    """The node that a relay uses goes first, so the relay has to return to gateways that it has left.  The last one stays down."""
    for is_last_round in False, True:
        waiting = list(nodes.gateways)
        while waiting:
            gateway = holder if (holder := nodes.holder('sqlite')) in waiting else waiting[0]
            waiting.remove(gateway)
            nodes.stop(gateway)
            check_commits_go_on(c, databases, f'{gateway} stops')
            if waiting or not is_last_round:
                nodes.start(gateway)
    c.equal('no fence is left', [nodes.disks.attachment(x)[2] for x in names], [[]] * len(names))
    nodes.start(gateway)


def the_node_of_the_gateway_dies(c):
    gateway = nodes.holder('sqlite')
    isolate(gateway, [*hosts, *(x for x in nodes.gateways if x is not gateway)])
    nodes.kill(gateway)
    check_commits_go_on(c, databases, 'the relay moves')
    network.heal()
    nodes.start(gateway)


def the_node_of_the_gateway_freezes(c):
    gateway = nodes.holder('sqlite').freeze()
    nodes.server_of[gateway].freeze()
    check_commits_go_on(c, databases, 'the relay moves')
    gateway.thaw(), nodes.server_of[gateway].thaw()
    nodes.wait_until_healthy()
    check_commits_go_on(c, databases, 'and the node wakes up')


def the_gateway_loses_the_masters(c):
    gateway = nodes.holder('sqlite')
    isolate(gateway, [x for x in nodes.gateways if x is not gateway])
    check_commits_go_on(c, databases, 'the relay moves')
    network.heal()
    nodes.wait_until_healthy()


def all_nodes_are_killed(c):
    for gateway in nodes.gateways:
        nodes.kill(gateway)
    time.sleep(TAKEOVER_S)
    for gateway in nodes.gateways:
        nodes.server_of[gateway].start(), gateway.start()
    nodes.wait_until_healthy()
    c.ok('a second host is rejected afterwards', 'attached to the host' in (text := new_database('sqlite', hosts[1]).relay.rejection()), text)
    check_commits_go_on(c, databases, 'and the first goes on')


def the_keys_are_removed(c):
    for key in keys.values():
        key.remove()

    def stand_still():
        before = [x.commits() for x in databases]
        time.sleep(10)
        return [x.commits() for x in databases] == before
    c.ok('the commits pause', eventually(stand_still))
    for name, key in keys.items():
        os.replace(nodes.new_key(name).file, key.file)
    check_commits_go_on(c, databases, 'until the files have new keys')


def check_load_fails(c, database):
    c.ok(f'{database.name} gets an error', database.load.wait(PATIENCE_S) != 0)
    database.close()


def recover(c, old, new):
    """The commit that was in flight may be there too."""
    new.mount()
    new.shell('rm -f db/postmaster.pid')  # the hosts share their processes, and the old server may still be ending
    count = new.count_rows()
    c.ok(f'{new.name} recovers all commits', count - old.commits() in (0, 1), (count, old.commits()))
    return new.start_load(count)


def the_host_dies_and_returns(c):
    def digest(database):
        return hashlib.sha256(database.image.read_bytes()).hexdigest()
    isolate(hosts[0], nodes.gateways)
    began = time.monotonic()
    successors = [new_database(x, hosts[1]).attach('-wait=5m') for x in names]
    c.ok('another host gets the disks in time', (seconds := time.monotonic() - began) < TAKEOVER_S, seconds)
    before = [digest(x) for x in successors]
    network.heal()
    for x in databases:
        check_load_fails(c, x)
    c.equal('the first has changed no byte', [digest(x) for x in successors], before)
    databases[:] = [recover(c, *x) for x in zip(databases, successors)]
    check_commits_go_on(c, databases, 'the second goes on')


def the_relay_is_killed(c):
    """Unlike the kernel's driver, nbdfuse does not wait for the next relay."""
    for n, old in enumerate(databases):
        old.fuse.may_crash = True  # it may fail an assertion when its server goes away
        os.kill(old.pid(), signal.SIGKILL)
        check_load_fails(c, old)
        nodes.disks.must('release', old.name, '-force')
        databases[n] = recover(c, old, new_database(old.name, hosts[0]).attach())
    check_commits_go_on(c, databases, 'they go on with new relays')


def nothing_is_lost(c):
    for x in databases:
        x.verify(c)


o = arguments(__doc__)
checks = Checks()
names = possible_databases(checks)
with Namespaces() as network:
    nodes, hosts = Nodes(o.dfs, network), [Host() for _ in range(2)]
    keys = {x: nodes.new_key(x) for x in names}
    databases = [new_database(x, hosts[0]).create(nodes.disks, '002') for x in names]
    run_cases(checks, [the_nodes_restart_in_turn_twice, the_node_of_the_gateway_dies, the_node_of_the_gateway_freezes,
                       the_gateway_loses_the_masters, all_nodes_are_killed, the_keys_are_removed, the_host_dies_and_returns,
                       the_relay_is_killed, nothing_is_lost])
checks.done()

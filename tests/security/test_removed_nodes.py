#!/usr/bin/env python3
"""The data directories of a removed machine no longer take it past the allowlist.  Those of other servers without the key still do.
sim: yes
tier: slow"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.grpc_client import MASTER, Code, Peer, message
from kit.keys import proof
from kit.security.machines import KeyedCluster, give_key, key_of, key_path, machine_id

o = arguments(__doc__)
ALLOWLIST = '-whiteList=127.0.0.9'  # the servers and the test all call from 127.0.0.1
RETRIES_S = 10  # a rejected server tries several times meanwhile


@contextlib.contextmanager
def guarded_cluster(has_key=True, is_drained=False):
    """Yields a cluster and its two volume servers, which are stopped.  The masters know both, and have then got an allowlist.
    The second one has the key, and if the first one has it too, the same host."""
    s = KeyedCluster(o.dfs, masters=3, servers=0)
    node, neighbor = s.add_server(host='127.0.0.2'), s.add_server(host='127.0.0.2' if has_key else '127.0.0.3')
    give_key(s.nodes, [node, neighbor] if has_key else [neighbor])
    if not has_key:
        s.volume_nodes.remove(node)
    with s.up():
        if not has_key:
            s.volume_nodes.append(node.start())
        s.wait('its registration', lambda: is_registered(s, node))
        if is_drained:  # the removal of a stopped machine asks for every server on its host
            s.wait('the drains', lambda: all(s.dfs_on(s.admin(), 'volume', 'drain', n.volume)[0] == 0 for n in (node, neighbor)))
        else:
            s.put(b'x', '001')
        node.kill(), neighbor.kill()
        restart(s, *s.nodes)
        yield s, node, neighbor


def restart(s, *masters):
    for n in masters:
        n.kill()
    for n in masters:
        n.start(ALLOWLIST)
    s.wait('a leader', s.key_status)


def get(master, target):
    return ask(master.master, target, headers=proof(key_of(master).keys[0].hex(), master.master, 'GET', target))[2]


def is_registered(s, node):
    return node.volume.encode() in get(s.admin(), '/dir/status')


def admits_address(s):
    with Peer(f'{s.admin().host}:{s.admin().grpc}') as peer:
        return peer.code(MASTER + 'VolumeList', message({})) != Code.PERMISSION_DENIED


def stays_out(s, node):
    s.wait('its port', lambda: ask(node.volume, '/healthz')[0])
    return s.holds(lambda: not is_registered(s, node) and not admits_address(s), RETRIES_S)


def start_without_key(node):
    os.unlink(key_path(node))
    node.start('-acceptWeakerSecurity')


def remove(s, name, *options):
    s.wait('the removal', lambda: s.dfs_on(s.admin(), 'node', 'rm', name, *options)[0] == 0)


def a_removed_node_stays_out(c, how):
    with guarded_cluster(is_drained=how == 'drained') as (s, node, _):
        remove(s, node.volume, *['-force'] * (how == 'forced'))
        start_without_key(node)
        c.ok('without its key', stays_out(s, node))
        for n in s.nodes:
            restart(s, n)
            c.ok(f'after a restart of {n}', stays_out(s, node))
        restart(s, *s.nodes)
        c.ok('and of all masters', stays_out(s, node))
        s.join(node.kill())
        s.wait('its return with a token', lambda: is_registered(s, node))
        c.ok('its directory is taken back', s.holds(lambda: is_registered(s, node), RETRIES_S) and
             not any(node.volume in x and 'drain' in x for x in s.dfs_on(s.admin(), 'node', 'ls')[1].splitlines()))
        start_without_key(node.kill())
        s.wait('a member again, also without its key', lambda: is_registered(s, node) and admits_address(s))


def a_purge_names_a_server_until_it_is_removed(c):
    with guarded_cluster(is_drained=True) as (s, node, _):
        other = s.join(s.add_server(host='127.0.0.4'))
        s.wait('another server', lambda: is_registered(s, other))
        status, said = s.dfs_on(s.admin(), 'purge', '-all')
        c.ok('while it is only drained', status == 0 and node.volume in said, said)
        said = s.wait('the removal', lambda: (r := s.dfs_on(s.admin(), 'node', 'rm', node.volume))[0] == 0 and r)[1]
        c.ok('the removal says that its disks may hold data', 'dfs purge' in said, said)
        status, said = s.dfs_on(s.admin(), 'purge', '-all')
        c.ok('and no purge names it any more', status == 0 and node.volume not in said, said)


def a_lost_key_is_no_removal(c):
    with guarded_cluster() as (s, node, neighbor):
        machine = machine_id(node)
        remove(s, neighbor.volume, '-force')
        start_without_key(node)
        s.wait('its registration', lambda: is_registered(s, node) and admits_address(s))
        remove(s, machine, '-force')
        s.wait('the end of its registration', lambda: not is_registered(s, node))
        c.ok('once it is removed, it stays out', stays_out(s, node))


def a_server_that_never_had_the_key_returns(c):
    with guarded_cluster(has_key=False) as (s, node, neighbor):
        remove(s, neighbor.volume, '-force')
        node.start()
        s.wait('its registration', lambda: is_registered(s, node))
        c.ok('its address is admitted', admits_address(s))


checks = Checks()
run_cases(checks, [(a_removed_node_stays_out, 'forced'), (a_removed_node_stays_out, 'drained'), a_lost_key_is_no_removal,
                   a_server_that_never_had_the_key_returns, a_purge_names_a_server_until_it_is_removed])
checks.done()

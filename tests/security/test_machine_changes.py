#!/usr/bin/env python3
"""`dfs node rm` does all of a removal, and the list of machines follows moves, clones and reinstallations.  The operator runs what the
status advises.
sim: yes
tier: slow"""
import os
import shlex
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.dat import volume_of
from kit.network import Simulated
from kit.security.machines import NO_LOCAL_KEY, KeyedCluster, give_key, key_of, key_path, machine_id
from kit.system import json_in, run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
network = Simulated()
SOON_S = 60  # far less than -repairDelay
QUIET_S = 25  # the leader has missed a machine by then, and has acted on that


def host(number):
    return f'{Simulated.NET}{number}'


def add(s, number):
    node = s.add_server(host=host(number))
    network.connect(node)
    return node


def cluster(servers, *options):
    """A master at the host 10, and volume servers at the following ones."""
    s = KeyedCluster(o.dfs, masters=0, servers=0, master_options=options)
    network.connect(s.add(host(10)))
    give_key(s.nodes, [add(s, 11 + i) for i in range(servers)])
    return s.up()


def tool(s, *words):
    time.sleep(1)  # most calls poll, and a command costs more than a second of the cluster
    return s.dfs_on(s[0], *words)


def dismiss(s, node):
    s.volume_nodes.remove(node)
    s.extras.append(node)
    return node


def move(node, to, ports=None):
    node.host = to
    node.use_ports(ports or node.ports)
    network.connect(node)
    return node


def names(s):
    """Of the machines that are not removed."""
    return {m['Id']: m['Name'] for m in json_in(tool(s, 'key', 'status', '-json')[1])['Machines'] if not m['RemovedAt']}


def is_healthy(s):
    return s.wait('a healthy status', lambda: tool(s, 'status')[0] == 0, SOON_S, lambda: tool(s, 'status')[1])


def findings(s, kind):
    return [f for f in json_in(tool(s, 'status', '-json')[1])['Findings'] if f['Kind'] == kind]


def advised(s, kind):
    """Waits for a finding of that kind that ends in a command, and returns its words."""
    return s.wait(f'advice on {kind}', lambda: [x for f in findings(s, kind) for x in advice_in(f['Advice'])])[0]


def obey(s, words):
    return run([o.dfs, *words], env={'DFS_KEY_PATH': key_path(s[0])})


def is_draining(s, node):
    return any(node.volume in line and 'drain' in line for line in tool(s, 'node', 'ls')[1].splitlines())


def a_running_node_is_drained_first(c):
    with cluster(3) as s:
        node, other = s.volume_nodes[:2]
        fids = [s.put(b'kept', x, f'collection=c{x}&dataNode={node.volume}') for x in ('000', '001')]
        s.converge()
        dismiss(s, node)
        status, said = tool(s, 'node', 'rm', node.host)
        c.ok('one command', status == 0, said)
        c.equal('its data has moved', [[n.read(x) for n in s.volume_nodes if volume_of(x) in n.dats()] for x in fids],
                [[b'kept'], [b'kept'] * 2])
        c.equal('it exits', node.p.wait(SOON_S), 2)
        c.ok('no list has it', is_healthy(s) and node.volume not in tool(s, 'node', 'ls')[1] + tool(s, 'status')[1])
        c.equal('the command can be repeated', tool(s, 'node', 'rm', node.host)[0], 0)
        c.equal('a node whose replicas fit nowhere else stays as it is',
                (tool(s, 'node', 'rm', other.host)[0], is_draining(s, other), machine_id(other) in names(s)), (1, False, True))
        node.running = False
        s.volume_nodes.append(s.join(move(node, host(20))))
        s.wait('its return', lambda: node.volume in s[0].nodes() and not is_draining(s, node))
        c.equal('with a token, its directory takes data again', node.read(s.put(b'new', '002')), b'new')
        c.ok('and a new drain lasts', tool(s, 'volume', 'drain', '-wait=false', node.kill().volume)[0] == 0 and node.start() and
             s.wait('its drain', lambda: node.volume in s[0].nodes() and is_draining(s, node)) and
             s.holds(lambda: is_draining(s, node), 10))


def a_lost_node_takes_force_and_leaves_stale_replicas_stale(c):
    with cluster(2, '-minReplicas=1').with_majority() as s:
        stale, node = s.volume_nodes
        fid = s.put(b'old', '001')
        s.converge()
        stale.kill()
        s.wait('an overwrite', lambda: node.write(fid, b'new') == 201)
        dismiss(s, node.kill())
        stale.start()
        s.wait('the loss', lambda: list(s[0].nodes()) == [stale.volume])
        c.equal('without -force nothing changes', (tool(s, 'node', 'rm', node.host)[0], is_draining(s, node)), (1, False))
        c.equal('nor while its drain lasts',
                [tool(s, *x, node.volume)[0] for x in (['volume', 'drain', '-wait=false'], ['node', 'rm'])], [0, 1])
        c.equal('with -force', tool(s, 'node', 'rm', '-force', node.host)[0], 0)
        s.join(add(s, 13))
        c.ok('the stale replica is not accepted', s.holds(lambda: stale.volume not in (s.sets()[volume_of(fid)]['Full'] or []), QUIET_S))
        c.equal('the status says so', tool(s, 'status')[0], 2)
        node.running = False
        s.volume_nodes.append(s.join(node))
        c.ok('the node brings its data back', is_healthy(s) and {n.read(fid) for n in s.listed(volume_of(fid))} == {b'new'})


def the_advice_replaces_a_lost_node(c, key):
    """The successor has the same address.  Without a key, machines have no records."""
    s = KeyedCluster(o.dfs, masters=0, servers=0)
    s.kind, s.options = 'server', ['-master.defaultReplication=002', '-pulseSeconds=1']
    if key == 'none':
        s.options.append('-generateKey=false')
        s.start_dfs = lambda _, *words, start=s.start_dfs: start('none', *words)
    for i in range(3):
        network.connect(s.add(host(10 + i)))
    if key != 'none':
        give_key(s.nodes)
    with s.start():
        s.settled()
        fid, node = s.put(b'kept', '002'), s[2]
        s.converge()
        is_healthy(s)
        node.wipe()
        shutil.rmtree(node.data)
        words = advised(s, 'server_down')
        c.equal('it names a token if there are any', 'dfs token new' in findings(s, 'server_down')[0]['Advice'], key != 'none')
        c.equal('the master has the same advice', advised(s, 'masters')[:3], ['node', 'rm', '-force'])
        status, said = obey(s, words) if key != 'none' else run([o.dfs, *words])
        c.ok(shlex.join(words), status == 0 and len(s.leader().group()['Members']) == 2, said)
        s.wait('other advice', lambda: not any('Start it' in f['Advice'] or advice_in(f['Advice']) for f in findings(s, 'server_down')))
        node.options += ['-join=' + s.token('master')] if key != 'none' else []
        node.start()
        s.settled()
        c.ok('the successor gets the data', is_healthy(s) and s.wait('its replica', lambda: node.read(fid) == b'kept', SOON_S))
        node.kill()
        advised(s, 'server_down')
        c.ok('and does not inherit the drain', s.holds(lambda: not is_draining(s, node), 10))


def a_lost_server_does_not_take_its_master_along(c):
    with cluster(2) as s:
        node = add(s, 10)
        shutil.copy(key_path(s[0]), key_path(node))
        node.start()
        s.wait('its report', lambda: names(s)[machine_id(s[0])] == node.volume)
        fid = s.put(b'kept', '001', f'dataNode={node.volume}')
        s.converge()
        dismiss(s, node.kill())
        status, said = obey(s, advised(s, 'server_down'))
        c.ok('the advice works, and says who keeps the key', status == 0 and machine_id(s[0]) in said, said)
        c.ok('the replica is rebuilt at once', is_healthy(s) and [n.read(fid) for n in s.volume_nodes] == [b'kept'] * 2)


def a_hung_disk_holds_no_rotation(c):
    s = KeyedCluster(o.dfs, masters=0, servers=0)
    network.connect(s.add(host(10)))
    node = add(s, 11)
    disk = simulation.disk_at(node.data)
    give_key(s.nodes, [node])
    with s.up(), disk.fault('hanging'):
        rotation = s.start_dfs(s[0], 'key', 'rotate')
        s.wait('a rotation that waits', lambda: f'{node.volume} runs, but' in tool(s, 'key', 'status')[1])
        dismiss(s, node)
        c.equal('the removal, and a token', [tool(s, *x)[0] for x in (['node', 'rm', '-force', node.host], ['token', 'new'])], [0, 0])
        rotation.communicate()


def machines_change_their_addresses(c):
    with cluster(2) as s:
        a, b = s.volume_nodes
        fid, key, ports = s.put(b'kept', '001'), s.same_key(), a.ports
        s.converge()
        old = a.volume
        move(a.kill(), host(20)).start()
        s.wait('its new name', lambda: names(s)[machine_id(a)] == a.volume)
        c.ok('the old address is forgotten', is_healthy(s) and old not in tool(s, 'node', 'ls')[1] + tool(s, 'status')[1])
        s.volume_nodes.append(late := s.join(dismiss(s, add(s, 21))))
        s.wait('the later machine', lambda: late.volume in s[0].nodes())
        a.kill(), late.kill()
        move(late, host(20), ports).start()
        c.ok('a machine that moves to the address of an offline one does not replace it', s.holds(lambda: machine_id(a) in names(s), QUIET_S))
        move(a, host(21)).start()
        s.wait('both names', lambda: all(names(s)[machine_id(n)] == n.volume for n in (a, late)))
        c.equal('so they can swap', (is_healthy(s), a.read(fid), b.read(fid), s.same_key()), (True, b'kept', b'kept', key))


def clone_findings(s):
    return [f for f in findings(s, 'security') if 'copy of the dfs.key' in f['What']]


def a_clone_is_reported(c, remedy):
    with cluster(1) as s:
        original, clone = s.volume_nodes[0], add(s, 20)
        shutil.copy(key_path(original), key_path(clone))
        clone.start()
        c.equal('the finding', (s.wait('a finding', lambda: clone_findings(s))[0]['Server'], tool(s, 'status')[0]), (clone.volume, 1))
        fid = s.put(b'kept', '000', f'dataNode={clone.volume}')
        if remedy == 'a token':
            os.unlink(key_path(clone.kill()))
            s.join(clone)
            c.ok('the clone keeps its data', s.wait('its data', lambda: clone.read(fid) == b'kept'))
        else:
            leaving, staying = (clone, original) if remedy == 'removal of the clone' else (original, clone)
            status, said = tool(s, 'node', 'rm', leaving.host)
            c.ok('the address is only drained', status == 0 and staying.read(fid) == b'kept' and machine_id(staying) in said, said)
            c.ok('and stays so', s.holds(lambda: is_draining(s, leaving), 5))
            dismiss(s, leaving.kill())
        is_healthy(s)
        s.wait('a true list', lambda: sorted(names(s).values()) == sorted([s[0].master, *(n.volume for n in s.volume_nodes)]))


def two_addresses_of_one_machine_are_no_clone(c):
    s = KeyedCluster(o.dfs, servers=0)
    first, second = (s.add_server(host=f'127.0.0.{x}') for x in (2, 3))
    give_key(s.nodes, [first])
    shutil.copy(key_path(first), key_path(second))
    with s.up():
        c.ok('its daemons may share a key pair', is_healthy(s) and s.holds(lambda: not clone_findings(s), 10))


def a_reinstalled_node_loses_its_old_key(c):
    with cluster(1) as s:
        node, neighbor = s.volume_nodes[0], s.join(add(s, 11))
        fid, old, copy = s.put(b'kept', '000', f'dataNode={node.volume}'), machine_id(node), shutil.copy(key_path(node), temp_dir())
        s.wait('the neighbor', lambda: neighbor.volume in s[0].nodes())
        neighbor.kill()
        os.unlink(key_path(node.kill()))
        s.join(node, token := s.token('storage', '-count=2'))
        c.equal('the status names the old entry', advised(s, 'security')[-1], old)
        c.ok('which waits for a token that has uses left', s.holds(lambda: old in names(s), 5))
        s.join(add(s, 12), token)
        c.ok('and is then removed', eventually(lambda: old not in names(s)))
        s.same_key()
        c.equal('its file is useless', s.dfs_on(copy, 'token', 'ls')[0], 2)
        c.equal('nothing is drained', (node.read(fid), is_draining(s, node)), (b'kept', False))
        c.ok('another machine on its host stays', machine_id(neighbor) in names(s) and key_of(neighbor).keys)


def an_offline_clone_does_not_undo_its_removal(c):
    with cluster(1) as s:
        clone = add(s, 20)
        shutil.copy(key_path(s.volume_nodes[0]), key_path(clone))
        clone.start()
        s.wait('a finding', lambda: clone_findings(s))
        dismiss(s, clone.kill())
        time.sleep(QUIET_S)
        status, said = tool(s, 'node', 'rm', '-force', clone.volume)
        c.ok('the command says that the key stays', status == 0 and 'no key has changed' in said, said)
        clone.start()
        s.wait('its return', lambda: clone.volume in s[0].nodes())
        c.ok('it stays drained', s.holds(lambda: is_draining(s, clone), 10))


def an_ambiguous_address_removes_nothing(c):
    with cluster(2) as s:
        node, reinstalled, second = *s.volume_nodes, add(s, 11)
        shutil.copy(key_path(node), key_path(second))
        second.start()
        s.wait('the second server', lambda: second.volume in s[0].nodes())
        old = machine_id(reinstalled)
        os.unlink(key_path(reinstalled.kill()))
        s.join(reinstalled, s.token('storage', '-count=2'))
        dismiss(s, node.kill()), dismiss(s, second.kill())
        time.sleep(QUIET_S)
        listed, advice = names(s), {}
        for what, address, meant in (('a wrong port', f'{node.host}:1', machine_id(node)), ('a first server', node.volume, machine_id(node)),
                                     ('a second server', second.volume, machine_id(node)), ('a successor', reinstalled.volume, old)):
            status, said = tool(s, 'node', 'rm', '-force', address)
            c.ok(f'{what} is rejected with the id to use', status == 1 and [x[-1] for x in advice_in(said)] == [meant], said)
            advice[meant] = advice_in(said)[0]
        c.equal('nothing has changed', (names(s), [is_draining(s, n) for n in (node, second, reinstalled)]), (listed, [False] * 3))
        c.equal('the advice works', [obey(s, x)[0] for x in advice.values()], [0, 0])
        c.equal('and spares the successor', (set(listed) - set(names(s)), is_draining(s, reinstalled)), (set(advice), False))


def a_swapped_disk_takes_the_only_key_along(c):
    s = KeyedCluster(o.dfs, masters=0, servers=0)
    network.connect(s.add(host(10)))
    node, other = add(s, 11), add(s, 12)
    disk = simulation.disk_at(node.data)
    give_key(s.nodes, [node, other])
    with s.up():
        fid = s.put(b'kept', '001')
        s.converge()
        with disk.fault('dead'):
            said = s.wait('the advice', lambda: 'swap the disk' in (x := tool(s, 'status')[1]) and ' '.join(x.split()))
            c.ok('it names a token', 'dfs.key, add -join and a token' in said, said)
            node.kill()
        shutil.rmtree(node.data)
        os.mkdir(node.data)
        s.join(node)
        c.ok('with which the server gets its data back', eventually(lambda: node.read(fid) == b'kept'))


os.environ.update(NO_LOCAL_KEY)
checks = Checks()
run_cases(checks, [a_running_node_is_drained_first, a_lost_node_takes_force_and_leaves_stale_replicas_stale,
                   *((the_advice_replaces_a_lost_node, x) for x in ('generated', 'none')), a_lost_server_does_not_take_its_master_along,
                   a_hung_disk_holds_no_rotation, machines_change_their_addresses,
                   *((a_clone_is_reported, x) for x in ('a token', 'removal of the clone', 'removal of the original')),
                   two_addresses_of_one_machine_are_no_clone, a_reinstalled_node_loses_its_old_key,
                   an_offline_clone_does_not_undo_its_removal, an_ambiguous_address_removes_nothing,
                   a_swapped_disk_takes_the_only_key_along])
checks.done()

#!/usr/bin/env python3
"""A rotation gives a generated key to every daemon.  A machine that was away gets it later, unless it was removed.
sim: yes
tier: slow"""
import contextlib
import hashlib
import http.client
import json
import os
import pathlib
import shutil
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.mirror import stopping_at
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.keys import Keys, proof
from kit.node import Master
from kit.s3.servers import S3Gateway
from kit.security.machines import (NO_LOCAL_KEY, KeyedCluster, give_key, key_id, key_of, key_path, machine_id, public_key_of, read_dfs_key,
                                   write_dfs_key)
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)


def admits(node, key):
    target = '/cluster/token?action=ls'
    return ask(node.master, target, 'POST', headers=proof(key.hex(), node.master, 'POST', target))[0] == 200


def exit_of(node):
    status = node.p.wait(PATIENCE_S)
    node.abort()
    return status


def no_request_fails(c):
    with KeyedCluster(o.dfs, masters=3, servers=3).up() as s:
        old, token, writes = s.same_key(), s.token(), []
        s.put(b'x', '002')
        s.converge()
        s.extras.append(gateway := S3Gateway(o.dfs, s.masters, ['-join=' + s.token('storage')], NO_LOCAL_KEY).up())
        s3 = gateway.client()
        s3.create_bucket('photos')
        rotation = s.start_dfs(s[0], 'key', 'rotate')

        def write():
            a = s[len(writes) % 3].assign('replication=002')
            writes.append('fid' in a and s.at(a['url']).write(a['fid'], b'x'))
            writes.append(s3.put('photos', 'x', b'x').status)
            return rotation.poll() is not None
        s.wait('the end of the rotation', write)
        new = key_of(s[0]).keys[0]
        c.equal('every write during the rotation', set(writes), {200, 201})
        c.equal('the command', (rotation.returncode, f'Key {key_id(new)} is in use' in rotation.stdout.read()), (0, True))
        c.equal('all files then have only the new key', {tuple(key_of(n).keys) for n in [*s.everybody(), gateway]}, {(new,)})
        c.equal('only that is admitted', [(admits(n, old), admits(n, new)) for n in s.nodes], [(False, True)] * 3)
        c.equal('the token has ended', s.dfs_on(s[0], 'token', 'rm', token)[0], 1)


def kills_at_every_step(c):
    with KeyedCluster(o.dfs, masters=3, servers=2).up() as s:
        fid = s.put(b'kept', '001')
        disks = [simulation.disk_at(n.directory) for n in s.everybody()]
        for phase in 'staged', 'switched', 'single':
            for victims in (lambda: [s.leader()]), s.everybody:
                old, generation, watched = s.same_key(), key_of(s[0]).generation, s.volume_nodes[0]
                rotation = s.start_dfs(s[0], 'key', 'rotate')
                s.wait(phase, lambda: any((k := key_of(n)).phase == phase and k.generation > generation for n in s.everybody()))
                killed = [n.kill() for n in victims()]
                for disk in disks * (len(killed) > 1):
                    disk.cut_power()
                rotation.kill()
                rotation.communicate()
                new = s.up().same_key()
                c.equal(f'{len(killed)} killed in {phase}', (new != old, admits(s.leader(), old), key_of(watched).keys), (True, False, [new]))
        c.equal('the data', [n.read(fid) for n in s.converge().volume_nodes], [b'kept'] * 2)


def a_kill_leaves_no_copy_of_the_keys(c, nth):
    """A write of dfs.key has two renames, and the server is killed before one of them."""
    def files():
        return sorted(x.name for x in pathlib.Path(server.data).glob('dfs.key*'))

    with KeyedCluster(o.dfs).up() as s:
        server, (env, trace) = s.volume_nodes[0], stopping_at(nth, '*; rename */dfs.key.*')
        backup = pathlib.Path(shutil.copy(key_path(server), key_path(server) + '.20240611'))
        server.env = {**server.env, **env}
        server.restart()
        rotation = s.up().start_dfs(s[0], 'key', 'rotate')
        s.wait('the write', lambda: server.proc_status('State') == 'T')
        trace.unlink()
        server.kill()
        c.equal('the kill leaves a temporary file', len(files()), 3)
        server.start()
        rotation.communicate(timeout=2 * PATIENCE_S)
        s.same_key()
        s.end()
        c.equal("only the operator's copy stays", files(), ['dfs.key', backup.name])


def a_full_disk_stops_it(c):
    with KeyedCluster(o.dfs).up() as s:
        old, node = s.same_key(), s.volume_nodes[0]
        with simulation.disk_at(node.data).fault('full'):
            rotation = s.start_dfs(s[0], 'key', 'rotate')
            s.wait('the finding', lambda: f'{node.volume} has not taken this step: cannot write' in s.dfs_on(s[0], 'status')[1])
            c.equal('the old key stays in use', (s.key_status()['Phase'], admits(s[0], old), key_of(node).keys), ('staged', True, [old]))
        c.equal('it goes on afterwards', (rotation.wait(PATIENCE_S), s.same_key() != old), (0, True))


def a_hanging_disk_stops_it(c):
    with KeyedCluster(o.dfs).up() as s:
        old, node = s.same_key(), s.volume_nodes[0]
        with simulation.disk_at(node.data).fault('hanging'):
            rotation = s.start_dfs(s[0], 'key', 'rotate')
            s.wait('the finding', lambda: f'{node.volume} runs, but has not reported' in s.dfs_on(s[0], 'status')[1])
            c.equal('the old key stays in use', (s.key_status()['Phase'], admits(s[0], old)), ('staged', True))
        c.equal('it goes on afterwards', (rotation.wait(PATIENCE_S), s.same_key() != old), (0, True))


def an_empty_mount_point_stops_it(c):
    with KeyedCluster(o.dfs).up() as s:
        old, node = s.same_key(), s.volume_nodes[0]
        os.rename(node.data, node.data + '.away')
        os.mkdir(node.data)
        rotation = s.start_dfs(s[0], 'key', 'rotate')
        s.wait('the step', lambda: key_of(node) or 'has not taken this step: cannot write' in s.dfs_on(s[0], 'key', 'status')[1])
        c.equal('it stays empty, and the old key in use', (os.listdir(node.data), admits(s[0], old)), ([], True))
        shutil.rmtree(node.data)
        os.rename(node.data + '.away', node.data)
        c.equal('it goes on afterwards', (rotation.wait(PATIENCE_S), s.same_key() != old), (0, True))


def absent_machines_return(c):
    with KeyedCluster(o.dfs, masters=3, servers=2).up() as s:
        fid, master, node, paused = s.put(b'kept', '001'), s[2], s.volume_nodes[0], s.volume_nodes[1]
        admin = os.path.join(temp_dir(), 'dfs.key')
        shutil.copy(key_path(node), admin)
        master.kill(), node.kill(), paused.freeze()
        s.rotate()
        key = s.rotate()
        c.equal('they are listed as offline', [s.machines()[machine_id(n)]['Running'] for n in (master, node)], [False, False])
        c.equal('a command catches up at its start', (s.dfs_on(admin, 'token', 'ls')[0], read_dfs_key(admin).keys), (0, [key]))
        paused.thaw()
        s.wait('the paused server', lambda: key_of(paused).keys == [key])
        for n in s.everybody():
            n.abort()
        master.start(), node.start()
        s.wait('the returning master', master.status)
        s[1].start()
        s.leader()
        s.wait('the returning server', lambda: key_of(node).keys == [key])
        c.equal('a majority needs the master that missed both rotations', key_of(master).keys, [key])
        c.equal('the data', s.up().converge().volume_nodes[0].read(fid), b'kept')


def a_removed_node_stays_out(c):
    with KeyedCluster(o.dfs, masters=3, servers=4).up() as s:
        running, lost = s.volume_nodes[:2]
        old, fid, master = s.same_key(), s.put(b'kept', '001'), s.leader()
        admin = s.others(master)[0]
        c.equal('an unknown node', s.dfs_on(admin, 'node', 'rm', '127.0.0.1:1')[0], 1)
        c.equal('all masters', s.dfs_on(admin, 'node', 'rm', '127.0.0.1', '-force')[0], 1)
        c.equal('the drain', s.dfs_on(admin, 'volume', 'drain', running.volume)[0], 0)
        s.wait('the drained node', lambda: 'drained' in s.dfs_on(admin, 'node', 'ls')[1])
        stolen = pathlib.Path(key_path(lost.kill())).read_bytes()
        for n in running, lost:
            s.volume_nodes.remove(n)
            s.extras.append(n)
        c.equal('the drained node is removed', s.dfs_on(admin, 'node', 'rm', running.volume)[0], 0)
        c.equal('it exits, and forgets the key', (exit_of(running), key_of(running).keys, admits(admin, old)), (2, [], False))
        c.equal('a lost one needs -force', [s.dfs_on(admin, 'node', 'rm', lost.volume, *x)[0] for x in ([], ['-force'])], [1, 0])
        for what in 'when it returns', 'and at its next start':
            c.equal(f'it exits {what}', exit_of(lost.start()), 2)
        c.ok('it is told when', 'was removed from the cluster at 20' in lost.last_log_text())
        copy = pathlib.Path(temp_dir(), 'dfs.key')
        copy.write_bytes(stolen)
        c.equal('a copy of its file gets no key', (s.dfs_on(str(copy), 'token', 'new')[0], read_dfs_key(copy).keys), (2, []))
        s.nodes.remove(master)
        s.extras.append(master)
        status, said = s.dfs_on(admin, 'node', 'rm', machine_id(master))
        c.ok('the leader is removed, and exits', status == 0 and exit_of(master) == 2, said)
        c.equal('from Raft and from the files', (len(s.leader().group()['Members']), len(key_of(admin).masters)), (2, 2))
        before = machine_id(lost)
        s.join(lost)
        c.equal('a token admits a removed node as a new machine', (machine_id(lost) != before, key_of(lost).keys), (True, [s.same_key()]))
        s.extras.remove(master), s.extras.remove(running), s.extras.remove(lost)
        s.volume_nodes.append(lost), s.nodes.append(s.join(master))
        c.equal('and a removed master as a new voter', len(s.settled().group()['Members']), 3)
        s.wait('the data', lambda: any(n.read(fid) == b'kept' for n in s.volume_nodes))


def a_removed_node_is_missed_only_for_its_data(c):
    s = KeyedCluster(o.dfs, servers=0)
    holder, empty = (s.add_server(host=f'127.0.0.{x}') for x in (2, 3))
    give_key(s.nodes, s.volume_nodes)
    with s.up():
        def missed():
            said = s.dfs_on(s[0], 'status')[1]
            return [n for n in (holder, empty) if f'{n.volume} is down' in said]
        c.equal('the drain', s.dfs_on(s[0], 'volume', 'drain', empty.volume)[0], 0)
        s.put(b'kept', '000')
        s.converge()
        for n in holder, empty:
            s.volume_nodes.remove(n.kill())
            s.extras.append(n)
        s.wait('two servers that are down', lambda: missed() == [holder, empty])
        c.equal('the removals', [s.dfs_on(s[0], 'node', 'rm', n.host, '-force')[0] for n in (holder, empty)], [0, 0])
        s.wait('a status without the empty one', lambda: missed() == [holder])


def the_old_key_leaves_nothing_behind(c):
    with KeyedCluster(o.dfs, masters=3).up() as s:
        old, listed, master, tokens = s.same_key(), set(s.machines()), s.followers()[0].master, []
        unknown = os.urandom(32)
        shown = hashlib.blake2b(b'/cluster/machine/report\0' + unknown, key=old, digest_size=32).hexdigest()
        report = f'/cluster/machine/report?process=1&name=x&machine={unknown.hex()}&proof={shown}'

        def post(target):
            return ask(master, target, 'POST', headers=proof(old.hex(), master, 'POST', target))[0]

        def is_rejected():
            tokens.append(post('/cluster/token?action=new'))
            return post(report) == 401
        slow, target = socket.create_connection((s.leader().host, s.leader().port), PATIENCE_S), '/cluster/token?action=new'
        header = proof(old.hex(), s.leader().master, 'POST', target, body=b'x' * 100)['x-dfs-proof2']
        slow.sendall(f'POST {target} HTTP/1.1\r\nHost: m\r\nContent-Length: 100\r\nx-dfs-proof2: {header}\r\n\r\n'.encode())
        c.equal('the rotation begins', post('/cluster/key?action=rotate'), 200)
        s.wait('the end of the old key', is_rejected)
        s.wait('the leader too', lambda: not admits(s.leader(), old))
        with slow:
            slow.sendall(b'x' * 100)
            c.equal('a request that began before it', slow.recv(12), b'HTTP/1.1 401')
        s.same_key()
        c.equal('no token was created with it', set(tokens) - {401}, {503})
        c.ok('no machine is listed by it', s.holds(lambda: set(s.machines()) == listed, 3))


def a_slow_batch_delete_loses_the_old_key(c):
    with KeyedCluster(o.dfs).up() as s:
        old, node = s.same_key(), s.volume_nodes[0]
        with S3Gateway(o.dfs, s.masters, env={'DFS_KEY_PATH': key_path(s[0])}).up() as gateway:
            gateway.client().create_bucket('photos')
        form = f'fid={min(node.dats())},ffff01637037d6'.encode()
        node.restart('-whiteList=127.0.0.9')
        s.wait('its return', lambda: ask(node.volume, '/readyz')[0] == 200)

        def begin():
            call = http.client.HTTPConnection(node.volume, timeout=PATIENCE_S)
            headers = {'Content-Length': len(form), 'Content-Type': 'application/x-www-form-urlencoded'}
            call.request('POST', '/delete', headers=headers | proof(old.hex(), node.volume, 'POST', '/delete', body=form))
            return call

        def finish(call):
            with contextlib.closing(call):
                call.send(form)
                return json.load(call.getresponse())[0]['status']
        slow = begin()
        c.equal("the key reaches a gateway's volume", finish(begin()), 404)
        s.rotate()
        c.equal('but not once it is replaced', finish(slow), 401)


def a_removed_master_cannot_mislead(c):
    with KeyedCluster(o.dfs, masters=3).up() as s:
        node, thief = s.volume_nodes[0].kill(), s[2].kill()
        stolen, before = key_of(thief), key_of(node)
        s.nodes.remove(thief)
        c.equal('the removal', s.dfs_on(s[0], 'node', 'rm', thief.master, '-force')[0], 0)
        key, directory = s.same_key(), temp_dir()
        known = [*stolen.masters, ('127.0.0.1:1', public_key_of(before.secret))]
        write_dfs_key(os.path.join(directory, 'm', 'dfs.key'), [os.urandom(32)], known, secret=stolen.secret, generation=10 ** 6)
        s.extras.append(impostor := Master(o.dfs, directory, env=NO_LOCAL_KEY, ports=thief.ports, wait=False))
        impostor.wait('its port', lambda: ask(impostor.master, '/healthz')[0] == 200)
        node.start()
        c.ok('a returning node takes no key while the masters disagree', s.holds(lambda: key_of(node).keys == before.keys, 10))
        impostor.kill()
        c.equal('and the right one afterwards', s.same_key(), key)


def all_removes_the_absent(c):
    with KeyedCluster(o.dfs, servers=2).up() as s:
        absent = s.volume_nodes.pop().kill()
        s.extras.append(absent)
        s.wait('its absence', lambda: not s.machines()[machine_id(absent)]['Running'])
        s.extras.remove(absent)
        s.rotate('-all')
        c.equal('the absent machine needs a token', exit_of(absent.start()), 2)
        c.equal('the others stay', sum(not m['RemovedAt'] for m in s.machines().values()), 2)


def a_configured_key_is_adopted(c):
    keys = Keys(o.dfs)
    options = [keys.option, '-whiteList=127.0.0.1']
    with ReplicaCluster(o.dfs, 3, 2, options, options, keys.env).up() as s:
        def dfs(*words):
            return run([o.dfs, *words, keys.option, '-master=' + s.masters])
        c.equal('it has no tokens or rotations', [dfs('token', 'new')[0], dfs('key', 'rotate')[0]], [1, 1])
        c.equal('the allowlist does not suffice', ask(s[0].master, '/cluster/key?action=rotate&adopt=true', 'POST')[0], 401)
        status, said = dfs('key', 'rotate', '-adopt')
        new = key_of(s[0]).keys
        c.equal('the adoption', (status, [key_of(n).keys for n in s.everybody()]), (0, [new] * 5))
        for n in s.everybody():
            n.hang_up()
        s[0].restart()
        s.settled()
        old = bytes.fromhex(keys.key)
        c.equal('the configured key stays rejected', [(admits(n, old), admits(n, new[0])) for n in s.nodes], [(False, True)] * 3)
        c.equal('commands on a node work', json.loads(dfs('key', 'status', '-json')[1])['Key'], key_id(new[0]))


checks = Checks()
run_cases(checks, [no_request_fails, kills_at_every_step, a_full_disk_stops_it, a_hanging_disk_stops_it, an_empty_mount_point_stops_it,
                   absent_machines_return, a_removed_node_stays_out, a_removed_node_is_missed_only_for_its_data,
                   the_old_key_leaves_nothing_behind, a_slow_batch_delete_loses_the_old_key, a_removed_master_cannot_mislead,
                   all_removes_the_absent, a_configured_key_is_adopted, (a_kill_leaves_no_copy_of_the_keys, 1),
                   (a_kill_leaves_no_copy_of_the_keys, 2)], at_once=1)
checks.done()

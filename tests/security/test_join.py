#!/usr/bin/env python3
"""A new master generates the cluster key, and other machines get it only by a token.
sim: yes
tier: slow"""
import json
import os
import pathlib
import stat
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.node import Node, Server, VolumeServer, empty_directory
from kit.s3.servers import S3Gateway
from kit.security.machines import NO_LOCAL_KEY, KeyedCluster, key_id, key_of, key_path, machine_id, public_key_of
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)


def exit_of(node, *options):
    """Runs a daemon that must not start.  Returns its exit status."""
    status = node.start(*options).p.wait(PATIENCE_S)
    node.abort()
    return status


def outsider(s):
    """A volume server that the cluster does not supervise."""
    node = VolumeServer(o.dfs, env=NO_LOCAL_KEY, name='outsider')
    node.peers = [s.masters]
    return node


def one_machine_needs_no_token(c):
    server = Server(o.dfs, options=['-master.generateKey'])
    first = key_of(server)
    c.equal('the mode of dfs.key', stat.S_IMODE(os.stat(key_path(server)).st_mode), 0o600)
    said = json.loads(run([o.dfs, 'key', 'status', '-json', '-master', server.master])[1])
    c.equal('a command finds the file through the socket', (said['Key'], [m['Role'] for m in said['Machines']]),
            (key_id(first.keys[0]), ['master']))
    c.equal('administration needs the key', ask(server.master, '/cluster/token?action=new', 'POST')[0], 401)
    beside = VolumeServer(o.dfs, server.full)
    c.equal('a daemon of the same user is the same machine', (key_of(beside).keys, key_of(beside).secret), (first.keys, first.secret))
    elsewhere = Node(o.dfs, 'elsewhere', 'master', ['-generateKey=false'], NO_LOCAL_KEY, '127.0.0.3', ports=(server.port, server.grpc))
    elsewhere.start()
    other = VolumeServer(o.dfs, elsewhere.full)
    c.equal('one of another cluster with the same port is not', key_of(other), None)
    other.abort(), elsewhere.abort()
    server.hang_up()
    c.equal('a reload keeps the key', ask(server.master, '/cluster/token?action=new', 'POST')[0], 401)
    server.end()
    beside.restart().wait('its port', lambda: ask(beside.volume, '/healthz')[0])
    server.start().wait_ready()
    c.equal('a restart keeps it', key_of(server).keys, first.keys)
    c.equal('both stop cleanly', (beside.end(), server.end()), (0, 0))
    server.host = '127.0.0.2'
    server.use_ports(server.ports)
    server.start().wait('the new address in its file', lambda: [address for address, _ in key_of(server).masters] == [server.full], 30)
    c.equal('a token names only that', run([o.dfs, 'token', 'new', '-master', server.master])[1].count(f'@{server.master}\n'), 1)
    server.abort()


def a_token_has_a_count_and_a_lifetime(c):
    with KeyedCluster(o.dfs, masters=3, servers=0).up() as s:
        token = s.token('storage', '-count=2')
        follower = token.split('@')[0] + '@' + s.followers()[0].master
        first, second = s.join(s.add_server(), token), s.join(s.add_server(), follower)
        s.settled()
        c.equal('both have the key', {key_of(n).keys[0] for n in (first, second)}, {key_of(s[0]).keys[0]})
        c.ok('they store replicas', s.put(b'x', '001'))
        c.ok('the status names them', all(f'{n.volume} joined as storage' in s.dfs_on(s[0], 'status')[1] for n in (first, second)))
        third = outsider(s)
        c.equal('a third is rejected', (exit_of(third, '-join=' + token), key_of(third)), (2, None))
        c.ok('and is told why', 'the token is used up' in third.log_text())
        brief, removed = s.token('-for=5s'), s.token()
        c.equal('dfs token rm', s.dfs_on(s[0], 'token', 'rm', removed)[0], 0)
        time.sleep(6)
        forged = s.token()
        forged = forged[:5] + ('0' if forged[5] != '0' else '1') + forged[6:]
        for what, text in ('an expired token', brief), ('a removed one', removed), ('a changed one', forged), ('no token', 'dfs1.x@y'):
            c.equal(what, (exit_of(third, '-join=' + text), key_of(third)), (2, None))
        c.equal('only those with a token are listed', len(s.machines()), 5)
        first.restart('-join=' + brief)
        s.settled()
        c.ok('a leftover token is ignored, and never logged', all(x[5:69] not in n.log_text() for x in (token, brief) for n in s.everybody()))
        for words in ['new', 'king'], ['new', '-for=0'], ['rm', 'nothing'], ['burn']:
            c.ok(f'dfs token {" ".join(words)} fails', s.dfs_on(s[0], 'token', *words)[0] != 0)


def a_join_that_crashed_is_repeated(c):
    with KeyedCluster(o.dfs, servers=0).up() as s:
        token, node = s.token('storage'), s.add_server()
        s[0].kill()
        node.env = {**node.env, 'DFS_JOIN': token}
        node.start().wait('its key pair', lambda: key_of(node))
        before = pathlib.Path(key_path(node)).read_bytes()
        c.equal('it opens no port while it waits', ask(node.volume, '/status')[0], 0)
        c.equal('it can be stopped meanwhile', node.end(), 0)
        s.up()
        node.kill()
        pathlib.Path(key_path(node)).write_bytes(before)  # as if the response had been lost
        s.up()
        c.equal('the used token finishes the job, and lists the machine once', (bool(key_of(node).keys), len(s.machines())), (True, 2))


def node_tokens_make_three_masters(c):
    with KeyedCluster(o.dfs, masters=1, servers=0).up() as s:
        token, roles = s.token('-count=3'), []
        for i in range(3):
            node = Node(o.dfs, f'joiner{i}', 'server', env=NO_LOCAL_KEY)
            s.extras.append(node)
            node.options.append('-join=' + token)
            node.start().wait('the join', lambda node=node: (k := key_of(node)) and k.keys)
            roles.append(key_of(node.abort()).role)
        c.equal('the roles', roles, ['master', 'master', 'storage'])


def a_node_that_only_stores_restores_its_file(c):
    """No master marks its -mdir as in use.  An empty directory in its place may be a mount point without its disk."""
    with KeyedCluster(o.dfs, masters=1, servers=0).up() as s:
        s.extras.append(node := Node(o.dfs, 'joiner', 'server', env=NO_LOCAL_KEY))
        node.options.append('-join=' + s.token('storage'))
        node.start().wait('its volume server', lambda: ask(node.volume, '/healthz')[0] == 200)
        os.unlink(key_path(node))
        s.wait('the file', lambda: key_of(node))
        os.rename(node.mdir, node.mdir + '.away')
        os.mkdir(node.mdir)
        time.sleep(10)
        c.equal('an empty directory in its place', os.listdir(node.mdir), [])


def a_lost_file_opens_nothing(c):
    with KeyedCluster(o.dfs, masters=3, servers=2).up() as s:
        fid, node, master = s.put(b'kept', '001'), s.volume_nodes[0], s.followers()[0]
        path = pathlib.Path(key_path(node))
        intact = path.read_bytes()
        path.unlink()
        s.wait('a running daemon to restore its file', lambda: key_of(node))
        node.kill()
        for what, content in ('truncated', intact[:40]), ('changed', intact[:70] + bytes([intact[70] ^ 1]) + intact[71:]), ('empty', b''):
            path.write_bytes(content)
            c.equal(f'a file that is {what} stops the start', exit_of(node), 2)
        path.unlink()
        c.equal('so does a missing one', exit_of(node), 2)
        c.ok('which asks for a token', '-join' in node.last_log_text())
        os.unlink(key_path(master.kill()))
        c.equal('a master makes no new key either', (exit_of(master, '-generateKey'), key_of(master)), (2, None))
        s.join(master), s.join(node)
        s.up().converge()
        c.equal('after a token the data is there', node.read(fid), b'kept')
        s.wait('the new key pair of the master', lambda: (master.full, public_key_of(key_of(master).secret)) in key_of(node).masters)


def a_gateway_needs_its_file_too(c):
    with KeyedCluster(o.dfs).up() as s:
        s.extras.append(gateway := S3Gateway(o.dfs, s.masters, env=NO_LOCAL_KEY))
        gateway.start('-join=' + s.token('storage')).wait('its record', lambda: 'dfs.protection' in os.listdir(gateway.data))
        os.unlink(key_path(gateway.kill()))
        c.equal('it does not start, and asks for a token', (exit_of(gateway), '-join' in gateway.last_log_text()), (2, True))
        gateway.start('-join=' + s.token('storage')).wait('the join', lambda: (k := key_of(gateway)) and k.keys)
        c.equal('with one it has the key again', key_of(gateway).keys, [s.same_key()])


def a_second_disk_has_a_copy(c):
    with KeyedCluster(o.dfs, servers=0).up() as s:
        node = s.add_server()
        first, second = node.data, temp_dir()
        node.use_disks({first: 'hdd', second: 'hdd'})
        s.join(node)
        key = s.up().rotate()
        node.kill().use_disks({second: 'hdd'})
        node.data = second
        c.equal('the server starts without its first disk', s.up().same_key(), key)


def a_lost_log_is_listed_again(c):
    with KeyedCluster(o.dfs).up() as s:
        key = s.rotate()
        s[0].kill()
        os.rename(os.path.join(s[0].mdir, 'raft'), os.path.join(s[0].directory, 'lost'))
        c.equal('the key stays', s.up().same_key(), key)
        c.ok('and can be rotated', s.rotate() != key)


def a_stranger_gets_nothing(c):
    with KeyedCluster(o.dfs).up() as s:
        key, listed = s.same_key(), public_key_of(key_of(s.volume_nodes[0]).secret).hex()
        own = public_key_of(os.urandom(32)).hex()
        for path, want in ((f'/cluster/machine/report?process=1&name=x&machine={own}&grant=1', 401), ('/cluster/token?action=new', 401),
                           ('/cluster/key?action=rotate', 401), ('/node/rm?node=127.0.0.1&force=true', 401),
                           (f'/cluster/machine/key?machine={own}&challenge={"0" * 32}', 403), ('/cluster/machine/key?machine=00', 400),
                           ('/cluster/machine/join?request=' + 'ab' * 100, 403), ('/cluster/machine/join?request=' + 'a' * 2001, 403)):
            c.equal(path[:40], ask(s[0].master, path, 'POST')[0], want)
        status, _, body = ask(s[0].master, f'/cluster/machine/key?machine={listed}&challenge={"0" * 32}', 'POST')
        c.equal('the grant of another machine is encrypted', (status, key in body), (200, False))
        stranger = outsider(s).start()
        c.ok('a volume server without a token gets no file', s.holds(lambda: not key_of(stranger), 25))
        stranger.abort()
        c.equal('the list is unchanged', set(s.machines()), {machine_id(n) for n in s.everybody()})
        token = s.token()
        log = b''.join(p.read_bytes() for p in pathlib.Path(s[0].mdir, 'raft').iterdir() if p.name != 'reserve')
        c.equal('the Raft log holds neither key nor token', (key in log, bytes.fromhex(token[5:69]) in log), (False, False))


def a_rejected_token_leaves_no_role(c):
    with KeyedCluster(o.dfs, servers=0).up() as s:
        token = s.token()
        s.dfs_on(s[0], 'token', 'rm', token)
        node = Node(o.dfs, 'late', 'server', ['-master.generateKey'], NO_LOCAL_KEY)
        s.extras.append(node)
        node.options.append('-join=' + token)
        c.ok('the join is rejected, and leaves no file', exit_of(node) != 0 and not key_of(node))
        s.end()
        node.start().wait('the key pair of a join that finds no master', lambda: key_of(node))
        node.abort().options.pop()
        c.ok('the machine then founds a cluster', node.start().wait('a leader', lambda: node.status().get('IsLeader')))


def a_machine_of_another_cluster_is_rejected(c):
    with KeyedCluster(o.dfs).up() as s:
        s.put(b'x', '000')
        other = Node(o.dfs, 'other', 'server', ['-master.generateKey', '-volume.minFreeSpace=0'], NO_LOCAL_KEY)
        s.extras.append(other.start())
        other.wait('a volume', lambda: 'fid' in other.assign())
        other.end()
        os.remove(key_path(other))
        other.options.append('-join=' + s.token())
        for what in 'its Raft log', 'only its data':
            c.ok(f'with {what}', exit_of(other) != 0 and 'another cluster' in other.last_log_text() and not key_of(other))
            c.equal('the token has its use', len(s.machines()), 2)
            other.wipe()
        empty_directory(other.data)
        c.ok('once both are empty it joins', other.start().wait('the key', lambda: (k := key_of(other)) and k.keys))


checks = Checks()
run_cases(checks, [one_machine_needs_no_token, a_token_has_a_count_and_a_lifetime, a_join_that_crashed_is_repeated,
                   node_tokens_make_three_masters, a_node_that_only_stores_restores_its_file, a_lost_file_opens_nothing,
                   a_gateway_needs_its_file_too, a_second_disk_has_a_copy, a_lost_log_is_listed_again, a_stranger_gets_nothing,
                   a_rejected_token_leaves_no_role, a_machine_of_another_cluster_is_rejected], at_once=1)
checks.done()

#!/usr/bin/env python3
"""Volume servers, gateways, mounts and mirrors follow a cluster whose masters and gateways are all replaced, also across their own
restart.  They do not follow it against the operator's will, nor into another cluster.
sim: yes"""
import contextlib
import os
import pathlib
import shutil
import sys
import time
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.backup.mirror import Mirror, status_of
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.network import make_network
from kit.s3.servers import S3Gateway
from kit.security.machines import write_dfs_key
from kit.system import free_port, run, temp_dir
from kit.tcp_proxy import TcpProxy
from kit.wait import eventually

LEARN_S = 8
KEYLESS = ['-generateKey=false']  # otherwise the key alone would keep a daemon from another cluster

o = arguments(__doc__)
checks = Checks()


class MovingCluster(ReplicaCluster):
    """Its volume server keeps its first list of masters."""

    def __init__(self, masters=3, options=()):
        super().__init__(o.dfs, masters, 1, options)

    def write_lists(self):
        kept = {v: v.peers for v in self.volume_nodes if v.peers}
        super().write_lists()
        for server, peers in kept.items():
            server.peers = peers

    def replace_masters(self):
        """Returns the old ones, which are stopped."""
        old = self.nodes[:]
        for _ in old:
            self.add()
        self.start().settled()
        time.sleep(LEARN_S)
        for node in old:
            self.remove(node)
            node.end()
        self.settled()
        time.sleep(LEARN_S)
        return old

    def keep(self, process):
        self.extras.append(process)
        return process

    def create_disk(self, name):
        self.wait('a new disk', lambda: run([o.dfs, 'nbd', 'create', f'-master={self.masters}', '-size=1m', name])[0] == 0)

    def mount(self, env):
        return self.keep(DrivenMount(types.SimpleNamespace(dfs=o.dfs, masters=self.masters), 'home', env))


@contextlib.contextmanager
def cluster_at(node, disk):
    """Another cluster, whose only master has the address of that node."""
    with ReplicaCluster(o.dfs, 1, 1, KEYLESS) as other:
        other[0].use_ports(node.ports)
        other.write_lists()
        MovingCluster.create_disk(other.up(), disk)
        yield other


def serves(gateway, disk):
    return eventually(lambda: not gateway.rejection(disk), 30)


def round_trip(mount, name):
    with contextlib.closing(mount.connect()) as calls:
        calls.connection.settimeout(60)
        calls.write_file(name, name.encode() * 20000)
        return calls.read_file(name) == name.encode() * 20000


def everything_follows(c):
    with MovingCluster() as s:
        server, first_list = s.up().volume_nodes[0], s.masters
        s3 = s.keep(S3Gateway(o.dfs, first_list, ['-partitions=1'])).up()
        s3.client().create_bucket('pail')
        s.create_disk('vm')
        disks = s.keep(nbd.Gateway(o.dfs, first_list)).start()
        old_fs = s.keep(FsGateway(o.dfs, first_list)).up()
        key_file = pathlib.Path(temp_dir(), 'home.key')
        old_fs.must('key', 'new', old_fs.create('home'), f'-keyFile={key_file}')
        key = key_file.read_text()
        blocked = pathlib.Path(temp_dir(), 'file')
        blocked.touch()
        mounts = {'a mount': s.mount({}), 'a mount with a key': s.mount({'MOUNT_KEY_FILE': str(key_file)})}
        homeless = [s.mount({**mount.env, 'XDG_STATE_HOME': str(blocked)}) for mount in mounts.values()]
        for mount in *mounts.values(), *homeless:
            mount.up()
        mirror = s.keep(Mirror(o.dfs, first_list)).start('-keep=1h', '-every=10s')
        mirror.next_point()
        guest = disks.attach('vm')
        c.equal('nothing is stored while the lists are right', list(pathlib.Path(server.data).glob('dfs.masters')), [])

        new_fs = s.keep(FsGateway(o.dfs, first_list)).start()
        s.replace_masters()
        old_fs.end()

        def check(c, guest, name):
            guest.write(0, name.encode() * 4096)
            guest.flush()
            c.equal('the disk', guest.read(0, 4096), name.encode() * 4096)
            c.equal('S3', s3.wait_serving().client().put('pail', name, b'x').status, 200)
            for what, mount in mounts.items():
                c.ok(what, round_trip(mount, f'{name} of {what}'))
            c.ok('the mirror', mirror.next_point())

        check(c.named('while running'), guest, 'a')
        current = [node.full for node in s.nodes]
        c.ok('the status says what to write for the volume server',
             'outdated list of masters' in (status := status_of(s)) and all(x in status for x in current), status)
        c.ok('so does the log of a gateway', disks.says(f'none of the masters {first_list} belongs to the cluster any more', 1))
        c.ok('a mount names its key file',
             mounts['a mount with a key'].says(f"'{key_file}' names none of the running gateways; if they are retired, write "
                                               f'`gateways = 127.0.0.1:{new_fs.peer_port}`', 30))
        c.equal('which is unchanged', key_file.read_text(), key)
        c.ok('a mount that cannot store the masters says so', homeless[0].says('cannot store the addresses of the masters', 1))
        c.ok('or the gateways', homeless[1].says(f"into the key file '{key_file}'", 1))
        c.ok('both go on working', round_trip(homeless[0], 'first') and round_trip(homeless[1], 'second'))

        guest.close()
        for process in *homeless, *mounts.values(), mirror, s3, disks, new_fs, *s.everybody():
            process.abort()
        for process in server, s3, new_fs, disks:
            process.start()
        mirror.start('-keep=1h', '-every=10s')
        time.sleep(LEARN_S)  # the masters come last
        s.up()
        for mount in mounts.values():
            mount.up()
        check(c.named('after a restart of everything'), disks.attach('vm'), 'b')

        server.end()
        server.peers = current
        s.up().wait('the end of the note', lambda: 'outdated list' not in status_of(s))
        c.ok('with the right list, the file is removed', eventually(lambda: not pathlib.Path(server.data, 'dfs.masters').exists()))


def another_cluster_at_a_retired_address(c):
    with MovingCluster(3, KEYLESS) as s:
        server = s.up().volume_nodes[0]
        s.create_disk('vm')
        gateway = s.keep(nbd.Gateway(o.dfs, s.masters)).start()
        with cluster_at(s.replace_masters()[0], 'other') as other:
            time.sleep(70)
            c.ok('a running gateway stays', serves(gateway, 'vm') and gateway.rejection('other'))
            server.restart()
            c.ok('so do a gateway and a volume server that restart', serves(gateway.restart(), 'vm') and gateway.rejection('other'))
            c.ok('the server has not joined the other cluster', server.volume in s.leader().nodes() and server.volume not in other[0].nodes())

            gateway.kill()
            with nbd.Gateway(o.dfs, other.masters) as copy:
                shutil.copytree(gateway.data, copy.data)
                c.ok('a copy of its directory with another list uses that list', serves(copy.start(), 'other'))

            for node in s.everybody():
                node.kill()
            c.ok('if its cluster is gone, as after a restore, a start uses the given list', serves(gateway.start(), 'other'))
            server.peers = [other[0].full]
            for path in pathlib.Path(server.data).iterdir():
                if path.is_file() and path.name != 'dfs.masters':
                    path.unlink()
            for node in s.nodes:
                node.start()
            s.leader()
            server.start()
            c.ok('a directory that is moved to another cluster stays there', eventually(lambda: server.volume in other[0].nodes()))
            c.ok('and forgets the old one', eventually(lambda: not pathlib.Path(server.data, 'dfs.masters').exists()))


def a_mount_does_without_its_damaged_file(c):
    with MovingCluster(1) as s:
        first, key_file, home = s.keep(FsGateway(o.dfs, s.up().masters)).up(), pathlib.Path(temp_dir(), 'home.key'), temp_dir()
        first.must('key', 'new', first.create('home'), f'-keyFile={key_file}')
        s.keep(FsGateway(o.dfs, s.masters)).up()
        env = {'MOUNT_KEY_FILE': str(key_file), 'XDG_STATE_HOME': home}
        (mount := s.mount(env)).up()
        path, = s.wait('the file', lambda: [x for x in pathlib.Path(home).rglob('gateways-*') if not x.suffix])
        intact = path.read_bytes()
        for fault, content in (('zeros', bytes(len(intact))), ('junk', b'\xa7,\xff:\n' * 8), ('a truncation', intact[:8]),
                               ('another port', f'127.0.0.1:{free_port()}\n'.encode())):
            mount.abort()
            path.write_bytes(content)
            (mount := s.mount(env)).up()
            c.ok(fault, round_trip(mount, fault))


def a_load_balancer_that_is_pointed_elsewhere(c):
    with MovingCluster(3, KEYLESS) as s, MovingCluster(1, KEYLESS) as restored:
        s.up().create_disk('vm')
        restored.up().create_disk('restored')
        port = free_port()
        balancer = TcpProxy(('127.0.0.1', port), ('127.0.0.1', s[0].port))
        gateway = s.keep(nbd.Gateway(o.dfs, f'127.0.0.1:{port}')).start()
        stored = pathlib.Path(gateway.data, 'dfs.masters')
        routes = [line.split()[1] for line in s.wait('the file', lambda: stored.exists() and stored.read_text()).splitlines()[2:]]
        c.equal('the master behind it is reached only through it', sorted(routes), sorted([gateway.masters, s[1].full, s[2].full]))
        gateway.kill()
        balancer.to = '127.0.0.1', restored[0].port
        c.ok('the next start uses the new cluster, although the old one runs', serves(gateway.start(), 'restored'))
        c.ok('and forgets the old one', eventually(lambda: not stored.exists()))


def masters_behind_nat(c):
    with make_network() as network, MovingCluster(0) as s:
        for _ in range(3):
            network.connect(s.add(network.new_host()))
        s.volume_nodes[0].peers = [node.full for node in s.nodes]
        s.up().create_disk('vm')
        ports = [free_port() for _ in range(2)]
        for port, node in zip(ports, s.nodes):
            TcpProxy((f'{network.NET}1', port), (node.host, node.port))
        gateway = s.keep(nbd.Gateway(o.dfs, ','.join(f'{network.NET}1:{port}' for port in ports), unix=True))
        write_dfs_key(f'{gateway.data}/dfs.key', [s[0].key_file.key()])
        gateway.host = network.new_host()
        network.connect(gateway)
        for node in s.nodes:
            network.cut(gateway, node)
        c.ok('a gateway works through the mapped ports', serves(gateway.start(), 'vm'))
        time.sleep(LEARN_S)
        c.ok('it uses no address that it cannot reach', 'the masters are now' not in gateway.log_text())
        s[0].kill()
        s.leader()
        c.ok('and fails over between the ports', serves(gateway.restart(), 'vm'))


run_cases(checks, [everything_follows, another_cluster_at_a_retired_address, a_load_balancer_that_is_pointed_elsewhere, masters_behind_nat,
                   a_mount_does_without_its_damaged_file])
checks.done()

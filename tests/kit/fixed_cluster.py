"""Three `dfs server` nodes with a cluster key, at addresses that never change, because the Raft log of a fixture names them."""
import os
import pathlib
import shutil
import struct
import time

from kit.client import BINARY, ask, json_of
from kit.cluster import Cluster
from kit.nbd import Gateway
from kit.s3.servers import S3Gateway
from kit.system import preload, run, temp_dir
from kit.tokens import write_toml

OPTIONS = ['-master.volumeSizeLimitMB=64', '-master.growth=1', '-volume.max=50', '-volume.zeroAheadMB=0', '-volume.minFreeSpace=0']
MASTER_PORT, VOLUME_PORT, GRPC_OFFSET = 7333, 7080, 100
NET, PORTS = '127.184.0.', [MASTER_PORT, VOLUME_PORT, MASTER_PORT + GRPC_OFFSET, VOLUME_PORT + GRPC_OFFSET]


def copy_of_fixture(fixture):
    return pathlib.Path(shutil.copytree(fixture, pathlib.Path(temp_dir(), 'fixture')))


def clock_of_fixture(written_s):
    """An environment in which the fixture is an hour old, so that its retained deletes have not expired."""
    path = pathlib.Path(temp_dir(), 'clock')
    path.write_bytes(struct.pack('q', written_s + 3600 - int(time.time())))
    return {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(path)}


class FixedCluster(Cluster):
    """`root` has cluster.key and the directories n1, n2 and n3; each of those has `m` for the master and `data` for the volumes."""

    def __init__(self, dfs, root, env=None, options=()):
        super().__init__(dfs, 0, 'server', [*OPTIONS, *options], env)
        os.chmod(root / 'cluster.key', 0o600)  # git does not keep the mode
        security = {'cluster': {'key_file': str(root / 'cluster.key')}, 'guard': {'white_list': '127.0.0.0/8'}}
        for i in (1, 2, 3):
            node = self.add(f'{NET}{i}')
            node.use_ports(PORTS)
            self.security = '-security=' + write_toml(node.directory, security)
            node.options.append(self.security)
            node.mdir, node.data = str(root / node.name / 'm'), str(root / node.name / 'data')
        self.write_lists()

    def tool(self, name, *words):
        """(exit status, output)."""
        return run([self.dfs, *name.split(), '-master=' + self.masters, self.security, *words], env=self.env)

    def s3_gateway(self, *options):
        """A stopped gateway that has the cluster key, as do the commands that are run through it."""
        gateway = S3Gateway(self.dfs, self.masters, [self.security, *options], self.env)
        gateway.command = lambda *words: run([self.dfs, *words, '-master=' + self.masters, self.security], env=self.env)
        return gateway

    def nbd_gateway(self, *options):
        """A stopped gateway that has the cluster key."""
        return Gateway(self.dfs, self.masters, [self.security, *options], self.env)

    def healthy(self):
        self.settled()
        self.wait('a status of 0', lambda: self.tool('status')[0] == 0)
        return self

    def sets(self):
        return self.wait('the replica sets', lambda: self.leader().get('/vol/sets').get('Sets'))

    def replicas(self, fid):
        found = json_of(ask(self[0].master, '/dir/lookup?volumeId=' + fid.split(',')[0])[2])
        return sorted(x['url'] for x in found.get('locations') or [])

    def read(self, fid):
        """The text or the status of each replica."""
        responses = (ask(url, '/' + fid) for url in self.replicas(fid))
        return [body.decode() if status == 200 else status for status, _, body in responses]

    def change(self, fid, text):
        """Writes the text, or deletes the file for None."""
        request = ('DELETE',) if text is None else ('PUT', text.encode(), BINARY)
        self.wait(f'a change of {fid}', lambda: any(ask(url, '/' + fid, *request)[0] in (201, 202, 204) for url in self.replicas(fid)[:1]))

    def new_fid(self, query):
        return self.wait('an id', lambda: self[0].assign(query).get('fid'))

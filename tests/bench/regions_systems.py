"""The clusters that regions.py compares, and the client of their blobs."""
import contextlib
import dataclasses
import json
import os
import pathlib
import shutil
import ssl
import tempfile
import types

from production_systems import BUCKET, S3_PORT, System
from regions_network import SUBNET
from kit import nbd
from kit.client import BINARY, Client, NoResponse
from kit.s3.client import Client as S3Client
from kit.system import run, weed_binary
from s3_servers import KEY

CLIENT_SITES = 'ab'


@dataclasses.dataclass
class Layout:
    servers: str  # the site of each `server`, which has a master
    volume_servers: str
    replication: str
    round_trip_ms: int
    has_gateways: bool = True  # and dfs then has keys and TLS


class Blobs:
    """A client for one thread, which keeps its connections.  It asks the master of its site, and names that site in each assign."""

    def __init__(self, cluster, site):
        self.cluster, self.site, self.connections = cluster, site, {}

    def call(self, address, method, path, body=None, headers=None):
        """Returns the body, and the headers that pass the response's token on."""
        if address not in self.connections:
            self.connections[address] = Client(address, tls=self.cluster.tls)
            self.cluster.callback(self.connections[address].close)
        try:
            status, received, content = self.connections[address](method, path, body, headers)
        except NoResponse:  # a server closes a connection that was idle during the turns of the other loads
            status, received, content = self.connections[address](method, path, body, headers)
        if status >= 300:
            raise RuntimeError(f'{method} {address}{path}: {status} {content[:200]}')
        return content, {name: value for name, value in received.items() if name == 'authorization'}

    def ask_master(self, path):
        return self.call(self.cluster.master_of(self.cluster.server_in(self.site)), 'GET', path)

    def write(self, data, query=''):
        text, token = self.ask_master(f'/dir/assign?dataCenter={self.site}&{query}')
        assigned = json.loads(text)
        self.call(assigned['url'], 'PUT', '/' + assigned['fid'], data, {**BINARY, **token})
        return assigned['fid']

    def read(self, fid):
        text, token = self.ask_master(f'/dir/lookup?volumeId={fid.partition(",")[0]}&fileId={fid}&read=yes')
        nearest = max(json.loads(text)['locations'], key=lambda location: location.get('dataCenter') == self.site)
        return self.call(nearest['url'], 'GET', '/' + fid, None, token)[0]


class Cluster(System):
    """It has hosts of its own.  start() does not wait, so that two clusters can start together."""
    tls = None

    def __init__(self, wan, layout, options):
        machines = [wan.new_host(site) for site in layout.servers + layout.volume_servers]
        super().__init__(types.SimpleNamespace(machines=machines), options)
        self.callback(shutil.rmtree, self.home, ignore_errors=True)
        self.wan, self.layout, self.nodes = wan, layout, machines[:len(layout.servers)]
        self.masters = self.env['DFS_MASTER'] = ','.join(map(self.master_of, self.nodes))

    def port(self, _machine, default):
        return default

    def master_of(self, machine):
        return f'{machine.host}:{self.port(machine, 9333)}'

    def server_in(self, site):
        return next(machine for machine in self.nodes if machine.site == site)

    def new_directory(self):
        return pathlib.Path(tempfile.mkdtemp(dir=self.home))

    def start(self):
        self.directories = [self.new_directory() for _ in self.site.machines]
        for machine, directory in zip(self.site.machines, self.directories):
            common = [f'-ip={machine.host}', f'-ip.bind={machine.host}', f'-dir={directory}', f'-dataCenter={machine.site}']
            if machine in self.nodes:
                self.serve(machine, *self.server_command(machine), *common, '-volume.max=100', '-master.volumeSizeLimitMB=1024',
                           f'-master.peers={self.masters}', f'-master.defaultReplication={self.layout.replication}')
            else:
                self.serve(machine, *self.volume_command(machine), *common, '-max=100', f'-master={self.masters}')

    def start_gateway(self, machine):
        """For a system whose `server` has none."""

    def wait_for_response(self, what, test):
        def responds():
            with contextlib.suppress(NoResponse, RuntimeError):
                return test()
        self.wait(f'{what} of {self.name}', responds)

    def wait_ready(self):
        blobs = Blobs(self, 'a')
        self.wait_for_response('the servers', lambda: blobs.ask_master('/dir/status')[0].count(b'"PublicUrl"') == len(self.hosts))
        self.wait_for_response('the volumes', lambda: blobs.ask_master('/vol/grow?count=6'))
        for site in CLIENT_SITES:
            if self.layout.has_gateways and site in self.layout.servers:
                self.start_gateway(self.server_in(site))
                self.wait(f'S3 of {self.name}', lambda site=site: self.stores_objects(site))

    def leader_site(self):
        leader = json.loads(Blobs(self, 'a').ask_master('/cluster/status')[0]).get('Leader', '')
        return next((machine.site for machine in self.nodes if leader.startswith(machine.host + ':')), None)

    def s3_client(self, site='a'):
        machine = self.server_in(site)
        return self.enter_context(S3Client(f'{machine.host}:{self.port(machine, S3_PORT)}', KEY, self.tls))

    def wait_for_object(self, site, key):
        s3 = self.s3_client(site)
        self.wait(f'the object {key}', lambda: s3.head(BUCKET, key).status == 200)


class Dfs(Cluster):
    """The leader and the holders are in site a."""
    name = 'dfs'

    def start(self):
        if self.layout.has_gateways:
            self.command(self.dfs, 'key', 'new')
            self.command(self.dfs, 'cert', ','.join(self.hosts + [client.host for client in self.wan.clients.values()]))
            self.tls = ssl.create_default_context(cafile=self.home / 'tls/ca.crt')
            self.tls.load_cert_chain(self.home / 'tls/node.crt', self.home / 'tls/node.key')
        super().start()

    def server_command(self, _machine):
        argv = [self.dfs, 'server', f'-whiteList={SUBNET}']
        if self.layout.has_gateways:
            argv += [f'-volume.journalDir={self.new_directory()}', '-fs', '-fs.holderDataCenter=a', '-s3', '-s3.holderDataCenter=a',
                     '-s3.cert.file=tls/node.crt', '-s3.key.file=tls/node.key']
        return argv

    def volume_command(self, _machine):
        return [self.dfs, 'volume', f'-whiteList={SUBNET}', f'-journalDir={self.new_directory()}']

    def wait_ready(self):
        def is_led_from_a():
            if self.leader_site() != 'a':
                self.command(self.dfs, 'cluster', 'transfer', self.master_of(self.nodes[0]))
            return self.leader_site() == 'a'
        if not self.layout.has_gateways:
            self.share_generated_key(self.directories[0])
        self.wait_for_response('the leader', is_led_from_a)
        super().wait_ready()

    def start_client(self, site, command, *words):
        argv = [*self.wan.clients[site].wrap, self.dfs, command, f'-dataCenter={site}', *words]
        self.clients.append(self.spawn(f'{command}{len(self.clients)}', argv))

    def create_file_system(self):
        self.command(self.dfs, 'fs', 'create', 'team')
        self.command(self.dfs, 'fs', 'key', 'new', 'team')

    def mount(self, site, *options):
        point = self.new_directory()
        self.callback(run, ['umount', '--lazy', point])
        self.start_client(site, 'mount', '-foreground', *options, 'team', point)
        self.wait('the mount', point.is_mount)
        return point

    def new_disk(self, site):
        """Returns an NBD client."""
        directory = self.new_directory()
        name, path = f'vm{len(self.clients)}', directory / 'socket'
        self.command(self.dfs, 'nbd', 'create', name, '-size=64g')
        self.start_client(site, 'nbd', f'-master={self.masters}', f'-dir={directory}', f'-unix={path}')
        self.wait_for_socket(path)
        return self.enter_context(nbd.Client(os.fspath(path), name))


class Seaweedfs(Cluster):
    name = 'SeaweedFS'

    def port(self, machine, default):
        """The nodes share /tmp, where SeaweedFS names its Unix sockets after their ports."""
        return default + machine.number

    def server_command(self, machine):
        return [weed_binary(), f'-logdir={self.home}', 'server', '-master.telemetry=false', '-master.electionTimeout=2s',
                f'-master.port={self.port(machine, 9333)}', f'-volume.port={self.port(machine, 8080)}']

    def start_gateway(self, machine):
        """A filer exits if another one is starting, so they start in turn."""
        self.serve(machine, weed_binary(), f'-logdir={self.home}', 'filer', f'-ip={machine.host}', f'-ip.bind={machine.host}',
                   f'-port={self.port(machine, 8888)}', f'-master={self.masters}', f'-dataCenter={machine.site}',
                   f'-defaultStoreDir={self.new_directory()}', '-s3', f'-s3.port={self.port(machine, S3_PORT)}',
                   f'-s3.dataCenter={machine.site}', '-s3.port.iceberg=0', '-s3.port.lance=0')

    def volume_command(self, machine):
        return [weed_binary(), f'-logdir={self.home}', 'volume', f'-port={self.port(machine, 8080)}']


SYSTEMS = {'dfs': Dfs, 'seaweedfs': Seaweedfs}


@contextlib.contextmanager
def clusters(wan, layout, options):
    """Yields the selected systems, all running.  The delay is set first, because TCP would take its growth for congestion."""
    wan.set_round_trip(layout.round_trip_ms)
    with contextlib.ExitStack() as stack:
        running = [stack.enter_context(SYSTEMS[name](wan, layout, options)) for name in options.systems]
        for cluster in running:
            cluster.start()
        for cluster in running:
            cluster.wait_ready()
        yield running

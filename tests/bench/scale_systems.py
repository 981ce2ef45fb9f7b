"""The systems that scale.py compares.  Each keeps three replicas, except MinIO, and has its masters on the first three nodes.
join() starts further nodes."""
import pathlib
import time

import production_systems as production
from production_site import MIB
from production_systems import S3_PORT
from s3_servers import program
from scale_site import REPLICAS
from shared_mounts import MOOSEFS
from kit.system import run, weed_binary

MASTER_COUNT = 3


class Cluster(production.System):
    parts = ()
    can_grow = True

    def __init__(self, site, options):
        super().__init__(site, options)
        self.joined = []
        self.masters = ','.join(self.master_address(i) for i in range(MASTER_COUNT))
        self.env['DFS_MASTER'] = self.masters

    def master_address(self, number):
        return f'{self.hosts[number]}:9333'

    def prepare(self):
        pass

    def join(self, machines):
        if not self.joined:
            self.prepare()
        for machine in machines:
            self.start_node(len(self.joined), machine)
            self.joined.append(machine)
        self.wait('the nodes', self.has_all_nodes)

    def mount(self, client, argv, name):
        point = pathlib.Path(self.home, name)
        point.mkdir()
        self.callback(run, ['umount', '--lazy', point])
        self.clients.append(self.spawn('mount-' + name, [*client.wrap, *argv, point]))
        self.wait('the mount', point.is_mount)
        return point


class Dfs(Cluster):
    """As docs/deployment.md sets it up, with both gateways on every node."""
    parts = 'keyed', 'mount', 'disk', 's3', 'blob'
    has_tls = True

    def prepare(self):
        self.env.update(self.site.clock_environment())
        self.command(self.dfs, 'key', 'new')
        clients = [*self.site.clients, self.site.fast_client]
        self.command(self.dfs, 'cert', ','.join([self.site.client_host, *self.hosts, *(client.host for client in clients)]))

    def start_node(self, number, machine):
        role = ['-master=false', f'-volume.master={self.masters}']
        if number < MASTER_COUNT:
            role = [f'-master.dir={machine.ssd}/master', f'-master.peers={self.masters}', '-master.defaultReplication=002',
                    '-master.minReplicas=majority']
        # The disks' own tests would run before the hardware is limited.
        verdicts = f'-volume.diskReads={self.site.read_verdict}', f'-volume.diskFlushes={self.site.flush_verdict}'
        self.serve(machine, self.dfs, 'server', f'-ip={machine.host}', f'-dir={machine.data}', *role, f'-whiteList={self.site.subnet}',
                   f'-volume.journalDir={machine.ssd}/journal', *verdicts,
                   '-fs', '-s3', f'-s3.port={S3_PORT}', '-s3.cert.file=tls/node.crt', '-s3.key.file=tls/node.key',
                   *self.node_options(machine))

    def node_options(self, _machine: object) -> list[str]:
        return self.options.server_option

    def has_all_nodes(self):
        return run([self.dfs, 'node', 'ls'], cwd=self.home, env=self.env)[1].count(':8080') >= len(self.joined)

    def mount_command(self, is_keyed):
        self.command(self.dfs, 'fs', 'create', 'team')
        argv = [self.dfs, 'mount', '-foreground', *self.options.mount_option]
        if is_keyed:
            self.command(self.dfs, 'fs', 'key', 'new', 'team')
            argv.append('-keyFile=team.key')
        return [*argv, 'team']

    def write_first_file(self, _client, path):
        path.write_bytes(bytes(range(256)) * (MIB // 256))


class Baseline(Dfs):
    def __init__(self, site, options):
        super().__init__(site, options)
        self.dfs = options.baseline


class Seaweedfs(Cluster, production.Seaweedfs):
    """One filer, and an S3 gateway on each node.  The nodes share /tmp, where SeaweedFS names its Unix sockets after their ports."""
    parts = 's3', 'blob'

    def master_address(self, number):
        return f'{self.hosts[number]}:{9333 + number}'

    def start_node(self, number, machine):
        weed, here = [weed_binary(), f'-logdir={machine.ssd}'], [f'-ip={machine.host}', f'-ip.bind={machine.host}']
        if number < MASTER_COUNT:
            self.serve(machine, *weed, 'master', *here, f'-port={9333 + number}', f'-mdir={machine.ssd}', f'-peers={self.masters}',
                       '-defaultReplication=002', '-telemetry=false')
        self.serve(machine, *weed, 'volume', *here, f'-port={8080 + number}', f'-dir={machine.data}', '-max=100', f'-mserver={self.masters}')
        if 's3' not in self.parts:
            return
        if number == 0:
            self.serve(machine, *weed, 'filer', *here, f'-master={self.masters}', f'-defaultStoreDir={machine.ssd}')
        self.serve(machine, *weed, 's3', f'-ip.bind={machine.host}', f'-filer={self.hosts[0]}:8888', '-port.iceberg=0', '-port.lance=0',
                   f'-localSocket={machine.ssd}/s3.sock')

    def has_all_nodes(self):
        return self.ask_master('/dir/status').count('"PublicUrl"') >= len(self.joined)


class SeaweedfsFsync(production.DurableSeaweedfs, Seaweedfs):
    parts = ('blob',)


class Minio(Cluster, production.Minio):
    """With TLS and its default erasure code."""
    parts = ('s3',)
    can_grow = False

    def join(self, machines):
        self.joined = machines
        self.start()

    def writes_to_all_drives(self):
        return all(self.stores_objects(node) for node in range(len(self.joined)))


class Moosefs(Cluster, production.Moosefs):
    parts = ('mount',)
    REGISTRATION_S = 12  # a new master withholds space from its clients for ten seconds

    def prepare(self):
        first = self.site.machines[0]
        (first.ssd / 'metadata.mfs').write_text('MFSM NEW')
        (first.ssd / 'exports').write_text('* / rw,alldirs,admin,maproot=0:0\n')
        self.start_daemon(first, 'mfsmaster', EXPORTS_FILENAME=first.ssd / 'exports')
        self.wait('the master', lambda: self.servers[first][0].listens(9421))

    def start_node(self, _number, machine):
        (machine.ssd / 'disks').write_text(f'{machine.data}\n')
        self.start_daemon(machine, 'mfschunkserver', MASTER_HOST=self.hosts[0], HDD_CONF_FILENAME=machine.ssd / 'disks', HDD_TEST_SPEED=0)

    def has_all_nodes(self):
        time.sleep(self.REGISTRATION_S)
        return True

    def mount_command(self, _is_keyed):
        return production.Moosefs.mount_command(self)

    def write_first_file(self, client, path):
        self.command(*client.wrap, program(MOOSEFS / 'bin/mfssetgoal'), REPLICAS, path.parent)
        path.write_bytes(bytes(MIB))


class MoosefsFsync(Moosefs):
    flushes = True


SYSTEMS = {'dfs': Dfs, 'baseline': Baseline, 'moosefs-fsync': MoosefsFsync, 'moosefs': Moosefs, 'seaweedfs-fsync': SeaweedfsFsync,
           'seaweedfs': Seaweedfs, 'minio': Minio}

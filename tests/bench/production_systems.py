"""The systems that production.py compares, each on the three machines of a Testbed.  None of them calls home."""
import contextlib
import functools
import os
import pathlib
import re
import shutil
import socket
import ssl
import time

from production_site import MIB, NODES, command
from kit.client import NoResponse
from kit.keys import write_private
from kit.process import Process
from kit.s3.client import Client
from kit.system import run, temp_dir, weed_binary
from kit.wait import wait_for
from s3_servers import ENVIRONMENT, KEY, program
from shared_mounts import MOOSEFS

S3_PORT = 8333
BUCKET = 'bench'
START_S = 60
MINIO_RECONNECT_S = 2
MINIO_ENVIRONMENT = {'MINIO_ROOT_USER': KEY.id, 'MINIO_ROOT_PASSWORD': KEY.secret, 'MINIO_UPDATE': 'off', 'MINIO_CALLHOME_ENABLE': 'off',
                     'MINIO_BROWSER': 'off'}
DISK_TESTS_S = 6  # after its start, dfs measures each disk three times


class System(contextlib.ExitStack):
    """A subclass provides start(), and mount_command() if it has a file system.  Leaving the context ends all its processes."""
    has_tls = False
    flushes = True  # before it acknowledges a write
    benchmark_options = ()  # of `dfs benchmark`
    uses_arrays = True
    mount_names = 'ab'
    disk_used_mib = 0  # by loads that need new parts of a disk

    def __init__(self, site, options):
        super().__init__()
        self.site, self.options, self.dfs = site, options, options.dfs
        self.home = pathlib.Path(temp_dir('dfs-bench-'))
        self.hosts = [machine.host for machine in site.machines]
        self.masters = ','.join(f'{host}:9333' for host in self.hosts)
        self.env = {**ENVIRONMENT, 'DFS_MASTER': self.masters, 'AWS_EC2_METADATA_DISABLED': 'true', 'HOME': str(self.home)}
        self.env['XDG_STATE_HOME'] = str(self.home / 'state')  # dfs must not expect the disks of the system before it
        self.env['OPENSSL_CONF'] = os.devnull  # a system's own choice of curves can make the handshakes several times as expensive
        self.servers = {machine: [] for machine in site.machines}
        self.clients = []  # mounts and NBD gateways
        self.prepared = set()  # the data that loads have stored for each other

    def command(self, *argv):
        return command(*argv, cwd=self.home, env=self.env)

    def succeeds(self, *argv):
        return run(argv, START_S, self.home, self.env)[0] == 0

    def sharing_options(self, disk: str) -> list[str]:
        """With these, several jobs may write to a disk of dfs.  A baseline of 0.8.0 or earlier needs none."""
        return [f'-sharedDisks={disk}'] if '-sharedDisks' in self.command(self.dfs, 'nbd', '-help') else []

    def share_generated_key(self, master_dir: os.PathLike) -> None:
        """For masters without configured keys: commands use that master's file, and later daemons a token.  0.8.0 has neither."""
        if self.succeeds(self.dfs, 'help', 'token'):
            self.env['DFS_KEY_PATH'] = os.path.join(master_dir, 'dfs.key')
            self.wait('the cluster key', lambda: self.succeeds(self.dfs, 'key', 'status'))
            self.env['DFS_JOIN'] = re.search(r'dfs1\.\S+', self.command(self.dfs, 'token', 'new', 'storage', '-count=100', '-for=24h'))[0]

    def spawn(self, name, argv):
        process = Process([str(x) for x in argv], self.home, name, self.env)
        self.callback(process.abort)
        return process

    def serve(self, machine, *argv):
        self.servers[machine].append(self.spawn(machine.host, [*machine.wrap, *argv]))

    def server_processes(self):
        return [process for processes in self.servers.values() for process in processes]

    def wait(self, what, test):
        def is_ready():
            for process in self.server_processes() + self.clients:
                process.must_live()
            return test()
        wait_for(what, is_ready, START_S, lambda: self.server_processes()[0].last_log_text()[-2000:])

    def wait_for_socket(self, path):
        """The file exists a moment before the gateway listens."""
        def accepts():
            with socket.socket(socket.AF_UNIX) as probe:
                return probe.connect_ex(os.fspath(path)) == 0
        self.wait('the NBD gateway', accepts)

    def peak_mib(self):
        """The peak resident memory of the node that has needed most."""
        return max(sum(process.rss_mb() for process in processes) for processes in self.servers.values())

    def create_certificates(self):
        self.command(self.dfs, 'cert', ','.join([*self.hosts, self.site.client_host]))

    def s3_client(self, node=0):
        tls = ssl.create_default_context(cafile=self.home / 'tls/ca.crt') if self.has_tls else None
        return Client(f'{self.hosts[node]}:{S3_PORT}', KEY, tls)

    def stores_objects(self, node=0):
        with contextlib.suppress(NoResponse, OSError), self.s3_client(node) as s3:
            return s3.put(BUCKET).status in (200, 409) and s3.put(BUCKET, 'first', bytes(200000)).status == 200
        return False

    @functools.cached_property
    def s3_url(self):
        self.wait('the S3 service', self.stores_objects)
        return f'{"https" if self.has_tls else "http"}://{self.hosts[0]}:{S3_PORT}'

    @functools.cached_property
    def mounts(self):
        """The mount points of one file system."""
        argv = self.mount_command()
        points = [self.home / name for name in self.mount_names]
        for point in points:
            point.mkdir()
            self.callback(run, ['umount', '--lazy', point])
            self.clients.append(self.spawn('mount-' + point.name, [*argv, point]))
            self.wait('the mount', point.is_mount)
        self.write_first_file(points[0])
        return points

    def write_first_file(self, point):
        (point / 'first').write_bytes(os.urandom(8 * MIB))


class Dfs(System):
    """As docs/deployment.md sets it up, but without -volume.journalDir."""
    has_tls = True

    def node_options(self, _machine):
        return self.options.server_option

    def master_dir(self, machine) -> pathlib.Path:
        return machine.ssd / 'master'

    def start_node(self, machine):
        self.started_at = time.monotonic()
        tls = ['-s3.cert.file=tls/node.crt', '-s3.key.file=tls/node.key'] if self.has_tls else []
        self.serve(machine, self.dfs, 'server', f'-ip={machine.host}', f'-ip.bind={machine.host}', f'-dir={machine.data}',
                   f'-whiteList={self.site.subnet}', f'-master.dir={self.master_dir(machine)}', f'-master.peers={self.masters}',
                   '-master.defaultReplication=002', '-master.minReplicas=majority', '-s3', f'-s3.port={S3_PORT}', '-fs', *tls,
                   *self.node_options(machine))

    def is_healthy(self):
        return self.succeeds(self.dfs, 'status')

    def start(self):
        if self.has_tls:
            self.command(self.dfs, 'key', 'new')
            self.create_certificates()
        for machine in self.site.machines:
            self.master_dir(machine).mkdir(exist_ok=True)
            self.start_node(machine)
        if not self.has_tls:
            self.share_generated_key(self.master_dir(self.site.machines[0]))
        self.wait('the cluster', lambda: self.is_healthy() and self.command(self.dfs, 'node', 'ls').count(':8080') >= NODES)
        if self.uses_arrays:
            self.wait('the verdicts on the arrays', self.knows_arrays)

    def knows_arrays(self) -> bool:
        time.sleep(max(0, self.started_at + DISK_TESTS_S - time.monotonic()))
        return len(re.findall(r'"Reads": ?"slow"', self.command(self.dfs, 'disk', 'ls', '-json'))) >= NODES

    def replace_array(self, machine):
        self.servers[machine].pop().end()
        machine.format_array()
        self.start_node(machine)

    def mount_command(self):
        argv = [self.dfs, 'mount', '-foreground', *self.options.mount_option]
        self.command(self.dfs, 'fs', 'create', 'team')
        if self.has_tls:
            self.command(self.dfs, 'fs', 'key', 'new', 'team')
            argv.append('-keyFile=team.key')
        return [*argv, 'team']

    @functools.cached_property
    def disk_url(self):
        url = 'nbd://127.0.0.1/vm'
        self.command(self.dfs, 'nbd', 'create', 'vm', '-size=64g')
        self.start_disk_gateway()
        self.wait('the disk', lambda: self.succeeds('nbdinfo', url))
        return url

    def start_disk_gateway(self) -> None:
        self.clients.append(self.spawn('nbd', [self.dfs, 'nbd', f'-master={self.masters}', '-dir=gateway', *self.sharing_options('vm')]))


class DfsFast(Dfs):
    uses_arrays = False


class DfsDefault(Dfs):
    """The README's three nodes, without S3 and NBD."""
    has_tls = uses_arrays = False

    def master_dir(self, machine) -> pathlib.Path:
        return machine.data

    def start_node(self, machine) -> None:
        self.serve(machine, self.dfs, 'server', f'-dir={machine.data}', '-fs', f'-master.peers={self.masters}', *self.node_options(machine))


class DfsJournal(Dfs):
    def node_options(self, machine):
        directory = machine.ssd / 'journal'
        directory.mkdir(exist_ok=True)
        return [f'-volume.journalDir={directory}', *super().node_options(machine)]


class DfsPlain(DfsJournal):
    has_tls = False


class Baseline(Dfs):
    def __init__(self, site, options):
        super().__init__(site, options)
        self.dfs = options.baseline

    def node_options(self, _machine):
        return []

    def knows_arrays(self) -> bool:
        return True  # release 0.4.0 shows no verdicts


class BaselineJournal(DfsJournal, Baseline):
    pass


class Minio(System):
    has_tls = True

    def start(self):
        self.create_certificates()
        (self.home / 'certs/CAs').mkdir(parents=True)
        for ours, theirs in ('ca.crt', 'CAs/ca.crt'), ('node.crt', 'public.crt'), ('node.key', 'private.key'):
            shutil.copy(self.home / 'tls' / ours, self.home / 'certs' / theirs)
        self.env.update(MINIO_ENVIRONMENT, MINIO_CI_CD='1')
        drives = [f'https://{machine.host}:{S3_PORT}{machine.data}' for machine in self.site.machines]
        for machine in self.site.machines:
            self.serve(machine, program('minio'), 'server', '--quiet', '--certs-dir=certs', f'--address={machine.host}:{S3_PORT}', *drives)
        self.wait('all drives', self.writes_to_all_drives)
        self.wait('all nodes', lambda: all(self.stores_objects(node) for node in range(NODES)))
        # Within a second of its start, a node may reconnect its drive, which discards the temporary files of uploads.  They would fail
        # with 400 IncompleteBody.
        time.sleep(MINIO_RECONNECT_S)

    def writes_to_all_drives(self):
        return self.stores_objects() and all((machine.data / BUCKET / 'first').exists() for machine in self.site.machines)


class DurableSeaweedfs(System):
    """What gives a SeaweedFS the guarantees of dfs, for blobs: TLS on all ports, and `fsync=true` in each write."""
    has_tls = flushes = True
    benchmark_options = ('-fsync',)

    def __init__(self, site, options):
        super().__init__(site, options)
        self.create_certificates()
        ca = f'ca = "{self.home}/tls/ca.crt"\n'
        pair = f'cert = "{self.home}/tls/node.crt"\nkey = "{self.home}/tls/node.key"\n'
        sections = {'grpc': ca, **{f'grpc.{name}': pair for name in ('client', 'master', 'volume')},
                    'https.client': f'enabled = true\n{pair}{ca}', **{f'https.{name}': pair for name in ('master', 'volume')}}
        write_private(str(self.home / 'security.toml'), ''.join(f'[{name}]\n{lines}' for name, lines in sections.items()))


class Seaweedfs(System):
    flushes = False

    def ask_master(self, path):
        url = f'{"https" if self.has_tls else "http"}://{self.hosts[0]}:9333{path}'
        return run(['curl', '-sm2', *['--cacert', str(self.home / 'tls/ca.crt')] * self.has_tls, url])[1]

    def start(self):
        # The nodes share /tmp, where SeaweedFS names its Unix sockets after their ports.
        self.masters = ','.join(f'{host}:{9333 + i}' for i, host in enumerate(self.hosts))
        for i, machine in enumerate(self.site.machines):
            s3 = ['-s3', '-s3.port.iceberg=0', '-s3.port.lance=0'] if i == 0 and not self.has_tls else []
            self.serve(machine, weed_binary(), f'-logdir={machine.ssd}', 'server', f'-ip={machine.host}', f'-ip.bind={machine.host}',
                       f'-dir={machine.data}', f'-master.dir={machine.ssd}', f'-master.peers={self.masters}',
                       '-master.defaultReplication=002', '-master.telemetry=false', '-master.electionTimeout=2s', '-volume.max=100',
                       '-master.volumeSizeLimitMB=1024', f'-master.port={9333 + i}', f'-volume.port={8080 + i}', *s3)
        self.wait('the cluster', lambda: '"fid"' in self.ask_master('/dir/assign'))


class SeaweedfsFsync(DurableSeaweedfs, Seaweedfs):
    pass


class Moosefs(System):
    flushes = False

    def start_daemon(self, machine, name, **settings):
        if name == 'mfschunkserver':
            settings['HDD_FSYNC_BEFORE_CLOSE'] = int(self.flushes)
        settings.update(WORKING_USER='root', WORKING_GROUP='root', NICE_LEVEL=0, DATA_PATH=machine.ssd)
        path = machine.ssd / f'{name}.cfg'
        path.write_text(''.join(f'{key} = {value}\n' for key, value in settings.items()))
        self.serve(machine, program(MOOSEFS / 'sbin' / name), '-f', '-c', path, 'start')

    def start(self):
        first = self.site.machines[0]
        (first.ssd / 'metadata.mfs').write_text('MFSM NEW')
        (first.ssd / 'exports').write_text('* / rw,alldirs,admin,maproot=0:0\n')
        self.start_daemon(first, 'mfsmaster', EXPORTS_FILENAME=first.ssd / 'exports')
        self.wait('the master', lambda: self.servers[first][0].listens(9421))
        for machine in self.site.machines:
            (machine.ssd / 'disks').write_text(f'{machine.data}\n')
            self.start_daemon(machine, 'mfschunkserver', MASTER_HOST=first.host, BIND_HOST=machine.host, CSSERV_LISTEN_HOST=machine.host,
                              HDD_CONF_FILENAME=machine.ssd / 'disks')

    def mount_command(self):
        return [MOOSEFS / 'bin/mfsmount', '-f', '-H', self.hosts[0], '-o', 'mfsnice=0']

    def write_first_file(self, point):
        def has_all_replicas():
            (point / 'first').unlink(missing_ok=True)
            (point / 'first').write_bytes(bytes(MIB))
            return f'copy {NODES}:' in self.command(MOOSEFS / 'bin/mfsfileinfo', point / 'first')
        self.command(MOOSEFS / 'bin/mfssetgoal', NODES, point)
        self.wait('free space', lambda: os.statvfs(point).f_bavail > 0)
        self.wait('all chunk servers', has_all_replicas)


class MoosefsFsync(Moosefs):
    flushes = True


SYSTEMS = {'dfs-journal': DfsJournal, 'baseline-journal': BaselineJournal, 'minio': Minio,
           'moosefs-fsync': MoosefsFsync, 'moosefs': Moosefs, 'seaweedfs-fsync': SeaweedfsFsync, 'seaweedfs': Seaweedfs,
           'dfs': Dfs, 'baseline': Baseline, 'dfs-fast': DfsFast, 'dfs-plain': DfsPlain}

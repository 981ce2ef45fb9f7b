"""The systems that large_writes.py compares.  Those on three nodes are production.py's."""
import os
import pathlib
import shutil

import production_systems as systems
import rados
from production_site import MIB, Machine, command
from production_systems import S3_PORT, System
from kit.system import temp_dir, weed_binary

LOCAL = '127.0.0.1'
CEPH_PORT = 6800


class OneNode:
    """Takes the place of a Testbed, and of its only machine."""
    wrap = ()

    def __init__(self, host: str) -> None:
        home = pathlib.Path(temp_dir('dfs-bench-'))
        self.host, self.data, self.ssd, self.machines = host, home / 'data', home / 'ssd', [self]

    def erase(self, _uses_arrays: bool) -> None:
        for directory in self.data, self.ssd:
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
        self.settle()

    def settle(self) -> None:
        command('sync', '--file-system', self.data)

    def evict(self) -> None:
        self.settle()
        Machine.evict(self)


def server_options(node: OneNode) -> list[str]:
    return ['server', f'-ip={LOCAL}', f'-ip.bind={LOCAL}', f'-dir={node.data}', f'-master.dir={node.ssd}']


class Dfs(systems.Dfs):
    has_tls = False

    def start(self) -> None:
        self.serve(self.site, self.dfs, *server_options(self.site), '-s3', f'-s3.port={S3_PORT}', '-fs', '-nbd')
        self.wait('the server', self.is_healthy)

    def start_disk_gateway(self) -> None:
        pass  # the server has one


class Seaweedfs(systems.Seaweedfs):
    def start(self) -> None:
        self.serve(self.site, weed_binary(), f'-logdir={self.site.ssd}', *server_options(self.site), '-master.peers=none',
                   '-master.telemetry=false', '-volume.max=100', '-master.volumeSizeLimitMB=2048')
        self.wait('the server', lambda: '"fid"' in self.ask_master('/dir/assign'))


class Minio(System):
    def start(self) -> None:
        self.env.update(systems.MINIO_ENVIRONMENT)
        self.serve(self.site, systems.program('minio'), 'server', '--quiet', '--certs-dir=certs', f'--address={LOCAL}:{S3_PORT}',
                   self.site.data)


class Ceph(System):
    def start(self) -> None:
        self.ceph = self.enter_context(rados.Ceph(str(self.site.data), CEPH_PORT))
        self.servers[self.site] = self.ceph.running


class Nbdkit(System):
    """It flushes every write, as dfs does, and its image is new."""
    disk_url = f'nbd://{LOCAL}'

    def start(self) -> None:
        image = self.site.data / 'image'
        command('fallocate', '-l', '8g', image)
        self.serve(self.site, systems.program('nbdkit'), '--foreground', '--ipaddr', LOCAL, '--filter=fua', 'file', image, 'cache=none',
                   'fuamode=force')
        self.wait('nbdkit', lambda: self.succeeds('nbdinfo', self.disk_url))


class Moosefs(systems.Moosefs):
    def write_first_file(self, point: pathlib.Path) -> None:
        self.command(systems.MOOSEFS / 'bin/mfssetgoal', 1, point)
        self.wait('free space', lambda: os.statvfs(point).f_bavail > 0)
        (point / 'first').write_bytes(bytes(MIB))


class Floor(System):
    def start(self) -> None:
        self.has_tls = len(self.hosts) > 1
        if self.has_tls:
            self.command(self.dfs, 'key', 'new')
            self.create_certificates()
        self.masters = f'{self.hosts[0]}:{S3_PORT}'
        self.s3_url = f'{"https" if self.has_tls else "http"}://{self.masters}'
        for machine in self.site.machines:
            self.serve(machine, os.path.join(self.options.build, 'tests/bench/write_floor'), S3_PORT, machine.data / 'data', machine.host,
                       *(x for x in self.hosts if x != machine.host))
        self.wait('the floor', lambda: all(x.listens(S3_PORT) for x in self.server_processes()))


ON_ONE_NODE = {'dfs': Dfs, 'baseline': Dfs, 'SeaweedFS': Seaweedfs, 'MinIO': Minio, 'Ceph': Ceph, 'nbdkit': Nbdkit, 'MooseFS': Moosefs,
               'floor': Floor}
ON_THREE_NODES = {'dfs': systems.DfsJournal, 'baseline': systems.DfsJournal, 'SeaweedFS': systems.SeaweedfsFsync, 'MinIO': systems.Minio,
                  'floor': Floor}

"""The rows of production.py, in the order in which they run, with their targets."""
import collections
import dataclasses

import production_loads as loads
from production_site import KIB, MIB

MB = 1000000
WRITE_HOPS = 3  # from the client, and to two peers
DFS = 'dfs', 'baseline', 'dfs-journal', 'baseline-journal', 'dfs-fast', 'dfs-plain', 'dfs-undeferred'
PEERS = {'blob': ('seaweedfs',), 's3': ('minio', 'seaweedfs'), 'mount': ('moosefs',)}

Target = collections.namedtuple('Target', 'system factor peer')
DEFERRING_PAYS = Target('dfs-journal', 2, 'dfs-undeferred')


@dataclasses.dataclass
class Row:
    name: str
    title: str
    load: object  # a function of production_loads
    arguments: tuple = ()
    targets: tuple = ()
    is_optional: bool = False  # it runs only on request
    # For production_floors:
    limit: str = None
    size: int = 0
    clients: int = 1
    hops: int = 0
    has_md5: bool = False

    def possible_systems(self):
        if self.load is loads.rebuild:
            return set(DFS) - {'dfs-fast'}
        return {*DFS, *PEERS.get(self.name.partition('-')[0], ())}

    def default_systems(self):
        systems = {'dfs', 'baseline'}
        for target in self.targets:
            systems |= {target.system, target.peer}
            if target.system == 'dfs-journal':
                systems.add('dfs-fast')  # its floor
                systems.add('baseline-journal')
        return systems


def put_row(name, title, size, clients, *targets):
    return Row(name, title, loads.s3_put, (size, clients), targets, is_optional=not targets, limit='flush', size=size, clients=clients,
               hops=WRITE_HOPS, has_md5=True)


ROWS = [
    Row('blob-write-1k', 'blob write 1 KB, 16 clients', loads.blob_write, (KIB,), [Target('dfs', 0.7, 'seaweedfs')],
        limit='flush', size=KIB, clients=16, hops=WRITE_HOPS),
    Row('blob-write-1m', 'blob write 1 MB, 16 clients', loads.blob_write, (MB,), [Target('dfs', 1.3, 'seaweedfs')],
        limit='write', size=MB, hops=WRITE_HOPS),
    Row('blob-read-1m', 'blob read 1 MB, 16 clients, from disk', loads.blob_read, (MB,),
        [Target('dfs', 0.9, 'seaweedfs'), Target('dfs-plain', 1.2, 'seaweedfs')], limit='read', size=MB, hops=1),
    Row('s3-get-4m-cold', 'S3 GET 4 MiB, 16 clients, from disk', loads.s3_get_cold, (4 * MIB,), [Target('dfs', 1.3, 'minio')],
        limit='read', size=4 * MIB, hops=1),
    Row('s3-get-4m', 'S3 GET 4 MiB, 8 clients, repeated', loads.s3_get_repeated, (4 * MIB, 8), [Target('dfs', 2, 'minio')],
        size=4 * MIB, hops=1),
    Row('s3-get-4k', 'S3 GET 4 KiB, 64 clients, repeated', loads.s3_get_repeated, (4 * KIB, 64), is_optional=True),
    put_row('s3-put-4k-1', 'S3 PUT 4 KiB, 1 client', 4 * KIB, 1, Target('dfs-journal', 2, 'minio')),
    put_row('s3-put-256k-1', 'S3 PUT 256 KiB, 1 client', 256 * KIB, 1, Target('dfs-journal', 1.2, 'minio')),
    put_row('s3-put-256k-16', 'S3 PUT 256 KiB, 16 clients', 256 * KIB, 16),
    put_row('s3-put-4k-64', 'S3 PUT 4 KiB, 64 clients', 4 * KIB, 64, Target('dfs', 6, 'minio')),
    put_row('s3-put-4m', 'S3 PUT 4 MiB, 8 clients', 4 * MIB, 8, Target('dfs', 1.2, 'minio')),
    Row('mount-tar', 'mount, `tar x`, files', loads.untar, targets=[Target('dfs-journal', 1, 'moosefs')]),
    Row('mount-read-tree', 'mount, read that tree on another mount, files', loads.read_tree, is_optional=True),
    Row('mount-rm', 'mount, `rm -r`, files', loads.remove_tree, targets=[Target('dfs-journal', 0.8, 'dfs-fast')]),
    Row('mount-write', 'mount, write 1 MiB', loads.file_write, targets=[Target('dfs', 1.1, 'moosefs')],
        limit='write', size=MIB, hops=WRITE_HOPS),
    Row('mount-read', 'mount, read 1 MiB, from disk', loads.file_read, targets=[Target('dfs', 1.3, 'moosefs')],
        limit='read', size=MIB, hops=1),
    Row('mount-random', 'mount, random read 4 KiB, 16 processes, from disk', loads.file_read_random,
        targets=[Target('dfs', 1.5, 'moosefs')], limit='random', size=4 * KIB, hops=1),
    Row('mount-32k', 'mount, create a file of 32 KiB', loads.create_files, (32 * KIB,), [DEFERRING_PAYS], is_optional=True),
    Row('mount-fsync', 'mount, write 4 KiB and `fsync`', loads.file_fsync, targets=[Target('dfs-journal', 3, 'moosefs'), DEFERRING_PAYS]),
    Row('disk-write', 'disk, write 1 MiB', loads.disk_write, is_optional=True),
    Row('disk-read', 'disk, read 1 MiB, from disk', loads.disk_read, is_optional=True),
    Row('disk-flush', 'disk, write 4 KiB and flush', loads.disk_flush, targets=[Target('dfs-journal', 0.8, 'dfs-fast')]),
    Row('mixed', 'mixed load', loads.mixed),
    Row('rebuild', 'mixed load during a rebuild', loads.rebuild),
]

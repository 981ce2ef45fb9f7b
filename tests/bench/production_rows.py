"""The rows of production.py, in the order in which they run, with their targets."""
import collections
import dataclasses

import production_loads as loads
from production_site import KIB, MIB

MB = 1000000
WRITE_HOPS = 3  # from the client, and to two peers
DFS = 'dfs', 'baseline', 'dfs-journal', 'baseline-journal', 'dfs-fast', 'dfs-plain'
PEERS = {'blob': ('seaweedfs-fsync', 'seaweedfs'), 's3': ('minio', 'seaweedfs'), 'mount': ('moosefs-fsync', 'moosefs')}

DEPLOYED = 'dfs-journal'  # what docs/deployment.md builds
LARGE_ROWS = 'blob-write-1m', 'blob-read-1m', 's3-get-4m-cold', 's3-get-4m', 's3-put-4m', 'mount-write', 'mount-read'
# These wait for the journal, so they also run without an SSD, and on the SSD alone.
JOURNAL_ROWS = 's3-put-4k-1', 'mount-tar', 'mount-rm', 'mount-fsync', 'disk-flush'

Setup = collections.namedtuple('Setup', 'name title rows')  # without `rows`, all run by default
PLAIN = Setup('plain', 'Plain disks', ())
CONTROLLER = Setup('controller', 'Behind a controller', (*LARGE_ROWS, 'blob-read-new', 'mount-tar', 'mount-read-tree', 'mount-random'))
SETUPS = PLAIN, CONTROLLER
# What `make figures` measures.  The rows behind a controller have their usual systems, and plain disks keep only their worst comparison.
PUBLISHED_ROWS = *CONTROLLER.rows, 's3-put-4k-64', 'mount-fsync', 'mixed', 'rebuild'
PUBLISHED_PLAIN = {'dfs-plain': ('mount-read-tree',), 'moosefs': ('mount-read-tree',)}

Target = collections.namedtuple('Target', 'system factor peer')  # without a factor, it is only a comparison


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

    def peers(self) -> set[str]:
        """The other stores that its targets name."""
        return {target.peer for target in self.targets} - set(DFS)

    def possible_systems(self):
        if self.load is loads.rebuild:
            return set(DFS) - {'dfs-fast'}
        return {*DFS, *PEERS.get(self.name.partition('-')[0], ())}

    def default_systems(self, setup: Setup) -> set[str]:
        systems = {DEPLOYED, 'baseline-journal'}
        for target in self.targets:
            if setup is PLAIN or target is self.targets[0] or (target.system == DEPLOYED and target.peer not in DFS):
                systems |= {target.system, target.peer}
        if setup is PLAIN and self.name in JOURNAL_ROWS:
            systems |= {'dfs', 'baseline', 'dfs-fast'}
        return systems


def against(peer, factor=None, equal_factor=None, plain_factor=None):
    """dfs meets the peer's default and its variant with the closest guarantees.  The default also meets dfs without certificates."""
    return [Target(DEPLOYED, factor, peer), Target(DEPLOYED, equal_factor, f'{peer}-fsync'), Target('dfs-plain', plain_factor, peer)]


def put_row(name, title, size, clients, *targets):
    return Row(name, title, loads.s3_put, (size, clients), targets, is_optional=not targets, limit='flush', size=size, clients=clients,
               hops=WRITE_HOPS, has_md5=True)


ROWS = [
    Row('blob-write-1k', 'blob write 1 KB, 16 clients', loads.blob_write, (KIB,), against('seaweedfs', 0.7),
        limit='flush', size=KIB, clients=16, hops=WRITE_HOPS),
    Row('blob-write-1m', 'blob write 1 MB, 16 clients', loads.blob_write, (MB,), against('seaweedfs', 1.4, equal_factor=2),
        limit='write', size=MB, hops=WRITE_HOPS),
    Row('blob-read-1m', 'blob read 1 MB, 16 clients, from disk', loads.blob_read, (MB,),
        against('seaweedfs', 1, plain_factor=1.2), limit='read', size=MB, hops=1),
    Row('blob-read-new', 'blob read 1 MB, 16 clients, just written', loads.blob_read_new, (MB,), against('seaweedfs'),
        size=MB, hops=1),
    Row('s3-get-4m-cold', 'S3 GET 4 MiB, 16 clients, from disk', loads.s3_get_cold, (4 * MIB,), [Target(DEPLOYED, 1.6, 'minio')],
        limit='read', size=4 * MIB, hops=1),
    Row('s3-get-4m', 'S3 GET 4 MiB, 8 clients, repeated', loads.s3_get_repeated, (4 * MIB, 8), [Target(DEPLOYED, 1.8, 'minio')],
        size=4 * MIB, hops=1),
    Row('s3-get-4k', 'S3 GET 4 KiB, 64 clients, repeated', loads.s3_get_repeated, (4 * KIB, 64), is_optional=True),
    put_row('s3-put-4k-1', 'S3 PUT 4 KiB, 1 client', 4 * KIB, 1, Target(DEPLOYED, 2, 'minio')),
    put_row('s3-put-256k-1', 'S3 PUT 256 KiB, 1 client', 256 * KIB, 1, Target(DEPLOYED, 1.2, 'minio')),
    put_row('s3-put-256k-16', 'S3 PUT 256 KiB, 16 clients', 256 * KIB, 16),
    put_row('s3-put-4k-64', 'S3 PUT 4 KiB, 64 clients', 4 * KIB, 64, Target(DEPLOYED, 6, 'minio')),
    put_row('s3-put-4m', 'S3 PUT 4 MiB, 8 clients', 4 * MIB, 8, Target(DEPLOYED, 1.3, 'minio')),
    Row('mount-tar', 'mount, `tar x`, files', loads.untar, targets=against('moosefs', 1)),
    Row('mount-read-tree', 'mount, read that tree on another mount, files', loads.read_tree, targets=against('moosefs', 8, plain_factor=8)),
    Row('mount-rm', 'mount, `rm -r`, files', loads.remove_tree, targets=[Target(DEPLOYED, 0.8, 'dfs-fast')]),
    Row('mount-write', 'mount, write 1 MiB', loads.file_write, targets=against('moosefs', 1),
        limit='write', size=MIB, hops=WRITE_HOPS),
    Row('mount-read', 'mount, read 1 MiB, from disk', loads.file_read, targets=against('moosefs', 1.8),
        limit='read', size=MIB, hops=1),
    Row('mount-random', 'mount, random read 4 KiB, 16 processes, from disk', loads.file_read_random,
        targets=against('moosefs', 2), limit='random', size=4 * KIB, hops=1),
    Row('mount-32k', 'mount, create a file of 32 KiB', loads.create_files, (32 * KIB,), is_optional=True),
    Row('mount-fsync', 'mount, write 4 KiB and `fsync`', loads.file_fsync, targets=against('moosefs', 3)),
    Row('disk-write', 'disk, write 1 MiB', loads.disk_write, is_optional=True),
    Row('disk-read', 'disk, read 1 MiB, from disk', loads.disk_read, is_optional=True),
    Row('disk-flush', 'disk, write 4 KiB and flush', loads.disk_flush, targets=[Target(DEPLOYED, 0.8, 'dfs-fast')]),
    Row('mixed', 'mixed load', loads.mixed),
    Row('rebuild', 'mixed load during a rebuild', loads.rebuild),
]

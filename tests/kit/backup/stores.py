"""A bucket, a file system and a virtual disk behind one interface, in a simulated cluster that is backed up."""
import contextlib

from kit import simulation
from kit.backup.mirror import Mirror
from kit.cluster import ReplicaCluster
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.nbd import WRITE, Disks, Gateway
from kit.purge import purge_trash
from kit.s3.needles import stored_needles
from kit.s3.servers import S3Gateway
from kit.system import run

ITEM_BYTES = 4096


class Bucket:
    """Its items are objects with long keys."""
    collection, label = 's3', "partition 's3/0'"

    def __init__(self, dfs, masters, stack):
        self.gateway = stack.enter_context(S3Gateway(dfs, masters, ['-partitions=1']).up())
        self.s3 = self.gateway.client()

    def create(self):
        self.s3.create_bucket('photos')

    @staticmethod
    def key(number):
        return f'{number:06}'.ljust(900, 'k')

    def write(self, numbers):
        for number in numbers:
            self.s3.put('photos', self.key(number), content_of(number)).must()

    def read(self, number):
        return self.s3.get('photos', self.key(number)).body

    def remove(self, numbers):
        self.s3.delete_many('photos', [self.key(x) for x in numbers]).must()
        purge_trash(self.gateway.dfs, self.gateway.masters, 's3://photos')


class FileSystem:
    collection, label = 'fs', "partition 'fs/"

    def __init__(self, dfs, masters, stack):
        self.dfs, self.masters, self.gateway = dfs, masters, stack.enter_context(FsGateway(dfs, masters).up())

    def create(self):
        self.gateway.create('team')

    @contextlib.contextmanager
    def mounted(self):
        mount = DrivenMount(self.gateway, 'team', {})
        try:
            mount.up()
            with contextlib.closing(mount.connect()) as calls:
                yield calls
        finally:
            mount.abort()

    def write(self, numbers):
        with self.mounted() as calls:
            for number in numbers:
                calls.write_file(str(number), content_of(number) * 5)  # too long for a row

    def read(self, number):
        with self.mounted() as calls:
            return calls.read_file(str(number))[:ITEM_BYTES]


class Disk:
    """Its items are blocks, of which no two are adjacent."""
    collection, label = 'dfs-data', "disk 'vm'"

    def __init__(self, dfs, masters, stack):
        self.disks, self.gateway = Disks(dfs, masters), stack.enter_context(Gateway(dfs, masters).start())

    def create(self):
        self.disks.create('vm', '1g')

    def write(self, numbers):
        with self.gateway.attach('vm') as disk:
            for number in numbers:
                disk.await_replies(127)
                disk.submit(WRITE, 2 * number * ITEM_BYTES, data=content_of(number))
            disk.await_replies(0)

    def read(self, number):
        with self.gateway.attach('vm') as disk:
            return disk.read(2 * number * ITEM_BYTES, ITEM_BYTES)


def content_of(number):
    return f'item {number:010} '.encode() * (ITEM_BYTES // 16)


class BackedUpStore(contextlib.ExitStack):
    """A cluster with one server, the `store` in it, and its `mirror`, which run() updates once."""

    def __init__(self, dfs, mode, kind):
        super().__init__()
        self.dfs, self.mode, self.kind = dfs, mode, kind

    def __enter__(self):
        with contextlib.ExitStack() as on_error:
            on_error.push(self)
            self.cluster = self.enter_context(ReplicaCluster(self.dfs, servers=1, server_options=['-undoDays=0']))
            self.server = self.cluster.volume_nodes[0]
            self.disk = simulation.disk_at(self.server.data)
            self.cluster.up()
            self.mirror = self.enter_context(Mirror(self.dfs, self.cluster.masters))
            self.cache = self.mirror.path / 'dfs.checked'
            self.store = self.kind(self.dfs, self.cluster.masters, self)
            self.store.create()
            on_error.pop_all()
        return self

    def run(self, *options, dfs=None):
        """(exit status, output)"""
        return run(self.mode.command_line(dfs or self.dfs, self.cluster.masters, self.mirror.path)[:-1] + [*options, self.mirror.path])

    def must(self, *options):
        return self.mirror.must(*self.mode.options, *options)

    def cost_of(self, action):
        """The bytes that the server reads meanwhile."""
        self.disk.set_capacity(0, 1 << 30)
        before = self.disk.read_bytes()
        action()
        cost = self.disk.read_bytes() - before
        self.disk.set_capacity(0, 0)
        return cost

    def full_cost(self):
        """That of a run without the cache."""
        self.cache.unlink()
        return self.cost_of(self.must)

    def cost_of_one_change(self, first_number):
        """The least of three runs, because a compaction may fall into one."""
        costs = []
        for number in range(first_number, first_number + 3):
            self.store.write([number])
            costs.append(self.cost_of(self.must))
        return min(costs)

    def lose(self, number):
        """Deletes the needles that have this item, behind the gateway's back."""
        fids = [x for x in stored_needles(self.server, self.kind.collection) if content_of(number) in self.server.read(x)]
        assert fids and all(self.server.delete(x) == 202 for x in fids), fids

    def reports_loss(self, c, what):
        status, text = self.run()
        c.ok(what, status == 1 and 'NOT complete' in text and self.kind.label in text and 'missing' in text, text)

    def restored(self, numbers):
        """Whether a cluster from the backup has these items."""
        with self.mirror.restored() as cluster, contextlib.ExitStack() as stack:
            store = self.kind(self.dfs, cluster.masters, stack)
            return all(store.read(x) == content_of(x) for x in numbers)

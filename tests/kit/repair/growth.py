"""Clusters whose servers have disks of their own, and the figures of the replicas that move between them."""
import contextlib
import os
import random
import time

from kit import simulation
from kit.client import metric
from kit.cluster import ReplicaCluster
from kit.system import run, small_disk

KIB, MIB = 1 << 10, 1 << 20
FILE_BYTES = 120 * KIB  # after a larger write, a server preallocates some MiB


class GrowingCluster(ReplicaCluster):
    """Starts without volume servers.  Each disk is a file system of its own, which needs root."""

    def __init__(self, dfs, masters=1, master_options=(), server_options=()):
        super().__init__(dfs, masters, 0, master_options, ['-max=400', *server_options])
        self.mounts, self.volume_count = contextlib.ExitStack(), 0

    def __exit__(self, *exception):
        super().__exit__(*exception)
        self.mounts.close()

    def grow(self, servers, disks=1, size='100g', rack='r1'):
        """Starts further servers and returns them.  Their `drives` are the disks of the simulation.  These are large, so that what
        tiny volumes preallocate does not distort their fullness."""
        added = [self.add_server(rack) for _ in range(servers)]
        for node in added:
            paths = [os.path.realpath(self.mounts.enter_context(small_disk(size))) for _ in range(disks)]
            node.use_disks(dict.fromkeys(paths, 'hdd'))
            node.drives = [simulation.disk_at(path) for path in paths if simulation.ACTIVE]
        for node in self.nodes + added:
            if not node.running:
                node.start()
        self.settled()
        self.wait('the new servers', lambda: all(node.is_loaded() for node in added))
        time.sleep(1)  # they report their replica sets
        return added

    def fill(self, sizes, replication='002', query=''):
        """Creates a volume of each size, in a collection of its own.  Returns {fid: data}."""
        files, data = {}, random.Random(self.volume_count).randbytes(FILE_BYTES)
        for size in sizes:
            self.volume_count += 1
            contents = [data[:size - at] for at in range(0, size, FILE_BYTES)]
            fids = self.put_together(contents, replication, f'collection=c{self.volume_count}&{query}')
            files.update(zip(fids, contents))
        time.sleep(2)  # the heartbeats report the sizes
        self.converge()
        return files

    def tool(self, *words):
        """(exit status, output)."""
        return run([self.dfs, *map(str, words), '-master=' + self.masters], timeout=3600)

    def stored(self):
        """{running server: the bytes of its volume files}."""
        return {node: sum(path.stat().st_size for path in node.dats().values()) for node in self.servers()}

    def fullest_over_mean(self):
        sizes = self.stored().values()
        return max(sizes) * len(sizes) / sum(sizes)

    def received_bytes(self):
        """Of all running servers, for backfills and comparisons."""
        return sum(metric(node.volume, 'dfs_volume_mend_received_bytes_total') for node in self.servers())

    def backfills(self):
        """How many the running servers have completed."""
        return sum(metric(node.volume, 'dfs_volume_mend_fills_total') for node in self.servers())

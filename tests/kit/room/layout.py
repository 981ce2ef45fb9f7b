"""A cluster whose shape is drawn at random, and a computation of what it can place that is independent of the masters'."""
import contextlib
import pathlib
import random
import shutil
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from kit.cluster import Cluster
from kit.full_store import MIB
from kit.nbd import Registers
from kit.system import json_in, run, small_disk

VOLUME_BYTES = 4 * MIB
TOTAL_MIB, SMALLEST_MIB, OTHER_TYPE_MIB = 96, 24, 256
RESERVE_DIVISOR = 8  # of disks as small as these
REPAIR_DELAY_S = 5
MASTER_OPTIONS = [f'-volumeSizeLimitMB={VOLUME_BYTES // MIB}', '-pulseSeconds=1']
SERVER_OPTIONS = ['-max=200', '-pulseSeconds=1', '-loops=1', '-zeroAheadMB=0']


def spread(sizes: Sequence[int], copies: int) -> int:
    """The most that can be stored if each byte needs that many different bins."""
    ordered = sorted(sizes, reverse=True)
    return min(sum(ordered[skipped:]) // (copies - skipped) for skipped in range(copies))


def free_bytes(server: Any) -> int:
    """Above the reserve."""
    usage = shutil.disk_usage(server.data)
    return max(0, usage.free - usage.total // RESERVE_DIVISOR)


class Shape(NamedTuple):
    servers: list[tuple[str, int]]  # the rack of each, and its size in MiB
    replication: str = '000'
    disk_type: str = 'hdd'
    has_hot_type: bool = False  # each hdd has an ssd of a third of its size beside it
    foreign_share: float = 0  # each disk is so much larger, and another program's file takes that
    repair_delay_s: int = REPAIR_DELAY_S  # for so long, the masters expect a server back


def copies_of(replication: str) -> int:
    return 1 + sum(map(int, replication))


def draw_shape(rng: random.Random) -> Shape:
    count = rng.choice([*range(1, 10), 1, 2, 3, 4, 4, 5])
    rack_count = rng.randint(1, 3)
    racks = [f'r{rng.randrange(rack_count)}' for _ in range(count)]
    in_one_rack = [f'00{n}' for n in (0, 1, 2) if n < max(map(racks.count, racks))]
    across_racks = [f'0{n}0' for n in (1, 2) if n < len(set(racks))]
    replication = rng.choice(in_one_rack + in_one_rack[2:] + across_racks)
    disk_type = rng.choice(['hdd', 'hdd', 'ssd'])
    least_mib = max(SMALLEST_MIB, TOTAL_MIB * (copies_of(replication) + 1) // 2 // count)
    return Shape([(rack, int(least_mib * rng.choice([1, 1, 1.2, 1.5, 2]))) for rack in racks], replication, disk_type)


class ShapedCluster(Cluster):
    """One master and its volume servers.  Each server's `data` is a file system of the type `disk_type`.  If that is
    ssd, it also has a larger hdd."""

    def __init__(self, dfs: str, shape: Shape) -> None:
        self.shape, self.replication, self.disk_type, self.has_hot_type, foreign_share, repair_delay_s = shape
        self.copies = copies_of(self.replication)
        options = [*MASTER_OPTIONS, f'-defaultReplication={self.replication}', f'-repairDelay={repair_delay_s}s']
        super().__init__(dfs, 1, 'master', options, None, SERVER_OPTIONS)
        self.mounts = contextlib.ExitStack()
        self.capacities: dict[str, int] = {}
        for rack, size_mib in self.shape:
            server = self.add_server(rack)
            foreign_mib = int(size_mib * foreign_share)
            server.data = self.mounts.enter_context(small_disk(f'{size_mib + foreign_mib}m'))
            if foreign_mib:
                pathlib.Path(server.data, 'foreign').write_bytes(b'x' * foreign_mib * MIB)
            if self.has_hot_type:
                server.use_disks({server.data: 'hdd', self.mounts.enter_context(small_disk(f'{size_mib // 3}m')): 'ssd'})
            if self.disk_type == 'ssd':
                server.use_disks({self.mounts.enter_context(small_disk(f'{OTHER_TYPE_MIB}m')): 'hdd', server.data: 'ssd'})

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        self.mounts.close()

    def up(self) -> ShapedCluster:
        super().up()
        self.capacities = {server.name: free_bytes(server) for server in self.volume_nodes}
        return self

    def tool(self, *words: str) -> tuple[int, str]:
        return run([self.dfs, *words, '-master=' + self.masters])

    def must(self, *words: str) -> str:
        status, output = self.tool(*words)
        assert status == 0, (words, output, self.describe())
        return output

    def describe(self) -> str:
        free = [round(free_bytes(server) / MIB, 1) for server in self.volume_nodes]
        return f"the servers have {free} MiB above their reserves\n{self.describe_volumes()}\n{self.tool('status')[1]}"

    def describe_volumes(self) -> str:
        """The MiB that each replica takes."""
        def sizes(server: Any) -> str:
            return ' '.join(f'{p.stem}:{p.stat().st_blocks / 2048:.1f}' for _, p in sorted(server.dats().items()))
        return '\n'.join(f'{server}: {sizes(server)}' for server in self.volume_nodes)

    def placeable_bytes(self, servers: Sequence[Any], size_of: Callable[[Any], int]) -> int:
        racks = [[size_of(x) for x in servers if x.rack == rack] for rack in sorted({x.rack for x in servers})]
        if self.replication[1] != '0':
            return spread([sum(rack) for rack in racks], self.copies)
        return sum(spread(rack, self.copies) for rack in racks)

    def capacity_of(self, server: Any) -> int:
        return self.capacities[server.name]

    def stored_bytes(self) -> int:
        """All that is on the disks, counting one replica."""
        hot = [path for server in self.volume_nodes for path in server.directories() if self.has_hot_type and path != server.data]
        stored = sum(self.capacity_of(server) - free_bytes(server) for server in self.volume_nodes)
        return (stored + sum(shutil.disk_usage(path).used for path in hot)) // self.copies

    def reported_bytes(self, collection: str) -> int:
        """Release 0.5.0 has one figure for all collections."""
        row, = (x for x in json_in(self.must('collection', 'ls', '-json'))['Collections'] if x.get('Collection') == collection)
        if 'RoomBytes' in row:
            return int(row['RoomBytes'])
        return int(Registers(self).must('list').get('roomBytes', 0))

"""A small store in daily use: its data is overwritten by day, and has a snapshot and a recovery point made each night.

    with SmallStore(o.dfs, 'tmpfs', '128m').up() as s, Usage(s, [DiskData, FileData], fill=0.7, seed=1) as usage:
        for _ in range(10):
            usage.night()
            usage.day(0.05)
        c.equal('wrong data', usage.wrong_now(), [])

No write is repeated, so one that fails raises.  It needs the simulation."""
import abc
import contextlib
import os
import random
import shutil
import time
from collections.abc import Sequence
from typing import Any

from kit.backup.mirror import Mirror
from kit.client import ask
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.full_store import MIB, SmallStore
from kit.nbd import Disks, Gateway
from kit.s3.client import UNSIGNED
from kit.s3.servers import S3Gateway

DAY_S = 12
NOISE = random.Random(1).randbytes(2 * MIB)
State = dict[int, Any]  # what each unit must contain


class Data(abc.ABC):
    """Units of UNIT_BYTES, each a part of NOISE.  `state` has their offsets in it.  A new one reads what the cluster already has."""
    UNIT_BYTES = 64 << 10

    def __init__(self, cluster: Any, stack: contextlib.ExitStack) -> None:
        self.s, self.stack = cluster, stack
        self.state: State = {}

    def content(self, offset: int) -> bytes:
        return NOISE[offset:offset + self.UNIT_BYTES]

    def fill(self, units: int, rng: random.Random) -> None:
        for unit in range(units):
            self.write(unit, rng.randrange(MIB))

    @abc.abstractmethod
    def write(self, unit: int, offset: int) -> None:
        """Replaces a unit."""

    @abc.abstractmethod
    def wrong(self, state: State, snapshot: str = '') -> list[int]:
        """The units that differ from `state`.  A snapshot is spelled '@name'."""

    def snapshot(self, name: str, old: str) -> bool:
        """Makes one and removes the old one, if this kind has snapshots."""
        return False

    def restart(self) -> None:
        """Kills and restarts the gateway, if there is one."""
        return


class BlobData(Data):
    UNIT_BYTES = 256 << 10

    def write(self, unit: int, offset: int) -> None:
        given = self.s.ask_leader('/dir/assign')
        assert 'fid' in given, given
        assert (status := self.s.at(given['url']).write(given['fid'], self.content(offset))) == 201, status
        if unit in self.state:
            assert (status := self.s[0].delete(self.state[unit][0])) == 202, status
        self.state[unit] = given['fid'], offset

    def wrong(self, state: State, snapshot: str = '') -> list[int]:
        server = self.s.servers()[0].volume
        return [unit for unit, (fid, offset) in state.items() if ask(server, '/' + fid)[2] != self.content(offset)]


class ObjectData(Data):
    UNIT_BYTES = 256 << 10

    def __init__(self, cluster: Any, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.gateway = stack.enter_context(S3Gateway(cluster.dfs, cluster.masters, ['-partitions=1'], {'DFS_TEST_S3_DAY_S': str(DAY_S)}))
        self.s3 = self.gateway.up().client()

    def fill(self, units: int, rng: random.Random) -> None:
        self.s3.create_bucket('reports')
        super().fill(units, rng)

    def write(self, unit: int, offset: int) -> None:
        self.s3.put('reports', str(unit), self.content(offset), {'x-amz-content-sha256': UNSIGNED}).must()
        self.state[unit] = offset

    def wrong(self, state: State, snapshot: str = '') -> list[int]:
        return [unit for unit, offset in state.items() if self.s3.get('reports', str(unit)).body != self.content(offset)]

    def restart(self) -> None:
        self.gateway.kill()
        self.s3 = self.gateway.up().client()


class DiskData(Data):
    def __init__(self, cluster: Any, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.disks = Disks(cluster.dfs, cluster.masters)
        self.gateway = stack.enter_context(Gateway(cluster.dfs, cluster.masters)).start()
        self.guest: Any = None

    def fill(self, units: int, rng: random.Random) -> None:
        self.disks.create('vm', str(units * self.UNIT_BYTES))
        self.guest = self.gateway.attach('vm')
        super().fill(units, rng)

    def write(self, unit: int, offset: int) -> None:
        self.guest.write(unit * self.UNIT_BYTES, self.content(offset))
        self.state[unit] = offset

    def wrong(self, state: State, snapshot: str = '') -> list[int]:
        with self.gateway.attach('vm' + snapshot) as disk:
            return [unit for unit, offset in state.items() if disk.read(unit * self.UNIT_BYTES, self.UNIT_BYTES) != self.content(offset)]

    def snapshot(self, name: str, old: str) -> bool:
        self.disks.snapshot('vm' + name)
        if old:
            self.disks.remove('vm' + old)
        return True

    def restart(self) -> None:
        self.gateway.restart()
        self.guest.close()
        self.guest = self.gateway.attach('vm')


class FileData(Data):
    """The units are parts of files, which are overwritten in place."""
    PARTS = 8

    def __init__(self, cluster: Any, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.gateway = stack.enter_context(FsGateway(cluster.dfs, cluster.masters)).up()
        self.calls: Any = None

    def mount(self, stack: contextlib.ExitStack, source: str) -> Any:
        mount = DrivenMount(self.s, source, None)
        stack.callback(mount.abort)
        mount.up()
        return stack.enter_context(contextlib.closing(mount.connect()))

    def file(self, state: State, first: int) -> bytes:
        return b''.join(self.content(state[first + part]) for part in range(self.PARTS))

    def fill(self, units: int, rng: random.Random) -> None:
        self.calls = self.mount(self.stack, self.gateway.create('home'))
        self.state = {unit: rng.randrange(MIB) for unit in range(units - units % self.PARTS)}
        for first in range(0, len(self.state), self.PARTS):
            self.calls.write_file(str(first), self.file(self.state, first))

    def write(self, unit: int, offset: int) -> None:
        with self.calls.opened(str(unit - unit % self.PARTS), os.O_WRONLY):
            self.calls.write(self.content(offset), unit % self.PARTS * self.UNIT_BYTES)
        self.state[unit] = offset

    def wrong(self, state: State, snapshot: str = '') -> list[int]:
        with contextlib.ExitStack() as stack:
            calls = self.mount(stack, 'home' + snapshot)
            return [first for first in range(0, len(state), self.PARTS) if calls.read_file(str(first)) != self.file(state, first)]

    def snapshot(self, name: str, old: str) -> bool:
        self.gateway.must('snapshot', 'home' + name)
        if old:
            self.gateway.must('rm', 'home' + old)
        return True

    def restart(self) -> None:
        self.gateway.kill()
        self.gateway.up()


class Usage(contextlib.ExitStack):
    """The kinds share `fill` of the room of the empty store equally.  `longest_s` is the duration of the slowest write of a day."""

    def __init__(self, store: SmallStore, kinds: Sequence[type[Data]], fill: float, seed: int) -> None:
        super().__init__()
        self.s, self.kinds, self.rng = store, kinds, random.Random(seed)
        self.live_bytes = int((store.free_bytes() - (store.offered_bytes - store.usable_bytes())) * fill)
        self.backup = Mirror(store.dfs, store.masters)
        self.data: list[Data] = []
        self.points: dict[int, list[State]] = {}
        self.snapshots: list[tuple[Data, State]] = []
        self.snapshot_name, self.nights, self.longest_s = '', 0, 0.0

    def __enter__(self) -> 'Usage':
        with contextlib.ExitStack() as stack:
            for kind in self.kinds:
                self.data.append(kind(self.s, stack))
                self.data[-1].fill(self.live_bytes // len(self.kinds) // kind.UNIT_BYTES, self.rng)
            self.push(stack.pop_all())
        return self

    def day(self, share: float, is_skewed: bool = False) -> None:
        """Overwrites that share of all data.  If it is skewed, four writes in five go to a fifth of it."""
        writes = [data for data in self.data for _ in range(round(len(data.state) * share))]
        self.rng.shuffle(writes)
        for data in writes:
            is_hot = is_skewed and self.rng.random() < 0.8
            began = time.monotonic()
            data.write(self.rng.randrange(len(data.state) // (5 if is_hot else 1)), self.rng.randrange(MIB))
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            time.sleep(DAY_S / 2 / len(writes))

    def night(self, has_points: bool = True) -> None:
        """Replaces the snapshots, and adds a recovery point or else updates a plain backup."""
        self.nights += 1
        name = f'@night{self.nights}'
        self.snapshots = [(data, dict(data.state)) for data in self.data if data.snapshot(name, self.snapshot_name)]
        self.snapshot_name = name
        if has_points:
            self.points[self.backup.add_point(f'{3 * DAY_S}s')] = [dict(data.state) for data in self.data]
        else:
            self.backup.must()
        time.sleep(DAY_S / 2)

    def restart(self) -> None:
        """Kills and restarts the gateways and one of the nodes."""
        self.rng.choice(self.s.nodes).restart()
        self.s.up()
        if len(self.s.nodes) > 1:
            self.s.converge()
        for data in self.data:
            data.restart()

    def used_bytes(self) -> int:
        return max(shutil.disk_usage(node.disk).used for node in self.s.nodes)

    def wrong_now(self) -> list[int]:
        """The wrong units of the current data and of the snapshots."""
        wrong = [unit for data in self.data for unit in data.wrong(data.state)]
        return wrong + [unit for data, state in self.snapshots for unit in data.wrong(state, self.snapshot_name)]

    def wrong_at(self, point: int) -> list[int]:
        with self.backup.restored(point) as restored, contextlib.ExitStack() as stack:
            return [unit for kind, state in zip(self.kinds, self.points[point]) for unit in kind(restored, stack).wrong(state)]

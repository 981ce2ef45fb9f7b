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
import types
from collections.abc import Iterator, Sequence
from typing import Any

from kit import client
from kit.backup.mirror import Mirror
from kit.client import BINARY, ask, json_of, volumes_of
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.full_store import MIB, Objects, SmallStore
from kit.nbd import Disks, Gateway
from kit.s3.client import UNSIGNED
from kit.s3.servers import S3Gateway, S3Server
from kit.security.deployment import secured
from kit.system import free_port, run, temp_dir

DAY_S = 12
SHORT_DAYS = {'DFS_TEST_S3_DAY_S': str(DAY_S)}
NOISE = random.Random(1).randbytes(2 * MIB)
State = dict[int, Any]  # what each unit must contain


class GatewayStore(SmallStore):
    """Its nodes also serve S3, whose days are short, and file systems."""

    def __init__(self, dfs: str, size: str, nodes: int = 1, options: Sequence[str] = ()) -> None:
        super().__init__(dfs, 'tmpfs', size, nodes, Objects, options)

    def add(self, host: str | None = None, kind: str | None = None) -> S3Server:
        node = super().add(host, kind)
        node.options += ['-fs', f'-fs.port.peer={free_port()}']
        node.env |= SHORT_DAYS
        return node

    def up(self) -> GatewayStore:
        super().up()
        for node in self.nodes:
            node.wait_serving()
        self.wait('the gateways for file systems', lambda: self.tool('fs', 'ls')[0] == 0)
        return self


@contextlib.contextmanager
def deployment(dfs: str, size: str) -> Iterator[GatewayStore]:
    """The three nodes of docs/deployment.md, with keys and TLS.  Their arrays have that size, and their SSDs are large."""
    loopback = types.SimpleNamespace(NET='127.0.0.', hosts=0)
    with secured(dfs, loopback), GatewayStore(dfs, size, 3, ['-master.minReplicas=majority']) as s:
        for node in s.nodes:
            node.mdir = temp_dir()
            node.options.append(f'-volume.journalDir={node.mdir}/journal')
        yield s.up()


class Data(abc.ABC):
    """Units of UNIT_BYTES, each a part of NOISE.  `state` has their offsets in it.  A new one reads what the cluster already has.
    It starts a gateway unless the nodes have one."""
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
        """Follows the restart of a node of a GatewayStore.  A gateway outside the nodes is killed and restarted too."""
        return


class BlobData(Data):
    UNIT_BYTES = 256 << 10

    def __init__(self, cluster: Any, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.master = stack.enter_context(contextlib.closing(client.Client(cluster[0].master)))
        self.volume = stack.enter_context(contextlib.closing(client.Client(cluster.servers()[0].volume)))

    def ask_master(self, path: str) -> tuple[dict[str, Any], dict[str, str]]:
        """Returns the response, and the header with its token if the cluster has keys."""
        _, headers, body = self.master('GET', path)
        return json_of(body), {name: value for name, value in headers.items() if name == 'authorization'}

    def write(self, unit: int, offset: int) -> None:
        given, token = self.ask_master('/dir/assign')
        assert 'fid' in given, given
        assert (response := ask(given['url'], '/' + given['fid'], 'PUT', self.content(offset), BINARY | token))[0] == 201, response
        if unit in self.state:
            old, _ = self.state[unit]
            _, token = self.ask_master(f'/dir/lookup?fileId={old}')
            assert (response := ask(given['url'], '/' + old, 'DELETE', None, token))[0] == 202, response
        self.state[unit] = given['fid'], offset

    def read(self, fid: str) -> bytes:
        _, token = self.ask_master(f'/dir/lookup?fileId={fid}&read=yes')
        return self.volume('GET', '/' + fid, None, token)[2]

    def wrong(self, state: State, snapshot: str = '') -> list[int]:
        return [unit for unit, (fid, offset) in state.items() if self.read(fid) != self.content(offset)]


class ObjectData(Data):
    UNIT_BYTES = 256 << 10

    def __init__(self, cluster: Any, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        if isinstance(cluster, GatewayStore):
            self.gateway = cluster[0]
        else:
            self.gateway = stack.enter_context(S3Gateway(cluster.dfs, cluster.masters, ['-partitions=1'], SHORT_DAYS)).up()
        self.s3 = self.gateway.client()

    def fill(self, units: int, rng: random.Random) -> None:
        self.s3.create_bucket('reports')
        if client.cluster_key:
            self.s3 = self.gateway.client(self.gateway.new_key('app', reports='write'))
        super().fill(units, rng)

    def write(self, unit: int, offset: int) -> None:
        self.s3.put('reports', str(unit), self.content(offset), {'x-amz-content-sha256': UNSIGNED}).must()
        self.state[unit] = offset

    def wrong(self, state: State, snapshot: str = '') -> list[int]:
        return [unit for unit, offset in state.items() if self.s3.get('reports', str(unit)).body != self.content(offset)]

    def restart(self) -> None:
        self.s3.close()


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
        if not isinstance(cluster, GatewayStore):
            stack.enter_context(FsGateway(cluster.dfs, cluster.masters)).up()
        self.calls: Any = None
        self.mount_env: dict[str, str] = {}

    def mount(self, stack: contextlib.ExitStack, source: str) -> Any:
        if client.cluster_key and not self.mount_env:
            self.mount_env['MOUNT_KEY_FILE'] = key_file = os.path.join(temp_dir(), 'home.key')
            status, output = run([self.s.dfs, 'fs', 'key', 'new', 'home', f'-keyFile={key_file}', f'-master={self.s.masters}'])
            assert status == 0, output
        mount = DrivenMount(self.s, source, self.mount_env)
        stack.callback(mount.abort)
        mount.up()
        return stack.enter_context(contextlib.closing(mount.connect()))

    def file(self, state: State, first: int) -> bytes:
        return b''.join(self.content(state[first + part]) for part in range(self.PARTS))

    def fill(self, units: int, rng: random.Random) -> None:
        self.s.must('fs', 'create', 'home')
        self.calls = self.mount(self.stack, 'home')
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
        self.s.must('fs', 'snapshot', 'home' + name)
        if old:
            self.s.must('fs', 'rm', 'home' + old)
        return True


class Usage(contextlib.ExitStack):
    """The kinds share `fill` of the room of the empty store equally, or by their `weights`.
    `longest_s` is the duration of the slowest write of a day."""

    def __init__(self, store: SmallStore, kinds: Sequence[type[Data]], fill: float, seed: int, weights: Sequence[int] = ()) -> None:
        super().__init__()
        self.s, self.kinds, self.rng = store, kinds, random.Random(seed)
        self.live_bytes = int(store.room_bytes() * fill)
        self.weights = weights or [1] * len(kinds)
        self.backup = Mirror(store.dfs, store.masters)
        self.data: list[Data] = []
        self.points: dict[int, list[State]] = {}
        self.snapshots: list[tuple[Data, State]] = []
        self.snapshot_name, self.nights, self.longest_s = '', 0, 0.0

    def __enter__(self) -> Usage:
        with contextlib.ExitStack() as stack:
            for kind, weight in zip(self.kinds, self.weights):
                self.data.append(kind(self.s, stack))
                self.data[-1].fill(self.live_bytes * weight // sum(self.weights) // kind.UNIT_BYTES, self.rng)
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
        """Kills and restarts one of the nodes and the NBD gateway."""
        self.rng.choice(self.s.nodes).restart()
        self.s.up()
        if len(self.s.nodes) > 1:
            self.s.converge()
        for data in self.data:
            data.restart()

    def used_bytes(self) -> int:
        return max(shutil.disk_usage(node.disk).used for node in self.s.nodes)

    def vacuums(self, collection: str) -> int:
        return sum(v['CompactRevision'] for v in volumes_of(self.s[0].volume).values() if v['Collection'] == collection)

    def wrong_in_snapshots(self) -> list[int]:
        return [unit for data, state in self.snapshots for unit in data.wrong(state, self.snapshot_name)]

    def wrong_now(self) -> list[int]:
        """The wrong units of the current data and of the snapshots."""
        wrong = [unit for data in self.data for unit in data.wrong(data.state)]
        return wrong + self.wrong_in_snapshots()

    def wrong_at(self, point: int) -> list[int]:
        with self.backup.restored(point) as restored, contextlib.ExitStack() as stack:
            return [unit for kind, state in zip(self.kinds, self.points[point]) for unit in kind(restored, stack).wrong(state)]

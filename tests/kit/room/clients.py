"""A client of each interface that writes numbered units, and tells whether there was room.  They need the simulation."""
import abc
import contextlib
import errno
import os
import time
from collections.abc import Iterator
from typing import Any

from kit import nbd
from kit.client import BINARY, ask
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.nights import NOISE, SHORT_DAYS
from kit.room.layout import ShapedCluster
from kit.s3.client import UNSIGNED
from kit.s3.servers import S3Gateway
from kit.system import run

UNIT_BYTES = 128 << 10
UNIT_S = 0.025  # between two units, so that a heartbeat follows about each volume
WAIT_S = 15  # for which a client repeats a write, or waits for it
APART_BYTES = 512 << 10


class Client(abc.ABC):
    """It stores items, each of which has PARTS units that can be overwritten singly.  With is_derived, they go
    to a collection BASE@NAME, and the base keeps the default policy.  On a cluster with a hot type, the collection has both types."""
    COLLECTION, PARTS = '', 1
    SNAPSHOT_TOOL, ADDRESS = '', ''

    def __init__(self, s: ShapedCluster, stack: contextlib.ExitStack, is_derived: bool = False) -> None:
        self.s, self.units = s, 0
        self.collection = self.COLLECTION + '@drawn' * is_derived
        self.connect(stack)
        is_tiered = s.has_hot_type and self.COLLECTION != Disk.COLLECTION
        policy = ['-disk=ssd', '-coldDisk=hdd', '-coldAfter=30d'] if is_tiered else [f'-disk={s.disk_type}']
        if is_derived or is_tiered or s.disk_type == 'ssd':
            self.set_policy(self.collection, *policy)
        if is_derived:
            self.name_collection(self.collection)

    def set_policy(self, collection: str, *options: str) -> None:
        self.s.wait('the policy', lambda: self.s.tool('collection', 'set', collection, *options)[0] == 0)

    def name_collection(self, collection: str) -> None:
        self.s.must(self.SNAPSHOT_TOOL, 'set', 'data', f'-collection={collection}')

    def store_apart(self, name: str, collection: str) -> None:
        """Stores an item of APART_BYTES that no unit belongs to.  It is in that collection, and its owner has also used the client's."""
        raise NotImplementedError

    def remove(self, name: str) -> bool:
        """Puts such an item in the trash.  False if that has not succeeded within WAIT_S."""
        raise NotImplementedError

    def connect_reader(self, stack: contextlib.ExitStack) -> None:
        """Prepares read(), which must not be served from the writer's cache."""
        return

    def read(self, name: str) -> bytes | None:
        """The beginning of such an item, or None if it has not arrived within WAIT_S."""
        raise NotImplementedError

    def can_undo(self, name: str) -> bool:
        return self.s.tool('undo', self.ADDRESS + name, '-dryRun')[0] == 0

    @abc.abstractmethod
    def connect(self, stack: contextlib.ExitStack) -> None:
        """Starts the gateway, and creates what the client writes to."""

    @abc.abstractmethod
    def attempt(self, unit: int, content: bytes) -> bool:
        """Writes from that unit on.  False if there is no room."""

    def write(self, unit: int, count: int = 1) -> bool:
        end = time.monotonic() + WAIT_S
        while not self.attempt(unit, NOISE[:count * UNIT_BYTES]):
            if time.monotonic() >= end:
                return False
            time.sleep(0.5)
        return True

    def append(self, size: float) -> int:
        """Stores as many new items as fit in that size.  Returns the bytes for which there was no room."""
        for left in range(int(size) // UNIT_BYTES // self.PARTS, 0, -1):
            if not self.write(self.units, self.PARTS):
                return left * self.PARTS * UNIT_BYTES
            self.units += self.PARTS
            time.sleep(self.PARTS * UNIT_S)
        return 0


class Blobs(Client):
    COLLECTION = 'blobs'

    def connect(self, stack: contextlib.ExitStack) -> None:
        self.ids: dict[int, dict[str, Any]] = {}
        self.s.wait('the journals', lambda: nbd.Registers(self.s).result('enable') == 'ok')

    def attempt(self, unit: int, content: bytes) -> bool:
        given = self.s[0].assign(f'collection={self.COLLECTION}')
        if 'fid' not in given or ask(given['url'], '/' + given['fid'], 'PUT', content, BINARY)[0] != 201:
            return False
        old = self.ids.get(unit)
        if old and ask(old['url'], '/' + old['fid'], 'DELETE')[0] != 202:
            self.s.wait('a delete', lambda: run([self.s.dfs, 'rm', f'-master={self.s.masters}', old['fid']])[0] == 0)
        self.ids[unit] = given
        return True


class Objects(Client):
    COLLECTION, ADDRESS = 's3', 's3://data/'
    OPTIONS: tuple[str, ...] = ()

    def connect(self, stack: contextlib.ExitStack) -> None:
        gateway = S3Gateway(self.s.dfs, self.s.masters, ['-partitions=1', *self.OPTIONS], SHORT_DAYS)
        self.s3 = stack.enter_context(gateway).up().client()
        self.s3.create_bucket('data')

    def name_collection(self, collection: str) -> None:
        self.s.must('s3', 'bucket', 'data', f'-collection={collection}')

    def store_apart(self, name: str, collection: str) -> None:
        self.name_collection(collection)
        self.s3.put('data', name, NOISE[:APART_BYTES]).must()
        self.name_collection(self.collection)

    def remove(self, name: str) -> bool:
        return bool(self.s3.delete('data', name).status == 204)

    def read(self, name: str) -> bytes | None:
        is_listed = self.s3.request('GET', 'data').status == 200
        response = self.s3.get('data', name)
        return response.body[:UNIT_BYTES] if is_listed and response.status == 200 else None

    def attempt(self, unit: int, content: bytes) -> bool:
        response = self.s3.put('data', str(unit), content, {'x-amz-content-sha256': UNSIGNED})
        assert response.status in (200, 503, 507), response
        return bool(response.status == 200)


class KeptObjects(Objects):
    """Days are short, but its trash goes only for lack of room."""
    OPTIONS = ('-undoDays=365',)


class Disk(Client):
    COLLECTION, PARTS, SNAPSHOT_TOOL, ADDRESS = 'dfs-data', 8, 'nbd', 'nbd://'

    def connect(self, stack: contextlib.ExitStack) -> None:
        self.gateway = stack.enter_context(nbd.Gateway(self.s.dfs, self.s.masters, ['-loops=1'])).start()
        nbd.Disks(self.s.dfs, self.s.masters).create('data', '1g')
        self.guest = self.gateway.attach('data')
        self.waiting: tuple[int, int] | None = None

    def store_apart(self, name: str, collection: str) -> None:
        """The item is a disk, which is overwritten after the change."""
        self.s.must('nbd', 'create', name, '-size=64m')
        for step in (self.collection, collection):
            self.s.must('nbd', 'set', name, f"-collection={step if '@' in step else 'none'}")
            with self.gateway.connect(name) as guest:
                guest.write(0, NOISE[:APART_BYTES])
                guest.disconnect()
            self.s.must('nbd', 'release', name)

    def remove(self, name: str) -> bool:
        words = 'nbd', 'rm', name, f'-timeout={WAIT_S}s'
        status, said = self.s.tool(*words)
        return status == 0 or ('-permanently' in said and self.s.tool(*words, '-permanently')[0] == 0)

    def read(self, name: str) -> bytes | None:
        with contextlib.suppress(OSError), self.gateway.connect(name) as guest:
            return bytes(guest.read(0, UNIT_BYTES))
        return None

    def has_replied(self) -> bool:
        if not self.guest.has_input(1):
            return False
        assert self.guest.reply().error == 0
        self.waiting = None
        return True

    def attempt(self, unit: int, content: bytes) -> bool:
        """A full store does not reject a write, but delays it."""
        if self.waiting not in (None, (unit, len(content))) and not self.has_replied():
            return False
        if self.waiting is None:
            self.guest.submit(nbd.WRITE, unit * UNIT_BYTES, data=content)
            self.waiting = unit, len(content)
        return self.has_replied()


class Files(Client):
    COLLECTION, PARTS, SNAPSHOT_TOOL, ADDRESS = 'fs', 4, 'fs', 'fs://data/'

    def connect(self, stack: contextlib.ExitStack) -> None:
        stack.enter_context(FsGateway(self.s.dfs, self.s.masters)).up()
        self.s.must('fs', 'create', 'data')
        self.mount = self.new_mount(stack)
        self.calls = stack.enter_context(contextlib.closing(self.mount.connect()))

    def connect_reader(self, stack: contextlib.ExitStack) -> None:
        self.reader = self.new_mount(stack)

    def new_mount(self, stack: contextlib.ExitStack) -> DrivenMount:
        mount = DrivenMount(self.s, 'data', {})
        stack.callback(mount.abort)
        mount.up()
        return mount

    def store_apart(self, name: str, collection: str) -> None:
        for step, file_name in ((self.collection, name + '.before'), (collection, name)):
            self.name_collection(step)
            time.sleep(2)  # until the mount has learned of it
            self.calls.write_file(file_name, NOISE[:APART_BYTES if file_name == name else 1])
        self.name_collection(self.collection)

    @contextlib.contextmanager
    def impatient_calls(self, mount: DrivenMount) -> Iterator[Any]:
        with contextlib.suppress(OSError), contextlib.closing(mount.connect()) as calls:
            calls.connection.settimeout(WAIT_S)
            yield calls

    def remove(self, name: str) -> bool:
        with self.impatient_calls(self.mount) as calls:
            calls.unlink(name)
            return True
        return False

    def read(self, name: str) -> bytes | None:
        with self.impatient_calls(self.reader) as calls:
            return bytes(calls.read_file(name)[:UNIT_BYTES])
        return None

    def attempt(self, unit: int, content: bytes) -> bool:
        try:
            with self.calls.opened(str(unit // self.PARTS), os.O_CREAT | os.O_WRONLY):
                self.calls.write(content, unit % self.PARTS * UNIT_BYTES)
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            return False
        return True


class Snapshots:
    """A job that takes a snapshot and then removes the oldest, so that `kept` remain."""

    def __init__(self, client: Client, kept: int) -> None:
        self.s, self.tool, self.kept = client.s, client.SNAPSHOT_TOOL, kept
        self.first = self.next = 0
        for _ in range(kept):
            assert client.write(0)
            self.rotate()

    def rotate(self) -> None:
        if self.kept > 0:
            self.s.must(self.tool, 'snapshot', f'data@s{self.next}')
            self.next += 1
            self.keep(self.kept)

    def keep(self, count: int) -> None:
        self.kept = count
        while self.next - self.first > count:
            self.s.must(self.tool, 'rm', f'data@s{self.first}')
            self.first += 1

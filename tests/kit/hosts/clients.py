"""The clients of a HostSite, on all four interfaces, and the record of what was acknowledged to them."""
import collections
import contextlib
import itertools
import os
import random
import time
from collections.abc import Callable
from typing import TypeVar

from kit import client
from kit.client import BINARY, NoResponse, json_of
from kit.fs.calls import Calls
from kit.fs.faults import DrivenMount
from kit.hosts.site import Host, HostSite
from kit.nbd import BLOCK, Gateway, Rejected, RequestFailed
from kit.s3.client import Client, UnexpectedResponse, document
from kit.system import temp_dir

ATTEMPT_S = 5
DISK, FILE_SYSTEM = 'vm', 'home'
EXPIRY = {'Rule': {'ID': 'logs', 'Filter': {'Prefix': ''}, 'Status': 'Enabled', 'Expiration': {'Days': 30}}}
LOCK = {'ObjectLockEnabled': 'Enabled', 'Rule': {'DefaultRetention': {'Mode': 'COMPLIANCE', 'Days': 7}}}
FAILURES = OSError, NoResponse, Rejected, RequestFailed, UnexpectedResponse

Write = collections.namedtuple('Write', 'content time')  # the content of a delete is None
Result = TypeVar('Result')


class Unavailable(Exception):
    """A request has failed for as long as its client would wait."""


class Store:
    """One kind of data.  `written` is {name: its last Write}.  A request goes through `node` if the protocol allows a choice, and raises one
    of FAILURES.  `journal` begins the name of the journal that the data depends on."""
    journal, block_counts, is_mutable = None, (1, 4, 25), True

    def __init__(self, label: str):
        self.label, self.written, self.connections = label, {}, {}

    def create(self, node: Host, number: int, content: bytes) -> str:
        """Returns the name."""
        self.change(node, f'n{number}', content)
        return f'n{number}'

    def change(self, node: Host, name: str, content: bytes | None) -> None:
        raise NotImplementedError

    def read(self, node: Host, name: str) -> set[bytes | None]:
        """All contents that were returned."""
        raise NotImplementedError

    def disconnect(self) -> None:
        """The next request opens a new connection."""
        while self.connections:
            self.connections.popitem()[1].close()


class Blobs(Store):
    def __init__(self, label: str, query: str):
        super().__init__(label)
        self.query = query

    def request(self, address: str, method: str, path: str, *more: object) -> tuple[int, dict[str, str], bytes]:
        """Returns the status, the header with the token, and the body."""
        status, headers, body = self.connections.setdefault(address, client.Client(address, ATTEMPT_S))(method, path, *more)
        if status not in (200, 201, 202, 204, 404):
            raise UnexpectedResponse(f'{address}{path}: {status} {body[:300]}')
        return status, {name: value for name, value in headers.items() if name == 'authorization'}, body

    def send(self, address: str, fid: str, token: dict[str, str], content: bytes | None) -> None:
        status, _, _ = self.request(address, 'DELETE' if content is None else 'PUT', '/' + fid, content, {**BINARY, **token})
        if status == 404 and content is not None:
            raise UnexpectedResponse(f'{address} lacks the volume of {fid}')

    def look_up(self, node: Host, query: str) -> tuple[list[str], dict[str, str]]:
        _, token, body = self.request(node.master, 'GET', '/dir/lookup?' + query)
        if not (locations := json_of(body).get('locations')):
            raise UnexpectedResponse(f'the lookup of {query}: {body[:300]}')
        return [x['url'] for x in locations], token

    def create(self, node: Host, number: int, content: bytes) -> str:
        _, token, body = self.request(node.master, 'GET', '/dir/assign?' + self.query)
        if 'fid' not in (assigned := json_of(body)):
            raise UnexpectedResponse(f'an assign: {body[:300]}')
        self.send(assigned['url'], assigned['fid'], token, content)
        return assigned['fid']

    def change(self, node: Host, name: str, content: bytes | None) -> None:
        addresses, token = self.look_up(node, f'fileId={name}')
        self.send(addresses[0], name, token, content)

    def read(self, node: Host, name: str) -> set[bytes | None]:
        addresses, token = self.look_up(node, f'fileId={name}&read=yes')
        responses = [self.request(address, 'GET', '/' + name, None, token) for address in addresses]
        return {body if status == 200 else None for status, _, body in responses}


class Objects(Store):
    journal = 's3/'

    def __init__(self, label: str, bucket: str):
        super().__init__(label)
        self.bucket = bucket

    def s3(self, node: Host) -> Client:
        return self.connections.setdefault(node, node.client(timeout=ATTEMPT_S))

    def change(self, node: Host, name: str, content: bytes | None) -> None:
        self.s3(node).request('DELETE' if content is None else 'PUT', self.bucket, name, content or b'').must()

    def read(self, node: Host, name: str) -> set[bytes | None]:
        key, _, version = name.partition('@')
        response = self.s3(node).get(self.bucket, key, versionId=version or None)
        return {None if response.status == 404 else response.must().body}


class LockedVersions(Objects):
    is_mutable = False

    def create(self, node: Host, number: int, content: bytes) -> str:
        return f'n{number}@' + self.s3(node).put(self.bucket, f'n{number}', content).must().version

    def try_to_delete(self, node: Host) -> None:
        """Tries the first version and the last.  A success shows when they are read."""
        with contextlib.suppress(NoResponse):
            for name in [*self.written][:1] + [*self.written][-1:]:
                key, _, version = name.partition('@')
                self.s3(node).delete(self.bucket, key, versionId=version)


class Blocks(Store):
    """A guest, which never closes its disk, and the gateway on its host."""
    journal, block_counts = DISK, (1,)

    def __init__(self, site: HostSite):
        super().__init__('block')
        self.gateway, self.guest = Gateway(site.dfs, site.masters), None

    def request(self, method: str, name: str, argument: object) -> bytes | None:
        self.guest = self.guest or self.gateway.connect(DISK, timeout=ATTEMPT_S)
        return getattr(self.guest, method)(int(name[1:]) * BLOCK, argument)

    def change(self, node: Host, name: str, content: bytes | None) -> None:
        self.request('write', name, content or bytes(BLOCK))

    def read(self, node: Host, name: str) -> set[bytes | None]:
        content = self.request('read', name, BLOCK)
        return {content if any(content) else None}

    def disconnect(self) -> None:
        if self.guest:
            self.guest.close()
        self.guest = None

    def restart_gateway(self) -> None:
        self.disconnect()
        if self.gateway.running:
            self.gateway.end(ATTEMPT_S)
        self.gateway.start()


class Files(Store):
    """One mount writes.  Another one reads, and is new after each disconnect(), so that it has nothing in its cache."""
    journal = 'fs/'

    def __init__(self, site: HostSite):
        super().__init__('file')
        self.writer, self.reader = DrivenMount(site, FILE_SYSTEM, {}), DrivenMount(site, FILE_SYSTEM, {})

    def use_key(self, path: str) -> None:
        self.writer.env = self.reader.env = {'MOUNT_KEY_FILE': path}

    def calls_of(self, mount: DrivenMount) -> Calls:
        if mount not in self.connections:
            try:
                if not mount.running:
                    mount.up()
            except RuntimeError as e:
                mount.abort()
                raise OSError(str(e)) from e
            self.connections[mount] = mount.connect()
            self.connections[mount].connection.settimeout(ATTEMPT_S)
        return self.connections[mount]

    def change(self, node: Host, name: str, content: bytes | None) -> None:
        calls = self.calls_of(self.writer)
        if content is None:
            with contextlib.suppress(FileNotFoundError):
                calls.unlink(name)
        else:
            calls.write_file(name, content)

    def read(self, node: Host, name: str) -> set[bytes | None]:
        try:
            return {self.calls_of(self.reader).read_file(name)}
        except FileNotFoundError:
            return {None}

    def disconnect(self) -> None:
        super().disconnect()
        self.reader.abort()


class Clients:
    """Each step repeats its requests for `patience_s` in all, and then raises Unavailable."""

    def __init__(self, site: HostSite, rng: random.Random):
        self.site, self.rng, self.numbers = site, rng, itertools.count()
        self.blocks, self.files, self.locked = Blocks(site), Files(site), LockedVersions('locked version', 'vault')
        self.blobs = [Blobs('blob', 'collection=plain'), Blobs('blob with a TTL', 'collection=cameras&ttl=30d')]
        self.objects = [Objects('object', 'photos'), Objects('object that expires', 'logs'), self.locked]
        self.stores = [*self.blobs, *self.objects, self.blocks, self.files]

    def begin(self) -> None:
        with self.site[0].wait_serving().client() as s3:
            s3.create_bucket('photos')
            s3.put(s3.create_bucket('logs'), '', document('LifecycleConfiguration', EXPIRY), lifecycle='').must()
            s3.create_bucket('vault', {'x-amz-bucket-object-lock-enabled': 'true'})
            s3.put('vault', '', document('ObjectLockConfiguration', LOCK), **{'object-lock': ''}).must()
        self.site.must('nbd', 'create', '-size=64m', DISK)
        self.site.must('fs', 'create', FILE_SYSTEM)
        if client.cluster_key:
            key_file = os.path.join(temp_dir(), 'mount.key')
            self.site.must('fs', 'key', 'new', FILE_SYSTEM, f'-keyFile={key_file}')
            self.files.use_key(key_file)
        self.blocks.gateway.start()

    def disconnect(self) -> None:
        for store in self.stores:
            store.disconnect()

    def power_off(self) -> None:
        self.blocks.gateway.abort()
        self.files.writer.abort()
        self.disconnect()

    def persist(self, store: Store, deadline: float, request: Callable[..., Result], *arguments: object) -> Result:
        while True:
            try:
                return request(*arguments)
            except FAILURES as e:
                store.disconnect()
                if time.monotonic() > deadline:
                    raise Unavailable(f'{store.label}: {request.__name__} through {arguments[0]}: {e!r}'[:1500]) from e
            time.sleep(1)

    def create(self, stores: list[Store], nodes: list[Host], patience_s: float) -> None:
        deadline = time.monotonic() + patience_s
        for store, node in itertools.product(stores, nodes):
            content = self.rng.randbytes(self.rng.choice(store.block_counts) * BLOCK)
            name = self.persist(store, deadline, store.create, node, next(self.numbers), content)
            store.written[name] = Write(content, time.monotonic())

    def change(self, patience_s: float, nodes: list[Host] | None = None) -> None:
        """Overwrites one name of each kind, and deletes another, by default through any node."""
        deadline = time.monotonic() + patience_s
        for store in self.stores:
            names = [name for name, write in store.written.items() if write.content and store.is_mutable]
            for name, is_deleted in zip(self.rng.sample(names, min(len(names), 2)), (False, True)):
                content = None if is_deleted else self.rng.randbytes(len(store.written[name].content))
                self.persist(store, deadline, store.change, self.rng.choice(nodes or self.site.nodes), name, content)
                store.written[name] = Write(content, time.monotonic())

    def wrong_names(self, patience_s: float) -> list[str]:
        deadline, wrong, nodes = time.monotonic() + patience_s, [], self.site.nodes
        self.files.disconnect()
        for store in self.stores:
            for (name, write), node in zip(store.written.items(), itertools.cycle(self.rng.sample(nodes, len(nodes)))):
                if (found := self.persist(store, deadline, store.read, node, name)) != {write.content}:
                    wrong.append(f'{store.label} {name} is {"gone" if None in found - {write.content} else "outdated or wrong"}')
        self.files.disconnect()
        return wrong

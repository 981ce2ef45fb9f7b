"""The clients of a DamageSite, on all four interfaces.  They tell an error, which a client can handle, from a wrong response."""
import concurrent.futures
import gzip
import itertools
import os
import random
import re
import time
import zlib
from collections.abc import Callable

from kit import client
from kit.damage.site import LEASE_S, DamageNode, DamageSite
from kit.hosts.clients import ATTEMPT_S, DISK, FAILURES, FILE_SYSTEM, Blobs, Blocks, Clients, Files, Objects, Store, Unavailable, Write
from kit.nbd import BLOCK
from kit.s3.client import UnexpectedResponse
from kit.system import temp_dir

BUCKET, CODED_COLLECTION = 'photos', 'cold'
ABSENCE = 'there is no (such disk|file system)'  # why a guest cannot attach, or a mount cannot start


class DescribedBlobs(Blobs):
    """Each has a name, a media type and a pair, which follow from its content, and every other one is stored compressed.  A read goes to the
    given node even if the lookup omits it, as that of a client with an older lookup does."""
    block_counts = (1, 2)

    @staticmethod
    def description(content: bytes) -> dict[str, str]:
        label = f'{zlib.crc32(content):08x}'
        return {'content-type': f'application/x-{label}', 'content-disposition': f'inline; filename={label}.bin', 'label': label}

    def connection(self, address: str) -> client.Client:
        return self.connections.setdefault(address, client.Client(address, ATTEMPT_S))

    def send(self, address: str, fid: str, token: dict[str, str], content: bytes | None) -> None:
        if content is None:
            super().send(address, fid, token, None)
            return
        description, is_compressed = self.description(content), content[0] % 2
        head = ['Content-Encoding: gzip'] * is_compressed
        body, headers = client.form(gzip.compress(content, 1, mtime=0) if is_compressed else content, description['label'] + '.bin',
                                    description['content-type'], head=head)
        if self.request(address, 'POST', '/' + fid, body, {**headers, **token, 'Seaweed-Label': description['label']})[0] == 404:
            raise UnexpectedResponse(f'{address} lacks the volume of {fid}')

    def read(self, node: DamageNode, name: str) -> set[bytes | None]:
        status, token, body = self.request(node.master, 'GET', f'/dir/lookup?fileId={name}&read=yes')
        if status == 404:
            return {None}
        status, headers, body = self.connection(node.volume)('GET', '/' + name, None, token)
        if status not in (200, 404) or 'x-dfs-stale' in headers:
            raise UnexpectedResponse(f'{node.volume}/{name}: {status} {headers} {body[:200]}')
        if status == 404:
            return {None}
        wrong = {name: headers.get(name) for name, value in self.description(body).items() if headers.get(name) != value}
        return {f'{len(body)} bytes with {wrong}'.encode() if wrong else body}


class Names(Store):
    """Empty virtual disks, which only the Raft log knows."""
    is_mutable = False

    def __init__(self, site: DamageSite):
        super().__init__('disk')
        self.site, self.listed = site, None

    def command(self, *words: str) -> str:
        status, output = self.site.run(*words, timeout_s=ATTEMPT_S)
        if status != 0:
            raise UnexpectedResponse(f'dfs {" ".join(words)}: {output}')
        return output

    def create(self, node: DamageNode, number: int, content: bytes) -> str:
        self.command('nbd', 'create', '-size=1m', f'n{number}')
        return f'n{number}'

    def read(self, node: DamageNode, name: str) -> set[bytes | None]:
        self.listed = self.listed or self.command('nbd', 'ls')
        return {self.written[name].content if re.search(rf'^{name} ', self.listed, re.M) else None}

    def disconnect(self) -> None:
        self.listed = None


class DamageClients(Clients):
    """The NBD gateway runs on the node `victim`, and keeps its files there.  `wrong` collects the wrong responses."""

    def __init__(self, site: DamageSite, rng: random.Random, victim: DamageNode):
        self.site, self.rng, self.numbers, self.wrong = site, rng, itertools.count(), []
        self.blocks, self.files, self.names = Blocks(site), Files(site), Names(site)
        self.coded = DescribedBlobs('coded blob', f'collection={CODED_COLLECTION}')
        self.blobs = [DescribedBlobs('blob', 'collection=plain'), DescribedBlobs('blob with a TTL', 'collection=cameras&ttl=30d'), self.coded]
        self.objects = Objects('object', BUCKET)
        self.stores = [*self.blobs, self.objects, self.blocks, self.files, self.names]
        self.files.reader.patience_s = self.files.writer.patience_s = ATTEMPT_S
        self.blocks.gateway.data = str(victim.root / 'nbd')
        self.blocks.gateway.options.append(f'-lease={LEASE_S}s')

    def begin(self) -> None:
        with self.site[0].wait_serving().client() as s3:
            s3.create_bucket(BUCKET)
        self.site.must('nbd', 'create', '-size=64m', DISK)
        self.site.must('fs', 'create', FILE_SYSTEM)
        if client.cluster_key:
            key_file = os.path.join(temp_dir(), 'mount.key')
            self.site.must('fs', 'key', 'new', FILE_SYSTEM, f'-keyFile={key_file}')
            self.files.use_key(key_file)
        self.blocks.gateway.start()

    def for_each_store(self, work: Callable[[Store], None]) -> list[str]:
        """The stores wait side by side.  Returns why some were unavailable."""
        def attempt(store: Store) -> str:
            try:
                work(store)
            except Unavailable as e:
                return str(e)
            return ''
        with concurrent.futures.ThreadPoolExecutor(len(self.stores)) as pool:
            return [failure for failure in pool.map(attempt, self.stores) if failure]

    def add_names(self, nodes: list[DamageNode], patience_s: float) -> list[str]:
        """Creates a name of each kind through each of the nodes.  Every attempt takes another name, so a failure leaves nothing in doubt."""
        deadline = time.monotonic() + patience_s

        def create(node: DamageNode, store: Store) -> None:
            content = self.rng.randbytes(self.rng.choice(store.block_counts) * BLOCK)
            store.written[store.create(node, next(self.numbers), content)] = Write(content, time.monotonic())

        def work(store: Store) -> None:
            for node in nodes[:1] if store is self.names else nodes:
                self.persist(store, deadline, create, node, store)
        return self.for_each_store(work)

    def read_all(self, nodes: list[DamageNode], patience_s: float) -> list[str]:
        """Reads each name through each of the nodes, if its protocol has a choice."""
        deadline = time.monotonic() + patience_s

        def read(node: DamageNode, store: Store, name: str) -> set[bytes | None]:
            try:
                return store.read(node, name)
            except FAILURES as e:
                if re.search(ABSENCE, str(e)):
                    return {None}
                raise

        def work(store: Store) -> None:
            failure = None
            store.disconnect()
            for node in nodes if store in (*self.blobs, self.objects) else nodes[:1]:
                for name, write in store.written.items():
                    began = time.monotonic()
                    try:
                        self.judge(store, name, node, write.content, self.persist(store, deadline, read, node, store, name))
                    except Unavailable as e:
                        failure = failure or e
                        if store not in self.blobs or time.monotonic() > began + 1:
                            break
            if failure:
                raise failure
        return self.for_each_store(work)

    def judge(self, store: Store, name: str, node: DamageNode, want: bytes | None, found: set[bytes | None]) -> None:
        for got in found - {want}:
            fault = 'is absent' if got is None else 'is back after its delete' if want is None else f'is old or wrong: {got[:100]!r}'
            self.wrong.append(f'{store.label} {name} through {node} {fault}')

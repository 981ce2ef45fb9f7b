"""A cluster with SSDs and HDDs whose file systems name collections, and where their contents lie."""
import contextlib
import json
import os
import pathlib
from collections.abc import Iterator

from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.system import run, small_disk, temp_dir

FAST, SLOW = 'fs@fast', 'fs@slow'
ON_SSD, ON_HDD, IN_SLOW = {(FAST, 'ssd')}, {('fs', 'hdd')}, {(SLOW, 'hdd')}


def marked(tag: str, size: int) -> bytes:
    """Contents of which each block has the tag."""
    return (f'<{tag}>'.encode() * size)[:size]


class TwoTypes(ReplicaCluster):
    """`ssds` volume servers have an SSD, of `ssd_size` if that is given, and `hdds` others an HDD.  Everything has two
    replicas.  FAST is on the SSDs, and all else on the HDDs."""

    def __init__(self, dfs: str, ssds: int = 3, hdds: int = 3, ssd_size: str = '') -> None:
        options = ['-defaultReplication=001', *['-volumeSizeLimitMB=4'] * bool(ssd_size)]
        super().__init__(dfs, servers=ssds + hdds, master_options=options)
        self.mounts, self.ssd_nodes = contextlib.ExitStack(), self.volume_nodes[:ssds]
        for node in self.volume_nodes:
            if node in self.ssd_nodes and ssd_size:
                node.data = self.mounts.enter_context(small_disk(ssd_size))
            node.use_disks({node.data: 'ssd' if node in self.ssd_nodes else 'hdd'})
        self.gateway = FsGateway(dfs, self.masters)
        self.extras.append(self.gateway)

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        self.mounts.close()

    def up(self) -> TwoTypes:
        super().up()
        self.gateway.up()
        if self.ssd_nodes:
            self.must('collection', 'set', FAST, '-disk=ssd')
        self.must('collection', 'set', SLOW, '-disk=hdd')
        return self

    def must(self, *words: str) -> str:
        status, output = run([self.dfs, *words, '-master=' + self.masters])
        assert status == 0, (words, output)
        return output

    def report(self, *words: str) -> dict:
        return json.loads(self.gateway.must(*words, '-json'))

    def new_key(self, name: str) -> str:
        """The path of its file."""
        path = os.path.join(temp_dir(), 'key')
        self.gateway.must('key', 'new', name, f'-keyFile={path}')
        return path

    def content_files(self) -> Iterator[tuple[pathlib.Path, str]]:
        for node in self.volume_nodes:
            for path in node.dats().values():
                if path.name.startswith('fs'):
                    yield path, node.disks[node.data]

    def places(self, tag: str) -> set[tuple[str, str]]:
        """The (collection, disk type) of each volume with marked() contents, dead or not.  Journals are left out."""
        found = set()
        for path, disk_type in self.content_files():
            with contextlib.suppress(FileNotFoundError):
                if f'<{tag}>'.encode() in path.read_bytes():
                    found.add((path.name.rpartition('_')[0], disk_type))
        return found

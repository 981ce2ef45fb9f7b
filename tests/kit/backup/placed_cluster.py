"""A GatewayCluster whose bucket, disks, file systems and subvolumes draw their collections."""
import contextlib

from kit.backup.site import BUCKET, GatewayCluster, Name
from kit.fs.faults import DrivenMount

PATHS = 'file', 'sub/file'
PIECE_BYTES = 1000  # of a block, whose bytes stay together in every format


def content_of(name, path):
    return name.content if path == PATHS[0] else name.content[::-1]


class PlacedCluster(GatewayCluster):
    """create() raises RuntimeError unless the new content is in exactly the collection that was drawn for it.  A file system has one
    file at its top, and one in a subvolume."""

    def __init__(self, dfs, count, draws):
        super().__init__(dfs, count)
        self.draws = draws

    def create(self, kind, number):
        if kind == 'blob':
            return super().create(kind, number)
        if kind == 'file system':
            return self.create_file_system(number)
        base = 's3' if kind == 'object' else 'dfs-data'
        collection = self.draws.draw(self, base)
        if kind == 'object':
            self.must('s3', 'bucket', BUCKET, f'-collection={collection}')
            name = super().create(kind, number)
        else:
            name = Name(kind, *self.text_and_content(number))
            self.must('nbd', 'create', '-size=1m', name.text, f'-collection={collection}')
            self.write_disk(name.text, name.content)
        self.check_place(name.content, base if collection == 'none' else collection)
        return name

    def create_file_system(self, number):
        name = super().create('file system', number)
        outer, inner = self.draws.draw(self, 'fs'), self.draws.draw(self, 'fs')
        self.must('fs', 'set', name.text, f'-collection={outer}')
        self.must('fs', 'create', f'{name.text}/sub', f'-collection={inner}')
        with self.mounted(name) as calls:
            for path in PATHS:
                calls.write_file(path, content_of(name, path))
        outer = 'fs' if outer == 'none' else outer
        for path, collection in zip(PATHS, (outer, outer if inner == 'none' else inner)):
            self.check_place(content_of(name, path), collection)
        return name

    def check_place(self, content, wanted):
        paths = (path for node in self.nodes for path in node.dats().values() if not path.name.startswith('dfs-log'))
        found = set()
        for path in paths:
            with contextlib.suppress(FileNotFoundError):
                if content[-PIECE_BYTES:] in path.read_bytes():
                    found.add(path.stem.rpartition('_')[0])
        if found != {wanted}:
            raise RuntimeError(f'the content is in {found}, and not in {wanted}')

    @contextlib.contextmanager
    def mounted(self, name):
        mount = DrivenMount(self, name.text, None)
        try:
            mount.up()
            with contextlib.closing(mount.connect()) as calls:
                yield calls
        finally:
            mount.abort()

    def reads(self, name):
        if not super().reads(name):
            return False
        if name.kind != 'file system':
            return True
        try:
            with self.mounted(name) as calls:
                return all(calls.read_file(path) == content_of(name, path) for path in PATHS)
        except OSError:
            return False

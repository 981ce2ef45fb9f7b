"""A cluster with several disk types, and a search for a tenant's bytes on them.

    with MixedDisks(o.dfs).up() as s:
        s.must('collection', 'set', 'photos', '-disk=ssd')
        s.put(marked('ann', 4096), query='collection=photos')
        c.equal('where it is', types_with(s, 'ann'), {'ssd'})"""
import contextlib
import hashlib
import os
import pathlib
import random

from kit.erasure.cluster import CodedCluster
from kit.erasure.files import shard_files
from kit.system import run

MARK_BYTES = 16


def mark_of(tag):
    return hashlib.sha256(tag.encode()).digest()[:MARK_BYTES]


def marked(tag, size, rng=random):
    """Bytes of which every 80 contain the tag's mark, so that it survives being cut into blocks or shards."""
    unit = mark_of(tag) + rng.randbytes(3 * MARK_BYTES)
    return (unit * (size // len(unit) + 1))[:size]


class CollectionDraws:
    """Draws values of -collection.  Its generator is its own, so a seed keeps the rest of its test."""

    def __init__(self, dfs, seed):
        self.dfs, self.rng = dfs, random.Random(f'collections {seed}')

    def draw(self, s, base):
        """Gives a derived collection a policy in the cluster `s`."""
        def set_policy():
            return run([self.dfs, 'collection', 'set', collection, '-disk=hdd', '-wait=false', f'-master={s.masters}'])
        collection = self.rng.choice(['none', f'{base}@a', f'{base}@b'])
        if collection != 'none':
            s.wait('the policy', lambda: set_policy()[0] == 0, explain=set_policy)
        return collection

    def redraw_disk(self, s, disks, name):
        """Sometimes gives the disk another collection."""
        if self.rng.random() < 0.4:
            disks.must('set', name, '-collection=' + self.draw(s, 'dfs-data'))


def files_with(s, tag, with_log=False):
    """{path: disk type} of the .dat files and shards with the mark, on the running servers, which need use_disks().  Dead records count
    until a vacuum.  The trash and the quarantine do not, nor without `with_log` does dfs-log, which has all small records."""
    found = {}
    for server in s.servers():
        paths = [*(p for directory in server.disks for p in pathlib.Path(directory).glob('*.dat')), *shard_files(server)]
        for path in paths:
            if path.name.startswith('dfs-log') and not with_log:
                continue
            with contextlib.suppress(FileNotFoundError):
                if mark_of(tag) in path.read_bytes():
                    found[path] = next(kind for directory, kind in server.disks.items() if path.is_relative_to(directory))
    return found


def types_with(s, tag, with_log=False):
    """The disk types of files_with()."""
    return set(files_with(s, tag, with_log).values())


class MixedDisks(CodedCluster):
    """Each server has one directory of each type.  The default replication is 001."""

    def __init__(self, dfs, masters=1, servers=6, master_options=(), server_options=(), env=None, types=('hdd', 'ssd')):
        self.types = types
        super().__init__(dfs, masters, servers, ['-defaultReplication=001', *master_options], server_options, env)

    def add_server(self, place='r1', host=None):
        server = super().add_server(place, host)
        disks = {os.path.join(server.directory, kind): kind for kind in self.types}
        for directory in disks:
            os.mkdir(directory)
        server.use_disks(disks)
        return server

    @classmethod
    def of(cls, dfs, types, *master_options, server_options=(), places=None):
        """Unequal servers.  `types` has a word for each, such as 'hdd+ssd', and `places` its rack."""
        s = cls(dfs, 1, 0, master_options, server_options)
        for i, word in enumerate(types.split()):
            s.types = word.split('+')
            s.add_server(places[i] if places else 'r1')
        return s

    def set_policy(self, collection, *options):
        """Does not wait for the conversion."""
        return self.must('collection', 'set', collection, '-wait=false', *options)

    def status_text(self):
        """All that `dfs status` says, on one line."""
        return ' '.join(self.tool('status')[1].split())

    def wait_told(self, text):
        self.wait(repr(text), lambda: text in self.status_text(), explain=self.status_text)

    def wait_on(self, tag, *types):
        """Waits until the tag's bytes are on exactly these types, and the replicas have converged."""
        self.wait(f'{tag} to be on {types}', lambda: not self.not_converged() and types_with(self, tag) == set(types),
                  explain=lambda: f'{files_with(self, tag)}\n{self.status_text()}')

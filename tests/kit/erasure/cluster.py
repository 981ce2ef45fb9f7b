"""A cluster for erasure coding.

    def a_file_is_read_without_a_holder(c):
        with CodedCluster(o.dfs, servers=3).up() as s:
            volume_id, files = s.coded_volume(random.Random(1), '2+1')
            s.shards()[0].server.kill()
            c.equal('wrong files', s.wrong_files(files), {})

The waits look at the disks as well as at the leader, so they do not depend on what the status claims."""
import collections
import contextlib
import pathlib

from kit.client import ask, current
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.erasure.files import bytes_in, is_coded, shard_files, shards_of
from kit.system import run

COLLECTION = 'cold'
# Records that stay on the replicas, that are checked against their stub, that cross a block, and that the holder checks.
FILE_SIZES = (1, 100, 300, 4096, 20_000, 70_000, 300_000)


def shard_count(code):
    return sum(map(int, code.split('+')))


class CodedCluster(ReplicaCluster):
    """Each volume server has a loopback address of its own, so that it counts as a host."""

    def __init__(self, dfs, masters=1, servers=3, master_options=(), server_options=(), env=None):
        super().__init__(dfs, masters, servers, master_options, server_options, env)

    def add_server(self, place='r1', host=None):
        return super().add_server(place, host or f'127.0.0.{11 + len(self.volume_nodes)}')

    # ---- commands ----

    def tool(self, *words):
        """(exit status, output) of a dfs command."""
        return run([self.dfs, *map(str, words), '-master=' + self.masters])

    def must(self, *words):
        """The output of a command that must succeed.  It is repeated, because it is rejected during an election."""
        said = ''

        def once():
            nonlocal said
            status, said = self.tool(*words)
            return status == 0
        self.wait(f'dfs {words}', once, explain=lambda: said)
        return said

    def set_code(self, code, *options, collection=COLLECTION):
        """Sets the collection's policy; the code 'none' decodes.  Does not wait for the volumes."""
        return self.must('ec', 'policy', f'-collection={collection}', f'-code={code}', *options, '-apply')

    def encode(self, volume_id):
        """Has the volume encoded although it is neither full nor quiet.  Does not wait."""
        return self.must('ec', 'encode', volume_id)

    # ---- files ----

    def fill(self, rng, sizes=FILE_SIZES * 3, replication='001', collection=COLLECTION):
        """Writes files of these sizes into one volume.  Returns (volume id, {fid: data})."""
        first, _ = self.assign(replication, f'collection={collection}&count={len(sizes)}')
        volume_id, key, cookie = volume_of(first), int(first.split(',')[1][:-8], 16), first[-8:]
        files = {f'{volume_id},{key + i:02x}{cookie}': rng.randbytes(size) for i, size in enumerate(sizes)}
        for fid, data in files.items():
            self.overwrite(fid, data)
        return volume_id, files

    def overwrite(self, fid, data):
        self.wait(f'the write of {fid}', lambda: any(v.write(fid, data) in (201, 204) for v in self.readers(volume_of(fid))))

    def delete(self, fid):
        self.wait(f'the delete of {fid}', lambda: any(v.delete(fid) in (202, 404) for v in self.readers(volume_of(fid))))

    def readers(self, volume_id):
        """The servers that a lookup names, and that are running."""
        return [v for v in self.listed(volume_id) if v in self.servers()]

    def reader(self, volume_id):
        """One of readers().  After a stall, a lookup may name none for a moment."""
        return self.wait(f'a replica of volume {volume_id}', lambda: self.readers(volume_id))[0]

    def wrong_files(self, files, servers=None):
        """Reads each of {fid: data, or 404 if deleted} from these servers, by default from all that a lookup names.  An error or a stale
        response is retried, but wrong bytes and a wrong 404 are not.  Returns {(fid, server): what it returned}."""
        wrong, readers = {}, {}
        for fid, want in files.items():
            volume_id = volume_of(fid)
            if volume_id not in readers:
                readers[volume_id] = servers or self.wait(f'a replica of volume {volume_id}', lambda v=volume_id: self.readers(v))
            for server in readers[volume_id]:
                if (got := self.read_current(server, fid)) != want:
                    wrong[fid, server] = got if got == 404 else f'{len(got)} bytes'
        return wrong

    def read_current(self, server, fid):
        """The bytes or 404."""
        return self.wait(f'{fid} from {server}', lambda: (got := current(server.volume, fid)) is not None and [got],
                         explain=lambda: str(ask(server.volume, '/' + fid))[:1000])[0]

    # ---- the disks ----

    def shards(self, servers=None):
        """The shards on these servers, by default on the running ones, ordered by shard set and number."""
        return sorted((x for v in servers or self.servers() for x in shards_of(v)), key=lambda x: (x.set_id, x.number))

    def shard_sets(self, servers=None):
        """{id of a shard set: its shards on these servers, by default on the running ones}."""
        sets = collections.defaultdict(list)
        for shard in self.shards(servers):
            sets[shard.set_id].append(shard)
        return dict(sets)

    def replicas(self, volume_id):
        """{running server: the path of its .dat}, whether or not the server is in the replica set."""
        return {v: path for v in self.servers() if (path := v.dats().get(volume_id))}

    def used_bytes(self):
        """The bytes of all .dat files and shards on the running servers.  The retention areas do not count."""
        return sum(bytes_in([*v.dats().values(), *shard_files(v)]) for v in self.servers())

    def files_with(self, data):
        """The paths of all files in the running servers' directories that contain the first 64 of these bytes."""
        found = []
        for path in (p for v in self.servers() for d in v.directories() for p in pathlib.Path(d).rglob('*')):
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                found += [str(path)] * (data[:64] in path.read_bytes())
        return found

    # ---- waiting ----

    def has_form(self, volume_id, coded):
        """Whether exactly the in-sync servers have the volume, and all of their replicas are coded, or none is."""
        replicas = self.replicas(volume_id)
        return (replicas and set(replicas) == set(self.full(volume_id)) and all(is_coded(p) == coded for p in replicas.values()) and
                not self.not_converged())

    def wait_coded(self, volume_id, replicas=None):
        """Waits until all replicas have converted, and if `replicas` is given, until there are that many."""
        self.wait(f'volume {volume_id} to be coded',
                  lambda: self.has_form(volume_id, True) and replicas in (None, len(self.full(volume_id))), explain=self.describe_coding)

    def wait_decoded(self, volume_id):
        self.wait(f'volume {volume_id} to be decoded', lambda: self.has_form(volume_id, False), explain=self.describe_coding)

    def wait_shards(self, code, sets=1, other_than=()):
        """Waits until the running servers have exactly that many shard sets, each complete, none with an id in `other_than`, and no
        other file in their shard directories.  Returns shard_sets()."""
        def test():
            found = self.shard_sets()
            return (len(found) == sets and not set(found) & set(other_than) and
                    all([x.number for x in shards] == list(range(shard_count(code))) for shards in found.values()) and
                    sum(len(shard_files(v)) for v in self.servers()) == sets * shard_count(code) and [found])
        return self.wait(f'{sets} shard sets of {code}', test, explain=self.describe_coding)[0]

    def wait_no_shards(self):
        self.wait('the shards to be retired', lambda: not any(map(shard_files, self.servers())), explain=self.describe_coding)

    def coded_volume(self, rng, code, *options, sizes=FILE_SIZES * 3, collection=COLLECTION):
        """Fills a volume, sets the policy with these options, and waits until the volume is coded.  Returns (volume id, {fid: data})."""
        volume_id, files = self.fill(rng, sizes, collection=collection)
        self.set_code(code, *options, collection=collection)
        self.encode(volume_id)
        self.wait_coded(volume_id)
        return volume_id, files

    def describe_coding(self):
        disks = (f'{v}: shards {sorted(p.name for p in shard_files(v))}, coded {({i: is_coded(p) for i, p in v.dats().items()})}'
                 for v in self.servers())
        return '\n'.join([self.tool('status')[1], *disks, self.not_converged()])

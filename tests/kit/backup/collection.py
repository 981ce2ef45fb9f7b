"""A cluster with the shipped defaults and a backup directory, for restores of a collection of blobs; and the scenario in which a
collection is removed, purged and restored beside a load."""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import subprocess
import threading
import time

from kit.client import Client, NoResponse, ask, json_of
from kit.cluster import Cluster
from kit.dat import key_of, volume_of
from kit.system import kill_at_exit, run, temp_dir
from kit.wait import PATIENCE_S

NAME = 'videos'
BATCH = 250


class Site(Cluster):
    """`count` nodes, each a `dfs server` on a host of its own."""

    def __init__(self, dfs, count, options=(), backup=None):
        super().__init__(dfs, 0, 'server')
        self.options, self.backup = ['-volume.minFreeSpace=0', *options], backup or temp_dir() + '/backup'
        for i in range(count):
            self.add(f'127.0.0.{11 + i}')

    def environment(self):
        return {'DFS_KEY_PATH': str(next(pathlib.Path(self.awake()[0].directory).glob('*/dfs.key'))), 'DFS_MASTER': self.masters}

    def tool(self, *words):
        return run([self.dfs, *map(str, words)], 5 * PATIENCE_S, env=self.environment())

    def must(self, *words):
        """The output of a command, which is repeated until it succeeds."""
        said = []
        self.wait(f'dfs {words}', lambda: said.append(self.tool(*words)) or said[-1][0] == 0, explain=lambda: said[-1][1])
        return said[-1][1]

    def save(self, *options):
        self.must('backup', self.backup, *options)

    def restore(self, *options, name=NAME):
        return self.tool('restore', self.backup, f'-collection={name}', *options)

    def erase(self, name=NAME):
        self.must('collection', 'rm', name)
        self.must('purge', '-collection', name)

    def grow(self, count, query=''):
        self.wait('volumes', lambda: 'count' in self.ask_leader(f'/vol/grow?collection={NAME}&count={count}&{query}'))

    def store(self, data, query='', name=NAME):
        """Writes a blob with the default replication, and returns its id."""
        return self.put(data, '', f'collection={name}&{query}')

    def fill(self, count, threads=8):
        """Writes blobs whose content is content_of() their id, and returns the ids."""
        def batch(size):
            first, server = self.assign('', f'collection={NAME}&count={size}')
            fids = [f'{volume_of(first)},{key_of(first) + i:016x}{first[-8:]}' for i in range(size)]
            with contextlib.closing(Client(server.volume)) as client:
                for fid in fids:
                    self.wait('a write', lambda f=fid: client('PUT', '/' + f, content_of(f))[0] in (201, 204))
            return fids
        step = min(BATCH, max(count // 16, 1))
        with concurrent.futures.ThreadPoolExecutor(threads) as pool:
            return [x for fids in pool.map(batch, [min(step, count - i) for i in range(0, count, step)]) for x in fids]

    def get(self, fid):
        """The content, or the status.  Only an error is retried."""
        def once():
            got = (self.listed(volume_of(fid)) or self.servers())[0].read(fid)
            return (isinstance(got, bytes) or got == 404) and [got]
        return self.wait(f'a read of {fid}', once)[0]

    def wrong(self, fids):
        """The ids that do not give their content.  The replicas take turns."""
        readers = {x: self.listed(x) for x in sorted({volume_of(fid) for fid in fids})}
        clients = {n: Client(n.volume) for n in self.servers()}

        def is_right(i, fid):
            servers = readers[volume_of(fid)]
            status, _, body = clients[servers[i % len(servers)]]('GET', '/' + fid) if servers else (404, {}, b'')
            return (body if status in (200, 404) else self.get(fid)) == content_of(fid)
        return [fid for i, fid in enumerate(fids) if not is_right(i, fid)]

    def kill_restore(self, is_due):
        """Starts a restore, and kills it as soon as is_due().  Returns whether it was still running."""
        p = subprocess.Popen([self.dfs, 'restore', self.backup, '-collection', NAME], env={**os.environ, **self.environment()},
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        kill_at_exit(p)
        while p.poll() is None and not is_due():
            time.sleep(0.001)
        p.kill()
        return p.wait() < 0

    def file_names(self):
        return [name for n in self.nodes for name in os.listdir(n.data)]


def content_of(fid):
    rng = random.Random(fid)
    return rng.randbytes(rng.randint(1, 2000))


@contextlib.contextmanager
def load(s):
    """Writes to the collection meanwhile.  Yields (the assigned ids, the acknowledged ones)."""
    assigned, written, stop = [], [], threading.Event()

    def write():
        while not stop.wait(0.02):
            a = json_of(ask(s[len(assigned) % len(s.nodes)].master, f'/dir/assign?collection={NAME}')[2])
            if 'fid' in a:
                assigned.append(a['fid'])
                with contextlib.suppress(NoResponse):
                    if s.at(a['url']).write(a['fid'], content_of(a['fid'])) == 201:
                        written.append(a['fid'])
    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield assigned, written
    finally:
        stop.set()
        thread.join()


def remove_purge_and_restore(c, dfs, count):
    with Site(dfs, 3).up() as s:
        s.wait('three replicas by default', lambda: len(s.listed(volume_of(s.store(b'x', name='other')))) == 3)
        s.grow(4)
        old = s.fill(count)
        volumes = sorted({volume_of(x) for x in old})
        s.save()
        s.erase()
        c.equal('the collection is gone', [x for x in volumes if s.listed(x)], [])
        with load(s) as (assigned, written):
            s.wait('the load', lambda: written)
            began = time.monotonic()
            kills = [s.kill_restore(lambda: time.monotonic() > began + 0.005),
                     s.kill_restore(lambda: any('.arriving' in x for x in s.file_names())),
                     s.kill_restore(lambda: sum(f'{NAME}_{x}.dat' in s.file_names() for x in volumes) > 1)]
            c.ok('a restore is killed before it ends', any(kills), kills)
            resumed = time.monotonic()
            status, text = s.restore()
            ended = time.monotonic()
            c.ok('its repetition succeeds', status == 0, text)
            c.equal('each volume then has three replicas', {len(s.full(x)) for x in volumes}, {3})
            c.equal('every old id gives its content', s.wrong(old)[:5], [])
            status, text = s.restore('-json')
            c.ok('a further run finds all of them', status == 0 and f'"restored":0,"bytes":0,"present":{count},' in text, text)
            before = len(written)
            s.wait('the load to go on', lambda: len(written) > before + 10)
        c.equal("the load's blobs are intact", s.wrong(written)[:5], [])
        keys = [key_of(x) for x in old + assigned]
        c.equal('no key was assigned twice', len(set(keys)), len(keys))
        s.converge()
        c.equal('the replicas are equal', [x for x in volumes if s.differences(x)], [])
        print(f'# {count} blobs in {len(volumes)} volumes: {sum(kills)} kills in {resumed - began:.2f} s, then {ended - resumed:.2f} s '
              f'to finish; the load wrote {len(written)} of {len(assigned)} ids', flush=True)

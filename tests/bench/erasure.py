"""Measures erasure coding at 10+4 against SeaweedFS.  It needs 3 GB of disk."""
import hashlib
import math
import os
import pathlib
import shutil
import time
import types

import clients
import report
import servers
from bench import KB, MB
from servers import Running
from kit.client import nodes_of
from kit.cluster import Cluster
from kit.erasure.files import Shard, shards_of
from kit.system import run, temp_dir, weed_binary

DATA_SHARDS, SHARDS, LOST_SERVERS = 10, 14, 2
CLIENTS, STALLED_CLIENTS, STALL_S = 16, 64, 4
BACKGROUND_MBPS = 10000  # in effect no limit, as in SeaweedFS
# {collection: (bytes of a file, files)}.  Each collection has one volume.
VOLUMES = {'small': (4 * KB, 8000), 'medium': (64 * KB, 8000), 'large': (MB, 60)}
# They are written to the small volume as well.  More would make dfs encode it again.
DELETED_FILES = 2000
CHECKED_FILES = 500  # of the medium volume, which no measurement reads
READ_S = 2


class Store(Running):
    """A master and one volume server for each shard.  Subclasses have the commands that differ between the systems."""

    def __init__(self, kind, program, o, master_options=(), server_options=()):
        super().__init__(kind, None, '')
        self.cluster = Cluster(program, 1, options=['-volumeSizeLimitMB=2048', '-defaultReplication=001', *master_options],
                               server_options=server_options)
        self.master, self.servers = self.cluster[0], self.cluster.volume_nodes
        for i in range(SHARDS):
            self.cluster.add_server(host=f'127.0.0.{11 + i}')
        self.setup = types.SimpleNamespace(dfs=o.dfs, data=temp_dir(), master=self.master.master)
        self.volume_ids, self.scale = {}, o.scale

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cluster.__exit__()
        if not os.environ.get('KEEP'):
            for node in self.cluster.everybody():
                shutil.rmtree(node.directory)

    def pids(self):
        return [node.pid for node in self.cluster.everybody() if node.running]

    def start(self):
        """Starts the nodes that are not running, and waits until the master knows them."""
        self.cluster.start()
        self.wait_known(self.servers)

    def wait_known(self, wanted):
        self.cluster.wait('the servers', lambda: set(nodes_of(self.master.master)) == {v.volume for v in wanted})

    def list_of(self, name):
        return os.path.join(self.setup.data, name + '.txt')

    def scaled(self, files):
        return round(files * self.scale)

    def benchmark(self, phase, collection, n, name=None, stop_s=math.inf):
        """`dfs benchmark` checks every byte that it reads."""
        r = clients.dfs_benchmark(self.setup, self, phase, VOLUMES[collection][0], n, CLIENTS,
                                  ['-collection', collection, '-list', self.list_of(name or collection)], stop_s)
        if r['failed']:
            raise RuntimeError(f"{self.kind}: {r['failed']} of {r['n']} requests to {phase} {collection} files failed: {r['error']}")
        return r

    def fill(self, collection):
        self.cluster.wait('a volume', lambda: self.master.get(f'/vol/grow?collection={collection}&count=1').get('count'))
        self.benchmark('write', collection, self.scaled(VOLUMES[collection][1]))
        with open(self.list_of(collection)) as f:
            self.volume_ids[collection], = {int(fid.split(',')[0]) for fid in f}

    def disk_bytes(self):
        return sum(p.stat().st_blocks * 512 for v in self.servers for p in pathlib.Path(v.data).rglob('*'))

    def data_holders(self):
        """The servers that have exactly one shard of each volume, and that a data shard."""
        return [v for v in self.servers if [x.number < DATA_SHARDS for x in self.shards_of(v)] == [True] * len(VOLUMES)]

    def shard_paths(self, among=None):
        return {(x.set_id, x.number): x.path for v in among or self.servers for x in self.shards_of(v)}


class Dfs(Store):
    shards_of = staticmethod(shards_of)

    def __init__(self, o):
        super().__init__('dfs', o.dfs, o, ['-growth.copy2=1'], [f'-backgroundMBps={BACKGROUND_MBPS}'])

    def command(self, *words):
        status, said = run([self.setup.dfs, *words, '-master=' + self.master.full])
        if status != 0:
            raise RuntimeError(f'dfs {words}: {said}')

    def is_coded(self, collection):
        status = self.master.get(f'/ec/status?volume={self.volume_ids[collection]}')
        return status['Done'] and status['Volume']['Stage'] == 'coded'

    def is_rebuilt(self):
        status = self.master.get('/ec/status')
        return status['Done'] and status['Coding']['Degraded'] == 0

    def encode(self, collection):
        self.command('ec', 'policy', f'-collection={collection}', '-code=10+4', '-apply')
        self.command('ec', 'encode', str(self.volume_ids[collection]))
        self.cluster.wait('the encode', lambda: self.is_coded(collection))

    def rebuild(self):
        """dfs begins as soon as the empty servers report, so the time includes their start."""
        began = time.monotonic()
        self.cluster.start()
        self.cluster.wait('the rebuild', self.is_rebuilt)
        return time.monotonic() - began


class Weed(Store):
    def __init__(self, o):
        # By default, SeaweedFS does not copy shards from a loopback address.
        super().__init__('weed', weed_binary(), o, ['-peers=none', '-telemetry=false'], ['-volume.allowUntrustedRemoteEndpoints'])

    def shell(self, command):
        status, said = run(['sh', '-c', 'printf "lock\\n%s\\nunlock\\n" "$2" | "$0" shell -master="$1"', self.cluster.dfs, self.master.full,
                            command])
        if status != 0 or 'error:' in said:
            raise RuntimeError(f'{command}: {said[-2000:]}')

    @staticmethod
    def shards_of(server):
        return [Shard(p.stem, int(p.suffix[3:]), server, p) for p in pathlib.Path(server.data).glob('*.ec[0-9][0-9]')]

    def encode(self, collection):
        self.shell(f'ec.encode -collection={collection} -volumeId={self.volume_ids[collection]}')

    def rebuild(self):
        self.start()
        began = time.monotonic()
        self.shell('ec.rebuild -apply')
        return time.monotonic() - began


SYSTEMS = {'dfs': Dfs, 'weed': Weed}


# ---- measurements ----

def measure_encode(store):
    """The volume's disk space is the growth of the data directories."""
    empty_bytes = store.disk_bytes()
    store.fill('medium')
    servers.pause(store.scale)
    before_s, began = store.cpu_s(), time.monotonic()
    store.encode('medium')
    figures = {'encode_s': time.monotonic() - began, 'encode_cpu_s': store.cpu_s() - before_s}
    servers.settle()
    return {**figures, 'disk_mb': (store.disk_bytes() - empty_bytes) / MB}


def measure_reads(store, state):
    figures = {}
    for collection in 'small', 'large':
        for seconds in 0, READ_S * store.scale:  # the first run opens the connections
            r = store.benchmark('read', collection, 300000, stop_s=max(clients.SHORTEST_S, seconds))
        figures |= {f'{state}_{collection}': r['requests_per_s'], f'{state}_{collection}_us': r['server_us']}
    return figures


def measure_deletes(store):
    said, seconds, _, _ = clients.run_measured([store.setup.dfs, 'benchmark', 'cleanup', '-master', store.master.master, '-t', str(CLIENTS),
                                                '-list', store.list_of('deleted')], store, store.setup.data)
    if f'Removed {store.scaled(DELETED_FILES)} objects' not in said:
        raise RuntimeError(f'{store.kind}: {said}')
    return {'deletes': store.scaled(DELETED_FILES) / seconds}


def measure_stall(store, holder):
    """Leaves the holder stopped."""
    lookup = store.master.get(f"/dir/lookup?volumeId={store.volume_ids['large']}")
    reader = next(store.cluster.at(x['url']) for x in lookup['locations'] if x['url'] != holder.volume)
    holder.freeze()
    pathlib.Path(f'/proc/{reader.pid}/clear_refs').write_text('5')  # resets the peak
    before_mb = reader.rss_mb()
    r = clients.wrk(store.setup, store, 'get.lua', STALLED_CLIENTS, STALL_S * store.scale, [store.list_of('large')],
                    url=f'http://{reader.volume}')
    return {'stall_mb': reader.rss_mb(), 'before_stall_mb': before_mb, 'stall_reads': r['requests_per_s']}


def digest_of(path):
    return hashlib.sha1(path.read_bytes()).digest()


def measure_rebuild(store, digests):
    servers.settle()
    seconds = store.rebuild()
    if {shard: digest_of(path) for shard, path in store.shard_paths().items() if shard in digests} != digests:
        raise RuntimeError(f'{store.kind}: the rebuilt shards differ from the lost ones')
    return {'rebuild_s': seconds}


def one_round(store):
    """Yields the figures of each measurement."""
    store.start()
    yield measure_encode(store)
    store.benchmark('read', 'medium', store.scaled(CHECKED_FILES))
    store.fill('small')
    store.benchmark('write', 'small', store.scaled(DELETED_FILES), name='deleted')
    store.fill('large')
    store.encode('small')
    store.encode('large')
    servers.settle()
    yield measure_reads(store, 'healthy')
    yield measure_deletes(store)
    lost = store.data_holders()[:LOST_SERVERS]
    if len(store.shard_paths()) != SHARDS * len(VOLUMES) or len(lost) != LOST_SERVERS:
        raise RuntimeError(f'{store.kind}: the shards are not spread evenly: {[store.shards_of(v) for v in store.servers]}')
    digests = {shard: digest_of(path) for shard, path in store.shard_paths(lost).items()}
    yield measure_stall(store, lost[0])
    for v in lost:
        v.wipe()
    store.wait_known(store.cluster.servers())
    yield measure_reads(store, 'degraded')
    yield measure_rebuild(store, digests)


def comparison(o):
    def turn(kind):
        with SYSTEMS[kind](o) as store:
            yield from (('coded', kind, figures) for figures in one_round(store))
    return report.in_rounds(o.rounds if o.whole else 1, SYSTEMS, turn)

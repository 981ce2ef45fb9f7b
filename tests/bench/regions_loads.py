"""The loads of regions.py.  Each part starts its clusters, and calls note(row, line, system, site, value) for each figure."""
import functools
import os
import re
import shutil
import socket
import statistics
import time

from production_site import KIB, MIB, at_once
from production_systems import BUCKET
from regions_systems import CLIENT_SITES, Blobs, Dfs, Layout, clusters
from kit.s3.client import UNSIGNED, read_response

OTHER_SITE = {'a': 'b', 'b': 'a'}
TRAFFIC_MS, TRAFFIC_FILES, TRAFFIC_BYTES = 2, 16, 512 * KIB
TRIPS_MS, TRIPS_CALLS, WARM_UP_CALLS = 100, 7, 60
STREAM_MS = 30
REGIONS_MS, REGIONS_CLIENTS, REGIONS_BYTES = 27, 16, 1000000
DATA = os.urandom(MIB)


def timed(action, *args):
    began = time.monotonic()
    action(*args)
    return time.monotonic() - began


# ---- three sites ----

class User:
    """The clients of one cluster in one site.  Calls take a number, and a read gets what the other site has written under it.
    Only a disk is read where it was written."""

    def __init__(self, cluster, site, fids):
        self.cluster, self.site, self.other, self.fids = cluster, site, OTHER_SITE[site], fids
        self.host = cluster.wan.clients[site]
        self.blobs, self.s3 = Blobs(cluster, site), cluster.s3_client(site)
        self.disk, self.mounts = None, {}
        if isinstance(cluster, Dfs):
            self.disk = cluster.new_disk(site)
            self.mounts = {'mount': cluster.mount(site), 'mount with a key': cluster.mount(site, '-keyFile=team.key')}

    def write_blob(self, data, n):
        self.fids[self.site, n] = self.blobs.write(data)

    def write_disk(self, data, n):
        self.disk.write(n * len(data), data)
        self.disk.flush()

    def large_writes(self):
        data = DATA[:TRAFFIC_BYTES]
        yield 'blob', lambda n: self.write_blob(data, n)
        yield 'S3', lambda n: self.s3.put(BUCKET, f'large-{self.site}{n}', data).must()
        if self.disk:
            yield 'disk', lambda n: self.write_disk(data, n)
        for line, point in self.mounts.items():
            yield line, lambda n, line=line, point=point: (point / f'{line}-{self.site}{n}').write_bytes(data)

    def large_reads(self):
        yield 'blob', lambda n: self.blobs.read(self.fids[self.other, n])
        yield 'S3', lambda n: self.s3.get(BUCKET, f'large-{self.other}{n}').must().body
        if self.disk:
            yield 'disk', lambda n: self.disk.read(n * TRAFFIC_BYTES, TRAFFIC_BYTES)
        for line, point in self.mounts.items():
            yield line, lambda n, line=line, point=point: (point / f'{line}-{self.other}{n}').read_bytes()

    def small_calls(self):
        data = DATA[:4 * KIB]
        yield 'blob: assign and write', lambda n: self.write_blob(data, n)
        yield 'S3: PUT', lambda n: self.s3.put(BUCKET, f'{self.site}{n}', data).must()
        self.cluster.wait_for_object(self.site, f'{self.other}{TRIPS_CALLS - 1}')
        yield 'S3: GET', lambda n: self.s3.get(BUCKET, f'{self.other}{n}').must()
        yield 'S3: HEAD', lambda n: self.s3.head(BUCKET, f'{self.other}{n}').must()
        yield 'S3: LIST', lambda _: self.s3.get(BUCKET, **{'list-type': 2}).must()
        if not self.disk:
            return
        point = self.mounts['mount with a key']
        yield 'mount: create 4 KiB', lambda n: (point / f'small-{self.site}{n}').write_bytes(data)
        yield 'mount: create 32 KiB', lambda n: (point / f'{self.site}{n}').write_bytes(DATA[:32 * KIB])
        yield 'mount: first stat', lambda n: (point / f'small-{self.other}{n}').stat()
        yield 'mount: first open and read', lambda n: (point / f'{self.other}{n}').read_bytes()
        with open(point / f'log-{self.site}', 'wb', buffering=0) as log:
            yield 'mount: write and fsync', lambda n: (os.pwrite(log.fileno(), data, MIB + 8 * KIB * n), os.fsync(log))
        yield 'disk: write and flush', lambda n: self.write_disk(data, n)
        self.disk.write(64 * MIB, DATA * TRIPS_CALLS)
        yield 'disk: read', lambda n: self.disk.read((64 + n) * MIB, len(data))

    def crossings(self, call):
        with self.host.entered():
            return self.cluster.wan.crossings(TRAFFIC_FILES * TRAFFIC_BYTES, lambda: [call(n) for n in range(TRAFFIC_FILES)])

    def warm_up(self):
        """Opens the connections that the servers use for small writes."""
        with self.host.entered():
            for _ in range(WARM_UP_CALLS):
                self.blobs.write(DATA[:4 * KIB])

    def round_trips(self, call):
        with self.host.entered():
            return int(statistics.median(timed(call, n) for n in range(TRIPS_CALLS)) * 1000 / TRIPS_MS)


def verified(read, n):
    if read(n) != DATA[:TRAFFIC_BYTES]:
        raise RuntimeError('a read has returned wrong bytes')


def count_crossings(users, note):
    for user in users:
        for line, write in user.large_writes():
            note('writes', line, user.cluster.name, user.site, user.crossings(write))
    for user in users:
        user.cluster.wait_for_object(user.site, f'large-{user.other}{TRAFFIC_FILES - 1}')
        for line, read in user.large_reads():
            note('reads', line, user.cluster.name, user.site, user.crossings(functools.partial(verified, read)))


def count_round_trips(users, note):
    for calls in zip(*(user.small_calls() for user in users)):
        for user, (line, call) in zip(users, calls):
            note('trips', line, user.cluster.name, user.site, user.round_trips(call))


def users_of(cluster):
    if isinstance(cluster, Dfs):
        cluster.create_file_system()
    fids = {}
    return [User(cluster, site, fids) for site in CLIENT_SITES]


def three_sites(wan, options, note):
    with clusters(wan, Layout('abc', 'abc', '200', TRAFFIC_MS), options) as running:
        groups = [users_of(cluster) for cluster in running]
        for users in groups:
            count_crossings(users, note)
        if 'trips' in options.rows:
            at_once(User.warm_up, [user for users in groups for user in users])
            wan.set_round_trip(TRIPS_MS)
            at_once(lambda users: count_round_trips(users, note), groups)


# ---- single transfers; each function returns its seconds ----

def plain_tcp(wan, mib):
    def send():
        for _ in range(mib):
            sender.sendall(DATA)
        sender.shutdown(socket.SHUT_WR)

    def receive():
        buffer = bytearray(MIB)
        while receiver.recv_into(buffer):
            pass

    with wan.clients['b'].entered():
        listener = socket.create_server((wan.clients['b'].host, 0))
    with listener, socket.create_connection(listener.getsockname()) as sender, listener.accept()[0] as receiver:
        return timed(at_once, lambda action: action(), [send, receive])


def put_object(cluster, mib):
    s3 = cluster.s3_client()
    request = s3.prepare('PUT', BUCKET, 'large', headers={'x-amz-content-sha256': UNSIGNED, 'content-length': mib * MIB})

    def send():
        connection.sendall(request.head())
        for _ in range(mib):
            connection.sendall(DATA)
        read_response(connection, 'PUT').must()

    with s3.connect() as connection:
        return timed(send)


def store_unreplicated(dfs, collection, mib):
    blobs, query = Blobs(dfs, 'a'), f'collection={collection}&replication=000'
    blobs.ask_master(f'/vol/grow?count=1&dataCenter=a&{query}')
    for _ in range(mib):
        blobs.write(DATA, query)


def run_mirror(dfs):
    directory = dfs.new_directory()
    seconds = timed(dfs.command, *dfs.wan.clients['b'].wrap, dfs.dfs, 'backup', directory, '-keep=1d')
    shutil.rmtree(directory)
    return seconds


def repair(dfs, collection, mib):
    """The time is that of the backfill, without the leader's planning and the command's polling."""
    target = dfs.server_processes()[-1]
    offset = os.path.getsize(target.log_path)
    dfs.command(dfs.dfs, 'collection', 'set', collection, '-replication=100')
    found = re.search(rf': {mib} versions in (\d+) ms', target.log_from(offset))
    if not found:
        raise RuntimeError(f'the backfill was not done in one piece: {target.log_from(offset)[-900:]}')
    return int(found[1]) / 1000


def streams(wan, options, note):
    def note_rate(line, cluster, seconds):
        note('streams', line, cluster.name, 'a', mib * MIB / seconds / 1e6)

    mib = options.mib
    with clusters(wan, Layout('a', 'b', '100', STREAM_MS), options) as running:
        dfs = running[0]
        empty_s = min(run_mirror(dfs) for _ in range(2))
        store_unreplicated(dfs, 'single0', mib)
        for _ in range(options.rounds):  # these come first, because a mirror copies all that the cluster has
            seconds = run_mirror(dfs)
            note_rate('first run of a mirror', dfs, seconds)
            if seconds > empty_s:
                note_rate('the same, less the time of a run without data', dfs, seconds - empty_s)
        disk = dfs.new_disk('a')
        disk.write(0, DATA)
        for n in range(options.rounds):
            note_rate('plain TCP', dfs, plain_tcp(wan, mib))
            for cluster in running:
                note_rate('S3 PUT', cluster, put_object(cluster, mib))
                os.sync()
            note_rate('disk write', dfs, timed(disk.write_many, n * mib * MIB, DATA, mib))
            if n > 0:
                store_unreplicated(dfs, f'single{n}', mib)
            note_rate('repair of a volume', dfs, repair(dfs, f'single{n}', mib))


# ---- two regions ----

def write_from_region(cluster, site, count, note):
    def write(each):
        at_once(lambda client: [client.write(data) for _ in range(each)], clients)

    wan, data = cluster.wan, DATA[:REGIONS_BYTES]
    clients = [Blobs(cluster, site) for _ in range(REGIONS_CLIENTS)]
    with wan.clients[site].entered():
        write(2)  # opens the connections
        began = time.monotonic()
        crossings = wan.crossings(len(clients) * count * len(data), lambda: write(count))
    note('regions', 'writes a second', cluster.name, site, len(clients) * count / (time.monotonic() - began))
    note('regions', 'crossings', cluster.name, site, crossings)
    os.sync()


def two_regions(wan, options, note):
    with clusters(wan, Layout('aab', '', '100', REGIONS_MS, has_gateways=False), options) as running:
        for _ in range(options.rounds):
            for site in CLIENT_SITES:
                for cluster in running:
                    write_from_region(cluster, site, options.mib // REGIONS_CLIENTS, note)


PARTS = {'reads': three_sites, 'writes': three_sites, 'trips': three_sites, 'streams': streams, 'regions': two_regions}

"""The loads of scale.py, in parts that each get a new cluster, and their measurement."""
import concurrent.futures
import fnmatch
import functools
import itertools
import json
import os
import random
import time

from production_site import MIB, at_once, command
from production_systems import BUCKET
from scale_site import REPLICAS, TARGET_NODES
from kit.s3.client import PART_MIN, UNSIGNED, document

FILE_BYTES, LARGE_FILE_BYTES, OBJECT_BYTES = 32 * MIB, 160 * MIB, 4 * MIB
SPARSE_FILE_BYTES = 10 << 30
GRID = 1, 2, 4, 8  # the numbers of mounts in CubeFS's evaluation
SAMPLE_S = 0.05
QUIET_BYTES_PER_S, SETTLE_S = 400000, 10
UNSIGNED_BODY = {'x-amz-content-sha256': UNSIGNED}


def idle_s():
    with open('/proc/stat') as stat:
        idle, waiting = stat.readline().split()[4:6]
    return (int(idle) + int(waiting)) / os.sysconf('SC_CLK_TCK') / os.cpu_count()


def total(work):
    return sum(map(sum, work))


def steady_seconds(samples):
    """The time that all work would take at its rate between 10 % and 90 %, which leaves out the start and the stragglers.
    A sample is (seconds, work so far)."""
    seconds, work = samples[-1]
    first, last = (next(sample for sample in samples if sample[1] >= share * work) for share in (0.1, 0.9))
    if last[1] == first[1]:
        return seconds
    return (last[0] - first[0]) * work / (last[1] - first[1])


class Trial:
    """One part on one cluster.  note(load, figures) takes each result."""

    def __init__(self, system, founders, note):
        self.system, self.site, self.options, self.note = system, system.site, system.options, note
        self.nodes, self.clients, self.fast = self.site.machines, self.site.clients, [self.site.fast_client]
        system.join(self.nodes[:founders])

    def warm_up(self, write):
        """write(name) stores a little, so that the volumes exist.  A cluster that grows has used its first nodes before."""
        if len(self.system.joined) < len(self.nodes):
            write('old')
            self.system.join(self.nodes[len(self.system.joined):])
        write('new')

    def replica_sets(self):
        return range(len(self.nodes) // REPLICAS + 1)

    def work_since(self, before):
        return [[now - then for now, then in zip(*pair)] for pair in zip(self.site.work(), before)]

    def settle(self):
        for _ in range(4 * SETTLE_S):
            before = self.site.work()
            time.sleep(0.25)
            if total(self.work_since(before)) < QUIET_BYTES_PER_S / 4:
                return

    def observe(self, load, is_cached):
        costs_before = self.site.costs()
        before, began, idle_before, samples = self.site.work(), time.monotonic(), idle_s(), []
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            job = pool.submit(load)
            while not samples or not job.done():
                time.sleep(SAMPLE_S)
                samples.append((time.monotonic() - began, total(self.work_since(before))))
        payload, work = job.result(), self.work_since(before)
        busiest = max(work, key=max)
        seconds = samples[-1][0] if is_cached else steady_seconds(samples)
        costs = {name: (count - costs_before[name]) * MIB / payload for name, count in self.site.costs().items()}
        return {**costs, 'rate': payload / seconds, 'busiest': max(busiest) / max(sum(busiest), 1),
                'traffic': max(map(sum, work)) / payload, 'idle': (idle_s() - idle_before) / samples[-1][0]}

    def measure(self, name, kind, clients, load, prepare=None, is_small=False):
        """load(amount) moves about so many bytes, and returns their number.  prepare(amount) stores what it reads."""
        if not any(fnmatch.fnmatch(name, pattern) for pattern in self.options.rows):
            return
        bound = self.site.bound(kind, clients, is_small)
        amount = int(bound * self.site.load_s(kind, self.options.seconds))

        def flushed_load():
            payload = load(amount)
            self.site.flush()
            return payload
        if prepare:
            prepare(amount)
        self.settle()
        self.site.evict()
        self.site.limit(is_small)
        try:
            figures = self.observe(flushed_load, kind == 'write' and self.site.has_caches and not self.system.flushes)
        finally:
            self.site.unlimit()
        self.note(name, {**figures, 'bound': bound, 'share': figures['rate'] / bound})


def blob_part(trial):
    system = trial.system

    def run(clients, size, amount, name, *options):
        count, depth = max(amount // size // len(clients), 1), max(4 * len(trial.nodes) // len(clients), 2)
        argv = [system.dfs, 'benchmark', f'-server={system.masters}', '-replication=002', f'-c={depth}', f'-size={size}', f'-n={count}',
                *system.benchmark_options]
        at_once(lambda client: system.command(*client.wrap, *argv, f'-list={name}-{client.host}', *options), clients)
        return count * size * len(clients)
    trial.warm_up(lambda name: [run(trial.fast, 100, 200000, name, '-writeOnly', '-assignBatch=25') for _ in trial.replica_sets()])
    trial.measure('blob write', 'write', trial.clients, lambda amount: run(trial.clients, MIB, amount, 'written', '-writeOnly'))
    trial.measure('blob read', 'read', trial.clients, lambda amount: run(trial.clients, MIB, amount, 'read', '-readOnly', '-readSequentially'),
                  prepare=lambda amount: run(trial.clients, MIB, amount, 'read', '-writeOnly'))


def s3_requests(trial, request, count, clients, depth):
    """Runs request(connection, number) on `depth` connections to each gateway, and returns the sum of the results."""
    numbers, gateways = itertools.count(), len(trial.system.joined)

    def work(index):
        clients[index % len(clients)].enter()
        with trial.system.s3_client(index % gateways) as s3:
            return sum(request(s3, number) for number in itertools.takewhile(lambda number: number < count, numbers))
    return sum(at_once(work, range(depth * gateways)))


def s3_part(trial):
    system, noise, stored = trial.system, os.urandom(PART_MIN), 4 * len(trial.nodes)
    order = random.sample(range(stored), stored)

    def put(prefix, size, count, depth):
        def request(s3, number):
            s3.put(BUCKET, f'{prefix}{number}', noise[:size], UNSIGNED_BODY).must()
            return size
        return s3_requests(trial, request, count, trial.clients, depth)

    def get(s3, number):
        return len(s3.get(BUCKET, f'read{order[number]}').must().body)

    def multipart(amount):
        def put_part(s3, number):
            etags[number + 1] = s3.put(BUCKET, 'large', noise, UNSIGNED_BODY, partNumber=number + 1, uploadId=upload).must().headers['etag']
            return len(noise)
        with system.s3_client() as s3:
            upload, etags = s3.post(BUCKET, 'large', uploads='').must().text('UploadId'), {}
            size = s3_requests(trial, put_part, amount // len(noise) + 1, trial.fast, 1)
            parts = [{'PartNumber': number, 'ETag': etags[number]} for number in sorted(etags)]
            s3.post(BUCKET, 'large', document('CompleteMultipartUpload', {'Part': parts}), uploadId=upload).must()
        return size

    def write_first(name):
        system.wait('all gateways', lambda: all(system.stores_objects(node) for node in range(len(system.joined))))
        put(name, MIB, 30, 1)
    trial.warm_up(write_first)
    trial.measure('S3 PUT', 'write', trial.clients,
                  lambda amount: put('written', OBJECT_BYTES, max(3 * len(trial.nodes), amount // OBJECT_BYTES), 2))
    trial.measure('S3 GET', 'get', trial.clients, lambda _: s3_requests(trial, get, stored, trial.clients, 2),
                  prepare=lambda _: put('read', OBJECT_BYTES, stored, 1))
    trial.measure('S3 multipart upload', 'write', trial.fast, multipart)


def fio_bytes(targets, *options):
    """Runs one job for each target, which is an option that names it."""
    jobs = [word for number, target in enumerate(targets) for word in (f'--name={number}', target)]
    output = command('fio', '--output-format=json', '--thread', '--group_reporting', '--fallocate=none', '--randrepeat=0', *options, *jobs)
    job = json.loads(output[output.index('{'):])['jobs'][0]
    return job['read']['io_bytes'] + job['write']['io_bytes']


class Mounts:
    """A mount on each client.  In a file's name, {} stands for the client's address.  Writes include their final fsync."""
    READ = '--rw=read', '--bs=128k'
    WRITE = '--rw=write', '--bs=128k', '--end_fsync=1'

    def __init__(self, trial, is_keyed):
        self.trial, self.argv = trial, trial.system.mount_command(is_keyed)
        trial.warm_up(self.write_first)
        self.points = {client: trial.system.mount(client, self.argv, client.host) for client in trial.clients + trial.fast}

    def write_first(self, name):
        client = self.trial.clients[0]
        for number in self.trial.replica_sets():
            point = self.trial.system.mount(client, self.argv, f'{name}{number}')
            self.trial.system.write_first_file(client, point / point.name)
            command('umount', point)
            self.trial.system.clients.pop().end()

    def run(self, clients, name, size, *options):
        files = [f'--filename={self.points[client] / name.format(client.host)}' for client in clients]
        return fio_bytes(files, '--direct=1', f'--size={size}', *options)

    def fill(self, clients, name, size):
        """One client at a time, because the processors are the limit meanwhile.  The loads share the files that are long enough."""
        for client in clients:
            path = self.points[client] / name.format(client.host)
            if not path.exists() or path.stat().st_size < size:
                path.unlink(missing_ok=True)
                self.run([client], name, size, *self.WRITE, '--bs=1m', '--fsync=8')

    def measure_sequential(self, label, clients):
        def size(amount):
            return min(FILE_BYTES, (amount // len(clients) // MIB + 1) * MIB)
        self.trial.measure(f'{label} read', 'read', clients, lambda amount: self.run(clients, 'read-{}', size(amount), *self.READ),
                           prepare=lambda amount: self.fill(clients, 'read-{}', size(amount)))
        self.trial.measure(f'{label} write', 'write', clients,
                           lambda amount: self.run(clients, f'written{len(clients)}-{{}}', amount // len(clients), *self.WRITE))

    def measure_random(self, label, clients):
        def read(_amount):
            return self.run(clients, 'read-{}', FILE_BYTES, '--rw=randread', '--bs=4k', '--numjobs=16', f'--runtime={seconds}')

        def write(amount):
            return self.run(clients, f'sparse{len(clients)}-{{}}', SPARSE_FILE_BYTES, '--rw=randwrite', '--bs=4k', '--end_fsync=1',
                            f'--io_size={amount // len(clients) // 2}')
        seconds = self.trial.options.seconds
        self.trial.measure(f'{label} random read', 'read', clients, read, lambda _: self.fill(clients, 'read-{}', FILE_BYTES), is_small=True)
        self.trial.measure(f'{label} random write', 'write', clients, write)


def large_size(amount):
    return min(LARGE_FILE_BYTES, (amount // MIB + 1) * MIB)


def keyed_label(count):
    return f'{count} keyed mount' + 's' * (count > 1)


def keyed_part(trial):
    mounts = Mounts(trial, is_keyed=True)
    has_grid = len(trial.nodes) >= TARGET_NODES and not trial.site.has_caches  # elsewhere the nodes limit even a few clients
    counts = GRID if has_grid else GRID[-1:]
    for count in counts:
        mounts.measure_sequential(keyed_label(count) + ':', trial.clients[:count])
    for count in counts:
        mounts.measure_random(keyed_label(count) + ':', trial.clients[:count])


def mount_part(trial):
    mounts, clients, fast = Mounts(trial, is_keyed=False), trial.clients, trial.fast
    mounts.measure_sequential('8 mounts:', clients)
    trial.measure('one fast mount: read', 'read', fast, lambda amount: mounts.run(fast, 'large', large_size(amount), *Mounts.READ),
                  prepare=lambda amount: mounts.fill(fast, 'large', large_size(amount)))
    trial.measure('one fast mount: write', 'write', fast, lambda amount: mounts.run(fast, 'written', amount, *Mounts.WRITE))
    if not trial.site.has_caches:  # an array would read the file only once
        trial.measure('8 mounts: read one file', 'read', clients, lambda _: mounts.run(clients, 'shared', FILE_BYTES, *Mounts.READ),
                      prepare=lambda _: mounts.fill(fast, 'shared', FILE_BYTES))


def disk_part(trial):
    system, fast = trial.system, trial.fast
    socket, image = system.home / 'nbd.sock', system.home / 'image'
    run = functools.partial(fio_bytes, [f'--uri=nbd+unix:///vm?socket={socket}'], '--ioengine=nbd', '--bs=1m', '--iodepth=32')
    image.write_bytes(os.urandom(MIB))
    trial.warm_up(lambda name: [system.command(system.dfs, 'nbd', 'import', image, f'{name}{number}') for number in trial.replica_sets()])
    system.command(system.dfs, 'nbd', 'create', 'vm', '-size=4g')
    system.clients.append(system.spawn('nbd', [*fast[0].wrap, system.dfs, 'nbd', '-dir=gateway', f'-unix={socket}']))
    system.wait_for_socket(socket)
    trial.measure('one disk: read', 'read', fast, lambda amount: run('--rw=read', f'--size={large_size(amount)}'),
                  prepare=lambda amount: run('--rw=write', f'--size={large_size(amount)}', '--iodepth=4', '--end_fsync=1'))
    trial.measure('one disk: write', 'write', fast, lambda amount: run('--rw=write', f'--size={amount}', '--offset=1g', '--end_fsync=1'))


PARTS = {'keyed': keyed_part, 'mount': mount_part, 'disk': disk_part, 's3': s3_part, 'blob': blob_part}

#!/usr/bin/env python3
"""Worker loops carry the large reads and writes of mounts with and without a key, over TLS.  Needs root and FUSE, so it is not simulated.
tier: gate
scale: every"""
import concurrent.futures
import errno
import json
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.mounts import Mount, error_of, isolate, opened
from kit.fs.servers import FsServer
from kit.system import temp_dir
from kit.tls import TlsDirectory
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('mount loops'))
SECURITY = '-security=' + TlsDirectory(o.dfs).path('security.toml')
MIB = 1 << 20
LOOPS = 3


class Server(FsServer):
    def fs(self, *words):
        return super().fs(*words, SECURITY)


def new_mount(name, has_key, loops=LOOPS):
    """With a key, it is returned when it knows its relay, because the tasks for the holder stay on the main thread."""
    if not has_key:
        return Mount(server, name, [SECURITY, f'-loops={loops}'])
    key = '-keyFile=' + os.path.join(temp_dir(), 'key')
    server.must('key', 'new', name, key)
    return RelayedMount(server, name, [key, f'-loops={loops}'])


class RelayedMount(Mount):
    def has_relay(self):
        os.listdir(self)
        clients = json.loads(server.must('clients', self.source, '-json'))['Clients']
        return any(x['MountPoint'] == str(self.path) and x.get('ReachableRelays') for x in clients)

    def up(self):
        super().up().wait('its relay', self.has_relay)
        return self


def workers(mount):
    """{name: how often it has slept}."""
    tasks = [dict(line.split(':', 1) for line in x.read_text().splitlines()) for x in pathlib.Path(f'/proc/{mount.pid}/task').glob('*/status')]
    return {x['Name'].strip(): int(x['voluntary_ctxt_switches']) for x in tasks if 'dfs-data-' in x['Name']}


def new_system(case, has_key):
    return server.create(f'{case}-{int(has_key)}')


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def streams_use_the_workers(c, has_key):
    name = new_system('streams', has_key)
    files = {str(size): rng.randbytes(size) for size in (100, 127 << 10, 128 << 10, 300001, 4 * MIB, 5 * MIB + 1, 9 * MIB)}
    with new_mount(name, has_key) as a, new_mount(name, has_key) as b, new_mount(name, has_key, loops=1) as alone:
        c.equal('their numbers', (len(workers(a)), len(workers(alone))), (LOOPS, 0))
        idle_a, idle_b = workers(a), workers(b)
        in_parallel(lambda x: (a / x).write_bytes(files[x]), files)
        for what, reader in ('with workers', b), ('without', alone):
            c.ok(f'a mount {what} reads the files', in_parallel(lambda x, m=reader: (m / x).read_bytes(), files) == list(files.values()))
        c.ok('the workers have written', workers(a) != idle_a)
        c.ok('several have read', sum(count > idle_b[x] for x, count in workers(b).items()) > 1, (idle_b, workers(b)))


def abandoned_read_ahead_changes_nothing(c, has_key):
    """Each seek cancels transfers, whose buffers the next reads get.  It takes six reads to earn the credit for one ahead."""
    name, data = new_system('seeks', has_key), rng.randbytes(16 * MIB)
    with new_mount(name, has_key) as m:
        (m / 'f').write_bytes(data)

        def is_read_right(seed):
            offsets = random.Random(seed).choices(range(0, 14 * MIB, 4096), k=8)
            with opened(m / 'f', os.O_RDONLY | os.O_DIRECT) as fd:
                return all(os.pread(fd, MIB // 4, at) == data[at:at + MIB // 4]
                           for x in offsets for at in range(x, x + 7 * MIB // 4, MIB // 4))
        c.equal('the reads', in_parallel(is_read_right, [rng.random() for _ in range(3)]), [True] * 3)


def reads_see_buffered_writes_holes_and_the_end(c):
    name, data, piece = new_system('mixed', False), bytearray(rng.randbytes(MIB)), rng.randbytes(5000)
    with new_mount(name, False) as m, opened(m / 'f', os.O_RDWR | os.O_CREAT | os.O_DIRECT) as fd:
        os.pwrite(fd, data, 0)
        os.pwrite(fd, data, MIB + 70000)
        data += bytes(70000) + data
        os.fsync(fd)
        os.pwrite(fd, piece, 200000)
        data[200000:205000] = piece
        for what, at in ('buffered bytes', 0), ('a hole', MIB - 100000), ('the end', len(data) - 200000):
            c.ok(f'a read across {what}', os.pread(fd, MIB // 2, at) == data[at:at + MIB // 2])


def corrupt_blocks_are_never_returned(c, has_key):
    name, data = new_system('corrupt', has_key), rng.randbytes(MIB)
    with new_mount(name, has_key) as m:
        (m / 'f').write_bytes(data)
        (path, record), = ((x, r) for x in server.dats().values() for r in dat.records(x) if r.data.startswith(data[:4096]))
        dat.flip_bit(path, record)
        with opened(m / 'f', os.O_RDONLY | os.O_DIRECT) as fd:
            c.equal('the read', error_of(os.pread, fd, MIB // 2, MIB // 4), errno.EIO)


def a_stop_ends_the_transfers(c, has_key, gives_up):
    name, old, new = new_system(f'stop{int(gives_up)}', has_key), rng.randbytes(2 * MIB), rng.randbytes(6 * MIB)
    with new_mount(name, has_key) as m, concurrent.futures.ThreadPoolExecutor(1) as pool:
        (m / 'old').write_bytes(old)
        source, target = os.open(m / 'old', os.O_RDONLY | os.O_DIRECT), os.open(m / 'new', os.O_RDWR | os.O_CREAT | os.O_DIRECT)
        os.write(target, new[:MIB])
        server.freeze()
        os.write(target, new[MIB:])
        reading = pool.submit(error_of, os.pread, source, MIB, 0)
        m.wait_blocked()
        m.running = False
        m.p.terminate()
        c.equal('the read fails', reading.result(), errno.ENOTCONN)
        for fd in source, target:
            error_of(os.close, fd)
        if gives_up:
            wait_for('the exit', lambda: m.p.terminate() or m.p.poll() is not None)
        server.thaw()
        c.equal('the exit status', m.p.wait(PATIENCE_S), int(gives_up))
    with new_mount(name, False) as m:
        stored = (m / 'new').read_bytes()
        c.ok('the file has all bytes, or after a second signal the first', new.startswith(stored) if gives_up else stored == new)


def a_removed_key_moves_nothing(c):
    name, data = new_system('removed', True), rng.randbytes(MIB)
    with new_mount(name, False) as other:
        (other / 'f').write_bytes(data)
        m = new_mount(name, True).up()
        fd = os.open(m / 'f', os.O_RDWR | os.O_DIRECT)
        c.ok('it reads at first', os.pread(fd, MIB // 4, MIB // 2) == data[MIB // 2:3 * MIB // 4])
        key, = json.loads(server.must('key', 'ls', name, '-json'))['Keys']
        server.must('key', 'rm', name, str(key['Id']))
        c.equal('a read', error_of(os.pread, fd, MIB // 4, 0), errno.EACCES)
        c.ok('a write', error_of(os.pwrite, fd, bytes(MIB), 0) or error_of(os.fsync, fd))
        error_of(os.close, fd)
        m.end()
        c.ok('the file is unchanged', (other / 'f').read_bytes() == data)


with Server(o.dfs, [SECURITY]).up() as server:
    cases = streams_use_the_workers, abandoned_read_ahead_changes_nothing, corrupt_blocks_are_never_returned
    run_cases(checks, [*((case, has_key) for case in cases for has_key in (False, True)),
                       reads_see_buffered_writes_holes_and_the_end, a_removed_key_moves_nothing,
                       *((a_stop_ends_the_transfers, has_key, gives_up) for has_key in (False, True) for gives_up in (False, True))])
checks.done()

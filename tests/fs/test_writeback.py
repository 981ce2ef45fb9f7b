#!/usr/bin/env python3
"""What `-o writeback` saves, and what becomes of its backlog when the mount or the holder fails.
sim: yes"""
import contextlib
import errno
import itertools
import json
import os
import random
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.fs import acls
from kit.fs.calls import Calls
from kit.fs.faults import SHORT_INTERVALS, DrivenMount
from kit.fs.mounts import error_of
from kit.fs.servers import FsServer
from kit.fs.users import frozen
from kit.system import free_port, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation can stop a mount before its next batch')
rng = random.Random(seed_of('writeback'))
FILES = 100
SILENCE_S = 10  # after which other hosts go on without a mount's backlog
IDLE_S = 3  # after which a mount has ended its period
GRANT_S = 60  # after which the grant of a silent mount is closed, with SHORT_INTERVALS
WRITER_LEASE_S = 3
THREADS = 16
CHANGES_MAX, BYTES_MAX = 4096, 4 << 20
_numbers = itertools.count()


@contextlib.contextmanager
def mounted(source='home', holder=None, **env):
    """The calls of one thread.  Their `mount` is the process."""
    mount = DrivenMount(holder or server, source, env)
    mount.up()
    try:
        with contextlib.closing(mount.connect()) as calls:
            calls.mount = mount
            yield calls
    finally:
        mount.abort()


def buffering(source='home', holder=None, **env):
    return mounted(source, holder, MOUNT_WRITEBACK='1', **env)


def new_directory(calls):
    """One in which the next changes of the mount are buffered."""
    calls.mkdir(top := f'top{next(_numbers)}')
    error_of(calls.read_file, 'absent')
    time.sleep(0.6)  # a poll renews the lease
    return top


def sync(calls, name):
    """The errno of an fsync()."""
    with calls.opened(name, os.O_RDONLY):
        return error_of(calls.fsync)


def contents(calls, top):
    return {name: calls.read_file(f'{top}/{name}') for name in calls.list(top)}


def client_of(calls, name='home'):
    return next(x for x in json.loads(server.must('clients', name, '-json'))['Clients'] if x['MountPoint'] == str(calls.mount.path))


def changing_calls(work):
    def count():
        return metric(metrics_address, 'dfs_fs_calls_total', {'kind': 'change'})

    before = count()
    work()
    return count() - before


def seconds_of(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began


def count_buffered(calls, directories, change, seconds=2):
    """How often change(calls, name) returns while the holder stands still, with a thread for each directory.  The calls that then
    wait must succeed later."""
    done, errors, stops = [], [], threading.Event()

    def run(directory):
        with contextlib.closing(calls.mount.connect()) as own:
            while not stops.is_set() and not errors:
                errors.extend(filter(None, [error_of(change, own, name := f'{directory}/{next(_numbers)}')]))
                done.append(name)

    threads = [threading.Thread(target=run, args=[x]) for x in directories]
    with frozen(server):
        for thread in threads:
            thread.start()
        time.sleep(seconds)
        count = len(done)
        stops.set()
    for thread in threads:
        thread.join()
    assert not errors, errors
    return count


def changes_share_their_calls(c):
    def unpack():
        for name, content in files.items():
            with a.opened(f'{top}/sub/{name}.new', os.O_CREAT | os.O_WRONLY):
                a.write(content)
                a.set_attributes(0o600)
            a.rename(f'{top}/sub/{name}.new', f'{top}/sub/{name}')

    def remove():
        for name in a.list(f'{top}/sub'):
            a.unlink(f'{top}/sub/{name}')
        a.rmdir(f'{top}/sub')

    files = {f'f{i}': rng.randbytes(rng.choice([0, 10, 5000])) for i in range(FILES)}
    with buffering() as a, mounted() as b:
        top = new_directory(a)
        a.mkdir(f'{top}/sub')
        calls = changing_calls(unpack)
        c.ok('unpacking', calls <= FILES / 10, calls)
        c.ok('the mount reads its own changes', contents(a, f'{top}/sub') == files)
        c.ok('so does another, at once', contents(b, f'{top}/sub') == files)
        time.sleep(IDLE_S)
        calls = changing_calls(remove)
        c.ok('removing what the other has read', calls <= FILES / 10, calls)
        c.equal('it is gone there', b.list(top), [])
        calls = changing_calls(lambda: [b.mkdir(f'{top}/{name}') for name in files])
        c.ok('without the option, each change has its call', calls >= FILES, calls)


def a_steady_stream_fills_its_batches(c):
    def fill():
        for i in range(FILES):
            a.mkdir(f'{top}/{i}')
            time.sleep(0.01)

    with buffering() as a:
        top = new_directory(a)
        calls = changing_calls(fill)
        c.ok('about ten a second', 5 <= calls <= 15, calls)


def another_host_sees_each_change(c):
    large = rng.randbytes(200_000)
    changes = {
        'create': (lambda: a.write_file(f'{top}/new', b'new'), {'f': b'f', 'g': b'g', 'new': b'new'}),
        'needle': (lambda: a.write_file(f'{top}/new', large), {'f': b'f', 'g': b'g', 'new': large}),
        'overwrite': (lambda: a.write_file(f'{top}/f', b'other'), {'f': b'other', 'g': b'g'}),
        'unlink': (lambda: a.unlink(f'{top}/f'), {'g': b'g'}),
        'replace': (lambda: a.rename(f'{top}/f', f'{top}/g'), {'g': b'f'}),
        'link': (lambda: a.link(f'{top}/f', f'{top}/new'), {'f': b'f', 'g': b'g', 'new': b'f'}),
    }
    with buffering() as a, mounted() as b, mounted(MOUNT_NO_LEASES='1') as strict, buffering() as other:
        for (what, (change, expected)), reader in itertools.product(changes.items(), (a, b, strict, other)):
            top = new_directory(a)
            for name in 'fg':
                a.write_file(f'{top}/{name}', name.encode())
            change()
            began = time.monotonic()
            c.ok(what, contents(reader, top) == expected and time.monotonic() - began < 1, time.monotonic() - began)


def a_kill_leaves_a_prefix(c):
    def lock_and_unlock():
        with a.opened('lock', os.O_CREAT | os.O_WRONLY):
            a.lock(True)
            with contextlib.closing(a.mount.connect()) as other_thread:
                other_thread.write_file(f'{top}/locked', b'')
            a.lock(False)

    def write_synchronously():
        with a.opened(f'{top}/appended', os.O_CREAT | os.O_WRONLY | os.O_APPEND | os.O_DSYNC):
            a.write(b'x')

    barriers = {'fsync': (lambda: sync(a, top), {}), 'unlock': (lock_and_unlock, {'locked': b''}),
                'O_DSYNC': (write_synchronously, {'appended': b'x'})}
    with mounted() as b:
        for what, (barrier, more) in barriers.items():
            with buffering() as a:
                top, idle = new_directory(a), new_directory(b)
                a.write_file(f'{top}/early', b'early')
                barrier()
                a.write_file(f'{top}/late', b'late')
                a.mount.kill()
            c.ok('other directories do not wait', seconds_of(lambda idle=idle: b.write_file(f'{idle}/f', b'')) < 2)
            waited = seconds_of(lambda top=top: b.list(top))
            c.ok('its directory waits for the silence', SILENCE_S - 3 < waited < SILENCE_S + 2, waited)
            c.equal(f'{what} has committed what came before it, and no more', contents(b, top), {'early': b'early', **more})


def an_idle_mount_delays_nobody(c):
    with buffering() as a, mounted() as b:
        top = new_directory(a)
        a.write_file(f'{top}/f', b'f')
        time.sleep(IDLE_S)
        a.mount.kill()
        waited = seconds_of(lambda: c.equal('its changes are committed', contents(b, top), {'f': b'f'}))
        c.ok('a reader does not wait', waited < 1, waited)


def the_backlog_is_bounded(c):
    def new_directories():
        """One thread could not fill the backlog within the second for which the mount goes on."""
        top = new_directory(a)
        names = [f'{top}/{i}' for i in range(THREADS)]
        for name in names:
            a.mkdir(name)
        sync(a, top)
        return names

    with buffering() as a, mounted() as b:
        directories = new_directories()
        count = count_buffered(a, directories, Calls.mkdir)
        c.equal('changes', count, CHANGES_MAX)
        c.equal('all arrive', sum(len(b.list(x)) for x in directories), count + THREADS)
        directories, content = new_directories(), bytes(8000)
        count = count_buffered(a, directories, lambda calls, name: calls.write_file(name, content))
        c.ok('bytes', 0.9 * BYTES_MAX < count * len(content) <= BYTES_MAX, count)
        c.equal('no error', sync(a, directories[0]), 0)


def buffering_stops_without_contact(c):
    def change(calls, name):
        calls.mkdir(name)
        time.sleep(0.1)

    with buffering() as a, mounted() as b:
        top = new_directory(a)
        count = count_buffered(a, [top], change, 5)
        c.ok('after a second at most', 3 <= count <= 10, count)
        c.equal('the backlog is sent later', (sync(a, top), len(b.list(top))), (0, count + 1))


def a_limit_bounds_the_backlog(c):
    key_file = os.path.join(temp_dir(), 'key')
    server.create('home/limited', '-rate=100k')
    server.must('key', 'new', 'home/limited', '-keyFile=' + key_file)
    with buffering('home/limited', MOUNT_KEY_FILE=key_file) as a:
        top, content = new_directory(a), bytes(4000)
        count = count_buffered(a, [top], lambda calls, name: calls.write_file(name, content))
        c.ok('to two seconds of it', 0 < count * len(content) <= 2 * (100 << 10), count)


def a_default_acl_is_left_to_the_holder(c):
    with buffering() as a:
        top = new_directory(a)
        with a.opened(top, os.O_RDONLY):
            a.set_acl(acls.encode('u::7 u:7:4 g::5 m::5 o::0'), is_default=True)
        a.write_file(f'{top}/f', b'')
        with a.opened(f'{top}/f', os.O_RDONLY):
            c.equal('the new file has inherited it', error_of(a.get_acl), 0)
        c.equal('no create is buffered', count_buffered(a, [top], Calls.mkdir), 0)


def a_late_conflict_destroys_nothing(c):
    with buffering() as a, mounted() as b:
        top = new_directory(a)
        for name in 'removed', 'extended', 'renamed':
            a.write_file(f'{top}/{name}', b'old')
        sync(a, top)
        a.write_file(f'{top}/created', b'of a')
        a.unlink(f'{top}/removed')
        with a.opened(f'{top}/extended', os.O_WRONLY):
            a.write(b'of a', 3)
        a.rename(f'{top}/renamed', f'{top}/target')
        a.write_file(f'{top}/undisputed', b'of a')
        theirs = dict.fromkeys(['created', 'removed', 'extended', 'target'], b'of b')
        with frozen(a.mount):
            for name, content in theirs.items():
                b.write_file(f'{top}/{name}', content)
        c.equal('the next fsync reports it, once', [sync(a, top), sync(a, top)], [errno.EIO, 0])
        found = contents(b, top)
        kept = {name.split('.conflict-')[0]: content for name, content in found.items() if '.conflict-' in name}
        c.equal("the other host's files", {name: found.get(name) for name in theirs}, theirs)
        c.equal('what was written has other names', kept, {'created': b'of a', 'extended': b'\0\0\0of a'})
        c.equal('the rest', (found.get('renamed'), found.get('undisputed')), (b'old', b'of a'))
        time.sleep(1.1)  # the names that the kernel has got expire
        c.equal('the mount sees the same', contents(a, top), found)
        c.ok('its log has the new name', a.mount.says("is kept as 'created.conflict-") and a.mount.says("the removal of 'removed'"))
        c.ok('`dfs fs clients` counts them', client_of(a)['Conflicts'] >= 4, client_of(a))


def an_eviction_drops_the_backlog(c):
    with buffering() as a, mounted() as b:
        top, client = new_directory(a), client_of(a)['Id']
        a.write_file(f'{top}/early', b'early')
        sync(a, top)
        a.mkdir(f'{top}/late')
        a.unlink(f'{top}/early')
        with frozen(a.mount):
            server.must('evict', 'home', client)
        c.equal('the next fsync reports it, once', [sync(a, top), sync(a, top)], [errno.EIO, 0])
        c.equal('both hosts find what was committed', [contents(a, top), contents(b, top)], [{'early': b'early'}] * 2)
        c.ok('the log says so', a.mount.says('dropping 2 buffered changes'))
        c.ok('and `dfs fs clients`', eventually(lambda: client_of(a)['DroppedChanges'] == 2), client_of(a))
        top = new_directory(a)
        c.ok('the mount buffers again', changing_calls(lambda: [a.mkdir(f'{top}/{i}') for i in range(FILES)]) <= FILES / 10)


def another_fsync_hides_no_late_failure(c):
    def evict():
        server.must('evict', 'home', client)

    def write_too():
        b.write_file(f'{top}/closed', b'of b')
        b.write_file(f'{top}/new', b'of b')

    for what, interfere in ('eviction', evict), ('conflict', write_too):
        with buffering() as a, mounted() as b:
            client, unrelated, top = client_of(a)['Id'], new_directory(a), new_directory(a)
            a.write_file(f'{top}/closed', b'')
            sync(a, top)
            with a.opened(f'{top}/closed', os.O_WRONLY):
                a.write(b'of a')
            a.write_file(f'{top}/new', b'')
            with frozen(a.mount):
                interfere()
            c.equal(f'{what}: the next fsync', [sync(a, unrelated), sync(a, unrelated)], [errno.EIO, 0])
            for name in f'{top}/closed', top:
                c.equal(f'{what}: and that of {name}', [sync(a, name), sync(a, name)], [errno.EIO, 0])


def each_waiting_fsync_learns_of_a_drop(c):
    def run(own):
        errors.append(error_of(own.fsync))

    server.create('waiting')
    with buffering('waiting') as a, contextlib.ExitStack() as stack:
        unrelated, errors, threads = new_directory(a), [], []
        for _ in range(3):
            own = stack.enter_context(contextlib.closing(a.mount.connect()))
            stack.enter_context(own.opened(unrelated, os.O_RDONLY))
            threads.append(threading.Thread(target=run, args=[own]))
        client, top = client_of(a, 'waiting')['Id'], new_directory(a)
        a.write_file(f'{top}/f', bytes(8000))
        with frozen(a.mount):
            server.must('evict', 'waiting', client)
            for thread in threads:
                thread.start()
            time.sleep(0.1)
        for thread in threads:
            thread.join()
        c.equal('the errors', errors, [errno.EIO] * len(threads))


def a_quota_never_fails_late(c):
    server.create('tight', '-quota=100k')
    with buffering('tight') as a:
        top = new_directory(a)
        errors = [error_of(a.write_file, f'{top}/{i}', bytes(8000)) for i in range(20)]
        c.equal('near a quota the write itself fails', (errors.index(errno.EDQUOT), sync(a, top)), ((100 << 10) // 8000, 0))
    server.create('lowered')
    with buffering('lowered') as a, mounted('lowered') as b:
        top = new_directory(a)
        a.write_file(f'{top}/f', b'old')
        sync(a, top)
        a.write_file(f'{top}/new', bytes(8000))
        a.rename(f'{top}/new', f'{top}/f')
        with frozen(a.mount):
            server.must('set', 'lowered', '-quota=4k')
        c.equal('a lowered one admits the backlog', (sync(a, top), b.read_file(f'{top}/f')), (0, bytes(8000)))
        c.equal('and fails the next write', error_of(a.write_file, f'{top}/more', b'x'), errno.EDQUOT)
        time.sleep(1.1)
        c.equal('the mount sees the same', contents(a, top), contents(b, top))


def a_removed_key_drops_the_backlog(c):
    key_file = os.path.join(temp_dir(), 'key')
    server.must('key', 'new', 'home', '-keyFile=' + key_file)
    with open(key_file) as f:
        key = next(line.split()[-1] for line in f if line.startswith('id'))
    with buffering(MOUNT_KEY_FILE=key_file) as a, mounted() as b:
        top = new_directory(a)
        with a.opened(top, os.O_RDONLY):
            a.mkdir(f'{top}/late')
            with frozen(a.mount):
                server.must('key', 'rm', 'home', key)
            c.ok('the next fsync fails', error_of(a.fsync) in (errno.EACCES, errno.EIO))
        c.equal('nothing has arrived', b.list(top), [])


def a_new_holder_gets_the_backlog(c):
    files = {f'f{i}': rng.randbytes(100) for i in range(FILES)}
    with buffering() as a, mounted() as b:
        top = new_directory(a)
        for name, content in files.items():
            a.write_file(f'{top}/{name}', content)
        server.kill()
        server.up()
        c.ok('another host misses nothing', contents(b, top) == files)
        c.equal('no error', sync(a, top), 0)
        time.sleep(IDLE_S)
        top = new_directory(a)
        c.ok('the mount buffers again', changing_calls(lambda: [a.mkdir(f'{top}/{i}') for i in range(FILES)]) <= FILES / 10)


def see_each_other(c, what, a, b):
    """Both have the same short file open."""
    for writer, reader in (a, b), (b, a), (a, b):
        writer.write(content := rng.randbytes(8))
        c.equal(what, reader.read(), content)


def writers_of_one_file_see_each_other(c):
    """The first has created the file without a call."""
    with buffering() as a, buffering() as b:
        name = new_directory(a) + '/shared'
        with a.opened(name, os.O_CREAT | os.O_RDWR):
            a.write(b'buffered')
            with b.opened(name, os.O_RDWR):
                c.equal('the open waits for the buffer', b.read(), b'buffered')
                see_each_other(c, 'at once', a, b)
                time.sleep(4 * WRITER_LEASE_S)
                see_each_other(c, 'after a pause', a, b)
                server.kill()
                server.up()
                see_each_other(c, 'at a new holder', a, b)
                with frozen(b.mount):
                    c.ok('a silent writer delays the other', 1 < seconds_of(lambda: a.write(b'x')) < WRITER_LEASE_S + 1)
                    c.ok('only once', seconds_of(lambda: a.write(b'y')) < 0.1)
                time.sleep(1)
                see_each_other(c, 'after its return', a, b)


def a_writer_that_has_reopened_its_file_is_asked_again(c):
    """Its lease outlasts the close, but it no longer knows that the file was shared."""
    with mounted() as a, mounted() as b:
        with a.opened(name := new_directory(a) + '/shared', os.O_CREAT | os.O_RDWR):
            with b.opened(name, os.O_RDWR):
                see_each_other(c, 'at first', a, b)
            time.sleep(WRITER_LEASE_S + 1)
        with a.opened(name, os.O_RDWR):
            a.write(b'buffered')
            with b.opened(name, os.O_RDWR):
                c.equal('the open waits for the buffer', b.read(), b'buffered')


def no_open_for_writing_passes_another_writer(c):
    """An exclusive lease on the directory would let the second open the file without a call."""
    with buffering() as a, mounted() as b:
        a.write_file(name := (top := new_directory(a)) + '/shared', b'old')
        with b.opened(name, os.O_RDWR):
            for n in range(10):
                time.sleep(1)
                a.list(top)
                a.write_file(f'{top}/{n}', b'')
            with a.opened(name, os.O_RDWR):
                see_each_other(c, 'at once', a, b)


def a_needle_is_stored_again_if_its_grant_closes(c):
    content = rng.randbytes(100_000)
    with FsServer(o.dfs, env=SHORT_INTERVALS, name='hasty').up() as hasty:
        hasty.create('home')
        with buffering(holder=hasty) as a, mounted(holder=hasty) as b:
            top = new_directory(a)
            a.write_file(f'{top}/first', content)  # it has to wait for a grant
            top = new_directory(a)
            a.write_file(f'{top}/f', b'')
            sync(a, top)
            a.write_file(f'{top}/f', content)
            with frozen(a.mount):
                c.ok('its commit is buffered', b.read_file(f'{top}/f') == b'')
                time.sleep(GRANT_S)
            c.equal('no error', sync(a, top), 0)
            c.ok('the content', b.read_file(f'{top}/f') == content)
            c.ok('has taken a second needle', a.mount.says('because its grant was closed', 1))
        c.equal('dfs fs check', hasty.fs('check', 'home')[0], 0)


def a_snapshot_has_the_backlog(c):
    with buffering() as a:
        top = new_directory(a)
        a.write_file(f'{top}/f', b'f')
        a.mount.freeze()
        thaw = threading.Timer(3, a.mount.thaw)
        thaw.start()
        server.must('snapshot', 'home@buffered')
        thaw.join()
    with mounted('home@buffered') as snapshot:
        c.equal('its files', contents(snapshot, top), {'f': b'f'})


def a_late_directory_has_no_lease(c):
    with buffering() as a, mounted() as b:
        a.mkdir(late := new_directory(a) + '/late')
        with frozen(a.mount):
            server.must('snapshot', 'home@silent')  # it gives the mount up, without recalling a lease
        c.equal('no error', sync(a, late), 0)
        time.sleep(1)
        b.write_file(f'{late}/f', b'f')
        c.equal("the mount finds another host's file in it", error_of(a.read_file, f'{late}/f'), 0)


metrics_address = f'127.0.0.1:{free_port()}'
with FsServer(o.dfs, ['-fs.metricsPort=' + metrics_address.split(':')[1]]).up() as server:
    server.create('home')
    run_cases(checks, [changes_share_their_calls, another_host_sees_each_change, a_kill_leaves_a_prefix, an_idle_mount_delays_nobody,
                       the_backlog_is_bounded, buffering_stops_without_contact, a_limit_bounds_the_backlog,
                       a_default_acl_is_left_to_the_holder, a_late_conflict_destroys_nothing, an_eviction_drops_the_backlog,
                       a_quota_never_fails_late, a_removed_key_drops_the_backlog, a_new_holder_gets_the_backlog,
                       a_needle_is_stored_again_if_its_grant_closes, a_snapshot_has_the_backlog, a_late_directory_has_no_lease,
                       a_steady_stream_fills_its_batches, writers_of_one_file_see_each_other, no_open_for_writing_passes_another_writer,
                       a_writer_that_has_reopened_its_file_is_asked_again,
                       another_fsync_hides_no_late_failure, each_waiting_fsync_learns_of_a_drop])
checks.done()

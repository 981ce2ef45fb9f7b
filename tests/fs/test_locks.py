#!/usr/bin/env python3
"""What a lock protects, with and without a key: the writes before its release, a job that has lost it, and the order of its waiters."""
import concurrent.futures
import contextlib
import errno
import fcntl
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, error_of, isolate, opened
from kit.fs.servers import FsGateway
from kit.fs.users import User, frozen, has_ended
from kit.system import temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
RIVALS = {'flock': fcntl.flock, 'lockf': fcntl.lockf, 'ofd': fcntl.lockf}  # the call that conflicts with each kind of lock
LMDB_LOCK_FILE = b'\xde\xc0\xef\xbe'.ljust(8192, b'\0')
BACKGROUND_REQUESTS = 64  # that the kernel sends to a mount at a time
OPEN = 'os.chdir(path); lock = os.open("lock", os.O_RDWR | os.O_CREAT)\n'
WRITES = {
    'write': 'os.write(os.open("data", os.O_WRONLY), b"new")',
    'mapping': 'pages = mmap.mmap(os.open("data", os.O_RDWR), 3); pages[:] = b"new"',
}
RELEASES = {'unlock': 'take(lock, fcntl.LOCK_UN)', 'downgrade': 'take(lock, fcntl.LOCK_SH)', 'close': 'os.close(lock)'}
CHANGES = ['echo x >data', 'echo x >>data', 'echo x >new', 'mv data moved', 'rm data', 'mkdir made', 'ln data linked', 'chmod 600 data',
           'setsid -w rm data']


def job(mount, kind, code):
    """It runs the code under an exclusive lock."""
    (mount / 'data').write_text('old')
    return User(mount.path, f'{OPEN}take = {kind}; take(lock, fcntl.LOCK_EX)\n{code}')


def read_under_lock(kind):
    with opened(other / 'lock') as fd:
        RIVALS[kind](fd, fcntl.LOCK_SH)
        return (other / 'data').read_bytes()


def catch_up(mount):
    """A lock brings all open files of a mount up to date."""
    with opened(mount / 'unused') as fd:
        fcntl.flock(fd, fcntl.LOCK_SH)


def evict(mount):
    clients = json.loads(gateway.must('clients', 'home', '-json'))['Clients']
    gateway.must('evict', 'home', next(x['Id'] for x in clients if x['MountPoint'] == str(mount.path)))


def a_release_commits_other_files(c, host, kind):
    for write, write_code in WRITES.items():
        for release, release_code in RELEASES.items():
            user = job(hosts[host], kind, f'{write_code}; {release_code}; stop()')
            c.equal(f'{write}, {release}', read_under_lock(kind), b'new')
            user.kill()


def a_request_waits_for_the_release_after_a_close(c, host, kind):
    """The release waits for the commit of another file, and that for a volume server."""
    code = 'os.write(os.open("data", os.O_WRONLY), bytes(3 << 20)); stop(); os.close(lock); stop()'
    user = job(hosts[host], kind, code)
    with opened(other / 'lock') as fd, concurrent.futures.ThreadPoolExecutor(1) as pool:
        with frozen(volume_server):
            user.thaw().wait_stopped()
            attempt = pool.submit(error_of, RIVALS[kind], fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            c.ok('it neither fails nor passes the writes', cluster.holds(lambda: not attempt.done(), 1.5))
        c.equal('it gets the lock', attempt.result(), 0)
        c.equal('and sees the writes', (other / 'data').stat().st_size, 3 << 20)
    user.kill()


def a_request_waits_while_reads_hold_a_release_back(c, reads, ending):
    """The reads are in the background, and wait for a volume server.  Those of another file take all the kernel's slots.  The request
    is a test, because any other would wait for that server too."""
    mount, is_last = hosts['plain'], ending == 'the last close'
    (other / 'lock').write_bytes(bytes(2 << 20))
    (other / 'ahead').write_bytes(bytes(2 << 20))
    source, count = ('lock', 1) if reads == 'its own' else ('os.open("ahead", os.O_RDONLY)', BACKGROUND_REQUESTS)
    user = job(mount, 'ofd', f"""source = {source}; duplicate = {is_last} or os.dup(lock); stop()
for i in range({count}): os.posix_fadvise(source, i << 14, 4096, os.POSIX_FADV_WILLNEED)
os.close(lock); stop()""")
    with opened(other / 'lock') as fd, concurrent.futures.ThreadPoolExecutor(1) as pool:
        with frozen(volume_server):
            user.thaw().wait_stopped()
            attempt = pool.submit(error_of, os.lockf, fd, os.F_TEST, 0)
            c.ok('it does not fail', cluster.holds(lambda: not attempt.done(), 1.5))
            if ending == 'the reads stall':
                c.equal('until they have stalled', attempt.result(), errno.EACCES)
        c.equal('its result', attempt.result(), 0 if is_last else errno.EACCES)
    user.kill()


def closing_duplicates_during_reads_keeps_no_request_waiting(c):
    (other / 'lock').write_bytes(bytes(2 << 20))
    user = job(hosts['plain'], 'ofd', """stop(); os.posix_fadvise(lock, 0, 4096, os.POSIX_FADV_WILLNEED); os.close(os.dup(lock)); stop()
while True: os.close(os.dup(lock))""")
    with opened(other / 'lock') as fd, frozen(volume_server):
        user.thaw().wait_stopped()
        user.thaw()
        c.equal('the test for the lock', error_of(os.lockf, fd, os.F_TEST, 0), errno.EACCES)
    user.kill()


def closing_duplicates_keeps_a_lock_and_no_request_waiting(c, kind):
    user = job(hosts['plain'], kind, 'os.close(os.dup(lock)); stop()\nwhile True: os.close(os.dup(lock))')
    with opened(other / 'lock') as fd:
        c.equal('after one close', error_of(RIVALS[kind], fd, fcntl.LOCK_SH | fcntl.LOCK_NB), errno.EAGAIN)
        user.thaw()
        c.equal('during many', {error_of(RIVALS[kind], fd, fcntl.LOCK_SH | fcntl.LOCK_NB) for _ in range(5)}, {errno.EAGAIN})
    user.kill()


def each_host_has_its_own_table_of_lmdb_readers(c):
    """Both readers take the same slot and have the same process id.  A lock brings a mount's pages up to date."""
    slot = 128
    (other / 'data.mdb').touch()
    (other / 'lock.mdb').write_bytes(LMDB_LOCK_FILE)
    code = f'''os.chdir(path); lock = os.open("lock.mdb", os.O_RDWR); lockf(lock, fcntl.LOCK_SH, 1)
table = mmap.mmap(lock, 0); table[{slot}] = %d; table.flush(); stop()
lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 77); print(table[{slot}], flush=True); stop()
%s'''
    commit = f'os.write(os.open("data.mdb", os.O_WRONLY), b"new"); table[{slot}] = 3'
    first, second = User(hosts['plain'].path, code % (1, commit)), User(hosts['key'].path, code % (2, ''))
    for reader in first, second:
        reader.thaw().wait_stopped()
    c.equal('each keeps its slot', [first.output().strip(), second.output().strip()], ['1', '2'])
    c.equal('a reader leaves nothing behind', (second.thaw().status(), (hosts['key'] / 'lock.mdb').read_bytes() == LMDB_LOCK_FILE), (0, True))
    c.equal('a writer does', (first.thaw().status(), (other / 'lock.mdb').read_bytes()[slot]), (0, 3))


def a_table_of_readers_outlasts_many_writes_and_hides_none(c):
    """The writes of pages overlap in part, and add up to more than a buffer holds.  The reader's slot is in another page."""
    (other / 'large').touch()
    (other / 'large-lock').write_bytes(LMDB_LOCK_FILE.ljust(1 << 20, b'\0'))
    reader = User(hosts['plain'].path, """os.chdir(path); lock = os.open("large-lock", os.O_RDWR); lockf(lock, fcntl.LOCK_SH, 1)
def read_again(offset):
    os.posix_fadvise(lock, 0, 0, os.POSIX_FADV_DONTNEED); print(list(os.pread(lock, 1, offset)), flush=True)
table = mmap.mmap(lock, 0); table[128] = 1; table.flush()
for offset in [4096, 8192] * 50:
    table[offset:offset + 100000] = bytes(100000); table.flush()
table.madvise(mmap.MADV_DONTNEED); read_again(128)
os.pwrite(lock, b"\\2", 128); read_again(128)
os.ftruncate(lock, 100); os.ftruncate(lock, 4096); read_again(128); stop()""")
    c.equal('the slot at first, after a write(), and after a truncation', reader.output().split(), ['[1]', '[2]', '[0]'])
    reader.kill()


def a_reader_of_lmdb_follows_a_writer_that_makes_no_claim(c, restarts):
    """Such a writer is on a mount of release 0.6.0.  After the holder's restart, no feed tells of its write."""
    (other / 'old').touch()
    (other / 'old-lock').write_bytes(LMDB_LOCK_FILE)
    reader = User(hosts['plain'].path, """os.chdir(path); lock = os.open("old-lock", os.O_RDWR); os.open("old", os.O_RDONLY)
lockf(lock, fcntl.LOCK_SH, 1); table = mmap.mmap(lock, 0); table[128] = 1; table.flush(); stop()
lockf(lock, fcntl.LOCK_EX, 1, 77); os._exit(table[8])""")
    with frozen(hosts['plain']) if restarts else contextlib.nullcontext():
        (other / 'old').write_bytes(b'new')
        with opened(other / 'old-lock') as fd:
            os.pwrite(fd, b'\7', 8)
        if restarts:
            gateway.end()
            gateway.up()
    c.equal('it sees the id of the new transaction', reader.thaw().status(), 7)


def a_reader_without_the_marker_gets_no_later_state(c, name, lock_name):
    """As LMDB on a read-only mount.  A file whose lock file is another program's goes on showing the changes."""
    (other / name).write_bytes(b'old')
    (other / lock_name).write_bytes(LMDB_LOCK_FILE if name != 'log' else b'1234')
    with opened(hosts['key'] / name, os.O_RDONLY) as fd:
        c.equal('at first', os.pread(fd, 3, 0), b'old')
        (other / name).chmod(0o600)
        catch_up(hosts['key'])
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        c.equal('after a change of attributes', os.pread(fd, 3, 0), b'old')
        with opened(other / name) as writer:
            os.write(writer, b'new')
        catch_up(hosts['key'])
        if name == 'log':
            c.equal('after a write', os.pread(fd, 3, 0), b'new')
        else:
            c.equal('after a write', error_of(os.pread, fd, 3, 0), errno.EIO)
            c.equal('another descriptor would fill the same pages', error_of((hosts['key'] / name).read_bytes), errno.EIO)
    c.ok('after the close', eventually(lambda: error_of((hosts['key'] / name).read_bytes) == 0))
    c.equal('the new state', (hosts['key'] / name).read_bytes(), b'new')


def a_reader_may_take_the_marker_after_its_open(c):
    """As LMDB does with MDB_RDONLY, before it reads anything."""
    (other / 'early').write_bytes(b'old')
    (other / 'early-lock').write_bytes(LMDB_LOCK_FILE)
    with opened(hosts['key'] / 'early', os.O_RDONLY) as fd, opened(hosts['key'] / 'early-lock') as lock:
        (other / 'early').write_bytes(b'new')
        fcntl.lockf(lock, fcntl.LOCK_SH, 1)
        c.equal('it reads the state at the lock', os.pread(fd, 3, 0), b'new')


def a_mapping_outlives_the_thread_that_closes_the_lock(c):
    """The lock file is mapped too, so that its release comes when that thread has ended."""
    user = job(hosts['plain'], 'flock', f"""
import threading
{WRITES['mapping']}
libc.mmap.restype = ctypes.c_void_p
address = libc.mmap(None, ctypes.c_size_t(1), mmap.PROT_READ, mmap.MAP_PRIVATE, lock, ctypes.c_long(0))
threading.Thread(target=os.close, args=(lock,)).start()
while len(os.listdir('/proc/self/task')) > 1:
    os.sched_yield()
libc.munmap(ctypes.c_void_p(address), ctypes.c_size_t(1))
stop()""")
    c.equal('its pages are committed', read_under_lock('flock'), b'new')
    user.kill()


def a_killed_job_keeps_its_lock_until_its_changes_have_ended(c, host, kind):
    """It is killed in a rename, which waits for the commit of its source."""
    code = 'fd = os.open("next", os.O_WRONLY | os.O_CREAT); os.write(fd, bytes(3 << 20)); stop(); os.rename("next", "data")'
    user = job(hosts[host], kind, code)
    with frozen(volume_server):
        user.thaw()
        hosts[host].wait_blocked()
        user.running = False
        c.ok('it waits', cluster.holds(lambda: user.p.poll() is None, 0.2))
        user.p.kill()
        c.ok('it ends during the outage', has_ended(user))
    with opened(other / 'lock') as fd:
        RIVALS[kind](fd, fcntl.LOCK_EX)
        sizes = {x.name: x.stat().st_size for x in os.scandir(other)}
        c.equal('the next owner sees its writes', sizes.get('next', sizes['data']), 3 << 20)
        (other / 'data').write_text('last')
    (hosts[host] / 'later').touch()
    c.equal('and keeps its own', read_under_lock(kind)[:10], b'last')


def a_job_that_has_lost_its_lock_changes_nothing(c, host, kind):
    mount = hosts[host]
    user = job(mount, kind, f'''os.setsid()
take(lock, fcntl.LOCK_EX); stop()
print([x for x in {CHANGES} if os.system("exec 2>/dev/null; " + x) == 0], flush=True); stop()
libc.close(lock); os._exit(os.system("printf again >data") != 0)''')
    evict(mount)
    user.thaw().wait_stopped()
    c.equal('no command of it succeeds', user.output().strip(), '[]')
    c.equal('the file is unchanged', read_under_lock(kind), b'old')
    c.equal('another session goes on', error_of((mount / 'unrelated').write_text, 'x'), 0)
    c.equal('so does the job after a close', (user.thaw().status(), read_under_lock(kind)), (0, b'again'))


def a_lost_lock_that_was_passed_on_fences_every_process(c):
    """As after `exec 9>lock; flock 9`, the process that took it has ended."""
    mount = hosts['plain']
    user = User(mount.path, OPEN + 'if os.fork() == 0: os.setsid(); end(libc.flock(lock, fcntl.LOCK_EX))\nos.wait(); stop()')
    evict(mount)
    os.listdir(mount)
    c.equal('while the file is open', error_of(os.mkdir, mount / 'fenced'), errno.EIO)
    user.kill()
    c.ok('not afterwards', eventually(lambda: error_of(os.mkdir, mount / 'fenced') == 0))


def waiters_are_served_in_order(c, kind):
    """The third is killed while it waits, and the first owner asks again at once."""
    mounts = [hosts['plain'], hosts['key'], hosts['key'], other, hosts['plain']]
    note = 'os.write(os.open("data", os.O_WRONLY | os.O_APPEND), b"%d")'
    first = job(other, kind, f'stop(); take(lock, fcntl.LOCK_UN); take(lock, fcntl.LOCK_EX); {note % 9}')
    waiters = [User(x.path, f'{OPEN}stop(); {kind}(lock, fcntl.LOCK_EX); {note % i}') for i, x in enumerate(mounts)]
    for i, mount in enumerate(mounts):
        waiters[i].thaw()
        mount.wait_blocked(mounts[:i + 1].count(mount))
        (mount / 'later').touch()  # the holder gets this after the request for the lock
    waiters.pop(2).kill()
    c.equal('all get the lock', [x.status() for x in (first.thaw(), *waiters)], [0] * 5)
    c.equal('in order', read_under_lock(kind), b'old01349')


with ReplicaCluster(o.dfs, servers=1).up() as cluster, FsGateway(o.dfs, cluster.masters, ['-lease=5m']).up() as gateway:
    volume_server = cluster.volume_nodes[0]
    key = '-keyFile=' + os.path.join(temp_dir(), 'key')
    gateway.must('key', 'new', gateway.create('home'), key)
    with Mount(gateway, 'home') as plain, Mount(gateway, 'home', [key]) as keyed, Mount(gateway, 'home') as other:
        hosts = {'plain': plain, 'key': keyed}
        of_jobs = (a_release_commits_other_files, a_killed_job_keeps_its_lock_until_its_changes_have_ended,
                   a_job_that_has_lost_its_lock_changes_nothing)
        run_cases(checks, [*((case, host, kind) for case in of_jobs for host in hosts for kind in RIVALS),
                           *((a_request_waits_for_the_release_after_a_close, host, kind) for host in hosts for kind in ('flock', 'ofd')),
                           *((closing_duplicates_keeps_a_lock_and_no_request_waiting, kind) for kind in ('flock', 'ofd')),
                           *((a_request_waits_while_reads_hold_a_release_back, *x) for x in (
                               ('its own', 'the last close'), ('of another file', 'the last close'), ('its own', 'a duplicate'),
                               ('its own', 'the reads stall'))),
                           closing_duplicates_during_reads_keeps_no_request_waiting,
                           each_host_has_its_own_table_of_lmdb_readers, a_table_of_readers_outlasts_many_writes_and_hides_none,
                           *((a_reader_of_lmdb_follows_a_writer_that_makes_no_claim, restarts) for restarts in (False, True)),
                           *((a_reader_without_the_marker_gets_no_later_state, *x) for x in (
                               ('data.mdb', 'lock.mdb'), ('flat', 'flat-lock'), ('log', 'log-lock'))),
                           a_reader_may_take_the_marker_after_its_open, a_mapping_outlives_the_thread_that_closes_the_lock,
                           a_lost_lock_that_was_passed_on_fences_every_process, *((waiters_are_served_in_order, kind) for kind in RIVALS)])
checks.done()

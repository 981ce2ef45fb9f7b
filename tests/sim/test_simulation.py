#!/usr/bin/env python3
"""The simulation itself: its schedule, its reports, and the faults of its network, clocks and disks.  No dfs runs here.
tier: quick
sim: yes"""
import contextlib
import ctypes
import errno
import fcntl
import os
import pathlib
import pickle
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import termios
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.node import empty_directory
from kit.system import ROOT, kill_at_exit, preload, run, temp_dir

arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('SIM=0 prevents the simulation')

PYTHON = [sys.executable, '-S', '-c']
SCRIPT_HOST, HOST = '10.92.2.1', '10.92.2.2'
CUTS = 30
KEEP_SIZE = 1  # FALLOC_FL_KEEP_SIZE
OLD, NEW = b'o' * 2048, b'n' * 1024

AGENT = '''
import _socket, _thread, os, pickle, sys, time

def on(path, action, flags=os.O_RDWR | os.O_CREAT):
    fd = os.open(path, flags)
    try:
        return action(fd)
    finally:
        os.close(fd)

def put(path, data, pos=0): return on(path, lambda fd: os.pwrite(fd, data, pos))
def get(path): return on(path, lambda fd: os.read(fd, 100))
def flush(path): return on(path, os.fsync, os.O_RDONLY)

def allocates(n):
    try:
        return len(bytes(n)) == n
    except MemoryError:
        return False

def tick(name):
    on('/proc/thread-self/comm', lambda fd: os.write(fd, name.encode()), os.O_WRONLY)
    while True:
        ticks[name] = ticks.get(name, 0) + 1
        time.sleep(1)

ticks = {}
while line := sys.stdin.readline():
    try:
        result = eval(line)
    except OSError as e:
        result = -e.errno
    sys.stdout.buffer.write(pickle.dumps(result))
    sys.stdout.flush()
'''

THREADS = '''
import _thread, os, time

def work(name):
    for _ in range(20):
        order.append(name)
        time.sleep(0.001)

order = []
for name in 'abc':
    _thread.start_new_thread(work, (name,))
time.sleep(3600)
print(''.join(order), os.urandom(8).hex(), time.time())
'''

# The first child waits forever, and the second crashes when its parent does the same.
DEADLOCK = '''
import _thread, os, time

def wait_forever():
    lock = _thread.allocate_lock()
    lock.acquire()
    lock.acquire()

if (waiting := os.fork()) == 0:
    wait_forever()
print(waiting, flush=True)
if os.fork() == 0:
    time.sleep(1)
    os.kill(os.getpid(), 9)
wait_forever()
'''


class Agent:
    """A process on HOST that evaluates expressions.  The result of one that fails is the negative errno."""

    def __init__(self, directory=None, **env):
        self.p = subprocess.Popen([*PYTHON, AGENT], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=directory,
                                  env={**os.environ, 'SIM_HOST': HOST, **env})
        kill_at_exit(self.p)

    def begin(self, expression):
        self.p.stdin.write(expression.encode() + b'\n')
        self.p.stdin.flush()

    def result(self):
        return pickle.load(self.p.stdout)

    def __call__(self, expression):
        self.begin(expression)
        return self.result()

    def connect(self):
        """Returns the script's end of a connection whose other end is the agent's `s`."""
        with socket.create_server((SCRIPT_HOST, 0)) as listener:
            self(f'(s := _socket.socket()).connect({listener.getsockname()})')
            return listener.accept()[0]


def is_readable(f, seconds):
    return bool(select.select([f], [], [], seconds)[0])


@simulation.paused()
def run_outside(argv, **env):
    return run(argv, env={'LD_PRELOAD': '', 'SIM_TRACE': '', **env})


def simulate(code, **env):
    """Returns the status and the output of a simulation of its own."""
    with simulation.paused():
        return run_outside([*simulation.built(), *PYTHON, code], **env)


def a_seed_fixes_the_schedule(c):
    first, again, other = (simulate(THREADS, SEED=seed) for seed in '112')
    c.equal('an hour passes', (first[0], ', 3600.0 s,' in first[1]), (0, True))
    results = [re.search(r'([abc]{60}) (\w+) .*schedule (\w+)', output, re.S).groups() for _, output in (first, again, other)]
    c.equal('the same seed repeats the order, the random bytes and the hash', results[1], results[0])
    c.ok('another seed changes each of them', all(a != b for a, b in zip(results[0], results[2])), results)


def a_seed_fixes_the_random_bytes_of_openssl(c):
    code = 'import _ssl; _ssl._SSLContext(_ssl.PROTOCOL_TLS_CLIENT); print("bytes", _ssl.RAND_bytes(8).hex())'
    first, again, other = (re.search(r'bytes (\w{16})', simulate(code, SEED=seed)[1])[1] for seed in '112')
    c.ok('only the same seed repeats them', first == again != other, (first, again, other))


def the_locks_of_python_take_no_time(c):
    outputs = [simulate(f'import _thread\nfor _ in range({n}): _thread.allocate_lock().acquire()\n{THREADS}')[1] for n in (0, 5000)]
    c.equal('their number does not change the schedule', *(re.search('# simulation: .*', x)[0] for x in outputs))


def a_failure_can_be_repeated(c):
    status, output = run_outside([sys.executable, os.path.join(ROOT, 'tests/sim/crashing.py')], SEED='77', SIM_STALLS='5')
    c.equal('only the crash that was not expected fails the script', (status, re.findall(r'^FAIL (\w+)', output, re.M)), (1, ['unnoticed']))
    c.ok('its log is shown', 'last words' in output, output)
    command = re.search(r'^repeat with: (.*)', output, re.M)[1]
    again = run_outside(['sh', '-c', command], PATH=os.path.dirname(sys.executable) + ':' + os.environ['PATH'])
    c.equal('the printed command gives the same schedule', *(re.search('# simulation: .*', x)[0] for x in (again[1], output)))


def a_crashed_process_passes_on_its_turn(c):
    agent = Agent()
    with agent.connect() as s:
        agent.begin('os.kill(os.getpid(), 9)')
        c.equal('its parent gets the status', agent.p.wait(), -signal.SIGKILL)
        c.equal('its connection is closed', s.recv(1), b'')


def a_deadlock_is_reported(c):
    status, output = simulate(DEADLOCK)
    c.ok('the run fails', status != 0 and 'FAIL simulation: deadlock' in output, output)
    try:
        state = pathlib.Path(f'/proc/{output.split()[0]}/stat').read_text().rpartition(') ')[2][0]
    except OSError:
        state = 'X'
    c.ok('no process is left', state in 'XZ', state)


def blocking_outside_the_scheduler_is_reported(c):
    status, output = simulate('import _signal; _signal.pause()', SIM_BLOCKED_MS='50')
    c.ok('the run fails', status != 0 and 'blocks outside the scheduler' in output, output)


def links_are_cut_and_delayed(c):
    agent = Agent()
    with agent.connect() as s:
        simulation.impair_link(HOST, SCRIPT_HOST)
        agent('s.send(b"one"), s.send(b"two")')
        c.ok('nothing passes a cut link', not is_readable(s, 10))
        simulation.control.sim_heal_links()
        c.equal('everything arrives when it is healed', is_readable(s, 10) and s.recv(10), b'onetwo')
        simulation.impair_link(HOST, SCRIPT_HOST, delay_ms=500)
        agent('s.send(b"late")')
        c.equal('a slow link delivers after its delay', [is_readable(s, 0.4), is_readable(s, 0.2)], [False, True])
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 5000)
        simulation.impair_link(SCRIPT_HOST, HOST)
        s.send(b'lost')
        time.sleep(10)
        c.equal('a sender times out', s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR), errno.ETIMEDOUT)
        simulation.control.sim_heal_links()


def unacknowledged(s):
    return struct.unpack('i', fcntl.ioctl(s, termios.TIOCOUTQ, bytes(4)))[0]


def connects(agent, listener):
    return agent(f'(t := _socket.socket()).settimeout(2) or t.connect_ex({listener.getsockname()})') == 0


@contextlib.contextmanager
def healed_afterwards():
    try:
        yield
    finally:
        simulation.control.sim_heal_links()


def a_port_is_dropped_in_one_direction(c):
    agent = Agent()
    with socket.create_server((SCRIPT_HOST, 0)) as first, socket.create_server((SCRIPT_HOST, 0)) as second:
        with healed_afterwards():
            simulation.drop_packets(None, SCRIPT_HOST, first.getsockname()[1])
            c.equal('only that port is unreachable', [connects(agent, first), connects(agent, second)], [False, True])
        with healed_afterwards(), agent.connect() as s:
            simulation.drop_packets(None, SCRIPT_HOST, simulation.LISTENING_PORTS)
            c.equal('no listening port is reachable', [connects(agent, first), connects(agent, second)], [False, False])
            port = agent('(l := _socket.socket()).listen() or l.getsockname()[1]')
            socket.create_connection((HOST, port), 1).close()
            socket.create_connection(first.getsockname(), 1).close()
            s.send(b'one')
            time.sleep(1)
            s.send(b'two')
            time.sleep(1)
            c.equal('the first response arrives, but is not acknowledged', (agent('s.recv(9)'), unacknowledged(s)), (b'one', 6))


def a_large_write_wedges_its_connection(c):
    agent = Agent()
    with agent.connect() as s:
        with healed_afterwards():
            simulation.limit_packet_size(HOST, None)
            agent('s.send(bytes(1448)), s.send(bytes(1448)), s.sendmsg([bytes(1000), bytes(449)]), s.send(b"x")')
            time.sleep(1)
            c.equal('the writes before it pass', len(s.recv(9999)), 2 * 1448)
            s.send(bytes(5000))
            c.equal('so does the other direction', agent('len(s.recv(9999))'), 5000)
            c.ok('a small write after it does not', not is_readable(s, 13))
        c.equal('the rest comes with the retransmission after 25.4 s', [is_readable(s, 11), is_readable(s, 1)], [False, True])
        c.equal('and is complete', len(s.recv(9999)), 1450)


def lost_packets_are_retransmitted(c):
    agent, delays = Agent(), []
    with healed_afterwards(), agent.connect() as s:
        simulation.drop_packets(HOST, None, percent=30)
        for _ in range(200):
            began = time.monotonic()
            agent('s.send(b"x")')
            s.recv(1)
            delays.append(round(time.monotonic() - began, 1))
        c.ok('about 30 % are late', 35 < sum(delay > 0 for delay in delays) < 85, delays)
        c.ok('the timeout doubles', {0.2, 0.6} <= set(delays) <= {round(0.2 * (2 ** n - 1), 1) for n in range(10)}, delays)
        agent('s.sendall(bytes(range(250)) * 2000), s.close()')
        c.ok('a long stream arrives intact', s.recv(600000, socket.MSG_WAITALL) == bytes(range(250)) * 2000)


def connections_are_forgotten(c):
    agent = Agent()
    idle = agent.connect()
    agent('(kept := s).fileno()')
    with healed_afterwards(), idle, agent.connect() as s:
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 5000)
        idle.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT:
            idle.setsockopt(socket.IPPROTO_TCP, option, 3)
        simulation.forget_connections(HOST)
        agent('s.send(b"lost"), s.close()')
        s.send(b'lost')
        c.equal('a sender hears nothing until its timeout', [is_readable(s, 4.9), is_readable(s, 0.2)], [False, True])
        c.equal('keepalives end an idle connection', [is_readable(idle, 6.5), is_readable(idle, 1)], [False, True])
        c.equal('both time out', [x.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) for x in (s, idle)], [errno.ETIMEDOUT] * 2)
        with agent.connect() as new:
            c.equal('a new connection works', [agent('s.send(b"x")'), new.recv(1)], [1, b'x'])


def one_thread_is_stopped(c):
    agent = Agent()
    agent('[_thread.start_new_thread(tick, (name,)) for name in "ab"], time.sleep(0.5)')
    with simulation.stopped_thread(agent.p.pid, 'b'):
        c.equal('the others go on', agent('time.sleep(5) or ticks'), {'a': 6, 'b': 1})
    c.equal('it resumes', agent('time.sleep(0.1) or ticks'), {'a': 6, 'b': 2})


def a_process_lacks_memory_or_descriptors(c):
    agent = Agent(temp_dir(), LD_PRELOAD=preload('no_memory'))
    with simulation.no_memory(agent.p.pid, 500000):
        c.equal('only large allocations fail', agent('allocates(400000), allocates(600000)'), (True, False))
    with simulation.no_descriptors(agent.p.pid):
        c.equal('nothing can be opened', [agent('put("f", b"x")'), agent('_socket.socket()')], [-errno.EMFILE] * 2)
    c.equal('both faults end', agent('allocates(600000), put("f", b"x")'), (True, 1))


def a_reset_differs_from_a_close(c):
    agent = Agent()
    agent.connect().close()
    c.equal('a close ends the stream', agent('s.recv(1)'), b'')
    c.equal('the second write after it fails', [agent('s.send(b"x")'), time.sleep(1), agent('s.send(b"x")')], [1, None, -errno.EPIPE])
    with agent.connect() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
    c.equal('a close without lingering is a reset', agent('s.recv(1)'), -errno.ECONNRESET)
    with agent.connect() as s:
        agent('s.send(b"unread")')
        is_readable(s, 1)
    c.equal('so is a close with unread data', agent('s.recv(1)'), -errno.ECONNRESET)
    c.equal('a port without a listener refuses', agent(f'_socket.socket().connect(("{SCRIPT_HOST}", 1))'), -errno.ECONNREFUSED)


def a_host_has_its_own_wall_clock(c):
    agent = Agent()
    for ahead_s in 3600, -3600, 0:
        simulation.control.sim_set_clock(HOST.encode(), ahead_s)
        wall, monotonic = agent('time.time(), time.monotonic()')
        c.ok(f'{ahead_s} s ahead', abs(wall - time.time() - ahead_s) < 10 and abs(monotonic - time.monotonic()) < 10, (wall, monotonic))


def disks_fail(c):
    disk = simulation.disk_at(temp_dir())
    agent, operations = Agent(disk.path), ('put("f", b"x")', 'flush("f")', 'get("f")')
    c.equal('a healthy disk', [agent(x) for x in operations], [1, None, b'x'])
    for fault, want in ('full', [-errno.ENOSPC, None, b'x']), ('failing', [1, -errno.EIO, b'x']), ('dead', [-errno.EIO] * 3):
        with disk.fault(fault):
            c.equal(f'a {fault} disk', [agent(x) for x in operations], want)
            c.equal('the script is spared', pathlib.Path(disk.path, 'f').read_bytes(), b'x')
    with disk.fault('slow'):
        agent.begin('flush("f")')
        c.equal('a slow flush takes over a second', [is_readable(agent.p.stdout, 1), agent.result()], [False, None])
    for operation, want in zip(operations, (1, None)):
        with disk.fault('hanging'):
            agent.begin(operation)
            c.ok(f'{operation} hangs', not is_readable(agent.p.stdout, 10))
        c.equal('and ends with the fault', agent.result(), want)


def one_file_fails(c):
    path = pathlib.Path(temp_dir(), 'f')
    agent, operations = Agent(str(path.parent)), ('get("f")', 'put("f", b"x")', 'flush("f")', 'put("other", b"x")')
    path.write_bytes(b'x')
    for fault, want in ('reads fail', [-errno.EIO, 1, None, 1]), ('writes fail', [b'x', -errno.EIO, None, 1]), (
            'flushes fail', [b'x', 1, -errno.EIO, 1]):
        with contextlib.closing(simulation.BadFile(path, [fault])) as bad:
            c.equal(fault, ([agent(x) for x in operations], bad.failed_calls()), (want, 1))
    with contextlib.closing(simulation.BadFile(path, ['reads fail', 'a write heals'], 1, 3)) as bad:
        c.equal('the bytes before a bad range are readable', agent('on("f", lambda fd: os.read(fd, 1))'), b'x')
        c.equal('a write of a part does not heal it', [agent('put("f", b"y", 1)'), agent('get("f")')], [1, -errno.EIO])
        c.equal('a write of all of it does', [agent('put("f", b"yz", 1)'), agent('get("f")'), bad.is_unreadable()], [2, b'xyz', False])


def a_preallocation_cannot_fill_the_machine(c):
    path = pathlib.Path(temp_dir(), 'f')
    with open(path, 'wb') as f:
        c.equal('it succeeds', simulation.control.fallocate(f.fileno(), KEEP_SIZE, ctypes.c_long(0), ctypes.c_long(1 << 30)), 0)
    c.ok('and takes only a part', 0 < path.stat().st_blocks * 512 < 1 << 28, path.stat())


def is_made_of(data, *versions):
    """Whether each sector belongs to one of the versions."""
    return all(any(data[i:i + 512] == v[i:i + 512] for v in versions) for i in range(0, len(data), 512))


# {name: (changes to the flushed file f, what flushes them, the files afterwards, whether a power cut may leave these files)}
CHANGES = {
    'append': (f'put("f", {NEW}, 2048)', 'flush("f")', {'f': OLD + NEW},
               lambda files: files['f'].startswith(OLD) and is_made_of(files['f'], OLD + NEW, OLD + bytes(1024))),
    'overwrite': (f'put("f", {NEW}, 512)', 'flush("f")', {'f': OLD[:512] + NEW + OLD[:512]},
                  lambda files: len(files['f']) == len(OLD) and is_made_of(files['f'], OLD, OLD[:512] + NEW + OLD[:512])),
    'truncation': ('on("f", lambda fd: os.ftruncate(fd, 700))', 'flush("f")', {'f': OLD[:700]},
                   lambda files: files['f'] in (OLD, OLD[:700])),
    'rename': (f'put("g", {NEW}), flush("g"), os.rename("g", "f")', 'flush(".")', {'f': NEW},
               lambda files: files in ({'f': OLD}, {'f': OLD, 'g': NEW}, {'f': NEW})),
    # The new file may get the inode of the old one.
    'unlink': (f'os.unlink("f"), put("g", {NEW})', 'flush("g"), flush(".")', {'g': NEW},
               lambda files: files == {'f': OLD} or 'f' not in files),
}


def a_power_cut_loses_only_what_is_not_flushed(c):
    disk = simulation.disk_at(temp_dir())
    agent = Agent(disk.path)

    def files_after(steps):
        empty_directory(disk.path)
        assert isinstance(agent(f'put("f", {OLD}), flush("f"), flush("."), {steps}'), tuple)
        disk.cut_power()
        return {path.name: path.read_bytes() for path in pathlib.Path(disk.path).iterdir()}

    for name, (change, flush, complete, is_possible) in CHANGES.items():
        states = [files_after(change) for _ in range(CUTS)]
        c.equal(f'{name}: earlier data survives', [files for files in states if not is_possible(files)], [])
        c.ok(f'{name}: it is sometimes lost', any(files != complete for files in states))
        states = [files_after(f'{change}, {flush}') for _ in range(CUTS // 3)]
        c.equal(f'{name}: after a flush it is never lost', [files for files in states if files != complete], [])


run_cases(checks, [a_seed_fixes_the_schedule, a_seed_fixes_the_random_bytes_of_openssl, the_locks_of_python_take_no_time,
                   a_failure_can_be_repeated,
                   a_crashed_process_passes_on_its_turn, a_deadlock_is_reported, blocking_outside_the_scheduler_is_reported,
                   links_are_cut_and_delayed, a_port_is_dropped_in_one_direction, a_large_write_wedges_its_connection,
                   lost_packets_are_retransmitted, connections_are_forgotten, one_thread_is_stopped, a_process_lacks_memory_or_descriptors,
                   a_reset_differs_from_a_close, a_host_has_its_own_wall_clock, disks_fail, one_file_fails,
                   a_preallocation_cannot_fill_the_machine, a_power_cut_loses_only_what_is_not_flushed])
checks.done()

#!/usr/bin/env python3
"""Runs the chart's preStop hook in its pods, without an engine (kit/image/).  It is a script of BusyBox, so it cannot be simulated.
tier: slow"""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask
from kit.image.chart import LEAST, container_of, environment_of, rendered
from kit.image.engine import Image, Instance, Spec
from kit.network import Namespaces
from kit.process import Process
from kit.s3.client import Client, Key
from kit.system import ROOT, run, temp_dir
from kit.wait import PATIENCE_S, wait_for

NAMES = 'dfs-0', 'dfs-1', 'dfs-2', 'dfs-volume-0', 'dfs-volume-1'
NOERROR, SERVFAIL, NXDOMAIN = 0, 2, 3
# It responds to each query with the code that the file has, and with no record.  Without a resolv.conf, a pod asks its own loopback.
NAME_SERVER = '''
import pathlib, socket, sys
s = socket.socket(type=socket.SOCK_DGRAM)
s.bind(('127.0.0.1', 53))
while True:
    query, client = s.recvfrom(512)
    s.sendto(query[:2] + bytes([0x81, 0x80 + int(pathlib.Path(sys.argv[1]).read_text())]) + query[4:], client)
'''
ROUNDS = 7  # more than the hook's patience

o = arguments(__doc__)
c = Checks()
if os.geteuid() != 0 or not Namespaces.possible():
    c.skip_all('containers need root, and namespaces')
documents = rendered({**LEAST, 'replicas': 3, 'volumeServers': 2, 'buckets': [{'name': 'photos'}]})[1]
image, hosts = Image(pathlib.Path(ROOT, 'conf/container/Dockerfile'), o.dfs), pathlib.Path(temp_dir(), 'hosts')
response_code = pathlib.Path(temp_dir(), 'code')


def describe():
    return '\n'.join(x.process.log_text()[-2000:] for x in pods)


def wait(what, test):
    return wait_for(what, test, explain=describe)


def start(*some):
    for x in some:
        x.start()
        os.chmod(f'/proc/{x.pid}/fd/2', 0o666)  # an engine gives the log to the container's user
    wait('readiness', lambda: all(ask(f'{x.host}:8080', '/servingz')[0] == 200 for x in some))


def let_names_give(code):
    response_code.with_name('new').write_text(str(code))
    response_code.with_name('new').rename(response_code)


def start_name_server(x):
    server = Process(None, temp_dir(), 'names')
    server.spawn([*x.wrap, sys.executable, '-I', '-c', NAME_SERVER, str(response_code)])
    stack.callback(server.abort)
    wait('a name server', lambda: '0100007F:0035' in run([*x.wrap, 'cat', '/proc/net/udp'])[1])


def delete(*some):
    for x in some:
        command = container_of(documents, x.spec.name)['lifecycle']['preStop']['exec']['command']
        hooks[x] = threads.submit(x.execute, *command, timeout=None)


def is_held(x, other):
    line = f'waits for {other.environment["DFS_IP"]}'
    wait(f'the hold of {x.spec.name}', lambda: hooks[x].done() or re.search(f'{line}(;.*)?$', last_message(x)))
    return not hooks[x].done()


def last_message(x):
    return ['', *re.findall('preStop: .*', x.process.last_log_text())][-1]


def stay(*some):
    """Whether their hooks go on for ROUNDS.  A round of a held pod writes its state anew."""
    def times(x):
        with contextlib.suppress(FileNotFoundError):
            seen[x].add(pathlib.Path('/proc', x.pid, 'root', 'dev/shm/dfs.leaving/state').stat().st_mtime_ns)
        return len(seen[x])

    seen = {x: set() for x in some}
    for count in range(ROUNDS + 1):
        wait('a further round', lambda: any(hooks[x].done() for x in some) or min(map(times, some)) > count)
    return not any(hooks[x].done() for x in some)


def stop_next(*some):
    """Stops a pod whose hook has ended, and returns it."""
    x = wait('the end of a hook', lambda: next((x for x in some if hooks[x].done()), None))
    c.equal(f'the hook of {x.spec.name} succeeds', hooks[x].result(), (0, ''))
    x.stop()
    return x


hooks = {}
with concurrent.futures.ThreadPoolExecutor(len(NAMES)) as threads, Namespaces() as network, contextlib.ExitStack() as stack:
    specs = [Spec(x, environment_of(documents, x), 1 << 30, command=container_of(documents, x).get('args')) for x in NAMES]
    pods = first, second, third, volume, spare = [stack.enter_context(Instance(image, x, network, hosts)) for x in specs]
    hosts.write_text(''.join(f'{x.host} {x.environment["DFS_IP"]}\n' for x in pods))
    hosts.chmod(0o644)
    let_names_give(NOERROR)
    for pod in pods:
        start_name_server(pod)
    start(*pods)
    for pod in volume, spare:  # a new leader does not miss a server that has no replica
        url = f'http://127.0.0.1:9333/vol/grow?count=1&replication=002&dataNode={pod.environment["DFS_IP"]}:8080'
        wait('a volume', lambda: any(x.execute('wget', '-q', '-O', '-', url)[0] == 0 for x in (first, second, third)))

    first.execute('kill', '-QUIT', '1')
    c.equal('SIGQUIT ends PID 1 from inside its container', first.process.p.wait(PATIENCE_S), 128 + signal.SIGQUIT)
    first.process.running = False
    held = {second, third, volume, spare}
    delete(*held)
    c.ok('while a pod is down, the others are held even if all of them are deleted', all(is_held(x, first) for x in held))
    with Client(f'{second.host}:8333', Key('admin', LEAST['rootPassword'])) as s3:
        c.ok('S3 is served meanwhile', wait('an upload', lambda: s3.put('photos', 'a', b'hello').status == 200))
    let_names_give(SERVFAIL)
    c.ok('they stay, also when the name server fails', stay(*held))
    let_names_give(NOERROR)
    gone = first
    while held:
        start(gone)
        gone = stop_next(*held)
        held.remove(gone)
        c.ok(f'{gone.spec.name} goes alone when all are back', all(is_held(x, gone) for x in held))

    start(gone)
    spare.stop()
    delete(volume)
    c.ok('a volume server that is down holds a pod too', is_held(volume, spare))
    advice = last_message(volume).partition('run: ')[2].replace('HOST', spare.environment['DFS_IP']).split()
    wait("the log's command", lambda: first.execute(*advice)[0] == 0)
    c.ok('but not once it is drained', stop_next(volume))

    delete(first, second)
    c.ok('two masters wait for that pod', is_held(first, volume) and is_held(second, volume))
    delete(third)
    c.ok('they go with the third, as when they are scaled to zero',
         wait('the end of the hooks', lambda: all(hooks[x].done() for x in (first, second, third))))
    for pod in first, second, third:
        stop_next(pod)

    start(first, second, third, volume)  # the last one to stop may have the only replicas that are up to date
    third.stop()
    delete(second)
    c.ok('a pod waits for a master that has not come back', is_held(second, third))
    let_names_give(NXDOMAIN)
    c.ok('it goes when the service has been deleted', stop_next(second))
c.done()

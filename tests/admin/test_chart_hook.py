#!/usr/bin/env python3
"""Runs the chart's preStop hook in its pods, without an engine (kit/image/).  It is a script of BusyBox, so it cannot be simulated.
tier: gate"""
import concurrent.futures
import contextlib
import os
import pathlib
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask
from kit.image.chart import LEAST, container_of, environment_of, rendered
from kit.image.engine import Image, Instance, Spec
from kit.network import Namespaces
from kit.s3.client import Client, Key
from kit.system import ROOT, temp_dir
from kit.wait import PATIENCE_S, wait_for

NAMES = 'dfs-0', 'dfs-1', 'dfs-2', 'dfs-volume-0', 'dfs-volume-1'

o = arguments(__doc__)
c = Checks()
if os.geteuid() != 0 or not Namespaces.possible():
    c.skip_all('containers need root, and namespaces')
documents = rendered({**LEAST, 'replicas': 3, 'volumeServers': 2, 'buckets': [{'name': 'photos'}]})[1]
image, hosts = Image(pathlib.Path(ROOT, 'conf/container/Dockerfile'), o.dfs), pathlib.Path(temp_dir(), 'hosts')


def describe():
    return '\n'.join(x.process.log_text()[-2000:] for x in pods)


def wait(what, test):
    return wait_for(what, test, explain=describe)


def start(*some):
    for x in some:
        x.start()
        os.chmod(f'/proc/{x.pid}/fd/2', 0o666)  # an engine gives the log to the container's user
    wait('readiness', lambda: all(ask(f'{x.host}:8080', '/servingz')[0] == 200 for x in some))


def delete(x):
    """Returns the future of its hook."""
    return hooks.submit(x.execute, *container_of(documents, x.spec.name)['lifecycle']['preStop']['exec']['command'], timeout=5 * PATIENCE_S)


def is_held(x, hook, other):
    return x.process.says(f'waits for {other.spec.name}\n') and not hook.done()


def end(*futures):
    return wait('the end of the hooks', lambda: all(x.done() for x in futures)) and all(x.result() == (0, '') for x in futures)


with concurrent.futures.ThreadPoolExecutor(len(NAMES)) as hooks, Namespaces() as network, contextlib.ExitStack() as stack:
    specs = [Spec(x, environment_of(documents, x), 1 << 30, command=container_of(documents, x).get('args')) for x in NAMES]
    pods = first, second, third, volume, spare = [stack.enter_context(Instance(image, x, network, hosts)) for x in specs]
    hosts.write_text(''.join(f'{x.host} {x.environment["DFS_IP"]}\n' for x in pods))
    hosts.chmod(0o644)
    start(*pods)

    first.execute('kill', '-QUIT', '1')
    c.equal('SIGQUIT ends PID 1 from inside its container', first.process.p.wait(PATIENCE_S), 128 + signal.SIGQUIT)
    first.process.running = False
    held = {x: delete(x) for x in (third, volume)}
    c.ok('a pod of each StatefulSet is held while another is down', all(is_held(x, hook, first) for x, hook in held.items()))
    with Client(f'{second.host}:8333', Key('admin', LEAST['rootPassword'])) as s3:
        c.ok('S3 is served meanwhile', wait('an upload', lambda: s3.put('photos', 'a', b'hello').status == 200))
    start(first)
    winner = wait('the end of a hook', lambda: next((x for x, hook in held.items() if hook.done()), None))
    loser, = set(held) - {winner}
    winner.stop()
    c.ok('then one goes, and the other waits for it', is_held(loser, held[loser], winner))
    spare.stop()
    start(winner)
    c.ok('a volume server that is down holds it too', is_held(loser, held[loser], spare))
    wait('the drain', lambda: second.execute('dfs', 'volume', 'drain', spare.environment['DFS_IP'] + ':8080')[0] == 0)
    c.ok('but not once it is drained', end(held[loser]))
    loser.stop()
    start(loser)

    first.stop()
    c.ok('no pod is held if all are deleted while one is down', end(*map(delete, (second, third, volume))))
c.done()

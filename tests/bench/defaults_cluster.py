"""The machines and the servers of defaults.py.  The script's own network namespace has a bridge, and no route to the outside."""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import time
from collections.abc import Iterator

from production_site import command

REPLICAS = 3  # also the number of SeaweedFS's masters, and of the floor's nodes
BRIDGE = 'switch'
START_S = 120


def enter_private_network() -> None:
    os.unshare(os.CLONE_NEWNET)
    command('ip', 'link', 'add', BRIDGE, 'up', 'type', 'bridge')


class Machine:
    """Namespaces that a sleeping process keeps alive.  Each has its own /tmp, because SeaweedFS puts sockets with fixed names there.
    Of the real /tmp it sees what contains one of `paths`.  Without a number it has only loopback."""
    SETUP = ('cd /tmp && mount -t tmpfs tmpfs /tmp && for name; do if [ -d "$name" ]; then mkdir "/tmp/$name"; else : >"/tmp/$name"; fi; '
             'mount --no-canonicalize --rbind "./$name" "/tmp/$name" || exit; done && echo && exec cat')

    def __init__(self, stack: contextlib.ExitStack, number: int | None, paths: list[str]) -> None:
        kept = {path.parts[2] for path in map(pathlib.Path, paths) if path.is_relative_to('/tmp')}
        holder = subprocess.Popen(['unshare', '--net', '--mount', 'sh', '-c', self.SETUP, 'sh', *kept], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE)
        stack.callback(holder.communicate)
        if not holder.stdout.readline():
            raise SystemExit('cannot create the namespaces of a node')
        self.enter = ['nsenter', f'--target={holder.pid}', '--net', '--mount']
        self.host = f'10.77.0.{number}' if number else '127.0.0.1'
        command(*self.enter, 'ip', 'link', 'set', 'lo', 'up')
        if number:
            command('ip', 'link', 'add', f'node{number}', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', holder.pid)
            command('ip', 'link', 'set', f'node{number}', 'master', BRIDGE, 'up')
            command(*self.enter, 'ip', 'address', 'add', f'{self.host}/24', 'dev', 'eth0')
            command(*self.enter, 'ip', 'link', 'set', 'eth0', 'up')

    def start(self, words: list[str], directory: pathlib.Path, output) -> subprocess.Popen:
        return subprocess.Popen([*self.enter, f'--wdns={directory}', *words], stdout=output, stderr=subprocess.STDOUT, text=True,
                                env={**os.environ, 'TMPDIR': str(directory), 'HOME': str(directory)})

    def get(self, path: str) -> str:
        """The body of its master's response, or '' if there is none."""
        script = f'exec 3<>/dev/tcp/{self.host}/9333 && printf "GET {path} HTTP/1.0\\r\\nHost: {self.host}\\r\\n\\r\\n" >&3 && cat <&3'
        reply = subprocess.run([*self.enter, 'timeout', '20', 'bash', '-c', script], capture_output=True, text=True, check=False).stdout
        return reply.partition('\n\n')[2]


def seaweedfs_options(at: int, hosts: list[str]) -> list[str]:
    """SeaweedFS takes any address with one of its own gRPC ports for itself, so each node needs other ports."""
    server = ['server', '-dir', './data', '-master.telemetry=false']
    masters = ','.join(f'{host}:{9333 + i}' for i, host in enumerate(hosts[:REPLICAS]))
    if len(hosts) == 1:
        return server
    if at >= REPLICAS:
        return ['volume', '-dir', './data', '-mserver', masters, f'-port={8080 + at}']
    return [*server, '-master.peers', masters, f'-master.port={9333 + at}', f'-volume.port={8080 + at}']


def server_options(kind: str, at: int, hosts: list[str]) -> list[str]:
    if kind == 'floor':
        return ['copy'] if at else ['serve', *hosts]
    if kind == 'SeaweedFS':
        return seaweedfs_options(at, hosts)
    return ['server', '-dir', './data'] + ['-master.peers', ','.join(hosts)] * (len(hosts) > 1)


def is_ready(kind: str, machines: list[Machine]) -> bool:
    if kind == 'floor':
        return machines[0].get('/') != ''
    return len(set(re.findall(r'"Url":\s*"([^"]+)"', machines[0].get('/dir/status')))) == len(machines)


@contextlib.contextmanager
def cluster(kind: str, program: str, machines: list[Machine], home: pathlib.Path) -> Iterator[list[subprocess.Popen]]:
    """Starts empty servers in the directories node0, node1 and so on, and deletes those at the end."""
    machines = machines[:REPLICAS] if kind == 'floor' else machines
    servers = []
    with contextlib.ExitStack() as stack:
        for at, machine in enumerate(machines):
            directory = home / f'node{at}'
            (directory / 'data').mkdir(parents=True)
            stack.callback(shutil.rmtree, directory)
            with open(directory / 'log', 'w') as log:
                servers.append(machine.start([program, *server_options(kind, at, [x.host for x in machines])], directory, log))
            stack.callback(servers[-1].wait)
            stack.callback(servers[-1].kill)
        deadline = time.monotonic() + START_S
        while not is_ready(kind, machines):
            if time.monotonic() > deadline or any(server.poll() is not None for server in servers):
                raise RuntimeError(f'{kind} has not started: ' + (home / 'node0/log').read_text()[-2000:])
            time.sleep(0.2)
        yield servers

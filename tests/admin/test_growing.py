#!/usr/bin/env python3
"""docs/growing.md, from the three nodes of docs/deployment.md to three others in three racks, while an S3 client writes.
No shell can be simulated, so GrowingCluster interprets the few forms of command that the page uses.  In place of `dfs join`, it
starts the node with -join.
sim: yes
tier: slow"""
import os
import pathlib
import re
import shlex
import signal
import string
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask
from kit.manual import commands
from kit.process import Process
from kit.s3.client import ADMIN, Client
from kit.s3.servers import ADMIN_ENVIRONMENT, SERVER_OPTIONS
from kit.security.machines import NO_LOCAL_KEY
from kit.system import run, temp_dir
from kit.systemd.deployment import token_of
from kit.wait import PATIENCE_S, wait_for

ADD = commands('docs/growing.md', 'Add a node')
RESTART = commands('docs/growing.md', 'Restart all nodes in turn')
PLANNED_STOP = commands('docs/growing.md', 'Restart all nodes in turn', 1)
LABEL = commands('docs/growing.md', 'Introduce racks')
NEW_DEFAULT = commands('docs/growing.md', 'Introduce racks', 1)
CONVERT = commands('docs/growing.md', 'Introduce racks', 2)
RETIRE = commands('docs/growing.md', 'Remove a machine', 1)
REMOVE = commands('docs/growing.md', 'Remove a machine')
INI = '[common]\nip = {0}\ndir = {1}/data\ns3 = true\nfs = true\n[master]\ndir = {1}/state\n[volume]\njournalDir = {1}/state/journal\n'
OLD, NEW = [f'127.0.0.1{n}' for n in (1, 2, 3)], [f'127.0.0.2{n}' for n in (1, 2, 3)]
SPARE = '127.0.0.14'  # it runs no master
RACKS = dict(zip([*OLD, *NEW, SPARE], 'abcabca'))


class Host(Process):
    """A node with a dfs.ini like that of `dfs join`, below a directory of its own."""

    def __init__(self, address):
        super().__init__(None, temp_dir(), 'node' + address.rpartition('.')[2], {**ADMIN_ENVIRONMENT, **NO_LOCAL_KEY})
        self.address, self.ini = address, pathlib.Path(self.directory, 'dfs.ini')
        self.ini.write_text(INI.format(address, self.directory))
        for path in ('data', 'state'):
            pathlib.Path(self.directory, path).mkdir()

    def start(self, *options):
        self.spawn([o.dfs, 'server', f'-conf={self.ini}', *SERVER_OPTIONS, '-s3.partitions=2', *options])
        self.wait(f'the start of {self}', lambda: ask(f'{self.address}:8080', '/healthz')[0] == 200)  # as systemd does

    def dfs(self, *words):
        """All hosts share a machine, so a command is told what it would otherwise find in the only dfs.key."""
        key = next(pathlib.Path(self.directory).glob('*/dfs.key'))
        return run([o.dfs, *words], cwd=self.directory, env={**os.environ, 'DFS_KEY_PATH': str(key), 'DFS_MASTER': ','.join(OLD + NEW)})

    def new_token(self, *words):
        return token_of(self.dfs('token', 'new', *words)[1])


class GrowingCluster:
    def __init__(self, c):
        self.c, self.hosts, self.objects, self.said = c, {x: Host(x) for x in RACKS}, {}, ''

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for host in self.hosts.values():
            host.abort()

    def running(self):
        return [x for x, host in self.hosts.items() if host.running]

    def request(self, send):
        """The response of the first gateway that succeeds, as behind a load balancer."""
        def once():
            for address in self.running():
                try:
                    with Client(f'{address}:8333', ADMIN, None, timeout=10) as s3:
                        if (response := send(s3)).status == 200:
                            return [response]
                except NoResponse:
                    continue
            return None
        return wait_for('an S3 request', once, 30, lambda: self.hosts[self.running()[0]].dfs('status')[1])[0]

    def write(self):
        name, data = f'o{len(self.objects)}', os.urandom(100_000)
        self.request(lambda s3: s3.put('photos', name, data))
        self.objects[name] = data

    def systemctl(self, host, verb):
        if verb in ('stop', 'restart', 'disable'):
            if verb == 'disable':
                host.p.wait(PATIENCE_S)
            self.c.equal(f'{host} stops', host.end(), 2 if verb == 'disable' else 0)  # a removed machine exits by itself
            self.write()
        if verb in ('start', 'restart', 'enable'):
            host.start()
        if verb == 'reload':
            host.p.send_signal(signal.SIGHUP)

    def execute(self, host, line):
        """Returns whether the command has succeeded."""
        if m := re.fullmatch(r'(.*) \| grep -wF (\S+)', line):
            self.execute(host, m[1])
            return m[2] in self.said.split()
        program, *words = shlex.split(line, comments=True)
        status = 0
        if program == 'systemctl' and words[-1] == 'dfs-server':
            self.systemctl(host, words[0])
        elif [program, words[0]] == ['dfs', 'join']:
            host.start('-join=' + words[1])
        elif program == 'sed':
            with simulation.paused():
                status, self.said = run(['sed', *(x.replace('/etc/dfs/dfs.ini', str(host.ini)) for x in words)])
        else:
            assert program == 'dfs', line
            status, self.said = host.dfs(*words)
        return status == 0

    def type(self, address, block, **variables):
        """Runs a block on a node.  The variables replace those that the block sets."""
        host = self.hosts[address]
        for line in block.splitlines():
            if m := re.fullmatch(r'([A-Z]+)=\S+', line):
                assert m[1] in variables, line
                continue
            line = string.Template(line).substitute(variables)
            if m := re.fullmatch(r'until (.*); do sleep (\d+); done', line):
                wait_for(f'`{line}` on {host}', lambda m=m: self.execute(host, m[1]) or time.sleep(int(m[2])),
                         explain=lambda: self.said + host.dfs('status')[1])
            else:
                self.c.ok(f'`{line}` on {host}', self.execute(host, line), self.said)

    def add(self, address, *role):
        token = self.hosts[self.running()[0]].new_token(*role)
        self.type(address, ADD.replace('TOKEN', token), IP=address)

    def wait_status(self, address, words):
        host = self.hosts[address]
        wait_for(words, lambda: (r := host.dfs('status'))[0] == 0 and words in r[1] or time.sleep(1),
                 explain=lambda: host.dfs('status')[1])


def a_cluster_outlives_its_hardware(c):
    with GrowingCluster(c) as site:
        site.hosts[OLD[0]].start()
        token = site.hosts[OLD[0]].new_token('-count=2')
        for address in OLD[1:]:
            site.hosts[address].start('-join=' + token)
        site.wait_status(OLD[0], 'S3 has 3 gateways')
        site.request(lambda s3: s3.put('photos', ''))
        site.write()

        waits = re.findall(r'^until (.*); do', string.Template(ADD).substitute(IP=SPARE), re.M)
        c.ok('the loops do not end before the new node has joined', not all(site.execute(site.hosts[OLD[0]], x) for x in waits))
        site.add(SPARE)
        site.wait_status(SPARE, 'S3 has 4 gateways')
        for address in site.running():
            site.type(address, RESTART, NODE=address)
        site.type(OLD[0], PLANNED_STOP, NODE=OLD[0])

        for address in OLD[:2]:
            site.type(address, LABEL, NODE=address, RACK=RACKS[address])
        for address in site.running():
            site.type(address, NEW_DEFAULT)
        for address in (OLD[2], SPARE):
            site.type(address, LABEL, NODE=address, RACK=RACKS[address])
        site.type(OLD[0], CONVERT)
        site.wait_status(OLD[0], 'Any one of the 3 racks may fail.')
        site.type(OLD[0], 'until dfs ok-to-stop -rack a; do sleep 5; done')

        for old, new in zip(OLD, NEW):
            ini = site.hosts[new].ini
            ini.write_text(f'{ini.read_text()}[common]\nrack = {RACKS[new]}\n[master]\ndefaultReplication = 020\n')
            site.add(new, 'master')
            site.type(new, REMOVE, OLD=old)
            site.type(old, RETIRE)
        site.type(NEW[0], REMOVE, OLD=SPARE)
        site.type(SPARE, RETIRE)

        c.equal('the nodes that run', site.running(), NEW)
        site.wait_status(NEW[0], 'Any one of the 3 racks may fail.')
        wrong = [name for name, data in site.objects.items() if site.request(lambda s3, x=name: s3.get('photos', x)).body != data]
        c.equal('objects that are wrong', wrong, [])


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [a_cluster_outlives_its_hardware])
checks.done()

#!/usr/bin/env python3
"""docs/growing.md, from the three nodes of docs/deployment.md to three others in three racks, while an S3 client writes.
No shell can be simulated, so GrowingCluster interprets the few forms of command that the page uses.  The nodes have no keys.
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
from kit.system import run, temp_dir
from kit.wait import wait_for

ADD = commands('docs/growing.md', 'Add a node')
RESTART = commands('docs/growing.md', 'Restart all nodes in turn')
PLANNED_STOP = commands('docs/growing.md', 'Restart all nodes in turn', 1)
LABEL = commands('docs/growing.md', 'Introduce racks')
NEW_DEFAULT = commands('docs/growing.md', 'Introduce racks', 1)
CONVERT = commands('docs/growing.md', 'Introduce racks', 2)
NEW_LIST = commands('docs/growing.md', 'Replace all hardware')
NEW_MASTER = commands('docs/growing.md', 'Replace all hardware', 1)
RETIRE = commands('docs/growing.md', 'Replace all hardware', 2)
INI = re.search(r'<<END\n(.*)^END', commands('docs/deployment.md', '6. Configure and start'), re.S | re.M)[1]
OLD, NEW = [f'127.0.0.1{n}' for n in (1, 2, 3)], [f'127.0.0.2{n}' for n in (1, 2, 3)]
RACKS = dict(zip(OLD + NEW, 'abcabc'))


class Host(Process):
    """A node with the dfs.ini of docs/deployment.md, below a directory of its own."""

    def __init__(self, address):
        super().__init__(None, temp_dir(), 'node' + address.rpartition('.')[2], ADMIN_ENVIRONMENT)
        self.address, self.ini = address, pathlib.Path(self.directory, 'dfs.ini')
        text = string.Template(INI).substitute(IP=address, MASTERS=','.join(f'{x}:9333' for x in OLD))
        text = re.sub(r'^(cert|key)\.file.*\n', '', text, flags=re.M).replace('10.0.0.', '127.0.0.')
        self.ini.write_text(text.replace('= /', f'= {self.directory}/'))
        for path in ('data/dfs', 'var/lib/dfs'):
            pathlib.Path(self.directory, path).mkdir(parents=True)

    def start(self):
        self.spawn([o.dfs, 'server', f'-conf={self.ini}', *SERVER_OPTIONS, '-s3.partitions=2'])

    def dfs(self, *words):
        return run([o.dfs, *words], cwd=self.directory)


class GrowingCluster:
    def __init__(self, c):
        self.c, self.hosts, self.objects, self.said = c, {x: Host(x) for x in OLD + NEW}, {}, ''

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
            self.c.equal(f'{host} stops', host.end(), 0)
            self.write()
        if verb in ('start', 'restart', 'enable'):
            host.start()
            host.wait(f'the start of {host}', lambda: ask(f'{host.address}:8080', '/healthz')[0] == 200)  # as systemd does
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

    def wait_status(self, address, words):
        host = self.hosts[address]
        wait_for(words, lambda: (r := host.dfs('status'))[0] == 0 and words in r[1] or time.sleep(1),
                 explain=lambda: host.dfs('status')[1])


def a_cluster_outlives_its_hardware(c):
    with GrowingCluster(c) as site:
        for address in OLD:
            site.hosts[address].start()
        site.wait_status(OLD[0], '')
        site.request(lambda s3: s3.put('photos', ''))
        site.write()

        waits = re.findall(r'^until (.*); do', string.Template(ADD).substitute(IP=NEW[0]), re.M)
        c.ok('the loops do not end before the new node has joined', not all(site.execute(site.hosts[OLD[0]], x) for x in waits))
        site.type(NEW[0], ADD, IP=NEW[0])
        site.wait_status(NEW[0], 'S3 has 4 gateways')
        for address in site.running():
            site.type(address, RESTART, NODE=address)
        site.type(OLD[0], PLANNED_STOP, NODE=OLD[0])

        for address in OLD[:2]:
            site.type(address, LABEL, NODE=address, RACK=RACKS[address])
        for address in site.running():
            site.type(address, NEW_DEFAULT)
        for address in (OLD[2], NEW[0]):
            site.type(address, LABEL, NODE=address, RACK=RACKS[address])
        site.type(OLD[0], CONVERT)
        site.wait_status(OLD[0], 'Any one of the 3 racks may fail.')
        site.type(OLD[0], 'until dfs ok-to-stop -rack a; do sleep 5; done')

        for address in NEW[1:]:
            ini = site.hosts[address].ini
            ini.write_text(ini.read_text().replace('[common]', f'[common]\nrack = {RACKS[address]}').replace('= 002', '= 020'))
            site.type(address, ADD, IP=address)
        for i, (old, new) in enumerate(zip(OLD, NEW)):
            for address in site.running():
                site.type(address, NEW_LIST, OLD=old, NEW=new)
            site.type(new, NEW_MASTER, NEW=new)
            site.type(old, RETIRE, OLD=old)
            for address in NEW[:i] + OLD[i + 1:]:
                site.type(address, RESTART, NODE=address)

        c.equal('the nodes that run', site.running(), NEW)
        site.wait_status(NEW[0], 'Any one of the 3 racks may fail.')
        wrong = [name for name, data in site.objects.items() if site.request(lambda s3, x=name: s3.get('photos', x)).body != data]
        c.equal('objects that are wrong', wrong, [])


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [a_cluster_outlives_its_hardware])
checks.done()

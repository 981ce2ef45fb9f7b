#!/usr/bin/env python3
"""`dfs benchmark` names what limited a run, compares two runs, and cleans up from a machine without the key.  The clock is virtual, and
the disks, links and processors are models, so no verdict depends on the machine.
tier: slow
sim: yes"""
import contextlib
import json
import os
import re
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.machines import make_machines
from kit.network import make_network
from kit.system import FIXTURES, temp_dir

o = arguments(__doc__)
checks = Checks()
CLIENT = '10.92.2.200'


class Evaluator:
    """A machine that is no node, beside a master and three volume servers."""

    def __init__(self, s, network, machines):
        self.s, self.network, self.home = s, network, temp_dir()
        self.disks = {node: machines.images[node.data] for node in s.volume_nodes}

    def start(self, *words):
        return subprocess.Popen([o.dfs, 'benchmark', *words], cwd=self.home, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                env={**os.environ, 'SIM_HOST': CLIENT, 'HOME': self.home, 'TMPDIR': self.home})

    def run(self, *words, millicpus=0):
        """(the exit status, standard output, standard error)."""
        with self.start(*words) as p:
            if millicpus:
                time.sleep(0.001)
                simulation.limit_cpu(p.pid, millicpus)
            out, err = p.communicate()
        return p.returncode, out, err

    def measure(self, *words, name='run', count=300, **how):
        """(the limit of each phase by its name, standard error)."""
        status, _, err = self.run(f'-server={self.s.masters}', f'-n={count}', '-c=4', f'-json={name}.json', *words, **how)
        assert status == 0, err
        return {phase['name']: phase['limit'] for phase in self.report(name)['phases']}, err

    def report(self, name):
        with open(os.path.join(self.home, f'{name}.json')) as f:
            return json.load(f)

    @contextlib.contextmanager
    def slow_links(self, host, others, ms):
        for other in others:
            simulation.impair_link(host, other, 0, ms)
        yield
        self.network.heal()

    @contextlib.contextmanager
    def slow_disks(self, nodes, ms):
        for node in nodes:
            self.disks[node].set_capacity(ms, 200 << 20)
        yield
        for node in nodes:
            self.disks[node].set_capacity(0, 0)


def verdict(limit):
    return limit['cause'], limit['server']


def a_slow_disk(c):
    slow = e.s.volume_nodes[1]
    with e.slow_disks([slow], 20):
        limits, err = e.measure()
    c.equal('it is named with its server', verdict(limits['write']), ('disk', slow.volume))
    c.ok('the report ends with the sentences', err.splitlines()[-2:] == [limits['write']['text'], limits['read']['text']], err)
    c.ok('in these words', re.match(rf'Writes waited \d+ % of their time for the flush of {slow.volume}\. ', limits['write']['text']), err)
    c.equal('the shares add up', round(sum(limits['write']['shares'].values()), 3), 1)
    c.ok('a machine that is no node lacks no figure', 'not known' not in err, err)
    with e.slow_disks(e.s.volume_nodes, 20):
        c.equal('of equal disks none is named', verdict(e.measure()[0]['write']), ('disk', ''))


def a_slow_link(c):
    with e.slow_links(CLIENT, [node.host for node in e.s.everybody()], 10):
        limits, _ = e.measure(count=100)
    c.equal('a long link to all servers', [verdict(x) for x in limits.values()], [('network', '')] * 2)
    slow = e.s.volume_nodes[2]
    simulation.limit_link(CLIENT, slow.host, 10, 0)
    simulation.limit_link(slow.host, CLIENT, 10, 0)
    limits, _ = e.measure('-size=100000', '-writeOnly', count=60)
    e.network.heal()
    c.equal('a narrow link to one', verdict(limits['write']), ('network', slow.volume))


def a_slow_replica(c):
    slow, *others = e.s.volume_nodes
    with e.slow_links(slow.host, [node.host for node in others], 10):
        c.equal('it is named', verdict(e.measure('-size=100000', '-writeOnly', count=150)[0]['write']), ('replicas', slow.volume))


def a_slow_master(c):
    master = e.s.nodes[0]
    with e.slow_links(CLIENT, [master.host], 10):
        c.equal('it is named', verdict(e.measure('-writeOnly', count=100)[0]['write']), ('master', master.master))


def too_little_cpu_time(c):
    c.equal('for the client', verdict(e.measure('-readOnly', '-c=16', count=3000, millicpus=20)[0]['read']), ('client cpu', ''))
    for node in e.s.volume_nodes:
        simulation.limit_cpu(node.pid, 20)
    limits, _ = e.measure('-readOnly', '-c=16', count=3000)
    for node in e.s.volume_nodes:
        simulation.limit_cpu(node.pid, 0)
    c.equal('for the servers', limits['read']['cause'], 'server cpu')


def nothing_is_slow(c):
    limits, err = e.measure(count=3000)
    c.ok('both phases are long enough to be judged', all(p['seconds'] > 0.25 for p in e.report('run')['phases']), err)
    c.equal('writes wait for all disks, and reads for nothing slow', [verdict(x) for x in limits.values()], [('disk', ''), ('unclear', '')])
    c.equal('a short run is unclear', [verdict(x) for x in e.measure(count=3)[0].values()], [('unclear', '')] * 2)


def other_modes(c):
    slow = e.s.volume_nodes[1]
    for mode in ['objects', '1', 'write', '-b=4k'], ['mix', '-runtime=1s', '-n=10'], ['records', '-rw=write', '-size=400k']:
        with e.slow_disks([slow], 20):
            status, _, err = e.run(*mode, f'-master={e.s.masters}')
        c.ok(f'{mode[0]} names the disk', status == 0 and f'for the flush of {slow.volume}.' in err, err)


def two_runs_are_compared(c):
    def compare(*words):
        status, out, err = e.run('compare', *words)
        return status, json.loads(out) if '-json' in words else out + err

    for name, ms, replication in ('one', 10, '000'), ('again', 10, '000'), ('three', 20, '002'):
        with e.slow_disks(e.s.volume_nodes, ms):
            e.measure('-writeOnly', f'-replication={replication}', name=name, count=8000 // ms)
    c.equal('a report has its replicas', [e.report(name)['replicas'] for name in ('one', 'three')], [1, 3])
    c.equal("and each server's share", sum(x['written_bytes'] for x in e.report('three')['servers']),
            e.report('three')['phases'][0]['transferred_bytes'])
    status, result = compare('one.json', 'three.json', '-json')
    [write] = result['phases']
    rates = [e.report(name)['phases'][0]['requests_per_s'] for name in ('one', 'three')]
    c.ok('the replicas differ', status == 0 and {'setting': 'replicas', 'a': '1', 'b': '3'} in result['differences'], result)
    c.ok('the ratio is that of the reports', abs(write['requests_per_s']['ratio'] - rates[1] / rates[0]) < 1e-3, write)
    c.equal('that loss is beyond the variation', write['within_variation'], False)
    c.equal('a repetition is within it', compare('one.json', 'again.json', '-json')[1]['phases'][0]['within_variation'], True)
    text = compare('one.json', 'three.json')[1]
    c.ok('the text begins with the differences', text.index('replicas: 1 in A, 3 in B') < text.index('requests/s'), text)
    c.equal('-maxLoss fails only a loss beyond it',
            [compare(*runs, f'-maxLoss={percent}')[0] for *runs, percent in
             (('one.json', 'three.json', 10), ('one.json', 'three.json', 95), ('three.json', 'one.json', 0))], [1, 0, 0])
    status, text = compare(os.path.join(FIXTURES, 'benchmark-0.9.0.json'), 'one.json')
    c.ok('a report of 0.9.0 is read', status == 0 and 'replicas: not recorded in A, 1 in B' in text, text)
    c.equal('a missing report, and one too few', [compare('one.json', 'none.json')[0], compare('one.json')[0]], [1, 2])
    e.run('plot', 'one.json', 'three.json', '-svg=both.svg')
    with open(os.path.join(e.home, 'both.svg')) as f:
        picture = f.read()
    c.ok('the plot has replicas and shares', all(x in picture for x in ('1 replica', '3 replicas', f'{e.s.volume_nodes[0].volume} ')))


def runs_are_cleaned_up(c):
    def write(*words, listed='benchmark_list.txt'):
        err = e.measure('-writeOnly', *words, count=10)[1]
        with open(os.path.join(e.home, listed)) as f:
            return f.read().split(), re.findall(r'`dfs benchmark ([^`]+)`', err)[-1].split()

    def stored(fids):
        return sum(ask(e.s.volume_nodes[0].volume, f'/{fid}')[0] == 200 for fid in fids)

    e.home = temp_dir()
    (first, _), (second, _), (third, advice) = write(), write('-list=own', listed='own'), write()
    c.equal('the advised command deletes its run', (e.run(*advice)[0], stored(first + second), stored(third)), (0, 20, 0))
    c.equal('a list can be cleaned up by its name', e.run('cleanup', '-list=own', f'-master={e.s.masters}')[0], 0)
    fourth, _ = write()
    c.equal('-all fails without the cluster', (e.run('cleanup', '-all', '-master=10.92.2.199:9333')[0], stored(first + fourth)), (1, 20))
    c.equal('and otherwise deletes every run', (e.run('cleanup', '-all')[0], stored(first + second + fourth)), (0, 0))
    c.ok('nothing is left for another', 'No run has left' in e.run('cleanup', '-all')[1])


with make_network() as network, make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-defaultReplication=002']) as cluster:
    machines.populate(cluster, 1, ['r1'] * 3)
    e = Evaluator(cluster.up(), network, machines)
    e.measure(count=20)
    run_cases(checks, [a_slow_disk, a_slow_link, a_slow_replica, a_slow_master, too_little_cpu_time, nothing_is_slow, other_modes,
                       two_runs_are_compared, runs_are_cleaned_up])
checks.done()

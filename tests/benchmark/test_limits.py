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
from kit.release import released_program
from kit.system import FIXTURES, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
checks = Checks()
CLIENT = '10.92.2.200'


class Evaluator:
    """A machine that is no node, beside a master and three volume servers."""

    def __init__(self, s, network, machines):
        self.s, self.network, self.home = s, network, temp_dir()
        self.disks = {node: machines.images[node.data] for node in s.volume_nodes}

    def start(self, *words, host=CLIENT):
        return subprocess.Popen([o.dfs, 'benchmark', *words], cwd=self.home, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                env={**os.environ, 'SIM_HOST': host, 'HOME': self.home, 'TMPDIR': self.home})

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
            status, _, err = e.run(*mode, f'-master={e.s.masters}', '-json=run.json')
        c.ok(f'{mode[0]} names the disk', status == 0 and f'for the flush of {slow.volume}.' in err, err)
        c.equal('and records the replicas and servers', (e.report('run')['replicas'], len(e.report('run')['servers'])), (3, 3))


def agents(c):
    slow, hosts = e.s.volume_nodes[1], ['10.92.2.201', '10.92.2.202']

    def limits():
        _, _, err = e.run('records', '-rw=write', '-size=200k', '-procs=4', '-idleWait=0', f'-master={e.s.masters}', '-json=run.json',
                          '-clients=' + ','.join(f'{host}:9400' for host in hosts))
        return [verdict(phase['limit']) for phase in e.report('run')['phases']], err

    with contextlib.ExitStack() as stack:
        for host in hosts:
            agent = stack.enter_context(e.start('agent', f'-listen={host}:9400', f'-master={e.s.masters}', host=host))
            stack.callback(agent.terminate)
            wait_for('the agent', lambda: ask(f'{host}:9400', '/')[0])
        with e.slow_disks([slow], 20):
            verdicts, err = limits()
        c.equal('one agent and two name the disk', verdicts, [('disk', slow.volume)] * 2)
        c.ok('the report ends with each cell', err.splitlines()[-1].startswith('2 clients x 4 processes: Writes waited'), err)
        with e.slow_links(hosts[0], [e.s.nodes[0].host], 10):
            c.equal('the limit of one is not that of both', limits()[0], [('master', e.s.nodes[0].master), ('unclear', '')])


def servers_that_do_not_report_their_times(c):
    with ReplicaCluster(released_program(), 0, 0, ['-defaultReplication=000']) as old:
        machines.populate(old, 1, ['r1'])
        by = Evaluator(old.up(), network, machines)
        by.measure(count=20)
        with by.slow_disks(old.volume_nodes, 20):
            limits, err = by.measure('-writeOnly', count=100)
        c.equal('a slow disk is not told from the network', verdict(limits['write']), ('server and network', old.volume_nodes[0].volume))
        c.equal('only the parts that a client sees have a share',
                {part for part, share in limits['write']['shares'].items() if share} - {'client'}, {'master', 'server and network'})
        c.ok('no figure is missed', 'not known' not in err, err)
        with by.slow_links(CLIENT, [old.nodes[0].host], 10):
            c.equal('a slow master is still named', verdict(by.measure('-writeOnly', count=100)[0]['write']), ('master', old.nodes[0].master))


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
    e.run(f'-server={e.s.masters}', '-n=1', '-writeOnly', '-replication=200', '-json=failed.json')
    c.equal('and accepts a failed run on neither side',
            [compare(*runs, '-maxLoss=10')[0] for runs in (('one.json', 'failed.json'), ('failed.json', 'one.json'))], [1, 1])
    status, text = compare(os.path.join(FIXTURES, 'benchmark-0.9.0.json'), 'one.json')
    c.ok('a report of 0.9.0 is read', status == 0 and 'replicas: not recorded in A, 1 in B' in text, text)
    c.equal('a missing report, and one too few', [compare('one.json', 'none.json')[0], compare('one.json')[0]], [1, 2])
    e.run('plot', 'one.json', 'three.json', '-svg=both.svg')
    with open(os.path.join(e.home, 'both.svg')) as f:
        picture = f.read()
    c.ok('the plot has replicas and shares', all(x in picture for x in ('1 replica', '3 replicas', f'{e.s.volume_nodes[0].volume} ')))


def each_option_is_compared(c):
    def differences(words, *other):
        for name, more in ('a', ()), ('b', other):
            status, _, err = e.run(*words, f'-master={e.s.masters}', '-json', f'{name}.json', f'-label=run {name}', *more)
            assert status == 0, err
        result = json.loads(e.run('compare', '-json', 'a.json', 'b.json')[1])
        return {x['setting']: (x['a'], x['b']) for x in result['differences'] if x['setting'] != 'servers'}

    plain, mix = ['-n=20'], ['mix', '-runtime=100ms', '-n=10']
    c.equal('a repetition differs in nothing', [differences(plain), differences(mix)], [{}, {}])
    for option, setting, values in [('-ttl=1d', 'ttl', ('""', '"1d"')), ('-deletePercent=10', 'deletePercent', ('0', '10')),
                                    ('-assignBatch=4', 'assignBatch', ('1', '4')), ('-submit', 'submit', ('false', 'true')),
                                    ('-readSequentially', 'readSequentially', ('false', 'true')),
                                    ('-collection=other', 'collection', ('benchmark', 'other'))]:
        c.equal(option, differences(plain, option), {setting: values})
    c.equal('-loops', differences([*plain, '-loops=1'], '-loops=2'), {'client threads': ('1', '2')})
    common = f'-runtime=100ms -n=10 -master={e.s.masters}'
    c.equal('an option of a mode', differences(mix, '-mix', '1:1:0'), {'options': (common, f'{common} -mix 1:1:0')})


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
    for option, status in ('-replication=200', 1), ('-deletePercent=100', 0):
        c.equal(f'a run with {option} leaves nothing, and that is no failure of -all',
                [e.run(f'-server={e.s.masters}', '-n=1', '-writeOnly', option)[0], e.run('cleanup', '-all')[0]], [status, 0])


with make_network() as network, make_machines(network) as machines, ReplicaCluster(o.dfs, 0, 0, ['-defaultReplication=002']) as cluster:
    machines.populate(cluster, 1, ['r1'] * 3)
    e = Evaluator(cluster.up(), network, machines)
    e.measure(count=20)
    run_cases(checks, [a_slow_disk, a_slow_link, a_slow_replica, a_slow_master, too_little_cpu_time, nothing_is_slow, other_modes,
                       agents, two_runs_are_compared, each_option_is_compared, runs_are_cleaned_up, servers_that_do_not_report_their_times])
checks.done()

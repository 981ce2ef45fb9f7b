#!/usr/bin/env python3
"""Every master's page shows the traffic, disks and subvolumes of the whole cluster, and one event is one finding.
sim: yes"""
import json
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments
from kit.client import ask, metric
from kit.clocks import WallClock
from kit.every_service import EveryService
from kit.network import make_network
from kit.system import run
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
CONTENT = bytes(32 << 10)


def section(node, name):
    found = re.search(f"<section id='{name}'.*?</section>", ask(node.master, '/', timeout=10)[2].decode(), re.S)
    return found[0] if found else ''


def column(node, table, title):
    return re.findall(f"data-title='{title}'[^>]*>([^<]*)", section(node, table))


def chart(node, title):
    """The current value of each line that has ever been above zero."""
    found = re.search(f'<figcaption>{title}.*?</figure>', section(node, 'activity'))
    return dict(re.findall(r'>(\w+) <strong>([^<]*)</strong> <small>peak', found[0] if found else ''))


def status(s, *options):
    return s.leader().command('status', *options)[1]


def check_traffic(s):
    order = re.findall("<section id='([^']*)'", ask(s[0].master, '/', timeout=10)[2].decode())
    c.equal('the page begins with the health, the capacity and the servers', order[:3], ['health', 'capacity', 'servers'])
    for number in range(32):
        time.sleep(2)
        for node in s.nodes[:2]:
            node.client().put('first', str(node), CONTENT).must()
        s.disks[s[0]].write(0, CONTENT)
        with s.mounts[0].opened(str(number), os.O_WRONLY | os.O_CREAT):
            s.mounts[0].write(CONTENT)
    for name, rate in ('S3', 32), ('Virtual disks', 16), ('File systems', 16):
        shown = [chart(node, name + ': throughput').get('written', '0').removesuffix(' KiB/s') for node in s.nodes]
        c.ok(f'{name}: every master shows about {rate} KiB/s', all(0.6 * rate < float(x) < 1.4 * rate for x in shown), shown)
        c.ok('with requests and without errors', chart(s[0], name + ': requests') and not chart(s[0], name + ': errors'))
    s[2].client().get('first', str(s[0])).must()
    s.disks[s[0]].read(0, len(CONTENT))
    with s.mounts[0].opened('0', os.O_RDONLY):
        s.mounts[0].read()
    for name in 'Blobs', 'S3', 'Virtual disks', 'File systems':
        c.ok(f'{name}: reads count too', eventually(lambda x=name: len(chart(s[0], x + ': throughput')) == 2, 30))


def check_subvolumes(s):
    s[0].must('fs', 'create', 'first/db')
    s[0].must('fs', 'create', 'first/web', '-quota=32k')
    with s.mounts[0].opened('web/file', os.O_WRONLY | os.O_CREAT):
        s.mounts[0].write(CONTENT)
    text = s.wait('a finding that names the subvolume', lambda: "The fullest is 'first/web'" in (x := status(s)) and x)
    for node in s.nodes:
        c.equal(f'{node} lists the full one first', column(node, 'subvolumes', 'Subvolume'), ['first/web', 'first/db'])
    c.equal('the advice can be pasted', [run([o.dfs, *x])[0] for x in advice_in(text) if x[0] == 'fs'], [0, 0])
    s[0].must('fs', 'rm', 'first/db', '-force')
    c.ok('the table follows', eventually(lambda: column(s[0], 'subvolumes', 'Quota') == ['64.0 KiB'], 30))


def check_event(s, cause):
    time.sleep(20)
    text = status(s)
    problems = [x for x in text.split('\n\n') if x.startswith('AT RISK')]
    c.ok(f'one finding: {cause}', len(problems) == 1 and cause in problems[0].split('\n')[1] and text.startswith(cause), text)
    findings = json.loads(status(s, '-json'))['Findings']
    consequences = [f['Kind'] for f in findings if f.get('Consequence')]
    for kind in 'few_copies', 'masters':
        c.ok(f'programs still see {kind}', kind in consequences and metric(s.leader().master, 'dfs_cluster_findings', {'kind': kind}) == 1)
    c.ok('the lack of journal directories is no consequence', 'journal_dir' not in consequences)
    c.equal('the text has them beneath it', problems[0].count('\n  - '), len(consequences))
    for node in s.awake():
        health = section(node, 'health')
        c.equal(f'so has {node}', (health.count("<article class='risk'"), health.count("'consequence'")), (1, len(consequences)))
    if os.environ.get('SHOW'):
        print(text)


def check_errors(s):
    ask(s.leader().master, '/gateway/report?kind=S3&address=gateway:1&interface=1&writes=9&failedWrites=9', 'POST')
    c.ok("a gateway's failures are drawn", eventually(lambda: list(chart(s.leader(), 'S3: errors')) == ['writes'], 30))


def check_loss_of_leader(s):
    def room():
        return re.search(r'With the default of 3 replicas, there is room for up to ([\d.]+)', section(survivor, 'capacity'))
    lost, survivor = s.leader(), s.followers()[0]
    before = float(room()[1])
    c.equal('programs see three replicas', survivor.get('/cluster/health')['Capacity'].get('Replicas'), 3)
    lost.kill()
    check_event(s, f'The volume server {lost.volume} is down')
    c.equal('its disks come first', (states := column(survivor, 'directories', 'State'))[0] == 'down' and states[-1], 'ok')
    c.equal('the collections have the state of their volumes', set(column(survivor, 'collections', 'State')), {'under-replicated'})
    c.ok('the room for three replicas stays', room() and 0.8 < float(room()[1]) / before < 1.2, (before, room()))
    for node in s.awake():
        capacity = node.get('/cluster/health')['Capacity']
        c.equal(f'{node}: programs see that too few servers are up', {'Replicas', 'RoomBytes'} & set(capacity), set())
    c.ok('the command still shows the room', 'With the default of 3 replicas' in status(s))
    for name in 'S3', 'Virtual disks', 'File systems':
        c.equal(f'{name}: the new leader has the history', set(chart(survivor, name + ': throughput')), {'read', 'written'})


with make_network() as network, EveryService(o.dfs, network) as cluster:
    clock = WallClock(cluster[2])
    cluster[0].options += [f'-volume.journalDir={cluster[0].data}-journal']
    cluster.up()
    cluster.add_clients()
    refused = metric(cluster.leader().master, 'dfs_master_assigns_refused_total')
    check_traffic(cluster)
    c.equal('too few journal directories cause no errors', metric(cluster.leader().master, 'dfs_master_assigns_refused_total'), refused)
    c.equal('all disks', [column(x, 'directories', 'State') for x in cluster.nodes], [['ok'] * 4] * 3)
    c.ok('the capacity allows for replicas', 'With the default of 3 replicas' in status(cluster))
    check_errors(cluster)
    check_subvolumes(cluster)
    clock.set(7200)
    check_event(cluster, f'The clock of {cluster[2].volume}')
    clock.set(0)
    cluster.wait('a healthy cluster', lambda: cluster[0].command('status')[0] == 0)
    c.equal('all collections', set(column(cluster[0], 'collections', 'State')), {'ok'})
    check_loss_of_leader(cluster)
c.done()

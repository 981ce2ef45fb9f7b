#!/usr/bin/env python3
"""The cluster's -minReplicas: its default, how it is changed, and what happens when the masters are configured differently.
sim: yes"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import metric, nodes_of
from kit.cluster import Cluster, ReplicaCluster
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()


def tool(s, *words):
    return run([o.dfs, *words, '-master=' + s.masters])


def setting(s):
    return s.wait('the group', lambda: s.leader().group())['MinReplicas']


def becomes(s, value):
    s.wait(f'-minReplicas {value}', lambda: all(n.group().get('MinReplicas') == value for n in s.awake()))


def configure(node, value):
    pathlib.Path(node.directory, 'dfs.ini').write_text(f'[master]\nminReplicas = {value}\n')
    if node.running:
        node.hang_up()


def notes(s):
    return [f['What'] for f in s.ask_leader('/cluster/health').get('Findings', []) if 'minReplicas' in f['What']]


def all_joined(s):
    s.wait('the volume servers', lambda: len(s.leader().nodes()) == len(s.servers()))
    return s


def a_new_cluster_takes_a_majority_although_its_leader_dies(c):
    with Cluster(o.dfs, 3, 'server') as s:
        s.start().settled()
        s.wait('the volume servers', lambda: all(len(nodes_of(n.master, '?local=true')) == 3 for n in s.nodes))
        s.leader().kill()
        becomes(s, 'majority')
        c.equal('the metric', metric(s.leader().master, 'dfs_master_min_replicas', {'value': 'majority'}), 1)
        s.wait('the status', lambda: '(-minReplicas majority)' in s.command('status')[1])
        s.wait('dfs status', lambda: 'The cluster uses -minReplicas majority.' in run([o.dfs, 'status', '-master=' + s.masters])[1])


def the_default_waits_for_a_third_server(c):
    with ReplicaCluster(o.dfs).up() as s:
        s.put(b'x')
        c.equal('two servers keep the value', setting(s.converge()), 'all')
        s[0].restart()
        s.add_server().start()
        becomes(s, 'majority')


def a_cluster_that_has_lost_its_log_keeps_all(c):
    with ReplicaCluster(o.dfs, servers=3).up() as s:
        becomes(s, 'majority')
        s.put(b'x', '002')
        s[0].lose_log()
        all_joined(s.up()).converge()
        c.ok('it is not taken for a new one', s.holds(lambda: setting(s) == 'all', 1), setting(s))


def a_backup_carries_the_settings(c, keep):
    backup = temp_dir()
    with ReplicaCluster(o.dfs, servers=3).up() as s:
        becomes(s, 'majority')
        s.put(b'x', '002')
        for mode in 'off', 'on':
            c.equal(f'-auto {mode}', tool(s, 'balance', '-auto=' + mode)[0], 0)
            s.wait('a backup', lambda: run([o.dfs, 'backup', '-master=' + s[0].full, *keep, backup])[0] == 0)
    with ReplicaCluster(o.dfs, servers=3) as s:
        c.equal('the restore', run([o.dfs, 'restore', backup, '-dir=' + s.volume_nodes[0].data, '-mdir=' + s[0].mdir])[0], 0)
        all_joined(s.up())
        c.equal('-minReplicas', setting(s), 'majority')
        s.wait('the balancing of the last run', lambda: 'Automatic balancing is on' in tool(s, 'balance')[1])


def the_status_recommends_the_defaults(c):
    def recommended():
        text = tool(s, 'status')[1]
        return 'minReplicas = majority' in ' '.join(text.split()), 'dfs balance -auto on' in text

    with ReplicaCluster(o.dfs, servers=3).up() as s:
        becomes(s, 'majority')
        s.put(b'x', '002')
        s.converge()
        c.equal('not to a new cluster', recommended(), (False, False))
        s[0].lose_log()
        s.up().wait('both notes', lambda: recommended() == (True, True))
        tool(s, 'balance', '-auto=off')
        s[0].restart('-minReplicas=all')
        s.up().converge().wait('the end of both, after a choice', lambda: recommended() == (False, False))


def a_restored_cluster_keeps_all(c):
    backup = temp_dir()
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        s.put(b'x', '000')
        s.wait('a backup', lambda: run([o.dfs, 'backup', '-master=' + s[0].full, backup])[0] == 0)
    with ReplicaCluster(o.dfs, 3, 4) as s:
        last = s.volume_nodes[3]
        c.equal('the restore', run([o.dfs, 'restore', backup, '-dir=' + last.data, '-mdir=' + s[2].mdir])[0], 0)
        for n in [*s.nodes, *s.volume_nodes[:3]]:
            n.start()
        s.put(b'y', '002')
        c.ok('three empty servers do not make it a new cluster', s.holds(lambda: setting(s) == 'all', 1), setting(s))


def a_recovered_cluster_keeps_its_value(c, servers, value):
    with ReplicaCluster(o.dfs, 3, servers).up() as s:
        becomes(s, value)
        s.put(b'x')
        for n in s.nodes[1:]:
            n.lose_log()
        s[0].restart('-recover')
        s.start().settled()
        s.add_server().start()
        all_joined(s).converge()
        c.ok('it is not taken for a new one', s.holds(lambda: setting(s) == value, 1), setting(s))


def a_new_cluster_can_opt_out(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=['-minReplicas=all']).up() as s:
        s.put(b'x', '002')
        s[0].options.remove('-minReplicas=all')
        s[0].restart()
        all_joined(s.up()).converge()
        c.ok('and keeps its value without the option', s.holds(lambda: setting(s) == 'all', 1), setting(s))


def the_value_needs_most_masters(c):
    with ReplicaCluster(o.dfs, 3, 3) as s:
        for n in s.nodes:
            configure(n, 'auto')
            n.options.append(f'-conf={n.directory}/dfs.ini')
        becomes(s.up(), 'majority')
        first, second, third = s.leader(), *s.followers()
        configure(first, '1')
        s.wait('the note', lambda: notes(s) == [f'The master {first.master} has -minReplicas 1, but the cluster uses majority.'])
        c.ok('one master changes nothing, even if it leads', s.holds(lambda: setting(s) == 'majority', 1))
        configure(second, '1')
        becomes(s, '1')
        s.wait('the end of the note', lambda: not notes(s))
        configure(third, 'all')
        s.wait('the note', lambda: notes(s) == [f'The master {third.master} has -minReplicas all, but the cluster uses 1.'])
        first.kill()
        c.ok('a new leader keeps the value', s.holds(lambda: setting(s) == '1', 1))
        configure(second, 'all')
        becomes(s, 'all')


run_cases(checks, [a_new_cluster_takes_a_majority_although_its_leader_dies, the_default_waits_for_a_third_server,
                   a_cluster_that_has_lost_its_log_keeps_all, a_restored_cluster_keeps_all,
                   (a_backup_carries_the_settings, []), (a_backup_carries_the_settings, ['-keep=7d']), the_status_recommends_the_defaults,
                   (a_recovered_cluster_keeps_its_value, 2, 'all'), (a_recovered_cluster_keeps_its_value, 3, 'majority'),
                   a_new_cluster_can_opt_out, the_value_needs_most_masters], 5)
checks.done()

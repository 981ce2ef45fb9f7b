#!/usr/bin/env python3
"""No lost or damaged dfs.key makes a node start without protection, and root on one master always gets back in.
tier: slow
sim: yes"""
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.keys import write_private
from kit.node import empty_directory
from kit.security.founding import Machines, exit_status
from kit.security.machines import key_path
from kit.system import run, temp_dir

o = arguments(__doc__)
LOSSES = {'removed': lambda n: os.unlink(key_path(n)),
          'emptied': lambda n: os.truncate(key_path(n), 0),
          'overwritten': lambda n: pathlib.Path(key_path(n)).write_bytes(b'x' * 500),
          'with its directory': lambda n: empty_directory(n.mdir)}


def stays_down(c, node):
    c.equal(f'{node} exits with', exit_status(node.start()), 2)
    c.ok('and names both ways back', node.says('-join') and node.says('recover'), node.last_log_text())


def join(s, nodes, member):
    token = s.token(member, f'-count={len(nodes)}')
    for n in nodes:
        n.options.append('-join=' + token)
    s.up()


def one_of_three_loses_it(c, loss):
    with Machines(o.dfs, 3).up() as s:
        fid, victim = s.put(b'blob', ''), s.leader()
        LOSSES[loss](victim.kill())
        stays_down(c, victim)
        time.sleep(15)  # until the leader counts it as stopped
        join(s, [victim], s.leader())
        c.ok('it joins as a master again', victim.says('joined the cluster as master'), victim.last_log_text())
        c.equal('it has kept its data', s.wait('a read', lambda: victim.read(fid) == b'blob'), True)
        s.must(victim, 'status')


def all_lose_it(c, count, loss):
    with Machines(o.dfs, count).up() as s:
        fid, old_key, cluster = s.put(b'blob', ''), s.keys(s[0])['Key'], s[0].status()['TopologyId']
        s.end()
        for n in s.nodes:
            LOSSES[loss](n)
            stays_down(c, n)
        first, *others = s.nodes
        first.start('-recover')
        c.ok('-recover generates another key', s.keys(first)['Key'] != old_key)
        if others:
            join(s, others, first)
        c.ok('the data is there, and the cluster is closed', s.holds_blob(fid, b'blob') and s.is_closed())
        if count == 1 and loss != 'with its directory':
            c.equal('an only master keeps its log', first.status()['TopologyId'], cluster)
        key, cluster = s.keys(first)['Key'], first.status()['TopologyId']
        first.restart('-recover')
        c.equal('a leftover option changes nothing', (s.up().keys(first)['Key'], first.status()['TopologyId']), (key, cluster))


def an_allowlist_does_not_satisfy_a_damaged_record(c):
    toml = temp_dir() + '/security.toml'
    write_private(toml, '[guard]\nwhite_list = "127.0.0.0/8"\n')
    with Machines(o.dfs, 1, ['-security=' + toml]).up() as s:
        s.end()
        for directory in s[0].data, s[0].mdir:
            pathlib.Path(directory, 'dfs.protection').write_text('damaged\n')
        os.unlink(key_path(s[0]))
        stays_down(c, s[0])
        s[0].start('-recover')
        c.ok('-recover closes it again', s.up().is_closed())


def recovery_beside_a_majority_takes_nothing_over(c):
    with Machines(o.dfs, 3).up() as s:
        victim, key = s[0], s.keys(s[0])['Key']
        os.unlink(key_path(victim.kill()))
        victim.start('-recover')
        s.wait('the advice', lambda: 'remove dfs.key' in victim.told())
        c.ok('it does not lead', s.holds(lambda: not victim.status().get('IsLeader'), 5))
        os.unlink(key_path(victim.kill()))
        join(s, [victim], s[1])
        c.equal('it returns to the old key', s.keys(victim)['Key'], key)


def only_the_logs_are_lost(c):
    with Machines(o.dfs, 3).up() as s:
        fid, key = s.put(b'blob', ''), s.keys(s[0])['Key']
        s.end()
        for n in s.nodes:
            empty_directory(n.mdir + '/raft')
        c.equal('the key stays', s.up().keys(s[0])['Key'], key)
        c.ok('and so does the data', s.holds_blob(fid, b'blob') and s.is_closed())


def a_restored_cluster_has_a_new_key(c, count):
    backup = temp_dir() + '/backup'
    with Machines(o.dfs, 1).up() as old, Machines(o.dfs, count) as s:
        fid = old.put(b'blob', '')
        old.must(old[0], 'backup', backup)
        c.equal('the backup has no such file', list(pathlib.Path(backup).rglob('dfs.key')), [])
        restored = s.nodes[-1]
        status, said = run([o.dfs, 'restore', backup, f'-dir={restored.data}', f'-mdir={restored.mdir}'],
                           env={'DFS_KEY_PATH': key_path(old[0])})
        c.ok('the restore says how others join', status == 0 and 'dfs token new' in said, said)
        s.up()
        c.ok('the data is there, and the cluster is closed', s.holds_blob(fid, b'blob') and s.is_closed())
        c.equal('the old key is rejected', s.on(old[0], 'token', 'new')[0], 1)
        c.equal('the listed machines', s.listed(restored), ['master'] * count)


checks = Checks()
run_cases(checks, [*((one_of_three_loses_it, loss) for loss in LOSSES), *((all_lose_it, 1, loss) for loss in LOSSES),
                   (all_lose_it, 3, 'removed'), (all_lose_it, 3, 'with its directory'), recovery_beside_a_majority_takes_nothing_over,
                   an_allowlist_does_not_satisfy_a_damaged_record, only_the_logs_are_lost,
                   (a_restored_cluster_has_a_new_key, 1), (a_restored_cluster_has_a_new_key, 3)])
checks.done()

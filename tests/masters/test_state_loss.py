#!/usr/bin/env python3
"""No id is issued twice when masters lose their directories, are replaced, are restored from a backup or meet another cluster.
scale: asan
sim: yes"""
import os
import re
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster
from kit.observer import Observer
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
KEYLESS = '-generateKey=false'  # only then does -key guard the Raft port, and can separate clusters meet


def member_id(g, node):
    return [m['Id'] for m in g.wait('a status', g.settled().group)['Members'] if m['Address'] == node.full]


def cluster_id(g, node):
    return g.wait('a cluster id', lambda: node.status().get('TopologyId'))


def no_id_from(w, nodes, seconds=2):
    return w.g.holds(lambda: not any('fid' in w.assign(n, timeout=0.3) for n in nodes), seconds)


def backup_of(node):
    """A function that puts the directory back as it is now."""
    copy = shutil.copytree(node.kill().mdir, os.path.join(temp_dir(), 'm'))
    return lambda: shutil.copytree(copy, node.wipe().mdir, dirs_exist_ok=True)


def each_is_wiped_in_turn(c):
    with Cluster(o.dfs, 3, 'server').start() as g, Observer(g).watch() as w:
        first = g.settled()
        w.use()
        cluster = cluster_id(g, first)
        for n in [first, *g.others(first)]:
            before = member_id(g, n)
            n.wipe().start()
            c.ok(f'{n} votes under a new id', member_id(g, n) != before)
            w.use(n.name)
        c.equal('the cluster is the same', cluster_id(g, first), cluster)
        w.judge(c)


def one_is_replaced(c, lists):
    with Cluster(o.dfs, 2, 'server') as g, Observer(g).watch() as w:
        old = g.add(kind='master')
        g.start().settled()
        w.use()
        g.drop(old)
        new = g.add().start()
        g.wait('its key', new.key_file.key)
        if lists == 'new lists':
            for n in g.others(new):
                n.restart()
        g.wait('the new member', lambda: new.full in [m['Address'] for m in g.leader().group().get('Members', [])])
        g.nodes.append(old)
        g.remove(old)
        g.settled()
        g[0].kill()
        g.leader()
        w.use('after')
        g.start().settled()
        old.start()
        g.wait('the old one to know', lambda: old.group().get('Role') == 'removed')
        c.equal('the old one stays out', member_id(g, old), [])
        c.equal('and ends', old.end(), 0)
        w.judge(c)


def two_of_three_are_wiped(c):
    with Cluster(o.dfs, 3, 'server').start() as g, Observer(g) as w:
        survivor = g.settled()
        a = w.use()
        lost = g.others(survivor.kill())
        for n in lost:
            n.lose_log()
        for n in lost:
            n.start()
        c.ok('the two found no cluster', g.holds(lambda: all(n.group().get('Role', 'seeking') == 'seeking' for n in lost), 2))
        survivor.start()
        c.ok('nor do the three hand out an id', no_id_from(w, g.nodes))
        g.wait('word of the way out', lambda: 'recover' in survivor.told())
        g.wait('a lookup without a leader', lambda: survivor.get('/dir/lookup?volumeId=' + a['fid']).get('locations'))
        c.equal('files are read meanwhile', w.unreadable(), [])
        survivor.restart('-recover')
        g.settled()
        w.use('after')
        w.judge(c)


def the_lost_majority_returns(c, survivor_is):
    with Cluster(o.dfs, 3) as g, Observer(g) as w:
        g.volume_server()
        survivor, *lost = g.start().nodes
        g.settled()
        w.use()
        cluster = cluster_id(g, g.settled())
        survivor.kill()
        w.use('unknown-to-the-survivor')
        for n in lost:
            n.kill()
        survivor.start('-recover')
        w.use()
        first, last = w.history.grants[0], w.history.grants[-1]
        c.ok('keys leap', last.key >= first.key + 1000000, (first, last))
        recovered = cluster_id(g, survivor)
        c.ok('the cluster has a new id', recovered != cluster)
        if survivor_is == 'down':
            survivor.kill()
        for n in lost:
            n.start()
        if survivor_is == 'down':
            c.ok('the old members hand out not one id', no_id_from(w, lost, 4))
            survivor.start()
        w.use('', lost)
        g.settled()
        w.use('after')
        c.ok('volume ids leap', w.history.grants[-1].volume >= first.volume + 1000, w.history.grants[-1])
        c.equal("every id since is the new group's", [x for x in w.history.grants if x.responded > last.responded and x.key < last.key], [])
        c.equal('they have joined', {cluster_id(g, n) for n in g.nodes}, {recovered})
        c.ok('with their logs quarantined', all(os.path.exists(os.path.join(n.mdir, 'raft', 'log.aside')) for n in lost))
        w.judge(c)


def recover_without_need(c):
    with Cluster(o.dfs, 3, 'server').start() as g, Observer(g).watch() as w:
        g.settled()
        w.use()
        cluster = cluster_id(g, g.settled())
        g[0].restart('-recover')
        g.settled()
        c.ok('it says that it does not', g[0].says('recover'))
        c.equal('the cluster is the same', cluster_id(g, g[0]), cluster)
        w.use()
        w.judge(c)


def clusters_meet(c, used):
    """Three masters have run alone."""
    with Cluster(o.dfs, 1, 'server' if used == 'one used' else 'master', [KEYLESS]) as g, Observer(g) as w:
        g.add(kind='master')
        g.add(kind='master')
        for n in g.nodes:
            n.peers = []
            g.leader([n.start()])
        if used == 'one used':
            w.use('before', [g[0]])
        ids = [cluster_id(g, n) for n in g.nodes]
        g.end()
        g.write_lists()
        g.start().settled()
        now = {cluster_id(g, n) for n in g.nodes}
        c.ok('one stays: the used one, if there is one', len(now) == 1 and now <= set(ids[:1] if used == 'one used' else ids), (now, ids))
        c.equal('two logs are quarantined', sum(os.path.exists(os.path.join(n.mdir, 'raft', 'log.aside')) for n in g.nodes), 2)
        g.volume_server()
        w.use('after')
        w.judge(c)


def used_clusters_meet(c):
    with Cluster(o.dfs, 1, 'server', [KEYLESS]).start() as g, Cluster(o.dfs, 1, 'server', [KEYLESS]).start() as other:
        both, observers = [g[0], other[0]], [Observer(g), Observer(other)]
        for w, volumes in zip(observers, (2, 3)):
            for i in range(volumes):
                w.write(w.granted(w.g[0], collection=f'c{i}'))
        ids = [cluster_id(g, n) for n in both]
        for n in both:
            n.peers = [x.full for x in both]
            n.restart()
        for n in both:  # before the next write changes a count
            g.wait('word of both counts of volumes', lambda: 'volumes' in n.told() and {'2', '3'} <= set(re.findall(r' (\d+)\b', n.told())))
        for w in observers:
            c.equal('each goes on with its own volume server', w.use('after')['url'], w.g[0].volume)
        c.equal('they do not merge', [cluster_id(g, n) for n in both], ids)
        for w in observers:
            w.judge(c)


def from_a_backup(c, count, restored):
    with Cluster(o.dfs, count, 'server').start() as g, Observer(g) as w:
        g.settled()
        w.use('before')
        backups = [backup_of(n) for n in g.nodes[:restored]]
        for i in range(2):  # the terms of the backup are left behind, too
            g.start().settled().restart()
            g.settled()
            w.use(f'since{i}')
        for put_back in backups:
            put_back()
        g.start().settled()
        w.use('before')
        w.use('after')
        w.judge(c)


def high_water(g, node):
    return int(g.wait('a status', node.group)['KeyCeiling'])


def used(g, w):
    g.volume_server()
    g.start().settled()
    w.use()
    return g.settled()


def the_founder_from_a_backup_has_run_alone(c):
    """Its term and its ids are then the highest, and the others have no leader to show that its log is outdated."""
    with Cluster(o.dfs, 1).up() as g:
        founder, restore = g[0], backup_of(g[0])
        witness, _ = g.add(), g.add()
        g.leader([founder.start()])  # the others take its key
        g.up().end()
        restore()
        for _ in range(3):
            founder.start()
            g.leader()
            time.sleep(1)  # it reserves a block of ids
            founder.kill()
        g.wait('the other master', witness.start().group)
        founder.start()
        c.ok('it leaves its log', founder.says('has a newer state of this Raft cluster'))
        c.ok('it joins the others', g.start().settled())


def the_only_voter_from_a_backup(c):
    """No volume server can tell: nothing was written and no volume made since."""
    with Cluster(o.dfs, 2) as g, Observer(g) as w:
        voter = used(g, w)
        put_back = backup_of(voter)
        g.start().settled()
        w.granted(voter, count=5000000)
        standby = g.others(g.settled())[0]
        counted = high_water(g, standby)
        put_back()
        g.start().wait('it to count on behind its standby', lambda: high_water(g, voter) > counted)
        g.settled()
        w.use()
        w.judge(c)


def the_recovered_one_is_lost_too(c):
    with Cluster(o.dfs, 3) as g, Observer(g) as w:
        used(g, w)
        for n in g.nodes:
            n.kill()
        obstacle = os.path.join(g[0].mdir, 'raft', 'log.tmp')
        if os.path.exists(obstacle):
            os.unlink(obstacle)
        os.mkdir(obstacle)
        g[0].start('-recover')
        c.ok('the attempt is logged', g[0].says('recovered:'))
        g[1].start()
        c.ok('nobody gives up a log for one that is on no disk', g.holds(lambda: 'quarantine' not in g[1].log_text(), 2))
        g[1].kill()
        os.rmdir(obstacle)
        w.use()
        g[0].lose_log()
        g[1].start('-recover')
        w.use()
        g.start().settled()
        w.judge(c)


def recover_without_the_key(c):
    with Cluster(o.dfs, 3, options=[KEYLESS, '-key=what the others know']).start() as g:
        cluster = cluster_id(g, g.settled())
        g[0].options = [KEYLESS]
        g[0].restart('-recover')
        c.ok('it is not done', g[0].says('-recover is ignored: a master with a different key'))
        c.equal('the others go on', cluster_id(g, g.leader(g.nodes[1:])), cluster)


def recover_at_another_address(c):
    with Cluster(o.dfs, 3) as g, Observer(g) as w:
        used(g, w)
        old, moved = g[0], g.add()
        g.drop(g[1])
        g.drop(old)
        g.wait('the last one to be without a leader', lambda: 'no leader' in g[0].told())
        shutil.copytree(old.mdir, moved.mdir)
        moved.start('-recover')
        c.equal('it is the group', g.settled(), moved)
        w.use()
        w.judge(c)


run_cases(checks, [
    the_founder_from_a_backup_has_run_alone,
    the_only_voter_from_a_backup, the_recovered_one_is_lost_too, recover_without_the_key, recover_at_another_address,
    (from_a_backup, 1, 1), (from_a_backup, 3, 3), (from_a_backup, 3, 1), each_is_wiped_in_turn, two_of_three_are_wiped,
    (the_lost_majority_returns, 'up'), (the_lost_majority_returns, 'down'), recover_without_need,
    (one_is_replaced, 'new lists'), (one_is_replaced, 'old lists'),
    (clusters_meet, 'none used'), (clusters_meet, 'one used'), used_clusters_meet,
] if o.scale == 'full' else [each_is_wiped_in_turn, (the_lost_majority_returns, 'up'), (clusters_meet, 'one used')], 7)
checks.done()

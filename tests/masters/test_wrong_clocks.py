#!/usr/bin/env python3
"""No single wall clock deletes data, ends a lock or stops the cluster (net/clock/CLOCKS.md): three nodes with wrong clocks.
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.clocks import DAY_S, WallClock
from kit.cluster import Cluster
from kit.dat import volume_of
from kit.hosts.site import HostSite
from kit.keys import Keys
from kit.network import make_network
from kit.s3.clocks import Dated
from kit.s3.servers import S3Cluster
from kit.security.deployment import secured
from kit.system import Unsupported, run


def one_clock_is_wrong(c, days, is_leader, at_boot):
    with S3Cluster(o.dfs, ['-master.minReplicas=majority', '-s3.partitions=3']) as s:
        clocks = {n: WallClock(n) for n in s.nodes}
        s.up().requires('majority')
        wrong = s.leader() if is_leader else s.followers()[0]
        right = s.others(wrong)[0]
        fid, dated = s.put(b'kept', '002', 'ttl=30d'), Dated(right, buckets=3)
        if at_boot:
            wrong.end()
        clocks[wrong].set(days * DAY_S)
        s.start()
        named = f'The clock of {wrong.volume} is {abs(days)} days {"ahead of" if days > 0 else "behind"}'
        s.wait('the status to name the offset', lambda: named in right.command('status')[1], explain=lambda: right.command('status')[1])
        s.wait('its replica to leave', lambda: wrong not in s.full(volume_of(fid)))
        new = s.put(b'new', '002', 'ttl=1h')
        c.equal('the objects', dated.state(), Dated.KEPT)
        c.ok('new objects have the right date', dated.error_of_new_dates_s(wrong) < 60)
        clocks[wrong].set(0)
        s.wait('a healthy status', lambda: right.command('status')[0] == 0, explain=lambda: right.command('status')[1])
        s.wait('its replicas to return', lambda: all(wrong in s.full(volume_of(x)) for x in (fid, new)))
        c.equal('the files', [wrong.read(fid), wrong.read(new)], [b'kept', b'new'])


def a_wrong_clock_accepts_the_certificates_of_peers(c, days):
    """The gateway's own replicas have left their sets, and its idle connections have closed, so it needs new handshakes."""
    if not simulation.ACTIVE:
        raise Unsupported("only the simulation can set a host's clock")
    with make_network() as network, secured(o.dfs, network), HostSite(o.dfs, network, False) as s:
        for node in s.nodes:
            node.boot()
        s.up()
        s[1].set_clock(days * DAY_S)
        time.sleep(30)
        content = os.urandom(100000)
        with s[1].client() as s3:
            s3.create_bucket('new')
            s3.put('new', 'key', content).must()
            c.ok('its gateway works', s3.get('new', 'key').must().body == content)


def a_keyed_node_boots_behind(c):
    keys = Keys(o.dfs)
    with Cluster(o.dfs, 3, 'server', ['-master.minReplicas=majority', keys.option]) as s:
        def status():
            return run([o.dfs, 'status', '-master=' + s.masters, keys.option])

        def write():
            answer = right.assign('replication=002')
            token = {'Authorization': 'Bearer ' + answer.get('auth', '')}
            return 'fid' in answer and ask(answer['url'], '/' + answer['fid'], 'PUT', b'new', token)[0] == 201
        wrong, right = s[0], s[1]
        clock = WallClock(wrong)
        s.start().wait('a write', write)
        s.wait('a healthy status', lambda: status()[0] == 0, explain=lambda: status()[1])
        wrong.end()
        clock.set(-3650 * DAY_S)
        wrong.start()
        named = f'The clock of {wrong.volume} is 3650 days behind'
        s.wait('the status to name the offset', lambda: named in status()[1], explain=lambda: status()[1])
        c.ok('writes continue', s.wait('a write', write))
        clock.set(0)
        s.wait('a healthy status', lambda: status()[0] == 0, explain=lambda: status()[1])


def all_clocks_move(c):
    with S3Cluster(o.dfs, ['-s3.partitions=1']) as s:
        clock = WallClock(*s.nodes)
        fid, dated = s.up().put(b'kept', '002', 'ttl=30d'), Dated(s[0], buckets=1)
        clock.set(40 * DAY_S)
        time.sleep(15)
        clock.set(0)
        c.equal('a jump of all deletes nothing', (s[0].read(fid), dated.state()), (b'kept', Dated.KEPT))
        time.sleep(2)  # the checkpoints record the correction
        s.end()
        clock.set(40 * DAY_S)
        for n in s.nodes:
            n.env['DFS_TEST_TIMER_FACTOR'] = '20'  # the masters wait for five minutes
        s.start()
        s.wait('the expiry after a real downtime', lambda: not any(volume_of(fid) in n.dats() for n in s.nodes))
        s.wait('the end of the objects and of their locks', lambda: dated.state(time.time() + 40 * DAY_S) == Dated.GONE)
        s.wait('a healthy status', lambda: s[0].command('status')[0] == 0, explain=lambda: s[0].command('status')[1])


def correct(s, clock):
    clock.set(0)
    time.sleep(10)  # the masters vote, and the status is up to 5 s old
    s.wait('a healthy status', lambda: s[0].command('status')[0] == 0, explain=lambda: s[0].command('status')[1])


def restarts_follow_a_jump_of_all(c, at_once):
    with S3Cluster(o.dfs, ['-s3.partitions=1']) as s:
        clock = WallClock(*s.nodes)
        fid, dated = s.up().put(b'kept', '002', 'ttl=30d'), Dated(s[0], buckets=1)
        clock.set(90 * DAY_S)
        time.sleep(3)
        for nodes in [s.nodes] if at_once else [[n] for n in s.nodes]:
            for n in nodes:
                n.end()
            s.start()
            time.sleep(12)
        c.ok('every replica is kept', all(volume_of(fid) in n.dats() for n in s.nodes))
        correct(s, clock)
        c.equal('after the correction', (s[0].read(fid), dated.state()), (b'kept', Dated.KEPT))


def a_majority_boots_wrong(c, count, days):
    with S3Cluster(o.dfs, ['-master.minReplicas=majority', '-s3.partitions=1']) as s:
        clock = WallClock(*s.nodes[:count])
        old, dated = s.up().put(b'old', '002', 'ttl=30d&collection=old'), Dated(s[0], buckets=1)
        time.sleep(2)
        s.end()
        clock.set(days * DAY_S)
        s.start()
        time.sleep(15)
        fid = s.put(b'new', '002', 'ttl=30d')
        correct(s, clock)
        c.equal('the data from before the boot', (s[0].read(old), dated.state()), (b'old', Dated.KEPT))
        c.equal('the file from before the correction', s[0].read(fid), b'new')
        c.ok('new objects have the right date', dated.error_of_new_dates_s(s[0]) < 60)


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [(one_clock_is_wrong, 40, False, True), (one_clock_is_wrong, -3650, False, True), (one_clock_is_wrong, 3650, True, False),
                   a_keyed_node_boots_behind, all_clocks_move, (restarts_follow_a_jump_of_all, False), (restarts_follow_a_jump_of_all, True),
                   (a_majority_boots_wrong, 2, -3650), (a_majority_boots_wrong, 2, 90), (a_majority_boots_wrong, 3, 90),
                   (a_wrong_clock_accepts_the_certificates_of_peers, -40), (a_wrong_clock_accepts_the_certificates_of_peers, 7300)])
checks.done()

#!/usr/bin/env python3
"""-defaultReplication auto: a new cluster keeps three replicas from its third host on, in a placement that follows its racks.  Every other
cluster keeps what it has.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster, ReplicaCluster
from kit.dat import volume_of
from kit.default_replication import AUTO, SETTLE_S, dfs, of_a_new_collection, policies, replication_of, separate_servers, store
from kit.network import Simulated, make_network
from kit.partial.site import PartialSite
from kit.s3.servers import S3Cluster
from kit.system import run, small_disk, temp_dir

o = arguments(__doc__)
SMALL = [AUTO, '-master.volumeSizeLimitMB=64', '-master.growth=1', '-volume.max=20', '-volume.minFreeSpace=0']


def three_founders_survive_the_loss_of_one(c):
    with Cluster(o.dfs, 3, 'server', SMALL).start() as s:
        first = store(s)
        c.equal('the very first blob', replication_of(s, first), '002')
        c.equal('a client may ask for one replica', replication_of(s, store(s, 'replication=000')), '000')
        for asked, replicas in ([], 3), (['-replication=000'], 1):
            said = run([o.dfs, 'benchmark', '-server=' + s.masters, '-n=4', '-c=1', f'-list={temp_dir()}/ids', *asked])[1]
            c.ok(f'the benchmark with {asked} says what it got', f'replicas of the last blob: {replicas}\n' in said, said)
        c.equal('no policy was needed', policies(s), {})
        s.leader().kill()
        c.ok('the blob is read', s.wait('a read', lambda: s.awake()[0].read(first) == b'blob'))
        c.equal('the next leader keeps the value with two hosts', of_a_new_collection(s, 'later'), '002')
        s.end()
        c.equal('and so does a restart', of_a_new_collection(s.up(), 'restarted'), '002')


def a_single_node_grows(c):
    with S3Cluster(o.dfs, [AUTO]) as s:
        first, second, _ = s.nodes
        first.peers = []
        with first.up().client() as s3:
            s3.create_bucket('photos')
            s3.put('photos', 'old', b'old' * 9000).must()
        first.must('collection', 'set', 'scratch', '-replication=000')
        first.must('collection', 'set', 'limited', '-quota=1g')
        fids = {name: first.assign(f'collection={name}')['fid'] for name in ('scratch', 'limited', 'plain')}
        c.equal('the uploads', {first.write(fid, b'x') for fid in fids.values()}, {201})
        first.end()
        s.write_lists()
        first.up()  # the others take its key
        s.up()
        s.wait('the end of the raise', lambda: replication_of(s, fids['plain']) == '002' and policies(s) == {'scratch': '000', 'limited': None},
               explain=lambda: f'{policies(s)} {s.sets()}')
        s.wait('a green status', lambda: dfs(s, 'status')[0] == 0, explain=lambda: dfs(s, 'status')[1])
        c.equal("only the tenant's choice keeps one replica", [x for x, members in s.sets().items() if len(members['Full']) < 3],
                [volume_of(fids['scratch'])])
        asked = store(s, 'collection=plain&replication=000')
        c.ok('the raise does not run again', s.holds(lambda: replication_of(s, asked) == '000', SETTLE_S))
        first.kill()
        with second.client() as s3:
            c.ok('the object outlives the first node', s.wait('the object', lambda: s3.get('photos', 'old').body == b'old' * 9000))


def the_servers_decide(c, places, expected, options=()):
    with separate_servers(o.dfs, places, options).up() as s:
        c.ok('the master has had time', s.holds(lambda: s.leader_now(), 2))
        c.equal('the replication', of_a_new_collection(s, 'new'), expected)


def the_policy_of_an_operator_stays(c):
    with separate_servers(o.dfs, [('r1', 1), ('r1', 2)]).up() as s:
        fids = [store(s, f'collection={name}') for name in ('kept', 'plain')]
        s.add_server('r1', '127.0.0.3').start()
        s.wait('a temporary policy', lambda: policies(s).get('kept') == '002')
        s.wait('the operator', lambda: dfs(s, 'collection', 'set', 'kept', '-replication=001')[0] == 0)
        s[0].restart()
        s.wait('the end of the raise', lambda: policies(s) == {'kept': '001'}, explain=lambda: str(policies(s)))
        s.wait('the conversions', lambda: [replication_of(s, fid) for fid in fids] == ['001', '002'])
        c.equal('the default', of_a_new_collection(s, 'new'), '002')


def small_disks_do_not_count(c):
    with separate_servers(o.dfs, [('r1', 1)], ['-volumeSizeLimitMB=8']).up() as s, small_disk('20m') as second, small_disk('20m') as third:
        for _ in range(24):
            fid = s.put(os.urandom(1 << 20), '')
        s.wait('the sizes', lambda: 'All 24 blobs' in dfs(s, 'status')[1])
        for host, disk in (2, second), (3, third):
            s.add_server('r1', f'127.0.0.{host}').data = disk
        c.ok('the data keeps one replica', s.up().holds(lambda: replication_of(s, fid) == '000', SETTLE_S))
        c.equal('and so does new data', of_a_new_collection(s, 'new'), '000')
        for host in 4, 5:
            s.add_server('r1', f'127.0.0.{host}').start()
        c.ok('until larger ones join', s.wait('the raise', lambda: replication_of(s, fid) == '002'))
        s.end()


def found_volumes_keep_their_replication(c):
    with separate_servers(o.dfs, [('r1', 1), ('r1', 2), ('r1', 3)], ['-defaultReplication=000']).up() as s:
        fid = store(s)
        s[0].lose_log().options.append('-defaultReplication=auto')
        s.up()
        c.ok('the old volume', s.holds(lambda: replication_of(s, fid) == '000', SETTLE_S))
        c.equal('a new one', of_a_new_collection(s, 'new'), '000')


def a_lost_log_keeps_three_replicas(c):
    with separate_servers(o.dfs, [('r1', 1), ('r2', 2), ('r3', 3)]).up() as s:
        c.equal('before the loss', of_a_new_collection(s, 'old'), '020')
        s[0].lose_log()
        c.equal('after it', of_a_new_collection(s.up(), 'new'), '020')


def a_lost_log_is_judged_by_the_volumes(c, default, asked, expected, min_replicas, query=''):
    """Most volumes belong to collections that have asked for another replication than the default."""
    with separate_servers(o.dfs, [('r1', 1), ('r1', 2), ('r1', 3)], [f'-defaultReplication={default}']).up() as s:
        store(s, query)
        others = [store(s, f'collection=c{i}&replication={x}') for i, x in enumerate(asked)]
        s[0].lose_log().options.append('-defaultReplication=auto')
        c.equal('a new blob', of_a_new_collection(s.up(), 'new'), expected)
        c.equal('-minReplicas', s.leader().group()['MinReplicas'], min_replicas)
        c.ok('the others keep theirs', s.holds(lambda: [replication_of(s, x) for x in others] == asked, SETTLE_S))


def a_recovered_cluster_waits_for_three_hosts(c):
    with separate_servers(o.dfs, [('r1', 1), ('r1', 2), ('r1', 3)]).up() as s:
        store(s)
        s.end()
        s[0].lose_log().start()
        s.volume_nodes[0].start()
        fid = store(s, 'collection=meanwhile')
        c.equal('with one host', replication_of(s, fid), '000')
        s[0].restart()
        c.ok('with three', s.up().wait('the raise', lambda: replication_of(s, fid) == '002'))


def a_failure_does_not_change_the_racks(c):
    with separate_servers(o.dfs, [('a', 1), ('b', 2), ('c', 3), ('dc2/a', 4)]).up() as s:
        fid = store(s)
        s.volume_nodes[2].kill()
        s[0].restart().wait('a leader', s.leader_now)
        c.ok('a leader that has not seen rack c', s.holds(lambda: not policies(s), 40))
        c.equal('the blob', replication_of(s, fid), '020')


def relabel(s, servers, racks):
    for server, rack in zip(servers, racks):
        server.end()
        server.rack = rack
        server.start()


def the_value_follows_the_racks(c):
    def check(what, value, own):
        def is_done():
            assert all(len(x['Full'] + x['Filling'] + x['Awaited']) >= 3 for v, x in s.sets().items() if v != volume_of(scratch)), s.sets()
            return [replication_of(s, fid) for fid in fids] == [value] * 2 and policies(s) == own
        s.wait(what, is_done, explain=lambda: f'{policies(s)} {s.sets()}')
        c.equal(what, of_a_new_collection(s, f'new{value}'), value)

    with separate_servers(o.dfs, [('r1', 1), ('r1', 2), ('r1', 3)]).up() as s:
        fids = [store(s), store(s, 'collection=photos')]
        scratch = store(s, 'collection=scratch&replication=000')
        relabel(s, s.volume_nodes, ['a'])
        s.wait('the first conversion', lambda: '011' in policies(s).values())
        relabel(s, s.volume_nodes[1:], ['b'])
        check('a rack is named during the conversion', '020', {})
        c.equal('a blob that has asked for one replica', replication_of(s, scratch), '000')
        s.wait('the operator', lambda: dfs(s, 'collection', 'set', 'new020', '-replication=020')[0] == 0)
        relabel(s, s.volume_nodes, ['r1', 'r1'])
        check('the names are taken back', '002', {'new020': '020'})


def only_servers_that_reach_each_other_count(c, caller):
    """The second of three servers is closed to the master, or to the third.  A fourth, in another rack, stays closed to all."""
    with make_network(namespaces=False) as network, ReplicaCluster(o.dfs, 0, 0, ['-defaultReplication=auto']) as s:
        master = network.add(s)
        servers = [s.add_server(rack, network.new_host()) for rack in ('r1', 'r1', 'r1', 'r2')]

        def close_the_fourth():
            for other in master, *servers[:3]:
                network.cut(other, servers[3], servers[3].ports)

        def reach(server):
            return ask(master.master, f'/node/reach?server={server.volume}')

        for server in servers:
            network.connect(server)
        close_the_fourth()
        network.cut(master if caller == 'master' else servers[2], servers[1], [servers[1].port])
        s.start().settled()
        fid = store(s)
        c.ok('one replica stays', s.holds(lambda: replication_of(s, fid) == '000' and not policies(s), 10))
        status, _, body = reach(servers[1])
        c.ok('the leader names the port', status == 503 and str(servers[1].port) in body.decode(), body)
        if caller == 'peer':
            c.equal('the closed fourth does not excuse the third', reach(servers[2])[0], 503)
        network.heal()
        close_the_fourth()
        s.wait('the choice', lambda: replication_of(s, fid) == '002')
        c.equal('three replicas in the rack that is open', of_a_new_collection(s, 'new'), '002')
        s.wait('the server counts as reached', lambda: reach(servers[1])[0] == 204, explain=lambda: str(reach(servers[1])))
        c.equal('the fourth does not', reach(servers[3])[0], 503)


def a_server_that_admits_only_the_leader_is_left_out(c):
    with make_network(namespaces=False) as network, ReplicaCluster(o.dfs, 0, 0, ['-defaultReplication=auto']) as s:
        network.add(s)
        *trio, closed = servers = [s.add_server(rack, network.new_host()) for rack in ('r1', 'r1', 'r1', 'r2')]
        for server in servers:
            network.connect(server)
        for server in trio:
            network.cut(server, closed, closed.ports)
        s.start().settled()
        c.equal('the others get three replicas', of_a_new_collection(s, 'new'), '002')


def gateways_must_reach_each_other(c):
    def reach():
        return ask(s.leader().master, f'/node/reach?server={node.volume}')

    with Simulated() as network, PartialSite(o.dfs, network, 3).up() as s:
        node = next(n for n in s.nodes if n is not s.leader())
        for port in node.peer_port, node.fs_port:
            network.heal()
            network.cut(s.leader(), node, [port])
            s.wait(f'word of the port {port}', lambda port=port: f'port {port} ' in reach()[2].decode(), explain=lambda: str(reach()))
            c.ok('the node does not count as reached', s.holds(lambda: reach()[0] == 503, 5))
        network.heal()
        s.wait('the node counts as reached', lambda: reach()[0] == 204, explain=lambda: str(reach()))


def a_restored_cluster_chooses_again(c):
    backup = temp_dir() + '/backup'
    with Cluster(o.dfs, 1, 'server', SMALL).up() as s:
        fid = store(s)
        s.wait('a backup', lambda: dfs(s, 'backup', backup)[0] == 0)
    with Cluster(o.dfs, 1, 'server', SMALL) as s:
        s[0].mdir = None
        c.equal('the restore', run([o.dfs, 'restore', backup, f'-dir={s[0].data}'])[0], 0)
        for host in 2, 3:
            s.add_server('DefaultDataCenter/DefaultRack', f'127.0.0.{host}').options = ['-max=20', '-minFreeSpace=0']
        s.up()
        c.ok('the blob gets three replicas', s.wait('the raise', lambda: replication_of(s, fid) == '002'))
        c.equal('a majority of them accepts writes', s.leader().group()['MinReplicas'], 'majority')


checks = Checks()
run_cases(checks, [three_founders_survive_the_loss_of_one, a_single_node_grows, the_policy_of_an_operator_stays,
                   found_volumes_keep_their_replication, a_lost_log_keeps_three_replicas, a_restored_cluster_chooses_again,
                   small_disks_do_not_count, the_value_follows_the_racks, a_failure_does_not_change_the_racks,
                   a_recovered_cluster_waits_for_three_hosts,
                   (a_lost_log_is_judged_by_the_volumes, 'auto', ['000', '000', '001'], '002', 'majority'),
                   (a_lost_log_is_judged_by_the_volumes, '000', ['002', '000'], '000', 'all'),
                   (a_lost_log_is_judged_by_the_volumes, '000', ['002', '000', '000'], '000', 'all', 'collection=named'),
                   (the_servers_decide, [('r1', 1), ('r1', 1), ('r1', 1)], '000'),
                   (the_servers_decide, [('r1', 1), ('r1', 2), ('r1', 2)], '000'),
                   (the_servers_decide, [('r1', 1), ('r1', 2), ('r1', 3)], '002'),
                   (the_servers_decide, [('r1', 1), ('r1', 2), ('r1', 3)], '000', ['-defaultReplication=000']),
                   (the_servers_decide, [('r1', 1), ('r2', 2), ('r3', 3)], '020'),
                   (the_servers_decide, [('r1', 1), ('r1', 2), ('r2', 3)], '011'),
                   (the_servers_decide, [('a/r1', 1), ('b/r1', 2), ('c/r1', 3)], '200')], at_once=3)
run_cases(checks, [(only_servers_that_reach_each_other_count, caller) for caller in ('master', 'peer')] +
          [a_server_that_admits_only_the_leader_is_left_out])
run_cases(checks, [gateways_must_reach_each_other])
checks.done()

#!/usr/bin/env python3
"""The status says what the loss of each data center or rack would stop, and which servers can get no data, in notes that
leave its exit status at 0.  A lost rack is one event, with a finding for each server.
sim: yes"""
import os
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.erasure.cluster import CodedCluster
from kit.placement import MixedDisks
from kit.s3.servers import S3Gateway

EFFECTS = {'masters': 'voting master', 'writes': 'Writes with replication', 'replicas': 'all replicas', 'journals': 'includes journals',
           'shards': 'Coded volumes'}


def cluster(masters, servers, *options):
    """Each letter is the data center of a master, or of a volume server.  A master '-' has none."""
    s = CodedCluster(o.dfs, len(masters), [f'{site}/r1' for site in servers], options)
    for node, site in zip(s.nodes, masters):
        node.options += [f'-dataCenter={site}'] * (site != '-')
    return s


def report(s):
    """The leader's report, once it is fine and has counted what was written."""
    time.sleep(2.5)
    return s.wait('a fine status', lambda: (doc := s.ask_leader('/cluster/health')).get('Status') == 0 and doc)


def notes(doc):
    return [f for f in doc['Findings'] if f['Kind'] == 'site_loss']


def losses(s, domain='data center'):
    """{data center or rack: what its loss would stop}."""
    return {m[1]: {name for name, words in EFFECTS.items() if words in f['What']}
            for f in notes(report(s)) if (m := re.search(rf"depends on the {domain} '(\w+)'", f['What']))}


def one_site_gets_no_word(c):
    with cluster('-', 'aa', '-defaultReplication=001').up() as s:
        s.put(b'x')
        c.ok('nothing speaks of data centers', 'data center' not in str(report(s)))


def two_sites_with_two_replicas(c):
    with cluster('aab', 'aab', '-defaultReplication=100', '-minReplicas=majority').up() as s:
        fid = s.put(b'x', '100')
        c.equal('the losses', losses(s), {'a': {'masters', 'writes'}, 'b': {'writes'}})
        status, text = s.tool('status')
        c.ok('they are notes', status == 0 and text.count('\nNote since') == 2, text)
        s.volume_nodes[2].kill()
        c.ok('writes do fail without b', all(v.write(fid, b'y') >= 500 for v in s.volume_nodes[:2]))


def three_sites(c):
    with cluster('abc', 'abc', '-defaultReplication=200', '-minReplicas=majority').up().requires('majority') as s:
        s.put(b'x', '200')
        doc = report(s)
        c.ok('any one may fail', not notes(doc) and 'Any one of the 3 data centers may fail.' in doc['Summary'], doc)
        s.put(b'x', '000', 'dataCenter=b&collection=scratch')
        c.equal('a collection in one site', losses(s), {'b': {'replicas'}})
        command = notes(report(s))[0]['Advice'].rpartition(': dfs ')[2]
        s.must(*command.split()[:-2])
        s.wait('the advice to end the note', lambda: not losses(s))


def every_replica_is_required(c):
    with cluster('-', 'abc', '-defaultReplication=200', '-minReplicas=all').up() as s:
        c.equal('the losses', losses(s), {site: {'writes'} for site in 'abc'})
        c.ok('the master needs a data center', 'Start every master with -dataCenter.' in str(notes(report(s))))


def journals_in_one_site(c):
    with cluster('c', 'aab', '-defaultReplication=001').up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        gateway.client().create_bucket('photos')
        c.equal('the losses', losses(s), {'a': {'writes', 'replicas', 'journals'}, 'c': {'masters'}})


def shards(c):
    rng = random.Random(seed_of('shards'))
    with cluster('d', 'aabc', '-defaultReplication=100', '-minReplicas=1').up() as s:
        volume_id, _ = s.fill(rng, [20_000] * 3, '100')

        def domain_of(code):
            return s.set_code(code) and s.ask_leader('/col/policy?collection=cold')['Policy']['Domain']
        c.equal("a code that fits inherits the replication's domain", domain_of('2+1'), 'dc')
        c.equal('and keeps it', domain_of('2+1'), 'dc')
        c.equal('one that does not fit is still accepted', domain_of('3+1'), 'host')
        s.encode(volume_id)
        s.wait('a note about the shards', lambda: losses(s) == {'a': {'shards'}, 'd': {'masters'}})
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait('shards that survive', lambda: losses(s) == {'d': {'masters'}})


def racks(places, *options):
    """The three masters are on the hosts of the first three volume servers."""
    s = CodedCluster(o.dfs, 0, [], ['-minReplicas=majority', *options])
    for place in places:
        s.add_server(place)
    for server in s.volume_nodes[:3]:
        s.add(server.host)
    return s


def racks_count_like_sites(c):
    with racks('abcaab', '-defaultReplication=002').up().requires('majority') as s:
        s.put(b'x', '002')
        c.equal('the losses', losses(s, 'rack'), {'a': {'writes', 'replicas'}})
        b = [v.volume for v in s.volume_nodes if v.rack == 'b']
        for command in ('status', 'balance'):
            line = next((x for x in s.tool(command)[1].splitlines() if all(url in x for url in b)), '')
            c.ok(f'`dfs {command}` names the servers without data', 'can get no data' in line and "the rack 'b' has 2" in line, line)
        advice = notes(report(s))[0]['Advice']
        c.ok('the replication that avoids it is named', 'Set -defaultReplication to 020' in advice, advice)
        for master in s.nodes:
            master.restart('-defaultReplication=020')
        s.must(*advice.rpartition(': dfs ')[2].split()[:-2])
        s.wait('the advice to end the note', lambda: 'Any one of the 3 racks may fail.' in report(s)['Summary'])
        c.ok('all servers can get data', 'no data' not in str(report(s)))

        def problems(kind='server_down'):
            return [f for f in s.ask_leader('/cluster/health').get('Findings', ()) if f['Kind'] == kind]
        first, *others = [v for v in s.volume_nodes if v.rack == 'a']
        for v in others:
            v.kill()
        s.wait('a finding for each, while one is left', lambda: {f['Server'] for f in problems()} == {v.volume for v in others})
        time.sleep(65)  # they still belong to the event
        first.kill()
        s[0].kill()
        lost = sorted(v.volume for v in [first, *others])
        rack = s.wait("the rack's finding", lambda: problems('domain_down'))[0]
        c.ok('it names the rack and its servers', rack['Origin'] == "rack 'a'" and all(x in rack['What'] for x in lost), rack)
        c.equal('each server has a finding beneath it', sorted(f['Server'] for f in problems() if f.get('Consequence')), lost)
        c.equal('which the metric counts', metric(s.leader().master, 'dfs_cluster_findings', {'kind': 'server_down'}), len(lost))
        s.wait('the lost master beneath it', lambda: re.search(r'^ +.*The master \S+ has been down', s.tool('status')[1], re.M),
               explain=lambda: s.tool('status')[1])
        c.ok('the headline names the rack', "The rack 'a' is down" in s.tool('status')[1].splitlines()[0], s.tool('status')[1])


def two_racks(c):
    with racks('aabb', '-defaultReplication=011').up().requires('majority') as s:
        s.put(b'x', '011')
        c.equal('the losses', losses(s, 'rack'), {'a': {'masters'}})


def disk_types_count(c):
    with MixedDisks.of(o.dfs, 'hdd+ssd hdd+ssd hdd', '-defaultReplication=010', places='abc').up() as s:
        s.put(b'x', '010')
        c.equal('the losses at first', losses(s, 'rack'), {})
        s.set_policy('s3@fast', '-disk=ssd')
        c.equal('with a tenant on the SSDs', losses(s, 'rack'), {'a': {'writes'}, 'b': {'writes'}})
        c.ok('which is named', "'s3@fast'" in notes(report(s))[0]['What'])


def a_lost_data_center_is_one_finding(c):
    with CodedCluster(o.dfs, 1, ['x/a', 'x/b', 'y/a', 'z/a'], ['-defaultReplication=100']).up() as s:
        s.put(b'x', '100', 'dataCenter=x')
        c.equal('no rack has a note', losses(s, 'rack'), {})
        c.equal('a rack whose name is ambiguous', s.tool('ok-to-stop', '-rack=a')[0], 1)
        s.must('ok-to-stop', '-rack=a', '-dataCenter=x')
        s.must('ok-to-stop', '-dataCenter=x')
        for v in s.volume_nodes[:2]:
            v.kill()
        s.wait('the headline', lambda: "The data center 'x' is down" in s.ask_leader('/cluster/health').get('Summary', ''))


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [one_site_gets_no_word, two_sites_with_two_replicas, three_sites, every_replica_is_required, journals_in_one_site, shards,
                   racks_count_like_sites, two_racks, disk_types_count, a_lost_data_center_is_one_finding])
checks.done()

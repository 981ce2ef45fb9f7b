#!/usr/bin/env python3
"""The status says what the loss of each data center would stop, in notes that leave its exit status at 0.
sim: yes"""
import os
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.cluster import CodedCluster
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


def losses(s):
    """{data center: what its loss would stop}."""
    return {m[1]: {name for name, words in EFFECTS.items() if words in f['What']}
            for f in notes(report(s)) if (m := re.search(r"depends on the data center '(\w+)'", f['What']))}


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


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [one_site_gets_no_word, two_sites_with_two_replicas, three_sites, every_replica_is_required, journals_in_one_site, shards])
checks.done()

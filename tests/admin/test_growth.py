#!/usr/bin/env python3
"""One node grows to three: the status warns about the old replicas, and `dfs collection set -all` or -raiseReplication raises them
and lowers nothing.
sim: yes"""
import json
import os
import re
import shlex
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.manual import commands
from kit.nbd import Disks, Gateway
from kit.s3.servers import S3Cluster
from kit.system import run

o = arguments(__doc__)


def dfs(s, *words):
    return run([o.dfs, *words, '-master=' + s.masters])


def report(s):
    return s.ask_leader('/cluster/health')


def warning(s):
    return next((f for f in report(s).get('Findings', ()) if f['Kind'] == 'weak_replication'), None)


def command_of(finding):
    return shlex.split(re.search(r': dfs (.*)', finding['Advice'])[1])


def policies(s):
    return {p['Collection']: p['Policy'].get('Replication') for p in s.ask_leader('/col/policy')['Policies']}


def wait_green(s):
    s.wait('a green status', lambda: dfs(s, 'status')[0] == 0, explain=lambda: dfs(s, 'status')[1])


def the_manual_grows_one_node_to_three(c):
    block = os.urandom(4096)
    with S3Cluster(o.dfs, ['-master.defaultReplication=000', '-master.minReplicas=majority']) as s:
        first, *others = s.nodes
        first.peers = []
        with first.up().client() as s3:
            s3.create_bucket('photos')
            s3.put('photos', 'old', block * 300).must()
        files = [first.assign(query)['fid'] for query in ('', '', 'collection=named')]
        c.equal('the uploads', {first.write(fid, block) for fid in files}, {201})
        Disks(o.dfs, first.full).create('vm', 4 << 20, '000')
        first.wait('a count in the terms of the user', lambda: 'stores 3 blobs, 1 S3 object and 1 virtual disk.' in first.command('status')[1])
        first.end()
        s.write_lists()
        for node in s.nodes:
            node.options = [*node.options, '-master.defaultReplication=002']
        first.up()  # the others take its key
        s.up()
        found = s.wait('the warning', lambda: (f := warning(s)) and '3 blobs, S3 data and virtual disk data' in f['What'] and f,
                       explain=lambda: str(report(s)))
        c.equal('it is not only a note', found['Severity'], 'at risk')
        dry_run, convert, _ = (line.split()[1:] for line in commands('docs/deployment.md', 'Grow from one node to three').splitlines())
        c.equal('it suggests the command of the manual', command_of(found)[:-2], convert)
        status, said = dfs(s, *dry_run)
        c.ok('the dry run names every collection',
             status == 0 and all(f"'{x}'" in said for x in ('', 'named', 's3', 'dfs-log', 'dfs-data')), said)
        c.equal('and sets no policy', policies(s), {})
        status, said = run([o.dfs, *command_of(found)])
        c.ok('the command succeeds', status == 0, said)
        c.equal('and returns when all volumes are converted', {x['Replication'] for x in s.sets().values()}, {'002'})
        status, said = dfs(s, *convert, '-json')
        c.ok('it can be repeated', status == 0 and json.loads(said)['Done'], said)
        with Gateway(o.dfs, s.masters).start() as gateway, gateway.attach('vm') as disk:
            disk.write(0, block)
            wait_green(s)
            first.kill()
            disk.write(4096, block)
            c.ok('the disk works without the first node', disk.read(0, 8192) == 2 * block)
        c.equal('the files too', [s.wait('a read', lambda fid=fid: others[0].read(fid) == block) for fid in files], [True] * 3)
        with others[1].client() as s3:
            s.wait('a new object', lambda: s3.put('photos', 'new', b'x').status == 200)
            c.ok('and the old object', s3.get('photos', 'old').body == block * 300)
        c.equal('no new volume has fewer replicas', {x['Replication'] for x in s.sets().values()}, {'002'})


def choices_are_respected_and_nothing_is_lowered(c):
    with ReplicaCluster(o.dfs, 1, 3).up() as s:
        s.wait('the policy', lambda: dfs(s, 'collection', 'set', 'scratch', '-replication=000')[0] == 0)
        fids = {name: s.put(b'x', replication, 'collection=' + name.split()[0])
                for name, replication in (('scratch', '000'), ('mixed low', '000'), ('mixed high', '002'), ('strong', '002'))}

        def replications():
            return {name: s.sets()[volume_of(fid)]['Replication'] for name, fid in fids.items()}
        s[0].restart('-defaultReplication=001')
        found = s.wait('the warning', lambda: warning(s))
        c.ok('it counts only the file that nobody chose', '1 blob has a lower one' in found['What'], found)
        c.equal('whose one replica predates the default', found['Severity'], 'at risk')
        s.wait('all servers', lambda: dfs(s, 'collection', 'set', '-all', '-dryRun')[0] == 0)
        status, said = run([o.dfs, *command_of(found)])
        c.ok('the suggested command succeeds', status == 0, said)
        c.equal('it keeps the policy, and the higher replications', replications(),
                {'scratch': '000', 'mixed low': '002', 'mixed high': '002', 'strong': '002'})
        s.put(b'x', '000', 'collection=requested')
        s.wait('the file to be counted', lambda: 'Of 5 blobs' in report(s)['Summary'])
        wait_green(s)
        status, said = dfs(s, 'collection', 'set', '-all', '-replication=003')
        c.ok('a replication that the cluster cannot store is rejected', status == 1 and 'cannot store replication 003' in said, said)
        c.equal('without -keepPolicies', dfs(s, 'collection', 'set', '-all')[0], 0)
        c.equal('everything is raised', policies(s), {'scratch': '001', 'mixed': '002', 'requested': '001'})
        for words in (['-all', 'photos'], ['-all', '-ttl=1d'], ['-all', '-replication=none'], ['-keepPolicies', 'photos', '-ttl=1d']):
            c.equal(' '.join(words), dfs(s, 'collection', 'set', *words)[0], 2)


def the_leader_raises_when_it_can(c):
    with S3Cluster(o.dfs, ['-master.defaultReplication=000', '-master.minReplicas=majority', '-master.raiseReplication']) as s:
        first, second, third = s.nodes
        first.peers = []
        with first.up().client() as s3:
            s3.create_bucket('photos')
            s3.put('photos', 'old', b'old' * 9000).must()
        first.must('collection', 'set', 'scratch', '-replication=000')
        first.must('collection', 'set', 'limited', '-quota=1g')
        fids = {name: first.assign(f'collection={name}')['fid'] for name in ('scratch', 'limited')}
        c.equal('the uploads', {first.write(fid, b'x') for fid in fids.values()}, {201})
        first.end()
        first.options = [*first.options, '-master.defaultReplication=002']
        found = first.start().wait('the cause', lambda: 'waits, because' in (x := first.command('status')[1]) and x)
        c.ok('it waits for enough servers', 'cannot store replication 002' in found, found)
        c.equal('without a policy that would stop the writes', sorted(x['Collection'] for x in first.get('/col/policy')['Policies']),
                ['limited', 'scratch'])
        first.end()
        s.write_lists()
        second.options = third.options = first.options
        first.up()  # the others take its key
        s.up()
        raised = {'scratch': '000', **dict.fromkeys(['limited', 's3', 'dfs-log', 'dfs-data'], '002')}
        s.wait('the policies', lambda: policies(s) == raised, explain=lambda: str(policies(s)))
        wait_green(s)
        c.equal("only the tenant's choice keeps one replica", [x for x, members in s.sets().items() if len(members['Full']) < 3],
                [volume_of(fids['scratch'])])
        c.ok('a quota stays', '1073741824' in json.dumps(s.ask_leader('/col/policy?collection=limited')))
        first.kill()
        with second.client() as s3:
            c.ok('the object outlives the first node', s.wait('the object', lambda: s3.get('photos', 'old').body == b'old' * 9000))


def the_leader_leaves_stronger_policies_alone(c):
    with S3Cluster(o.dfs, ['-master.defaultReplication=001', '-master.raiseReplication']).up() as s:
        with s[0].client() as s3:
            s3.create_bucket('photos')
        s.wait('the policy', lambda: dfs(s, 'collection', 'set', 'dfs-log', '-replication=002')[0] == 0)
        c.ok('it does not even out the journals', s.holds(lambda: policies(s).get('dfs-data') in (None, '001'), 8), policies(s))
        c.equal('the operator lowers it again', dfs(s, 'collection', 'set', 'dfs-log', '-replication=001')[0], 0)
        c.ok('and that stays', s.holds(lambda: policies(s)['dfs-log'] == '001', 8), policies(s))


def a_request_survives_a_new_leader(c):
    with ReplicaCluster(o.dfs, 1, 3, ['-defaultReplication=002']).up() as s:
        s.put(b'x', '001', 'collection=pair')
        s.put(b'x', '002')
        s.put(b'x', '000', 'collection=scratch')
        s[0].restart()
        found = s.wait('both files', lambda: (f := warning(s)) and '2 blobs have a lower one' in f['What'] and f)
        c.equal('what clients have requested is only a note', found['Severity'], 'fine')
        wait_green(s)


def the_journals_are_as_safe_as_the_objects(c, default, raised):
    with S3Cluster(o.dfs, [f'-master.defaultReplication={default}']).up() as s:
        with s[0].client() as s3:
            s3.create_bucket('photos')
            s3.put('photos', 'key', os.urandom(1 << 20)).must()
        if default == '000':
            s.wait('a note with a replication that the cluster can store', lambda: 'set -all -replication 002' in dfs(s, 'status')[1])
        s.wait('the policy', lambda: dfs(s, 'collection', 'set', 's3', f'-replication={raised}')[0] == 0)
        found = s.wait('the warning', lambda: warning(s))
        c.ok('it names what the journals need', f'replication {default}, and needs {raised}' in found['What'], found)
        c.ok('and advises nothing lower', '-replication' not in command_of(found), found)
        c.equal('the suggested command succeeds', run([o.dfs, *command_of(found)])[0], 0)
        c.equal('the policies', policies(s), dict.fromkeys(['s3', 'dfs-log', 'dfs-data'], raised))
        wait_green(s)


checks = Checks()
run_cases(checks, [the_manual_grows_one_node_to_three, choices_are_respected_and_nothing_is_lowered,
                   (the_journals_are_as_safe_as_the_objects, '000', '001'),
                   (the_journals_are_as_safe_as_the_objects, '001', '002'),
                   the_leader_raises_when_it_can, the_leader_leaves_stronger_policies_alone, a_request_survives_a_new_leader], at_once=3)
checks.done()

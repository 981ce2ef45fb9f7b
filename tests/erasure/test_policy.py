#!/usr/bin/env python3
"""The code in a collection's policy: what is refused, which volumes are encoded, and when they are encoded again or decoded.
sim: yes"""
import contextlib
import json
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, metric
from kit.dat import volume_of
from kit.erasure.cluster import COLLECTION, CodedCluster
from kit.erasure.files import is_coded
from kit.manual import commands
from kit.system import small_disk
from kit.wait import eventually

SMALL_VOLUMES = ['-volumeSizeLimitMB=2']
FULL = (65_000,) * 30  # 93 % of such a volume


def policy(s, *options, collection=COLLECTION):
    return s.tool('ec', 'policy', f'-collection={collection}', *options)


def stored_policy(s, collection=COLLECTION):
    return s.ask_leader(f'/col/policy?collection={collection}').get('Policy')


def wait_files(s, volume_id, count):
    s.wait(f'the leader to count {count} files',
           lambda: [x.get('Files') for x in s.ask_leader(f'/vol/ls?volumeId={volume_id}').get('Volumes', [])] == [count])


def wait_says(s, volume_id, phrase):
    """Waits until the leader has nothing left to do for the volume, and describes it with this phrase."""
    def test():
        doc = s.ask_leader(f'/ec/status?volume={volume_id}')
        return doc.get('Done') and phrase in doc['Story'][0]
    s.wait(f'volume {volume_id} to be described as {phrase}', test, explain=lambda: s.tool('ec', 'status', volume_id)[1])


def what_cannot_be_met_is_refused(c):
    with CodedCluster(o.dfs, servers=['r1', 'r1', 'r2']).up() as s:
        volume_id, _ = s.fill(random.Random(1), (1000,))
        s.converge()
        for code in ('1+1', '4+0', '20+5', '4', '4+', '+2', '4+2+1', '-4+2', 'x', '4+256', f'{2 ** 64 + 4}+2'):
            c.equal(f'the tool rejects the code {code}', policy(s, f'-code={code}', '-apply')[0], 2)
        for options in (['-domain=rack'], ['-code=none', '-quiet=1h'], ['-code=2+1', '-domain=row'], ['-code=2+1', '-quiet=-1h'], []):
            c.equal(f'and {options}', policy(s, *options, '-apply')[0], 2)
        for query in ('code=', 'code=1%2B1', 'code=2%2B1&survive=0', 'code=2%2B1&survive=2', 'code=2%2B1&survive=257', 'survive=1',
                      'code=2%2B1&domain=', f'code=2%2B1&quiet={2 ** 32}', 'code=none&domain=rack'):
            c.equal(f'the master rejects {query}', ask(s.leader().master, f'/col/policy?collection=cold&apply=true&{query}')[0], 400)
        for options, missing in ((['-code=4+2'], 'needs 6 directories in at least 6 hosts'),
                                 (['-code=2+1', '-domain=rack'], 'at least 3 racks, with at most 1 in each, but has only 2 in 2 racks'),
                                 (['-code=2+1', '-domain=dc'], 'only 1 in 1 data center'),
                                 (['-code=2+2', '-survive=1'], 'needs 4 directories in at least 2 hosts')):
            status, said = policy(s, *options, '-apply')
            c.ok(f'{options} is refused with what is missing', status == 1 and missing in said, said)
        status, said = s.tool('ec', 'encode', volume_id)
        c.ok('a volume is not encoded without a code', status == 1 and 'has no code' in said, said)
        for words in (['encode', 99], ['encode', 'x'], ['status', 99], ['status', 0], ['discard', '127.0.0.11:1']):
            c.equal(f'ec {words} fails', s.tool('ec', *words)[0], 1)
        c.equal('a dry run succeeds', policy(s, '-code=2+1')[0], 0)
        c.equal('and so does removing a code that is not set', policy(s, '-code=none', '-apply')[0], 0)
        c.equal('none of this has set a policy', stored_policy(s), {})

        s.must('collection', 'set', COLLECTION, '-code=2+1', '-quiet=2h', '-quota=1g')
        want = {'Code': '2+1', 'Survive': 1, 'Domain': 'host', 'QuietSeconds': 7200}
        c.ok('dfs collection set stores the code beside other settings', want.items() < stored_policy(s).items(), stored_policy(s))
        s[0].restart()
        s.wait('the policy after a restart', lambda: want.items() < (stored_policy(s) or {}).items())
        s.set_code('none')
        c.equal('without coded volumes, none removes the setting', set(stored_policy(s)), {'QuotaBytes', 'UsedBytes'})


def only_full_and_quiet_volumes_that_gain_are_encoded(c):
    rng = random.Random(seed_of('choice'))
    with CodedCluster(o.dfs, master_options=SMALL_VOLUMES).up() as s:
        cases = {'small': (FULL[:10], '0s', 'not full'), 'busy': (FULL, '1h', '-quiet'), 'brief': (FULL, '0s', 'expires within a week')}
        kept = {name: s.fill(rng, sizes, collection=name)[0] for name, (sizes, _, _) in cases.items()}
        volume_id, files = s.fill(rng, FULL)
        s.must('collection', 'set', 'brief', '-ttl=6d')
        s.must('collection', 'set', COLLECTION, '-ttl=8d', '-quota=1g')

        def effect():
            return json.loads(s.must('ec', 'policy', f'-collection={COLLECTION}', '-code=2+1', '-json'))['Effect']['Coding']
        s.wait('a dry run that counts the full volume', lambda: effect()['VolumesToEncode'] == 1)
        s.converge()
        promised = effect()['BytesAfter']
        for name, (_, quiet, _) in cases.items():
            s.set_code('2+1', f'-quiet={quiet}', collection=name)
        s.set_code('2+1', '-quiet=0s', '-wait')
        s.wait_coded(volume_id, replicas=2)
        wait_says(s, volume_id, 'is coded')
        for name, (_, _, phrase) in cases.items():
            wait_says(s, kept[name], phrase)
        s.wait('a status that explains the one wait', lambda: '1 full volume waits' in s.tool('ec', 'status')[1])
        c.equal('the other volumes stay replicated', len(s.shard_sets()), 1)
        used = sum(x.path.stat().st_size for x in s.shards()) + sum(p.stat().st_size for p in s.replicas(volume_id).values())
        c.ok('the dry run has predicted the space', 0.9 < promised / used < 1.1, (promised, used))
        c.ok('the quota still counts the files', stored_policy(s)['UsedBytes'] >= sum(FULL), stored_policy(s))

        def listed():
            return [(x.get('Code'), x['Conditions']) for x in s.ask_leader(f'/vol/ls?volumeId={volume_id}').get('Volumes', [])]
        c.ok('the list shows the code', eventually(lambda: listed() == [('2+1', ['coded'])]), listed())
        s.wait('the metrics', lambda: metric(s.leader().master, 'dfs_master_coded_volumes', {'state': 'coded'}) == 1)
        c.ok('they show a saving', metric(s.leader().master, 'dfs_master_coding_saved_bytes') > 0)
        c.ok('and so does the page', eventually(lambda: b'1 volume is coded 2+1, which saves' in ask(s.leader().master, '/')[2]))
        c.equal('files', s.wrong_files(files), {})

        s.must('ec', 'encode', kept['small'], '-wait')
        c.equal('an operator can encode a small volume', {is_coded(p) for p in s.replicas(kept['small']).values()}, {True})
        assigned = {volume_of(s.assign('001', 'collection=small')[0]) for _ in range(50)}
        c.ok('which then gets no new files', kept['small'] not in assigned, assigned)


def garbage_is_reclaimed(c):
    rng = random.Random(seed_of('garbage'))
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(rng, '2+1', sizes=FULL)
        first, before, fids = s.wait_shards('2+1'), s.used_bytes(), list(files)

        def delete(some):
            for fid in some:
                s.delete(fid)
                files[fid] = 404
        delete(fids[:3])
        wait_files(s, volume_id, 27)
        wait_says(s, volume_id, 'is coded')
        s.wait('a vacuum to name the remedy', lambda: 'dfs ec encode' in s.tool('vacuum', volume_id)[1])
        c.equal('a little garbage stays', set(s.shard_sets()), set(first))
        delete(fids[3:15])
        s.wait_shards('2+1', other_than=first)
        s.wait('the space to fall', lambda: s.used_bytes() < 0.75 * before, explain=s.describe_coding)
        c.equal('files after the new encode', s.wrong_files(files), {})
        delete(fids[15:-2])
        wait_files(s, volume_id, 2)
        s.must('ec', 'status', volume_id, '-wait')  # an encode that overlaps the last delete would leave no garbage, and so no decode
        delete(fids[-2:-1])
        s.wait_decoded(volume_id)
        s.wait_no_shards()
        c.equal('files after the decode, since one file gains nothing', s.wrong_files(files), {})


def the_trash_gives_way_to_shards(c):
    """The shards that these encodes retire are more than the disks hold."""
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk('20m')) for _ in range(3)]
        s = stack.enter_context(CodedCluster(o.dfs))
        for server, disk in zip(s.volume_nodes, disks, strict=True):
            server.data = disk
        volume_id, files = s.up().coded_volume(random.Random(seed_of('trash')), '2+1', sizes=[1_000_000] * 10)
        for _ in range(4):
            former = s.wait_shards('2+1')
            s.encode(volume_id)
            s.wait_shards('2+1', other_than=former)
        c.equal('files', s.wrong_files(files), {})


def the_replicas_follow_the_code(c):
    rng = random.Random(seed_of('replicas'))
    with CodedCluster(o.dfs, masters=3, servers=['r1', 'r2', 'r3', 'r4']).up() as s:
        volume_id, files = s.fill(rng, replication='000')
        s.set_code('2+1', '-domain=rack')
        s.encode(volume_id)
        s.wait_coded(volume_id, replicas=2)
        first = s.wait_shards('2+1')
        s.set_code('2+2', '-domain=rack')
        s.leader().restart()
        s.wait_shards('2+2', other_than=first)
        s.wait_coded(volume_id, replicas=3)
        s.wait('the status', lambda: 'two more racks may fail' in s.tool('status')[1], explain=s.describe_coding)
        c.equal('files with the new code', s.wrong_files(files), {})
        s.must('collection', 'set', COLLECTION, '-replication=010')
        s.wait_coded(volume_id, replicas=3)
        s.must('collection', 'set', COLLECTION, '-replication=000')
        s.set_code('none', '-wait')
        s.wait_decoded(volume_id)
        s.wait_no_shards()
        s.wait('a single replica', lambda: len(s.replicas(volume_id)) == 1, explain=s.describe_coding)
        c.equal('files after decoding', s.wrong_files(files), {})


def the_manual_works(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.fill(random.Random(1), collection='photos')
        for line in commands('docs/erasure-coding.md', 'Turn it on').splitlines():
            said = s.must(*line.replace(' 7', f' {volume_id}').split()[1:])
            c.ok(line, said.strip())
        c.equal('the volume is replicated again', {is_coded(p) for p in s.replicas(volume_id).values()}, {False})
        c.equal('files', s.wrong_files(files), {})


def a_coded_replica_takes_no_slot(c):
    with CodedCluster(o.dfs, server_options=['-max=1']).up() as s:
        volume_id, _ = s.fill(random.Random(1), replication='002')
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id, replicas=3)
        c.ok('another volume is created', volume_of(s.put(b'x', '002', f'collection={COLLECTION}')) != volume_id)


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [what_cannot_be_met_is_refused, only_full_and_quiet_volumes_that_gain_are_encoded, garbage_is_reclaimed,
                   the_trash_gives_way_to_shards, the_replicas_follow_the_code, the_manual_works, a_coded_replica_takes_no_slot])
checks.done()

#!/usr/bin/env python3
"""A partition whose index has reached a lowered capacity warns, rejects only growth, restarts, and recovers after deletes.  One that
release 0.5.0 has filled until it stopped (fixtures/released/make_full_index.py) opens.
sim: yes"""
import ast
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import unpack
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.s3.servers import S3Gateway, S3Server
from kit.system import FIXTURES
from kit.wait import eventually

o = arguments(__doc__)
FULL, KEYS_MAX, PAUSE_S = (507, 'InsufficientStorage'), 3000, 0.05


def key_of(number):
    return f'{number * 3571 % 10007:05}' + 'k' * 995


def findings(server):
    return [f for f in server.get('/cluster/health').get('Findings', []) if f['Kind'] == 'index_full']


def fill(s3, bucket, server):
    """Returns the stored keys, the rejection, and the findings that came before it.  Compactions make the size waver, so a single
    rejection does not end this."""
    keys, earlier = [], []
    for number in range(KEYS_MAX):
        response = s3.put(bucket, key_of(number))
        if response.status == 200:
            keys.append(key_of(number))
            earlier = earlier or (findings(server) if number % 20 == 0 else [])
            time.sleep(PAUSE_S)
        elif not eventually(lambda: s3.put(bucket, 'probe').status == 200, 30):
            return keys, response, earlier
    raise RuntimeError('the index never became full')


def only_growth_is_rejected(c):
    with S3Server(o.dfs, ['-s3.partitions=1'], {'DFS_TEST_MANIFEST_KB': '128'}).up() as server, server.client() as s3:
        large, small = s3.create_bucket('large'), s3.create_bucket('small')
        s3.set_versioning(large)
        keys, rejection, earlier = fill(s3, large, server)
        c.ok('the status has warned', earlier and 'At 100 %' in earlier[0]['Doing'], earlier)
        c.ok('the rejection has the cause', rejection.outcome == FULL and b'index' in rejection.body, rejection)
        c.ok('so has the status', eventually(lambda: any('It rejects new names' in f['Doing'] for f in findings(server))))
        c.equal('another bucket of the partition notices nothing', s3.put(small, 'new', b'data').status, 200)
        s3.create_bucket('third')

        server.kill()
        s3.close()
        server.up()
        c.equal('a restart changes nothing', [s3.put(large, 'new').outcome, s3.post(large, 'new', uploads='').outcome], [FULL, FULL])
        c.equal('a delete marker that hides nothing is growth', s3.delete(large, 'absent').outcome, FULL)
        c.equal('all objects are there', [key for key in s3.keys(large) if key != 'probe'], sorted(keys))
        c.equal('reads and deletes go on', [s3.get(large, keys[0]).status, s3.delete(large, keys[0]).status], [200, 204])
        for key in keys[1:len(keys) * 2 // 3]:
            s3.delete(large, key, versionId=s3.head(large, key).must().version).must()
            time.sleep(PAUSE_S)
        status, text = server.command('purge', f's3://{large}')
        c.ok('a purge names the object that a marker hides', status == 1 and f'{large}/{keys[0][:20]}' in text, text)
        c.ok('then there is room again', eventually(lambda: s3.put(large, 'new').status == 200 and not findings(server)), findings(server))
        c.equal('and the rest is intact', (s3.get(large, keys[-1]).status, server.command('s3', 'check')[0]), (200, 0))


def a_mass_deletion_needs_no_purge(c):
    """The trash would take more room than the objects did."""
    with S3Server(o.dfs, ['-s3.partitions=1'], {'DFS_TEST_MANIFEST_KB': '64'}).up() as server, server.client() as s3:
        large, small = s3.create_bucket('large'), s3.create_bucket('small')
        keys, _, _ = fill(s3, large, server)
        statuses = set()
        for key in keys[1:]:
            statuses.add(s3.delete(large, key).status)
            time.sleep(PAUSE_S)
        c.equal('every delete succeeds', statuses, {204})
        c.ok('the other bucket accepts uploads', eventually(lambda: s3.put(small, 'new').status == 200), findings(server))
        server.must('purge', f's3://{large}')
        c.ok('a purge ends the warning', eventually(lambda: s3.put(large, 'new').status == 200 and not findings(server)), findings(server))
        c.equal('the rest is intact', [s3.get(large, keys[0]).status, server.command('s3', 'check')[0]], [200, 0])


def far_beyond_the_capacity_deletes_go_on(c):
    """The restart lowers the capacity, so that no compaction ends this state."""
    with S3Server(o.dfs, ['-s3.partitions=1'], {'DFS_TEST_MANIFEST_KB': '64'}).up() as server, server.client() as s3:
        large, versioned, empty = s3.create_bucket('large'), s3.create_bucket('versioned'), s3.create_bucket('e' * 63)
        s3.set_versioning(versioned)
        _, second = (s3.put(versioned, key_of(0), content).must().version for content in (b'first', b'second'))
        s3.put(large, key_of(KEYS_MAX), bytes(5 << 20)).must()
        keys, _, _ = fill(s3, large, server)
        server.kill()
        s3.close()
        server.env['DFS_TEST_MANIFEST_KB'] = '24'
        server.up()
        c.equal('every bucket is rejected', [s3.put(bucket, 'new').outcome for bucket in (large, versioned)], [FULL, FULL])
        c.ok('the status mentions the trash', eventually(lambda: any('bypass the trash' in f['Doing'] for f in findings(server))))
        rejection = s3.delete(versioned, key_of(0))
        c.ok('a delete marker is rejected, with the remedy', rejection.outcome == FULL and b'by their ids' in rejection.body, rejection)
        c.ok('also in a batch', b'by their ids' in s3.delete_many(versioned, [key_of(0)]).body)
        c.equal('that remedy uncovers the older version',
                [s3.delete(versioned, key_of(0), versionId=second).status, s3.get(versioned, key_of(0)).body], [204, b'first'])
        c.equal('a bucket is deleted', [s3.delete(empty).status, s3.head(empty).status], [204, 404])
        c.equal('and so are all objects', {s3.delete(large, key).status for key in [key_of(KEYS_MAX), *keys[1:]]}, {204})
        server.must('purge', f's3://{large}')
        c.ok('that makes room', eventually(lambda: s3.put(large, 'new').status == 200 and not findings(server)), findings(server))
        c.equal('for all', [s3.put(versioned, 'new').status, s3.get(large, keys[0]).status, server.command('s3', 'check')[0]], [200, 200, 0])


def a_partition_that_0_5_0_has_filled_opens(c):
    fixture = pathlib.Path(FIXTURES, 'released', 'full_index')
    root, count = unpack(fixture), ast.literal_eval((fixture / 'facts.txt').read_text())['Objects']
    keys = [key_of(number).replace('k', 'z') for number in range(count)]
    with ReplicaCluster(o.dfs, servers=1) as s:
        for name, directory in ('m', s[0].mdir), ('v', s.volume_nodes[0].data):
            shutil.copytree(root / name, directory, dirs_exist_ok=True)
        with S3Gateway(o.dfs, s.up().masters).up() as gateway, gateway.client() as s3:
            stored = set(s3.keys('long'))
            c.ok('every acknowledged object is there', set(keys) <= stored and len(stored) <= count + 1, (count, len(stored)))
            c.equal('with its content', [s3.get('long', key).body for key in keys[::100]], [b'%d' % n for n in range(0, count, 100)])
            c.equal('deletes and writes work', [s3.delete('long', keys[0]).status, s3.put('long', 'new', b'x').status], [204, 200])
            gateway.kill()
            s3.close()
            gateway.up()
            c.ok('also after the next takeover', set(s3.keys('long')) == stored - {keys[0]} | {'new'})
            for words in ('s3', 'check'), ('journal', 'check'):
                status, output = gateway.command(*words)
                c.ok(' '.join(words), status == 0, output)


def a_low_file_size_limit_does_not_stop_checkpoints(c):
    with S3Server(o.dfs, ['-s3.partitions=1', '-volume.fileSizeLimitMB=1']).up() as server, server.client() as s3:
        bucket = s3.create_bucket('limited')
        for number in range(500):
            s3.put(bucket, key_of(number), headers={'content-disposition': 'd' * 1900}).must()
        server.kill()
        s3.close()
        c.equal('a takeover stores a table of over 1 MB', server.up().client().head(bucket, key_of(499)).status, 200)


checks = Checks()
run_cases(checks, [only_growth_is_rejected, a_mass_deletion_needs_no_purge, far_beyond_the_capacity_deletes_go_on,
                   a_partition_that_0_5_0_has_filled_opens, a_low_file_size_limit_does_not_stop_checkpoints])
checks.done()

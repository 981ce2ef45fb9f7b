#!/usr/bin/env python3
"""`dfs restore -collection` brings blobs back into a running cluster with their ids.  Each refusal changes nothing, and the step that
it names leads on.
sim: yes
tier: slow"""
import concurrent.futures
import json
import os
import pathlib
import random
import shlex
import sys
import tarfile
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.backup.collection import NAME, Site, remove_purge_and_restore
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, vacuum
from kit.dat import key_of, volume_of
from kit.s3.servers import S3Server
from kit.system import FIXTURES, temp_dir


def advice(text, command):
    """The words of the first suggested command that begins so."""
    line = next((x for x in text.splitlines() if f': dfs {command} ' in x), '')
    return shlex.split(line.rpartition(': dfs ')[2])


def succeeds(c, what, result):
    c.ok(what, result[0] == 0, result[1])


def is_refused(c, what, result, words):
    c.ok(what, result[0] == 1 and words in result[1], result)
    return result[1]


def a_purged_collection_returns_beside_a_load(c):
    remove_purge_and_restore(c, o.dfs, 64)


def blobs_keep_their_properties(c):
    def described(fid):
        status, headers, body = ask(s[0].volume, '/' + fid)
        return status, body, [headers.get(x) for x in ('content-type', 'content-disposition', 'last-modified', 'etag', 'seaweed-owner')]

    with Site(o.dfs, 1).up() as s:
        named, _ = s.assign('', f'collection={NAME}')
        body, headers = form(b'film', 'a.mp4', 'video/mp4')
        c.equal('an upload', ask(s[0].volume, f'/{named}?ts=1500000000', 'POST', body, {**headers, 'Seaweed-Owner': 'ann'})[0], 201)
        large = pathlib.Path(temp_dir(), 'large')
        large.write_bytes(random.Random(1).randbytes(5 << 20))
        chunked = json.loads(s.must('put', '-collection', NAME, '-maxMB=1', large))[0]['fid']
        lasting, brief = s.store(b'lasting', 'ttl=3d'), s.store(b'brief', 'ttl=1m')
        deleted, plain = s.store(b'deleted'), s.store(b'plain', name='')
        s[0].delete(deleted)
        before = {x: described(x) for x in (named, chunked, lasting)}
        s.save()
        s.must('collection', 'rm', NAME)
        text = is_refused(c, 'the trash is not replaced', s.restore(), 'in the trash')
        c.equal('and nothing is restored', s.get(named), 404)
        s.must(*advice(text, 'undo'))
        succeeds(c, 'after the undo all is there', s.restore())

        s.erase()
        time.sleep(1)  # -at takes whole seconds
        s.save()
        is_refused(c, 'a point after the removal lacks it', s.restore(), '-at')
        is_refused(c, 'a mistyped name', s.restore(name='video'), 'does not have it')
        c.equal('-overwrite is a mistake', s.restore('-overwrite')[0], 2)
        time.sleep(62)
        points = [json.loads(x) for x in s.must('backup', s.backup, '-list', '-json').splitlines() if x.startswith('{')]
        at = time.strftime('%Y-%m-%dT%H:%M:%S', time.localtime(points[0]['time']))
        succeeds(c, 'a dry run', s.restore('-at', at, '-dryRun'))
        c.equal('changes nothing', s.get(named), 404)
        text = is_refused(c, 'a single id', s.tool('restore', s.backup, named, '-at', at), 'does not have volume')
        succeeds(c, 'leads to the collection', s.tool(*advice(text, 'restore')))
        c.ok('names, types, times, headers and chunks are back', {x: described(x) for x in before} == before)
        c.equal('the TTL too', s.ask_leader(f'/vol/ls?volumeId={volume_of(lasting)}')['Volumes'][0]['Ttl'], '3d')
        c.equal('what had expired or was deleted is not', [s.get(brief), s.get(deleted)], [404, 404])
        status, text = s.restore(name='')
        c.ok('the default collection has the empty name', status == 0 and '1 was already there' in text, text)
        c.equal('but not with an address', s.restore(plain, name='')[0], 2)


def a_volume_that_exists_is_left_alone(c):
    with Site(o.dfs, 1).up() as s:
        same, rewritten, changed, deleted = s.put_together([b'same', b'rewritten', b'old', b'deleted'], '', f'collection={NAME}')
        s.grow(1)
        other = s.wait('another volume', lambda: volume_of(fid := s.assign('', f'collection={NAME}')[0]) != volume_of(same) and fid)
        s[0].write(other, b'other')
        s.save()
        s[0].write(rewritten, b'meanwhile')
        s[0].write(rewritten, b'rewritten')
        succeeds(c, 'a blob that was written again with its content is there', s.restore())
        s[0].write(changed, b'new')
        s[0].delete(deleted)
        vacuum(s[0].master)
        s.must('purge', '-collection', NAME)
        c.ok('no tombstone is left', key_of(deleted) not in dat.last_records(s[0].dats()[volume_of(deleted)]))
        s[0].end()
        for path in pathlib.Path(s[0].data).glob(f'{NAME}_{volume_of(other)}.*'):
            path.unlink()
        s.up()
        is_refused(c, 'a volume without files may be on a disk that returns', s.restore(), f'-acceptLoss {volume_of(other)}')
        text = is_refused(c, 'the deleted blob is named', s.restore('-acceptLoss', volume_of(other)), deleted)
        c.ok('and the changed one, but no other', changed in text and same not in text and rewritten not in text, text)
        c.equal('only the lost volume is back', [s.get(x) for x in (same, changed, deleted, other)], [b'same', b'new', 404, b'other'])

        s[0].delete(other)
        s.wait('the delete to be reported', lambda: s.ask_leader(f'/vol/ls?volumeId={volume_of(other)}')['Volumes'][0]['Files'] == 0)
        s.erase()
        is_refused(c, 'a volume that left empty stays away', s.restore(), 'add -accept')
        c.equal('unlike the others', [s.get(other), s.get(same)], [404, b'same'])
        succeeds(c, 'unless that is accepted', s.restore('-accept'))
        c.equal('its blob', s.get(other), b'other')


def another_cluster_skips_the_ids(c):
    with Site(o.dfs, 1).up() as first:
        first.store(b'x', 'count=5000000', 'other')
        old = [first.store(b'%d' % i, f'ttl={i + 1}y') for i in range(3)]
        first.save()
        unsaved = first.store(b'later', name='later')
    with Site(o.dfs, 1, backup=first.backup).up() as s:
        while s[0].status()['MaxVolumeId'] < volume_of(old[0]) - 1:
            s.wait('a volume', lambda: 'count' in s.ask_leader('/vol/grow?collection=own&count=1'))
        own = [s.store(b'own', 'ttl=1y'), s.store(b'own', name='more')]
        c.equal('two ids are in use here', [volume_of(x) for x in own], [volume_of(x) for x in old[:2]])
        for run in ('first', 'second'):
            text = is_refused(c, f'the {run} run', s.restore(), 'belongs to another volume')
            c.equal('refuses one of the same collection, and one of another', text.count('belongs to another volume'), 2)
        c.equal('only the third is back', [s.get(x) for x in old + own], [404, 404, b'2', b'own', b'own'])
        new = s.store(b'new', name='new')
        c.ok('new ids are above all of the other cluster', key_of(new) > key_of(unsaved) and volume_of(new) > volume_of(unsaved), new)
        s.must('collection', 'rm', 'more')
        c.equal('the trash keeps an id', s.restore()[1].count('belongs to another volume'), 2)
        s.must('purge', '-collection', 'more')
        s.erase()
        succeeds(c, 'ids that are free again', s.restore())
        succeeds(c, 'and are then recognized', s.restore())
        c.equal('give their content', [s.get(x) for x in old], [b'0', b'1', b'2'])


def a_damaged_volume_needs_consent(c):
    with Site(o.dfs, 1).up() as s:
        intact, corrupt = s.put_together([b'intact' * 20, b'corrupt' * 20], '', f'collection={NAME}')
        s.save()
        s.erase()
        path = pathlib.Path(s.backup, f'{NAME}_{volume_of(intact)}.dat')
        path.write_bytes(path.read_bytes().replace(b'corrupt', b'CORRUPT', 1))
        is_refused(c, 'a dry run', s.restore('-dryRun'), f'-acceptLoss {volume_of(intact)}')
        is_refused(c, 'a damaged volume', s.restore(), f'-acceptLoss {volume_of(intact)}')
        s.wait('the server to discard it', lambda: not any('.arriving' in x for x in s.file_names()))
        c.equal('leaves no file', [x for x in s.file_names() if x.startswith(NAME)], [])
        is_refused(c, 'its restore is no success', s.restore('-acceptLoss', volume_of(intact)), 'restored as it is')
        c.equal('but saves the rest', [s.get(intact), isinstance(s[0].read(corrupt), bytes)], [b'intact' * 20, False])
        is_refused(c, 'nor is its repetition', s.restore('-acceptLoss', volume_of(intact)), 'damaged in the backup')


def two_restores_take_turns(c):
    with Site(o.dfs, 3).up() as s:
        fid = s.put(b'x', '000', f'collection={NAME}')
        s.save()
        s.erase()
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            results = list(pool.map(lambda _: s.restore(), range(2)))
        c.equal('both succeed', [status for status, _ in results], [0, 0])
        c.equal('one has sent the volume', sum('restored volume' in text for _, text in results), 1)
        c.equal('which is on one server', [s.file_names().count(f'{NAME}_{volume_of(fid)}.dat'), s.get(fid)], [1, b'x'])


def chunks_in_another_collection_are_missed(c):
    with Site(o.dfs, 1).up() as s:
        chunk, (fid, _) = s.store(b'chunk', name='parts'), s.assign('', f'collection={NAME}')
        manifest = json.dumps({'size': 5, 'chunks': [{'fid': chunk, 'offset': 0, 'size': 5}]}).encode()
        c.equal('a manifest', ask(s[0].volume, f'/{fid}?cm=true', 'POST', *form(manifest, 'a', 'application/json'))[0], 201)
        s.save()
        s.erase()
        succeeds(c, 'a chunk that is still there', s.restore())
        s.erase('parts')
        is_refused(c, 'one that is gone', s.restore(), f'lacks its chunk {chunk}')
        succeeds(c, 'its collection', s.restore(name='parts'))
        succeeds(c, 'completes the blob', s.restore())
        c.equal('its content', s.get(fid), b'chunk')


def the_collections_of_gateways_are_refused(c):
    backup, names = temp_dir() + '/backup', ('s3', 'dfs-log', 'dfs-data')
    with S3Server(o.dfs).up() as first:
        client = first.client()
        client.put(client.create_bucket('bucket'), 'k', random.Random(1).randbytes(1 << 20)).must()
        first.must('backup', backup)
        for name in names:
            is_refused(c, f'{name} of this cluster', first.command('restore', backup, '-collection', name), 'by their addresses')
    with Site(o.dfs, 1, backup=backup).up() as s:
        for name in names:
            is_refused(c, f'{name} of another cluster', s.restore(name=name), 'by their addresses')
        with tarfile.open(f'{FIXTURES}/released/0961982d/cluster.tar.xz') as fixture:
            fixture.extractall(root := temp_dir(), [x for x in fixture if x.name.startswith('./backup')], filter='data')
        s.backup = root + '/backup'
        is_refused(c, 'the unmarked objects of an early release', s.restore(name='s3'), 'by their addresses')
        c.equal('nothing is restored', s[0].dats(), {})
        s.backup, own = temp_dir() + '/backup', s.store(b'own', name='s3')
        s.save()
        s.erase('s3')
        succeeds(c, "a user's collection of such a name", s.restore(name='s3'))
        c.equal('is back', s.get(own), b'own')


def a_lost_server_is_waited_for(c):
    with Site(o.dfs, 3).up() as s:
        single, double = s.put(b'single', '000', f'collection={NAME}'), s.put(b'double', '001', f'collection={NAME}')
        triple = s.put(b'triple', '002', 'collection=triple')
        s.converge().save()
        lost = s.listed(volume_of(single))[0].kill()
        s.wait('the loss', lambda: lost.volume not in s.leader().nodes() and not s.listed(volume_of(single)))
        succeeds(c, 'a collection with replicas elsewhere is all there', s.restore(name='triple'))
        text = is_refused(c, 'an offline volume is not replaced', s.restore('-acceptLoss', volume_of(single)), 'is offline')
        s.must(*advice(text, 'volume drain'))
        is_refused(c, 'after the drain it is lost', s.restore(), f'-acceptLoss {volume_of(single)}')
        succeeds(c, 'and is restored', s.restore('-acceptLoss', volume_of(single)))
        c.equal('its content', [s.get(single), s.get(double)], [b'single', b'double'])
    with Site(o.dfs, 1, backup=s.backup).up() as alone:
        text = is_refused(c, 'one node cannot have three replicas', alone.restore(name='triple'), 'needs more servers')
        c.equal('but serves one', alone.get(triple), b'triple')
        alone.must(*advice(text, 'collection set'))
        succeeds(c, 'which is enough with that policy', alone.restore(name='triple'))


def a_coded_volume_returns(c):
    def is_coded():
        return 'Code' in s.ask_leader(f'/vol/ls?volumeId={volume_of(fid)}')['Volumes'][0]

    with Site(o.dfs, 3).up() as s:
        data = random.Random(1).randbytes(300_000)
        fid = s.put(data, '002', f'collection={NAME}')
        s.must('collection', 'set', NAME, '-code=2+1', '-force')
        s.must('ec', 'encode', volume_of(fid), '-wait')
        c.ok('it is coded', is_coded())
        s.save()
        s.erase()
        succeeds(c, 'the restore', s.restore())
        c.ok('each replica has the blob', [x.read(fid) for x in s.full(volume_of(fid))] == [data] * 3)
        s.must('ec', 'encode', volume_of(fid), '-wait')
        c.ok('it can be encoded again', is_coded() and s.get(fid) == data)
        succeeds(c, 'and is recognized', s.restore())
        for n in s.nodes:
            n.end()
            for path in pathlib.Path(n.data).glob('dfs.shards/*'):
                path.unlink()
        s.up().wait('the loss of the shards', lambda: 'shards are offline or lost' in s.restore()[1])
        c.equal('without its shards it is not back', s.restore()[0], 1)


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [a_purged_collection_returns_beside_a_load, blobs_keep_their_properties, a_volume_that_exists_is_left_alone,
                   another_cluster_skips_the_ids, a_damaged_volume_needs_consent, the_collections_of_gateways_are_refused,
                   a_lost_server_is_waited_for, a_coded_volume_returns, two_restores_take_turns,
                   chunks_in_another_collection_are_missed])
checks.done()

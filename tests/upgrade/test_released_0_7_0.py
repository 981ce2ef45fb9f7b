#!/usr/bin/env python3
"""The killed cluster and the mirror that release 0.7.0 wrote (fixtures/released/make_0_7_0.py) open whole.  A checksum that is not
understood would only be ignored, so the files are also damaged, to show that each kind still protects them.
sim: yes"""
import errno
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.backup.killed_site import LARGE, KilledSite
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.damage.layouts import fields_of
from kit.fs.mounts import error_of
from kit.node import Master
from kit.s3.needles import BLOCK_SUMS
from kit.system import temp_dir
from kit.wait import eventually


def new_site():
    return fixture.copy().use_journal_dirs().use_two_disks()


def flip(path, at):
    """Returns the earlier content."""
    content = path.read_bytes()
    path.write_bytes(content[:at] + bytes([content[at] ^ 1]) + content[at + 1:])
    return content


def lines_with(g, *words):
    return [line for node in g.nodes for line in node.log_text().splitlines() if any(word in line for word in words)]


def undo_deleted_key(c, gateway):
    s3, key = gateway.client(), fixture.facts['DeletedKey']
    c.equal('a directory has lost its key', s3.keys('site', key), [key + 'file'])
    gateway.must('undo', 'fs://team/' + key.rstrip('/'))
    c.equal('an undo restores it', s3.keys('site', key), [key, key + 'file'])
    found = gateway.client(None).head('site', key)
    c.ok('with its ACL and its headers', fixture.facts['Headers'].items() <= dict(found.headers).items(), found)
    c.equal('and its tags', s3.get('site', key, tagging='').texts('TagSet/Tag/Value'), ['b'])


def compare_bucket(c, s3):
    for key, (content, etag) in fixture.facts['Objects'].items():
        found = s3.get('site', key)
        c.equal(f'the content and the ETag of {key}', (found.body, found.headers.get('etag')), (content, etag))
        c.equal('its tags', s3.get('site', key, tagging='').texts('TagSet/Tag/Value'), ['b'])
        has_headers = fixture.facts['Headers'].items() <= dict(found.headers).items()
        c.equal('its headers have lasted as long as the uploaded content', has_headers, key == 'uploaded')


def the_rows_hold_and_nothing_is_taken_for_damage(c):
    with new_site().start() as g:
        g.settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
        with g.fs_gateway().up(), g.s3_gateway().up() as gateway:
            with g.driven_mount('home') as files, files.opened('lock.mdb', os.O_RDWR):
                c.equal('the database is still claimed', error_of(files.lock_range, False), errno.EBUSY)
            compare_bucket(c, gateway.client())
            undo_deleted_key(c, gateway)
        status, output = g.tool('scrub')
        c.ok('scrub', status == 0, output)
        c.equal('complaints', lines_with(g, 'damaged', 'checksum', 'doubt', 'lost acknowledged'), [])


def the_checksums_of_small_files_protect(c):
    with new_site() as g:
        vif, = g.root.glob('n1/data*/blobs_*.vif')
        volume, = g.root.glob('n1/data*/cameras_*.dat')
        collections, cluster = g.root / 'n1/data/dfs.collections', g.root / 'n2/data/dfs.cluster'
        flip(vif, 3)
        flip(collections, 0)
        superblock = flip(volume, 2)[:dat.SUPERBLOCK_BYTES]  # the count of its TTL
        flip(cluster, 0)
        g.start().settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
        for path in vif, collections:
            c.ok(f'{path.name} is corrected', lines_with(g, f"'{path}' has a flipped bit"))
        c.equal('the superblock is repaired', volume.read_bytes()[:dat.SUPERBLOCK_BYTES], superblock)
        c.ok('dfs.cluster is ignored', lines_with(g, f"'{cluster}' is damaged"))
        flip(g.mirror.path / 'dfs.backup', 0)  # it is no longer JSON
        g.mirror.point_files()[-1].unlink()
        status, output = g.mirror.command('-list')
        c.ok('dfs.backup is corrected, and reveals a missing point', status == 1 and 'the newest recovery point' in output, output)


def the_state_of_a_single_master_is_verified(c):
    with fixture.copy() as g:
        stored = (g.root / 'single.state').read_bytes()
    for what, text in [('intact', stored), ('changed', stored.replace(b'-0df5-', b'-0df4-')),
                       ('changed in its format', stored.replace(b'"format": 1', b'"format": 3'))]:
        state = pathlib.Path(temp_dir(), 'm', 'state')
        state.parent.mkdir()
        state.write_bytes(text)
        Master(fixture.dfs, state.parent.parent).end()
        c.equal(f'whether it is kept aside if it is {what}', state.with_suffix('.damaged').exists(), what != 'intact')


def the_sums_of_records_protect(c):
    """Only the note in dfs.lock shows that the truncated record was flushed."""
    blob, lost = fixture.facts['Blobs']
    with new_site() as g:
        path, = g.root.glob('n1/data*/blobs_*.dat')
        date, = fields_of(path.name, path.read_bytes())['record date']
        flip(path, date[-1])
        for path in g.root.glob('n*/data*/cameras_*.dat'):
            os.truncate(path, dat.last_records(path)[dat.key_of(lost)].offset)
        chunks = [(path, x) for path in g.root.glob('n*/data*/s3_*.dat') for x in dat.records(path) if BLOCK_SUMS in x.body[-1024:]]
        c.equal('the chunks with block sums on all nodes', len(chunks), 6)
        for chunk in chunks:
            dat.flip_bit(*chunk)
        g.start().settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
        damaged, intact = (ask(node.volume, '/' + blob)[1]['last-modified'] for node in g.nodes[:2])
        c.equal('a damaged date is not served', damaged, intact)
        c.ok('the loss of a flushed record is reported', eventually(lambda: 'acknowledged writes were lost' in g.tool('status')[1]),
             g.tool('status'))
        with g.s3_gateway().up() as gateway:
            found = gateway.client().get('photos', 'large', {'range': 'bytes=1000-2999'})
            c.ok('a range beside a damaged block is served', found.body == LARGE[1000:3000], found)


def the_bucket_is_restored(c):
    with fixture.copy() as g:
        g.start_from_point(fixture.facts['Points'][0])
        with g.fs_gateway().up(), g.s3_gateway().up() as gateway:
            compare_bucket(c, gateway.client())
            undo_deleted_key(c, gateway)


fixture = KilledSite(arguments(__doc__).dfs, '0.7.0')
checks = Checks()
fixture.advance_clock(checks)
run_cases(checks, [fixture.the_cluster_opens_and_the_mirror_continues, the_rows_hold_and_nothing_is_taken_for_damage,
                   the_checksums_of_small_files_protect, the_state_of_a_single_master_is_verified, the_sums_of_records_protect,
                   the_bucket_is_restored])
checks.done()

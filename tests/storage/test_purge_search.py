#!/usr/bin/env python3
"""Writes marked contents of 1 byte to 8 MiB through each interface, purges them, and searches every file of the servers.  A purge that
leaves anything exits with 1.
sim: yes
tier: slow"""
import contextlib
import json
import os
import pathlib
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import BINARY, ask, form
from kit.fs.servers import FsGateway
from kit.full_store import SmallStore
from kit.fs.calls import FILE_BYTES_MAX
from kit.legacy_volumes import crc32c
from kit.nights import BlobData, DiskData, FileData, GatewayStore, ObjectData
from kit.release import released_program
from kit.system import temp_dir

o = arguments(__doc__)
SEED = seed_of('purge search')
MIB, BLOCK, MARK_BYTES = 1 << 20, 4096, 12


class Content:
    """It repeats a random mark.  One that is shorter than a mark is found by what surrounds it in a record, an extent or a block."""

    def __init__(self, rng, size):
        self.mark = bytes(rng.randrange(128, 256) for _ in range(MARK_BYTES))
        self.data = (self.mark * (size // MARK_BYTES + 1))[:size]

    def __repr__(self):
        return f'{len(self.data)} bytes'

    def is_in(self, file):
        data, size = self.data, len(self.data)
        if size >= MARK_BYTES:
            return self.mark in file
        record = re.escape(size.to_bytes(4) + data) + b'.{1,99}' + re.escape(crc32c(data).to_bytes(4))
        extent = re.escape(bytes([8, size, 16])) + b'.{1,10}' + re.escape(bytes([42, size]) + data)
        return any(re.search(x, file, re.DOTALL) for x in (record, extent)) or data + bytes(BLOCK - size) in file


def draw(rng):
    """The smallest, the largest, and one from each range of sizes that is stored in another way."""
    limits = 2, MARK_BYTES, 8 << 10, 64 << 10, 256 << 10, MIB
    return [Content(rng, size) for size in (1, *map(rng.randrange, limits, limits[1:]), 8 * MIB)]


class Store(GatewayStore):
    """Its days have their real length, so nothing leaves the trash by itself."""

    def __init__(self):
        super().__init__(o.dfs, '512m', options=['-s3.partitions=2'])

    def add(self, host=None, kind=None):
        node = super().add(host, kind)
        del node.env['DFS_TEST_S3_DAY_S']
        return node

    def places(self, contents, more_files=()):
        """The names of the files that have each content, for those that are found."""
        found = {}
        for path in *pathlib.Path(self[0].data).rglob('*'), *more_files:
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                file = path.read_bytes() if path.name != 'dfs.ballast' else b''
                # A checkpoint is padded with zeros, so its last byte can look like a tiny content in a block.
                for content in (x for x in contents if x.is_in(file) and (path.suffix != '.ckp' or len(x.data) >= MARK_BYTES)):
                    found.setdefault(content, []).append(path.name)
        return found

    def restart(self):
        self[0].end()
        self.up()

    def erases(self, c, what, contents, *words):
        c.equal(f'{what}: what the search misses before', set(contents) - set(self.places(contents)), set())
        status, text = self.tool('purge', *words)
        c.ok(f'{what}: the purge succeeds', status == 0, text)
        c.equal(f'{what}: what is left', self.places(contents), {})

    def leaves(self, c, what, says, *words):
        status, text = self.tool('purge', *words)
        c.ok(what, status == 1 and says in text, f'{status} {text}')

    def advised(self, c, what, address):
        """The words with which to repeat a purge that names pins."""
        status, text = self.tool('purge', address)
        words = re.findall(r'repeat this with (-force) (-pins) (\S+)', text)
        c.ok(what, status == 1 and len(words) == 1, f'{status} {text}')
        return address, *(words[0] if words else ['-force'])

    def put(self, content, *options):
        path = pathlib.Path(temp_dir(), 'secret.jpg')  # so that it is not compressed
        path.write_bytes(content.data)
        return re.search(r'\d+,[0-9a-f]{9,}', self.must('put', *options, path))[0]


def blobs(c):
    rng = random.Random(SEED)
    with Store().up() as s, contextlib.ExitStack() as stack:
        kept = Content(rng, 1000)
        current = s.put(kept)
        for what, options in ('blobs', ['-maxMB=16']), ('chunked blobs', ['-maxMB=1']):
            contents = draw(rng)
            fids = [s.put(x, *options) for x in contents]
            s.must('rm', *fids)
            if rng.random() < 0.5:
                s.must('vacuum', '-garbageThreshold=0')
            s.erases(c, what, contents, *fids)
        s.leaves(c, 'a repetition', '-force', fids[0])
        c.equal('which -force accepts', s.tool('purge', '-force', fids[0])[0], 0)
        s.leaves(c, 'a blob that was not deleted', 'still exists', current, '-force')

        chunked = Content(rng, 2 * MIB)
        fid = s.put(chunked, '-maxMB=1')
        _, token = BlobData(s, stack).ask_master(f'/dir/lookup?fileId={fid}')
        assert ask(s[0].volume, '/' + fid, 'PUT', b'new', BINARY | token)[0] == 201
        s.must('rm', fid)
        for options in [], ['-force']:
            s.leaves(c, f'the chunks of an overwritten blob, with {options}', 'The chunk', fid, *options)
        other = Content(rng, 100)
        s.must('rm', other_fid := s.put(other))
        s.leaves(c, 'beside another blob', f'{fid} is not purged yet', fid, other_fid)
        c.equal('which is not held back', s.places([other]), {})
        s.must('rm', *re.findall(r'The chunk (\S+):', s.tool('purge', fid)[1]))
        s.erases(c, 'once they are deleted', [chunked], fid)
        c.ok('the current blob stays', s.places([kept]))

        fid = s.put(Content(rng, 2 * MIB), '-maxMB=1')
        _, token = BlobData(s, stack).ask_master(f'/dir/lookup?fileId={fid}')
        manifest = json.loads(ask(s[0].volume, f'/{fid}?cm=false')[2])
        reused, dropped = manifest['chunks']
        shorter = json.dumps(manifest | {'size': MIB, 'chunks': [reused]}).encode()
        assert ask(s[0].volume, f'/{fid}?cm=true', 'POST', (upload := form(shorter))[0], upload[1] | token)[0] == 201
        c.equal('a chunk of the current version is not named', re.findall(r'The chunk (\S+):', s.tool('purge', fid)[1]), [dropped['fid']])
        s.must('rm', dropped['fid'])
        s.leaves(c, 'and does not hold the past version back', f'{fid}: 1 past version purged', fid)


def collections_and_what_a_crash_has_left(c):
    rng = random.Random(SEED)
    with Store().up() as s:
        contents, torn, copied, other = draw(rng), Content(rng, 500), Content(rng, 500), Content(rng, 500)
        for content in contents:
            s.put(content, '-collection=acme')
        fid = s.put(Content(rng, 100))
        s[0].end()
        for path in pathlib.Path(s[0].data).glob('*.dat'):
            if path.stem == fid.split(',')[0]:
                path.with_suffix('.cpd.incomplete').write_bytes(copied.data)
                path.with_suffix('.cut-128').write_bytes(torn.data)
            elif path.stem.startswith('acme'):
                path.with_suffix('.cut-128').write_bytes(other.data)
        s.up()
        s.must('rm', fid)
        s.leaves(c, 'a mistyped id', 'the id is wrong', fid[:-1] + ('1' if fid[-1] == '0' else '0'))
        s.erases(c, 'the files beside the volume of a blob', [torn, copied], fid)
        s.must('collection', 'rm', 'acme')
        s.leaves(c, 'a mistyped collection', 'name is wrong', '-collection=acne')
        s.erases(c, 'a collection', [*contents, other], '-collection=acme')
        c.equal('-force accepts a repetition', s.tool('purge', '-collection=acme', '-force')[0], 0)


def objects(c):
    rng = random.Random(SEED)
    with Store().up() as s, contextlib.ExitStack() as stack:
        s3, contents, shared = ObjectData(s, stack).s3, draw(rng), Content(rng, 1000)
        s3.create_bucket('pay')
        for i, content in enumerate(contents):
            s3.put('pay', f'old/{i}', content.data).must()
        s3.put('pay', 'kept', b'kept').must()
        for key in 'a', 'c':
            s3.put('pay', key, shared.data).must()
            s3.copy('pay', key + '.copy', 'pay', key).must()
        s3.delete_many('pay', [*(f'old/{i}' for i in range(len(contents))), 'a', 'c', 'c.copy']).must()
        if rng.random() < 0.5:
            s.restart()
            s3.close()
        for option in '-all', '-collection=s3':
            text = s.must('purge', option)
            c.ok(f'{option} names the command for buckets, and none for disks', 'dfs purge s3://' in text and 'nbd://' not in text, text)
        s.leaves(c, 'a mistyped key after a right one', 's3://pay/odl', 's3://pay/old/0', 's3://pay/odl')
        c.equal('the right one is erased', s.places(contents[:1]), {})
        s.erases(c, 'objects that are named twice', contents[1:], 's3://pay/old/', 's3://pay/old/', '-prefix')
        s.leaves(c, 'a current version', 'still exists', 's3://pay/kept', '-force')
        c.ok('a dry run mentions a copy', 'A copy keeps' in s.must('purge', 's3://pay/a', '-dryRun'))
        s.leaves(c, 'a copy', 's3://pay/a shared its content', 's3://pay/a')
        c.equal('a copy that is purged too is none', s.tool('purge', 's3://pay/c', '-prefix')[0], 0)
        c.ok('the others are whole', (s3.get('pay', 'kept').body, s3.get('pay', 'a.copy').body) == (b'kept', shared.data))
        s3.create_bucket('two')
        s3.put('pay', 'r', (own := Content(rng, 1000)).data).must()
        s3.copy('two', 'r', 'pay', 'r').must()
        s3.delete_many('pay', ['r']).must()
        c.equal('a copy in another bucket shares nothing', (s.tool('purge', 's3://pay/r')[0], s3.get('two', 'r').body), (0, own.data))
        s3.delete_many('two', ['r']).must()
        s.erases(c, 'that copy', [own], 's3://two/r')
        s3.delete_many('pay', ['kept', 'a.copy']).must()
        s3.delete('pay').must()
        s.erases(c, 'a bucket', [shared], 's3://pay')
        c.equal('only -force accepts a repetition', [s.tool('purge', 's3://pay', *x)[0] for x in ([], ['-force'])], [1, 0])


def objects_with_versions_and_backups(c):
    rng = random.Random(SEED)
    with Store().up() as s, contextlib.ExitStack() as stack:
        s3, secret, backup = ObjectData(s, stack).s3, Content(rng, 1000), pathlib.Path(temp_dir(), 'backup')
        s3.set_versioning(s3.create_bucket('pay'))
        for key, content in ('old/a', secret.data), ('new/a', b'first'), ('new/a', b'second'):
            s3.put('pay', key, content).must()
        s3.delete('pay', 'old/a').must()
        for words in ['s3://pay'], ['s3://pay/old/', '-prefix', '-force']:
            s.leaves(c, f'a delete marker, with {words}', 's3://pay/old/a still exists', *words)
        c.equal('the history of an object that exists is not named', s.tool('purge', 's3://pay/new/', '-prefix', '-force')[0], 0)
        s.must('backup', backup)
        s3.delete('pay', 'old/a', versionId=s3.get('pay', versions='', prefix='old/').texts('Version/VersionId')[0]).must()
        repetition = s.advised(c, 'the pin of a backup', 's3://pay')
        s.must('backup', backup)
        s.erases(c, 'beside the pin of the next backup', [secret], *repetition)


def hard_links(c):
    rng = random.Random(SEED)
    with Store().up() as s, contextlib.ExitStack() as stack:
        data, secret, moved = FileData(s, stack), Content(rng, 300), Content(rng, 300)
        s.must('fs', 'create', 'team')
        calls = data.mount(stack, 'team')
        for name in 'a', 'b':
            calls.mkdir(name)
        for name, link, content in ('a/x', 'b/y', secret), ('b/temporary', 'b/final', moved):
            calls.write_file(name, content.data)
            calls.link(name, link)
            calls.unlink(name)
        for options in [], ['-force']:
            s.leaves(c, f'a link that exists, with {options}', 'a/x: the file still exists', 'fs://team/a', *options)
        calls.unlink('b/y')
        s.leaves(c, 'one in the trash', 'a/x: the file still exists', 'fs://team/a')
        s.erases(c, 'the last link, beside a file that has only changed its name there', [secret], 'fs://team/b')
        c.equal('the first link then goes', (s.tool('purge', 'fs://team/a', '-force')[0], calls.read_file('b/final')), (0, moved.data))


def write_files(calls, contents):
    for content in contents:
        with calls.opened(f'keys/{len(content.data)}', os.O_CREAT | os.O_WRONLY | os.O_DIRECT):
            for at in range(0, len(content.data), FILE_BYTES_MAX):
                calls.write(content.data[at:at + FILE_BYTES_MAX], at)


def files(c):
    rng = random.Random(SEED)
    with Store().up() as s, contextlib.ExitStack() as stack:
        data, contents, kept, saved, late = FileData(s, stack), draw(rng), *(Content(rng, 300) for _ in range(3))
        s.must('fs', 'create', 'team')
        with contextlib.ExitStack() as mounted:
            calls = data.mount(mounted, 'team')
            calls.mkdir('keys')
            calls.write_file('kept', kept.data)
            write_files(calls, contents[SEED % 2::2])
        s.restart()  # those are in tables now, and the others stay in the tail
        calls = data.mount(stack, 'team')
        write_files(calls, contents[1 - SEED % 2::2])
        for content in contents:
            if rng.random() < 0.3:
                with calls.opened(f'keys/{len(content.data)}', os.O_WRONLY | os.O_DIRECT):
                    calls.truncate(0)
            time.sleep(1)  # a file that the mount has yet to release would count as open
            calls.unlink(f'keys/{len(content.data)}')
        c.ok('-all names the command for files', 'dfs purge fs://' in s.must('purge', '-all', '-dryRun'))
        s.erases(c, 'files that are named twice', contents, 'fs://team/keys', 'fs://team/keys')
        s.leaves(c, 'a current file', 'still exists', 'fs://team/kept', '-force')
        c.ok('which is whole', calls.read_file('kept') == kept.data)

        s.must('fs', 'snapshot', 'team@sunday')
        calls.write_file('saved', saved.data)
        s.must('fs', 'snapshot', 'team@monday')
        calls.write_file('late', late.data)
        for name in 'saved', 'late':
            calls.unlink(name)
        s.erases(c, 'a file that is younger than the snapshot', [late], 'fs://team/late')
        status, text = s.tool('purge', 'fs://team/kept', '-force')
        c.ok('no -pins is advised for a file that later snapshots get too', status == 1 and "'monday'" in text and '-pins' not in text, text)
        repetition = s.advised(c, 'one that the snapshot has', 'fs://team/saved')
        s.must('fs', 'snapshot', 'team@tuesday')
        for words in repetition, repetition[:2], (*repetition[:3], 'mistyped'):
            s.leaves(c, f'its repetition with {len(words)} words', "'monday'", *words)
        s.must('fs', 'rm', 'team@monday')
        s.erases(c, 'when that snapshot is gone, and others stay', [saved], *repetition)
        for name in 'sunday', 'tuesday':
            s.must('fs', 'rm', 'team@' + name)
        stack.close()
        s.must('fs', 'rm', 'team', '-force')
        s.erases(c, 'a file system', [kept], 'fs://team')
        c.equal('-force accepts a repetition', s.tool('purge', 'fs://team', '-force')[0], 0)


def a_gateway_of_0_9_0(c):
    """It ignores the request to rewrite its tables."""
    with SmallStore(o.dfs, 'tmpfs', '512m').up() as s, FsGateway(released_program('5be93346e'), s.masters).up():
        s.must('fs', 'create', 'team')
        status, text = s.tool('purge', 'fs://team')
        c.ok('the purge fails', status == 1 and 'does not acknowledge' in text, f'{status} {text}')


def disks(c):
    rng = random.Random(SEED)
    with Store().up() as s, contextlib.ExitStack() as stack:
        data, contents, kept = DiskData(s, stack), draw(rng), Content(rng, 64 * BLOCK)
        data.gateway.restart('-cacheMB=16')
        data.disks.create('vm', '64m')
        with data.gateway.attach('vm') as guest:
            for i, content in enumerate(contents):
                guest.write(i * 2 * MIB, content.data)
            guest.write(32 * MIB, kept.data)
        with data.gateway.attach('vm') as guest:
            c.ok('the cache is filled', guest.read(12 * MIB, 8 * MIB) == contents[-1].data)
        data.disks.must('rm', 'vm')
        c.ok('-all names the command for disks', 'dfs purge -force nbd://' in s.must('purge', '-all', '-dryRun'))
        s.erases(c, 'a disk that is named twice', contents, 'nbd://vm', 'nbd://vm')
        cache = [x for x in pathlib.Path(f'/proc/{data.gateway.pid}/fd').iterdir() if os.readlink(x).endswith('(deleted)') and x.is_file()]
        c.ok("the gateway's cache has none", sum(x.stat().st_size for x in cache) >= 4 * MIB and not s.places(contents, cache), cache)

        data.disks.create('vm', '64m')
        for is_attached in False, True:
            secret = Content(rng, BLOCK)
            with data.gateway.attach('vm') as guest:
                guest.write(0, secret.data + kept.data)
            with contextlib.ExitStack() as attached:
                guest = attached.enter_context(data.gateway.attach('vm'))
                guest.write(0, bytes(BLOCK))
                if not is_attached:
                    attached.close()
                    time.sleep(5)
                s.erases(c, f'an overwritten block, {is_attached=}', [secret], 'nbd://vm', '-force')
        with data.gateway.attach('vm') as guest:
            c.ok('its neighbors are whole', guest.read(0, BLOCK + len(kept.data)) == bytes(BLOCK) + kept.data)
            data.disks.snapshot('vm@before')
            guest.write(MIB, secret.data)
            data.disks.snapshot('vm@after')
        data.disks.must('rollback', 'vm@before')
        status, text = s.tool('purge', 'nbd://vm')
        c.ok('only the snapshot with the purged state is named', status == 1 and "'after'" in text and "'before'" not in text, text)

        for name in 'first', 'second':
            data.disks.clone('vm@after', name)
        data.disks.must('rm', 'vm', '-snapshots')
        for options in [], ['-force']:
            s.leaves(c, f'clones keep the content, with {options}', 'may keep content', 'nbd://vm', *options)
        for name in 'first', 'second':
            data.disks.must('rm', name)
        s.erases(c, 'until they are purged', [secret, kept], 'nbd://first', 'nbd://second')


checks = Checks()
run_cases(checks, [blobs, collections_and_what_a_crash_has_left, objects, objects_with_versions_and_backups, hard_links, files,
                   a_gateway_of_0_9_0, disks])
checks.done()

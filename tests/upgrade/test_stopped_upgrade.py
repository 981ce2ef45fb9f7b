#!/usr/bin/env python3
"""This program starts on the three nodes that each release has left (fixtures/released), and brings them to the latest formats by itself.
Everything is then read back, also if their disk is full, and also if the processes are killed again and again during each migration.
tier: slow
sim: yes"""
import ast
import contextlib
import hashlib
import itertools
import json
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup import killed_site
from kit.backup.fixed_site import FixedSite, unpack
from kit.backup.mirror import calls_in, stopping_at
from kit.checks import Checks, arguments, run_cases
from kit.full_store import take_free_space
from kit.network import sh
from kit.released import wrong_files
from kit.s3.facts import facts_of
from kit.system import FIXTURES, small_disk, temp_dir
from kit.vdisk.history import stamps_of

LATEST_FEATURE_VERSION, LATEST_FORMAT = 12, 3  # these clusters have an allowlist, which is then stored
RELEASED = pathlib.Path(FIXTURES, 'released')
UNDO = '-undoDays=3650'  # the fixtures with real times are years old in the simulation
DISK_BYTES, FREE_BYTES = 256 << 20, 12 << 20
WITHOUT_SPACE_S = 30
KILLS_MAX = 40


class Release:
    """The fixture of a release.  compare() reads it back, and needs no free space."""
    has_files = True

    def __init__(self, version, name):
        self.version, self.path = version, RELEASED / name
        self.facts = self.read_facts()

    def __str__(self):
        return self.version

    def read_facts(self):
        return ast.literal_eval((self.path / 'facts.txt').read_text())

    def unpack(self, root):
        unpack(self.path, root)

    def site(self, directory):
        root = pathlib.Path(directory, 'site')
        root.mkdir()
        with simulation.paused():
            self.unpack(root)
        g = FixedSite(o.dfs, root)
        for node in g.nodes:
            node.options.append('-volume.' + UNDO[1:])
        if (root / 'n1/journal').exists():
            g.use_journal_dirs()
        return g.use_two_disks() if (root / 'n1/data2').exists() else g


class OnlyBlobs(Release):
    has_files = False

    def read_facts(self):
        return json.loads((self.path / 'cluster.json').read_text())

    def unpack(self, root):
        shutil.copytree(self.path, root, dirs_exist_ok=True)

    def compare(self, c, g):
        files = self.facts['Files']
        c.equal('the blobs', {fid: g.read(fid) for fid in files},
                {fid: [text or 404] * len(self.facts['Replicas'][fid]) for fid, text in files.items()})


class WithoutFiles(OnlyBlobs):
    def unpack(self, root):
        sh('tar', '--no-same-owner', '-xJf', str(self.path / 'cluster.tar.xz'), '-C', str(root))
        os.chmod(root / 's3.key', 0o600)

    def compare(self, c, g):
        c.equal('wrong blobs', wrong_files(g, self.facts['Coded']['Files'] | self.facts['Photos']), [])
        with g.nbd_gateway().start() as nbd, g.s3_gateway(f'-keyFile={g.root}/s3.key', UNDO).up() as gateway, gateway.client() as s3:
            for export, stamps in self.facts['Disks']['Cluster'].items():
                with nbd.attach(export) as disk:
                    c.equal(f'{export} has its blocks', stamps_of(disk), stamps)
            c.equal('requests to S3 whose responses lack something',
                    [x['Request'] for x in self.facts['S3']['Cluster'] if not set(x['Facts']) <= set(facts_of(s3, *x['Request']))], [])


class WithTrees(Release):
    """`blob`, `objects` and `disk` are what the last state has."""

    def __init__(self, version, name, blob, objects, disk):
        super().__init__(version, name)
        self.blob, self.objects, self.disk = blob, objects, disk

    def compare(self, c, g):
        c.ok('the blob', set(g.read(self.facts['Blob'])) == {self.blob})
        with g.s3_gateway().up() as gateway, gateway.client() as s3, g.named_nbd_gateway('b').start() as nbd, nbd.attach('vm') as disk:
            c.ok('the objects', {key: s3.get('photos', key).body for key in s3.keys('photos')} == self.objects)
            c.ok('the disk', disk.read(0, len(self.disk)) == self.disk)
        for source, tree in ('home', self.facts['Trees'][-1]), ('home@monday', self.facts['Snapshot']):
            sums = {name: x['content'] for name, x in tree.items() if x['mode'].startswith('-') and name.isascii() and 'sparse' not in name}
            with g.driven_mount(source) as files:
                c.equal(f'the files of {source}', {name: hashlib.sha256(files.read_file(name)).hexdigest() for name in sums}, sums)


class Killed(Release):
    def compare(self, c, g):
        state = killed_site.LAST_STATE
        c.ok('the blobs', all(g.read(fid) == [f'blob {state} ' * 2000] * 3 for fid in self.facts['Blobs']))
        with g.s3_gateway().up() as gateway, gateway.client() as s3, g.named_nbd_gateway('b').start() as nbd, nbd.attach('vm') as disk:
            killed_site.compare_objects(c, s3, self.facts, state)
            c.equal('the disk', disk.read(0, 6), f'disk {state}'.encode())
        killed_site.compare_files(c, g, g.fs_gateway(), self.facts, state)


def feature_version(g):
    return max((node.group().get('Level', 0) for node in g.nodes), default=0)


def format_of_files(g):
    status, output = g.tool('fs info', 'home', '-json', '-timeout=1s')
    return json.loads(output)['Format'] if status == 0 else output


def compare(c, g, release):
    g.settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
    c.equal('the feature version', feature_version(g), LATEST_FEATURE_VERSION)
    with g.fs_gateway().start(UNDO).wait_serving() if release.has_files else contextlib.nullcontext():
        release.compare(c, g)
        if release.has_files:
            c.equal('the format of the file system', format_of_files(g), LATEST_FORMAT)
            c.ok('its check', (result := g.tool('fs check'))[0] == 0, result)


# ---- full disks ----


def the_disk_is_full(c, release):
    """Less than -minFreeSpace is free, so clients can write nothing."""
    with small_disk(DISK_BYTES) as directory, release.site(directory) as g:
        pathlib.Path(directory, 'filler').write_bytes(bytes(shutil.disk_usage(directory).free - FREE_BYTES))
        for node in g.nodes:
            node.options.append(f'-volume.minFreeSpace={2 * FREE_BYTES >> 20}MiB')
        compare(c, g.start(), release)
        c.ok('no blob is accepted', 'fid' not in (assigned := g[0].assign('collection=new')), assigned)


def no_byte_is_free(c, release):
    """The fixtures lack the reserves of a real directory, so not even the masters can write until the operator frees some space."""
    with small_disk(DISK_BYTES) as directory, release.site(directory) as g:
        filler = take_free_space(directory)
        g.start()
        time.sleep(WITHOUT_SPACE_S)
        filler.unlink()
        for node in g.nodes:
            if node.p.poll() is not None:
                c.ok(f'{node} has exited for lack of space', node.p.returncode == 1 and 'space' in node.log_text(), node.log_text()[-500:])
                node.abort().start()
        compare(c, g, release)


# ---- kills ----


def kill_until(g, processes, pattern, is_done):
    """Kills the processes before the first call that matches, then before the second of their next run, and so on.  Returns how often."""
    for nth in range(1, KILLS_MAX):
        env, trace = stopping_at(nth, pattern)
        with contextlib.ExitStack() as stack:
            for process in processes:
                stack.callback(setattr, process, 'env', process.env)
                process.env = {**(process.env or {}), **env}
                stack.callback(process.start().abort)
            g.wait('the step', lambda nth=nth, trace=trace: calls_in(trace) >= nth or is_done())
            if calls_in(trace) < nth:
                return nth - 1
    raise RuntimeError(f'the migration has not ended after {KILLS_MAX} kills')


def each_migration_is_killed(c, release):
    with release.site(temp_dir()) as g:
        kills = kill_until(g, g.nodes, '*; flush */raft/*', lambda: feature_version(g) == LATEST_FEATURE_VERSION)
        c.ok(f'the masters were killed {kills} times', kills > 0)
        g.start().settled()
        if release.has_files:
            gateway = g.fs_gateway()
            gateway.options.append(UNDO)
            kills = kill_until(g, [gateway], '*; send PUT *', lambda: format_of_files(g) == LATEST_FORMAT)
            c.ok(f'the holder was killed {kills} times', kills > 0)
        compare(c, g, release)


def state_text(state):
    return f'state {state} ' * 2000


RELEASES = [OnlyBlobs('0.1.0', '184e384'), WithoutFiles('0.2.0', '0961982d'),
            WithTrees('0.3.0', 'db243ccb', state_text(3), {f'k{i}': state_text(i).encode() for i in range(4)}, state_text(3).encode()),
            WithTrees('0.4.0', '0.4.0', 'blob 2 ' * 2000, {f'key{i}': f'object {i}'.encode() for i in range(3)}, b'disk 2'),
            *(Killed(version, version) for version in ('0.5.0', '0.6.0', '0.7.0', '0.8.0'))]

o = arguments(__doc__)
checks = Checks()
killed_site.KilledSite(o.dfs, '0.8.0').advance_clock(checks)
run_cases(checks, list(itertools.product([the_disk_is_full, no_byte_is_free, each_migration_is_killed], RELEASES)))
checks.done()

"""Checks the fixtures that have the contents of fixtures/released/make_c2cc18f6.py."""
import ast
import json
import os
import pathlib
import time

from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks
from kit.fs import acls
from kit.s3.client import MIB
from kit.system import FIXTURES

LAST_STATE, OFF_S = 2, 3600
LARGE = b'a large object ' * 400000


def compare_objects(c, s3, facts, state):
    objects = {'large': LARGE, **{f'key{i}': f'object {i}'.encode() for i in range(state + 1)}}
    c.ok('the objects', {key: s3.get('photos', key).body for key in s3.keys('photos')} == objects)
    for first in 1000, 4 * MIB - 1000:
        c.ok(f'a range at {first}', s3.get('photos', 'large', {'range': f'bytes={first}-{first + 1999}'}).body == LARGE[first:first + 2000])
    response = s3.get('logs', 'today')
    c.equal('an object has not expired', (response.body, 'x-amz-expiration' in response.headers), (b'it expires', True))
    c.equal('a version is locked', s3.delete('vault', 'contract', versionId=facts['Version']).status, 403)
    c.equal('and is read', s3.get('vault', 'contract').body, b'it is locked')


def compare_files(c, g, fs, facts, state):
    contents = {'shared': b'it has an ACL', 'mail/inbox': b'a message ' * 20000, 'web/state': f'file {state} '.encode() * 2000}
    with g.driven_mount('home') as files:
        c.equal('the files', [name for name, content in contents.items() if files.read_file(name) != content], [])
        for (name, is_default), text in facts['Acls'].items():
            with files.opened(name, os.O_RDONLY):
                c.equal(f'the ACL of {name}', files.get_acl(is_default), acls.encode(text))
    with g.driven_mount('home', 'web') as files:
        c.ok('a key opens its subvolume', files.read_file('state') == contents['web/state'])
    subvolumes = {x['Name']: x for x in json.loads(fs.must('ls', 'home', '-json'))['Subvolumes']}
    c.equal('the usage', {name: x['Bytes'] for name, x in subvolumes.items()}, {'web': 14000, 'mail': 200000})
    c.equal('the quotas', [subvolumes['web'][x] for x in ('QuotaBytes', 'QuotaFiles')], [MIB, 20])


def write_everywhere(c, g, s3, disk):
    g.change(g.new_fid('collection=blobs'), 'new')
    s3.put('logs', 'new', b'new').must()
    disk.write(4096, b'new')
    with g.driven_mount('home') as files:
        files.write_file('new', b'new')
        c.equal('new writes', [s3.get('logs', 'new').body, disk.read(4096, 3), files.read_file('new')], [b'new'] * 3)


def compare(c, g, facts, state, tools):
    for fid in facts['Blobs']:
        c.ok(f'each replica of {fid}', g.read(fid) == [f'blob {state} ' * 2000] * 3)
    with g.s3_gateway().up() as s3, g.fs_gateway().up() as fs, g.named_nbd_gateway('b').start() as nbd, nbd.attach('vm') as disk:
        compare_objects(c, s3.client(), facts, state)
        c.equal('the disk', disk.read(0, 6), f'disk {state}'.encode())
        compare_files(c, g, fs, facts, state)
        write_everywhere(c, g, s3.client(), disk)
        for tool in tools:
            status, output = g.tool(tool)
            c.ok(tool, status == 0, output)
        g.add_point('-verify')
        g.healthy()


class KilledSite:
    """A fixture, and the cases that all such fixtures have."""

    def __init__(self, dfs: str, name: str) -> None:
        self.dfs, self.path = dfs, pathlib.Path(FIXTURES, 'released', name)
        self.facts = ast.literal_eval((self.path / 'facts.txt').read_text())

    def advance_clock(self, checks: Checks) -> None:
        """Makes the fixture an hour old.  Outside the simulation, it skips the script."""
        if not simulation.ACTIVE:
            checks.skip_all('the fixture has the times of the simulation')
        time.sleep(self.facts['Written'] + OFF_S - time.time())

    def copy(self, root: pathlib.Path | None = None) -> FixedSite:
        """Returns a stopped site, by default in a new temporary directory."""
        with simulation.paused():
            unpacked = unpack(self.path)
            return FixedSite(self.dfs, unpacked.rename(root) if root else unpacked)

    def the_cluster_opens_and_the_mirror_continues(self, c: Checks) -> None:
        with self.copy().use_journal_dirs().use_two_disks().start() as g:
            g.settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
            compare(c, g, self.facts, LAST_STATE, ['journal check', 's3 check', 'fs check'])
            c.equal('the nodes stop', g.end(), {})

    def the_first_point_is_restored(self, c: Checks) -> None:
        with self.copy() as g:
            g.start_from_point(self.facts['Points'][0])
            g.mirror.path = g.root / 'new-mirror'
            compare(c, g, self.facts, 0, ['journal check', 's3 check'])  # a drain during the backup has left an orphan

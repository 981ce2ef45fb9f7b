#!/usr/bin/env python3
"""Three nodes with the installed package of the last release, journal directories and a generated key follow docs/upgrading.md, while clients
write and read blobs, S3 objects, a virtual disk, and two mounts of the old release.  The upgrade is abandoned once, after the
first node.  No acknowledged write is lost, and the cluster is administered afterwards.
tier: slow"""
import concurrent.futures
import json
import os
import random
import re
import ssl
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, seed_of
from kit.client import NoResponse, json_of
from kit.manual import commands
from kit.release import commit_of, released_program
from kit.s3 import client as s3
from kit.system import ROOT, temp_dir
from kit.systemd.container import Container, output
from kit.systemd.deployment import INI, Hosts, bring, call, fetch, released_package, released_tree, token_of, write
from kit.wait import wait_for

SOCKET = '/srv/vm1.sock'
JOURNAL = ' -journalDir /var/lib/dfs/journal'
DEPLOYMENT = 'docs/deployment.md'
BLOCK, BLOCKS = 4096, 4096

o = arguments(__doc__)
c = Checks()
if os.geteuid() != 0 or not os.path.exists('/dev/fuse'):
    c.skip_all('containers with systemd need root, and the mount needs FUSE')
try:
    OLD = commit_of(released_program())
except LookupError as why:
    c.skip_all(why)
seed = seed_of('package upgrade')
NEW = commit_of(o.dfs)


class Client:
    """Writes, and reads an earlier write, in turn.  It repeats a request that may fail during a restart, and notes any wrong response.

    A subclass has put(data), which returns the name of what it wrote, and get(name, data).  Both return None to be repeated."""

    def __init__(self):
        self.rng, self.written, self.wrong, self.over = random.Random(f'{seed} {type(self).__name__}'), {}, [], threading.Event()
        self.writes = self.repeats = self.longest_s = 0
        self.running = pool.submit(self.run)

    def insist(self, request, *words):
        def once():
            result = request(*words)
            self.repeats += result is None
            return result
        began = time.monotonic()
        result = wait_for(f'{request.__name__} of {type(self).__name__}', once)
        self.longest_s = max(self.longest_s, time.monotonic() - began)
        return result

    def run(self):
        while not self.over.wait(0.05):
            data = self.rng.randbytes(self.size())
            self.written[self.insist(self.put, data)] = data
            self.writes += 1
            self.insist(self.get, *self.rng.choice(list(self.written.items())))

    def size(self):
        return self.rng.randint(1, self.rng.choice([2000, 20000, 200000]))

    def judge(self, name, is_right, response):
        if not is_right:
            self.wrong.append((name, repr(response)[:200]))
        return True

    def goes_on(self):
        before = self.writes
        wait_for(f'more writes of {type(self).__name__}', lambda: self.writes >= before + 10 or self.running.done())
        if self.running.done():
            self.running.result()

    def verify(self):
        self.running.result()
        for item in self.written.items():
            self.insist(self.get, *item)
        name = type(self).__name__
        print(f'{name}: {self.writes} writes, {self.repeats} requests repeated, longest wait {self.longest_s:.1f} s')
        c.equal(f'{name}: every read returned the last acknowledged write', self.wrong, [])


class Files(Client):
    def put(self, data):
        return write(self.rng.choice(nodes), data) or None

    def get(self, fid, data):
        status, headers, body = fetch(self.rng.choice(nodes), fid, self.rng.randrange(3))
        if status == 0 or status >= 500 or headers.get('x-dfs-reason') == 'volume':
            return None
        return self.judge(fid, (status, body) == (200, data), (status, body))


class Objects(Client):
    """A write is repeated under a new name, because the failed one may take effect later."""

    def request(self, method, name, body=b''):
        try:
            response = self.rng.choice(gateways).request(method, 'photos', name, body)
        except NoResponse:
            return None
        return None if response.status == 503 else response

    def put(self, data):
        name = self.rng.randbytes(8).hex()
        return (response := self.request('PUT', name, data)) and response.must() and name

    def get(self, name, data):
        return (response := self.request('GET', name)) and self.judge(name, (response.status, response.body) == (200, data), response)


class Disk(Client):
    """Like QEMU, it reconnects and repeats its request.  An I/O error ends it."""
    connection, export, block = None, 'vm1', None

    def size(self):
        self.block = self.rng.randrange(1, BLOCKS)
        return BLOCK

    def request(self, *request, **more):
        try:
            self.connection = self.connection or nbd.Client(str(first.path(SOCKET)), self.export)
            return self.connection.must(*request, **more) or True
        except (ConnectionError, FileNotFoundError, nbd.Rejected):
            if self.connection:
                self.connection.close()
            self.connection = None
            return None

    def put(self, data):
        return self.request(nbd.WRITE, self.block * BLOCK, data=data) and self.block

    def get(self, block, data):
        return (found := self.request(nbd.READ, block * BLOCK, BLOCK)) and self.judge(block, found == data, found)


class Mounts(Client):
    """Writes on one mount and reads on either.  No call may fail."""

    def path(self, name):
        return self.rng.choice(nodes[:2]).path(f'/mnt/team/{name}')

    def put(self, data):
        name = f'file{self.rng.randrange(100)}'
        self.path(name).write_bytes(data)
        return name

    def get(self, name, data):
        found = self.path(name).read_bytes()
        return self.judge(name, found == data, found)


def running(node):
    return node.type(f'/proc/{node.show("MainPID")}/exe version').split()[-1]


def level():
    return wait_for('the feature version', lambda: json_of(call(f'{first.host}:9333', '/vol/sets')[2]).get('Level'))


def released_step(heading, position=0):
    """The cluster is set up by the manual of its release."""
    return commands(DEPLOYMENT, heading, position, released_tree())


def install(node):
    bring(node, old_package.result())
    node.type('apt-get install -y ./dfs_*.deb')


def admit_this_script(node):
    node.type(f'sed -i "s/^whiteList = .*/&,10.0.0.1/" {INI}; systemctl reload dfs-server')


def mount_team():
    first.type('dfs umount /mnt; dfs fs key new team')
    key_text = first.type('cat team.key')
    for node in nodes[:2]:
        node.path('/etc/dfs/team.key').touch(0o600)
        node.path('/etc/dfs/team.key').write_text(key_text + '\n')
        node.type(released_step('Mount a file system'))


def set_up():
    """Returns the key of the S3 client."""
    list(pool.map(install, nodes))
    init, join, _ = (line.partition('#')[0] for line in released_step('Set up three nodes').splitlines())
    token = token_of(first.type(init + JOURNAL))
    for node in nodes[1:]:
        node.type(join.replace('TOKEN', token) + JOURNAL)
    list(pool.map(admit_this_script, nodes))
    first.type(released_step('Create a bucket, a file system and a disk').replace('modprobe nbd', '').rstrip() + ' -socket vm1.sock')
    wait_for('three replicas', lambda: '3 verified replicas' in first.attempt('dfs status')[1])
    mount_team()
    c.equal('the old release runs', [running(node) for node in nodes], [OLD] * 3)
    return s3.Key(*first.type('. ./app.env; echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY').split())


def under_load(node, script):
    node.type(script)
    for client in clients:
        client.goes_on()


def change_package(node, package, script, release):
    options = node.path(INI).read_text()
    bring(node, package.result())
    under_load(node, script)
    c.equal(f'{node.host} runs {release}, with its dfs.ini and intact files',
            (running(node), node.path(INI).read_text(), node.type('dpkg --verify dfs')), (release, options, ''))


def upgrade():
    script = commands('docs/upgrading.md', 'Upgrade a cluster')
    under_load(first, 'true')
    change_package(first, new_package, script, NEW)
    change_package(first, old_package, commands('docs/upgrading.md', 'Abandon an upgrade'), OLD)
    for node in nodes:
        change_package(node, new_package, script, NEW)
    under_load(first, commands('docs/upgrading.md', 'Upgrade a cluster', 1))
    c.equal('the feature version', level(), 12)
    c.equal('nodes without volumes in their journal directories',
            [node.host for node in nodes if not any(node.path('/var/lib/dfs/journal').glob('*.dat'))], [])


def administer():
    c.equal('one release', re.findall(r'"Commit": ?"(.*?)"', first.type('dfs node ls -json')), [NEW] * 6)
    status = json.loads(first.type('until dfs status >/dev/null; do sleep 1; done; dfs status -json'))
    c.equal('no note about versions', [f for f in status['Findings'] if f['Kind'] == 'versions'], [])
    first.type('dfs fs create team/project -quota 1g; dfs fs snapshot team/project@first; dfs fs check team')
    c.equal('a mount with a key', first.type('umount /mnt/team; mount /mnt/team; cat /mnt/team/h.txt'), 'hello')
    first.type('dfs s3 bucket site -fs team/project')
    first.type('dfs s3 role new tables -trust app; dfs backup backup -keep 1d; dfs s3 check')
    disk.connection.disconnect()
    first.type('dfs nbd detach vm1 -socket vm1.sock; dfs nbd rename vm1 web1; dfs nbd rm web1; dfs undo nbd://web1')
    first.type('dfs nbd key new web1; dfs nbd attach web1 -keyFile web1.key -socket vm1.sock -wait 90s')
    disk.connection, disk.export = None, 'web1'


with Hosts() as network:
    pool = concurrent.futures.ThreadPoolExecutor(5)
    released_tree()
    old_package = pool.submit(released_package)
    new_package = pool.submit(output, 'conf/package/build-deb.sh', o.dfs, temp_dir(), cwd=ROOT)
    first, *_ = nodes = [Container(network) for _ in range(3)]
    key = set_up()
    trust = ssl.create_default_context(cafile=first.path('/srv/ca.crt'))
    gateways = [s3.Client(f'{node.host}:8333', key, trust) for node in nodes]
    *_, disk = clients = [Files(), Objects(), Mounts(), Disk()]
    try:
        upgrade()
    finally:
        for client in clients:
            client.over.set()
    concurrent.futures.wait([client.running for client in clients])
    administer()
    for client in clients:
        client.verify()
    for node in nodes[:2]:
        node.type('umount /mnt/team')
    disk.connection.disconnect()
    first.type('dfs nbd detach web1 -socket vm1.sock')
c.done()

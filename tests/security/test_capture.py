#!/usr/bin/env python3
"""Captures all that three nodes, a mount and an administrator's host send to each other, and searches it for secrets, names and content.
tier: slow
sim: yes"""
import contextlib
import json
import os
import pathlib
import re
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import client, nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import DrivenMount
from kit.grpc_client import MASTER, VOLUME, Code, Peer
from kit.keys import proof
from kit.network import Simulated, make_network
from kit.s3.servers import S3Cluster
from kit.security.deployment import keyed
from kit.security.machines import NO_LOCAL_KEY, key_of, key_path, public_key_of, write_dfs_key
from kit.system import run, temp_dir
from kit.vdisk.relay import Key

CONTENT = {'object': b'OBJECT-CONTENT--', 'file': b'FILE-CONTENT----', 'disk': b'DISK-CONTENT----'}
NAMES = {'object name': b'payroll-object', 'file name': b'payroll-file'}
BLOB = b'BLOB-CONTENT----'
PROOFS = {'proof in HTTP': b'x-dfs-proof', 'proof in gRPC': bytes.fromhex('f2b492a16aec39e5')}  # the same in the Huffman code of HPACK

o = arguments(__doc__)
checks = Checks()


class Site(S3Cluster):
    """Every host is a site of its own.  The script is in none, so what it sends as a client is not captured."""

    def __init__(self, network, generates, options):
        self.network, self.capture = network, pathlib.Path(temp_dir(), 'capture')
        self.capture.touch()
        simulation.control.sim_capture(bytes(self.capture))
        super().__init__(o.dfs, ['-fs', '-s3.partitions=1', *options], NO_LOCAL_KEY)
        self.admin_env = {'SIM_HOST': self.new_host(), **NO_LOCAL_KEY}
        self.key, secrets = generates and os.urandom(32), [os.urandom(32) for _ in self.nodes]
        self.known = [(n.full, public_key_of(secret)) for n, secret in zip(self.nodes, secrets)] if generates else []
        for node, secret in zip(self.nodes, secrets if generates else []):
            write_dfs_key(key_path(node), [self.key], self.known, secret=secret, role='master')
        self.admin_env |= self.machine_env()

    def machine_env(self):
        """The environment of a further machine that has the key."""
        path = os.path.join(temp_dir(), 'dfs.key')
        if self.key:
            write_dfs_key(path, [self.key], self.known)
        return {'DFS_KEY_PATH': path if self.key else 'none'}

    def serves_files(self):
        return run([o.dfs, 'fs', 'ls', '-master=' + self.masters], env=self.admin_env)[0] == 0

    def new_host(self):
        host = self.network.new_host()
        simulation.control.sim_set_site(host.encode(), self.network.hosts)
        return host

    def add(self, host=None, kind=None):
        node = super().add(self.new_host())
        self.network.connect(node)
        return node

    def admin(self, *words, arguments=()):
        status, output = run([o.dfs, *words, '-master=' + self.masters, *arguments], env=self.admin_env)
        if status != 0:
            raise RuntimeError(f'dfs {words} exited with {status}: {output}')
        return output

    def upload(self, replication):
        path = pathlib.Path(temp_dir(), 'blob.jpg')  # which is not compressed
        path.write_bytes(BLOB)
        self.admin('upload', f'-replication={replication}', arguments=[str(path)])

    def start_client(self, process):
        process.host = self.new_host()
        self.network.connect(process)
        self.extras.append(process)
        return process

    def found(self, markers):
        captured = self.capture.read_bytes()
        return {what for what, marker in markers.items() if marker in captured}


def use_everything(c, s, options):
    """Returns the secrets that it has created."""
    s.wait('the file system gateways', s.serves_files)
    s.admin('fs', 'create', 'home')
    s.admin('nbd', 'create', 'vm', '-size=64m')
    secret = re.search(r'AWS_SECRET_ACCESS_KEY=(\S+)', s.admin('s3', 'key', 'new', 'app'))[1]
    disk_secret = re.search(r'[0-9a-f]{32,}', s.admin('nbd', 'key', 'new', 'vm', '-psk'))[0]
    s.admin('nbd', 'key', 'ls')
    s[0].client().create_bucket('box')
    for node in s.nodes:
        for size in 4, 40000:
            node.client().put('box', f'{NAMES["object name"].decode()}{size}', CONTENT['object'] * size).must()
    c.ok('an object is read', s[1].client().get('box', NAMES['object name'].decode() + '40000').body == CONTENT['object'] * 40000)
    key_file = os.path.join(temp_dir(), 'home.key')
    s.admin('fs', 'key', 'new', 'home', '-keyFile=' + key_file)
    mount = s.start_client(DrivenMount(s, 'home', {'MOUNT_KEY_FILE': key_file}))
    mount.up()
    calls = mount.connect()
    for size in 4, 12000:
        with calls.opened(f'{NAMES["file name"].decode()}{size}', os.O_WRONLY | os.O_CREAT):
            calls.write(CONTENT['file'] * size)
            calls.fsync()
    s.admin('fs', 'check', 'home')
    disk = s.start_client(nbd.Gateway(o.dfs, s.masters, options, s.machine_env())).start().attach('vm')
    for size in 256, 65536:
        disk.write(0, CONTENT['disk'] * size)
        disk.flush()
    return {'S3 secret': secret.encode(), 'key of a disk': disk_secret.encode()}


@contextlib.contextmanager
def site(key, options=()):
    with make_network() as network, keyed(o.dfs, network) if key == 'configured' else contextlib.nullcontext():
        with Site(network, key == 'generated', options).up() as s:
            yield s


def the_key_hides_everything_but_blobs(c, kind):
    with site(kind) as s:
        markers = CONTENT | NAMES | use_everything(c, s, [])
        s.upload('002')
        c.equal('the replicas of a blob are in plain text', s.found({'blob': BLOB}), {'blob'})
        s.admin('backup', os.path.join(temp_dir(), 'backup'))
        c.equal('nothing else is found', s.found(markers), set())


def plain_content_shows_only_content(c):
    with site('generated', ['-plainContent']) as s:
        markers = CONTENT | NAMES | use_everything(c, s, ['-plainContent'])
        c.equal('only content is found', s.found(markers), set(CONTENT))


def plain_content_applies_to_the_writes_of_a_gateway(c):
    with site('generated', ['-plainContent', '-master.defaultReplication=000']) as s:
        s[0].client().create_bucket('box')
        for node in s.nodes:
            node.client().put('box', 'key', CONTENT['object'] * 40000).must()
        c.equal('without a replica or a read', s.found(CONTENT), {'object'})


def early_sends_are_plain_like_others(c):
    with site('generated') as s:
        grant = json.loads(client.ask(s.leader().master, '/dir/assign?replication=002')[2])
        for content in b'the peers become known', BLOB * (1 << 18):
            c.equal('a blob is stored', client.ask(grant['url'], '/' + grant['fid'], 'PUT', content)[0], 201)
        c.ok('the large one is passed on early', client.metric(grant['url'], 'dfs_volume_early_sends_total', {'result': 'completed'}))
        c.equal('in plain text', s.found({'blob': BLOB}), {'blob'})


def without_a_key_everything_is_found(c):
    with site(None, ['-master.generateKey=false']) as s:  # shows that the capture and the search can find every marker
        markers = CONTENT | NAMES | use_everything(c, s, [])
        c.equal('all is found', s.found(markers), set(markers))


def a_server_without_the_key_gets_no_proof(c):
    with site('generated', [f'-master.whiteList={Simulated.NET}0/24']) as s:  # which names that server
        keyless = s.add_server('r1', s.new_host())
        keyless.env = dict(NO_LOCAL_KEY)
        s.network.connect(keyless)
        for host in [n.host for n in s.nodes] + [s.admin_env['SIM_HOST']]:
            simulation.control.sim_set_site(host.encode(), 1)
        s.capture.write_bytes(b'')
        keyless.start()
        s.wait('its registration', lambda: keyless.volume in s.leader().nodes())
        for _ in range(6):
            s.upload('100')
        c.ok('it is listed', keyless.volume in s.admin('node', 'ls'))
        s.admin('ls')
        c.equal('it gets blobs, but no proof', s.found(PROOFS | {'blob': BLOB}), {'blob'})


def a_server_with_a_configured_key_is_told_to_encrypt(c):
    with site('configured') as s:
        late = s.add_server('r1', s.new_host())
        s.network.connect(late)
        late.start()
        s.wait('its registration', lambda: late.volume in s.leader().nodes())
        s.wait('its heartbeats with TLS', lambda: client.metric(late.volume, 'dfs_tls_handshakes_total', {'outcome': 'library'}) >= 3)
        c.ok('it has registered only once', s.leader().log_text().count(f'{late.volume} is up') == 1)


def a_new_gateway_gets_the_keys_of_disks_encrypted(c):
    with site('configured') as s:
        s.admin('nbd', 'create', 'vm', '-size=64m')
        gateway = s.start_client(nbd.Gateway(o.dfs, s.masters, ['-keysOnly'], s.machine_env())).start()
        key = Key(nbd.Disks(o.dfs, s.masters, env=s.admin_env), 'vm')
        gateway.restart()
        with key.relay('vm', [gateway]).start() as relay:
            c.equal('the key opens the disk', relay.connect().read(0, 4), bytes(4))
        c.equal('and is not found', s.found({'key': key.psk.partition(':')[2].encode()}), set())


def a_proof_in_plain_text_does_not_count(c):
    with site('generated') as s:
        master, target = s.leader().master, '/cluster/key?action=status'
        status, _, body = client.ask(master, target, 'POST', b'', proof(s.key.hex(), master, 'POST', target))
        c.ok('it is rejected', status == 401 and b'only with TLS' in body, body)


def the_key_admits_uploads_without_an_id(c):
    with site('generated', [f'-whiteList={Simulated.NET}1']) as s:  # only this script
        paths = [pathlib.Path(temp_dir(), f'{i}.jpg') for i in range(30)]
        for path in paths:
            path.write_bytes(BLOB)
        s.admin('upload', arguments=map(str, paths))
        c.ok('they are made in plain text', s.found({'upload': b' /submit'}))
        c.equal('and none is rejected', s.found({'rejection': b'only with TLS'}), set())


def a_captured_internal_key_passes_no_allowlist(c):
    with site('generated', [f'-whiteList={Simulated.NET}1']) as s:
        s.upload('002')
        key = re.search(rb'X-Dfs-Cluster-Key: (\w+)', s.capture.read_bytes())[1].decode()
        grant = json.loads(client.ask(s.leader().master, '/dir/assign')[2])
        node = next(n for n in s.nodes if n.volume == grant['url'])
        node.end()
        node.options = [*(x for x in node.options if not x.startswith('-whiteList')), '-whiteList=127.0.0.1']
        node.start()
        s.wait('its registration, which brings it that key', lambda: client.ask(node.volume, '/readyz')[0] == 200)
        s.upload('002')
        c.equal('the members still write, and a stranger does not',
                client.ask(node.volume, '/' + grant['fid'], 'PUT', BLOB, {'X-Dfs-Cluster-Key': key})[0], 401)
        for port, path in (node.vgrpc, VOLUME + 'VolumeServerStatus'), (node.grpc, MASTER + 'VolumeList'):
            with Peer(f'{node.host}:{port}') as peer:
                c.equal(f'nor may it call {path}', peer.code(path, metadata=[('x-dfs-cluster-key', key)]), Code.PERMISSION_DENIED)


def a_rotation_fails_no_request(c):
    with site('generated') as s:
        s[0].client().create_bucket('box')
        s.admin_env['DFS_KEY_PATH'] = key_path(s[0])  # only a listed machine gets the new key
        registrations, outputs = [n.log_text().count(' is up: ') for n in s.nodes], []
        rotation = threading.Thread(target=lambda: outputs.append(s.admin('key', 'rotate')))
        rotation.start()
        statuses = set()
        while rotation.is_alive():
            statuses |= {n.client().put('box', 'key', CONTENT['object']).status for n in s.nodes}
            time.sleep(0.1)
        s.holds(lambda: statuses.update(n.client().put('box', 'key', CONTENT['object']).status for n in s.nodes) or True, 3)
        c.equal('the command and all puts succeed', (len(outputs), statuses), (1, {200}))
        c.ok('the old key is dropped', all(s.key not in key_of(n).keys for n in s.nodes))
        c.ok('the heartbeats have left their old connections',
             all(n.log_text().count(' is up: ') >= before + len(s.nodes) for n, before in zip(s.nodes, registrations)))
        c.equal('nothing is found', s.found(CONTENT), set())


run_cases(checks, [(the_key_hides_everything_but_blobs, 'generated'), (the_key_hides_everything_but_blobs, 'configured'),
                   plain_content_shows_only_content, plain_content_applies_to_the_writes_of_a_gateway, early_sends_are_plain_like_others,
                   without_a_key_everything_is_found, a_server_without_the_key_gets_no_proof,
                   a_server_with_a_configured_key_is_told_to_encrypt, a_proof_in_plain_text_does_not_count,
                   a_new_gateway_gets_the_keys_of_disks_encrypted, the_key_admits_uploads_without_an_id,
                   a_captured_internal_key_passes_no_allowlist, a_rotation_fails_no_request])
checks.done()

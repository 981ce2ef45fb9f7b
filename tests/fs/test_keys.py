#!/usr/bin/env python3
"""Mounts that have only the key of one file system, in a cluster with a cluster key, tokens, an allowlist and mutual TLS.
scale: asan"""
import concurrent.futures
import errno
import fcntl
import json
import os
import pathlib
import random
import re
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.fs import peer, trees
from kit.fs.mounts import Mount, error_of, isolate, mount_point, opened, table_entry
from kit.fs.servers import FsGateway
from kit.release import released_program
from kit.system import free_port, large_output, run, temp_dir
from kit.tcp_proxy import TcpProxy
from kit.tokens import KEYS, certificates, cluster_key, write_private, write_toml
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('keys'))
secrets = temp_dir()
SECURITY = '-security=' + write_toml(secrets, {**KEYS, **cluster_key(secrets), **certificates(secrets, https=True)})
ROOT = 1 << 24
EINVAL, EREADONLY, EDENIED, EUNSUPPORTED, EPROTO, ESTALE = -1, -8, -24, -21, -20, -22  # needle/err.h


class Gateway(FsGateway):
    def fs(self, *words):
        return super().fs(*words, SECURITY)


class FsCluster(ReplicaCluster):
    """Its first gateway is `admin`."""

    def __init__(self, gateways=1, servers=1):
        super().__init__(o.dfs, servers=servers, master_options=[SECURITY], server_options=[SECURITY])
        self.extras = [Gateway(o.dfs, self.masters, [SECURITY], name=f'g{i}') for i in range(gateways)]
        self.admin = self.extras[0]

    def up(self):
        self.start()
        for gateway in self.extras:
            gateway.up()
        return self

    def dfs_run(self, *words):
        return run([o.dfs, *words, '-master=' + self.masters, SECURITY], PATIENCE_S)

    def new_key(self, name, *options):
        path = os.path.join(temp_dir(), 'key')
        self.admin.must('key', 'new', name, '-keyFile=' + path, *options)
        return path

    def mount(self, source, key=None):
        return Mount(self, source, ['-keyFile=' + key if key else SECURITY])

    def holder(self, partition):
        def holds(gateway):
            events = re.findall(rf"(now holds|has released|has lost) the partition 'fs/{partition}'", gateway.last_log_text())
            return gateway.running and not gateway.frozen and events[-1:] == ['now holds']
        return self.wait('a holder', lambda: next(filter(holds, self.extras), None))


def id_of(key):
    return re.search(r'id = (\w+)', pathlib.Path(key).read_text())[1]


def edited(key, pattern, replacement):
    return write_private(os.path.join(temp_dir(), 'key'), re.sub(pattern, replacement, pathlib.Path(key).read_text()))


def connected_ports(process):
    return {x.remote_port for x in process.tcp_sockets()}


def check(gateway):
    return json.loads(gateway.fs('check', '-json')[1])


def keys_of(name):
    return json.loads(site.admin.must('key', 'ls', name, '-json'))['Keys']


def same(c, what, mount, expected):
    c.equal(what, trees.differences(mount, expected, ignored=()), [])


def a_key_is_enough_to_mount(c):
    key = site.new_key(site.admin.create('home'))
    c.equal('its file is private', os.stat(key).st_mode & 0o777, 0o600)
    with site.mount('home', key) as a, site.mount('home') as b:
        trees.build(a / 'top', rng, large_bytes=9000000)
        c.ok('the root is updated', eventually(lambda: os.stat(b).st_nlink == 3))  # The kernel caches its attributes for a second.
        same(c, "a mount with the cluster's keys reads its files", b, trees.describe(a))
        trees.build(b / 'other', rng, large_bytes=5000000)
        c.ok('and the reverse', eventually(lambda: not trees.differences(a, trees.describe(b), ignored=())))
        c.equal('it talks only to the gateway', connected_ports(a), {site.admin.peer_port})
        c.equal('it is listed', [(x['Id'], x['ReadOnly'], x['Clients']) for x in keys_of('home')], [(id_of(key), False, 1)])
        content, needles = bytearray(1 << 20), check(site.admin)['Needles']
        with opened(a / 'fragmented') as fd:
            for offset in range(0, 12 * 4096, 4096):
                content[offset:] = rng.randbytes(len(content) - offset)
                os.pwrite(fd, content[offset:], offset)
                os.fsync(fd)
            c.ok('it cleans a file', eventually(lambda: check(site.admin)['Needles'] < needles + 12))
        c.ok('which stays the same', (b / 'fragmented').read_bytes() == content)
    c.ok('the check is clean', (report := check(site.admin))['Clean'], report)
    helper, path = pathlib.Path(temp_dir(), 'mount.dfs'), mount_point()
    helper.symlink_to(o.dfs)
    c.equal('as from fstab', run([helper, 'home/top', path, '-o', f'_netdev,keyFile={key}']), (0, ''))
    c.ok('with a directory', 'a' in os.listdir(path) and run(['umount', path])[0] == 0)


def a_read_only_key_and_a_snapshot(c):
    key = site.new_key(site.admin.create('archive'), '-readOnly')
    with site.mount('archive') as admin:
        trees.build(admin / 'top', rng, large_bytes=300000)
        before = trees.describe(admin)
        site.admin.must('snapshot', 'archive@monday')
        with site.mount('archive', key) as m:
            same(c, 'it reads', m, before)
            c.equal('the mount is read-only', ('ro' in table_entry(m.path)['options'], error_of(os.mkdir, m / 'x')), (True, errno.EROFS))
        (admin / 'top/a/300000').write_bytes(rng.randbytes(20000))
        after = trees.describe(admin)
    with site.mount('archive@monday', key) as m:
        same(c, 'the snapshot is as it was', m, before)
        c.equal('statfs works', error_of(os.statvfs, m), 0)
    site.admin.must('rm', 'archive@monday')
    site.admin.must('snapshot', 'archive@monday')
    with site.mount('archive@monday', key) as m:
        same(c, 'a later one of that name is another', m, after)


def a_wrong_key_fails_with_one_line(c):
    key, removed = site.new_key(site.admin.create('mine')), site.new_key('mine')
    site.admin.create('yours')
    site.admin.must('key', 'rm', 'mine', id_of(removed))
    os.chmod(public := edited(key, '^', ''), 0o644)
    for source, file, words in (('yours', key, "is for the file system 'mine'"), ('mine@none', key, 'no snapshot'),
                                ('mine', removed, 'removed'),
                                ('mine', edited(key, r'secret = \w+', 'secret = ' + '0' * 64), 'reject the key'),
                                ('mine', edited(key, r'partition = \d+', 'partition = 200'), 'reject the key'),
                                ('mine', edited(key, r'gateways = .*', 'gateways = 127.0.0.1:1'), 'cannot reach'),
                                ('mine', edited(key, 'secret = ', 'secret = x'), 'damaged'), ('mine', f'{secrets}/cluster.key', 'damaged'),
                                ('mine', edited(key, r'gateways = .*', 'gateways = 127.0.0.1:1,n2'), 'gateways = HOST:PORT'),
                                ('mine', edited(key, r'(?s).*\nid = (\w+)', r'\nid = "\1"'), 'line 2 is invalid'),
                                ('mine', edited(key, r'(?s).*\nid = ', '\n\nid =\u00a0'), 'line 3 is invalid'),
                                ('mine', public, 'chmod 600'), ('mine', key + '.none', "key.none': No such file")):
        status, text = run([o.dfs, 'mount', '-keyFile=' + file, source, mount_point()], PATIENCE_S)
        c.ok(words, status == 1 and words in text and text.count('\n') == 1, text)
    c.equal('bad commands', [site.admin.fs('key', *x)[0] for x in (['new'], ['rm', 'mine', '5'], ['ls', 'mine', '-readOnly'], ['ls', 'none'],
                                                                   ['rm', 'yours', id_of(key)], ['new', 'mine', '-keyFile=' + key],
                                                                   ['new', 'mine', f'-keyFile={key}.none/key'])], [2, 2, 2, 1, 1, 1, 1])
    c.equal('leave no key', len(keys_of('mine')), 1)
    c.ok('a key for loopback says so', 'only on this host' in site.admin.must('key', 'new', 'mine', f'-keyFile={key}.local'))
    status, output = large_output([o.dfs, 'fs', 'key', 'new', 'mine', f'-keyFile={key}.script', '-master=' + site.masters, SECURITY])
    c.equal('but a script reads only the line with the id', (status, output.count(b'\n')), (0, 1))


def removing_a_key_evicts_its_mounts(c):
    key, other = site.new_key(site.admin.create('shared')), site.new_key('shared')
    with site.mount('shared', key) as a, site.mount('shared', other) as b:
        (b / 'data').write_bytes(data := rng.randbytes(50000))
        with opened(a / 'lock') as held, opened(b / 'lock') as wanted, opened(a / 'data', os.O_RDONLY) as reader:
            fcntl.flock(held, fcntl.LOCK_EX)
            site.admin.must('key', 'rm', 'shared', id_of(key))
            c.equal('its lock is free', error_of(fcntl.flock, wanted, fcntl.LOCK_EX | fcntl.LOCK_NB), 0)
            c.equal('it neither changes, opens nor reads',
                    [error_of(os.mkdir, a / 'x'), error_of(open, a / 'data'), error_of(os.read, reader, 9)], [errno.EACCES] * 3)
        c.ok('its log says why', a.says('the key has been removed'))
        c.ok('the other key works', (b / 'data').read_bytes() == data)


class Raw(peer.KeyClient):
    """A registered client."""

    def __init__(self, key):
        super().__init__(key, site.admin)
        self.header = {1: peer.fields_of(self.task({})[1])[2]}
        self.header[2] = self.call({**self.header, 10: peer.REGISTRATION})[12]

    def needle_of(self, name):
        inode = peer.fields_of(self.call({**self.header, 13: {1: ROOT, 2: name}})[4])[1]
        return inode, peer.fields_of(peer.fields_of(self.call({**self.header, 14: {1: inode, 3: 1}})[5])[3])

    def read(self, needle, length=4):
        return self.task({1: 1, 2: needle, 4: length})


def a_key_reaches_nothing_else(c):
    for name in ('left', 'right'):
        with site.mount(site.admin.create(name)) as m:
            (m / 'f').write_bytes(name.encode() * 5000)
    site.admin.must('snapshot', 'left@s')
    key = site.new_key('left')
    left, reader, right = Raw(key), Raw(site.new_key('left', '-readOnly')), Raw(site.new_key('right'))
    (inode, own), (_, foreign) = left.needle_of(b'f'), right.needle_of(b'f')
    c.equal('it reads its own needle', left.read(own), (0, b'left'))
    c.equal('but no other, and nothing beyond it', [left.read(x, n)[0] for x, n in ((foreign, 4), ({**foreign, 6: own[6]}, 4),
                                                                                 ({**own, 2: own[2] + 1}, 4), (own, 30000))], [EINVAL] * 4)
    written = peer.fields_of(right.task({1: 2, 4: 4}, bytes(8))[1])
    c.equal("it commits no other key's needle", left.call({**left.header, 20: {1: inode, 2: written, 3: {2: 4, 3: 1}}})[1], errno.EPERM)
    c.equal('it opens no grant', left.call({**left.header, 28: {1: {1: foreign[1], 2: foreign[2], 3: foreign[3], 4: 1}}})[1], errno.EPERM)
    c.equal('and makes no key', left.call({**left.header, 70: {}})[1], errno.EPERM)
    c.equal('a read-only key writes no needle', reader.task({1: 2, 4: 4}, bytes(8))[0], EREADONLY)
    c.equal('and removes no file', reader.call({**reader.header, 18: {1: ROOT, 2: b'f'}})[1], errno.EROFS)
    c.equal('it is no gateway', [left.send(x, bytes(2))[1] for x in (peer.HEARTBEAT, peer.OFFER, peer.MARK, peer.PING)], [EUNSUPPORTED] * 4)
    c.equal('other pins are no snapshots', left.task({6: b'check:x'})[0], EPROTO)
    snapshot = {1: 3, 6: b's', 7: peer.fields_of(left.task({6: b's'})[1])[7]}
    c.equal('in a snapshot it lists no clients, and reports no open files',
            [peer.fields_of(left.task(snapshot, peer.message({**left.header, **x}))[1])[1] for x in ({54: {}}, {12: {1: inode}})],
            [errno.EPERM] * 2)
    for field, value in (('partition', 0), ('partition', right.partition), ('id', reader.id), ('id', 0), ('version', 1)):
        changed = peer.KeyClient(key, site.admin)
        setattr(changed, field, value)
        c.equal(f'it is rejected with another {field}', changed.send(peer.LOCATE), 403)
    c.equal('it opens a session', left.open_session(), 0)
    site.admin.must('key', 'rm', 'left', id_of(key))
    c.equal('after its removal it does nothing', [left.open_session(), left.read(own)[0], left.task(snapshot)[0]], [EDENIED] * 3)


def few_calls_of_keys_wait_at_a_holder(c):
    """Each would keep its response in memory.  The last of nine full requests finds no room."""
    client, volume_server = Raw(site.new_key(site.admin.create('busy'), '-readOnly')), site.volume_nodes[0]
    register = peer.message({1: client.header[1], 10: peer.REGISTRATION, **peer.RELEASE})
    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        volume_server.freeze()
        requests = [pool.submit(client.send, peer.CALL, register, copies=64) for _ in range(9)]
        first = next(concurrent.futures.as_completed(requests))
        volume_server.thaw()
    c.equal('it must be sent again', first.result()[:2], (peer.RESULT, ESTALE))
    c.ok('later there is room', eventually(lambda: client.send(peer.CALL, register)[1] == 0))


def a_quota_applies_to_a_key(c):
    with site.mount('small', site.new_key(site.admin.create('small', '-quota=1m'))) as m:
        data = rng.randbytes(600000)
        c.equal('the second file', [error_of((m / x).write_bytes, data) for x in 'ab'], [0, errno.EDQUOT])
        (m / 'a').unlink()
        c.ok('fits after a removal', eventually(lambda: error_of((m / 'b').write_bytes, data) == 0) and (m / 'b').read_bytes() == data)


def a_mount_follows_the_holder_and_the_volumes(c):
    with FsCluster(servers=2).up() as s:
        key = s.new_key(s.admin.create('home'))
        with s.mount('home', key) as m, opened(m / 'log') as fd:
            blocks = []

            def append(what):
                blocks.append(rng.randbytes(100000))
                os.write(fd, blocks[-1])
                os.fsync(fd)
                with opened(m / 'log', os.O_RDONLY | os.O_DIRECT) as reader:
                    c.ok(what, os.read(reader, 1 << 20) == b''.join(blocks))
            append('the first write')
            s.extras.append(Gateway(o.dfs, s.masters, [SECURITY], name='later'))
            later = s.extras[-1].up()
            c.ok('the mount learns of a gateway that its key does not name', m.says(f':{later.peer_port}'))
            s.admin.kill()
            append('after the loss of the only gateway of its key')
            s.admin.up()
            frozen = s.holder(1).freeze()
            append('after the holder has frozen')
            frozen.thaw()
            source, target = s.volume_nodes if any(s.volume_nodes[0].dats()) else reversed(s.volume_nodes)
            status, text = s.dfs_run('volume', 'drain', source.volume)
            c.ok('a server is drained', status == 0, text)
            source.kill()
            append('after its volumes have moved')
        c.ok('the check is clean', (report := check(later))['Clean'], report)


def a_mount_leaves_a_holder_that_is_cut_off_from_the_masters(c):
    with FsCluster().up() as s:
        key = s.new_key(s.admin.create('home'))
        s.admin.end()
        proxy = TcpProxy(('127.0.0.1', port := free_port()), ('127.0.0.1', s[0].port))
        s.extras.append(cut := Gateway(o.dfs, f'127.0.0.1:{port}', [SECURITY], name='cut'))
        cut.up()
        with s.mount('home', edited(key, 'gateways = ', f'gateways = 127.0.0.1:{cut.peer_port},')) as m:
            (m / 'before').write_bytes(data := rng.randbytes(50000))
            proxy.break_after(0, silent=True)
            s.admin.start()
            s.wait('the lease to end', lambda: s.admin.fs('info', 'home')[0] == 0)
            (m / 'after').write_bytes(data)
            c.ok('it goes on at the other gateway', (m / 'before').read_bytes() == (m / 'after').read_bytes() == data)


def a_mount_outlasts_a_holder_that_nobody_reaches(c):
    with FsCluster().up() as s:
        key = s.new_key(s.admin.create('home'))
        s.admin.end()
        s.extras.append(hidden := Gateway(o.dfs, s.masters, [SECURITY, '-ip=127.0.0.99', '-ip.bind=127.0.0.1'], name='hidden'))
        hidden.start()
        s.holder(1)
        s.admin.start()
        s.admin.wait_serving()
        with s.mount('home', key) as m:
            c.equal('the mount starts', os.listdir(m / ''), [])
        c.ok('because the other gateway has taken over', s.holder(1) is s.admin)


def mounts_follow_a_new_secret(c):
    with FsCluster(gateways=2).up() as s:
        key = s.new_key(s.admin.create('home'))
        with s.mount('home', key) as a, s.mount('home') as b, opened(a / 'log') as fd:
            fcntl.flock(fd, fcntl.LOCK_EX)
            c.equal('add', s.dfs_run('secret', 'add', 'fs')[0], 0)
            s.admin.must('key', 'renew', 'home', id_of(key), '-keyFile=' + key)
            c.equal('drop', s.dfs_run('secret', 'drop', 'fs', '-force')[0], 0)
            data = rng.randbytes(3000000)
            os.write(fd, data)
            os.fsync(fd)
            c.ok('an open and locked file is still written', (b / 'log').read_bytes() == data)
        with Mount(types.SimpleNamespace(dfs=released_program(), masters=s.masters), 'home', ['-keyFile=' + key]) as old:
            (old / 'copy').write_bytes((old / 'log').read_bytes())
            c.ok('a mount of the last release works with the renewed key', (old / 'copy').read_bytes() == data)


def redirected(key, s):
    return edited(key, 'gateways = .*', f'gateways = 127.0.0.1:{s.admin.peer_port}')


def add_subvolumes(s):
    """Returns the keys of one that stays and of one that is removed."""
    s.admin.create('teams')
    confined = s.new_key(s.admin.create('teams/a', '-quota=1m', '-owner=500:600'), '-squash=all', '-owner=500:600')
    revoked = s.new_key(s.admin.create('teams/b'))
    with s.mount('teams') as m:
        for name in 'ab':
            (m / name / 'f').write_text(name * 50000)
        os.chmod(m / 'a/f', 0o644)
    s.admin.must('rm', 'teams/b')
    return confined, revoked


def use_restored_subvolumes(c, s, confined, revoked):
    with s.mount('teams', confined) as m:
        c.ok('a key is still confined', os.listdir(m) == ['f'] and (m / 'f').read_text() == 'a' * 50000)
        c.equal('and squashed', error_of(os.chmod, m / 'f', 0o666), errno.EPERM)
        c.equal('the quota applies', error_of((m / 'large').write_bytes, bytes(1 << 20)), errno.EDQUOT)
    c.equal('a removal can still be undone', s.dfs_run('undo', 'fs://teams/b')[0], 0)
    with s.mount('teams/b') as m:
        c.ok('with its files', (m / 'f').read_text() == 'b' * 50000)
    c.equal('neither key mounts that one',
            [run([o.dfs, 'mount', '-keyFile=' + x, 'teams/b', mount_point()])[0] for x in (confined, revoked)], [1, 1])
    c.ok('the check after a restore succeeds', (result := s.admin.fs('check', '-repair'))[0] == 0, result)


def keys_survive_a_restore(c):
    directory = temp_dir()
    with FsCluster().up() as s:
        key = s.new_key(s.admin.create('home'))
        with s.mount('home', key) as m:
            trees.build(m / 'top', rng, large_bytes=300000)
            expected = trees.describe(m)
        confined, revoked = add_subvolumes(s)
        subvolumes = s.admin.must('ls', 'teams', '-json')
        c.ok('the backup', (result := s.dfs_run('backup', directory))[0] == 0, result)
    with FsCluster() as s:
        result = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', directory], PATIENCE_S)
        c.ok('the restore', result[0] == 0, result)
        with s.up().mount('home', redirected(key, s)) as m:
            same(c, 'the key mounts the same tree', m, expected)
            c.equal('and writes', error_of((m / 'new').write_bytes, rng.randbytes(50000)), 0)
        c.equal('subvolumes have their states, quotas and usage', s.admin.must('ls', 'teams', '-json'), subvolumes)
        use_restored_subvolumes(c, s, redirected(confined, s), redirected(revoked, s))
        c.equal('the gateway stops', s.admin.end(), 0)


with FsCluster().up() as site:
    run_cases(checks, [a_key_is_enough_to_mount, a_read_only_key_and_a_snapshot, a_wrong_key_fails_with_one_line,
                       removing_a_key_evicts_its_mounts, a_key_reaches_nothing_else, few_calls_of_keys_wait_at_a_holder,
                       a_quota_applies_to_a_key, a_mount_follows_the_holder_and_the_volumes,
                       a_mount_leaves_a_holder_that_is_cut_off_from_the_masters, a_mount_outlasts_a_holder_that_nobody_reaches,
                       mounts_follow_a_new_secret, keys_survive_a_restore])
checks.done()

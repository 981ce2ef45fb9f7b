#!/usr/bin/env python3
"""One DELETE for a run of a journal's needles: which keys it takes, on which replicas, and with which token.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric
from kit.cluster import ReplicaCluster
from kit.dat import key_of, volume_of
from kit.nbd import BLOCK, Disks, Gateway
from kit.system import temp_dir
from kit.tokens import KEYS, WRITE_KEY, ask_signed, bearer, cluster_key, token, write_toml

COUNT = 70

o = arguments(__doc__)
checks = Checks()


class Needles:
    """Consecutive keys in one volume.  Those in `foreign` have another cookie."""

    def __init__(self, s, collection, foreign=()):
        self.s, self.foreign = s, foreign
        self.first, self.primary = s.assign('001', f'collection={collection}&count={COUNT}')
        for i in range(COUNT):
            s.wait('a write', lambda i=i: ask_signed(self.primary.volume, self.fid(i), 'PUT', b'garbage')[0] in (201, 204))

    def fid(self, i):
        cookie = int(self.first[-8:], 16) ^ (i in self.foreign)
        return f'{volume_of(self.first)},{key_of(self.first) + i:016x}{cookie:08x}'

    def delete(self, i, further_keys, covered=65, server=None, query='cm=false'):
        """(status, whether the run is confirmed)"""
        status, headers, _ = ask((server or self.primary).volume, f'/{self.fid(i)}?{query}&furtherKeys={further_keys}', 'DELETE',
                                 headers=bearer(token(WRITE_KEY, self.fid(i), count=covered)))
        return status, 'x-dfs-delete-runs' in headers

    def deleted(self):
        """The same on each replica, or else a list for each."""
        contents = [server.content(volume_of(self.first)) for server in self.s.full(volume_of(self.first))]
        found = [[i for i in range(COUNT) if content.get(key_of(self.first) + i) is None] for content in contents]
        return found[0] if found == [found[0]] * 2 else found


def runs(c):
    directory, without_cluster_key = temp_dir(), temp_dir()
    write_toml(directory, KEYS | {'cluster': cluster_key(directory)['cluster'] | {'optional': True}})  # so the tokens decide
    write_toml(without_cluster_key, KEYS)
    env = {'WEED_CONFIG_DIR': directory}
    with ReplicaCluster(o.dfs, servers=2, env=env).up() as s:
        disks = Disks(o.dfs, s.masters, env=env)
        disks.create('vm', replication='001')
        with Gateway(o.dfs, s.masters, env={'WEED_CONFIG_DIR': without_cluster_key}).start() as gateway, gateway.attach('vm') as disk:
            disk.write_many(0, b'x' * BLOCK, 100, depth=1)
            disks.snapshot('vm@now')
            s.wait("runs with a gateway's own tokens", lambda: metric(s.volume_nodes[0].volume, 'dfs_volume_joined_deletes_total') > 50)

        n = Needles(s, 'files')
        c.equal("a user's files are deleted singly", (n.delete(0, 0b11), n.deleted()), ((202, False), [0]))

        n = Needles(s, 'dfs-log', foreign=[11, 20])
        c.equal('a token must cover the last key', [n.delete(0, 0b101, covered)[0] for covered in (1, 3, None)], [401] * 3)
        c.equal('invalid sets', [n.delete(0, text)[0] for text in ('-1', '1,2', 1 << 64)], [400] * 3)
        last = f'{volume_of(n.first)},{(1 << 64) - 1:016x}{n.first[-8:]}'
        c.ok('a run beyond the last key', ask_signed(n.primary.volume, last, 'DELETE', query='?cm=false&furtherKeys=1')[0] in (400, 401))
        c.equal('none of these deletes anything', n.deleted(), [])

        c.equal('a single delete offers runs', (n.delete(69, 0), n.deleted()), ((202, True), [69]))
        c.equal('a run takes its keys and no others', (n.delete(0, 1 << 63 | 0b101), n.deleted()), ((202, True), [0, 1, 3, 64, 69]))
        c.equal('also if the first is gone', (n.delete(0, 0b10, covered=3), n.deleted()[:4]), ((404, True), [0, 1, 2, 3]))
        c.equal('it leaves a needle with another cookie', (n.delete(10, 0b11), n.deleted()[4:6]), ((202, True), [10, 12]))
        n.foreign, before = [], n.deleted()
        c.equal('and is not confirmed if that is the first', (n.delete(20, 0b11), n.deleted()), ((404, False), before))
        c.equal('nor where it might name manifests', (n.delete(30, 0b1, query='cm=true'), 31 in n.deleted()), ((202, False), False))


run_cases(checks, [runs])
checks.done()

#!/usr/bin/env python3
"""An upgraded cluster without keys gets an optional key, stays open, and is closed by `dfs key enforce`.
tier: slow
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.node import VolumeServer
from kit.release import released_program
from kit.s3.servers import S3Server
from kit.security.founding import Machines, exit_status
from kit.security.machines import NO_LOCAL_KEY, key_of, key_path, machine_id

o = arguments(__doc__)
KEYLESS = '-master.generateKey=false'
INTRODUCTION_S = 30  # by then a leader has heard of all daemons


class Site(Machines):
    def add(self, host='127.0.0.1', kind=None):
        self.made += 1
        return self.enlist(self.nodes, S3Server(self.dfs, self.options, self.env, f'n{self.made}', f'127.0.0.{self.made + 1}'))

    def serve(self):
        for n in self.up().nodes:
            n.wait_serving()
        return self

    def store(self, name):
        with self[0].client() as s3:
            self.wait('an upload', lambda: s3.create_bucket('photos') and s3.put('photos', name, name.encode() * 9000).status == 200)

    def has(self, name):
        with self[-1].client() as s3:
            return self.wait('the object', lambda: s3.get('photos', name).body == name.encode() * 9000)

    def with_optional_key(self):
        """Upgrades a cluster that has only been told to generate no key."""
        for n in self.nodes:
            n.options.append(KEYLESS)
        self.serve().store('old')
        self.end()
        for n in self.nodes:
            n.options.remove(KEYLESS)
        return self.serve().await_keys()

    def await_keys(self):
        self.wait('the key', lambda: all(n.status().get('Security', {}).get('ClusterKeys') for n in self.awake()))
        return self

    def has_no_key(self):
        return self.holds(lambda: not any(n.status().get('Security', {}).get('ClusterKeys') for n in self.awake()), INTRODUCTION_S)


def the_last_release_is_upgraded(c):
    with Site(released_program(), 3, [KEYLESS], '002') as s:
        s.dfs, release = o.dfs, s.dfs
        storage = VolumeServer(release, s.masters, options=['-max=5', '-minFreeSpace=0'], env=NO_LOCAL_KEY, wait=False)
        s.extras.append(storage)
        s.serve().store('old')
        for n in s.nodes:
            n.end()
            n.dfs = o.dfs
            s.serve()
        c.ok('it keeps having no key', s.has_no_key())
        for n in s.nodes:
            n.end()
            n.options.remove(KEYLESS)
            s.serve()
        s.await_keys().wait('the volume server', lambda: s.listed(s[0]) == ['master'] * 3 + ['storage'])
        c.ok('the status is healthy, and says that the cluster is open', 'dfs key enforce' in s.must(None, 'status'))
        s.must(None, 's3', 'key', 'new', 'guest', '-admin')
        s.store('optional')
        s.must(s[0], 'key', 'enforce', storage.volume, '-force')
        c.ok('then it is closed', s.is_closed() and s.on(None, 's3', 'key', 'new', 'other', '-admin')[0] == 1)
        s.store('enforced')
        c.ok('all objects are there', all(s.has(name) for name in ('old', 'optional', 'enforced')))
        s.must(s[0], 'status')
        c.ok('nobody has been restarted or removed', storage.p.poll() is None and len(s.listed(s[0])) == 4)


def the_operator_confirms_the_machines(c):
    with Site(o.dfs, 1).with_optional_key() as s:
        master, key = s[0], s.keys(s[0])['Key']
        own, stranger = (VolumeServer(o.dfs, s.masters, options=['-minFreeSpace=0'], env=NO_LOCAL_KEY, host=f'127.0.0.{i}') for i in (8, 9))
        s.extras += [own, stranger]
        s.wait('their keys', lambda: all((k := key_of(n)) and k.keys for n in (own, stranger)))
        c.equal('the command fails on such a machine', s.on(stranger, 'key', 'enforce', 'all', '-force')[0], 1)
        s.must(None, 's3', 'key', 'new', 'guest', '-admin')
        status, said = s.on(master, 'key', 'enforce')
        c.ok('it lists the machines and the S3 keys, and fails', status == 1 and stranger.volume in said and 'guest' in said, said)
        c.equal('so does a mistyped name', s.on(master, 'key', 'enforce', '127.0.0.80', '-force')[0], 1)
        c.ok('and nothing has changed', s.keys(master)['Optional'])
        s.must(master, 'key', 'enforce', own.host, '-force')
        c.ok('the key is rotated and enforced', s.keys(master)['Key'] != key and s.is_closed())
        c.equal('the stranger exits with', exit_status(stranger), 2)
        c.equal('its key is rejected, and the other one works', [s.on(n, 'token', 'ls')[0] != 0 for n in (stranger, own)], [True, False])
        c.equal('the command can be repeated', s.on(master, 'key', 'enforce')[0], 0)
        s.wait('the record', lambda: os.path.exists(own.data + '/dfs.protection'))
        os.unlink(key_path(own.kill()))
        c.equal('from then on a node needs its file', exit_status(own.start()), 2)


def a_false_master_is_not_kept(c):
    with Site(o.dfs, 1).with_optional_key() as s:
        master = s[0]

        def report(process, machine):
            ask(master.master, f'/cluster/machine/report?process={process}&name=x&master={master.master}&machine={machine}', 'POST')
            return s.listed(master)
        twin, other = machine_id(master) + '1' * 56, os.urandom(32).hex()
        c.ok("a machine with another one's id is not listed", s.holds(lambda: report(1, twin) == ['master'], 3))
        s.wait('its role', lambda: report(2, other) == ['master'] * 2)
        status, said = s.on(master, 'key', 'enforce', '-force')
        c.ok('the key is not enforced', status == 1 and 'dfs node rm' in said and s.keys(master)['Optional'], said)


def nobody_is_cut_off_unasked(c):
    with Site(o.dfs, 1).with_optional_key() as s:
        master = s[0]
        ask(master.master, '/col/policy')
        status, said = s.on(master, 'key', 'enforce')
        c.ok('a caller without the key is named', status == 1 and '127.0.0.1 has called' in said, said)
        storage = VolumeServer(o.dfs, s.masters, options=['-minFreeSpace=0'], env=NO_LOCAL_KEY, host='127.0.0.1')
        s.extras.append(storage)
        s.wait('its listing', lambda: 'storage' in s.listed(master))
        s.must(master, 'collection', 'set', '-all', '-replication=001')
        s.wait("a gateway's volume there", storage.dats)
        status, said = s.on(master, 'key', 'enforce', 'none')
        c.ok('so is a server that has such a volume', status == 1 and f'{storage.volume} would lack the key' in said, said)
        c.equal('with it, no force is needed', s.on(master, 'key', 'enforce', 'all')[0], 0)
        c.ok('the object is there', s.has('old'))


def the_status_fails_after_a_day(c, options, expected):
    with Site(o.dfs, 1, options).with_optional_key() as s:
        c.ok('at first there is only a note', 'still optional' in s.must(None, 'status'))
        s.end()
        time.sleep(86400)
        s.serve().wait('the status', lambda: (r := s.on(None, 'status'))[0] == expected and 'still optional' in r[1] and
                       ('another machine' in r[1]) == bool(expected), explain=lambda: s.on(None, 'status')[1])
        c.ok('which stays', s.holds(lambda: s.on(None, 'status')[0] == expected, 3))
        s.must(s[0], 'key', 'enforce', '-force')
        c.ok('until the key is enforced', 'still optional' not in s.must(s[0], 'status'))


def the_leader_dies_at_the_introduction(c):
    with Site(o.dfs, 3, [KEYLESS]).serve() as s:
        c.ok('the option keeps a cluster without a key', s.has_no_key())
        s.end()
        for n in s.nodes:
            n.options.remove(KEYLESS)
        leader = s.up().leader()
        s.wait('the entry', lambda: leader.status().get('Security', {}).get('ClusterKeys'))
        leader.kill()
        key = s.await_keys().keys(s.leader())['Key']
        c.equal('all get the same key', {s.up().await_keys().keys(n)['Key'] for n in s.nodes}, {key})
        s.must(leader, 'key', 'enforce', '-force')
        c.ok('and enforce it', s.is_closed())


checks = Checks()
run_cases(checks, [the_last_release_is_upgraded, the_operator_confirms_the_machines, a_false_master_is_not_kept, nobody_is_cut_off_unasked,
                   (the_status_fails_after_a_day, [], 0), (the_status_fails_after_a_day, ['-ip.bind=0.0.0.0'], 1),
                   the_leader_dies_at_the_introduction])
checks.done()

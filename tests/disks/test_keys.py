#!/usr/bin/env python3
"""Keys for disks with relays: their scope, removal and rotation, and that the masters and backups keep them.
sim: yes"""
import contextlib
import json
import os
import pathlib
import signal
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway, Registers, Rejected
from kit.node import Server
from kit.system import run, temp_dir
from kit.vdisk.relay import OPT_CLIENT, Key, Relay, client_data
from kit.wait import PATIENCE_S, eventually

OPT_KEY, PAGE = 0x64667302, 64


class Site(contextlib.ExitStack):
    """A server with the disks web-1 and db, and a gateway."""

    def __init__(self, options=('-keysOnly',)):
        super().__init__()
        self.server = Server(o.dfs)
        self.callback(self.server.abort)
        self.disks = Disks(o.dfs, self.server.master)
        for name in 'web-1', 'db':
            self.disks.create(name, '16m')
        self.gateway = self.new_gateway(*options)

    def new_gateway(self, *options):
        return self.enter_context(Gateway(o.dfs, self.server.master, ['-lease=4s', *options]).start())

    def attach(self, key, disk):
        relay = self.enter_context(key.relay(disk)).start()
        return relay, self.enter_context(relay.connect(timeout=300))


def listed(disks):
    return {x['Id']: (x['Disks'], x['ReadOnly']) for x in json.loads(disks.must('key', 'ls', '-json'))['Keys']}


def code_of(client, *option):
    try:
        client.option(*option)
    except Rejected as e:
        return e.code
    return None


def a_key_opens_only_its_disks(c):
    with Site() as s:
        web, exact, reader = Key(s.disks, 'web-*'), Key(s.disks, 'web-'), Key(s.disks, 'web-1', '-readOnly')
        c.equal('they are listed', listed(s.disks), {web.id: ('web-*', False), exact.id: ('web-', False), reader.id: ('web-1', True)})
        c.ok('without their secrets', web.psk.partition(':')[2] not in s.disks.must('key', 'ls') + s.disks.must('key', 'ls', '-json'))
        texts = [web.relay(x).rejection() for x in ('db', 'dc')]
        c.ok('another disk', "only for 'web-*'" in texts[0], texts)
        c.equal('looks the same as one that does not exist', texts[0].replace("'db'", "'dc'"), texts[1])
        c.ok('a name is no prefix', "only for 'web-'" in (text := exact.relay('web-1').rejection()), text)
        c.ok('a client without a key', 'only clients with a key' in s.gateway.rejection('web-1'))
        c.ok('and a relay', '-keyFile' in (text := Relay(o.dfs, 'web-1', [s.gateway]).rejection()), text)
        with s.gateway.connect().greet() as client:
            codes = [code_of(client, *x) for x in ([OPT_KEY], [nbd.OPT_LIST], [OPT_CLIENT, client_data(1, 1)])]
            c.equal('announcing a key opens nothing', codes, [None, nbd.REP_TLS_REQUIRED, nbd.REP_TLS_REQUIRED])
        relay, client = s.attach(web, 'web-1')
        client.write(0, b'one')
        c.ok('a read-only key does not disturb the writer', 'read-only key' in (text := reader.relay('web-1').rejection()), text)
        client.close()
        c.equal('the gateway confirms the end', relay.detach('-force'), (0, "detached 'web-1'\n"))
        relay, client = s.attach(reader, 'web-1')
        c.equal('it reads a free disk', (client.flags & nbd.EXPORT_READ_ONLY, client.read(0, 3)), (nbd.EXPORT_READ_ONLY, b'one'))
        changes = [client.request(nbd.WRITE, 0, data=b'two'), client.request(nbd.TRIM, 0, 4096), client.request(nbd.WRITE_ZEROES, 0, 4096)]
        c.equal('and changes nothing', ([x.error for x in changes], client.read(0, 3)), ([nbd.EPERM] * 3, b'one'))


def bad_input_gets_one_sentence(c):
    with Site() as s:
        key = Key(s.disks, 'db')
        for words in (['new', 'a*b'], ['new', 'db@s'], ['new', '-*'], ['new', ''], ['new', 'x' * 200], ['rm', 'db'], ['ls', '-psk'],
                      ['new', 'db', '-psk', '-keyFile=-']):
            c.equal(f'the command line {words}'[:50], s.disks.run('key', *words)[0], 2)
        c.equal('an unknown id', s.disks.run('key', 'rm', '1' * 16)[0], 1)
        status = s.disks.run('key', 'new', 'db', f'-keyFile={key.file}')[0]
        c.equal('an existing file leaves no key', (status, list(listed(s.disks))), (1, [key.id]))
        file, secret = pathlib.Path(key.file), key.psk.partition(':')[2]
        right = file.read_text()
        for what, old, new, words in [('secret', secret, '0' * 64, 'dfs nbd key new'), ('id', key.id, '1' * 16, 'dfs nbd key new'),
                                      ('kind', 'disks = db', 'partition = 1', 'was not written by')]:
            file.write_text(right.replace(old, new))
            status, text = run(key.relay('db').command('-foreground', '-wait=0'), PATIENCE_S)
            c.ok(f'a wrong {what}', status != 0 and words in text and len(text.splitlines()) == 1 and secret not in text, text)


def a_key_is_rotated_and_removed(c):
    with Site() as s:
        old, other = Key(s.disks, 'web-*'), Key(s.disks, 'db')
        (relay, client), (other_relay, bystander) = s.attach(old, 'web-1'), s.attach(other, 'db')
        client.write(0, b'one')
        new = Key(s.disks, 'web-*')
        os.replace(new.file, old.file)
        old.remove()
        c.ok('the removal closes the connection', eventually(lambda: 'its key was removed' in s.gateway.log_text()))
        c.equal('the relay goes on with the key in its file', client.read(0, 3), b'one')
        new.remove()
        c.ok('without one, it says why it waits', eventually(lambda: f'{new.id} was removed' in relay.log_text(), 120), relay.describe())
        client.submit(nbd.WRITE, 0, data=b'two')
        s.disks.snapshot('web-1@s')
        s.disks.must('export', 'web-1@s', image := temp_dir() + '/image')
        c.equal('and changes nothing', (client.has_input(), pathlib.Path(image).read_bytes()[:3]), (False, b'one'))
        os.replace(Key(s.disks, 'web-1').file, old.file)
        c.equal('until it gets another', (client.reply().error, client.read(0, 3)), (0, b'two'))
        c.ok('other keys keep their connections', bystander.read(0, 1) == bytes(1) and 'has left' not in other_relay.log_text())


def a_reload_needs_a_readable_key(c):
    with Site() as s:
        key = Key(s.disks, 'db')
        relay, client = s.attach(key, 'db')
        for n, (what, spoil) in enumerate({'is open to all': lambda x: os.chmod(x, 0o644), 'is missing': os.unlink}.items(), 1):
            spoil(key.file)
            relay.p.send_signal(signal.SIGHUP)
            c.ok(f'the log says so if the file {what}', eventually(lambda n=n: relay.log_text().count('cannot reload') == n), relay.describe())
            s.gateway.restart()
            client.write(0, b'%d' % n)
            c.equal('and the relay goes on with the key that it has', client.read(0, 1), b'%d' % n)


def a_relay_learns_the_gateways(c):
    with Site(options=()) as s:
        key = Key(s.disks, 'db')
        second = s.new_gateway()
        c.ok('a new key lists both', eventually(lambda: second.label in s.disks.must('key', 'new', 'x', '-keyFile=-')))
        relay, client = s.attach(key, 'db')
        client.write(0, b'one')
        c.ok('clients without a key are rejected', all('attached to the host' in g.rejection('db') for g in (s.gateway, second)))
        with second.connect('web-1') as guest, second.connect().greet() as curious:
            c.equal('but keep the other disks', guest.read(0, 1), bytes(1))
            c.equal('and get no TLS', code_of(curious, nbd.OPT_STARTTLS), nbd.REP_POLICY)
        s.gateway.end()
        c.equal('the relay moves to one that its file lacks', client.read(0, 3), b'one')
        c.ok('which it stores', eventually(lambda: any(second.label in x.read_text() for x in pathlib.Path(key.directory).rglob('gateways-*'))))
        client.close()
        relay.detach('-force')
        c.equal('for its next start', s.attach(key, 'db')[1].read(0, 3), b'one')


def masters_and_backups_keep_the_keys(c):
    backups = {'a plain backup': (temp_dir(), []), 'a recovery point': (temp_dir(), ['-keep=1d'])}
    with ReplicaCluster(o.dfs, servers=1).up() as s, Gateway(o.dfs, s.masters, ['-keysOnly']).start() as gateway:
        disks = Disks(o.dfs, s.masters)
        disks.create('vm', '16m')
        key, removed = Key(disks, 'vm'), Key(disks, 'vm')
        removed.remove()
        for n in range(1, PAGE + 2):  # these come first, so that the key is on the second page
            Registers(s).must('addKey', key_id=f'{n:016x}', key_disks=f'other{n}', key_secret='ab' * 32, key_readOnly='true')
        keys = listed(disks)
        c.equal('a listing has all pages', len(keys), PAGE + 2)
        s[0].end()
        s[0].start()
        s.leader()
        gateway.restart()
        with key.relay('vm').start() as relay, relay.connect() as client:
            client.write(0, b'one')
            c.equal('they outlast restarts', listed(disks), keys)
        for what, (directory, options) in backups.items():
            status, text = run([o.dfs, 'backup', f'-master={s.masters}', *options, directory], PATIENCE_S)
            c.ok(what, status == 0, text)
    for what, (directory, _) in backups.items():
        with ReplicaCluster(o.dfs, servers=1) as s:
            status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', directory], PATIENCE_S)
            c.ok(f'the restore of {what} counts them', status == 0 and f'{len(keys)} keys for disks' in text, text)
            s.up()
            c.equal('and has them', listed(Disks(o.dfs, s.masters)), keys)
            with Gateway(o.dfs, s.masters, ['-keysOnly']).start() as gateway, key.relay('vm', [gateway]).start() as relay:
                c.equal('the old file opens the disk', relay.connect().read(0, 3), b'one')


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [a_key_opens_only_its_disks, bad_input_gets_one_sentence, a_key_is_rotated_and_removed, a_reload_needs_a_readable_key,
                   a_relay_learns_the_gateways, masters_and_backups_keep_the_keys])
checks.done()

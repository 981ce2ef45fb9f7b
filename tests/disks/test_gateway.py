#!/usr/bin/env python3
"""The NBD gateway as a daemon: its options, sockets and limits, when it takes and releases disks, and how it stops.  All gateways
have four loops; most other scripts leave the default.

scale: every
sim: yes"""
import concurrent.futures
import contextlib
import glob
import os
import pathlib
import select
import stat
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.nbd import BLOCK, Client, Disks, ask_registers, with_length
from kit.node import Server
from kit.system import free_port, run, temp_dir
from kit.wait import eventually

MIB = 1 << 20


class Gateway(nbd.Gateway):
    def start(self, *options, wait=True):
        return super().start('-loops=4', *options, wait=wait)


def is_greeted(gateway):
    with gateway.connect() as client:
        try:
            return bool(client.greet())
        except ConnectionError:
            return False


def hold(name, address):
    """Takes a new disk with the longest lease, and returns the fields of that holder's further calls."""
    disks.create(name)
    register = ask_registers(server.master, 'get', name=name)['register']
    own = {'id': register['id'], 'holder': f'{1:016x}', 'version': register.get('version', 0), 'root': register['root']}
    taken = ask_registers(server.master, 'take', epoch=register.get('epoch', 0), address=address, leaseMs=300000, **own)
    return {**own, 'epoch': taken['register']['epoch']}


def options_are_checked(c):
    directory = temp_dir()
    for words, says in [('nbd -listen=0.0.0.0:10809', '-whiteList'), ('nbd -listen=[::]:10809', '-tls'),
                        ('nbd -listen=0.0.0.0:10809 -whiteList=,', 'is not a list'), ('nbd -whiteList=nobody', 'is not a list'),
                        ('server -nbd -nbd.listen=0.0.0.0:10809 -whiteList=127.0.0.1', '-nbd.whiteList'),
                        ('nbd -listen=10809', 'host:port'), ('nbd -lease=1s', '2s to 5m'), ('nbd -tls=none', 'none/'),
                        ('nbd -loops=65', '64'), ('server -lease=5s', 'did you mean -nbd.lease')]:
        status, text = run([o.dfs, 'config', 'check', *words.split()], cwd=directory)
        c.ok(words, status == 2 and says in text, text)
    pathlib.Path(directory, 'dfs.ini').write_text('[common]\ndir = data\nmetricsPort = 9\n[nbd]\nunix = disks.sock\ncacheMB = 5\n'
                                                  'pidFile = nbd.pid\n[volume]\nlogFile = volume.log\n')
    status, text = run([o.dfs, 'config', 'check', 'nbd'], cwd=directory)
    values = dict(line.split()[:2] for line in text.splitlines() if ' restart ' in line)
    c.equal('dfs.ini', (status, [values[x] for x in ('unix', 'listen', 'cacheMB', 'dir', 'metricsPort', 'pidFile', 'logFile')]),
            (0, ['disks.sock', '""', '5', './nbd', '0', 'nbd.pid', '""']))
    status, text = run([o.dfs, 'config', 'check', 'server', '-cacheMB=7'], cwd=directory)
    c.ok("-cacheMB remains the volume server's", status == 0 and 'has no effect' in text, text)
    c.ok("a server does not take the gateway's pid file", 'nbd.pid' not in text, text)


def the_unix_socket_and_the_lock(c):
    disks.create('local')
    with Gateway(o.dfs, server.master, unix=True).start() as gateway, Gateway(o.dfs, server.master, unix=True) as second:
        c.ok('the URI is printed', gateway.says(f'nbd+unix:///NAME?socket={gateway.address}') and gateway.says('reconnect-delay='))
        c.equal('no port is open, and the mode', (gateway.listens(), stat.S_IMODE(os.stat(gateway.address).st_mode)), (False, 0o660))
        pathlib.Path(second.address).write_text('precious')
        for what, option, says in [('a live socket', f'-unix={gateway.address}', 'in use'), ('a file', '-lease=5s', 'in use'),
                                   ('a long path', '-unix=' + 'x' * 200, 'too long'),
                                   ('a used directory', f'-dir={gateway.data}', 'its own -dir')]:
            c.ok(what, second.start(option, wait=False).p.wait() == 1 and second.says(says), second.abort().last_log_text())
        c.equal('the file is intact', pathlib.Path(second.address).read_text(), 'precious')
        with gateway.connect('local') as disk:
            disk.write(0, b'kept')
        with gateway.restart().connect('local') as disk:
            c.equal('a dead socket is replaced', disk.read(0, 4), b'kept')
        c.equal('a stop removes the socket', (gateway.end(), os.path.exists(gateway.address)), (0, False))


def the_allowlist(c):
    for allowed, greeted in ('127.0.0.2', False), ('127.0.0.2,127.0.0.0/31', True):
        with Gateway(o.dfs, server.master, [f'-whiteList={allowed}']).start() as gateway:
            c.equal(allowed, is_greeted(gateway), greeted)


def the_connection_limit(c):
    disks.create('limited')
    with Gateway(o.dfs, server.master, ['-maxConnections=1']).start() as gateway:
        def connect():
            try:
                return gateway.connect('limited')
            except ConnectionError:
                return None
        with gateway.wait('a connection', connect) as disk:
            c.equal('a further connection is closed', (is_greeted(gateway), disk.read(0, 1)), (False, b'\0'))
        c.ok('the slot is free again', eventually(lambda: is_greeted(gateway)))
        with gateway.connect() as silent, gateway.wait('a connection', connect):
            c.ok('a silent client does not keep the slot', len(silent.read_until_closed()) <= 18)


def a_handshake_returns_from_the_loops_of_disks(c):
    disks.create('asked')
    disks.create('chosen')
    with Gateway(o.dfs, server.master, ['-maxConnections=3']).start() as gateway, gateway.connect('asked'):
        def greeted():
            client = gateway.connect()
            with contextlib.suppress(ConnectionError):
                return client.greet()
            return client.close()
        with gateway.wait('a connection', greeted) as silent, gateway.wait('a connection', greeted) as client:
            for x in silent, client:
                x.option(nbd.OPT_INFO, with_length('asked') + bytes(2))
                with contextlib.suppress(nbd.Rejected):
                    x.go('absent')
            client.go('chosen')
            c.equal('it can choose another disk', client.read(0, 1), b'\0')
            c.ok('or lose its slot', eventually(lambda: is_greeted(gateway)) and silent.read_until_closed() == b'')


def the_loops_share_memory_and_cache(c):
    names, content, port = [f'clone{i}' for i in range(4)], os.urandom(MIB), free_port()
    disks.create('golden', 32 * MIB)
    with Gateway(o.dfs, server.master, ['-bufferMB=64', '-cacheMB=8', f'-metricsPort={port}']).start() as gateway:
        def value(name):
            return metric(f'127.0.0.1:{port}', 'dfs_nbd_' + name)

        def use(name):
            with gateway.connect(name) as first, gateway.connect(name) as second:
                first.write(MIB, name.encode())
                return second.read(0, MIB + len(name)) == content + name.encode()

        with gateway.connect('golden') as disk:
            disk.write(0, content)
        disks.snapshot('golden@base')
        for name in names:
            disks.run('clone', 'golden@base', name)
        c.ok('the first clone is read', use(names[0]))
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            c.ok('all are read from the cache', all(pool.map(use, names)) and value('cache_hits_total') >= len(names) * MIB // BLOCK)
        with gateway.connect(names[0]) as stalled, gateway.connect(names[1]) as waiting:
            stalled.submit(nbd.WRITE, 0, 32 * MIB)
            gateway.wait('its buffer', lambda: value('buffer_bytes') == 32 * MIB)
            waiting.submit(nbd.READ, 0, 32 * MIB)
            c.ok('a client on another loop gets the memory of a stalled one', waiting.has_input(waiting.timeout))
            c.ok('which is closed', stalled.read_until_closed() == b'' and gateway.says('the client has stalled'))
        c.equal('a stop releases the disks of all loops', (gateway.end(), {disks.info(x)['Holder'] for x in names}), (0, {''}))


def a_silent_handshake_times_out(c):
    with Gateway(o.dfs, server.master).start() as gateway, gateway.connect().greet() as client:
        client.send(nbd.OPTION_MAGIC)
        c.ok('it is closed', client.read_until_closed() == b'' and gateway.says('did not finish the handshake in time'))


def a_disk_has_one_holder(c):
    disks.create('shared')
    with Gateway(o.dfs, server.master).start() as first, Gateway(o.dfs, server.master).start() as second:
        address = '{}:{}'.format(*first.address)
        with first.connect('shared') as disk:
            c.ok("the second gateway names the holder", address in second.rejection('shared'))
            epoch = disks.info('shared')['Epoch']
            with second.connect().greet() as client:
                client.exports()
                client.option(nbd.OPT_INFO, with_length('shared') + bytes(2))
            disk.write(0, b'first')
            c.equal('the holder was not disturbed', disks.info('shared')['Epoch'], epoch)
        c.ok('an unused disk is released', eventually(lambda: disks.info('shared')['Holder'] == ''))
        with second.connect('shared') as disk:
            c.equal('the second gateway takes it', disk.read(0, 5), b'first')
        second.wait('the release', lambda: disks.run('release', 'shared')[0] == 0)
        c.equal('a gateway that released a disk may take it again', first.rejection('shared'), '')


def a_client_waits_for_a_tool(c):
    tool = hold('busy', 'dfs backup')
    with Gateway(o.dfs, server.master).start() as gateway, gateway.connect().greet() as client:
        client.ask_for('busy')

        def is_rejected():
            assert ask_registers(server.master, 'renew', **tool)['result'] == 'ok'
            return client.poll(select.POLLIN, 0.2)
        gateway.wait('the rejection', is_rejected)
        c.ok('the gateway tries again before it names the tool',
             gateway.log_text().count("cannot serve 'busy'") > 1 and gateway.says('the disk is held by dfs backup'), gateway.describe())


def a_disk_is_not_taken_for_a_client_that_left(c):
    hold('abandoned', 'a silent gateway')
    port = free_port()
    with Gateway(o.dfs, server.master, [f'-metricsPort={port}']).start() as gateway:
        with gateway.connect().greet() as client:
            client.ask_for('abandoned')
            gateway.wait('the opening', lambda: gateway.listens(port) and metric(f'127.0.0.1:{port}', 'dfs_nbd_exports') == 1)
        c.ok('the gateway stops waiting for the lease', eventually(lambda: metric(f'127.0.0.1:{port}', 'dfs_nbd_exports') == 0))


def a_snapshot_waits_for_its_volume(c):
    node = Server(o.dfs)
    Disks(o.dfs, node.master).create('vm')
    Disks(o.dfs, node.master).snapshot('vm@old')
    node.end()
    files = {x: x.replace('/dfs-data', '/absent') + '.away' for x in glob.glob(glob.escape(node.data) + '/dfs-data*')}
    for path, away in files.items():
        os.rename(path, away)
    node.start()
    with Gateway(o.dfs, node.master).start() as gateway, gateway.connect().greet() as client:
        client.ask_for('vm@old')
        c.ok('the client waits, and the log says why', gateway.says("cannot serve 'vm@old'") and not client.has_input())
        node.end()
        for path, away in files.items():
            os.rename(away, path)
        node.start()
        client.receive(10)
        c.equal('the client is served when the volume is back', client.read(0, 1), b'\0')
    node.end()


def a_gateway_starts_before_its_key(c, lead_s):
    """It copies the key of the server, for which it looks ever more rarely."""
    node = Server(o.dfs)
    Disks(o.dfs, node.master).create('vm')
    node.end()
    with Gateway(o.dfs, node.master).start() as gateway:
        time.sleep(lead_s)
        node.start().wait('the master', node.status)
        with gateway.connect().greet() as client:
            client.ask_for('vm')
            client.receive(10)
            c.equal('its first client is served', client.read(0, 1), b'\0')
    node.end()


def a_deposed_gateway_rejects_the_disk(c):
    disks.create('taken')
    with Gateway(o.dfs, server.master, ['-lease=2s']).start() as first, Gateway(o.dfs, server.master).start() as second:
        with first.connect('taken') as outdated:
            first.freeze()
            outdated.submit(nbd.WRITE, 0, data=b'old')
            with second.attach('taken') as disk:
                disk.write(0, b'new')
                first.thaw()
                c.equal('its client gets no reply', outdated.read_until_closed(), b'')
        c.equal('the second gateway stops', second.end(), 0)
        c.ok('the first rejects the released disk', 'dfs nbd migrate taken' in first.rejection('taken'))
        disks.admit('taken', first)
        with first.connect('taken') as disk:
            c.equal('until it is admitted', disk.read(0, 3), b'new')


def a_server_with_a_gateway(c):
    address = '127.0.0.1', free_port()
    node = Server(o.dfs, options=['-nbd', '-nbd.listen={}:{}'.format(*address), '-nbd.cacheMB=4', '-nbd.loops=4', '-stopTimeout=100'])
    own_disks = Disks(o.dfs, node.master)
    own_disks.create('vm')
    c.ok('the URI is printed', node.says('nbd://{}:{}/NAME'.format(*address)))
    with Client(address, 'vm') as disk:
        blocks = {disk.submit(nbd.WRITE, i * BLOCK, data=bytes([i]) * BLOCK): i for i in range(1, 200)}
        replies = [disk.reply()]
        node.p.terminate()
        try:
            while True:
                replies.append(disk.reply())
        except ConnectionError:
            c.equal('a stop sends no error', ({x.error for x in replies}, node.p.wait()), ({0}, 0))
    c.ok('the disk was released first', node.says("released 'vm'"))
    node.abort().start()
    node.wait('the gateway', lambda: node.listens(address[1]))
    with Client(address, 'vm') as disk:
        written = [blocks[x.cookie] for x in replies]
        c.equal('acknowledged writes are kept', [i for i in written if disk.read(i * BLOCK, BLOCK) != bytes([i]) * BLOCK], [])
    c.equal('the server stops again', node.end(), 0)


def the_cluster_is_down(c):
    node = Server(o.dfs)
    Disks(o.dfs, node.master).create('vm')
    node.end()
    with Gateway(o.dfs, node.master, ['-stopTimeout=1']).start() as gateway, gateway.connect().greet() as disk:
        disk.ask_for('vm')
        c.ok('the gateway starts, and its client waits', gateway.says('waits for the cluster') and not disk.has_input())
        node.start()
        disk.receive(10)
        disk.write(0, b'served')
        node.kill()
        c.equal('a held disk needs no master for a handshake', gateway.rejection('vm'), '')
        disk.submit(nbd.WRITE, 0, data=b'stalled')
        c.equal('a stop is bounded, and sends no error', (gateway.end(), disk.read_until_closed()), (0, b''))


o = arguments(__doc__)
checks = Checks()
server = Server(o.dfs)
disks = Disks(o.dfs, server.master)
run_cases(checks, [a_silent_handshake_times_out, a_client_waits_for_a_tool, a_disk_has_one_holder, a_snapshot_waits_for_its_volume,
                   a_disk_is_not_taken_for_a_client_that_left, options_are_checked, the_unix_socket_and_the_lock, the_allowlist,
                   the_connection_limit, a_deposed_gateway_rejects_the_disk, a_server_with_a_gateway, the_cluster_is_down,
                   a_handshake_returns_from_the_loops_of_disks, the_loops_share_memory_and_cache,
                   (a_gateway_starts_before_its_key, 5), (a_gateway_starts_before_its_key, 6)], at_once=6)
checks.equal('the server stops cleanly', server.end(), 0)
checks.done()

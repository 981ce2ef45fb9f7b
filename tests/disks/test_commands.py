#!/usr/bin/env python3
"""The `dfs nbd` commands: their effects, messages and exit statuses, with and without a gateway that holds the disk.
scale: asan
tier: quick
sim: yes"""
import concurrent.futures
import os
import socket
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import SERVER_OPTIONS
from kit.nbd import BLOCK, Client, Disks, Gateway, ask_registers
from kit.node import Node, Server
from kit.system import free_port, run, temp_dir
from kit.vdisk.history import leaked_needles
from kit.wait import eventually, wait_for

o = arguments(__doc__)
MIB = 1 << 20
OPTIONS = ['-volumeSizeLimitMB=64', '-growth.copy1=1', *(x for x in SERVER_OPTIONS if not x.startswith('-loops'))]
server = Server(o.dfs, options=OPTIONS)
disks = Disks(o.dfs, server.master)
gateway = Gateway(o.dfs, server.master).start()


def fails(c, status, phrase, *command):
    got, text = disks.run(*command)
    c.ok(f"`{' '.join(command)[:60]}` exits with {status}", got == status and phrase in text.splitlines()[-1], (got, text))


def at_once(*commands):
    """The sorted exit statuses of commands that run concurrently."""
    with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
        return sorted(status for status, _ in pool.map(lambda command: disks.run(*command), commands))


def names_of(kind, disk):
    return sorted(pin['Name'] for pin in disks.info(disk)[kind])


def invalid_command_lines_are_rejected(c):
    for name in ('', '.a', 'a b', 'a/b', 'a@b', 'a:b', 'ä', 'a' * 101):
        fails(c, 2, 'name', 'create', '-size=1m', name)
    for command in ('nbd', 'info'), ('journal', 'check'):
        status, text = run([o.dfs, *command, f'-master={server.master}', 'a\r\x1b'])
        c.ok(f'`{command[1]}` escapes control characters', status != 0 and "'a%0d%1b'" in text.lower(), text)
    for size in ('0', '1ib', '1gx', '1000', '17t'):
        fails(c, 2, 'size', 'create', f'-size={size}', 'bad')
    for command in (('create', '-size=1m'), ('info',), ('info', 'a', 'b'), ('resize', 'a'), ('resize', 'a', '1x'), ('resize', 'a', '-0'),
                    ('snapshot', 'a'), ('snapshot', 'a@'), ('snapshot', 'a@b@c'), ('rm', 'a@clone:1'), ('rm', '-snapshots', 'a@b'),
                    ('clone', 'a@b'), ('clone', 'a', 'c'), ('clone', 'a@b', 'c@d'), ('release', 'a@b')):
        fails(c, 2, '', *command)
    for command in (('info', 'no'), ('resize', 'no', '1g'), ('release', 'no'), ('rm', 'no'), ('rm', 'no@s'), ('snapshot', 'no@s'),
                    ('clone', 'no@s', 'new')):
        fails(c, 1, "there is no disk 'no'", *command)
    for command in 'check', 'accept':
        status, text = run([o.dfs, 'journal', command, f'-master={server.master}', 'no'])
        c.ok(f'`journal {command}` names an unknown disk', status == 1 and "there is no disk 'no'" in text, text)
    with socket.socket() as closed:
        closed.bind(('127.0.0.1', 0))
        status, text = Disks(o.dfs, f'127.0.0.1:{closed.getsockname()[1]}', ['-timeout=100ms']).run('ls')
    c.ok('a master that does not respond is named', status == 1 and '127.0.0.1' in text, text)


def ls_and_info_use_the_masters_of_the_gateway(c):
    directory = temp_dir()
    with open(directory + '/dfs.ini', 'w') as ini:
        ini.write(f'[nbd]\r\nmaster = {server.master}\r\n')
    status, text = run([o.dfs, 'nbd', 'ls'], cwd=directory)
    c.ok('ls reaches the master in dfs.ini', status == 0, text)
    status, text = run([o.dfs, 'nbd', 'info', 'no'], cwd=directory)
    c.ok('so does info', "there is no disk 'no'" in text, text)


def create_waits_for_a_server_that_is_starting(c):
    node = Node(o.dfs, 'late', 'server', OPTIONS)
    late = Disks(o.dfs, node.master)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        created = pool.submit(late.run, 'create', '-size=16t', 'a' * 100)
        node.start()
        c.equal('the command succeeds', created.result()[0], 0)
    c.equal('the disk is listed', [(d['Name'], d['SizeBytes']) for d in late.ls()['Disks']], [('a' * 100, 16 << 40)])
    node.kill()


def without_a_key_the_admin_port_is_found(c):
    port, nbd_port = free_port(), free_port()
    node = Server(o.dfs, name='admin', options=[*OPTIONS, '-generateKey=false', f'-master.port.admin={port}', '-nbd',
                                                f'-nbd.listen=127.0.0.1:{nbd_port}'])
    c.ok('the ordinary port rejects the calls', 'port.admin' in str(ask_registers(node.master, 'list')))
    for name, master in ('found', node.master), ('named', f'127.0.0.1:{port}'):
        status, text = Disks(o.dfs, master).run('create', '-size=1m', name)
        c.ok(f'a disk is created if the admin port is {name}', status == 0, text)
    with Client(('127.0.0.1', nbd_port), 'found') as disk:
        disk.write(0, b'own')
        c.equal("the server's gateway serves it", disk.read(0, 3), b'own')
    status, text = run([o.dfs, 'backup', f'-master={node.master}', temp_dir()])
    c.ok('the backup has both disks', status == 0 and '2 virtual disks' in text, text)
    node.kill()


def a_disk_only_grows(c):
    disks.create('grow', '1m')
    fails(c, 1, 'already exists', 'create', '-size=2m', 'grow')
    disks.must('resize', 'grow', '2MB')
    with gateway.attach('grow') as disk:
        c.equal('without a holder', disk.size, 2 * MIB)
        disks.must('resize', 'grow', '1GiB')
        disks.must('resize', 'grow', '1g')
        fails(c, 1, 'cannot shrink', 'resize', 'grow', '2m')
    with gateway.attach('grow') as disk:
        c.equal('with a holder', disk.size, 1 << 30)
    c.ok('ls shows the size', any(x.split()[:3] == ['grow', '1.0', 'GiB'] for x in disks.must('ls').splitlines()), disks.must('ls'))
    disks.remove('grow')


def a_disk_in_use_is_not_removed(c):
    disks.create('used')
    with gateway.attach('used') as disk:
        disk.write(0, b'x' * BLOCK)
        holder = disks.info('used')['Holder']
        c.ok('info names the holder', str(gateway.address[1]) in holder and holder in disks.must('info', 'used'), holder)
        fails(c, 1, holder, 'rm', 'used')
        fails(c, 1, holder, 'release', 'used')
        c.equal('the client is not disturbed', disk.read(0, 1), b'x')
    c.equal('rm works right after the last client has left', disks.run('rm', 'used')[0], 0)
    disks.create('used')
    with gateway.attach('used') as disk:
        c.equal('a new disk of that name is empty', disk.read(0, BLOCK), bytes(BLOCK))
    disks.must('release', 'used')
    c.equal('release leaves no holder', disks.info('used')['Holder'], '')
    disks.remove('used')


def a_forced_release_keeps_the_acknowledged_writes(c):
    disks.create('forced')
    with Gateway(o.dfs, server.master, ['-lease=2s']).start() as old, old.attach('forced') as disk:
        disk.write(0, b'kept')
        disks.must('release', '-force', 'forced')
        c.equal('the connection is closed', disk.read_until_closed(), b'')
    with gateway.attach('forced') as disk:
        c.equal('another gateway has the data', disk.read(0, 4), b'kept')
    disks.remove('forced')


def a_snapshot_of_a_busy_disk_has_every_earlier_write(c):
    disks.create('busy')
    acknowledged, stop = [0], threading.Event()

    def write(disk):
        while not stop.wait(0.005):
            disk.write(0, (acknowledged[0] + 1).to_bytes(8, 'big') * (BLOCK // 8))
            acknowledged[0] += 1
    with gateway.attach('busy') as disk, concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write, disk)
        try:
            wait_for('some writes', lambda: acknowledged[0] > 3 or writer.done())
            before = acknowledged[0]
            disks.snapshot('busy@s')
            after = acknowledged[0] + 1
            wait_for('later writes', lambda: acknowledged[0] > after or writer.done())
        finally:
            stop.set()
        writer.result()
    with gateway.attach('busy@s') as snapshot:
        seen = int.from_bytes(snapshot.read(0, 8), 'big')
    c.ok('the snapshot is from the time of the command', before <= seen <= after, (before, seen, after))
    fails(c, 1, 'already exists', 'snapshot', 'busy@s')
    fails(c, 1, "there is no snapshot 'busy@t'", 'rm', 'busy@t')
    fails(c, 1, "there is no snapshot 'busy@t'", 'clone', 'busy@t', 'new')
    fails(c, 1, '-snapshots', 'rm', 'busy')
    fails(c, 1, '-snapshots', 'rm', '-dryRun', 'busy')
    c.ok('a dry run of rm names the disk', "would remove 'busy'" in disks.run('rm', '-snapshots', '-dryRun', 'busy')[1])
    disks.remove('busy', '-snapshots')


def info_explains_the_space_that_snapshots_keep(c):
    disks.create('space')
    with gateway.attach('space') as disk:
        disk.write(0, b'x' * MIB)
        disks.snapshot('space@s')
        c.equal('written blocks are live', disks.info('space')['LiveBytes'], MIB)
        disk.trim(0, MIB)
    disks.must('release', 'space')
    info = disks.info('space')
    c.ok('trimmed blocks are pinned', info['LiveBytes'] == 0 and info['StoredBytes'] < MIB <= info['PinnedBytes'], info)
    c.ok('the text says why', 'trim does not free' in disks.must('info', 'space'), disks.must('info', 'space'))
    disks.remove('space@s')
    c.equal('they go with the snapshot', disks.info('space')['PinnedBytes'], 0)
    disks.remove('space')


def a_clone_outlives_its_parent(c):
    disks.create('parent')
    with gateway.attach('parent') as disk:
        disk.write(0, b'parent')
    disks.snapshot('parent@s')
    disks.clone('parent@s', 'child')
    fails(c, 1, 'already exists', 'clone', 'parent@s', 'child')
    c.equal('each names the other', (disks.info('child')['Parent'], names_of('Clones', 'parent')), ('parent', ['child']))
    parent_id = disks.info('parent')['Id']
    disks.remove('parent', '-snapshots')
    c.ok('the parent is listed as removed', parent_id in [d['Id'] for d in disks.ls()['Removed']], disks.ls())
    with gateway.connect() as client:
        c.ok('the parent is not exported', not [name for name in client.greet().exports() if name.startswith('parent')])
    with gateway.attach('child') as disk:
        c.equal('the clone has its data', disk.read(0, 6), b'parent')
    disks.remove('child')
    c.ok('the parent goes with the clone', parent_id not in [d['Id'] for d in disks.ls()['Removed']], disks.ls())


def commands_may_run_at_once(c):
    c.equal('one create of a name wins', at_once(*[('create', '-size=1m', 'race')] * 3), [0, 1, 1])
    c.equal('one snapshot of a name wins', at_once(*(('snapshot', f'race@{name}') for name in 'aab')), [0, 0, 1])
    c.equal('both snapshots exist', names_of('Snapshots', 'race'), ['a', 'b'])
    c.equal('one clone of a name wins', at_once(('clone', 'race@a', 'twin'), ('clone', 'race@a', 'twin'), ('clone', 'race@b', 'twin')),
            [0, 1, 1])
    c.equal('only the winner has a pin', names_of('Clones', 'race'), ['twin'])
    c.equal('a parent and its clone are removed together', at_once(('rm', '-snapshots', 'race'), ('rm', 'twin')), [0, 0])


checks = Checks()
run_cases(checks, [invalid_command_lines_are_rejected])  # alone, because `rm` of an unknown disk joins in all removals
run_cases(checks, [create_waits_for_a_server_that_is_starting, a_disk_only_grows, a_disk_in_use_is_not_removed,
                   a_forced_release_keeps_the_acknowledged_writes, a_snapshot_of_a_busy_disk_has_every_earlier_write,
                   info_explains_the_space_that_snapshots_keep, a_clone_outlives_its_parent, commands_may_run_at_once,
                   ls_and_info_use_the_masters_of_the_gateway, without_a_key_the_admin_port_is_found], at_once=8)
checks.equal('the trash is emptied', disks.trash('purge', '-all')[0], 0)
checks.equal('no disk is left', disks.ls(), {'Disks': [], 'Removed': []})
checks.ok('no needle is left', eventually(lambda: not leaked_needles([server])), leaked_needles([server]))
checks.done()

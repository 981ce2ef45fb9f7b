#!/usr/bin/env python3
"""Stock QEMU and libnbd with a key: what they reach, and how they hold a disk.
tier: slow"""
import contextlib
import json
import os
import pathlib
import select
import shutil
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.system import run, temp_dir
from kit.vdisk.relay import Key
from kit.wait import PATIENCE_S, eventually, wait_for

NOBODY = 65534


@contextlib.contextmanager
def site(*options):
    server = Server(o.dfs)
    disks = Disks(o.dfs, server.master)
    for name in 'web-1', 'db':
        disks.create(name, '16m')
        disks.snapshot(name + '@s')
    with Gateway(o.dfs, server.master, ['-lease=4s', *options]).start() as gateway:
        yield disks, gateway
    server.abort()


def qemu_command(key, gateway, disk, more=''):
    return ['qemu-io', '--object', f'tls-creds-psk,id=k,endpoint=client,dir={key.directory},username={key.id}', '--image-opts',
            'driver=nbd,server.type=inet,server.host={},server.port={},'.format(*gateway.address) + f'export={disk},tls-creds=k{more}']


def qemu(key, gateway, disk, request, *options):
    return run([*qemu_command(key, gateway, disk), *options, '-c', request], PATIENCE_S)[1]


def uri(key, gateway, disk=''):
    return f'nbds://{key.id}@{gateway.label}/{disk}?tls-psk-file={key.directory}/keys.psk'


def nbdinfo(option, *target):
    return run(['nbdinfo', *option.split(), uri(*target)], PATIENCE_S)


def await_keys(gateway, *keys):
    """A gateway does not wait long for slow masters.  test_keys.py shows that a new key otherwise works at once."""
    wait_for('the keys', lambda: all('only for' in qemu(x, gateway, 'none', 'read 0 1') for x in keys))


@contextlib.contextmanager
def guest(*target):
    """Yields a function that tells whether a request of a running QEMU succeeds."""
    process = subprocess.Popen(qemu_command(*target), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0)

    def prompt():
        text = b''
        while not text.endswith(b'qemu-io> '):
            assert select.select([process.stdout], [], [], PATIENCE_S)[0] and (more := process.stdout.read(4096)), text
            text += more
        return text

    def succeeds(request):
        process.stdin.write(request.encode() + b'\n')
        return b'ops/sec' in (text := prompt()) and b'failed' not in text
    try:
        prompt()
        yield succeeds
    finally:
        process.kill()
        process.communicate()


def no_request_reaches_another_disk(c):
    with site('-keysOnly') as (disks, g):
        web, reader = Key(disks, 'web-*'), Key(disks, 'web-1', '-readOnly')
        await_keys(g, web, reader)
        c.ok('QEMU writes its disk', 'wrote' in (text := qemu(web, g, 'web-1', 'write -P 7 0 1m')), text)
        c.ok('and no other', "only for 'web-*'" in (text := qemu(web, g, 'db', 'write 0 4k')), text)
        status, text = run(['nbdcopy', '--connections=4', '--threads=4', uri(web, g, 'web-1'), image := temp_dir() + '/image'], PATIENCE_S)
        c.ok('libnbd reads it over several connections', status == 0 and pathlib.Path(image).read_bytes()[:1 << 20] == b'\7' * (1 << 20), text)
        c.equal('sizes', [nbdinfo('--size', web, g, x)[0] == 0 for x in ('web-1@s', 'db', 'db@s')], [True, False, False])
        c.equal('the listing', [x['export-name'] for x in json.loads(nbdinfo('--list --json', web, g)[1])['exports']], ['web-1', 'web-1@s'])
        c.equal('bases of bitmaps', ['dirty' in (x := nbdinfo(f'--map=qemu:dirty-bitmap:{base}', web, g, 'web-1'))[1] and x[0] == 0
                                     for base in ('s', 'web-1@s', 'db@s')], [True, True, False])
        c.ok('the disk becomes free', eventually(lambda: disks.attachment('web-1')[0] == ''))
        c.ok('a read-only key reads', 'ops/sec' in (text := qemu(reader, g, 'web-1', 'read -P 7 0 4k', '-r')) and 'failed' not in text, text)
        c.ok('and does not write', 'wrote' not in (text := qemu(reader, g, 'web-1', 'write 0 4k')) and 'Permission denied' in text, text)
        pathlib.Path(web.directory, 'keys.psk').write_text(f'{web.id}:{"0" * 64}\n')
        c.ok('a wrong secret', nbdinfo('--size', web, g, 'web-1')[0] != 0)
        c.ok('which the log explains', eventually(lambda: 'its key is wrong' in g.log_text()), g.describe())


def a_guest_holds_its_disk(c):
    with site('-keys') as (disks, g), Gateway(o.dfs, disks.masters, ['-keys', '-lease=4s']).start() as other:
        key, rival = Key(disks, 'db'), Key(disks, 'db')
        for gateway in g, other:
            await_keys(gateway, key, rival)
        with guest(key, g, 'db', ',reconnect-delay=86400') as succeeds:
            c.ok('it writes', succeeds('write -P 1 0 4k'))
            texts = [text for x in (g, other) for text in (x.rejection('db'), qemu(rival, x, 'db', 'write 0 4k'))]
            c.ok('clients with another key or none are rejected', all('attached to the host 127.0.0.1' in x for x in texts), texts)
            g.restart()
            c.ok('a probe with its key', eventually(lambda: nbdinfo('--map', key, g, 'db')[0] == 0))
            c.ok('does not free the disk', 'attached to the host' in (text := qemu(rival, g, 'db', 'write 0 4k')), text)
            c.ok('it reconnects', succeeds('read -P 1 0 4k'))
        disks.must('release', 'db', '-force')
        c.ok('the operator gives the disk to another', 'wrote' in (text := qemu(rival, other, 'db', 'write -P 2 0 4k')), text)
        c.ok('which leaves it', eventually(lambda: disks.attachment('db')[0] == ''))
        c.ok('the first is fenced', eventually(lambda: "dfs nbd migrate db -to '127.0.0.1'" in qemu(key, g, 'db', 'write 0 4k')))
        disks.must('migrate', 'db', '-to=127.0.0.1')
        with guest(key, g, 'db') as succeeds:
            c.ok('until it is admitted', succeeds('read -P 2 0 4k'))
            c.ok('a probe leaves its connection alone', nbdinfo('--map', key, g, 'db')[0] == 0 and succeeds('read 0 4k'))
            key.remove()
            c.ok('the removal of the key ends it', eventually(lambda: not succeeds('read 0 4k')))
        c.ok('and admits no new one', nbdinfo('--size', key, g, 'db')[0] != 0)


def a_guest_migrates(c):
    with site('-keysOnly') as (disks, g), Gateway(o.dfs, disks.masters, ['-keysOnly']).start() as other:
        key, second, stranger = Key(disks, 'db'), Key(disks, 'db'), Key(disks, 'web-*')
        for gateway in g, other:
            await_keys(gateway, key, second, stranger)
        with guest(key, g, 'db', ',reconnect-delay=86400') as source:
            c.ok('the source writes', source('write -P 1 0 4k'))
            disks.must('migrate', 'db', '-to=127.0.0.1')
            c.ok("the admission of a host widens no key's scope", 'only for' in (text := qemu(stranger, other, 'db', 'read 0 1')), text)
            with guest(second, other, 'db', ',reconnect-delay=86400') as target:
                c.ok('the target reads what the source writes', source('write -P 2 0 4k') and target('read -P 2 0 4k'))
                c.ok('and takes the disk', target('write -P 3 0 4k'))
                c.ok('which the source cannot open again', eventually(lambda: 'stop its old guest' in qemu(key, g, 'db', 'write 0 4k')))
                c.ok('nor change', target('read -P 3 0 4k'))


def two_guests_with_one_key_are_not_one_writer(c):
    with site('-keysOnly') as (disks, g):
        key = Key(disks, 'db')
        await_keys(g, key)
        with guest(key, g, 'db') as first:
            c.ok('the first writes', first('write -P 1 0 4k'))
            c.ok('the second cannot', 'not permitted' in (text := qemu(key, g, 'db', 'write 0 4k')), text)
            disks.must('migrate', 'db', '-to=127.0.0.1')
            c.ok('until it is admitted', 'wrote' in (text := qemu(key, g, 'db', 'write 0 4k')), text)
            c.ok('which shuts out the first', not first('write -P 1 0 4k'))


def loopback_admits_whom_the_unix_socket_admits(c):
    if os.geteuid() != 0:
        c.skip('other users', 'it needs root')
        return

    def as_nobody(*argv):
        return run(['setpriv', f'--reuid={NOBODY}', f'--regid={NOBODY}', '--clear-groups', *argv], PATIENCE_S, '/')[1]

    def write():
        return as_nobody('qemu-io', '-f', 'raw', '-c', 'write 0 4k', g.uri('db'))
    with site('-keys') as (disks, g):
        c.ok('another user is told what to do', "add the client's user to that group" in (text := write()), text)
        c.ok('and sees no names', 'web-1' not in (text := as_nobody('nbdinfo', '--list', g.uri())), text)
        key = Key(disks, 'web-1')
        await_keys(g, key)
        key.directory = shutil.copytree(key.directory, temp_dir('/tmp/dfs-'), dirs_exist_ok=True)
        for path in key.directory, key.directory + '/keys.psk':
            os.chown(path, NOBODY, NOBODY)
        c.ok('a key admits that user', 'wrote' in (text := as_nobody(*qemu_command(key, g, 'web-1'), '-c', 'write 0 4k')), text)
        g.restart('-whiteList=127.0.0.1')
        c.ok('the allowlist does not', 'that group' in (text := write()), text)
        g.wrap = ['setpriv', f'--regid={NOBODY}', '--clear-groups']
        g.restart()
        c.ok("the gateway's group does", 'wrote' in (text := write()), text)


def keys_share_a_port_with_certificates(c):
    directory = temp_dir()
    run([o.dfs, 'cert', '127.0.0.1'], cwd=directory)
    for name, target in ('ca-cert.pem', 'ca.crt'), ('client-cert.pem', 'node.crt'), ('client-key.pem', 'node.key'):
        os.symlink(target, f'{directory}/tls/{name}')
    with site(f'-tls={directory}/tls') as (disks, g):
        def certificate_works():
            return run(['nbdinfo', '--size', f'nbds://{g.label}/db?tls-certificates={directory}/tls'], PATIENCE_S)[0] == 0
        key, removed = Key(disks, 'web-1'), Key(disks, 'web-1')
        removed.remove()
        await_keys(g, key)
        c.ok('a certificate opens any disk', certificate_works())
        c.equal('a key its own', [nbdinfo('--size', key, g, x)[0] == 0 for x in ('web-1', 'db')], [True, False])
        c.ok('a removed one none', eventually(lambda: nbdinfo('--size', removed, g, 'web-1')[0] != 0))
        c.ok('as a relay says', 'was removed' in (text := removed.relay('web-1').rejection()), text)
        g.restart('-keysOnly')
        c.ok('with -keysOnly, the key works', eventually(lambda: nbdinfo('--size', key, g, 'web-1')[0] == 0))
        c.ok('and the certificate does not', not certificate_works())


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [no_request_reaches_another_disk, a_guest_holds_its_disk, a_guest_migrates, keys_share_a_port_with_certificates,
                   two_guests_with_one_key_are_not_one_writer, loopback_admits_whom_the_unix_socket_admits])
checks.done()

#!/usr/bin/env python3
"""STARTTLS at the NBD gateway, with certificates from `dfs cert`, on a cluster that has keys, tokens and TLS.

scale: every"""
import os
import pathlib
import socket
import ssl
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway, Rejected, with_length
from kit.node import Server
from kit.system import run, temp_dir

DATA = os.urandom(3 << 20)


def in_new_directory(*commands):
    directory = temp_dir()
    for words in commands:
        status, text = run([o.dfs, *words.split()], cwd=directory)
        assert status == 0, text
    return directory


def context(certificates=None):
    result = ssl.create_default_context(cafile=f'{own}/tls/ca.crt')
    if certificates:
        result.load_cert_chain(f'{certificates}/node.crt', f'{certificates}/node.key')
    return result


def rejection(client, option, data=b''):
    try:
        client.option(option, data)
    except Rejected as e:
        return e.code
    return None


def a_certified_client_is_served(c):
    with gateway.connect('vm', structured=True, tls=context(client_files)) as disk:
        disk.write(1, DATA)
        cookies = {disk.submit(nbd.READ, 1 + at, 1 << 16): at for at in range(0, len(DATA), 1 << 16)}
        replies = [disk.reply() for _ in cookies]
        c.ok('pipelined reads', b''.join(x.data for x in sorted(replies, key=lambda x: cookies[x.cookie])) == DATA)
    with gateway.connect().greet() as client:
        client.start_tls(context(client_files))
        c.equal('a second STARTTLS', rejection(client, nbd.OPT_STARTTLS), nbd.REP_INVALID)
        options = [(nbd.OPT_INFO, with_length('vm') + bytes(2))] * 2 + [(nbd.OPT_EXPORT_NAME, b'vm')]
        client.send(b''.join(nbd.OPTION_MAGIC + struct.pack('>II', kind, len(data)) + data for kind, data in options) +
                    b''.join(struct.pack('>IHHQQI', nbd.REQUEST_MAGIC, 0, *x) for x in [(nbd.READ, 1, 1, 64), (nbd.DISC, 2, 0, 0)]))
        c.ok('the rest of a TLS record follows the client from loop to loop', client.read_until_closed().endswith(DATA[:64]))


def nothing_works_without_tls(c):
    with gateway.connect().greet() as client:
        name = with_length('vm')
        for option, data in [(nbd.OPT_LIST, b''), (nbd.OPT_INFO, name + bytes(2)), (nbd.OPT_GO, name + bytes(2)),
                             (nbd.OPT_STRUCTURED_REPLY, b''), (12345, b'x')]:
            c.equal(f'option {option}', rejection(client, option, data), nbd.REP_TLS_REQUIRED)
        client.send(nbd.OPTION_MAGIC + struct.pack('>I', nbd.OPT_EXPORT_NAME) + name)
        c.equal('an export by name', client.read_until_closed(), b'')
    with gateway.connect().greet() as client:
        client.send(b''.join(nbd.OPTION_MAGIC + struct.pack('>II', option, 0) for option in (nbd.OPT_STARTTLS, nbd.OPT_LIST)))
        client.receive(20)
        c.ok('clear text after STARTTLS is not an option', b'vm' not in client.read_until_closed())


def other_certificates_are_rejected(c):
    for what, certificates in ('no certificate', None), ("that of another CA, the cluster's", f'{cluster}/tls'):
        try:
            gateway.connect('vm', tls=context(certificates)).close()
            c.ok(what, False, 'was accepted')
        except OSError as e:
            c.ok(what, not isinstance(e, socket.timeout), e)


def qemu_and_libnbd(c):
    directory = pathlib.Path(temp_dir())
    for name, source in ('ca-cert.pem', 'ca.crt'), ('client-cert.pem', 'node.crt'), ('client-key.pem', 'node.key'):
        (directory / name).symlink_to(f'{client_files}/{source}')
    host, port = gateway.address
    status, text = run(['qemu-io', '--object', f'tls-creds-x509,id=tls,endpoint=client,dir={directory}', '--image-opts',
                        f'driver=nbd,server.type=inet,server.host={host},server.port={port},tls-creds=tls,export=small',
                        '-c', 'write -P 7 0 2M', '-c', 'read -P 7 0 2M'])
    c.ok('qemu-io', status == 0, text)
    status, text = run(['nbdcopy', f'nbds://{host}:{port}/small?tls-certificates={directory}', directory / 'copy'])
    c.ok('nbdcopy', status == 0 and (directory / 'copy').read_bytes() == bytes([7]) * (2 << 20), text)


o = arguments(__doc__)
checks = Checks()
cluster = in_new_directory('key new', 'cert 127.0.0.1')
own = in_new_directory('cert 127.0.0.1 client.example')
client_files = f'{own}/certs/client.example'
security = f'-security={cluster}/security.toml'
server = Server(o.dfs, options=[security], wait=False)
disks = Disks(o.dfs, server.master, [security])
server.wait('the server', lambda: run([o.dfs, 'status', security, f'-master={server.master}'])[0] == 0)
disks.create('vm')
disks.create('small', '2m')
with Gateway(o.dfs, server.master, [security, f'-tls={own}/tls', '-loops=2']).start() as gateway:
    run_cases(checks, [a_certified_client_is_served, nothing_works_without_tls, other_certificates_are_rejected, qemu_and_libnbd])
    gateway.hang_up()
    with gateway.connect('small', tls=context(client_files)):
        checks.ok('the settings are reloaded', gateway.says('security settings reloaded'))
    checks.equal('the gateway stops cleanly', gateway.end(), 0)
checks.equal('the server stops cleanly', server.end(), 0)
checks.done()

#!/usr/bin/env python3
"""With a generated key, the S3 port serves HTTPS beside HTTP, with certificates from the cluster's own CA.
tier: slow
sim: yes"""
import os
import pathlib
import re
import shlex
import socket
import ssl
import subprocess
import sys
import tempfile

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.network import make_network
from kit.s3.client import Client, Key
from kit.s3.servers import S3Server
from kit.security.machines import key_path
from kit.system import json_in, preload, run, temp_dir

o = arguments(__doc__)
checks = Checks()
NO_KEY = {'AWS_ACCESS_KEY_ID': '', 'AWS_SECRET_ACCESS_KEY': ''}


def dfs(*words):
    status, output = run([o.dfs, *words, '-master=' + s.masters], cwd=home, env={'DFS_KEY_PATH': key_path(s)})
    if status != 0:
        raise RuntimeError(f'dfs {words} exited with {status}: {output}')
    return output


def new_key(name):
    return dict(re.findall(r'^export (\w+)="?([^"\n]*)', dfs('s3', 'key', 'new', name, '-create'), re.M))


def trust(name):
    context = ssl.create_default_context(cafile=home / name)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


def certificate(context, name=None):
    """The server's, or None if it is rejected."""
    try:
        with context.wrap_socket(socket.create_connection((s.host, s.s3_port)), server_hostname=name or s.host) as tls:
            return tls.getpeercert()
    except ssl.SSLCertVerificationError:
        return None


def a_new_key_has_all_that_a_client_needs(c):
    settings = new_key('app')
    c.equal('the settings', [settings['AWS_' + x] for x in ('ENDPOINT_URL', 'REGION', 'CA_BUNDLE')],
            [f'https://{s.s3}', 'north', '$PWD/ca.crt'])
    c.equal('Node.js gets the CA too', settings.get('NODE_EXTRA_CA_CERTS'), '$AWS_CA_BUNDLE')
    c.ok('the file has no key', b'PRIVATE' not in (home / 'ca.crt').read_bytes())
    key = Key(settings['AWS_ACCESS_KEY_ID'], settings['AWS_SECRET_ACCESS_KEY'])
    Client(s.s3, key, trust('ca.crt')).create_bucket('box')
    c.equal('HTTP is served too', Client(s.s3, key, None).put('box', 'key', b'x').status, 200)
    c.equal('the names', [bool(certificate(trust('ca.crt'), x)) for x in (socket.gethostname(), 'box.s3.test', 'other.test')],
            [True, True, False])
    c.equal('JSON has the CA', json_in(dfs('s3', 'key', 'new', 'json', '-json'))['CaCertificate'], (home / 'ca.crt').read_text())


def the_admin_key_has_the_same_settings(c):
    with S3Server(o.dfs, ['-generateKey'], NO_KEY, 'server', network.new_host()) as first:
        network.connect(first)
        first.start().wait('readiness', lambda: ask(first.s3, '/-/ready')[0] == 200)
        text = pathlib.Path(first.data, 'dfs.s3', 'admin.env').read_text()
        settings = dict(word.split('=', 1) for word in shlex.split(text, comments=True) if '=' in word)
        c.equal('its URL', settings['AWS_ENDPOINT_URL'], f'https://{first.s3}')
        key = Key(settings['AWS_ACCESS_KEY_ID'], settings['AWS_SECRET_ACCESS_KEY'])
        c.equal('its CA', Client(first.s3, key, trust(settings['AWS_CA_BUNDLE'])).get('').status, 200)


def each_start_issues_a_certificate(c):
    before = certificate(trust('ca.crt'))
    c.equal('it is reused', certificate(trust('ca.crt')), before)
    s.end()
    s.up()
    c.ok('it is new', certificate(trust('ca.crt'))['serialNumber'] != before['serialNumber'])


def a_theft_replaces_the_ca_and_the_secrets(c):
    dfs('key', 'rotate')
    c.ok('an ordinary rotation keeps the CA', certificate(trust('ca.crt')))
    old = (home / 'ca.crt').read_bytes()
    c.ok("the clients' keys are listed", re.search(r'^app ', dfs('key', 'rotate', '-all'), re.M))
    c.equal('the old CA is of no use', certificate(trust('ca.crt')), None)
    name = os.path.basename(new_key('after')['AWS_CA_BUNDLE'])
    c.ok('the new one works', certificate(trust(name)))
    c.equal('the old file is kept', (home / 'ca.crt').read_bytes(), old)
    c.equal('the peer port has a new secret', json_in(dfs('secret', 'status', 's3', '-json'))['Phase'], 'switched')


def check_theft_without_list(c, service, previous):
    """The command lists the keys of the service after it has replaced the secret of `previous`."""
    with S3Server(o.dfs, ['-generateKey', '-fs'], None, 'server', network.new_host()) as robbed, tempfile.TemporaryFile('w+') as file:
        network.connect(robbed)
        robbed.up()
        master = '-master=' + robbed.masters
        env = {'DFS_KEY_PATH': key_path(robbed)}
        robbed.wait('the file gateway', lambda: run([o.dfs, 'secret', 'status', 'fs', master], env=env)[0] == 0)
        env |= {'LD_PRELOAD': preload('cut_after_output'), 'CUT_AFTER': f'`dfs secret drop {previous}`.\n',
                'ASAN_OPTIONS': os.environ.get('ASAN_OPTIONS', '') + ':verify_asan_link_order=0'}
        status = subprocess.run([o.dfs, 'key', 'rotate', '-all', master], env=os.environ | env, stdout=file, stderr=file,
                                timeout=300).returncode
        file.seek(0)
        output = file.read()
    c.ok('the listing fails', f'dfs {service} key: ' in output, output)
    c.equal('both secrets are replaced all the same', re.findall(r'The new secret of (\w+) has been in use', output), ['s3', 'fs'])
    c.equal('the exit status', status, 1)
    c.ok('the command that lists them is named', f'run `dfs {service} key ls' in output, output)


def a_theft_without_the_list_for_s3(c):
    check_theft_without_list(c, 's3', previous='s3')


def a_theft_without_the_list_for_disks(c):
    check_theft_without_list(c, 'nbd', previous='fs')


home = pathlib.Path(temp_dir())
with make_network() as network:
    with S3Server(o.dfs, ['-generateKey', '-s3.region=north', '-s3.domain=s3.test'], None, 'server', network.new_host()) as s:
        network.connect(s)
        s.up()
        run_cases(checks, [a_new_key_has_all_that_a_client_needs, the_admin_key_has_the_same_settings, each_start_issues_a_certificate,
                           a_theft_replaces_the_ca_and_the_secrets, a_theft_without_the_list_for_s3, a_theft_without_the_list_for_disks])
checks.done()

#!/usr/bin/env python3
"""Runs functional_tests.go of minio-go over TLS, on one `dfs server -s3`.  The exit status is 0 if exactly the failures in
minio_go_failures.txt occur.  Needs Go, and root for a network namespace."""
import argparse
import collections
import ctypes
import json
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(1, str(HERE.parent.parent))
from kit.checks import Checks  # noqa: E402
from kit.network import CLONE_NEWNET, sh  # noqa: E402
from kit.s3.client import ADMIN  # noqa: E402
from kit.s3.servers import S3Server  # noqa: E402
from kit.system import ROOT, temp_dir  # noqa: E402
from kit.tls import TlsDirectory  # noqa: E402

MODULE, VERSION = 'github.com/minio/minio-go/v7', 'v7.4.1'


def built_program():
    program = pathlib.Path(ROOT, 'build', 'minio-go', f'functional_tests-{VERSION}')
    if not program.exists():
        module = json.loads(subprocess.check_output(['go', 'mod', 'download', '-json', f'{MODULE}@{VERSION}'], cwd=temp_dir(), timeout=600))
        subprocess.run(['go', 'build', '-o', program, 'functional_tests.go'], cwd=module['Dir'], env={**os.environ, 'CGO_ENABLED': '0'},
                       check=True, timeout=1800)
    return program


def failure_of(result):
    """(the test, what it has reported)"""
    words = [result.get('args', {}).get('section'), *(result.get(x) for x in ('alert', 'message', 'error'))]
    return result['name'].removeprefix('minio-go: '), ' '.join(str(x) for x in words if x)


def compare(results):
    failures = {failure_of(x) for x in results if x['status'] != 'PASS'}
    unexpected = set(failures)
    for line in (HERE / 'minio_go_failures.txt').read_text().splitlines():
        if line and not line.startswith('#'):
            name, text = line.split(': ', 1)
            matching = {x for x in failures if x[0] == name and text in x[1]}
            c.ok(f'expected: {line}', matching, 'it does not occur: remove it from the list')
            unexpected -= matching
    c.equal('other failures', sorted(unexpected), [])


a = argparse.ArgumentParser(description=__doc__)
a.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'), type=os.path.abspath)
o = a.parse_args()
c = Checks()
tests = built_program()
# The program falls back on a public server, so it gets no network but loopback.
if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
    sys.exit('cannot create a network namespace: run this as root')
sh('ip', 'link', 'set', 'lo', 'up')
site, directory = TlsDirectory(o.dfs), pathlib.Path(temp_dir())
(directory / 'keys').touch(0o600)
(directory / 'keys').write_text(os.urandom(32).hex())
with S3Server(o.dfs, [f'-s3.keyFile={directory}/keys', f'-s3.cert.file={site.path("tls/node.crt")}',
                      f'-s3.key.file={site.path("tls/node.key")}', '-volume.undoDays=0']) as server:
    server.tls = site.trust
    environment = {'SERVER_ENDPOINT': server.up().s3, 'ACCESS_KEY': ADMIN.id, 'SECRET_KEY': ADMIN.secret, 'ENABLE_HTTPS': '1',
                   'SSL_CERT_FILE': site.path('certs/ca.crt'), 'MINT_MODE': 'full', 'RUN_ON_FAIL': '1', 'TMPDIR': directory}
    with open(tests.parent / 'output', 'w') as log:
        status = subprocess.run([tests], stdout=log, stderr=log, cwd=directory, env=environment, timeout=3600, check=False).returncode
    c.equal('the server ends', server.end(), 0)
output = (tests.parent / 'output').read_text()
results = [json.loads(x) for x in output.splitlines() if x.startswith('{')]
print('# lines of the output:', dict(collections.Counter(x['status'] for x in results)))
c.ok('the program runs to its end', status == 0 and results, output[-3000:])
compare(results)
c.done()

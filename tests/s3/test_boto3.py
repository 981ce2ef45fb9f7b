#!/usr/bin/env python3
"""boto3 with its default settings.  Over TLS it sends aws-chunked bodies with a trailing checksum, inside HTTP chunks."""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands
from kit.s3 import programs
from kit.s3.events import Webhook
from kit.s3.servers import S3Server
from kit.system import FIXTURES, run, temp_dir
from kit.tls import TlsDirectory
from kit.wait import PATIENCE_S

o = arguments(__doc__)


def a_session(c, scheme):
    site, home = TlsDirectory(o.dfs), pathlib.Path(temp_dir())
    tls = [f'-s3.cert.file={site.path("tls/node.crt")}', f'-s3.key.file={site.path("tls/node.key")}'] if scheme == 'https' else []
    (home / 'photos').mkdir()
    (home / 'photos/a.jpg').write_bytes(b'a photo')
    with S3Server(o.dfs, ['-s3.partitions=2', *tls]) as server:
        server.tls = site.trust if tls else None
        python = [*programs.isolated(programs.boto3_directory(), home), *programs.admin_of(server),
                  'AWS_CA_BUNDLE=' + site.path('certs/ca.crt'), 'python3']
        s3 = server.up().client()
        s3.create_bucket('photos')
        status, output = run([*python, '-c', commands('docs/s3.md', 'boto3')], PATIENCE_S, home)
        c.ok("the manual's recipe prints a link", status == 0 and output.startswith(f'{scheme}://{server.s3}/photos/a.jpg?'), output)
        c.equal('and has stored the file without its framing', s3.get('photos', 'a.jpg').body, b'a photo')
        webhook = Webhook()
        server.must('s3', 'target', 'new', 'hook', '-webhook=' + webhook.url, '-buckets=boto')
        c.add_runner(f'boto3 over {scheme}', [*python, os.path.join(FIXTURES, 'clients/boto3_test.py')], 5 * PATIENCE_S)
        c.equal('its rule has caused an event', webhook.wait('boto', 1)[0]['s3']['object']['key'], 'two++words')


checks = Checks()
run_cases(checks, [(a_session, 'http'), (a_session, 'https')])
checks.done()

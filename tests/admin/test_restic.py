#!/usr/bin/env python3
"""The manual's recipe for a backup in another S3 service, which is SeaweedFS.  It cannot be simulated, because it runs that and restic.
tier: full"""
import contextlib
import os
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import KINDS, Site
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse
from kit.manual import commands
from kit.network import Namespaces
from kit.process import Process
from kit.s3.client import ADMIN, Client
from kit.s3.programs import isolated, unpacked
from kit.system import run, temp_dir, weed_binary
from kit.wait import PATIENCE_S

SERVICE = '127.0.0.1:8333'
KEYS = {'AWS_ACCESS_KEY_ID': ADMIN.id, 'AWS_SECRET_ACCESS_KEY': ADMIN.secret}
NIGHTLY = commands('docs/backup.md', 'Keep a backup in another S3 service')
RESTORE = commands('docs/backup.md', 'Keep a backup in another S3 service', 1)

o = arguments(__doc__)
checks = Checks()
if not Namespaces.possible():
    checks.skip_all('it needs network namespaces')
programs, weed = f'{os.path.dirname(o.dfs)}:{unpacked("restic")}/usr/bin', weed_binary()


def service_stores():
    with contextlib.suppress(NoResponse), Client(SERVICE, ADMIN) as s3:
        return s3.put('vault').status in (200, 409) and s3.put('vault', 'ready', b'ready').status == 200
    return False


def a_cluster_returns_from_the_bucket_alone(c, mode):
    top = temp_dir()

    def shell(what, script):
        variables = {**KEYS, 'RESTIC_REPOSITORY': f's3:http://{SERVICE}/vault/{mode}', 'RESTIC_PASSWORD': 'secret', 'DFS_MASTER': s.masters}
        script = re.sub(r'/backup\b|/srv\b', lambda m: top + m[0], script)
        status, text = run([*isolated(programs, temp_dir()), *map('='.join, variables.items()), 'sh', '-ec', script], 5 * PATIENCE_S, top)
        c.ok(what, status == 0, text)

    nightly = NIGHTLY.replace('dfs backup', 'dfs backup -keep 7d') if mode == 'points' else NIGHTLY
    with Site(o.dfs).begin() as s:
        names = s.create_all()
        shell('the first night', f'mkdir /backup /srv; restic init; {nightly}')
        names += s.create_all(len(KINDS))
        shell('the second night', nightly)
    shutil.rmtree(top + '/backup')
    with Site(o.dfs) as s:
        shell('the restore', RESTORE)
        s[0].data, s[0].mdir = top + '/srv/new', None
        s.up(0)[0].wait_serving()
        c.equal('it has the data of both nights', s.unreadable(names), [])


with Namespaces():
    service = Process([weed, '-logdir=.', 'server', '-dir=.', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-volume.max=100',
                       '-master.telemetry=false', '-s3'], temp_dir(), 'weed', KEYS)
    service.wait('the other service', service_stores)
    run_cases(checks, [(a_cluster_returns_from_the_bucket_alone, mode) for mode in ('plain', 'points')])
checks.done()

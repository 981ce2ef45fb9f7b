#!/usr/bin/env python3
"""The manual's recipe for a backup in another S3 service, which is SeaweedFS.  It cannot be simulated, because it runs that and restic.
tier: slow"""
import contextlib
import json
import os
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import KINDS, GatewayCluster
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


def a_cluster_without_keys_returns(c, mode):
    top = temp_dir()

    def shell(what, script, expected=0):
        variables = {**KEYS, 'RESTIC_REPOSITORY': f's3:http://{SERVICE}/vault/{mode}', 'RESTIC_PASSWORD': 'secret', 'DFS_MASTER': s.masters}
        script = re.sub(r'/backup\b|/srv\b', lambda m: top + m[0], script)
        status, text = run([*isolated(programs, temp_dir()), *map('='.join, variables.items()), 'sh', '-ec', script], 5 * PATIENCE_S, top)
        c.ok(what, status == expected, text)
        return text

    def snapshots(path):
        return len(json.loads(shell('a listing', f'restic snapshots --quiet --json --path {path}')))

    nightly = NIGHTLY.replace('dfs backup', 'dfs backup -keep 7d') if mode == 'points' else NIGHTLY
    with GatewayCluster(o.dfs).begin() as s:
        names = s.create_all()
        shell('the first night', f'mkdir /backup /srv; restic init; {nightly}')
        names += s.create_all(len(KINDS))
        shell('other data', 'mkdir /srv/other; for i in 1 2 3; do echo $i >/srv/other/f; restic backup /srv/other; done')
        shell('the second night', nightly)
        c.equal('it keeps the snapshots of other data', snapshots('/srv/other'), 3)
        names += s.create_all(2 * len(KINDS))
        before = snapshots('/backup/dfs')
        shell('a night on which dfs exits with 1 fails', 'dfs() { command dfs "$@"; return 1; }; ' + nightly, 1)
        c.equal('it is uploaded, and nothing expires', snapshots('/backup/dfs'), before + 1)
        shell('the latest snapshot has other data', 'restic backup /srv/other')
    shutil.rmtree(top + '/backup')
    with GatewayCluster(o.dfs) as s:
        shell('the restore', RESTORE)
        s[0].data, s[0].mdir = top + '/srv/new', None
        s.up()[0].wait_serving()
        c.equal('it has the data of all nights', s.unreadable(names), [])


with Namespaces():
    service = Process([weed, '-logdir=.', 'server', '-dir=.', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-volume.max=100',
                       '-master.telemetry=false', '-s3'], temp_dir(), 'weed', KEYS)
    service.wait('the other service', service_stores)
    run_cases(checks, [(a_cluster_without_keys_returns, mode) for mode in ('plain', 'points')])
checks.done()

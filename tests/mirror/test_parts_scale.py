#!/usr/bin/env python3
"""One object and one directory are restored from a backup with 100,000 objects, or OBJECTS of them, reading less than 5 % of it.
The objects are tiny, so that the indexes alone are more than that.
tier: slow"""
import os
import pathlib
import random
import re
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import MODES, PartSource
from kit.checks import Checks, arguments, seed_of
from kit.fs import trees
from kit.fs.mounts import Mount, isolate
from kit.s3.servers import ADMIN_ENVIRONMENT, S3Server
from kit.system import free_port, run
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('scale'))
OBJECTS = int(os.environ.get('OBJECTS', '100000'))


def bytes_read_by(argv):
    """All that the process reads, also from files other than the backup."""
    with subprocess.Popen(argv) as process:
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        counters = pathlib.Path(f'/proc/{process.pid}/io').read_text()
    checks.equal('the restore succeeds', process.returncode, 0)
    return int(re.search(r'rchar: (\d+)', counters)[1])


def fill(server):
    status, text = run([o.dfs, 'benchmark', 's3', f'-endpoint=http://{server.s3}', '-bucket=many', '-size=100', f'-n={OBJECTS}', '-t=500',
                        '-no-cleanup', 'put'], 30 * PATIENCE_S, env=ADMIN_ENVIRONMENT)
    assert status == 0, text
    server.must('fs', 'create', 'team')
    with Mount(server, 'team') as mount:
        for directory in range(50):
            (mount / str(directory)).mkdir()
            for size in (10, 1000, 10000):
                (mount / f'{directory}/{size}').write_bytes(rng.randbytes(size))


with S3Server(o.dfs, ['-fs', f'-fs.port.peer={free_port()}', '-master.volumeSizeLimitMB=1024']).up() as server:
    fill(server)
    for mode in MODES:
        backup = PartSource(o.dfs, server.masters, mode).take()
        total = sum(min(x.stat().st_size, x.stat().st_blocks * 512) for x in backup.listing())
        addresses = backup.names('s3://many')
        checks.equal('all objects are listed', len(addresses), OBJECTS)
        address, began = rng.choice(addresses), time.monotonic()
        read = bytes_read_by(backup.restore_line(address, f'-to=s3://{mode}/one'))
        read += bytes_read_by(backup.restore_line('fs://team/25', f'-to=fs://team/{mode}'))
        print(f'{mode}: read {read:,} of {total:,} bytes ({read / total:.2%}) in {time.monotonic() - began:.1f} s')
        checks.ok('both together read less than 5 %', read < total / 20)
        with server.client() as s3, Mount(server, 'team') as mount:
            checks.equal('the object', s3.get(mode, 'one').body, s3.get('many', address.split('/', 3)[3]).must().body)
            checks.equal('the directory', trees.differences(mount / mode, mount / '25'), [])
checks.done()

"""The blob workloads that SeaweedFS and Ceph publish, shortened to seconds, on dfs and on Ceph."""
import json
import os
import subprocess

import block_devices
import clients
import published
import rados
import report
import servers

SECONDS = 2


def blobs(o, kind):
    with block_devices.store(o.setup) as server:
        for size, c, op in published.BLOBS:
            servers.pause(o.scale * (op == 'write' and size > 1024))
            yield f'{op}-{size}-{c}', kind, clients.rate_of(clients.timed_benchmark(o.setup, server, op, size, c, SECONDS * o.scale))


def objects(o, kind):
    seconds, directory = max(1, round(SECONDS * o.scale)), o.setup.folder()

    def imitation(mode, t, _seconds, keep):
        subprocess.run([o.dfs, 'benchmark', 'objects', str(seconds), mode, '-master', o.setup.master, f'-t={t}', '-b=4m', f'-run-name={t}',
                        '-listDir=.', '-idleWait=0', '-json=mode.json', *['-no-cleanup'] * keep],
                       stdout=subprocess.DEVNULL, check=True, cwd=directory)
        with open(os.path.join(directory, 'mode.json')) as f:
            return json.load(f)['phases'][0]['bytes_per_s'] / block_devices.MIB
    with block_devices.store(o.setup) if kind == 'dfs' else rados.Ceph(directory, o.setup.other + 10) as system:
        for mode, t in published.RADOS:
            servers.pause(o.scale * (mode == 'write'))
            yield f'{mode}-{t}', kind, {'rate': (imitation if kind == 'dfs' else system.bench)(mode, t, seconds, mode == 'write')}


def comparison(o):
    yield from report.in_rounds(1, ['dfs'], lambda kind: blobs(o, kind))
    yield from report.in_rounds(1, ['dfs', 'ceph'], lambda kind: objects(o, kind))

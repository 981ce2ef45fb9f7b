"""A backup directory with recovery points, and the clusters that are restored from it."""
import contextlib
import os
import pathlib
import re
import time

from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.erasure.steps import LINE_BYTES
from kit.process import Process
from kit.system import preload, run, temp_dir
from kit.vdisk.history import wait_readable
from kit.wait import PATIENCE_S, wait_for

TIME_FORMAT = '%Y-%m-%d %H:%M:%S UTC'


def time_text(seconds):
    return time.strftime(TIME_FORMAT, time.gmtime(seconds))


def fetched_bytes(output):
    return int(re.search(r'fetched (\d+) bytes', output)[1])


def files_of(cluster, fids):
    """{fid: content} of those that exist in a cluster with one server."""
    found = {}
    for fid in fids:
        status, _, body = ask(cluster.volume_nodes[0].volume, '/' + fid)
        if status != 404:
            found[fid] = body if status == 200 else status
    return found


def status_of(cluster):
    """The output of `dfs status`, on one line."""
    return ' '.join(run([cluster.dfs, 'status', f'-master={cluster.masters}'])[1].split())


def stopping_at(nth, pattern):
    """(environment, file): the process stops before its nth such call, and with 0 the file is a trace."""
    path = pathlib.Path(temp_dir(), 'stop-at')
    path.write_text(f'{nth} {pattern}\n'.ljust(LINE_BYTES))
    return {'LD_PRELOAD': preload('stop_at'), 'STOP_AT': str(path)}, path


def calls_in(path):
    return path.stat().st_size // LINE_BYTES - 1


def is_killed_before(nth, argv):
    """Runs the command until its nth rename or unlink, and kills it there.  False: it has ended before."""
    env, trace = stopping_at(nth, '*; [ru][en][nl]*')
    p = Process(argv, temp_dir(), 'tool', env)
    wait_for('the step', lambda: calls_in(trace) >= nth or p.p.poll() is not None)
    p.abort()
    return calls_in(trace) >= nth


def lose_volumes(cluster, collection):
    """The only server of the cluster loses the volumes of a collection, and they are written off.  Returns the names of their .dat."""
    server, = cluster.volume_nodes
    server.end()
    lost = sorted(pathlib.Path(server.data).glob(f'{collection}_*.dat'))
    for path in list(pathlib.Path(server.data).glob(f'{collection}_*')):
        path.unlink()
    server.start()
    for path in lost:
        accept = [cluster.dfs, 'volume', 'accept', f'-master={cluster.masters}', path.stem.split('_')[-1], 'none']
        cluster.wait('the write-off', lambda accept=accept: run(accept)[0] == 0)
    wait_readable(cluster)
    return [path.name for path in lost]


class Mirror(Process):
    """The process is `dfs backup -every`, which is created stopped."""

    def __init__(self, dfs, masters, path=None, env=None):
        super().__init__(None, temp_dir(), 'mirror', env)
        self.dfs, self.masters, self.path, self.wrap = dfs, masters, pathlib.Path(path or pathlib.Path(self.directory, 'backup')), []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.abort()

    def command_line(self, *options):
        return [*self.wrap, self.dfs, 'backup', f'-master={self.masters}', *options, str(self.path)]

    def command(self, *options, env=None):
        """(exit status, output) of `dfs backup`."""
        return run(self.command_line(*options), 4 * PATIENCE_S, env=env)

    def must(self, *options):
        status, text = self.command(*options)
        if status != 0:
            raise RuntimeError(f'dfs backup {" ".join(options)}: {text}')
        return text

    def start(self, *options):
        self.spawn(self.command_line(*options))
        return self

    def point_files(self):
        return sorted(self.path.glob('dfs.points/*[0-9]-*[0-9]'), key=lambda x: int(x.name.split('-')[0]))

    def points(self):
        """Their times, oldest first."""
        return [int(x.name.split('-')[1]) for x in self.point_files()]

    def add_point(self, keep='1h', *options):
        """Makes one run, and returns the time of its point."""
        self.must(f'-keep={keep}', *options)
        return self.points()[-1]

    def next_point(self):
        """Waits for a point whose run begins from now on, and returns its time."""
        now = time.time()
        return self.wait('a recovery point', lambda: [x for x in self.points() if x > now])[0]

    def stored_bytes(self):
        return sum(x.stat().st_size for x in self.path.glob('*.dat'))

    def listing(self):
        """What a change of the directory would change."""
        return {x: (x.stat().st_size, x.stat().st_mtime_ns) for x in self.path.rglob('*') if x.is_file()}

    @contextlib.contextmanager
    def restored(self, at=None, dfs=None, options=()):
        """A running cluster with one server, which accepts writes to volumes with more replicas.  Its `said` is the restore's output."""
        with ReplicaCluster(dfs or self.dfs, servers=1, master_options=['-minReplicas=1']) as s:
            status, s.said = run([s.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', *options,
                                  *[f'-at={time_text(at)}'] * (at is not None), os.fspath(self.path)], PATIENCE_S)
            if status != 0:
                raise RestoreFailed(s.said)
            wait_readable(s.up())
            yield s


class RestoreFailed(RuntimeError):
    pass

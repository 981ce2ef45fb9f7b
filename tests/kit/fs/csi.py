"""The two roles of `dfs csi`, and their calls by grpcio.  Messages are put together from the specification's field numbers, so that a
wrong number in csi.proto fails a test.  The script must have called mounts.isolate()."""
import contextlib
import json
import os
import pathlib
import socket

from kit.fs.mounts import mount_point
from kit.fs.servers import FsServer
from kit.grpc_client import fields_of, message
from kit.grpcio import Code, Peer
from kit.process import Process
from kit.strace import Strace
from kit.system import temp_dir
from kit.tokens import KEYS, certificates, cluster_key, write_toml
from kit.wait import PATIENCE_S, wait_for

FILE_SYSTEM = 'kubernetes'
MANY_READERS, MANY_WRITERS = 3, 5
MB = 1 << 20


def pairs(mapping):
    return [message({1: key, 2: value}) for key, value in mapping.items()]


def capability(mode=MANY_WRITERS, options=(), fs_type='', group=''):
    return message({2: message({1: fs_type, 2: list(options), 3: str(group)}), 3: message({1: mode})})


WRITABLE, READ_ONLY = capability(), capability(MANY_READERS)


def from_snapshot(name):
    return message({1: message({1: name})})


def from_volume(name):
    return message({2: message({1: name})})


def outcome(begin):
    """Repeats a call while its work is pending, as the sidecars do, and returns the last one."""
    return wait_for('the end of the operation', lambda: (call := begin()).code() != Code.ABORTED and call)


def target():
    """kubelet creates only the parent."""
    path = mount_point()
    path.rmdir()
    return path


class SecureServer(FsServer):
    """It has a cluster key, tokens and mutual TLS."""

    def __init__(self, dfs):
        secrets = temp_dir()
        self.security = '-security=' + write_toml(secrets, {**KEYS, **cluster_key(secrets), **certificates(secrets)})
        super().__init__(dfs, [self.security])

    def fs(self, *words):
        return super().fs(*words, self.security)

    def new_key(self, source, *options):
        """The text of its file."""
        path = pathlib.Path(temp_dir(), 'key')
        self.must('key', 'new', source, f'-keyFile={path}', *options)
        return path.read_text()

    def report(self, *words):
        return json.loads(self.must(*words, '-json'))

    def subvolumes(self):
        """{volume id: quota} of those that are not removed."""
        listed = self.report('ls', FILE_SYSTEM)['Subvolumes']
        return {f'{FILE_SYSTEM}/{x["Name"]}': x['QuotaBytes'] for x in listed if x['State'] == 'active'}


class Driver(Process):
    """A `with` block starts it.  Calls return a future, which has code(), details() and result()."""

    def __init__(self, dfs, role, options, env=None):
        super().__init__(None, temp_dir(), role, env)
        self.socket, self.peer = os.path.join(self.directory, 'csi.sock'), None
        self.command = [dfs, 'csi', role, *options, self.socket]

    def __enter__(self):
        return self.up()

    def __exit__(self, *_):
        self.peer.close()
        self.end()

    def accepts(self):
        with socket.socket(socket.AF_UNIX) as s:
            return s.connect_ex(self.socket) == 0

    def up(self):
        if self.peer:
            self.peer.close()
        self.spawn(self.command)
        self.wait(f'the socket of {self}', self.accepts)
        self.peer = Peer('unix://' + self.socket)
        return self

    def call(self, method, fields, timeout=PATIENCE_S):
        return self.peer.begin(f'/csi.v1.{self.name.title()}/{method}', message(fields), timeout)

    def is_killed(self, system_call, nth, begin):
        """Makes a call, during which the driver or its child is killed before a thread's nth such system call.  Restarts the driver."""
        injection = ['--detach-on=execve', f'--inject={system_call}:signal=KILL:when={nth}']
        trace = Strace(self.pid, system_call, self.directory, injection)
        code = begin().code()
        self.abort()
        trace.p.wait(PATIENCE_S)
        self.up()
        return code != Code.OK


class Controller(Driver):
    def __init__(self, server, *options, env=None):
        super().__init__(server.dfs, 'controller', ['-master=' + server.masters, server.security, *options], env)

    def create(self, name, size=8 * MB, limit=0, parameters=None, use=WRITABLE, source=None):
        return self.call('CreateVolume', {1: name, 2: message({1: size, 2: limit}), 3: use, 4: pairs(parameters or {}), 6: source or []})

    def new_volume(self, name, **more):
        """Returns its id."""
        volume = fields_of(outcome(lambda: self.create(name, **more)).result())[1][0]
        return fields_of(volume)[2][0].decode()

    def expand(self, volume, size, limit=0):
        return self.call('ControllerExpandVolume', {1: volume, 2: message({1: size, 2: limit})})

    def delete(self, volume):
        return self.call('DeleteVolume', {1: volume})

    def snapshot(self, name, volume, parameters=None):
        return self.call('CreateSnapshot', {1: volume, 2: name, 4: pairs(parameters or {})})

    def new_snapshot(self, name, volume):
        """Returns its id."""
        return fields_of(fields_of(self.snapshot(name, volume).result())[1][0])[2][0].decode()

    def delete_snapshot(self, snapshot):
        return self.call('DeleteSnapshot', {1: snapshot})

    def snapshots(self, limit=0, token='', volume='', snapshot=''):
        """([(id, source, bytes)], the next token)."""
        page = fields_of(self.call('ListSnapshots', {1: limit, 2: token, 3: volume, 4: snapshot}).result())
        listed = [fields_of(fields_of(entry)[1][0]) for entry in page.get(1, [])]
        return [(x[2][0].decode(), x[3][0].decode(), x.get(1, [0])[0]) for x in listed], page.get(2, [b''])[0].decode()


class NodeDriver(Driver):
    """`key` is the usual secret of publish()."""

    def __init__(self, dfs, key, *options):
        self.key, self.state = key, os.path.join(temp_dir(), 'state')
        super().__init__(dfs, 'node', ['-stateDir=' + self.state, *options])

    def publish(self, volume, path, read_only=False, use=WRITABLE, key=None):
        secrets = pairs({'key': self.key if key is None else key})
        return self.call('NodePublishVolume', {1: volume, 4: str(path), 5: use, 6: int(read_only), 7: secrets})

    def unpublish(self, volume, path):
        return self.call('NodeUnpublishVolume', {1: volume, 2: str(path)})

    @contextlib.contextmanager
    def published(self, volume, **more):
        path = target()
        self.publish(volume, path, **more).result()
        try:
            yield path
        finally:
            self.unpublish(volume, path).result()

    def expand(self, volume, path, size):
        return self.call('NodeExpandVolume', {1: volume, 2: str(path), 3: message({1: size})})

    def stats(self, volume, path):
        return self.call('NodeGetVolumeStats', {1: volume, 2: str(path)})

    def usage(self, volume, path):
        """{'bytes': (used, available, total), 'inodes': the same}."""
        entries = map(fields_of, fields_of(self.stats(volume, path).result())[1])
        return {{1: 'bytes', 2: 'inodes'}[x[4][0]]: tuple(x.get(number, [0])[0] for number in (3, 1, 2)) for x in entries}

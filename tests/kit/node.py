"""dfs daemons: their addresses, directories and command lines, and the requests that tests send to one of them."""
import atexit
import contextlib
import os
import pathlib
import re
import shutil
import time

from kit import dat
from kit.client import BINARY, ask, get, json_of, nodes_of, starting_nodes
from kit.process import Process
from kit.system import free_port, temp_dir
from kit.wait import PATIENCE_S

STATUS_TIMEOUT_S = 3
REPORTED_LOG_LINES = 20
start_observers = []  # each is called with every Node that has been started


def empty_directory(path, keep=None):
    for entry in os.scandir(path):
        if entry.name != keep:
            (shutil.rmtree if entry.is_dir() else os.unlink)(entry.path)


class Node(Process):
    """A `dfs master`, `dfs volume` or `dfs server` (its `kind`) that keeps its ports and directories across restarts.  It is created
    stopped.  A test may change these between starts: dfs (the program, which may also be a release or weed), peers, options, env, and
    wrap (a command to run it under).

    `master` and `volume` are the HTTP addresses, and `full` is HOST:PORT.GRPC_PORT.  `mdir` is the master's directory and `data` the
    volumes'.  `peers` are the masters' addresses in the form of `full`."""

    def __init__(self, dfs, name, kind='master', options=(), env=None, host='127.0.0.1', directory=None, ports=None):
        super().__init__(None, directory or temp_dir(), name, env)
        self.dfs, self.kind, self.options, self.host = dfs, kind, list(options), host
        self.peers, self.wrap, self.started = [], [], 0.0
        self.center = self.rack = self.weed = None
        self.disks = {}  # set by use_disks()
        self.journal_dirs = []  # of -journalDir, if that is a disk which a power cut affects
        self.supervised = False  # set by Cluster: kill() fails if the daemon has already exited
        self.mdir, self.data = os.path.join(self.directory, 'm'), os.path.join(self.directory, 'data')
        self.use_ports(ports or [free_port() for _ in range(4 if kind == 'server' else 2)])
        atexit.register(self.report_exit)  # this runs before the temporary directories are removed

    def use_ports(self, ports):
        """[HTTP, gRPC], or for `dfs server` [master's HTTP, volume's HTTP, master's gRPC, volume's gRPC]."""
        self.ports = list(ports)
        if self.kind == 'server':
            self.port, self.vport, self.grpc, self.vgrpc = ports
        else:
            self.port, self.grpc = ports
        self.raft = self.port + 1  # free_port() returns only even numbers
        self.master, self.full = f'{self.host}:{self.port}', f'{self.host}:{self.port}.{self.grpc}'
        if self.kind != 'master':
            self.volume = f'{self.host}:{self.vport if self.kind == "server" else self.port}'

    def command_line(self, *options):
        """For `dfs server`, `options` are the master's, spelled as `dfs master` takes them.  Without peers, a master's command line is
        also valid for the first release."""
        own = [f'-port={self.port}', f'-port.grpc={self.grpc}']
        if self.kind == 'volume':
            own = ['-conf=disks.ini' if self.disks else f'-dir={self.data}', *own, '-master=' + ','.join(self.peers), *self.location()]
        elif self.peers:
            own += ['-peers=' + ','.join(self.peers), f'-raftPort={self.raft}']
        if self.kind == 'master':
            own.insert(0, f'-mdir={self.mdir}')
        if self.kind == 'server':
            own = [f'-dir={self.data}', *[f'-master.dir={self.mdir}'] * bool(self.mdir), f'-volume.port={self.vport}',
                   f'-volume.port.grpc={self.vgrpc}', *('-master.' + x[1:] for x in own)]
            options = ['-master.' + x[1:] for x in options]
        return [*self.wrap, self.dfs, self.kind, f'-ip={self.host}', f'-ip.bind={self.host}', *own, *self.options, *options]

    def start(self, *options):
        """Does not wait.  The options apply to this start only."""
        assert not self.running, f'{self} is already running'
        self.started = time.monotonic()
        self.spawn(self.command_line(*options))
        self.key_file.directories += self.disks or [self.data]  # either may be named only in dfs.ini
        for observer in start_observers:
            observer(self)
        return self

    def report_exit(self):
        """Prints the end of the log if the daemon has failed by itself.  The test may notice only a symptom, such as a refused connection."""
        if self.running and self.p.poll():
            with contextlib.suppress(OSError):
                lines = self.last_log_text().splitlines()[-REPORTED_LOG_LINES:]
                print('\n#   '.join([f'# {self} has exited with {self.p.returncode}; the end of its log:', *lines]), flush=True)

    def end(self, timeout=PATIENCE_S):
        self.report_exit()
        return super().end(timeout)

    def abort(self):
        self.report_exit()
        return super().abort()

    def kill(self):
        if self.supervised:
            self.must_live()
        return self.abort()

    def restart(self, *options):
        return self.kill().start(*options)

    def wipe(self):
        """Kills the daemon and empties its directory, which may be a mount point.  A `dfs server` keeps its volumes."""
        empty_directory(self.kill().data if self.kind == 'volume' else self.kill().mdir)
        return self

    def lose_log(self):
        """wipe() for a master that keeps its dfs.key.  Without that file, the last master would found a cluster with another key."""
        empty_directory(self.kill().mdir, keep='dfs.key')
        return self

    def get(self, path, timeout=PATIENCE_S):
        """The JSON response, or {}.  For `dfs server` the request goes to the master."""
        return json_of(ask(self.master, path, timeout=timeout)[2])

    def status(self, timeout=STATUS_TIMEOUT_S):
        return self.get('/status' if self.kind == 'volume' else '/cluster/status', timeout)

    def tasks(self):
        """The background tasks of the volume server, or [] if it does not respond."""
        return json_of(ask(self.volume, '/status', timeout=STATUS_TIMEOUT_S)[2]).get('Tasks', [])

    # ---- masters ----

    def group(self):
        return self.status().get('Group', {})

    def told(self):
        """The problem and the notices that the master's status shows to an operator."""
        g = self.group()
        return '\n'.join([g.get('Trouble', ''), *g.get('Notices', [])])

    def assign(self, query='', timeout=PATIENCE_S):
        return self.get('/dir/assign?' + query, timeout)

    def nodes(self):
        return nodes_of(self.master)

    # ---- volume servers ----

    def is_loaded(self):
        """Whether every volume has been opened, or has failed to open.  /readyz needs a master, and /status may need a key."""
        if ask(self.volume, '/readyz')[0] == 200:
            return True
        s = json_of(ask(self.volume, '/status')[2])
        return ('Volumes' in s and not any(disk.get('loading') for disk in s['DiskStatuses']) and
                not any(v.get('Loading') and v.get('Reason', 'loading') == 'loading' for v in s['Volumes'] or []))

    def wait_loaded(self, seconds=PATIENCE_S):
        self.wait(f'the volumes of {self}', self.is_loaded, seconds)
        return self

    def low_directories(self):
        """{online data directory: whether it rejects writes for lack of space}; empty if the server does not respond."""
        disks = json_of(ask(self.volume, '/status', timeout=STATUS_TIMEOUT_S)[2]).get('DiskStatuses') or []
        return {d['dir']: d.get('low_space') for d in disks if not d.get('offline')}

    def has_space(self):
        return bool(low := self.low_directories()) and not any(low.values())

    def sets(self):
        """{volume id: the replica set as this server sees it}."""
        return {x['Id']: x for x in json_of(ask(self.volume, '/status', timeout=STATUS_TIMEOUT_S)[2]).get('Sets') or []}

    def use_disks(self, disks):
        """From its next start or reload on, a `dfs volume` has the data directories {path: disk type} in place of `data`."""
        self.disks, new = disks, pathlib.Path(self.directory, 'disks.new')
        new.write_text(f"[volume]\ndir = {','.join(disks)}\ndisk = {','.join(disks.values())}\n")
        new.replace(new.with_suffix('.ini'))

    def directories(self):
        return (list(self.disks) or [self.data]) + self.journal_dirs

    def dats(self):
        """{volume id: path of its .dat}."""
        return {int(m[1]): p for directory in self.directories() for p in pathlib.Path(directory).iterdir()
                if (m := re.fullmatch(r'(?:.*_)?(\d+)\.dat', p.name))}

    def made_dats(self):
        """dats() without the empty files of volumes that are being created."""
        return {volume_id: path for volume_id, path in self.dats().items() if path.stat().st_size}

    def content(self, volume_id):
        return dat.content(self.dats()[volume_id])

    def write(self, fid, data, timeout=PATIENCE_S):
        """The HTTP status, or 0 if there was no response."""
        return ask(self.volume, '/' + fid, 'PUT', data, BINARY, timeout)[0]

    def delete(self, fid, timeout=PATIENCE_S):
        return ask(self.volume, '/' + fid, 'DELETE', timeout=timeout)[0]

    def read(self, fid, timeout=PATIENCE_S):
        """The bytes, or the status if that is not 200."""
        status, _, body = ask(self.volume, '/' + fid, timeout=timeout)
        return body if status == 200 else status


class Master(Node):
    """A `dfs master` outside a Cluster, started at once."""

    def __init__(self, dfs, directory=None, options=(), env=None, name='master', ports=None, wait=True):
        super().__init__(dfs, name, 'master', options, env, directory=directory, ports=ports)
        self.start()
        if wait:
            self.wait('the master', lambda: get(f'http://{self.master}/cluster/healthz', 2)[0] == 200)


class Server(Node):
    """A `dfs server` outside a Cluster, started at once, with the master's state in the default place."""

    def __init__(self, dfs, directory=None, options=(), env=None, name='server', wait=True, ports=None):
        super().__init__(dfs, name, 'server', options, env, directory=directory, ports=ports)
        self.mdir = None
        self.start()
        if wait:
            self.wait_ready()

    def wait_ready(self):
        """Waits until the master knows a volume server, and that its volumes are open.  Until then an unknown volume gets 503."""
        self.wait('the server', lambda: self.get('/dir/status', 2).get('Topology', {}).get('DataCenters'))
        self.wait('its volumes', lambda: self.volume not in starting_nodes(self.master))

    def put(self, data, query='', name='x.bin', assign=''):
        """Assigns an id and uploads the data.  Returns the file's path, or None."""
        a = self.assign(assign)
        if 'fid' not in a:
            return None
        status, _, _ = get(f"http://{a['url']}/{a['fid']}{'?' + query if query else ''}", PATIENCE_S, 'PUT', data,
                           {'Content-Type': 'application/octet-stream'})
        return '/' + a['fid'] if status in (200, 201, 204) else None


class VolumeServer(Node):
    """A `dfs volume`.  Given the addresses of its masters it is started at once, and by default waits until the first one knows it."""

    def __init__(self, dfs, master=None, directory=None, options=(), env=None, name='volume', ports=None, wait=True, data=None,
                 host='127.0.0.1'):
        super().__init__(dfs, name, 'volume', options, env, host, directory, ports)
        self.data = data or os.path.join(self.directory, name)
        if master is not None:
            self.peers = [master]
            self.start()
            if wait:
                self.wait_known(master)

    def location(self):
        return [f'-dataCenter={self.center}', f'-rack={self.rack}'] if self.rack else []

    def wait_known(self, master):
        http_address = re.sub(r'\.\d+$', '', master.split(',')[0])
        self.wait(self.name, lambda: self.volume in nodes_of(http_address) and self.volume not in starting_nodes(http_address))

    def become_weed(self, weed):
        """From its next start on, it runs SeaweedFS."""
        self.dfs, self.options = weed, ['-max=50', '-minFreeSpace=0', '-preStopSeconds=0']
        self.weed, self.reports_to_leader_only = weed, True
        return self

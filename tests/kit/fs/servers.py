"""The processes that hold file systems.  Each has create(), and gives mounts.Mount its `dfs` and `masters`.

    with FsServer(o.dfs).up() as server:                        # one `dfs server -fs`
        server.create('home')
    with FsCluster(o.dfs).up() as s:                            # three of them, with replication 002
        s.create('home')
    with ReplicaCluster(o.dfs, servers=1).up() as s:           # a separate `dfs fs`
        with FsGateway(o.dfs, s.masters).up() as gateway:
            gateway.create('home')"""
from kit.cluster import Cluster
from kit.node import Node
from kit.process import Process
from kit.s3.servers import SERVER_OPTIONS
from kit.system import free_port, run, temp_dir


class FsCommands:
    """A subclass has `dfs` and `masters`."""

    def fs(self, *words):
        """(exit status, output) of `dfs fs`, such as fs('set', 'home', '-quota=1m')."""
        return run([self.dfs, 'fs', *words, '-master=' + self.masters])

    def must(self, *words):
        """The output of a `dfs fs` command that must succeed."""
        status, output = self.fs(*words)
        if status != 0:
            raise RuntimeError(f'dfs fs {" ".join(words)} exited with {status}: {output}')
        return output

    def create(self, name, *options):
        """Returns the name."""
        self.must('create', name, *options)
        return name


class FsProcess(FsCommands):
    """Leaving a `with` block kills the process."""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.abort()

    def wait_serving(self):
        self.wait(f'the file systems of {self}', lambda: self.listens(self.peer_port) and self.fs('ls')[0] == 0)
        return self

    def up(self):
        """Starts the process, and waits until the commands work."""
        return self.start().wait_serving()


class FsServer(FsProcess, Node):
    """A `dfs server -fs`.  It is created stopped.  `options` are spelled as `dfs server` takes them."""

    def __init__(self, dfs, options=(), env=None, name='server', host='127.0.0.1', directory=None):
        super().__init__(dfs, name, 'server', [*SERVER_OPTIONS, *options], env, host, directory)
        self.peer_port = free_port()

    @property
    def masters(self):
        return ','.join(self.peers) or self.full

    def command_line(self, *options):
        return [*super().command_line(*options), '-fs', f'-fs.port.peer={self.peer_port}']


class FsGateway(FsProcess, Process):
    """A `dfs fs` that keeps its port and directory across restarts.  It is created stopped.  `wrap` is a command to run it under."""

    def __init__(self, dfs, masters, options=(), env=None, name='gateway', host='127.0.0.1', directory=None):
        super().__init__(None, directory or temp_dir(), name, env)
        self.dfs, self.masters, self.options, self.host, self.wrap = dfs, masters, list(options), host, []
        self.data = self.mdir = self.directory
        self.peer_port = free_port()

    def start(self, *options):
        """Does not wait.  The options apply to this start only."""
        self.spawn([*self.wrap, self.dfs, 'fs', '-master=' + self.masters, f'-dir={self.data}', f'-ip={self.host}',
                    f'-ip.bind={self.host}', f'-port.peer={self.peer_port}', *self.options, *options])
        return self


class FsCluster(FsCommands, Cluster):
    """Three FsServers.  By default they keep every needle on all three."""

    def __init__(self, dfs, options=(), env=None):
        super().__init__(dfs, 3, 'server', options, env)

    def add(self, host='127.0.0.1', kind=None):
        self.made += 1
        return self.enlist(self.nodes, FsServer(self.dfs, self.options, self.env, f'n{self.made}', host))

    def up(self):
        super().up()
        for node in self.nodes:
            node.wait_serving()
        return self

"""The processes that serve S3.  Each has `s3`, the address of its S3 port, and client().

    with S3Server(o.dfs).up() as server:                        # one `dfs server -s3`
        s3 = server.client()
    with S3Cluster(o.dfs).up() as s:                            # three of them, with replication 002
        s3 = s[0].client()
    with ReplicaCluster(o.dfs, servers=1).up() as s:           # a separate `dfs s3`
        with S3Gateway(o.dfs, s.masters).up() as gateway:
            s3 = gateway.client()

The admin key is kit.s3.client.ADMIN.  With DFS_S3_LOOPS=4 in the environment, every gateway of a script has four request loops."""
import subprocess

from kit.client import NoResponse
from kit.cluster import MASTER_OPTIONS, Cluster
from kit.node import Node
from kit.process import Process
from kit.s3.client import ADMIN, Client, Key
from kit.system import free_port, json_in, run, temp_dir

ADMIN_ENVIRONMENT = {'AWS_ACCESS_KEY_ID': ADMIN.id, 'AWS_SECRET_ACCESS_KEY': ADMIN.secret}
SERVER_OPTIONS = ['-volume.max=100', '-volume.zeroAheadMB=0', '-volume.minFreeSpace=0', '-pulseSeconds=1', '-volume.loops=1',
                  *('-master.' + x[1:] for x in MASTER_OPTIONS if 'pulse' not in x)]


def empty_trash(site, bucket):
    """Ends a purge when it begins to wait for the gateway's deletes, so that it rewrites no volume."""
    with subprocess.Popen([site.dfs, 'purge', f's3://{bucket}', '-master=' + site.masters], stdout=subprocess.PIPE) as purge:
        line = purge.stdout.readline()
        purge.kill()
    if b' purged.' not in line:
        raise RuntimeError(f'dfs purge has printed {line}')


class S3Endpoint:
    """What the processes share.  A subclass has `dfs`, `host` and `masters`.  Set `tls` to the clients' ssl.SSLContext if the S3 port has
    a certificate.  Leaving a `with` block kills the process."""

    tls = None

    def choose_s3_ports(self):
        self.s3_port, self.peer_port = free_port(), free_port()
        self.s3 = f'{self.host}:{self.s3_port}'

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.abort()

    def client(self, key=ADMIN, **options):
        return Client(self.s3, key, self.tls, **options)

    def serves(self):
        """Whether the admin can list the buckets."""
        try:
            with self.client(timeout=5) as s3:
                return s3.get('').status == 200
        except NoResponse:
            return False

    def wait_serving(self):
        self.wait(f'S3 on {self}', self.serves)
        return self

    def up(self):
        """Starts the process, and waits until it serves S3."""
        return self.start().wait_serving()

    def command(self, *words):
        """(exit status, output) of a dfs command, such as command('s3', 'bucket', 'photos', '-quota=1m')."""
        return run([self.dfs, *words, '-master=' + self.masters])

    def must(self, *words):
        """The output of a command that must succeed."""
        status, output = self.command(*words)
        if status != 0:
            raise RuntimeError(f'dfs {" ".join(words)} exited with {status}: {output}')
        return output

    def new_key(self, name, *options, **rights):
        """Creates a key, and gives it rights by bucket: new_key('reader', photos='read')."""
        output = self.must('s3', 'key', 'new', name, '-json', *options)
        fields = {n.lower(): v for n, v in json_in(output).items()}
        for bucket, right in rights.items():
            self.must('s3', 'allow', name, bucket, right)
        return Key(fields['id'], fields['secret'])


class S3Server(S3Endpoint, Node):
    """A `dfs server -s3`.  It is created stopped.  `options` are spelled as `dfs server` takes them."""

    def __init__(self, dfs, options=(), env=None, name='server', host='127.0.0.1', directory=None):
        super().__init__(dfs, name, 'server', [*SERVER_OPTIONS, *options], {**ADMIN_ENVIRONMENT, **(env or {})}, host, directory)
        self.choose_s3_ports()

    @property
    def masters(self):
        return ','.join(self.peers) or self.full

    def command_line(self, *options):
        return [*super().command_line(*options), '-s3', f'-s3.port={self.s3_port}', f'-s3.port.peer={self.peer_port}']


class S3Gateway(S3Endpoint, Process):
    """A `dfs s3` that keeps its ports and directory across restarts.  It is created stopped.  `wrap` is a command to run it under."""

    def __init__(self, dfs, masters, options=(), env=None, name='gateway', host='127.0.0.1', directory=None):
        super().__init__(None, directory or temp_dir(), name, {**ADMIN_ENVIRONMENT, **(env or {})})
        self.dfs, self.masters, self.options, self.host, self.wrap = dfs, masters, list(options), host, []
        self.data = self.mdir = self.directory
        self.choose_s3_ports()

    def start(self, *options):
        """Does not wait.  The options apply to this start only."""
        self.spawn([*self.wrap, self.dfs, 's3', '-master=' + self.masters, f'-dir={self.data}', f'-ip={self.host}',
                    f'-ip.bind={self.host}', f'-port={self.s3_port}', f'-port.peer={self.peer_port}', *self.options, *options])
        return self


class S3Cluster(Cluster):
    """Three S3Servers.  By default they keep every needle on all three."""

    def __init__(self, dfs, options=(), env=None):
        super().__init__(dfs, 3, 'server', options, env)

    def add(self, host='127.0.0.1', kind=None):
        self.made += 1
        return self.enlist(self.nodes, S3Server(self.dfs, self.options, self.env, f'n{self.made}', host))

    def up(self):
        super().up()
        for node in self.nodes:
            node.wait_serving()
        return self

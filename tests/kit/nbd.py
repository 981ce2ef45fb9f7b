"""Virtual disks: a `dfs nbd` gateway, the `dfs nbd` commands, and a small NBD client.

    with ReplicaCluster(o.dfs, servers=2).up() as s:
        disks = Disks(o.dfs, s.masters)
        disks.create('vm1', '64m')
        with Gateway(o.dfs, s.masters).start() as gateway, gateway.connect('vm1') as disk:
            disk.write(4096, b'hello')
            c.equal('the write is read back', disk.read(4096, 5), b'hello')

The client pipelines: submit() sends a request, and reply() returns the next response.  For bad input, send() and receive() move raw bytes."""
import collections
import contextlib
import glob
import json
import os
import select
import socket
import ssl
import struct
import urllib.parse

from kit import client as http
from kit.client import ask, json_of
from kit.keys import proof
from kit.process import Process
from kit.purge import has_emptied
from kit.system import free_port, run, temp_dir
from kit.wait import PATIENCE_S, wait_for

BLOCK = 4096

GREETING, OPTION_MAGIC, OPTION_REPLY_MAGIC = b'NBDMAGIC', b'IHAVEOPT', 0x3e889045565a9
REQUEST_MAGIC, SIMPLE_MAGIC, STRUCTURED_MAGIC = 0x25609513, 0x67446698, 0x668e33ef
FIXED_NEWSTYLE, NO_ZEROES = 1, 2
OPT_EXPORT_NAME, OPT_ABORT, OPT_LIST, OPT_STARTTLS, OPT_INFO, OPT_GO = 1, 2, 3, 5, 6, 7
OPT_STRUCTURED_REPLY, OPT_LIST_META_CONTEXT, OPT_SET_META_CONTEXT = 8, 9, 10
REP_ACK, REP_SERVER, REP_INFO, REP_META_CONTEXT, REP_ERROR = 1, 2, 3, 4, 1 << 31
REP_UNSUPPORTED, REP_POLICY, REP_INVALID, REP_PLATFORM, REP_TLS_REQUIRED, REP_UNKNOWN, REP_SHUTDOWN = (REP_ERROR | n for n in range(1, 8))
INFO_EXPORT = 0
EXPORT_READ_ONLY = 2
READ, WRITE, DISC, FLUSH, TRIM, CACHE, WRITE_ZEROES, BLOCK_STATUS = range(8)
FUA, NO_HOLE, DONT_FRAGMENT, REQ_ONE, FAST_ZERO = 1, 2, 4, 8, 16
CHUNK_DONE = 1
CHUNK_DATA, CHUNK_HOLE, CHUNK_BLOCK_STATUS, CHUNK_ERROR = 1, 2, 5, 1 << 15
STATE_HOLE, STATE_ZERO = 1, 2
EPERM, EIO, ENOMEM, EINVAL, ENOSPC, EOVERFLOW, ENOTSUP, ESHUTDOWN = 1, 5, 12, 22, 28, 75, 95, 108

Reply = collections.namedtuple('Reply', 'cookie error data')  # data: the bytes of a read, or [(length, state)] of a block status


class Rejected(Exception):
    """The server responded to an option with an error."""

    def __init__(self, code, message):
        super().__init__(f'error {code & ~REP_ERROR}: {message}')
        self.code, self.message = code, message


class RequestFailed(Exception):
    def __init__(self, error):
        super().__init__(f'NBD error {error}')
        self.error = error


def with_length(text):
    return struct.pack('>I', len(text.encode())) + text.encode()


class Client:
    """One connection, for one thread.  `address` is (host, port) or the path of a Unix socket.  With an export, the handshake is completed;
    without one, nothing is read or sent.  A closed connection raises ConnectionError, and silence for `timeout` seconds socket.timeout."""

    def __init__(self, address, export=None, structured=False, tls=None, timeout=PATIENCE_S, source=None):
        self.socket = socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET)
        self.address, self.timeout, self.input = address, timeout, bytearray()
        self.size = self.flags = None
        self.cookie, self.pending = 0, {}
        try:
            self.socket.settimeout(timeout)
            if source:
                self.socket.bind((source, 0))
            self.socket.connect(address)
            self.socket.setblocking(False)
            if not isinstance(address, str):
                self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if export is not None:
                self.greet()
                if tls:
                    self.start_tls(tls)
                self.go(export, structured)
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        """Sends no NBD_CMD_DISC."""
        self.socket.close()

    def disconnect(self):
        """Ends as QEMU and libnbd do, and waits until the gateway has closed the connection."""
        self.submit(DISC)
        self.read_until_closed()
        self.close()

    # ---- bytes ----

    def poll(self, events, timeout):
        poller = select.poll()
        poller.register(self.socket, events)
        return sum(ready for _, ready in poller.poll(timeout * 1000))

    def fill(self):
        """Buffers what has arrived, and returns whether there was anything."""
        try:
            data = self.socket.recv(1 << 18)
        except (BlockingIOError, ssl.SSLWantReadError):
            return False
        if not data:
            raise ConnectionError('the server closed the connection')
        self.input += data
        return True

    def send(self, data):
        """Buffers responses meanwhile, because a server may stop reading until they are taken."""
        view = memoryview(data)
        while view:
            try:
                view = view[self.socket.send(view):]
            except (BlockingIOError, ssl.SSLWantWriteError):
                if not self.poll(select.POLLIN | select.POLLOUT, self.timeout):
                    raise TimeoutError('the server reads nothing') from None
                self.fill()

    def has_input(self, timeout=0):
        """Whether a response begins to arrive within that many seconds."""
        return bool(self.input or self.fill() or (self.poll(select.POLLIN, timeout) and self.fill()))

    def receive(self, count):
        while len(self.input) < count:
            if not self.fill() and not self.poll(select.POLLIN, self.timeout):
                raise TimeoutError('the server sends nothing')
        data = bytes(self.input[:count])
        del self.input[:count]
        return data

    def unpack(self, layout):
        return struct.unpack(layout, self.receive(struct.calcsize(layout)))

    def read_until_closed(self):
        """All that the server sends before it closes the connection."""
        try:
            self.receive(1 << 62)
        except ConnectionError:
            return self.receive(len(self.input))

    # ---- the handshake ----

    def greet(self, flags=FIXED_NEWSTYLE | NO_ZEROES):
        greeting, magic, offered = self.unpack('>8s8sH')
        assert (greeting, magic, offered & FIXED_NEWSTYLE) == (GREETING, OPTION_MAGIC, FIXED_NEWSTYLE), (greeting, magic, offered)
        self.send(struct.pack('>I', flags))
        return self

    def option(self, option, data=b''):
        """The replies before the acknowledgement, as [(type, data)].  Raises Rejected."""
        self.send(OPTION_MAGIC + struct.pack('>II', option, len(data)) + data)
        replies = []
        while True:
            magic, echoed, kind, length = self.unpack('>QIII')
            assert (magic, echoed) == (OPTION_REPLY_MAGIC, option), (magic, echoed)
            body = self.receive(length)
            if kind & REP_ERROR:
                raise Rejected(kind, body.decode(errors='replace'))
            if kind == REP_ACK:
                return replies
            replies.append((kind, body))

    def start_tls(self, context):
        self.option(OPT_STARTTLS)
        self.socket.settimeout(self.timeout)
        self.socket = context.wrap_socket(self.socket, server_hostname='localhost' if isinstance(self.address, str) else self.address[0])
        self.socket.setblocking(False)

    def exports(self):
        return [body[4:4 + int.from_bytes(body[:4], 'big')].decode() for _, body in self.option(OPT_LIST)]

    def ask_for(self, export):
        """Sends NBD_OPT_EXPORT_NAME without waiting.  The gateway responds with 10 bytes, or closes the connection."""
        self.send(OPTION_MAGIC + OPT_EXPORT_NAME.to_bytes(4, 'big') + with_length(export))

    def go(self, export, structured=False):
        """`structured` also selects base:allocation, which extents() needs."""
        if structured:
            self.option(OPT_STRUCTURED_REPLY)
            self.option(OPT_SET_META_CONTEXT, with_length(export) + struct.pack('>I', 1) + with_length('base:allocation'))
        for kind, body in self.option(OPT_GO, with_length(export) + bytes(2)):
            if kind == REP_INFO and int.from_bytes(body[:2], 'big') == INFO_EXPORT:
                self.size, self.flags = struct.unpack('>QH', body[2:])

    # ---- requests ----

    def submit(self, command, offset=0, length=None, data=b'', flags=0):
        """Sends a request and returns its cookie.  The length defaults to that of the data."""
        length = len(data) if length is None else length
        self.cookie += 1
        self.pending[self.cookie] = command, offset, length, []
        self.send(struct.pack('>IHHQQI', REQUEST_MAGIC, flags, command, self.cookie, offset, length) + data)
        return self.cookie

    def reply(self):
        """The next complete response, which may belong to any pending request."""
        while True:
            magic, = self.unpack('>I')
            if magic == SIMPLE_MAGIC:
                error, cookie = self.unpack('>IQ')
                command, _, length, _ = self.pending.pop(cookie)
                return Reply(cookie, error, self.receive(length) if command == READ and not error else None)
            assert magic == STRUCTURED_MAGIC, hex(magic)
            flags, kind, cookie, length = self.unpack('>HHQI')
            self.pending[cookie][3].append((kind, self.receive(length)))
            if flags & CHUNK_DONE:
                return Reply(cookie, *join_chunks(*self.pending.pop(cookie)))

    def request(self, command, offset=0, length=None, data=b'', flags=0):
        """Sends the only pending request and returns its Reply."""
        assert not self.pending, 'other requests are pending'
        self.submit(command, offset, length, data, flags)
        return self.reply()

    def must(self, *request, **more):
        """The data of request().  Raises RequestFailed."""
        reply = self.request(*request, **more)
        if reply.error:
            raise RequestFailed(reply.error)
        return reply.data

    def read(self, offset, length):
        return self.must(READ, offset, length)

    def write(self, offset, data):
        self.must(WRITE, offset, data=data)

    def write_many(self, offset, data, count, depth=32):
        """Writes the data so many times in a row, with `depth` requests under way, and flushes."""
        for n in range(count):
            self.await_replies(depth - 1)
            self.submit(WRITE, offset + n * len(data), data=data)
        self.await_replies(0)
        self.flush()

    def await_replies(self, pending_max):
        while len(self.pending) > pending_max:
            if error := self.reply().error:
                raise RequestFailed(error)

    def trim(self, offset, length):
        self.must(TRIM, offset, length)

    def zero(self, offset, length):
        self.must(WRITE_ZEROES, offset, length)

    def flush(self):
        self.must(FLUSH)

    def extents(self):
        """[(offset, length)] of the allocated ranges of the whole disk, with neighbours merged."""
        allocated, offset = [], 0
        while offset < self.size:
            for length, state in self.must(BLOCK_STATUS, offset, min(self.size - offset, 1 << 31)):
                if not state & STATE_HOLE:
                    start = allocated.pop()[0] if allocated and sum(allocated[-1]) == offset else offset
                    allocated.append((start, offset + length - start))
                offset += length
        return allocated


def join_chunks(command, offset, length, chunks):
    """(error, data) of a structured response."""
    for kind, body in chunks:
        if kind & CHUNK_ERROR:
            return int.from_bytes(body[:4], 'big'), None
    if command == BLOCK_STATUS:
        return 0, [extent for kind, body in chunks if kind == CHUNK_BLOCK_STATUS for extent in struct.iter_unpack('>II', body[4:])]
    if command != READ:
        return 0, None
    data = bytearray()
    for kind, body in sorted((x for x in chunks if x[0] in (CHUNK_DATA, CHUNK_HOLE)), key=lambda x: x[1][:8]):
        assert int.from_bytes(body[:8], 'big') == offset + len(data), 'the chunks of a read overlap or leave a gap'
        data += body[8:] if kind == CHUNK_DATA else bytes(int.from_bytes(body[8:], 'big'))
    assert len(data) == length, f'the chunks have {len(data)} of {length} bytes'
    return 0, bytes(data)


class Gateway(Process):
    """A `dfs nbd` that keeps its address and its directory `data` across restarts.  It is created stopped, and leaving a `with` block kills
    it.  A test may change dfs, options, env, data and wrap between starts, as for a Node.  A Unix socket can also be reached from outside
    the gateway's network namespace."""

    def __init__(self, dfs, masters, options=(), env=None, name='gateway', unix=False, host='127.0.0.1', directory=None):
        super().__init__(None, directory or temp_dir(), name, env)
        self.dfs, self.masters, self.options, self.host, self.wrap = dfs, masters, list(options), host, []
        self.data = self.mdir = os.path.join(self.directory, name)
        self.address = os.path.join(temp_dir('/tmp/dfs-'), name) if unix else (host, free_port())  # TMPDIR may be too long for a socket
        self.unix = unix

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.abort()

    def start(self, *options, wait=True):
        """Waits until the gateway accepts connections.  The options apply to this start only."""
        assert not self.running, f'{self} is already running'
        os.makedirs(self.data, exist_ok=True)
        listen = f'-unix={self.address}' if self.unix else '-listen={}:{}'.format(*self.address)
        self.spawn([*self.wrap, self.dfs, 'nbd', f'-master={self.masters}', f'-dir={self.data}', listen,
                    f'-stopTimeout={PATIENCE_S}', *self.options, *options])
        if wait:
            self.wait(f'the socket of {self}', self.accepts)
        return self

    def accepts(self):
        try:
            Client(self.address).close()
        except (ConnectionError, FileNotFoundError):
            return False
        return True

    def kill(self):
        self.must_live()
        return self.abort()

    def restart(self, *options):
        return self.kill().start(*options)

    def move(self):
        """Gives it another TCP port for its next start."""
        self.address = self.address[0], free_port()
        return self

    @property
    def label(self):
        """How its name in `dfs nbd ls` begins."""
        return self.address if self.unix else '{}:{}'.format(*self.address)

    def uri(self, export=''):
        return f'nbd+unix:///{export}?socket={self.address}' if self.unix else 'nbd://{}:{}/{}'.format(*self.address, export)

    def connect(self, export=None, **how):
        return Client(self.address, export, **how)

    def rejection(self, export):
        """The message with which the gateway rejects the export, or ''."""
        try:
            self.connect(export).close()
        except Rejected as e:
            return e.message
        return ''

    def probe(self, export):
        """Reads the first bytes and disconnects, as `qemu-img info` does."""
        client = self.attach(export)
        data = client.read(0, 3)
        client.disconnect()
        return data

    def attach(self, export, **how):
        """Repeats connect() while the gateway rejects the export, as it does while another gateway holds the disk."""
        rejections = []

        def once():
            self.must_live()
            try:
                return self.connect(export, **how)
            except Rejected as e:
                rejections.append(e)
        return wait_for(f'{export} on {self}', once, explain=lambda: f'{rejections[-1]}\n{self.describe()}')

    def describe(self):
        """The end of the log, for a failure message."""
        return '\n    '.join([f'{self}:', *self.log_text().splitlines()[-20:]])


class Disks:
    """The `dfs nbd` commands of one cluster.  `options` are added to each."""

    def __init__(self, dfs, masters, options=(), env=None):
        self.dfs, self.masters, self.options, self.env = dfs, masters, list(options), env

    def run(self, command, *words):
        """(exit status, output)."""
        return run([self.dfs, 'nbd', command, f'-master={self.masters}', *self.options, *words], PATIENCE_S, env=self.env)

    def must(self, command, *words):
        status, text = self.run(command, *words)
        if status != 0:
            raise RuntimeError(f"dfs nbd {command} {' '.join(words)} exited with {status}: {text}")
        return text

    def create(self, name, size='64m', replication=None):
        self.must('create', f'-size={size}', *[f'-replication={replication}'] * bool(replication), name)

    def snapshot(self, name):
        self.must('snapshot', name)

    def clone(self, snapshot, name):
        self.must('clone', snapshot, name)

    def trash(self, command, *words):
        """(exit status, output) of `dfs undo` or `dfs purge`."""
        return run([self.dfs, command, f'-master={self.masters}', *self.options, *words], PATIENCE_S, env=self.env)

    def purge(self, name):
        status, text = self.trash('purge', f'nbd://{name}')
        assert has_emptied(status, text), text

    def remove(self, name, *options):
        """Permanently."""
        self.must('rm', *options, name)
        if '@' not in name:
            self.purge(name)

    def admit(self, name, gateway):
        self.must('migrate', name, f'-to={gateway.label}')

    def attachment(self, name, **gateways):
        """(the attached gateway, the target, [the fenced ones]).  The gateways that are passed appear as their keywords."""
        def short(text):
            return next((key for key, g in gateways.items() if text.partition(' on ')[0] == g.label), text)
        disk = next(x for x in self.ls()['Disks'] if x['Name'] == name)
        return short(disk['Attached']), short(disk['MigrationTarget']), [short(x) for x in disk['Fenced']]

    def ls(self):
        return json.loads(self.must('ls', '-json'))

    def info(self, name):
        return json.loads(self.must('info', '-json', name))


def live_needles(servers):
    """{(name of the index file, key): bytes} of the undeleted needles in the disks' two collections on these volume servers."""
    live = {}
    for path in (x for server in servers for x in glob.glob(glob.escape(server.data) + '/dfs-*.idx')):
        with contextlib.suppress(FileNotFoundError), open(path, 'rb') as f:
            entries = f.read()
            for key, offset, size in struct.iter_unpack('>Q5si', entries[:len(entries) // 17 * 17]):  # the default -offsetBytes
                live[os.path.basename(path), key] = size if any(offset) else -1
    return {needle: size for needle, size in live.items() if size > 0}


FORM = {'Content-Type': 'application/x-www-form-urlencoded'}
ROOT_ID = '3,01637037d6'  # the masters never read a root


def ask_registers(master, op, **fields):
    """One request.  Write `report_clients` for the parameter report.clients.  Returns the JSON, or {}."""
    body = urllib.parse.urlencode({'op': op, **{k.replace('_', '.'): v for k, v in fields.items()}}).encode()
    headers = proof(http.cluster_key, master, 'POST', '/journal', body=body, covered=True) if http.cluster_key else {}
    return json_of(ask(master, '/journal', 'POST', body, {**FORM, **headers})[2])


class Registers:
    """Calls the masters' journal registers (/journal in dfs-http(7)) directly, without a gateway."""

    def __init__(self, cluster):
        self.cluster, self.turn = cluster, 0

    def call(self, op, **fields):
        """Asks the running masters in turn until the outcome is known."""
        def once():
            self.turn += 1
            masters = self.cluster.awake()
            response = ask_registers(masters[self.turn % len(masters)].master, op, **fields)
            return response.get('result', 'leader') != 'leader' and response
        return self.cluster.wait(f'a response to {op}', once)

    def result(self, op, **fields):
        return self.call(op, **fields)['result']

    def must(self, op, **fields):
        response = self.call(op, **fields)
        assert response['result'] == 'ok', (op, response)
        return response

    def create(self, journal_id, name, **fields):
        self.must('enable')
        return self.must('create', id=journal_id, name=name, kind=1, root=ROOT_ID, **fields)

    def forget(self, journal_id):
        """Removes a register.  For a new disk, that leaves what a command leaves that dies before it creates the register."""
        register = self.must('get', id=journal_id)['register']
        own = {'id': journal_id, 'holder': f'{1:016x}', 'version': register.get('version', 0)}
        self.must('take', epoch=register.get('epoch', 0), address='test', leaseMs=2000, **own)
        self.must('remove', epoch=register.get('epoch', 0) + 1, **own)

    def names(self):
        return [x.get('name') for x in self.must('list')['registers']]

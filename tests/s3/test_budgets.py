#!/usr/bin/env python3
"""A node with 192 MiB survives whatever a key without rights sends, and clients that do not read their responses.

The limit is a cgroup if the script can create one.  The longest delay of another client is printed.  It is limited only under
DFS_TEST_WHOLE=1, which also uses 4,000 connections, and limits the memory of the sockets."""
import concurrent.futures
import contextlib
import http.client
import multiprocessing
import os
import pathlib
import resource
import select
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, metric
from kit.image.engine import Cgroups
from kit.s3.client import FORM_TYPE, MIB, UNSIGNED, Key, UnexpectedResponse, document, form_body, read_response
from kit.s3.servers import S3Server
from kit.system import free_port
from kit.wait import eventually

o = arguments(__doc__)
WHOLE = os.environ.get('DFS_TEST_WHOLE') == '1'
LOOPS = int(os.environ.get('DFS_S3_LOOPS', '1'))
B, PUBLIC, LIMIT_MB, REQUEST_MB, DELAY_MAX_S = 'private', 'public', 192, 32, 0.1
GROWTH_MAX_MB, SOCKETS_MAX_MB = 1.5 * REQUEST_MB, LIMIT_MB / 2  # malloc keeps some of what the earlier cases have freed
CONNECTIONS, ROUNDS = (4000, 6) if WHOLE else (500, 2)
SUBRESOURCES = [None, 'accelerate', 'acl', 'attributes', 'cors', 'delete', 'encryption', 'legal-hold', 'lifecycle', 'location', 'logging',
                'notification', 'object-lock', 'ownershipControls', 'policy', 'policyStatus', 'publicAccessBlock', 'replication',
                'requestPayment', 'retention', 'tagging', 'torrent', 'uploadId', 'uploads', 'versioning', 'versions', 'website']
METRICS = f'127.0.0.1:{free_port()}'
UNHASHED = {'x-amz-content-sha256': UNSIGNED}
HUGE_KEY = b'<Delete><Object><Key>%s</Key></Object></Delete>' % (b'>' * (4 * MIB - 100))


def every_operation(body=b'', headers=None):
    """All combinations, of which most are operations."""
    return [nobody.prepare(method, *target, body=body, headers={**UNHASHED, **(headers or {})}, query={name: ''} if name else None)
            for name in SUBRESOURCES for method in ('GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'OPTIONS') for target in ((), [B], [B, 'k'])]


def wire(q):
    return q.head() + q.body


def costly_loads():
    """Requests that take long to reject.  They matter for the delay, not for the memory."""
    forger = server.client(Key(nobody.key.id, 'wrong'))

    def queries(width):
        query = {f'x-amz-{i * 101 % 255:0{width}}': '' for i in range(255)}
        return [wire(client.prepare('GET', B, 'k', query=query)) for client in (nobody, forger)]

    def form(conditions):
        return wire(nobody.with_key(None).prepare('POST', B, '', form_body([
            ('key', 'k'), *nobody.form_signature([{'bucket': B}, *conditions]).items(), ('file', 'x')]), FORM_TYPE))
    made_up = [wire(nobody.prepare('GET', f'bucket-{i}', 'k') if i % 2 else nobody.with_key(Key(f'KEY{i}', 'x')).prepare('GET', B, 'k'))
               for i in range(CONNECTIONS)]
    long_names = {f'x-amz-{i:0230}': '' for i in range(120)}
    return {
        'long header names': [wire(client.prepare('GET', B, 'k', b'', long_names)) * 2 for client in (nobody, forger)],
        'long queries': [x * 8 for x in queries(54)],
        'short queries with many parameters': queries(3),
        'forms with large policies': [form([{'key': 'k'}] * 3300) * 2],
        'forms with small policies': [form([{'key': 'k'}] * 140)],
        'made-up names': made_up,
        'made-up names, pipelined': [b''.join(made_up[i:i + 50]) for i in range(0, CONNECTIONS, 50)],
    }


def loads():
    """{name: what each connection sends, in turn}.  No response is read."""
    padding = {f'x-amz-meta-{i}': '>' * 600 for i in range(100)}
    forger = server.client(Key(nobody.key.id, 'wrong'))
    form = nobody.with_key(None).prepare('POST', B, '', form_body([('key', '>' * 60000), ('file', 'x')]), FORM_TYPE)
    expanding = nobody.with_key(None).prepare('POST', B, '', form_body([('key', '${filename}' * 9), ('file', 'x')], 'f' * 7900), FORM_TYPE)
    chunked = nobody.with_key(None).prepare('POST', B, '', b'', {**FORM_TYPE, 'content-length': None, 'transfer-encoding': 'chunked'})
    operations = [wire(q) for q in every_operation(b'<a/>')]
    kinds = {
        'every operation, pipelined': [b''.join(operations[i::8]) for i in range(8)],
        'large documents': [wire(nobody.prepare(method, B, '', HUGE_KEY, UNHASHED, query))
                            for method, query in (('POST', {'delete': ''}), ('PUT', None), ('PUT', {'lifecycle': ''}))],
        'errors that repeat the request': [wire(nobody.prepare('GET', path=f'/{B}/' + '>' * 16000)) * 8,
                                           wire(forger.prepare('GET', B, 'k', b'', padding)) * 2,
                                           wire(nobody.prepare('GET', path='/-/ui/')) * 200],
        'incomplete headers': [wire(nobody.prepare('GET', B, 'k', b'', padding))[:n] for n in (0, 100, 16000, 60000)],
        'forms': [wire(form)[:-200], wire(form), chunked.head() + b''.join(b'1\r\n%c\r\n' % x for x in form.body)],
        'forms that expand': [wire(expanding)[:-1]],
        **(costly_loads() if WHOLE else {}),
    }
    return {**kinds, 'all of them': [x for streams in kinds.values() for x in streams[:8]]}


def flood(streams, count, rounds):
    """Each connection sends what its socket takes, and is replaced when the gateway has closed it."""
    connections, sent = [None] * count, [0] * count
    for _ in range(rounds):
        for i in range(count):
            try:
                if not connections[i]:
                    connections[i], sent[i] = nobody.connect(), 0
                    connections[i].setblocking(False)
                sent[i] += connections[i].send(memoryview(streams[i % len(streams)])[sent[i]:sent[i] + MIB // 4])
            except BlockingIOError:
                pass
            except ConnectionError:
                connections[i] = connections[i] and connections[i].close()
    return [x for x in connections if x]


def read_meanwhile(pipe):
    """In a process of its own: reads an object until it is told to stop, in turn on its old connection, on a new one, and anonymously."""
    longest_s, failures = [0, 0, 0], []
    with server.client() as old:
        old.get(B, 'k').must()
        pipe.send(None)
        while not pipe.poll(0.01):
            with server.client() as new, server.client().with_key(None) as anonymous:
                for i, (client, bucket) in enumerate(((old, B), (new, B), (anonymous, PUBLIC))):
                    began = time.monotonic()
                    try:
                        if (r := client.get(bucket, 'k')).status != 503 or WHOLE:  # on a busy machine, lookups may stall
                            r.must()
                    except (NoResponse, UnexpectedResponse) as e:
                        if client is old or WHOLE:  # stalled lookups may also use up the budget that a new connection needs
                            failures.append(e)
                    longest_s[i] = max(longest_s[i], time.monotonic() - began)
    pipe.send((longest_s, [repr(x) for x in failures[:3]]))


def nothing_is_read_without_a_right(c):
    def first_status(q):
        with nobody.connect() as connection:
            connection.sendall(q.head())
            return int(connection.recv(12, socket.MSG_WAITALL)[9:])
    requests = every_operation(headers={'content-length': MIB, 'expect': '100-continue'})
    c.equal('requests whose body is asked for', [f'{q.method} {q.target}' for q in requests if first_status(q) == 100], [])
    c.equal('a batch, and a bucket that exists', [nobody.delete_many(B, ['k']).outcome, nobody.put(B).outcome],
            [(403, 'AccessDenied'), (409, 'BucketAlreadyExists')])


def errors_repeat_little_input(c):
    sizes = [len(r.body) for r in (s3.post(B, '', HUGE_KEY, delete=''), s3.delete_many(B, [{'Key': 'k', 'VersionId': 'v' * 100000}]),
                                   nobody.request('GET', path=f'/{B}/' + '>' * 16000), nobody.request('GET', path='/' + '>' * 16000))]
    c.ok('the sizes of the responses', max(sizes) < 6000, sizes)


def descriptors():
    return len(os.listdir(f'/proc/{server.pid}/fd'))


@contextlib.contextmanager
def within_the_budget(c, name):
    """Yields a list for the connections of a flood.  Closes them, and checks the peak of the memory when the gateway has noticed that."""
    connections, before = [], descriptors()
    pathlib.Path(f'/proc/{server.pid}/clear_refs').write_text('5')  # resets the peak
    yield connections
    server.wait_serving()
    for connection in connections:
        connection.close()
    server.wait('the end of the connections', lambda: descriptors() < before + 50)
    print(f'# {name}: the node has used up to {server.rss_mb():.0f} MiB, and {idle_mb:.0f} MiB when it was idle')
    c.ok(f'{name}: the peak of the memory', server.rss_mb() <= idle_mb + GROWTH_MAX_MB, server.rss_mb())


def forms_that_arrive_at_once(c):
    """Most of them are evicted while they wait for a turn."""
    with within_the_budget(c, 'forms at once') as connections:
        server.freeze()
        try:
            count = min(2000, int(pathlib.Path('/proc/sys/net/core/somaxconn').read_text()))
            connections += flood([loads()['forms'][0][:20000]], count, 1)
        finally:
            server.thaw()


def a_key_without_rights(c):
    for name, streams in loads().items():
        pipe, its_end = multiprocessing.Pipe()
        reader = multiprocessing.get_context('fork').Process(target=read_meanwhile, args=(its_end,), daemon=True)
        reader.start()
        its_end.close()
        pipe.recv()
        with within_the_budget(c, name) as connections:
            connections += flood(streams, CONNECTIONS, ROUNDS)
            time.sleep(1 if WHOLE else 0)  # the gateway is still working through the requests
            pipe.send(None)
            (old_s, new_s, anonymous_s), failures = pipe.recv()
            reader.join()
        print(f'# {name}: another client waited up to {old_s * 1000:.0f} ms, {new_s * 1000:.0f} ms on a new connection, and '
              f'{anonymous_s * 1000:.0f} ms without a key')
        c.equal(f'{name}: failures of another client', failures, [])
        if WHOLE:
            c.ok(f'{name}: its delay', max(old_s, new_s, anonymous_s) <= DELAY_MAX_S)


def body_bytes(connection):
    """The size of a response's body, or 0 if the gateway has closed the connection before its end."""
    try:
        return len(read_response(connection).must().body)
    except (ConnectionResetError, http.client.IncompleteRead):
        return 0


def unread_lists_give_way(c):
    """Each loop closes its own oldest connection, and then gets the next one, because it has the fewest.  Another may never be full."""
    window_bytes = 64 * 1024
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda i: server.client().put(B, f'list/{i}' + '>' * 1000).must(), range(128)))
    for count in 16, 400 if WHOLE else 64:  # 16 need more than their quarter of -s3.requestMB
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(socket.socket()) for _ in range(count)]
            for connection in connections:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, window_bytes // 2)  # the kernel doubles it
                connection.settimeout(s3.timeout)
                connection.connect((server.host, server.s3_port))
                connection.sendall(s3.prepare('GET', B, query={'prefix': 'list/'}).head())
                connection.recv(1, socket.MSG_PEEK)
            c.equal(f'the last of {count} can be read', len(read_response(connections[-1]).texts('Contents/Key')), 128)
            sizes = [body_bytes(x) for x in connections[:-1]]
            c.equal(f'some of {count} are closed', 0 in sizes, count > 16)
            held_bytes = sum(x - window_bytes for x in sizes if x)
            c.ok(f'the rest of {count} fit in the budget', held_bytes <= REQUEST_MB * MIB * 3 / 4, held_bytes)
            if LOOPS == 1:
                c.equal(f'the oldest of {count} are closed first', sizes, sorted(sizes))
    c.ok('the closed connections are counted', eventually(lambda: metric(METRICS, 'dfs_s3_evicted_connections_total')))


def the_limit_of_connections(c):
    with S3Server(o.dfs, ['-s3.maxConnections=16'], name='small').up() as small, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(small.client()) for _ in range(16)]
        for client in clients:
            client.request('GET').must()
        first, second = (stack.enter_context(clients[0].connect()) for _ in range(2))
        second.recv(1, socket.MSG_PEEK)
        first.sendall(wire(clients[0].prepare('PUT', B, 'k', bytes(16 * MIB), UNHASHED)))
        c.equal('a rejected client can finish sending and read why', read_response(first).status, 503)
        clients[0].get('none', 'k')
        for client in clients[1:]:  # a loop counts a connection as denied only after it has sent the response
            client.request('GET').must()
        c.equal('a connection without a right makes room', stack.enter_context(small.client()).request('GET').status, 200)


def documents_count_with_their_trees(c):
    """The budget of 8 MiB has room for the bytes of all three."""
    body = document('Delete', {'Object': {'Key': 'none'}}).replace(b'</Delete>', b'<a/>' * 99000 + b'</Delete>')
    with s3.connect() as first, s3.connect() as second:
        for connection in first, second:
            connection.sendall(wire(s3.prepare('POST', B, '', bytes(3 * MIB), UNHASHED, {'delete': ''}))[:-1])
        rejected = server.wait('a rejection', lambda: s3.post(B, '', body, delete='').must() and select.select([first, second], [], [], 0)[0])
        c.equal('a stalled document gives way', read_response(rejected[0]).outcome, (503, 'SlowDown'))


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
checks = Checks()
with Cgroups(LIMIT_MB * MIB, None) as limits, \
        S3Server(o.dfs, ['-s3.metricsPort=' + METRICS.split(':')[1], f'-s3.loops={LOOPS}',
                         *[f'-s3.requestMB={REQUEST_MB}'] * (not limits.mounts)]) as server:
    counts_sockets = WHOLE and limits.mounts and (limits.memory / 'memory.kmem.tcp.limit_in_bytes').exists()
    if counts_sockets:  # version 2 charges sockets like other memory; version 1 counts them apart, and only if they have a limit
        (limits.memory / 'memory.kmem.tcp.limit_in_bytes').write_text('2G')
    if limits.mounts:
        server.wrap = ['sh', '-c', f'echo $$ >{limits.memory}/cgroup.procs && exec "$@"', 'sh']
    s3 = server.up().client()
    s3.put(s3.create_bucket(B), 'k', b'content').must()
    s3.put(s3.create_bucket(PUBLIC), 'k', b'content', {'x-amz-acl': 'public-read'}).must()
    nobody = server.client(server.new_key('nobody'))
    idle_mb = server.rss_mb()
    run_cases(checks, [nothing_is_read_without_a_right, errors_repeat_little_input, unread_lists_give_way, documents_count_with_their_trees,
                       the_limit_of_connections, forms_that_arrive_at_once, a_key_without_rights])
    if limits.mounts:
        print(f'# the cgroup was charged up to {int((limits.memory / "memory.max_usage_in_bytes").read_text()) // MIB} MiB')
    if counts_sockets:
        sockets_mb = int((limits.memory / 'memory.kmem.tcp.max_usage_in_bytes').read_text()) // MIB
        checks.ok(f'the sockets took up to {sockets_mb} MiB', sockets_mb <= SOCKETS_MAX_MB)
    checks.equal('the server exits with 0', server.end(), 0)
checks.done()

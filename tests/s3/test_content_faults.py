"""The content of S3 objects while volume servers fail, corrupt bytes, or run out of room.
scale: asan
sim: yes"""
import contextlib
import http.client
import itertools
import os
import random
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse
from kit.cluster import SERVER_OPTIONS, ReplicaCluster
from kit.http_proxy import HttpProxy
from kit.s3.client import MIB
from kit.s3.servers import S3Gateway, S3Server
from kit.system import small_disk
from kit.wait import eventually

o = arguments(__doc__)
B, CHUNK = 'faults', 4 * MIB
rng = random.Random(3)


def outcome_of_get(s3, key, data):
    try:
        r = s3.get(B, key)
    except NoResponse:
        return 'incomplete'
    return r.outcome if r.status != 200 else 'right' if r.body == data else 'WRONG'


def flip(data):
    return data[:50] + bytes([data[50] ^ 1]) + data[51:]


def corrupt_on_disk(server, content):
    for path in server.dats().values():
        for record in dat.records(path):
            if record.data == content:
                dat.flip_bit(path, record)


def corruption_never_reaches_the_client(c):
    small, large = rng.randbytes(5000), rng.randbytes(CHUNK + MIB)
    with ReplicaCluster(o.dfs, servers=0).up() as s:
        proxy = HttpProxy(o.dfs, s.masters, 'proxied', [*SERVER_OPTIONS, '-readCheck=always'])
        with S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
            s3.create_bucket(B)
            faults = [flip]
            proxy.request = lambda *q: (*q[:3], faults.pop()(small) if q[3] == small and faults else q[3])
            s3.put(B, 'small', small).must()
            paths = [path for _, path, _, body in proxy.seen if body == small]
            c.equal('a write that was corrupted on its way is repeated under another id', (len(paths), len(set(paths))), (2, 2))
            c.ok('both ask for a flush', all('fsync=true' in path for path in paths), paths)
            s3.put(B, 'large', large).must()

            def corrupt_responses(content, count):
                left = [flip] * count
                proxy.response = lambda *r: (*r[2:4], left.pop()(content) if r[4] == content and left else r[4])

            corrupt_responses(small, 1)
            c.equal('a small chunk that was corrupted on its way is read again', outcome_of_get(s3, 'small', small), 'right')
            corrupt_responses(small, 100)
            c.equal('if that happens each time', outcome_of_get(s3, 'small', small), (500, 'InternalError'))
            for name, content in (('first', large[:CHUNK]), ('last', large[CHUNK:])):
                corrupt_responses(content, 100)
                c.equal(f'the {name} large chunk is corrupted on its way', outcome_of_get(s3, 'large', large), 'incomplete')
            s3.create_bucket('copies')
            r = s3.copy('copies', 'large', B, 'large')
            c.equal('a copy of it fails', (r.code, s3.head('copies', 'large').status), ('InternalError', 404))

            proxy.response = None
            corrupt_on_disk(proxy.server, large[CHUNK:])
            c.equal('the last chunk is corrupt on disk', outcome_of_get(s3, 'large', large), 'incomplete')
            corrupt_on_disk(proxy.server, large[:CHUNK])
            c.equal('the first one too', outcome_of_get(s3, 'large', large), (500, 'InternalError'))
            c.ok('the status warns against deleting its needles', eventually(lambda: 'do not delete' in gateway.command('status')[1]))
            proxy.server.delete(paths[1][1:].partition('?')[0])
            c.equal('a lost chunk is not a missing object', outcome_of_get(s3, 'small', small), (500, 'InternalError'))
            c.equal('the gateway exits with 0', gateway.end(), 0)
        proxy.end()


def a_read_that_outlasts_its_object_is_503(c):
    data = rng.randbytes(5000)
    with ReplicaCluster(o.dfs, servers=0).up() as s:
        proxy = HttpProxy(o.dfs, s.masters, 'proxied', SERVER_OPTIONS)
        with S3Gateway(o.dfs, s.masters, env={'DFS_TEST_S3_DAY_S': '2'}).up() as gateway, gateway.client() as s3:
            s3.create_bucket(B)
            s3.put(B, 'key', data).must()
            fid = [path for _, path, _, body in proxy.seen if body == data][-1][1:].partition('?')[0]

            def sweep_first(*request):
                if request[0] == 'GET' and fid in request[1]:
                    time.sleep(0.1)  # longer than an hour of the short day
                    proxy.server.delete(fid)
                return request
            proxy.request = sweep_first
            c.equal('a GET', outcome_of_get(s3, 'key', data), (503, 'ServiceUnavailable'))
            s3.create_bucket('copies')
            c.equal('a copy', s3.copy('copies', 'key', B, 'key').code, 'ServiceUnavailable')
        proxy.end()


def requests_survive_the_loss_of_a_server(c):
    data = rng.randbytes(4 * CHUNK)
    with ReplicaCluster(o.dfs, servers=3, master_options=['-defaultReplication=001']).up() as s, \
            S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
        s3.create_bucket(B)
        for name, server, fail, recover in (('frozen', s.servers()[0], 'freeze', 'thaw'), ('killed', s.servers()[1], 'kill', 'start')):
            s3.put(B, 'before', data).must()
            connections = [s3.connect() for _ in range(4)]
            responses = [http.client.HTTPResponse(x) for x in connections]
            for connection, response in zip(connections, responses):
                connection.sendall(s3.prepare('GET', B, 'before').head())
                response.begin()
            getattr(server, fail)()
            c.ok(f'{name}: reads that had begun are completed', all(x.read() == data for x in responses))
            c.equal(f'{name}: a write', s3.put(B, 'during', data[1:]).status, 200)
            c.equal(f'{name}: it is read back', outcome_of_get(s3, 'during', data[1:]), 'right')
            for x in connections + responses:
                x.close()
            getattr(server, recover)()
            s.converge()
        c.equal('the gateway exits with 0', gateway.end(), 0)


def a_full_store_is_507(c):
    with ReplicaCluster(o.dfs, servers=1, server_options=['-max=3'], master_options=['-volumeSizeLimitMB=8']).up() as s, \
            S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
        s3.create_bucket(B)
        data = rng.randbytes(CHUNK)
        s3.put(B, 'first', data).must()
        gateway.wait('a PUT to fail', lambda: s3.put(B, 'more', data).status != 200)
        c.equal('a PUT', s3.put(B, 'last', data).outcome, (507, 'InsufficientStorage'))
        c.equal('a GET', outcome_of_get(s3, 'first', data), 'right')
        c.equal('a DELETE', s3.delete(B, 'more').status, 204)


def a_full_disk_recovers_by_itself(c):
    options = ['-s3.partitions=1', '-volume.minFreeSpace=48MiB']
    data = rng.randbytes(MIB)
    with small_disk('80m') as disk, S3Server(o.dfs, options, {'DFS_TEST_S3_DAY_S': '24'}) as server:
        server.data = disk
        with server.up().client() as s3:
            s3.create_bucket(B)
            numbers = itertools.count()
            server.wait('the disk to fill', lambda: s3.put(B, f'{next(numbers):03}', data).status == 507)
            first, *others = s3.keys(B)
            s3.delete_many(B, others).must()
            c.ok('the trash is removed early, and a vacuum makes room', eventually(lambda: s3.put(B, 'more', data).status == 200))
            c.equal('the other object is intact', outcome_of_get(s3, first, data), 'right')


def the_status_reports_a_lost_table(c):
    def tables():
        return [f'{volume_id},{x.key:016x}{x.cookie:08x}' for volume_id, path in server.made_dats().items()
                if path.name.startswith('dfs-data') for x in dat.last_records(path).values() if not x.deletes and b'in a row' in x.data]

    with S3Server(o.dfs, ['-s3.partitions=1']).up() as server, server.client() as s3:
        s3.create_bucket(B)
        s3.put(B, 'key', b'', {'x-amz-meta-where': 'in a row'}).must()
        server.must('s3', 'check')  # its pin makes the map write a table
        c.equal('tables are deleted', {server.delete(fid) for fid in tables()}, {202})
        server.restart()
        with contextlib.closing(server.wait('the S3 port', lambda: server.listens(server.s3_port) and s3.connect())) as connection:
            connection.sendall(s3.prepare('GET', B, 'key').head())
            c.ok('the status says so', eventually(lambda: (r := server.command('status'))[0] == 2 and 'of names' in r[1]))


checks = Checks()
run_cases(checks, [corruption_never_reaches_the_client, a_read_that_outlasts_its_object_is_503, requests_survive_the_loss_of_a_server,
                   a_full_store_is_507, a_full_disk_recovers_by_itself, the_status_reports_a_lost_table])
checks.done()

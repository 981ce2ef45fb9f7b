#!/usr/bin/env python3
"""What a generated key guards, and what it leaves to SeaweedFS's programs.  A new route or method fails here until it is listed.
sim: yes
tier: slow"""
import contextlib
import json
import os
import pathlib
import queue
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form
from kit.fs import peer as peer_port
from kit.fs.servers import FsGateway
from kit.grpc_client import MASTER, VOLUME, Code, Peer, fields_of, message
from kit.keys import proof
from kit.node import VolumeServer
from kit.s3.servers import S3Cluster
from kit.security import routes
from kit.security.machines import NO_LOCAL_KEY, KeyedCluster, give_key, key_path
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
CONTENT = b'salaries' * 40000
DAY_NS = 86400 * 10 ** 9

GUARDED_AT_MASTER = set('''/vol/vacuum/run /vol/seal /vol/repair /vol/balance /vol/drain /node/ok-to-stop /vol/move /disk/drain /vol/accept
    /journal /journal/flush /backup/report /gateway/report /cluster/key/report /col/policy /ec/encode /ec/discard /ec/adopt /col/rm
    /cluster/machine/report /cluster/token /cluster/key /node/rm /node/reach /vol/restore'''.split())
OPEN_AT_MASTER = set('''/dir/assign /dir/lookup /vol/lookup /dir/status /vol/status /vol/sets /vol/emptied /node/ls /disk/ls /vol/ls /col/ls
    /vol/grow /vol/vacuum /ec/status /col/delete /submit /delete /collection/info /cluster/status /cluster/health /cluster/top
    /cluster/healthz /healthz /readyz /stats/counter /stats/memory /stats/health /metrics / /ui/index.html
    /cluster/machine/join /cluster/machine/key'''.split())
GUARDED_AT_VOLUME = {'/scrub', '/scrub/run', '/disk/clear', '/disk/replace', '/shards/'}
OPEN_AT_VOLUME = {'', *'''/healthz /readyz /servingz /favicon.ico /metrics /status /health /stats/disk /stats/counter /stats/memory
    /stats/health /ui/index.html /delete /submit /query /admin/'''.split()}
# Every other method needs the key.
OPEN_MASTER_METHODS = {'/dfs_pb.Uploads/Assign', *(MASTER + x for x in '''SendHeartbeat KeepConnected Assign StreamAssign LookupVolume
    LookupEcVolume GetMasterConfiguration Ping ListClusterNodes Statistics CollectionList CollectionDelete CollectionStatistics VolumeList
    VolumeGrow VacuumVolume EnableVacuum LeaseAdminToken ReleaseAdminToken GetAdminLockStatus RaftListClusterServers
    VolumeMarkReadonly'''.split())}
NAME_A_VOLUME = '''VolumeCopy VolumeSyncStatus ReadVolumeFileStatus CopyFile ReadNeedleBlob ReadNeedleMeta VolumeNeedleStatus WriteNeedleBlob
    FetchAndWriteNeedle ReadAllNeedles VolumeIncrementalCopy VolumeTailSender VolumeTailReceiver VacuumVolumeCheck VacuumVolumeCompact
    VacuumVolumeCommit VacuumVolumeCleanup VolumeMount VolumeUnmount VolumeDelete VolumeMarkReadonly VolumeMarkWritable VolumeConfigure
    VolumeStatus VolumeConsolidateIndex VolumeEcShardRead'''.split()
NAME_IT_OTHERWISE = ['ScrubVolume', 'Query', 'DeleteCollection', 'BatchDelete', 'ReceiveFile', 'SetState', 'VolumeServerLeave']
OPEN_VOLUME_METHODS = {VOLUME + x for x in [*NAME_A_VOLUME, *NAME_IT_OTHERWISE, 'VolumeServerStatus', 'GetState', 'Ping']}


def with_key(addr, path):
    return list(proof(KEY.hex(), addr, 'gRPC', path).items())


def grpc_of(node):
    return f'{node.host}:{node.vgrpc if node.kind == "server" else node.grpc}'


def call(addr, path, fields, has_key=False):
    """The finished call."""
    with Peer(addr) as peer:
        x = peer.begin(path, message(fields), metadata=with_key(addr, path) if has_key else [])
        x.code()
        return x


def tool(*words, env=None):
    return run([o.dfs, *words, '-master=' + s.masters], cwd=temp_dir(), env=env or {'DFS_KEY_PATH': key_path(s[0])})


def gateway_volumes(node):
    """{volume id: collection}"""
    return {v: p.name.rpartition('_')[0] for v, p in node.dats().items() if p.name.startswith(('s3_', 'dfs-'))}


def put_blob(query, data=b'a blob'):
    a = s.wait('an id', lambda: (a := s[0].assign(query)).get('fid') and a)
    s.wait('the write', lambda: ask(a['url'], '/' + a['fid'], 'POST', *form(data))[0] == 201)
    return a['fid']


@contextlib.contextmanager
def keyless_heartbeat(*beats):
    """Registers 127.0.0.1:1 for the time of the block.  The last message must name a volume of blobs."""
    messages = queue.Queue()
    for fields in beats:
        messages.put(message({1: '127.0.0.1', 2: 1} | fields))
    with Peer(f'127.0.0.1:{s.leader().grpc}') as peer:
        peer.stream(MASTER + 'SendHeartbeat', iter(messages.get, None))
        s.wait('the report', lambda: is_listed(fields_of(beats[-1][9][-1])[1][0]))
        yield
        messages.put(None)


def is_listed(v):
    return '127.0.0.1:1' in [x['url'] for x in s.leader().get(f'/dir/lookup?volumeId={v}').get('locations', [])]


def every_route_is_decided(c):
    for addr, paths, guarded, opened in ((s[0].master, routes.master_routes(), GUARDED_AT_MASTER, OPEN_AT_MASTER),
                                         (s[0].volume, routes.volume_routes(), GUARDED_AT_VOLUME, OPEN_AT_VOLUME)):
        c.equal('the routes that are not listed here', set(paths) ^ (guarded | opened), set())
        c.equal('the routes that need the key', {p for p in paths if ask(addr, p or '/999,01637037d6', 'POST', b'')[0] == 401}, guarded)
    for addr, paths, opened in ((f'{s[0].host}:{s[0].grpc}', routes.master_methods(), OPEN_MASTER_METHODS),
                                (grpc_of(s[0]), routes.volume_methods(), OPEN_VOLUME_METHODS)):
        with Peer(addr) as peer:  # the message cannot be parsed, so a call that gets in changes nothing
            c.equal('the open methods', {p for p in paths if peer.code(p, b'\xff') != Code.UNAUTHENTICATED} ^ opened, set())
            path = paths[0]
            c.equal('a wrong key is not taken for none', peer.code(path, b'\xff', metadata=proof('5a' * 32, addr, 'gRPC', path).items()),
                    Code.UNAUTHENTICATED)


def no_call_reaches_a_volume_of_a_gateway(c):
    addr = grpc_of(s[0])
    for v, collection in gateway_volumes(s[0]).items():
        fid = chunk if collection == 's3' else f'{v},01637037d6'
        requests = {name: {1: v} for name in NAME_A_VOLUME} | {
            'ScrubVolume': {1: 1, 2: v}, 'Query': {2: fid}, 'DeleteCollection': {1: collection}, 'SetState': {1: message({1: 1})},
            'VolumeServerLeave': {}}
        c.equal(f'{collection}: the calls that get in',
                [name for name, q in requests.items() if call(addr, VOLUME + name, q).code() != Code.UNAUTHENTICATED], [])
        c.ok('ReceiveFile', b'cluster key' in call(addr, VOLUME + 'ReceiveFile', {1: message({1: v, 2: '.note'})}).result())
        c.equal('BatchDelete', fields_of(fields_of(call(addr, VOLUME + 'BatchDelete', {1: fid, 2: 1}).result())[1][0])[2], [401])
        c.equal('HTTP', {ask(s[0].volume, f'/{fid}{query}', method, b'x' if method == 'PUT' else None)[0]
                         for method in ('GET', 'PUT', 'DELETE') for query in ('', '?type=replicate')}, {401})
        c.equal('/delete', [b'401' in ask(x, '/delete?fid=' + fid, 'POST', b'')[2] for x in (s[0].volume, s[0].master)], [True, True])
    v = dat.volume_of(chunk)
    c.equal('the key unmounts a volume', call(addr, VOLUME + 'VolumeUnmount', {1: v}, True).code(), Code.OK)
    c.equal('nobody else mounts it', call(addr, VOLUME + 'VolumeMount', {1: v}).code(), Code.UNAUTHENTICATED)
    blobs = dat.volume_of(put_blob('', bytes(1000)))
    with Peer(addr) as peer:
        x = peer.begin(VOLUME + 'ReadAllNeedles', message({1: [blobs] * 2000 + [v]}))
        next(x)
        c.equal('the key does', call(addr, VOLUME + 'VolumeMount', {1: v}, True).code(), Code.OK)
        c.ok('a call that began before does not read it', x.code() != Code.OK)
    c.ok('the object is intact', eventually(lambda: s[1].client().get('payroll', 'may').body == CONTENT))


def a_peer_port_needs_more_than_its_secret(c):
    secrets = {x for path in s[0].dats().values() for x in peer_port.LABEL.findall(path.read_bytes())}

    def is_admitted(secret, key):
        client = peer_port.SecretClient(secret, s[0])
        body = client.request(peer_port.PING)
        headers = proof(key, client.address, 'POST', client.route, body=body) if key else {}
        return ask(client.address, client.route, 'POST', body, headers=headers)[0] != 403
    c.equal('no key, a wrong one, the right one', [any(is_admitted(x, key) for x in sorted(secrets)) for key in ('', '5a' * 32, KEY.hex())],
            [False, False, True])


def no_master_passes_its_key_on(c):
    for n in s.nodes:
        addr = f'{n.host}:{n.grpc}'
        targets = [f'{path}collection={name}' for path in ('/dir/assign?', '/vol/grow?count=1&') for name in ('s3', 'dfs-log')]
        c.equal(f'{n}: HTTP', {ask(n.master, x)[0] for x in targets}, {401})
        c.equal(f'{n}: with the key', ask(n.master, targets[0], headers=proof(KEY.hex(), n.master, 'GET', targets[0]))[0], 200)
        c.equal(f'{n}: Assign', [call(addr, MASTER + 'Assign', {1: 1, 3: 's3'}, x).code() for x in (True, False)],
                [Code.OK, Code.INVALID_ARGUMENT])
        c.equal(f'{n}: VolumeGrow', call(addr, MASTER + 'VolumeGrow', {1: 1, 3: 's3'}).code(), Code.INVALID_ARGUMENT)
        c.equal(f'{n}: VolumeList', [b'dfs-log' in call(addr, MASTER + 'VolumeList', {}, x).result() for x in (True, False)], [True, False])
        call(addr, MASTER + 'VacuumVolume', {2: dat.volume_of(chunk)}).result()
        c.equal(f'{n}: VacuumVolume looks at nothing', last_vacuum_looked_at(), 0)
        ask(n.master, f'/vol/vacuum?volumeId={dat.volume_of(chunk)}')
        c.equal(f'{n}: nor does /vol/vacuum', last_vacuum_looked_at(), 0)
        call(addr, MASTER + 'VacuumVolume', {2: dat.volume_of(chunk)}, True).result()
        c.equal(f'{n}: but it does with the key', last_vacuum_looked_at(), 1)


def last_vacuum_looked_at():
    return s.leader().get('/dir/status')['Vacuum']['LookedAt']


def the_lock_of_the_shell_stops_no_repair(c):
    v, lease = dat.volume_of(chunk), {3: 'shell', 4: 'stranger'}

    def renew():
        got = fields_of(call(f'{s[0].host}:{s[0].grpc}', MASTER + 'LeaseAdminToken', lease).result())
        lease.update({1: got[1][0], 2: got[2][0]})
        return True
    renew()
    c.equal('the key deletes a replica', call(grpc_of(s[2]), VOLUME + 'VolumeDelete', {1: v}, True).code(), Code.OK)
    s.wait('its return', lambda: renew() and tool('cluster', 'repair', '-now') and v in s[2].dats() and len(s.full(v)) == 3)
    c.equal('the lock is released', call(f'{s[0].host}:{s[0].grpc}', MASTER + 'ReleaseAdminToken', lease).code(), Code.OK)


def commands_need_the_key(c):
    for words in ('purge', '-all'), ('collection', 'rm', 'photos'), ('s3', 'key', 'new', 'guest', '-admin'), ('backup', 'copy'):
        status, said = tool(*words, env=NO_LOCAL_KEY)
        c.ok(f'dfs {words[0]}', status != 0 and 'cluster key' in said, said)


def the_check_of_the_options_finds_the_key(c):
    def objects(directory):
        status, text = run([o.dfs, 'config', 'check', '-conf=/dev/null', f'-dir={s[0].data}', f'-master.dir={directory}'], env=NO_LOCAL_KEY)
        return status, 'would not start' in text
    c.equal("it predicts a refusal only without the master's directory", [objects(s[0].mdir), objects(temp_dir())], [(0, False), (0, True)])


def deleted_volumes_go_to_the_trash(c):
    fid = put_blob('collection=moved&replication=000')
    holder = next(n for n in s.nodes if dat.volume_of(fid) in n.dats())
    c.equal('VolumeDelete', call(grpc_of(holder), VOLUME + 'VolumeDelete', {1: dat.volume_of(fid)}).code(), Code.OK)
    other = put_blob('collection=dropped')
    c.equal('/col/delete', ask(s[1].master, '/col/delete?collection=dropped')[0], 204)
    for collection, x in ('moved', fid), ('dropped', other):
        said = tool('undo', '-collection=' + collection)
        c.ok(f'the undo of {collection}', eventually(lambda x=x: holder.read(x) == b'a blob'), said)


def timestamps_without_the_key_are_ignored(c):
    for days in -300, 300:
        fid = put_blob('collection=dated&replication=000')
        holder = next(n for n in s.nodes if dat.volume_of(fid) in n.dats())
        status = ask(holder.volume, f'/{fid}?type=replicate&ts_ns={time.time_ns() + days * DAY_NS}', 'DELETE')[0]
        last = dat.last_records(holder.dats()[dat.volume_of(fid)])[dat.key_of(fid)]
        c.equal(f'a delete that is {days} days off', (status, last.deletes, abs(last.time_ns - time.time_ns()) < DAY_NS), (202, True, True))
    holder.client().put('payroll', 'june', CONTENT).must()
    c.ok("the gateways' records have the right time",
         max(r.time_ns for v in gateway_volumes(holder) for r in dat.records(holder.dats()[v])) < time.time_ns() + DAY_NS)


def a_server_without_the_key_stores_only_blobs(c):
    keyless = VolumeServer(o.dfs, s.masters, options=['-max=20', '-minFreeSpace=0', '-pulseSeconds=1'], env=NO_LOCAL_KEY)
    fid = put_blob(f'collection=mixed&replication=001&dataNode={keyless.volume}')
    peer = next(n for n in s.nodes if dat.volume_of(fid) in n.dats())
    for writer, reader in (keyless, peer), (peer, keyless):
        data = str(writer).encode()
        c.equal(f'{writer} replicates', (writer.write(fid, data), reader.read(fid)), (201, data))
    c.equal('and deletes', (keyless.delete(fid), peer.read(fid)), (202, 404))
    c.equal('a read through it', keyless.read(chunk), 401)
    grow = f'/vol/grow?count=1&collection=s3&replication=000&dataNode={keyless.volume}'
    c.equal("it gets no gateway's volume", ask(s[0].master, grow, headers=proof(KEY.hex(), s[0].master, 'GET', grow))[0], 406)
    call(grpc_of(keyless), VOLUME + 'VolumeCopy', {1: dat.volume_of(chunk), 5: s[0].volume})
    c.equal('and cannot copy one', gateway_volumes(keyless), {})
    c.ok('the status says how to join', eventually(lambda: 'dfs token new' in tool('status')[1]))
    with FsGateway(o.dfs, s.masters, env={'DFS_KEY_PATH': key_path(s[0])}).start():
        s.wait('the first file system', lambda: tool('fs', 'create', 'home')[0] == 0)
    c.equal('it ends', keyless.end(), 0)


def a_heartbeat_without_the_key_takes_nothing_over(c):
    victim = s.others(s.leader())[0]
    uuid = pathlib.Path(victim.data, 'vol_dir.uuid').read_text().strip()

    def register(fields):
        with Peer(f'127.0.0.1:{s.leader().grpc}') as peer:
            return peer.code(MASTER + 'SendHeartbeat', message({1: '127.0.0.1', 2: 1, 12: 1} | fields))
    for state in 'runs', 'is down':
        c.equal(f'the address or directory of a server that {state}', [register({2: victim.vport}), register({21: uuid})],
                [Code.UNAUTHENTICATED] * 2)
        victim.kill()
        s.wait('the loss', lambda: victim.volume not in s.leader().nodes())
    s.up()
    volumes = [message({1: dat.volume_of(chunk), 3: 's3', 8: 2, 9: 3}), message({1: 900, 3: 's3', 9: 3}), message({1: 901, 9: 3})]
    with keyless_heartbeat({9: volumes, 16: message({1: 902, 2: 's3', 3: 0x3fff})}):
        c.equal("it cannot report a gateway's volume", [is_listed(v) for v in (dat.volume_of(chunk), 900, 902)], [False] * 3)


def nobody_uses_the_ids_up(c):
    steps = [*range(1 << 24, 1 << 32, 1 << 24), (1 << 32) - 1]
    member = {1030: pathlib.Path(s[0].data, 'dfs.cluster').read_text().split()[0], 5: (1 << 63) - 1}
    with keyless_heartbeat(*(member | {12: 1, 1020: v} for v in steps), {9: [message({1: v, 9: 3}) for v in [*steps, 903]]}):
        c.ok('the leader does not doubt its log', 'know more of the cluster' not in s.leader().log_text())
    grow = '/vol/grow?count=1&collection=s3'
    c.equal('a gateway gets a volume', ask(s[0].master, grow, headers=proof(KEY.hex(), s[0].master, 'GET', grow))[0], 200)
    c.equal('and ids', s[0].client().put('payroll', 'july', CONTENT).status, 200)
    c.ok('so does a client of blobs', dat.key_of(put_blob('collection=late')) < 1 << 63)


def the_status_says_what_is_open(c):
    def has_note(node):
        return 'open to the private networks' in json.dumps(node.get('/cluster/health'))
    c.ok('nothing on loopback', not has_note(s.leader()))
    with KeyedCluster(o.dfs, master_options=['-ip.bind=0.0.0.0']).start() as exposed:
        c.ok('a note if others can reach a port', eventually(lambda: has_note(exposed[0])))
    with KeyedCluster(o.dfs, master_options=['-ip.bind=0.0.0.0', '-whiteList=127.0.0.1']).start() as listed:
        listed.settled()
        c.ok('none with an allowlist', listed.holds(lambda: not has_note(listed[0]), 3))


def a_local_caller_needs_no_right_clock(c):
    def status(addr, target, key, age_s):
        return ask(addr, target, headers=proof(key.hex(), addr, 'GET', target, age_s))[0]
    for addr, target in (s.leader().master, '/cluster/key?action=status'), (s[0].volume, '/' + chunk):
        c.equal(target, [status(addr, target, key, age_s) for key in (KEY, bytes(32)) for age_s in (-86400, 86400)], [200, 200, 401, 401])


with S3Cluster(o.dfs, env=NO_LOCAL_KEY) as s:
    KEY = give_key(s.nodes)
    s.up()
    s[0].client().create_bucket('payroll')
    s[0].client().put('payroll', 'may', CONTENT).must()
    chunk = next(f'{v},{r.key:x}{r.cookie:08x}' for v, name in gateway_volumes(s[0]).items() if name == 's3'
                 for r in dat.records(s[0].dats()[v]))
    run_cases(c, [every_route_is_decided, no_call_reaches_a_volume_of_a_gateway, a_peer_port_needs_more_than_its_secret,
                  no_master_passes_its_key_on, the_lock_of_the_shell_stops_no_repair, commands_need_the_key, deleted_volumes_go_to_the_trash,
                  timestamps_without_the_key_are_ignored, a_server_without_the_key_stores_only_blobs,
                  a_heartbeat_without_the_key_takes_nothing_over, nobody_uses_the_ids_up, the_status_says_what_is_open,
                  the_check_of_the_options_finds_the_key, a_local_caller_needs_no_right_clock])
c.done()

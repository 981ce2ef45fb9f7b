#!/usr/bin/env python3
"""Every route declares the access that it needs, and enforces it.  Also tests ports, warnings, bad keys and half-open settings, and that no
secret is shown anywhere.
scale: every
tier: quick"""
import base64
import contextlib
import hashlib
import http.client
import json
import os
import re
import socket
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, metric
from kit.cluster import Cluster
from kit.grpc_client import MASTER, Code, Peer, message
from kit.keys import Keys, keys_in, proof, write_private
from kit.node import Master, Server
from kit.process import Process
from kit.security.routes import master_methods, master_routes, volume_methods, volume_routes
from kit.system import free_port, require_namespaces, run, temp_dir
from kit.tls import TlsDirectory
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
c = Checks()
LISTED, STRANGER, OTHER_KEY, MASTER_KEY = '127.0.0.2', '127.0.0.1', '5a' * 32, 'the-text-of-the-masters'
# All that a stranger may have.  A route that is opened to everybody has to be named here, too.
OPEN = {'/healthz', '/readyz', '/servingz', '/cluster/healthz', '/favicon.ico', '/query', '/admin/', '/cluster/machine/join',
        '/cluster/machine/key'}
PROBED = {'/cluster/status', '/status'}  # 200 without content, for a caller that shows no key
FOR_CLIENTS = {'KeepConnected', 'Assign', 'StreamAssign', 'LookupVolume', 'GetMasterConfiguration', 'ListClusterNodes', 'Statistics',
               'CollectionList', 'CollectionStatistics', 'VolumeList', 'LookupEcVolume'}
WATCHER, WATCH_TOKEN = '127.0.0.4', 'c3' * 32
WATCHED = {'/', '/ui/index.html', '/metrics', '/cluster/health', '/ec/status'}
WATCHED_OF_VOLUMES = {'/metrics', '/health', *(f'/stats/{x}' for x in ('disk', 'counter', 'memory', 'health'))}
ADMIN = ('/vol/grow?count=1', '/vol/vacuum', '/col/delete?collection=none')
shown, tokens = [], []


def call(source, addr, target, method='GET', body=None, headers=None):
    """(status, reason of a rejection, token, body).  Bodies are kept for leaks(), but for those that give a client its id."""
    with contextlib.closing(http.client.HTTPConnection(addr, timeout=PATIENCE_S, source_address=(source, 0))) as conn:
        conn.request(method, target, body, headers or {})
        r = conn.getresponse()
        shown.append(r.read().decode(errors='replace'))
        token = r.getheader('Authorization')
        if token:
            tokens.append(token.rsplit('.', 1)[1])
        return r.status, r.getheader('X-Dfs-Reason'), {'Authorization': token}, shown.pop() if token or r.status == 201 else shown[-1]


def http_routes(c):
    master, volume = master_routes(), volume_routes()
    for name, addr, paths in (('master', s.master, master), ('admin port', admin, master), ('volume server', s.volume, volume)):
        paths = [p or '/' + fid for p in paths]
        for method in ('GET', 'POST', 'DELETE'):
            c.equal(f'{name}, {method}: open to a stranger', {p for p in paths if call(STRANGER, addr, p, method)[0] != 401},
                    (OPEN | PROBED) & set(paths))
        for p in PROBED & set(paths):
            status, reason, _, body = call(STRANGER, addr, p)
            c.equal(f'{name}: a probe of {p} learns nothing', (status, reason, list(json.loads(body))), (200, 'whitelist', ['error']))
        for what, key, want in (('another key', OTHER_KEY, OPEN & set(paths)), ('the key', k.key, set(paths))):
            c.equal(f'{name}: open to {what}', {p for p in paths if call(STRANGER, addr, p, headers=proof(key, addr, 'GET', p))[0] != 401},
                    want)
    c.equal('the public port has only health checks without a token', {p for p in volume if call(LISTED, public, p or '/' + fid)[0] < 400},
            {'/healthz', '/readyz', '/servingz', '/favicon.ico'})
    c.ok('a tool outside the list says so', 'to whiteList' in run([o.dfs, 'cluster', 'status', '-master=' + s.master], cwd=temp_dir())[1])
    c.equal('the metrics port', [call(who, metrics, p)[0] for who in (STRANGER, LISTED) for p in ('/metrics', '/' + fid)],
            [401, 404, 200, 404])
    c.equal('a stranger cannot name a client', call(STRANGER, s.master, '/dir/assign', headers={'X-Dfs-Passed-For': LISTED})[0], 401)
    passed = [{**proof(k.key, s.master, 'GET', '/dir/status'), 'X-Dfs-Passed-For': who} for who in (STRANGER, LISTED)]
    c.equal('of what a master passes on, the client counts', [call(STRANGER, s.master, '/dir/status', headers=h)[0] for h in passed],
            [401, 200])


def watchers(c):
    """The page of the volume server stays closed without access.ui."""
    def basic(password):
        return {'Authorization': 'Basic ' + base64.b64encode(f'anybody:{password}'.encode()).decode()}
    ways = {'an address': (WATCHER, {}), 'a token': (STRANGER, {'Authorization': f'Bearer {WATCH_TOKEN}'}),
            'a password': (STRANGER, basic(WATCH_TOKEN))}
    master, volume = master_routes(), [p or '/' + fid for p in volume_routes()]
    for way, (source, headers) in ways.items():
        for addr, paths, watched in (s.master, master, WATCHED), (admin, master, WATCHED), (s.volume, volume, WATCHED_OF_VOLUMES):
            opened = {p for p in paths for method in ('GET', 'POST') if call(source, addr, p, method, headers=headers)[0] != 401}
            c.equal(f'{way} opens only the status', opened, (OPEN | PROBED | watched) & set(paths))
        c.ok(f'{way} reads the metrics of the cluster', 'dfs_cluster_health' in call(source, metrics, '/metrics', headers=headers)[3])
        c.equal(f'{way} does not open the public port', call(source, public, '/stats/disk', headers=headers)[0], 401)
    wrong = [basic(''), basic(WATCH_TOKEN[:-1]), basic('x' * 2000), *({'Authorization': x} for x in ('Bearer ', 'Basic !', WATCH_TOKEN))]
    c.equal('wrong credentials', {call(STRANGER, s.master, '/', headers=x)[0] for x in wrong}, {401})
    c.equal('a browser is asked for the password of the status alone',
            ['www-authenticate' in ask(s.master, path)[1] for path in ('/', '/dir/assign')], [True, False])


def grpc_routes(c):
    """The message is none that could be parsed, so a call that gets in changes nothing."""
    for port, paths in ((s.grpc, master_methods()), (s.vgrpc, volume_methods())):
        with Peer(f'127.0.0.1:{port}') as peer:
            for path in paths:
                proofs = ({}, proof(OTHER_KEY, peer.addr, 'gRPC', path), proof(k.key, peer.addr, 'gRPC', path, 3600),
                          proof(k.key, peer.addr, 'gRPC', MASTER), proof(k.key, f'127.0.0.9:{port}', 'gRPC', path),
                          proof(k.key, peer.addr, 'gRPC', path))
                *rejected, right = (peer.code(path, b'\xff', metadata=list(p.items())) for p in proofs)
                first = Code.PERMISSION_DENIED if path.removeprefix(MASTER) in FOR_CLIENTS else Code.UNAUTHENTICATED
                c.ok(f'{path} takes only the right proof', rejected == [first] + 4 * [Code.UNAUTHENTICATED] and right not in rejected,
                     (rejected, right))


def rejected_for_key():
    return json.loads(call(LISTED, s.volume, '/status')[3])['Security']['Refused']['key']


def files(c):
    before = rejected_for_key()
    for method in ('PUT', 'DELETE'):
        for query in ('type=replicate', 'a=b&%74ype=%72eplicate', 'type=replicate&undo_ns=1'):
            c.equal(f'{method} ?{query} with a token', call(LISTED, s.volume, f'/{fid}?{query}', method, b'', write)[:2], (401, 'key'))
        c.equal(f'{method} at the public port', call(LISTED, public, '/' + fid, method, b'', write)[0], 405)
        c.equal(f'{method} with a token, not on the list', call(STRANGER, s.volume, '/' + fid, method, b'', write)[:2], (401, 'whitelist'))
    c.equal('forged replica writes are counted', rejected_for_key(), before + 6)
    c.equal('a batch delete', call(LISTED, s.volume, '/delete?fid=' + fid, 'POST', b'', write)[:2], (401, 'token'))
    c.ok('a clock that is an hour off',
         'clocks' in call(STRANGER, s.volume, '/status', headers=proof(k.key, s.volume, 'GET', '/status', 3600))[3])
    read = call(LISTED, s.master, f'/dir/lookup?fileId={fid}&volumeId={fid}&read=yes')[2]
    c.equal('the file is as it was', call(STRANGER, public, '/' + fid, headers=read)[::3], (200, 'kept'))
    c.equal('/submit', call(LISTED, s.master, '/submit', 'POST', *form(b'x'))[0], 201)


def replicas_of_seaweedfs(c):
    one = Server(o.dfs, options=[k.option], env={**k.env, 'WEED_CLUSTER_REPLICATE_BY_TOKEN': 'true'})
    _, _, token, body = call(STRANGER, one.master, '/dir/assign')
    target = f"/{json.loads(body)['fid']}?type=replicate"
    c.equal('cluster.replicate_by_token', [ask(one.volume, target, 'PUT', b'x', h)[0] for h in ({}, token)], [401, 201])
    c.equal('it ends', one.end(), 0)


def administration(c):
    c.equal('not at the clients\' port', [call(LISTED, s.master, p)[1] for p in ADMIN], 3 * ['admin'])
    c.equal('but at its own', [call(LISTED, admin, p)[0] for p in ADMIN], [200, 200, 400])
    c.equal('but not the journals', call(LISTED, admin, '/journal?op=list')[:2], (401, 'key'))
    c.equal('the admin port is bound apart', ask(admin.replace('127.0.0.3', '127.0.0.1'), '/healthz')[0], 0)
    m = Master(o.dfs, options=[k.option, '-ip.bind.cluster=127.0.0.3'])
    c.equal('with keys, an empty allowlist makes no administrators', [ask(m.master, p)[0] for p in ADMIN], 3 * [401])
    c.equal('counted', metric(m.master, 'dfs_master_gate_refused_total', {'reason': 'admin'}), 3)
    with Peer(f'127.0.0.3:{m.grpc}') as peer, socket.socket() as other:
        c.equal('gRPC bound apart serves clients', peer.code(MASTER + 'GetMasterConfiguration'), Code.OK)
        c.ok('and is not at the address of HTTP', other.connect_ex(('127.0.0.1', m.grpc)) != 0)
    c.equal('it ends', m.end(), 0)


def dumped_memory(pid):
    """What a core dump would have of the memory that the process writes to."""
    with open(f'/proc/{pid}/smaps') as f, open(f'/proc/{pid}/mem', 'rb', 0) as mem:
        for start, end, rss, flags in re.findall(r'^(\w+)-(\w+) rw.*?^Rss: +(\d+).*?^VmFlags:(.*?)$', f.read(), re.S | re.M):
            if rss != '0' and 'dd' not in flags.split():
                with contextlib.suppress(OSError):
                    yield os.pread(mem.fileno(), int(end, 16) - int(start, 16), int(start, 16))


def leaks(c):
    s.hang_up()
    c.ok('the keys are read again', s.says('security settings reloaded'))
    keys = [k.key, *keys_in(k.toml)]
    with open(f'/proc/{s.pid}/cmdline') as f:
        places = {'ps': f.read(), 'the log': s.log_text(), 'statuses, metrics and errors': '\n'.join(shown), '`dfs key new`': k.said}
    for name, text in places.items():
        c.equal(f'no secret in {name}', re.findall(f"^.*(?:{'|'.join([*keys, *tokens, MASTER_KEY, WATCH_TOKEN, fid[-8:]])}).*", text, re.M), [])
    if o.scale == 'full':  # sanitizers map terabytes
        sought = [k.toml.encode(), bytes.fromhex(k.key), *(x.encode() for x in [*keys, MASTER_KEY])]
        c.equal('a core dump has the options, and no key', {x for part in dumped_memory(s.pid) for x in sought if x in part}, {sought[0]})


def padded_keys_in_core_dumps(c):
    """Without the SHA extensions, libcrypto puts the words of a block, plus SHA-256's round constants, on the stack."""
    own = Keys(o.dfs)
    with open(own.toml, 'a') as f:
        f.write(f'other_key = "{os.urandom(32).hex()}"\n')  # the key that is hashed last
    m = Master(o.dfs, options=[own.option], env={'OPENSSL_ia32cap': ':~0x20000000'})
    m.hang_up()
    c.ok('the keys are reloaded', m.says('security settings reloaded'))
    constants = (0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5)
    sought = [struct.pack('<4I', *(((word ^ pad) + n) % 2**32 for word, n in zip(struct.unpack('>4I', key.encode()[:16]), constants)))
              for key in keys_in(own.toml) for pad in (0x36363636, 0x5c5c5c5c)]
    c.equal('no word of a signing key', ([x for part in dumped_memory(m.pid) for x in sought if x in part], m.end()), ([], 0))


def other_keys_in_core_dumps(c):
    """The ends of the keys are sought, because free() writes over the beginning."""
    def found(pid, sought):
        return {name for part in dumped_memory(pid) for name, x in sought.items() if x[-16:] in part}

    site = TlsDirectory(o.dfs)
    text = run(['openssl', 'pkey', '-text', '-in', site.path('tls/node.key')])[1]
    number = bytes.fromhex(re.search('priv:(.*)pub:', text, re.S)[1].replace(':', ''))
    one = site.server()
    one.hang_up()
    c.ok('certificates are read again, and used', one.says('security settings reloaded') and site.put(one.master, b'x'))
    sought = {'folder': site.directory.encode(), 'key': number, 'as a number': number[::-1], 'as PEM': text.splitlines()[1].encode()}
    c.equal('the key of a certificate', (found(one.pid, sought), one.end()), ({'folder'}, 0))

    key = os.urandom(24).hex()
    ini = os.path.join(temp_dir(), 'ini')  # not beside the site's security.toml
    write_private(ini, f'[master]\nkey = "{key}"\n')
    write_private(site.path('options'), f'key="{key}"\n')
    with Cluster(o.dfs, 3) as g:
        for n, option in zip(g.nodes, ('-conf=' + ini, '-options=' + site.path('options'), f'-key="{key}"')):
            n.start(option)
        g.settled()
        for n in g.nodes:
            sought = {'folder': n.directory.encode(), 'key': key.encode(), 'its hash': hashlib.blake2b(key.encode(), digest_size=32).digest()}
            c.equal(f'-key of {n}', found(n.pid, sought), {'folder'})
        c.equal('all end', g.end(), {})


def passed_on_assigns(c):
    """The replication is none, so an assign that gets in does not wait for a volume server."""
    for options, rejected in ((['-generateKey=false'], 1), ([k.option], 0)):
        m = Master(o.dfs, options=['-whiteList=127.0.0.1', *options])
        with Peer(f'127.0.0.1:{m.grpc}') as peer:
            codes = [peer.code(MASTER + 'Assign', message({2: 'none', 1071: client})) for client in ('127.0.0.1', '127.0.0.9')]
        c.equal("the leader's list counts only without a key file", [x == Code.PERMISSION_DENIED for x in codes], [False, rejected == 1])
        c.equal('counted', (metric(m.master, 'dfs_master_gate_refused_total', {'reason': 'whitelist'}), m.end()), (rejected, 0))


def warnings(c):
    """Servers that listen at every address do so in a network of their own."""
    require_namespaces()
    for options, want in (([], ''), (['-ip.bind=0.0.0.0'], 'no cluster key'), (['-ip.bind=0.0.0.0', k.option], 'gets tokens'),
                          (['-ip.bind=0.0.0.0', k.option, '-whiteList=127.0.0.1'], ''),
                          (['-ip.bind=0.0.0.0', '-ip.bind.cluster=127.0.0.1', '-volume=false'], 'drop collections')):
        one = Process(['unshare', '-n', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', o.dfs, 'server', *options], temp_dir(), 'one',
                      {'DFS_MASTER_GENERATEKEY': 'false'})  # most warnings are about the lack of a key
        one.wait('its ports', lambda: one.listens(9333) and ('-volume=false' in options or one.listens(8080)))
        assert one.says('master at'), one.log_text()
        places = ['9333/cluster/status', *([] if '-volume=false' in options else ['8080/status'])]
        pages = (run(['nsenter', '-n', '-t', str(one.pid), 'curl', '-s', '127.0.0.1:' + p])[1] for p in places)
        said = [w for page in pages for w in json.loads(page)['Security']['Warnings']]
        c.ok(f'{len(options)} options: status and log say {want!r}', bool(said) == bool(want) and
             all(want in w and w in one.log_text() for w in said), said)
        c.equal('it ends', one.end(), 0)


def bad_input(c):
    directory = temp_dir()
    named, good = f'[cluster]\nkey_file = "{directory}/k"\n', OTHER_KEY + '\n'
    for toml, text, mode, want in (
            (named, good, 0o644, 'chmod 600'), (named, good, 0o640, 'chmod 600'),
            (named, '# new\n' + good[2:], 0o600, 'k:2: the key is too short'),
            (named, f'\ufeff {OTHER_KEY}\t\r\nabc\r\n', 0o600, 'k:2: the key is too short'),
            (named, 'zz' + good[2:], 0o600, 'k:1: this is not a key'), (named, '00' + good, 0o600, 'k:1: this is not a key'),
            (named, '', 0o600, 'contains no key'), (named, 3 * good, 0o600, 'k:3: too many keys'),
            (named, 100 * good, 0o600, 'is larger than'),
            (named.replace('/k"', '/none"'), good, 0o600, 'No such file'), (named.replace('/k"', '"'), good, 0o600, 'is a directory'),
            (f'[jwt.signing]\nkey = "{OTHER_KEY}"\n', good, 0o600, 'add key_file = '),
            (f'[jwt.signing.read]\nkey = "{OTHER_KEY}"\n', good, 0o600, 'add key_file = ')):
        write_private(directory + '/security.toml', toml)
        write_private(directory + '/k', text, mode)
        for command in ('master', 'volume'):
            status, said = run([o.dfs, command, '-strictSecurity', f'-port={s.port}'], cwd=directory)
            c.ok(f'{command}: {want}', status == 2 and said.count('\n') == 1 and want in said and 'security.toml:2' in said and
                 '5a5a5a5a' not in said and not os.path.exists(directory + '/data'), said)
    write_private(directory + '/dfs.ini', '[master]\nkey = ...\n')
    status, said = run([o.dfs, 'master', f'-port={s.port}'], cwd=directory)
    c.ok('a placeholder as the key', status == 2 and re.search('dfs.ini:2: .*too short', said) and '...' not in said, said)
    c.equal('`dfs key` loses no key', ([k.command(v)[0] for v in ('new', 'drop', 'old')], keys_in(k.file)), ([1, 1, 2], [k.key]))
    c.equal('its files are private', [os.stat(p).st_mode & 0o777 for p in (k.file, k.toml)], 2 * [0o600])


k = Keys(o.dfs)
admin, public, metrics = (f'127.0.0.{n}:{free_port()}' for n in (3, 1, 1))
# The token ends with a line break, like a secret of Kubernetes that was made from a file.
s = Server(o.dfs, wait=False, env={**k.env, 'DFS_WATCH_TOKEN': f'\ufeff{WATCH_TOKEN}\r\n', 'DFS_WATCH_ALLOWLIST': WATCHER}, options=[
    k.option, f'-whiteList={LISTED}', '-logLevel=debug', '-master.key', MASTER_KEY, '-master.ip.admin=127.0.0.3', '-volume.max=100',
    f'-master.port.admin={admin[-5:]}', f'-volume.port.public={public[-5:]}', f'-metricsPort={metrics[-5:]}'])
wait_for('the server', lambda: ask(s.volume, '/servingz')[0] == 200 and call(LISTED, s.master, '/dir/assign')[0] == 200)
_, _, write, assigned = call(LISTED, s.master, '/dir/assign')
fid = json.loads(assigned)['fid']
c.equal('a listed client writes with its token', call(LISTED, s.volume, '/' + fid, 'PUT', b'kept', write)[0], 201)
run_cases(c, [http_routes, watchers, grpc_routes, files, replicas_of_seaweedfs, administration, passed_on_assigns, leaks, warnings,
              bad_input])
if o.scale == 'full':
    run_cases(c, [padded_keys_in_core_dumps, other_keys_in_core_dumps])
c.equal('the server ends', s.end(), 0)
c.done()

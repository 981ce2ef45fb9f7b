#!/usr/bin/env python3
"""The README's cluster, on machines that have only public addresses: every route and gRPC call from a public address, from a private
one and through a proxy.  A new route fails here unless it is closed to the public, or listed.  It runs in real time, in network
namespaces of its own, because the simulation has no IPv6.
tier: slow"""
import collections
import contextlib
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, ask, json_of
from kit.grpc_client import MASTER, Code, Peer, message
from kit.network import Namespaces, sh
from kit.node import Server
from kit.process import Process
from kit.security import routes
from kit.security.machines import NO_LOCAL_KEY
from kit.system import json_in, run, temp_dir
from kit.wait import eventually, wait_for

o = arguments(__doc__)
checks = Checks()

Family = collections.namedtuple('Family', 'nodes bits public private other_private')
FAMILIES = {'IPv4': Family('198.51.100.', 24, '203.0.113.9', '10.9.0.9', '192.168.9.9'),
            'IPv6': Family('2001:db8:1::', 64, '2001:db8:9::9', 'fd00:9::9', 'fd00:8::8')}
MASTER_PORT, VOLUME_PORT, GRPC_OFFSET = 9333, 8080, 10000

# These show nothing of the blobs, or check a credential of their own.
OPEN_TO_ALL = {'/healthz', '/readyz', '/cluster/healthz', '/cluster/machine/join', '/cluster/machine/key', '/servingz', '/favicon.ico',
               '/query', '/admin/'}
PROBES = {'/cluster/status', '/status'}  # a stranger gets the code 200, and no status
POSTED = {'/delete', '/submit', '/scrub', '/scrub/run', '/disk/clear', '/disk/replace'}
ABSENT_BLOB = '/999,01637037d6'
HEARTBEAT = MASTER + 'SendHeartbeat'
ADMITTED, NEEDS_KEY, NOT_LISTED = 'admitted', 'needs the key', 'not listed'


def bracketed(host):
    return f'[{host}]' if ':' in host else host


def proxy_headers(client):
    return [{'x-forwarded-for': client}, {'forwarded': f'for="{bracketed(client)}:4711";proto=https'}, {'x-real-ip': client}]


class Machine(Process):
    """A network namespace with one address, and a directory."""

    def __init__(self, family, number):
        super().__init__(None, temp_dir(), f'n{number}', NO_LOCAL_KEY)
        self.host, self.mdir = network.new_host(), None
        network.connect(self)
        self.host = f'{family.nodes}{number}'
        sh(*self.wrap, 'ip', '-batch', '-', script=f'address flush dev eth0 scope global\n{add_address(self.host, "eth0", family.bits)}'
           f'route add {"::" if ":" in self.host else "0.0.0.0"}/0 dev eth0\n')
        self.master, self.volume = self.at(MASTER_PORT), self.at(VOLUME_PORT)
        self.ini = pathlib.Path(self.directory, 'dfs.ini')
        self.ini.touch()

    def at(self, port):
        return f'{bracketed(self.host)}:{port}'

    def start(self, *words):
        self.spawn([*self.wrap, o.dfs, *words])

    def command(self, *words, has_key=True):
        key = next(pathlib.Path(self.directory).rglob('dfs.key'), 'none') if has_key else 'none'
        return run([*self.wrap, o.dfs, *words], cwd=temp_dir(), env={'DFS_KEY_PATH': str(key)})

    def must(self, *words):
        return self.wait(' '.join(words), lambda: (r := self.command(*words, '-master=' + self.master))[0] == 0 and r)[1]


def add_address(host, link, bits=None):
    return f'address add {host}{f"/{bits}" if bits else ""} dev {link}{" nodad" * (":" in host)}\n'


class Site(contextlib.ExitStack):
    """Three founders, and a volume server that has joined."""

    def __init__(self, family):
        super().__init__()
        self.family = family
        *self.founders, self.joined = machines = [Machine(family, i) for i in (1, 2, 3, 4)]
        for m in machines:
            self.callback(m.abort)
        sh('ip', '-batch', '-', script=''.join(add_address(x, 'hub') for x in (family.public, family.private, family.other_private)))
        self.call_from(family.private)

    def up(self):
        first, peers = self.founders[0], ','.join(bracketed(m.host) for m in self.founders)
        for m in self.founders:
            m.start('server', '-dir', './data', '-master.peers', peers)
        token = json_in(first.must('token', 'new', '-json', 'storage'))['Token']
        for m in self.founders:
            m.wait('the founder', lambda m=m: ask(m.volume, '/readyz')[0] == 200)
        self.blob, self.holder = first.wait('a blob', lambda: self.put(b'kept'))
        self.joined.start('volume', '-dir', './data', '-ip', self.joined.host, '-master', ','.join(m.master for m in self.founders),
                          '-join', token)
        self.joined.wait('the join', lambda: ask(self.joined.volume, '/readyz')[0] == 200)
        return self

    def call_from(self, source):
        """Chooses the source address of this script's next connections."""
        sh('ip', 'route', 'replace', f'{self.family.nodes}0/{self.family.bits}', 'dev', 'hub', 'src', source)

    def put(self, data):
        """(path, server), or a false value."""
        a = json_of(ask(self.founders[0].master, '/dir/assign')[2])
        return 'fid' in a and ask(a['url'], '/' + a['fid'], 'PUT', data, BINARY)[0] == 201 and ('/' + a['fid'], a['url'])


def http_verdicts(address, requests, headers):
    with contextlib.closing(Client(address)) as client:
        for method, path in requests:
            status, said, body = client(method, path, b'' if method != 'GET' else None, headers)
            if said.get('x-dfs-reason') == 'whitelist' and (status == 401 or (path in PROBES and list(json_of(body)) == ['error'])):
                yield (address, method, path), NOT_LISTED
            else:
                yield (address, method, path), NEEDS_KEY if status == 401 else ADMITTED


def grpc_verdicts(address, paths, headers):
    """The message cannot be parsed, so a call that gets in changes nothing.  A heartbeat is judged by its content."""
    verdicts = {Code.PERMISSION_DENIED: NOT_LISTED, Code.UNAUTHENTICATED: NEEDS_KEY}
    with Peer(address) as peer:
        for path in paths:
            if path != HEARTBEAT:
                yield (address, 'gRPC', path), verdicts.get(peer.code(path, b'\xff', metadata=headers.items()), ADMITTED)


def requests_for(paths):
    return [('POST' if path in POSTED else 'GET', path) for path in paths if path]


AT_MASTER, MASTER_METHODS, VOLUME_METHODS = requests_for(routes.master_routes()), routes.master_methods(), routes.volume_methods()
AT_VOLUME = requests_for(routes.volume_routes()) + [(method, ABSENT_BLOB + query) for method in ('PUT', 'POST', 'DELETE')
                                                    for query in ('', '?type=replicate')]


def verdicts_of(s, source, headers):
    """{(address, method, path): verdict}, on a leader, a follower, a founder's volume server and the one that has joined."""
    s.call_from(source)
    found = {}
    for m in s.masters:
        found.update(http_verdicts(m.master, AT_MASTER, headers))
        found.update(grpc_verdicts(m.at(MASTER_PORT + GRPC_OFFSET), MASTER_METHODS, headers))
    for m in s.founders[0], s.joined:
        found.update(http_verdicts(m.volume, AT_VOLUME, headers))
        found.update(grpc_verdicts(m.at(VOLUME_PORT + GRPC_OFFSET), VOLUME_METHODS, headers))
    return found


def every_route_is_tried(c, s):
    f = s.family
    by_role = sorted(s.founders, key=lambda m: bool(json_of(ask(m.master, '/cluster/status')[2]).get('IsLeader')))
    s.masters = by_role[0], by_role[-1]
    private = verdicts_of(s, f.private, {})
    c.equal('the allowlist rejects nothing from a private address', [x for x, v in private.items() if v == NOT_LISTED], [])
    c.ok("which may make SeaweedFS's calls", all(v == ADMITTED for (_, _, path), v in private.items() if path.endswith(
        ('/dir/assign', '/metrics', '/submit', ABSENT_BLOB, '/VolumeList', '/VolumeIncrementalCopy'))))
    for headers in proxy_headers(f.other_private):
        c.equal(f'a private proxy with {headers} loses', verdicts_of(s, f.private, headers).items() - private.items(), set())
    strangers = [(f.public, {}), *((f.private, x) for x in proxy_headers(f.public)), *((f.public, x) for x in proxy_headers(f.private)),
                 (f.private, {'x-forwarded-for': f'{f.other_private}, {f.public}', 'x-real-ip': f.other_private})]
    for source, headers in strangers:
        admitted = {x for x, v in verdicts_of(s, source, headers).items() if v == ADMITTED}
        c.equal(f'{source} with {headers} gets only what is open to all', admitted ^ {x for x in private if x[2] in OPEN_TO_ALL}, set())
    for source, headers in strangers[:2]:
        s.call_from(source)
        with Peer(s.masters[1].at(MASTER_PORT + GRPC_OFFSET)) as peer:
            code = peer.code(HEARTBEAT, message({1: f.public, 2: 1, 12: 1}), metadata=headers.items())
        c.ok(f'{source} with {headers} registers no server', code in (Code.PERMISSION_DENIED, Code.UNAUTHENTICATED), code)


def an_id_reads_only_a_live_blob(c, s):
    f = s.family
    s.call_from(f.private)
    gone, holder = wait_for('a blob', lambda: s.put(b'gone'))
    wait_for('the delete', lambda: ask(holder, gone, 'DELETE')[0] in (202, 404))
    c.equal('a private client reads a deleted blob', ask(holder, gone + '?readDeleted=true')[2], b'gone')
    for source, headers in (f.public, {}), (f.public, {'x-real-ip': f.private}), *((f.private, x) for x in proxy_headers(f.public)):
        s.call_from(source)
        c.ok(f'{source} with {headers} reads a live blob',
             eventually(lambda headers=headers: ask(s.holder, s.blob, headers=headers)[2] == b'kept'))
        c.equal('and no deleted one, from any server', [m for m in (*s.founders, s.joined)
                                                        if ask(m.volume, gone + '?readDeleted=true', headers=headers)[2] == b'gone'], [])


def the_benchmark_runs_on_a_node(c, s):
    for m, has_key in (s.founders[0], True), (s.founders[1], False), (s.joined, False):
        status, said = m.command('benchmark', '-server', s.founders[0].master, '-n', '60', '-c', '2', has_key=has_key)
        c.ok(f'on {m}, {"with" if has_key else "without"} the key', status == 0, said)


def the_step_of_a_rejection_admits_the_caller(c, s):
    s.call_from(s.family.public)
    step = f'whiteList = private,{s.family.public}'
    with Peer(s.joined.at(VOLUME_PORT + GRPC_OFFSET)) as peer:
        said = [peer.begin(next(x for x in VOLUME_METHODS if x.endswith('/VolumeStatus'))).details()]
    said += [ask(s.founders[0].master, '/dir/assign')[2].decode(), ask(s.joined.volume, s.blob, 'DELETE')[2].decode()]
    c.ok('each rejection names it', all(f'{step} on the masters' in x for x in said), said)
    for m in s.founders:
        m.ini.write_text(step + '\n')
        m.hang_up()
    c.ok('then the caller stores a blob', eventually(lambda: s.put(b'admitted')))
    c.ok('and passes on the node that has joined', eventually(lambda: ask(s.joined.volume, '/metrics')[0] == 200))


def the_default_cluster(c, name):
    with Site(FAMILIES[name]) as s:
        s.up()
        for part in (every_route_is_tried, an_id_reads_only_a_live_blob, the_benchmark_runs_on_a_node,
                     the_step_of_a_rejection_admits_the_caller):
            part(c, s)


def a_listener_on_loopback_rejects_foreign_names(c):
    """A web page can let its own name resolve to 127.0.0.1."""
    s = Server(o.dfs, options=['-volume.publicUrl=photos.example.org'], env=NO_LOCAL_KEY)
    blob = s.wait('a blob', lambda: s.put(b'kept'))

    def statuses(host):
        return [ask(address, path, headers={'Host': host})[0] for address, path in
                ((s.master, '/dir/assign'), (s.master, '/dir/status'), (s.volume, '/metrics'), (s.volume, blob), (s.master, '/healthz'))]
    for host in 'page.example:9333', 'page.example.', '127.0.0.1.page.example', 'localhost.page.example':
        c.equal(host, statuses(host), [401, 401, 401, 200, 200])
    for host in s.master, 'localhost:9333', 'LOCALHOST.', 'app.localhost', '[::1]:9333', '[::ffff:127.0.0.1]', 'dfs', os.uname().nodename:
        c.equal(host, statuses(host), [200] * 5)
    c.equal('the public name of the volume server', statuses('photos.example.org')[2:], [200] * 3)
    c.equal('it ends', s.end(), 0)


if not Namespaces.possible():
    checks.skip_all('it needs network namespaces, which only root may create')
with Namespaces() as network:
    run_cases(checks, [*((the_default_cluster, name) for name in FAMILIES), a_listener_on_loopback_rejects_foreign_names])
checks.done()

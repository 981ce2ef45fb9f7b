#!/usr/bin/env python3
"""Every route, with every kind of token, at every port: dfs beside SeaweedFS 4.48, both with the same security.toml.  The routes are
taken from the tables in the sources.  VERBOSE=1 prints all rows.
scale: full
tier: slow"""
import json
import os
import re
import sys
from pathlib import Path

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form
from kit.grpc_client import MASTER, VOLUME, message
from kit.grpcio import Code, grpc, raw
from kit.node import Master, VolumeServer
from kit.system import ROOT, free_port, temp_dir, weed_binary
from kit.tokens import (KEYS, READ_KEY, STRANGE_KEY, WRITE_KEY, ask_signed, bearer, certificates, claims_of, cluster_key, key_for, token,
                        token_in, write_toml)
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
NO_FILE = '1,7f12345678'
KINDS = {
    'none': lambda key, fid: '',
    'expired': lambda key, fid: token(key, fid, -5),
    "another file's": lambda key, fid: token(key, fid.replace(',', ',7f')),
    'wrong key': lambda key, fid: token(STRANGE_KEY, fid),
    'right': token,
}
ODD_KINDS = {
    'alg none': lambda key, fid: token(key, fid, alg='none'),
    'HS512': lambda key, fid: token(key, fid, alg='HS512'),
    'key of the other use': lambda key, fid: token(READ_KEY if key == WRITE_KEY else WRITE_KEY, fid),
    "no file, as a filer's": lambda key, fid: token(key, None),
    'another cookie': lambda key, fid: token(key, f'{fid[:-1]}{int(fid[-1], 16) ^ 1:x}'),
    'no expiry': lambda key, fid: token(key, fid, None),
    'expiry as text': lambda key, fid: token(key, fid, exp='never'),
    'not yet valid': lambda key, fid: token(key, fid, nbf=1 << 33),
    'more claims': lambda key, fid: token(key, fid, sub='me', iat=1.5),
    'cut short': lambda key, fid: token(key, fid)[:-4],
}
CARRIERS = {
    'header': lambda t: ('', bearer(t)),
    'HEADER': lambda t: ('', {'authorization': 'BEARER ' + t}),
    'query': lambda t: ('?a=b&jwt=' + t, {}),
    'cookie': lambda t: ('', {'Cookie': f'CAT=x; AT={t}; b=c'}),
}

# Rows that differ: a pattern of their names, what dfs returns (one text: whatever the token), and why.
DIFFERENCES = [
    ('volume page /submit', '401', 'an upload without an id, which SeaweedFS lacks, needs a token that is made for it'),
    ('public page /submit', '405', 'the public port rejects an upload; SeaweedFS responds with 200 and stores nothing'),
    (r'volume (POST|PUT) .*/a.bin', ('401',) * 4 + ('201 written',), 'dfs takes a write under every path that it reads'),
    (r'key_file: volume .*type=replicate', '401', 'with a key between the servers, a token does not make a client a server'),
    (r'key_file: plain /(?!.*(Assign|LookupVolume|KeepConnected))', 'refused',
     'SeaweedFS lets an address of the white list do everything over gRPC, BatchDelete too'),
    (r'public (POST|PUT|DELETE)', '405', 'SeaweedFS does nothing either, but says 200'),
    (r'with HS512', '401', 'dfs has one algorithm, the one that masters sign with'),
    (r'volume POST /delete', '401', 'a route of release 0.76; no token covers many files'),
    (r'master POST /delete', '202 deleted', 'a route of release 0.76, for those whom the master would give the tokens'),
    (r'master page /delete', '202', 'the same'),
    (r'(master|volume) page /(vol/lookup|stats/|metrics)', '200', '4.48 does not have them at this port; for the white list'),
    (r'public page /(healthz|readyz)', '200', 'a load balancer has no token'),
    (r'(volume|public) page /servingz', '200', 'a probe has no token; SeaweedFS takes the path for a file id'),
    (r'volume page /(query|admin/)', '501', 'not built; SeaweedFS takes them for file ids'),
    (r'master page /vol/(sets|emptied)', '200', 'SeaweedFS has no replica sets, and no record of emptied volumes'),
    (r'master page /((node|disk|vol|col)/ls|cluster/top)', '200', 'the lists of dfs; for the white list, as /vol/status is'),
    (r'(master page /cluster|volume page )/health$', '200', 'the findings of dfs; for the white list, as /status is'),
    (r'master page /(vol/(repair|balance)|ec/status)', '200', 'administrative pages of dfs, which have nothing to do'),
    (r'master page /vol/accept', '406', 'the same, and the request names no volume'),
    (r'master page /cluster/machine/join', '403', 'SeaweedFS generates no key; this route demands a token of its own'),
    (r'key_file: master page /(cluster/(key|token|machine/report)|node/rm)', '401', 'only holders of the cluster key may manage it'),
    (r'master page /(cluster/(key|token|machine/)|node/rm)', '400', 'the same routes, and the request names nothing'),
    (r'key_file: master page /gateway/report', '401', 'only a holder of the cluster key may report that a gateway fails'),
    (r'master page /(vol/(seal|move|restore|vacuum/run)|col/rm|(backup|gateway)/report|node/(ok-to-stop|reach))', '400',
     'administrative pages of dfs, and the request names nothing'),
    (r'master page /ec/encode', '400', 'the same, and the request names no volume'),
    (r'master page /ec/adopt', '200', 'an administrative page of dfs, which has nothing to adopt'),
    (r'master page /col/policy', '200', 'SeaweedFS has no policies; it is an administrative page'),
    (r'key_file: master page /journal', '401', 'SeaweedFS has no journals; only holders of the cluster key may use them'),
    (r'master page /journal/flush', '200', 'SeaweedFS has no journals; a server that stops asks for it'),
    (r'master page /journal', '400', 'SeaweedFS has no journals; it is an administrative page, and the request names no call'),
    (r'page /favicon.ico', '204', 'dfs has no icon'),
]


def names_in(source, pattern):
    names = re.findall(pattern, ''.join(x.read_text() for x in sorted(Path(ROOT).glob(source))))
    assert len(names) > 10, f'the table in {source} has changed its form'
    return names


class Store:
    """A master and a volume server, of either program."""

    def __init__(self, program, sections, *master_options):
        directory, public = temp_dir(), free_port()
        os.mkdir(directory + '/volume')
        write_toml(directory, sections)
        m = Master(program, directory, ['-volumeSizeLimitMB=64', *master_options])
        v = VolumeServer(program, m.full, directory, ['-max=60', f'-port.public={public}'])
        self.daemons, self.public = [v, m], f'127.0.0.1:{public}'
        self.master, self.grpc, self.volume, self.vgrpc = m.master, m.grpc, v.volume, v.grpc
        wait_for('an id', lambda: 'fid' in m.assign())
        if program == o.dfs:
            wait_for('/servingz', lambda: ask(v.volume, '/servingz')[0] == 200)
        # SeaweedFS stalls after hundreds of assigns to small volumes.  These keys go down, since masters go on above the highest one.
        volume_id = m.assign()['fid'].split(',')[0]
        self.ids = (f'{volume_id},{key:x}637037d6' for key in range(0xfff0, 0x1000, -2))

    def new_file(self, suffix=''):
        fid = next(self.ids)
        assert ask_signed(self.volume, fid, 'POST', *form(b'as it was'), query=suffix)[0] == 201
        return fid

    def fate(self, fid, suffix=''):
        status, _, body = ask_signed(self.volume, fid, query=suffix)
        return '' if body == b'as it was' else {200: ' written', 404: ' deleted'}[status]

    def file_cell(self, addr, method, path, make, carrier='header', more=None):
        """The status, and what became of the file."""
        suffix = '_1' if '_1' in path else ''
        fid = self.new_file(suffix)
        query, headers = CARRIERS[carrier](make(key_for(method), fid))
        body, of_body = form(b'anew') if method in ('POST', 'PUT') and 'delete' not in path else (None, {})
        status = ask(addr, path.format(*fid.split(',')) + query, method, body, headers | of_body | (more or {}))[0]
        return f'{status}{self.fate(fid, suffix)}'

    def file_rows(self):
        def row(*where, **how):
            return [self.file_cell(*where, make, **how) for make in KINDS.values()]
        for port, addr in (('volume', self.volume), ('public', self.public)):
            for method in ('GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'OPTIONS'):
                for path in ('/{},{}', '/{},{}_1', '/{},{}.bin', '/{}/{}/a.bin', '/{},{}?type=replicate'):
                    yield f'{port} {method} {path}', row(addr, method, path)
            yield f'{port} GET of a range', row(addr, 'GET', '/{},{}', more={'Range': 'bytes=1-2'})
            yield f'{port} POST /delete', row(addr, 'POST', '/delete?fid={},{}')
        yield 'master GET /{},{}', row(self.master, 'GET', '/{},{}')
        yield 'master POST /delete', row(self.master, 'POST', '/delete?fid={},{}')
        for method in ('GET', 'POST', 'DELETE'):
            for carrier in CARRIERS:
                yield f'volume {method} by {carrier}', row(self.volume, method, '/{},{}', carrier=carrier)
            for name, make in ODD_KINDS.items():
                yield f'volume {method} with {name}', [self.file_cell(self.volume, method, '/{},{}', make)]

    def page_cell(self, addr, path, make):
        """The status, and what a token in the response is good for."""
        body, headers = form(b'submitted') if path == '/submit' else (None, {})
        status, headers, _ = ask(addr, path, 'POST' if body else 'GET', body, headers | bearer(make(WRITE_KEY, NO_FILE)))
        given = token_in(headers)
        return str(status) + ''.join(f' to {method}' for method in ('GET', 'DELETE') if given and
                                     ask(self.volume, '/' + claims_of(given)['fid'], method, headers=bearer(given))[0] != 401)

    def page_rows(self):
        fid = self.new_file()
        queries = {'/dir/lookup': ['?fileId={}', '?fileId={}&read=yes', '?volumeId={}'], '/vol/grow': ['?count=1&collection=grown'],
                   '/col/delete': ['?collection=none'], '/collection/info': ['?collection=grown']}
        for port, addr, source in (('master', self.master, 'master/api/master_http.c'), ('volume', self.volume, 'volume/routes.c'),
                                   ('public', self.public, 'volume/routes.c')):
            for path in names_in(source, r'\{"(/[^"]*)", PERM_'):
                for query in queries.get(path, ['']):
                    yield f'{port} page {path}{query}', [self.page_cell(addr, path + query.format(fid), x) for x in KINDS.values()]

    def call_cell(self, channel, path, make, rejection):
        fid = self.new_file() if path.endswith('BatchDelete') else None
        request = message({'BatchDelete': {1: fid}, 'CollectionDelete': {1: 'none'}, 'DeleteCollection': {1: 'none'},
                           'VacuumVolume': {2: 9999}, 'RaftAddServer': {1: f'{self.master}.{self.grpc}', 2: f'127.0.0.1:{self.grpc}'},
                           'RaftRemoveServer': {1: self.volume, 2: 1}}.get(path.split('/')[-1], {}))
        shown = [(k.lower(), v) for k, v in bearer(make(WRITE_KEY, fid or NO_FILE)).items()]
        call = channel.stream_stream(path, raw, raw)(iter([request]), timeout=PATIENCE_S, metadata=shown)
        try:
            next(call, None)
            rejected = False
        except grpc.RpcError as e:
            assert e.code() != Code.DEADLINE_EXCEEDED, path
            rejected = e.code() == rejection
        call.cancel()
        return ('refused' if rejected else 'let in') + (self.fate(fid) if fid else '')

    def call_rows(self, name, connect, rejection=Code.UNAUTHENTICATED):
        """The master and BatchDelete come first, while the volume server has not left."""
        for port, service, methods in ((self.grpc, MASTER, names_in('master/api/master_grpc.c', r'Seaweed/(\w+)"')),
                                       (self.vgrpc, VOLUME, names_in('volume/grpc/*_calls.c', r'\{SERVICE "(\w+)"'))):
            with connect(f'127.0.0.1:{port}') as channel:
                for method in sorted(methods, key=lambda x: x != 'BatchDelete'):
                    yield f'{name} {service}{method}', [self.call_cell(channel, service + method, x, rejection) for x in KINDS.values()]


def compare(c, sections, rows_of):
    ours, theirs = Store(o.dfs, sections), Store(weed_binary(), sections, '-telemetry=false', '-peers=none')
    rows, differing = list(zip(rows_of(ours), rows_of(theirs))), 0
    for (name, got), (_, of_weed) in rows:
        known = next((x for x in DIFFERENCES if re.search(x[0], f'{c.name}: {name}')), None) if got != of_weed else None
        differing += got != of_weed
        unused.discard(known)
        if os.environ.get('VERBOSE'):
            print('#', name, json.dumps(got), json.dumps(of_weed), known[2] if known else '')
        c.equal(name, got, of_weed if not known else [known[1]] * len(got) if isinstance(known[1], str) else list(known[1]))
    print(f'# {c.name}: {len(rows)} rows, {differing} differ')
    for daemon in theirs.daemons:
        daemon.kill()
    c.equal('dfs ends', [daemon.end() for daemon in ours.daemons], [0, 0])


def with_key_file(c):
    compare(c, KEYS | cluster_key(temp_dir()), lambda s: [*s.file_rows(), *s.page_rows(), *s.call_rows('plain', grpc.insecure_channel)])


def with_certificates(c):
    directory = temp_dir()

    def showing(*files):
        return lambda addr: grpc.secure_channel(addr, grpc.ssl_channel_credentials(*(Path(directory, x).read_bytes() for x in files)))
    compare(c, KEYS | certificates(directory) | {'access': {'ui': True}},
            lambda s: [*s.file_rows(), *s.page_rows(), *s.call_rows('no certificate', showing('ca.crt'), Code.UNAVAILABLE),
                       *s.call_rows('certificate', showing('ca.crt', 'node.key', 'node.crt'))])


checks, unused = Checks(), set(DIFFERENCES)
run_cases(checks, [with_key_file, with_certificates], 4)
checks.equal('every listed difference is one', unused, set())
checks.done()

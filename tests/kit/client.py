"""HTTP requests to dfs, and readers of its status documents and metrics."""
import contextlib
import http.client
import json
import re
import socket
import urllib.error
import urllib.request

from kit import proofs
from kit.wait import PATIENCE_S, eventually

BINARY = {'Content-Type': 'application/octet-stream'}
cluster_tls = cluster_key = None  # set by kit.security.deployment: every request then uses HTTPS
observer = None  # set by kit.status_rule: it gets the address, method, status and headers of every response


class NoResponse(Exception):
    """No response arrived: whether the request was done is unknown."""


def observe(addr, method, status, headers):
    if observer:
        observer(addr, method, status, headers)


def with_proof(send, addr, method, target, body, headers):
    """Returns the (status, headers, body) of send(further headers, SSLContext or None), which is called again if it needed the key."""
    response = None
    if proofs.is_open(target) or proofs.HEADER in (headers or ()):
        response = status, received, data = send({}, None)
        if proofs.HEADER in (headers or ()) or not proofs.asks_for_key(target, status, received, data):
            return response
    if not (key := proofs.key_at(addr)):
        return response or send({}, None)
    return send(proofs.header(key, addr, method, target, body, headers), proofs.tls_context(key) if proofs.is_remote(addr) else None)


class Client:
    """One connection that is kept alive; a request that finds it closed is sent once more if it never got a response,
    unless `repeats` is false.  kit.proofs says which requests get a proof of the cluster key."""
    plain_connection = http.client.HTTPConnection

    def __init__(self, addr, timeout=PATIENCE_S, tls=None, repeats=True):
        self.addr, self.timeout, self.tls, self.repeats, self.c = addr, timeout, tls or cluster_tls, repeats, None
        self.encrypted = None  # the Client for proofs to another machine

    def close(self):
        if self.encrypted:
            self.encrypted.close()
        if self.c is not None:
            self.c.close()
            self.c = None

    def __call__(self, method, path, body=None, headers=None):
        """(status, headers with lower-case names, body); NoResponse when nothing responded."""
        def send(proof, tls):
            if tls and (not self.encrypted or self.encrypted.tls is not tls):
                self.close()
                self.encrypted = Client(self.addr, self.timeout, tls, self.repeats)
            return (self.encrypted if tls else self).send(method, path, body, {**(headers or {}), **proof})
        return with_proof(send, self.addr, method, path, body, headers)

    def send(self, method, path, body, headers):
        """The same without a proof."""
        fresh = self.c is None
        try:
            if fresh:
                self.c = (http.client.HTTPSConnection(self.addr, timeout=self.timeout, context=self.tls) if self.tls else
                          self.plain_connection(self.addr, timeout=self.timeout))
            self.c.request(method, path, body, headers)
            r = self.c.getresponse()
            data = r.read()
            if r.will_close:
                self.close()
        except (OSError, http.client.HTTPException) as e:
            self.close()
            if self.repeats and not fresh and method in ('GET', 'HEAD'):
                return self.send(method, path, body, headers)
            raise NoResponse(f'{method} {self.addr}{path}: {e!r}') from e
        received = {k.lower(): v for k, v in r.getheaders()}
        observe(self.addr, method, r.status, received)
        return r.status, received, data


def ask(addr, path, method='GET', body=None, headers=None, timeout=PATIENCE_S, tls=None):
    """One request on a connection of its own; status 0 when nothing responded.  tls: an SSLContext, for HTTPS."""
    c = Client(addr, timeout, tls)
    try:
        return c(method, path, body, headers)
    except NoResponse:
        return 0, {}, b''
    finally:
        c.close()


def raw(addr, data, seconds=PATIENCE_S, half_close=False):
    """Sends bytes as they are; (what came back, whether the server closed).  A server that does not close costs the seconds."""
    host, port = addr.rsplit(':', 1)
    s = socket.create_connection((host, int(port)), PATIENCE_S)
    s.settimeout(seconds)
    out = b''
    try:
        s.sendall(data)
        if half_close:
            s.shutdown(socket.SHUT_WR)
        while True:
            d = s.recv(65536)
            if not d:
                return out, True
            out += d
    except TimeoutError:
        return out, False
    except OSError:
        return out, True
    finally:
        s.close()


def get(url, timeout=PATIENCE_S, method='GET', data=None, headers=None):
    """(status, headers, body) of one request; status 0 when nothing responded."""
    def send(proof, tls):
        tls = tls or cluster_tls
        r = urllib.request.Request(url.replace('http:', 'https:', 1) if tls else url, data, {**(headers or {}), **proof}, method=method)
        try:
            with urllib.request.urlopen(r, timeout=timeout, context=tls) as f:
                return f.status, dict(f.headers), f.read()
        except urllib.error.HTTPError as e:
            return e.code, dict(e.headers), e.read()
        except (OSError, ValueError):
            return 0, {}, b''
    addr, slash, target = url.partition('://')[2].partition('/')
    return with_proof(send, addr, method, slash + target or '/', data, headers)


def get_json(url, timeout=PATIENCE_S):
    return json.loads(get(url, timeout)[2] or b'null')


def json_of(body):
    """The object, or {} for anything else."""
    with contextlib.suppress(ValueError):
        doc = json.loads(body)
        if isinstance(doc, dict):
            return doc
    return {}


def form(data, filename='a.bin', mime=None, boundary='----dfsB', head=()):
    """(body, headers) of a multipart upload of one file."""
    lines = [f'Content-Disposition: form-data; name="file"; filename="{filename}"']
    if mime:
        lines.append('Content-Type: ' + mime)
    lines.extend(head)
    body = f'--{boundary}\r\n'.encode() + '\r\n'.join(lines).encode() + b'\r\n\r\n' + data + f'\r\n--{boundary}--\r\n'.encode()
    return body, {'Content-Type': f'multipart/form-data; boundary={boundary}'}


def split_fid(path):
    """('3', '01', '637037d6') of '/3,01637037d6'."""
    vid, kc = path.lstrip('/').split(',')
    return vid, kc[:-8], kc[-8:]


def wrong_cookie(path):
    return path[:-1] + ('0' if path[-1] != '0' else '1')


def nodes_of(master, query=''):
    """{url: its entry} as /dir/status has them."""
    try:
        t = get_json(f'http://{master}/dir/status{query}')
        return {n['Url']: n for dc in t['Topology']['DataCenters'] or [] for r in dc['Racks'] or []
                for n in r['DataNodes'] or []}
    except (ValueError, KeyError, TypeError):
        return {}


def starting_nodes(master):
    """The volume servers that have not yet told this master that all their volumes are open.  Only dfs 0.2.0 and later list them."""
    return [n['Node'] for n in json_of(get(f'http://{master}/node/ls?state=starting&local=true', PATIENCE_S)[2]).get('Nodes') or []]


def volumes_of(volume):
    """{id: its entry} as the volume server's /status has them."""
    try:
        return {v['Id']: v for v in (get_json(f'http://{volume}/status') or {}).get('Volumes') or []}
    except ValueError:
        return {}


def metric(addr, name, labels=None):
    """Sum of the samples of that name whose label text has all of `labels`; None when there is none."""
    total = None
    for line in get(f'http://{addr}/metrics')[2].decode(errors='replace').splitlines():
        m = re.match(r'([A-Za-z_:][\w:]*)(\{.*\})? (\S+)$', line)
        if m and m.group(1) == name and all(f'{k}="{v}"' in (m.group(2) or '') for k, v in (labels or {}).items()):
            total = (total or 0.0) + float(m.group(3))
    return total


def single_reads(addr):
    """The GETs of a volume server, where each range of a list counts as one."""
    counters = ('SeaweedFS_volumeServer_request_total', {'type': 'GET'}), ('dfs_volume_range_lists_total',), ('dfs_volume_listed_ranges_total',)
    gets, lists, ranges = (metric(addr, *counter) or 0 for counter in counters)
    return gets - lists + ranges


def ring_reads(addr: str) -> int:
    """The reads of a volume server that have waited for the disk through io_uring since its start.  A list counts once."""
    return int(metric(addr, 'dfs_volume_ring_reads_total') or 0)


def vacuum(master, threshold=0):
    """Asks for a vacuum and waits until it has ended; its results."""
    status, _, body = get(f'http://{master}/vol/vacuum?garbageThreshold={threshold}')
    if status != 200:
        return None
    docs = [json.loads(body)]

    def ended():
        if docs[-1].get('Vacuum', {}).get('Running'):
            docs.append(get_json(f'http://{master}/dir/status'))
        return not docs[-1].get('Vacuum', {}).get('Running')
    eventually(ended)
    return docs[-1].get('Vacuum', {}).get('Results') or []


def current(address, fid):
    """The bytes or 404; None for a stale response or an error."""
    status, headers, body = ask(address, '/' + fid)
    return None if 'x-dfs-stale' in map(str.lower, headers) else {200: body, 404: 404}.get(status)

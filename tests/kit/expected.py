"""Random writes, reads and deletes against one server, and the record of what each file may hold afterwards."""
import concurrent.futures
import hashlib
import json
import random
import threading
import time

from kit.client import Client, NoResponse, ask


class ExpectedFiles:
    """Which responses are right for each file: a set of sha256 texts and None (404).  One entry is the usual case; a request
    that never got a response leaves both what was and what would be."""

    def __init__(self):
        self.lock = threading.Lock()
        self.may = {}
        self.size = {}

    @staticmethod
    def digest(data):
        return hashlib.sha256(data).hexdigest()

    def wrote(self, path, data):
        with self.lock:
            d = self.digest(data)
            self.may[path] = {d}
            self.size[d] = len(data)

    def maybe_wrote(self, path, data):
        with self.lock:
            d = self.digest(data)
            self.may.setdefault(path, {None}).add(d)
            self.size[d] = len(data)

    def deleted(self, path):
        with self.lock:
            self.may[path] = {None}

    def maybe_deleted(self, path):
        with self.lock:
            self.may.setdefault(path, set()).add(None)

    def live(self):
        with self.lock:
            return [p for p, m in self.may.items() if None not in m]

    def allowed(self, path):
        with self.lock:
            return set(self.may.get(path, {None}))

    def wrong(self, volume, threads=8, paths=None):
        """Reads everything; the list of what came back otherwise, as text."""
        paths = list(self.may) if paths is None else paths
        out = []

        def some(part):
            c = Client(volume)
            for p in part:
                try:
                    status, _, body = c('GET', p)
                except NoResponse as e:
                    out.append(str(e))
                    continue
                got = self.digest(body) if status == 200 else None
                if status not in (200, 404) or got not in self.allowed(p):
                    out.append(f'GET {p}: {status}, {len(body)} bytes, wanted one of {sorted(map(str, self.allowed(p)))}')
            c.close()
        with concurrent.futures.ThreadPoolExecutor(threads) as pool:
            list(pool.map(some, [paths[i::threads] for i in range(threads)]))
        return out

    def settle(self, volume):
        """After a restart: what was unknown is what the server now says, once that was found allowed."""
        for p in [p for p, m in self.may.items() if len(m) > 1]:
            status, _, body = ask(volume, p)
            if status in (200, 404):
                with self.lock:
                    self.may[p] = {self.digest(body) if status == 200 else None}

    def manifest(self, path, more=()):
        """As volcheck.py and crosscheck.py take it; only what is certain, and `more` of its entries."""
        entries = list(more)
        for p, m in self.may.items():
            if len(m) != 1:
                continue
            d = next(iter(m))
            entries.append({'path': p, 'status': 404} if d is None else
                           {'path': p, 'status': 200, 'size': self.size[d], 'sha256': d})
        with open(path, 'w') as f:
            json.dump({'entries': entries}, f)
        return len(entries)


class Storm:
    """Threads that write, overwrite, read and delete until told to stop, each on files of its own; every response is checked
    and is recorded in ExpectedFiles."""

    def __init__(self, master, expected, seed, threads=6, max_bytes=20000, delete=0.25, overwrite=0.15, assign='', upload='',
                 expect_down=False):
        self.master, self.expected, self.seed = master, expected, seed
        self.max_bytes, self.delete, self.overwrite = max_bytes, delete, overwrite
        self.assign_query, self.upload_query = assign, upload
        self.expect_down = expect_down
        self.stop_now = threading.Event()
        self.errors, self.counts = [], {'write': 0, 'read': 0, 'delete': 0, 'refused': 0}
        self.lock = threading.Lock()
        self.threads = [threading.Thread(target=self.run, args=(i,), daemon=True) for i in range(threads)]
        for t in self.threads:
            t.start()

    def count(self, what):
        with self.lock:
            self.counts[what] += 1

    def error(self, text):
        with self.lock:
            if len(self.errors) < 20:
                self.errors.append(text)

    def run(self, number):
        rng = random.Random(self.seed * 1000 + number)
        mine, clients = [], {}

        def at(addr):
            if addr not in clients:
                clients[addr] = Client(addr)
            return clients[addr]
        while not self.stop_now.is_set():
            try:
                self.step(rng, mine, at)
            except NoResponse:
                self.count('refused')
                if not self.expect_down:
                    self.error('nothing answered')
                time.sleep(0.02)
        for c in clients.values():
            c.close()

    def step(self, rng, mine, at):
        dice = rng.random()
        if mine and dice < self.delete:
            return self.do_delete(mine.pop(rng.randrange(len(mine))), at)
        if mine and dice < self.delete + self.overwrite:
            path, addr = rng.choice(mine)
            return self.do_write(path, addr, rng, at, None)
        if mine and dice < 0.6:
            return self.do_read(rng.choice(mine), at)
        status, _, body = at(self.master)('GET', '/dir/assign?' + self.assign_query)
        if status != 200:
            if not self.expect_down:
                self.error(f'assign: {status} {body[:200]!r}')
            time.sleep(0.05)
            return None
        a = json.loads(body)
        return self.do_write('/' + a['fid'], a['url'], rng, at, mine)

    def do_write(self, path, addr, rng, at, mine):
        data = rng.randbytes(rng.randrange(1, self.max_bytes))
        before = self.expected.allowed(path)
        self.expected.maybe_wrote(path, data)
        target = path + ('?' + self.upload_query if self.upload_query else '')
        status, _, body = at(addr)('PUT', target, data, {'Content-Type': 'application/octet-stream'})
        if status in (200, 201, 204):
            self.expected.wrote(path, data)
            self.count('write')
            if mine is not None:
                mine.append((path, addr))
        elif not self.expect_down:
            with self.expected.lock:
                self.expected.may[path] = before
            self.error(f'PUT {path}: {status} {body[:200]!r}')

    def do_read(self, entry, at):
        path, addr = entry
        before = self.expected.allowed(path)
        status, _, body = at(addr)('GET', path)
        self.count('read')
        if status == 503 and self.expect_down:
            return
        got = ExpectedFiles.digest(body) if status == 200 else None
        if status not in (200, 404) or got not in before:
            self.error(f'GET {path}: {status}, {len(body)} bytes')

    def do_delete(self, entry, at):
        path, addr = entry
        self.expected.maybe_deleted(path)
        status, _, body = at(addr)('DELETE', path)
        if status in (200, 202):
            self.expected.deleted(path)
            self.count('delete')
        elif not self.expect_down:
            self.error(f'DELETE {path}: {status} {body[:200]!r}')

    def stop(self):
        self.stop_now.set()
        for t in self.threads:
            t.join(60)
        return self.errors


def put_many(server, expected, n, seed, low=1, high=3000, assign='', upload=''):
    """n files one after the other; their paths.  Their sizes are said at assign, so that a small volume is not taken for full."""
    rng = random.Random(seed)
    m, v, out = Client(server.master), None, []
    for _ in range(n):
        data = rng.randbytes(rng.randrange(low, high + 1))
        status, _, body = m('GET', f'/dir/assign?dataSize={len(data)}&{assign}')
        if status != 200:
            raise RuntimeError(f'assign: {status} {body[:300]!r}')
        a = json.loads(body)
        if v is None or v.addr != a['url']:
            v = Client(a['url'])
        status, _, body = v('PUT', f"/{a['fid']}{'?' + upload if upload else ''}", data,
                            {'Content-Type': 'application/octet-stream'})
        if status not in (200, 201):
            raise RuntimeError(f"PUT {a['fid']}: {status} {body[:300]!r}")
        expected.wrote('/' + a['fid'], data)
        out.append('/' + a['fid'])
    m.close()
    if v is not None:
        v.close()
    return out

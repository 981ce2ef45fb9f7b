"""How clients get on beside one another: how evenly loops share them, and what uploads that stand still do to others."""
import http.client
import os
import re
import socket
import threading
import time

import clients
import servers
from kit.client import get_json

BALANCE_CONNECTIONS = (4, 16, 100)
STOPPED_CLIENTS, STOPPED_BODY_BYTES, STOPPED_SENT_BYTES = 50, 15000000, 100000
PROBES, PROBE_EVERY_S, PROBE_S = 4, 0.01, 5
PROBE_LIMIT_S = 90


def balance(setup, sizes, kind):
    """Share of the busiest loop in the CPU time of all, for some numbers of connections."""
    server = servers.start_store(setup, kind)
    try:
        clients.dfs_benchmark(setup, server, 'write', 1024, 5000, 16)
        lines, figures = os.path.join(setup.data, 'list.txt'), {}
        for connections in BALANCE_CONNECTIONS:
            before = server.threads_cpu_s()
            clients.wrk(setup, server, 'get.lua', connections, sizes.calls_s, [lines])
            after = server.threads_cpu_s()
            used = [after[t] - before.get(t, 0) for t in after if re.fullmatch(r'vs-\d+', t)]
            figures[f'busiest_{connections}'] = max(used) / sum(used)
        return {'figures': figures}
    finally:
        server.stop()


class Probe(threading.Thread):
    """Writes 1 KB at fixed times; a wait counts from when its write was due, so that a stall counts for all it has held up."""

    def __init__(self, setup, fids, seconds):
        super().__init__()
        self.setup, self.fids, self.seconds = setup, fids, seconds
        self.waits_ms, self.failed = [], 0

    def run(self):
        c = http.client.HTTPConnection(servers.IP, self.setup.vport, timeout=PROBE_LIMIT_S)
        due = time.monotonic()
        end = due + self.seconds
        while due < end:
            time.sleep(max(0, due - time.monotonic()))
            try:
                c.request('PUT', '/' + next(self.fids), bytes(1024))
                r = c.getresponse()
                r.read()
                self.failed += r.status != 201
            except (OSError, http.client.HTTPException):
                self.failed += 1
                c.close()
            self.waits_ms.append((time.monotonic() - due) * 1000)
            due += PROBE_EVERY_S


def new_ids(setup):
    """File ids that nobody has used."""
    fid = get_json(f'http://{setup.master}/dir/assign?collection=benchmark&count=1000000', 20)['fid']
    volume, rest = fid.split(',')
    first, cookie = int(rest[:-8], 16), rest[-8:]
    return (f'{volume},{first + n:x}{cookie}' for n in range(1000000))


def probe(setup, seconds, beside=None):
    """(p99, worst wait) in ms; `beside` is called a second after the start."""
    probes = [Probe(setup, new_ids(setup), seconds) for _ in range(PROBES)]
    for p in probes:
        p.start()
    time.sleep(1)
    if beside:
        beside()
    for p in probes:
        p.join()
    waits = sorted(w for p in probes for w in p.waits_ms)
    if sum(p.failed for p in probes):
        raise RuntimeError(f'{sum(p.failed for p in probes)} writes failed')
    return waits[int(len(waits) * 0.99)], waits[-1]


def stop_in_mid_body(setup, held):
    fids = new_ids(setup)
    for _ in range(STOPPED_CLIENTS):
        s = socket.create_connection((servers.IP, setup.vport), 10)
        held.append(s)
        s.sendall(f'PUT /{next(fids)} HTTP/1.1\r\nHost: x\r\nContent-Length: {STOPPED_BODY_BYTES}\r\n\r\n'.encode() +
                  bytes(STOPPED_SENT_BYTES))


def stopped_uploads(setup, _sizes, kind):
    """Small writes alone, and while clients begin uploads and stop in the middle of the body."""
    server, held = servers.start_store(setup, kind), []
    try:
        probe(setup, 2)
        alone = probe(setup, PROBE_S)
        beside = probe(setup, PROBE_S, lambda: stop_in_mid_body(setup, held))
        return {'figures': {'alone_p99_ms': alone[0], 'alone_worst_ms': alone[1], 'beside_p99_ms': beside[0],
                            'beside_worst_ms': beside[1]}}
    finally:
        for s in held:
            s.close()
        server.stop()

"""Groups of replicated puts: their format as volume/replica/group_format.h describes it, their metrics, and a load that causes them."""
import collections
import hashlib
import re
import struct
import threading

from kit import checker, dat
from kit.client import ask

Put = collections.namedtuple('Put', 'fid stamp_ns data')
Result = collections.namedtuple('Result', 'status reason replaced')
Counts = collections.namedtuple('Counts', 'groups puts')
ENTRY, RESULT = struct.Struct('>QIQQHHBBHBB'), struct.Struct('>HQII?BB')
BURST_PUTS, METRICS_TIMEOUT_S = 8, 3


def encode_group(puts, generation):
    """(target, body) of a request for puts without metadata."""
    table = bytes([len(puts)]) + b''.join(
        ENTRY.pack(dat.key_of(p.fid), int(p.fid[-8:], 16), p.stamp_ns, 0, len(p.data), 0, 0, 0, 0, 0, 0) for p in puts)
    digest = hashlib.blake2b(table, digest_size=16).hexdigest()
    return f'/{puts[0].fid}?type=replicate&ts_ns=0&fsync=true&gen={generation}&group={digest}', table + b''.join(p.data for p in puts)


def decode_results(body):
    results = []
    while body:
        status, _, _, _, replaced, reason_bytes, text_bytes = RESULT.unpack_from(body)
        results.append(Result(status, body[RESULT.size:RESULT.size + reason_bytes].decode(), replaced))
        body = body[RESULT.size + reason_bytes + text_bytes:]
    return results


def group_counts(server, direction):
    """What the server has 'sent' or 'received' since its start; zeros if it does not say."""
    text = ask(server.volume, '/metrics', timeout=METRICS_TIMEOUT_S)[2].decode()
    return Counts(*(int(m[1]) if (m := re.search(rf'^dfs_volume_{name}_total{{direction="{direction}"}} (\d+)', text, re.M)) else 0
                    for name in ('put_groups', 'grouped_puts')))


class Bursts:
    """For a nemesis: overwrites files of one volume at the same time through one server, one of them twice.  The checker sees them as
    any other writes of the caller."""

    def __init__(self, caller):
        self.caller, self.threads, self.uncounted = caller, [], set()
        self.counts = {}  # {(server, the time of its start): Counts}

    def begin(self, rng):
        """Does not wait.  Returns the server, or None if no replicated file has been written yet."""
        caller = self.caller
        done = [r for r in caller.history.requests if r.kind == 'write' and r.outcome == checker.DONE and caller.expect(r)[0] > 1]
        if not done:
            return None
        last = done[-1]
        server = next(v for v in caller.s.volume_servers() if v.name == last.server)
        fids = list(dict.fromkeys(r.fid for r in done if dat.volume_of(r.fid) == dat.volume_of(last.fid)))[-BURST_PUTS:]
        for fid in *fids, rng.choice(fids):
            self.threads.append(threading.Thread(target=caller.put, args=(server, fid, False), daemon=True))
            self.threads[-1].start()
        self.uncounted.add(server)
        return server

    def finish(self):
        """Waits for the writes.  A restart resets the metrics, so call it often."""
        while self.threads:
            self.threads.pop().join()
        for server in self.caller.s.servers():
            if server in self.uncounted:
                run = server.name, server.started
                self.counts[run] = max(group_counts(server, 'sent'), self.counts.get(run, Counts(0, 0)))
        self.uncounted.clear()

    def total(self):
        """A lower limit."""
        return Counts(sum(x.groups for x in self.counts.values()), sum(x.puts for x in self.counts.values()))

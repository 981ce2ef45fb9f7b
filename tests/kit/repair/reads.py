"""Reads that tell a stale response from a definite one."""
from kit.client import ask
from kit.system import run


def response(address, fid, method='GET', allows_stale=True):
    """The bytes, ('stale', bytes), or the status."""
    status, headers, body = ask(address, '/' + fid + f"{'&' if '?' in fid else '?'}allowStale=true" * allows_stale, method)
    return status if status != 200 else ('stale', body) if 'x-dfs-stale' in map(str.lower, headers) else body


def definite_response(s, server, fid):
    """The first that is no request to try again."""
    return s.wait('a definite response', lambda: (a := response(server.volume, fid, allows_stale=False)) not in (0, 503) and a)


def drain(s, server):
    s.wait('the drain', lambda: run([s.dfs, 'volume', 'drain', '-wait=false', '-master=' + s.masters, server.volume])[0] == 0)

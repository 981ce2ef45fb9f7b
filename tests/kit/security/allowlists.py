"""Gives simulated nodes an allowlist, and finds out whom they admit.

The simulation gives a script one public address, which is PUBLIC.  The other clients call through a proxy on loopback."""
import contextlib
import http.client
import pathlib

from kit.wait import PATIENCE_S

PUBLIC, OTHER, PRIVATE = '192.0.2.1', '203.0.113.9', '10.0.0.7'


def list_of(*clients):
    """It also has the address from which the script usually calls."""
    return ','.join(['127.0.0.1', *clients])


def set_list(node, text):
    """Writes the node's dfs.ini, and has a running node read it."""
    pathlib.Path(node.directory, 'dfs.ini').write_text(f'whiteList = {text}\n' if text else '')
    if node.running:
        node.hang_up()


def ask_as(client, address, path, method='GET', body=None, headers=()):
    """(status, reason of the rejection).  The status is 0 if nothing has responded."""
    source, more = ((PUBLIC, 0), {}) if client == PUBLIC else (None, {'X-Forwarded-For': client})
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE_S, source_address=source)) as connection:
        try:
            connection.request(method, path, body, more | dict(headers))
            response = connection.getresponse()
        except OSError:
            return 0, None
        return response.status, response.getheader('X-Dfs-Reason')


def admitted(node, daemon, clients=(PUBLIC, OTHER, PRIVATE)):
    """Those of the clients that the node's 'master' or 'volume' admits, or None if it does not respond."""
    request = (node.master, '/stats/counter') if daemon == 'master' else (node.volume, '/delete', 'POST', b'')
    responses = {client: ask_as(client, *request) for client in clients}
    return {x for x, (_, reason) in responses.items() if reason is None} if all(status for status, _ in responses.values()) else None


def admitted_by(*nodes):
    """admitted() of each daemon of those nodes."""
    return [admitted(n, daemon) for n in nodes for daemon in ('master', 'volume') if n.kind in (daemon, 'server')]


def all_admit(nodes, *clients):
    """Whether each of their daemons admits exactly those clients."""
    return all(x == set(clients) for x in admitted_by(*nodes))

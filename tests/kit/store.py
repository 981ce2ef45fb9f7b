"""Masters and volume servers apart, for the tests of copies.

    def a_delete_reaches_who_was_away(c):
        with Store(o.dfs, servers=3, master_options=['-repairDelay=1h']).up() as s:
            fid = s.put(b'x', '001')
            away, stays = s.full(volume_of(fid))
            away.kill()
            s.wait('the delete', lambda: stays.delete(fid) == 202)
            away.start()
            s.calm()
            c.equal('it is gone', away.read(fid), 404)

    side_by_side(checks, [a_delete_reaches_who_was_away])    # of cluster/nodes.py"""
import pathlib
import re

from kit.util import ask
from kit.rig import PATIENCE_S
from kit.cluster import STATUS_TIMEOUT_S, Cluster, Node, empty_folder, json_of
from kit import dat

MASTER_OPTIONS = ['-volumeSizeLimitMB=64', '-pulseSeconds=1', *(f'-growth.copy{n}=1' for n in (1, 2, 3))]
SERVER_OPTIONS = ['-max=50', '-zeroAheadMB=0', '-minFreeSpace=0', '-pulseSeconds=1', '-loops=1']
BINARY = {'Content-Type': 'application/octet-stream'}


def current(address, fid):
    """The bytes or 404; None for a stale response or an error."""
    status, headers, body = ask(address, '/' + fid)
    return None if 'x-dfs-stale' in map(str.lower, headers) else {200: body, 404: 404}.get(status)


class VolumeNode(Node):
    """`dfs volume`, to start, kill, end and freeze as any Node.  `volume` is its address and `data` its folder; `peers` are its masters."""

    def __init__(self, dfs, name, options, env, host):
        super().__init__(dfs, name, 'volume', options, env, host)
        self.volume, self.center, self.rack, self.weed = f'{host}:{self.port}', 'dc1', 'r1', None
        pathlib.Path(self.data).mkdir()

    def argv(self, *options):
        return [*self.wrap, self.dfs, 'volume', f'-dir={self.data}', f'-ip={self.host}', f'-ip.bind={self.host}', f'-port={self.port}',
                f'-port.grpc={self.grpc}', '-master=' + ','.join(self.peers), f'-dataCenter={self.center}', f'-rack={self.rack}',
                *self.options, *options]

    def become_weed(self, weed):
        """From its next start on."""
        self.dfs, self.options = weed, ['-max=50', '-minFreeSpace=0', '-preStopSeconds=0']
        self.weed, self.reports_to_leader_only = weed, True
        return self

    def wipe(self):
        empty_folder(self.kill().data)
        return self

    def status(self, timeout=STATUS_TIMEOUT_S):
        return self.get('/status', timeout)

    def sets(self):
        """{volume id: what this server says of its set}."""
        return {x['Id']: x for x in self.status().get('Sets') or []}

    def dats(self):
        """{volume id: path of its .dat}."""
        return {int(m[1]): p for p in pathlib.Path(self.data).iterdir() if (m := re.fullmatch(r'(?:.*_)?(\d+)\.dat', p.name))}

    def made_dats(self):
        """The same without those that are still empty, as one is while it is being made."""
        return {volume_id: path for volume_id, path in self.dats().items() if path.stat().st_size}

    def content(self, volume_id):
        return dat.content(self.dats()[volume_id])

    def write(self, fid, data, timeout=PATIENCE_S):
        """The status, 0 for no answer."""
        return ask(self.volume, '/' + fid, 'PUT', data, BINARY, timeout)[0]

    def delete(self, fid, timeout=PATIENCE_S):
        return ask(self.volume, '/' + fid, 'DELETE', timeout=timeout)[0]

    def read(self, fid, timeout=PATIENCE_S):
        """The bytes, or the status if that is not 200."""
        status, _, body = ask(self.volume, '/' + fid, timeout=timeout)
        return body if status == 200 else status


class Store(Cluster):
    """A Cluster of masters (`nodes`) with `volume_nodes`.  `servers` is their number, or a list of places such as 'r1' and 'dc2/r1'."""

    def __init__(self, dfs, masters=1, servers=2, master_options=(), server_options=(), env=None):
        self.volume_nodes, self.server_options = [], [*SERVER_OPTIONS, *server_options]
        super().__init__(dfs, masters, 'master', [*MASTER_OPTIONS, *master_options], env)
        for place in ['r1'] * servers if isinstance(servers, int) else servers:
            self.add_server(place)

    def everybody(self):
        return self.nodes + self.volume_nodes

    def add_server(self, place='r1', host='127.0.0.1'):
        """Not started."""
        node = VolumeNode(self.dfs, f'v{len(self.volume_nodes) + 1}', self.server_options, self.env, host)
        node.center, node.rack = ['dc1', *place.split('/')][-2:]
        self.volume_nodes.append(node)
        self.write_lists()
        return node

    def write_lists(self):
        super().write_lists()
        for v in self.volume_nodes:
            v.peers = [n.full for n in self.nodes]

    def servers(self):
        return [v for v in self.volume_nodes if v.process and not v.frozen]

    def at(self, url):
        return next(v for v in self.volume_nodes if v.volume == url)

    def up(self, level=2):
        """Starts all; waits until they know one another and the log has that level, which takes two servers.  0 asks for none."""
        self.start().settled()
        self.wait(f'level {level}', lambda: self.ask_leader('/vol/sets').get('Level', 0) >= level)
        return self

    def ask_leader(self, path):
        return self.leader().get(path)

    def sets(self):
        """{volume id: its set in the log}."""
        doc = self.wait('the sets', lambda: (doc := self.ask_leader('/vol/sets')) and 'Level' in doc and doc)
        return {x['Id']: x for x in doc.get('Sets') or []}

    def full(self, volume_id):
        """The servers that are full members."""
        return [self.at(url) for url in self.sets().get(volume_id, {}).get('Full') or []]

    def listed(self, volume_id):
        """The servers that a look-up names."""
        return [self.at(x['url']) for x in self.ask_leader(f'/dir/lookup?volumeId={volume_id}').get('locations') or []]

    def copies(self):
        return self.ask_leader('/cluster/status').get('Copies', {})

    def is_settled(self, copies):
        return copies.get('Settled')

    def unrest(self):
        """Why the store is not calm, or ''.  The members are asked too: the leader may not know yet that one has gone or restarted."""
        copies = self.copies()
        if not self.is_settled(copies):
            return f'the leader says {copies}'
        said = {v.volume: v.sets() for v in self.servers()}
        for x in self.sets().values():
            for url in x['Full']:
                if url not in said:
                    return f'{url} is away, and a member of {x}'
                own = said[url].get(x['Id'], {})
                if not x['Loose'] and not (own.get('Generation') == x['Generation'] and own['Leased'] and own['Checked']):
                    return f'{url} says {own} of {x}'
        return ''

    def calm(self, seconds=PATIENCE_S):
        """Waits until every volume has its copies, and each of them is checked and answers alone."""
        try:
            self.wait('calm', lambda: not self.unrest(), seconds)
        except RuntimeError as e:
            raise RuntimeError(f'{e}\n{self.unrest()}') from None
        return self

    def assign(self, replication='001', query=''):
        """(fid, server); waits until there is one."""
        path = f'/dir/assign?replication={replication}&dataSize=1&{query}'
        a = self.wait('an id', lambda: 'fid' in (a := json_of(ask(self.awake()[0].master, path)[2])) and a)
        return a['fid'], self.at(a['url'])

    def put(self, data, replication='001', query=''):
        """A new file; its fid.  Tries again under a new one until it is acknowledged."""
        def once():
            fid, server = self.assign(replication, query)
            return server.write(fid, data) == 201 and fid
        return self.wait('a write', once)

    def put_many(self, count, rng, replication='001', query='', most_bytes=2000):
        """{fid: data}."""
        return {self.put(data, replication, query): data for data in (rng.randbytes(rng.randint(1, most_bytes)) for _ in range(count))}

    def differences(self, volume_id):
        """{key: [what each full member has on its disk]} where these are not equal."""
        contents = [v.content(volume_id) for v in self.full(volume_id)]
        versions = {key: [c.get(key) for c in contents] for key in set().union(*contents)}
        return {key: found for key, found in versions.items() if len(set(found)) > 1}

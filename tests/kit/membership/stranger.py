"""A machine on the cluster's network that is not its member.  It has what an eavesdropper or a thief could have: the public keys, tokens
that are spent, and the files of machines that were removed."""
import os
import random

from kit.client import ask
from kit.membership.site import PORTS, RAFT_PORT, Member, MemberSite
from kit.node import Node
from kit.security.machines import NO_LOCAL_KEY, DfsKey, key_path, read_dfs_key, write_dfs_key
from kit.system import temp_dir

AHEAD = 10 ** 6  # generations


class Stranger:
    """Each attempt returns the ways in which it got in."""

    def __init__(self, s: MemberSite, rng: random.Random):
        self.s, self.rng, self.host, self.daemon = s, rng, s.new_host(), None
        self.files, self.tokens = [], []

    def start_daemon(self, peers: list[str], *options: str) -> Node:
        if self.daemon:
            self.daemon.abort()
        self.daemon = Node(self.s.dfs, 'stranger', 'master', options, NO_LOCAL_KEY, self.host, ports=PORTS[::2])
        self.daemon.peers, self.daemon.raft = peers, RAFT_PORT
        self.s.network.connect(self.daemon)
        self.s.extras.append(self.daemon)
        self.daemon.start().running = False  # its exit is no failure
        return self.daemon

    def pose_as_founder(self, founders: list[Member]) -> None:
        self.start_daemon([*(n.full for n in founders), f'{self.host}:{PORTS[0]}.{PORTS[2]}'])

    def with_its_daemon(self, key: bytes) -> list[str]:
        k = self.daemon and read_dfs_key(key_path(self.daemon))
        return ['its daemon has the key'] * bool(k and key in k.keys)

    def without_a_key(self) -> list[str]:
        master, server = self.rng.choice(self.s.nodes), self.rng.choice(self.s.everybody())
        requests = [(master.master, 'POST', '/cluster/token?action=ls'), (server.volume, 'POST', '/scrub/run')]
        requests += [(server.volume, 'GET', f'/{i},0100000000') for i, path in sorted(server.dats().items()) if path.name.startswith('s3')][:1]
        return [f'{method} {at}{path} gets {status}' for at, method, path in requests if (status := ask(at, path, method)[0]) != 401]

    def with_file(self, what: str, k: DfsKey, key: bytes) -> list[str]:
        path = os.path.join(temp_dir(), 'dfs.key')
        write_dfs_key(path, **k._asdict())
        status, _ = self.s.run_with(self.host, path, 'token', 'ls')
        return [f'{what} administers'] * (status == 0) + [f'{what} gets the key'] * (key in read_dfs_key(path).keys)

    def as_a_latecomer(self, current: DfsKey) -> list[str]:
        """It knows the masters' public keys, which every founder shows."""
        return self.with_file('a latecomer', current._replace(secret=os.urandom(32), keys=[os.urandom(32)], generation=1, phase='single',
                                                               other=b''), current.keys[0])

    def with_stolen_files(self, key: bytes) -> list[str]:
        """The latest, and any other one under a new key pair."""
        if not self.files:
            return []
        disguised = self.rng.choice(self.files)._replace(secret=os.urandom(32), generation=self.rng.choice([1, AHEAD]))
        return self.with_file('a stolen file', self.files[-1], key) + self.with_file('a stolen key', disguised, key)

    def with_spent_tokens(self, key: bytes) -> list[str]:
        ways = []
        while self.tokens:
            what, token = self.tokens.pop()
            daemon = self.start_daemon([], '-join=' + token.split('@')[0] + '@' + self.s.masters)
            self.s.wait(f'the response to {what}', lambda daemon=daemon: daemon.p.poll() is not None or self.s.file_of(daemon))
            ways += [f'{what} gives the key'] * bool(self.with_its_daemon(key))
            daemon.abort()
        return ways

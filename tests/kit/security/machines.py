"""Clusters with a generated key: dfs.key as master/machines/DESIGN.md describes it, and machines that join by token.

    with KeyedCluster(o.dfs).up() as s:
        late = s.join(s.add_server())
        status, said = s.dfs_on(s[0], 'key', 'rotate')
        s.same_key()

Each node stands for a machine, so no process takes the key of another one through the local socket."""
import collections
import json
import os
import struct
import subprocess

from kit.cluster import MASTER_OPTIONS, SERVER_OPTIONS, Cluster
from kit.legacy_volumes import crc32c
from kit.proofs import key_id  # noqa: F401
from kit.wait import PATIENCE_S

ROLES = ['node', 'master', 'storage', 'admin', 'backup']
PHASES = ['single', 'adopted', 'staged', 'switched']
NO_LOCAL_KEY = {'DFS_KEY_PATH': 'none'}

# `masters` is [(address, public key)], and `other` holds the certificate authority.
DfsKey = collections.namedtuple('DfsKey', 'secret role token_id removed_s generation phase optional keys adopted masters other')


def public_key_of(secret):
    """X25519 of the base point (RFC 7748)."""
    p = 2 ** 255 - 19
    k = int.from_bytes(secret, 'little') & (2 ** 255 - 8) | 2 ** 254
    x2, z2, x3, z3 = 1, 0, 9, 1
    for bit in (k >> i & 1 for i in reversed(range(255))):
        if bit:
            x2, z2, x3, z3 = x3, z3, x2, z2
        aa, bb, da, cb = (x2 + z2) ** 2, (x2 - z2) ** 2, (x3 - z3) * (x2 + z2), (x3 + z3) * (x2 - z2)
        x2, z2, x3, z3 = aa * bb % p, (aa - bb) * (aa + 121665 * (aa - bb)) % p, (da + cb) ** 2 % p, 9 * (da - cb) ** 2 % p
        if bit:
            x2, z2, x3, z3 = x3, z3, x2, z2
    return (x2 * pow(z2, -1, p) % p).to_bytes(32, 'little')


def encode_dfs_key(k):
    def text(s):
        return struct.pack('>H', len(s)) + s.encode()
    body = (b'dfskey' + struct.pack('>H32sBIQQB?I', 1, k.secret, ROLES.index(k.role), k.token_id, k.removed_s, k.generation,
                                    PHASES.index(k.phase), k.optional, len(k.keys)) + b''.join(k.keys) + text(k.adopted) +
            struct.pack('>I', len(k.masters)) + b''.join(text(address) + public for address, public in k.masters) +
            struct.pack('>I', len(k.other)) + k.other)
    return body + struct.pack('>I', crc32c(body))


def write_dfs_key(path, keys, masters=(), optional=False, **fields):
    """Writes the file of a new machine, and returns it.  The leader lists every machine that has the cluster's key."""
    k = DfsKey(os.urandom(32), 'storage', 0, 0, 1, 'single', optional, list(keys), '', list(masters), b'')._replace(**fields)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(os.open(path + '.new', os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), 'wb') as f:
        f.write(encode_dfs_key(k))
    os.rename(path + '.new', path)
    return k


def read_dfs_key(path):
    """None if there is no such file."""
    try:
        with open(path, 'rb') as f:
            data = f.read()
    except FileNotFoundError:
        return None
    assert data[:8] == b'dfskey\0\1' and struct.pack('>I', crc32c(data[:-4])) == data[-4:], f'{path} is damaged'
    at = 8

    def take(form):
        nonlocal at
        at += struct.calcsize('>' + form)
        return struct.unpack('>' + form, data[at - struct.calcsize('>' + form):at])

    def counted(form):
        return take(f'{take(form)[0]}s')[0]
    secret, role, token_id, removed_s, generation, phase, optional, count = take('32sBIQQB?I')
    keys, adopted = list(take('32s' * count)), counted('H').decode()
    masters = [(counted('H').decode(), take('32s')[0]) for _ in range(take('I')[0])]
    return DfsKey(secret, ROLES[role], token_id, removed_s, generation, PHASES[phase], optional, keys, adopted, masters, counted('I'))


def key_path(node):
    return os.path.join(node.mdir if getattr(node, 'kind', 'gateway') != 'volume' and node.mdir else node.data, 'dfs.key')


def key_of(node):
    return read_dfs_key(key_path(node))


def machine_id(node):
    return public_key_of(key_of(node).secret)[:4].hex()


def give_key(masters, servers=()):
    """Writes the files with which those nodes begin, and returns their cluster key."""
    key, secrets = os.urandom(32), [os.urandom(32) for _ in masters]
    known = [(n.full, public_key_of(secret)) for n, secret in zip(masters, secrets)]
    for n, secret in zip(masters, secrets):
        write_dfs_key(key_path(n), [key], known, secret=secret, role='master')
    for n in servers:
        write_dfs_key(key_path(n), [key], known)
    return key


class KeyedCluster(Cluster):
    """Masters and volume servers that begin with the same key and know the masters, as founders do."""

    def __init__(self, dfs, masters=1, servers=1, master_options=(), server_options=(), env=None):
        super().__init__(dfs, masters, 'master', [*MASTER_OPTIONS, *master_options], {**NO_LOCAL_KEY, **(env or {})},
                         [*SERVER_OPTIONS, *server_options])
        give_key(self.nodes, [self.add_server() for _ in range(servers)])

    def up(self):
        """Also waits until every node is listed."""
        super().up()
        self.wait('the list of machines', lambda: {machine_id(n) for n in self.everybody()} <= set(self.machines()))
        self.same_key()
        return self

    def start_dfs(self, machine, *words):
        """Starts a command with the file of that node, or with that path."""
        env = {**os.environ, 'DFS_KEY_PATH': machine if isinstance(machine, str) else key_path(machine)}
        return subprocess.Popen([self.dfs, *words, '-master=' + self.masters], env=env, text=True, stdout=subprocess.PIPE,
                                stderr=subprocess.PIPE)

    def dfs_on(self, machine, *words):
        """(exit status, standard output or else standard error)."""
        p = self.start_dfs(machine, *words)
        out, err = p.communicate(timeout=2 * PATIENCE_S)
        return p.returncode, out if p.returncode == 0 else out + err

    def admin(self):
        """A running master, on which commands can be run."""
        return self.awake()[0]

    def key_status(self):
        """The JSON of `dfs key status`, or {}."""
        status, said = self.dfs_on(self.admin(), 'key', 'status', '-json')
        return json.loads(said) if status == 0 else {}

    def machines(self):
        return {m['Id']: m for m in self.key_status().get('Machines', [])}

    def token(self, *words):
        status, said = self.dfs_on(self.admin(), 'token', 'new', *words)
        assert status == 0, said
        return said.strip()

    def join(self, node, token=None):
        """Starts a node with a token, and waits until it has the key."""
        node.start('-join=' + (token or self.token('storage' if node.kind == 'volume' else 'master')))
        self.wait(f'the join of {node}', lambda: (k := key_of(node)) and k.keys)
        return node

    def same_key(self):
        """Waits until no rotation is in progress, and the files of all running nodes have the leader's generation.  Returns its key."""
        def test():
            said = self.key_status()
            files = [key_of(n) for n in self.everybody() if n.running and not n.frozen]
            return said.get('Done') and all(k and k.generation == said['Generation'] for k in files) and files[0].keys[0]
        return self.wait('the same key everywhere', test, explain=lambda: str(self.key_status()))

    def rotate(self, *options):
        status, said = self.dfs_on(self.admin(), 'key', 'rotate', *options)
        assert status == 0, said
        return self.same_key()

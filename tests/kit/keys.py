"""What `dfs key` writes, and proofs of the cluster's key as net/auth/proof.h describes them."""
import hashlib
import os
import pathlib
import re
import time

from kit.proofs import tagged
from kit.system import run, temp_dir


def write_private(path, text, mode=0o600):
    with open(path + '.new', 'w') as f:
        f.write(text)
    os.chmod(path + '.new', mode)
    os.rename(path + '.new', path)


def keys_in(path):
    with open(path) as f:
        return re.findall('[0-9a-f]{64}', f.read())


def proof(key, addr, method, target, age_s=0, body=b'', covered=False):
    """The header for the server at addr, as a dict."""
    digest = hashlib.blake2b(body, digest_size=16).digest() if covered else bytes(16)
    return tagged(bytes.fromhex(key), addr, method, target, 0 if method == 'gRPC' else len(body), digest, age_s)


def legacy_proof(key, method, target):
    """The header of release 184e384."""
    stamp = int(time.time()).to_bytes(8, 'big')
    path, _, query = target.partition('?')
    digest = hashlib.blake2b(stamp + f'\n{method}\n{path}\n{query}\n'.encode(), digest_size=32).digest()
    return {'x-dfs-proof': stamp.hex() + hashlib.blake2b(digest, key=bytes.fromhex(key), digest_size=16).hexdigest()}


class Keys:
    """A directory in which `dfs key new` has run.  `env` makes tokens outlast a slow machine."""

    def __init__(self, dfs):
        self.dfs, self.directory = dfs, temp_dir()
        self.file, self.toml = self.directory + '/cluster.key', self.directory + '/security.toml'
        self.option = '-security=' + self.toml
        self.env = {f'WEED_JWT_SIGNING{use}_EXPIRES_AFTER_SECONDS': '600' for use in ('', '_READ')}
        status, self.said = self.command('new')
        assert status == 0, self.said
        self.key = keys_in(self.file)[0]

    def command(self, verb):
        return run([self.dfs, 'key', verb], cwd=self.directory)

    def copy(self):
        """Another directory with the same keys."""
        other = Keys(self.dfs)
        write_private(other.toml, pathlib.Path(self.toml).read_text().replace(self.directory, other.directory))
        write_private(other.file, pathlib.Path(self.file).read_text())
        other.key = self.key
        return other

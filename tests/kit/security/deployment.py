"""Gives all processes of a script the configured keys and the TLS of docs/security.md."""
import contextlib
import os
import shutil
import unittest.mock

from kit import client
from kit.keys import keys_in
from kit.s3.servers import S3Endpoint
from kit.system import run, temp_dir
from kit.tls import TlsDirectory

HOSTS_MAX = 14


@contextlib.contextmanager
def secured(dfs, network, key_file=None):
    """Applies to the processes that start inside, and to the script's requests.  One certificate names the next hosts of the network.
    `key_file` has the key of an existing cluster."""
    site = TlsDirectory(dfs, ','.join(f'{network.NET}{network.hosts + 1 + i}' for i in range(HOSTS_MAX)))
    os.rename(site.path('security.toml'), site.path('tls.toml'))
    status, output = run([dfs, 'key', 'new'], cwd=site.directory)
    assert status == 0, output
    if key_file:
        shutil.copyfile(key_file, site.path('cluster.key'))
    with open(site.path('security.toml'), 'a') as settings, open(site.path('tls.toml')) as sections:
        settings.write(sections.read())
    environment = {'WEED_CONFIG_DIR': site.directory, 'DFS_WHITELIST': f'{network.NET}0/24,127.0.0.1',
                   'DFS_S3_CERT_FILE': site.path('tls/node.crt'), 'DFS_S3_KEY_FILE': site.path('tls/node.key')}
    patch = unittest.mock.patch
    with (patch.dict(os.environ, environment), patch.object(S3Endpoint, 'tls', site.trust),
          patch.multiple(client, cluster_tls=site.trust, cluster_key=keys_in(site.path('cluster.key'))[0])):
        yield


@contextlib.contextmanager
def keyed(dfs, network):
    """secured() without TLS, whose handshakes are most of the cost of a script that often restarts nodes."""
    directory = temp_dir()
    status, output = run([dfs, 'key', 'new'], cwd=directory)
    assert status == 0, output
    environment = {'WEED_CONFIG_DIR': directory, 'DFS_WHITELIST': f'{network.NET}0/24,127.0.0.1'}
    patch = unittest.mock.patch
    with patch.dict(os.environ, environment), patch.object(client, 'cluster_key', keys_in(os.path.join(directory, 'cluster.key'))[0]):
        yield

#!/usr/bin/env python3
"""TLS with the cluster key works under each policy of the system that leaves it a suite, and with the alerts of each OpenSSL.
tier: slow
sim: yes"""
import contextlib
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster
from kit.network import Simulated
from kit.security.machines import key_of, write_dfs_key
from kit.system import free_port, run, temp_dir
from kit.tcp_proxy import TcpProxy

AES_128, AES_256, CHACHA = 'TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256'
SCRIPT_HOST = Simulated.NET + '1'
ALERT, HANDSHAKE_FAILURE, DECRYPT_ERROR = bytes.fromhex('150303000202'), b'\x28', b'\x33'


class LaterOpenssl(TcpProxy):
    """Rejects an unknown key with the alert of OpenSSL 4.1."""
    alerts = 0

    def _let_through(self, data, up, _lost):
        self.alerts += not up and data.startswith(ALERT)
        return data if up else data.replace(ALERT + HANDSHAKE_FAILURE, ALERT + DECRYPT_ERROR)


def allowing(*suites):
    path = pathlib.Path(temp_dir(), 'openssl.cnf')
    path.write_text(f'openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\nCiphersuites = {":".join(suites)}\n')
    return {'OPENSSL_CONF': str(path)}


@contextlib.contextmanager
def master_with(env):
    with Simulated() as network, Cluster(o.dfs, 0, env=env) as s:
        network.connect(master := s.add(network.new_host()))
        s.up()
        yield network, master


def call(network, address, keys, env):
    """A command on another machine that has these cluster keys."""
    write_dfs_key(path := temp_dir() + '/dfs.key', keys, phase='switched' if len(keys) == 2 else 'single')
    return run([o.dfs, 'token', 'ls', f'-master={address}'], env={'SIM_HOST': network.new_host(), 'DFS_KEY_PATH': path, **env})


def a_suite_with_sha_256_is_chosen(c):
    with master_with(allowing(AES_256, CHACHA)) as (network, master):
        for suites in [AES_256, CHACHA], [AES_256, CHACHA, AES_128]:
            c.ok(' '.join(suites), (result := call(network, master.master, key_of(master).keys, allowing(*suites)))[0] == 0, result)
        status, said = call(network, master.master, key_of(master).keys, allowing(AES_256))
        for side, text in ('caller', said), ('master', master.log_text()):
            c.ok(f'without one, the {side} names the cause', status != 0 and CHACHA in text and 'another cluster key' not in text, text)
        status, said = call(network, master.master, [os.urandom(32)], {})
        c.ok('but not for a wrong key', status != 0 and CHACHA not in said and 'another cluster key' in said, said)


def the_second_key_is_tried_after_either_alert(c):
    with master_with({}) as (network, master):
        proxy = LaterOpenssl(at := (SCRIPT_HOST, free_port()), (master.host, master.port))
        for address in master.master, f'{at[0]}:{at[1]}':
            c.ok(address, (result := call(network, address, [os.urandom(32), *key_of(master).keys], {}))[0] == 0, result)
        c.ok('the first key was rejected', proxy.alerts > 0)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('its machines are simulated')
run_cases(checks, [a_suite_with_sha_256_is_chosen, the_second_key_is_tried_after_either_alert])
checks.done()

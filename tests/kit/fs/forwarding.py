"""Mounts whose links to gateways break, and a client that sends its requests through a forwarder."""
import concurrent.futures
import os
import random
import time

from kit import simulation
from kit.fs import peer
from kit.fs.faults import DrivenMount
from kit.fs.relay_nodes import FILE_BYTES, RelayNodes, read_all
from kit.fs.relays import LARGE_BUFFER, RelayClient
from kit.wait import eventually

LOOKUP, REGISTER = 13, 10  # net/pb/fs.proto
LIMIT_S = 15
RETURN_S = 6
rng = random.Random(0)


def three_nodes(dfs):
    return RelayNodes(dfs, 'a a a', '002').up()


def seconds_of(action, *more):
    began = time.monotonic()
    action(*more)
    return round(time.monotonic() - began, 1)


def new_mount(s, has_key, **env):
    """It is not started."""
    mount = DrivenMount(s, 'home', {**LARGE_BUFFER, **env, **({'MOUNT_KEY_FILE': s.key} if has_key else {})})
    mount.host = s.new_host('a')
    return s.adopt(mount)


def start(mount):
    mount.up()
    mount.calls = mount.connect()
    return mount


def within(seconds, action, *more):
    """Whether the action ends in time.  Otherwise it ends with its mount."""
    pool = concurrent.futures.ThreadPoolExecutor(1)
    try:
        pool.submit(action, *more).result(seconds)
    except concurrent.futures.TimeoutError:
        return False
    finally:
        pool.shutdown(wait=False)
    return True


def exchange(a, b):
    """Files of three sizes in both directions.  They are inside a commit, a task of the holder, and a task of a relay."""
    for writer, reader in (a, b), (b, a):
        files = {f'f{rng.getrandbits(48):x}': rng.randbytes(size) for size in (3000, 100000, FILE_BYTES)}
        for name, content in files.items():
            with writer.calls.opened(name, os.O_CREAT | os.O_WRONLY):
                writer.calls.write(content)
                writer.calls.fsync()
        read_all(reader, files)


def block(s, mount, gateway):
    s.cut_between(mount, gateway, [gateway.peer_port])


def drop_large_packets(a, b):
    simulation.limit_packet_size(a.host, b.host)
    simulation.limit_packet_size(b.host, a.host)


def needs_no_other_gateway(s, mount, other):
    """Whether a change is still quick when only the holder can be reached."""
    for gateway in [g for g in s.gateways if g is not s.holder()]:
        block(s, mount, gateway)
    is_quick = within(0.5, mount.calls.mkdir, f'd{rng.getrandbits(48):x}')
    s.network.heal()
    exchange(mount, other)
    return is_quick


FAULTS = {
    'its port is blocked': block,
    'large packets to it are lost': lambda s, mount, holder: simulation.limit_packet_size(mount.host, holder.host),
    'large packets from it are lost': lambda s, mount, holder: simulation.limit_packet_size(holder.host, mount.host),
    'all connections are forgotten': lambda s, mount, holder: simulation.forget_connections(mount.host),
}


def pass_broken_links(c, dfs, has_key):
    with three_nodes(dfs) as s:
        mount, other, holder = start(new_mount(s, has_key)), start(new_mount(s, True)), s.holder()
        for what, begin in FAULTS.items():
            exchange(mount, other)
            begin(s, mount, holder)
            c.ok(f'it works when {what}', within(LIMIT_S, exchange, mount, other))
            time.sleep(5)
            c.ok('and then no longer waits', (took_s := seconds_of(exchange, mount, other)) < 2, took_s)
            s.network.heal()
            for _ in range(RETURN_S):
                mount.calls.write_file('in use', b'x')
                time.sleep(1)
            c.ok('it returns to the direct way', needs_no_other_gateway(s, mount, other))
        c.ok('the holder has stayed', s.holder() is holder)


class Forwarded(RelayClient):
    """A registered client whose requests pass through a gateway."""
    route = '/partitions?forward'

    def __init__(self, key, gateway):
        super().__init__(key, gateway)
        assert eventually(lambda: self.send(peer.PING)[0] == peer.RESULT)
        self.header = {1: peer.fields_of(self.task({})[1])[2]}
        self.header[2] = self.call({**self.header, REGISTER: peer.REGISTRATION})[12]

    def lookup(self, directory, name):
        return self.call({**self.header, LOOKUP: {1: directory, 2: name}})

    def window(self):
        return self.post(self.write_request(4, 1))[2]

    def write(self, content_bytes=4):
        _, code, _, needle = self.post(self.write_request(content_bytes, self.window()))
        return code, peer.fields_of(needle)

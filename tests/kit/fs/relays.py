"""Gateways on the hosts of the volume servers, and clients that use them as relays."""
import json
import os
import re
import struct

from kit.fs import peer
from kit.fs.servers import FsGateway
from kit.system import free_port, temp_dir

ATTACH, READ, WRITE, SNAPSHOT_CALL, ROUTE = range(5)
LARGE_BUFFER = {'MOUNT_BUFFER_BYTES': str(32 << 20)}  # with the driver's own, no write is large enough for a relay
SEVERAL_LOOPS = {'MOUNT_LOOPS': '3'}


class RelayGateway(FsGateway):
    def __init__(self, dfs, masters, options, **more):
        self.metrics_port = free_port()
        metrics = [f'-metricsIp={more["host"]}', f'-metricsPort={self.metrics_port}']
        super().__init__(dfs, masters, [*options, *metrics], **more)

    def sample(self, series):
        text = peer.ask_plainly(f'{self.host}:{self.metrics_port}', 'GET', '/metrics')[1].decode()
        return int(re.search(rf'^{re.escape(series)} (\d+)', text, re.M)[1])

    def relayed(self, kind, role='relay'):
        return self.sample(f'dfs_fs_relayed_bytes_total{{kind="{kind}",role="{role}"}}')

    def new_key(self, name, *options):
        """The path of its file."""
        path = os.path.join(temp_dir(), 'key')
        self.must('key', 'new', name, f'-keyFile={path}', *options)
        return path

    def reachable_relays(self, name):
        """{mount point: (reachable, known)}."""
        clients = json.loads(self.must('clients', name, '-json'))['Clients']
        return {x['MountPoint']: (x['ReachableRelays'], x['Relays']) for x in clients if 'Relays' in x}


class RelayClient(peer.KeyClient):
    """Sends the tasks of a mount to one relay, and never repeats them."""
    route = '/tasks'

    def probe(self):
        """(code, window)."""
        return self.send(peer.TASK)[1:3]

    def write_request(self, content_bytes, window):
        head = peer.message({1: WRITE, 4: content_bytes})
        checksum_bytes = 4 * -(-content_bytes // 4096)
        return self.request(peer.TASK, struct.pack('>H', len(head)) + head + b'x' * (content_bytes + checksum_bytes), window)

    def write(self, content_bytes=4):
        """(code, the fields of the needle)."""
        _, code, _, needle = self.post(self.write_request(content_bytes, self.probe()[1]))
        return code, peer.fields_of(needle)

    def read_request(self, needle, length):
        head = peer.message({1: READ, 2: needle, 4: length})
        return self.request(peer.TASK, struct.pack('>H', len(head)) + head)

    def read(self, needle, length=4):
        """The code, or else the HTTP status."""
        result = self.post(self.read_request(needle, length))
        return result[1] if isinstance(result, tuple) else f'HTTP {result}'

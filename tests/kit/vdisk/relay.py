"""`dfs nbd attach -socket`, and the private option with which such a relay names itself."""
import os
import struct

from kit import nbd
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

OPT_CLIENT, REP_DETACHED = 0x64667301, 0xe4667301
RECONNECTS, CAN_MOVE = 1, 2


def client_data(client_id, number, flags=0, host='host1'):
    return struct.pack('>QQI', client_id, number, flags) + nbd.with_length(host)


def connect_as(gateway, export, *name, **more):
    """A connection of the client that client_data() describes."""
    client = gateway.connect().greet()
    try:
        client.option(OPT_CLIENT, client_data(*name, **more))
        client.go(export)
    except BaseException:
        client.close()
        raise
    return client


class Key:
    """A new key, with its `file` for a relay, and in `directory` the file keys.psk for QEMU and libnbd."""

    def __init__(self, disks, pattern, *options):
        self.disks, self.directory = disks, temp_dir()
        self.file = self.directory + '/key'
        self.psk = disks.must('key', 'new', pattern, '-psk', f'-keyFile={self.file}', *options).splitlines()[-1]
        self.id = self.psk.partition(':')[0]
        with open(self.directory + '/keys.psk', 'w') as f:
            f.write(self.psk + '\n')

    def remove(self):
        self.disks.must('key', 'rm', self.id)

    def relay(self, disk, gateways=()):
        relay = Relay(self.disks.dfs, disk, gateways, [f'-keyFile={self.file}'])
        relay.env = {**(relay.env or {}), 'XDG_STATE_HOME': self.directory}
        return relay


class Relay(Process):
    """It is created stopped, keeps its socket `address` across restarts, and leaving a `with` block kills it.  A gateway is a
    Gateway, or a text for -gateway; without any, those of the key are used.  `host`, `data` and `wrap` are for a Network."""

    def __init__(self, dfs, disk, gateways, options=(), name='relay', host='127.0.0.1'):
        super().__init__(None, temp_dir(), name)
        self.dfs, self.disk, self.gateways, self.options, self.host, self.wrap = dfs, disk, gateways, list(options), host, []
        self.data = self.mdir = self.directory
        self.address = os.path.join(temp_dir('/tmp/dfs-'), name)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.abort()

    def command(self, *options):
        gateways = ','.join(getattr(g, 'label', g) for g in self.gateways)
        return [*self.wrap, self.dfs, 'nbd', 'attach', self.disk, f'-socket={self.address}', *[f'-gateway={gateways}'] * bool(self.gateways),
                *self.options, *options]

    def start(self, wait=True):
        """Waits until it has the disk, however long another client keeps that."""
        self.spawn(self.command('-foreground', '-wait=1h'))
        if wait:
            self.wait(f'the socket of {self}', self.is_ready)
        return self

    def is_ready(self):
        return f'{self.address}\n' in self.last_log_text()

    def rejection(self):
        """What a start prints that must fail, or ''."""
        status, text = run(self.command('-foreground', '-wait=0'), PATIENCE_S, env=self.env)
        return text if status == 1 else ''

    def detach(self, *options):
        """(exit status, output) of the command."""
        was_running, self.running = self.running, False
        status, text = run([self.dfs, 'nbd', 'detach', self.disk, f'-socket={self.address}', *options], 3 * PATIENCE_S)
        self.running = was_running and status != 0
        return status, text

    def connect(self, export='', **how):
        """A relay has no structured replies, so a wish for them is ignored."""
        how.pop('structured', None)
        return nbd.Client(self.address, export, **how)

    @property
    def uri(self):
        return f'nbd+unix:///?socket={self.address}'

    def describe(self):
        return '\n    '.join([f'{self}:', *self.log_text().splitlines()[-20:]])

"""gRPC by grpcio, an implementation that is not ours, for tests of interoperability.  It does not run in the simulation."""
import glob
import os
import sys

from kit import grpc_client
from kit.system import venv_with
from kit.wait import PATIENCE_S

GRPCIO_VERSION = '1.86.1'
sys.path += glob.glob(os.path.join(venv_with('grpcio', 'grpcio', GRPCIO_VERSION), 'lib', 'python*', 'site-packages'))
import grpc  # noqa: E402

Code = grpc.StatusCode


def raw(b):
    return b


class Peer(grpc_client.Peer):
    """A channel to one port, with a connection of its own.

    By default, grpcio shares one connection between all channels to an address.  When it cancels a call that it has not sent yet,
    it resets an idle stream, and the server must then close the connection (RFC 9113, section 6.4).  Another channel that is
    waiting to become ready on that connection would wait forever."""

    def __init__(self, addr):
        self.addr = addr
        options = [('grpc.max_send_message_length', 128 << 20), ('grpc.use_local_subchannel_pool', 1)]
        self.channel = grpc.insecure_channel(addr, options=options)
        grpc.channel_ready_future(self.channel).result(timeout=PATIENCE_S)

    def close(self):
        self.channel.close()

    def begin(self, path, request=b'', timeout=PATIENCE_S, metadata=None, **more):
        return self.channel.unary_unary(path, raw, raw).future(request, timeout, self.with_proof(path, metadata), **more)

    def stream(self, path, requests, timeout=PATIENCE_S, metadata=None, **more):
        return self.channel.stream_stream(path, raw, raw)(requests, timeout, self.with_proof(path, metadata), **more)

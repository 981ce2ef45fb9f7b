"""Runs a command of dfs through a proxy for the master, so that a test can kill it at any of its calls."""
import contextlib
import socket
import subprocess
import threading

from kit.key_socket import offered_key
from kit.wait import PATIENCE_S


def run_through_proxy(dfs, master, words, must_kill):
    """Runs a command through a proxy for the master, which first shows each piece to must_kill().  Returns the exit status."""
    host_and_port = master.master.split(':')

    def relay(source, target):
        with contextlib.suppress(OSError), source, target:
            while data := source.recv(1 << 16):
                if must_kill(data):
                    process.kill()
                    return
                target.sendall(data)

    def serve():
        with contextlib.suppress(OSError):
            while True:
                client, upstream = listener.accept()[0], socket.create_connection(host_and_port)
                for direction in ((client, upstream), (upstream, client)):
                    threading.Thread(target=relay, args=direction, daemon=True).start()

    with socket.create_server(('127.0.0.1', 0)) as listener, offered_key(listener.getsockname()[1], master.key_file.path):
        address = f'127.0.0.1:{listener.getsockname()[1]}.{master.grpc}'  # gRPC bypasses the proxy
        process = subprocess.Popen([dfs, *words, f'-master={address}'], stdout=subprocess.DEVNULL)
        threading.Thread(target=serve, daemon=True).start()
        status = process.wait(PATIENCE_S)
        listener.shutdown(socket.SHUT_RDWR)
    return status


def run_until_response(dfs, master, words, count):
    """Kills a command in place of its count-th response.  Returns whether it got so far."""
    responses = iter(range(1, 1 << 30))
    status = run_through_proxy(dfs, master, words, lambda data: data.startswith(b'HTTP/') and next(responses) >= count)
    assert status in (0, -9), f'{words} exited with {status}'
    return status != 0

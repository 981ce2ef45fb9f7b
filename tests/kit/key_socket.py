"""Stands in for the socket of cli/machine/key_socket.h, where no daemon offers it for the port that a command is given."""
import concurrent.futures
import contextlib
import os
import socket
import threading

NUMBER = 7  # the last of a port's sockets, so that those of daemons come first


def socket_in(namespace):
    """Only the thread that creates the socket enters the namespace."""
    def create():
        with open(namespace) as handle:
            os.setns(handle, os.CLONE_NEWNET)
        return socket.socket(socket.AF_UNIX)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return pool.submit(create).result()


@contextlib.contextmanager
def offered_key(port, find_path, namespace=None):
    """Tells the processes in a network namespace, by default this one, that find_path() is the dfs.key of the master at that port."""
    def serve():
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as client, contextlib.suppress(OSError):
                    client.sendall((find_path() or '').encode())

    with socket_in(namespace) if namespace else socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f'\0dfs-key/{port}/{NUMBER}')
        listener.listen()
        threading.Thread(target=serve, daemon=True).start()
        try:
            yield
        finally:
            listener.shutdown(socket.SHUT_RDWR)

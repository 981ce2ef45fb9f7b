"""Stands in for the kernel's NBD driver, for the program of disks/loop_dfs.c.  Each device is a loop device on a file that this process
serves by FUSE.  Like the kernel's, it can grow, and its requests wait for a new socket when its relay has ended.

usage: loop_driver.py DIRECTORY     It listens at DIRECTORY/driver.sock.  While DIRECTORY/fail exists, all reads fail."""
import contextlib
import ctypes
import errno
import fcntl
import itertools
import os
import socket
import stat
import struct
import subprocess
import sys
import threading

GETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, FLUSH, INIT = 3, 14, 15, 16, 17, 18, 20, 25, 26
WITHOUT_REPLY = 2, 36, 42  # FORGET, INTERRUPT and BATCH_FORGET
DIRECT_IO, BIG_WRITES, WRITE_BYTES_MAX = 1, 1 << 5, 128 << 10
NBD_READ, NBD_WRITE = 0, 1
LOOP_CLR_FD, LOOP_SET_CAPACITY, MNT_DETACH = 0x4C01, 0x4C07, 2
libc = ctypes.CDLL(None, use_errno=True)
directory, devices, numbers = sys.argv[1], {}, itertools.count()


class Device:
    def __init__(self, client, size):
        self.client, self.size, self.relay, self.is_disconnected = client, size, None, False
        self.changed, self.fuse = threading.Condition(), os.open('/dev/fuse', os.O_RDWR)
        path = f'{directory}/device{next(numbers)}'
        os.mknod(path)
        options = f'fd={self.fuse},rootmode={stat.S_IFREG:o},user_id=0,group_id=0,allow_other'
        assert libc.mount(b'device', path.encode(), b'fuse', 0, options.encode()) == 0, os.strerror(ctypes.get_errno())
        threading.Thread(target=self.serve, daemon=True).start()
        self.path = subprocess.check_output(['losetup', '--find', '--show', path], text=True).strip()
        self.fd = os.open(self.path, os.O_RDONLY)
        with open(self.path, 'rb') as second_user:  # with two users, it is only cleared at the last close, so at the latest when this exits
            fcntl.ioctl(second_user, LOOP_CLR_FD)
        libc.umount2(path.encode(), MNT_DETACH)

    def take(self, relay):
        with self.changed:
            self.relay = relay
            self.changed.notify()

    def grow(self, size):
        self.size = size
        fcntl.ioctl(self.fd, LOOP_SET_CAPACITY)

    def disconnect(self):
        self.is_disconnected = True
        self.take(None)
        os.close(self.fd)

    def transfer(self, command, offset, length, data=b''):
        """(errno, what was read)."""
        broken = None
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.is_disconnected or self.relay not in (None, broken))
                relay = broken = self.relay
            if self.is_disconnected or command == NBD_READ and os.path.exists(f'{directory}/fail'):
                return errno.EIO, b''
            with contextlib.suppress(OSError, struct.error):
                relay.sendall(struct.pack('>IHHQQI', 0x25609513, 0, command, 1, offset, length) + data)
                if struct.unpack('>IIQ', relay.recv(16, socket.MSG_WAITALL))[1] != 0:
                    return errno.EIO, b''
                wanted = length if command == NBD_READ else 0
                if len(content := relay.recv(wanted, socket.MSG_WAITALL)) == wanted:
                    return 0, content

    def respond(self, operation, body):
        if operation == INIT:
            return 0, struct.pack('<IIIIHHI40x', 7, 28, 0, BIG_WRITES, 0, 0, WRITE_BYTES_MAX)
        if operation == GETATTR:
            return 0, struct.pack('<16xQQ44xII20x', 1, self.size, stat.S_IFREG | 0o600, 1)
        if operation == OPEN:
            return 0, struct.pack('<QI4x', 0, DIRECT_IO)
        if operation == READ:
            return self.transfer(NBD_READ, *struct.unpack_from('<8xQI', body))
        if operation == WRITE:
            offset, length = struct.unpack_from('<8xQI', body)
            return self.transfer(NBD_WRITE, offset, length, body[40:])[0], struct.pack('<I4x', length)
        if operation == STATFS:
            return 0, struct.pack('<40xIII28x', 4096, 255, 4096)
        return (0 if operation in (RELEASE, FSYNC, FLUSH) else errno.ENOSYS), b''

    def serve(self):
        with contextlib.suppress(OSError):  # the file is closed
            while request := os.read(self.fuse, 2 * WRITE_BYTES_MAX):
                operation, unique = struct.unpack_from('<4xIQ', request)
                if operation not in WITHOUT_REPLY:
                    error, body = self.respond(operation, request[40:])
                    body = b'' if error else body
                    os.write(self.fuse, struct.pack('<IiQ', 16 + len(body), -error, unique) + body)
        os.close(self.fuse)


def handle(connection):
    verb, disk, client, size = connection.recv(512).decode().split()
    if verb == 'connect':
        devices[disk] = Device(int(client), int(size))
    device = devices.get(disk)
    if not device or int(client) not in (0, device.client):
        connection.sendall(bytes(16))
        return
    if verb == 'resize':
        device.grow(int(size))
    elif verb == 'disconnect':
        devices.pop(disk).disconnect()
    connection.sendall(struct.pack('=QQ', device.client, int(device.path.removeprefix('/dev/loop'))))
    if verb in ('connect', 'reconnect'):
        device.take(connection.dup())


def handle_and_close(connection):
    with connection, contextlib.suppress(ConnectionError, ValueError):  # its sender may have been killed
        handle(connection)


os.chdir(directory)
with socket.create_server('driver.sock', family=socket.AF_UNIX) as listener:
    while True:
        threading.Thread(target=handle_and_close, args=[listener.accept()[0]], daemon=True).start()

"""Volumes as an older release would have left them: without a replica set, a checkpoint or a digest."""
import json
import pathlib
import shutil
import struct
import time

COOKIE = 0x0a0b0c0d
PAST_NS = time.time_ns() - 3600 * 10**9


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 & -(crc & 1)
    return crc ^ 0xffffffff


def plant(servers, volume_id, count, size, version=3, minutes=0, vacuums=0):
    """Replication 001, on the first two servers; the keys 1 to count have so many x each.  Returns the bytes of a record."""
    data, time_bytes = b'x' * size, 8 if version == 3 else 0
    ttl = b'\x18' + (PAST_NS // 10**9).to_bytes(5, 'big') + bytes([minutes, 1])
    body = struct.pack('>I', size) + data + (ttl if minutes else b'\0')
    middle = struct.pack('>I', len(body)) + body + struct.pack('>I', crc32c(data))
    record, row = struct.Struct(f'>IQ{len(middle)}s{time_bytes}s{8 - (12 + len(middle)) % 8}x'), struct.Struct('>QII')
    base, keys = f'{servers[0].data}/{volume_id}', range(1, count + 1)
    with open(base + '.dat', 'wb') as dat, open(base + '.idx', 'wb') as idx:
        dat.write(bytes([version, 1, 0, 0, 0, vacuums, 0, 0]))
        dat.writelines(record.pack(COOKIE, key, middle, (PAST_NS + key * 1000).to_bytes(8, 'big')) for key in keys)
        idx.writelines(row.pack(key, 1 + (key - 1) * record.size // 8, len(body)) for key in keys)
    pathlib.Path(base + '.vif').write_text(json.dumps({'version': version, 'bytesOffset': 4}))
    for server in servers[1:2]:
        for suffix in '.dat', '.idx', '.vif':
            shutil.copy(base + suffix, server.data)
    return record.size

"""Makes PNG images, and reads the size of an image in any format that the server scales."""
import random
import struct
import zlib

LEFT, RIGHT = (20, 200, 20), (200, 30, 30)


def chunk(name, data):
    return struct.pack('>I', len(data)) + name + data + struct.pack('>I', zlib.crc32(name + data))


def png(width, height, noise=0):
    """Left half green, right half red; noise: random bytes instead, which no compression makes small."""
    row = b'\0' + bytes(LEFT) * (width // 2) + bytes(RIGHT) * (width - width // 2)
    rows = random.Random(noise).randbytes(len(row) * height) if noise else row * height
    if noise:
        rows = b''.join(b'\0' + rows[i + 1:i + len(row)] for i in range(0, len(rows), len(row)))
    return (b'\x89PNG\r\n\x1a\n' + chunk(b'IHDR', struct.pack('>IIBBBBB', width, height, 8, 2, 0, 0, 0)) +
            chunk(b'IDAT', zlib.compress(rows, 1)) + chunk(b'IEND', b''))


def size_of(data):
    """(format, width, height)"""
    if data[:4] == b'\x89PNG':
        return ('png', *struct.unpack('>II', data[16:24]))
    if data[:3] == b'GIF':
        return ('gif', *struct.unpack('<HH', data[6:10]))
    if data[:4] == b'RIFF':
        at = data.find(b'\x9d\x01\x2a')
        return ('webp', *(x & 0x3fff for x in struct.unpack('<HH', data[at + 3:at + 7])))
    if data[:2] == b'\xff\xd8':
        at = 2
        while data[at + 1] not in (0xc0, 0xc1, 0xc2):
            at += 2 + struct.unpack('>H', data[at + 2:at + 4])[0]
        return ('jpeg', *reversed(struct.unpack('>HH', data[at + 5:at + 9])))
    return data[:20]

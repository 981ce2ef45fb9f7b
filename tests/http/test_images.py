#!/usr/bin/env python3
"""Tests image resizing: all formats, however they are stored; files that are not images, too large or damaged; clients that disconnect; and
many requests at once.
scale: asan"""
import contextlib
import glob
import gzip
import json
import os
import re
import socket
import struct
import subprocess
import sys
import threading
import time
import zlib

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, form, raw
from kit.images import LEFT, RIGHT, chunk, png, size_of
from kit.node import Server
from kit.system import has_namespaces, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
s = Server(o.dfs, options=['-volume.poolMB=64'])


def store(name, data, query='', headers=None, kind='image/png'):
    fid = s.assign()['fid']
    body, more = form(data, name, kind)
    status, _, response = ask(s.volume, f'/{fid}{query}', 'POST', body, {**more, **(headers or {})})
    c.ok(f'{name} is stored', status in (200, 201), (status, response[:200]))
    return fid


def scaled(fid, query, **kw):
    return ask(s.volume, f'/{fid}?{query}', **kw)


# Each format, made of the one before.
image, ends = png(400, 200), {'jpg': 'jpeg', 'gif': 'gif', 'webp': 'webp', 'png': 'png'}
for ending, kind in ends.items():
    _, head, made = scaled(store('a.' + ending, image), 'width=300')
    c.equal(f'an image for .{ending}', (head['content-type'], *size_of(made)), ('image/' + kind, kind, 300, 150))
    fid = store('b.' + ending, made, kind='image/' + kind)
    for query, want in (('width=100', (100, 50)), ('height=50', (100, 50)), ('width=60&height=60', (60, 60)),
                        ('width=60&height=60&mode=fit', (60, 30)), ('width=50&height=40&mode=fill', (50, 40)),
                        ('width=1000', (300, 150)), ('crop_x1=10&crop_y1=20&crop_x2=60&crop_y2=50', (50, 30))):
        status, head, body = scaled(fid, query)
        c.equal(f'{ending}: {query}', (status, *size_of(body)), (200, kind, *want))
        c.equal(f'{ending}: {query}: type', head.get('content-type'), 'image/' + kind)
    whole = scaled(fid, 'width=100')
    c.equal(f'{ending}: HEAD', scaled(fid, 'width=100', method='HEAD')[1]['content-length'], str(len(whole[2])))
    part = scaled(fid, 'width=100', headers={'Range': 'bytes=10-19'})
    c.equal(f'{ending}: a range of the new image', (part[0], part[2]), (206, whole[2][10:20]))
    c.equal(f'{ending}: not modified', scaled(fid, 'width=100', headers={'If-None-Match': whole[1]['etag']})[0], 304)

# It looks like the whole one: each thing where it was, in its colour, and nothing to be seen where nothing was.
def pixels(data):
    """The first row of a PNG of 8 bits a channel: [(red, green, blue, opacity)]."""
    at, rows, channels = 8, b'', 4 if data[25] == 6 else 3
    while at < len(data):
        n = struct.unpack('>I', data[at:at + 4])[0]
        rows += data[at + 8:at + 8 + n] if data[at + 4:at + 8] == b'IDAT' else b''
        at += 12 + n
    rows, width = zlib.decompress(rows), struct.unpack('>I', data[16:20])[0]
    out = bytearray(rows[1:1 + width * channels])
    left = {0: lambda _: 0, 1: lambda a: a, 2: lambda _: 0, 3: lambda a: a // 2, 4: lambda a: a}[rows[0]]
    for i in range(channels, len(out)):
        out[i] = out[i] + left(out[i - channels]) & 255
    return [(*out[i:i + 3], out[i + 3] if channels == 4 else 255) for i in range(0, len(out), channels)]


def halves(left, right, kind, before=b''):
    """400 x 200, of 8 bits a channel."""
    return (b'\x89PNG\r\n\x1a\n' + chunk(b'IHDR', struct.pack('>IIBBBBB', 400, 200, 8, kind, 0, 0, 0)) + before +
            chunk(b'IDAT', zlib.compress((b'\0' + bytes(left) * 200 + bytes(right) * 200) * 200)) + chunk(b'IEND', b''))


fid = store('c.png', image)
for query, want in (('width=100', [LEFT] * 50 + [RIGHT] * 50), ('crop_x1=0&crop_y1=0&crop_x2=190&crop_y2=200&width=10', [LEFT] * 10),
                    ('crop_x1=210&crop_y1=0&crop_x2=400&crop_y2=200&width=10', [RIGHT] * 10)):
    got = pixels(scaled(fid, query)[2])
    c.ok(f'{query}: each colour where it was', len(got) == len(want) and
         all(abs(a - b) < 3 for g, w in zip(got, want) for a, b in zip(g, (*w, 255))), got)
half_seen = halves((255, 255, 255, 255), (0, 0, 0, 0), 6)
got = pixels(scaled(store('c.png', half_seen), 'width=93')[2])
c.ok('what is transparent does not darken what is beside it', got[0] == (255,) * 4 and got[-1][3] == 0 and
     all(min(p[:3]) > 250 for p in got if p[3] > 0), got)
got = pixels(scaled(store('c.png', halves(LEFT, RIGHT, 2, chunk(b'tRNS', struct.pack('>HHH', *RIGHT)))), 'width=100')[2])
c.equal('a colour that stands for nothing', (got[0][3], got[-1][3]), (255, 0))
for name, data, seen in (('all of it is seen', image, 0), ('half of it', half_seen, 1)):
    gif = scaled(store('c.gif', data), 'width=100')[2]
    at = gif.find(b'\x21\xf9\x04')
    c.equal(f'as GIF, {name}', gif[at + 3] & 1 if at != -1 else 0, seen)

# A camera that was held upright says so beside the pixels, as it says which colours it means.
jpeg = scaled(store('c.jpg', image), 'width=300')[2]
exif = b'\xff\xe1\0\x22Exif\0\0II*\0\x08\0\0\0\1\0\x12\1\3\0\1\0\0\0\6\0\0\0\0\0\0\0'
profile = b'\xff\xe2\0\x20ICC_PROFILE\0\1\1' + b'sixteen bytes...'
got = scaled(store('c.jpg', jpeg[:20] + exif + profile + jpeg[20:]), 'width=100')[2]
c.ok('a JPEG is turned upright, and keeps its colours', size_of(got) == ('jpeg', 100, 200) and b'Exif' not in got and profile in got, got[:100])
c.equal('the width is the one that is shown', size_of(scaled(store('c.png', jpeg[:20] + exif + jpeg[20:]), 'width=100')[2]), ('png', 100, 200))

# Sizes and crops mean the image as it is shown.  Each row has the stored quarters in the order in which they are read when shown.
QUARTERS = {'a': (250, 0, 0), 'b': (0, 250, 0), 'c': (0, 0, 250), 'd': (250, 250, 0)}
rows = b''.join((b'\0' + bytes(QUARTERS[left]) * 40 + bytes(QUARTERS[right]) * 40) * 20 for left, right in ('ab', 'cd'))
for orientation, shown in enumerate(('abcd', 'badc', 'dcba', 'cdab', 'acbd', 'cadb', 'dbca', 'bdac'), 1):
    turned = store('c.png', b'\x89PNG\r\n\x1a\n' + chunk(b'IHDR', struct.pack('>IIBBBBB', 80, 40, 8, 2, 0, 0, 0)) +
                   chunk(b'eXIf', exif[10:28] + bytes([orientation]) + exif[29:]) + chunk(b'IDAT', zlib.compress(rows)) + chunk(b'IEND', b''))
    width, height = (80, 40) if orientation < 5 else (40, 80)
    top, bottom = (scaled(turned, 'width=10' + crop)[2] for crop in ('', f'&crop_y1={height // 2}&crop_x2={width}&crop_y2={height}'))
    c.equal(f'orientation {orientation}', (size_of(top), [pixels(part)[x][:3] for part in (top, bottom) for x in (0, -1)]),
            (('png', 10, 10 * height // width), [QUARTERS[x] for x in shown]))

# Without a known extension, the media type decides.
for kind, data, want in (('image/jpeg', jpeg, 'jpeg'), ('IMAGE/JPG; a=b', jpeg, 'jpeg'), ('image/png', image, 'png')):
    typed = s.assign()['fid']
    ask(s.volume, '/' + typed, 'PUT', data, {'Content-Type': kind})
    for name, target in ('no name', typed), ('another name', store('upload.tmp', data, kind=kind)):
        _, head, body = scaled(target, 'width=100')
        c.equal(f'{kind} with {name}', (head['content-type'], size_of(body)), ('image/' + want, (want, 100, 50)))

out = raw(s.volume, f'GET /{fid}?width=100 HTTP/1.1\r\nHost: x\r\n\r\n'.encode(), half_close=True)[0]
c.equal('who sends no more may still wait for it', out[9:12], b'200')

# However it is stored.
big = png(1200, 900, noise=1)
c.equal('large: 3 MB', size_of(scaled(store('d.png', big), 'width=120')[2]), ('png', 120, 90))
fid = store('e.png', gzip.compress(image), headers={'Content-Encoding': 'gzip'})
for headers in ({}, {'Accept-Encoding': 'gzip'}):
    status, head, body = scaled(fid, 'width=100', headers=headers)
    c.equal(f'stored as gzip, asked with {headers}', (head.get('content-encoding'), size_of(body)), (None, ('png', 100, 50)))
parts, chunks = [big[:1000000], big[1000000:2000000], big[2000000:]], []
for part in parts:
    chunks.append({'fid': store('part', part, kind='application/octet-stream'), 'offset': sum(x['size'] for x in chunks), 'size': len(part)})
manifest = json.dumps({'name': 'f.png', 'mime': 'image/png', 'size': len(big), 'chunks': chunks}).encode()
c.equal('in chunks', size_of(scaled(store('f.png', manifest, '?cm=true'), 'width=120')[2]), ('png', 120, 90))

# What cannot be scaled comes as it is.
for name, data in (('no picture', b'<svg width="400"/>'), ('empty', b''), ('damaged', image[:60] + b'xxxx' + image[64:]),
                   ('cut', big[:5000]), ('only a head', image[:40])):
    status, _, body = scaled(store('g.png', data), 'width=100')
    c.ok(f'{name}: as it is', (status, body) == (200, data), (status, body[:100]))
bomb = (b'\x89PNG\r\n\x1a\n' + chunk(b'IHDR', struct.pack('>IIBBBBB', 60000, 60000, 1, 0, 0, 0, 0)) +
        chunk(b'IDAT', zlib.compress(bytes(7501 * 60000), 9)) + chunk(b'IEND', b''))
status, head, body = scaled(store('h.png', bomb), 'width=100')
c.equal('450 million bytes in a small file', (status, head.get('x-dfs-reason'), body == bomb), (200, 'pixels', True))
fid = store('h.png', image + bytes(65 << 20))
for query, want in (('width=100', 'size'), ('', None)):
    status, head, body = scaled(fid, query)
    c.equal(f'65 MB behind an image: ?{query}', (status, head.get('x-dfs-reason'), len(body)), (200, want, len(image) + (65 << 20)))
fid = store('i.txt', image, kind='text/plain')
c.equal('another ending: as it is', scaled(fid, 'width=100')[2], image)
for wish in ('width=abc', 'width=-5', 'width=0&height=0', 'width=99999999999999999999', 'mode=fill'):
    c.equal(f'{wish}: as it is', scaled(store('j.png', image), wish)[2], image)

# Many at once, and clients that go away: the server stays small, and all others are served.
fid, responses = store('k.png', big), []


def client(n):
    if n % 4 == 0:
        with socket.create_connection(s.volume.split(':')) as gone:
            gone.sendall(f'GET /{fid}?width=50 HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
            time.sleep(n / 100)
        return
    for _ in range(100):
        status, _, body = scaled(fid, 'width=50', timeout=120)
        if status != 503:  # no memory for it now: ask again
            break
        time.sleep(0.2)
    responses.append((status, size_of(body)))


threads = [threading.Thread(target=client, args=(n,)) for n in range(40)]
for t in threads:
    t.start()
for t in threads:
    t.join()
c.equal('many at once', set(responses), {(200, ('png', 50, 38))})
c.equal('all of them', len(responses), 30)
c.ok('the server itself stays small', o.scale != 'full' or s.rss_mb() < 300, f'{s.rss_mb():.0f} MB')

# Nobody works for clients that have gone: others would wait for that.
def worked():
    """Processor time of the processes that have ended, in ticks."""
    with open(f'/proc/{s.pid}/stat') as f:
        return sum(map(int, f.read().rsplit(')', 1)[1].split()[13:15]))


def children():
    """Each thread has its own."""
    out = ''
    for path in glob.glob(f'/proc/{s.pid}/task/*/children'):
        with contextlib.suppress(OSError), open(path) as f:
            out += f.read()
    return out.split()


wait_for('the processes to end', lambda: not children())
fid, before = store('l.png', png(4500, 4500)), worked()
c.equal('an image that takes time', scaled(fid, 'width=50', timeout=120)[0], 200)
one = worked() - before
gone = [socket.create_connection(s.volume.split(':')) for _ in range(30)]
for x in gone:
    x.sendall(f'GET /{fid}?width=50 HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
wait_for('the first of many', children)
for x in gone:
    x.close()
c.equal('who comes after those who left', scaled(fid, 'width=51', timeout=120)[0], 200)
c.ok('what they asked for is not made', worked() - before - one < 15 * one, (one, worked() - before))
c.equal('SIGTERM ends the server', s.end(), 0)

# A server without the library, which a wrapper hides from it: pages go on to show their images.
if not has_namespaces():
    c.skip('without libgd', 'hiding the library needs root')
    c.done()
library = re.search(r'libgd\.so\.3 .*=> (\S+)', subprocess.run(['/sbin/ldconfig', '-p'], capture_output=True, text=True).stdout).group(1)
wrapper = os.path.join(temp_dir(), 'dfs')
with open(wrapper, 'w') as f:
    f.write(f"""#!/bin/sh
exec unshare -m sh -c 'mount --bind /dev/null {library} && exec {o.dfs} "$@"' dfs "$@"
""")
os.chmod(wrapper, 0o755)
s = Server(wrapper)
status, head, body = scaled(store('m.png', image), 'width=100')
c.equal('without libgd', (status, head.get('x-dfs-reason'), body == image), (200, 'image', True))
c.ok('the log says so', s.says('libgd'))
c.equal('SIGTERM ends that server', s.end(), 0)
c.done()

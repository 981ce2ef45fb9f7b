#!/usr/bin/env python3
"""The processes that scale images: their memory together, their sandbox and OOM score; and a server in a container whose seccomp
profile rejects newer system calls.
scale: full"""
import concurrent.futures
import contextlib
import ctypes
import errno
import glob
import os
import re
import signal
import struct
import sys
import zlib

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import seccomp
from kit.checks import Checks, arguments
from kit.client import ask, form
from kit.node import Server
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
POOL_MB = 32
WORKERS_MB = 160
gd = ctypes.CDLL('libgd.so.3')
for f in ('gdImageCreate', 'gdImageCreateTrueColor', 'gdImageJpegPtr', 'gdImageGifPtr', 'gdImageWebpPtrEx'):
    getattr(gd, f).restype = ctypes.c_void_p


def png(width, height):
    def chunk(name, data):
        return struct.pack('>I', len(data)) + name + data + struct.pack('>I', zlib.crc32(name + data))
    z = zlib.compressobj(1)
    rows = b''.join(z.compress(b'\0' + b'\x20\x40\x60\xff' * width) for _ in range(height)) + z.flush()
    header = struct.pack('>IIBBBBB', width, height, 8, 6, 0, 0, 0)
    return b'\x89PNG\r\n\x1a\n' + chunk(b'IHDR', header) + chunk(b'IDAT', rows) + chunk(b'IEND', b'')


def made_by_gd(encode, side, *args, interlaced=False):
    image = ctypes.c_void_p((gd.gdImageCreate if encode == gd.gdImageGifPtr else gd.gdImageCreateTrueColor)(side, side))
    gd.gdImageColorAllocate(image, 1, 2, 3)
    gd.gdImageInterlace(image, interlaced)
    n = ctypes.c_int()
    data = ctypes.string_at(encode(image, ctypes.byref(n), *args), n.value)
    gd.gdImageDestroy(image)
    return data


def store(s, name, data):
    fid = s.assign()['fid']
    ask(s.volume, '/' + fid, 'POST', *form(data, name))
    return fid


def thumbnail(s, fid):
    """(status, why it was not scaled, the first 24 bytes of the PNG)"""
    status, head, body = ask(s.volume, f'/{fid}.png?width=50', timeout=300)
    return status, head.get('x-dfs-reason'), body[:24]


def workers(s):
    """{pid: its /proc status and OOM score}"""
    found = {}
    for path in glob.glob(f'/proc/{s.pid}/task/*/children'):
        with contextlib.suppress(OSError), open(path) as children:
            for pid in children.read().split():
                with open(f'/proc/{pid}/status') as status, open(f'/proc/{pid}/oom_score_adj') as score:
                    found[int(pid)] = {**dict(re.findall(r'(\w+):\s+(\S+)', status.read())), 'score': score.read().strip()}
    return {pid: w for pid, w in found.items() if w.get('Seccomp') == '2' and int(w['Seccomp_filters']) > own_filters and 'RssAnon' in w}


with open('/proc/self/status') as f:
    own_filters = int(re.search(r'Seccomp_filters:\s+(\d+)', f.read()).group(1))
SCALED = (200, None, png(50, 50)[:24])
s = Server(o.dfs, options=[f'-volume.poolMB={POOL_MB}', '-volume.loops=4'])
images = {'a.png': png(3400, 3400), 'a.jpg': made_by_gd(gd.gdImageJpegPtr, 4800, 80), 'a.gif': made_by_gd(gd.gdImageGifPtr, 4300),
          'progressive.jpg': made_by_gd(gd.gdImageJpegPtr, 3200, 95, interlaced=True), 'a.webp': made_by_gd(gd.gdImageWebpPtrEx, 3400, 50),
          'alone.png': png(4600, 4600)}
fids = {name: store(s, name, data) for name, data in images.items()}
peak_kb, scores = 0, set()
with concurrent.futures.ThreadPoolExecutor(len(fids)) as pool:
    asked = {name: pool.submit(thumbnail, s, fid) for name, fid in fids.items()}
    while concurrent.futures.wait(asked.values(), 0.01).not_done:
        now = workers(s).values()
        peak_kb = max(peak_kb, sum(int(w['RssAnon']) for w in now))
        scores |= {w['score'] for w in now}
for name, future in asked.items():
    c.equal(f'{name} is scaled', future.result(), SCALED)
c.ok(f'the workers took {peak_kb >> 10} MiB together', 0 < peak_kb >> 10 <= WORKERS_MB + POOL_MB)
c.equal("they are the OOM killer's first choice", scores, {'1000'})

# A baseline JPEG whose components come in separate scans is buffered like a progressive one, which its frame header does not say.
jpeg = made_by_gd(gd.gdImageJpegPtr, 2500, 95)
scan = jpeg.index(b'\xff\xda\0\x0c')
jpeg = jpeg[:scan] + b'\xff\xda\0\x08\1\1\0\0\x3f\0' + jpeg[scan + 14:]
c.equal('an image that needs more than its estimate', thumbnail(s, store(s, 'b.jpg', jpeg)), SCALED)
status, head, body = ask(s.volume, f"/{fids['a.png']}.png?width=3300", timeout=300)
c.equal('a large result that would not fit as noise', (status, head.get('x-dfs-reason'), body[:24]), (200, None, png(3300, 3300)[:24]))
for name, data in (('large', png(5200, 5200)), ('narrow and tall', png(60, 1000000))):
    c.equal(f'{name}: more than can be granted', thumbnail(s, store(s, 'b.png', data)), (200, 'pixels', data[:24]))

with concurrent.futures.ThreadPoolExecutor(1) as pool:
    def kill_one():
        future = pool.submit(thumbnail, s, fids['alone.png'])
        while not future.done():
            for pid in workers(s):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        return future.result() == (200, 'image', images['alone.png'][:24])
    c.ok('a killed worker leaves the image as it is stored', wait_for('a worker to kill', kill_one))
c.equal('and gives its memory back', thumbnail(s, fids['alone.png']), SCALED)
c.equal('no warning of the sandbox', [x for x in s.warnings() if 'sandbox' in x], [])
c.equal('the server ends', s.end(), 0)

large = os.urandom(5 << 20)
for error in (errno.ENOSYS, errno.EPERM) if seccomp.IS_SUPPORTED else ():
    for names in (set(seccomp.CALLS) - {'prctl'}, {'prctl'}):
        what = f'{errno.errorcode[error]} from {"prctl" if "prctl" in names else "newer calls"}'
        # Without getrandom(), OpenSSL cannot make the CA of a cluster key, and dfs rightly logs that as an error.
        s = Server(seccomp.rejecting(o.dfs, names, error), options=['-volume.durability=paced', '-master.generateKey=false'])
        c.equal(f'{what}: an image is scaled', thumbnail(s, store(s, 'c.png', png(200, 200))), SCALED)
        c.ok(f'{what}: a large file is stored and read', ask(s.volume, '/' + store(s, 'large', large))[2] == large)
        c.equal(f'{what}: the log says whether the sandbox is missing', 'without a sandbox' in s.log_text(), 'prctl' in names)
        c.equal(f'{what}: no errors', [x for x in s.warnings() if x.startswith('E')], [])
        c.equal(f'{what}: the server ends', s.end(), 0)
c.done()

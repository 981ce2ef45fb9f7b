"""What an S3Server has stored, as its volumes and `dfs s3 check` show it."""
import json
import os

from kit import dat
from kit.client import BINARY, ask

CHUNK_DATE_S = 0x533343  # needle/s3_chunk.h
BLOCK_SUMS = b'{"Dfs-Sums":"'  # the start of a large chunk's pairs
SETTLE_S = 15 * 60  # how long a new holder removes no trash and closes no silent grant
SWEEP_S = SETTLE_S + 10 * 60  # the limit for waiting for the sweep


def live_chunks(path):
    """{key: cookie} of the needles in a .dat that are not empty.  It reads only the headers, because tests poll large volumes."""
    found = {}
    with open(path, 'rb', buffering=0) as f:
        at, file_bytes = dat.first_record(f.read(dat.CODED_SUPERBLOCK_BYTES)), os.fstat(f.fileno()).st_size
        while len(header := os.pread(f.fileno(), dat.HEADER.size, at)) == dat.HEADER.size and any(header):
            cookie, key, size = dat.HEADER.unpack(header)
            at = (at + dat.HEADER.size + size + dat.TRAILER.size) // 8 * 8 + 8
            if key and at <= file_bytes:
                found[key] = cookie, size
    return {key: cookie for key, (cookie, size) in found.items() if size}


def stored_needles(server, collection='s3'):
    """The file ids of the live needles in a collection, read from the volumes' files."""
    def fid(volume_id, key, cookie):
        digits = f'{key:x}'
        return f'{volume_id},{"0" * (len(digits) % 2)}{digits}{cookie:08x}'

    return {fid(volume_id, *chunk) for volume_id, path in server.made_dats().items()
            if path.name.startswith(collection + '_') for chunk in live_chunks(path).items()}


def write_orphan(server, fid):
    """Writes a needle as a gateway writes a chunk, and returns its id."""
    server.wait('a write', lambda: ask(server.volume, f'/{fid}?ts={CHUNK_DATE_S}', 'PUT', b'orphan', BINARY)[0] in (201, 204))
    return fid


def check(server):
    """The document of `dfs s3 check -json`."""
    return json.loads(server.command('s3', 'check', '-json')[1])

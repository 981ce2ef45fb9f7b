"""What an S3Server has stored, as its volumes and `dfs s3 check` show it."""
import json

from kit import dat
from kit.client import BINARY, ask

CHUNK_DATE_S = 0x533343  # gateway/s3/base/gateway.h


def stored_needles(server):
    """The file ids of the live needles in the collection of S3 content, read from the volumes' files."""
    def fid(volume_id, record):
        key = f'{record.key:x}'
        return f'{volume_id},{"0" * (len(key) % 2)}{key}{record.cookie:08x}'

    return {fid(volume_id, record) for volume_id, path in server.made_dats().items()
            if path.name.startswith('s3_') for record in dat.last_records(path).values() if not record.deletes}


def write_orphan(server, fid):
    """Writes a needle as a gateway writes a chunk, and returns its id."""
    server.wait('a write', lambda: ask(server.volume, f'/{fid}?ts={CHUNK_DATE_S}', 'PUT', b'orphan', BINARY)[0] in (201, 204))
    return fid


def check(server):
    """The document of `dfs s3 check -json`."""
    return json.loads(server.command('s3', 'check', '-json')[1])

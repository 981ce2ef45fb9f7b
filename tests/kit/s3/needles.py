"""What an S3Server has stored, as its volumes and `dfs s3 check` show it."""
import json

from kit import dat


def stored_needles(server):
    """The file ids of the live needles in the collection of S3 content, read from the volumes' files."""
    def fid(volume_id, record):
        key = f'{record.key:x}'
        return f'{volume_id},{"0" * (len(key) % 2)}{key}{record.cookie:08x}'

    return {fid(volume_id, record) for volume_id, path in server.made_dats().items()
            if path.name.startswith('s3_') for record in dat.last_records(path).values() if not record.deletes}


def check(server):
    """The document of `dfs s3 check -json`."""
    return json.loads(server.command('s3', 'check', '-json')[1])

"""Compares what a cluster serves with the facts that the scripts in fixtures/released have recorded."""
from kit.client import ask
from kit.s3.client import MIB, Key
from kit.s3.facts import facts_of
from kit.s3.needles import check


def numbered_blocks(name: str, offset: int, length: int) -> bytes:
    """The contents of a disk in which each block of 4 KiB says where it belongs."""
    return b''.join(f'{name} {at}'.encode().ljust(4096) for at in range(offset, offset + length, 4096))


def wrong_files(g, files, url=None):
    """Reads each file from all replicas, or from one, until it gets a definite response."""
    def read(fid):
        responses = [ask(server, '/' + fid) for server in ([url] if url else g.replicas(fid))]
        definite = responses and all(status in (200, 404) for status, _, _ in responses)
        return definite and {body.decode() if status == 200 else None for status, _, body in responses}
    return [fid for fid, text in files.items() if g.wait(fid, lambda f=fid: read(f)) != {text and text[0] * text[1]}]


def compare_buckets(c, gateway, facts, state):
    """Checks what make_s3.py wrote, as of the state 'Cluster' or 'Backup'.  This completes the open upload and undoes the deletes."""
    s3 = gateway.client()
    for response in facts[state]:
        bucket, key, _, query = response['Request']
        now = facts_of(s3, *response['Request'])
        c.equal(f'GET /{bucket}/{key} {query} lacks nothing', [x for x in response['Facts'] if x not in now], [])
    reader = s3.with_key(Key(*facts['Reader']))
    c.equal('a key has its rights', [reader.get(x).status for x in ('plain', 'locked')], [200, 403])
    c.equal('the policy applies', [s3.with_key(None).get('plain', x).status for x in ('copy', 'multipart')], [200, 403])
    c.equal('the quota applies', s3.announce('locked', 'large', 2 * MIB)[0], 403)
    c.ok('the check finds nothing', (report := check(gateway))['Clean'], report)
    s3.complete('plain', 'open', facts['Upload'], {3: facts['Part']}).must()
    c.equal('the open upload can be completed', s3.get('plain', 'open').body, b'of an open upload')
    gateway.must('undo', 's3://plain/deleted')
    c.equal('the trash has a deleted object', s3.get('plain', 'deleted').body, b'in the trash')
    gateway.must('undo', 's3://gone', '-since=2020-01-01T00:00')
    c.equal('and a deleted bucket', s3.get('gone', 'k').body, b'of a deleted bucket')

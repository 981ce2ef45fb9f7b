"""A volume server returns no block checksums as a header, and all headers of a blob that only resembles a chunk.
sim: yes"""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments
from kit.client import BINARY, ask
from kit.s3.client import MIB
from kit.s3.needles import CHUNK_DATE_S, stored_needles
from kit.s3.servers import S3Server

o = arguments(__doc__)
c = Checks()
DATA, NOTE = os.urandom(MIB), 'longer than the checksums' * 10

with S3Server(o.dfs).up() as server, server.client() as s3:
    s3.put(s3.create_bucket('chunks'), 'key', DATA).must()
    chunk, = stored_needles(server)
    status, headers, _ = ask(server.volume, '/' + chunk)
    c.equal('a chunk', (status, headers.get('dfs-sums')), (200, None))
    blob = '/' + server.assign('')['fid']
    c.equal('the upload of a blob', ask(server.volume, f'{blob}?ts={CHUNK_DATE_S}', 'PUT', DATA, {**BINARY, 'Seaweed-Note': NOTE})[0], 201)
    c.equal('its header', ask(server.volume, blob)[1].get('note'), NOTE)
c.done()

"""A gateway lends large chunks to the volume server in its own process.  The kernel's counters show that they pass no socket."""
import os
import random
import re
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import MIB
from kit.s3.servers import S3Cluster
from kit.wait import eventually

o = arguments(__doc__)
DATA = random.Random(5).randbytes(MIB)


def received_bytes(address):
    """The sum over the open connections of that server."""
    text = subprocess.run(['ss', '-tin', 'src', address], capture_output=True, text=True, check=True).stdout
    return sum(int(n) for n in re.findall(r'bytes_received:(\d+)', text))


def large_chunks_pass_no_socket(c):
    def is_put_lent():
        before = received_bytes(s[0].volume)
        s3.put('local', 'key', DATA).must()
        return 0 < received_bytes(s[0].volume) - before < MIB

    with S3Cluster(o.dfs).up() as s, s[0].client() as s3, s[1].client() as other:
        s3.create_bucket('local')
        # The local replica of a new volume becomes the primary only when it has its lease.
        c.equal('a PUT is lent', eventually(is_put_lent), True)
        c.equal('another node has the content', other.get('local', 'key').body == DATA, True)


checks = Checks()
if not shutil.which('ss'):
    checks.skip_all('ss is not installed')
run_cases(checks, [large_chunks_pass_no_socket])
checks.done()

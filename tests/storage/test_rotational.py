"""Three nodes on the modelled arrays of tests/bench/production.py avoid needless seeks.  The checks count bytes and files, and no time.
tier: slow"""
import contextlib
import os
import sys

TESTS = os.path.dirname(sys.path[0])
sys.path[1:1] = TESTS, os.path.join(TESTS, 'bench')
import production_loads as loads  # noqa: E402
from production_site import MIB, Testbed, command  # noqa: E402
from production_systems import BUCKET, Dfs  # noqa: E402
from kit import dat  # noqa: E402
from kit.checks import Checks, arguments, run_cases  # noqa: E402
from kit.system import compiler, has_namespaces, temp_dir  # noqa: E402

o = arguments(__doc__)
del os.environ['DFS_TEST_ROTATIONAL']  # the nodes must find it out
o.server_option = ['-master.growth.copy3=2']  # by default only a high rate of writes adds a second volume
o.mount_option = []
BLOB_BYTES = 1000000


def bytes_read_by(load):
    """For each array."""
    def counters():
        return [(machine.array / 'read').stat().st_size for machine in site.machines]
    before = counters()
    load()
    return [after - earlier for after, earlier in zip(counters(), before)]


def blobs_go_to_one_file_and_are_read_exactly(c):
    read_all = loads.blob_read(system, 1, BLOB_BYTES)
    stored_bytes = loads.blob_count(BLOB_BYTES, 1) * BLOB_BYTES
    sizes = [path.stat().st_size for path in site.machines[0].data.glob('benchmark_*.dat')]
    c.ok('one of several volumes has them', len(sizes) > 1 and max(sizes) > 0.8 * stored_bytes, sizes)
    read_bytes = sum(bytes_read_by(read_all))
    c.ok('little else is read', 0.9 * stored_bytes < read_bytes < 1.2 * stored_bytes, read_bytes)


def a_busy_array_gets_help(c):
    amounts = sorted(bytes_read_by(loads.file_read_random(system, 1, 32)))
    c.ok('all arrays serve the reads of one mount', amounts[0] > amounts[-1] / 10, amounts)


def a_prefetched_record_is_verified(c):
    content = os.urandom(2 * MIB)
    system.wait('the S3 service', system.stores_objects)
    with system.s3_client() as s3:
        s3.put(BUCKET, 'object', content).must()
        c.ok('it is read from memory', s3.get(BUCKET, 'object').body == content)
        paths = site.machines[0].data.glob('s3_*.dat')
        ((path, record),) = [(path, x) for path in paths for x in dat.records(path) if x.data == content]
        dat.flip_bit(path, record)
        site.evict()
        c.ok('after corruption on the local array, another replica serves it', s3.get(BUCKET, 'object').body == content)


checks = Checks()
if not (has_namespaces() and os.path.exists('/dev/fuse') and os.path.exists('/dev/loop-control')):
    checks.skip_all('it needs root, FUSE and loop devices')
raid10 = os.path.join(temp_dir(), 'raid10')
command(*compiler(), '-std=gnu23', '-O2', '-D_GNU_SOURCE', '-o', raid10, os.path.join(TESTS, 'bench/raid10.c'), '-lfuse3', '-lm')
with contextlib.ExitStack() as stack:
    site = Testbed(stack, raid10, 0)
    site.erase()
    system = stack.enter_context(Dfs(site, o))
    system.start()
    run_cases(checks, [a_prefetched_record_is_verified, blobs_go_to_one_file_and_are_read_exactly, a_busy_array_gets_help])
checks.done()

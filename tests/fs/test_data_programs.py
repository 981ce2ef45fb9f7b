#!/usr/bin/env python3
"""DuckDB, safetensors, h5py, LMDB and MPICH on two mounts, and the AWS Common Runtime on S3: their results, and the bytes that they fetch.
It cannot be simulated, because it runs other programs on the kernel's FUSE.
tier: slow"""
import contextlib
import os
import subprocess
import sys
import zlib

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.data_programs import data_python, mpich_files
from kit.fs.mounts import isolate, mounted
from kit.fs.servers import FsServer
from kit.fs.traffic import MIB, fetched_mib, isolate_network, read_costs
from kit.s3.client import ADMIN, Client
from kit.s3.programs import OFFLINE
from kit.s3.servers import S3Server
from kit.system import temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
PYTHON, MPICH = data_python(), mpich_files()
isolate(checks)
isolate_network()
ENVIRONMENT = {**os.environ, **OFFLINE, 'OPENBLAS_NUM_THREADS': '1'}

# It evaluates each line of its input, and prints the value or the error.
SESSION = """import sys
for line in sys.stdin:
    try:
        print(repr(eval(line)), flush=True)
    except Exception as e:
        print(repr(str(e)), flush=True)
"""
LMDB = """import lmdb
def commit(key):
    with env.begin(write=True) as txn:
        return txn.put(key, bytes(500))
def keys():
    with env.begin() as txn:
        return b''.join(txn.cursor().iternext(values=False))
"""
# Each rank writes its half of every record, with one collective call for each variable.
MPI_IO = """#include <mpi.h>
#include <string.h>
enum { PIECE = 20000, RECORDS = 11, VARIABLES = 3 };
int main(int argc, char **argv)
{
    static char data[PIECE * RECORDS];
    MPI_Datatype pieces;
    MPI_Info hints;
    MPI_File f;
    int rank;

    MPI_Init(&argc, &argv);
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_File_set_errhandler(MPI_FILE_NULL, MPI_ERRORS_ARE_FATAL);
    MPI_Info_create(&hints);
    MPI_Info_set(hints, "cb_config_list", "*:*"); /* both ranks write, as they would on two hosts */
    MPI_File_open(MPI_COMM_WORLD, argv[1 + rank], MPI_MODE_RDWR | MPI_MODE_CREATE, hints, &f);
    MPI_Type_vector(RECORDS, PIECE, 2 * VARIABLES * PIECE, MPI_BYTE, &pieces);
    MPI_Type_commit(&pieces);
    for (int v = 0; v < VARIABLES; v++) {
        memset(data, 1 + 2 * v + rank, sizeof data);
        MPI_File_set_view(f, (2 * v + rank) * PIECE, MPI_BYTE, pieces, "native", MPI_INFO_NULL);
        MPI_File_write_all(f, data, sizeof data, MPI_BYTE, MPI_STATUS_IGNORE);
    }
    MPI_File_close(&f);
    return MPI_Finalize();
}
"""
CRT = """import sys, zlib
from awscrt import auth, http, io, s3
address, key_id, secret, *paths = sys.argv[1:]
signing = s3.create_default_s3_signing_config(
    region='us-east-1', credential_provider=auth.AwsCredentialsProvider.new_static(key_id, secret))
client = s3.S3Client(region='us-east-1', signing_config=signing, tls_mode=s3.S3RequestTlsMode.DISABLED, part_size=5 << 20)
for path in paths:
    chunks = []
    request = http.HttpRequest('GET', path, http.HttpHeaders([('host', address)]))
    client.make_request(type=s3.S3RequestType.GET_OBJECT, request=request,
                        on_body=lambda chunk, **_: chunks.append(chunk)).finished_future.result()
    print(zlib.crc32(b''.join(chunks)))
"""


def python(code, *words):
    return subprocess.run([PYTHON, '-c', code, *words], env=ENVIRONMENT, stdout=subprocess.PIPE, text=True, check=True,
                          timeout=3 * PATIENCE_S).stdout.strip()


@contextlib.contextmanager
def session(prelude):
    """Yields a function that evaluates an expression in a process of its own."""
    with subprocess.Popen([PYTHON, '-c', prelude + SESSION], env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as p:
        def evaluate(expression):
            print(expression, file=p.stdin, flush=True)
            return p.stdout.readline().strip()
        yield evaluate


def check_reader(c, code, path, expected, limit_mib):
    results = []
    fetched, asked, loan = read_costs(b, lambda: results.append(python(code, path)))
    c.equal('the result', results, [expected])
    c.ok('little more than the kernel asks for', fetched < 1.3 * asked + loan, f'{fetched:.1f} MiB for {asked:.1f}')
    c.ok('and a small part of the file', fetched < limit_mib + loan, f'{fetched:.1f} of {path.stat().st_size / MIB:.1f} MiB')
    print(f'# {c.name}: {fetched:.1f} of {path.stat().st_size / MIB:.1f} MiB fetched, and {asked:.1f} asked for')


def duckdb_reads_one_column(c):
    rows = 12 * 122880
    columns = ', '.join(f'hash(i, {n}) as c{n}' for n in range(12))
    python(f"import duckdb; duckdb.sql(\"copy (select {columns} from range({rows}) t(i)) to '{a.path}/t.parquet' (compression uncompressed)\")")
    expected = python(f'import duckdb; print(duckdb.sql("select bit_xor(hash(i, 5)) from range({rows}) t(i)").fetchall())')
    query = 'import duckdb, sys; print(duckdb.read_parquet(sys.argv[1]).aggregate("bit_xor(c5)").fetchall())'
    check_reader(c, query, b / 't.parquet', expected, 30)


def safetensors_reads_an_eighth_of_each_tensor(c):
    python("""import numpy, safetensors.numpy, sys
safetensors.numpy.save_file({str(i): numpy.full((8, 1 << 20), i, 'float32') for i in range(4)}, sys.argv[1])""", a / 'model')
    load = """import safetensors, sys
with safetensors.safe_open(sys.argv[1], 'numpy') as f:
    print([int(f.get_slice(name)[3:4].sum()) >> 20 for name in sorted(f.keys())])"""
    check_reader(c, load, b / 'model', '[0, 1, 2, 3]', 40)


def h5py_opens_what_another_host_has_closed(c):
    """Both mounts are used by one process, so the open follows the close at once."""
    c.equal('every time', python("""import h5py, sys
total = 0
for i in range(50):
    with h5py.File(f'{sys.argv[1]}/{i}.h5', 'w') as f, open(sys.argv[1] + '/checkpoint', 'wb', buffering=0) as other:
        f['x'] = [i]
        other.write(bytes(4 << 20) * (i % 10 == 0))
        f.close()
        with h5py.File(f'{sys.argv[2]}/{i}.h5', 'r') as result:
            total += result['x'][0]
print(total)""", a, b), str(sum(range(50))))


def lmdb_has_many_readers_or_one_writer(c, options):
    def is_busy(text):
        return 'Device or resource busy' in text

    def opening(mount, more=''):
        return f'bool(env := lmdb.open("{mount.path}/db{len(options)}", {options}, {more}))'
    with session(LMDB) as first, session(LMDB) as second, session(LMDB) as local:
        c.equal('a writer opens', first(opening(a)), 'True')
        if 'writemap' in options:
            c.ok('no other host gets in before the mapping is written back', is_busy(second(opening(b, 'readonly=True'))))
        c.equal('its commit', first('commit(b"a")'), 'True')
        c.ok('keeps out a reader of another host', is_busy(second(opening(b, 'readonly=True'))))
        c.ok('and a writer', is_busy(second(opening(b))))
        c.equal('but not its own host', [local(opening(a)), local('commit(b"b")'), first('commit(b"c")')], ['True'] * 3)
        local('env.close()')
        first('env.close()')
        c.equal('readers on two hosts', [second(opening(b, 'readonly=True')), local(opening(a, 'readonly=True'))], ['True', 'True'])
        c.equal('see all commits', [second('keys()'), local('keys()')], ["b'abc'"] * 2)
        opened = first(opening(a))
        if 'writemap' in options:
            c.ok('and keep out a writer', is_busy(opened), opened)
        else:
            c.equal('so does one that could write', [opened, first('keys()')], ['True', "b'abc'"])
            c.ok('but its commit fails', is_busy(first('commit(b"x")')))
            first('env.close()')
        second('env.close()')
        c.equal('until the other host has left', [first(opening(a)), first('commit(b"d")'), local('keys()')], ['True', 'True', "b'abcd'"])


def an_lmdb_commit_beside_another_host_fails_and_changes_nothing(c, options):
    """With a writable mapping it is the open that fails.  A reader may have the same options."""
    name = zlib.crc32(options.encode())

    def opening(mount, more=''):
        return f'bool(env := lmdb.open("{mount.path}/{name}", {options}, {more}))'
    with session(LMDB) as writer, session(LMDB) as reader, session(LMDB) as local:
        c.equal('alone', [writer(x) for x in (opening(a), 'commit(b"a")', 'env.close()')], ['True', 'True', 'None'])
        before = (b / f'{name}/data.mdb').read_bytes()
        c.equal('readers on two hosts', [reader(opening(b, 'readonly=True')), local(opening(a, 'readonly=True'))], ['True'] * 2)
        result = writer(opening(a))
        if 'writemap' not in options:
            c.equal('the open', result, 'True')
            result = writer('commit(b"x")')
            c.equal("the writer's view", [writer('keys()'), writer('env.close()')], ["b'a'", 'None'])
        c.ok('it fails', 'Device or resource busy' in result, result)
        c.equal("the readers' views", [x(y) for x in (reader, local) for y in ('keys()', 'env.close()')], ["b'a'", 'None'] * 2)
        c.ok('the file', all((x / f'{name}/data.mdb').read_bytes() == before for x in (a, b)))
        c.equal('once they have left', [writer(x) for x in (opening(a), 'commit(b"b")', 'env.close()')], ['True', 'True', 'None'])
        c.equal('the other host sees the commit', [reader(opening(b, 'readonly=True')), reader('keys()')], ['True', "b'ab'"])


def mpich_writes_one_file_without_a_setting(c):
    library, headers = (next(MPICH.rglob(x)) for x in ('libmpich.so.12', 'mpi.h'))
    environment = {**ENVIRONMENT, 'LD_LIBRARY_PATH': str(library.parent), 'UCX_TLS': 'self,sm'}
    program = temp_dir() + '/write'
    subprocess.run(['cc', '-o', program, f'-I{headers.parent}', f'-Wl,-rpath-link,{library.parent}', '-x', 'c', '-', '-x', 'none', library],
                   input=MPI_IO, text=True, check=True)
    for i in range(3):
        subprocess.run([MPICH / 'usr/bin/mpiexec.hydra', '-launcher', 'fork', '-hosts', '127.0.0.1', '-n', '2', program, a / f'{i}.nc',
                        b / f'{i}.nc'], env=environment, check=True, timeout=3 * PATIENCE_S)
        c.ok('no value is lost', (a / f'{i}.nc').read_bytes() == b''.join(bytes([n]) * 20000 for n in range(1, 7)) * 11)


def the_common_runtime_downloads_objects(c):
    bodies = {'_SUCCESS': b'', 'part': os.urandom(12 * MIB)}
    with S3Server(o.dfs).up() as s3_server:
        s3 = Client(s3_server.s3)
        s3.create_bucket('lake')
        for key, body in bodies.items():
            s3.put('lake', key, body).must()
        sums = []
        fetched = fetched_mib(lambda: sums.extend(python(CRT, s3_server.s3, *ADMIN, *(f'/lake/{key}' for key in bodies)).split()))
        c.equal('also an empty one', sums, [str(zlib.crc32(body)) for body in bodies.values()])
        c.ok('no byte twice on one link', fetched < 2 * 13, fetched)


with FsServer(o.dfs).up() as server, mounted(server, server.create('home'), 2) as (a, b):
    run_cases(checks, [duckdb_reads_one_column, safetensors_reads_an_eighth_of_each_tensor, h5py_opens_what_another_host_has_closed,
                       *((lmdb_has_many_readers_or_one_writer, x) for x in ('subdir=True', 'subdir=False', 'writemap=True')),
                       *((an_lmdb_commit_beside_another_host_fails_and_changes_nothing, x) for x in (
                           'sync=True', 'sync=False', 'writemap=True', 'writemap=True, sync=False', 'writemap=True, map_async=True')),
                       mpich_writes_one_file_without_a_setting, the_common_runtime_downloads_objects])
checks.done()

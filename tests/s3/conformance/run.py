#!/usr/bin/env python3
"""Runs the tests of ceph/s3-tests that cover what dfs implements, on one `dfs server -s3`.  core.txt names those of buckets, objects,
uploads, lists, signatures and CORS, and extended.txt those of versioning, lifecycle, locks, policies and encryption.  migration.txt
names those of Signature Version 2 and storage classes.  The names are those of the suite's commit 8f0ae7b.  The exit status is 0 if exactly
the tests of OTHER_ERRORS and EXPECTED_FAILURES fail.  With --file-buckets those of KEY_CONFLICTS and DIRECTORIES_WITH_CONTENT fail instead
of the latter, and those that ask for a refused feature."""
import argparse
import concurrent.futures
import configparser
import os
import pathlib
import re
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(1, str(HERE.parent.parent))
from kit.checks import Checks  # noqa: E402
from kit.s3.file_buckets import FileBucketServer  # noqa: E402
from kit.s3.servers import S3Server  # noqa: E402
from kit.system import ROOT, run, temp_dir  # noqa: E402

DAY_S = '10'  # of lifecycle rules
# They expect Ceph's errors for the read of a missing part and for a link of more than 7 days.  dfs has those of AWS.
OTHER_ERRORS = {f'test_s3.py::test_{name}' for name in (
    'multipart_get_part', 'multipart_single_get_part', 'non_multipart_get_part', 'multipart_sse_c_get_part',
    'non_multipart_sse_c_get_part', 'object_raw_get_x_amz_expires_out_max_range')}
# They expect CompleteMultipartUpload to need the SSE-C key.  AWS documents that only for an upload with a checksum algorithm.
EXPECTED_FAILURES = {f'test_s3.py::test_copy_part_enc[{source}-sse-c-STANDARD-STANDARD-8388608]' for source in ('sse-s3', 'sse-c')}
# They store both `foo/bar` and `foo/bar/xyzzy`.
KEY_CONFLICTS = {f'test_s3.py::test_bucket_{name}_delimiter_basic' for name in ('list', 'listv2')}
# They store bytes under a key that ends with a slash.  A directory cannot keep them, so the PUT gets 400.
DIRECTORIES_WITH_CONTENT = {'test_s3.py::test_bucket_list_delimiter_not_skip_special',
                            *(f'test_s3.py::test_bucket_{name}_delimiter_prefix_ends_with_delimiter' for name in ('list', 'listv2'))}
# It asks for encryption without boto3, so binding.py does not see the 501.
REFUSED_FORM = 'test_s3.py::test_encryption_sse_c_post_object_authenticated_request'

a = argparse.ArgumentParser(description=__doc__)
a.add_argument('suite', type=pathlib.Path, help='a checkout of ceph/s3-tests')
a.add_argument('--python', default=sys.executable, help="one that has the suite's requirements")
a.add_argument('--lists', nargs='+', default=['core.txt', 'extended.txt', 'migration.txt'], help='run only these')
a.add_argument('--file-buckets', action='store_true', help='bind each new bucket to a subvolume')
a.add_argument('--jobs', type=int, default=1, help='run so many tests at once, because a binding waits for a second')
a.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'), type=os.path.abspath)
o = a.parse_args()
c = Checks()
directory = pathlib.Path(temp_dir())


def write_settings(server, job):
    """Each job has keys of its own, so that it lists only its own buckets."""
    settings = configparser.ConfigParser({'host': server.host, 'port': server.s3_port, 'is_secure': False, 'ssl_verify': False})
    settings['fixtures'] = {'bucket prefix': 'test-{random}-'}
    for section in ('s3 main', 's3 alt', 's3 tenant', 'iam', 'iam root', 'iam alt root'):
        name = section.replace(' ', '-') + str(job or '')
        key = server.new_key(name, '-create')
        settings[section] = {'access_key': key.id, 'secret_key': key.secret, 'display_name': name, 'user_id': name, 'tenant': name,
                             'email': f'{name}@example.com', 'api_name': 'default', 'lc_debug_interval': DAY_S,
                             'storage_classes': 'STANDARD_IA'}
    with open(directory / f'settings{job}', 'w') as f:
        settings.write(f)


def output_of(job, names):
    if not names:
        return ''
    return run([o.python, '-m', 'pytest', '-q', '-rpfE', '--tb=short', '--show-capture=no', '-p', 'no:cacheprovider', *names], 3600,
               o.suite / 's3tests/functional', {**environment, 'S3TEST_CONF': str(directory / f'settings{job}')})[1]


(directory / 'keys').touch(0o600)
(directory / 'keys').write_text(os.urandom(32).hex())
kind = FileBucketServer if o.file_buckets else S3Server
with kind(o.dfs, [f'-s3.keyFile={directory}/keys'], {'DFS_TEST_S3_DAY_S': DAY_S}).up() as gateway:
    for job in range(o.jobs):
        write_settings(gateway, job)
    environment = {'PATH': os.environ['PATH'], 'HOME': str(directory),
                   'AWS_EC2_METADATA_DISABLED': 'true', 'AWS_MAX_ATTEMPTS': '1', 'BOTO_DISABLE_CRT': 'true'}
    if o.file_buckets:
        gateway.must('fs', 'create', 'team')
        environment.update(PYTHONPATH=str(HERE), PYTEST_PLUGINS='binding', DFS_PROGRAM=o.dfs, DFS_MASTERS=gateway.masters)
    for path in (HERE / x for x in o.lists):
        names = set(path.read_text().split())
        with concurrent.futures.ThreadPoolExecutor(o.jobs) as pool:
            outputs = list(pool.map(output_of, range(o.jobs), [sorted(names)[job::o.jobs] for job in range(o.jobs)]))
        output = '\n'.join(outputs)
        failed = names - set(re.findall(r'^PASSED \S*?(test_\w+\.py::\S+)', output, re.M))
        refused = set()
        if o.file_buckets and path.name != 'core.txt':
            refused = failed & {REFUSED_FORM, *re.findall(r'^REFUSED \S*?(test_\w+\.py::\S+)', output, re.M)}
        print(f'# {path.name}: {len(names) - len(failed)} of {len(names)} pass, and {len(refused)} need a refused feature; '
              f'failed: {sorted(failed - refused)}')
        expected = (OTHER_ERRORS - refused) | (KEY_CONFLICTS | DIRECTORIES_WITH_CONTENT if o.file_buckets else EXPECTED_FAILURES)
        c.ok(path.name, failed - refused == names & expected, ''.join(x.partition('short test summary')[0][-5000:] for x in outputs))
    c.equal('the server ends', gateway.end(), 0)
c.done()

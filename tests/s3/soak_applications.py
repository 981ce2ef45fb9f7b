#!/usr/bin/env python3
"""OpenTofu, Hadoop S3A, PyIceberg and the AWS SDKs with their default settings, directly, through nginx with TLS, and on a file bucket.
Each begins with its recipe in docs/s3.md.  Needs root.  They are installed first, and then run in a network that has only loopback."""
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands
from kit.s3 import programs
from kit.s3.session import Clients
from kit.system import temp_dir

o = arguments(__doc__)
INSTALLERS = {'terraform': programs.terraform_directory, 'hadoop': programs.hadoop_directory, 'iceberg': programs.iceberg_directory,
              'java': programs.java_directory, 'go': programs.go_directory, 'javascript': programs.javascript_directory}


def trust_in_java(s):
    if s.site:
        s.run('keytool', '-importcert', '-noprompt', '-keystore', 'trust', '-storepass', 'made-up', '-file', s.site.path('certs/ca.crt'))
        s.words.append('JAVA_OPTS=-Djavax.net.ssl.trustStore=trust -Djavax.net.ssl.trustStorePassword=made-up')


def terraform(c, route):
    key_file = pathlib.Path(temp_dir(), 'keys')
    key_file.touch(0o600)
    key_file.write_text(os.urandom(32).hex())
    with clients.session(c, 'terraform', route, [f'-s3.keyFile={key_file}']) as s, s.server.client() as s3:
        (s.home / 'provider.tf').write_text(commands('docs/s3.md', 'Terraform and OpenTofu'))
        shutil.copy(programs.SOURCES / 'bucket.tf', s.home)
        s.run('tofu', 'init', '-plugin-dir', clients.directories['terraform'] + '/../plugins')
        for second in ('false', 'true'):
            s.run('tofu', 'apply', '-no-color', '-auto-approve', '-var', f'second={second}')
            plan = s.shell(f'tofu plan -no-color -var second={second}')
            c.ok(f'second={second}: a plan has no difference', 'No changes.' in plan, plan)
            c.equal('the policy decides who may read', s3.with_key(None).get('managed', 'a b/c+d.txt').status, 403 if second == 'true' else 200)
        s3.put('managed', 'unmanaged', b'locked by default').must()
        s.run('tofu', 'destroy', '-no-color', '-auto-approve', '-var', 'second=true')
        c.equal('it destroys the buckets', s3.get('').texts('Buckets/Bucket/Name'), ['photos'])


def hadoop(c, route):
    with clients.session(c, 'hadoop', route) as s:
        trust_in_java(s)
        s.make_photos(70, many=10)
        recipe = commands('docs/s3.md', 'Hadoop S3A')
        fs = recipe[:recipe.index('-put')]
        s.shell(f'{recipe}{fs} -mv s3a://photos/photos s3a://photos/moved; {fs} -get s3a://photos/moved copy')
        s.check_both_kinds_of_upload()
        s.check_copy('copy')
        s.delete(f'{fs} -rm -r s3a://photos/moved')


def iceberg(c, route, file_io):
    with clients.session(c, 'iceberg', route) as s:
        s.words.append(f'PYICEBERG_CATALOG__LOCAL__PY_IO_IMPL=pyiceberg.io.{file_io}')
        if s.site:
            s.words.append('AWS_CA_BUNDLE=' + s.site.path('certs/ca.crt'))
        rows = s.python(commands('docs/s3.md', 'PyIceberg') + '''
table = catalog.load_table('logs.events')
first = table.current_snapshot().snapshot_id
table.append(pyarrow.table({'n': [4, 5]}))
table.delete('n == 2')
print(*sorted(table.scan().to_arrow()['n'].to_pylist()), *table.scan(snapshot_id=first).to_arrow()['n'].to_pylist())
large = pyarrow.table({'part': ['a b+é/%'] * 1700, 'b': [os.urandom(1 << 16) for _ in range(1700)]})
table = catalog.create_table('logs.large', large.schema)
table.update_spec().add_identity('part').commit()
table.append(large)
assert table.scan().to_arrow()['b'].to_pylist() == large['b'].to_pylist()
catalog.purge_table('logs.events')
catalog.purge_table('logs.large')''')
        c.equal('it reads the current rows, and those of a snapshot', rows.split()[-7:], [*'1345', *'123'])
        s.check_both_kinds_of_upload()
        c.equal('it purges the tables', [key for key in s.keys() if not key.endswith('/')], [])


def sdk(c, route, language):
    """The program uploads `photos`, and its file `large` again in parts.  It copies and deletes an object, and reads a range and a
    presigned link.  It downloads and deletes each page of the list, and then deletes and creates the bucket."""
    with clients.session(c, language, route) as s:
        if language == 'java':
            trust_in_java(s)
        s.make_photos(20)
        s.run('sdk')
        s.check_both_kinds_of_upload()
        s.check_copy('copy')


checks = Checks()
clients = Clients(checks, o.dfs, INSTALLERS)
CASES = [(terraform,), (hadoop,), (iceberg, 'pyarrow.PyArrowFileIO'), (iceberg, 'fsspec.FsspecFileIO'),
         (sdk, 'java'), (sdk, 'go'), (sdk, 'javascript')]
run_cases(checks, [(case, route, *more) for case, *more in CASES for route in ('http', 'nginx', 'files')
                   if (case, route) != (terraform, 'files')])  # it creates buckets of its own
checks.done()

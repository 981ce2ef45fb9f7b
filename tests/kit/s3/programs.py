"""Other people's S3 clients.  Each function installs its client below build/ if necessary, and raises an error if it cannot.
The Makefile installs those that are ordinary Debian packages."""
import glob
import os
import pathlib
import shutil
import subprocess

from kit.s3.client import ADMIN
from kit.system import ROOT, temp_dir, venv_with

# No client may look for updates, or ask a cloud's metadata service for keys.
OFFLINE = {'AWS_EC2_METADATA_DISABLED': 'true', 'MC_UPDATE': 'off', 'MINIO_UPDATE': 'off', 'CHECKPOINT_DISABLE': '1'}
SOURCES = pathlib.Path(ROOT, 'tests', 's3', 'clients')
POM = '''<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>test</artifactId><version>0</version>
<dependencies>{}</dependencies></project>'''
DEPENDENCY = '<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>'


def boto3_directory():
    """The directory of `aws`, and of a `python3` that has boto3."""
    return venv_with('boto3', 'boto3', '1.45.16', 'awscli==1.46.3') + '/bin'


def arrow_directory():
    """The directory of a `python3` that has pyarrow and deltalake."""
    return venv_with('arrow', 'pyarrow', '27.0.0', 'deltalake==1.8.0') + '/bin'


def duckdb_directory():
    """The directory of a `python3` that has DuckDB, and its extension for S3 as a package.  DuckDB verifies the extension's signature."""
    return venv_with('duckdb', 'duckdb', '2.0.0', 'duckdb-extension-httpfs==2.0.0', pip_options=['--no-compile']) + '/bin'


def installed_directory(program):
    """The directory of a program on the PATH."""
    if not shutil.which(program):
        raise RuntimeError(f'{program} is not installed; `make deps-soak` installs it')
    return os.path.dirname(shutil.which(program))


def conda_directory(program, package, *others):
    """The directory of a program that Debian lacks.  The PATH is the second choice, because `mc` is also the name of a file manager."""
    prefix = os.path.join(ROOT, 'build', package)
    if not os.path.exists(f'{prefix}/bin/{program}'):
        if not shutil.which('micromamba'):
            if not shutil.which(program):
                raise RuntimeError(f'neither {program} nor micromamba, which would install it, is on the PATH')
            return installed_directory(program)
        subprocess.run(['micromamba', 'create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', package, *others], check=True, timeout=600)
    return prefix + '/bin'


def unpacked(package, *libraries):
    """The root of a server's Debian package and of its libraries.  They are only unpacked, because installing would start a service."""
    prefix = os.path.join(ROOT, 'build', package)
    if not os.path.exists(prefix + '/usr'):
        download = temp_dir()
        subprocess.run(['apt-get', 'download', '-qq', package, *libraries], cwd=download, check=True, timeout=600)
        os.makedirs(prefix, exist_ok=True)
        for file in glob.glob(download + '/*.deb'):
            subprocess.run(['dpkg', '-x', file, prefix], check=True)
    return prefix


def nginx_program():
    return shutil.which('nginx', path=os.environ['PATH'] + ':/usr/sbin') or unpacked('nginx') + '/usr/sbin/nginx'


def registry_directory():
    """The directory of docker-registry."""
    return unpacked('docker-registry') + '/usr/bin'


def built_directory(name, files, script):
    """A directory in which the script has run beside the files, which are {name: text}.  It is rebuilt when either has changed."""
    directory = pathlib.Path(ROOT, 'build', name)
    stamp, recipe = directory / 'recipe', repr((files, script))
    if not stamp.exists() or stamp.read_text() != recipe:
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        for file, text in files.items():
            (directory / file).write_text(text)
            (directory / file).chmod(0o755 if text.startswith('#!') else 0o644)
        subprocess.run(['sh', '-ec', script], cwd=directory, check=True, timeout=1800)
        stamp.write_text(recipe)
    return str(directory)


def maven_directory(name, artifacts, program, main_class, files=None, script=''):
    """The directory of a program that runs a class of the artifacts, each of which is GROUP:NAME:VERSION."""
    files = {'pom.xml': POM.format(''.join(DEPENDENCY.format(*x.split(':')) for x in artifacts)), **(files or {}),
             program: f'#!/bin/sh\nexec java $JAVA_OPTS -cp "${{0%/*}}:${{0%/*}}/lib/*" {main_class} "$@"\n'}
    return built_directory(name, files, f'mvn -B -q dependency:copy-dependencies -DoutputDirectory=lib\n{script}')


def hadoop_directory():
    """The directory of a `hadoop` that has only the command `fs`."""
    return maven_directory('hadoop', [f'org.apache.hadoop:hadoop-{x}:3.5.0' for x in ('aws', 'common')],
                           'fs', 'org.apache.hadoop.fs.FsShell', {'hadoop': '#!/bin/sh\nexec "$@"\n', 'core-site.xml': '<configuration/>'})


def java_directory():
    """This and the next two are the directories of a program `sdk`, from tests/s3/clients."""
    return maven_directory('sdk-java', ['software.amazon.awssdk:s3:2.61.10'], 'sdk', 'Sdk', {'Sdk.java': (SOURCES / 'Sdk.java').read_text()},
                           'javac -cp "lib/*" Sdk.java')


def go_directory():
    modules = ' '.join('github.com/aws/aws-sdk-go-v2/' + x for x in ('config@v1.33.26', 'service/s3@v1.119.10', 'feature/s3/manager@v1.23.28'))
    return built_directory('sdk-go', {'sdk.go': (SOURCES / 'sdk.go').read_text()},
                           f'go mod init sdk; go get {modules}; go build -buildvcs=false -gcflags="all=-N -l"')


def javascript_directory():
    return built_directory('sdk-javascript', {'sdk': '#!/usr/bin/env node\n' + (SOURCES / 'sdk.cjs').read_text(), 'package.json': '{}'},
                           'npm install --silent --no-audit @aws-sdk/client-s3 @aws-sdk/lib-storage @aws-sdk/s3-request-presigner')


def issuer_directory():
    """The directory of `issuer`, which is a certified OIDC provider."""
    return built_directory('issuer',
                           {'issuer': '#!/usr/bin/env node\n' + (SOURCES / 'issuer.mjs').read_text(), 'package.json': '{"type": "module"}'},
                           'npm install --silent --no-audit oidc-provider@9.18.0')


def iceberg_directory():
    """The directory of a `python3` that has PyIceberg, with both of its S3 clients and a catalog in SQLite."""
    return venv_with('iceberg', 'pyiceberg[pyarrow,s3fs,sql-sqlite]', '0.12.0', pip_options=['--no-compile']) + '/bin'


def terraform_directory():
    """The directory of `tofu`.  The AWS provider is in `plugins` beside it."""
    return conda_directory('tofu', 'opentofu', 'terraform-provider-aws')


def isolated(directory, home):
    """The words before a command that give it the programs in `directory`, and none of the user's settings, keys or proxies."""
    variables = {**OFFLINE, 'PATH': f'{directory}:{os.environ["PATH"]}', 'HOME': home, 'LC_ALL': 'C.UTF-8'}
    return ['env', '-i', *(f'{name}={value}' for name, value in variables.items())]


def admin_of(server):
    """The variables of admin.env, as further words for isolated()."""
    return [f'AWS_ACCESS_KEY_ID={ADMIN.id}', f'AWS_SECRET_ACCESS_KEY={ADMIN.secret}', 'AWS_DEFAULT_REGION=us-east-1',
            'AWS_REGION=us-east-1', f'AWS_ENDPOINT_URL={"https" if server.tls else "http"}://{server.s3}']

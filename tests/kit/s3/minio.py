"""A real MinIO on loopback, which neither looks for updates nor calls home.  It and `mc` come from conda-forge.

    with Minio().up() as old:
        old.shell('mc admin user add old alice alice-secret')
        s3 = old.client()"""
import os

from kit.client import NoResponse
from kit.process import Process
from kit.s3 import programs
from kit.s3.client import Client, Key
from kit.system import free_port, run, temp_dir
from kit.wait import PATIENCE_S, wait_for

ROOT_KEY = Key('minio-root', 'minio-root-secret')


class Minio(Process):
    """It is created stopped.  Leaving a `with` block kills it."""

    def __init__(self):
        super().__init__(None, temp_dir(), 'minio', {**programs.OFFLINE, 'MINIO_CALLHOME_ENABLE': 'off', 'MINIO_BROWSER': 'off',
                                                     'MINIO_ROOT_USER': ROOT_KEY.id, 'MINIO_ROOT_PASSWORD': ROOT_KEY.secret})
        self.s3, self.home = f'127.0.0.1:{free_port()}', temp_dir()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.abort()

    def client(self, key=ROOT_KEY):
        return Client(self.s3, key)

    def serves(self):
        try:
            with self.client() as s3:
                return s3.get('').status == 200
        except NoResponse:
            return False

    def up(self):
        program = os.path.join(programs.conda_directory('minio', 'minio-server'), 'minio')
        self.spawn([program, 'server', 'data', '--address', self.s3, '--certs-dir', 'certs'])
        wait_for('MinIO', self.serves)
        return self

    def shell(self, script, *variables, path=()):
        """The output of a script that must succeed.  It runs in `home`, and its `mc` knows this server as `old`.  `variables` are
        NAME=VALUE, and `path` has further directories with programs."""
        directories = ':'.join([programs.conda_directory('mc', 'minio-client'), *path])
        status, output = run([*programs.isolated(directories, self.home), f'MC_HOST_old=http://{ROOT_KEY.id}:{ROOT_KEY.secret}@{self.s3}',
                              *variables, 'bash', '-eo', 'pipefail', '-c', script], 10 * PATIENCE_S, self.home)
        if status != 0:
            raise RuntimeError(f'{script} exited with {status}: {output[-4000:]}')
        return output

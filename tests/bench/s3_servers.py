"""The S3 servers that are compared.  Each is one process with one replica and its default settings, in an empty directory.  None of them
calls home or listens beyond the loopback address."""
import contextlib
import os
import pathlib
import shutil

import servers
from kit.client import NoResponse
from kit.process import Process
from kit.s3.client import Client, Key
from kit.system import free_port, run, temp_dir, weed_binary
from slowdisk import Unavailable

IP = servers.IP
KEY = Key('GK' + '0' * 24, '1' * 64)  # Garage accepts no other form
ENVIRONMENT = {'AWS_ACCESS_KEY_ID': KEY.id, 'AWS_SECRET_ACCESS_KEY': KEY.secret}
GARAGE_SETTINGS = """metadata_dir = "meta"
data_dir = "data"
replication_factor = 1
rpc_bind_addr = "{ip}:{rpc}"
rpc_public_addr = "{ip}:{rpc}"
rpc_secret = "{secret}"
[s3_api]
s3_region = "us-east-1"
api_bind_addr = "{ip}:{port}"
"""


def program(name):
    path = shutil.which(name, path=os.pathsep.join([os.path.join(servers.ROOT, 'build/s3-servers/bin'), os.environ['PATH']]))
    if not path:
        raise Unavailable(f'{name} is not installed')
    return path


def ports(*names):
    return [f'-{name}={free_port()}' for name in names]


def start_dfs(dfs, directory, port, *options):
    return Process([dfs, 'server', '-dir=data', f'-ip={IP}', f'-ip.bind={IP}', '-s3', f'-s3.port={port}',
                    *ports('master.port', 'master.port.grpc', 'volume.port', 'volume.port.grpc', 's3.port.peer'), *options],
                   directory, 'dfs', ENVIRONMENT)


def start_weed(_dfs, directory, port):
    return Process([weed_binary(), '-logdir=.', 'server', '-dir=.', f'-ip={IP}', f'-ip.bind={IP}', '-volume.max=100', '-master.telemetry=false',
                    '-s3', f'-s3.port={port}', '-s3.port.iceberg=0', '-s3.port.lance=0',
                    *ports('master.port', 'master.port.grpc', 'volume.port', 'volume.port.grpc', 'filer.port', 'filer.port.grpc',
                           's3.port.grpc')],
                   directory, 'weed', ENVIRONMENT)


def start_minio(_dfs, directory, port):
    return Process([program('minio'), 'server', 'data', '--address', f'{IP}:{port}', '--certs-dir', 'certs'], directory, 'minio',
                   {'MINIO_ROOT_USER': KEY.id, 'MINIO_ROOT_PASSWORD': KEY.secret, 'MINIO_UPDATE': 'off', 'MINIO_CALLHOME_ENABLE': 'off',
                    'MINIO_BROWSER': 'off'})


def start_garage(_dfs, directory, port):
    garage = [program('garage'), '-c', 'garage.toml']
    pathlib.Path(directory, 'garage.toml').write_text(GARAGE_SETTINGS.format(ip=IP, rpc=free_port(), port=port, secret=KEY.secret))
    process = Process([*garage, 'server'], directory, 'garage', {'RUST_LOG': 'warn'})
    process.wait('Garage', lambda: run([*garage, 'status'], cwd=directory)[0] == 0)
    node = pathlib.Path(directory, 'meta/node_key.pub').read_bytes().hex()
    for words in (['layout', 'assign', '-z', 'here', '-c', '100G', node], ['layout', 'apply', '--version', '1'],
                  ['key', 'import', '--yes', KEY.id, KEY.secret], ['key', 'allow', '--create-bucket', KEY.id]):
        status, output = run([*garage, *words], cwd=directory)
        if status != 0:
            raise RuntimeError(f'garage {" ".join(words)}: {output}')
    return process


STARTS = {'dfs': start_dfs, 'SeaweedFS': start_weed, 'MinIO': start_minio, 'Garage': start_garage}


def stores(address):
    with contextlib.suppress(NoResponse), Client(address, KEY) as s3:
        return s3.put('ready').status in (200, 409) and s3.put('ready', 'ready', b'ready').status == 200
    return False


@contextlib.contextmanager
def running(kind, dfs, port=None, options=()):
    """Yields a servers.Running whose `url` is the host and port of its S3 service.  Only dfs takes further options."""
    directory, port = temp_dir('dfs-bench-'), port or free_port()
    process = STARTS[kind](dfs, directory, port, *options)
    try:
        process.wait(kind, lambda: stores(f'{IP}:{port}'))
        yield servers.Running(kind, process, f'{IP}:{port}')
    finally:
        process.abort()
        shutil.rmtree(directory)

#!/usr/bin/env python3
"""The options, variables and systemd unit of the S3 gateway.  Nothing is started.

tier: quick
sim: yes"""
import os
import pathlib
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.system import ROOT, run, temp_dir

o = arguments(__doc__)
MINIO = {'MINIO_ROOT_USER': 'user', 'MINIO_ROOT_PASSWORD': 'hidden-password'}


def check(line, env=None, ini=''):
    directory = temp_dir()
    pathlib.Path(directory, 'dfs.ini').write_text(ini)
    return run([o.dfs, 'config', 'check', *line.split()], cwd=directory,
               env={'AWS_ACCESS_KEY_ID': '', 'AWS_SECRET_ACCESS_KEY': '', **(env or {})})


def values(line, *names, env=None, ini=''):
    rows = dict(x.split()[:2] for x in check(line, env, ini)[1].splitlines() if len(x.split()) > 3)
    return [rows.get(name) for name in names]


def defaults_and_sources(c):
    c.equal('the port follows -ip.bind', values('server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.2', 's3.ip.bind', 's3.port', 's3.dir'),
            ['127.0.0.2', '8333', './data/dfs.s3'])
    c.equal("SeaweedFS's names", values('server -s3 -s3.domainName=s3.test -s3.port.iceberg=0', 's3.domain'), ['s3.test'])
    ini = '[common]\ns3 = true\nip = 127.0.0.3\n[s3]\nport = 8400\nlogFile = s3.log\n'
    c.equal('dfs.ini for a server', values('server', 's3', 's3.port', 'logFile', ini=ini), ['true', '8400', '""'])
    c.equal('and for a gateway', values('s3', 'ip.bind', 'port', 'logFile', ini=ini), ['127.0.0.3', '8400', 's3.log'])
    c.equal("MinIO's variables", values('s3', 'port', 'region', env={**MINIO, 'MINIO_REGION': 'moon-1'}), ['9000', 'moon-1'])
    c.equal('options take precedence', values('s3 -port=8400 -region=a', 'port', 'region', env={**MINIO, 'MINIO_REGION': 'b'}),
            ['8400', 'a'])


def mistakes(c):
    used = temp_dir()
    os.mkdir(used + '/.minio.sys')
    for line, env, text in (
            (f'server -s3 -dir={used}', None, 'rclone'), (f's3 -dir={used}', None, 'rclone'), ('s3 -cert.file=a', None, '-key.file'),
            ('s3 -cert.file=a -key.file=b', None, 's3.cert.file'), ('s3 -port=60000', None, '-port.peer'),
            ('s3 -domain=a.test,b.test', None, 'one host name'), ('s3', {'AWS_SECRET_ACCESS_KEY': 'hidden'}, 'needs both'),
            ('s3', {**MINIO, 'MINIO_ROOT_USER': 'a,b'}, 'MINIO_ROOT_USER'),
            ('s3', {**MINIO, 'MINIO_ROOT_PASSWORD': 'hidden\r'}, 'line break'),
            ('s3', {**MINIO, 'MINIO_ROOT_PASSWORD': 'hidden' * 30}, 'at most 128')):
        status, said = check(line, env)
        c.ok(f'{line.replace(used, "MINIO")} {text}', status == 2 and text in said and 'hidden' not in said, said)


def options_without_s3(c):
    for words in ('-s3.port=banana', '-s3.port', '-s3.lease=1'):
        c.equal(f'{words} is a mistake', [check(f'server {x} {words}')[0] for x in ('', '-s3')], [2, 2])
    for words in ('-s3.config=identities.json', '-s3.tlsVerifyClientCert -s3.port 8400', '-s3.domainName=a.test,b.test',
                  '-s3.idleTimeout=0', '-s3.port=0'):
        status, said = check(f'server {words}')
        c.ok(f'{words} is ignored, as in SeaweedFS', status == 0 and 'no effect without -s3' in said, said)
        c.equal('but not with -s3', check(f'server {words} -s3')[0], 2)
    c.ok('a valid port is reported too', 'no effect without -s3' in check('server -s3.port=9000')[1])
    c.equal('so are the variables', check('server -s3=false -s3.cert.file=none', {'MINIO_ROOT_USER': 'alone'})[0], 0)


def the_unit_of_seaweedfs_is_kept(c):
    package = pathlib.Path(ROOT, 'conf/package')
    for unit, is_used, is_kept in (('dfs-weed-s3', True, True), ('dfs-weed-s3', False, False), ('dfs-s3', True, False)):
        root = pathlib.Path(temp_dir())
        for directory in ('lib/systemd/system', 'etc/dfs'):
            (root / directory).mkdir(parents=True)
        shutil.copy(package / f'{unit}.service', root / 'lib/systemd/system/dfs-s3.service')
        if is_used:
            (root / 'etc/dfs/s3.options').touch()
        status = run(['sh', package / 'preinst.sh', 'upgrade'], env={'DPKG_ROOT': str(root)})[0]
        c.equal(f'{unit}, in use: {is_used}', (status, (root / 'etc/systemd/system/dfs-s3.service').exists()), (0, is_kept))


checks = Checks()
run_cases(checks, [defaults_and_sources, mistakes, options_without_s3, the_unit_of_seaweedfs_is_kept])
checks.done()

"""rados bench on a Ceph of one monitor and one OSD, made for the run and gone after it; where Ceph is installed."""
import os
import re
import shutil
import subprocess
import time
import uuid

import commands
import servers  # noqa: F401 (puts tests/ on the path)
from kit.process import Process
from kit.wait import wait_for
from slowdisk import Unavailable

POOL = 'bench'
METADATA_POOL = 'metadata'
OSD_PORTS = 40
OSD_BYTES = 32 << 30  # sparse; a full OSD does not refuse a write, it never answers
CONF = '''[global]
fsid = {fsid}
mon host = [v2:127.0.0.1:{port}]
auth cluster required = none
auth service required = none
auth client required = none
osd pool default size = 1
osd pool default min size = 1
mon allow pool size one = true
osd crush chooseleaf type = 0
ms bind msgr1 = false
ms bind port min = {first}
ms bind port max = {last}
run dir = {folder}
log file = {folder}/$name.log
pid file = {folder}/$name.pid
admin socket = {folder}/$name.asok
mon data = {folder}/mon
osd data = {folder}/osd
osd objectstore = bluestore
bluestore block size = {osd_bytes}
public addr = 127.0.0.1
cluster addr = 127.0.0.1
'''
PROGRAMS = ('ceph-mon', 'ceph-osd', 'ceph', 'rados', 'monmaptool')


class Ceph:
    def __init__(self, folder, port):
        missing = [p for p in PROGRAMS if shutil.which(p) is None]
        if missing:
            raise Unavailable('no Ceph here (apt install ceph-mon ceph-osd ceph-common)')
        self.folder, self.port = os.path.join(folder, 'ceph'), port
        self.conf = os.path.join(self.folder, 'ceph.conf')
        self.running = []

    def do(self, *argv, limit=60):
        p = subprocess.run([argv[0], '-c', self.conf, *argv[1:]], capture_output=True, text=True, timeout=limit)
        if p.returncode != 0:
            raise RuntimeError(f"{' '.join(argv)}: {p.stderr[-600:]}")
        return p.stdout

    def start(self, *argv):
        self.running.append(Process([argv[0], '-c', self.conf, '-f', *argv[1:]], self.folder, argv[0]))

    def __enter__(self):
        fsid, osd = str(uuid.uuid4()), str(uuid.uuid4())
        for name in ('mon', 'osd'):
            os.makedirs(os.path.join(self.folder, name))
        with open(self.conf, 'w') as f:
            f.write(CONF.format(fsid=fsid, port=self.port, first=self.port + 1, last=self.port + OSD_PORTS, folder=self.folder,
                                osd_bytes=OSD_BYTES))
        try:
            monmap = os.path.join(self.folder, 'monmap')
            self.do('monmaptool', '--create', '--fsid', fsid, '--addv', 'a', f'[v2:127.0.0.1:{self.port}]', monmap)
            self.do('ceph-mon', '-i', 'a', '--mkfs', '--monmap', monmap)
            self.start('ceph-mon', '-i', 'a')
            self.do('ceph', '--connect-timeout', '30', 'osd', 'new', osd)
            self.do('ceph-osd', '-i', '0', '--mkfs', '--osd-uuid', osd)
            self.start('ceph-osd', '-i', '0')
            self.wait_for_osd()
            self.do('ceph', 'osd', 'pool', 'create', POOL, '8', '8')
        except BaseException:
            self.__exit__()
            raise
        return self

    def wait_for_osd(self):
        limit = time.monotonic() + 60
        while ' 1 up' not in self.do('ceph', 'osd', 'stat'):
            if time.monotonic() > limit:
                raise RuntimeError('the OSD does not come up')
            time.sleep(0.5)

    def start_file_system(self) -> None:
        """Adds a metadata server, and a CephFS that keeps its files in POOL."""
        self.do('ceph', 'osd', 'pool', 'create', METADATA_POOL, '8', '8')
        self.do('ceph', 'fs', 'new', 'bench', METADATA_POOL, POOL)
        self.start('ceph-mds', '-i', 'a')
        wait_for('the metadata server', lambda: 'up:active' in self.do('ceph', 'mds', 'stat'))

    def drop_cache(self) -> None:
        """The OSD keeps data in a cache of its own, not in the page cache."""
        self.do('ceph', 'daemon', os.path.join(self.folder, 'osd.0.asok'), 'cache', 'drop')

    def __exit__(self, *_):
        for p in reversed(self.running):
            p.kill()
        shutil.rmtree(self.folder, ignore_errors=True)

    def bench(self, mode, t, seconds, keep):
        """MiB/s."""
        more = (['-b', '4194304'] if mode == 'write' else []) + (['--no-cleanup'] if keep else [])
        argv = ['rados', '-p', POOL, 'bench', str(seconds), mode, '-t', str(t), *more]
        commands.note(argv)
        text = self.do(*argv, limit=seconds + 120)
        return float(re.search(r'Bandwidth \(MB/sec\):\s+([\d.]+)', text).group(1))

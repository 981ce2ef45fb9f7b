#!/usr/bin/env python3
"""Writes docs/status-page.png, the README's screenshot: the leader's status page down to the virtual disks, in a healthy cluster of three
nodes.  It needs root, to fill a file system through a mount."""
import base64
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import GatewayCluster
from kit.browser import Browser
from kit.checks import Checks, arguments
from kit.client import ask
from kit.fs.mounts import Mount, isolate, use_host_name
from kit.nbd import Gateway
from kit.system import ROOT

WIDTH = 1200
CONTENT = os.urandom(128 << 10)
OBJECTS = {'backups': 148, 'photos': 412}
FILES, DISK_WRITES = 236, 320


def fill(site, mount, disk):
    s3 = site[0].client()
    for bucket, count in OBJECTS.items():
        s3.create_bucket(bucket)
        for number in range(count):
            s3.put(bucket, str(number), CONTENT).must()
    site.must('s3', 'bucket', 'photos', '-quota=50g')
    for number in range(FILES):
        (mount / f'web/{number}').write_bytes(CONTENT)
    for number in range(DISK_WRITES):
        disk.write(number * len(CONTENT), CONTENT)


def is_all_counted(site):
    page = ask(site.leader().master, '/')[2].decode()
    return 'verified replicas' in page and all(f'>{count}<' in page for count in (*OBJECTS.values(), FILES, FILES + 1))


def capture(address):
    with Browser() as browser:
        browser.screen(WIDTH).open(f'http://{address}/', scripts=False)
        height = browser.value('document.querySelector("#directories").getBoundingClientRect().top') - 1
        clip = {'x': 0, 'y': 0, 'width': WIDTH, 'height': height, 'scale': 1}
        return base64.b64decode(browser.call('Page.captureScreenshot', captureBeyondViewport=True, clip=clip)['data'])


def main(program):
    with GatewayCluster(program, 3) as site:
        for node in site.nodes:
            node.options.append('-volume.max=0')  # otherwise the slots for volumes limit the capacity
        site.up()[0].wait_serving()
        site.must('fs', 'create', 'team', '-quota=10g')
        site.must('fs', 'create', 'team/web', '-quota=2g')
        site.must('nbd', 'create', 'vm1', '-size=20g')
        with Mount(site, 'team') as mount, Gateway(program, site.masters).start() as gateway, gateway.attach('vm1') as disk:
            fill(site, mount, disk)
            site.wait('a healthy cluster with everything counted', lambda: is_all_counted(site) and site.is_healthy(),
                      explain=lambda: site.run('status')[1])
            pathlib.Path(ROOT, 'docs/status-page.png').write_bytes(capture(site.leader().master))


isolate(Checks())
use_host_name('node1')
main(arguments(__doc__).dfs)

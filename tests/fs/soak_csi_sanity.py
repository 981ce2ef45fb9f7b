#!/usr/bin/env python3
"""csi-sanity, the conformance suite of Kubernetes for CSI drivers.  It runs for a shared class, and for raw and ext4 block volumes.
It needs Go, and root."""
import json
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.fs.csi import FILE_SYSTEM, Controller
from kit.fs.csi_programs import program
from kit.fs.mounts import isolate
from kit.system import run
from kit.vdisk.csi import CLASS, BlockNode, BlockStore, shared_directory

SPECS_MIN = 55  # it skips those of the capabilities that the driver does not announce
CAP_SYS_RESOURCE = 24

o = arguments(__doc__)
checks = Checks()
isolate(checks)
sanity, directory = program('csi-sanity'), shared_directory()


def run_suite(name, key, parameters, *options):
    (directory / 'secrets').write_text(json.dumps({'NodePublishVolumeSecret': {'key': key}}))
    (directory / 'parameters').write_text(json.dumps(parameters))
    status, output = run([sanity, f'-csi.endpoint=unix://{node.socket}', f'-csi.controllerendpoint=unix://{controller.socket}',
                          f'-csi.secrets={directory}/secrets', f'-csi.mountdir={directory}/mount', f'-csi.stagingdir={directory}/stage',
                          f'-csi.testvolumeparameters={directory}/parameters', '-ginkgo.no-color', *options], timeout=900)
    print(output)
    checks.ok(f'{name}: csi-sanity passes', status == 0 and int(re.search(r'(\d+) Passed', output)[1]) >= SPECS_MIN)
    checks.equal(f'{name}: no volume or mount is left', (server.subvolumes(), store.names(), os.listdir(node.state)), ({}, [], []))


with BlockStore(o.dfs) as store, Controller(server := store.server) as controller, BlockNode(o.dfs, store.key, 'node') as node:
    run_suite('shared', server.new_key(server.create(FILE_SYSTEM)), {})
    checks.equal('no pin is left', server.report('info', FILE_SYSTEM)['Snapshots'], [])
    sizes = f'-csi.testvolumesize={32 << 20}', f'-csi.testvolumeexpandsize={64 << 20}'
    run_suite('raw', store.key, CLASS, *sizes, '-csi.testvolumeaccesstype=block')
    if int(node.proc_status('CapEff'), 16) >> CAP_SYS_RESOURCE & 1:
        run_suite('ext4', store.key, CLASS, *sizes)
    else:
        checks.skip('the growth of ext4', 'it needs CAP_SYS_RESOURCE; disks/test_csi_guest.py has it')
        run_suite('ext4', store.key, CLASS, *sizes, '-ginkgo.skip=node-expand is called after node-publish')
checks.done()

#!/usr/bin/env python3
"""csi-sanity, the conformance suite of Kubernetes for CSI drivers.  It needs Go, and root."""
import json
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.fs.csi import FILE_SYSTEM, Controller, NodeDriver, SecureServer
from kit.fs.csi_programs import program
from kit.fs.mounts import isolate
from kit.system import run, temp_dir

SPECS_MIN = 55  # it skips those of the capabilities that the driver does not announce

o = arguments(__doc__)
checks = Checks()
isolate(checks)
sanity, directory = program('csi-sanity'), pathlib.Path(temp_dir())
with SecureServer(o.dfs).up() as server:
    key = server.new_key(server.create(FILE_SYSTEM))
    (directory / 'secrets').write_text(json.dumps({'NodePublishVolumeSecret': {'key': key}}))
    with Controller(server) as controller, NodeDriver(o.dfs, key) as node:
        status, output = run([sanity, f'-csi.endpoint=unix://{node.socket}', f'-csi.controllerendpoint=unix://{controller.socket}',
                              f'-csi.secrets={directory}/secrets', f'-csi.mountdir={directory}/mount', f'-csi.stagingdir={directory}/stage',
                              '-ginkgo.no-color'], timeout=600)
        print(output)
        checks.ok('csi-sanity passes', status == 0 and int(re.search(r'(\d+) Passed', output)[1]) >= SPECS_MIN)
        checks.equal('no subvolume or mount is left', (server.subvolumes(), os.listdir(node.state)), ({}, []))
        checks.equal('no pin is left', server.report('info', FILE_SYSTEM)['Snapshots'], [])
checks.done()

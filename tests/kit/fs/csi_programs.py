"""Builds the Kubernetes project's programs for CSI drivers from their Go modules.  That takes several minutes, once."""
import json
import os
import pathlib
import shutil
import subprocess

from kit.system import ROOT, temp_dir

CACHE = pathlib.Path(ROOT, 'build/csi')
OWNER = 'github.com/kubernetes-csi'
# The versions of the sidecars are those of conf/container/csi.yaml.
MODULES = {'csi-sanity': ('csi-test/v5', 'v5.7.0'), 'csi-provisioner': ('external-provisioner/v5', 'v5.3.0'),
           'csi-resizer': ('external-resizer', 'v1.14.0'), 'csi-snapshotter': ('external-snapshotter/v8', 'v8.3.0'),
           'snapshot-controller': ('external-snapshotter/v8', 'v8.3.0')}
SNAPSHOT_API = 'external-snapshotter/client/v8', 'v8.2.0'


def source_of(module, version):
    found = subprocess.check_output(['go', 'mod', 'download', '-json', f'{OWNER}/{module}@{version}'], cwd=temp_dir())
    return pathlib.Path(json.loads(found)['Dir'])


def program(name):
    """The path of a static executable.  The sidecars are built in one module, so that their libraries are compiled once."""
    module, version = MODULES[name]
    path = CACHE / f'{name}-{version}'
    if not path.exists():
        main = name if name == 'csi-sanity' else 'csi-provisioner'
        source = shutil.copytree(source_of(*MODULES[main]), os.path.join(temp_dir(), 'source'))
        if name != main:
            subprocess.run(['go', 'mod', 'edit', f'-require={OWNER}/{module}@{version}'], cwd=source, check=True)
        subprocess.run(['go', 'build', '-mod=mod', '-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w', '-o', path,
                        f'{OWNER}/{module}/cmd/{name}'], cwd=source, env={**os.environ, 'CGO_ENABLED': '0', 'GOGC': '400'}, check=True)
    return str(path)


def snapshot_definitions():
    """The path of a manifest that adds VolumeSnapshot and its relatives to the API."""
    path = CACHE / f'snapshot-definitions-{SNAPSHOT_API[1]}.yaml'
    if not path.exists():
        files = sorted(source_of(*SNAPSHOT_API).glob('config/crd/snapshot.*.yaml'))
        CACHE.mkdir(parents=True, exist_ok=True)
        path.write_text('\n---\n'.join(x.read_text() for x in files))
    return path

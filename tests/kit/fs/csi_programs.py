"""Builds the Kubernetes project's programs for CSI drivers from their Go modules.  That takes several minutes, once."""
import json
import os
import shutil
import subprocess

from kit.system import ROOT, temp_dir

# The versions of the sidecars are those of conf/container/csi.yaml.
MODULES = {'csi-sanity': ('csi-test/v5', 'v5.6.0'), 'csi-provisioner': ('external-provisioner/v5', 'v5.3.0'),
           'csi-resizer': ('external-resizer', 'v1.14.0')}


def program(name):
    """The path of a static executable."""
    module, version = MODULES[name]
    path = os.path.join(ROOT, 'build/csi', f'{name}-{version}')
    if not os.path.exists(path):
        directory = temp_dir()
        found = subprocess.check_output(['go', 'mod', 'download', '-json', f'github.com/kubernetes-csi/{module}@{version}'], cwd=directory)
        source = shutil.copytree(json.loads(found)['Dir'], os.path.join(directory, 'source'))
        subprocess.run(['go', 'build', '-mod=mod', '-gcflags=all=-N -l', '-o', path, f'./cmd/{name}'], cwd=source,
                       env={**os.environ, 'CGO_ENABLED': '0'}, check=True)
    return path

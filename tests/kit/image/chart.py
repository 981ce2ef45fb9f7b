"""Renders the Helm chart, and gives its pods their variables as Kubernetes would."""
import fcntl
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess

from kit.release import LAST_RELEASE
from kit.s3.client import Key
from kit.system import ROOT, Unsupported, run, schema_tools, temp_dir
from kit.wait import PATIENCE_S

CHART = pathlib.Path(ROOT, 'conf/chart')
HELM_VERSION = '4.2.0'
NAMESPACE = 'storage'
APP, WATCH_TOKEN = Key('app', 'the-secret-of-the-app'), 'w' * 32
FOREIGN_SECRETS = {'app': {'secret': APP.secret, 'watch': WATCH_TOKEN}}
LEAST = {'rootPassword': 'pass"word:$(x)', 'cluster': {'secret': 's' * 32}}


def is_pinned_helm(path):
    return bool(shutil.which(path)) and run([path, 'version', '--short'])[1].strip().partition('+')[0] == f'v{HELM_VERSION}'


@functools.cache
def helm_binary():
    """Helm of HELM_VERSION, from the path or else installed by micromamba.  Another version may render other bytes and messages."""
    if is_pinned_helm('helm'):
        return shutil.which('helm')
    prefix = pathlib.Path(ROOT, 'build/helm')
    prefix.parent.mkdir(exist_ok=True)
    with open(prefix.with_suffix('.lock'), 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # scripts that run side by side want the same
        if not is_pinned_helm(prefix / 'bin/helm'):
            if not shutil.which('micromamba'):
                raise Unsupported(f'it needs Helm {HELM_VERSION} on the path, or micromamba to install it')
            shutil.rmtree(prefix, ignore_errors=True)  # micromamba rejects what an interrupted installation has left
            status, text = run(['micromamba', 'create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', f'kubernetes-helm={HELM_VERSION}'],
                               5 * PATIENCE_S)
            assert status == 0, text
    return prefix / 'bin/helm'


def helm(command, values, *options, release='dfs', chart=CHART, kubeconfig=os.devnull):
    """(exit status, output).  Without a `kubeconfig` it sees no cluster."""
    path = pathlib.Path(temp_dir(), 'values.json')
    path.write_text(json.dumps(values))
    words = ['lint', '--strict'] if command == 'lint' else [command, release, f'--namespace={NAMESPACE}']
    return run([helm_binary(), *words, chart, f'--values={path}', *options],
               env={'KUBECONFIG': str(kubeconfig), 'KUBECACHEDIR': str(path.parent), 'KUBERNETES_SERVICE_HOST': ''})


@functools.cache
def released_chart(commit=LAST_RELEASE):
    """The directory with the chart of a release."""
    directory = temp_dir()
    archive = subprocess.run(['git', 'archive', f'{commit}:conf/chart'], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(['tar', '-x', '-C', directory], input=archive, check=True)
    return pathlib.Path(directory)


def parent_of(*subcharts, aliases=(), name='parent'):
    """A new chart without templates.  It uses the chart of dfs under each of the aliases, if there are any."""
    directory = pathlib.Path(temp_dir())
    for number, subchart in enumerate(subcharts):
        shutil.copytree(subchart, directory / f'charts/{number}')
    dependencies = [{'name': 'dfs', 'version': '*', 'alias': x} for x in aliases]
    (directory / 'Chart.yaml').write_text(json.dumps({'apiVersion': 'v2', 'name': name, 'version': '1.0.0', 'dependencies': dependencies}))
    return directory


def documents_in(path):
    """{(kind, name): document}."""
    to_json = 'import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))'
    text = run([pathlib.Path(schema_tools(), 'bin/python'), '-c', to_json, path])[1]
    return {(x['kind'], x['metadata']['name']): x for x in json.loads(text) if x}


def rendered(values, *options, chart=CHART):
    """The path of the manifests, and their documents."""
    status, text = helm('template', values, *options, chart=chart)
    assert status == 0, text
    path = pathlib.Path(temp_dir(), 'rendered.yaml')
    path.write_text(text)
    return path, documents_in(path)


def container_of(documents, pod):
    """`pod` is a name such as dfs-0."""
    container, = documents['StatefulSet', pod.rpartition('-')[0]]['spec']['template']['spec']['containers']
    return container


def environment_of(documents, pod, container=None):
    secrets = FOREIGN_SECRETS | {name: x.get('stringData') for (kind, name), x in documents.items() if kind == 'Secret'}
    container = container or container_of(documents, pod)
    environment = dict(secrets[container['envFrom'][0]['secretRef']['name']])
    for v in container['env']:
        if 'value' in v:
            environment[v['name']] = re.sub(r'\$\$|\$\((\w+)\)', lambda m: environment.get(m[1], m[0]) if m[1] else '$', v['value'])
        elif reference := v['valueFrom'].get('secretKeyRef'):
            environment[v['name']] = secrets[reference['name']][reference['key']]
        else:
            environment[v['name']] = {'metadata.name': pod, 'metadata.namespace': NAMESPACE}[v['valueFrom']['fieldRef']['fieldPath']]
    return environment

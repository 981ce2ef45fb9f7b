#!/usr/bin/env python3
"""Renders the Helm chart, and runs its pods without an engine (kit/image/).  It needs real namespaces, so it cannot be simulated."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.image.engine import Image, Instance, Spec
from kit.network import Namespaces
from kit.s3.client import Client, Key
from kit.system import ROOT, Unsupported, run, schema_tools, temp_dir
from kit.wait import PATIENCE_S, wait_for

CHART = pathlib.Path(ROOT, 'conf/chart')
NAMESPACE = 'storage'
APP, WATCH_TOKEN = Key('app', 'the-secret-of-the-app'), 'w' * 32
FOREIGN_SECRETS = {'app': {'secret': APP.secret, 'watch': WATCH_TOKEN}}
LEAST = {'rootPassword': 'pass"word:$(x)', 'cluster': {'secret': 's' * 32}}
USUAL = {**LEAST, 'buckets': [{'name': 'photos', 'quota': '1g', 'versioning': True}, {'name': '010'}],
         'users': [{'name': 'app', 'secretKeyRef': {'name': 'app', 'key': 'secret'}, 'write': ['photos']}],
         'watch': {'secretKeyRef': {'name': 'app', 'key': 'watch'}}}
MOST = {**USUAL, 'replicas': 5, 'volumeServers': 2, 'domain': 's3.example.org', 'trustedProxies': ['10.0.0.0/8'],
        'ingress': {'enabled': True, 'host': 's3.example.org', 'tlsSecret': 'web', 'className': 'nginx'}, 'networkPolicy': {'enabled': True},
        'tls': {'existingSecret': 'tls'}, 'persistence': {'storageClass': 'fast'}, 'podLabels': {'team': 'a'},
        'platformAssignsUser': True, 'extraEnv': [{'name': 'TZ', 'value': 'UTC'}]}

o = arguments(__doc__)
checks = Checks()
TOOLS = pathlib.Path(schema_tools(), 'bin')
HELM = shutil.which('helm') or pathlib.Path(ROOT, 'build/helm/bin/helm')
if not os.path.exists(HELM):
    if not shutil.which('micromamba'):
        checks.skip_all('it needs helm, or micromamba to install it')
    run(['micromamba', 'create', '-y', '-q', '-p', HELM.parent.parent, '-c', 'conda-forge', 'kubernetes-helm'], 5 * PATIENCE_S)


def helm(command, values):
    path = pathlib.Path(temp_dir(), 'values.json')
    path.write_text(json.dumps(values))
    words = ['template', 'dfs', f'--namespace={NAMESPACE}'] if command == 'template' else ['lint', '--strict']
    return run([HELM, *words, CHART, f'--values={path}'], env={'KUBECONFIG': os.devnull})


def rendered(values):
    """The path of the manifests, and {(kind, name): document}."""
    status, text = helm('template', values)
    assert status == 0, text
    path = pathlib.Path(temp_dir(), 'rendered.yaml')
    path.write_text(text)
    to_json = 'import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))'
    return path, {(x['kind'], x['metadata']['name']): x for x in json.loads(run([TOOLS / 'python', '-c', to_json, path])[1]) if x}


def it_renders_valid_manifests(c):
    variants = {'the least values': LEAST, 'the most': MOST, 'no persistence': {**LEAST, 'persistence': {'enabled': False}},
                'what exists': {'existingSecret': 'a', 'cluster': {'existingSecret': 'b'}, 'persistence': {'existingClaim': 'c'}}}
    for name, values in variants.items():
        c.equal(f'{name}: lint', helm('lint', values)[0], 0)
        path, _ = rendered(values)
        c.ok(f'{name}: the same twice', path.read_text() == helm('template', values)[1])
        status, text = run([TOOLS / 'kubernetes-validate', '--strict', path])
        c.ok(f'{name}: the schemas of Kubernetes', status == 0 and 'WARN' not in text, text)
    monitor = rendered({**USUAL, 'serviceMonitor': {'enabled': True}})[1]['ServiceMonitor', 'dfs']
    c.equal('Prometheus gets the token', monitor['spec']['endpoints'][0]['authorization']['credentials'], USUAL['watch']['secretKeyRef'])
    most = rendered(MOST)[1]
    pod = most['StatefulSet', 'dfs']['spec']['template']['spec']
    annotations = most['Ingress', 'dfs']['metadata']['annotations']
    c.equal('the ingress speaks TLS to a port that has it', annotations.get('nginx.ingress.kubernetes.io/backend-protocol'), 'HTTPS')
    c.equal('other users cannot read the key', [x['secret'].get('defaultMode') for x in pod['volumes']], [0o440])
    c.equal('the user can be left to the platform', pod['securityContext'].keys() & {'runAsUser', 'fsGroup'}, set())
    release = run([o.dfs, 'version'])[1].split()[1]
    c.ok('the chart has the version of the program', f'appVersion: "{release}"' in (CHART / 'Chart.yaml').read_text())


def growth_changes_no_immutable_field(c):
    one, five = (rendered({**USUAL, 'replicas': n, 'image': {'tag': str(n)}})[1]['StatefulSet', 'dfs']['spec'] for n in (1, 5))
    c.equal('what differs', {name for name in one if one[name] != five[name]}, {'replicas', 'template'})


def a_wrong_value_fails_with_its_name(c):
    user = USUAL['users'][0]
    for name, values in (('rootPassword', {'rootPassword': ''}), ('rootPassword', {'rootPassword': 'password\n'}),
                         ('cluster.secret', {'cluster': {'secret': ''}}), ('replicas', {'replicas': 2}), ('replica', {'replica': 3}),
                         ('buckets', {'buckets': [{'name': 'a]\n[key x'}]}), ('quota', {'buckets': [{'name': 'photos', 'quota': 1048576}]}),
                         ('users', {'users': [{**user, 'read': ['other']}]}), ('users', {'users': [{**user, 'name': 'admin'}]}),
                         ('existingClaim', {'replicas': 3, 'persistence': {'existingClaim': 'c'}})):
        status, text = helm('template', {**USUAL, **values})
        c.ok(f'{name}: {values}', status != 0 and name in text, text)


def pod_spec(documents, name):
    """With an arbitrary user, as on OpenShift."""
    secrets = FOREIGN_SECRETS | {name: x['stringData'] for (kind, name), x in documents.items() if kind == 'Secret'}
    container, = documents['StatefulSet', 'dfs']['spec']['template']['spec']['containers']
    environment = dict(secrets[container['envFrom'][0]['secretRef']['name']])
    for v in container['env']:
        if 'value' in v:
            environment[v['name']] = re.sub(r'\$\((\w+)\)', lambda m: environment[m[1]], v['value'])
        elif reference := v['valueFrom'].get('secretKeyRef'):
            environment[v['name']] = secrets[reference['name']][reference['key']]
        else:
            environment[v['name']] = name
    return Spec(name, environment, int(container['resources']['limits']['memory'].removesuffix('Mi')) << 20, user='54321:54321')


def describe(pods):
    return '\n'.join(x.process.log_text()[-2000:] for x in pods if x.process.p)


def wait(what, test, pods):
    return wait_for(what, test, explain=lambda: describe(pods))


def wait_ready(*pods):
    wait('readiness', lambda: all(ask(f'{x.host}:8080', '/servingz')[0] == 200 for x in pods), pods)


def one_pod_serves_its_buckets_and_grows_to_three(c):
    """Kubernetes creates the new pods first, and updates the old one when they are ready."""
    if os.geteuid() != 0 or not Namespaces.possible():
        raise Unsupported('containers need root, and namespaces')
    one, three = (rendered({**USUAL, 'replicas': n})[1] for n in (1, 3))
    image, hosts = Image(pathlib.Path(ROOT, 'conf/container/Dockerfile'), o.dfs), pathlib.Path(temp_dir(), 'hosts')
    with Namespaces() as network, contextlib.ExitStack() as stack:
        pods = [stack.enter_context(Instance(image, pod_spec(three if n else one, f'dfs-{n}'), network, hosts)) for n in range(3)]
        hosts.write_text(''.join(f'{x.host} {x.environment["DFS_IP"]}\n' for x in pods))
        hosts.chmod(0o644)
        first = pods[0].start()
        wait_ready(first)
        with Client(f'{first.host}:8333', APP) as s3:
            c.equal('a ready pod has the bucket and the key', s3.put('photos', 'a', b'hello').status, 200)
            c.equal('which has only its declared rights', s3.put('010', 'a', b'hello').status, 403)
        with Client(f'{first.host}:8333', Key('admin', LEAST['rootPassword'])) as s3:
            c.equal('the root user works', s3.get('010').status, 200)
        watcher = {'Authorization': f'Bearer {WATCH_TOKEN}'}
        c.ok('the token reads the metrics', b'dfs_cluster_health' in ask(f'{first.host}:9327', '/metrics', headers=watcher)[2])
        c.equal('and removes no collection', ask(f'{first.host}:9333', '/col/delete?collection=s3', 'POST', headers=watcher)[0], 401)

        wait_ready(*(x.start() for x in pods[1:]))
        c.equal('the first pod stops', first.stop(), 0)
        first.environment |= pod_spec(three, 'dfs-0').environment
        wait_ready(first.start(), *pods[1:])
        raising = re.search(r'-- (dfs collection set .*)', (CHART / 'templates/NOTES.txt').read_text())[1].split()
        wait('the command of the notes', lambda: first.execute(*raising)[0] == 0, pods)
        wait('the permission to stop', lambda: first.execute('dfs', 'ok-to-stop', first.environment['DFS_IP'] + ':8080')[0] == 0, pods)
        first.stop()
        with Client(f'{pods[1].host}:8333', APP) as s3:
            c.ok('the object outlives the first pod', wait('the object', lambda: s3.get('photos', 'a').body == b'hello', pods))
        lines = [line for x in pods for line in x.process.log_text().splitlines()]
        c.equal('no warning about a variable', [line for line in lines if 'DFS_' in line and 'provisioned' not in line], [])


run_cases(checks, [it_renders_valid_manifests, growth_changes_no_immutable_field, a_wrong_value_fails_with_its_name,
                   one_pod_serves_its_buckets_and_grows_to_three])
checks.done()

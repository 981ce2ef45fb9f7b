#!/usr/bin/env python3
"""Lints and renders the Helm chart, gives the result to `dfs config check`, and compares the manifests with it.  Helm cannot be simulated.
tier: gate"""
import base64
import http.server
import json
import os
import pathlib
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.image.chart import (CHART, LEAST, NAMESPACE, container_of, documents_in, environment_of, helm, helm_binary, parent_of,
                             released_chart, rendered)
from kit.s3.sts import allow, policy
from kit.system import ROOT, run, schema_tools, temp_dir

USER = {'name': 'app', 'secretKeyRef': {'name': 'app', 'key': 'secret'}, 'write': ['photos']}
USUAL = {**LEAST, 'buckets': [{'name': 'photos', 'quota': '1g', 'versioning': True}, {'name': '010'}], 'users': [USER],
         'watch': {'secretKeyRef': {'name': 'app', 'key': 'watch'}}}
MOST = {**USUAL, 'replicas': 5, 'volumeServers': 2, 'domain': 's3.example.org', 'trustedProxies': ['10.0.0.0/8', 'fd00::/8', '::1'],
        'ingress': {'enabled': True, 'host': 's3.example.org', 'tlsSecret': 'web', 'className': 'nginx'}, 'networkPolicy': {'enabled': True},
        'tls': {'existingSecret': 'tls'}, 'persistence': {'storageClass': 'fast'}, 'podLabels': {'team': 'a'},
        'platformAssignsUser': True, 'updateGuard': True, 'extraEnv': [{'name': 'TZ', 'value': 'UTC'}]}
POLICY = json.loads(policy(allow('s3:GetObject', 'photos/${aws:username}/$(POD)/$$/"ü"/*')))
RULE = {'name': '1e3', 'prefix': "old logs, #1 'ü'/", 'tags': {'keep': 'no', 'a': ''}, 'expireDays': 1048576, 'noncurrentDays': 7}
CORS = {'name': 'site', 'origins': ['https://*.example.org', '*'], 'methods': ['GET', 'PUT'], 'exposeHeaders': ['ETag'], 'maxAgeSeconds': 0}
DECLARED = {
    **LEAST, 'replicas': 3, 'volumeServers': 1,
    'buckets': [{'name': 'photos', 'objectLock': True, 'retention': 'compliance 1y', 'fs': 'none', 'lifecycle': [RULE], 'cors': [CORS]},
                {'name': 'site', 'policy': json.loads(policy(allow('s3:GetObject', 'site/*', Principal='*'))), 'lifecycle': []},
                *({'name': f'size-{i}', 'quota': x} for i, x in enumerate(['100Gi', '100GB', '0.5g', '999Pi', '512 B'])),
                {'name': 'plain', 'policy': {}, 'cors': [], 'fs': 'home', 'implicitDirs': True}],
    'users': [{**USER, 'policy': POLICY}, {**USER, 'name': 'true', 'id': '007', 'read': ['*'], 'create': True}],
    'roles': [{'name': 'reader', 'trust': 'app', 'read': ['photos', 'site']},
              {'name': 'ci', 'issuer': 'https://issuer.example.org', 'audience': 'dfs', 'subject': 'repo:team/*', 'own': ['*']}],
    'fileSystems': [{'name': 'home', 'quota': '1.5 TiB', 'files': 10000000, 'owner': '1000:1000'}, {'name': '010'}]}
CSI = {'enabled': True, 'kubeletDir': '/k', 'blockClass': {'name': 'no', 'fsType': 'xfs', 'parameters': {'iops': '500'}}}

o = arguments(__doc__)


def it_renders_valid_manifests(c):
    variants = {'the least values': LEAST, 'the most': MOST, 'all declarations': DECLARED, 'the CSI driver': {**MOST, 'csi': CSI},
                'no persistence': {**LEAST, 'persistence': {'enabled': False}},
                'what exists': {'existingSecret': 'a', 'cluster': {'existingSecret': 'b'}, 'persistence': {'existingClaim': 'c'}}}
    results = {name: rendered(values) for name, values in variants.items()}
    for name, values in variants.items():
        c.equal(f'{name}: lint', helm('lint', values)[0], 0)
        c.ok(f'{name}: the same twice', results[name][0].read_text() == helm('template', values)[1])
    status, text = run([pathlib.Path(schema_tools(), 'bin/kubernetes-validate'), '--strict', *(path for path, _ in results.values())])
    c.ok('the schemas of Kubernetes', status == 0 and 'WARN' not in text, text)
    monitor = rendered({**USUAL, 'serviceMonitor': {'enabled': True}})[1]['ServiceMonitor', 'dfs']
    c.equal('Prometheus gets the token', monitor['spec']['endpoints'][0]['authorization']['credentials'], USUAL['watch']['secretKeyRef'])
    most = results['the most'][1]
    pod = most['StatefulSet', 'dfs']['spec']['template']['spec']
    annotations = most['Ingress', 'dfs']['metadata']['annotations']
    c.equal('the ingress speaks TLS to a port that has it', annotations.get('nginx.ingress.kubernetes.io/backend-protocol'), 'HTTPS')
    c.equal('other users cannot read the key', [x['secret'].get('defaultMode') for x in pod['volumes']], [0o440])
    c.equal('the user can be left to the platform', pod['securityContext'].keys() & {'runAsUser', 'fsGroup'}, set())
    release = run([o.dfs, 'version'])[1].split()[1]
    c.ok('the chart has the version of the program', f'appVersion: "{release}"' in (CHART / 'Chart.yaml').read_text())


def dfs_accepts_the_variables(c):
    """The names of the pods do not resolve here, so they are replaced by addresses of loopback."""
    def check(documents, pod):
        environment = environment_of(documents, pod)
        for name in environment.keys() & {'DFS_IP', 'DFS_MASTER', 'DFS_MASTER_PEERS'}:
            for number, peer in enumerate(['dfs-0', 'dfs-1', 'dfs-2', 'dfs-volume-0']):
                environment[name] = environment[name].replace(f'{peer}.dfs-peers.{NAMESPACE}.svc.cluster.local', f'127.0.0.{number + 1}')
        status, text = run([o.dfs, 'config', 'check', *container_of(documents, pod).get('args', ['server'])], cwd=temp_dir(), env=environment)
        c.ok(pod, status == 0 and 'unknown variable' not in text, text)
        return environment
    check(rendered(LEAST)[1], 'dfs-0')
    declared = rendered(DECLARED)[1]
    check(declared, 'dfs-volume-0')
    environment = check(declared, 'dfs-1')
    c.equal("a policy survives Kubernetes' expansion", json.loads(environment['POLICY_OF_USERS_0']), POLICY)
    lines = environment['DFS_S3_PROVISION_TEXT'].splitlines() + environment['DFS_FS_PROVISION_TEXT'].splitlines()
    expected = {f'prefix = "{RULE["prefix"]}"', 'expireDays = 1048576', '[lifecycle photos 1e3]', 'id = "007"', 'maxAgeSeconds = 0',
                'files = 10000000', '[fs 010]', 'cors = none', 'fs = "home"'}
    c.equal('texts stay text, and numbers whole', expected - set(lines), set())


def names_stay_text(c):
    documents = rendered({**MOST, 'fullnameOverride': 'no', 'serviceMonitor': {'enabled': True}})[1]
    c.equal('the objects', {name for _, name in documents}, {'no', 'no-cluster', 'no-peers', 'no-volume',
                                                             *(f'dfs-updates.{NAMESPACE}.no.{x}' for x in ('pods', 'sets'))})
    path, = documents['Ingress', 'no']['spec']['rules'][0]['http']['paths']
    c.equal("the ingress's service", path['backend']['service']['name'], 'no')
    for release, values, is_valid in ('my.shop', LEAST, False), ('010', LEAST, False), ('010', {**LEAST, 'fullnameOverride': 's3'}, True):
        status, text = helm('template', values, release=release)
        c.ok(f'the release {release}', status == 0 if is_valid else status != 0 and 'set fullnameOverride' in text, text)


def the_csi_driver_is_an_option(c):
    """test_chart_pods.py runs its containers."""
    plain, documents = (rendered({**LEAST, 'networkPolicy': {'enabled': True}, 'csi': x})[1] for x in (None, CSI))
    c.ok('without it, as with the reused values of an older chart, NBD stays on loopback', '10809' not in str(plain))
    c.equal('and all objects belong to the namespace', {kind for kind, _ in plain},
            {'NetworkPolicy', 'PodDisruptionBudget', 'Secret', 'Service', 'StatefulSet'})
    c.equal('the block class', documents['StorageClass', 'no']['parameters'],
            {'disks': 'k8s-', 'iops': '500', 'csi.storage.k8s.io/fstype': 'xfs', 'csi.storage.k8s.io/node-publish-secret-name': 'dfs-csi-block',
             'csi.storage.k8s.io/node-publish-secret-namespace': NAMESPACE})
    c.equal('the controller may change only its secrets', documents['Role', 'dfs-csi-keys']['rules'][0]['resourceNames'],
            [name for (kind, name), x in documents.items() if kind == 'Secret' and 'stringData' not in x])
    node = str(documents['DaemonSet', 'dfs-csi-node'])
    c.ok("the nodes have no cluster key, and kubelet's directory", 'ecret' not in node and '/var/lib/kubelet' not in node)
    c.ok('the network policy admits their relays', {'ports': [{'port': 10809}]} in documents['NetworkPolicy', 'dfs']['spec']['ingress'])


def growth_changes_no_immutable_field(c):
    one, five = (rendered({**USUAL, 'replicas': n, 'image': {'tag': str(n)}})[1]['StatefulSet', 'dfs']['spec'] for n in (1, 5))
    c.equal('what differs', {name for name in one if one[name] != five[name]}, {'replicas', 'template'})


def an_upgrade_needs_no_new_right(c):
    """test_chart_hook.py runs the hook."""
    values = {**USUAL, 'replicas': 3, 'volumeServers': 1}
    documents, grown = rendered(values)[1], rendered({**values, 'volumeServers': 2})[1]
    c.equal('the objects of the last release', sorted(documents), sorted(rendered(values, chart=released_chart())[1]))
    c.ok('a further volume server restarts no pod',
         all(x['spec']['template'] == grown[key]['spec']['template'] for key, x in documents.items() if key[0] == 'StatefulSet'))
    container = container_of(documents, 'dfs-0')
    c.equal('a failed probe does not wait for the grace period of a hold',
            [container[x]['terminationGracePeriodSeconds'] for x in ('startupProbe', 'livenessProbe')], [120, 120])
    for given, seconds in (None, 86400), (2000000, 2000000):
        pod = rendered({**values, 'terminationGracePeriodSeconds': given})[1]['StatefulSet', 'dfs']['spec']['template']['spec']
        c.equal(f'the grace period {given}', pod['terminationGracePeriodSeconds'], seconds)
    c.equal('the only master is never held', container_of(rendered({**values, 'replicas': 1})[1], 'dfs-0')['lifecycle'],
            {'preStop': {'exec': {'command': ['sleep', '5']}}})


def the_update_guard_is_an_option(c):
    """soak_chart_updates.py tries its rules."""
    def render(version, **values):
        return helm('template', {**LEAST, 'updateGuard': True, **values}, f'--kube-version={version}')

    for what, values, count in ('three pods', {'replicas': 3}, 2), ('one pod', {}, 0), ('a further volume server', {'volumeServers': 1}, 2):
        status, text = render('1.30.2-gke.1', **values)
        c.equal(what, (status, text.count('kind: ValidatingAdmissionPolicyBinding')), (0, count))
    status, text = render('1.29.9', replicas=3)
    c.ok('an old Kubernetes is rejected', status != 0 and 'updateGuard needs Kubernetes 1.30' in text, text)


def stores_of_one_release_keep_apart(c):
    def selects(selector, labels):
        return (selector['matchLabels'].items() <= labels.items() and
                all(x['operator'] == 'NotIn' and labels.get(x['key']) not in x['values'] for x in selector.get('matchExpressions', [])))

    def store(name):
        return {**USUAL, 'fullnameOverride': name, 'networkPolicy': {'enabled': True},
                'serviceMonitor': {'enabled': True, 'alertIfAbsent': True}}

    aliased, nested = parent_of(CHART, aliases=['a', 'b']), parent_of(CHART, parent_of(CHART, name='app'))
    for chart, values in ((aliased, {'a': store('logs'), 'b': store('backups')}),
                          (nested, {'dfs': store('logs'), 'app': {'dfs': store('backups')}})):
        documents = rendered(values, chart=chart)[1]
        templates = {name: x['spec']['template'] for (kind, name), x in documents.items() if kind == 'StatefulSet'}
        for name in 'logs', 'backups':
            rule, = templates[name]['spec']['affinity']['podAntiAffinity']['requiredDuringSchedulingIgnoredDuringExecution']
            network = documents['NetworkPolicy', name]['spec']
            selectors = [*({'matchLabels': documents['Service', x]['spec']['selector']} for x in (name, f'{name}-peers')),
                         documents['PodDisruptionBudget', name]['spec']['selector'], rule['labelSelector'], network['podSelector'],
                         network['ingress'][1]['from'][0]['podSelector']]
            c.equal(f'the selectors of {name}', [[other for other, x in templates.items() if selects(selector, x['metadata']['labels'])]
                                                 for selector in selectors], [[name]] * len(selectors))
            monitor = documents['ServiceMonitor', name]['spec']['selector']
            c.equal('its monitor', {other for (kind, other), x in documents.items()
                                    if kind == 'Service' and selects(monitor, x['metadata']['labels'])}, {name, f'{name}-peers'})
            c.ok('its alert', f'service="{name}-peers"' in documents['PrometheusRule', name]['spec']['groups'][0]['rules'][0]['expr'])
            c.equal('the immutable selector of 0.7.0', documents['StatefulSet', name]['spec']['selector']['matchLabels'],
                    {'app.kubernetes.io/name': 'dfs', 'app.kubernetes.io/instance': 'dfs', 'app.kubernetes.io/component': 'server'})
    alone = helm('template', {'a': store('logs')}, chart=parent_of(CHART, aliases=['a']))
    c.ok('a single alias still selects the pods of 0.7.0', alone[0] == 0 and 'dfs/store' not in alone[1], alone[1][-1000:])
    three = {**LEAST, 'replicas': 3}
    labeled = {**three, 'fullnameOverride': 'dfs', 'podsHaveStoreLabel': True}
    for chart, values, names in ((aliased, {'a': three, 'b': three}, {'dfs-a', 'dfs-b'}),
                                 (aliased, {'a': labeled, 'b': three}, {'dfs', 'dfs-b'}),
                                 (nested, {'dfs': LEAST, 'app': {'dfs': three}}, {'dfs', 'dfs-app-dfs'})):
        c.equal('the default names, and the headless services',
                {name: x['spec']['selector'].get('dfs/store') for (_, name), x in rendered(values, chart=chart)[1].items()
                 if name.endswith('-peers')}, {f'{name}-peers': name for name in names})
    deep, values = parent_of(parent_of(CHART, name='c'), name='b'), {'c': {'dfs': LEAST}}
    documents = rendered({'dfs': LEAST, 'b': values}, chart=parent_of(CHART, deep))[1]
    c.equal('a store two levels deeper', documents['Service', 'dfs-b-c-dfs']['spec']['selector'].get('dfs/store'), 'dfs-b-c-dfs')
    status, text = helm('template', {'dfs': LEAST, 'a': {'b': values}}, chart=parent_of(CHART, parent_of(deep, name='a')))
    c.ok('one that is deeper still is rejected', status != 0 and 'use separate releases' in text, text[-1000:])
    status, text = helm('template', {'a': store('logs'), 'b': store('logs')}, chart=aliased)
    c.ok('two stores cannot have one name', status != 0 and 'set fullnameOverride: two stores' in text, text[-1000:])


def a_wrong_value_fails_with_its_name(c):
    def bucket(**settings):
        return {'buckets': [{'name': 'photos', **settings}]}

    def user(**settings):
        return {'users': [{**USER, **settings}]}
    for name, values in (('rootPassword', {'rootPassword': ''}), ('rootPassword', {'rootPassword': 'password\n'}),
                         ('cluster.secret', {'cluster': {'secret': ''}}), ('replicas', {'replicas': 2}), ('replica', {'replica': 3}),
                         ('buckets', bucket(name='a]\n[key x')), ('buckets', bucket(name='a..b')), ('quota', bucket(quota=1048576)),
                         ('quota', bucket(quota='1.5')), ('quota', bucket(quota='99999Pi')),
                         ('disks', {'csi': {'disks': 'a*'}}), ('storageClass', {'csi': CSI, 'persistence': {'storageClass': 'dfs'}}),
                         ('buckets', bucket(fs='a/b/c')), ('serves files', bucket(fs='home', quota='1g')),
                         ('serves files', bucket(fs='home', versioning=True)), ('serves files', bucket(fs='home', lifecycle=[RULE])),
                         ('objectLock', bucket(retention='governance 1d')), ('versioning', bucket(objectLock=True, versioning=False)),
                         ('retention', bucket(objectLock=True, retention='compliance 101y')),
                         ('prefix', bucket(lifecycle=[{**RULE, 'prefix': 'a"\n[key x]'}])), ('expireDays', bucket(lifecycle=[{'name': 'r'}])),
                         ('prefix', bucket(lifecycle=[{**RULE, 'prefix': 'ü' * 100}])), ('lifecycle', bucket(lifecycle=[RULE, RULE])),
                         ('methods', bucket(cors=[{**CORS, 'methods': ['get']}])), ('policy', bucket(policy={'Statment': []})),
                         ('users', user(read=['other'])), ('users', user(name='admin')), ('two rights', user(read=['photos'])),
                         ('rootUser', {**user(id='root'), 'rootUser': 'root'}), ('policy', user(read=['*'], policy=POLICY)),
                         ('does not limit', user(own=['*'])), ('roles', {'roles': [{'name': 'r', 'trust': 'other'}]}),
                         ('roles', {'roles': [{'name': 'app', 'trust': 'app'}]}), ('fileSystems', {'fileSystems': [{'name': 'a/b'}]}),
                         ('existingClaim', {'replicas': 3, 'persistence': {'existingClaim': 'c'}}),
                         ('replicas', {'replicas': None}), ('persistence', {'persistence': {'enabled': None}}),
                         ('rootUser', {'rootUser': 'u' * 129}), ('rootPassword', {'rootPassword': 'ü' * 65}),
                         ('existingSecretKeys', {'existingSecretKeys': {'rootUser': 'rootPassword'}}), ('domain', {'domain': '.example.org'}),
                         ('trustedProxies', {'trustedProxies': ['10.0.0/8']}),
                         ('issuer', {'roles': [{'name': 'r', 'issuer': 'https://example.org/a b', 'audience': 'a', 'subject': 's'}]})):
        status, text = helm('template', {**USUAL, **values})
        c.ok(f'{name}: {values}', status != 0 and name in text, text)


class KubernetesApi(http.server.BaseHTTPRequestHandler):
    """Serves discovery, and the server's `objects` as rendered() gives them."""
    GROUPS = {'v1': ['Secret', 'Service', 'PersistentVolumeClaim', 'Pod'], 'apps/v1': ['StatefulSet'], 'policy/v1': ['PodDisruptionBudget']}

    def log_message(self, *_):
        pass

    def documents(self):
        groups = [{'name': x.split('/')[0], 'versions': [{'groupVersion': x, 'version': 'v1'}]} for x in self.GROUPS if x != 'v1']
        found = {'/version': {'major': '1', 'minor': '34', 'gitVersion': 'v1.34.0'}, '/api': {'versions': ['v1']}, '/apis': {'groups': groups}}
        for group, kinds in self.GROUPS.items():
            top = '/api/v1' if group == 'v1' else f'/apis/{group}'
            found[top] = {'groupVersion': group, 'resources': [{'name': f'{x.lower()}s', 'kind': x, 'namespaced': True} for x in kinds]}
            for kind in kinds:
                path = f'{top}/namespaces/{NAMESPACE}/{kind.lower()}s'
                items = {f'{path}/{name}': x for (of_kind, name), x in self.server.objects.items() if of_kind == kind}
                found |= {**items, path: {'apiVersion': group, 'kind': f'{kind}List', 'items': list(items.values())}}
        return found

    def do_GET(self):
        document = self.documents().get(self.path.partition('?')[0])
        body = json.dumps(document or {'apiVersion': 'v1', 'kind': 'Status', 'status': 'Failure', 'reason': 'NotFound', 'code': 404}).encode()
        self.send_response(200 if document else 404)
        self.send_header('Content-Type', 'application/json')
        self.send_header('Content-Length', len(body))
        self.end_headers()
        self.wfile.write(body)


def installed(replicas, chart=CHART, **values):
    """What the API has of such a release."""
    objects = rendered({**LEAST, 'replicas': replicas, **values}, chart=chart)[1]
    for x in objects.values():
        x['metadata'].setdefault('annotations', {}).update({'meta.helm.sh/release-name': 'dfs', 'meta.helm.sh/release-namespace': NAMESPACE})
        x['data'] = {name: base64.b64encode(text.encode()).decode() for name, text in x.pop('stringData', {}).items()}
    return objects | {('PersistentVolumeClaim', name): {'apiVersion': 'v1', 'kind': 'PersistentVolumeClaim', 'metadata': {'name': name}}
                      for name in (f'data-dfs-{i}' for i in range(replicas))}


def with_pods(objects, *readiness):
    """Adds the pods of the StatefulSet dfs.  Those of dfs-volume are not ready."""
    pods = {('Pod', f'dfs-{i}'): {'apiVersion': 'v1', 'kind': 'Pod', 'metadata': {'name': f'dfs-{i}'},
                                  'status': {'conditions': [{'type': 'Ready', 'status': str(x)}]}} for i, x in enumerate(readiness)}
    return objects | pods | {('StatefulSet', 'dfs'): {**objects['StatefulSet', 'dfs'], 'status': {'readyReplicas': sum(readiness)}}}


def a_change_keeps_the_majority(c):
    one, three, other_secret = installed(1), installed(3), {'cluster': {'secret': 'o' * 32}}
    claims = {key: x for key, x in three.items() if key[0] == 'PersistentVolumeClaim'}
    lacks_a_master, changed = with_pods(three, False, True, True), {'replicas': 3, 'buckets': [{'name': 'photos'}]}
    lacks_a_volume_server = with_pods(installed(3, volumeServers=1), True, True, True)
    with http.server.ThreadingHTTPServer(('127.0.0.1', 0), KubernetesApi) as api:
        threading.Thread(target=api.serve_forever, daemon=True).start()
        kubeconfig = pathlib.Path(temp_dir(), 'kubeconfig')
        kubeconfig.write_text(json.dumps({
            'current-context': 'mock', 'contexts': [{'name': 'mock', 'context': {'cluster': 'mock'}}],
            'clusters': [{'name': 'mock', 'cluster': {'server': f'http://127.0.0.1:{api.server_port}'}}]}))
        kubeconfig.chmod(0o600)

        def upgrade(values):
            return helm('template', {**LEAST, **values}, '--dry-run=server', '--is-upgrade', '--take-ownership',
                        '--disable-openapi-validation', kubeconfig=kubeconfig)

        for what, api.objects, values, error in (
                ('fewer replicas', three, {'replicas': 1}, 'replicas: going from 3 to 1'),
                ('fewer than the kept claims', claims, {'replicas': 1}, 'the claim data-dfs-1'),
                ('another name', three, {'replicas': 3, 'fullnameOverride': 'other'}, 'fullnameOverride: going'),
                ('another domain', three, {'replicas': 3, 'clusterDomain': 'cluster'}, "clusterDomain: the masters'"),
                ('another secret during growth', one, {'replicas': 3, **other_secret}, 'cluster.secret: it must not'),
                ('a pod is down', lacks_a_master, changed, 'only 2 of 3 pods are ready'),
                ('that is allowed', lacks_a_master, {**changed, 'allowUnreadyPods': True}, None),
                ('no pod changes', lacks_a_master, {'replicas': 3, 'service': {'port': 80}, 'volumeServers': 1}, None),
                ('a pod of the last release is down', with_pods(installed(3, released_chart()), False, True, True), {'replicas': 3}, 'only 2'),
                ('the pod that comes first is down', with_pods(three, True, True, False), changed, None),
                ('all pods are down', with_pods(three, False, False, False), changed, None),
                ('a volume server is down', lacks_a_volume_server, {**changed, 'volumeServers': 1}, 'only 3 of 4 pods are ready'),
                ('no pod of either kind changes', lacks_a_volume_server, {'replicas': 3, 'volumeServers': 2}, None),
                ('it is being removed', lacks_a_volume_server, changed, None),
                ('leaving an existing claim', installed(1, persistence={'existingClaim': 'c'}), {}, 'the data is in c;'),
                ('another secret for one pod', one, other_secret, None), ('growth', one, {'replicas': 3}, None),
                ('no change', three, {'replicas': 3}, None), ('as many as the kept claims', claims, {'replicas': 3}, None)):
            status, text = upgrade(values)
            c.ok(f'{what}: {"rejected" if error else "accepted"}', status != 0 and error in text if error else status == 0, text[-1000:])
        api.shutdown()
    status, notes = helm('install', {**LEAST, 'replicas': 3}, '--dry-run=client')
    c.ok('the notes warn of a rollback', status == 0 and 'helm rollback' in notes.partition('NOTES:')[2], notes[-1000:])


def only_the_pinned_helm_is_used(c):
    other = pathlib.Path(temp_dir(), 'helm')
    other.write_text('#!/bin/sh\necho v4.99.0+g1234567\n')
    other.chmod(0o755)
    choose = [sys.executable, '-c', 'from kit.image.chart import helm_binary; print(helm_binary())']
    text = run(choose, cwd=pathlib.Path(ROOT, 'tests'), env={'PATH': str(other.parent)})[1]
    c.ok('another version on the path is passed over', text.endswith(('/build/helm/bin/helm\n', 'micromamba to install it\n')), text)


def the_manifests_come_from_it(c):
    directory, names = temp_dir(), ('kubernetes.yaml', 'kubernetes-volumes.yaml')
    status, text = run([pathlib.Path(ROOT, 'conf/container/render-manifests.sh'), helm_binary(), directory])
    c.ok('they are rendered', status == 0, text)
    c.ok('so is csi.yaml', pathlib.Path(ROOT, 'conf/container/csi.yaml').read_text() == pathlib.Path(directory, 'csi.yaml').read_text())
    documents = {}
    for name in names:
        path = pathlib.Path(ROOT, 'conf/container', name)
        c.ok(f'{name} is what `make manifests` writes', path.read_text() == pathlib.Path(directory, name).read_text())
        documents |= documents_in(path)

    # Kubernetes rejects an update that changes one of these, or clients lose the service.
    label = {'app.kubernetes.io/name': 'dfs'}
    claims = [{'metadata': {'name': 'data'}, 'spec': {'accessModes': ['ReadWriteOnce'], 'resources': {'requests': {'storage': '100Gi'}}}}]
    c.equal('the objects of release 0.6.0', sorted(documents),
            [('PodDisruptionBudget', 'dfs'), ('Service', 'dfs'), ('Service', 'dfs-s3'), ('StatefulSet', 'dfs'), ('StatefulSet', 'dfs-volume')])
    for name, selector in ('dfs', label), ('dfs-volume', {**label, 'app.kubernetes.io/component': 'volume'}):
        spec = documents['StatefulSet', name]['spec']
        c.equal(f'the immutable fields of {name}', {field: x for field, x in spec.items() if field not in ('replicas', 'template')},
                {'serviceName': 'dfs', 'podManagementPolicy': 'Parallel', 'selector': {'matchLabels': selector},
                 'volumeClaimTemplates': claims})
        container = container_of(documents, f'{name}-0')
        c.equal('its one secret', (container['envFrom'], 'secretKeyRef' in str(container)), ([{'secretRef': {'name': 'dfs'}}], False))
    for name, ports in ('dfs', {'master': 9333, 'volume': 8080, 'fs': 18332}), ('dfs-s3', {'s3': 8333}):
        spec = documents['Service', name]['spec']
        c.equal(f'the service {name}', (spec['selector'], {x['name']: x['port'] for x in spec['ports']}), (label, ports))
    c.ok('they raise no replication', 'RAISEREPLICATION' not in str(documents))


checks = Checks()
run_cases(checks, [it_renders_valid_manifests, dfs_accepts_the_variables, names_stay_text, growth_changes_no_immutable_field,
                   an_upgrade_needs_no_new_right, the_update_guard_is_an_option, stores_of_one_release_keep_apart,
                   the_csi_driver_is_an_option, a_wrong_value_fails_with_its_name, a_change_keeps_the_majority, only_the_pinned_helm_is_used,
                   the_manifests_come_from_it])
checks.done()

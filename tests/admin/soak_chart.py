#!/usr/bin/env python3
"""Takes the Helm chart through the life of a release on a real Kubernetes, in namespaces (kit/image/isolation.py).

It is the subchart of fixtures/parent_chart, whose application cannot start without its bucket.  A client uploads all the time, and a
real Prometheus scrapes the pods.  Each stage builds on the one before.  The image is assembled from --dfs.  Further cases upgrade the
chart and the program of the last release, and grow from an existing claim.  Helm has only the role `edit` in one namespace."""
import base64
import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import secrets
import shutil
import sys
import threading
import time
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask, json_of
from kit.image.chart import CHART, helm_binary, released_chart
from kit.image.isolation import HOST_NAME, LONG_S, isolate, must, write
from kit.image.kubernetes import Kubernetes
from kit.image.podman import IMAGE, image_from_program, podman
from kit.manual import commands
from kit.process import Process
from kit.release import released_program
from kit.s3.client import Client, Key
from kit.system import FIXTURES, PROMETHEUS, free_port, run, temp_dir

NAMESPACE = RELEASE = 'shop'
NAME, BUCKET, S3_PORT = 'shop-dfs', 'uploads', 9000
PODS = [f'{NAME}-{i}' for i in range(3)]
VOLUME_POD = f'{NAME}-volume-0'
CORE = f'/api/v1/namespaces/{NAMESPACE}'
TENANT = 'tenant'
NEXT_VERSION = '99.0.0'
SIZES = 100, 20_000, 300_000
UPLOAD_PAUSE_S, UPLOAD_TIMEOUT_S = 0.3, 30
UPLOADS_PER_STAGE = 20
HOLD_S = 30  # longer than the hook waits without a reason
SERVICE_MONITORS = {
    'apiVersion': 'apiextensions.k8s.io/v1', 'kind': 'CustomResourceDefinition', 'metadata': {'name': 'servicemonitors.monitoring.coreos.com'},
    'spec': {'group': 'monitoring.coreos.com', 'scope': 'Namespaced', 'names': {'kind': 'ServiceMonitor', 'plural': 'servicemonitors'},
             'versions': [{'name': 'v1', 'served': True, 'storage': True,
                           'schema': {'openAPIV3Schema': {'type': 'object', 'x-kubernetes-preserve-unknown-fields': True}}}]}}

o = arguments(__doc__)
checks = Checks()
isolate(checks, lambda: (helm_binary(), released_program()))


def content_of(name):
    generator = random.Random(name)
    return generator.randbytes(generator.choice(SIZES))


class Release:
    """The parent chart with its values.  The attributes take effect with the next helm()."""

    def __init__(self, subchart):
        self.chart = pathlib.Path(temp_dir(), 'shop')
        shutil.copytree(pathlib.Path(FIXTURES, 'parent_chart'), self.chart)
        self.set_subchart(subchart)
        self.replicas, self.buckets, self.further_values = 1, [BUCKET], {}
        self.address = None  # of the service; a new installation has another
        self.choose_secrets()

    def choose_secrets(self):
        self.app, self.admin = Key('app', secrets.token_hex(20)), Key('admin', secrets.token_hex(20))
        self.watch_token, self.cluster_secret = secrets.token_hex(32), secrets.token_hex(32)

    def set_subchart(self, subchart):
        shutil.rmtree(self.chart / 'charts', ignore_errors=True)
        shutil.copytree(subchart, self.chart / 'charts/dfs')

    def set_version(self, version):
        path = self.chart / 'charts/dfs/Chart.yaml'
        path.write_text(re.sub(r'^(version|appVersion): .*', rf'\1: {version}', path.read_text(), flags=re.M))

    def values(self):
        host = f'{NAME}:{S3_PORT}'
        links = [f'http://{host}' + Client(host, self.app).link('GET', bucket, expires_s=86400) for bucket in self.buckets]
        return {'image': IMAGE, 'links': links, 'secret': self.app.secret, 'watchToken': self.watch_token, 'dfs': {
            'replicas': self.replicas, 'rootPassword': self.admin.secret, 'cluster': {'secret': self.cluster_secret},
            'buckets': [{'name': x} for x in self.buckets], **self.further_values,
            'users': [{'name': 'app', 'secretKeyRef': {'name': RELEASE, 'key': 'secret'}, 'write': self.buckets}]}}

    def try_helm(self, command, *options):
        """(exit status, output)."""
        chart = [] if command == 'uninstall' else [self.chart, '--values', write(self.chart.parent / 'values.json', json.dumps(self.values()))]
        common = f'--namespace={NAMESPACE}', f'--kube-as-user={TENANT}', '--wait', f'--timeout={LONG_S}s'
        return run([helm_binary(), command, RELEASE, *chart, *common, *options], 2 * LONG_S)

    def helm(self, command, *options):
        status, text = self.try_helm(command, *options)
        if status != 0:
            raise RuntimeError(f'helm {command} exited with {status}:\n{text}\n{k.describe()}')
        if command != 'uninstall':
            self.address = f'{k.get(f"{CORE}/services/{NAME}")["spec"]["clusterIP"]}:{S3_PORT}'

    def client(self, key=None):
        return Client(self.address, key or self.app, timeout=UPLOAD_TIMEOUT_S)


class Uploader(threading.Thread):
    """Stores objects through the service, each on a new connection.  `failures` has the outcomes of the other attempts, and
    `longest_gap_s` the longest time between two successes."""

    def __init__(self):
        super().__init__(daemon=True)
        self.acknowledged, self.failures, self.longest_gap_s = [], [], 0
        self.stopped = threading.Event()

    def run(self):
        succeeded = time.monotonic()
        for name in map(str, itertools.count()):
            try:
                with release.client() as s3:
                    outcome = s3.put(BUCKET, name, content_of(name)).status
            except NoResponse:
                outcome = 'no response'
            if outcome == 200:
                self.acknowledged.append(name)
                self.longest_gap_s = max(self.longest_gap_s, time.monotonic() - succeeded)
                succeeded = time.monotonic()
            else:
                self.failures.append(outcome)
            if self.stopped.wait(UPLOAD_PAUSE_S):
                return

    def wait_for_more(self):
        goal = len(self.acknowledged) + UPLOADS_PER_STAGE
        k.wait('more uploads', lambda: len(self.acknowledged) >= goal)


class Prometheus:
    """Takes the part of the operator too: its configuration and its token come from the release's ServiceMonitor."""

    def __init__(self):
        self.directory, self.address = pathlib.Path(temp_dir()), f'127.0.0.1:{free_port()}'
        monitor = k.get(f'/apis/monitoring.coreos.com/v1/namespaces/{NAMESPACE}/servicemonitors/{NAME}')['spec']
        endpoint, = monitor['endpoints']
        self.credentials = endpoint['authorization']['credentials']
        selector = urllib.parse.quote(','.join(f'{label}={value}' for label, value in monitor['selector']['matchLabels'].items()))
        services = [x['metadata']['name'] for x in k.get(f'{CORE}/services?labelSelector={selector}')['items']
                    if any(port['name'] == endpoint['port'] for port in x['spec']['ports'])]
        job = {'job_name': 'monitor', 'authorization': {'credentials_file': 'token'},
               'dns_sd_configs': [{'names': [f'_{endpoint["port"]}._tcp.{x}.{NAMESPACE}.svc.cluster.local' for x in services],
                                   'refresh_interval': '5s'}],
               'relabel_configs': [{'target_label': x['targetLabel'], 'replacement': x['replacement']} for x in endpoint['relabelings']]}
        write(self.directory / 'prometheus.yml', json.dumps({'global': {'scrape_interval': '5s'}, 'scrape_configs': [job]}))
        self.copy_token()
        self.process = Process([PROMETHEUS, f'--web.listen-address={self.address}', '--config.file=prometheus.yml', '--storage.tsdb.path=tsdb'],
                               self.directory, 'prometheus')

    def copy_token(self):
        self.token = base64.b64decode(k.get(f'{CORE}/secrets/{self.credentials["name"]}')['data'][self.credentials['key']]).decode()
        write(self.directory / 'token', self.token)

    def api(self, path):
        return json_of(ask(self.address, '/api/v1/' + path)[2]).get('data', {})

    def pods_with(self, query):
        series = self.api('query?query=' + urllib.parse.quote(query)).get('result', [])
        return sorted({x['metric']['instance'].partition('.')[0] for x in series})

    def errors(self):
        return [x['lastError'] for x in self.api('targets').get('activeTargets', [])]


def pod(name):
    return k.get(f'{CORE}/pods/{name}')


def dfs(name, *words):
    """(exit status, output) of a command in that pod."""
    return run(['kubectl', f'--namespace={NAMESPACE}', 'exec', name, '--', 'dfs', *words])


def pod_ids():
    """Those of dfs that are not terminating, by name."""
    return {x['metadata']['name']: x['metadata']['uid'] for x in k.get(f'{CORE}/pods?labelSelector=app.kubernetes.io/name=dfs')['items']
            if 'deletionTimestamp' not in x['metadata']}


def listed_collections():
    return json.loads(dfs(PODS[0], 'collection', 'ls', '-json')[1])['Collections']


def wait_until_healthy():
    k.wait('a healthy cluster', lambda: dfs(PODS[0], 'status')[0] == 0, lambda: dfs(PODS[0], 'status')[1])


def check_objects(c):
    uploader.wait_for_more()
    names = list(uploader.acknowledged)
    with Client(release.address, release.app) as s3:
        lost = [(name, response.status) for name in names if (response := s3.get(BUCKET, name)).body != content_of(name)]
    c.equal(f'of {len(names)} acknowledged objects, none is lost', lost, [])
    failures = dict(collections.Counter(uploader.failures))
    print(f'# the longest gap was {uploader.longest_gap_s:.1f} s, and these uploads failed: {failures}', flush=True)
    uploader.failures, uploader.longest_gap_s = [], 0


def check_pods(c):
    """`helm --wait` has just returned."""
    names = PODS[:release.replicas]
    c.equal('the pods are ready', [x for x in names if k.is_ready(f'{CORE}/pods/{x}')], names)
    c.equal('no container has been restarted', [pod(x)['status']['containerStatuses'][0]['restartCount'] for x in names], [0] * len(names))


def check_scraping(c):
    names = PODS[:release.replicas]
    k.wait('the scrapes', lambda: prometheus.pods_with('up{job="dfs"} == 1') == names and not any(prometheus.errors()), prometheus.errors)
    for series in 'dfs_cluster_health', 'dfs_volume_.*', 'dfs_s3_.*':
        c.ok(f'Prometheus has {series}', prometheus.pods_with(f'{{__name__=~"{series}"}}'))


# ---- the stages ----

def installation(c):
    global prometheus
    release.helm('install')
    check_pods(c)
    c.equal('the application runs', k.get(f'/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{RELEASE}')['status'].get('readyReplicas'), 1)
    uploader.start()
    prometheus = Prometheus()
    check_objects(c)
    check_scraping(c)
    wait_until_healthy()


def upgrade(c):
    """To a later version of the chart and the image, with a further bucket that the application needs."""
    image = f'{IMAGE.rpartition(":")[0]}:{NEXT_VERSION}'
    podman('tag', IMAGE, image)
    k.load_image(image)
    release.set_version(NEXT_VERSION)
    release.buckets = [BUCKET, 'invoices']
    release.helm('upgrade')
    check_pods(c)
    c.equal('the pod has the new image', pod(PODS[0])['spec']['containers'][0]['image'], image)
    log = k.kubectl(f'--namespace={NAMESPACE}', 'logs', PODS[0])
    c.equal('it has not waited for the name server', re.findall(r'.*(?:cannot reach master|cannot connect to|do not resolve).*', log), [])
    check_objects(c)
    before = pod(PODS[0])['metadata']['uid']
    release.helm('upgrade')
    c.equal('an upgrade without a change keeps the pod', pod(PODS[0])['metadata']['uid'], before)


def new_secrets(c):
    old_keys, old_token = (release.app, release.admin), release.watch_token
    release.choose_secrets()
    release.helm('upgrade')
    check_pods(c)
    check_objects(c)
    c.equal('the new keys work, and the old ones do not',
            [release.client(key).get(BUCKET).status for key in (release.app, release.admin, *old_keys)], [200, 200, 403, 403])
    metrics = pod(PODS[0])['status']['podIP'] + ':9327'
    c.equal('nor does the old token', ask(metrics, '/metrics', headers={'Authorization': f'Bearer {old_token}'})[0], 401)
    prometheus.copy_token()
    check_scraping(c)


def growth(c):
    release.replicas = 3
    release.helm('upgrade')
    check_pods(c)
    wait_until_healthy()
    c.equal('once the status is healthy, all data has three replicas', {x for e in listed_collections() for x in e['Replications']}, {'002'})
    check_objects(c)
    check_scraping(c)
    for value, option in ('replicas', '--set=dfs.replicas=1'), ('cluster.secret', f'--set=dfs.cluster.secret={"x" * 32}'):
        status, text = release.try_helm('upgrade', option)
        c.ok(f'a change of {value} that would cost the majority is rejected', status != 0 and f'{value}: ' in text, text)


def a_rolling_update(c):
    """A new password restarts the three pods."""
    old, release.admin = release.admin, Key('admin', secrets.token_hex(20))
    uploader.failures = []
    release.helm('upgrade')
    check_pods(c)
    c.equal('no upload has failed', uploader.failures, [])
    c.equal('only the new password works', [release.client(key).get(BUCKET).status for key in (release.admin, old)], [200, 403])
    check_objects(c)
    wait_until_healthy()


def the_credentials_of_prometheus(c):
    def state():
        return sorted((x['Collection'], x.get('Policy', {}).get('Replication')) for x in listed_collections())

    before, credentials = state(), {'Authorization': f'Bearer {prometheus.token}'}
    changes = [(9333, 'POST', '/col/delete?collection=s3'), (9333, 'POST', '/col/policy?collection=s3&replication=000&apply=true&force=true'),
               (9333, 'POST', '/vol/grow?collection=watched&count=1'), (9333, 'GET', '/dir/assign?collection=watched'),
               (9333, 'POST', '/submit?collection=watched'), (8080, 'PUT', '/1,01637037d6'), (8080, 'DELETE', '/1,01637037d6')]
    for name in PODS:
        host = pod(name)['status']['podIP']
        c.equal(f'{name} shows its metrics and its status page only with them',
                [ask(f'{host}:{port}', path, headers=x)[0] for port, path in ((9327, '/metrics'), (9333, '/')) for x in (credentials, {})],
                [200, 401] * 2)
        c.equal('it rejects every change', {(method, path): status for port, method, path in changes
                                            if (status := ask(f'{host}:{port}', path, method, headers=credentials)[0]) != 401}, {})
        statuses = {ask(f'{host}:9327', path, method, headers=credentials)[0] for _, method, path in changes}
        c.ok('its metrics port has no other call', statuses <= {401, 404, 405}, statuses)
        status = ask(f'{host}:8333', f'/{BUCKET}/{uploader.acknowledged[0]}', 'DELETE', headers=credentials)[0]
        c.ok('S3 rejects them too', status in (400, 403), status)
    c.equal('the collections are unchanged', state(), before)
    check_objects(c)


def the_loss_of_a_pod(c):
    """The first one, which once had the only replica.  It is killed, and its successor finds no node."""
    def readiness():
        return [x for name in PODS[1:] for x in pod(name)['status']['conditions'] if x['type'] == 'Ready']

    before = readiness()
    container = pod(PODS[0])['status']['containerStatuses'][0]['containerID'].removeprefix('containerd://')
    k.kubectl('cordon', HOST_NAME)
    must('ctr', '-n', 'k8s.io', 'tasks', 'pause', container)  # so that the deletion cannot stop it gracefully
    k.kubectl(f'--namespace={NAMESPACE}', 'delete', 'pod', PODS[0], '--force', '--wait=false')
    run(['ctr', '-n', 'k8s.io', 'tasks', 'kill', '--signal=KILL', container])
    run(['ctr', '-n', 'k8s.io', 'tasks', 'resume', container])
    uploader.wait_for_more()
    check_objects(c)
    c.equal('all that without the pod', pod(PODS[0])['status']['phase'], 'Pending')
    c.equal('the others have stayed ready', readiness(), before)
    k.kubectl('uncordon', HOST_NAME)
    k.wait_for_pods(*PODS, namespace=NAMESPACE)
    wait_until_healthy()
    check_objects(c)


def reinstallation(c):
    def claims():
        return {x['metadata']['name']: x['metadata']['uid'] for x in k.get(f'{CORE}/persistentvolumeclaims')['items']}

    before = claims()
    release.helm('uninstall')
    k.wait('the end of the pods', lambda: not k.get(f'{CORE}/pods')['items'])
    status, text = release.try_helm('install', '--set=dfs.replicas=1')
    c.ok('one pod is rejected on the claims of three', status != 0 and 'replicas: the claim' in text, text)
    release.helm('install')
    check_pods(c)
    c.equal('they have the same claims', (len(before), claims()), (3, before))
    check_objects(c)
    check_scraping(c)
    wait_until_healthy()


# ---- the cases ----

@contextlib.contextmanager
def new_release(subchart=CHART):
    """Removes the release and its claims at the end."""
    global release, uploader
    release, uploader = Release(subchart), Uploader()
    try:
        yield
    finally:
        uploader.stopped.set()
        if uploader.is_alive():
            uploader.join()
        k.kubectl('uncordon', HOST_NAME)
        release.try_helm('uninstall')
        k.kubectl('delete', 'pvc', '--all')


def the_life_of_a_release(c):
    with new_release():
        for stage in (installation, upgrade, new_secrets, growth, a_rolling_update, the_credentials_of_prometheus, the_loss_of_a_pod,
                      reinstallation):
            stage(c.named(stage.__name__))


def take_down(name):
    """Its successor finds no node until that is uncordoned."""
    k.kubectl('cordon', HOST_NAME)
    k.kubectl('delete', 'pod', name)
    k.wait('its successor', lambda: name in pod_ids())


def stopped_among(names):
    addresses = {x['metadata']['name']: x['status'].get('podIP') for x in k.get(f'{CORE}/pods')['items']}
    return [x for x in names if not addresses.get(x) or ask(f'{addresses[x]}:8080', '/healthz', timeout=5)[0] != 200]


def wait_until_held(name):
    k.wait(f'the hold of {name}', lambda: f'waits for {PODS[0]}' in k.kubectl('logs', name))


def check_update_while_a_pod_is_down(c):
    """As Argo CD does it, which cannot see that pod.  The update goes on by itself when the pod is back."""
    def are_replaced():
        down.append(len(stopped_among(before)))
        now = pod_ids()
        return now.keys() == before.keys() and not set(now.values()) & set(before.values()) and down[-1] == 0

    take_down(PODS[0])
    before, down, uploader.failures = pod_ids(), [], []
    release.helm('upgrade', '--wait=hookOnly')
    c.equal('an upgrade that changes no pod is accepted', pod_ids(), before)
    release.admin = Key('admin', secrets.token_hex(20))
    status, text = release.try_helm('upgrade')
    c.ok('while a pod is down, Helm rejects an upgrade', status != 0 and 'only 3 of 4 pods are ready' in text, text)
    k.kubectl(f'--as={TENANT}', 'apply', '-f', '-', text=release.try_helm('template')[1])
    for name in PODS[2], VOLUME_POD:
        wait_until_held(name)
    uploader.wait_for_more()
    c.equal('no upload has failed', uploader.failures, [])
    # A second update begins at the last pod again, so it can leave all masters but the missing one terminating.
    k.kubectl('delete', 'pod', PODS[1], '--wait=false')
    k.kubectl('rollout', 'restart', 'statefulset', NAME)
    wait_until_held(PODS[1])
    time.sleep(HOLD_S)
    c.equal('the rendered chart and a second update stop no other', stopped_among(before), [PODS[0]])
    k.kubectl('uncordon', HOST_NAME)
    k.wait('the new pods', are_replaced)
    k.wait_for_pods(*before, namespace=NAMESPACE)
    c.equal('then it replaces the pods of both StatefulSets, one at a time', max(down), 1)


def check_ends_of_a_hold(c):
    take_down(PODS[0])
    k.kubectl('delete', 'pod', VOLUME_POD, '--wait=false')
    wait_until_held(VOLUME_POD)
    must('sh', '-c', commands('docs/helm.md', 'Upgrade', 0).replace('dfs-2', VOLUME_POD))
    c.ok("the manual's command ends a hold", k.wait('its successor', lambda: VOLUME_POD in pod_ids()))
    k.kubectl('delete', 'pod', PODS[2], '--wait=false')
    wait_until_held(PODS[2])
    started = time.monotonic()
    release.helm('uninstall')
    c.ok('so does the removal of the release', k.wait('the end of the pods', lambda: not k.get(f'{CORE}/pods')['items']))
    print(f'# the removal took {time.monotonic() - started:.0f} s', flush=True)


def an_upgrade_from_the_last_release(c):
    repository = IMAGE.rpartition(':')[0]
    image_from_program(released_program(), f'{repository}:released')
    k.load_image(f'{repository}:released')
    with new_release(released_chart()):
        release.replicas, release.further_values = 3, {'image': {'tag': 'released'}}
        release.helm('install')
        uploader.start()
        check_objects(c)
        wait_until_healthy()
        before = pod_ids()
        release.set_subchart(CHART)
        release.further_values = {}
        release.helm('upgrade')
        check_pods(c)
        c.equal('all pods have been replaced', [x for x in PODS if pod_ids()[x] == before[x]], [])
        c.equal('they run this program', {dfs(x, 'version') for x in PODS}, {run([o.dfs, 'version'])})
        c.equal('no upload has failed', uploader.failures, [])
        check_objects(c)
        wait_until_healthy()

        before, release.further_values = pod_ids(), {'volumeServers': 1}
        release.helm('upgrade')
        c.ok('a further volume server restarts no pod', before.items() < pod_ids().items())
        check_update_while_a_pod_is_down(c)
        check_objects(c)

        k.kubectl('scale', 'statefulset', NAME, f'{NAME}-volume', '--replicas=0')
        k.wait('the end of the pods', lambda: not k.get(f'{CORE}/pods?labelSelector=app.kubernetes.io/name=dfs')['items'])
        k.kubectl('scale', 'statefulset', NAME, '--replicas=3')
        k.kubectl('scale', 'statefulset', f'{NAME}-volume', '--replicas=1')
        k.wait_for_pods(*PODS, VOLUME_POD, namespace=NAMESPACE)
        wait_until_healthy()
        check_objects(c.named('after all pods were down'))
        check_ends_of_a_hold(c)


def growth_from_an_existing_claim(c):
    with new_release():
        k.apply({'apiVersion': 'v1', 'kind': 'PersistentVolumeClaim', 'metadata': {'name': 'my-claim'},
                 'spec': {'accessModes': ['ReadWriteOnce'], 'resources': {'requests': {'storage': '10Gi'}}}})
        release.further_values = {'persistence': {'existingClaim': 'my-claim'}}
        release.helm('install')
        uploader.start()
        check_objects(c)
        release.further_values = {}
        status, text = release.try_helm('upgrade', '--set=dfs.replicas=3')
        c.ok('an upgrade alone is rejected, and names the recipe', status != 0 and 'Grow from an existing claim' in text, text)
        must('sh', '-c', commands('docs/helm.md', 'Grow from an existing claim').replace('store=dfs', f'store={NAME}'))
        release.helm('upgrade')
        check_objects(c)
        release.replicas = 3
        release.helm('upgrade')
        check_pods(c)
        wait_until_healthy()
        c.equal('all data has three replicas', {x for e in listed_collections() for x in e['Replications']}, {'002'})
        check_objects(c)


image_from_program(o.dfs)
k = Kubernetes()
k.apply(SERVICE_MONITORS)
k.kubectl('wait', '--for=condition=Established', f'--timeout={LONG_S}s', 'crd', SERVICE_MONITORS['metadata']['name'])
k.kubectl('create', 'namespace', NAMESPACE)
k.kubectl('config', 'set-context', '--current', f'--namespace={NAMESPACE}')
k.kubectl('create', 'clusterrole', 'monitors', '--verb=*', '--resource=servicemonitors')
for role in 'edit', 'monitors':
    k.kubectl('create', 'rolebinding', role, f'--clusterrole={role}', f'--user={TENANT}')
release = uploader = prometheus = None
run_cases(checks, [an_upgrade_from_the_last_release, growth_from_an_existing_claim, the_life_of_a_release])
checks.done()

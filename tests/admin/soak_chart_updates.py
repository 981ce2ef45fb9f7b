#!/usr/bin/env python3
"""The chart's update guard on the real API server and controllers of Kubernetes, in namespaces (kit/image/isolation.py).

No container runs.  The script reports the states of the pods as a kubelet would, so it decides when each is ready or gone."""
import contextlib
import os
import sys
import time
import urllib.error

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.image.chart import CHART, LEAST, NAMESPACE, helm, helm_binary, parent_of, released_chart
from kit.image.isolation import HOST_NAME, isolate, must
from kit.image.kubernetes import KUBECONFIG, ControlPlane
from kit.manual import commands

PODS, SETS = f'/api/v1/namespaces/{NAMESPACE}/pods', f'/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets'
CONTROLLERS = '--controllers=statefulset,disruption,serviceaccount,garbagecollector,namespace'
PLAIN = {**LEAST, 'replicas': 3}
THREE = {**PLAIN, 'updateGuard': True}
FIVE = {**THREE, 'volumeServers': 2}
CHANGE = {'podAnnotations': {'changed': 'yes'}}
SERVERS, VOLUME_SERVERS = ['dfs-2', 'dfs-1', 'dfs-0'], ['dfs-volume-1', 'dfs-volume-0']  # in the order of an update
EARLY_RELEASE = '85552a6d8'  # 0.7.0, whose chart has no hook, no CSI driver and no label for the store

arguments(__doc__)
checks = Checks()
isolate(checks, helm_binary)


def try_helm(command, values, *options, chart=CHART):
    return helm(command, values, *options, chart=chart, kubeconfig=KUBECONFIG)


def must_helm(command, values, *options, chart=CHART):
    status, text = try_helm(command, values, *options, chart=chart)
    assert status == 0, text
    return text


def pods():
    return {x['metadata']['name']: x['metadata'] for x in k.call('GET', PODS)['items']}


def stopping():
    """The terminating pods, once the controller has acted on the latest change."""
    k.wait('the controller', lambda: all(x['status'].get('observedGeneration') == x['metadata']['generation'] for x in k.get(SETS)['items']))
    return sorted(name for name, x in pods().items() if 'deletionTimestamp' in x)


def report(name, is_ready=True, state='running', **conditions):
    if not k.wait(name, lambda: k.get(f'{PODS}/{name}'))['spec'].get('nodeName'):
        k.call('POST', f'{PODS}/{name}/binding', {'metadata': {'name': name}, 'target': {'name': HOST_NAME}})
    k.call('PATCH', f'{PODS}/{name}/status', {'status': {
        'phase': 'Running', 'containerStatuses': [{'name': 'dfs', 'state': {state: {}}}],
        'conditions': [{'type': kind, 'status': str(x), 'lastTransitionTime': time.strftime('%FT%TZ', time.gmtime())}
                       for kind, x in {'Ready': is_ready, **conditions}.items()]}})


def await_ready_count(count):
    k.wait(f'{count} ready pods', lambda: sum(x['status'].get('readyReplicas', 0) for x in k.get(SETS)['items']) == count)


def start(*names):
    for name in names:
        report(name)
    await_ready_count(len(names))


def await_successor(pod):
    name, old = pod['metadata']['name'], pod['metadata']['uid']
    k.wait(f'the successor of {name}', lambda: pods().get(name, {'uid': old})['uid'] != old)


def finish(name):
    """Ends a terminating pod."""
    await_successor(k.call('DELETE', f'{PODS}/{name}?gracePeriodSeconds=0'))


def is_protected(name):
    """Tries the deletion of the controller."""
    try:
        k.call('DELETE', f'{PODS}/{name}?dryRun=All')
    except urllib.error.HTTPError as error:
        assert b'the update waits until' in (text := error.read()) or b'not yet synced' in text, text
        return b'the update waits until' in text
    return False


def fail(name):
    """Also waits until the API server enforces a guard that is new."""
    report(name, False)
    k.wait('the guard', lambda: is_protected('dfs-1'))


def check_update(c, names):
    """Each new pod stays unready until the controller has seen it so."""
    total = len(pods())
    for name in names:
        c.equal('the next pod', k.wait(f'the stop of {name}', stopping), [name])
        finish(name)
        report(name, False)
        await_ready_count(total - 1)
        c.equal(f'none follows before {name} is ready', stopping(), [])
        report(name)
    k.wait('the end', lambda: all(x['status'].get('updatedReplicas') == x['spec']['replicas'] for x in k.get(SETS)['items']))


@contextlib.contextmanager
def cluster(has_gate=False):
    """Each case needs a new API server, because one that has lost its last guard no longer follows StatefulSets."""
    global k
    k = ControlPlane(CONTROLLERS, f'--feature-gates=MaxUnavailableStatefulSet={has_gate}')
    try:
        k.kubectl('create', 'namespace', NAMESPACE)
        k.kubectl('config', 'set-context', '--current', f'--namespace={NAMESPACE}')
        yield
    finally:
        k.end()


def an_update_waits_for_every_pod(c, has_gate):
    with cluster(has_gate):
        must_helm('install', FIVE)
        start(*SERVERS, *VOLUME_SERVERS)
        fail('dfs-0')
        must_helm('upgrade', {**FIVE, **CHANGE, 'allowUnreadyPods': True})
        c.equal('it stops no pod while the first is down', [x for x in stopping() if x != 'dfs-0'], [])
        fail('dfs-volume-0')
        k.kubectl('delete', 'pod', 'dfs-0', '--wait=false')
        finish('dfs-0')
        c.equal('a pod that is deleted by hand gets the fix', pods()['dfs-0']['annotations'].get('changed'), 'yes')
        report('dfs-0')
        await_ready_count(4)
        c.equal('it also waits for a pod of the other StatefulSet', [x for x in stopping() if x != 'dfs-volume-0'], [])
        report('dfs-volume-0')
        check_update(c, ['dfs-2', 'dfs-1', *VOLUME_SERVERS])
        await_ready_count(5)
        must_helm('upgrade', FIVE)
        check_update(c, SERVERS + VOLUME_SERVERS)


def a_pod_fails_during_an_update(c):
    with cluster():
        k.apply(must_helm('template', THREE))
        start(*SERVERS)
        k.apply(must_helm('template', {**THREE, **CHANGE}))
        c.equal('it begins by itself', k.wait('a stop', stopping), ['dfs-2'])
        finish('dfs-2')
        fail('dfs-0')
        report('dfs-2')
        await_ready_count(2)
        c.equal('it pauses', stopping(), [])
        k.kubectl('delete', 'pod', 'dfs-0', '--wait=false')
        finish('dfs-0')
        c.equal('also when that pod is replaced', stopping(), [])
        report('dfs-0')
        check_update(c, ['dfs-1'])


def other_deletions_pass(c):
    with cluster():
        must_helm('install', FIVE)
        start(*SERVERS, *VOLUME_SERVERS)
        fail('dfs-0')
        c.ok('the only pod that is down may be replaced', k.wait('the guard', lambda: not is_protected('dfs-0')))
        report('dfs-1', False, 'waiting')
        c.ok('so may one that keeps crashing', not is_protected('dfs-1'))
        report('dfs-1', False, DisruptionTarget=True)
        c.ok('or whose node is lost', not is_protected('dfs-1'))
        await_successor(k.call('PATCH', f'{PODS}/dfs-2/status', {'status': {'phase': 'Failed'}}))
        for name in 'dfs-0', 'dfs-1', 'dfs-2':
            report(name)
        await_ready_count(5)
        must_helm('upgrade', THREE | {'volumeServers': 1})
        c.equal('a volume server is removed', k.wait('a stop', stopping), ['dfs-volume-1'])
        must(helm_binary(), 'uninstall', 'dfs', f'--namespace={NAMESPACE}')
        c.ok('the release is removed', k.wait('the stop of all pods', lambda: len(stopping()) == 5))
        c.equal('with its guard', k.kubectl('get', 'validatingadmissionpolicies', '-o', 'name'), '')


def a_store_can_be_shut_down(c):
    with cluster():
        must_helm('install', FIVE)
        k.kubectl('create', 'namespace', 'other')
        must_helm('install', FIVE, '--namespace=other')
        start(*SERVERS, *VOLUME_SERVERS)
        c.ok('its namesake in another namespace does not hold it up', k.wait('the guard', lambda: not is_protected('dfs-1')))
        fail('dfs-0')
        for name in 'dfs-1', 'dfs-2', *VOLUME_SERVERS:
            report(name, False)
        await_ready_count(0)
        k.wait('the guard of a pod that runs but is not ready', lambda: is_protected('dfs-1'))
        k.kubectl('scale', 'statefulset', 'dfs', '--replicas=0')
        c.ok('pods that are not ready are scaled away', k.wait('their stop', lambda: stopping() == sorted(SERVERS)))
        report('dfs-volume-1')
        k.wait('the guard', lambda: is_protected('dfs-volume-1'))
        k.kubectl('delete', 'namespace', NAMESPACE, '--wait=false')
        c.ok('the namespace is deleted', k.wait('the stop of all pods', lambda: all('deletionTimestamp' in x for x in pods().values())))


def an_upgrade_from_an_early_chart(c, option):
    with cluster():
        must_helm('install', PLAIN, option, chart=released_chart(EARLY_RELEASE))
        start(*SERVERS)
        report('dfs-0', False)
        await_ready_count(2)
        status, text = try_helm('upgrade', {**PLAIN, **CHANGE})
        c.ok('it is rejected while a pod is down', status != 0 and 'only 2 of 3 pods are ready' in text, text)
        must('sh', '-c', commands('docs/helm.md', 'Replace the pods yourself', 0))
        must_helm('upgrade', {**CHANGE, 'updateGuard': True}, '--reuse-values')
        c.equal("with the manual's command it stops no pod", stopping(), [])
        report('dfs-0')
        must('sh', '-c', commands('docs/helm.md', 'Replace the pods yourself', 1))
        check_update(c, SERVERS)
        fail('dfs-0')

        # The API server's view of the StatefulSets freezes here, with a pod that is not ready.
        must_helm('upgrade', {**PLAIN, **CHANGE}, chart=released_chart(EARLY_RELEASE))
        k.wait('the end of the guard', lambda: not is_protected('dfs-1'))
        start(*SERVERS)
        must_helm('upgrade', THREE)
        check_update(c.named('after going back'), SERVERS)


def the_csi_driver_is_added_later(c):
    """The script runs the pod's kubectl in its place, with its rights."""
    def store_key(secret):
        pod = k.get(f'/apis/apps/v1/namespaces/{NAMESPACE}/deployments/dfs-csi-controller')['spec']['template']['spec']
        words = [x for x in pod['initContainers'][1]['command'][1:-1] if not x.startswith('--cache-dir')]
        manifest = f'{{apiVersion: v1, kind: Secret, metadata: {{name: {secret}, namespace: {NAMESPACE}}}, data: {{key: a2V5}}}}'
        k.kubectl(f'--as=system:serviceaccount:{NAMESPACE}:{pod["serviceAccountName"]}', *words, '-', text='---\n' + manifest)
    with cluster():
        must_helm('install', LEAST, chart=released_chart(EARLY_RELEASE))
        start('dfs-0')
        must_helm('upgrade', {}, '--reuse-values')
        c.equal('an upgrade does not add it', k.get('/apis/storage.k8s.io/v1/csidrivers')['items'], [])
        status, text = try_helm('upgrade', {'csi': {'enabled': True}}, '--reuse-values')
        c.ok('reused values lack its defaults', status != 0 and '--reset-then-reuse-values' in text, text)
        must_helm('upgrade', {'csi': {'enabled': True}}, '--reset-then-reuse-values')
        c.equal('both classes', [x['metadata']['name'] for x in k.get('/apis/storage.k8s.io/v1/storageclasses')['items']], ['dfs', 'dfs-block'])
        store_key('dfs-csi-block')
        must_helm('upgrade', CHANGE, '--reuse-values')
        c.equal('an upgrade keeps the key', k.get(f'/api/v1/namespaces/{NAMESPACE}/secrets/dfs-csi-block')['data'], {'key': 'a2V5'})
        with contextlib.suppress(RuntimeError):
            store_key('dfs-cluster')
        c.ok('the pod can change no other secret', 'key' not in k.get(f'/api/v1/namespaces/{NAMESPACE}/secrets/dfs-cluster')['data'])


def a_tenant_needs_no_new_right(c):
    """It has only the rights that the early chart needed."""
    values, tenant = {**PLAIN, 'volumeServers': 2}, '--kube-as-user=tenant'
    with cluster():
        k.kubectl('create', 'role', 'all', '--verb=*', '--resource=secrets,services,pvc,statefulsets,pdb')
        k.kubectl('create', 'rolebinding', 'all', '--role=all', '--user=tenant')
        must_helm('install', values, tenant, chart=released_chart(EARLY_RELEASE))
        start(*SERVERS, *VOLUME_SERVERS)
        must_helm('upgrade', {}, tenant, '--reuse-values')
        k.kubectl('--as=tenant', 'apply', '-f', '-', text=must_helm('template', values))
        c.ok('the update begins', k.wait('a stop', stopping))


def two_stores_keep_apart(c):
    def selected(service):
        selector = k.get(f'/api/v1/namespaces/{NAMESPACE}/services/{service}')['spec']['selector']
        return sorted(name for name, x in pods().items() if selector.items() <= x['labels'].items())

    stores = {'dfs': sorted(SERVERS), 'logs': ['logs-0']}
    values = {'first': {**THREE, 'fullnameOverride': 'dfs'}, 'second': {**LEAST, 'fullnameOverride': 'logs'}}
    with cluster():
        must_helm('install', {'first': {**PLAIN, 'fullnameOverride': 'dfs'}}, chart=parent_of(released_chart(EARLY_RELEASE), aliases=['first']))
        start(*SERVERS)
        both = parent_of(CHART, aliases=values)
        must_helm('upgrade', values, chart=both)
        report('logs-0')
        c.ok('the old pods keep their names', set(SERVERS) <= set(selected('dfs-peers')))
        check_update(c, SERVERS)
        must_helm('upgrade', values, chart=both)
        for store, names in stores.items():
            c.equal(f'the services of {store}', (selected(store), selected(f'{store}-peers')), (names, names))
        report('logs-0', False)
        k.wait('an eviction', lambda: k.get(f'/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets/dfs')['status']['disruptionsAllowed'])
        k.call('POST', f'{PODS}/dfs-0/eviction?dryRun=All', {'apiVersion': 'policy/v1', 'kind': 'Eviction', 'metadata': {'name': 'dfs-0'}})
        c.ok('one store does not hold up the other', k.wait('the guard', lambda: not is_protected('dfs-1')))


k = None
run_cases(checks, [(an_update_waits_for_every_pod, False), (an_update_waits_for_every_pod, True), a_pod_fails_during_an_update,
                   two_stores_keep_apart, other_deletions_pass, a_tenant_needs_no_new_right, a_store_can_be_shut_down,
                   the_csi_driver_is_added_later,
                   (an_upgrade_from_an_early_chart, '--server-side=true'), (an_upgrade_from_an_early_chart, '--server-side=false')])
checks.done()

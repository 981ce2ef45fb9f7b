"""A real Kubernetes with one node, and with RBAC.  It runs until the script ends.

    isolate(checks)
    image_from_program(o.dfs)
    k = Kubernetes()
    k.deploy_dfs()
    print(k.kubectl('exec', 'dfs-0', '--', 'dfs', 'status'))"""
import json
import os
import pathlib
import secrets
import shutil
import ssl
import time
import urllib.request

from kit.image.isolation import ADDRESS, BRIDGE, HOST_NAME, LONG_S, TOOLS, is_isolated, must, write
from kit.image.podman import FILES, IMAGE, archive_of, build
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import wait_for

SERVER = f'https://{ADDRESS}:6443'
POD_NETWORK = '10.87.0.0/24'
SERVICE_NETWORK = '10.96.0.0/24'
ISSUER = 'https://kubernetes.default.svc'
SANDBOX_IMAGE = 'sandbox:1'
VOLUMES = 12
KUBECONFIG = '/run/kubernetes/config'
ETCD_DIRECTORY = '/var/lib/etcd'
CERTIFICATE = '/run/kubernetes/server.crt'
KEY = '/run/kubernetes/server.key'
CONTROLLER_OPTIONS = f'--kubeconfig={KUBECONFIG}', '--leader-elect=false', '--secure-port=0'
CONTAINERD_SOCKET = '/run/containerd/containerd.sock'
CONTAINERD = f'''version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
restrict_oom_score_adj = true
disable_apparmor = true
sandbox_image = "{SANDBOX_IMAGE}"
cni = {{bin_dir = "/usr/lib/cni", conf_dir = "/run/kubernetes/cni"}}
'''
CNI = {'cniVersion': '1.0.0', 'name': 'pods', 'plugins': [{
    'type': 'bridge', 'bridge': BRIDGE, 'isDefaultGateway': True, 'hairpinMode': True, 'ipam': {'type': 'host-local', 'subnet': POD_NETWORK}}]}
KUBELET = {
    'apiVersion': 'kubelet.config.k8s.io/v1beta1', 'kind': 'KubeletConfiguration', 'containerRuntimeEndpoint': f'unix://{CONTAINERD_SOCKET}',
    'cgroupDriver': 'cgroupfs', 'oomScoreAdj': 0, 'protectKernelDefaults': True, 'failSwapOn': False,
    'volumePluginDir': '/var/lib/kubelet/volume-plugins', 'clusterDNS': [ADDRESS], 'clusterDomain': 'cluster.local',
    'evictionHard': {'memory.available': '1Mi'}, 'imageGCHighThresholdPercent': 100,
    'authentication': {'anonymous': {'enabled': True}, 'webhook': {'enabled': False}}, 'authorization': {'mode': 'AlwaysAllow'}}
# The times are those of kubeadm.  There is no forwarder, so no other name exists.
COREFILE = f'''cluster.local {{
    bind {ADDRESS}
    kubernetes {{
        kubeconfig {KUBECONFIG}
        ttl 30
    }}
    cache 30
}}
. {{
    bind {ADDRESS}
    template ANY ANY {{
        rcode NXDOMAIN
    }}
}}
'''


def for_one_node(name):
    """The text of a manifest of conf/container/, without the anti-affinity."""
    return must('sed', '/affinity:/,/kubernetes.io.name/d', FILES / name)


class ControlPlane:
    """The API server and the controller manager, without a node.  `kubectl` works in the script's shells.  The logs of the daemons
    are in `directory`."""

    def __init__(self, *controller_options):
        assert is_isolated()
        self.directory = temp_dir('kubernetes-')
        self.daemons = []
        self.token = secrets.token_hex(16)
        self.create_credentials()
        self.start_api_server()
        self.wait('the API server', lambda: self.get('/api/v1/namespaces/default/services/kubernetes'))
        self.start_controllers(*controller_options)
        self.wait('the service account', lambda: self.get('/api/v1/namespaces/default/serviceaccounts/default'))

    # ---- the start ----

    def start(self, program, *arguments):
        self.daemons.append(Process([program, *arguments], self.directory, os.path.basename(program), {'GOGC': '400'}))

    def create_credentials(self):
        write(KUBECONFIG, json.dumps({
            'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'test',
            'clusters': [{'name': 'test', 'cluster': {'server': SERVER, 'certificate-authority': CERTIFICATE}}],
            'users': [{'name': 'admin', 'user': {'token': self.token}}],
            'contexts': [{'name': 'test', 'context': {'cluster': 'test', 'user': 'admin'}}]}))
        os.environ['KUBECONFIG'] = KUBECONFIG
        must('openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', KEY, '-out', CERTIFICATE, '-subj', '/CN=kubernetes',
             '-addext', f'subjectAltName=IP:{ADDRESS},IP:10.96.0.1,DNS:kubernetes.default.svc')
        self.tls = ssl.create_default_context(cafile=CERTIFICATE)

    def start_api_server(self):
        tokens = write('/run/kubernetes/tokens', f'{self.token},admin,admin,system:masters\n')
        self.start(TOOLS / 'etcd', f'--data-dir={ETCD_DIRECTORY}', '--log-level=error')
        self.daemons[-1].wait('etcd', self.daemons[-1].listens)
        self.start(TOOLS / 'kube-apiserver', '--etcd-servers=http://127.0.0.1:2379', f'--advertise-address={ADDRESS}',
                   f'--tls-cert-file={CERTIFICATE}', f'--tls-private-key-file={KEY}', f'--token-auth-file={tokens}',
                   '--authorization-mode=RBAC', '--allow-privileged', f'--service-cluster-ip-range={SERVICE_NETWORK}',
                   f'--service-account-issuer={ISSUER}', f'--service-account-key-file={KEY}', f'--service-account-signing-key-file={KEY}')

    def start_controllers(self, *options):
        self.start(TOOLS / 'kube-controller-manager', *CONTROLLER_OPTIONS, f'--service-account-private-key-file={KEY}',
                   f'--root-ca-file={CERTIFICATE}', f'--flex-volume-plugin-dir={KUBELET["volumePluginDir"]}',
                   f'--node-monitor-grace-period={LONG_S}s', *options)

    def end(self):
        """Another may start after this."""
        for daemon in self.daemons:
            daemon.kill()
        shutil.rmtree(ETCD_DIRECTORY)

    # ---- using it ----

    def kubectl(self, *arguments, text=''):
        """Returns the output, or raises an error."""
        return must(TOOLS / 'kubectl', *arguments, text=text)

    def apply(self, manifest):
        """Takes YAML, or an object."""
        self.kubectl('apply', '-f', '-', text=manifest if isinstance(manifest, str) else json.dumps(manifest))

    def call(self, method, path, body=None):
        """Returns the API's object, or raises an OSError.  This is much cheaper than kubectl."""
        kind = 'application/merge-patch+json' if method == 'PATCH' else 'application/json'
        headers = {'Authorization': f'Bearer {self.token}', 'Content-Type': kind}
        request = urllib.request.Request(SERVER + path, body and json.dumps(body).encode(), headers, method=method)
        with urllib.request.urlopen(request, timeout=LONG_S, context=self.tls) as response:
            return json.load(response)

    def get(self, path):
        """An object of the API, or None."""
        try:
            return self.call('GET', path)
        except OSError:
            return None

    def is_ready(self, path):
        found = self.get(path)
        if not found or 'deletionTimestamp' in found['metadata']:
            return False
        return any(x['type'] == 'Ready' and x['status'] == 'True' for x in found['status'].get('conditions', []))

    def wait(self, what, test, explain=str):
        """wait_for() that polls once a second, and fails at once if a daemon of Kubernetes exits."""
        def poll():
            for daemon in self.daemons:
                daemon.must_live()
            value = test()
            if not value:
                time.sleep(1)
            return value
        return wait_for(what, poll, LONG_S, lambda: f'{self.describe()}\n{explain()}')

    def wait_for_pods(self, *names, namespace='default'):
        self.wait(f'the pods {names}', lambda: all(self.is_ready(f'/api/v1/namespaces/{namespace}/pods/{name}') for name in names))

    def describe(self):
        logs = [f'{path}:\n{path.read_text()[-1000:]}' for path in pathlib.Path('/var/log/pods').glob('*/*/*.log')]
        return '\n'.join([*logs, run([TOOLS / 'kubectl', 'get', 'events,pods', '-A'])[1][-4000:]])


class Kubernetes(ControlPlane):
    """It also has a node with IMAGE, a default storage class, and DNS.  The script can reach pods and services."""

    def __init__(self):
        super().__init__()
        self.start(TOOLS / 'kube-scheduler', *CONTROLLER_OPTIONS)
        self.start_containerd()
        self.start_node()
        self.create_storage()
        self.wait('the node', lambda: self.is_ready(f'/api/v1/nodes/{HOST_NAME}'))

    def start_containerd(self):
        write('/run/kubernetes/cni/pods.conflist', json.dumps(CNI))
        self.start('containerd', '--config', write('/run/kubernetes/containerd.toml', CONTAINERD))
        build(SANDBOX_IMAGE, f'FROM {IMAGE}\nENTRYPOINT ["sleep", "inf"]\n', temp_dir())
        self.wait('containerd', lambda: os.path.exists(CONTAINERD_SOCKET))
        self.load_image(SANDBOX_IMAGE)
        self.load_image(IMAGE)

    def start_node(self):
        must('ip', 'route', 'add', SERVICE_NETWORK, 'dev', BRIDGE)
        self.start(TOOLS / 'kubelet', f'--kubeconfig={KUBECONFIG}', f'--node-ip={ADDRESS}',
                   '--config', write('/run/kubernetes/kubelet.json', json.dumps(KUBELET)))
        self.start(TOOLS / 'kube-proxy', f'--kubeconfig={KUBECONFIG}', '--conntrack-max-per-core=0', '--oom-score-adj=0', '--masquerade-all')
        self.start(TOOLS / 'coredns', '-conf', write('/run/kubernetes/Corefile', COREFILE))

    def create_storage(self):
        items = [{'apiVersion': 'storage.k8s.io/v1', 'kind': 'StorageClass', 'provisioner': 'kubernetes.io/no-provisioner',
                  'metadata': {'name': 'local', 'annotations': {'storageclass.kubernetes.io/is-default-class': 'true'}}}]
        this_node = {'matchExpressions': [{'key': 'kubernetes.io/hostname', 'operator': 'In', 'values': [HOST_NAME]}]}
        for i in range(VOLUMES):
            items.append({'apiVersion': 'v1', 'kind': 'PersistentVolume', 'metadata': {'name': f'local-{i}'},
                          'spec': {'storageClassName': 'local', 'capacity': {'storage': '100Gi'}, 'accessModes': ['ReadWriteOnce'],
                                   'local': {'path': temp_dir()}, 'nodeAffinity': {'required': {'nodeSelectorTerms': [this_node]}}}})
        self.apply({'apiVersion': 'v1', 'kind': 'List', 'items': items})

    def load_image(self, name):
        """Copies an image from Podman to the node."""
        must('ctr', '-n', 'k8s.io', 'images', 'import', archive_of(name))

    def deploy_dfs(self):
        """Applies kubernetes.yaml with new keys, and waits for its pods.  Returns the variables of the secret."""
        names = 'AWS_SECRET_ACCESS_KEY', 'DFS_CLUSTER_KEY', 'DFS_JWT_SIGNING_KEY', 'DFS_JWT_SIGNING_READ_KEY'
        keys = {'AWS_ACCESS_KEY_ID': 'admin', **{name: secrets.token_hex(32) for name in names}}
        self.apply({'apiVersion': 'v1', 'kind': 'Secret', 'metadata': {'name': 'dfs'}, 'stringData': keys})
        self.apply(for_one_node('kubernetes.yaml'))
        self.wait_for_pods('dfs-0', 'dfs-1', 'dfs-2')
        return keys

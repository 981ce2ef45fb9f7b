"""The cluster of docs/deployment.md in containers: its network, its packages, its tokens, and a client for file ids."""
import functools
import re
import shutil
import subprocess

from kit.client import ask, json_of
from kit.network import Namespaces
from kit.release import LAST_RELEASE, released_program, version_of
from kit.system import ROOT, temp_dir
from kit.systemd.container import output

INI = '/etc/dfs/dfs.ini'


class Hosts(Namespaces):
    NET, hosts = '10.0.0.', 10


@functools.cache
def released_tree():
    tree = temp_dir()
    subprocess.run(['tar', '-x', '-C', tree], input=subprocess.check_output(['git', 'archive', LAST_RELEASE], cwd=ROOT), check=True)
    return tree


def released_package():
    """The path of the last release's package, built by its own script.  No build of that release has a later version."""
    version = version_of(released_program()) + '+99991231.235959'
    return output('conf/package/build-deb.sh', released_program(), temp_dir(), version, cwd=released_tree())


def install_by_hand(node, dfs):
    """What the package does for dfs-server, at a fraction of the cost of building it."""
    shutil.copy(dfs, node.path('/usr/local/bin/dfs'))
    shutil.copy(ROOT + '/conf/package/dfs-server.service', node.path('/etc/systemd/system'))
    node.type(f'''id dfs || useradd --system dfs; install -d -o dfs -g dfs -m 0750 /var/lib/dfs /data/dfs
                  mkdir /etc/dfs; printf '; a comment\\n[common]\\ndir = /data/dfs\\n' >{INI}; systemctl daemon-reload''')


def token_of(text):
    """The join token in the output of a command."""
    return re.search(r'dfs1\.\S+', text)[0]


def bring(node, package):
    """Makes it the only package in the directory in which the node's commands run."""
    node.type('rm -f dfs_*.deb')
    shutil.copy(package, node.path('/srv'))


def call(address, *request):
    return ask(address, *request)


def token_in(headers):
    return {name: value for name, value in headers.items() if name == 'authorization'}


def write(master, data):
    """The id of the new file, or False."""
    _, headers, body = call(f'{master.host}:9333', '/dir/assign')
    a = json_of(body)
    return 'fid' in a and call(a['url'], '/' + a['fid'], 'PUT', data, token_in(headers))[0] == 201 and a['fid']


def fetch(master, fid, replica):
    """(status, headers, body) from one of the file's servers, which `replica` chooses.  The status is 0 if the lookup fails."""
    _, headers, body = call(f'{master.host}:9333', f'/dir/lookup?volumeId={fid}&fileId={fid}&read=yes')
    places = json_of(body).get('locations')
    return call(places[replica % len(places)]['url'], '/' + fid, 'GET', None, token_in(headers)) if places else (0, {}, b'')


def read(master, fid, data):
    return fetch(master, fid, data[0])[2] == data

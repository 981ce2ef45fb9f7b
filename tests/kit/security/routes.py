"""The routes and gRPC methods of the daemons, as the tables in their sources list them."""
import pathlib
import re

from kit.system import ROOT


def rows(source, table):
    """The paths of a table, each of which must name its permission."""
    text = pathlib.Path(ROOT, source).read_text()
    found = re.split(r'^    \{', re.search(rf' {table}\[\] = \{{\n(.*?)^\}};', text, re.S | re.M)[1], flags=re.M)[1:]
    assert found and all(re.search(r'\bPERM_(?!UNSET)', row) for row in found), f'a route in {source} names no permission'
    return [row.split('"')[1] for row in found]


def master_routes():
    return rows('master/api/master_http.c', 'routes')


def master_methods():
    return rows('master/api/master_grpc.c', 'master_grpc_methods')


def volume_routes():
    """'' stands for a file."""
    return rows('volume/routes.c', 'routes')


def volume_methods():
    """Its tables spell the paths with macros."""
    code = '\n'.join(x.read_text() for x in [*sorted(pathlib.Path(ROOT, 'volume').glob('*/*.[ch]')),
                                             pathlib.Path(ROOT, 'net/cluster/file_version.h')])
    macros = dict(re.findall(r'#define (\w+) +"(/\w+_pb\..*)"', code))
    tables = ''.join(re.findall(r'^const struct rpc_method \w+\[\] = \{$(.*?)^    \{0\}', code, re.S | re.M))
    found = re.findall(r'^    \{(\w*) ?(?:"(.*?)")?, PERM_(?!UNSET)', tables, re.M)
    assert 30 < len(found) == tables.count('\n    {'), 'a method of a volume server names no permission'
    return [macros.get(macro, '') + name for macro, name in found]

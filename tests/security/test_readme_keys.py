#!/usr/bin/env python3
"""The commands of docs/getting-started.md, word for word in a network of its own.  That server, and its three nodes, then get
configured keys and TLS.
scale: full
tier: quick"""
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.keys import write_private
from kit.manual import commands, shell, wait_until_ready
from kit.system import has_namespaces, temp_dir

o = arguments(__doc__)
c = Checks()
if not has_namespaces():
    c.skip_all('a network of its own needs root')
directory = temp_dir()
os.symlink(o.dfs, directory + '/dfs')

starting = commands('docs/getting-started.md', 'Start a server')
first_file = commands('docs/getting-started.md', 'Store a blob')
text = shell(starting + wait_until_ready('http') + first_file + 'echo from the open store > old.txt; ./dfs upload old.txt', directory)
c.equal('the file is read before its delete and after its undelete', text.count('hello\n'), 2)
old = re.findall(r'"fid": ?"(.*?)"', text)[-1]

closing = './dfs key new\n./dfs cert 127.0.0.1\n./dfs server -dir ./data -s3 -fs -nbd -whiteList 127.0.0.1 &\n'
using = r'''FID=$(./dfs put h.txt | grep -o '[0-9]*,[0-9a-f]\{9,\}' | head -1)
export CURL_CA_BUNDLE=tls/ca.crt
curl https://127.0.0.1:8080/$FID
AUTH=$(curl -si "https://127.0.0.1:9333/dir/lookup?fileId=$FID&read=yes" | grep -o 'Authorization: [[:print:]]*')
curl -H "$AUTH" https://127.0.0.1:8080/$FID
'''
text = shell(closing + wait_until_ready('https') + using + f'''mkdir kept; ./dfs download -dir kept {old}; cat kept/old.txt
curl -sf http://127.0.0.1:9333/healthz || echo only TLS
curl -s --cacert tls/ca.crt https://127.0.0.1:8080/status''', directory)
for what, words in (('a read without a token is refused', 'wrong jwt'), ('one with it is not', 'hello\n'),
                    ('old files stay', 'from the open store'), ('no plain HTTP', 'only TLS'),
                    ('all is on', '"ClusterKeys":1,"WriteTokens":true,"ReadTokens":true,"WhiteList":true,"Warnings":[]')):
    c.ok(what, words in text, text)

text = shell(closing.splitlines()[-1] + '\n' + wait_until_ready('https') + f'''cd kept
../dfs upload old.txt; ../dfs download {old}; ../dfs cluster status''', directory)
for tool in ('upload', 'download', 'cluster'):
    c.ok(f'{tool} without the settings says what it lacks', re.search(f'dfs {tool}: .*TLS.*-security', text) is not None, text)

text = shell('cp -rL tls kept; cd kept; ../dfs cert 127.0.0.1; echo status $?', directory)
c.ok('another node makes no second CA', 'status 1' in text and not os.path.exists(directory + '/kept/certs'), text)
text = shell('chown 1:2 tls/*; ./dfs cert 127.0.0.1 && stat -c "owner %u:%g" tls/*', directory)
c.ok('renewed files keep their owner', text.count('owner 1:2') == 3, text)

text = shell(commands('docs/getting-started.md', 'Three nodes, and one of them dies') + 'cat h.txt', directory)
c.ok('three nodes write and read after one has died', '"fid"' in text and '"error"' not in text and 'hello\n' in text, text)

with open(directory + '/security.toml') as f:
    write_private(directory + '/security.toml', re.sub('key_file.*', '', f.read()))
text = shell('./dfs master -strictSecurity -peers 127.0.0.1:9334,127.0.0.1:9335; echo status $?', directory)
c.ok('strictly, certificates are not enough for the Raft port', 'the Raft port' in text and 'status 2' in text, text)
c.done()

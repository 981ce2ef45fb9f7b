#!/usr/bin/env python3
"""The S3 commands of the README, of docs/getting-started.md, and of docs/s3.md before its clients, as a reader types them.  Needs root."""
import os
import re
import shlex
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.manual import commands, shell
from kit.s3 import programs
from kit.system import temp_dir

o = arguments(__doc__)
STOP = 'kill $(jobs -p); wait\n'


def follow(c, script):
    """The output of a script that starts in an empty directory.  Every command must succeed."""
    directory = temp_dir()
    os.symlink(o.dfs, directory + '/dfs')
    script = f'PATH=$PWD:$PATH\n{script}\n{STOP}echo "the script has ended"'
    text = shell(shlex.join([*programs.isolated(programs.boto3_directory(), directory), 'bash', '-ec', script]), directory)
    c.ok('every command succeeds', 'the script has ended' in text, text)
    return text


def the_readme_begins_with_all_interfaces(c):
    text = follow(c, commands('README.md', 'Build, run and test', 1) + commands('README.md', 'Build, run and test', 2) +
                  './dfs nbd ls; ./dfs fs ls; aws s3 ls; ./dfs umount home')
    c.equal('the benchmark writes and reads on that server', re.findall(r'(?m)^Complete requests: +(\d+)$', text), ['10000'] * 2)
    c.equal('the disk, the file system and the bucket are listed', re.findall(r'(?m)^(?:[\d :-]* )?(vm1|home|photos)\b', text)[-3:],
            ['vm1', 'home', 'photos'])


def the_manual_administers_a_bucket(c):
    ready = 'until curl -sf http://127.0.0.1:8333/-/ready; do sleep 0.1; done\n'
    text = follow(c, commands('docs/getting-started.md', 'Start a server') + commands('docs/getting-started.md', 'Store an S3 object') +
                  'test $(curl -s $(aws s3 presign s3://photos/h.txt)) = hello\n' + commands('docs/s3.md', 'Keys and rights') +
                  '(. ./app.env; aws s3 rm s3://photos/h.txt; aws s3 cp h.txt s3://photos/draft.txt; aws s3 rm s3://photos/draft.txt)\n' +
                  commands('docs/s3.md', 'Undo and purge') + commands('docs/s3.md', 'Quotas and checks') + STOP +
                  commands('docs/s3.md', 'Encryption') + ready +
                  'aws s3api put-object --bucket photos --key secret --body h.txt --server-side-encryption AES256\n' + STOP +
                  commands('docs/s3.md', 'TLS') + ready.replace('http:', '--cacert $CA https:') +
                  'aws --endpoint-url $AWS_ENDPOINT_URL s3 cp s3://photos/h.txt -')
    c.ok('an object is encrypted', '"ServerSideEncryption": "AES256"' in text, text)
    c.ok('the deleted object is back, and is read over TLS', 'hello\n' in text, text)


checks = Checks()
run_cases(checks, [the_readme_begins_with_all_interfaces, the_manual_administers_a_bucket])
checks.done()

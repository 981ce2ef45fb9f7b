#!/usr/bin/env python3
"""The commands for file systems in docs/getting-started.md, docs/file-system.md, docs/file-buckets.md and docs/from-nfs.md,
as a reader types them.  Needs root, FUSE and rsync."""
import os
import random
import shlex
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs import acls, trees
from kit.fs.mounts import isolate
from kit.manual import commands, shell
from kit.s3 import programs
from kit.system import temp_dir

o = arguments(__doc__)


def follow(script):
    """The output of a script that starts in an empty directory, and stops at its first error."""
    directory = temp_dir()
    os.symlink(o.dfs, directory + '/dfs')
    return shell(f'set -e\n{script}\necho "the script has ended"', directory)


def a_new_user_mounts_with_a_key(c):
    text = follow('echo hello >h.txt\n' + commands('docs/getting-started.md', 'Start a server') +
                  commands('docs/getting-started.md', 'Mount a file system') + 'test ! -e mnt/h.txt')
    c.ok('the file is in the file system', '\nhello\n' in text and 'the script has ended' in text, text)


def the_manual_shares_and_restores_a_file(c):
    text = follow(commands('docs/file-system.md', 'Create and mount') + commands('docs/file-system.md', 'Undo') + 'umount a b')
    c.ok('the other mount reads it twice', text.count('\nhello\n') == 2 and 'the script has ended' in text, text)


def the_manual_mounts_a_subvolume(c):
    text = follow(commands('docs/file-system.md', 'Create and mount') + commands('docs/file-system.md', 'Subvolumes') + 'umount a b web')
    c.ok('df shows its quota', ' 10G ' in text and 'the script has ended' in text, text)


def a_source_with_hosts_finds_their_key(c):
    text = follow('dfs server -dir ./data -fs -master.port 9444 2>server.log &\n'
                  'dfs fs create home -master 127.0.0.1:9444; mkdir a; dfs mount 127.0.0.1:9444:/home a; touch a/file; umount a')
    c.ok('it is mounted', 'the script has ended' in text, text)


def the_manual_serves_files_by_s3(c):
    lines = commands('docs/file-buckets.md', 'Bind a bucket')
    c.equal('it takes six commands', lines.count('\n'), 6)
    script = f'PATH=$PWD:$PATH; . data/dfs.s3/admin.env; mkdir mnt\n{lines}umount mnt'
    client = [*programs.isolated(programs.boto3_directory(), temp_dir()), 'bash', '-ec', script]
    text = follow(commands('docs/getting-started.md', 'Start a server') + shlex.join(client))
    c.ok('the content goes both ways', 'HELLO\n' in text and 'the script has ended' in text, text)


def the_manual_moves_an_export(c):
    old, back = trees.build(temp_dir() + '/old', random.Random(1)), temp_dir()
    acls.set_acl(old / 'a/1', 'u::6 u:4001:4 g::0 m::4 o::0')
    acls.set_acl(old / 'a/b', 'u::7 g::5 g:4002:7 m::7 o::0', acls.DEFAULT)
    changes = 'rm $OLD/a/0; echo more >>$OLD/a/4096; touch -d @1234567890.5 $OLD/a/4095\n'  # the last within the same second
    text = follow(f'dfs server -dir ./data -fs 2>server.log &\nOLD={old} NEW=new; mkdir new\n' +
                  commands('docs/from-nfs.md', 'Prepare the file system') + commands('docs/from-nfs.md', 'Copy while the clients work') +
                  changes + 'echo begin\n' + commands('docs/from-nfs.md', 'Stop the clients and copy the rest') + 'echo "status $?"\n' +
                  f'dfs mount -keyFile copy.key team new; OLD=new NEW={back}; copy; umount new')
    c.ok('the comparison prints nothing', 'begin\nstatus 0\nthe script has ended' in text, text)
    c.equal('the way back yields the same tree', trees.differences(back, old), [])


checks = Checks()
isolate(checks)
run_cases(checks, [a_new_user_mounts_with_a_key, the_manual_shares_and_restores_a_file,
                   the_manual_mounts_a_subvolume, a_source_with_hosts_finds_their_key, the_manual_serves_files_by_s3,
                   the_manual_moves_an_export])
checks.done()

#!/usr/bin/env python3
"""Without apt, make uses what is installed, or names all that is missing in one message.  Older system headers are enough.
It starts no daemon, so it needs no simulation.
tier: quick"""
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.system import ROOT, run, temp_dir

o = arguments(__doc__)
c = Checks()
BASICS = 'make sh cc gcc as ar grep pkg-config protoc protoc-gen-c python3'.split()


def make_without_apt(target, lacking=(), *variables, extra=()):
    directory = pathlib.Path(temp_dir())
    for program in {*BASICS, *extra} - set(lacking):
        (directory / program).symlink_to(shutil.which(program, path=os.defpath) or shutil.which(program))
    return run([shutil.which('make'), '-s', '-C', ROOT, target, *variables], env={'PATH': str(directory), 'MAKEFLAGS': ''})


status, text = make_without_apt('deps-build')
c.ok('nothing is missing for the build', status == 0, text)
status, text = make_without_apt('deps', ['protoc'], 'CFLAGS=-nostdinc')
c.equal('the exit status if something is missing', status, 2)
c.equal('there is one message', text.count('there is no apt-get'), 1)
for word in 'protoc', 'libsodium', 'cmocka', 'strace':
    c.ok(f'it names {word}', word in text, text)
status, text = make_without_apt('deps-build', ['cc', 'gcc'])
c.ok('without a compiler, no installed library is named', 'C compiler' in text and 'libsodium' not in text, text)

old = pathlib.Path(temp_dir())
for name in 'lib/pkgconfig', 'linux', 'nghttp2':
    (old / name).mkdir(parents=True)
(old / 'lib/pkgconfig/raft.pc').write_text(f'libdir={old}/lib\nName: raft\nDescription: shared only\nVersion: 0.22.1\n')
(old / 'nghttp2/nghttp2.h').touch()
status, text = make_without_apt('deps-build', ['protoc'], f'RAFT_PREFIX={old}', f'CFLAGS=-I{old}', extra=['protoc-c'])
c.ok('C-Raft without its static library is named', 'make raft' in text, text)
c.ok('so is an nghttp2 without the limit for resets', 'nghttp2 1.57' in text, text)
c.ok('protoc-c serves in place of protoc', 'protoc' not in text, text)

(old / 'linux/fuse.h').write_text('#define flags2 reserved\n#include_next <linux/fuse.h>\n#undef flags2\n#undef FUSE_INIT_EXT\n')
sources = [x for x in pathlib.Path(ROOT, 'gateway/fs/fuse').glob('*.c') if '<linux/fuse.h>' in x.read_text()]
generated = pathlib.Path(o.dfs).resolve().parent / 'gen'
status, text = run(['cc', '-fsyntax-only', '-D_GNU_SOURCE', f'-I{ROOT}', f'-I{generated}', f'-I{old}', *sources])
c.ok('the FUSE protocol of Linux 5.15 is enough to compile', sources and status == 0, text)
c.done()

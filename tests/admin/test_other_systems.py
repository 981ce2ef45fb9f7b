#!/usr/bin/env python3
"""Without apt, make uses what is installed, or names all that is missing in one message.  Older system headers are enough, but
an older compiler is not.  It starts no daemon, so it needs no simulation.
tier: quick"""
import os
import pathlib
import shlex
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.system import ROOT, compiler, run, temp_dir

o = arguments(__doc__)
c = Checks()
BASICS = 'make sh ar grep pkg-config protoc protoc-gen-c python3'.split()


def wrap_compiler(path, *options):
    """The compiler keeps this script's PATH, because it may be a cache that searches there for the real one."""
    path.write_text(f'#!/bin/sh\nexport PATH={shlex.quote(os.environ["PATH"])}\nexec {shlex.join([*compiler(), *options])} "$@"\n')
    path.chmod(0o755)


def make_without_apt(target, lacking=(), *variables, extra=()):
    directory = pathlib.Path(temp_dir())
    for program in {*BASICS, *extra} - set(lacking):
        (directory / program).symlink_to(shutil.which(program, path=os.defpath) or shutil.which(program))
    if 'cc' not in lacking:
        wrap_compiler(directory / 'cc')
    return run([shutil.which('make'), '-s', '-C', ROOT, target, 'CC=cc', *variables], env={'PATH': str(directory), 'MAKEFLAGS': ''})


status, text = make_without_apt('deps-build')
c.ok('nothing is missing for the build', status == 0, text)
status, text = make_without_apt('deps', ['protoc'], 'CFLAGS=-nostdinc')
c.equal('the exit status if something is missing', status, 2)
c.equal('there is one message', text.count('there is no apt-get'), 1)
for word in 'protoc', 'libsodium', 'cmocka', 'strace':
    c.ok(f'it names {word}', word in text, text)
status, text = make_without_apt('deps-build', ['cc'])
c.ok('without a compiler, no installed library is named', 'C compiler' in text and 'libsodium' not in text, text)

# Wrappers pose as compilers of other versions.
compilers = pathlib.Path(temp_dir())


def install_compiler(name, gcc, clang=0):
    wrap_compiler(compilers / name, '-w', '-U__GNUC__', f'-D__GNUC__={gcc}', '-U__clang_major__', f'-D__clang_major__={clang}')


def make_with_those(*words):
    env = {'PATH': f'{compilers}:{os.environ["PATH"]}', 'MAKEFLAGS': ''}
    return run(['env', '-u', 'CC', 'make', '-s', '-C', ROOT, '--eval', 'choice: ; @echo $(CC) $(filter clang%,$(DEPS_BUILD))', *words], env=env)


for name in 'cc', 'gcc-16':
    install_compiler(name, 15)
for name in 'clang', 'clang-22':
    install_compiler(name, 4, 21)
c.equal('with older compilers, clang 22 is chosen and installed', make_with_those('choice')[1].split(), ['clang-22', 'clang-22'])
status, text = make_with_those('-j4', '-k', 'CC=cc', f'B={temp_dir()}', 'dfs')
c.ok('an older one gets one message, and compiles nothing', status == 2 and text.count('make deps-build') == 1 and '  CC  ' not in text, text)
install_compiler('clang', 4, 22)
c.equal('clang 22 serves under any name', make_with_those('choice')[1].split(), ['clang'])
install_compiler('cc', 16)
c.equal('GCC 16 as cc comes first', make_with_those('choice')[1].split(), ['cc'])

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
status, text = run([*compiler(), '-std=gnu23', '-fsyntax-only', '-D_GNU_SOURCE', f'-I{ROOT}', f'-I{generated}', f'-I{old}', *sources])
c.ok('the FUSE protocol of Linux 5.15 is enough to compile', sources and status == 0, text)
c.done()

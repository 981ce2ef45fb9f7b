#!/usr/bin/env python3
"""Without apt, make uses what is installed, or names all that is missing in one message.  It starts no daemon, so it needs no simulation.
tier: quick"""
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.system import ROOT, run, temp_dir

arguments(__doc__)
c = Checks()
BASICS = 'make sh cc gcc as grep pkg-config protoc protoc-gen-c python3'.split()


def make_without_apt(target, lacking=(), *variables):
    directory = pathlib.Path(temp_dir())
    for program in set(BASICS) - set(lacking):
        (directory / program).symlink_to(shutil.which(program, path=os.defpath) or shutil.which(program))
    return run([shutil.which('make'), '-s', '-C', ROOT, target, *variables], env={'PATH': str(directory), 'MAKEFLAGS': ''})


status, text = make_without_apt('deps-build')
c.ok('nothing is missing for the build', status == 0, text)
status, text = make_without_apt('deps', ['protoc'], 'CFLAGS=-nostdinc')
c.equal('the exit status if something is missing', status, 2)
c.equal('there is one message', text.count('there is no apt-get'), 1)
for word in 'protoc', 'libsodium', 'cmocka', 'strace':
    c.ok(f'it names {word}', word in text, text)
c.done()

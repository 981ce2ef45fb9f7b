"""Imitates a power cut on the files of a killed process, from its trace of preload/stop_at.c."""
import pathlib

DAMAGES = {'kept': lambda data: data, 'emptied': lambda _: b'', 'zeroed': lambda data: bytes(len(data))}


def damage_unflushed(steps, damage):
    """Applies one of DAMAGES to the files that these steps write, and never flush."""
    def paths(verb):
        return {x.split(' ', 1)[1] for x in steps if x.startswith(verb)}
    for path in map(pathlib.Path, paths('write') - paths('flush')):
        if path.is_file():
            path.write_bytes(DAMAGES[damage](path.read_bytes()))

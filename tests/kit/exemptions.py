"""The lines of a docstring by which a script departs from the defaults that dfs ships with.  tests/README.md says what each does.

    key: none, because SeaweedFS's master cannot have one."""
import pathlib
import re
import sys

VALUES = {'key': 'none', 'replication': '000', 'proofs': 'none'}
SUBJECTS_WITHOUT_PROOFS = ('security', 'upgrade', 'bench')  # what a caller without the key may do is part of what they test


def parse(docstring):
    """Returns the names of the exemptions.  Raises ValueError for a line that has another value, or no reason."""
    names = set()
    for line in re.finditer(rf'^({"|".join(VALUES)}): (.*)', docstring or '', re.M):
        if not re.match(rf'{VALUES[line[1]]}, because \S', line[2]):
            raise ValueError(f'write `{line[1]}: {VALUES[line[1]]}, because REASON` instead of `{line[0]}`')
        names.add(line[1])
    return names


def of_running_script():
    main = sys.modules['__main__']
    subject = pathlib.Path(getattr(main, '__file__', '.')).absolute().parent.name
    return parse(main.__doc__) | ({'proofs'} if subject in SUBJECTS_WITHOUT_PROOFS else set())


DECLARED = of_running_script()

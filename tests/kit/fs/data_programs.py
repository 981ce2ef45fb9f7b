"""Programs of data engineering, machine learning and HPC, in pinned versions.  They are fetched if they are missing."""
import os

from kit.fs.ganesha import debian_files
from kit.system import venv_with

LIBRARIES = 'awscrt==0.38.3', 'h5py==3.16.0', 'lmdb==3.1.0', 'numpy==2.6.0', 'safetensors==0.8.0'


def data_python():
    """A Python that has DuckDB and the LIBRARIES."""
    return os.path.join(venv_with('data', 'duckdb', '2.0.1', *LIBRARIES, pip_options=['--no-compile']), 'bin', 'python3')


def mpich_files():
    """The directory with Debian's MPICH."""
    return debian_files('mpich', ['mpich', 'libmpich12', 'libmpich-dev'])

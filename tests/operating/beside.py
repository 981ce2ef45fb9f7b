"""Imported first by the scripts of this folder, so that they find rig.py and kit.py in the one beside it."""
import os
import sys

sys.path.insert(1, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), 'integration'))

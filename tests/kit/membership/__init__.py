"""The nemesis for the machines of a cluster and their generated key.  trial.py has its rules."""

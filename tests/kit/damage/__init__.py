"""One damaged file on one node: the cluster, its clients, the faults, and the rules."""

"""The life of a cluster that grows, replaces its hardware and shrinks."""

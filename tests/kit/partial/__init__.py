"""The nemesis for partial failures: one node half works, or something harmless happens."""

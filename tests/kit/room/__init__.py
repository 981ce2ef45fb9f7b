"""Clusters of random shapes, and clients that use up their room."""

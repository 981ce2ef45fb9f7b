"""Faults of whole hosts, and the operator who meets them."""

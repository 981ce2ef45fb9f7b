"""Backups with recovery points."""

"""Machines with a systemd of their own."""

"""What the scripts for erasure coding share."""

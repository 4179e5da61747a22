"""Read manifests, apply changes, and prepare the simulation or the single pods that a command asks about."""

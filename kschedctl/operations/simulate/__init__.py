"""`simulate`: apply manifests and changes, and schedule all pods."""

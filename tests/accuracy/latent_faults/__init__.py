"""Restart pods and remove nodes on a real control plane, and score `kschedctl check` against what happens."""

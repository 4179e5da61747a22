"""Preemption: victim selection, PodDisruptionBudgets (PDBs), and the choice of a node."""

"""Storage logic: PVC binding, volume topology and attach limits.

Here, a "claim" is a PersistentVolumeClaim (PVC), a "volume" usually a PersistentVolume (PV), and a "class" a
StorageClass. The package uses no scheduler types; plugins convert its results to verdicts. Results are
vectors over node rows, and each distinct set of topology terms is evaluated only once.
"""

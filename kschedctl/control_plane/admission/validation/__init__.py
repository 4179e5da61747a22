"""Validation of new pods, with the rules and messages of each API server version.

Each module covers one part of the pod and yields errors in the API server's order. The rules read a JSON-like
document (`document`) through `Field` objects (`field`). Value types are not checked here.
"""

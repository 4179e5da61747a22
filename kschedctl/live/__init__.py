"""Read live clusters. This is the only package that contacts an API server, and it never writes."""

from kschedctl.live.connection import Connection, connect
from kschedctl.live.read import read_cluster
from kschedctl.live.snapshot import TakeOptions, take_snapshot

__all__ = ["Connection", "TakeOptions", "connect", "read_cluster", "take_snapshot"]

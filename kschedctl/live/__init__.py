"""Read live clusters and send them dry runs. No other package contacts an API server, and this one stores nothing."""

from kschedctl.live.connection import Connection, connect
from kschedctl.live.read import read_cluster
from kschedctl.live.snapshot import TakeOptions, take_snapshot

__all__ = ["Connection", "TakeOptions", "connect", "read_cluster", "take_snapshot"]

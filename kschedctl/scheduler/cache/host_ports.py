"""Host ports in use.

Like upstream `HostPortInfo`, this is a set and not a counter: if two pods hold a port, removing either frees
it.
"""

from __future__ import annotations

from typing import TypeAlias

import numpy as np
import numpy.typing as npt

from kschedctl.scheduler.cache.arrays import Mask

HostPort: TypeAlias = tuple[str, str, int]
"""`(ip, protocol, port)` with defaults filled in."""


ANY_IP = "0.0.0.0"


def ports_conflict(port: HostPort, other: HostPort) -> bool:
    """Return whether two host ports conflict. The wildcard address overlaps every address."""
    return port[1:] == other[1:] and (port[0] == other[0] or ANY_IP in (port[0], other[0]))


class UsedPorts:
    """The host ports in use on each row.

    Each port gets a bool (R,) column on first use. The number of distinct ports is small.
    """

    __slots__ = ("_count", "_used")

    def __init__(self, count: int, used: dict[tuple[str, int], dict[str, Mask]] | None = None) -> None:
        self._count = count
        self._used = used if used is not None else {}

    def take(self, index: npt.NDArray[np.int64]) -> UsedPorts:
        """Return a copy for chosen rows, int64 (R,)."""
        selected = {k: {ip: mask[index] for ip, mask in by_ip.items()} for k, by_ip in self._used.items()}
        return UsedPorts(len(index), selected)

    def rearranged(self, rows: npt.NDArray[np.int64]) -> UsedPorts:
        """Return a copy reindexed by `rows`, int64 (M,). An index of -1 gives a row with no ports in use."""
        reindexed = {
            k: {ip: np.append(mask, False)[rows] for ip, mask in by_ip.items()}
            for k, by_ip in self._used.items()
        }
        return UsedPorts(len(rows), reindexed)

    def column(self, port: HostPort) -> Mask:
        """Return the writable mask of rows that use exactly this port, bool (R,)."""
        ip, protocol, number = port
        by_ip = self._used.setdefault((protocol, number), {})
        mask = by_ip.get(ip)
        if mask is None:
            mask = by_ip[ip] = np.zeros(self._count, bool)
        return mask

    def conflicts(self, port: HostPort) -> Mask:
        """Return the rows on which the port is taken. The wildcard address overlaps every address."""
        ip, protocol, number = port
        in_use = np.zeros(self._count, bool)
        for used_ip, mask in self._used.get((protocol, number), {}).items():
            if ANY_IP in (ip, used_ip) or ip == used_ip:
                in_use |= mask
        return in_use

"""Host ports in use.

Like upstream `HostPortInfo`, this is a set and not a counter: if two pods hold a port, removing either frees
it.
"""

from __future__ import annotations

from typing import TypeAlias

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask

HostPort: TypeAlias = tuple[str, str, int]
"""`(ip, protocol, port)` with defaults filled in."""


ANY_IP = "0.0.0.0"


def ports_conflict(port: HostPort, other_port: HostPort) -> bool:
    """Return whether two host ports conflict. The wildcard address overlaps every address."""
    return port[1:] == other_port[1:] and (port[0] == other_port[0] or ANY_IP in (port[0], other_port[0]))


class UsedPorts:
    """The host ports in use on each row.

    Each port gets a bool (R,) column on first use. The number of distinct ports is small.
    """

    __slots__ = ("_masks_by_port", "_node_count")

    def __init__(self, node_count: int, masks_by_port: dict[tuple[str, int], dict[str, Mask]] | None = None) -> None:
        self._node_count = node_count
        self._masks_by_port = masks_by_port if masks_by_port is not None else {}

    def take(self, index: Ints) -> UsedPorts:
        """Return a copy for chosen rows, int64 (R,)."""
        selected_port_masks = {
            protocol_and_port: {ip: in_use_mask[index] for ip, in_use_mask in masks_by_ip.items()}
            for protocol_and_port, masks_by_ip in self._masks_by_port.items()
        }
        return UsedPorts(len(index), selected_port_masks)

    def rearranged(self, rows: Ints) -> UsedPorts:
        """Return a copy reindexed by `rows`, int64 (M,). An index of -1 gives a row with no ports in use."""
        reindexed_port_masks = {
            protocol_and_port: {ip: np.append(in_use_mask, False)[rows] for ip, in_use_mask in masks_by_ip.items()}
            for protocol_and_port, masks_by_ip in self._masks_by_port.items()
        }
        return UsedPorts(len(rows), reindexed_port_masks)

    def column(self, port: HostPort) -> Mask:
        """Return the writable mask of rows that use exactly this port, bool (R,)."""
        ip, protocol, port_number = port
        masks_by_ip = self._masks_by_port.setdefault((protocol, port_number), {})
        in_use_mask = masks_by_ip.get(ip)
        if in_use_mask is None:
            in_use_mask = masks_by_ip[ip] = np.zeros(self._node_count, bool)
        return in_use_mask

    def conflicts(self, port: HostPort) -> Mask:
        """Return the rows on which the port is taken. The wildcard address overlaps every address."""
        ip, protocol, port_number = port
        in_use = np.zeros(self._node_count, bool)
        for used_ip, in_use_mask in self._masks_by_port.get((protocol, port_number), {}).items():
            if ANY_IP in (ip, used_ip) or ip == used_ip:
                in_use |= in_use_mask
        return in_use

"""The container images present on each node, for ImageLocality."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.objects.go import int64_of
from kschedctl.objects.node import Node

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]


class ImageSpread(Struct, frozen=True):
    """The nodes that have one image.

    Attributes:
        rows: int64 (k,), those nodes in the order they were added.
        sizes: int64 (k,), the size in bytes that each node reports.
        kept: The size first reported by a node that has since been removed, if any.
        known_counts: int64 (k,), the image's node count as recorded in the scheduler's snapshot of each node.
            None means k for all.
    """

    rows: Ints
    sizes: Ints
    kept: int | None = None
    known_counts: Ints | None = None

    @property
    def size(self) -> int:
        """The size in bytes from the first node that reported the image. Later reports are ignored."""
        return int(self.sizes[0]) if self.kept is None else self.kept

    def spread_size(self, nodes: int) -> int | Ints:
        """Return the size scaled by the fraction of nodes that have the image, for each of `rows`."""
        if self.known_counts is None:
            return int64_of(self.size * (len(self.rows) / nodes))
        return np.array(
            [int64_of(self.size * (count / nodes)) for count in self.known_counts.tolist()], np.int64
        )

    def among(self, nodes: Mask) -> ImageSpread | None:
        """Restrict the spread to `nodes`, bool (N,). Return None if none of them has the image."""
        held = nodes[self.rows]
        return ImageSpread(self.rows[held], self.sizes[held], self.size) if held.any() else None


def image_table(
    nodes: Sequence[Node], addition: Sequence[int], kept: Mapping[str, int]
) -> dict[str, ImageSpread]:
    """Index the nodes' images by name.

    Args:
        nodes: The nodes by row.
        addition: Rows in the order they were added, which decides whose reported size is used.
        kept: Sizes reported by earlier nodes, by image name.
    """
    found: dict[str, dict[int, int]] = {}
    for row in addition:
        for image in nodes[row].status.images:
            for name in image.names:
                found.setdefault(name, {}).setdefault(row, image.size_bytes)
    return {
        name: ImageSpread(
            np.array(list(sizes), np.int64), np.array(list(sizes.values()), np.int64), kept.get(name)
        )
        for name, sizes in found.items()
    }

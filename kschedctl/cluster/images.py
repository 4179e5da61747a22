"""The container images present on each node, for ImageLocality."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.objects.go import int64_of
from kschedctl.objects.node import ContainerImage, Node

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


class ImageTable(Mapping[str, ImageSpread]):
    """The nodes' images by name. An entry is built when it is first read.

    Args:
        nodes: The nodes by row.
        addition: Rows in the order they were added, which decides whose reported size is used.
        kept: Sizes reported by earlier nodes, by image name.
        before: A table whose index is reused if only nodes without images have changed.
    """

    def __init__(
        self,
        nodes: Sequence[Node],
        addition: Sequence[int],
        kept: Mapping[str, int],
        before: ImageTable | None = None,
    ) -> None:
        rows = [row for row in addition if nodes[row].status.images]
        self._rows, self._kept = np.array(rows, np.int64), kept
        self._lists: list[Sequence[ContainerImage]] = [nodes[row].status.images for row in rows]
        self._spreads: dict[str, ImageSpread] = {}
        self._sizes: dict[str, dict[int, int]] = {}
        if before is not None and before._lists == self._lists:
            self._sizes = before._sizes
            return
        for position, images in enumerate(self._lists):
            for image in images:
                for name in image.names:
                    self._sizes.setdefault(name, {}).setdefault(position, image.size_bytes)

    def __getitem__(self, name: str) -> ImageSpread:
        if name not in self._spreads:
            sizes = self._sizes[name]
            rows, reported = self._rows[list(sizes)], np.array(list(sizes.values()), np.int64)
            self._spreads[name] = ImageSpread(rows, reported, self._kept.get(name))
        return self._spreads[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._sizes)

    def __len__(self) -> int:
        return len(self._sizes)


def image_table(
    nodes: Sequence[Node], addition: Sequence[int], kept: Mapping[str, int]
) -> dict[str, ImageSpread]:
    """Return all entries of an `ImageTable`."""
    return dict(ImageTable(nodes, addition, kept or {}))

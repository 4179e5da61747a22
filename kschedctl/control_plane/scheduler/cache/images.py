"""The container images present on each node, for ImageLocality."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.objects.go.semantics import float_to_int64
from kschedctl.objects.node import ContainerImage, Node


class ImageSpread(Struct, frozen=True):
    """The nodes that have one image.

    Attributes:
        rows: int64 (k,), those nodes in the order they were added.
        sizes: int64 (k,), the size in bytes that each node reports.
        retained_size: The size first reported by a node that has since been removed, if any.
        snapshot_node_counts: int64 (k,), the image's node count as recorded in the scheduler's snapshot of each node.
            None means k for all.
    """

    rows: Ints
    sizes: Ints
    retained_size: int | None = None
    snapshot_node_counts: Ints | None = None

    @property
    def size(self) -> int:
        """The size in bytes from the first node that reported the image. Later reports are ignored."""
        return int(self.sizes[0]) if self.retained_size is None else self.retained_size

    def scaled_size(self, node_count: int) -> int | Ints:
        """Return the size scaled by the fraction of nodes that have the image, for each of `rows`."""
        if self.snapshot_node_counts is None:
            return float_to_int64(self.size * (len(self.rows) / node_count))
        counts = self.snapshot_node_counts.tolist()
        return np.array([float_to_int64(self.size * (count / node_count)) for count in counts], np.int64)

    def restricted_to(self, node_mask: Mask) -> ImageSpread | None:
        """Restrict the spread to `node_mask`, bool (N,). Return None if none of them has the image."""
        is_selected = node_mask[self.rows]
        return ImageSpread(self.rows[is_selected], self.sizes[is_selected], self.size) if is_selected.any() else None


class ImageTable(Mapping[str, ImageSpread]):
    """The nodes' images by name. An entry is built when it is first read.

    Args:
        nodes: The nodes by row.
        insertion_order: Rows in the order they were added, which decides whose reported size is used.
        retained_sizes: Sizes reported by earlier nodes, by image name.
        previous_table: A table whose index is reused if only nodes without images have changed.
    """

    def __init__(
        self,
        nodes: Sequence[Node],
        insertion_order: Sequence[int],
        retained_sizes: Mapping[str, int],
        previous_table: ImageTable | None = None,
    ) -> None:
        rows = [row for row in insertion_order if nodes[row].status.images]
        self._rows_with_images = np.array(rows, np.int64)
        self._retained_sizes = retained_sizes
        self._image_lists: list[Sequence[ContainerImage]] = [nodes[row].status.images for row in rows]
        self._spread_by_image: dict[str, ImageSpread] = {}
        self._sizes_by_image: dict[str, dict[int, int]] = {}
        if previous_table is not None and previous_table._image_lists == self._image_lists:
            self._sizes_by_image = previous_table._sizes_by_image
            return
        for position, images in enumerate(self._image_lists):
            for image in images:
                for image_name in image.names:
                    self._sizes_by_image.setdefault(image_name, {}).setdefault(position, image.size_bytes)

    def __getitem__(self, image_name: str) -> ImageSpread:
        if image_name not in self._spread_by_image:
            size_by_position = self._sizes_by_image[image_name]
            rows = self._rows_with_images[list(size_by_position)]
            reported_sizes = np.array(list(size_by_position.values()), np.int64)
            self._spread_by_image[image_name] = ImageSpread(rows, reported_sizes, self._retained_sizes.get(image_name))
        return self._spread_by_image[image_name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._sizes_by_image)

    def __len__(self) -> int:
        return len(self._sizes_by_image)

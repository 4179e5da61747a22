"""The allocator error that aborts a pod's scheduling attempt."""

from __future__ import annotations


class AllocationError(Exception):
    """A fatal allocator error. It unwinds the search and is converted to an `error` verdict."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.text = text


class NodeAllocationError(AllocationError):
    """An allocator error that rejects only the current node."""

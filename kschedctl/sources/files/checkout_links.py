"""In CI, refuse links that leave their checkout. A pull request chooses them, and the machine has other files."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Final

from kschedctl.errors import InputError, printable_path

CHECKOUT_VARIABLE: Final = "KSCHEDCTL_CHECKOUT"
"""The environment variable from which the CLI takes the checkout of a CI job."""
_checkout: ContextVar[Path | None] = ContextVar("checkout of the CI job", default=None)


@contextmanager
def confine_links(checkout: str | None) -> Iterator[None]:
    """Make `check_links` refuse outward links within the block. Without a checkout, any link is followed."""
    token = _checkout.set(real_path(Path(checkout)) if checkout else None)
    try:
        yield
    finally:
        _checkout.reset(token)


def are_links_confined() -> bool:
    """Return whether there is any need to look for links."""
    return _checkout.get() is not None


def real_path(path: Path) -> Path:
    """Resolve links. Unlike `Path.resolve`, leave a loop for the read to report."""
    return Path(os.path.realpath(path))


def is_inside(root: Path, path: Path) -> bool:
    """Return whether a path leads to a repository's content. That excludes `.git`, where CI systems keep a token."""
    resolved = real_path(path)
    return resolved.is_relative_to(root) and ".git" not in map(str.lower, resolved.parts[len(root.parts) :])


def checkout_of(directory: Path) -> Path | None:
    """Return the checkout that the links in a directory must stay in, or None if they may lead anywhere.

    A base revision can be next to the job's checkout. If it has no `.git`, it starts where the two paths part.
    The directories above the job's checkout belong to the machine.
    """
    if (checkout := _checkout.get()) is None:
        return None
    directory = real_path(directory)
    if directory.is_relative_to(checkout):
        return checkout
    roots = [path for path in (*reversed(directory.parents), directory) if not checkout.is_relative_to(path)]
    return next((root for root in roots if os.path.exists(root / ".git")), roots[0] if roots else None)


def check_links(path: str) -> None:
    """Raise InputError if a part of a path is a link that leaves its checkout, whether or not its target exists."""
    if not are_links_confined():
        return
    for link in filter(os.path.islink, (*reversed(Path(path).parents), Path(path))):
        if (checkout := checkout_of(link.parent)) and not is_inside(checkout, link):
            # The error has no place, since an annotation would resolve it to the target.
            raise InputError(
                f"the link {printable_path(str(link))} leads outside of the checkout",
                hint="Remove it, or replace it with the files that it stands for.",
            )

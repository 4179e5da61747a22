"""Discovery of golden case files, either bundled or given by the user."""

from __future__ import annotations

import io
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, Final

from msgspec import Struct

from kschedctl.conformance.scenario import GoldenCase, parse_cases, read_cases
from kschedctl.errors import InputError, Place, UsageError
from kschedctl.sources.files.content import STDIN, Input

BUNDLED_GOLDEN_DIR: Final = Path(__file__).parent / "golden"
"""The golden cases of kube-scheduler that come with the program."""
BUNDLED_KARPENTER_CASES: Final = Path(__file__).parent / "karpenter.jsonl.gz"
BUNDLED_KUEUE_CASES: Final = Path(__file__).parent / "kueue.jsonl.gz"

_SUFFIXES: Final = (".jsonl.gz", ".jsonl")


class GoldenFile(Struct, frozen=True):
    """A file of golden cases, or standard input.

    Attributes:
        category: The file's path relative to the given directory, without its suffix.
        path: None for standard input.
    """

    category: str
    path: Path | None

    def cases(self, stdin: BinaryIO | None = None) -> Iterator[GoldenCase]:
        """Iterate over the cases.

        Raises:
            InputError: The file is unreadable or a line is not a golden case.
            UsageError: Standard input is not available.
        """
        if self.path is not None:
            return read_cases(self.path)
        if stdin is None:
            raise UsageError(f"cannot read {STDIN}: standard input is not available")
        return parse_cases(io.BytesIO(Input("stdin", stdin).read()), "stdin")


def golden_files(paths: Sequence[str]) -> list[GoldenFile]:
    """Expand files, directories (recursively, by name) and `-`. With no paths, use `BUNDLED_GOLDEN_DIR`.

    Raises:
        InputError: A path does not exist, or a directory contains no golden cases.
    """
    return [case_file for path in (paths or (str(BUNDLED_GOLDEN_DIR),)) for case_file in _expand_path(path)]


def _expand_path(path: str) -> list[GoldenFile]:
    if path == STDIN:
        return [GoldenFile("stdin", None)]
    root_path = Path(path)
    if not os.path.exists(root_path):
        raise InputError("no such file or directory", place=Place(file=path))
    if not os.path.isdir(root_path):
        return [GoldenFile(_file_stem(root_path.name), root_path)]
    try:
        next(root_path.iterdir(), None)  # the recursive search skips unreadable directories
    except OSError as error:
        raise InputError(f"cannot be read: {error.strerror}", place=Place(file=path)) from error
    case_files = sorted(case_file for suffix in _SUFFIXES for case_file in root_path.rglob(f"*{suffix}"))
    if not case_files:
        raise InputError(f"contains no golden cases (*{', *'.join(_SUFFIXES)})", place=Place(file=path))
    return [GoldenFile(_file_stem(case_file.relative_to(root_path).as_posix()), case_file) for case_file in case_files]


def _file_stem(name: str) -> str:
    return next((name.removesuffix(suffix) for suffix in _SUFFIXES if name.endswith(suffix)), name)

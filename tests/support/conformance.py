"""Golden decisions: known gaps, samples and builders of lines.

Gaps may only be removed, and percentages may only rise.
"""

import gzip
import json
import random
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import pytest

from kschedctl.conformance.golden_files import golden_files
from kschedctl.conformance.scenario import GoldenCase, read_cases

KNOWN_AGREEMENT: Final[dict[str, tuple[float, str]]] = {}
"""Category of the full corpus -> percent of its pods that agree, cut to two decimals, and the cause of the gap.

A category that is not here agrees on every pod.
"""

KNOWN_REJECTION_AGREEMENT: Final[dict[str, tuple[float, str]]] = {}
"""Like `KNOWN_AGREEMENT`, for whether the API server and kschedctl reject the same pods as invalid."""

KNOWN_MESSAGE_AGREEMENT: Final[dict[str, tuple[float, str]]] = {
    "1.37/invalid": (99.59, "one message about a pod-level request above its limit differs"),
}
"""Like `KNOWN_AGREEMENT`, for the error messages of the pods that the API server rejects."""

CORPUS = Path(__file__).parents[2] / "kschedctl" / "conformance" / "golden"
CATEGORIES = sorted(path.name.removesuffix(".jsonl.gz") for path in CORPUS.glob("*.jsonl.gz"))


def corpus_files(corpus: Path) -> list[Any]:
    """Return a test case for each golden file in a `--corpus` directory."""
    folder = corpus / "conformance"
    files = golden_files([str(folder)]) if folder.is_dir() else []
    return [pytest.param(file, id=file.category) for file in files]


def verdict(category: str, agreeing: int, pods: int, table: Mapping[str, tuple[float, str]] = KNOWN_AGREEMENT) -> str:
    """Describe how a category's agreement differs from the table, or return "" if it matches."""
    expected, _ = table.get(category, (100.0, ""))
    result = cut_percent(agreeing, pods)
    if result < expected:
        return f"{category}: {result} % of {pods} pods agree, which was {expected} % before"
    if category in table and result > expected:
        change = "take its line out of" if result == 100.0 else f"write {result} for it into"
        return f"{category}: {result} % agree now, more than {expected} %: {change} {__file__}"
    return ""


def cut_percent(agreeing: int, pods: int) -> float:
    """Return the percentage of pods that agree, truncated to two decimals so that 100 means all."""
    return agreeing * 10_000 // pods / 100


def some_cases(category: str, count: int, seed: int = 1) -> Iterator[GoldenCase]:
    """Yield a reproducible sample of a category's cases."""
    cases = list(read_cases(CORPUS / f"{category}.jsonl.gz"))
    yield from random.Random(seed).sample(cases, min(count, len(cases)))


def case(name="c1", *, results=None, pods=("p0",), **scenario):
    """Build a case with one empty node. By default, every pod is expected to be scheduled there."""
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "n1"},
        "status": {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "10"}},
    }
    listed = [{"metadata": {"name": p}, "spec": {"containers": [{"name": "main", "image": "app"}]}} for p in pods]
    data = {"scenario": {"name": name, "objects": [node], "pods": listed} | scenario}
    if results is not None:
        data["expected"] = {"name": name, "results": results}
    return data


def write(path, *cases):
    """Write cases to a file, gzipped if its name ends in `.gz`."""
    text = "".join(json.dumps(c) + "\n" for c in cases).encode()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress(text) if path.suffix == ".gz" else text)
    return path

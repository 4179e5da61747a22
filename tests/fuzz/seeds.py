"""Valid seed inputs: golden scenarios, fixtures, and the field values found in them."""

from __future__ import annotations

import gzip
import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from tests.support.fixture_files import find_fixtures

ROOT = Path(__file__).parents[2]
GOLDEN = ROOT / "kschedctl/conformance/golden"
_LARGEST_CASE = 20_000
_MOST_VALUES = 60

Data = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Seed:
    """A cluster and the pods to evaluate against it."""

    name: str
    cluster: Sequence[Data]
    candidates: Sequence[Data]
    config: Data | None = None
    gates: Mapping[str, bool] | None = None


@cache
def seeds() -> tuple[Seed, ...]:
    """Return all seeds, in the same order on every machine."""
    return (*_golden(), *_fixtures())


def _golden() -> Iterator[Seed]:
    for path in sorted(GOLDEN.rglob("*.jsonl.gz")):
        for i, line in enumerate(gzip.decompress(path.read_bytes()).splitlines()):
            scenario = json.loads(line)["scenario"]
            if len(line) > _LARGEST_CASE or not scenario.get("pods"):
                continue
            candidates = [{"apiVersion": "v1", "kind": "Pod"} | pod for pod in scenario["pods"][:3]]
            yield Seed(
                f"{path.relative_to(GOLDEN)}:{i}",
                scenario["objects"],
                candidates,
                scenario.get("config"),
                scenario.get("gates"),
            )


def _fixtures() -> Iterator[Seed]:
    for path in find_fixtures("cluster.yaml"):
        cluster = documents(path)
        for other in sorted(path.parent.rglob("*.yaml")):
            if other != path:
                yield Seed(str(other.relative_to(ROOT)), cluster, documents(other))


def documents(path: Path) -> list[Data]:
    """Read the objects of a YAML file, flattening Lists."""
    loaded = yaml.load_all(path.read_text(), Loader=yaml.CSafeLoader)
    return [item for document in loaded if isinstance(document, dict) for item in document.get("items", [document])]


@cache
def observed() -> Mapping[str, tuple[Any, ...]]:
    """Map each field name to its values in the seeds. A list item counts as a value of the list's field."""
    known: dict[str, dict[str, Any]] = defaultdict(dict)

    def note(key: str, value: Any) -> None:
        values = known[key]
        if len(values) < _MOST_VALUES:
            values.setdefault(json.dumps(value, sort_keys=True, default=str), value)
        if isinstance(value, dict):
            for inner, member in value.items():
                note(inner, member)
        elif isinstance(value, list):
            for member in value:
                note(key, member)

    for seed in seeds():
        for obj in (*seed.cluster, *seed.candidates):
            note("", obj)
    return {key: tuple(values.values()) for key, values in known.items()}

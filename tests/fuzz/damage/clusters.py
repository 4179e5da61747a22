"""The intact clusters, and the damage that is done to them."""

import gzip
import json
import lzma
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from random import Random
from typing import Any

from tests.fuzz.seeds import ROOT, Data, documents
from tests.gallery import causes, doubts
from tests.support import block_cases, check_cases
from tests.support.cases import Case
from tests.support.manifests import as_list

_SAMPLES = (
    "autoscaling/cluster-autoscaler.yaml",
    "autoscaling/karpenter.yaml",
    "check/cluster.yaml",
    "dra/cluster.yaml",
    "gang/cluster.yaml",
    "kueue/cluster.yaml",
    "planning/cluster.yaml",
    "preempt-cascade/cluster.yaml",
    "shop/prod.yaml",
    "storage/cluster.yaml",
)
_REQUIRED_FIELDS = frozenset(("apiVersion", "kind", "metadata", "name", "containers", "template", "key", "operator"))
"""Without one of these, most objects are rejected before any simulation."""
_DAMAGE_COUNTS = (1, 2, 4, 8, 16)


@dataclass(frozen=True)
class Intact:
    """A List or a snapshot. A cluster that was built to show one problem has the `arguments` and `files` that do."""

    name: str
    document: Data
    arguments: list[str] = field(default_factory=list)
    files: Data = field(default_factory=dict)


def read_cluster(path: Path) -> Intact:
    """Read a YAML file, or a List or snapshot as JSON, which may be compressed."""
    if path.suffix in (".yaml", ".yml"):
        text = json.dumps(as_list(documents(path)), default=lambda timestamp: timestamp.isoformat())
        return Intact(str(path), json.loads(text))
    content = path.read_bytes()
    return Intact(str(path), json.loads(gzip.decompress(content) if path.suffix == ".gz" else content))


@cache
def bundled_groups() -> tuple[list[Intact], ...]:
    """Return the samples and recorded snapshots, and the small clusters that have one problem each."""
    samples = [read_cluster(ROOT / "fixtures" / name) for name in _SAMPLES]
    with lzma.open(ROOT / "tests/accuracy/under_way/records.jsonl.xz") as lines:
        snapshots = {record["kind"]: record["snapshot"] for record in map(json.loads, lines)}
    recorded = [Intact(f"recorded rollout: {kind}", snapshot) for kind, snapshot in snapshots.items()]
    return [*samples, *recorded], list(_problem_clusters())


def _problem_clusters() -> Iterator[Intact]:
    cases = causes.CASES | doubts.CASES
    cases |= {code: build_case(failing) for code, (build_case, _, failing) in block_cases.CASES.items()}
    for check_id, table in check_cases.CASES.items():
        cases |= {f"{check_id}: {name}": case for name, (weights, case) in table.items() if weights}
    for name, case in cases.items():
        # The other cases need a server, or files in other formats.
        is_plain = type(case) is Case and "cluster.json" in case.arguments and all(map(str.isidentifier, case.files))
        if is_plain and isinstance(objects := case.files["cluster"], list) and objects:
            yield Intact(str(name), as_list(objects), case.arguments, case.files)


def damaged(intact: Data, rng: Random) -> tuple[Data, list[str]]:
    """Return a copy without some objects and fields, and a description of each loss."""
    document = json.loads(json.dumps(intact))  # unlike deepcopy, this separates the parts that objects share
    losses = []
    for _ in range(rng.choice(_DAMAGE_COUNTS)):
        by_kind = _objects_by_kind(document)
        if not by_kind:
            break
        # Kinds have equal chances however many objects they have, except that everything refers to nodes.
        kind = "Node" if "Node" in by_kind and rng.random() < 0.25 else rng.choice(list(by_kind))
        obj = rng.choice(by_kind[kind])
        title = f"{kind} {obj.get('metadata', obj).get('name', '')}"
        # A snapshot's pods refer to templates by index, and few commands answer without any Node.
        is_optional = len(by_kind[kind]) > 1 if kind == "Node" else kind != "podTemplates"
        if is_optional and rng.random() < 0.3:
            document["pods" if kind == "pods" else "items"].remove(obj)
            losses.append(f"{title}: dropped")
        else:
            losses.append(f"{title}: {_drop_field(obj, rng)}")
    return document, losses


def _objects_by_kind(document: Data) -> dict[str, list[Data]]:
    by_kind = defaultdict(list)
    for section in ("items", "pods", "podTemplates"):
        for obj in document.get(section, ()):
            by_kind[obj.get("kind", section)].append(obj)
    return by_kind


def _drop_field(obj: Data, rng: Random) -> str:
    fields = list(_optional_fields(obj))
    if not fields:
        return "unchanged"
    # Whole sections, such as `status`, would otherwise be rare among their many fields.
    ((parent, key, path),) = rng.choices(fields, [1 / path.count("/") for _, _, path in fields])
    if isinstance(parent[key], dict | list) and rng.random() < 0.3:
        parent[key].clear()
        return f"emptied {path}"
    del parent[key]
    return f"dropped {path}"


def _optional_fields(parent: Any, path: str = "") -> Iterator[tuple[Any, str | int, str]]:
    """Yield the parent, key and path of each field and list entry."""
    for key, value in parent.items() if isinstance(parent, dict) else enumerate(parent):
        if key not in _REQUIRED_FIELDS and not path.endswith("/containers"):
            yield parent, key, f"{path}/{key}"
        if isinstance(value, dict | list):
            yield from _optional_fields(value, f"{path}/{key}")

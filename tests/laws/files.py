"""Write inputs to the working directory. Each function returns the name of its file."""

import copy
import json
import zlib
from pathlib import Path

from tests.support import manifests as m
from tests.support import own_formats


def write(name: str, content) -> str:
    """Write text as it is, and anything else as JSON."""
    Path(name).write_text(content if isinstance(content, str) else json.dumps(content))
    return name


def write_objects(name: str, objects) -> str:
    return write(name, m.as_list(objects))


def write_export(name: str, objects, *, without_kind: str | None) -> str:
    """Write what kubectl lists if it is not asked for one kind. A uid tells its nodes from handwritten ones."""
    listed = [copy.deepcopy(item) for item in objects if item["kind"] != without_kind]
    for item in listed:
        if item["kind"] == "Node":
            item["metadata"]["uid"] = f"uid-of-{item['metadata']['name']}"
    return write_objects(name, listed)


def write_unique(prefix: str, content) -> str:
    """Name the file after its content, so that the earlier commands of a trial can still be repeated."""
    return write(f"{prefix}-{zlib.crc32(json.dumps(content).encode()):08x}.json", content)


def write_scenario(expectations: dict, **fields) -> str:
    return write_unique("scenario", own_formats.scenario(expectations, **fields))


def write_sweep(*axes: dict, **fields) -> str:
    return write_unique("sweep", own_formats.VERSION | {"kind": "Sweep", "axes": axes} | fields)


def with_changes(name: str, entries: list[dict]) -> str:
    """Copy a scenario or a sweep, and give the copy these changes."""
    document = json.loads(Path(name).read_text())
    return write_unique(document["kind"].lower(), document | {"changes": entries})

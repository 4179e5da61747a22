"""List the fields in Flux's and Argo CD's CRD files that `SPEC_FIELDS` lacks: unclassified_fields.py CRD..."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from kschedctl.gitops.documents import load
from kschedctl.products.gitops_fields import SPEC_FIELDS, SpecFields


def unclassified(path: str, schema: dict[str, Any], fields: SpecFields) -> Iterator[str]:
    """Yield the paths below a schema that no row names. An unsupported field stands for all its children."""
    if path.endswith(".template.spec"):
        fields = SPEC_FIELDS["Application"]
    for name, child in schema.get("items", schema).get("properties", {}).items():
        if name in f"{fields.handled} {fields.no_effect}".split():
            yield from unclassified(f"{path}.{name}", child, fields.children.get(name, SpecFields()))
        elif name not in fields.unsupported.split():
            yield f"{path}.{name}"


def main(files: list[str]) -> int:
    """Print the paths, and fail if there are any."""
    paths: list[str] = []
    for file in files:
        definition = load(Path(file).read_bytes())["spec"]
        kind = definition["names"]["kind"]
        for version in definition["versions"]:
            paths += unclassified(kind, version["schema"]["openAPIV3Schema"]["properties"]["spec"], SPEC_FIELDS[kind])
    print("\n".join(paths) or "all fields are classified")
    return bool(paths)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

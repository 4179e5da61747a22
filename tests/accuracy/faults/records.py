"""Read records.

A record has a `seed`, its `kind`, the `change`, the `faults` (objects, field and victim), the `real` outcome, and up
to three `snapshots`: `healthy`, `before` the release or drain if edits precede it, and `after` it.
"""

import json
import lzma
from pathlib import Path

BUNDLED = Path(__file__).with_name("records.jsonl.xz")


def read(path: Path = BUNDLED) -> list[dict]:
    """Read a directory of records, or a file with one record per line. An `.xz` file is decompressed."""
    if path.is_dir():
        records = [record for file in path.glob("*.json") for record in read(file)]
        return sorted(records, key=lambda record: record["seed"])
    with (lzma.open if path.suffix == ".xz" else open)(path, "rt") as lines:
        return [json.loads(line) for line in lines]

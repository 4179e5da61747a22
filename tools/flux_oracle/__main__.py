"""Compare `kschedctl render` and a gate with Flux's Go modules, on generated repositories."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

from tests.support.gitops import write_checkout
from tools.comparison import compare
from tools.flux_oracle.generator import generate


def record(driver: Path, seed: int) -> dict[str, Any]:
    """Return a generated case with what Flux would apply after its change."""
    case = generate(seed)
    checkouts = [write_checkout(f"flux-{side}", case[side]) for side in ("base", "head")]
    # The base is installed and then upgraded, as in a cluster that has run for a while.
    output = subprocess.run([driver, checkouts[0], *checkouts], capture_output=True, text=True, check=True).stdout
    _, before, after = map(json.loads, output.splitlines())
    if before["errors"]:
        sys.exit(f"seed {seed}: the generated base fails: {before['errors']}")
    failed_resources = [error.partition(":")[0] for error in after["errors"]]
    objects = sorted(after["objects"], key=json.dumps)
    changed_names = [f"{obj['kind']}/{obj['metadata']['name']}" for obj in objects if obj not in before["objects"]]
    return case | {"expected": {"failed": failed_resources, "objects": objects, "changed": changed_names}}


if __name__ == "__main__":
    sys.exit(compare(record, __doc__))

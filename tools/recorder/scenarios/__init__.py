"""Random scenarios for comparing kschedctl with kube-scheduler.

The scenario format is described in kschedctl/conformance/golden/README.md.

- `catalog` maps categories to generators and versions.
- `api`, `storage_api`, `device_api`, and `timeline` build fixed objects.
- `rng`, `draw`, `draw_small`, `constraints`, and `group_cluster` draw random ones.
- `release_changes` adapts older scenarios to locked gates and graduated APIs.
- Every other module holds the generators of one topic.

To add a category, write a function from an `Rng` to a scenario, and add a row to `catalog`.
"""

from tools.recorder.scenarios.catalog import categories, generate

__all__ = ["categories", "generate"]

"""The building blocks of `--since`, which finds the change since an earlier snapshot that blocks a workload.

Suppose that a Deployment ran yesterday and is pending today. Since then, 200 fields have changed, and one of them is a
new taint on its node pool.

1. `state` holds each of the two states, and `matching` pairs their objects, even if nodes were replaced.
2. `compare` lists the differences in the `fields` that matter.
3. `culprits` bisects the differences. For each trial simulation, `rewind` builds the cluster with some undone.
4. `restorations` has the fix that a user can apply, here the removal of the taint.

The simulations themselves are run by `kschedctl.operations.shared.since`.
"""

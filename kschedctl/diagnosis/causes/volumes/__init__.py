"""Explain why a pod's volumes keep it pending, and propose fixes.

The scheduler only reports that a pod "has unbound immediate PersistentVolumeClaims". This package follows the PVC to
its PV or StorageClass and names the fault, such as "PVC data needs 20Gi, but PV disk-1 is too small, with 10Gi".

`claims` and `unusable_claims` are the entry points for such explanations. `pvc_fixes` and `attach_limit_fixes` are the
entry points for candidate fixes, which `advice` verifies by simulation. Throughout the package, a `claim` is
a PVC unless its type says otherwise, and a static PV is one that no provisioner created.
"""

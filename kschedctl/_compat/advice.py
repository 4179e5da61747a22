"""Released builders of fixes. Reports do not suggest the PVC fixes, because the pod loses its data."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator

from kschedctl.advice import kubectl
from kschedctl.advice.patch_target import PatchTarget
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.candidate_fix import CandidateFix
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.volumes.pvc_helpers import claim_name_patch, volume_index
from kschedctl.objects.json_patch import apply_patch, remove_op, replace_op, to_document
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.scheduler.volumes.catalog import StorageCatalog
from kschedctl.scheduler.volumes.claims import ClaimUse, claim_uses
from kschedctl.scheduler.volumes.cluster_storage import ClusterStorage


def as_empty_dir(situation: FixContext, use: ClaimUse) -> Iterator[CandidateStep]:
    """Replace one volume with an emptyDir."""
    yield as_empty_dirs((volume_index(situation, use),), situation)


def as_empty_dirs(places: tuple[int, ...], situation: FixContext) -> CandidateStep:
    """Replace the volumes at the given indexes with emptyDirs."""
    names = {index: situation.pod.spec.volumes[index].name for index in places}
    patch = PodPatch(tuple(replace_op({"name": names[i], "emptyDir": {}}, "spec", "volumes", i) for i in places))
    text = f"Use an emptyDir for volume {' and '.join(names.values())}"
    return CandidateStep(FixKind.NEW_CLAIM, text, (patch,), cost_factor=1.5 * len(names), dedup_key="emptyDir")


def echoing(made: PersistentVolumeClaim) -> str:
    """Return the command that prints a PVC's manifest."""
    return f"echo {shlex.quote(json.dumps(apply_patch(to_document(made), [remove_op('status')])))}"


def free_claims(situation: FixContext, use: ClaimUse, catalog: StorageCatalog) -> Iterator[CandidateStep]:
    """Yield up to two fixes that mount an unused PVC from the same namespace."""
    mounted = {other.key for other in claim_uses(situation.pod)}
    users = ClusterStorage.of(situation.cluster).volume_users
    unused = [
        claim.name
        for key, claim in sorted(catalog.claims.items())
        if key.namespace == use.key.namespace and key not in mounted and not users.pods_using(key)
        if not (claim.metadata.controller or claim.metadata.deletion_timestamp or claim.status.phase == "Lost")
    ]
    for name in unused[:2]:
        text = f"Mount PVC {name} instead of {use.key.name}"
        topic = f"another claim for {use.volume}"
        yield CandidateStep(FixKind.NEW_CLAIM, text, (claim_name_patch(situation, use, name),), dedup_key=topic)


def pod_commands(self: PatchTarget, suggestion: CandidateFix) -> Iterator[str]:
    """Yield the commands that apply a fix to every target."""
    for target in self.targets:
        if operations := [op for patch in self.patches(suggestion.steps, target) or () for op in patch]:
            if self.file is not None:
                yield kubectl.patch_file(self.file, operations)
            elif target.kind == "Pod" and self.needs_new_pod(suggestion.steps):
                yield kubectl.recreate(target, operations)
            else:
                yield kubectl.patch(target, operations)

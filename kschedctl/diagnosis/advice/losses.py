"""Judge every step by what its changes lose. No kind of fix declares a deleted PVC, an outage or lost work itself."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.step import ChangeStep, changes_of
from kschedctl.objects.reporting.loss import ChangeLoss
from kschedctl.whatif.changes.changes import Change, Delete
from kschedctl.whatif.changes.losses import losses_of_changes
from kschedctl.whatif.changes.object_changes import JsonPatch, cluster_changes, reference_key, with_patches

_STRATEGY_PATHS: Final = ("/spec/strategy", "/spec/updateStrategy")


def added_losses(
    earlier: Iterable[ChangeStep], changes: Sequence[Change], definitions: Definitions, victims: Iterable[str] = ()
) -> frozenset[ChangeLoss]:
    """Return what some changes and their `victims` lose beyond the `earlier` steps."""
    made = changes_of(earlier)
    return losses_of([*made, *changes], definitions, victims) - losses_of(made, definitions)


def losses_of(
    changes: Sequence[Change], definitions: Definitions, victims: Iterable[str] = ()
) -> frozenset[ChangeLoss]:
    """Return what some changes lose, with the preemption of the `victims` that they lead to.

    What the user's manifests would lose without the changes does not count.
    """
    preemptions = (Delete(victim.replace("/", "/Pod/")) for victim in victims)
    changes = [definitions.as_sent(change) for change in (*changes, *preemptions) if change_target(change)]
    if (key := repr(changes)) not in definitions.known_losses:
        definitions.known_losses[key] = _simulated_losses(changes, definitions) if changes else frozenset()
    return definitions.known_losses[key]


def _simulated_losses(changes: Sequence[Change], definitions: Definitions) -> frozenset[ChangeLoss]:
    admission = definitions.admission
    session = admission.session if admission else None
    namespaces = {target.namespace for target in filter(None, map(change_target, changes))}
    patches = [change for change in changes if isinstance(change, JsonPatch) and _exists(change, definitions)]
    release = definitions.release
    patched = with_patches(release, patches, admission.pod_templates if admission else None)
    edited = [(old, new) for old, new in zip(release.objects, patched.objects, strict=True) if old is not new]
    # The price of a new strategy is paid in the next rollout.
    restarted = [
        reference_key(patch.reference)
        for patch in patches
        if any(operation["path"].startswith(_STRATEGY_PATHS) for operation in patch.operations)
    ]
    losses = losses_of_changes(
        definitions.cluster,
        namespaces,
        cluster_changes(release.objects, changes),
        manifests=[new for _, new in edited],
        restarted=restarted,
        session=session,
    )
    if losses and edited:
        in_release = [key for key in restarted if definitions.file_of(Reference(*key))]
        losses -= losses_of_changes(
            definitions.cluster,
            namespaces,
            manifests=[old for old, _ in edited],
            restarted=in_release,
            session=session,
        )
    return losses


def _exists(patch: JsonPatch, definitions: Definitions) -> bool:
    """Return whether a patched object has anything to lose. The input may have only the pods of a workload."""
    key = reference_key(patch.reference)
    return bool(definitions.live_object(Reference(*key)) or definitions.cluster.descendant_pods(key))

"""Patch an object in the simulated cluster: edit its known fields, decode them, and send the update."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.control_plane.apiserver.partial_document import PartialDocument
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import ReplicatedWorkload, key_of
from kschedctl.errors import Place, UsageError
from kschedctl.objects.core import Namespace, PodDisruptionBudget, ResourceQuota
from kschedctl.objects.digests.field_digests import with_field_digests
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import add_op, apply_patch
from kschedctl.objects.pod import Pod, PodStatus
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.eviction.disruption_budgets import update_pdb
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.workloads.apply import apply_object
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode
from kschedctl.sources.parsing.untyped_data import mapping_at
from kschedctl.sources.validation.auxiliary_objects import auxiliary_problems
from kschedctl.sources.validation.quantities import QuantityCheck, quantity_message
from kschedctl.whatif.changes.decoding import check_workload
from kschedctl.whatif.changes.known_fields import has_whole_template, known_document, with_summaries, without_summaries
from kschedctl.whatif.changes.patch_formats import Original, Patcher
from kschedctl.whatif.changes.writes import write_request


def patch_object(
    api_state: ApiState,
    old: TopLevel,
    patcher: Patcher,
    rollout: RolloutMode,
    failure: str,
    place: Place | None,
    *,
    recreate: bool = False,
) -> PartialDocument:
    """Apply a patch, even if admission refuses it, and return the object's fields before and after.

    With `recreate`, admission sees a deletion and a creation instead of an update.

    Raises:
        UsageError: The patch or its result is malformed. The message starts with `failure`.
    """
    written, is_complete = _last_write(api_state, old)
    if is_complete:
        old = with_field_digests(old, written)
    elif api_state.admission_inputs is not None:
        old = api_state.admission_inputs.cluster.exported.with_digests(old)
    new, patched = patched_object(old, lambda original: _with_account_alias(patcher(original)), failure, written)
    if recreate:
        api_state.submit(AdmissionRequest.deletion(old, place=place))
        if isinstance(old, PersistentVolumeClaim):  # other kinds are recreated in a way that keeps their volumes
            api_state.deleted_objects[key_of(old)] = old
    if recreate and isinstance(new, Pod) and new.is_terminal:
        new = replace(new, status=PodStatus())
    if not (recreate and isinstance(new, Pod)):  # a new pod is admitted when it is created
        document = patched.new if is_complete else None
        api_state.submit(
            write_request(api_state, new, None if recreate else old, place=place, document=document, partial=patched)
        )
    api_state.documents = {**api_state.documents, key_of(new): (patched.new, is_complete)}
    is_bound_pod = isinstance(new, Pod) and new.spec.node_name
    if is_bound_pod or isinstance(new, Namespace | ResourceQuota):
        api_state.put(new)
    elif isinstance(new, PodDisruptionBudget):
        update_pdb(api_state, new)
    elif isinstance(new, PersistentVolumeClaim) and not new.spec.volume_name:
        api_state.sync_claim(new)  # unlike an apply, a patch can remove what controllers wrote
    else:
        apply_object(api_state, new, RolloutMode(rollout))
    return patched


def _with_account_alias(patched: PartialDocument) -> PartialDocument:
    """Refill an empty serviceAccountName from serviceAccount, as the API server does.

    A live object has the same name in both fields, although the input stores only the first.
    """
    path = (*template_path(patched.old["kind"]), "spec")
    spec = mapping_at(patched.new, *path)
    if patched.is_whole((*path, "serviceAccount")):
        alias = spec.get("serviceAccount")
    else:
        alias = mapping_at(patched.old, *path).get("serviceAccountName")
    if not spec or not alias or spec.get("serviceAccountName"):
        return patched
    return replace(patched, new=apply_patch(patched.new, [add_op(alias, *path, "serviceAccountName")]))


def _last_write(api_state: ApiState, obj: TopLevel) -> tuple[Mapping[str, Any], bool]:
    key = key_of(obj)
    if key in api_state.documents:
        return api_state.documents[key]
    if api_state.admission_inputs is not None:
        release = api_state.admission_inputs.release
        manifest = next((other for other in reversed(release.objects) if key_of(other) == key), None)
        if manifest is not None and (document := release.documents_by_id().get(id(manifest))):
            return document, True
    return {}, False


def patched_object(
    old: TopLevel, patcher: Patcher, failure: str, written: Mapping[str, Any]
) -> tuple[TopLevel, PartialDocument]:
    """Return the result of a patch, and its fields. `written` is the object's last document, if it has one.

    Raises:
        UsageError: The patch or its result is malformed.
    """
    document = known_document(default_node(old) if isinstance(old, Node) else old, written)
    patched = patcher(Original(document, type(old), False, failure))
    try:
        new = decode(patched.new, type(old))
    except SchemaMismatchError as error:
        raise UsageError(f"{failure}: {path_text(error.mismatches[0].path)}: {error.mismatches[0].message}") from error
    if (key_of(new), new.kind) != (key_of(old), document["kind"]):
        raise UsageError(f"{failure}: a patch cannot change the kind, name or namespace", hint="Use add-object.")
    for path, quantity in QuantityCheck().find_invalid(new):
        raise UsageError(f"{failure}: {quantity_message(path, quantity)}")
    for problem in auxiliary_problems(new):
        raise UsageError(f"{failure}: {path_text(problem.path)}: {problem.message}")
    check_workload(old, new, failure)
    if (
        isinstance(new, ReplicatedWorkload)
        and new.spec.replicas is None
        and ("spec", "replicas") in patched.whole_paths
    ):
        new = replace(new, spec=replace(new.spec, replicas=1))  # the default; only an apply keeps the live count
    new = with_summaries(old, new, patched)
    if has_whole_template(old, document):
        patched = replace(patched, whole_paths=(*patched.whole_paths, template_path(type(old).__name__)))
    return new, replace(patched, old=without_summaries(patched.old), new=without_summaries(patched.new))

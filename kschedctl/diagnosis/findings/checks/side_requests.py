"""Put to the admission policies the requests that come with new pods, but that no simulation sends.

The input does not show as which user an operator or a rollout controller sends them. So a denial counts if it holds
for any user, or if it depends on the object and the live workload shows no exemption. Even that is uncertain: the
scheduler may choose another node, and such a controller may add to its workload.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.admission.webhook_rules import covers
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Undecided
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import find_workload, root_owner
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks.admission import ADMISSION_POLICY, write_findings
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.operator_writes import operator_writes
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.requested_pods import requested_pods
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.objects.admission_policies import ValidatingAdmissionPolicy
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.products.rollout_controllers import ROLLOUT_CONTROLLERS
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.sources.operators.embedded_template import embedded_template_path


@runs_on(CreatedPods)
def denied_side_requests(created: CreatedPods) -> Iterator[Finding]:
    """Report the first denial for each workload."""
    policies = created.session.cluster.objects.all(ValidatingAdmissionPolicy).values()
    matches = filter(None, (policy.spec.match_constraints for policy in policies))
    rules = [rule for match in matches for rule in match.resource_rules]
    requests: list[AdmissionRequest] = []
    if any(covers(rule, "CREATE", "", "pods", "binding") for rule in rules):
        requests += _bindings(created)
    if any(covers(rule, "CREATE", "apps", "replicasets") for rule in rules):
        requests += _replica_sets(created)
    if rules and created.manifests:
        requests += operator_writes(created)
    denied: dict[WorkloadKey, Undecided] = {}
    for request in (request for request in requests if request.workload not in denied):
        if denials := _denials(created, request):
            doubts = tuple(replace(denial, is_certain=False) for denial in denials)
            denied[request.workload] = Undecided(replace(request, violations=doubts))
    return write_findings(denied.values())


def _denials(created: CreatedPods, request: AdmissionRequest) -> list[RuleViolation]:
    admit = created.session.admission_control.admit
    violations = [each for each in admit(request).request.violations if each.rule == ADMISSION_POLICY.id]
    exempting = set()
    if any(each.needs_exemption for each in violations) and (live := _live_version(created, request)):
        earlier = replace(request, object=live, submitted=live)
        exempting = {each.culprit for each in admit(earlier).request.violations}
    return [each for each in violations if each.is_certain or (each.needs_exemption and each.culprit not in exempting)]


def _live_version(created: CreatedPods, request: AdmissionRequest) -> TopLevel | None:
    """Return what the same sender has written before: the object itself, or the ReplicaSet of the running pods."""
    store = loaded_records(created.session.autoscaling.loaded).store
    if request.old_object is not None or request.key.kind != "ReplicaSet":
        return request.old_object
    owners = (store.ownership.owner_chain(pod)[0] for pod in store.descendant_pods(request.workload))
    return next(filter(None, map(store.ownership.workload, owners)), None)


def _bindings(created: CreatedPods) -> list[AdmissionRequest]:
    """Return one request for each workload and node."""
    if created.simulator is None:
        placements = [(record, created.chosen_node) for record in created.pods]
    else:
        placements = [(task.record, task.node) for task in created.simulator.tasks if task.record is not None]
    requests: dict[tuple[WorkloadKey, str], AdmissionRequest] = {}
    for record, node_name in placements:
        admitted = record.pod
        if node_name and not admitted.node_name:  # a pod that names its node is not bound
            pod = Pod(metadata=admitted.metadata, spec=replace(admitted.spec, node_name=node_name))
            workload = root_owner(pod, created.session.cluster.objects)
            requests.setdefault((workload, node_name), AdmissionRequest.binding(pod, workload))
    return list(requests.values())


def _replica_sets(created: CreatedPods) -> Iterator[AdmissionRequest]:
    """Yield the ReplicaSets that stand for a rollout controller's own, which have the labels of their template."""
    kinds = {row.kind for row in ROLLOUT_CONTROLLERS}
    for requested in created.cached(requested_pods):
        owner = requested.pod.metadata.controller
        if owner is None or requested.workload.kind not in kinds or not requested.is_needed:
            continue
        key = WorkloadKey(owner.kind, requested.pod.namespace, owner.name)
        stand_in = find_workload(key, created.session.cluster.objects)
        if isinstance(stand_in, ReplicaSet) and embedded_template_path(stand_in) is not None:
            metadata = ObjectMeta(
                name=stand_in.name,
                namespace=stand_in.namespace,
                labels=stand_in.spec.template.metadata.labels,
                owner_references=stand_in.metadata.owner_references,
            )
            sender, owners = requested.workload.kind, (requested.workload,)
            yield AdmissionRequest.write(replace(stand_in, metadata=metadata), sender=sender, owners=owners)

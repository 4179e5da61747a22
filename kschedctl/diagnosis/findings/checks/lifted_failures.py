"""Decide whether what a recorded failure names has changed, so that the record says nothing about a new pod."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from kschedctl.control_plane.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.control_plane.apiserver.plugins.resource_quota import selects_priority
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.core import Namespace, ResourceQuota
from kschedctl.objects.extensions import MutatingWebhookConfiguration, ValidatingWebhookConfiguration, Webhook
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.selectors import SelectorError, parse_label_selector

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.simulation.recorded.records import Record, Records
    from kschedctl.simulation.session import Session
    from kschedctl.simulation.store import Store

_LACKS_QUOTA: Final = "insufficient quota to match these scopes"
_NAMED_FIELDS: Final = {
    r"match these scopes: \[\{PriorityClass In \[([^]]*)\]\}\]": "priority_class_name",
    r"no PriorityClass with name (\S+) was found": "priority_class_name",
    r'RuntimeClass "([^"]+)" not found': "runtime_class_name",
}
"""The API server's refusals that list every value of a pod's field that they apply to. A webhook's may not."""
_AMOUNT: Final = re.compile(r"(?<![^,])([\w./-]+)=(\d{1,18}(?:[mkMGT]|[KMGT]i)?)(?=,|$)")
_RESTRICTED_CONTROLS: Final = frozenset({
    "allowPrivilegeEscalation != false", "unrestricted capabilities", "restricted volume types",
    "runAsNonRoot != true", "runAsUser=0", "seccompProfile",
})  # fmt: skip
_BASELINE_DETAILS: Final = re.compile(r"must not include|hostPath|must not set securityContext\.seccompProfile")
"""Details of those controls that the baseline level may forbid too."""


def is_refusal_lifted(record: Record, pod: PodRecord, records: Records, before: Session, after: Session) -> bool:
    """Return whether the API server's reason for refusing a controller's pods no longer applies to a pod."""
    return (
        is_webhook_lifted(record.message, pod.namespace, before, after)
        or _is_security_level_lowered(record.message, pod.namespace, after)
        or _is_quota_raised(record, records, after)
        or _is_cause_removed(record, pod, after, records.store)
    )


def is_webhook_lifted(message: str, namespace: str, before: Session, after: Session) -> bool:
    """Return whether the webhook in a message is deleted, leaves out a namespace, or may now be unreachable."""
    if (match := re.search(r'(failed calling|admission) webhook "([^"]+)"', message)) is None:
        return False
    if (webhook := find_webhook(after, match[2])[1]) is None:
        return find_webhook(before, match[2])[1] is not None
    return (match[1] != "admission" and webhook.failure_policy == "Ignore") or _excludes(webhook, namespace, after)


def find_webhook(session: Session, name: str) -> tuple[WorkloadKey, Webhook] | tuple[None, None]:
    """Return a webhook and the configuration that holds it."""
    configurations: list[MutatingWebhookConfiguration | ValidatingWebhookConfiguration] = [
        *session.cluster.objects.all(MutatingWebhookConfiguration).values(),
        *session.cluster.objects.all(ValidatingWebhookConfiguration).values(),
    ]
    for configuration in configurations:
        for webhook in configuration.webhooks:
            if webhook.name == name:
                return WorkloadKey(type(configuration).__name__, "", configuration.name), webhook
    return None, None


def _excludes(webhook: Webhook, name: str, session: Session) -> bool:
    """Return whether a webhook's namespaceSelector is known to leave out a namespace."""
    namespace = session.cluster.objects.find(Namespace, name)
    if webhook.namespace_selector is None or namespace is None:
        return False
    labels = {**namespace.metadata.labels, "kubernetes.io/metadata.name": name}
    try:
        return not parse_label_selector(webhook.namespace_selector).matches(labels)
    except SelectorError:
        return False


def _is_security_level_lowered(message: str, name: str, session: Session) -> bool:
    """Return whether a namespace now enforces a level that allows every violation in a message."""
    match = re.search(r'violates PodSecurity "(\w+):[^"]*": (.*)', message)
    if match is None or (namespace := session.cluster.objects.find(Namespace, name)) is None:
        return False
    level = namespace.metadata.labels.get(ENFORCE_LABEL)
    controls = re.sub(r" \([^()]*\)", "", match[2]).split(", ")
    return level == "privileged" or (
        (match[1], level) == ("restricted", "baseline")
        and _RESTRICTED_CONTROLS.issuperset(controls)
        and not _BASELINE_DETAILS.search(match[2])
    )


def _is_quota_raised(record: Record, records: Records, session: Session) -> bool:
    """Return whether a quota now fits all missing pods at their recorded size, which includes injected containers."""
    from kschedctl.whatif.missing_pods import missing_count

    match = re.search(r"exceeded quota: ([^\s,]+), requested: (\S+), used: (\S+), limited: ", record.message)
    if match is None or (controller := records.store.ownership.workload(record.subject)) is None:
        return False
    quota = session.cluster.objects.find(ResourceQuota, match[1], record.subject.namespace)
    requested, used = ({name: parse_quantity(value).nano for name, value in _AMOUNT.findall(match[n])} for n in (2, 3))
    if quota is None or requested.keys() != used.keys() or len(requested) != match[2].count("="):
        return False
    count = missing_count(records, controller)
    return all(
        name not in quota.spec.hard or used[name] + count * amount <= parse_quantity(quota.spec.hard[name]).nano
        for name, amount in requested.items()
    )


def _is_cause_removed(record: Record, pod: PodRecord, session: Session, loaded: Store) -> bool:
    """Return whether a pod no longer uses what a refusal names, or a new quota supplies what it lacked."""
    if _LACKS_QUOTA in record.message and "PriorityClass" in record.message:
        old_quotas = [quota for quota in loaded.all(ResourceQuota) if quota.namespace == pod.namespace]
        had_quota = any(selects_priority(quota, pod.pod) for quota in old_quotas)
        has_quota = any(selects_priority(quota, pod.pod) for quota in session.quotas.quotas_in(pod.namespace))
        if has_quota and not had_quota:
            return True
    if (controller := loaded.ownership.workload(record.subject)) is None:
        return False
    for pattern, field in _NAMED_FIELDS.items():
        if match := re.search(pattern, record.message):
            # If the old template lacks the value too, a webhook sets it.
            names = match[1].split()
            return getattr(pod_template(controller).spec, field) in names and getattr(pod.pod.spec, field) not in names
    return False

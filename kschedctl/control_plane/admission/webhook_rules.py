"""Which requests the API server sends to an admission webhook."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.control_plane.admission.defaults import NAMESPACE_NAME_LABEL
from kschedctl.objects.admission_policies import MatchResources
from kschedctl.objects.core import Namespace
from kschedctl.objects.extensions import (
    MutatingWebhookConfiguration,
    ValidatingWebhookConfiguration,
    Webhook,
    WebhookRule,
)
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.selectors import SelectorError, parse_label_selector

WEBHOOK_CONFIGURATIONS: Final[tuple[type[MutatingWebhookConfiguration | ValidatingWebhookConfiguration], ...]] = (
    MutatingWebhookConfiguration,
    ValidatingWebhookConfiguration,
)


def intercepts_pod_create(webhook: Webhook, subresource: str = "") -> bool:
    """Return whether a rule matches the creation of a pod, or of its subresource, as rules.Matcher does."""
    return any(
        covers(rule, "CREATE", "", "pods", subresource) and rule.scope != "Cluster" and has_version(rule, "v1")
        for rule in webhook.rules
    )


def has_version(rule: WebhookRule, version: str) -> bool:
    """Return whether a rule lists an API version."""
    return not {"*", version}.isdisjoint(rule.api_versions)


def covers(rule: WebhookRule, operation: str, group: str, resource: str, subresource: str = "") -> bool:
    """Return whether a rule lists an operation on a resource, in any version and scope."""
    resources = (entry.partition("/") for entry in rule.resources)
    return (
        not {"*", operation}.isdisjoint(rule.operations)
        and not {"*", group}.isdisjoint(rule.api_groups)
        and any(name in ("*", resource) and part in ("*", subresource) for name, _, part in resources)
    )


def may_select(
    webhook: Webhook | MatchResources, name: str, namespace: Namespace | None, labels: Mapping[str, str]
) -> bool:
    """Return whether the selectors admit an object with these labels in the named namespace.

    If the input lacks the Namespace, only its name can rule the webhook out.
    """
    selector = webhook.namespace_selector
    if namespace is None and selector is not None:
        selector = LabelSelector(
            match_labels={key: value for key, value in selector.match_labels.items() if key == NAMESPACE_NAME_LABEL},
            match_expressions=tuple(
                entry for entry in selector.match_expressions if entry.key == NAMESPACE_NAME_LABEL
            ),
        )
    namespace_labels = {**(namespace.metadata.labels if namespace else {}), NAMESPACE_NAME_LABEL: name}
    return selects(selector, namespace_labels) and selects(webhook.object_selector, labels)


def selects(selector: LabelSelector | None, labels: Mapping[str, str]) -> bool:
    """Return whether a selector matches. An absent or invalid one does."""
    try:
        return selector is None or parse_label_selector(selector).matches(labels)
    except SelectorError:
        return True

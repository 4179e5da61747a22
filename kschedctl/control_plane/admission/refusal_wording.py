"""Word the API server's refusal of a pod. A simulated and a recorded refusal have the same message."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Sequence
from typing import Any, Final

from kschedctl.control_plane.admission.limit_wording import limit_wording
from kschedctl.control_plane.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.control_plane.admission.quota import QuotaShortage
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.reporting.wording import Wording, describe_command, quotation
from kschedctl.objects.text.units import format_quantity

_NAME: Final = r"[\w.-]{1,253}"
_CERTIFICATE_ERROR: Final = "x509:"
_LIST_WEBHOOKS: Final = "kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations"
_MAX_INLINE: Final = 60
_MAX_VIOLATIONS: Final = 180
_INVALID_FIELD: Final = re.compile(r"(?:^|is invalid: )\[?((?:spec|metadata)\S*): (.*)", re.DOTALL)
_CALL_PREFIX: Final = re.compile(r'^(?:failed to call webhook: )?(?:Post "?https://\S+: )?')
_REQUEST_PREFIX: Final = re.compile(r'^(?:FailedCreate: )?(?:Error creating: )?(?:pods "[^"]*" is )?(?:forbidden: )?')


def refusal_wording(
    message: str, namespace: str, priority_class: str = "", problems: Sequence[FieldProblem] = ()
) -> Wording:
    """Word the API server's message. The `problems` of a simulated refusal know which LimitRange is behind it."""
    place = f"namespace {namespace}" if namespace else "its namespace"
    for pattern, word in _WORDINGS:
        if match := re.search(pattern, message, re.DOTALL):
            if word is _quota_scope and namespace and priority_class in re.findall(_NAME, match[0]):
                return priority_quota_wording(priority_class, namespace, word(match, namespace).evidence)
            return word(match, place)
    if wording := limit_wording(message, place, problems):
        return wording
    if match := _INVALID_FIELD.search(message):
        return _invalid_field(match)
    return Wording("the API server rejects its pods", quotation("It says", _REQUEST_PREFIX.sub("", message)))


def priority_quota(class_name: str) -> dict[str, Any]:
    """Return the manifest of a generous ResourceQuota for the pods of one PriorityClass."""
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": [class_name]}
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": class_name},
        "spec": {"hard": {"pods": "1000"}, "scopeSelector": {"matchExpressions": [scope]}},
    }


def priority_quota_wording(class_name: str, namespace: str, evidence: tuple[str, ...] = ()) -> Wording:
    """Word the lack of a quota for a PriorityClass. `kubectl create quota` cannot select a single class."""
    manifest = shlex.quote(json.dumps(priority_quota(class_name), separators=(",", ":")))
    return Wording(
        f"its namespace lacks the ResourceQuota that PriorityClass {class_name} needs",
        evidence,
        f"Create a ResourceQuota whose scopeSelector names {class_name}, or use another PriorityClass",
        (f"printf %s {manifest} | kubectl create -n {shlex.quote(namespace)} -f -",),
    )


def quota_shortage_text(quota_title: str, limit: QuotaShortage, pod_count: int = 1) -> str:
    """Say which limit of a quota is too low. `limit.requested` is what `pod_count` new pods need together."""
    hard, used, requested = limit.formatted_amounts
    pods_need = "a new pod needs" if pod_count == 1 else f"{pod_count:,} new pods need"
    if limit.hard.is_zero:
        return f"{quota_title} allows no {limit.name}, and {pods_need} {requested}"
    if limit.requested > limit.hard:
        return f"{pods_need} {requested} {limit.name}, but {quota_title} allows {hard} in total"
    if limit.used > limit.hard:
        return f"{quota_title} caps {limit.name} at {hard}, but the namespace already uses {used}"
    if limit.name in ("pods", "count/pods") and pod_count == 1:
        return f"{quota_title} is full, with {used} of {hard} pods used"
    needs = "it needs" if limit.counts_controllers else pods_need
    return f"{quota_title} caps {limit.name} at {hard}, with {used} used, and {needs} {requested}"


def overhead_evidence(quota_entry: str, spec: PodSpec) -> list[str]:
    """Name the overhead of an admitted pod that counts toward a quota, since its template does not show it."""
    resource = quota_entry.removeprefix("requests.").removeprefix("limits.")
    if not (spec.runtime_class_name and spec.overhead and resource in spec.overhead):
        return []
    amount = format_quantity(resource, spec.overhead[resource])
    return [f"RuntimeClass {spec.runtime_class_name} adds an overhead of {amount} {resource} to each pod."]


def _pod_security(match: re.Match[str], namespace: str) -> Wording:
    level, version, violations = match.groups()
    # Each control is `name (details)`. The details of several would fill the screen.
    controls = re.findall(r"(?:^|, )([^()]+) \(([^()]*)\)", violations)
    if len(violations) > _MAX_VIOLATIONS and len(controls) > 1:
        violations = ", ".join(name for name, _ in controls)
    return Wording(
        f'its pods do not meet the Pod Security level "{level}" that {namespace} enforces',
        quotation(f'The template violates PodSecurity "{level}:{version}"', violations),
        f"Correct those fields in the pod template, or use a namespace whose {ENFORCE_LABEL} label allows them",
    )


def _missing(kind: str, field: str) -> Callable[[re.Match[str], str], Wording]:
    def word(match: re.Match[str], _namespace: str) -> Wording:
        return Wording(
            f"it uses {kind} {match[1]}, which does not exist",
            advice=f"Create {kind} {match[1]}, or correct {field} in the pod template",
            commands=(f"kubectl get {kind.lower()}",) if kind.endswith("Class") else (),
        )

    return word


def _missing_namespace(_: re.Match[str], namespace: str) -> Wording:
    return Wording(f"{namespace} does not exist", advice="Create the namespace, or correct metadata.namespace")


def _terminating_namespace(match: re.Match[str], namespace: str) -> Wording:
    return Wording(
        f"{namespace} is being terminated, so it accepts no new objects",
        advice="Find out what delays its deletion, and create it again once it is gone",
        commands=(describe_command("Namespace", "", match[1]),),
    )


def _quota_scope(match: re.Match[str], namespace: str) -> Wording:
    return Wording(
        f"its PriorityClass needs a matching ResourceQuota, and {namespace} has none",
        quotation("No quota is exceeded, but the API server says", match[0]),
        f"Create a ResourceQuota in {namespace} whose scopeSelector names the PriorityClass, or use another class",
    )


def _denial(rule: str, message: str) -> tuple[str, tuple[str, ...]]:
    if 0 < len(message) <= _MAX_INLINE:
        return f'{rule} denies its pods with "{message}"', ()
    return f"{rule} denies its pods", quotation("It says", message)


def _policy_denial(match: re.Match[str], _namespace: str) -> Wording:
    reason, evidence = _denial(f"ValidatingAdmissionPolicy {match[1]}", match[3].strip())
    return Wording(
        reason,
        (*evidence, f"The policy applies through binding {match[2]}."),
        "Change the pod template to meet the policy, or ask the policy's owner for an exemption",
        (describe_command("ValidatingAdmissionPolicy", "", match[1]),),
    )


def _webhook_denial(match: re.Match[str], _namespace: str) -> Wording:
    return Wording(
        *_denial(f"admission webhook {match[1]}", match[2].strip()),
        advice="Change the pod template as that message asks, or ask the webhook's owner for an exemption",
        commands=(_LIST_WEBHOOKS,),
    )


def _failed_webhook(match: re.Match[str], _namespace: str) -> Wording:
    advice, commands = _webhook_repair(match[2])
    verb = "does not trust" if _CERTIFICATE_ERROR in match[2] else "cannot reach"
    return Wording(
        f"the API server {verb} webhook {match[1]}, which must admit each pod",
        quotation("It failed calling the webhook", _CALL_PREFIX.sub("", match[2])),
        advice,
        commands,
    )


def _webhook_repair(error: str) -> tuple[str, tuple[str, ...]]:
    """Return the advice and the commands for the error of a webhook call."""
    if _CERTIFICATE_ERROR in error:
        return "Give the webhook a valid certificate for its DNS name, and the matching caBundle", (_LIST_WEBHOOKS,)
    if (service := re.search(r"https://([\w-]+)\.([\w-]+)\.svc", error)) is None:
        return "Restore the server behind that webhook. The controller then retries by itself", ()
    name, namespace = service.groups()
    if f'service "{name}" not found' in error:
        alternative = "If its product was uninstalled, delete the webhook configuration"
        return f"Restore Service {namespace}/{name}. {alternative}", (_LIST_WEBHOOKS,)
    advice = f"Restore the pods behind Service {namespace}/{name}. The controller then retries by itself"
    return advice, (describe_command("Service", namespace, name),)


def _invalid_field(match: re.Match[str]) -> Wording:
    if match[2] == "Required value":
        return Wording(f"its pods lack {match[1]}, which is required", advice=f"Set {match[1]} in the pod's manifest")
    return Wording(
        f"the API server rejects its {match[1]}",
        quotation("It says", match[2].removesuffix("]") if match.string.startswith("[") else match[2]),
        f"Correct {match[1]} in the pod's manifest",
    )


_WORDINGS: Final[tuple[tuple[str, Callable[[re.Match[str], str], Wording]], ...]] = (
    (rf"ValidatingAdmissionPolicy '({_NAME})' with binding '({_NAME})' denied request:?(.*)", _policy_denial),
    (r'admission webhook "([^"]+)" denied the request:?(.*)', _webhook_denial),
    (r'failed calling webhook "([^"]+)":? ?(.*)', _failed_webhook),
    (r'violates PodSecurity "(\w+):([\w.]+)":? ?(.*)', _pod_security),
    (r"insufficient quota to match these scopes.*", _quota_scope),
    (f"no PriorityClass with name ({_NAME})", _missing("PriorityClass", "priorityClassName")),
    (f'RuntimeClass "({_NAME})" not found', _missing("RuntimeClass", "runtimeClassName")),
    (rf"error looking up service account ([\w-]+/{_NAME})", _missing("ServiceAccount", "serviceAccountName")),
    (f'namespaces "{_NAME}" not found', _missing_namespace),
    (r"in namespace (\S+) because it is being terminated", _terminating_namespace),
)
"""The messages of kube-apiserver 1.34. Those with free text come first, since that can quote any other."""

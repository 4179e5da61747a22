"""Rules for container restart policies, restart rules and resize policies."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum

_POLICIES = ("Always", "Never", "OnFailure")
_ACTIONS = ("Restart", "RestartAllContainers")
_EXIT_CODE_OPERATORS = ("In", "NotIn")
_MAX_RULES = 20
_MAX_EXIT_CODES = 255
_RESIZABLE_RESOURCES = ("cpu", "memory")
_RESIZE_POLICIES = ("NotRequired", "RestartContainer")


def validate_container_restart(container: Field, gates: AdmissionGates) -> Problems:
    """Validate the restart policy of an app container."""
    if gates.container_restart_rules:
        yield from _validate_policy(container, gates)


def validate_init_container_restart(container: Field, gates: AdmissionGates) -> Problems:
    """Validate the restart policy of an init container. `Always` makes it a sidecar."""
    policy = container["restartPolicy"]
    restart_rules = container["restartPolicyRules"]
    if not policy.is_set:
        if restart_rules.items:
            yield policy.required("must specify restartPolicy when restart rules are used")
    elif policy.text == "Always" and not gates.restart_all_containers:
        if restart_rules.items:
            yield restart_rules.must_be_unset(
                "restartPolicyRules are not allowed for init containers with restart policy Always"
            )
    elif gates.container_restart_rules:
        yield from _validate_policy(container, gates)


def _validate_policy(container: Field, gates: AdmissionGates) -> Problems:
    policy = container["restartPolicy"]
    restart_rules = container["restartPolicyRules"]
    if not policy.is_set and restart_rules.items:
        yield policy.required("must specify restartPolicy when restart rules are used")
    yield from validate_enum(policy, _POLICIES)
    yield from _validate_count(restart_rules, _MAX_RULES, gates)
    allowed_actions = _ACTIONS if gates.restart_all_containers else _ACTIONS[:1]
    listed_actions = allowed_actions if gates.facts.lists_all_restart_actions else _ACTIONS[:1]
    for restart_rule in restart_rules.items:
        action = restart_rule["action"]
        exit_codes = restart_rule["exitCodes"]
        if action.text not in allowed_actions:
            yield action.unsupported(listed_actions)
        if not exit_codes.is_set:
            yield exit_codes.required("must be specified")
            continue
        if exit_codes["operator"].text not in _EXIT_CODE_OPERATORS:
            yield exit_codes["operator"].unsupported(_EXIT_CODE_OPERATORS)
        yield from _validate_count(exit_codes["values"], _MAX_EXIT_CODES, gates)


def _validate_count(list_field: Field, max_items: int, gates: AdmissionGates) -> Problems:
    if len(list_field.items) > max_items:
        reports_count = gates.facts.lists_all_restart_actions
        yield list_field.too_many(max_items) if reports_count else list_field.too_long(max_items)


def validate_resize_policies(container: Field, pod_policy: str, gates: AdmissionGates) -> Problems:
    """Validate a container's `resizePolicy`. `pod_policy` is `spec.restartPolicy`."""
    resize_policies = container["resizePolicy"]
    seen_resources: set[str] = set()
    for policy in resize_policies.items:
        resource = policy["resourceName"].text
        restart_policy = policy["restartPolicy"].text
        if resource in seen_resources:
            yield policy.duplicate(resource)
        seen_resources.add(resource)
        for name, supported_values in (("resourceName", _RESIZABLE_RESOURCES), ("restartPolicy", _RESIZE_POLICIES)):
            if not policy[name].text:
                yield resize_policies.required()
            elif policy[name].text not in supported_values:
                yield resize_policies.as_own(policy[name].unsupported(supported_values))
        if pod_policy == "Never" and restart_policy != "NotRequired":
            prefix = "pod " if gates.facts.resize_error_says_pod else ""
            error_detail = f"must be 'NotRequired' when {prefix}`restartPolicy` is 'Never'"
            yield resize_policies.invalid_value(restart_policy, error_detail)


def validate_init_container_resizes(container: Field, gates: AdmissionGates) -> Problems:
    """Check that a non-sidecar init container does not use the RestartContainer resize policy."""
    if container["restartPolicy"].text == "Always" or not gates.facts.forbids_init_restart_on_resize:
        return
    for policy in container["resizePolicy"].items:
        if policy["restartPolicy"].text == "RestartContainer":
            error_detail = "must not be set to 'RestartContainer' for non-sidecar initContainers"
            yield policy["restartPolicy"].invalid(error_detail)

"""What the scripts with which Argo CD judges the health of Applications and other custom resources look at."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.products.fact import ProductFact


class HealthScript(ProductFact, frozen=True, kw_only=True):
    """A key of argocd-cm that holds a health check for Applications if its value has some text."""

    key: str
    text: str = ""


_SOURCE: Final = "https://argo-cd.readthedocs.io/en/release-{}/operator-manual/health/"
_SCRIPTS: Final = (
    HealthScript(source=_SOURCE.format("2.14"), key="resource.customizations.health.argoproj.io_Application"),
    HealthScript(source=_SOURCE.format("2.10"), key="resource.customizations", text="argoproj.io/Application:"),
)
SETTING_KINDS: Final = ("ConfigMap", "Application", "HelmRelease")
HEALTH_CHECKED: Final = "kschedctl.dev/health-checked"
"""On a rendered Application: its repository has such a script."""
_FAILING_STATES: Final = {
    "Available": "False",
    "Degraded": "True",
    "Healthy": "False",
    "Ready": "False",
    "Synced": "False",
}


def failing_condition(obj: Mapping[str, Any]) -> str:
    """Return a condition of a live resource that a health check would not pass, such as `Ready=False`."""
    status = obj.get("status")
    conditions = status.get("conditions") if isinstance(status, Mapping) else None
    for condition in conditions if isinstance(conditions, list) else ():
        for name, state in _FAILING_STATES.items() if isinstance(condition, Mapping) else ():
            if (condition.get("type"), condition.get("status")) == (name, state):
                return f"{name}={state}"
    return ""


def checks_applications(obj: Mapping[str, Any]) -> bool:
    """Return whether an object is argocd-cm with such a script, or has one in the values of Argo CD's chart."""
    return obj.get("kind") in SETTING_KINDS and _has_script([obj.get("data"), obj.get("spec")])


def _has_script(settings: object) -> bool:
    if isinstance(settings, list):
        return any(map(_has_script, settings))
    if not isinstance(settings, Mapping):
        return False
    scripts = ((row, str(settings.get(row.key) or "")) for row in _SCRIPTS)
    return any(script and row.text in script for row, script in scripts) or _has_script(list(settings.values()))

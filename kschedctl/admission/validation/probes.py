"""Rules for probes, lifecycle hooks and stop signals."""

from __future__ import annotations

from collections.abc import Callable

from kschedctl.admission.validation.field import (
    Field,
    Problems,
    validate_enum,
    validate_nonnegative,
    validate_optional_enum,
)
from kschedctl.admission.validation.syntax import (
    validate_header_name,
    validate_port_num_or_name,
    validate_port_number,
)

_SCHEMES = ("HTTP", "HTTPS")
_NONNEGATIVE_FIELDS = (
    "initialDelaySeconds",
    "timeoutSeconds",
    "periodSeconds",
    "successThreshold",
    "failureThreshold",
)

_SIGNALS = tuple(
    sorted(
        f"SIG{name}"
        for name in (
            *("ABRT", "ALRM", "BUS", "CHLD", "CLD", "CONT", "FPE", "HUP", "ILL", "INT", "IO", "IOT", "KILL"),
            *("PIPE", "POLL", "PROF", "PWR", "QUIT", "SEGV", "STKFLT", "STOP", "SYS", "TERM", "TRAP", "TSTP"),
            *("TTIN", "TTOU", "URG", "USR1", "USR2", "VTALRM", "WINCH", "XCPU", "XFSZ", "RTMIN", "RTMAX"),
            *(f"RTMIN+{i}" for i in range(1, 16)),
            *(f"RTMAX-{i}" for i in range(1, 15)),
        )
    )
)
_SIGNALS_BY_OS = {"linux": _SIGNALS, "windows": ("SIGKILL", "SIGTERM")}

PROBES = ("livenessProbe", "readinessProbe", "startupProbe")


def validate_lifecycle_and_probes(container: Field, grace_seconds: int, os: Field) -> Problems:
    """Validate the lifecycle and probes of an app container or sidecar.

    `grace_seconds` is the pod's termination grace period in seconds, and `os` is `spec.os`.
    """
    lifecycle = container["lifecycle"]
    for hook in (lifecycle["postStart"], lifecycle["preStop"]):
        if hook.is_set:
            yield from _validate_handler(hook, ("exec", "httpGet", "tcpSocket", "sleep"), grace_seconds)
    if lifecycle["stopSignal"].is_set:
        yield from _validate_signal(lifecycle["stopSignal"], os)
    for name in PROBES:
        if container[name].is_set:
            yield from _validate_probe(name, container[name], grace_seconds)


def _validate_probe(name: str, probe: Field, grace_seconds: int) -> Problems:
    yield from _validate_handler(probe, ("exec", "httpGet", "tcpSocket", "grpc"), grace_seconds)
    for field_name in _NONNEGATIVE_FIELDS:
        yield from validate_nonnegative(probe[field_name])
    probe_grace, successes = probe["terminationGracePeriodSeconds"], probe["successThreshold"]
    if probe_grace.is_set and probe_grace.number <= 0:
        yield probe_grace.invalid("must be greater than 0")
    if name == "readinessProbe":
        if probe_grace.is_set:
            yield probe_grace.invalid("must not be set for readinessProbes")
    elif successes.number not in (0, 1):
        yield successes.invalid("must be 1")


def _validate_handler(handler: Field, names: tuple[str, ...], grace_seconds: int) -> Problems:
    rules: dict[str, Callable[[Field], Problems]] = {
        "exec": _validate_exec,
        "httpGet": _validate_http,
        "tcpSocket": lambda action: validate_port_num_or_name(action["port"]),
        "grpc": lambda action: validate_port_number(action["port"]),
        "sleep": lambda action: _validate_sleep(action, grace_seconds),
    }
    set_handlers = [name for name in names if handler[name].is_set]
    for name in set_handlers[:1]:
        yield from rules[name](handler[name])
    for name in set_handlers[1:]:
        yield handler[name].forbidden("may not specify more than 1 handler type")
    if not set_handlers:
        yield handler.required("must specify a handler type")


def _validate_exec(action: Field) -> Problems:
    if not action["command"].items:
        yield action["command"].required()


def _validate_http(action: Field) -> Problems:
    yield from validate_port_num_or_name(action["port"])
    yield from validate_optional_enum(action["scheme"], _SCHEMES)
    for header in action["httpHeaders"].items:
        yield from validate_header_name(action["httpHeaders"], header["name"].text)


def _validate_sleep(action: Field, grace_seconds: int) -> Problems:
    if not 0 <= action["seconds"].number <= grace_seconds:
        detail = f"must be non-negative and less than terminationGracePeriodSeconds ({grace_seconds})"
        yield action.invalid_value(action["seconds"].number, detail)


def _validate_signal(signal: Field, os: Field) -> Problems:
    if not os.is_set:
        yield signal.forbidden("may not be set for containers with empty `spec.os.name`")
    elif os["name"].text in _SIGNALS_BY_OS:
        yield from validate_enum(signal, _SIGNALS_BY_OS[os["name"].text])

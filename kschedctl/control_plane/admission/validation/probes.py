"""Rules for probes, lifecycle hooks and stop signals."""

from __future__ import annotations

from collections.abc import Callable

from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_enum,
    validate_nonnegative,
    validate_optional_enum,
)
from kschedctl.control_plane.admission.validation.syntax import (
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


def validate_lifecycle_and_probes(container: Field, grace_seconds: int, pod_os: Field) -> Problems:
    """Validate the lifecycle and probes of an app container or sidecar.

    `grace_seconds` is the pod's termination grace period in seconds, and `pod_os` is `spec.os`.
    """
    lifecycle = container["lifecycle"]
    for lifecycle_hook in (lifecycle["postStart"], lifecycle["preStop"]):
        if lifecycle_hook.is_set:
            yield from _validate_handler(lifecycle_hook, ("exec", "httpGet", "tcpSocket", "sleep"), grace_seconds)
    if lifecycle["stopSignal"].is_set:
        yield from _validate_signal(lifecycle["stopSignal"], pod_os)
    for name in PROBES:
        if container[name].is_set:
            yield from _validate_probe(name, container[name], grace_seconds)


def _validate_probe(name: str, probe: Field, grace_seconds: int) -> Problems:
    yield from _validate_handler(probe, ("exec", "httpGet", "tcpSocket", "grpc"), grace_seconds)
    for field_name in _NONNEGATIVE_FIELDS:
        yield from validate_nonnegative(probe[field_name])
    probe_grace = probe["terminationGracePeriodSeconds"]
    success_threshold = probe["successThreshold"]
    if probe_grace.is_set and probe_grace.number <= 0:
        yield probe_grace.must_be("greater than 0")
    if name == "readinessProbe":
        if probe_grace.is_set:
            yield probe_grace.invalid("must not be set for readinessProbes")
    elif success_threshold.number not in (0, 1):
        yield success_threshold.invalid("must be 1")


def _validate_handler(handler: Field, handler_names: tuple[str, ...], grace_seconds: int) -> Problems:
    validator_by_handler: dict[str, Callable[[Field], Problems]] = {
        "exec": _validate_exec,
        "httpGet": _validate_http,
        "tcpSocket": lambda handler_action: validate_port_num_or_name(handler_action["port"]),
        "grpc": lambda handler_action: validate_port_number(handler_action["port"]),
        "sleep": lambda handler_action: _validate_sleep(handler_action, grace_seconds),
    }
    set_handlers = [name for name in handler_names if handler[name].is_set]
    for name in set_handlers[:1]:
        yield from validator_by_handler[name](handler[name])
    for name in set_handlers[1:]:
        yield handler[name].forbidden("may not specify more than 1 handler type")
    if not set_handlers:
        yield handler.required("must specify a handler type")


def _validate_exec(handler_action: Field) -> Problems:
    if not handler_action["command"].items:
        yield handler_action["command"].required()


def _validate_http(handler_action: Field) -> Problems:
    yield from validate_port_num_or_name(handler_action["port"])
    yield from validate_optional_enum(handler_action["scheme"], _SCHEMES)
    for header in handler_action["httpHeaders"].items:
        yield from validate_header_name(handler_action["httpHeaders"], header["name"].text)


def _validate_sleep(handler_action: Field, grace_seconds: int) -> Problems:
    if not 0 <= handler_action["seconds"].number <= grace_seconds:
        error_detail = f"must be non-negative and less than terminationGracePeriodSeconds ({grace_seconds})"
        yield handler_action.invalid_value(handler_action["seconds"].number, error_detail)


def _validate_signal(stop_signal: Field, pod_os: Field) -> Problems:
    if not pod_os.is_set:
        yield stop_signal.must_be_unset("may not be set for containers with empty `spec.os.name`")
    elif pod_os["name"].text in _SIGNALS_BY_OS:
        yield from validate_enum(stop_signal, _SIGNALS_BY_OS[pod_os["name"].text])

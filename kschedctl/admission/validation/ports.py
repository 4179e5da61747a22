"""Rules for the ports of containers."""

from __future__ import annotations

from kschedctl.admission.validation.field import Field, Problems, validate_optional_enum
from kschedctl.admission.validation.syntax import port_name_problems, validate_port_number

_PROTOCOLS = ("SCTP", "TCP", "UDP")


def validate_ports(ports: Field) -> Problems:
    """Validate a container's ports. Names must be unique."""
    names: set[str] = set()
    for port in ports.items:
        name = port["name"]
        if problems := port_name_problems(name.text) if name.text else []:
            yield from name.invalid_each(problems)
        elif name.text in names:
            yield name.duplicate()
        elif name.text:
            names.add(name.text)
        if not port["containerPort"].number:
            yield port["containerPort"].required()
        else:
            yield from validate_port_number(port["containerPort"])
        if port["hostPort"].number:
            yield from validate_port_number(port["hostPort"])
        yield from validate_optional_enum(port["protocol"], _PROTOCOLS)


def validate_host_ports(containers: Field, indexes: list[int]) -> Problems:
    """Check that concurrent containers use distinct host ports. Error paths index into `indexes`."""
    used_ports: set[str] = set()
    for i, index in enumerate(indexes):
        for port in containers.items[index]["ports"].items:
            number = port["hostPort"].number
            if not number:
                continue
            key = f"{port['protocol'].text}/{port['hostIP'].text}/{number}"
            if key in used_ports:
                path_suffix = port["hostPort"].path.removeprefix(f"{containers.path}[{index}]")
                yield Field(f"{containers.path}[{i}]{path_suffix}").duplicate(key)
            used_ports.add(key)


def validate_host_network_ports(containers: Field) -> Problems:
    """Check that `hostPort` equals `containerPort`, as `hostNetwork` requires."""
    for container in containers.items:
        for port in container["ports"].items:
            host_port = port["hostPort"]
            if host_port.number != port["containerPort"].number:
                detail = "must match `containerPort` when `hostNetwork` is true"
                yield host_port.invalid_value(host_port.number, detail)

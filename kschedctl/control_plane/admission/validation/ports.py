"""Rules for the ports of containers."""

from __future__ import annotations

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_optional_enum
from kschedctl.control_plane.admission.validation.syntax import port_name_problems, validate_port_number

_PROTOCOLS = ("SCTP", "TCP", "UDP")


def validate_ports(ports: Field) -> Problems:
    """Validate a container's ports. Names must be unique."""
    seen_names: set[str] = set()
    for port in ports.items:
        port_name = port["name"]
        if problems := port_name_problems(port_name.text) if port_name.text else []:
            yield from port_name.invalid_each(problems)
        elif port_name.text in seen_names:
            yield port_name.duplicate()
        elif port_name.text:
            seen_names.add(port_name.text)
        if not port["containerPort"].number:
            yield port["containerPort"].required()
        else:
            yield from validate_port_number(port["containerPort"])
        if port["hostPort"].number:
            yield from validate_port_number(port["hostPort"])
        yield from validate_optional_enum(port["protocol"], _PROTOCOLS)


def validate_host_ports(containers: Field, container_indexes: list[int]) -> Problems:
    """Check that concurrent containers use distinct host ports. Error paths index into `container_indexes`."""
    used_ports: set[str] = set()
    for i, container_index in enumerate(container_indexes):
        for port in containers.items[container_index]["ports"].items:
            host_port_number = port["hostPort"].number
            if not host_port_number:
                continue
            host_port_key = f"{port['protocol'].text}/{port['hostIP'].text}/{host_port_number}"
            if host_port_key in used_ports:
                path_suffix = port["hostPort"].path.removeprefix(f"{containers.path}[{container_index}]")
                yield Field(f"{containers.path}[{i}]{path_suffix}").duplicate(host_port_key)
            used_ports.add(host_port_key)


def validate_host_network_ports(containers: Field) -> Problems:
    """Check that `hostPort` equals `containerPort`, as `hostNetwork` requires."""
    for container in containers.items:
        for port in container["ports"].items:
            host_port = port["hostPort"]
            if host_port.number != port["containerPort"].number:
                error_detail = "must match `containerPort` when `hostNetwork` is true"
                yield host_port.invalid_value(host_port.number, error_detail)

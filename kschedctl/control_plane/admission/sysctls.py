"""Classify sysctls. Pod Security admission and the kubelet (pkg/kubelet/sysctl) regard the same ones as safe."""

from __future__ import annotations

import re
from typing import Final

_IPV4_SYSCTLS_SINCE: Final = {
    0: "ip_local_port_range tcp_syncookies ping_group_range ip_unprivileged_port_start",
    27: "ip_local_reserved_ports",
    29: "tcp_keepalive_time tcp_fin_timeout tcp_keepalive_intvl tcp_keepalive_probes",
    32: "tcp_rmem tcp_wmem",
    37: "tcp_slow_start_after_idle tcp_notsent_lowat",
}
_IPC_SYSCTLS = {
    *(f"kernel.{name}" for name in ("sem", "shm", "shmall", "shmmax", "shmmni", "shm_rmid_forced")),
    *(f"kernel.{name}" for name in ("msg", "msgmax", "msgmnb", "msgmni")),
}


def safe_sysctls(policy_version: int | None) -> set[str]:
    """Return the sysctls that a minor version of the Pod Security Standards allows, or the latest.

    A namespace can pin any such version, whichever one is simulated. A kubelet allows those of its own version.
    """
    safe = {"kernel.shm_rmid_forced"}
    for since, names in _IPV4_SYSCTLS_SINCE.items():
        if policy_version is None or since <= policy_version:
            safe.update(f"net.ipv4.{name}" for name in names.split())
    return safe


def dotted_sysctl(sysctl: str) -> str:
    """Return a name with dots as its separators, since slashes are allowed too."""
    separator = re.search("[./]", sysctl)
    return sysctl.translate(str.maketrans("./", "/.")) if separator and separator[0] == "/" else sysctl


def host_namespace_field(sysctl: str) -> str | None:
    """Return the field (`hostIPC` or `hostNetwork`) that would share this sysctl's namespace with the host."""
    sysctl = dotted_sysctl(sysctl)
    if sysctl in _IPC_SYSCTLS or sysctl.startswith("fs.mqueue."):
        return "hostIPC"
    return "hostNetwork" if sysctl.startswith("net.") else None

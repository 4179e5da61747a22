"""Run kubeconfig credential plugins as client-go does, but with a time limit."""

from __future__ import annotations

import base64
import json
import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any, Final

import msgspec
from msgspec import Struct

from kschedctl.errors import ClusterError
from kschedctl.live.kubeconfig_file import ClusterEntry, ExecEntry
from kschedctl.live.masking import SecretMask
from kschedctl.live.transport import certificate_authority

_EXTENSION: Final = "client.authentication.k8s.io/exec"
_MAX_TIMEOUT: Final = 1e6
"""Longer timeouts overflow the system's poll call, so they count as no limit."""


class ExecStatus(Struct, frozen=True, rename="camel"):
    """The credentials that a plugin returns: a token, a client certificate, or both."""

    token: str | None = None
    client_certificate_data: str | None = None
    client_key_data: str | None = None
    expiration_timestamp: datetime | None = None

    @property
    def key_pair(self) -> bytes:
        """The PEM certificate and key; empty if there are none."""
        return "\n".join(filter(None, (self.client_certificate_data, self.client_key_data))).encode()

    @property
    def expired(self) -> bool:
        """Whether the plugin must be run again."""
        expiry = self.expiration_timestamp
        return expiry is not None and expiry.replace(tzinfo=expiry.tzinfo or UTC) < datetime.now(UTC)


class _ExecCredential(Struct, rename="camel"):
    api_version: str
    status: ExecStatus


_DECODER: Final = msgspec.json.Decoder(_ExecCredential)


class ExecRunner(Struct, frozen=True):
    """Runs credential plugins for a cluster.

    Attributes:
        interactive: Whether a plugin may read stdin.
        terminal: Whether a plugin's stderr goes directly to the user, who may need to see a login URL.
    """

    cluster: ClusterEntry
    mask: SecretMask
    timeout: float
    interactive: bool
    terminal: bool

    def run(self, exec_plugin: ExecEntry) -> ExecStatus:
        """Run the plugin and return its credentials."""
        if not exec_plugin.command or not exec_plugin.api_version:
            raise _plugin_error(exec_plugin, "requires command and apiVersion", "correct the kubeconfig")
        if exec_plugin.interactive_mode == "Always" and not self.interactive:
            raise _plugin_error(exec_plugin, "requires a terminal on stdin (interactiveMode: Always)")
        self._register_secrets(exec_plugin)
        exit_code, plugin_stdout, plugin_stderr = self._execute(exec_plugin)
        try:
            status = self._decode(exec_plugin, plugin_stdout)
            problem = ""
        except (ValueError, msgspec.DecodeError, RecursionError) as error:
            status = None
            problem = str(error)
        if exit_code:
            reason = " ".join(self.mask.apply_to_log(plugin_stderr).split())
            raise _plugin_error(exec_plugin, f"failed with exit code {exit_code}" + (f": {reason}" if reason else ""))
        if status is None:
            raise _plugin_error(exec_plugin, f"returned no credentials: {problem}")
        return status

    def _register_secrets(self, exec_plugin: ExecEntry) -> None:
        for env_variable in exec_plugin.env:
            self.mask.add_named(env_variable.name, env_variable.value)
        for argument, next_argument in pairwise((*exec_plugin.args, "")):
            name, equals_sign, value = argument.partition("=")
            if equals_sign or name.startswith("-"):
                self.mask.add_named(name, value if equals_sign else next_argument)

    def _decode(self, exec_plugin: ExecEntry, plugin_stdout: str) -> ExecStatus:
        credential = _DECODER.decode(plugin_stdout)
        status = credential.status
        self.mask.add(status.token or "", status.client_key_data or "")
        if credential.api_version != exec_plugin.api_version:
            raise ValueError(f"apiVersion {credential.api_version} is not {exec_plugin.api_version}")
        if bool(status.client_certificate_data) != bool(status.client_key_data):
            raise ValueError("clientCertificateData and clientKeyData must be set together")
        if not status.token and not status.key_pair:
            raise ValueError("status has no token or certificate")
        return status

    def _execute(self, exec_plugin: ExecEntry) -> tuple[int, str, str]:
        interactive = self.interactive and exec_plugin.interactive_mode != "Never"
        environment = os.environ | {variable.name: variable.value for variable in exec_plugin.env}
        for name, value in environment.items():
            if len(value) >= 16:  # inherited secrets, but not switches such as USE_KEYRING=1
                self.mask.add_named(name, value)
        environment["KUBERNETES_EXEC_INFO"] = json.dumps(self._exec_info(exec_plugin, interactive), default=str)
        try:
            command = shutil.which(exec_plugin.command) or exec_plugin.command  # finds .cmd files on Windows
            process = subprocess.Popen(
                [command, *exec_plugin.args],
                stdin=None if interactive else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=None if self.terminal else subprocess.PIPE,
                env=environment,
                encoding="utf-8",
                errors="replace",
                start_new_session=not self.terminal,
            )
        except OSError as error:
            raise _plugin_error(exec_plugin, f"cannot be run: {error.strerror}", exec_plugin.install_hint) from None
        except ValueError:
            raise _plugin_error(exec_plugin, "has an invalid character in command, args or env") from None
        with process:
            try:
                plugin_stdout, plugin_stderr = process.communicate(
                    timeout=self.timeout if self.timeout < _MAX_TIMEOUT else None
                )
            except subprocess.TimeoutExpired:
                self._kill(process)
                raise _plugin_error(exec_plugin, f"timed out after {self.timeout:g}s") from None
            except BaseException:
                self._kill(process)
                raise
        return process.returncode, plugin_stdout, plugin_stderr or ""

    def _exec_info(self, exec_plugin: ExecEntry, interactive: bool) -> dict[str, Any]:
        spec: dict[str, Any] = {"interactive": interactive}
        if exec_plugin.provide_cluster_info:
            cluster = msgspec.to_builtins(self.cluster)
            del cluster["certificate-authority"], cluster["extensions"]
            cluster["certificate-authority-data"] = base64.b64encode(certificate_authority(self.cluster)).decode()
            configs = (entry.extension for entry in self.cluster.extensions if entry.name == _EXTENSION)
            cluster["config"] = next(configs, None)
            spec["cluster"] = {key: value for key, value in cluster.items() if value}
        return {"apiVersion": exec_plugin.api_version, "kind": "ExecCredential", "spec": spec}

    def _kill(self, process: subprocess.Popen[str]) -> None:
        """Kill the plugin and, if possible, its children, which would keep its pipes open."""
        with suppress(OSError):
            if sys.platform == "win32":
                subprocess.run(["taskkill", "/F", "/T", "/PID", str(process.pid)], capture_output=True, check=False)
            elif not self.terminal and hasattr(os, "killpg"):
                os.killpg(process.pid, signal.SIGKILL)
        process.kill()


def _plugin_error(exec_plugin: ExecEntry, problem: str, hint: str = "") -> ClusterError:
    """Name the plugin without its arguments, which often include a client secret."""
    program = exec_plugin.command.partition(" -")[0]
    return ClusterError(
        f"credential plugin `{program}` {problem}",
        hint=" ".join(hint.split()) or "check that `kubectl get nodes` works",
    )

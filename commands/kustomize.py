"""Render `-k DIR` with the user's kustomize or kubectl."""

from __future__ import annotations

import os
import shutil
import subprocess
from typing import Final

from kschedctl.errors import InputError, UsageError
from kschedctl.sources.content import KUSTOMIZE_PREFIX, RenderedManifests

from .messages import print_stderr

_RENDERERS: Final = {"kustomize": "build", "kubectl": "kustomize"}


def render(directory: str) -> RenderedManifests:
    """Build a kustomization and forward the renderer's warnings to stderr.

    Raises:
        UsageError: The directory does not exist, or neither program is installed.
        InputError: The build fails.
    """
    if not os.path.isdir(directory):
        raise UsageError(
            f"-k {directory!r}: not a directory", hint="Pass the directory that contains kustomization.yaml."
        )
    name, program = _find_renderer()
    command = f"{name} {_RENDERERS[name]} {directory}"
    try:
        # An absolute path cannot be mistaken for an option or a Git URL.
        result = subprocess.run(
            [program, _RENDERERS[name], os.path.abspath(directory)],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
        )
    except OSError as error:
        raise InputError(f"cannot run {program}: {error.strerror}") from None
    messages = result.stderr.decode(errors="replace").strip().splitlines()
    if result.returncode:
        reason = " ".join(messages) or f"exit code {result.returncode}"
        raise InputError(
            f"`{command}` failed: {reason}",
            hint="If the build needs flags such as --enable-helm, run it yourself and pipe it to -f -.",
        )
    for message in messages:
        print_stderr(message, name)
    manifests = RenderedManifests(KUSTOMIZE_PREFIX + directory)
    manifests.content = result.stdout
    return manifests


def _find_renderer() -> tuple[str, str]:
    for name in _RENDERERS:
        if program := shutil.which(name):
            return name, program
    raise UsageError(
        "-k requires kustomize or kubectl on PATH", hint="Install either, or pass rendered manifests with -f."
    )

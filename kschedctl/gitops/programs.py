"""Run Git, Helm and Kustomize without changing a checkout."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

from msgspec import Struct

from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.source_ignore import SourceIgnore


class RenderOptions(Struct, frozen=True, kw_only=True):
    """The options of `kschedctl render`. Directories are absolute, and `environment` is that of the programs."""

    root: Path
    paths: Sequence[str]
    output: Path
    kube_version: str
    environment: Mapping[str, str]
    base: Path | None = None
    repositories: Sequence[str] = ()
    destination: str = ""
    namespace: str = ""
    release: str = ""
    values_files: Sequence[str] = ()
    set_values: Sequence[str] = ()
    set_strings: Sequence[str] = ()
    api_versions: Sequence[str] = ()
    offline: bool = False


class Programs:
    """External programs and their temporary files. All revisions share the downloads.

    Attributes:
        helm_outputs: By a hash of the inputs. Equal inputs must give equal manifests, even with random passwords.
    """

    def __init__(self, options: RenderOptions, scratch: Path) -> None:
        self.options = options
        self.helm_outputs: dict[str, str] = {}
        self.clone = cache(self._clone)
        self.pull = cache(self._pull)
        self.artifact = cache(self._artifact)
        self._scratch = scratch
        self._copies: dict[Path, Path] = {}

    def find(self, program: str) -> str | None:
        """Return the path of a program, if it is installed."""
        return shutil.which(program, path=self.options.environment.get("PATH"))

    def run(self, program: str, *arguments: str | Path) -> str:
        """Return a program's output. The error has a `detail` only if the program has reported a failure."""
        if not (path := self.find(program)):
            raise RenderError(f"{program} is not on PATH; install it")
        process = subprocess.run(
            [path, *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            cwd=self.options.root,
            env={**self.options.environment, "GIT_TERMINAL_PROMPT": "0"},
            check=False,
        )
        if process.returncode:
            detail = process.stderr.strip() if process.returncode > 0 else ""
            for copy in self._copies.values():
                detail = detail.replace(f"{copy}{os.sep}", "")
            raise RenderError(f"{program} failed", detail=detail)
        return process.stdout

    def directory(self) -> Path:
        """Return a new temporary directory."""
        return Path(tempfile.mkdtemp(dir=self._scratch))

    def require_network(self, name: str) -> None:
        """Fail if downloads are not allowed."""
        if self.options.offline:
            raise RenderError("it needs a download, which --offline does not allow", detail=name)

    def writable(self, root: Path, directory: Path) -> Path:
        """Return a directory in a copy of its repository, in which programs may write."""
        if root not in self._copies:
            self._copies[root] = self._copy(root)
        return self._copies[root] / directory.relative_to(root)

    def _copy(self, root: Path) -> Path:
        own_directories = (self.options.base, self.options.output, self._scratch)

        def skipped_names(parent: str, names: list[str]) -> list[str]:
            own_names = (name for name in names if Path(parent, name) in own_directories)
            return [".git", "node_modules", ".cache", *own_names]

        return Path(shutil.copytree(root, self.directory() / "copy", symlinks=True, ignore=skipped_names))

    def _artifact(self, root: Path, extra_patterns: str) -> Path:
        """Return the files that Flux's source-controller serves for a checkout."""
        copy = self._copy(root)
        SourceIgnore(copy, extra_patterns).delete_ignored()
        self._copies[copy] = copy
        return copy

    def _clone(self, url: str, revision: str) -> Path:
        if not os.path.isdir(url):
            self.require_network(url)
        directory = self.directory()
        self.run("git", "init", "--quiet", directory)
        self.run("git", "-C", directory, "fetch", "--quiet", "--depth=1", "--", url, revision)
        self.run("git", "-C", directory, "checkout", "--quiet", "FETCH_HEAD")
        return directory

    def _pull(self, url: str, chart: str, version: str) -> Path:
        self.require_network(url)
        is_oci = not url.startswith(("http://", "https://"))
        reference = f"oci://{url.removeprefix('oci://').rstrip('/')}/{chart}".rstrip("/") if is_oci else chart
        flags = [f"--version={version}"] + ([] if is_oci else [f"--repo={url}"])
        directory = self.directory()
        self.run("helm", "pull", "--untar", f"--destination={directory}", *flags, "--", reference)
        return min(directory.glob("*/Chart.yaml")).parent

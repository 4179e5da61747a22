"""Build the driver against a Kubernetes release, in a cache outside the repository."""

import fcntl
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

from tools.recorder import RecorderError
from tools.recorder.releases import GO_TOOLCHAINS, Release
from tools.recorder.sources import apply_patches, go_files, patches_for

_KUBERNETES_MODULE: Final = "k8s.io/kubernetes"


def cache_directory(release: Release) -> Path:
    """Return the directory for a release's Go module, binaries and recorded cases."""
    cache_home = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache_home.absolute() / "kschedctl" / "recorder" / release.name


def build_driver(release: Release) -> Path:
    """Return the path of the driver. Build it unless the cache has one from the same sources."""
    directory = cache_directory(release)
    binary = directory / f"driver-{_source_digest(release)}"
    directory.mkdir(parents=True, exist_ok=True)
    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # all clones share the module directory
        if not binary.exists():
            _compile(release, directory / "module").rename(binary)
    return binary


def _source_digest(release: Release) -> str:
    digest = hashlib.sha256(repr(patches_for(release)).encode())
    for path in go_files("driver", release) + go_files("trace", release):
        digest.update(path.read_bytes())
    return digest.hexdigest()[:12]


def _compile(release: Release, module: Path) -> Path:
    if not shutil.which("go"):
        raise RecorderError("go not found in PATH\nInstall Go 1.26 or newer from https://go.dev/dl/.")
    print(f"Building kube-scheduler {release.name}. The first build takes several minutes.", file=sys.stderr)
    _create_module(release, module)
    scheduler_package = module / "vendor" / _KUBERNETES_MODULE / "pkg" / "scheduler"
    apply_patches(patches_for(release), scheduler_package)
    for path in go_files("trace", release):
        shutil.copy(path, scheduler_package)
    # With -trimpath, Go's build cache does not depend on the module's location.
    _run_go(release, module, "build", "-mod=vendor", "-trimpath", "-buildvcs=false", "-o", "driver")
    return module / "driver"


def _create_module(release: Release, module: Path) -> None:
    """Create a module with the driver's sources and an unpatched copy of its dependencies."""
    if module.exists():
        shutil.rmtree(module)
    module.mkdir()
    download = json.loads(_run_go(release, module, "list", "-m", "-json", f"{_KUBERNETES_MODULE}@v{release.name}"))
    (module / "go.mod").write_text(module_file(release, Path(download["GoMod"]).read_text()))
    for path in go_files("driver", release):
        shutil.copy(path, module)
    _run_go(release, module, "mod", "tidy")
    _run_go(release, module, "mod", "vendor")


def module_file(release: Release, upstream_module_file: str) -> str:
    """Return the driver's go.mod.

    Kubernetes refers to its staging modules by local paths. They are published as v0.MINOR.PATCH.
    """
    staging_version = f"v0.{release.name.partition('.')[2]}"
    staging_modules = re.findall(r"(\S+) => \./staging/", upstream_module_file)
    lines = [
        "module driver",
        *re.findall(r"^(?:go|godebug) .*", upstream_module_file, re.MULTILINE),
        f"require {_KUBERNETES_MODULE} v{release.name}",
        *(f"replace {name} => {name} {staging_version}" for name in staging_modules),
    ]
    return "\n".join(lines) + "\n"


def _run_go(release: Release, module: Path, *arguments: str) -> str:
    environment = os.environ | {"CGO_ENABLED": "0", "GOWORK": "off"}
    if release.minor in GO_TOOLCHAINS:
        environment["GOTOOLCHAIN"] = GO_TOOLCHAINS[release.minor]
    process = subprocess.run(["go", *arguments], cwd=module, env=environment, capture_output=True, text=True)
    if process.returncode:
        raise RecorderError(f"`go {' '.join(arguments)}` failed in {module}:\n{process.stderr.strip()}")
    return process.stdout

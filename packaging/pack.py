"""Pack PyInstaller's output as an archive that krew can extract: pack.py BUNDLE OUTPUT_DIRECTORY."""

import os
import platform
import sys
import tarfile
from pathlib import Path

from kschedctl._version import __version__

ALIASES = ("kubectl-whatif", "kubectl_complete-whatif")
_ALIAS_SCRIPT = '#!/usr/bin/env bash\nexec -a "$0" "$(dirname "$(readlink -f "$0")")/kschedctl" "$@"\n'
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "arm64": "arm64"}


def pack(bundle: Path, output_directory: Path) -> Path:
    """Write the archive and return its path. It has no links, because krew rejects them."""
    for alias in ALIASES:
        (bundle / alias).write_text(_ALIAS_SCRIPT)
        (bundle / alias).chmod(0o755)
    # A Linux wheel finds its own libraries, so a second copy at the top level would be unused.
    for path in list(bundle.glob("_internal/*")):
        if sys.platform == "linux" and path.is_symlink() and len(path.readlink().parts) > 1:
            path.unlink()
    archive_name = f"kschedctl-{__version__}-{sys.platform}-{_ARCHITECTURES[platform.machine()]}.tar.gz"
    with tarfile.open(output_directory / archive_name, "w:gz", compresslevel=6, dereference=True) as archive:
        archive.add(bundle, "kschedctl", filter=_normalize)
    return output_directory / archive_name


def _normalize(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    member.mode = 0o755 if member.mode & 0o100 else 0o644
    member.mtime = int(os.environ.get("SOURCE_DATE_EPOCH", member.mtime))
    return member


if __name__ == "__main__":
    print(pack(*map(Path, sys.argv[1:])))

"""Print the krew manifest for the archives of one release."""

import argparse
import hashlib
import re
import sys
from collections.abc import Sequence
from pathlib import Path

_ARCHIVE_NAME = re.compile(r"kschedctl-(\d+\.\d+\.\d+)-(linux|darwin)-(amd64|arm64)\.tar\.gz")
_PLUGIN = """\
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: whatif
spec:
  version: v{version}
  homepage: {repository}
  shortDescription: Explain and simulate scheduling decisions
  description: |
    Shows why a pod is pending, which workloads would not come back, and what
    a release or a drain would do. It never changes the cluster.
  caveats: |
    For shell completion, run:
      ln -s kubectl-whatif "${{KREW_ROOT:-$HOME/.krew}}/bin/kubectl_complete-whatif"
  platforms:
"""
_PLATFORM = """\
    - selector:
        matchLabels: {{os: {system}, arch: {architecture}}}
      uri: {uri}
      sha256: "{digest}"
      bin: kschedctl
      files:
        - {{from: "kschedctl/*", to: "."}}
"""


def manifest(repository: str, archives: Sequence[Path]) -> str:
    """Return a manifest that downloads the archives from the repository's GitHub release."""
    versions = set()
    platforms = []
    for archive in sorted(archives):
        if not (name := _ARCHIVE_NAME.fullmatch(archive.name)):
            sys.exit(f"error: {archive} is not named kschedctl-VERSION-OS-ARCH.tar.gz")
        version, system, architecture = name.groups()
        versions.add(version)
        uri = f"{repository}/releases/download/v{version}/{archive.name}"
        digest = hashlib.sha256(archive.read_bytes()).hexdigest()
        platforms.append(_PLATFORM.format(system=system, architecture=architecture, uri=uri, digest=digest))
    if len(versions) != 1:
        sys.exit(f"error: expected archives of one version, got {', '.join(sorted(versions))}")
    return _PLUGIN.format(version=versions.pop(), repository=repository) + "".join(platforms)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("archives", nargs="+", type=Path)
    parser.add_argument("--repository", default="https://github.com/OWNER/kschedctl", metavar="URL")
    arguments = parser.parse_args()
    print(manifest(arguments.repository, arguments.archives), end="")

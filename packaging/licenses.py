"""Collect the licenses of the wheels and conda packages that the archive has files from."""

import json
import re
import sys
from collections.abc import Iterable, Iterator
from importlib.metadata import distributions
from pathlib import Path
from typing import NamedTuple

_LICENSE_FILE = re.compile(r"\.dist-info/licenses/|(^|/)(LICEN[CS]E|COPYING|NOTICE)[^/]*$")


class Package(NamedTuple):
    """An installed wheel or conda package."""

    title: str
    license_name: str
    files: list[Path]
    license_files: list[Path]


def license_texts(bundled_files: Iterable[Path]) -> str:
    """Return the licenses of the packages that own the files.

    Exit if a file has no package. Such a library is the build machine's, and may not run on older systems.
    """
    unowned_files = {path.resolve() for path in bundled_files}
    sections = []
    for package in (*sorted(_wheels()), *sorted(_conda_packages())):
        if owned_files := unowned_files.intersection(path.resolve() for path in package.files):
            unowned_files -= owned_files
            if not (package.license_name or package.license_files):
                sys.exit(f"error: {package.title} declares no license")
            sections += [f"======== {package.title} ========", package.license_name]
            sections += [path.read_text("utf-8", "replace") for path in package.license_files if path.is_file()]
    if unowned_files:
        sys.exit(f"error: no package owns {', '.join(sorted(map(str, unowned_files)))}")
    return "\n\n".join(filter(None, sections))


def _wheels() -> Iterator[Package]:
    for wheel in distributions():
        files = wheel.files or []
        yield Package(
            f"{wheel.name} {wheel.version}",
            "".join(wheel.metadata.get_all("License-Expression") or wheel.metadata.get_all("License") or []),
            [Path(file.locate()) for file in files],
            [Path(file.locate()) for file in files if _LICENSE_FILE.search(str(file))],
        )


def _conda_packages() -> Iterator[Package]:
    for record_path in Path(sys.prefix, "conda-meta").glob("*.json"):
        record = json.loads(record_path.read_bytes())
        files = [Path(sys.prefix, name) for name in record["files"]]
        license_files = [path for path in files if path.match("share/licenses/*/*")]
        license_files += sorted(Path(record["extracted_package_dir"], "info/licenses").rglob("*"))
        yield Package(f"{record['name']} {record['version']} (conda-forge)", record["license"], files, license_files)

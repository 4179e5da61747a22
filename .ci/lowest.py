"""Print the lowest release that each dependency may have, one a line: `numpy==1.26`. The arguments name extras.

They go with the lowest Python: releases of a time have no wheels for a Python that came later.
"""

from __future__ import annotations

import re
import sys
import tomllib
from pathlib import Path

project = tomllib.loads(Path("pyproject.toml").read_text())["project"]
lowest = project["requires-python"].removeprefix(">=")
if "{}.{}".format(*sys.version_info) != lowest:
    sys.exit(f"the lowest dependencies are those of Python {lowest}; later ones go with the newest")
extras = project["optional-dependencies"]
for requirement in project["dependencies"] + [entry for name in sys.argv[1:] for entry in extras[name]]:
    match = re.fullmatch(r"([\w.-]+(?:\[.*?\])?)>=([0-9.]+)[^;]*(;.*)?", requirement)
    if match is None:
        sys.exit(f"pyproject.toml: {requirement!r} has no lower bound; start its versions with >=")
    print(f"{match[1]}=={match[2]}{match[3] or ''}")

"""The caveat for a gate that does not check the manifests on its command line."""

from __future__ import annotations

from collections.abc import Sequence
from os.path import abspath

from kschedctl.errors import shown_path
from kschedctl.objects.phrases import names_text
from kschedctl.reports.model import Caveat
from kschedctl.whatif.scenarios.scenario import Scenario


def unused_manifests_caveats(paths: Sequence[str], scenarios: Sequence[Scenario]) -> list[Caveat]:
    """Return a caveat if every scenario overrides `paths` with other manifests."""
    used = (
        {abspath(path) for scenario in scenarios for path in scenario.manifests or paths} if paths else set()
    )
    if not (unused := [shown_path(path) for path in paths if abspath(path) not in used]):
        return []
    text = (
        f"did not check {names_text(unused)}: -f and -k apply only to scenarios that have no manifests field"
    )
    return [Caveat(code="manifests-unused", message=text, may_change_answer=True)]

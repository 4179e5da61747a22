"""Cases for the check of a snapshot's age."""

import os
from unittest.mock import patch

from tests.support.cases import Case
from tests.support.check_cases.common import NODES, NOTHING, UNKNOWN


class DrainWithDefaultLimit(Case):
    """A drain on a snapshot of 2020, without the variable that turns the limit off for all other tests."""

    def __init__(self, options=""):
        super().__init__(f"drain a1 --orders 1 {options}", ())
        header = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "takenAt": "2020-01-01T00:00:00Z"}
        self.files["cluster"] = header | {"items": NODES}

    def environment(self):
        return patch.dict(os.environ, KSCHEDCTL_MAX_AGE="")


CASES = {
    "snapshot-old": {
        "years old": (UNKNOWN, DrainWithDefaultLimit()),
        "any age accepted": (NOTHING, DrainWithDefaultLimit("--max-age none")),
    }
}

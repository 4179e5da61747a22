"""A pinned revision has its paths or lacks them, whatever else the change does."""

from pathlib import Path

import pytest
import yaml

from tests.support.cases import patched
from tests.support.gitops import application, git, write_pull_request
from tests.support.repository_gate import WEB, verdict, write_cluster

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.parametrize(
    ("revision", "path", "expected"),
    [("COMMIT", "store", "no"), ("v1.0.0", "store", "no"), ("COMMIT", "apps", "yes"), ("main", "store", "yes")],
)
def test_new_application_needs_its_path_in_its_revision(revision, path, expected):
    write_cluster()
    write_pull_request({"root/old.yaml": [application()], "apps/web.yaml": WEB}, {"store/web.yaml": WEB})
    git("tag", "v1.0.0")
    source = {"path": path, "targetRevision": revision.replace("COMMIT", git("rev-parse", "HEAD").strip())}
    Path("head/root/old.yaml").write_text(yaml.safe_dump(patched(application(source), metadata={"name": "new"})))

    assert verdict("root") == expected

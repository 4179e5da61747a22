"""A template that retains its source document equals the same template from a cluster, which has none."""

import msgspec

from kschedctl.control_plane.workloads.names import template_hash
from kschedctl.control_plane.workloads.replica_sets import is_same_template
from kschedctl.objects.apps import Deployment
from kschedctl.objects.manifest_spec import with_manifest

WRITTEN = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "c", "image": "i", "stdin": True}]},
        }
    },
}


def test_template_hash_and_comparison_ignore_the_source_manifest() -> None:
    read = msgspec.convert(WRITTEN, Deployment)
    manifest = with_manifest(read, WRITTEN)
    assert manifest.spec.template.spec != read.spec.template.spec
    assert template_hash(manifest.spec.template) == template_hash(read.spec.template)
    assert is_same_template(manifest.spec.template, read.spec.template)

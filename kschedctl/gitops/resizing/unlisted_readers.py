"""Find the readers that a repository names but does not list, such as the clusters that only Argo CD knows."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from kschedctl.gitops.argo_cd.clusters import SECRET_TYPE_LABEL, cluster_secrets
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import Object, get, map_strings, objects_in, parse, short_name, strings_in
from kschedctl.sources.parsing.untyped_data import mapping_at

_LISTED_GENERATORS: Final = frozenset({"list", "git"})
"""The others ask a cluster, a Git host or a plugin."""
_LOCAL_CLUSTER: Final = "in-cluster"
"""The one cluster that a generator yields if no Secret registers another."""
_CLUSTER_NAME: Final = re.compile(r"\{\{[- ]*+\.?name(?:Normalized)?[- ]*+\}\}")


class UnlistedReaders(NamedTuple):
    """What a resource may generate in addition to what was rendered.

    Attributes:
        name: A phrase for all of them.
        owner: The resource.
        resources: Stand-ins that name the files which they would read.
    """

    name: str
    owner: Object
    resources: list[Object]


def unlisted_readers(head: Checkout) -> Iterator[UnlistedReaders]:
    """Yield them for each ApplicationSet and ResourceSet of the chosen cluster that may have some."""
    listed = _LISTED_GENERATORS | ({"clusters"} if _lists_clusters(head) else set())
    for application in head.selected_applications().values():
        owner = application.resource
        if owner.get("kind") != "ApplicationSet":
            continue
        unlisted = {kind for kind, _ in _generators(owner.get("spec"))} - listed
        if application.error or unlisted - {"clusters"}:
            yield UnlistedReaders(f"whatever {short_name(owner)} generates", owner, [owner])
        elif unlisted:
            resources = _for_another_cluster(application)
            yield UnlistedReaders(f"every cluster of the generator in {short_name(owner)}", owner, resources)
    for owner in head.objects_of_kind("ResourceSet"):
        yield UnlistedReaders(f"whatever {short_name(owner)} generates", owner, [owner])


def has_one_destination(document: str) -> bool:
    """Return whether a resource that was not rendered deploys each of its paths only once."""
    if not re.search(r"kind: *[\"']?ApplicationSet\b", document):
        return True
    spec = next((resource.get("spec") for resource in objects_in(parse(document))), None)
    generators = list(_generators(spec))
    if spec is None or not _LISTED_GENERATORS.issuperset(kind for kind, _ in generators):
        return False
    destination = get(spec, "template.spec.destination", {})
    is_fixed = "{{" not in f"{get(destination, 'server')}{get(destination, 'name')}"
    return is_fixed or [len(get(options, "elements", [])) for _, options in generators] in ([], [1])


def _generators(parent: Any) -> Iterator[tuple[str, Any]]:
    """Yield the kinds and options of those that produce rows."""
    generators = get(parent, "generators")
    for generator in generators if isinstance(generators, list) else ():
        for kind, options in generator.items() if isinstance(generator, dict) else ():
            if kind in ("matrix", "merge"):
                yield from _generators(options)
            elif kind != "selector" and not (kind == "clusters" and _names_one_cluster(generator)):
                yield kind, options


def _names_one_cluster(generator: Object) -> bool:
    return any(get(generator, f"selector.matchLabels.{key}") for key in ("name", "server"))


def _lists_clusters(head: Checkout) -> bool:
    """An operator may create the Secrets of further clusters."""
    labels = (
        mapping_at(obj, *path, "template", "metadata", "labels")
        for kind, path in (("ExternalSecret", ("spec", "target")), ("SealedSecret", ("spec",)))
        for obj in head.objects_of_kind(kind)
    )
    return bool(cluster_secrets(head)) and all(each.get(SECRET_TYPE_LABEL) != "cluster" for each in labels)


def _for_another_cluster(application_set: RenderedApplication) -> list[Object]:
    """A path that has the name of its cluster is that cluster's own. Without Applications, any path may be read."""
    spec = application_set.resource["spec"]
    generated = list(objects_in(application_set.documents))
    if not generated:
        return [application_set.resource]
    texts = list(
        strings_in([spec["generators"], get(spec, "template.spec.source"), get(spec, "template.spec.sources")])
    )
    if any(map(_CLUSTER_NAME.search, texts)) and not any(_LOCAL_CLUSTER in text for text in texts):
        return [map_strings(each, lambda text: text.replace(_LOCAL_CLUSTER, "unlisted-cluster")) for each in generated]
    return generated

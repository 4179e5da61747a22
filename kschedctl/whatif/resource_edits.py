"""Recognize the edits of a custom resource that only restart its workloads."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.replica_sets import CHANGED_DIGEST
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.kinds import may_create_pods
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.products.podless_kinds import creates_no_pods
from kschedctl.sources.parsing.untyped_data import value_at

_SETTING: Final = re.compile(
    r"/(conf|config|configuration|image|command|tls|listeners|logging|description|schedule|host|script/source)/"
    r"|(annotations|args|env|vars|version|settings|parameters|probe|loglevel|url|hostname|timeout|retention|ttl)/"
    r"|(conf|config|image)/."  # only the value: adding a field such as exporterImage may add a component
)
"""Fields that configure an application."""
_PLACEMENT: Final = re.compile("selector|affinity|toleration|labels|resources|storage|volume|placement|topology")
_AMOUNT: Final = re.compile(
    r"replica|count|size|scal|instance|shard|worker|parallel|concurren|node|zone|cpu|gpu|memory|disk|persist|priority"
    r"|class|queue|hostport|hostnet|inject|sidecar|enable|disable|pause|suspend|(?<!tls/)mode|profile|preset"
    r"|\d[mgt]i\b|(er|or|ent)s\W+(value/)?\d+\b|<bool>"
)
_NO_APPLICATION: Final = re.compile("(?i)helm|chart|release|upgrade|machine|node|x-k8s|policy|(job|run|/workflow)$")
"""Groups and kinds whose settings can install anything, replace nodes, change other pods or start another run."""


def changes_only_settings(before: Mapping[str, Any], after: Mapping[str, Any]) -> bool:
    """Return whether two versions of an application's resource differ in nothing that counts, sizes or places pods."""
    gvk = after["apiVersion"], after["kind"]
    is_application = may_create_pods(*gvk) and not (creates_no_pods(*gvk) or _NO_APPLICATION.search("/".join(gvk)))
    return is_application and sorted(_pod_fields(before)) == sorted(_pod_fields(after))


def _pod_fields(data: object, path: str = "/") -> Iterator[tuple[str, str]]:
    """Yield the paths and values of a custom resource, except for settings that name no amount, place or switch."""
    children = list(data.items()) if isinstance(data, Mapping) else []
    if isinstance(data, list) and any(isinstance(item, Mapping) for item in data):
        children = [(f"[{value_at(item, ('name',)) or index}]", item) for index, item in enumerate(data)]
    value = "" if children or data == {} else f"<bool>{data}" if isinstance(data, bool) else str(data)
    is_image_or_url = re.fullmatch(r"[\w.-]+[:/][^\s=]+", value)
    is_opaque = is_image_or_url or path.endswith(("/description/", "/script/source/"))
    setting = _SETTING.search(path + value[:1])
    has_sections = re.search(r"(?m)^[\[<}]", value)  # otherwise, each unindented line of a file starts an entry
    for entry in [value] if has_sections else re.split(r"\n(?=\w)", re.sub(r"(?m)^ *#.*\n", "", value)):
        text = path if is_opaque else path + entry.lower()
        if not setting or _PLACEMENT.search(text) or _AMOUNT.search(text, setting.start()):
            yield path, entry.strip()
    if not _SETTING.search(path):
        yield path, ""
    for name, child in children:
        yield from _pod_fields(child, f"{path}{name}/".lower())


def restarted_workloads(owner: WorkloadKey, api_version: str, live: Sequence[TopLevel]) -> list[TopLevel] | None:
    """Return a resource's workloads as a restart leaves them, or None if its pods may restart in another way."""
    running = [obj for obj in live if isinstance(obj, ROLLOUT_KINDS) or (isinstance(obj, Pod) and not obj.is_terminal)]
    name = owner.kind, owner.name
    owned = [obj for obj in running for owner in obj.metadata.owner_references if (owner.kind, owner.name) == name]
    if not owned and any(_may_belong_to(owner, api_version, obj) for obj in running):
        return None
    workloads: list[TopLevel] = []
    for obj in [obj for obj in owned if obj.namespace == owner.namespace] or owned:  # it may be cluster-scoped
        strategy = getattr(obj.spec, "update_strategy", None)
        if isinstance(obj, Pod) or (strategy and strategy.type == "OnDelete"):
            return None
        template = replace(obj.spec.template, kschedctl_digest=CHANGED_DIGEST)
        workloads.append(replace(obj, spec=replace(obj.spec, template=template)))
    return workloads


def _may_belong_to(owner: WorkloadKey, api_version: str, obj: TopLevel) -> bool:
    """Operators also own pods through a second kind of theirs, or just name workloads after the resource."""
    if obj.namespace != owner.namespace:
        return False
    if not obj.metadata.owner_references:
        return f"-{owner.name}-" in f"-{obj.name}-"
    other_kinds = (reference for reference in obj.metadata.owner_references if reference.kind != owner.kind)
    return any(_domain(obj.api_version) == _domain(api_version) for obj in other_kinds)


def _domain(api_version: str) -> list[str]:
    return api_version.partition("/")[0].split(".")[-2:]

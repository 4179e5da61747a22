"""The ServiceAccounts, ConfigMaps and Secrets that pods need. Only their names are read, written as `Kind/name`."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple
from zlib import crc32

from kschedctl.objects.meta import KubeObject, ObjectMeta, ToolFields, TopLevel

IN_EVERY_NAMESPACE: Final = {"ServiceAccount": "ServiceAccount/default", "ConfigMap": "ConfigMap/kube-root-ca.crt"}
"""kube-controller-manager creates these, so a list that has one is taken to be the whole list of its kind."""
AUTOMATIC_NAMES: Final = frozenset({*IN_EVERY_NAMESPACE.values(), "ConfigMap/openshift-service-ca.crt"})


class HelmOwner(KubeObject, frozen=True):
    """The release that an object's annotations name. Both names are empty if they name none."""

    release: str = ""
    release_namespace: str = ""
    is_kept: bool = False
    """Whether its resource policy keeps Helm from deleting it."""


class ObjectNames(TopLevel, frozen=True):
    """Objects of one namespace. One record for all keeps snapshots small, and has no place for their data."""

    names: tuple[str, ...] = ()
    managed_by_helm: dict[str, bool] = {}
    """Whether each has the label that Helm puts on its objects, if that is known."""
    helm_owners: dict[str, HelmOwner] = {}
    """The release of each that has the label, if that is known."""
    foreign_keys: dict[str, ToolFields] = {}
    """For a ConfigMap, the digests of the keys with which its next server-side apply can conflict, if it has any."""


def object_names(
    namespace: str,
    names: Mapping[str, bool | None],
    owners: Mapping[str, HelmOwner] | None = None,
    foreign_keys: Mapping[str, ToolFields] | None = None,
) -> ObjectNames:
    """Return the record of a namespace, given whether Helm manages each name, and for which release."""
    metadata = ObjectMeta(name="names", namespace=namespace)
    known = {name: flag for name, flag in sorted(names.items()) if flag is not None and name not in AUTOMATIC_NAMES}
    known_owners = {name: owner for name, owner in sorted((owners or {}).items()) if known.get(name)}
    foreign = dict(sorted((foreign_keys or {}).items()))
    listed = tuple(sorted(names))
    return ObjectNames("kschedctl.dev/v1alpha1", "ObjectNames", metadata, listed, known, known_owners, foreign)


def stored_form(reference: str) -> str:
    """Replace the name of a Secret with a checksum, which is enough to recognize it."""
    return f"Secret/{crc32(reference.encode(errors='replace')):08x}" if reference.startswith("Secret/") else reference


def required_references(template: Any) -> dict[str, str]:
    """Return what a pod or template, given as generic data, cannot run without, and its first field for each."""
    return {reference: paths[0] for reference, paths in reference_fields(template).items()}


def reference_fields(template: Any) -> dict[str, list[str]]:
    """Return the `required_references` with all the pod's fields that name each.

    A missing imagePullSecret is only logged, and the kubelet skips a volume that no container mounts.
    """
    spec = _at(template, "spec")
    references = dict[str, list[str]]()
    mounted = list[object]()

    def add(kind: str, path: str, parent: Any, *fields: str) -> None:
        name = _at(parent, *fields)
        if name and isinstance(name, str) and not _at(parent, *fields[:-1], "optional"):
            references.setdefault(f"{kind}/{name}", []).append("/".join((path, *fields)))

    add("ServiceAccount", "/spec", spec, "serviceAccountName" if _at(spec, "serviceAccountName") else "serviceAccount")
    for path, container in (*_entries("/spec", spec, "initContainers"), *_entries("/spec", spec, "containers")):
        mounted += (_at(mount, "name") for _, mount in _entries(path, container, "volumeMounts"))
        for source_path, source in _entries(path, container, "envFrom"):
            add("ConfigMap", source_path, source, "configMapRef", "name")
            add("Secret", source_path, source, "secretRef", "name")
        for variable_path, variable in _entries(path, container, "env"):
            if _at(variable, "valueFrom"):
                add("ConfigMap", variable_path, variable, "valueFrom", "configMapKeyRef", "name")
                add("Secret", variable_path, variable, "valueFrom", "secretKeyRef", "name")
    for path, volume in _entries("/spec", spec, "volumes"):
        if _at(volume, "name") in mounted:
            add("ConfigMap", path, volume, "configMap", "name")
            add("Secret", path, volume, "secret", "secretName")
            for source_path, source in _entries(f"{path}/projected", _at(volume, "projected"), "sources"):
                add("ConfigMap", source_path, source, "configMap", "name")
                add("Secret", source_path, source, "secret", "name")
    return references


class RequiredKey(NamedTuple):
    """A key of a ConfigMap or Secret that a pod cannot start without, and the pod's field that names the key."""

    kind: str
    name: str
    key: str
    path: str


def required_keys(template: Any) -> Iterator[RequiredKey]:
    """Yield the keys that a pod or template, given as generic data, reads into variables or mounts as files."""
    spec = _at(template, "spec")
    mounted = list[object]()
    for path, container in (*_entries("/spec", spec, "initContainers"), *_entries("/spec", spec, "containers")):
        mounted += (_at(mount, "name") for _, mount in _entries(path, container, "volumeMounts"))
        for variable_path, variable in _entries(path, container, "env"):
            for kind, field in (("ConfigMap", "configMapKeyRef"), ("Secret", "secretKeyRef")):
                source = _at(variable, "valueFrom", field)
                yield from _keys_of(kind, source, [(f"{variable_path}/valueFrom/{field}", source)])
    for path, volume in _entries("/spec", spec, "volumes"):
        if _at(volume, "name") not in mounted:
            continue
        projections = _entries(f"{path}/projected", _at(volume, "projected"), "sources")
        for holder_path, holder in ((path, volume), *projections):
            for kind, field in (("ConfigMap", "configMap"), ("Secret", "secret")):
                source = _at(holder, field)
                yield from _keys_of(kind, source, _entries(f"{holder_path}/{field}", source, "items"))


def _keys_of(kind: str, source: Any, entries: Iterable[tuple[str, Any]]) -> Iterator[RequiredKey]:
    """Yield the `key` of each of the `entries`, unless their `source`, which names the object, is optional."""
    name = _at(source, "name") or _at(source, "secretName")
    if isinstance(name, str) and not _at(source, "optional"):
        for path, entry in entries:
            if isinstance(key := _at(entry, "key"), str):
                yield RequiredKey(kind, name, key, f"{path}/key")


def _at(data: Any, *fields: str) -> Any:
    for field in fields:
        data = data.get(field) if isinstance(data, dict) else None
    return data


def _entries(path: str, parent: Any, field: str) -> Iterator[tuple[str, Any]]:
    if isinstance(entries := _at(parent, field), list):
        yield from ((f"{path}/{field}/{index}", entry) for index, entry in enumerate(entries))

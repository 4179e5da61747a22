"""Caveats about manifests that the API server would reject.

They are not errors, because a deployment tool can create a namespace or replace an object, and a cluster can exempt
pods from Pod Security admission.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.limit_range import claim_problem
from kschedctl.admission.object_quota import ObjectUsage
from kschedctl.admission.security_standards import ENFORCE_LABEL, security_violations
from kschedctl.admission.updates import strategy_problem, update_problem
from kschedctl.cluster.store import ObjectStore
from kschedctl.objects.apps import Job
from kschedctl.objects.core import LimitRange, Namespace, ResourceQuota
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.written import WrittenPodSpec
from kschedctl.reports.model import Caveat
from kschedctl.sources.held_template import held_at
from kschedctl.workloads import WORKLOADS, key_of, replicas_of
from kschedctl.workloads.helm_hooks import ignored_hooks, is_hook
from kschedctl.workloads.replicated import is_same_template
from kschedctl.workloads.workload import pod_template

_BUILT_IN_NAMESPACES: Final = frozenset(("default", "kube-system", "kube-public", "kube-node-lease"))
_ARGO_HOOK: Final = "argocd.argoproj.io/hook"


class ManifestRejections:
    """Checks manifests, and the PVCs that are `generated` for them, against the objects of a cluster."""

    def __init__(
        self, manifests: Sequence[TopLevel], objects: Sequence[TopLevel], generated: Iterable[TopLevel] = ()
    ) -> None:
        ignored = ignored_hooks(manifests, objects)
        self._manifests, self._objects = [obj for obj in manifests if id(obj) not in ignored], objects
        claims = [obj for obj in generated if isinstance(obj, PersistentVolumeClaim)]
        self._namespaces = {obj.namespace for obj in (*manifests, *claims)}
        self._live = ObjectStore(obj for obj in objects if type(obj) is not Pod)
        self._applied = self._live.updated([obj for obj in self._manifests if type(obj) is not Pod], [])
        self._manifests += [c for c in claims if not self._applied.find(type(c), c.name, c.namespace)]

    def all(self) -> list[Caveat]:
        """Return the caveats about all objects and their pods."""
        return [*self.of_objects(), *self.of_pods(self._manifests)]

    def of_objects(self) -> Iterator[Caveat]:
        """Yield a caveat for each reason to reject an object other than a pod."""
        rejected: dict[str, list[str]] = {}
        for obj in self._manifests:
            recreated = is_hook(obj) or _ARGO_HOOK in obj.metadata.annotations
            if (
                not (isinstance(obj, Pod) or recreated)
                and held_at(obj) is None
                and (why := self._problem(obj))
            ):
                name = "/".join(filter(None, object_key(obj)))
                rejected.setdefault(why, []).append(f"{obj.kind} {name}")
        for why, names in rejected.items():
            text = f"the API server would reject {names_text(names)}: {why}"
            yield Caveat(code="apply-rejected", message=text, may_change_answer=True)

    def of_pods(self, objects: Iterable[TopLevel]) -> Iterator[Caveat]:
        """Yield caveats for the pods and workloads whose namespace is missing or forbids their pods."""
        owners = [obj for obj in objects if isinstance(obj, (Pod, *WORKLOADS))]
        for name in filter(self._is_missing, sorted({obj.namespace for obj in owners})):
            text = (
                f'namespaces "{name}" not found: create the namespace, or the API server will reject the pod'
            )
            yield Caveat(code="namespace-missing", message=text, may_change_answer=True)
        rejected: dict[str, list[str]] = {}
        for obj in owners:
            spec, level = (
                (obj if isinstance(obj, Pod) else pod_template(obj)).spec,
                self._level(obj.namespace),
            )
            # An operator may add a security context to the template in a custom resource.
            if not level or not isinstance(spec, WrittenPodSpec) or held_at(obj) is not None:
                continue
            has_pods = isinstance(obj, Pod) or replicas_of(obj) != 0
            if has_pods and (violations := security_violations(spec.written, level)):
                why = f'namespace {obj.namespace} enforces "{level}", which requires {", ".join(violations)}'
                rejected.setdefault(why, []).append(str(key_of(obj)))
        for why, names in rejected.items():
            text = f"Pod Security admission would reject new pods of {names_text(names)}: {why}"
            yield Caveat(code="pod-security", message=text, may_change_answer=True)

    def _problem(self, obj: TopLevel) -> str:
        old = self._live.all(type(obj)).get(object_key(obj))
        if old is not None and (problem := update_problem(old, obj) or _job_problem(old, obj)):
            return f"{problem}; {'give the Job a new name' if isinstance(obj, Job) else 'restore the live value'}"
        if problem := strategy_problem(old, obj):
            return problem
        if isinstance(obj, PersistentVolumeClaim) and old is None:
            ranges = [r for r in self._applied.all(LimitRange).values() if r.namespace == obj.namespace]
            if problem := claim_problem(obj, ranges):
                return problem
        if obj.namespace in self._quotas:
            quotas, usage = self._quotas[obj.namespace]
            if exceeded := usage.rejection(quotas, [obj]):
                return f"exceeded {exceeded}"
            usage.put(type(obj), obj.name, obj)
        return ""

    @cached_property
    def _quotas(self) -> dict[str, tuple[list[ResourceQuota], ObjectUsage]]:
        """The quotas and their usage in the namespaces of the manifests."""
        quotas: dict[str, list[ResourceQuota]] = {}
        for key, quota in self._applied.all(ResourceQuota).items():
            if quota.namespace in self._namespaces:
                status = self._live.all(ResourceQuota).get(key, ResourceQuota()).status
                quotas.setdefault(quota.namespace, []).append(replace(quota, status=status))
        live: dict[str, list[TopLevel]] = {}
        for obj in self._live if quotas else ():
            live.setdefault(obj.namespace, []).append(obj)
        return {name: (quotas[name], ObjectUsage(live.get(name, ()))) for name in quotas}

    def _is_missing(self, name: str) -> bool:
        if (
            not self._live.all(Namespace)
            or name in _BUILT_IN_NAMESPACES
            or self._applied.find(Namespace, name)
        ):
            return False
        return name not in self._namespaces_in_use

    @cached_property
    def _namespaces_in_use(self) -> set[str]:
        return {obj.namespace for obj in self._objects}

    def _level(self, name: str) -> str:
        """Return the enforced level. Applying a Namespace keeps the labels that others have set."""
        for store in (self._applied, self._live):
            if (namespace := store.find(Namespace, name)) and ENFORCE_LABEL in namespace.metadata.labels:
                return namespace.metadata.labels[ENFORCE_LABEL]
        return ""


def _job_problem(old: TopLevel, new: TopLevel) -> str:
    """Report a changed Job template. A suspended Job allows some changes."""
    if not isinstance(old, Job) or not isinstance(new, Job) or old.spec.suspend:
        return ""
    template = replace(new.spec.template, metadata=old.spec.template.metadata)
    return "" if is_same_template(template, old.spec.template) else "spec.template is immutable"

"""The API server's validation of the manifests that create no pods. Its rules load with the first such manifest."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.validation.manifests import has_own_rules
from kschedctl.control_plane.admission.validation.object_types import (
    DEFINITION_TYPE,
    SERVICE_TYPE,
    type_of,
)
from kschedctl.control_plane.admission.validation.placeholders import MAY_BE_REPLACED, with_marked_capitals
from kschedctl.control_plane.admission.validation.rbac import BINDING_TYPES
from kschedctl.control_plane.admission.validation.services import service_type_problems
from kschedctl.control_plane.admission.validation.value_types import unserved_kind_problem, validate_value_types
from kschedctl.control_plane.apiserver.earlier_versions import (
    Document,
    EarlierVersions,
    earlier_versions,
    with_kept_fields,
)
from kschedctl.control_plane.apiserver.guessed_values import GuessedCharts, with_placeholders
from kschedctl.control_plane.apiserver.idle_manifests import is_idle
from kschedctl.control_plane.apiserver.node_ports import allocation_violations
from kschedctl.control_plane.apiserver.plugin import AdmissionPhase, AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.workloads.manifest_set import record_of
from kschedctl.control_plane.workloads.release import Release
from kschedctl.errors import Place
from kschedctl.objects.core import Service
from kschedctl.objects.kinds import is_built_in_group
from kschedctl.products.deploy_tools import ARGO_CD, Option
from kschedctl.products.sync_errors import RENDERED
from kschedctl.sources.parsing.provenance import SkippedObject


class OtherKindValidation(AdmissionPlugin):
    """An update is held against the object in an export, or else against the base revision."""

    name = "OtherKindValidation"
    phase = AdmissionPhase.VALIDATION

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`. Outside a gate, a simulated object may be hypothetical, and incomplete."""
        if request.document is None or request.verb is Verb.DELETE or request.is_answered:
            return False
        is_deployed = request.method is not None and self.inputs.release.is_for_deployment
        return isinstance(request.object, Service | None) or (is_deployed and not has_own_rules(request.key.kind))

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`. `ObjectValidation` reports a value of the wrong type."""
        from kschedctl.control_plane.apiserver.refused_updates import refused_update

        merge = self.inputs.release.merges.get(request.key)
        document = merge.written if merge else request.document or {}
        if request.object is not None and any(each.rule == "apply-rejected" for each in request.violations):
            return
        earlier = earlier_versions(request, document, self.inputs)
        violations = [*self._unless_replaced(request, document, earlier), *self._custom(request, document, earlier)]
        violations = violations or list(self._unchecked_values(document, earlier))
        change = refused_update(request, document, earlier, is_exact=merge is not None and merge.history.is_exact)
        if not (violations or change) or any(validate_value_types(document)) or is_idle(document, self.inputs):
            return
        yield from violations
        record = record_of(SkippedObject("", request.key.kind, Place(), document))
        release = Release([record], ())
        if not release.resources:  # a hook is recreated
            return
        # Argo CD applies bindings with `kubectl auth reconcile`, which recreates one whose role changes.
        is_argo_cd = request.method is not None and request.method.applier.name == ARGO_CD.name
        is_recreated = is_argo_cd and type_of(document) in BINDING_TYPES
        is_spared = any(release.has_option(record, option) for option in (Option.FORCE, Option.CREATE_ONLY))
        if change and not (is_recreated or is_spared or request.may_recreate):
            yield change

    def _unless_replaced(
        self, request: AdmissionRequest, document: Document, earlier: EarlierVersions
    ) -> Iterator[RuleViolation]:
        """Doubt the errors that are due to a word in capitals. One that was deployed before must be a variable."""
        violations = list(self._invalid_fields(request, document, earlier))
        if not violations or (marked := with_marked_capitals(document)) == document:
            yield from violations
            return
        certain_paths, new_paths = (
            {violation.path for violation in self._invalid_fields(request, each, earlier)}
            for each in (marked, with_marked_capitals(document, earlier.manifest))
        )
        for violation in violations:
            if violation.path in certain_paths:
                yield violation
            elif violation.path in new_paths:
                yield replace(violation, is_certain=False, origin=MAY_BE_REPLACED)

    def _unchecked_values(self, document: Document, earlier: EarlierVersions) -> Iterator[RuleViolation]:
        """Outside a gate, such a manifest stands for what a driver or a controller would write."""
        from kschedctl.control_plane.admission.validation.other_kinds import lacks_rules

        if not (self.inputs.release.is_for_deployment and lacks_rules(document)):
            return
        if document != earlier.manifest and with_kept_fields(document, earlier.live, {}) != earlier.live:
            yield RuleViolation(
                "",
                f"the rules for a {document['kind']} are not simulated",
                rule="apply-may-fail",
                is_certain=False,
                flaw="is of a kind whose values cannot be validated offline",
                next_step="Ask the API server with --server-dry-run",
            )

    def _invalid_fields(
        self, request: AdmissionRequest, document: Document, earlier: EarlierVersions
    ) -> Iterator[RuleViolation]:
        if unserved := unserved_kind_problem(document):
            yield _violation(unserved)
            return
        problems = self._problems(document)
        if problems and earlier.live:  # an update may keep an invalid value
            stored = self._problems(earlier.live)
            problems = [problem for problem in problems if problem not in stored]
        if problems and self._guessed_charts.have_rendered(document):
            # The base revision was rendered with the same guesses, so what it shares may well be due to them.
            shared = self._problems(earlier.manifest)
            yield from (_violation(problem, is_certain=False) for problem in problems if problem not in shared)
            return
        yield from map(_violation, problems)
        if not problems:
            is_certain = not self._guessed_charts.have_rendered(document)
            for violation in self._unsuitable_fields(request, with_placeholders(document), earlier):
                yield replace(violation, is_certain=violation.is_certain and is_certain)

    def _problems(self, document: Document) -> list[FieldProblem]:
        from kschedctl.control_plane.admission.validation.other_kinds import other_kind_problems

        return list(other_kind_problems(with_placeholders(document), self.inputs.gates))

    def _unsuitable_fields(
        self, request: AdmissionRequest, document: Document, earlier: EarlierVersions
    ) -> Iterator[RuleViolation]:
        """Yield the errors that depend on what the cluster has, or on the question."""
        from kschedctl.control_plane.admission.validation.omissions import creation_problems
        from kschedctl.control_plane.apiserver.invalid_expressions import expression_problems
        from kschedctl.control_plane.apiserver.policies.documents import typed_document

        if self.inputs.release.is_for_deployment:  # otherwise a Service's selector may be there only to spread pods
            yield from self._omissions(request, document, earlier)
        if document != earlier.manifest and (problems := list(expression_problems(document))):
            live = earlier.live or (request.old_object and typed_document(request.old_object))
            stored = list(expression_problems(live or earlier.manifest))
            yield from (_violation(problem, is_certain=False) for problem in problems if problem not in stored)
        if type_of(document) == SERVICE_TYPE:
            yield from allocation_violations(request.key, document, self.inputs)
            yield from _service_type_violations(request, document, earlier)
        if (problems := list(creation_problems(document))) and self._seems_new(request, document, earlier):
            yield from (_violation(problem, is_certain=False) for problem in problems)

    def _omissions(
        self, request: AdmissionRequest, document: Document, earlier: EarlierVersions
    ) -> Iterator[RuleViolation]:
        """Yield the fields that a new object lacks, or that an update removes from one that needs them."""
        from kschedctl.control_plane.admission.validation.omissions import omission_problems

        if not (problems := list(omission_problems(document))):
            return
        is_new_class = request.object is not None and request.old_object is None and not request.key.namespace
        if is_new_class or Field("", document).at("spec.selector").mapping:
            yield from map(_violation, problems)
        elif any(earlier):
            result = with_kept_fields(document, earlier.live, earlier.manifest)
            tolerated = list(omission_problems(earlier.live or earlier.manifest))
            removals = (problem for problem in omission_problems(result) if problem not in tolerated)
            yield from (_violation(problem, is_certain=False) for problem in removals)
        elif self._seems_new(request, document, earlier):
            yield from (_violation(problem, is_certain=False) for problem in problems)

    def _seems_new(self, request: AdmissionRequest, document: Document, earlier: EarlierVersions) -> bool:
        """Return whether the input lacks an object although it has a base revision, or others of its kind."""
        if any(earlier) or request.old_object is not None:
            return False
        group = str(document.get("apiVersion")).rpartition("/")[0]
        exported = self.inputs.cluster.exported.of_kind(group, request.key.kind)
        return self.inputs.release.base_objects is not None or any(exported)

    def _custom(
        self, request: AdmissionRequest, document: Document, earlier: EarlierVersions
    ) -> Iterator[RuleViolation]:
        """`render` strips the settings of a resource that it could not evaluate."""
        is_reduced = Field("", document).at("metadata.annotations")[RENDERED].text not in ("", "true")
        if is_built_in_group(str(document.get("apiVersion"))) or is_reduced or document == earlier.manifest:
            return
        if (version := self._version_of(document)) is not None:
            from kschedctl.control_plane.apiserver.custom_validation import custom_violations  # few inputs have CRDs

            yield from custom_violations(document, earlier, version, request.method)

    def _version_of(self, document: Document) -> Field | None:
        """Return the entry of `spec.versions` in a resource's CRD, if it has a schema. A snapshot has none."""
        group, _, version_name = str(document.get("apiVersion")).partition("/")
        if group not in self._definitions:
            exported = self.inputs.cluster.exported
            live = exported.of_kind("apiextensions.k8s.io", "CustomResourceDefinition", name_suffix=f".{group}")
            specs = (Field("", each)["spec"] for each in (*live, *self._written_definitions))
            self._definitions[group] = {
                spec.at("names.kind").text: spec for spec in specs if spec["group"].text == group
            }
        spec = self._definitions[group].get(document["kind"], Field(""))
        versions = (each for each in spec["versions"].items if each.at("schema.openAPIV3Schema").mapping)
        return next((each for each in versions if each["name"].text == version_name), None)

    @cached_property
    def _definitions(self) -> dict[str, dict[str, Field]]:
        """The specs of the CRDs by API group and kind, for the groups so far."""
        return {}

    @cached_property
    def _written_definitions(self) -> list[Document]:
        raw_input = self.inputs.release.raw_input
        documents = (document.data for document in (raw_input.documents if raw_input else ()))
        return [document for document in documents if type_of(document) == DEFINITION_TYPE]

    @cached_property
    def _guessed_charts(self) -> GuessedCharts:
        return GuessedCharts(self.inputs.release)


def _violation(problem: FieldProblem, *, is_certain: bool = True) -> RuleViolation:
    return RuleViolation.of(problem, rule="apply-rejected", next_step=problem.hint or "", is_certain=is_certain)


def _service_type_violations(
    request: AdmissionRequest, document: Document, earlier: EarlierVersions
) -> Iterator[RuleViolation]:
    """An update that changes the type drops the fields of the old one. A snapshot does not store the type."""
    manifest, old = Field("", document), Field("", earlier.live or earlier.manifest)
    if old.mapping and len({each.at("spec.type").text or "ClusterIP" for each in (manifest, old)}) > 1:
        return
    problems = list(service_type_problems(manifest))
    if earlier.live or (request.old_object is None and not earlier.manifest):
        yield from map(_violation, problems)
    elif earlier.manifest or manifest.at("spec.type").text:
        # If the base revision has the same fields, someone has changed the type by hand.
        shared = list(service_type_problems(old))
        yield from (_violation(problem, is_certain=False) for problem in problems if problem not in shared)

"""Object metadata, selectors, and the base classes of all typed objects.

The modules of the most common kinds do not postpone their annotations, which msgspec would compile at each start.
"""

from collections.abc import Sequence
from typing import Annotated, ClassVar

import msgspec
from msgspec.structs import force_setattr

from kschedctl.objects.workload_output import without_workload_output

Int32 = Annotated[int, msgspec.Meta(ge=-(2**31), le=2**31 - 1)]
Int64 = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]

RawQuantity = str | Int64 | float
"""An unparsed quantity; see `objects.quantity.parse_quantity`.

A number stands for its decimal text. Integers beyond 64 bits are stored as strings, so that every stored
number is bounded.
"""

ResourceList = dict[str, RawQuantity]


class KubeObject(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True, kw_only=True, gc=False):
    """Base of every typed object: immutable, camelCase on the wire, unknown fields ignored.

    Only the fields that scheduling reads are declared. The reader drops `null`, so it means absent. A field
    is `| None` only if absent and empty differ. Garbage collection is disabled because these structs never
    form cycles.
    """

    unread_fields: ClassVar[str] = ""
    """The valid API fields that are not declared, separated by spaces, so that typos can be distinguished from them.

    It covers all versions, including deprecated and alpha fields, but nothing under `status`.
    """


class OpaqueField(KubeObject, frozen=True):
    """A field of a feature that is not simulated. Only its presence is read, for a caveat."""


class OwnerReference(KubeObject, frozen=True):
    """A reference to an object's owner."""

    api_version: str = ""
    kind: str = ""
    name: str = ""
    uid: str = ""
    controller: bool = False

    unread_fields = "blockOwnerDeletion"


class VariableSource(KubeObject, frozen=True):
    """Where a variable of a live workload gets its value.

    Attributes:
        field: `value`, or the field of `valueFrom`.
        manager: Who has set it, if that is not the object's deploy tool.
        unapplied: Whether the object has a last-applied configuration that lacks it.
    """

    field: str = ""
    manager: str = ""
    unapplied: bool = False


class KeptTemplateFields(KubeObject, frozen=True):
    """Our summary of the fields of a live pod template that are not read, and that the next apply keeps.

    Attributes:
        own_digest: The template's digest without such variables and annotations. Empty if it has none.
        handlers: The kind of each such handler, by the digest of its container and its probe or lifecycle hook.
            Also the kind of each such volume source, by the digest of its volume.
        mounts: The digests of the tool's volumes that each such container mounts, by the digest of its name. For
            such a mount in another container, a slash and the digest of its path follow.
        loses_restart_time: Whether the template has a `restartedAt` annotation that does not stay.
    """

    own_digest: str = ""
    handlers: dict[str, str] = {}
    mounts: dict[str, tuple[str, ...]] = {}
    loses_restart_time: bool = False


class ToolFields(KubeObject, frozen=True):
    """Our summary of `managedFields` and of the last-applied configuration, as one deploy tool meets them.

    Attributes:
        manager: The field manager of that tool.
        server_side: Whether that tool last used a server-side apply.
        others: For each manager that the tool can conflict with, the digests of its fields and of their values.
        variables: The sources that a write can clash with, by the digest of their container and name.
        unapplied: The digests of the fields that the last-applied configuration lacks. None if it is not known.
        foreign: The digests of the fields that the tool does not own alone, by who does. None if that is not known.
        kept_template: What the tool leaves in a pod template, apart from the fields that are read.
    """

    manager: str = ""
    server_side: bool = False
    others: dict[str, dict[str, str]] = {}
    variables: dict[str, VariableSource] = {}
    unapplied: tuple[str, ...] | None = None
    foreign: dict[str, tuple[str, ...]] | None = None
    kept_template: KeptTemplateFields | None = None


class FieldOwnership(ToolFields, frozen=True):
    """The summary for the deploy tool that wrote an object last.

    Attributes:
        earlier_tools: The summaries for the other deploy tools that still own a field, the latest first.
    """

    earlier_tools: tuple[ToolFields, ...] = ()

    def for_tool(self, manager: str) -> ToolFields:
        """Return the summary for a tool. One that has never written the object meets what the last one has left."""
        return next((fields for fields in self.earlier_tools if fields.manager == manager), self)


class ObjectMeta(KubeObject, frozen=True):
    """`metadata` of an object."""

    name: str = ""
    generate_name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}
    owner_references: tuple[OwnerReference, ...] = ()
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    generation: Int64 = 0
    kschedctl_digests: dict[str, str] | None = None
    """Our digests of fields that are not kept (see `field_digests`). None if they are unknown."""
    kschedctl_ownership: FieldOwnership | None = None
    kschedctl_stored_by: tuple[Int32, ...] = ()
    """The release that stored it, if that omitted fields which are read now. The loader takes it from the header."""

    unread_fields = "clusterName deletionGracePeriodSeconds finalizers managedFields selfLink"

    @property
    def controller(self) -> OwnerReference | None:
        """The controlling owner: the first reference with `controller: true`."""
        for owner_reference in self.owner_references:
            if owner_reference.controller:
                return owner_reference
        return None

    @property
    def is_handwritten(self) -> bool:
        """Whether it lacks all that an API server gives to every object."""
        return not (self.uid or self.resource_version or self.creation_timestamp)

    def first_label(self, label_keys: Sequence[str]) -> str | None:
        """Return the value of the first of `label_keys` that is present in the labels."""
        return next((self.labels[key] for key in label_keys if key in self.labels), None)


class LabelSelectorRequirement(KubeObject, frozen=True):
    """One entry of `matchExpressions` of a label selector; the operator is checked where it is used."""

    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()


class LabelSelector(KubeObject, frozen=True):
    """A metav1.LabelSelector. An absent selector (None) matches nothing, an empty one everything."""

    match_labels: dict[str, str] = {}
    match_expressions: tuple[LabelSelectorRequirement, ...] = ()

    @property
    def empty(self) -> bool:
        """Whether the selector has no requirements."""
        return not self.match_labels and not self.match_expressions


class NodeSelectorRequirement(KubeObject, frozen=True):
    """One entry of `matchExpressions` or `matchFields` of a node selector term."""

    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()


class NodeSelectorTerm(KubeObject, frozen=True):
    """Requirements that are ANDed. An empty term matches nothing."""

    match_expressions: tuple[NodeSelectorRequirement, ...] = ()
    match_fields: tuple[NodeSelectorRequirement, ...] = ()


class NodeSelector(KubeObject, frozen=True):
    """Terms that are ORed."""

    node_selector_terms: tuple[NodeSelectorTerm, ...] = ()


class Condition(KubeObject, frozen=True):
    """A condition of a status. Only lost readiness and a disruption keep a time, so that healthy pods share one."""

    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""
    observed_generation: Int64 = 0
    last_transition_time: str | None = None

    def __post_init__(self) -> None:
        if self.type == "DisruptionTarget":
            return
        if self.type != "Ready" or self.status == "True" or self.reason in ("PodCompleted", "PodFailed"):
            force_setattr(self, "last_transition_time", None)


class TimedCondition(Condition, frozen=True):
    """A condition with all its times."""

    last_update_time: str | None = None
    last_heartbeat_time: str | None = None

    def __post_init__(self) -> None:
        force_setattr(self, "message", without_workload_output(self.reason, self.message))


class TopLevel(KubeObject, frozen=True):
    """A top-level API object, with `apiVersion`, `kind` and `metadata`."""

    api_version: str = ""
    kind: str = ""
    metadata: ObjectMeta = ObjectMeta()

    @property
    def name(self) -> str:
        """`metadata.name`."""
        return self.metadata.name

    @property
    def namespace(self) -> str:
        """`metadata.namespace`, or `default` if unset. Meaningless for cluster-scoped kinds."""
        return self.metadata.namespace or "default"

    @property
    def full_name(self) -> str:
        """`namespace/name`, the way the scheduler prints a namespaced object."""
        return f"{self.metadata.namespace or 'default'}/{self.metadata.name}"

"""Named behaviors that differ between kube-scheduler versions."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto

from msgspec import Struct

from kschedctl.control_plane.admission.feature_gates import ValidationVersionRules
from kschedctl.control_plane.scheduler.dra.version_rules import DeviceRules
from kschedctl.objects.pods.pod_requests import ResizeRules


class ImageVolumes(Enum):
    """How ImageLocality treats image volumes."""

    IGNORED = auto()
    SUMMED = auto()
    """Image volume sizes are added, but the volumes do not count as containers."""
    COUNTED = auto()
    """Image volume sizes are added, and each volume counts as a container."""


class GroupCycle(Enum):
    """How pods of a group are scheduled."""

    NONE = auto()
    """Pods are scheduled individually."""
    OF_MEMBERS = auto()
    """Members are queued individually and popped together. Each is evaluated and may preempt."""
    OF_GROUPS = auto()
    """The group is one queue entry. It stops once minCount is unreachable, and preempts as a whole."""


class GroupRules(Struct, frozen=True, kw_only=True):
    """Differences between the versions that schedule a pod group as one queue entry."""

    validates_hierarchy: bool = False
    """Groups must be consistent with their parent and root. Violations have the reason PodGroupError."""
    children_by_age: bool = False
    """Child groups are tried by creation time and name, instead of by kind and name."""
    failure_messages_name_parent: bool = False
    """Members and child groups name the group that failed instead of repeating its status. Also rewords it."""
    failures_clear_nominations: bool = False
    """If a hierarchy fails, members lose their nominations unless preemption renews them."""
    preemption_clears_nominations: bool = False
    """Group preemption clears the nominations of lower-priority pods on the nodes that it nominates."""
    victims_keep_pod_priority: bool = False
    """A victim has its pod's priority, and ranks as a plain pod if it can be evicted alone."""
    ranks_nodes_by_victims: bool = False
    """Group preemption places each member among the feasible nodes with the least important victims."""
    no_victims_is_resolvable: bool = False
    """Finding no victims is Unschedulable instead of UnschedulableAndUnresolvable."""
    stops_placement_search: bool = False
    """The nominated placement is tried first, and percentageOfPlacementsToScore limits the others."""
    ignores_empty_domains: bool = False
    """An empty label value is not a topology domain."""
    merges_placements: bool = False
    """A profile may have several PlacementGenerate plugins."""


class VersionBehavior(Struct, frozen=True):
    """One version's behavior. Anything not listed is the same in all versions or depends on a feature gate."""

    ties_are_random: bool
    """Ties for the highest score are broken uniformly at random instead of by heap order."""
    node_order_is_random: bool
    """The initial node list is read in hash map order, which changes each time the scheduler starts."""
    taint_reason_names_the_taint: bool
    """TaintToleration's reason includes the key and value of the first untolerated taint."""
    balance_is_relative: bool
    """NodeResourcesBalancedAllocation scores the change in balance, not the resulting balance."""
    image_volumes: ImageVolumes
    in_use_by_whole_pod: bool
    """A bound pod's usage is the maximum of three whole-pod sums instead of a sum of per-container maximums."""
    every_csi_driver_must_be_present: bool
    """With VolumeLimitScaling, any CSIDriver missing from a node blocks it, not only drivers that opt in."""
    portworx_by_annotation: bool
    """Portworx volumes count toward their CSI driver's limit only if the node's CSINode marks them as migrated."""
    declared_features_reason_lists_them: bool
    """NodeDeclaredFeatures names the features that a node lacks."""
    declared_features: frozenset[str]
    """The features that NodeDeclaredFeatures infers from the pod being scheduled."""
    known_features: frozenset[str] | None
    """The node features that it recognizes, assuming a sorted list. None means all features, in any order."""
    devices: DeviceRules
    """How devices are allocated."""
    deallocation_is_told: bool
    """DynamicResources reports in PostFilter that there is nothing to deallocate."""
    preemption_is_told: bool
    """A preemptor's event includes the node name and the number of victims."""
    strategy_needs_its_curve: bool
    """NodeResourcesFitArgs are rejected if `type` and `requestedToCapacityRatio` are inconsistent."""
    overflow_names_the_scores: bool
    """The error for overflowing score weights names the kind of score."""
    binding_timeout_is_known: bool
    """DynamicResourcesArgs has a `bindingTimeout` field."""
    unknown_points: frozenset[str]
    """Extension points that this version's configuration does not support."""
    terms_keep_their_namespace_selector: bool
    """In an incoming pod's affinity terms, NotIn and DoesNotExist namespace selectors match unknown namespaces."""
    every_budget_is_charged: bool
    """A victim counts against all matching PDBs, not only up to the first one that it violates."""
    unstarted_pods_read_the_clock: bool
    """A victim without a start time gets a new timestamp on each comparison, which reverses ties."""
    group_cycle: GroupCycle
    group_condition: str
    """The condition type that records whether a group was scheduled. Empty in versions without groups."""
    group_priority_gate: str
    """The feature gate for group priority and disruption mode. Empty in versions without groups."""
    unscheduled_pod_event: str
    """The resource name for an unscheduled pod in queue event labels."""
    target_pod_event: str
    """The resource name for the pending pod itself in queue event labels."""
    taints_wake_whom_nodes_wake: bool
    """A plugin that registers node additions, but not taint changes, also requeues pods on any taint change."""
    any_anti_term_wakes: bool
    """InterPodAffinity requeues a pod when any anti-affinity term stops applying, not only when all do."""
    deleted_claims_wake: bool
    """DynamicResources registers for ResourceClaim deletions."""
    binding_frees_nomination: bool
    """Binding a nominated pod requeues others, as if its nominated capacity had been freed."""
    gated_pods_are_nominated: bool
    """A gated pod's nomination is honored."""
    nominations_wake_by_topology: bool
    """PodTopologySpread and InterPodAffinity treat a cleared nomination as a pod deletion on that node."""
    repelled_pods_wake: bool
    """InterPodAffinity requeues a pod when its labels change or a pod with anti-affinity to it is deleted."""
    terminating_victims_are_left_alone: bool
    """A victim that is already terminating is not evicted again."""
    api_versions: Mapping[str, tuple[str, ...]]
    """The served API versions (without group, preferred first) of kinds that vary between releases."""
    admission: ValidationVersionRules
    """The API server's validation rules and messages."""
    nominated_pods_take_hints: bool
    """Batching keeps a hint even for a pod with a nominated node. The nominated node is tried instead of the hint."""
    batches_score_the_last_node_again: bool
    """Batching rescores the last selected node if it is still feasible, instead of discarding the batch."""
    requests: ResizeRules = ResizeRules()
    """How a pod's effective requests are computed, before feature gates and `in_use_by_whole_pod` apply."""
    fit_scores_effective_requests: bool = False
    """NodeResourcesFit scores the incoming pod like a bound one, including its pod-level requests."""
    empty_spread_selector_counts: bool = False
    """A spread constraint with `labelSelector: {}` counts all pods in the namespace instead of none."""
    victims_tie_by_uid: bool = False
    """Of two victims with equal priority and start time, the one with the smaller UID is more important."""
    empty_budget_selector_matches: bool = False
    """Preemption honors PDBs with `selector: {}`, and PDBs that match pods without labels."""
    victimless_nodes_are_errors: bool = True
    """A node on which every pod is reprieved is an error, instead of being offered to extenders."""
    search_stops_at_target: bool = False
    """Sampling stops at the last feasible node that it needs, instead of at the one after it."""
    resizes_are_queued: bool = False
    """A deferred resize is evaluated against its node's totals, and marked as evaluated once it fits."""
    hints_read_namespace_labels: bool = False
    """InterPodAffinity's queueing hints match namespace selectors against the namespace's labels."""
    shrunk_nominated_node_requeues: bool = False
    """NodeResourcesFit requeues a pod whose nominated node has become too small for it."""
    groups: GroupRules = GroupRules()
    stateful_set_updates_unavailable_first: bool = False
    """A Parallel StatefulSet replaces its unavailable old pods even if `maxUnavailable` is used up."""
    stateful_set_budget_starts_at_partition: bool = False
    """The replicas below a StatefulSet's partition do not count for `maxUnavailable`."""
    stateful_set_deletes_surplus_first: bool = False
    """A Parallel StatefulSet deletes its surplus pods before it creates the missing ones."""

"""Instance types as bit masks: bit i stands for type i, so one AND filters all types."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import copy
from functools import reduce
from itertools import accumulate
from math import inf
from operator import and_, or_
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE, InstanceType, Offering
from kschedctl.control_plane.autoscaling.karpenter.requirements import (
    ABSENT,
    Requirements,
    ValueSet,
    build_terms,
    intersect,
    single_value,
)
from kschedctl.control_plane.autoscaling.karpenter.resources import Amounts, parse_amounts
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE, NODE_POOL, ZONE_ID, is_well_known
from kschedctl.objects.pods.pod_requests import MEMORY
from kschedctl.objects.well_known import REGION, ZONE

OFFERING_KEYS: Final = (ZONE, CAPACITY_TYPE, ZONE_ID, REGION)


def set_bit_indices(mask: int) -> list[int]:
    """Return the set bits in ascending order."""
    return [type_index for type_index, bit in enumerate(f"{mask:b}"[::-1]) if bit == "1"]


class AmountColumn:
    """One number per instance type, sorted so that a comparison with all types is a binary search."""

    def __init__(self, amounts: Iterable[tuple[int, float]]) -> None:
        mask_by_amount: dict[float, int] = defaultdict(int)
        for type_index, amount in amounts:
            mask_by_amount[amount] |= 1 << type_index
        self._sorted_amounts = sorted(mask_by_amount)
        largest_first = (mask_by_amount[amount] for amount in reversed(self._sorted_amounts))
        self._at_least_masks = list(accumulate(largest_first, or_, initial=0))[::-1]

    def at_least(self, amount: int) -> int:
        """Return the types that have at least this amount."""
        return self._at_least_masks[bisect_left(self._sorted_amounts, amount)]

    def largest(self, type_mask: int) -> int:
        """Return the largest amount among some types."""
        index = bisect_left(self._at_least_masks, True, key=lambda mask: not mask & type_mask) - 1
        return int(self._sorted_amounts[index])


class InstanceTypeTable:
    """The instance types of one node class.

    Args:
        instance_types: The types, in the provider's order.
        zone_labels: The region and zone ID of each zone. If given, the types were not described by a provider, and
            any well-known label that they omit counts as absent. Otherwise it counts as matching, as upstream.
        ceilings: By type name, the amounts that Karpenter expects in place of those that the node will have.
    """

    def __init__(
        self,
        instance_types: Sequence[InstanceType],
        zone_labels: Mapping[str, Mapping[str, str]] | None = None,
        ceilings: Mapping[str, Amounts] | None = None,
    ) -> None:
        self.types = instance_types
        self.by_name = {instance_type.name: instance_type for instance_type in instance_types}
        self.capacities = [parse_amounts(instance_type.capacity) for instance_type in instance_types]
        self.allocatable = [parse_amounts(instance_type.allocatable()) for instance_type in instance_types]
        self.all_types = (1 << len(instance_types)) - 1
        self._zone_labels = zone_labels
        self._types_by_offering: dict[tuple[str, str], int] = defaultdict(int)
        self._type_masks_by_label: dict[str, dict[ValueSet, int]] = defaultdict(lambda: defaultdict(int))
        self._compatible_cache: dict[tuple[str, ValueSet], int] = {}
        self._capacity_columns: dict[str, AmountColumn] = {}
        self._volume_columns: dict[str, AmountColumn] = {}
        self._offering_terms: dict[frozenset[tuple[str, str]], dict[str, ValueSet]] = {}
        self._cheapest_offering_cache: dict[frozenset[tuple[str, str]], list[tuple[int, tuple[int, Offering]]]] = {}
        self._offerings_by_price = self._sorted_offerings()
        for type_index, instance_type in enumerate(instance_types):
            self._index_type(type_index, instance_type)
            if ceilings and instance_type.name in ceilings:
                self.capacities[type_index] |= ceilings[instance_type.name]
                self.allocatable[type_index] |= ceilings[instance_type.name]

    def _index_type(self, type_index: int, instance_type: InstanceType) -> None:
        offering_keys = frozenset((offering.zone, offering.capacity_type) for offering in instance_type.offerings)
        if offering_keys not in self._offering_terms:
            label_sets = [self.offering_labels(*offering_key) for offering_key in offering_keys]
            self._offering_terms[offering_keys] = {
                key: ValueSet(frozenset(labels[key] for labels in label_sets if key in labels))
                for key in {ZONE, CAPACITY_TYPE}.union(*label_sets)
            }
        terms = build_terms({INSTANCE_TYPE: instance_type.name} | instance_type.labels, instance_type.requirements)
        for label_key, values in intersect(self._offering_terms[offering_keys], terms).items():
            self._type_masks_by_label[label_key][values] |= 1 << type_index
        capacity = self.capacities[type_index]
        if all(amount <= capacity.get(name, amount) for name, amount in parse_amounts(instance_type.overhead).items()):
            for offering in instance_type.offerings:
                self._types_by_offering[offering.zone, offering.capacity_type] |= offering.available << type_index

    def excluding_domains(self, domains: frozenset[tuple[str, str]]) -> InstanceTypeTable:
        """Return a view in which nothing with any of these labels is available."""
        excluded_types = 0
        for label_key, value in domains:
            excluded_types |= self.types_by_label_values(label_key).get(single_value(value), 0)
        filtered_table = copy(self)
        filtered_table._types_by_offering = {
            offering_key: type_mask & ~excluded_types
            for offering_key, type_mask in self._types_by_offering.items()
            if domains.isdisjoint(self.offering_labels(*offering_key).items())
        }
        return filtered_table

    def with_capacities(self, added_by_index: Mapping[int, ResourceList]) -> InstanceTypeTable:
        """Return a view in which Karpenter expects further resources. Nodes keep the amounts that they have."""
        table = copy(self)
        table.types = types = list(self.types)
        table.capacities = list(self.capacities)
        table.allocatable = list(self.allocatable)
        table._capacity_columns = {}
        for index, added in added_by_index.items():
            own = types[index].capacity
            own_amounts = parse_amounts(own)
            missing = {name: amount for name, amount in added.items() if not own_amounts.get(name)}
            types[index] = replace(types[index], capacity=own | missing)
            memory = parse_amounts(types[index].allocatable()).get(MEMORY, 0)  # huge pages are taken from it
            table.capacities[index] = self.capacities[index] | parse_amounts(added)
            table.allocatable[index] = self.allocatable[index] | parse_amounts(added) | {MEMORY: memory}
        return table

    def offering_labels(self, zone: str, capacity_type: str) -> dict[str, str]:
        """Return the node labels that an offering determines."""
        location_labels = {**(self._zone_labels or {}).get(zone, {}), ZONE: zone} if zone else {}
        return location_labels | {CAPACITY_TYPE: capacity_type}

    def types_by_label_values(self, label_key: str) -> Mapping[ValueSet, int]:
        """Return the types that state each distinct requirement for a label."""
        return self._type_masks_by_label.get(label_key, {})

    def types_without_label(self, label_key: str) -> int:
        """Return the types that do not mention a label."""
        return self.all_types & ~reduce(or_, self.types_by_label_values(label_key).values(), 0)

    def compatible_types(self, terms: Iterable[tuple[str, ValueSet]]) -> int:
        """Return the types whose labels can satisfy the terms."""
        return reduce(and_, (self._compatible_for_key(*term) for term in terms), self.all_types)

    def _compatible_for_key(self, key: str, values: ValueSet) -> int:
        if (key, values) not in self._compatible_cache:
            masks = self.types_by_label_values(key)
            mask = sum(type_mask for type_values, type_mask in masks.items() if type_values.overlaps(values))
            if self._zone_labels is None or values.allows_absence or key == NODE_POOL or not is_well_known(key):
                mask |= self.types_without_label(key)
            self._compatible_cache[key, values] = mask
        return self._compatible_cache[key, values]

    def launchable(self, requirements: Requirements) -> int:
        """Return the types that satisfy the requirements and have an available offering that does too."""
        offered = (self._types_by_offering[key] for key in self._matching_offering_keys(requirements))
        return reduce(or_, offered, 0) & self.compatible_types(requirements.items())

    def cheapest_offerings(self, type_mask: int, requirements: Requirements) -> list[tuple[int, Offering]]:
        """Return each type's index and its cheapest available offering that satisfies the requirements.

        The result is sorted by price and name. Offerings without a price come last, in input order.
        """
        keys = frozenset(self._matching_offering_keys(requirements))
        if keys not in self._cheapest_offering_cache:
            cheapest_by_type: dict[int, Offering] = {}
            for type_index, offering in self._offerings_by_price:
                if (offering.zone, offering.capacity_type) in keys:
                    cheapest_by_type.setdefault(type_index, offering)
            self._cheapest_offering_cache[keys] = [(1 << entry[0], entry) for entry in cheapest_by_type.items()]
        return [entry for bit, entry in self._cheapest_offering_cache[keys] if bit & type_mask]

    def allowed_offerings(self, type_index: int, requirements: Requirements) -> list[Offering]:
        """Return the available offerings of one type that satisfy the requirements."""
        keys = set(self._matching_offering_keys(requirements))
        return [
            offering
            for offering in self.types[type_index].offerings
            if offering.available and (offering.zone, offering.capacity_type) in keys
        ]

    def _sorted_offerings(self) -> list[tuple[int, Offering]]:
        def sort_key(indexed_offering: tuple[int, Offering]) -> tuple[float | str, ...]:
            type_index, offering = indexed_offering
            if offering.price is None:
                return (inf,)
            return offering.price, self.types[type_index].name, offering.zone, offering.capacity_type

        return sorted(
            (
                (i, offering)
                for i, instance_type in enumerate(self.types)
                for offering in instance_type.offerings
                if offering.available
            ),
            key=sort_key,
        )

    def _matching_offering_keys(self, requirements: Requirements) -> Iterator[tuple[str, str]]:
        label_keys = OFFERING_KEYS[:2] if self._zone_labels is None else OFFERING_KEYS
        offering_requirements = [(key, requirements[key]) for key in label_keys if key in requirements]
        for offering_key in self._types_by_offering:
            labels = self.offering_labels(*offering_key)
            if all(
                values.overlaps(single_value(labels[key]) if key in labels else ABSENT)
                for key, values in offering_requirements
            ):
                yield offering_key

    def distinct_values(self, type_mask: int, label_key: str, allowed_values: ValueSet) -> set[str]:
        """Return the distinct allowed values that some types list for a label."""
        masks = self.types_by_label_values(label_key)
        listed_value_sets = (type_values.values for type_values, mask in masks.items() if mask & type_mask)
        return {value for values in listed_value_sets for value in values if value in allowed_values}

    def capacity(self, resource: str) -> AmountColumn:
        """Return the capacity of each type."""
        if resource not in self._capacity_columns:
            self._capacity_columns[resource] = AmountColumn(
                enumerate(capacity.get(resource, 0) for capacity in self.capacities)
            )
        return self._capacity_columns[resource]

    def volume_limit(self, driver: str) -> AmountColumn:
        """Return the number of volumes that each type can attach."""
        if driver not in self._volume_columns:
            limits = (instance_type.volume_limits.get(driver, inf) for instance_type in self.types)
            self._volume_columns[driver] = AmountColumn(enumerate(limits))
        return self._volume_columns[driver]

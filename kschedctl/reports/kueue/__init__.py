"""The part of the `explain` and `preempt` reports that describes Kueue's decision."""

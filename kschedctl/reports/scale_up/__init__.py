"""The part of a report that says which nodes an autoscaler adds."""

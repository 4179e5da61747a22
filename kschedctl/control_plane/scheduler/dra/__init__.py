"""Dynamic Resource Allocation (DRA), independent of scheduler types. A "claim" here is a ResourceClaim."""

"""Reduce objects to the fields that a snapshot of this or an earlier release stores."""

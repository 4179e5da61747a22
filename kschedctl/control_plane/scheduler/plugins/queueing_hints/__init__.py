"""Queueing hints: the events that requeue the pods that each plugin rejected."""

"""The scheduling cycle (node order, sampling, tie-breaking) and the effects of a decision on the cluster."""

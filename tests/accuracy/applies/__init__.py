"""Compare merges with what kubectl, Helm and a real API server store."""

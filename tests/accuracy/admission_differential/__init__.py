"""Compare admission with a real API server on mutated manifests. See docs/development/testing.md."""

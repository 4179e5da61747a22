"""The `check` report."""

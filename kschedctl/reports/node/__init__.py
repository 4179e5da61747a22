"""The report of `explain node/NAME`."""

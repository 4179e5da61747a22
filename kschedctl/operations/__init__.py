"""The Python API, with one module per command. Each function returns the report that its command prints."""

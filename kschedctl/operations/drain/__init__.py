"""`drain`: empty nodes or upgrade a node pool."""

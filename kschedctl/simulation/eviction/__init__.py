"""What the Eviction API and admission say to a drain."""

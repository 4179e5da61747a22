"""Plan which nodes to add or remove: compute a lower bound on the cost, then verify mixes by simulation."""

"""Labels, taints, cordons and node agents: their causes and candidate fixes."""

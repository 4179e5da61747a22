"""`gate`: check a release against the expectations of scenarios."""

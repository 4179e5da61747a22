"""What a live object says about the tools that have applied it."""

"""Where a manifest comes from, and how its file is written."""

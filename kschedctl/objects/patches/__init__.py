"""The kinds of patch that kubectl sends, and the paths of fields."""

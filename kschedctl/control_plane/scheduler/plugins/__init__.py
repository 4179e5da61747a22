"""The in-tree plugins, with one module per upstream plugin."""

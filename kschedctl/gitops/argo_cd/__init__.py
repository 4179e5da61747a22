"""Render Argo CD Applications and ApplicationSets."""

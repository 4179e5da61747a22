"""Render what Argo CD, Flux or Helm would apply from a Git repository."""

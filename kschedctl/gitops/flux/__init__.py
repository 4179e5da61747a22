"""Render Flux Kustomizations and HelmReleases."""

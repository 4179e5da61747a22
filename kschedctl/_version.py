"""The release number, which any layer may import."""

__version__ = "0.17.0"

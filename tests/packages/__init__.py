"""Tests by package. The folders mirror those of the source."""

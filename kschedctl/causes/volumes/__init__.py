"""PVCs, PVs and StorageClasses: their causes and candidate fixes."""

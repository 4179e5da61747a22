"""Read and write the bytes of files and archives, safely."""

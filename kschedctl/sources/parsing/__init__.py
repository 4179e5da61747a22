"""Turn text into documents and typed values, and locate their fields."""

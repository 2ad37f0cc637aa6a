"""Times every method on both systems, one call at a time (docs/internals/benchmarks.md#every-method)."""

"""Runs the drills and benchmarks, and compares their results with the tables in the manual."""

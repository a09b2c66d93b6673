"""The runner behind Scripts/test.sh: it builds once, and spreads the tests over processes."""

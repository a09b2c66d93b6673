"""The life-cycle drill: running clients must recover by themselves from what an operator does.

`events` act on a `production`, and note each action in the `record`. The `oracle` compares that
record with what the `observer` sees. `plan` chooses a seed's events, and `trial` runs them.
"""

"""What the system tests' scripts share: ports, processes, members, agents and certificates.

Callers put Tests/SystemTests/Python and Scripts on PYTHONPATH.
"""

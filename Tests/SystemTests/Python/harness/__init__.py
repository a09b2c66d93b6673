"""What the system tests' scripts share: ports, processes, members, agents and certificates.

Callers put Tests/SystemTests/Python and Scripts on PYTHONPATH.
"""

# The limit of every wait. It only catches a hang, so it says nothing about speed. A test that must show that something
# did not wait for a timeout makes that timeout longer than this.
HANG_SECONDS = 120

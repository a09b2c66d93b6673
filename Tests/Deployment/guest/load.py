"""Sends ten requests a second while FILE exists, without retries. Prints each response's body, or the failure.

    load.py ADDRESS FILE
"""

import os
import socket
import sys
import time


def request(address: str) -> str:
    try:
        with socket.create_connection((address, 80), timeout=10) as connection:
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            response = connection.recv(4096).decode()
    except OSError as error:
        return f"FAILED: {error}"
    head, _, body = response.partition("\r\n\r\n")
    return body if head.startswith("HTTP/1.0 200") else f"FAILED: {head[:12] or 'no response'}"


while os.path.exists(sys.argv[2]):
    print(request(sys.argv[1]), flush=True)
    time.sleep(0.1)

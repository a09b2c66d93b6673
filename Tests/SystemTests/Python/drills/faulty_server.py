"""A kvserver behind a proxy that breaks each guarantee that the drills check.

Usage: faulty_server.py KVSERVER ARGUMENT...

The process becomes the real server, so signals reach it. A child serves the client port.
"""

import base64
import contextlib
import ctypes
import http.client
import http.server
import json
import os
import re
import signal
import socket
import sys

PR_SET_PDEATHSIG = 1


def number_of(key):
    """The workload numbers its keys. Others, and its first writes, are left alone."""
    match = re.fullmatch(rb"drill/writes/.*/(\d\d+)", base64.b64decode(key))
    return int(match[1]) if match else 1


class Proxy(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *arguments):
        pass

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v3/kv/put" and number_of(request["key"]) % 7 == 0:
            request["key"] = base64.b64encode(b"elsewhere").decode()
        elif self.path == "/v3/kv/range" and number_of(request["key"]) > 1:
            request["serializable"] = True
        elif self.path == "/v3/lease/grant":
            promised, request["TTL"] = request["TTL"], 1
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server_port)) as server:
                server.request("POST", self.path, json.dumps(request))
                response = server.getresponse()
                self.send_response(response.status)
                self.send_header("Transfer-Encoding", "chunked")
                self.end_headers()
                for line in response:
                    message = json.loads(line)
                    if self.path == "/v3/lease/grant" and "TTL" in message:
                        message["TTL"] = promised * 10
                    if events := message.get("result", {}).get("events"):
                        events[:] = [event for event in events if number_of(event["kv"]["key"]) % 5]
                    body = json.dumps(message).encode() + b"\n"
                    self.wfile.write(b"%x\r\n%s\r\n" % (len(body), body))
                self.wfile.write(b"0\r\n\r\n")
        except (OSError, http.client.HTTPException):
            self.close_connection = True


command = sys.argv[1:]
if "--listen-client-urls" in command:
    position = command.index("--listen-client-urls") + 1
    # The child keeps this socket, which reserves the port.
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    server_port = reservation.getsockname()[1]
    http.server.ThreadingHTTPServer.request_queue_size = 256
    proxy = http.server.ThreadingHTTPServer(("127.0.0.1", int(command[position].rpartition(":")[2])), Proxy)
    command[position] = f"http://127.0.0.1:{server_port}"
    parent = os.getpid()
    if os.fork() == 0:
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL))
        if os.getppid() == parent:
            proxy.serve_forever()
        os._exit(0)
os.execv(command[0], command)

"""A load balancer whose choices the test makes."""

import select
import socket
import threading

from harness.ports import HOST


def balance(cluster, choose, withholds):
    """Gives kvctl one address. A client is no longer heard once `withholds(member, data)` is true."""
    listener = cluster.enter_context(socket.create_server((HOST, 0)))

    def relay(client, member):
        with client, socket.create_connection((HOST, cluster.members[member].port)) as link:
            others = {client: link, link: client}
            while data := (source := select.select(others, [], [])[0][0]).recv(1 << 16):
                if source is client and withholds(member, data):
                    del others[client]
                else:
                    others[source].sendall(data)

    def accept():
        while True:
            threading.Thread(target=relay, args=(listener.accept()[0], choose()), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    cluster.endpoint = f"{HOST}:{listener.getsockname()[1]}"

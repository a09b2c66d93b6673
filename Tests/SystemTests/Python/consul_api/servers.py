"""Consul itself, and the main function of the contracts, which run against it or against kvagent."""

import contextlib
import os
import sys
import time

from harness.api import Api
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import running, scratch_directory, wait_for


@contextlib.contextmanager
def consul(program):
    http_port, server, lan, wan = free_ports(4)
    settings = (f"disable_update_check=true limits {{http_max_conns_per_client=10000}} ports {{http={http_port} "
                f"dns=-1 grpc=-1 server={server} serf_lan={lan} serf_wan={wan}}}")
    command = [program, "agent", "-dev", "-bind", HOST, "-node", "n1", "-log-level", "err", "-hcl", settings]
    with running(command, "consul.log"):
        api = Api(http_port)
        assert wait_for(lambda: b"serfHealth" in api.get("health/node/n1").body)
        # Consul repeats its full sync at a random time within three seconds of finding a server. That
        # rewrites services and moves their indexes, and no route says whether it has happened.
        time.sleep(3.5)
        api.register(Name="ready")
        assert wait_for(lambda: api.get("health/service/ready").json)
        api.put("agent/service/deregister/ready")
        yield api


def run_contract(*parts, settle=lambda martlet: None):
    """`settle` waits for a new agent, if the parts need more than its health."""
    kind, program = sys.argv[1], os.path.abspath(sys.argv[2])
    with contextlib.ExitStack() as stack:
        if kind == "consul":
            stack.enter_context(scratch_directory())
            api = stack.enter_context(consul(program))
        else:
            martlet = stack.enter_context(Martlet(program))
            martlet.start_store()
            api = martlet.start_agent("n1", "--consul-api")
            settle(martlet)
        for part in parts:
            part(api)
            print(part.__name__, "passed")

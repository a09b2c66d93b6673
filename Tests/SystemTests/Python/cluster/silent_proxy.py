"""TCP proxies whose open connections go silent on SIGUSR1, while new ones work.

Usage: silent_proxy.py PORT=TARGET_PORT...     serves until it is killed
"""

import asyncio
import signal
import sys

from drill.network import Network


async def serve(routes: list[list[str]]) -> None:
    # The relays cut by the name of a connection's source, which here says when it was opened.
    network: Network = Network(lambda *_: "new" if network.cuts else "old", lambda *_: 0)
    for port, target in routes:
        await network.listen("member" + port, int(port), int(target))

    def silence() -> None:
        network.partition(["old"], ["member" + port for port, _ in routes])
        print("silent", flush=True)

    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, silence)
    # The thread that started this process may have blocked the signal.
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGUSR1])
    print("listening", flush=True)
    await asyncio.Event().wait()


asyncio.run(serve([argument.split("=") for argument in sys.argv[1:]]))

"""What is accepted over TLS: one table for Martlet and for etcd 3.5.

    table.py kvserver kvctl     or     table.py etcd etcdctl

With --reverse-dns it checks peer names against a name server of its own instead, in new user,
network and mount namespaces. A row has `etcd=` where Martlet differs on purpose.
"""

import contextlib
import fcntl
import os
import socket
import ssl
import struct
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import Martlet
from harness.pki import DAY, EXPIRED, FUTURE, KEYS, bundle, ca, install, leaf, openssl
from harness.ports import free_ports
from harness.processes import scratch_directory, wait_for

SERVER, CLIENT = map(os.path.abspath, sys.argv[1:3])
IS_ETCD = Path(SERVER).name == "etcd"
results = []


def expect(title, accepted, wanted=True, etcd=None):
    if IS_ETCD and etcd is not None:
        wanted = etcd
    results.append(bool(accepted) == wanted)
    if not results[-1]:
        print(f"WRONG: {title}: expected {wanted}", flush=True)


@dataclass
class Row:
    title: str
    chain: list
    anchors: list
    # Part of Martlet's diagnostic; empty if the chain is accepted.
    error: str = ""
    etcd: bool | None = None
    crl: bytes | None = None
    host: str = "127.0.0.1"


def common_rows(root):
    """Chains with the same result for clients and servers."""
    for kind in KEYS:
        issuer = ca(key=kind)
        yield Row(f"{kind} keys", [leaf(issuer, key=kind)], [issuer])
    pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"
    rsa = ca(key="RSA-1024", sign=pss)
    yield Row("RSA-PSS signatures", [leaf(rsa, sign=pss)], [rsa])
    yield Row("SHA-1 signature", [leaf(root, sign="-md sha1")], [root])
    old = ca(basicConstraints=None)
    yield Row("version 1 root", [leaf(old)], [old])
    yield Row("any usage", [leaf(root, extendedKeyUsage="anyExtendedKeyUsage")], [root])
    yield Row("same subject as the CA", [leaf(root, name=root.name)], [root])

    upper, stranger = ca(root), ca()
    lower, team = ca(upper), ca(stranger)
    deep = leaf(lower)
    yield Row("two intermediates", [deep, lower, upper], [root])
    yield Row("unordered chain with extras", [deep, root, upper, stranger, lower], [root])
    yield Row("missing intermediate", [deep, lower], [root], "is not in")
    yield Row("intermediate as anchor", [leaf(team)], [team])
    yield Row("the same with the full chain", [leaf(team), team, stranger], [team])
    yield Row("the anchor's parent", [leaf(stranger), stranger], [team], "is not in")
    pinned, own = leaf(stranger), leaf(None)
    yield Row("pinned leaf", [pinned], [pinned])
    yield Row("pinned self-signed leaf", [own], [own])
    yield Row("issued by a pinned leaf", [leaf(pinned)], [pinned], "not a CA")
    unmarked = leaf(None, basicConstraints=None)
    yield Row("pinned self-signed leaf without constraints", [unmarked], [unmarked])
    signing = leaf(None, keyUsage="digitalSignature,keyCertSign")
    for title, anchor in ("", own), (" without constraints", unmarked), (" with keyCertSign", signing):
        yield Row(f"issued by a pinned self-signed leaf{title}", [leaf(anchor)], [anchor], "not a CA")
    forged = ca(own)
    yield Row("CA issued by a pinned self-signed leaf", [leaf(forged), forged], [own], "not a CA")
    unsigning = ca(keyUsage="digitalSignature")
    yield Row("root without keyCertSign", [leaf(unsigning)], [unsigning], "keyCertSign")
    first = ca(root, basicConstraints=None)
    yield Row("version 1 intermediate", [leaf(first), first], [root], "invalid CA")
    first = ca(root, name=root.name, basicConstraints=None)
    minted = leaf(first, authorityKeyIdentifier="none")
    yield Row("version 1 intermediate under the root's name", [minted, first], [root], "failed validation")
    short = ca(basicConstraints="critical,CA:TRUE,pathlen:0")
    extra = ca(short)
    yield Row("within the root's path length", [leaf(short)], [short])
    yield Row("root's path length", [leaf(extra), extra], [short], "path length")
    plain = leaf(root)
    yield Row("issued by a leaf", [leaf(plain), plain], [root], "invalid CA")
    for title, anchor in ("root", root), ("intermediate", team):
        namesake = ca(name=anchor.name)
        unmarked = leaf(namesake, authorityKeyIdentifier="none")
        yield Row(f"other key under the {title}'s name", [unmarked], [anchor], "signature")

    yield Row("expired leaf", [leaf(root, valid=EXPIRED)], [root], "expired on")
    yield Row("future leaf", [leaf(root, valid=FUTURE)], [root], "is not valid before")
    lapsed = ca(root, valid=EXPIRED)
    renewed = ca(root, name=lapsed.name, key=lapsed)
    yield Row("expired intermediate", [leaf(lapsed), lapsed], [root], "expired on")
    yield Row("renewed intermediate", [leaf(lapsed), lapsed, renewed], [root])
    for title, parent in ("root", None), ("intermediate anchor", stranger):
        lapsed = ca(parent, valid=EXPIRED)
        yield Row(f"expired {title}", [leaf(lapsed)], [lapsed], "expired on")
    lapsed = ca(valid=EXPIRED)
    yield Row("renewed root", [leaf(lapsed)], [lapsed, ca(name=lapsed.name, key=lapsed)])
    crossed = ca(stranger, name=upper.name, key=upper)
    yield Row("cross-signed intermediate", [leaf(upper), crossed, upper], [root])

    for title, parent in ("intermediate", root), ("anchor", stranger):
        last = ca(parent, basicConstraints="critical,CA:TRUE,pathlen:0")
        extra, mail = ca(last), ca(parent, extendedKeyUsage="emailProtection")
        anchors = [root] if parent is root else [last, mail]
        yield Row(f"{title}'s path length", [leaf(extra), extra, last], anchors, "path length")
        yield Row(f"{title}'s usage", [leaf(mail), mail], anchors, "extended key usage")
    critical = leaf(root, **{"1.2.3.4": "critical,ASN1:NULL"})
    yield Row("unknown critical extension", [critical], [root], "critical")
    limits = "permitted;IP:127.0.0.0/255.0.0.0,excluded;IP:127.9.0.0/255.255.0.0,permitted;DNS:test"
    limited = ca(root, nameConstraints=f"critical,{limits}")
    for name, error in [
        ("DNS:a.test", ""), ("DNS:a.example", "permitted"),
        ("IP:192.0.2.1", "permitted"), ("IP:127.9.0.1", "excluded"),
    ]:
        chain = [leaf(limited, f"IP:127.0.0.1,{name}"), limited]
        yield Row(f"name constraints and {name}", chain, [root], error)


def client_rows(root):
    yield Row("version 1 leaf", [leaf(root, None, basicConstraints=None)], [root])
    yield Row("server usage", [leaf(root, extendedKeyUsage="serverAuth")], [root], "clientAuth")
    unsigning = leaf(root, keyUsage="keyEncipherment")
    yield Row("key not for signatures", [unsigning], [root], "digitalSignature", etcd=True)
    limited = ca(nameConstraints="permitted;DNS:test")
    yield Row("name constraints, no names", [leaf(limited, None, name="ann.lee")], [limited])
    stolen, issuing, listed = leaf(root), ca(root), ca(root)
    crl = root.revoke(stolen, issuing, listed)
    yield Row("not revoked", [leaf(root)], [root], crl=crl)
    yield Row("revoked leaf", [stolen], [root], "revoked", crl=crl)
    yield Row("revoked intermediate", [leaf(issuing), issuing], [root], "revoked", crl=crl)
    yield Row("revoked anchor", [leaf(listed)], [listed], "revoked", etcd=True, crl=crl)
    crl = issuing.revoke(leaf(issuing, serial=issuing.serial))
    yield Row("CA shares a revoked serial", [leaf(issuing), issuing], [root], etcd=False, crl=crl)


def server_rows(root):
    yield Row("client usage", [leaf(root, extendedKeyUsage="clientAuth")], [root], "serverAuth")
    yield Row("other address", [leaf(root, "IP:192.0.2.1")], [root], "not for 127.0.0.1")
    yield Row("host name", [leaf(root, "DNS:LocalHost")], [root], host="localhost")
    yield Row("other name", [leaf(root, "DNS:a.test")], [root], "not for", host="localhost")
    yield Row("address only", [leaf(root)], [root], etcd=False, host="localhost")
    named = leaf(root, None, name="localhost")
    yield Row("common name only", [named], [root], etcd=False, host="localhost")


@dataclass
class Ports:
    client: int
    peer: int
    metrics: int


def log():
    return Path("store.log").read_text()


def present(chain):
    bundle("server.crt", chain)
    install("server.key", Path(chain[0].key).read_bytes())


def context(chain=()):
    result = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    result.check_hostname, result.verify_mode = False, ssl.CERT_NONE
    result.set_ciphers("DEFAULT@SECLEVEL=0")
    if chain:
        result.load_cert_chain(bundle("client.crt", chain), chain[0].key)
    return result


def get(port, tls, session=None):
    """Returns the TLS session if /version is served."""
    with (
        contextlib.suppress(OSError),
        socket.create_connection(("127.0.0.1", port), HANG_SECONDS) as plain,
        tls.wrap_socket(plain, session=session) as secure,
    ):
        secure.sendall(b"GET /version HTTP/1.0\r\n\r\n")
        if b" 200 " in secure.recv(999):
            return secure.session
    return None


@contextlib.contextmanager
def server(root, *flags):
    """Yields None if the server refuses to start."""
    own, [metrics] = leaf(root), free_ports(1)
    present([own])
    line = f"""--data-dir {own.name} --listen-metrics-urls https://127.0.0.1:{metrics}
        --cert-file server.crt --key-file server.key --peer-cert-file {own.path}
        --peer-key-file {own.key} --peer-trusted-ca-file {root.path}"""
    with Martlet(Path(SERVER).parent, scheme="https", directory=".") as martlet:
        ports = Ports(martlet.members["store"].port, martlet.members["store"].peer_port, metrics)
        child = martlet.start_member("store", *line.split(), *flags, program=SERVER)
        tls = context([own])
        assert wait_for(lambda: child.poll() is not None or get(ports.client, tls)), log()
        yield ports if child.poll() is None else None


def call(port, anchors, line, host="127.0.0.1"):
    flags = f"--endpoints https://{host}:{port} --cacert {bundle('trusted.crt', anchors)} {line}"
    return subprocess.run([CLIENT, *flags.split()], capture_output=True, text=True, check=False)


def check_clients(root, rows):
    anchors = bundle("anchors.crt", dict.fromkeys(a for row in rows for a in row.anchors))
    empty = root.revoke()
    flags = ["--trusted-ca-file", anchors, "--client-crl-file", install("crl", empty)]
    with server(root, *flags) as ports:
        for row in rows:
            if Path("crl").read_bytes() != (row.crl or empty):
                install("crl", row.crl or empty)
            start = len(log())
            for version in ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2:
                tls = context(row.chain)
                tls.maximum_version = version
                title = f"client, {version.name}: {row.title}"
                expect(title, get(ports.client, tls), not row.error, row.etcd)
            if row.error and not IS_ETCD:
                logged = wait_for(lambda row=row, start=start: row.error in log()[start:])
                expect(f"{row.title}: {row.error!r} in {log()[start:]!r}", logged)
        if not IS_ETCD:
            # etcd rejects every handshake while its certificate and key mismatch.
            check_partial_reload(root, ports)
        check_resumption(root, ports)
        check_peers(root, ports, [
            (None, True), ("IP:127.0.0.1", True), ("IP:192.0.2.1,DNS:localhost", True),
            ("URI:spiffe://test/peer", True), ("IP:192.0.2.1", False),
        ])


def check_resumption(root, ports):
    issuing = ca(root)
    tls = context([leaf(issuing), issuing])
    session = get(ports.client, tls)
    expect("resumed session", session and get(ports.client, tls, session))
    install("crl", root.revoke(issuing))
    expect("resumed after its CA's revocation", get(ports.client, tls, session), False)
    valid_until = time.time() + 2
    chain = [leaf(issuing), ca(root, name=issuing.name, key=issuing, valid=(-DAY, 3))]
    expired = time.time() + 4
    tls = context(chain)
    session = get(ports.client, tls)
    expect("CA about to expire", session or time.time() > valid_until)
    time.sleep(max(expired - time.time(), 0))
    expect("resumed after its CA's expiry", get(ports.client, tls, session), False)


def check_partial_reload(root, ports):
    """A revocation applies while another file is unusable."""
    for path, broken in ("server.crt", Path(leaf(root).path).read_bytes()), ("anchors.crt", b"-"):
        good, stolen = Path(path).read_bytes(), leaf(root)
        expect(f"before {path} breaks", get(ports.client, context([stolen])))
        install(path, broken)
        install("crl", root.revoke(stolen))
        expect(f"revoked while {path} is unusable", get(ports.client, context([stolen])), False)
        expect(f"not revoked while {path} is unusable", get(ports.client, context([leaf(root)])))
        install(path, good)


def check_peers(root, ports, rows):
    for names, wanted in rows:
        peer = leaf(root, names)
        accepted = get(ports.peer, context([peer]))
        if not IS_ETCD:
            # The peer protocol is not HTTP. A rejection would be logged before the next one.
            marker = leaf(None)
            get(ports.peer, context([marker]))
            assert wait_for(lambda marker=marker: f"CN={marker.name}" in log()), log()
            accepted = f"CN={peer.name}" not in log()
        expect(f"peer with {names}", accepted, wanted)


def check_servers(root, rows):
    with server(root) as ports:
        assert wait_for(lambda: call(ports.client, [root], "put a b").returncode == 0), log()
        check_protocols(root, ports)
        for row in rows:
            present(row.chain)
            # etcdctl retries a rejected certificate until its timeout.
            timeout = "1s" if IS_ETCD and (row.error or row.etcd is False) else f"{HANG_SECONDS}s"
            result = call(ports.client, row.anchors, f"--command-timeout {timeout} get a", row.host)
            title = f"server: {row.title} ({result.stderr.strip()})"
            expect(title, result.returncode == 0, not row.error, row.etcd)
            if row.error and not IS_ETCD:
                expect(f"{title} names {row.error!r}", row.error in result.stderr)
        own = leaf(root)
        present([own])
        key, lines = Path(own.key).read_bytes(), Path(own.path).read_bytes().splitlines()
        for title, path, content in [
            ("SEC 1 key", "server.key", openssl(f"ec -in {own.key}")),
            ("mislabelled key", "server.key", key.replace(b"PRIVATE", b"RSA PRIVATE")),
            ("long line", "server.crt", b"\n".join([lines[0], b"".join(lines[1:-1]), lines[-1]])),
        ]:
            install(path, content)
            expect(title, get(ports.client, context()) and "cannot load" not in log())


def check_protocols(root, ports):
    def curl(port, path, *arguments):
        command = ["curl", "-s", "-m", str(HANG_SECONDS), "--noproxy", "*", "--cacert", root.path, "-o", "body"]
        command += ["-w", "%{http_version} %{http_code}", f"https://127.0.0.1:{port}{path}"]
        return subprocess.run([*command, *arguments], capture_output=True, check=False).stdout

    for offer, status in ("--http2", b"2 200"), ("--http1.1", b"1.1 200"), ("--no-alpn", b"1.1 200"):
        expect(f"/version with {offer}", curl(ports.client, "/version", offer) == status)
        expect(f"/metrics with {offer}", curl(ports.metrics, "/metrics", offer) == status)
        gateway = curl(ports.client, "/v3/kv/range", offer, "-d", '{"key":"YQ=="}')
        expect(f"gateway with {offer}", gateway == status and "Yg==" in Path("body").read_text())
    install("request", b"\0\0\0\0\3\n\1a")
    grpc = ["--http2", "-H", "content-type: application/grpc", "--data-binary", "@request"]
    expect("gRPC, offering both", curl(ports.client, "/etcdserverpb.KV/Range", *grpc) == b"2 200")
    present([leaf(root, key="RSA-2048")])
    for curve in "prime256v1", "secp384r1", "secp521r1":
        tls = context()
        tls.set_ecdh_curve(curve)
        expect(f"key exchange on {curve}", get(ports.client, tls))


def check_ciphers(root):
    good = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
    old = "TLS_RSA_WITH_RC4_128_SHA,TLS_RSA_WITH_3DES_EDE_CBC_SHA,TLS_RSA_WITH_AES_128_CBC_SHA256"
    with server(root, f"--cipher-suites={good},{old}") as ports:
        for cipher, wanted in ("AES128-GCM-SHA256", True), ("AES256-GCM-SHA384", False):
            tls = context()
            tls.maximum_version = ssl.TLSVersion.TLSv1_2
            tls.set_ciphers(f"ECDHE-ECDSA-{cipher}")
            expect(f"{cipher} and a list with old suites", ports and get(ports.client, tls), wanted)
    with server(root, f"--cipher-suites={good},TLS_UNKNOWN") as ports:
        expect("unknown suite", ports, False)


def check_token_keys(root):
    rsa, ec, ed = (leaf(None, key=kind) for kind in ("RSA-1024", "P-256", "Ed25519"))
    for method, public, private, wanted, etcd in [
        ("RS256", rsa.path, rsa.key, True, None),
        ("ES256", ec.path, ec.key, True, None),
        ("EdDSA", ed.path, ed.key, True, False),  # Added in etcd 3.6.
        ("ES256", root.path, ec.key, False, True),  # A mismatch: no token would ever verify.
        ("RS256", None, ec.key, False, None),
        ("EdDSA", None, ec.key, False, None),
        ("EdDSA", None, ed.path, False, None),
    ]:
        flag = f"--auth-token=jwt,sign-method={method},priv-key={private}"
        with server(root, flag + (f",pub-key={public}" if public else "")) as ports:
            expect(f"{method} with {public} and {private}", ports, wanted, etcd)
            if ports and wanted:
                for line in "user add root:pw", "auth enable", "--user root:pw put a b":
                    expect(f"{method}: {line}", call(ports.client, [root], line).returncode == 0)


def answer_reverse_queries(listener, names):
    records = [b"".join(bytes([len(x)]) + x for x in [*name.split(b"."), b""]) for name in names]
    while True:
        query, client = listener.recvfrom(999)
        end = query.index(0, 12) + 5
        found = records if query[end - 3] == 12 else []
        answers = b"".join(struct.pack(">HHHIH", 0xC00C, 12, 1, 1, len(r)) + r for r in found)
        header = query[:2] + struct.pack(">5H", 0x8580, 1, len(found), 0, 0)
        listener.sendto(header + query[12:end] + answers, client)


def check_reverse_names(root):
    listener = socket.socket(type=socket.SOCK_DGRAM)
    fcntl.ioctl(listener, 0x8914, struct.pack("16sH22x", b"lo", 1))  # SIOCSIFFLAGS, IFF_UP
    listener.bind(("127.0.0.1", 53))
    for name, content in ("resolv.conf", b"nameserver 127.0.0.1\n"), ("hosts", b""):
        subprocess.run(["mount", "--bind", install(name, content), f"/etc/{name}"], check=True)
    names = [b"pod.clients.test", b"kv-0.peers.prod.test"]
    threading.Thread(target=answer_reverse_queries, args=(listener, names), daemon=True).start()
    with server(root) as ports:
        check_peers(root, ports, [
            ("DNS:*.clients.test", True), ("DNS:*.peers.prod.test", True),
            ("DNS:*.prod.test", True), ("DNS:kv-0.peers.prod.test", True),
            ("DNS:kv-1.peers.prod.test", False), ("DNS:*.rod.test", False),
        ])
    Path("hosts").write_text("127.0.0.1 first\n127.0.0.1 second a.alias.test # b.comment.test\n")
    with server(root) as ports:
        check_peers(root, ports, [("DNS:*.alias.test", True), ("DNS:*.comment.test", False)])


def main():
    if sys.argv[3:] == ["--reverse-dns"]:
        os.execvp("unshare", ["unshare", "-rnm", sys.executable, *sys.argv[:3], "--in-namespaces"])
    with scratch_directory():
        root = ca()
        if sys.argv[3:] == ["--in-namespaces"]:
            check_reverse_names(root)
        else:
            common = list(common_rows(root))
            check_clients(root, [*common, *client_rows(root)])
            check_servers(root, [*common, *server_rows(root)])
            check_ciphers(root)
            check_token_keys(root)
    print(f"{Path(SERVER).name}: {sum(results)} of {len(results)} checks passed")
    sys.exit(not all(results))


main()

"""A CA that issues, revokes and replaces the certificates of a scratch cluster."""

import ssl
from pathlib import Path

from .processes import Process, replace_file

# The clients' certificate names no user, so they depend on their passwords.
MEMBER, ROOT, MACHINE = "member", "root", "machine"
CONFIGURATION = """[req]
distinguished_name = name
[name]
[authority]
basicConstraints = critical,CA:TRUE
keyUsage = keyCertSign,cRLSign
[leaf]
basicConstraints = CA:FALSE
subjectAltName = IP:127.0.0.1
[revocation]
database = revoked.txt
default_md = sha256
"""


class Certificates:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.trusted = directory / "trusted.pem"
        self._authorities: list[str] = []
        self._last_serial = 0x1000
        self._serials: dict[str, list[int]] = {}

    def pair(self, name: str) -> tuple[Path, Path]:
        return self._directory / f"{name}.pem", self._directory / f"{name}.key"

    def member_flags(self) -> list[str]:
        certificate, key = self.pair(MEMBER)
        flags = [f"cert-file={certificate}", f"key-file={key}", f"trusted-ca-file={self.trusted}", "client-cert-auth"]
        return [f"--client-crl-file={self._directory}/crl.pem", *(
            f"--{side}{flag}" for side in ("", "peer-") for flag in flags)]

    def context(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.trusted)
        context.load_cert_chain(*self.pair(ROOT))
        return context

    async def _openssl(self, words: str) -> None:
        command = ["openssl", *words.split(), "-config", "openssl.cnf"]
        await Process(self._directory / "openssl.log", "env", "-C", self._directory, *command).succeed()

    async def _create(self, name: str, words: str) -> None:
        self._last_serial += 1
        self._serials.setdefault(name, []).append(self._last_serial)
        await self._openssl(
            f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN={name} "
            f"-set_serial {self._last_serial} -out new.pem -keyout new.key {words}")
        for new, path in zip(self.pair("new"), self.pair(name), strict=True):
            new.rename(path)

    def _trust(self, authorities: list[str]) -> None:
        self._authorities = authorities
        replace_file(self.trusted, "".join(self.pair(name)[0].read_text() for name in authorities))

    async def add_authority(self) -> None:
        replace_file(self._directory / "openssl.cnf", CONFIGURATION)
        name = f"ca-{self._last_serial}"
        await self._create(name, "-extensions authority")
        self._trust([*self._authorities, name])

    async def renew(self) -> None:
        issuer = self._authorities[-1]
        for name in (MEMBER, ROOT, MACHINE):
            await self._create(name, f"-extensions leaf -CA {issuer}.pem -CAkey {issuer}.key")

    async def retire(self) -> None:
        """Revokes the clients' former certificates, and trusts only the newest CA."""
        issuer = self._authorities[-1]
        replace_file(self._directory / "revoked.txt", "".join(
            f"R\t490101000000Z\t200101000000Z\t{serial:X}\tunknown\t/CN={MACHINE}\n"
            for serial in self._serials[MACHINE][:-1]))
        await self._openssl(
            f"ca -gencrl -name revocation -crldays 90 -cert {issuer}.pem -keyfile {issuer}.key -out new.crl")
        (self._directory / "new.crl").rename(self._directory / "crl.pem")
        self._trust([issuer])

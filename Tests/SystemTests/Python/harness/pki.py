"""Certificates, keys and revocation lists for tests, made with openssl in the working directory."""

import itertools
import subprocess
import time
from pathlib import Path

KEYS = {
    "P-256": "ec -pkeyopt ec_paramgen_curve:P-256",
    "P-384": "ec -pkeyopt ec_paramgen_curve:P-384",
    "P-521": "ec -pkeyopt ec_paramgen_curve:P-521",
    "Ed25519": "ed25519",
    "RSA-1024": "rsa:1024",
    "RSA-2048": "rsa:2048",
}
DAY = 86400
EXPIRED, FUTURE = (-9 * DAY, -2 * DAY), (2 * DAY, 9 * DAY)
CONFIGURATION = """[ca]
default_ca = own
[own]
database = index
serial = serial
crlnumber = serial
new_certs_dir = .
default_md = sha256
default_crl_days = 2
policy = any
[any]
commonName = supplied
"""
numbers = itertools.count(0x1000)


def openssl(line):
    result = subprocess.run(["openssl", *line.split()], capture_output=True, check=False)
    assert result.returncode == 0, f"openssl {line}: {result.stderr}"
    return result.stdout


def reset_database(serial):
    Path("ca.cnf").write_text(CONFIGURATION)
    Path("index").write_text("")
    Path("serial").write_text(f"{serial:X}\n")


class Certificate:
    """Self-signed without `issuer`. `key` is a key type, or a certificate whose key is reused."""

    def __init__(
        self, issuer, key="P-256", name=None, valid=(-DAY, 30 * DAY), serial=None, sign="",
        **extensions,
    ):
        number = next(numbers)
        self.name, self.serial = name or f"c{number}", serial or number
        self.path = f"c{number}.crt"
        self.key = f"c{number}.key" if key in KEYS else key.key
        source = f"-newkey {KEYS[key]} -nodes -keyout" if key in KEYS else "-key"
        openssl(f"req -config /dev/null -new -subj /CN={self.name} {source} {self.key} -out csr")
        reset_database(self.serial)
        lines = "".join(f"{field}={value}\n" for field, value in extensions.items() if value)
        Path("extensions").write_text(lines)
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + s)) for s in valid)
        openssl(
            f"ca -config ca.cnf -batch -notext -in csr -out {self.path} {sign} "
            f"-startdate {start} -enddate {end} -keyfile {(issuer or self).key} "
            + (f"-cert {issuer.path}" if issuer else "-selfsign")
            + (" -extfile extensions" if lines else "")
        )

    def revoke(self, *certificates):
        """Returns a revocation list as DER."""
        reset_database(0x10)
        command = f"ca -config ca.cnf -cert {self.path} -keyfile {self.key}"
        for certificate in certificates:
            openssl(f"{command} -revoke {certificate.path}")
        openssl(f"{command} -gencrl -out crl.pem")
        return openssl("crl -in crl.pem -outform der")


def ca(issuer=None, **options):
    return Certificate(issuer, **{"basicConstraints": "critical,CA:TRUE", **options})


def leaf(issuer, names="IP:127.0.0.1", **options):
    defaults = {"basicConstraints": "CA:FALSE", "subjectAltName": names}
    return Certificate(issuer, **{**defaults, **options})


def install(path, content):
    Path("staged").write_bytes(content)
    Path("staged").replace(path)
    return path


def bundle(path, certificates):
    return install(path, b"".join(Path(c.path).read_bytes() for c in certificates))

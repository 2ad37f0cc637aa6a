"""A test CA and its certificates, created with openssl."""

import datetime
import os
import subprocess

CA_CONFIG = """[ca]
default_ca = ours
[ours]
dir = {}
database = $dir/index
crlnumber = $dir/crlnumber
rand_serial = yes
new_certs_dir = $dir
default_md = sha256
default_crl_days = 30
policy = any
[any]
organizationName = optional
commonName = supplied
"""


def openssl(*arguments):
    subprocess.run(["openssl", *arguments], check=True, stdout=subprocess.DEVNULL,
                   stderr=subprocess.PIPE)


class Authority:
    """A CA that is signed by `issuer`, or self-signed if there is none. In an operator's directory, it is that of `init`."""

    def __init__(self, directory, name="ca", issuer=None):
        self.directory = directory
        self.cert, self.key = self.paths(name)
        if os.path.exists(f"{directory}/ledger"):
            return
        openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                "-keyout", self.key, "-out", self.cert, "-days", "30", "-subj", f"/CN={name}",
                "-addext", "keyUsage=critical,keyCertSign,cRLSign",  # Python's ssl verifies strictly
                *(["-CA", issuer.cert, "-CAkey", issuer.key] if issuer else []))

    def paths(self, name):
        return (os.path.join(self.directory, f"{name}.crt"),
                os.path.join(self.directory, f"{name}.key"))

    def sign(self, name, common_name="", hosts="IP:127.0.0.1,DNS:localhost", days=30,
             into=None, age_days=0):
        """Returns the paths of the certificate and the key. Replaces the files in `into`, if given.

        The certificate was issued `age_days` ago, and expires in `days`. If `common_name` is None, it has none."""
        cert, key = self.paths(name)
        request = os.path.join(self.directory, f"{name}.csr")
        extensions = os.path.join(self.directory, f"{name}.ext")
        with open(extensions, "w", encoding="ascii") as out:
            out.write(f"subjectAltName={hosts}\nextendedKeyUsage=serverAuth,clientAuth\n")
        openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                "-keyout", key, "-out", request, "-subj", "/O=tests" + ("" if common_name is None else f"/CN={common_name or name}"))
        openssl("x509", "-req", "-in", request, "-CA", self.cert, "-CAkey", self.key,
                "-CAcreateserial", "-out", cert, "-days", str(days), "-extfile", extensions)
        if age_days:
            now = datetime.datetime.now(datetime.timezone.utc)
            start, end = (f"{now + datetime.timedelta(days=offset):%Y%m%d%H%M%SZ}" for offset in (-age_days, days))
            self.run_ca("-in", request, "-out", cert, "-notext", "-startdate", start, "-enddate", end,
                        "-extfile", extensions)
        if into:
            os.replace(key, into[1])
            os.replace(cert, into[0])
            return into
        return cert, key

    def run_ca(self, *arguments):
        """Runs `openssl ca`, which keeps a database of the certificates that it has signed."""
        state = os.path.join(self.directory, "books")
        if not os.path.isdir(state):
            os.mkdir(state)
            for name, text in ("index", ""), ("crlnumber", "01\n"), ("config", CA_CONFIG.format(state)):
                with open(os.path.join(state, name), "w", encoding="ascii") as out:
                    out.write(text)
        openssl("ca", "-batch", "-config", os.path.join(state, "config"), "-cert", self.cert,
                "-keyfile", self.key, *arguments)

    def sign_expired(self, name):
        """Returns an expired certificate and its key."""
        return self.sign(name, days=-1, age_days=2)

    def revoke(self, *names):
        """Revokes the certificates, atomically replaces the CRL, and returns its path."""
        path = os.path.join(self.directory, "revoked")
        for name in names:
            self.run_ca("-revoke", self.paths(name)[0])
        self.run_ca("-gencrl", "-out", path + ".new")
        os.replace(path + ".new", path)
        return path

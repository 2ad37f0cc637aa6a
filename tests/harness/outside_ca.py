"""Takes a cluster whose certificates come from another CA through its life. The site is that of lifetime.py, and
openssl in the operator's shell stands in for the other tool."""

from harness.lifetime import CTL, Operator, host

TLS = "/etc/holdfast/tls"
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
IS_CA = "basicConstraints=critical,CA:true"
APPLY = "holdfastctl apply --yes prod"


class OutsideCa(Operator):
    def issue(self, name, extensions, issuer="intermediate"):
        """The file has the chain, up to but not including the root."""
        self.sh(f"""cd pki; openssl req {NEW_KEY} -subj /CN={name} -keyout {name}.key -out request
            printf '{extensions}\\n' >extensions
            openssl x509 -req -in request -CA {issuer}.crt -CAkey {issuer}.key -set_serial $RANDOM$RANDOM -days 400 \
                -extfile extensions -out {name}.crt
            [ {issuer} != intermediate ] || cat intermediate.crt >>{name}.crt""")

    def provision(self, number, address=None, usage="serverAuth,clientAuth", issuer="intermediate"):
        self.issue(f"n{number}", f"subjectAltName=IP:{address or host(number)}\\nextendedKeyUsage={usage}", issuer)
        for source, name in (f"n{number}.crt", "node.pem"), (f"n{number}.key", "node.key"), ("company.crt", "ca.pem"):
            self.sh(f"""ssh {host(number)} "sudo sh -c 'install -d {TLS}; cat >{TLS}/{name}
                chown root:holdfast {TLS}/{name}; chmod 640 {TLS}/{name}'" <pki/{source}""")

    def give(self, name, directory, stem):
        self.issue(name, "extendedKeyUsage=clientAuth")
        self.sh(f"mkdir -p {directory}; cp pki/company.crt {directory}/ca.crt\n"
                f"cp pki/{name}.crt {directory}/{stem}.crt; cp pki/{name}.key {directory}/{stem}.key")

    def create(self):
        self.sh("mkdir pki")
        for name in "company", "stranger":
            self.sh(f"openssl req -x509 {NEW_KEY} -subj /CN={name} -days 900 -keyout pki/{name}.key >pki/{name}.crt")
        self.issue("intermediate", IS_CA, "company")
        members = " ".join(f"--member n{n}={host(n)},zone=z{n}" for n in (1, 2, 3))
        self.sh(f"""holdfastctl init {members} --backup none --out prod \
            --cert-file {TLS}/node.pem --key-file {TLS}/node.key --trusted-ca-file {TLS}/ca.pem""")
        self.edit("/^clients:/a\\  - app: {prefixes: [app/], access: readwrite}")
        assert "CN=root" in self.fails(APPLY)
        self.give("root", "prod/operator", "root")
        self.provision(1)
        self.provision(2)
        assert f"{TLS}/node.pem is missing" in self.fails(APPLY)
        for mistake, message in [({"address": host(9)}, f"not valid for {host(3)}"),
                                 ({"usage": "serverAuth"}, "lacks clientAuth"),
                                 ({"issuer": "stranger"}, "unable to get local issuer")]:
            self.provision(3, **mistake)
            said = self.fails(APPLY)
            assert "node.pem on n3 would be refused" in said and message in said, said
        self.fails(f"ssh {host(1)} sudo test -e /etc/holdfast/ledger")
        self.provision(3)
        assert "CN=app" in self.sh(APPLY)
        self.give("app", "prod/app", "client")
        self.sh("holdfastctl --context prod/app put app/a 1")

    def run(self):
        self.create()
        self.provision(1)  # a renewal
        assert "Nothing to change" in self.sh(APPLY)
        assert "another tool" in self.fails(f"{APPLY} --revoke app")
        self.sh("cp -r prod/app old-app")
        self.provision(4)
        self.edit(f"s/{host(3)},/{host(4)},/; /^  - app/d")
        said = self.sh(f"{APPLY} --remove n3,app")
        assert f"revoke all certificates for {host(3)}" in said and "revoke all certificates with CN=app" in said
        assert "permission denied" in self.fails("holdfastctl --context old-app get app/a")
        assert host(4) in self.sh(f"{CTL} member list")
        self.sh(f"rm -r prod; holdfastctl pull prod {host(1)} | grep 'ca.crt, root.crt, root.key'")
        self.give("root", "prod/operator", "root")
        self.sh("holdfastctl apply prod --check-drift")
        assert self.sh("find prod -name '*.key'").split() == ["prod/operator/root.key"]

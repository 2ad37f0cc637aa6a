"""Users for trials with authentication. Each password is the user's name, except that the operator's is
rotated (nemesis/maintenance.py)."""

FLAGS = ["--bcrypt-cost", "4"]  # member flags; the clients log in often
OPERATOR = "root"
# Most clients run as `load`. `admin` changes the permissions of `limited` (load/permission.c).
LINES = [
    *(f"user add {name}:{name}" for name in (OPERATOR, "admin", "load", "limited")),
    *(f"role add {name}" for name in (OPERATOR, "load", "limited")),
    "role grant-permission --prefix load readwrite ",  # all keys: the prefix is empty
    f"user grant-role {OPERATOR} {OPERATOR}",
    f"user grant-role admin {OPERATOR}",
    "user grant-role load load",
    "user grant-role limited limited",
    "auth enable",
]


class NoAuth:
    """The operator of a cluster without authentication."""
    has_auth = False

    def flags(self):
        return []

    def try_next_password(self, _):
        return False


class Operator:
    """Tracks the candidate passwords, most likely first, since the response to a change may be lost."""
    has_auth = True

    def __init__(self):
        self.passwords = [OPERATOR]

    def flags(self):
        return ["--user", f"{OPERATOR}:{self.passwords[0]}"]

    def try_next_password(self, output):
        """If this error rejects the password, switches to the next candidate and returns True."""
        if "invalid user ID or password" not in output or len(self.passwords) < 2:
            return False
        self.passwords.append(self.passwords.pop(0))
        return True


def create(testbed):
    """Creates the users and enables authentication."""
    for line in LINES:
        assert testbed.ctl(testbed.endpoints, *line.split(" "), timeout_s=30) is not None, f"users: {line}"
    testbed.operator = Operator()

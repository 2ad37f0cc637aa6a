"""Applications that share a prefix, and the accidents that befall them, for the model test of `undo`.

A `Site` writes to a real cluster, and keeps two models: `live` is what the cluster should have, and `intended` is
what it would have without the accident. Both map a key to its value and lease.
"""

import itertools

from harness.rpc import pb, prefix_end, txn


class Site:
    def __init__(self, client, prefix, rng, app=None, job=None):
        """`app` and `job` are the metadata with which those two users make their calls."""
        self.client, self.prefix, self.rng, self.app, self.job = client, prefix, rng, app, job
        self.lease_stub = pb.LeaseStub(client.channel)
        self.live, self.intended, self.leases = {}, {}, []
        self.log = []  # (revision, is_accident, {key: state before})
        self.damaged, self.locks = set(), set()
        self.has_strays = self.has_rewrites = False
        self.numbers = itertools.count()

    def under(self, directory):
        return sorted(key for key in self.live if key.startswith(self.prefix + directory))

    def read(self):
        found = self.client.send(pb.RangeRequest(key=self.prefix, range_end=prefix_end(self.prefix)), metadata=self.app)
        return {kv.key: (kv.value, kv.lease) for kv in found.kvs}

    def record(self, revision, changes, is_accident):
        self.log.append((revision, is_accident, {key: self.live.get(key) for key in changes}))
        for state in [self.live] if is_accident else [self.live, self.intended]:
            for key, new in changes.items():
                state.pop(key, None)
                if new is not None:
                    state[key] = new
        if is_accident:
            self.damaged |= changes.keys()

    def write(self, changes, is_accident=False):
        """Applies them in one transaction; None deletes."""
        requests = [
            pb.DeleteRangeRequest(key=key) if new is None else pb.PutRequest(key=key, value=new[0], lease=new[1])
            for key, new in changes.items()
        ]
        response = self.client.send(txn(success=requests), metadata=self.job if is_accident else self.app)
        self.record(response.header.revision, changes, is_accident)

    def intact(self, directory):
        """Returns a key that the accident has not touched, or None."""
        keys = [key for key in self.under(directory) if key not in self.damaged]
        return self.rng.choice(keys) if keys else None

    def unique(self, text):
        return text + b"%04d" % next(self.numbers)

    # ---- the applications ----

    def row_changes(self, key, value):
        """A row's value is the name of its index entry. None deletes the row."""
        changes = {self.prefix + b"index/" + self.live[key][0]: None} if key in self.live else {}
        changes[key] = value and (value, 0)
        if value:
            changes[self.prefix + b"index/" + value] = key, 0
        return changes

    def insert_row(self):
        self.write(self.row_changes(self.unique(self.prefix + b"rows/"), self.unique(b"name")))

    def update_row(self):
        if key := self.intact(b"rows/"):
            changes = self.row_changes(key, self.rng.choice([None, self.unique(b"name"), self.unique(b"name")]))
            if not self.damaged & changes.keys():
                self.write(changes)

    def enqueue(self):
        self.write({self.unique(self.prefix + b"queue/"): (b"work", 0)})

    def finish(self):
        if key := self.intact(b"queue/"):
            self.write({key: None})

    def run_job(self):
        self.enqueue()
        self.write({self.under(b"queue/")[-1]: None})

    def register(self):
        lease = self.lease_stub.LeaseGrant(pb.LeaseGrantRequest(TTL=3600), metadata=self.app).ID
        self.leases.append(lease)
        self.write({self.unique(self.prefix + b"services/web"): (self.unique(b"up"), lease)})

    def heartbeat(self):
        if key := self.intact(b"services/"):
            self.write({key: (self.unique(b"up"), self.live[key][1])})

    def lock(self):
        if self.leases:
            lease = self.rng.choice(self.leases)
            key = self.unique(self.prefix + b"locks/") + b"/%x" % lease
            self.locks.add(key)
            self.write({key: (b"", lease)})

    def unlock(self):
        if key := self.intact(b"locks/"):
            self.write({key: None})

    def crash(self):
        if self.leases:
            lease = self.leases.pop(self.rng.randrange(len(self.leases)))
            revision = self.lease_stub.LeaseRevoke(pb.LeaseRevokeRequest(ID=lease), metadata=self.app).header.revision
            self.record(revision, {key: None for key, (_, held) in self.live.items() if held == lease}, False)
            self.intended = {key: state for key, state in self.intended.items() if state[1] != lease}

    def work(self, steps):
        choices = (self.insert_row, self.update_row, self.enqueue, self.finish, self.run_job, self.register,
                   self.heartbeat, self.lock, self.unlock, self.crash)
        for _ in range(steps):
            self.rng.choice(choices)()

    def start(self):
        for step, count in (self.insert_row, 45), (self.enqueue, 5), (self.register, 6), (self.lock, 3):
            for _ in range(count):
                step()
        self.work(15)

    # ---- the accidents ----

    def delete_prefix(self):
        request = pb.DeleteRangeRequest(key=self.prefix, range_end=prefix_end(self.prefix))
        self.record(self.client.send(request, metadata=self.job).header.revision, dict.fromkeys(self.live), True)
        if self.rng.random() < 0.3:
            self.has_rewrites = True
            rows = sorted(key for key in self.damaged if b"/rows/" in key)
            self.write({self.rng.choice(rows): (b"written since", 0)})

    def delete_one_by_one(self, busy):
        """Lists each directory when it gets there, so it also deletes keys that are newer than the accident."""
        for directory in self.rng.sample([b"index/", b"locks/", b"queue/", b"rows/", b"services/"], 5):
            for key in self.under(directory):
                if key in self.live:
                    self.write({key: None}, is_accident=True)
                self.work(self.rng.random() < busy)

    def sync_badly(self, busy):
        """Overwrites most rows and deletes the others, takes services off their leases, and adds keys."""
        keys = self.under(b"rows/") + self.under(b"services/")[:3]
        for key in self.rng.sample(keys, len(keys)):
            if key in self.live and b"/rows/" in key:
                self.write(self.row_changes(key, None if self.rng.random() < 0.1 else self.unique(b"null")), True)
            elif key in self.live:
                self.write({key: (b"null", self.rng.choice([0, self.live[key][1]]))}, is_accident=True)
            self.work(self.rng.random() < busy)
        if self.rng.random() < 0.3:
            self.has_strays = True
            self.write({self.prefix + b"stray": (b"null", 0)}, is_accident=True)

    def have_accident(self, kind):
        busy = self.rng.choice([0, 0.1, 0.4])
        [self.delete_prefix, lambda: self.delete_one_by_one(busy), lambda: self.sync_badly(busy)][kind % 3]()
        self.work(self.rng.choice([0, 20]))

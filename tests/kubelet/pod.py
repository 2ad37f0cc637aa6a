"""The life cycle of one pod: its containers, their probes and restarts, and its termination."""

import contextlib
import dataclasses
import http.client
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time

import grpc
import network
import runtime
from api import TICK_S, UNREACHABLE
from volumes import Volumes, Waiting, field_of

from harness.cluster import run

BACKOFF_S_MAX = 10  # the real kubelet's is 5 minutes
VOLUME_REFRESH_S = 5  # the real kubelet takes up to a minute
GRACE_S_MIN = 2  # even after a forced deletion, as in the real kubelet
SUMMARY_LINES = 25
GRPC_SERVING = b"\x08\x01"


def timestamp():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def expand(text, env):
    """Replaces $(NAME) if it is defined, and $$ with $."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda match: "$" if match[0] == "$$" else env.get(match[1], match[0]), text)


class Container:
    def __init__(self, pod, spec, restart_policy):
        self.pod = pod
        self.spec = spec
        self.restart_policy = restart_policy
        self.log = pathlib.Path(pod.directory, f"{spec['name']}.log")  # of all its runs
        self.process = None  # a runtime.Process
        self.child = None  # its Popen, while it runs
        self.state = {"waiting": {"reason": "ContainerCreating"}}
        self.last_state = {}
        self.start_count = 0
        self.start_at = 0
        self.is_finished = False  # it has exited and will not be restarted
        self.passes = {}  # by kind of probe
        self.probes = {}  # by kind: when it is due, and its consecutive failures

    def environment(self):
        env, volumes = {}, self.pod.volumes
        for source in self.spec.get("envFrom", []):
            kind, key = ("secrets", "secretRef") if "secretRef" in source else ("configmaps", "configMapRef")
            env |= {source.get("prefix", "") + k: v.decode() for k, v in volumes.data_of(kind, source[key]).items()}
        for variable in self.spec.get("env", []):
            (kind, reference), = variable.get("valueFrom", {"value": None}).items()
            if kind == "value":
                env[variable["name"]] = expand(variable.get("value", ""), env)
            elif kind == "fieldRef":
                env[variable["name"]] = field_of({**self.pod.object, "status": self.pod.status()},
                                                 reference["fieldPath"])
            else:
                data = volumes.data_of({"secretKeyRef": "secrets", "configMapKeyRef": "configmaps"}[kind], reference)
                if reference["key"] in data:
                    env[variable["name"]] = data[reference["key"]].decode()
                elif not reference.get("optional"):
                    raise Waiting(f"{reference} not found")
        return env

    def configure(self, image):
        """Returns the runtime.Process."""
        pod, env = self.pod, self.environment()
        security = {**pod.spec.get("securityContext", {}), **self.spec.get("securityContext", {})}
        user, _, group = image.config.get("User", "0").partition(":")
        if "runAsUser" in security:
            user, group = security["runAsUser"], 0
        if security.get("runAsNonRoot") and int(user) == 0:
            raise Waiting("container has runAsNonRoot and would run as root")
        command, args = ([expand(word, env) for word in self.spec.get(key, [])] for key in ("command", "args"))
        if not command:
            command, args = image.config.get("Entrypoint", []), args or image.config.get("Cmd", [])
        capabilities = security.get("capabilities", {})
        kept = [name for name in runtime.CAPABILITIES if not {name, "ALL"} & set(capabilities.get("drop", []))]
        return runtime.Process(
            command=command + args, root=f"{pod.directory}/roots/{self.spec['name']}",
            env={"HOSTNAME": pod.hostname, **dict(v.split("=", 1) for v in image.config.get("Env", [])), **env},
            network=pod.namespace, hostname=pod.hostname,
            mounts=[*pod.volumes.mounts(self.spec),
                    *((f"{pod.directory}/{name}", f"/etc/{name}", True) for name in ("hosts", "resolv.conf"))],
            directory=self.spec.get("workingDir") or image.config.get("WorkingDir") or "/",
            user=int(user), group=security.get("runAsGroup", int(group or 0)),
            groups=security.get("supplementalGroups", []) + ([security["fsGroup"]] if "fsGroup" in security else []),
            capabilities=kept + capabilities.get("add", []),
            is_read_only=security.get("readOnlyRootFilesystem", False),
            may_escalate=security.get("allowPrivilegeEscalation", True),
            has_seccomp=security.get("seccompProfile", {}).get("type") == "RuntimeDefault")

    def start(self):
        image = self.pod.node.images.get(self.spec["image"])
        if not image:
            raise Waiting(f"image {self.spec['image']} not found")
        self.process = self.configure(image)
        shutil.rmtree(self.process.root, ignore_errors=True)
        run(["cp", "--archive", "--link", image.root, self.process.root])
        with self.log.open("ab") as log:
            self.child = runtime.start(self.process, stdout=log, stderr=log)
        self.start_count += 1
        self.state = {"running": {"startedAt": timestamp()}}
        self.probes = {kind: (time.monotonic() + self.spec[kind].get("initialDelaySeconds", 0), 0)
                       for kind in ("startupProbe", "livenessProbe", "readinessProbe") if kind in self.spec}
        self.passes = {kind: kind == "livenessProbe" for kind in self.probes}

    def step(self):
        if self.child and self.child.poll() is not None:
            self.reap()
        elif self.child:
            for kind in list(self.probes) if self.has_started() else ["startupProbe"]:
                self.probe(kind)
        elif not self.is_finished and time.monotonic() >= self.start_at:
            try:
                self.start()
            except Waiting as reason:
                self.wait("CreateContainerConfigError", str(reason), 1)

    def wait(self, reason, message, delay_s):
        self.state = {"waiting": {"reason": reason, "message": message}}
        self.start_at = time.monotonic() + delay_s

    def reap(self):
        code, self.child = self.child.wait(), None
        ended = {"terminated": {"exitCode": code if code >= 0 else 128 - code, "finishedAt": timestamp(),
                                "reason": "Error" if code else "Completed", **self.state["running"]}}
        if self.restart_policy == "Always" or (self.restart_policy == "OnFailure" and code):
            self.last_state = ended
            self.wait("CrashLoopBackOff", "", min(2 ** (self.start_count - 1), BACKOFF_S_MAX))
        else:
            self.state, self.is_finished = ended, True

    def has_started(self):
        return bool(self.child) and self.passes.get("startupProbe", True)

    def has_succeeded(self):
        return self.state.get("terminated", {}).get("exitCode") == 0

    def probe(self, kind):
        spec, (due, failures) = self.spec[kind], self.probes[kind]
        if not self.child or time.monotonic() < due:
            return
        due = time.monotonic() + spec.get("periodSeconds", 10)
        failures = 0 if self.perform(spec, spec.get("timeoutSeconds", 1)) else failures + 1
        self.probes[kind] = due, failures
        if failures == 0:
            self.passes[kind] = True
            if kind == "startupProbe":
                del self.probes[kind]
        elif failures >= spec.get("failureThreshold", 3):
            self.passes[kind] = False
            if kind != "readinessProbe":
                with self.log.open("a") as log:
                    log.write(f"kubelet: {kind} failed, stopping the container\n")
                self.stop(time.monotonic() + self.pod.grace_s())

    def perform(self, action, timeout_s):
        """Runs a probe or a hook, and returns whether it succeeded."""
        if "exec" in action:
            return self.execute(action["exec"]["command"], timeout_s)[0] == 0
        if "sleep" in action:
            time.sleep(min(action["sleep"]["seconds"], timeout_s))
            return True
        target = action.get("httpGet") or action.get("tcpSocket") or action["grpc"]
        named = {port.get("name"): port["containerPort"] for port in self.spec.get("ports", [])}
        host, port = target.get("host", self.pod.address), named.get(target["port"], target["port"])
        with contextlib.suppress(*UNREACHABLE, grpc.RpcError):
            if "tcpSocket" in action:
                socket.create_connection((host, port), timeout_s).close()
                return True
            if "grpc" in action:
                with grpc.insecure_channel(f"{host}:{port}") as channel:
                    return channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout_s) == GRPC_SERVING
            connection = http.client.HTTPConnection(host, port, timeout_s)
            if target.get("scheme") == "HTTPS":
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                connection = http.client.HTTPSConnection(host, port, timeout=timeout_s, context=context)
            with contextlib.closing(connection):
                connection.request("GET", target.get("path", "/"))
                return 200 <= connection.getresponse().status < 400
        return False

    def execute(self, command, timeout_s):
        """Like `kubectl exec`. Returns the exit status and the output."""
        child = self.child
        with contextlib.suppress(OSError):
            if child:
                return runtime.run(dataclasses.replace(self.process, command=command, beside=child.pid), timeout_s)
        return 1, "the container is not running"

    def stop(self, deadline):
        hook = self.spec.get("lifecycle", {}).get("preStop")
        if hook and self.child.poll() is None:
            self.perform(hook, max(deadline - time.monotonic(), TICK_S))
        self.child.send_signal(signal.SIGTERM)
        try:
            self.child.wait(max(deadline - time.monotonic(), GRACE_S_MIN))
        except subprocess.TimeoutExpired:
            self.child.kill()
        self.reap()

    def kill(self):
        """For any thread: a crash, after which the restart policy applies."""
        child = self.child
        if child:
            child.kill()

    def status(self):
        return {"name": self.spec["name"], "image": self.spec["image"], "imageID": "", "state": self.state,
                "lastState": self.last_state, "restartCount": max(self.start_count - 1, 0),
                "started": self.has_started(), "ready": self.has_started() and self.passes.get("readinessProbe", True)}


class Pod:
    """Runs a pod in a thread of its own. The kubelet keeps `object` up to date, and reports status()."""

    def __init__(self, node, pod):
        self.node = node
        self.object = pod
        self.spec = pod["spec"]
        self.name = pod["metadata"]["name"]
        self.directory = f"{node.directory}/pods/{self.name}-{pod['metadata']['uid']}"
        os.makedirs(f"{self.directory}/roots", exist_ok=True)
        self.host = None if self.spec.get("hostNetwork") else network.Host()
        self.address, self.namespace = (self.host or node).address, (self.host or node).namespace
        self.hostname = self.spec.get("hostname", self.name[:63]) if self.host else node.name
        self.volumes = Volumes(node.api, pod, self.directory, node.directory)
        policy = self.spec.get("restartPolicy", "Always")
        self.initializers = [Container(self, spec, "Never" if policy == "Never" else "OnFailure")
                             for spec in self.spec.get("initContainers", [])]
        self.containers = [Container(self, spec, policy) for spec in self.spec["containers"]]
        self.started_at = timestamp()
        self.transitions = {}  # by condition: its value, and since when
        self.stopping = threading.Event()
        self.has_ended = False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def write_resolver_files(self):
        namespace, names = self.object["metadata"]["namespace"], self.hostname
        if "subdomain" in self.spec:
            names = f"{self.hostname}.{self.spec['subdomain']}.{namespace}.svc.{network.DOMAIN} {names}"
        pathlib.Path(self.directory, "hosts").write_text(f"127.0.0.1 localhost\n{self.address} {names}\n", "ascii")
        pathlib.Path(self.directory, "resolv.conf").write_text(network.resolv_conf(namespace), "ascii")

    def run(self):
        runtime.enter(self.node.namespace)  # probes come from the node
        self.write_resolver_files()
        refresh_at, has_volumes = 0, False
        while self.phase() in ("Pending", "Running") and not self.stopping.wait(TICK_S):
            if time.monotonic() >= refresh_at:
                try:
                    self.volumes.prepare()
                    has_volumes = True
                except Waiting as reason:
                    for container in [] if has_volumes else self.containers:
                        container.wait("ContainerCreating", str(reason), 0)
                refresh_at = time.monotonic() + (VOLUME_REFRESH_S if has_volumes else 1)
            if has_volumes:
                for container in [c for c in self.initializers if not c.has_succeeded()][:1] or self.containers:
                    container.step()
        deadline = time.monotonic() + self.grace_s()
        for container in self.initializers + self.containers:
            container.restart_policy = "Never"
            if container.child:
                container.stop(deadline)
        shutil.rmtree(f"{self.directory}/roots")
        if self.host:
            runtime.enter(network.OWN_NAMESPACE)
            self.host.close()
        self.has_ended = True

    def grace_s(self):
        default = self.spec.get("terminationGracePeriodSeconds", 30)
        return self.object["metadata"].get("deletionGracePeriodSeconds", default)

    def phase(self):
        if self.has_ended or all(c.is_finished for c in self.containers):
            return "Succeeded" if all(c.has_succeeded() for c in self.containers) else "Failed"
        if any(c.is_finished and not c.has_succeeded() for c in self.initializers):
            return "Failed"
        return "Running" if all(c.start_count for c in self.containers) else "Pending"

    def status(self):
        containers = [c.status() for c in self.containers]
        is_ready = all(c["ready"] for c in containers)
        conditions = {"PodScheduled": True, "Initialized": all(c.has_succeeded() for c in self.initializers),
                      "ContainersReady": is_ready, "Ready": is_ready}
        for kind, value in conditions.items():
            if self.transitions.get(kind, (None,))[0] != value:
                self.transitions[kind] = value, timestamp()
        return {"phase": self.phase(), "startTime": self.started_at, "hostIP": self.node.address,
                "podIP": self.address, "podIPs": [{"ip": self.address}], "containerStatuses": containers,
                "initContainerStatuses": [c.status() for c in self.initializers],
                "conditions": [{"type": kind, "status": str(value), "lastTransitionTime": since}
                               for kind, (value, since) in self.transitions.items()]}

    def logs(self):
        return "".join(c.log.read_text(errors="replace") for c in self.initializers + self.containers if c.log.exists())

    def summary(self):
        """For the report of a failed test."""
        heading = f"---- {self.name} at {self.address}: {[c.state for c in self.containers]} in {self.directory}"
        return "\n".join([heading, *self.logs().splitlines()[-SUMMARY_LINES:]])

    def kill(self):
        """Sends SIGKILL to its containers."""
        for container in self.initializers + self.containers:
            container.kill()

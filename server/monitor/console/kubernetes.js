// kubernetes.js: decodes the protobuf values that the Kubernetes API server stores.
//
// A value is "k8s\0" and a runtime.Unknown message, which holds the object's type and its encoding. Each field
// becomes a line "path: value", so a line diff is a field-level diff. Protobuf does not encode field names:
// the tables below name the common ones, and the rest appear by number, as in k8s.io/api's generated.proto.

import { head, readable, toText } from "./bytes.js";

const MAGIC = "k8s\0";
const DEPTH_MAX = 20;    // deeper messages are shown as bytes
const LINES_MAX = 20000; // a hostile value could otherwise expand to hundreds of megabytes

// Precedes a confidential value, which extends to the end of its line. Elsewhere, NUL is escaped.
const CONFIDENTIAL = "\0";

// Ends the line of an empty field of unknown type: usually an unset string, but perhaps an empty message.
const BLANK = ": (empty)";

// ---- field names: number -> name, or [name, type]. A name that ends in [] is a repeated field. ----

const TEXT = "text";
const TIME = "time";
const MAP = "map";
const SECRET_MAP = "secret map";
const OMITTED = "omitted";

const META = {
  1: "name", 2: "generateName", 3: "namespace", 5: "uid", 6: "resourceVersion", 7: "generation",
  8: ["creationTimestamp", TIME], 9: ["deletionTimestamp", TIME], 10: "deletionGracePeriodSeconds",
  11: ["labels", MAP], 12: ["annotations", MAP], 14: "finalizers[]",
  13: ["ownerReferences[]", { 1: "kind", 3: "name", 4: "uid", 5: "apiVersion", 6: "controller", 7: "blockOwnerDeletion" }],
  17: ["managedFields[]", { 1: "manager", 2: "operation", 3: "apiVersion", 4: ["time", TIME], 6: ["fieldsType", OMITTED],
    7: ["fieldsV1", OMITTED], 8: "subresource" }],
};
const CONTAINER = {
  1: "name", 2: "image", 3: ["command[]", TEXT], 4: ["args[]", TEXT], 6: "ports[]", 7: ["env[]", { 1: "name", 2: ["value", TEXT] }],
  8: "resources", 9: "volumeMounts[]", 14: "imagePullPolicy",
};
const POD_SPEC = {
  1: "volumes[]", 2: ["containers[]", CONTAINER], 3: "restartPolicy", 4: "terminationGracePeriodSeconds", 6: "dnsPolicy",
  7: ["nodeSelector", MAP], 8: "serviceAccountName", 10: "nodeName", 20: ["initContainers[]", CONTAINER],
};
const SELECTOR = ["selector", { 1: ["matchLabels", MAP] }];
const TEMPLATE = ["template", { 1: ["metadata", META], 2: ["spec", POD_SPEC] }];
const WORKLOAD = { 2: ["spec", { 1: "replicas", 2: SELECTOR, 3: TEMPLATE }], 3: "status" };
const PEER = { 1: ["podSelector", SELECTOR[1]], 2: ["namespaceSelector", SELECTOR[1]], 3: "ipBlock" };
const SPEC_AND_STATUS = { 2: "spec", 3: "status" };

// By "apiVersion kind". Field 1 of every kind is its metadata.
const KINDS = {
  "v1 ConfigMap": { 2: ["data", MAP], 3: ["binaryData", MAP], 4: "immutable" },
  // `kubectl apply` copies a Secret's data into an annotation.
  "v1 Secret": { 1: ["metadata", { ...META, 12: ["annotations", SECRET_MAP] }], 2: ["data", SECRET_MAP], 3: "type",
    4: ["stringData", SECRET_MAP], 5: "immutable" },
  "v1 Pod": { 2: ["spec", POD_SPEC], 3: ["status", { 1: "phase", 2: "conditions[]", 5: "hostIP", 6: "podIP" }] },
  "v1 Namespace": { 2: ["spec", { 1: "finalizers[]" }], 3: ["status", { 1: "phase" }] },
  "v1 Node": SPEC_AND_STATUS,
  "v1 Service": SPEC_AND_STATUS,
  "v1 PersistentVolume": SPEC_AND_STATUS,
  "v1 PersistentVolumeClaim": SPEC_AND_STATUS,
  "apps/v1 Deployment": WORKLOAD,
  "apps/v1 ReplicaSet": WORKLOAD,
  "apps/v1 StatefulSet": WORKLOAD,
  "apps/v1 DaemonSet": { 2: ["spec", { 1: SELECTOR, 2: TEMPLATE }], 3: "status" },
  "networking.k8s.io/v1 NetworkPolicy": { 2: ["spec", { 1: PEER[1], 2: ["ingress[]", { 1: "ports[]", 2: ["from[]", PEER] }],
    3: ["egress[]", { 1: "ports[]", 2: ["to[]", PEER] }], 4: "policyTypes[]" }] },
  "coordination.k8s.io/v1 Lease": { 2: ["spec", { 1: "holderIdentity", 2: "leaseDurationSeconds", 3: ["acquireTime", TIME],
    4: ["renewTime", TIME], 5: "leaseTransitions" }] },
};

// ---- the wire format ----

// Returns [{ number, value }], where a value is a BigInt or a byte string, or undefined if `bytes` is not a message.
function parse(bytes) {
  let at = 0;
  const varint = () => {
    let value = 0n;
    for (let shift = 0n; shift < 70n && at < bytes.length; shift += 7n) {
      const byte = bytes.charCodeAt(at++);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
    return undefined;
  };
  const take = (size) => (at + size <= bytes.length ? bytes.slice(at, at += size) : undefined);
  const readers = { 0: varint, 1: () => take(8), 2: () => take(Number(varint())), 5: () => take(4) };
  const fields = [];
  while (at < bytes.length) {
    const tag = Number(varint());
    const value = tag >= 8 && tag < 2 ** 32 ? readers[tag & 7]?.() : undefined;
    if (value === undefined) return undefined;
    fields.push({ number: tag >>> 3, value });
  }
  return fields;
}

const valueOf = (fields, number) => fields?.findLast((f) => f.number === number)?.value;

function bytesOf(fields, number) {
  const value = valueOf(fields, number);
  return typeof value === "string" ? value : "";
}

// Returns undefined unless `value` is a Kubernetes object in protobuf.
function unwrap(value) {
  const envelope = value.startsWith(MAGIC) ? parse(value.slice(MAGIC.length)) : undefined;
  const type = parse(bytesOf(envelope, 1));
  const fields = parse(bytesOf(envelope, 2));
  return fields && bytesOf(type, 2) ? { apiVersion: bytesOf(type, 1), kind: bytesOf(type, 2), fields } : undefined;
}

// ---- lines ----

const isPlainText = (bytes) => !/[\x00-\x1f]/.test(bytes) && toText(bytes) !== undefined;

function addText(lines, path, bytes) {
  const parts = toText(bytes) === undefined ? [bytes] : bytes.split("\n", LINES_MAX);
  if (parts.length === 1) lines.push(`${path}: ${readable(bytes)}`);
  else lines.push(`${path}: |`, ...parts.map((part) => `  ${readable(part)}`));
}

// An empty message can matter: in a NetworkPolicy, an empty rule allows everything.
function addEmpty(lines, path, type) {
  if (typeof type === "object") lines.push(`${path}: {}`);
  else if (lines.hasBlanks || path.endsWith("]")) lines.push(path + BLANK);
}

function addField(lines, path, value, type, depth) {
  if (value === "") {
    addEmpty(lines, path, type);
    return;
  }
  if (typeof value === "bigint") {
    lines.push(`${path}: ${BigInt.asIntN(64, value)}`);
    return;
  }
  // Without a type, a string and a message can be told apart only by their content.
  const isMessage = type !== TEXT && depth < DEPTH_MAX && (type || !isPlainText(value));
  const fields = isMessage ? parse(value) : undefined;
  const time = type === TIME && new Date(Number(valueOf(fields, 1)) * 1000).toJSON();
  const entry = (type === MAP || type === SECRET_MAP) && `${path}[${readable(bytesOf(fields, 1))}]`;
  if (type === SECRET_MAP) lines.push(`${entry}: ${CONFIDENTIAL}${readable(bytesOf(fields, 2))}`);
  else if (!fields) addText(lines, path, value);
  else if (entry) addText(lines, entry, bytesOf(fields, 2));
  else if (time) lines.push(`${path}: ${time.replace(".000", "")}`);
  else addFields(lines, `${path}.`, fields, typeof type === "object" ? type : {}, depth + 1);
}

function addFields(lines, prefix, fields, names, depth) {
  const counts = new Map();
  for (const { number, value } of fields) {
    if (lines.length > LINES_MAX) return;
    const [name, type] = [names[number] ?? String(number)].flat();
    const index = counts.get(number) ?? 0;
    counts.set(number, index + 1);
    if (type === OMITTED) continue;
    const isIndexed = name.endsWith("[]") || (index > 0 && type !== MAP && type !== SECRET_MAP);
    addField(lines, prefix + name.replace("[]", "") + (isIndexed ? `[${index}]` : ""), value, type, depth);
  }
}

export const isObject = (value) => unwrap(value) !== undefined;

// Returns an object's fields, one per line. Pass the lines through `conceal` or `disclose` to display them.
// `hasBlanks` adds the empty fields, which are of interest only in a diff, and only if they have changed.
export function objectLines(value, hasBlanks = false) {
  const { apiVersion, kind, fields } = unwrap(value);
  const lines = Object.assign([`apiVersion: ${readable(apiVersion)}`, `kind: ${readable(kind)}`], { hasBlanks });
  addFields(lines, "", fields, { 1: ["metadata", META], ...KINDS[`${apiVersion} ${kind}`] }, 0);
  if (lines.length > LINES_MAX) lines.splice(LINES_MAX, Infinity, `(only the first ${LINES_MAX} lines are shown)`);
  return lines.join("\n");
}

export const isBlank = (line) => line.endsWith(BLANK);

// ---- Secrets ----

// Returns undefined unless `value` is a Kubernetes object in JSON.
function jsonKind(value) {
  try {
    const { apiVersion, kind, metadata } = JSON.parse(value);
    return [apiVersion, kind, metadata.name].every((text) => typeof text === "string") ? kind : undefined;
  } catch {
    return undefined;
  }
}

// A value that cannot be decoded counts as a Secret if it looks like one, or if its key does, as in holdfastctl.
export function isSecret(key, value) {
  const kind = unwrap(value)?.kind ?? jsonKind(value);
  if (kind) return kind === "Secret";
  if (value === "" || value.startsWith("k8s:enc:")) return false;
  return key.includes("/secrets/") || (value.startsWith(MAGIC) ? value.slice(0, 32).includes("\x12\x06Secret")
    : /^\s*\{/.test(value) && isJsonSecret(value));
}

// Other objects mention the kind Secret in their references. An excerpt of sorted JSON may end before the kind.
function isJsonSecret(value) {
  try {
    return JSON.parse(value).kind === "Secret";
  } catch {
    return /"kind"\s*:\s*"Secret"|^\s*\{\s*"apiVersion"\s*:\s*"v1"(?!\s*,\s*"kind")/.test(value);
  }
}

// Returns the lines of a Secret in any encoding, with its contents marked as confidential.
export const secretLines = (value, hasBlanks) => (unwrap(value)?.apiVersion === "v1" ? objectLines(value, hasBlanks)
  : `kind: Secret\ncontents: ${CONFIDENTIAL}${readable(value)}`);

export const conceal = (lines) => lines.replace(/\0[^\n]*/g, "(hidden)");
export const disclose = (lines) => lines.replaceAll(CONFIDENTIAL, "");

// Describes any value in one line of about `length` characters, without the contents of a Secret.
export function summary(key, value, length) {
  const object = unwrap(value);
  if (!object) return isSecret(key, value) ? "Secret (hidden)" : readable(head(value, length));
  const meta = parse(bytesOf(object.fields, 1));
  return readable(`${object.kind} ${[bytesOf(meta, 3), bytesOf(meta, 1)].filter(Boolean).join("/")}`.slice(0, length));
}

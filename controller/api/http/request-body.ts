// Checks the bodies of the requests in src/api/protocol.ts.
// Guarantees: all returned fields have the forms that records need; unknown fields are refused.
import { isIp } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { maxCsrBytes } from '#pki/x509/csr.ts';
import {
  type AddressesRequest,
  type BackupKeysRequest,
  type CertificateRequest,
  type DebugReport,
  type DigestsRequest,
  mostTags,
  type ImageSourcesRequest,
  type InstanceSecretsRequest,
  type JoinRequest,
  type LoginRequest,
  mostImages,
  type PublicKeyRequest,
  type PushReport,
  type RefusalsReport,
  type RouteSecretRequest,
  type SecretsRequest,
  type VolumeReport,
} from '#api/protocol.ts';
import { arePeers } from '#api/agent-protocol.ts';
import { isObject } from '#model/core/json.ts';
import { largestSecretBytes } from '#model/secrets/secrets.ts';
import type { LogStream } from '#plan/logs/forwarding.ts';
import type { KeyRequest } from '#plan/secrets/master-keys.ts';
import { isWireguardKey } from '#model/network/wireguard.ts';

const longestImage = 512;
/** For names of images. */
export const imagesBytes = 2 * mostImages * longestImage;

type Fields = Record<string, unknown>;
type Check = (value: unknown) => boolean;

const text =
  (maxLength: number, pattern = /^\P{Cc}+$/u): Check =>
  (value) =>
    typeof value === 'string' && value.length <= maxLength && pattern.test(value);
const pem: Check = (value) => typeof value === 'string' && value.length <= 2 * maxCsrBytes;
const isBoolean: Check = (value) => typeof value === 'boolean';
const name = text(63, /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/);
const amount =
  (max: number): Check =>
  (value) =>
    Number.isSafeInteger(value) && Number(value) >= 0 && Number(value) <= max;

const joinFields: Record<keyof JoinRequest, Check> = {
  token: text(200, /^[\x21-\x7e]+$/),
  node_id: name,
  machine_id: text(64, /^[a-z0-9-]+$/),
  hostname: text(253),
  ip: (value) => typeof value === 'string' && isIp(value),
  capacity: (value) =>
    isObject(value) &&
    Object.entries(value).every(([field, found]) => capacityFields.has(field) && amount(2 ** 53 - 1)(found)),
  wireguard_key: isWireguardKey,
  csr_pem: pem,
};
const capacityFields = new Set(['cpu_millicores', 'memory_bytes']);

export function readJoinRequest(body: unknown): JoinRequest {
  return check(body, joinFields, ['machine_id', 'hostname', 'csr_pem']);
}

export function readCertificateRequest(body: unknown): CertificateRequest {
  return check(body, { service: name, csr_pem: pem, in_use_sha256: text(64, /^[0-9a-f]{64}$/) }, ['csr_pem']);
}

const debugFields: Record<keyof DebugReport, Check> = {
  user: text(256),
  service: name,
  instance_id: name,
  command: text(512),
};

export function readDebugReport(body: unknown): DebugReport {
  return check(body, debugFields);
}

export function readImages(body: unknown): string[] {
  const isImage = text(longestImage);
  const isGood: Check = (value) => Array.isArray(value) && value.length <= mostImages && value.every(isImage);
  return check(body, { images: isGood })['images'] as string[];
}

const volumeFields: Record<keyof VolumeReport, Check> = {
  user: text(256),
  volume: text(255, /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/),
};

export function readVolumeReport(body: unknown): VolumeReport {
  return check(body, volumeFields);
}

const pushFields: Record<keyof PushReport, Check> = {
  user: text(256),
  image: text(71, /^sha256:[0-9a-f]{64}$/),
  name: text(256),
};

export function readPushReport(body: unknown): PushReport {
  return check(body, pushFields);
}

const logLabels = new Set(['stack', 'service', 'instance', 'program']);
const [isLabel, isNanoseconds] = [text(100, /^[\w.-]+$/), text(19, /^\d+$/)];
const isLogLine: Check = (value) =>
  Array.isArray(value) && value.length === 2 && isNanoseconds(value[0]) && typeof value[1] === 'string';
const streamFields: Record<keyof LogStream, Check> = {
  stream: (value) =>
    isObject(value) && Object.entries(value).every(([label, one]) => logLabels.has(label) && isLabel(one)),
  values: (value) => Array.isArray(value) && value.every(isLogLine),
};

export function readLogBatch(body: unknown): LogStream[] {
  return check<{ streams: unknown[] }>(body, { streams: Array.isArray }).streams.map((one) => check(one, streamFields));
}

export function readImageSourcesRequest(body: unknown): ImageSourcesRequest {
  return check(body, { image: pushFields.image, receiver: text(63) });
}

export function readAddressesRequest(body: unknown): AddressesRequest {
  return check(body, { peers: arePeers });
}

export function readInstanceSecretsRequest(body: unknown): InstanceSecretsRequest {
  return check(body, { service: name, instance_id: name });
}

export function readLoginRequest(body: unknown): LoginRequest {
  const user = Object.hasOwn(Object(body), 'order_id') ? 'order_id' : 'instance_id';
  const fields = Object.hasOwn(Object(body), 'stack') ? { stack: name } : { service: name, [user]: name };
  return check(body, { ...fields, registry: text(longestImage) });
}

export function readBackupKeysRequest(body: unknown): BackupKeysRequest {
  return check(body, { order_id: name });
}

const secretFields: Record<keyof SecretsRequest, Check> = {
  action: text(16, /^(version|fingerprints|create|set|stage|read|delete|root|test)$/),
  scope: text(63, /^(_|_cluster|[a-z0-9]([a-z0-9-]*[a-z0-9])?)$/),
  name: text(300, /^\w[\w.:-]*$/),
  value: text(4 * Math.ceil(largestSecretBytes / 3), /^[A-Za-z0-9+/]*={0,2}$/),
  is_encrypted: isBoolean,
  by_deployer: isBoolean,
  version: text(16, /^[0-9a-f]{16}$/),
};

const isTag: Check = (value) => isObject(value) && name(value['service']) && text(longestImage)(value['image']);

const digestsFields: Record<keyof DigestsRequest, Check> = {
  action: text(16),
  stack: name,
  tags: (value) => Array.isArray(value) && value.length <= mostTags && value.every(isTag),
};

export function readSecretsRequest(body: unknown): SecretsRequest | PublicKeyRequest | DigestsRequest {
  const fields = isObject(body) ? body : {};
  if (fields['action'] === 'public-key') return { action: 'public-key' };
  if (fields['action'] === 'digests') return check<DigestsRequest>(body, digestsFields);
  const needsValue = !['read', 'delete', 'root', 'test'].includes(String(fields['action']));
  return check(body, secretFields, ['action', 'scope', 'name', ...(needsValue ? ['value'] : [])]);
}

export function readRouteSecretRequest(body: unknown): RouteSecretRequest {
  const fields = isObject(body) ? body : {};
  const { name: secret, scope, version } = secretFields;
  const checks = 'host' in fields ? { host: text(253), csr_pem: pem } : { scope, name: secret, version };
  return check(body, checks);
}

const keyFields: Record<keyof KeyRequest, Check> = {
  action: text(16, /^(split|rotate|replace-own|unseal)$/),
  shares: (value) => Array.isArray(value) && value.length <= 16 && value.every(text(128)),
  to_disk: isBoolean,
  is_lost: isBoolean,
};

export function readKeyRequest(body: unknown): KeyRequest {
  return check(body, keyFields, ['action']);
}

export function readKeyId(body: unknown): string {
  return check(body, { id: text(16, /^[0-9a-f]{16}$/) })['id'] as string;
}

const refusalFields = { service: name, peer: text(300), reason: text(64, /^[A-Za-z0-9_]+$/), count: amount(1e12) };

export function readRefusals(body: unknown): RefusalsReport['refusals'] {
  const { refusals } = check(body, { refusals: (value) => Array.isArray(value) && value.length <= 200 });
  return (refusals as unknown[]).map((one) => {
    if (!isObject(one)) throw new PhotonError('invalid_argument', 'every entry of refusals must be an object');
    return check(one, refusalFields, ['service', 'reason', 'count']);
  });
}

export function parseBody(body: Buffer): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
  } catch {
    throw new PhotonError('invalid_argument', 'the body is not JSON');
  }
}

/**
 * Returns the body as the type that `checks` describe. By default all fields are required. Throws `invalid_argument`.
 */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- The one cast of a checked body is here, not in each caller.
function check<T = Fields>(
  fields: unknown,
  checks: Readonly<Record<string, Check>>,
  required = Object.keys(checks),
): T {
  if (!isObject(fields)) throw new PhotonError('invalid_argument', 'the body is not a JSON object');
  const known = Object.keys(checks);
  if (!Object.keys(fields).every((field) => known.includes(field)))
    throw new PhotonError('invalid_argument', `the body has unknown fields; allowed: ${known.join(', ')}`);
  for (const [field, isGood] of Object.entries(checks)) {
    if (fields[field] === undefined ? required.includes(field) : !isGood(fields[field])) {
      throw new PhotonError('invalid_argument', `${field} is ${fields[field] === undefined ? 'missing' : 'invalid'}`, {
        ...(isGood === name && { next: 'Use up to 63 lower-case letters and digits, with inner dots and dashes' }),
      });
    }
  }
  return fields as T;
}

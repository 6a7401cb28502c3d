// The JSON schemas of schemas/ and the validators that ajv generated from them.
// Guarantees: returns all errors of ajv, with their schemas; unknown fields are listed separately from other errors.
import type { ErrorObject, ValidateFunction } from 'ajv';
import apiRequest from '#schemas/api-request.json' with { type: 'json' };
import alertChannel from '#schemas/alert-channel.json' with { type: 'json' };
import alertState from '#schemas/alert-state.json' with { type: 'json' };
import assignment from '#schemas/assignment.json' with { type: 'json' };
import auditHead from '#schemas/audit-head.json' with { type: 'json' };
import auditRecord from '#schemas/audit-record.json' with { type: 'json' };
import backup from '#schemas/backup.json' with { type: 'json' };
import backupRequest from '#schemas/backup-request.json' with { type: 'json' };
import backupTarget from '#schemas/backup-target.json' with { type: 'json' };
import ca from '#schemas/ca.json' with { type: 'json' };
import callTarget from '#schemas/call-target.json' with { type: 'json' };
import certificateBinding from '#schemas/certificate-binding.json' with { type: 'json' };
import clientCertificate from '#schemas/client-certificate.json' with { type: 'json' };
import clusterMeta from '#schemas/cluster-meta.json' with { type: 'json' };
import common from '#schemas/common.json' with { type: 'json' };
import controller from '#schemas/controller.json' with { type: 'json' };
import credential from '#schemas/credential.json' with { type: 'json' };
import event from '#schemas/event.json' with { type: 'json' };
import grant from '#schemas/grant.json' with { type: 'json' };
import quota from '#schemas/quota.json' with { type: 'json' };
import ingressTable from '#schemas/ingress-table.json' with { type: 'json' };
import instanceReport from '#schemas/instance-report.json' with { type: 'json' };
import issuedCertificate from '#schemas/issued-certificate.json' with { type: 'json' };
import jobOutput from '#schemas/job-output.json' with { type: 'json' };
import jobRun from '#schemas/job-run.json' with { type: 'json' };
import joinToken from '#schemas/join-token.json' with { type: 'json' };
import liveness from '#schemas/liveness.json' with { type: 'json' };
import move from '#schemas/move.json' with { type: 'json' };
import mtlsPolicy from '#schemas/mtls-policy.json' with { type: 'json' };
import node from '#schemas/node.json' with { type: 'json' };
import nodeReport from '#schemas/node-report.json' with { type: 'json' };
import oidc from '#schemas/oidc.json' with { type: 'json' };
import revokedCertificate from '#schemas/revoked-certificate.json' with { type: 'json' };
import masterKeys from '#schemas/master-keys.json' with { type: 'json' };
import runSpec from '#schemas/run-spec.json' with { type: 'json' };
import secret from '#schemas/secret.json' with { type: 'json' };
import secretValue from '#schemas/secret-value.json' with { type: 'json' };
import seenCalls from '#schemas/seen-calls.json' with { type: 'json' };
import serviceAddress from '#schemas/service-address.json' with { type: 'json' };
import serviceInstance from '#schemas/service-instance.json' with { type: 'json' };
import serviceRevision from '#schemas/service-revision.json' with { type: 'json' };
import serviceStatus from '#schemas/service-status.json' with { type: 'json' };
import service from '#schemas/service.json' with { type: 'json' };
import peer from '#schemas/peer.json' with { type: 'json' };
import rebalance from '#schemas/rebalance.json' with { type: 'json' };
import reboot from '#schemas/reboot.json' with { type: 'json' };
import databaseChange from '#schemas/database-change.json' with { type: 'json' };
import storeHistory from '#schemas/store-history.json' with { type: 'json' };
import tlsReport from '#schemas/tls-report.json' with { type: 'json' };
import volume from '#schemas/volume.json' with { type: 'json' };
import volumeOrder from '#schemas/volume-order.json' with { type: 'json' };
import orderReport from '#schemas/order-report.json' with { type: 'json' };
import waitingMachine from '#schemas/waiting-machine.json' with { type: 'json' };
import { type Kind, kinds } from '#model/core/kinds.ts';
import * as validators from './validators.ts';

/** The keywords of JSON Schema that this code reads. */
export interface Schema {
  $ref?: string;
  title?: string;
  description?: string;
  type?: string;
  properties?: Record<string, Schema>;
  additionalProperties?: boolean | Schema;
  propertyNames?: Schema;
  items?: Schema;
  required?: string[];
  enum?: unknown[];
  pattern?: string;
  format?: string;
  minimum?: number;
  maximum?: number;
  minLength?: number;
  maxLength?: number;
  maxItems?: number;
  minItems?: number;
  maxProperties?: number;
  default?: unknown;
  examples?: unknown[];
  $defs?: Record<string, Schema>;
}

type SchemaFile = (typeof kinds)[Kind]['schema'];

const files: Record<SchemaFile, unknown> = {
  assignment,
  'audit-head': auditHead,
  'audit-record': auditRecord,
  ca,
  'certificate-binding': certificateBinding,
  'client-certificate': clientCertificate,
  'cluster-meta': clusterMeta,
  controller,
  credential,
  oidc,
  event,
  'ingress-table': ingressTable,
  'instance-report': instanceReport,
  'issued-certificate': issuedCertificate,
  'job-output': jobOutput,
  'job-run': jobRun,
  'join-token': joinToken,
  liveness,
  move,
  'mtls-policy': mtlsPolicy,
  node,
  'node-report': nodeReport,
  'revoked-certificate': revokedCertificate,
  secret,
  'secret-value': secretValue,
  'api-request': apiRequest,
  'master-keys': masterKeys,
  backup,
  'backup-request': backupRequest,
  'backup-target': backupTarget,
  'alert-channel': alertChannel,
  'alert-state': alertState,
  'seen-calls': seenCalls,
  'call-target': callTarget,
  'run-spec': runSpec,
  'tls-report': tlsReport,
  'volume-order': volumeOrder,
  'order-report': orderReport,
  'service-address': serviceAddress,
  'service-instance': serviceInstance,
  'service-revision': serviceRevision,
  'service-status': serviceStatus,
  service,
  peer,
  rebalance,
  reboot,
  'database-change': databaseChange,
  'store-history': storeHistory,
  volume,
  grant,
  quota,
  'waiting-machine': waitingMachine,
};

/** Returns the schema of a kind. */
export function schemaOf(kind: Kind): Schema {
  return files[kinds[kind].schema] as Schema;
}

const shared = common as unknown as Schema;

/** Returns the schemas of all records and their shared parts, changed to allow unknown fields, which a stored record may have. */
export function openSchemas(): (Schema & { $id: string; $schema: string })[] {
  const text = JSON.stringify([shared, ...Object.values(files)]);
  return JSON.parse(text, (name, value: unknown) => (name === 'additionalProperties' && value === false ? undefined : value));
}

/** Resolves the `$ref` of a schema, if it has one. Keywords next to the `$ref` take precedence. */
export function resolveSchema(schema: Schema): Schema {
  if (!schema.$ref) return schema;
  const target = shared.$defs?.[schema.$ref.slice(schema.$ref.lastIndexOf('/') + 1)];
  const { $ref: _ref, ...siblings } = schema;
  return target ? { ...resolveSchema(target), ...siblings } : siblings;
}

const byName: Readonly<Record<string, ValidateFunction>> = validators;

/** Validates a value against the schema of its kind. Returns unknown fields separately from other errors. */
export function checkSchema(kind: Kind, value: unknown): { faults: ErrorObject[]; unknown: ErrorObject[] } {
  // Validators have the name of the schema file, with underscores because JavaScript names have no dashes.
  const validator = byName[kinds[kind].schema.replaceAll('-', '_')];
  if (!validator) throw new TypeError(`no validator was generated for ${kind}`);
  if (validator(value)) return { faults: [], unknown: [] };
  const faults: ErrorObject[] = [];
  const unknown: ErrorObject[] = [];
  for (const error of validator.errors ?? []) (error.keyword === 'additionalProperties' ? unknown : faults).push(error);
  return { faults, unknown };
}

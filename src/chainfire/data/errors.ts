// The errors of requests, with etcd's codes and texts: clients match them.

import { maxKeyBytes } from './records.ts';

/** gRPC's status codes. */
export const codes = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const;

export class StatusError extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

const known = {
  empty_key: [codes.invalidArgument, 'key is not provided'],
  key_not_found: [codes.invalidArgument, 'key not found'],
  value_provided: [codes.invalidArgument, 'value is provided'],
  lease_provided: [codes.invalidArgument, 'lease is provided'],
  too_many_ops: [codes.invalidArgument, 'too many operations in txn request'],
  too_many_compared: [codes.invalidArgument, 'too many keys in the comparisons of a txn request'],
  duplicate_key: [codes.invalidArgument, 'duplicate key given in txn request'],
  key_too_long: [codes.invalidArgument, `key is too long: photoncloud-chainfire takes up to ${maxKeyBytes} bytes`],
  too_large: [codes.invalidArgument, 'request is too large'],
  invalid_sort: [codes.invalidArgument, 'invalid sort option'],
  compacted: [codes.outOfRange, 'mvcc: required revision has been compacted'],
  future_revision: [codes.outOfRange, 'mvcc: required revision is a future revision'],
  no_space: [codes.resourceExhausted, 'mvcc: database space exceeded'],
  share_used_up: [codes.resourceExhausted, 'mvcc: database space exceeded: this node has used up its share'],
  rest_reserved: [
    codes.resourceExhausted,
    'mvcc: database space exceeded: the rest is reserved for controllers and operators',
  ],
  too_many_requests: [codes.resourceExhausted, 'too many requests'],
  too_many_watches: [codes.resourceExhausted, 'too many watches'],
  too_many_leases: [codes.resourceExhausted, 'too many leases'],
  stopped: [codes.unavailable, 'server stopped'],
  lease_not_found: [codes.notFound, 'requested lease not found'],
  lease_exists: [codes.failedPrecondition, 'lease already exists'],
  lease_too_long: [codes.outOfRange, 'too large lease TTL'],
  permission_denied: [codes.permissionDenied, 'permission denied'],
  invalid_token: [codes.unauthenticated, 'invalid auth token'],
  auth_failed: [codes.invalidArgument, 'authentication failed, invalid user ID or password'],
  auth_not_enabled: [codes.failedPrecondition, 'authentication is not enabled'],
  invalid_auth_management: [codes.invalidArgument, 'invalid auth management'],
  no_root_user: [codes.failedPrecondition, 'root user does not exist'],
  no_root_role: [codes.failedPrecondition, 'root user does not have root role'],
  user_empty: [codes.invalidArgument, 'user name is empty'],
  user_exists: [codes.failedPrecondition, 'user name already exists'],
  user_not_found: [codes.failedPrecondition, 'user name not found'],
  role_empty: [codes.invalidArgument, 'role name is empty'],
  role_exists: [codes.failedPrecondition, 'role name already exists'],
  role_not_found: [codes.failedPrecondition, 'role name not found'],
  role_not_granted: [codes.failedPrecondition, 'role is not granted to the user'],
  permission_not_granted: [codes.failedPrecondition, 'permission is not granted to the role'],
  permission_not_given: [codes.invalidArgument, 'permission not given'],
} as const satisfies Record<string, readonly [number, string]>;

export function refused(what: keyof typeof known): StatusError {
  const [code, message] = known[what];
  return new StatusError(code, `etcdserver: ${message}`);
}

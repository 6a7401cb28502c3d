// Turns errors of etcd and gRPC into PhotonErrors.
// Guarantees: every failed call gets a code that shows the caller what to do.
import {
  EtcdAuthenticationFailedError,
  EtcdInvalidAuthTokenError,
  EtcdLeaseInvalidError,
  EtcdPermissionDeniedError,
  EtcdRoleNotFoundError,
  EtcdUserNotFoundError,
  GRPCDeadlineExceededError,
  GRPCFailedPreconditionError,
  GRPCInvalidArgumentError,
  GRPCNotImplementedError,
  GRPCOutOfRangeError,
  GRPCResourceExhastedError,
  GRPCUnauthenticatedError,
  GRPCUnknownError,
} from 'etcd3';
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { nextStep } from '#model/explain/advice.ts';

interface Rule {
  kind: new (message: string) => Error;
  /** etcd's own text (api/v3rpc/rpctypes/error.go), if the error class is not specific enough. */
  text?: RegExp;
  code: ErrorCode;
  message: string;
  expected?: string;
  next?: string | Advice;
}

const accessAdvice =
  'Check the user, its password or certificate, and its roles (`etcdctl user get`, `etcdctl role get`)';

/** The first match counts. */
const rules: readonly Rule[] = [
  {
    kind: GRPCResourceExhastedError,
    text: /used up its share/,
    code: 'store_full',
    message: 'the store refuses more data of this node',
    next: advise`Run ${commandFor('diagnoseCluster', { topics: ['store'] })}`,
  },
  {
    kind: GRPCResourceExhastedError,
    text: /space exceeded/,
    code: 'store_full',
    message: 'the store is out of space and refuses writes',
    next: nextStep('store_full'),
  },
  {
    kind: GRPCResourceExhastedError,
    text: /larger than max/,
    code: 'too_large',
    message: "etcd's response is larger than this program accepts",
  },
  { kind: GRPCResourceExhastedError, code: 'store_timeout', message: 'etcd is overloaded and refused the request' },
  {
    kind: GRPCInvalidArgumentError,
    text: /too large|too many operations/,
    code: 'too_large',
    message: 'the request is larger than etcd accepts',
  },
  {
    kind: GRPCInvalidArgumentError,
    text: /user name is empty/,
    code: 'store_denied',
    message: 'etcd requires a user, but none is configured',
    next: accessAdvice,
  },
  {
    kind: GRPCInvalidArgumentError,
    text: /revision of auth store is old/,
    code: 'store_timeout',
    message: 'permissions in etcd changed during the request',
  },
  { kind: GRPCInvalidArgumentError, code: 'invalid_argument', message: 'etcd refused the request' },
  {
    kind: GRPCFailedPreconditionError,
    text: /authentication is not enabled/,
    code: 'store_denied',
    message: 'a user is configured, but authentication is off in etcd',
    next: 'Remove the user from the configuration, or enable authentication in etcd',
  },
  {
    kind: GRPCOutOfRangeError,
    text: /future revision/,
    code: 'store_foreign',
    message: 'etcd is at a lower revision than the requested one',
  },
  { kind: GRPCOutOfRangeError, code: 'store_compacted', message: 'etcd has compacted the requested revision' },
  { kind: EtcdLeaseInvalidError, code: 'lease_lost', message: 'the lease has expired or was revoked' },
  { kind: EtcdPermissionDeniedError, code: 'store_denied', message: 'etcd denied permission', next: accessAdvice },
  // The error of calls about members instead of keys.
  {
    kind: GRPCUnknownError,
    text: /permission denied/,
    code: 'store_denied',
    message: 'etcd denied permission',
    next: accessAdvice,
  },
  {
    kind: EtcdAuthenticationFailedError,
    code: 'store_denied',
    message: 'etcd refused the user or the password',
    next: accessAdvice,
  },
  { kind: EtcdInvalidAuthTokenError, code: 'store_timeout', message: 'the session with etcd expired and is renewed' },
  { kind: EtcdUserNotFoundError, code: 'store_denied', message: 'the user does not exist in etcd', next: accessAdvice },
  { kind: EtcdRoleNotFoundError, code: 'store_denied', message: 'the role does not exist in etcd', next: accessAdvice },
  { kind: GRPCUnauthenticatedError, code: 'store_denied', message: 'etcd refused the credentials', next: accessAdvice },
  { kind: GRPCDeadlineExceededError, code: 'store_timeout', message: 'etcd did not respond in time' },
  {
    kind: GRPCNotImplementedError,
    code: 'unsupported',
    message: 'the store does not support this call',
    expected: 'etcd 3.4 or newer',
    next: 'Check that the endpoint belongs to etcd',
  },
];

/** Advice for failed connections. The first match counts. */
const connectionAdvice: readonly [text: RegExp, next: string | Advice][] = [
  [
    /altname|does not match certificate/i,
    "Use a name or address from etcd's certificate, or issue a certificate for this one",
  ],
  [/certificate (has expired|is not yet valid)/i, "Renew etcd's certificate, or correct this machine's clock"],
  [
    /unable to (verify|get (local )?issuer)|self-signed|self signed|unknown issuer/i,
    "etcd's certificate was not issued by the CA in ca_file: configure the CA that issued it. Without ca_file, only the system's CAs are trusted",
  ],
  [
    /alert/i,
    'etcd refuses the client certificate, or requires one: check cert_file and key_file, and that etcd trusts their CA',
  ],
  [
    /certificate|TLS|SSL|handshake/i,
    'Check the scheme of the endpoint (http or https), ca_file, cert_file and key_file',
  ],
  [/Name resolution/i, 'Check the name in the endpoint, and that this machine can resolve it'],
];

/** Returns gRPC's message, without the internals of gRPC, Node.js and OpenSSL. */
function withoutInternals(text: string): string {
  return text
    .replace(/^(\w+: )?\d+ [A-Z_]+: /, '')
    .replace(/^No connection established\. Last error: /, '')
    .replace(/^(Error: )+/, '')
    .replace(/\.? ?Resolution note: *$/, '')
    .replace(/; if the root CA is installed locally, try running Node\.js with --use-system-ca/, '')
    .replace(/[0-9A-F]{1,16}:error:[0-9A-F]+:[^:]*:[^:]*:([^:]*):\S{1,300}:\d+:[^(\n]*/g, '$1')
    .replace(/^null$/, 'connection failed')
    .replace(/ ?\(\d{4}-\d\d-\d\dT[^()]*\)/, '')
    .trim();
}

/**
 * Converts an error of etcd. `what` names the call, `where` the key or the endpoint; errors of the connection name
 * `endpoint`.
 */
export function storeError(thrown: unknown, what: string, where: string, endpoint?: string): PhotonError {
  if (thrown instanceof PhotonError) return thrown;
  const text = asPhotonError(thrown).message;
  const rule = rules.find((rule) => thrown instanceof rule.kind && (rule.text?.test(text) ?? true));
  const detail = withoutInternals(text);
  if (rule) {
    return new PhotonError(rule.code, `${what}: ${rule.message} (${detail})`, {
      where: rule.kind === GRPCDeadlineExceededError ? (endpoint ?? where) : where,
      cause: thrown,
      expected: rule.expected,
      next: rule.next,
    });
  }
  const next = connectionAdvice.find(([pattern]) => pattern.test(detail))?.[1];
  return new PhotonError('store_unreachable', `${what}: could not reach the store (${detail})`, {
    where: endpoint ?? where,
    cause: thrown,
    next:
      next ??
      advise`Check that the store runs there (the unit photoncloud-chainfire or etcd, or ${commandFor('dev')}), and that host, port and scheme (http or https) are right`,
  });
}

/** Checks whether a retry, perhaps on another endpoint, may succeed. */
export function isTransient(error: PhotonError): boolean {
  return error.code === 'store_unreachable' || error.code === 'store_timeout';
}

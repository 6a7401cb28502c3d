// Errors between a caller and its mesh agent. The mesh agent answers with the status and the code (header
// `x-photoncloud-error`); the client turns the code into a PhotonError.
import type { ErrorCode } from '#model/core/errors.ts';

export const errorHeader = 'x-photoncloud-error';

interface MeshFailure {
  /** HTTP status of the response. */
  status: number;
  /** `grpc-status` for gRPC callers (https://grpc.io/docs/guides/status-codes/). */
  grpc: number;
  /** Error code that the client throws. */
  error: ErrorCode;
}

const permissionDenied = 7;
const internal = 13;
const unavailable = 14;

export const meshFailures = {
  bad_request: { status: 400, grpc: internal, error: 'invalid_argument' },
  head_too_large: { status: 431, grpc: internal, error: 'invalid_argument' },
  peer_refused: { status: 403, grpc: permissionDenied, error: 'mesh_denied' },
  policy_refused: { status: 403, grpc: permissionDenied, error: 'mesh_denied' },
  access_denied: { status: 403, grpc: permissionDenied, error: 'mesh_denied' },
  unknown_service: { status: 404, grpc: unavailable, error: 'mesh_unknown_service' },
  no_port: { status: 404, grpc: unavailable, error: 'mesh_unknown_service' },
  app_unreachable: { status: 502, grpc: unavailable, error: 'mesh_upstream_failed' },
  connect_failed: { status: 502, grpc: unavailable, error: 'mesh_upstream_failed' },
  identity_mismatch: { status: 502, grpc: unavailable, error: 'mesh_upstream_failed' },
  no_identity: { status: 502, grpc: unavailable, error: 'mesh_upstream_failed' },
  upstream_failed: { status: 502, grpc: unavailable, error: 'mesh_upstream_failed' },
  discovery_unavailable: { status: 503, grpc: unavailable, error: 'mesh_no_endpoint' },
  no_endpoint: { status: 503, grpc: unavailable, error: 'mesh_no_endpoint' },
  overloaded: { status: 503, grpc: unavailable, error: 'mesh_no_endpoint' },
  timeout: { status: 504, grpc: unavailable, error: 'timeout' },
} as const satisfies Record<string, MeshFailure>;

export type MeshFailureCode = keyof typeof meshFailures;

/** Returns the entry of a code that arrived over the network. */
export function meshFailureOf(code: string): MeshFailure | undefined {
  return Object.hasOwn(meshFailures, code) ? meshFailures[code as MeshFailureCode] : undefined;
}

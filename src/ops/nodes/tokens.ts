// Manages the tokens that let new machines join.
import { type Advice, advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { JoinToken } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import { type Changed, readValid, validated } from '#ops/store/change.ts';
import type { OpContext } from '#ops/core/context.ts';
import {
  findJoinTarget,
  grantFields,
  type NewNodeOptions,
  readClaimedNode,
  refuseIgnoredOptions,
} from '#ops/certificates/join-target.ts';
import { idOf } from '#ops/store/kinds.ts';
import { maxDurationMs } from '#model/core/duration.ts';

/** What a new token allows. */
export interface TokenOptions extends NewNodeOptions {
  /** How long the token is valid. */
  ttlMs: number;
  /** How many machines can join with it. */
  uses: number;
}

/** A new token. Only this result has its secret. */
export interface CreatedToken extends WithActions {
  token_id: string;
  /** `ID.SECRET`. The store has only a hash of the secret. */
  token: string;
  /** `https://HOST:PORT` of the controllers that accept it. */
  controllers: string[];
  /** `sha256:HEX` of the root that the new machine must trust. */
  ca_fingerprint: string;
  expires_at: string;
  /** The command to run on the new machine. */
  command: string;
  warnings?: string[];
}

/** Creates a join token. Throws `invalid_argument`, and as `findJoinTarget`. @role operator, changes, secret */
export async function createToken(context: OpContext, options: TokenOptions): Promise<CreatedToken> {
  const { clusterId, clock, operator, random } = context;
  const { node, replace = false, ttlMs, uses } = options;
  if (!(ttlMs >= 0 && ttlMs <= maxDurationMs))
    throw new PhotonError('invalid_argument', `a token can't be valid for ${ttlMs} ms`, {
      where: '--ttl',
      expected: 'at most 365d',
    });
  if (node === undefined ? replace : uses > 1) {
    throw new PhotonError(
      'invalid_argument',
      node === undefined ? '--replace needs the id of a node' : '--node allows only one machine',
      {
        expected: node === undefined ? '--node ID' : '--uses 1, or no --uses',
      },
    );
  }
  const { controllers, caFingerprint } = await findJoinTarget(context);
  const id = random.hex(5);
  const secret = Buffer.from(random.hex(32), 'hex').toString('base64url');
  const record = validated('join-token', {
    token_id: id,
    hash_sha256: sha256Hex(secret),
    created_at: timestamp(clock.now()),
    created_by: operator,
    expires_at: timestamp(clock.now() + ttlMs),
    ...(uses !== 1 && { uses }),
    ...(node !== undefined && { node_id: node }),
    ...grantFields(options),
  });
  if (node !== undefined) await refuseIgnoredOptions(context, node, options);
  const warnings = node === undefined ? [] : await warningsAbout(context, node, replace);
  const write = { key: keyOf(clusterId, 'join-token', id), value: encodeRecord(record), expect: 0 };
  await commitAudited(context, { writes: [write] }, [{ action: 'token_created', subject: `token/${id}` }]);
  const token = `${id}.${secret}`;
  const command = `photoncloud-agent join ${controllers[0]} --token ${token} --ca-fingerprint sha256:${caFingerprint}`;
  return {
    token_id: id,
    token,
    controllers,
    ca_fingerprint: `sha256:${caFingerprint}`,
    expires_at: record.expires_at,
    command,
    ...(warnings.length > 0 && warningFields(warnings)),
  };
}

/** Returns warnings if the id is in use. That is no error, because the token may be for later. */
async function warningsAbout(context: OpContext, node: string, replace: boolean): Promise<(string | Advice)[]> {
  const { alive, certified } = await readClaimedNode(context, node);
  const warnings: (string | Advice)[] = [];
  if (alive && (certified || !replace))
    warnings.push(`the agent of node/${node} is running: no other machine can join under this id until it has stopped`);
  if (certified && !replace)
    warnings.push(
      advise`a machine has joined as node/${node}: another one can replace it only with --replace, or after ${commandFor('deleteNode', { node })}`,
    );
  return warnings;
}

/**
 * Revokes the token with this id, so that no more machines can join with it. Throws `invalid_argument`, `not_found` and
 * `invalid_record`.
 * @role operator, changes
 */
export async function revokeToken(context: OpContext, { token }: { token: string }): Promise<Changed> {
  const { clock } = context;
  const id = idOf('join-token', token);
  return retryOnConflict(async () => {
    const { key, modRevision, record } = await readValid(context, 'join-token', [id]);
    if (record.revoked_at !== undefined) return { kind: 'join-token', id, changed: false, mod_revision: modRevision };
    const revoked: JoinToken = { ...record, revoked_at: timestamp(clock.now()) };
    const write = { key, value: encodeRecord(revoked), expect: modRevision };
    const act = { action: 'token_revoked', subject: `token/${id}` };
    return {
      kind: 'join-token',
      id,
      changed: true,
      mod_revision: await commitAudited(context, { writes: [write] }, [act]),
    };
  });
}

// node token create|revoke: manages the tokens that let new machines join.
import { encodeRecord } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import { sha256Hex } from '#model/digest.ts';
import type { JoinToken } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
import { commitAudited, retryOnConflict } from '#ops/audit/commit.ts';
import { readValid } from '#ops/records/change.ts';
import { printChange } from '#cli/output/result.ts';
import type { Context } from '#cli/context.ts';
import { age } from '#model/duration.ts';
import { findJoinTarget, type NewNodeOptions, readClaimedNode, validated } from './join-target.ts';
import { renderData } from '#cli/output/result.ts';
import { count } from '#model/count.ts';

export interface TokenOptions extends NewNodeOptions {
  ttlMs: number;
  uses: number;
}

/** Prints the command to run on the new machine. Its secret is printed only this time, and never stored. */
export async function createToken(context: Context, options: TokenOptions): Promise<number> {
  const { clusterId, clock, operator, output, random, terminal } = context;
  const { node, roles, labels, replace, ttlMs, uses } = options;
  if (node === undefined ? replace : uses > 1) {
    throw new PhotonError('invalid_argument', node === undefined ? '--replace needs the id of a node' : '--node allows only one machine', {
      expected: node === undefined ? '--node ID' : '--uses 1, or no --uses',
    });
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
    ...(roles.length > 0 && { roles }),
    ...(Object.keys(labels).length > 0 && { labels }),
    ...(replace && { replace }),
  });
  if (node !== undefined) await warnOfExisting(context, node, replace);
  const write = { key: keyOf(clusterId, 'join-token', id), value: encodeRecord(record), expect: 0 };
  await commitAudited(context, { writes: [write] }, [{ action: 'token_created', subject: `token/${id}` }]);
  const token = `${id}.${secret}`;
  const command = `photoncloud-agent join ${controllers[0]} --token ${token} --ca-fingerprint sha256:${caFingerprint}`;
  if (output === 'json' || output === 'yaml') {
    const { expires_at } = record;
    terminal.out(renderData(output, { token_id: id, token, controllers, ca_fingerprint: `sha256:${caFingerprint}`, expires_at, command }));
    return exitCodes.done;
  }
  terminal.out(`${command}\n`);
  terminal.err(
    `Run this command on the new machine as root, within ${age(ttlMs)}. It works for ${count(uses, 'machine')} and is not shown again.\n`,
  );
  return exitCodes.done;
}

/** Only warns about an id in use, because the token may be for later. */
async function warnOfExisting(context: Context, node: string, replace: boolean): Promise<void> {
  const { alive, certified } = await readClaimedNode(context, node);
  const { err } = context.terminal;
  if (alive && (certified || !replace))
    err(`the agent of node/${node} is running: no other machine can join under this id until it has stopped\n`);
  if (certified && !replace)
    err(
      `a machine has joined as node/${node}: another one can replace it only with --replace, or after photoncloud-ctl node delete ${node}\n`,
    );
}

export async function revokeToken(context: Context, id: string): Promise<number> {
  const { clock } = context;
  const settled = await retryOnConflict(async () => {
    const { key, modRevision, record } = await readValid(context, 'join-token', [id]);
    if (record.revoked_at !== undefined) return { changed: false, modRevision };
    const revoked: JoinToken = { ...record, revoked_at: timestamp(clock.now()) };
    const write = { key, value: encodeRecord(revoked), expect: modRevision };
    const act = { action: 'token_revoked', subject: `token/${id}` };
    return { changed: true, modRevision: await commitAudited(context, { writes: [write] }, [act]) };
  });
  printChange(
    context,
    { kind: 'join-token', id, changed: settled.changed, mod_revision: settled.modRevision },
    {
      done: 'revoked: no more machines can join with it',
      already: 'is revoked already',
    },
  );
  return exitCodes.done;
}

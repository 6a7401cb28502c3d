// Sets the receiver of all logs, and shows which nodes do not send. No operation returns its URL or login.
import { type Advice, advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import { isLocalHost } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { logReceiverSecret } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { changeRecord, hasSecret, readValid } from '#ops/store/change.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import { keyIdsOf } from '#plan/core/entries.ts';
import { forwardingProblemsOf, type LogReceiver, whySilent } from '#plan/logs/forwarding.ts';

export interface NewLogReceiver {
  /** Of Loki's push API, without a login. */
  url: string;
  /** For basic authentication. */
  user?: string | undefined;
  /** Without `user`, a bearer token. */
  password?: string | undefined;
  /** Loki's `X-Scope-OrgID`. */
  tenant?: string | undefined;
}

export interface LogForwardingStatus {
  /** Absent if logs are not forwarded. */
  receiver?: Omit<NonNullable<ClusterMeta['log_forwarding']>, 'version'>;
  /** Why lines of these nodes are missing or late. */
  problems: { node_id: string; message: string }[];
}

/**
 * Forwards logs from now on, after the receiver has accepted a test line. If it replaces a receiver, it gets the lines
 * that were not sent yet. `warnings` names the nodes that send nothing. Throws `invalid_argument`.
 * @role operator, changes, secret
 */
export async function enableLogForwarding(
  context: SecretsContext,
  input: NewLogReceiver,
): Promise<{ host: string; warnings: string[] } & WithActions> {
  const { password, tenant, user } = input;
  const url = URL.parse(input.url);
  if (
    !url ||
    !['https:', 'http:'].includes(url.protocol) ||
    url.username + url.password !== '' ||
    url.host.length > 300
  )
    throw new PhotonError('invalid_argument', 'the URL is invalid', {
      expected: 'one that starts with https:// or http://, without a login',
    });
  if (password === '' || (user !== undefined && password === undefined))
    throw new PhotonError('invalid_argument', 'the password is missing');
  const authorization =
    user === undefined ? `Bearer ${password}` : `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
  const headers = {
    ...(password !== undefined && { authorization }),
    ...(tenant !== undefined && { 'x-scope-orgid': tenant }),
  };
  if (!Object.values(headers).every((value) => /^[ -~]+$/.test(value)))
    throw new PhotonError('invalid_argument', 'the token or the tenant is invalid', {
      expected: 'printable ASCII characters',
    });
  await readValid(context, 'cluster', []);
  const silent = describeSilent(await readNodes(context));
  const value = Buffer.from(JSON.stringify({ url: url.href, headers } satisfies LogReceiver));
  const { version } = await withSecrets(context, (secrets) => secrets.put({ ...logReceiverSecret, value }));
  const { host } = url;
  await changeRecord(context, 'cluster', [], (meta) => ({
    ...meta,
    log_forwarding: { host, version, since: meta.log_forwarding?.since ?? timestamp(context.clock.now()) },
  }));
  const isPlain = url.protocol === 'http:' && !isLocalHost(url.hostname);
  const plain = isPlain
    ? [`the logs and any login reach ${host} unencrypted; outside a private network, use https://`]
    : [];
  return { host, ...warningFields([...plain, ...silent]) };
}

/**
 * Stops the forwarding of logs, and deletes the receiver's login. Lines that were not sent yet are never sent.
 * @role operator, changes
 */
export async function disableLogForwarding(context: SecretsContext): Promise<{ changed: boolean }> {
  const { changed } = await changeRecord(context, 'cluster', [], ({ log_forwarding: _setting, ...meta }) => meta);
  if (await hasSecret(context, logReceiverSecret))
    await withSecrets(context, (secrets) => secrets.delete(logReceiverSecret));
  return { changed };
}

/** Returns the receiver of logs, and the nodes whose lines do not reach it. @role viewer */
export async function logForwardingStatus(context: OpContext): Promise<LogForwardingStatus> {
  const setting = (await readValid(context, 'cluster', [])).record.log_forwarding;
  if (!setting) return { problems: [] };
  const problems = (await readNodes(context)).flatMap(({ isAlive, node }) =>
    forwardingProblemsOf(node, isAlive).map((message) => ({ node_id: node.node_id, message })),
  );
  return { receiver: { host: setting.host, since: setting.since }, problems };
}

async function readNodes(context: OpContext): Promise<{ node: Node; isAlive: boolean }[]> {
  const [nodes, leases] = await Promise.all([readRecords(context, 'node'), listKind(context, 'liveness')]);
  const alive = new Set(leases.flatMap(keyIdsOf));
  return nodes.map((node) => ({ node, isAlive: alive.has(node.node_id) }));
}

const maxNamed = 10;

/** Returns a warning for each of the first nodes that send nothing. */
function describeSilent(nodes: readonly { node: Node; isAlive: boolean }[]): (string | Advice)[] {
  const all = nodes.flatMap(({ isAlive, node }) => {
    const why = whySilent(node, isAlive);
    return why === undefined ? [] : `${node.node_id} sends nothing: ${why}`;
  });
  const rest =
    all.length > maxNamed
      ? [advise`${all.length} nodes send nothing. To list them: ${commandFor('logForwardingStatus')}`]
      : [];
  return [...all.slice(0, maxNamed), ...rest];
}

// Lists, adds and removes the members of an etcd cluster.
// Guarantees: each change can be repeated. A new member has no vote until it has all data, so it cannot cost the
// quorum.
// Callers must: have etcd's role `root` for changes.
import type { IMember } from 'etcd3';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { clientUrl, type Member, peerUrl } from '#plan/install/control-plane.ts';
import type { StoreOptions } from '#store/options.ts';
import { type Call, EtcdConnection } from './connection.ts';
import { readStatus } from './status.ts';

const hostOf = (url = ''): string | undefined => URL.parse(url)?.hostname;

async function call<T>(options: StoreOptions, what: string, totalMs: number, run: Call<T>): Promise<T> {
  const connection = new EtcdConnection({ ...options, retryTimeoutMs: totalMs });
  try {
    return await connection.call({ what, where: options.endpoints.join(', '), attemptMs: 5_000, totalMs }, run);
  } finally {
    connection.close();
  }
}

function readMembers(options: StoreOptions): Promise<IMember[]> {
  const totalMs = 6_000 * options.endpoints.length;
  return call(
    options,
    'list the members',
    totalMs,
    async ({ cluster }, limit) => (await cluster.memberList({}, limit)).members,
  );
}

async function findMember(options: StoreOptions, ip: string): Promise<IMember | undefined> {
  return (await readMembers(options)).find(({ peerURLs }) => hostOf(peerURLs[0]) === ip);
}

/** Asks each member for its state. The embedded store is one member. */
export async function listMembers(options: StoreOptions): Promise<Member[]> {
  const listed = await readMembers(options).catch((thrown: unknown) => {
    if (asPhotonError(thrown).class !== 'retryable' || options.endpoints.length < 2) throw thrown;
    throw new PhotonError(
      'store_unreachable',
      'no member of the store responds; one that has just started waits until most members run',
      {
        where: options.endpoints.map(hostOf).join(', '),
        next: 'Start most of these machines. If they are lost permanently, see docs/guides/disaster-recovery.md',
        cause: thrown,
      },
    );
  });
  const members = await Promise.all(
    listed.map(async ({ clientURLs, isLearner, peerURLs }): Promise<Member> => {
      const isEmbedded = peerURLs.length === 0;
      // A healthy member has thus shown the store's certificate for its address.
      const endpoint = (isEmbedded ? options.endpoints : clientURLs)[0] ?? clientUrl(hostOf(peerURLs[0]) ?? '');
      return {
        ip: hostOf(endpoint) ?? '',
        isEmbedded,
        ...(isLearner ? { state: 'joining' } : await readState(options, endpoint)),
      };
    }),
  );
  return members.sort((a, b) => a.ip.localeCompare(b.ip, 'en', { numeric: true }));
}

/**
 * Reads whether a member leads, follows, lacks a quorum or is unreachable. It waits a few seconds for a member that
 * starts, or for an election.
 */
export async function readState(options: StoreOptions, endpoint: string): Promise<Pick<Member, 'state' | 'version'>> {
  let found: Pick<Member, 'state' | 'version'> = { state: 'unreachable' };
  await call({ ...options, endpoints: [endpoint] }, 'read the status', 8_000, async (...attempt) => {
    const { header, leader, version } = await readStatus(...attempt);
    found = { version, state: leader === '0' ? 'no_quorum' : leader === header.member_id ? 'leader' : 'follower' };
    if (found.state === 'no_quorum') throw new PhotonError('store_timeout', 'etcd has no leader');
  }).catch((thrown: unknown) => {
    if (asPhotonError(thrown).class !== 'retryable') throw thrown;
  });
  return found;
}

/** Adds a member without a vote. Returns the addresses of all members. */
export async function addLearner(options: StoreOptions, ip: string): Promise<string[]> {
  if (!(await findMember(options, ip)))
    await call(options, 'add a member', 0, ({ cluster }, limit) =>
      cluster.memberAdd({ peerURLs: [peerUrl(ip)], isLearner: true }, limit),
    );
  return [...new Set([...(await readMembers(options)).flatMap(({ peerURLs }) => hostOf(peerURLs[0]) ?? []), ip])];
}

/** Gives a member its vote. Throws while it lacks data. */
export async function promoteLearner(options: StoreOptions, ip: string): Promise<void> {
  const member = await findMember(options, ip);
  if (member?.isLearner === false) return;
  // With authentication on, a follower passes the request to the leader without its user.
  const states = await Promise.all(options.endpoints.map((endpoint) => readState(options, endpoint)));
  const leader = options.endpoints.find((_, at) => states[at]?.state === 'leader');
  if (!member || leader === undefined)
    throw new PhotonError('store_timeout', `etcd has no leader, or no member at ${ip}`);
  await call({ ...options, endpoints: [leader] }, 'promote a member', 0, ({ cluster }, limit) =>
    cluster.memberPromote({ ID: member.ID }, limit),
  );
}

export async function removeMember(options: StoreOptions, ip: string): Promise<void> {
  const member = await findMember(options, ip);
  if (member)
    await call(options, 'remove a member', 0, ({ cluster }, limit) => cluster.memberRemove({ ID: member.ID }, limit));
}

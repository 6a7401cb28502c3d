// The status of one member of etcd, also for a user without the role root. etcd 3.5.28 and 3.6.9 refuse that user its
// alarms too.
import { urlToHttpOptions } from 'node:url';
import { AlarmAction, AlarmType, type IResponseHeader, type IStatusResponse } from 'etcd3';
import { exchange } from '#platform/net/http-request.ts';
import type { Call } from './connection.ts';
import { storeError } from './errors.ts';

type Status = Pick<IStatusResponse, 'dbSize' | 'errors' | 'leader' | 'version'> & {
  header: Pick<IResponseHeader, 'member_id' | 'revision'>;
};

const maxAnswerBytes = 2 ** 24;
const gauges = [
  'mvcc_db_total_size_in_bytes',
  'debugging_mvcc_current_revision',
  'server_has_leader',
  'server_is_leader',
];
const interruptions = new Set<unknown>(['ECONNREFUSED', 'ECONNRESET', 'ETIMEDOUT']);

export const readAlarms = { action: AlarmAction.Get, memberID: 0, alarm: AlarmType.None };

/** Reads the status of a member of etcd. `leader` is `0` without a quorum, and `header.member_id` on the leader. */
export const readStatus: Call<Status> = (client, limit, member) =>
  client.maintenance.status(limit).catch(async (thrown: unknown) => {
    // etcd 3.5.28 to 3.5.31, and 3.6 before 3.6.12, answer only the role root.
    const found = storeError(thrown, '', '').code === 'store_denied' && (await readMetrics(client, limit, member));
    if (!found) throw thrown;
    return found;
  });

/**
 * Derives a member's status from its metrics. Returns undefined if it lacks one of etcd's, as the embedded store does.
 */
const readMetrics: Call<Status | undefined> = async (
  { maintenance },
  limit,
  { endpoint, secrets: { credentials } },
) => {
  const tls = credentials && {
    ca: credentials.rootCertificate,
    cert: credentials.certChain,
    key: credentials.privateKey,
  };
  const request = { ...urlToHttpOptions(new URL('/metrics', endpoint)), ...tls };
  const { text } = await exchange(request, { timeoutMs: limit.deadline - Date.now(), maxAnswerBytes }).catch(
    (thrown: unknown) => {
      // The call is repeated.
      if (interruptions.has((thrown as NodeJS.ErrnoException).code)) throw thrown;
      return { text: '' };
    },
  );
  const [, version] = /^etcd_server_version\{server_version="([^"]+)"/m.exec(text) ?? [];
  const values = gauges.map((name) => Number(new RegExp(`^etcd_${name} (\\S+)$`, 'm').exec(text)?.[1]));
  if (version === undefined || values.some(Number.isNaN)) return undefined;
  const [bytes, current, hasLeader, isLeader] = values;
  const known = { version, dbSize: String(bytes) };
  const revision = String(current);
  // The alarms need a quorum.
  if (!hasLeader) return { ...known, header: { member_id: '', revision }, leader: '0', errors: [] };
  const { alarms, header } = await maintenance.alarm(readAlarms, limit);
  return {
    ...known,
    header: { member_id: header.member_id, revision },
    leader: isLeader ? header.member_id : 'another',
    errors: alarms.map(({ alarm }) => `alarm:${alarm}`),
  };
};

// Writes this controller's record: the addresses of its API, and its CAs. A lease deletes the record soon after the
// process has ended.
import { hostname } from 'node:os';
import { noteException } from '#platform/exceptions.ts';
import type { ClusterPorts, Guard } from '#platform/ports.ts';
import { version } from '#platform/version.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { Controller } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { LeaseHolder, type LeasePorts } from '#store/lease.ts';

export interface PresenceOptions extends ClusterPorts, LeasePorts {
  /** Guard of the writes; undefined while this controller does not trust the store. */
  ofOurStore: () => Guard | undefined;
  api: () => string[];
  endpoints: () => readonly string[];
  nodeAddresses: () => string[];
  caIds: () => string[];
  masterKeyIds: () => string[];
  masterKeyProblem: () => string | undefined;
  unsealsByLogin: () => boolean;
  /** Which CAs the store accepts and uses. */
  storeTrust: () => Controller['store'];
  downMembers: () => string[];
  expiring: () => NonNullable<Controller['expiring']>;
  distrust: () => Controller['distrust'];
  missingPrograms: () => Promise<string[]>;
  lowTargets: () => NonNullable<Controller['low_targets']>;
  lostBackups: () => string[];
}

export interface Presence {
  /** Writes the record again if it has changed. */
  tell(): void;
  noteBackup(status: Controller['backup']): void;
  noteFrozen(records: Controller['frozen']): void;
  close(): Promise<void>;
}

const ttlS = 15;
const retryMs = 1000;

/** Publishes this controller's record under a lease, and keeps it up to date until it is closed. */
export function announce(options: PresenceOptions): Presence {
  const { store, clock, log, leaseThread, random, clusterId } = options;
  const id = `c-${random.hex(6)}`;
  const key = keyOf(clusterId, 'controller', id);
  let lastWritten = '';
  let writing = Promise.resolve();
  let closed = false;
  let backup: Controller['backup'];
  let frozen: Controller['frozen'];
  const write = async (): Promise<void> => {
    const missing = await options.missingPrograms();
    const lease = holder.current();
    const trust = options.storeTrust();
    const down = options.downMembers();
    const expiring = options.expiring();
    const distrust = options.distrust();
    const lowTargets = options.lowTargets();
    const lostBackups = options.lostBackups();
    const keyProblem = options.masterKeyProblem();
    const record = {
      controller_id: id,
      name: `${hostname()}:${process.pid}`,
      api: options.api(),
      ca_ids: options.caIds(),
      master_key_ids: options.masterKeyIds(),
      endpoints: [...options.endpoints()],
      node_addresses: options.nodeAddresses(),
      ...(keyProblem && { master_key_problem: keyProblem }),
      ...(options.unsealsByLogin() && { unseals_by_login: true }),
      ...(trust && { store: trust }),
      ...(down.length > 0 && { down_members: down }),
      ...(expiring.length > 0 && { expiring }),
      ...(frozen?.length && { frozen }),
      ...(distrust && { distrust }),
      ...(backup && { backup }),
      ...(missing.length > 0 && { missing_programs: missing }),
      ...(lowTargets.length > 0 && { low_targets: lowTargets }),
      ...(lostBackups.length > 0 && { lost_backups: lostBackups }),
      version,
    };
    const value = encodeRecord(record);
    if (closed || lease === undefined || value + lease === lastWritten) return;
    const trustedStoreGuard = options.ofOurStore();
    try {
      if (
        trustedStoreGuard &&
        (await store.transact([trustedStoreGuard], [{ type: 'put', key, value, lease }])).succeeded
      )
        lastWritten = value + lease;
    } catch (thrown) {
      log.warn({ err: thrown }, 'could not write the record of this controller yet; retrying');
    }
    if (value + lease !== lastWritten) clock.after(retryMs, queueWrite);
  };
  const queueWrite = (): void => {
    writing = writing.then(write).catch((thrown: unknown) => {
      noteException('presence', thrown);
      if (!closed) clock.after(retryMs, queueWrite);
    });
  };
  const holder = new LeaseHolder(store, { ttlS, clock, random, log, leaseThread, onHeld: queueWrite });
  return {
    tell: queueWrite,
    noteBackup: (status) => {
      backup = status;
      queueWrite();
    },
    noteFrozen: (records) => {
      if (sameJson(frozen, records)) return;
      frozen = records;
      queueWrite();
    },
    close: async () => {
      closed = true;
      await writing;
      await holder.close({ revoke: true });
    },
  };
}

// Status and disk space of each member of an etcd cluster.
// Callers must: call `close`.
import { AlarmAction } from 'etcd3';
import { EtcdConnection } from './connection.ts';
import { revisionNumber } from './convert.ts';
import { readAlarms, readStatus } from './status.ts';
import type { StoreOptions } from '#store/options.ts';

/** What one member reports about itself. `bytes`: the size of its database file. */
export interface MemberStatus {
  endpoint: string;
  version: string;
  bytes: number;
  revision: number;
  leads: boolean;
  /** The member accepts no writes, as its quota is used up. */
  full: boolean;
  /** The embedded store accepts no new data from deployers. */
  reserved: boolean;
}

const quick = { attemptMs: 5000, totalMs: 5000 };
/** A member rewrites its file and answers nothing until it is done. */
const defragmentMs = 600_000;

/** Has a connection to each endpoint, so that no other member answers in its place. */
export class EtcdMaintenance {
  readonly #members: readonly { endpoint: string; connection: EtcdConnection }[];

  constructor(options: StoreOptions) {
    this.#members = options.endpoints.map((endpoint) => ({
      endpoint,
      connection: new EtcdConnection({ ...options, endpoints: [endpoint] }),
    }));
  }

  close(): void {
    for (const { connection } of this.#members) connection.close();
  }

  /** Reads the status and the alarms of each member of the store. */
  status(): Promise<MemberStatus[]> {
    return Promise.all(
      this.#members.map(({ endpoint, connection }) =>
        connection.call(
          { what: 'read the status of a member', where: endpoint, ...quick },
          async (client, limit, member) => {
            const [found, { alarms }] = await Promise.all([
              readStatus(client, limit, member),
              client.maintenance.alarm(readAlarms, limit),
            ]);
            return {
              endpoint,
              version: found.version,
              bytes: Number(found.dbSize),
              revision: revisionNumber(found.header.revision),
              leads: found.leader === found.header.member_id,
              full: alarms.some(({ memberID }) => memberID === found.header.member_id),
              reserved: found.errors.some((text) => text.includes('alarm:RESERVE')),
            };
          },
        ),
      ),
    );
  }

  /** Defragments one member after another. If all succeed, full members accept writes again. */
  async defragment(onMember: (endpoint: string) => void): Promise<void> {
    for (const { endpoint, connection } of this.#members) {
      onMember(endpoint);
      await connection.call(
        { what: 'defragment a member', where: endpoint, attemptMs: defragmentMs },
        ({ maintenance }, limit) => maintenance.defragment(limit),
      );
    }
    const [first] = this.#members;
    await first?.connection.call(
      { what: 'clear the alarm', where: first.endpoint, ...quick },
      async ({ maintenance }, limit) => {
        const { alarms } = await maintenance.alarm(readAlarms, limit);
        for (const alarm of alarms) await maintenance.alarm({ action: AlarmAction.Deactivate, ...alarm }, limit);
      },
    );
  }
}

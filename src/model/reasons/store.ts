// Reasons why a program does not trust its store. `epoch`: the remembered one, which a higher one overrules.
import { row } from './row.ts';

export const storeReasons = {
  /** `uid`: the remembered one. */
  no_meta: row({ uid: 'text?' }, () => 'the store has no meta record of this cluster'),
  invalid_meta: row({}, () => "the cluster's meta record is invalid, and no earlier one is known"),
  uid_lost: row({ uid: 'text', epoch: 'number' }, ({ uid }) => `the meta record has lost the uid ${uid}`),
  foreign_store: row(
    { uid: 'text', known: 'text', epoch: 'number' },
    ({ uid, known }) => `it is another store: its uid is ${uid}, not ${known}`,
  ),
  older_state: row({ epoch: 'number' }, () => 'the store was restored from an older state: changes that were seen before are missing'),
  restore_unconfirmed: row(
    { backup_at: 'text' },
    ({ backup_at: at }) => `the cluster was restored from its backup of ${at}, and is frozen until an operator confirms that`,
  ),
  /** `program`: set if another program shows the reason. */
  newer_format: row(
    { format: 'number', supported: 'number', program: 'text?' },
    ({ format, supported, program = 'this program' }) =>
      `the cluster has format ${format}, but ${program} supports only format ${supported}`,
  ),
  no_node_record: row({}, () => 'the store has no Node record of this node'),
  invalid_node_record: row({}, () => "this node's Node record is invalid"),
} as const;

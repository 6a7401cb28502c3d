// Reasons that are about the store.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { editMeta } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { adviceOnOlderFormat, describeFormats } from './format.ts';

function raise(epoch: number): Advice {
  return advise`raise epoch above ${epoch}: ${editMeta}`;
}

/** Why a program does not trust its store. `epoch`: the remembered one, which a higher one overrules. */
export const distrustReasons = {
  /** `uid`: the remembered one. */
  no_meta: row(
    { uid: 'text?' },
    () => 'the store has no meta record of this cluster',
    (_, { uid }) =>
      advise`check the cluster id and the endpoints; restore a lost record from a backup${uid === undefined ? '' : `, with uid ${uid}`}, or create a new cluster: ${commandFor('init', { environment: 'ENV' })}`,
    'critical',
  ),
  invalid_meta: row(
    {},
    () => "the cluster's meta record is invalid, and no earlier one is known",
    advise`correct the record: ${editMeta}`,
    'critical',
  ),
  uid_lost: row(
    { uid: 'text', epoch: 'number' },
    ({ uid }) => `the meta record has lost the uid ${uid}`,
    (_, { epoch }) => advise`put the uid back: ${editMeta}; or, to continue without it, ${raise(epoch)}`,
    'critical',
  ),
  foreign_store: row(
    { uid: 'text', known: 'text', epoch: 'number' },
    ({ uid, known }) => `it is another store: its uid is ${uid}, not ${known}`,
    (_, { epoch }) => advise`check the endpoints; or, to continue with this store, ${raise(epoch)}`,
    'critical',
  ),
  older_state: row(
    { epoch: 'number' },
    () => 'the store was restored from an older state: changes that were seen before are missing',
    (_, { epoch }) => advise`to continue with the restored state, ${raise(epoch)}`,
    'critical',
  ),
  restore_unconfirmed: row(
    { backup_at: 'text' },
    ({ backup_at: at }) =>
      `the cluster was restored from its backup of ${at}, and is frozen until an operator confirms that`,
    advise`list what the backup does not know: ${commandFor('reconnect')}. To stop that and continue: ${commandFor('confirmRestore')}`,
    'critical',
  ),
  /** `program`: set if another program shows the reason. */
  unsupported_format: row(
    { format: 'number', supported: 'number', program: 'text?' },
    ({ format, supported, program = 'this program' }) =>
      `the cluster has format ${format}, but ${program} supports only ${describeFormats(supported)}`,
    (_, { format, program = 'this program', supported }) =>
      format < supported ? adviceOnOlderFormat(format) : `upgrade ${program}: until then it changes nothing`,
    'critical',
  ),
  no_node_record: row(
    {},
    () => 'the store has no Node record of this node',
    advise`check node_id; if the record was deleted by mistake, apply it again: ${commandFor('apply', { files: ['FILE'] })}`,
    'critical',
  ),
  invalid_node_record: row(
    {},
    () => "this node's Node record is invalid",
    ({ node }) => advise`correct the record: ${commandFor('readForEdit', { kind: 'node', id: node })}`,
    'critical',
  ),
} as const;

export const storeReasons = {
  // Its space and its access control.
  store_full: row(
    { problem: 'text?' },
    ({ problem }) => problem ?? 'the store is out of space: controllers and agents cannot write',
    advise`run \`${commandFor('compactStore')}\`, then \`${commandFor('defragStore')}\`; if the store is soon full again, free disk space or raise its quota`,
    'critical',
  ),
  audit_faults: row(
    { faults: 'texts' },
    ({ faults }) => `the audit log is not complete and unchanged; its faults: ${faults.join(', ')}`,
    advise`unless the store was restored, revoke the access of each user who may have changed it. To find the records: ${commandFor('verifyAudit')}`,
  ),
  share_crowded: row(
    { node: 'text', part: 'text', bytes: 'number', limit: 'number' },
    ({ node, part, bytes, limit }) =>
      `node ${node} uses ${bytesText(bytes)} of the ${bytesText(limit)} that the store has for its ${part}; the store refuses more`,
    ({ node }) =>
      advise`if the machine is compromised: ${commandFor('deleteNode', { node, force: true })}. To free the history now: ${commandFor('compactStore')}. For larger shares, raise --quota of the store`,
  ),
  store_member_down: row(
    { host: 'text' },
    ({ host }) => `its member at ${host} is down, hangs or is cut off; the store stops if most members are down`,
    (_, { host }) =>
      advise`check the machine ${host}, its disk and its network. There, read journalctl -u photoncloud-etcd, and run: systemctl restart photoncloud-etcd. If the machine is lost permanently, replace it: ${commandFor('replaceNode', { node: host, host: 'HOST' })}`,
  ),
  store_open: row(
    { store: 'text' },
    ({ store }) => `${store} has no access control: anyone who can reach it has full access`,
    commandFor('secureStore'),
  ),
  uid_given: fact({}, () => 'the controller gave the cluster its uid'),
  // An agent without it.
  waiting: row(
    {},
    () => 'nothing starts before the agent has read the store',
    'check that the agent reaches the store',
  ),
  frozen: row(
    { problem: 'text' },
    ({ problem }) =>
      `the agent does not follow the store (${problem}); it creates, stops and removes nothing until it does`,
    'restore the store for its node: until then the agent creates, stops and removes nothing',
  ),
  store_outage: row(
    { after_s: 'number' },
    ({ after_s }) =>
      `the store was unreachable for more than ${after_s} s (disconnect.stop_after_s); the app starts again when the store is reachable`,
    'restore the store for its node: the agent then starts the instance again',
  ),
  store_lost: fact(
    { problem: 'text' },
    ({ problem }) => `the agent no longer follows the store: ${problem}; what runs continues`,
  ),
  store_back: fact({}, () => 'the agent follows the store again'),
} as const;

// Reasons that are about the store.
import { bytesText } from '#model/core/bytes.ts';
import { editMeta } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { adviceOnOlderFormat, describeFormats } from './format.ts';

function raise(epoch: number): string {
  return `raise epoch above ${epoch}: ${editMeta}`;
}

/** Why a program does not trust its store. `epoch`: the remembered one, which a higher one overrules. */
export const distrustReasons = {
  /** `uid`: the remembered one. */
  no_meta: row(
    { uid: 'text?' },
    () => 'the store has no meta record of this cluster',
    (_, { uid }) =>
      `check the cluster id and the endpoints; restore a lost record from a backup${uid === undefined ? '' : `, with uid ${uid}`}, or create a new cluster: photoncloud-ctl init --environment ENV`,
    'critical',
  ),
  invalid_meta: row(
    {},
    () => "the cluster's meta record is invalid, and no earlier one is known",
    `correct the record: ${editMeta}`,
    'critical',
  ),
  uid_lost: row(
    { uid: 'text', epoch: 'number' },
    ({ uid }) => `the meta record has lost the uid ${uid}`,
    (_, { epoch }) => `put the uid back: ${editMeta}; or, to continue without it, ${raise(epoch)}`,
    'critical',
  ),
  foreign_store: row(
    { uid: 'text', known: 'text', epoch: 'number' },
    ({ uid, known }) => `it is another store: its uid is ${uid}, not ${known}`,
    (_, { epoch }) => `check the endpoints; or, to continue with this store, ${raise(epoch)}`,
    'critical',
  ),
  older_state: row(
    { epoch: 'number' },
    () => 'the store was restored from an older state: changes that were seen before are missing',
    (_, { epoch }) => `to continue with the restored state, ${raise(epoch)}`,
    'critical',
  ),
  restore_unconfirmed: row(
    { backup_at: 'text' },
    ({ backup_at: at }) =>
      `the cluster was restored from its backup of ${at}, and is frozen until an operator confirms that`,
    'list what the backup does not know: photoncloud-ctl cluster reconnect. To stop that and continue: photoncloud-ctl cluster confirm-restore',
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
    'check node_id; if the record was deleted by mistake, apply it again: photoncloud-ctl apply -f FILE',
    'critical',
  ),
  invalid_node_record: row(
    {},
    () => "this node's Node record is invalid",
    ({ node }) => `correct the record: photoncloud-ctl edit node ${node}`,
    'critical',
  ),
} as const;

export const storeReasons = {
  // Its space and its access control.
  store_full: row(
    { problem: 'text?' },
    ({ problem }) => problem ?? 'the store is out of space: controllers and agents cannot write',
    'run `photoncloud-ctl store compact`, then `photoncloud-ctl store defrag`; if the store is soon full again, free disk space or raise its quota',
    'critical',
  ),
  share_crowded: row(
    { node: 'text', part: 'text', bytes: 'number', limit: 'number' },
    ({ node, part, bytes, limit }) =>
      `node ${node} uses ${bytesText(bytes)} of the ${bytesText(limit)} that the store has for its ${part}; the store refuses more`,
    ({ node }) =>
      `if the machine is compromised: photoncloud-ctl node delete ${node} --force. To free the history now: photoncloud-ctl store compact. For larger shares, raise --quota of the store`,
  ),
  store_member_down: row(
    { host: 'text' },
    ({ host }) => `its member at ${host} is down, hangs or is cut off; the store stops if most members are down`,
    (_, { host }) =>
      `check the machine ${host}, its disk and its network. There, read journalctl -u photoncloud-etcd, and run: systemctl restart photoncloud-etcd. If the machine is lost permanently, replace it: photoncloud-ctl node replace ${host} HOST`,
  ),
  store_open: row(
    { store: 'text' },
    ({ store }) => `${store} has no access control: anyone who can reach it has full access`,
    'photoncloud-ctl store secure',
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

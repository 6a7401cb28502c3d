// Reasons that are about any record.
import { advise } from './advice.ts';
import { listed } from './phrases.ts';
import { fact, row } from './reason-row.ts';

const verbs = new Map([
  ['reset', 'login reset'],
  ['roles_changed', 'roles changed'],
  ['rolled_back', 'rolled back'],
]);

/** The names of a service's settings, by the start of their paths. */
const settingNames: readonly (readonly [RegExp, string])[] = [
  [/^run\.(image|pinned_image|build)\b/, 'image'],
  [/^run\.(env|unset_env|env_file)\b/, 'environment variables'],
  [/^run\.(command|args)\b/, 'command'],
  [/^run\.secrets\b/, 'secrets'],
  [/^run\.files\b/, 'files'],
  [/^run\.(volumes|image_volumes|volume_paths)\b/, 'volumes'],
  [/^(ports|extra_ports|udp_ports|run\.publish)\b/, 'ports'],
  [/^replicas\b/, 'number of instances'],
  [/^stopped\b/, 'stopped'],
  [/^started\b/, 'started'],
  [/^restart\b/, 'restarted'],
  [/^returned_to\b/, 'previous revision'],
  [/^promoted\b/, 'canary promoted'],
  [/^routes\b/, 'domains'],
  [/^databases\b/, 'databases'],
  [/^resources\b/, 'CPU or memory'],
  [/^health\b/, 'health check'],
  [/^backup\b/, 'backups'],
  [/^schedule\b/, 'schedule'],
  [/^placement\b/, 'placement'],
];

/** Names the changed fields of a service, each setting once. */
function settingsText(fields: readonly string[]): string {
  const names = new Set(fields.flatMap((field) => settingNames.find(([path]) => path.test(field))?.[1] ?? []));
  const hasOthers = fields.some((field) => !settingNames.some(([path]) => path.test(field)));
  return listed([...names, ...(hasOthers ? [names.size > 0 ? 'other settings' : 'settings'] : [])]);
}

export const recordReasons = {
  /** Also of a failure, which has the problem alone. */
  invalid_record: row(
    { key: 'text?', path: 'text?', problem: 'text?' },
    ({ key = 'the record', path, problem = 'is invalid' }) =>
      `${key}: ${path === undefined ? '' : `${path} `}${problem}; nothing that it describes changes until it is fixed`,
    ({ edit }) => advise`fix the record: ${edit}; until then nothing that it describes is changed`,
  ),
  record_frozen: row(
    { key: 'text', problem: 'text' },
    ({ key, problem }) => `${key} ${problem}; nothing that it describes changes meanwhile`,
    'change or delete the service or record. To try it again unchanged, restart the leading controller, or the agent of the named node',
  ),
  record_skipped: row(
    { key: 'text' },
    ({ key }) => `${key}: the record is invalid and was skipped`,
    ({ edit }) => advise`fix the record: ${edit}`,
  ),
  changed_by: fact(
    { verb: 'text', user: 'text', fields: 'texts?' },
    ({ fields = [], user, verb }) =>
      `${verbs.get(verb) ?? verb} by ${user}${fields.length > 0 ? `: ${settingsText(fields)}` : ''}`,
  ),
  history_gap: fact(
    {},
    () => 'events and problems of this time may be missing: this controller was off, or could not record them',
  ),
  mended: fact({ key: 'text' }, ({ key }) => `${key} is valid again, or deleted`),
  unknown_field: row(
    { path: 'text', nearest: 'text?' },
    ({ path, nearest }) =>
      `${path} is not a field of this record and has no effect${nearest === undefined ? '' : `; did you mean ${nearest}?`}`,
    ({ edit }) => advise`remove the field, or correct its name: ${edit}`,
    'notice',
  ),
  unknown_key: row(
    {},
    () => 'no record has this key: all programs ignore it',
    'delete the key with etcdctl, unless another program uses it',
    'notice',
  ),
} as const;

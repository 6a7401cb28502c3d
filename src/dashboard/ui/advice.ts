// Maps the commands in advice and errors to the dashboard: to a page, or to an action that pages/advice.tsx offers.
// Guarantees: a text only chooses a row and plain names. No link leaves the dashboard, and none changes anything by
// itself. A text leads to an action only if its caller allows that: notes and errors quote commits, files and nodes.
import type { InputOf, OperationName } from '#dashboard/api/types.ts';

/** An operation that does what a command does. `note`: its effect, for the confirmation. */
export interface Remedy {
  operation: OperationName;
  input: object;
  note: string;
}

/** An operation that only reads. `columns`: the fields of a table, if its result is a list. */
export interface Lookup {
  operation: OperationName;
  input: object;
  columns: readonly string[];
}

/**
 * The words of a command, where `*` is an argument; the text of its link; and the address or action. `$1` is the first
 * argument.
 */
type Row = readonly [words: string, label: string, target: string | ((...names: string[]) => Remedy | Lookup)];

function run<N extends OperationName>(operation: N, input: InputOf<N>, note: string): Remedy {
  return { operation, input, note };
}

function show<N extends OperationName>(operation: N, input: InputOf<N>, ...columns: string[]): Lookup {
  return { operation, input, columns };
}

function updateMembers(image: string, name: string, replicas: string, stack?: string): Remedy {
  const input = { image, name, stack, resources: {}, replicas: Number(replicas) };
  return run('createDatabaseServer', input, 'its members restart one at a time, with the current scripts');
}

/** The address of the page that runs the command itself. */
const here = '/advice';

const pullNote = 'a rollout brings the images that the tags name now, also to databases';
const offNote = 'Make sure first that the lost machine is off: otherwise two copies are written';

/** The first row that matches the start of a command decides. */
// biome-ignore format: a table
const rows: readonly Row[] = [
  ['why node/*', 'check the node $1', '/nodes/$1'],
  ['why (?:service/)?(?![\\w-]+/)*', 'check $1', '/services/$1'],
  ['logs (?:instance/)?(?![\\w-]+/)*-(\\d+-[0-9a-f]{6})', 'open the logs', '/services/$1/logs?instance=$1-$2'],
  ['logs (?:service/)?(?![\\w-]+/)* --previous', 'open the logs', '/services/$1/logs?previous=1'],
  ['logs (?:service/)?(?![\\w-]+/)*', 'open the logs', '/services/$1/logs'],
  ['logs node/*', 'open the logs of the node $1', '/nodes/$1/logs'],
  ['(?:status|problems|stack list)', 'open the overview', '/'],
  ['doctor (cert|store|availability|network|os)(?: os)?$', 'check the cluster', '/checks/$1'],
  ['doctor$', 'check the cluster', '/checks'],
  ['events', 'open the events', '/events'],
  ['rollout (?:undo|history) *', 'open the revisions of $1', '/services/$1/revisions'],
  ['delete service * --force', 'delete the service $1', (id) => run('deleteRecords', { kind: 'service', ids: [id], force: true }, 'it stops, even if others need it')],
  ['(?:rollout \\w+ |domain \\w+ |delete service[ /]|db detach |scale )*(?:=\\w+)?', 'open $1', '/services/$1'],
  ['debug *-\\d+-[0-9a-f]{6}', 'open a terminal of $1', '/services/$1/terminal'],
  ['(?:debug|db shell) *', 'open a terminal of $1', '/services/$1/terminal'],
  ['env \\w+ *', 'open the settings of $1', '/services/$1/settings'],
  ['job (?:logs|stop) *', 'open the run', '/jobs/$1'],
  ['job run *', 'open the job $1', '/jobs/$1'],
  ['stack logs * --build', 'open the build log of $1', '/stacks/$1'],
  ['stack logs * --previous', 'open the logs of $1', '/stacks/$1/logs?previous=1'],
  ['stack (?:history|diff|rollback) *', 'open the deployments of $1', '/stacks/$1/deployments'],
  ['stack (?:set-env|unset-env|env) *', 'open the variables of $1', '/stacks/$1/variables'],
  ['stack edit *', 'edit the files of $1', '/stacks/$1/edit'],
  ['stack export *', 'export the files of $1', '/stacks/$1/edit'],
  ['stack deploy * --from', 'connect the repository', '/deploy?from=repository&stack=$1'],
  ['stack deploy *', 'deploy the stack', '/deploy?stack=$1'],
  ['stack deploy', 'deploy a stack', '/deploy'],
  ['(?:stack (?:status|resume|approve|webhook|delete)|app update) *(?!.*--purge)', 'open the stack $1', '/stacks/$1'],
  ['apply', 'apply a file', '/deploy?from=file'],
  ['(?:catalog|app search)', 'open the catalogs', '/deploy?from=catalog'],
  ['db (?:restore|rotate|upgrade|cancel|allow|disallow|attach) *', 'open the database server $1', '/databases/$1'],
  ['db create ([\\w./-]+:[\\w./:@-]+) * --replicas (\\d) --stack * --wait', 'update the members of $2', updateMembers],
  ['db create ([\\w./-]+:[\\w./:@-]+) * --replicas (\\d) --wait', 'update the members of $2', updateMembers],
  ['db create \\S+ \\S+ --replicas', 'open a database server, and select Add replicas', '/databases'],
  ['db (?:list|create|upgrade)', 'open the databases', '/databases'],
  ['backup target', 'open the backup targets', '/settings/backups'],
  ['registry', 'open the registry logins', '/settings/registries'],
  ['alert', 'open the alert channels', '/settings/alerts'],
  ['log-forwarding', 'open the forwarding of logs', '/settings/logs'],
  ['secret (?:set|create|list|delete)', 'open the secrets', '/secrets'],
  ['node (?:uncordon|drain|reboot) *', 'open the node $1', '/nodes/$1'],
  ['(?:node (?:list|add|approve|reject|token|leave$|(?:reboot|update-os)(?! --cancel))|get nodes|peer (?:list|delete)|rebalance(?! --cancel))', 'open the nodes', '/nodes'],
  ['activity list', 'open the overview', '/'],
  ['audit', 'open the audit log', '/audit'],
  ['(?:user|token|session|passkey)', 'open the users', '/users'],
  ['auth whoami', 'open your account', '/account'],
  ['edit (cluster)', 'edit the record of the cluster', here],
  ['edit * *(?: --force)?', 'edit the $1 $2', here],
  ['edit *(?: --force)?$', 'edit the record $1', here],
  ['cluster unseal', 'unseal the cluster', here],
  ['get *$', 'see the records of $1', (kind) => show('getRecords', { kind })],
  ['cert list', 'see the certificates', () => show('listCertificates', {}, 'holder', 'node_id', 'state', 'expires_at')],
  ['tls list', 'see the certificates of host names', () => show('listHostCertificates', {}, 'host', 'node_id', 'state', 'expires_at')],
  ['cert rotate-ca --status', 'see the state of the rotation', () => show('caRotationStatus', {})],
  ['policy explain * *', 'see whether $1 may call $2', (source, target) => show('explainPolicy', { source, target })],
  ['policy suggest', 'see the missing policies', () => show('suggestMissingPolicies', {})],
  ['stack pull * *', 'update the image of $2', (stack, service) => run('pullStack', { stack, services: [service] }, pullNote)],
  ['stack pull *', 'update the images of $1', (stack) => run('pullStack', { stack }, pullNote)],
  ['stack start *', 'start the stack $1', (stack) => run('startStack', { stack }, 'its stopped services start')],
  ['stack delete *(?: --yes)? --purge', 'purge the stack $1', (stack) => run('deleteStack', { stack, confirm: true, purge: true }, 'its services, history, variables and secrets are deleted permanently')],
  ['grant revoke *', 'revoke the host access of $1', (service) => run('revokeGrant', { service }, 'the instances that use it stop')],
  ['cluster confirm-restore', 'confirm the restore', () => run('confirmRestore', {}, 'the cluster continues, and stops the instances that its backup does not know')],
  ['network enable', 'turn the network on', () => run('enableNetwork', {}, 'the nodes connect their containers by WireGuard')],
  ['secret rotate-key --key-is-lost', 'replace the lost master key', () => run('rotateKey', { is_lost: true }, 'the secrets of the lost key stay unreadable, and must be set again')],
  ['secret rotate-key', 'rotate the master key', () => run('rotateKey', {}, 'all secrets are encrypted with a new key')],
  ['cert revoke --fingerprint *', 'revoke the certificate', (fingerprint) => run('revokeCertificates', { fingerprint, reason: 'not on record', reissue: true }, 'no peer accepts it any more')],
  ['volume move * --to * --machine-is-off', 'continue $1 on $2', (name, to) => run('moveVolume', { name, to, machineIsOff: true }, `the app continues with the older copy there. ${offNote}`)],
  ['backup restore * --machine-is-off', 'restore $1 on another node', (slots) => run('restoreBackup', { slots, isMachineOff: true, confirm: true }, `the app continues with its last backup. ${offNote}`)],
  ['backup restore * --at ([\\w:.+-]+) --to-revision *', 'restore $1 as before the update', (slots, at, toRevision) => run('restoreRevision', { slots, at, toRevision, confirm: true }, 'it gets the data and the revision of that time; its present data is kept as another volume')],
  ['node leave *', 'remove the node $1', (node) => run('leaveNode', { node, timeoutMs: 3_600_000 }, 'it is drained, and then deleted. Keep this page open until then')],
  ['grant add *', 'review the host access of $1', (service) => run('addGrant', { services: [service] }, 'the next step shows the access that it asks for')],
  ['grant add$', 'open the overview', '/'],
  ['backup delete * --damaged', 'delete the damaged backups of $1', (slots) => run('deleteBackups', { slots, which: 'damaged', confirm: true }, 'their undamaged files are lost too')],
  ['backup include *', 'include $1 in backups', (name) => run('includeInBackups', { name, isIncluded: true }, 'backups include it from now on')],
  ['backup exclude *', 'exclude $1 from backups', (name) => run('includeInBackups', { name, isIncluded: false }, 'it gets no more backups')],
  ['volume move * --cancel', 'cancel the move of $1', (name) => run('cancelActivity', { kind: 'move', name }, 'the data stays where it was')],
  ['volume release *', 'start $1 without its data', (slot) => run('releaseVolumes', { slots: [slot] }, 'its next instance may start on any node, with empty volumes')],
  ['volume start-empty *', 'start $1 empty', (slots) => run('startEmpty', { slots }, 'the app starts without its missing data')],
  ['volume start-unchecked *', 'start $1 without a check', (slots) => run('startUnchecked', { slots }, 'a new database may get calls before the node stops it')],
  ['volume bind * * --machine-is-off', 'bind $1 to $2', (slot, node) => run('bindVolume', { slot, node, machineIsOff: true }, `it starts only on this node, with the data there. ${offNote}`)],
  ['volume bind * *', 'bind $1 to $2', (slot, node) => run('bindVolume', { slot, node }, 'it starts only on this node, with the data there')],
  ['volume choose * --node *', 'continue with the copy on $2', (name, node) => run('chooseVolume', { name, node, confirm: true }, 'the app loses what it has written to the current copy since')],
  ['volume copy * * --node *', 'copy $1 to $2', (name, as, node) => run('copyVolume', { name, as, node }, 'a new volume gets the files of this copy')],
  ['(?:backup (?:list|run|verify|restore)|volume (?:list|show|moves?|delete))(?!.*(?:--machine-is-off|--to-revision))', 'open the volumes', '/volumes'],
  ['node delete * --force', 'delete the node $1', (node) => run('deleteNode', { node, force: true }, 'it leaves the cluster, even with instances or data')],
  ['node delete *', 'delete the node $1', (node) => run('deleteNode', { node }, 'it leaves the cluster')],
  ['node resume *', 'resume the node $1', (node) => run('resumeNode', { node }, 'it may write to the store again')],
  ['node reboot --cancel', 'cancel the reboot', () => run('cancelActivity', { kind: 'reboot' }, 'no further node reboots')],
  ['node update-os --cancel', 'cancel the update', () => run('cancelActivity', { kind: 'os-update' }, 'no further node is updated')],
  ['rebalance --cancel', 'cancel the rebalance', () => run('cancelActivity', { kind: 'rebalance' }, 'instances that have moved stay on their new nodes')],
  ['cert renew *', 'renew the certificates of $1', (holder) => run('renewCertificates', { holder }, 'it gets new certificates')],
  ['stack hand-back *', 'hand $1 back to Docker Compose', (stack) => run('handBackStack', { stack }, 'the stack is deleted, and its old containers start')],
  ['delete instance *', 'delete the instance $1', (id) => run('deleteRecords', { kind: 'instance', ids: [id] }, 'its record is deleted')],
  ['delete takeover * --force', 'acknowledge the takeover of $1', (id) => run('deleteRecords', { kind: 'takeover', ids: [id], force: true }, 'its record is deleted')],
];

const patterns = rows.map((row) => ({
  row,
  pattern: new RegExp(`^photoncloud-ctl ${row[0].replaceAll(/(?<!\.)\*/g, '([\\w/][\\w./-]*)')}(?= |$)`),
}));

/** Checks whether an argument is a placeholder for the user's own value, such as `NODE` or `SERVICE/SLOT`. */
export function isPlaceholder(argument: string): boolean {
  return /^[A-Z][A-Z_/]*$/.test(argument);
}

/** What the dashboard has for a command. `command`: the part of it that counts. */
export interface Found {
  command: string;
  names: string[];
  label: string;
  href: string;
  remedy?: Remedy | Lookup;
}

/** Returns what the dashboard has for a command; undefined if it needs a terminal. */
export function findAdvice(text: string): Found | undefined {
  for (const { pattern, row } of patterns) {
    const [command, ...names] = pattern.exec(text) ?? [];
    if (command === undefined || names.some((name) => name.includes('..'))) continue;
    const [, label, target] = row;
    const fill = (template: string): string =>
      template.replaceAll(/\$(\d)/g, (_, at: string) => names[Number(at) - 1] ?? '');
    const found = {
      command,
      names,
      label: fill(label).replace(/\b[A-Z]{4,}\b/g, (word) => (names.includes(word) ? `a ${word.toLowerCase()}` : word)),
      href: `${here}?${new URLSearchParams({ command })}`,
    };
    if (typeof target !== 'string') return { ...found, remedy: target(...names) };
    if (target === here) return found;
    // The overview lists the services and stacks.
    return {
      ...found,
      href: names.some(isPlaceholder) ? (/^\/(nodes|jobs|databases|deploy)/.exec(target)?.[0] ?? '/') : fill(target),
    };
  }
  return undefined;
}

/** What the actions in a text may change: anything, or only these names and what the user fills in. */
export type ActionScope = 'any' | readonly string[];

/** The advice in their errors may quote the compose files of a commit, a template or another user. */
const convertingFiles = new Set<OperationName>([
  'approveCommit',
  'changeService',
  'connectStack',
  'deployApp',
  'deployStack',
  'editStack',
  'rollbackStack',
  'setStackVariables',
]);

/** Returns what the advice in an operation's error may change: what the user has named, unless it may quote files. */
export function scopeOfError(operation: OperationName, input: object): ActionScope | undefined {
  if (convertingFiles.has(operation)) return undefined;
  return Object.values(input)
    .flat()
    .filter((value) => typeof value === 'string');
}

/** Returns the link for each part of `splitCode` that has one. Without `scope`, links lead only to pages. */
export function linksOf(parts: readonly string[], scope?: ActionScope): (Found | undefined)[] {
  return parts.map((part, at) => {
    const isForMachine = /^ on the nodes?\b/.test(parts[at + 1] ?? '');
    const found = at % 2 === 1 && !isForMachine ? findAdvice(part) : undefined;
    return found && isAllowed(found, scope) ? found : undefined;
  });
}

function isAllowed({ names: [subject], remedy }: Found, scope: ActionScope | undefined): boolean {
  const isAction = remedy !== undefined && 'note' in remedy;
  if (!isAction || scope === 'any') return true;
  if (scope === undefined || subject === undefined) return false;
  return scope.includes(subject) || isPlaceholder(subject);
}

/** Splits a message into prose and code, alternately. Code is a command, or words in backticks. */
export function splitCode(text: string): string[] {
  const parts = text.split(
    /`([^`]+)`|(photoncloud-ctl [^;,`\n]{0,2000}?)(?=[;,\n]|\.? {0,9}$|\. | (?:or|and|if|shows|lists|says|names|again|for|on|as)(?![\w/-]))/,
  );
  return parts.filter((part: string | undefined) => part !== undefined);
}

// What the dashboard offers for an action of advice: a page, or an operation that pages/advice.tsx runs.
// Guarantees: no link leaves the dashboard, and none changes anything by itself.
import type { InputOf, OperationName } from '#dashboard/api/types.ts';
import { actionOf, type AdviceAction } from '#model/core/advice.ts';
import {
  type CommandInput,
  type CommandName,
  commandTable,
  type Field,
  type Spelling,
} from '#model/core/command-table.ts';

/** An operation that changes the cluster. `note`: its effect, for the confirmation. */
export interface Remedy {
  type: 'run';
  operation: OperationName;
  input: object;
  note: string;
}

/** An operation that only reads. `columns`: the fields of a table, if its result is a list. */
export interface Lookup {
  type: 'show';
  operation: OperationName;
  input: object;
  columns: readonly string[];
}

/** `label`: the text of the link. */
type Target = { label: string } & (Remedy | Lookup | { type: 'page'; href: string } | { type: 'edit' | 'unseal' });

function page(label: string, href: string): Target {
  return { type: 'page', label, href };
}

function run<N extends OperationName>(label: string, operation: N, input: InputOf<N>, note: string): Target {
  return { type: 'run', label, operation, input, note };
}

function show<N extends OperationName>(label: string, operation: N, input: InputOf<N>, ...columns: string[]): Target {
  return { type: 'show', label, operation, input, columns };
}

const overview = () => page('open the overview', '/');
const nodes = () => page('open the nodes', '/nodes');
const volumes = () => page('open the volumes', '/volumes');
const secrets = () => page('open the secrets', '/secrets');
const users = () => page('open the users', '/users');
const catalogs = () => page('open the catalogs', '/deploy?from=catalog');
const backupTargets = () => page('open the backup targets', '/settings/backups');
const registries = () => page('open the registry logins', '/settings/registries');
const alerts = () => page('open the alert channels', '/settings/alerts');
const domains = () => page('open the settings of domains', '/settings/domains');
const logForwarding = () => page('open the forwarding of logs', '/settings/logs');
const databases = () => page('open the databases', '/databases');
const nodePage = ({ node }: { node: string }) => page(`open the node ${node}`, `/nodes/${node}`);
const servicePage = ({ service }: { service: string }) => page(`open ${service}`, `/services/${service}`);
const revisions = ({ service }: { service: string }) =>
  page(`open the revisions of ${service}`, `/services/${service}/revisions`);
const terminal = (service: string) => page(`open a terminal of ${service}`, `/services/${service}/terminal`);
const runPage = ({ run: id }: { run: string }) => page('open the run', `/jobs/${id}`);
const stackPage = ({ stack }: { stack: string }) => page(`open the stack ${stack}`, `/stacks/${stack}`);
const deployments = ({ stack }: { stack: string }) =>
  page(`open the deployments of ${stack}`, `/stacks/${stack}/deployments`);
const defaults = () => page('open the defaults of the cluster', '/settings/variables');
const variables = ({ stack }: { stack: string }) =>
  page(`open the variables of ${stack}`, `/stacks/${stack}/variables`);
const serverPage = ({ server }: { server: string }) =>
  isPlaceholder(server) ? databases() : page(`open the database server ${server}`, `/databases/${server}`);

const offNote = 'Make sure first that the lost machine is off: otherwise two copies are written';

/** Splits a subject such as `node/n1`. Without a kind, it is a service or an instance. */
function splitSubject(subject: string): [kind: string | undefined, name: string] {
  const slash = subject.indexOf('/');
  return slash < 0 ? [undefined, subject] : [subject.slice(0, slash), subject.slice(slash + 1)];
}

/** Returns the service of an instance's id; undefined for any other name. */
function serviceOfInstance(name: string): string | undefined {
  return /^(.+)-\d+-[0-9a-f]{6}$/.exec(name)?.[1];
}

function explanation({ subject }: CommandInput<'explainSubject'>): Target | undefined {
  const [kind = 'service', name] = splitSubject(subject);
  if (kind === 'node') return page(`check the node ${name}`, `/nodes/${name}`);
  return kind === 'service' ? page(`check ${name}`, `/services/${name}`) : undefined;
}

/** Returns the page with the logs of the command's first subject: a node, a service or an instance. */
function logs({ previous, subjects: [subject = ''] }: CommandInput<'readLogs'>): Target | undefined {
  const [kind, name] = splitSubject(subject);
  if (kind === 'node') return page(`open the logs of the node ${name}`, `/nodes/${name}/logs`);
  if (kind !== undefined && kind !== 'service' && kind !== 'instance') return undefined;

  const service = kind === 'service' ? undefined : serviceOfInstance(name);
  if (service !== undefined) return page('open the logs', `/services/${service}/logs?instance=${name}`);
  return page('open the logs', `/services/${name}/logs${previous ? '?previous=1' : ''}`);
}

function checks({ topics: [topic] = [] }: CommandInput<'diagnoseCluster'>): Target | undefined {
  if (topic === undefined) return page('check the cluster', '/checks');
  const hasPage = ['cert', 'store', 'availability', 'network', 'os'].includes(topic);
  return hasPage ? page('check the cluster', `/checks/${topic}`) : undefined;
}

/**
 * Returns the dashboard's equivalent of an advised `delete`: the operation for an instance or a forced deletion, and
 * otherwise the service's page. Returns undefined for other kinds of records.
 */
function deletion({ force, ids = [], kind }: CommandInput<'deleteRecords'>): Target | undefined {
  const remove = (label: string, note: string) =>
    run(`${label} ${ids.join(', ')}`, 'deleteRecords', { kind, ids, force }, note);
  const [first] = ids;
  if (first === undefined) {
    // The command also takes one word, such as `service/web`.
    const [prefix, service] = splitSubject(kind);
    return prefix === 'service' ? servicePage({ service }) : undefined;
  }
  if (kind === 'instance') return remove('delete the instance', 'its record is deleted');
  if (kind === 'takeover' && force) return remove('acknowledge the takeover of', 'its record is deleted');
  if (kind !== 'service') return undefined;
  return force ? remove('delete the service', 'it stops, even if others need it') : servicePage({ service: first });
}

/**
 * Returns the dashboard's equivalent of an advised `db create`. With replicas and `wait`, the advice is to update the
 * members of an existing server; otherwise it leads to the page of databases.
 */
function databaseCreation({ image, name, replicas, stack, wait }: CommandInput<'createDatabaseServer'>): Target {
  if (replicas === undefined) return databases();
  if (!wait) return page('open a database server, and select Add replicas', '/databases');
  const note = 'its members restart one at a time, with the current scripts';
  return run(
    `update the members of ${name}`,
    'createDatabaseServer',
    { image, name, stack, replicas, resources: {} },
    note,
  );
}

/** What each kind of activity is called, and what its cancellation leaves. */
const cancellations = {
  move: ['the move', 'the data stays where it was'],
  rebalance: ['the rebalance', 'instances that have moved stay on their new nodes'],
  reboot: ['the reboot', 'no further node reboots'],
  'os-update': ['the update', 'no further node is updated'],
  'database-change': ['the change', 'the controller stops it, or acknowledges its failure'],
  takeover: ['the takeover', 'the stack is deleted, and the old containers start'],
} as const;

function cancellation(input: CommandInput<'cancelActivity'>): Target | undefined {
  if (!Object.hasOwn(cancellations, input.kind)) return undefined;
  const kind = input.kind as keyof typeof cancellations;
  const [noun, note] = cancellations[kind];
  const label = input.name === undefined ? `cancel ${noun}` : `cancel ${noun} of ${input.name}`;
  return run(label, 'cancelActivity', { ...input, kind }, note);
}

function editLabel({ id, kind }: CommandInput<'readForEdit'>): string {
  if (id !== undefined) return `edit the ${kind} ${id}`;
  return kind === 'cluster' ? 'edit the record of the cluster' : `edit the record ${kind}`;
}

/** A command without a row needs a terminal, and so does one for which its row returns nothing. */
// biome-ignore format: a table
const targets: { [N in CommandName]?: (input: CommandInput<N>) => Target | undefined } = {
  // Stacks
  addCatalog: catalogs,
  apply: () => page('apply a file', '/deploy?from=file'),
  approveCommit: stackPage,
  buildLog: ({ stack }) => page(`open the build log of ${stack}`, `/stacks/${stack}/deployments`),
  compareDeployments: deployments,
  connectStack: ({ stack }) => page('connect the repository', `/deploy?from=repository&stack=${stack}`),
  deleteStack: ({ networkDataIsDeleted = false, purge, stack }) => purge ? run(`purge the stack ${stack}`, 'deleteStack', { stack, purge, networkDataIsDeleted, confirm: true }, 'its services, history, variables and secrets are deleted permanently') : stackPage({ stack }),
  deployApp: stackPage,
  deployFiles: ({ stack }) => page('deploy the stack', `/deploy?from=file&stack=${stack}`),
  editStackFile: ({ stack }) => page(`edit the files of ${stack}`, `/stacks/${stack}/edit`),
  exportStack: ({ stack }) => page(`export the files of ${stack}`, `/stacks/${stack}/edit`),
  handBackStack: (input) => run(`hand ${input.stack} back to Docker Compose`, 'handBackStack', input, 'the stack is deleted, and its old containers start'),
  listStacks: overview,
  pullStack: (input) => run(input.services ? `update the image of ${input.services.join(', ')}` : `update the images of ${input.stack}`, 'pullStack', input, 'a rollout brings the images that the tags name now, also to databases'),
  resumeStack: stackPage,
  rollbackStack: deployments,
  rollbackWithData: deployments,
  rollbackWithHostAccess: deployments,
  searchApps: catalogs,
  importStackVariables: variables,
  listDefaults: defaults,
  setDefault: defaults,
  unshareDefaults: variables,
  setStackVariable: variables,
  setTraefikRoutes: stackPage,
  stackHistory: deployments,
  stackLogs: ({ previous, stack }) => page(`open the logs of ${stack}`, `/stacks/${stack}/logs${previous ? '?previous=1' : ''}`),
  stackStatus: stackPage,
  stackVariables: variables,
  stackWebhook: stackPage,
  startStack: (input) => run(`start the stack ${input.stack}`, 'startStack', input, 'its stopped services start'),
  stopStack: (input) => run(`stop ${input.services?.join(', ') ?? input.stack}`, 'stopStack', input, 'the containers are removed; settings and volumes stay'),
  unsetStackVariables: variables,
  updateCatalog: catalogs,

  // Services, jobs and records
  debug: ({ instance }) => terminal(serviceOfInstance(instance) ?? instance),
  deleteRecords: deletion,
  getRecords: (input) => show(`see the records of ${input.kind}`, 'getRecords', input),
  promoteRollout: servicePage,
  readForEdit: (input) => ({ type: 'edit', label: editLabel(input) }),
  readJobOutput: runPage,
  removeDomain: servicePage,
  restartService: servicePage,
  resumeRollout: servicePage,
  rolloutHistory: revisions,
  rolloutStatus: servicePage,
  runJob: ({ job }) => page(`open the job ${job}`, `/jobs/${job}`),
  scaleServices: ({ replicas }) => servicePage({ service: Object.keys(replicas)[0] ?? 'SERVICE' }),
  setServiceVariable: ({ service }) => page(`open the settings of ${service}`, `/services/${service}/settings`),
  stopRun: runPage,
  undoRollout: revisions,

  // Secrets, grants and registries
  addGrant: (input) => run(`review the host access of ${input.services.join(', ')}`, 'addGrant', input, 'the next step shows the access that it asks for'),
  createSecret: secrets,
  deleteSecret: secrets,
  listLogins: registries,
  listSecrets: secrets,
  loginRegistry: registries,
  logoutRegistry: registries,
  revokeGrant: (input) => run(`revoke the host access of ${input.service}`, 'revokeGrant', input, 'the instances that use it stop'),
  rotateKey: (input) => input.is_lost ? run('replace the lost master key', 'rotateKey', input, 'the secrets of the lost key stay unreadable, and must be set again') : run('rotate the master key', 'rotateKey', input, 'all secrets are encrypted with a new key'),
  setRoutePassword: secrets,
  setSecret: secrets,
  unsealKey: () => ({ type: 'unseal', label: 'unseal the cluster' }),

  // Volumes
  bindVolume: (input) => run(`bind ${input.slot} to ${input.node}`, 'bindVolume', input, `it starts only on this node, ${input.force ? 'even if its volumes are empty' : 'with the data there'}${input.machineIsOff ? `. ${offNote}` : ''}`),
  chooseVolume: (input) => run(`continue with the copy on ${input.node}`, 'chooseVolume', { ...input, confirm: true }, 'the app loses what it has written to the current copy since'),
  copyVolume: (input) => run(`copy ${input.name} to ${input.as}`, 'copyVolume', input, 'a new volume gets the files of this copy'),
  deleteVolume: volumes,
  listVolumes: volumes,
  moveVolume: (input) => input.machineIsOff ? run(`continue ${input.name} on ${input.to}`, 'moveVolume', input, `the app continues with the older copy there. ${offNote}`) : volumes(),
  releaseVolumes: (input) => input.slots.length === 1 ? run(`start ${input.slots.join()} without its data`, 'releaseVolumes', input, 'its next instance may start on any node, with empty volumes') : run(`start ${input.slots.join(', ')} without their data`, 'releaseVolumes', input, 'their next instances may start on any node, with empty volumes'),
  showVolume: volumes,
  startEmpty: (input) => run(`start ${input.slots} empty`, 'startEmpty', input, 'the app starts without its missing data'),
  startUnchecked: (input) => run(`start ${input.slots} without a check`, 'startUnchecked', input, 'a new database may get calls before the node stops it'),

  // Backups
  addBackupTarget: backupTargets,
  confirmRestore: () => run('confirm the restore', 'confirmRestore', {}, 'the cluster continues, and stops the instances that its backup does not know'),
  deleteDamagedBackups: ({ slots }) => run(`delete the damaged backups of ${slots}`, 'deleteBackups', { slots, which: 'damaged', confirm: true }, 'their undamaged files are lost too'),
  deleteExpiredBackups: () => run('delete the expired backups', 'deleteBackups', { which: 'expired', confirm: true }, 'the backups that the present retention does not keep are deleted permanently'),
  excludeFromBackups: ({ name }) => run(`exclude ${name} from backups`, 'includeInBackups', { name, isIncluded: false }, 'it gets no more backups'),
  includeInBackups: ({ name }) => run(`include ${name} in backups`, 'includeInBackups', { name, isIncluded: true }, 'backups include it from now on'),
  listBackups: volumes,
  listBackupTargets: backupTargets,
  restoreBackup: (input) => input.isMachineOff ? run(`restore ${input.slots} on another node`, 'restoreBackup', { ...input, confirm: true }, `the app continues with its last backup. ${offNote}`) : volumes(),
  restorePath: volumes,
  restoreRevision: (input) => run(`restore ${input.slots} as before the update`, 'restoreRevision', { ...input, confirm: true }, 'it gets the data and the revision of that time; its present data is kept as another volume'),
  restoreStack: ({ stack }) => page(`open the backups of ${stack}`, `/stacks/${stack}/data`),
  runBackup: volumes,
  runStackBackup: ({ stack }) => run(`back up ${stack}`, 'runStackBackup', { stack }, 'a backup of all its data starts now'),
  setBackupSchedule: ({ stack }) => page(`open the backup schedule of ${stack}`, `/stacks/${stack}/data`),
  testBackupTarget: backupTargets,
  verifyBackup: volumes,

  // Databases
  allowDatabases: serverPage,
  createDatabaseServer: databaseCreation,
  databaseShell: ({ server }) => terminal(server),
  detachDatabase: servicePage,
  listDatabases: databases,
  startDatabaseRestore: serverPage,
  startDatabaseRotation: serverPage,
  startDatabaseUpgrade: databases,

  // Nodes and networks
  addNodes: nodes,
  approveMachine: nodes,
  createToken: nodes,
  deleteDevice: nodes,
  deleteNode: (input) => run(`delete the node ${input.node}`, 'deleteNode', input, input.force ? 'it leaves the cluster, even with instances or data' : 'it leaves the cluster'),
  drainNode: nodePage,
  enableNetwork: () => run('turn the network on', 'enableNetwork', {}, 'the nodes connect their containers by WireGuard, and admit VPN devices'),
  explainPolicy: (input) => show(`see whether ${input.source} may call ${input.target}`, 'explainPolicy', input),
  leaveNode: ({ node }) => run(`remove the node ${node}`, 'leaveNode', { node, timeoutMs: 3_600_000 }, 'it is drained, and then deleted. Keep this page open until then'),
  listNodes: nodes,
  listPeers: nodes,
  listPendingMachines: nodes,
  reboot: nodes,
  rejectMachine: nodes,
  resumeNode: (input) => run(`resume the node ${input.node}`, 'resumeNode', input, 'it may write to the store again'),
  startRebalance: nodes,
  suggestMissingPolicies: () => show('see the missing policies', 'suggestMissingPolicies', {}),
  uncordonNode: nodePage,
  unsetMaintenanceWindow: () => page('open the maintenance window', '/settings/maintenance'),
  updateOs: nodes,

  // Certificates
  caRotationStatus: () => show('see the state of the rotation', 'caRotationStatus', {}),
  listCertificates: () => show('see the certificates', 'listCertificates', {}, 'holder', 'node_id', 'state', 'expires_at'),
  listDnsCertificates: domains,
  listHostCertificates: () => show('see the certificates of host names', 'listHostCertificates', {}, 'host', 'node_id', 'state', 'expires_at'),
  readInternalRoot: () => show('see the root certificate', 'readInternalRoot', {}),
  renewCertificates: (input) => run(`renew the certificates of ${input.holder}`, 'renewCertificates', input, 'it gets new certificates'),
  revokeCertificates: (input) => run('revoke the certificate', 'revokeCertificates', { ...input, reissue: true }, 'no peer accepts it any more'),
  setBaseDomain: domains,

  // Users
  createApiToken: users,
  createPersonalToken: users,
  disableUser: users,
  inviteUser: users,
  listApiTokens: users,
  listAudit: () => page('open the audit log', '/audit'),
  verifyAudit: () => page('verify the audit log', '/audit'),
  listPasskeys: users,
  listSessions: users,
  listUsers: users,
  revokeApiToken: users,
  whoAmI: () => page('open your account', '/account'),

  // Activities
  cancelActivity: cancellation,
  followActivity: overview,
  listActivities: overview,

  // Status, logs and alerts
  addAlertChannel: alerts,
  clusterStatus: overview,
  diagnoseCluster: checks,
  enableLogForwarding: logForwarding,
  explainSubject: explanation,
  listEvents: () => page('open the events', '/events'),
  listProblems: overview,
  logForwardingStatus: logForwarding,
  readLogs: logs,
  testAlertChannel: alerts,
};

/** Checks whether a value is a placeholder for the user's own, such as `NODE` or `SERVICE/SLOT`. */
function isPlaceholder(value: string): boolean {
  return /^[A-Z][A-Z_/]*$/.test(value);
}

/** Splits a value such as `node/NODE` into the parts that can be placeholders. A path, such as `/DATA`, is one part. */
function partsOf(value: string): string[] {
  return value.startsWith('/') || isPlaceholder(value) ? [value] : value.split('/');
}

/** Returns the action with the user's value in the place of a placeholder. */
export function withValue(action: AdviceAction, placeholder: string, value: string): AdviceAction {
  const fill = (field: unknown): unknown => {
    if (Array.isArray(field)) return field.map(fill);
    if (typeof field !== 'string') return field;
    const parts = partsOf(field).map((part) => (part === placeholder ? value : part));
    return parts.join('/');
  };
  const fields = Object.entries(action.input).map(([name, field]) => [name, fill(field)]);
  return { ...action, input: Object.fromEntries(fields) };
}

/** What the dashboard has for an action. `href`: its page, or else the address of pages/advice.tsx for it. */
export type Offer = Target & {
  action: AdviceAction;
  href: string;
  /** The values that the user must fill in. */
  placeholders: string[];
};

/**
 * Returns the dashboard's equivalent of an advised command, such as a page or an operation; undefined if it needs a
 * terminal. The action may come from a URL, so its name and input are checked, and its command is rendered again.
 */
export function offerFor({ input, name }: Pick<AdviceAction, 'name' | 'input'>): Offer | undefined {
  const action = checkedAction(name, input);
  const target = action && targets[name as CommandName]?.(action.input as never);
  if (!action || !target) return undefined;

  const values = Object.values(action.input).flat();
  const names = values.filter((value) => typeof value === 'string');
  const placeholders = names.flatMap(partsOf).filter(isPlaceholder);
  const label = target.label.replaceAll(/\b[A-Z]{4,}\b/g, (word) =>
    placeholders.includes(word) ? `a ${word.toLowerCase()}` : word,
  );
  if (target.type !== 'page') return { ...target, label, action, placeholders, href: addressOf(action) };

  const inAddress = names.filter((value) => target.href.includes(value.replace(/^(service|node|instance)\//, '')));
  if (!inAddress.every(isPlainName)) return undefined;
  // Without a name, the link leads to the list. The overview lists the services and stacks.
  const lacksName = placeholders.some((placeholder) => target.href.includes(placeholder));
  const list = /^\/(nodes|jobs|databases|deploy)/.exec(target.href)?.[0] ?? '/';
  return { ...target, label, action, placeholders, href: lacksName ? list : target.href };
}

/** Returns the address of pages/advice.tsx for an action. */
export function addressOf({ input, name }: Pick<AdviceAction, 'name' | 'input'>): string {
  return `/advice?${new URLSearchParams({ action: name, input: JSON.stringify(input) })}`;
}

function isPlainName(name: string): boolean {
  return /^[\w/][\w./-]*$/.test(name) && !name.includes('..');
}

/** Returns the action with a placeholder for each required field that it lacks; undefined if a field has a wrong type. */
function checkedAction(name: string, given: Readonly<Record<string, unknown>>): AdviceAction | undefined {
  if (!Object.hasOwn(commandTable, name)) return undefined;
  const [, fields = {}]: Spelling = commandTable[name as CommandName];

  const input: Record<string, unknown> = {};
  for (const [key, field] of Object.entries(fields)) {
    const value = given[key] ?? (field.isRequired && placeholderFor(key, field));
    if (value !== undefined && !hasType(value, field)) return undefined;
    input[key] = value;
  }
  return actionOf(name as CommandName, input);
}

function placeholderFor(key: string, { type }: Field): string | string[] {
  return type === 'texts' ? [key.toUpperCase()] : key.toUpperCase();
}

function hasType(value: unknown, { type }: Field): boolean {
  if (type === 'texts') return Array.isArray(value) && value.every((item) => typeof item === 'string');
  return typeof value === { text: 'string', number: 'number', switch: 'boolean', pairs: 'object' }[type];
}

/** A part of a text: prose, words in backticks, or the command of one of its actions. */
export type Part = { text: string; isCode?: true; action?: AdviceAction };

/** Splits a text at the commands of these actions, and at backticks. No other part of the text becomes an action. */
export function splitText(text: string, actions: readonly AdviceAction[] = []): Part[] {
  // One command may begin with another.
  const [longest, ...others] = actions.toSorted((a, b) => b.command.length - a.command.length);
  if (!longest)
    return text
      .split(/`([^`]+)`/)
      .map((part, index) => (index % 2 === 1 ? { text: part, isCode: true } : { text: part }));

  const command: Part = { text: longest.command, isCode: true, action: longest };
  const between = text.replaceAll(`\`${longest.command}\``, () => longest.command).split(longest.command);
  return between.flatMap((part, index) => [...(index > 0 ? [command] : []), ...splitText(part, others)]);
}

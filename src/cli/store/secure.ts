// Gives a store its certificates, and each client only the permissions that it needs: for `init`, and as `store secure`
// after a rotation of the CA, an import or a manual change.
// Guarantees: turns authentication on only if every member accepts the cluster's certificates and the operator has one,
// so that no client is locked out. Another run only fixes differences. With `dryRun`, writes nothing.
import { join } from 'node:path';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { storeFilesDir } from '#plan/store/store-tls.ts';
import { isEmbedded, nameOfStore, type StoreFacts, type StoreLimit, storeLimits } from '#plan/access/etcd-caveats.ts';
import { clientsOf, type NodeClient, type StoreClient } from '#plan/access/access-roles.ts';
import { suspensionOf } from '#plan/store/suspension.ts';
import type { StoreUserStep } from '#plan/access/user-changes.ts';
import { commitAudited } from '#ops/store/audited-commit.ts';
import type { DirectContext } from '#cli/core/context.ts';
import { listKind } from '#ops/store/read.ts';
import { printResult } from '#cli/output/result.ts';
import { type Administrator, asAdministrator, renewOperatorCredentials } from '#install/store/admin.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { type Checked, checkRights } from './verify-access.ts';
import { flagsFor, tlsProblems, writeMemberFiles } from '#install/store/members.ts';
import { count } from '#model/core/count.ts';
import type { InstallContext } from '#install/context.ts';
import { keyIdsOf } from '#plan/core/entries.ts';

export interface SecureOptions {
  ca: CaSource;
  /** Directory for the files of etcd's members. */
  out: string;
  /**
   * Directory of these files on the members' machines; by default /etc/etcd/tls, or in the data directory of the
   * embedded store.
   */
  memberDir: string | undefined;
  dryRun: boolean;
}

/** Name of a test client in a cluster without nodes. */
const testNodeName = 'photoncloud-check';

/** Takes the next step of `store secure`: it prepares the members that lack TLS, or else sets the access rights. */
export function secureStore(context: DirectContext, options: SecureOptions): Promise<number> {
  return asAdministrator(context, options.ca, async (administrator) => {
    const { storeCa, members, admin, access } = administrator;
    if (!admin || !access) return prepareMembers(context, { storeCa, members }, options);
    const isAuthOn = await access.isOn();
    // With authentication on, an unreachable member does not prevent a repair of permissions.
    const membersWithoutTls = members.filter(
      (member) => !(isAuthOn && member.anonymous.answer === 'none') && tlsProblems(member, storeCa).length > 0,
    );
    if (membersWithoutTls.length === 0)
      return setRights(context, { ...administrator, admin, access }, { isOn: isAuthOn, dryRun: options.dryRun });
    if (isAuthOn && !options.dryRun) {
      await access.apply(await access.plan(clientsOf(await nodesOf(admin))));
      // The new files may be from a CA that the operator's configuration does not trust yet.
      await renewOperatorCredentials(context, administrator);
    }
    return prepareMembers(context, administrator, options);
  });
}

// ---------------------------------------------------------------- members of etcd

/**
 * Writes the TLS files for each store member with a TLS problem, and prints where to copy them and which flags to set.
 * A dry run only prints.
 */
export async function prepareMembers(
  context: DirectContext,
  { storeCa, members, access }: Pick<Administrator, 'storeCa' | 'members' | 'access'>,
  { out, memberDir: named, dryRun }: Omit<SecureOptions, 'ca'>,
): Promise<number> {
  const { terminal } = context;
  // A store that accepts no certificate of the cluster can't be asked. The embedded store takes etcd's flags too.
  const storeName = access ? nameOfStore(await access.members()) : undefined;
  // The embedded store finds its files itself.
  const memberDir = named ?? ((storeName ?? 'etcd') === 'etcd' ? '/etc/etcd/tls' : undefined);
  const place = memberDir ?? `${storeFilesDir} in its --data-dir`;
  const membersWithoutTls = members
    .map((member) => ({ member, lacks: tlsProblems(member, storeCa) }))
    .filter(({ lacks }) => lacks.length > 0);
  const instructions = membersWithoutTls.map(({ member, lacks }) => ({
    endpoint: member.endpoint,
    lacks,
    files: `${out}/${member.host}`,
    flags: flagsFor(member, memberDir),
  }));
  if (!dryRun)
    for (const host of new Set(membersWithoutTls.map(({ member }) => member.host)))
      await writeMemberFiles(join(out, host), host, storeCa);
  printResult(context, { secured: false, members: instructions }, () => {
    for (const { endpoint, lacks, files, flags } of instructions) {
      terminal.out(`${storeName ?? 'the store'} at ${endpoint} ${lacks.join(', and ')}\n`);
      terminal.out(
        `  ${dryRun ? 'would write' : 'copy'} ${files}/${dryRun ? ', to be copied' : ''} to ${place} on its machine, readable only by ${storeName ?? 'the store'}, and set these flags:\n`,
      );
      for (const flag of flags) terminal.out(`    ${flag}\n`);
    }
    const isDown = members.every(({ anonymous }) => anonymous.answer === 'none');
    terminal.out(
      isDown
        ? '\nStart the store with these flags.\n'
        : '\nRestart the members one after another. Apps and calls continue meanwhile.\n',
    );
    terminal.out('Then run the same command again: it sets the rights and turns authentication on.\n');
  });
  return exitCodes.done;
}

// ---------------------------------------------------------------- users, roles, permissions

type ConnectedAdministrator = Required<Administrator>;

async function nodesOf(context: InstallContext): Promise<NodeClient[]> {
  return (await listKind(context, 'node')).map((found) => ({
    kind: 'node',
    name: keyIdsOf(found)[0] ?? '',
    isSuspended: found.ok && found.kind === 'node' && suspensionOf(found.entry.record) !== undefined,
  }));
}

interface PlannedRights {
  isOn: boolean;
  steps: readonly StoreUserStep[];
  nodes: readonly NodeClient[];
  facts: StoreFacts & { count: number };
}

/**
 * Plans the users and roles that secure the store. `isOn`: authentication is on already. If it is off, throws if the
 * endpoints leave out a member.
 */
async function planRights({ admin, access }: ConnectedAdministrator, isOn: boolean): Promise<PlannedRights> {
  const { endpoints } = admin;
  const nodes = await nodesOf(admin);
  const steps = await access.plan(clientsOf(nodes));
  const facts = await access.members();
  if (!isOn && facts.count > endpoints.length) {
    throw new PhotonError(
      'invalid_argument',
      `only ${count(endpoints.length, 'endpoint')} given, but etcd has ${facts.count} members`,
      {
        next: 'Name all members with --endpoints: a member that accepts no certificates would lock out its clients',
      },
    );
  }
  return { isOn, steps, nodes, facts };
}

async function setRights(
  context: DirectContext,
  administrator: ConnectedAdministrator,
  { isOn, dryRun }: { isOn: boolean; dryRun: boolean },
): Promise<number> {
  const planned = await planRights(administrator, isOn);
  if (dryRun) return printPlan(context, { ...planned, limits: storeLimits(planned.facts) });
  return printSecured(context, await applyRights(context, administrator, planned));
}

/** Gives each client its permissions, gives the operator a certificate, and turns authentication on. */
export async function turnRightsOn(context: DirectContext, administrator: ConnectedAdministrator): Promise<Secured> {
  return applyRights(context, administrator, await planRights(administrator, await administrator.access.isOn()));
}

/** Applies the planned permissions, turns authentication on, audits that, and tests the result. */
async function applyRights(
  context: DirectContext,
  administrator: ConnectedAdministrator,
  { isOn, steps, nodes, facts }: PlannedRights,
): Promise<Secured> {
  const { admin, access } = administrator;
  await access.apply(steps);
  const configFile = await renewOperatorCredentials(context, administrator);
  if (!isOn) await access.turnOn();
  if (!isOn || steps.length > 0)
    await commitAudited(admin, { writes: [] }, [
      { action: 'store_secured', subject: `store/${admin.clusterId}`, count: steps.length },
    ]);
  const checked = await checkAll(administrator, nodes[0]);
  const store = isEmbedded(facts) ? nameOfStore(facts) : `etcd ${facts.version}`;
  return { steps, limits: storeLimits(facts), checked, configFile, nodes: nodes.length, version: facts.version, store };
}

/** Tests the store's permissions as a node, a sidecar and an operator. Without a node, it grants a temporary one. */
async function checkAll(
  { admin, access, storeCa, foreignCa }: ConnectedAdministrator,
  existing: NodeClient | undefined,
): Promise<Checked> {
  const { clusterId, endpoints } = admin;
  const node: NodeClient = existing ?? { kind: 'node', name: testNodeName };
  const clients: StoreClient[] = [node, { kind: 'mesh' }, { kind: 'operator' }];
  if (!existing) await access.grant(node);
  try {
    const total: Checked = { count: 0, wrong: [] };
    const lifetimeMs = 3_600_000;
    for (const client of clients) {
      const issued = storeCa.client(client, lifetimeMs);
      const asClient = admin.over({
        endpoints,
        identity: () => issued,
        ...(foreignCa !== undefined && { caFile: foreignCa }),
      });
      const { count, wrong } = await checkRights(clusterId, client, asClient.store);
      await asClient.store.close();
      total.count += count;
      total.wrong.push(...wrong);
    }
    return total;
  } finally {
    if (!existing) await access.revoke(node);
  }
}

// ---------------------------------------------------------------- output

/** Describes one change of the store's users and roles. */
function textOf(step: StoreUserStep): string {
  switch (step.step) {
    case 'grant_right':
      return `role ${step.role}: may ${step.write ? 'read and write' : 'read'} ${step.prefix}`;
    case 'revoke_right':
      return `role ${step.role}: loses access to ${step.prefix}`;
    case 'grant_role':
      return `user ${step.user}: gets the role ${step.role}`;
    case 'revoke_role':
      return `user ${step.user}: loses the role ${step.role}`;
    case 'add_role':
    case 'delete_role':
      return `role ${step.role}: ${step.step === 'add_role' ? 'created' : 'deleted'}`;
    case 'add_user':
    case 'delete_user':
      return `user ${step.user}: ${step.step === 'add_user' ? 'created without a password' : 'deleted'}`;
  }
}

/** Prints what securing the store would change. */
function printPlan(
  context: DirectContext,
  plan: { isOn: boolean; steps: readonly StoreUserStep[]; limits: readonly StoreLimit[] },
): number {
  const { isOn, steps, limits } = plan;
  const { terminal } = context;
  printResult(context, { secured: isOn && steps.length === 0, authentication: isOn, changes: steps, limits }, () => {
    for (const step of steps) terminal.out(`${textOf(step)}\n`);
    if (!isOn) terminal.out('authentication: turned on\n');
    terminal.out(
      isOn && steps.length === 0 ? 'no changes are needed\n' : '\nNothing was changed: this was a dry run.\n',
    );
  });
  return exitCodes.done;
}

interface Secured {
  steps: readonly StoreUserStep[];
  limits: readonly StoreLimit[];
  checked: Checked;
  /** The configuration file that was written. */
  configFile: string | undefined;
  nodes: number;
  version: string;
  /** Name and version of the store program. */
  store: string;
}

/** Prints the result of securing the store. The exit code is a failure if a test of a permission was wrong. */
function printSecured(context: DirectContext, secured: Secured): number {
  const { steps, limits, checked, configFile, nodes, version } = secured;
  const wrote = configFile === undefined ? {} : { config_file: configFile };
  const result = {
    secured: true,
    version,
    nodes,
    changes: steps,
    checked: checked.count,
    wrong: checked.wrong,
    limits,
    ...wrote,
  };
  printResult(context, result, () => describeSecured(context, secured));
  return checked.wrong.length === 0 ? exitCodes.done : exitCodes.failed;
}

/** Prints the result of `store secure`, and the limits of access control in that store. */
function describeSecured(
  { terminal }: DirectContext,
  { steps, limits, checked, configFile, nodes, store }: Secured,
): void {
  const line = (name: string, text: string): void => terminal.out(`  ${name.padEnd(16)} ${text}\n`);
  terminal.out('the store is secured\n');
  line(
    'users and rights',
    `${count(nodes, 'node')} and all other clients: ${steps.length === 0 ? 'unchanged' : count(steps.length, 'change')}`,
  );
  const verdict = checked.wrong.length === 0 ? 'correct' : `${checked.wrong.length} wrong`;
  line('checked', `${count(checked.count, 'right')}, each as its client: ${verdict}`);
  if (configFile !== undefined) line('your access', `a certificate for a year, configured in ${configFile}`);
  for (const text of checked.wrong) terminal.err(`${text}\n`);
  terminal.out(`\nLimits of access control in ${store}:\n`);
  for (const [at, { message, next }] of limits.entries()) {
    terminal.out(`  - ${message}\n`);
    // Consecutive limits with the same advice print it once, after the last of them.
    if (next !== undefined && limits[at + 1]?.next !== next) terminal.out(`    → ${next}\n`);
  }
}

// Checks the store: whether it accepts writes, whether it has access control, and the limits of that.
import { explainReason, reasonOf } from '#model/explain/reasons.ts';
import { nameOfStore, storeLimits, unavoidable } from '#plan/access/etcd-caveats.ts';
import { suspensionOf } from '#plan/store/suspension.ts';
import { formatRefusal } from '#plan/store/store-trust.ts';
import type { StoreFacts } from './facts.ts';
import { checkFindings, notChecked, troubleOf, troubleOfFinding, troublesOf } from './finding.ts';
import { type Finding, isKnown } from '#plan/core/finding.ts';
import { clusterBackupFindings, masterKeyFindings } from '#plan/explain/findings/controllers.ts';
import type { StoreAccessFacts } from '#plan/explain/findings/facts.ts';
import { findingOf } from '#plan/explain/findings/finding.ts';
import { conditionFinding } from '#plan/explain/findings/nodes.ts';
import { spaceFindings, trustFindings } from '#plan/explain/findings/store.ts';

/** Checks whether programs trust the store, its space, and its access control. */
export function checkStore(store: StoreFacts): Finding[] {
  return [...checkTrust(store), ...checkSpaceAndAccess(store)];
}

/**
 * Checks that the backups of the cluster are recent and were copied off their machine. Returns nothing if the client
 * may not read the controllers: the check `store_trust` reports that.
 */
export function checkBackups(
  { backupTargets, controllers }: Pick<StoreFacts, 'backupTargets' | 'controllers'>,
  nowMs: number,
): Finding[] {
  const all = isKnown(controllers) ? controllers.value : [];
  const backups = all.flatMap(({ backup }) => backup ?? []);
  const { at, copied } =
    backups.find((backup) => backup.copied?.target) ?? backups.find((backup) => backup.copied) ?? {};
  const targets = backupTargets && isKnown(backupTargets) ? backupTargets.value : [];
  const troubles = clusterBackupFindings(all, targets, nowMs).map(troubleOfFinding);
  const how = copied?.target === undefined ? 'copy_command has copied' : `the target ${copied.target} has received`;
  return checkFindings('backup', troubles, backups.length, `${how} the backup of the cluster from ${at}`);
}

/** Checks that controllers have the master key; skipped on a node, which may not read the record. */
export function checkMasterKey({ controllers, isNode, masterKeys }: StoreFacts): Finding[] {
  if (!masterKeys || isNode || !isKnown(controllers)) return [];
  const troubles = troublesOf(masterKeys, (record) =>
    masterKeyFindings(record, controllers.value).map(troubleOfFinding),
  );
  const having = controllers.value.filter(({ master_key_ids: ids }) => ids.length > 0);
  return checkFindings('master_key', troubles, having.length, 'the controllers have the master key of secrets');
}

function checkTrust({ controllers, format }: StoreFacts): Finding[] {
  const unsupportedFormat = formatRefusal(format);
  if (unsupportedFormat)
    return checkFindings(
      'store_trust',
      [troubleOfFinding(findingOf('store', explainReason(unsupportedFormat)))],
      1,
      '',
    );
  const troubles = troublesOf(controllers, (all) => trustFindings(all).map(troubleOfFinding));
  const count = isKnown(controllers) ? controllers.value.length : 0;
  return checkFindings('store_trust', troubles, count, 'the controllers trust the store');
}

function checkSpaceAndAccess({ access, nodes, operators, isOwn, isNode, voters }: StoreFacts): Finding[] {
  if (!isKnown(access)) return checkFindings('store_access', [notChecked(access)], 1, '');
  const name = nameOfStore(access.value);
  const versions = voters && isKnown(voters) ? voters.value.flatMap(({ version }) => version ?? []) : [];
  return [
    ...checkSpace(access.value, nodes),
    ...checkAccess(name, access.value, isOwn, versions),
    ...(access.value.isOn && !isNode ? checkOperators(operators) : []),
  ];
}

/**
 * Checks that the store has space and accepts writes. A client that may not read the nodes learns that from other
 * checks.
 */
function checkSpace(access: StoreAccessFacts, nodes: StoreFacts['nodes']): Finding[] {
  const suspensions = (isKnown(nodes) ? nodes.value : []).flatMap((record) => {
    const condition = suspensionOf(record);
    if (!condition) return [];
    const trouble = troubleOfFinding(conditionFinding(record.node_id, condition));
    return { ...trouble, message: `node ${record.node_id}: ${trouble.message}` };
  });
  const troubles = [...suspensions, ...spaceFindings(access).map(troubleOfFinding)];
  return checkFindings('store_space', troubles, 1, `${nameOfStore(access)} accepts writes`);
}

/** Lists the users with access to the store, as a finding. Only an administrator may list all of them. */
function checkOperators(operators: StoreFacts['operators']): Finding[] {
  const all = isKnown(operators) ? operators.value : [];
  const list = all.map(({ user, role }) => `${user} (${role})`).join(', ');
  return checkFindings(
    'store_users',
    troublesOf(operators, () => []),
    all.length,
    `users with access that this client may list: ${list}`,
  );
}

/**
 * Returns the findings about a store's access control and its known limits. `versions` includes the other members, as a
 * client can choose the one with a flaw. `access.isOn`: the store authenticates its clients.
 */
function checkAccess(
  name: string,
  access: StoreAccessFacts,
  acceptsOnlyOwnUser: boolean,
  versions: readonly string[],
): Finding[] {
  if (!access.isOn && acceptsOnlyOwnUser)
    return checkFindings('store_access', [], 1, `${name} accepts only root and its own user on this machine`);
  if (!access.isOn) return checkFindings('store_access', [troubleOf(reasonOf('store_open', { store: name }))], 1, '');
  const limitsOfAllVersions = [access.version, ...versions].flatMap((version) => storeLimits({ ...access, version }));
  const limits = [...new Map(limitsOfAllVersions.map((limit) => [limit.id, limit])).values()].flatMap(
    ({ id, message, next = '' }) =>
      checkFindings(
        id,
        [unavoidable.has(id) ? undefined : { result: 'warn', message, advice: next }],
        1,
        `known limit: ${message}`,
      ),
  );
  return [
    ...checkFindings('store_access', [], 1, `${name} authenticates clients and restricts each to its own keys`),
    ...limits,
  ];
}

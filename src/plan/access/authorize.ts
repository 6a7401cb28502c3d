// Decides everything that a user asks of a controller. Neither the store nor an agent knows the roles below operator.
// Pure.
// Guarantees: what no rule allows is refused. A role for a stack allows no more than the same role for the cluster, and
// no access to a machine.
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { leaderKey, parseKey, reportsPrefix, clusterPrefix, deployerPrefix, secretsPrefix } from '#model/core/keys.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { withAuthor } from '#plan/grants/authors.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { certificateStack, isInCertificateStack } from '#model/ingress/dns-certificates.ts';
import { type SecretId, stackOfScope } from '#model/secrets/secrets.ts';
import { isInstanceIdOf } from '#plan/apps/instances/instance-views.ts';
import { secretRefusal } from './secrets.ts';
import { type UserRole, hasRole, type Principal, roleIn, stacksWith } from './principal.ts';
import type { OperationRule } from '#model/access/operation-rules.ts';
import { Owners } from './owners.ts';
import { type RecordRule, recordRules } from './record-rules.ts';
import { StackScope } from './stack-scope.ts';

/** The role that each function of an agent's API needs. */
const agentFunctions = {
  logs: 'viewer',
  /** Logs of the node's own programs, which have the addresses of callers and operators. */
  program_logs: 'operator',
  tunnel: 'operator',
  usage: 'viewer',
  /** Also `exec`, which uses its channel. */
  debug: 'operator',
  /** To delete one, or to send versions of its files without a deployment. */
  volumes: 'operator',
  /** To send the files of a new volume. They count only for a service whose record has their hash. */
  archives: 'deployer',
  /** To find the data of other programs, at any path that an operator can grant. */
  data: 'operator',
  /** To learn whether Docker Compose has a project with the name of a stack, and on which networks a Traefik runs. */
  project: 'deployer',
  /** To send an image: a deployer chooses images anyway. */
  push: 'deployer',
  /** Also their logs and images, which show the code of the stack. */
  builds: 'deployer',
  /** To let a builder fetch from a URL. */
  git: 'deployer',
  /** To read the repository of a catalog. */
  catalog: 'viewer',
} as const satisfies Record<string, UserRole>;

/**
 * A request to an agent. Without `stack`, `service` and `volume`, its answer is about all stacks, unless `isFiltered`.
 */
export interface AgentCall {
  function: keyof typeof agentFunctions;
  stack?: string | undefined;
  service?: string;
  instance?: string;
  volume?: string;
  /** The answer says nothing about a stack, or the controller removes what the user may not see. */
  isFiltered?: boolean;
  /** The service has, or may have, access to its machine. */
  hasGrant?: boolean;
  /** `policy.deployers` of the node lacks the service's stack, and the call would run a command there. */
  refusesDeployers?: boolean;
  /** `policy.deployers` of the node lacks the user's stacks, and its engine would unpack the user's image. */
  refusesImages?: boolean;
}

export type Request =
  /** Without `stack`: for any stack of the user. */
  | { type: 'operation'; rule: OperationRule; stack?: string | undefined }
  /** Without `value`: whether it may know that the record is absent. */
  | { type: 'read'; key: string; value?: string | undefined }
  /** Without `after`, a deletion. An empty one asks whether any value could be written. */
  | { type: 'write'; key: string; before: string | undefined; after: string | undefined }
  | { type: 'delete-range'; key: string; end: string }
  | ({ type: 'agent' } & AgentCall)
  | { type: 'secret'; id: SecretId; isChange: boolean }
  | { type: 'master-key' };

/** Requests about records and agents need it. */
export interface AccessFacts {
  clusterId: string;
  owners: Owners;
}

const noFacts: AccessFacts = { clusterId: '', owners: new Owners() };

/** Returns why the user may not make the request; undefined if it is allowed. */
export function whyForbidden(principal: Principal, request: Request, facts: AccessFacts = noFacts): string | undefined {
  switch (request.type) {
    case 'operation': {
      const { rule, stack } = request;
      if (!rule.forStacks) return describeMissingRole(principal, rule.role);
      if (stack !== undefined) return describeMissingRole(principal, rule.role, stack);
      if (stacksWith(principal, rule.role).length > 0) return undefined;
      const hasOnlyStackRoles = !roleIn(principal) && stacksWith(principal, 'viewer').length > 0;
      return hasOnlyStackRoles
        ? `this needs the role ${rule.role}, and you have it for no stack`
        : describeMissingRole(principal, rule.role);
    }
    case 'read':
      return mayRead(principal, request, facts) ? undefined : 'your roles do not show it';
    case 'write':
      return writeRefusal(principal, request, facts);
    case 'delete-range':
      return isInReportsOfNode(request, facts)
        ? describeMissingRole(principal, 'operator')
        : 'only the controller deletes ranges';
    case 'agent':
      return agentRefusal(principal, request, facts);
    case 'secret': {
      const stack = stackOfScope(request.id.scope);
      const role = roleIn(principal, stack);
      return role
        ? secretRefusal(role, request.id, request.isChange)
        : describeMissingRole(principal, 'deployer', stack);
    }
    case 'master-key':
      return describeMissingRole(principal, 'operator');
  }
}

/** Checks whether a key range lies within one node's reports, which an operator deletes with the node. */
function isInReportsOfNode({ end, key }: { key: string; end: string }, { clusterId }: AccessFacts): boolean {
  const [nodeId = ''] = key.slice(reportsPrefix(clusterId).length).split('/');
  const prefix = reportsPrefix(clusterId, nodeId);
  // `0` is the character after the slash.
  return key.startsWith(prefix) && (end.startsWith(prefix) || end === `${prefix.slice(0, -1)}0`);
}

/** Returns a sentence about the role that a user lacks, for the cluster or a stack; undefined if the user has it. */
function describeMissingRole(principal: Principal, needed: UserRole, stack?: string): string | undefined {
  if (hasRole(principal, needed, stack)) return undefined;
  const where =
    stacksWith(principal, 'viewer').length === 0
      ? ''
      : stack === undefined
        ? ' for the cluster'
        : ` for the stack ${stack}`;
  const stacks = stack === undefined ? stacksWith(principal, needed) : [];
  const own = `${stacks.length === 1 ? 'the stack' : 'the stacks'} ${stacks.join(', ')}`;
  if (stacks.length > 0)
    return `this needs the role ${needed} for the cluster, and you have it only for ${own}; name a stack, as with --stack`;
  return `this needs the role ${needed}${where}, and you have ${roleIn(principal, stack) ?? 'none'}`;
}

/** Returns the scope of the stacks in which the user has at least this role. */
export function stackScopeOf(principal: Principal, role: UserRole, { owners }: AccessFacts): StackScope {
  return new StackScope(stacksWith(principal, role), owners);
}

/**
 * Returns the stack through which the user sees a service; undefined with a role for the cluster, or if the user does
 * not see it.
 */
export function limitingStackOf(principal: Principal, service: string, { owners }: AccessFacts): string | undefined {
  const stacks = roleIn(principal) ? [] : stacksWith(principal, 'viewer');
  return stacks.find((stack) => stack === owners.stackOf(service, stacks));
}

/** Returns whether every role for the cluster reads all keys that begin with this text. */
export function isOfViewers(clusterId: string, prefix: string): boolean {
  return [clusterPrefix, deployerPrefix].some((prefixFor) => prefix.startsWith(prefixFor(clusterId)));
}

/** Checks whether a user may read a key. With roles only for stacks, the record must belong to one of them. */
function mayRead(
  principal: Principal,
  { key, value }: { key: string; value?: string | undefined },
  facts: AccessFacts,
): boolean {
  const { clusterId } = facts;
  const parsed = parseKey(clusterId, key);
  const rule = parsed && (recordRules[parsed.kind] as RecordRule<AnyRecord>);
  if (key.startsWith(secretsPrefix(clusterId)))
    return parsed ? rule?.toRead !== undefined && hasRole(principal, rule.toRead) : hasRole(principal, 'operator');
  if (!isOfViewers(clusterId, key)) return false;
  if (roleIn(principal)) return true;
  if (principal.roles.length === 0) return false;
  if (!parsed) return key === leaderKey(clusterId);
  if (isOwner(principal, rule, () => recordIn(clusterId, key, value))) return true;
  let fields: Record<string, unknown> | undefined;
  const storedRecord = { ids: parsed.ids, fields: () => (fields ??= parseJsonObject(value)) };
  return rule?.isSeen?.(stackScopeOf(principal, 'viewer', facts), storedRecord) ?? false;
}

/** Checks whether a record belongs to the user. It is parsed only if its kind has owners. */
function isOwner(
  principal: Principal,
  rule: Pick<RecordRule<AnyRecord>, 'ownerOf'> | undefined,
  parse: () => AnyRecord | undefined,
): boolean {
  const record = rule?.ownerOf && parse();
  return record !== undefined && rule?.ownerOf?.(record) === principal.name;
}

function recordIn(clusterId: string, key: string, value: string | undefined): AnyRecord | undefined {
  const parsed =
    value === undefined
      ? undefined
      : parseEntry(clusterId, { key, value, createRevision: 0, modRevision: 0, lease: '0' });
  return parsed?.ok ? parsed.entry.record : undefined;
}

/**
 * Returns a function that removes from a stored value what concerns other stacks than the user's. It turns an invalid
 * value into an empty text. Returns undefined if the user may see the whole value.
 */
export function redactionOf(
  principal: Principal,
  key: string,
  facts: AccessFacts,
): ((value: string) => string) | undefined {
  const kind = roleIn(principal) ? undefined : parseKey(facts.clusterId, key)?.kind;
  const rule = kind && (recordRules[kind] as RecordRule<AnyRecord>);
  if (!rule?.redact) return undefined;
  return (value) => {
    const record = recordIn(facts.clusterId, key, value);
    const redacted = record && rule.redact?.(stackScopeOf(principal, 'viewer', facts), record);
    if (!redacted) return '';
    return redacted === record ? value : encodeRecord(redacted);
  };
}

/**
 * Returns the value that the store gets if a deployer writes `after`: a service or a stack has `by_deployer` then,
 * whatever the operation has decided.
 */
export function withDeployerMark(
  clusterId: string,
  { after, before, key }: { key: string; before: string | undefined; after: string },
): string {
  const kind = parseKey(clusterId, key)?.kind;
  const record = kind === 'service' || kind === 'stack' ? recordIn(clusterId, key, after) : undefined;
  if (!record) return after;
  if (kind === 'stack') return encodeRecord({ ...(record as Stack), by_deployer: true });
  return encodeRecord(
    withAuthor(record as Service, recordIn(clusterId, key, before) as Service | undefined, 'deployer'),
  );
}

/** Returns why a user must not create, update or delete this record, or undefined if that is allowed. */
function writeRefusal(
  principal: Principal,
  request: Request & { type: 'write' },
  facts: AccessFacts,
): string | undefined {
  const { after, before, key } = request;
  const { clusterId } = facts;
  const parsed = parseKey(clusterId, key);
  const rule = parsed && (recordRules[parsed.kind] as RecordRule<AnyRecord>);
  if (!parsed || !rule || rule.toWrite === 'none') return 'only the controller writes it';
  if (after === undefined && isOwner(principal, rule, () => recordIn(clusterId, key, before))) return undefined;

  // A service there could print the credentials of a DNS provider, and each run counts towards the limits of a CA.
  const [firstId = ''] = Object.values(parsed.ids);
  if (isInCertificateStack(firstId) && !hasRole(principal, 'operator'))
    return `only an operator changes the stack ${certificateStack}, which orders certificates`;

  const refusal = contentRefusal(principal, request, rule, facts);
  if (refusal !== undefined) return refusal;

  // A role for the whole cluster suffices. A role for stacks does only if the kind has a rule for that.
  const role = rule.toWrite ?? 'operator';
  const missingClusterRole = describeMissingRole(principal, role);
  const stacks = stacksWith(principal, role);
  if (missingClusterRole === undefined || !rule.changeRefusal || stacks.length === 0) return missingClusterRole;

  // The key of a new policy need not be visible: for a caller of another stack, its id can begin with that stack.
  const isNewPolicy = parsed.kind === 'policy' && before === undefined && after !== undefined;
  const withStackRoles = { name: principal.name, roles: stacks.map((stack) => ({ role, stack })) };
  if (!isNewPolicy && !mayRead(withStackRoles, { key, value: before }, facts))
    return `it is outside the stacks in which you are ${role}: ${stacks.join(', ')}`;
  // An empty value only asks whether any value could be written.
  if (after === '') return undefined;

  const [previous, next] = [before, after].map((value) => recordIn(clusterId, key, value));
  if (after !== undefined && !next) return 'it is invalid';
  if (before !== undefined && !previous && parsed.kind === 'policy') return 'the stored record is invalid';
  return rule.changeRefusal(stackScopeOf(principal, role, facts), next, previous);
}

/** Returns why the new content of a record is forbidden: a field needs a higher role, or it names another author. */
function contentRefusal(
  principal: Principal,
  { after, before, key }: Request & { type: 'write' },
  rule: RecordRule<AnyRecord>,
  { clusterId, owners }: AccessFacts,
): string | undefined {
  // An invalid value destroys a record too. An empty one only asks whether any value could be written.
  if (rule.toDelete && !hasRole(principal, rule.toDelete) && after !== '' && !recordIn(clusterId, key, after))
    return after === undefined ? `only an ${rule.toDelete} deletes it` : 'it is invalid';

  if (rule.onlyForOperators && !hasRole(principal, 'operator'))
    for (const value of [before, after]) {
      const record = recordIn(clusterId, key, value);
      const what = record && rule.onlyForOperators(record);
      if (what !== undefined) return `only an operator changes ${what}`;
    }

  for (const role of ['operator', 'admin'] as const) {
    const check = role === 'admin' ? 'needsAdmin' : 'needsOperator';
    if (!rule[check] || hasRole(principal, role)) continue;
    const [stored, written] = [before, after].map((value) => recordIn(clusterId, key, value));
    const what = written && rule[check](written, stored);
    if (what !== undefined) return `only an ${role} ${what}`;
  }

  if (!rule.authorRefusal) return undefined;
  const written = recordIn(clusterId, key, after);
  if (written) return rule.authorRefusal(principal, written, { before: recordIn(clusterId, key, before), owners });
  // The author of an invalid record cannot be checked, and the record may become valid in a later release.
  return after ? 'it is invalid' : undefined;
}

/** Returns why a user must not make this call to an agent, or undefined if that is allowed. */
function agentRefusal(principal: Principal, call: AgentCall, facts: AccessFacts): string | undefined {
  const { hasGrant = true, instance, isFiltered, service, volume } = call;
  if (call.refusesImages) return 'policy.deployers of the node lacks your stacks, so it accepts no image from you';

  // A call that names a stack needs the role for that stack. If it is about no service, it needs nothing else.
  const role = agentFunctions[call.function];
  const namesStack = call.stack !== undefined;
  if (namesStack && (service === undefined || !hasRole(principal, role, call.stack)))
    return describeMissingRole(principal, role, call.stack);

  // A role for the whole cluster allows everything below.
  const missingClusterRole = describeMissingRole(principal, role);
  if (missingClusterRole === undefined) return undefined;

  // A terminal has the access of its app, and a tunnel reaches what an app with the host network does.
  const reachesMachine = role === 'operator' && hasGrant;
  const stack = service === undefined || reachesMachine ? undefined : limitingStackOf(principal, service, facts);
  if (stack !== undefined && !hasRole(principal, role, stack)) return describeMissingRole(principal, role, stack);
  if (stacksWith(principal, role).length === 0) return missingClusterRole;

  // The user has the role for some stacks, to which the subject of the call must belong.
  const scope = stackScopeOf(principal, role, facts);
  if (volume !== undefined)
    return scope.hasVolume(volume) ? undefined : `the volume ${volume} is outside the stacks in which you are ${role}`;
  if (service === undefined) return isFiltered ? undefined : missingClusterRole;
  // An agent finds the output of an instance by its id alone.
  if (!scope.hasService(service) || (instance !== undefined && !isInstanceIdOf(service, instance)))
    return `${instance ?? service} is outside the stacks in which you are ${role}`;

  // The archive of an agent may have output from a time when another stack had this name.
  if (call.function === 'logs' && !namesStack) return 'with a role for a stack, add stack=NAME to the request';
  if (call.refusesDeployers)
    return `policy.deployers of the node lacks the stack of ${service}, so ${missingClusterRole}`;
  return reachesMachine ? `${service} has access to its machine, so ${missingClusterRole}` : undefined;
}

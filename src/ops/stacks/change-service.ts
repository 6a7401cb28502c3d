// Changes the environment variables, domains and databases of one service where the change lasts: in the record of its
// stack, which each deployment adds to the compose files, or else in its own record.
// Guarantees: no message has the value of an environment variable.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import type { Deployment, Service, ServiceOverrides, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { serviceVariable } from '#model/stacks/rules.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { checkHostName } from '#ops/ingress/dns.ts';
import { applyRecords, diffRecords } from '#ops/records/apply.ts';
import type { ChangeEvent, DryRun } from './events.ts';
import { currentNumber } from '#plan/stacks/deployments.ts';
import { changeStackRecord, type Content, readContent, readStackRecord, refuseChanged } from './record.ts';
import { redeploy, subjectOf } from './redeploy.ts';
import { checkChange, readValid } from '#ops/store/change.ts';
import { readOne, readRecords } from '#ops/store/read.ts';
import { isComplete, type Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { parse } from '#ops/write/parsers.ts';
import { refuseTakenRoutes } from '#ops/write/warnings.ts';
import { planChanges } from '#ops/write/write.ts';
import { openHostWarnings, overridesOf, overridesWith } from '#plan/stacks/overrides.ts';
import {
  type AllChanges,
  type Changes,
  changedLists,
  changedRecord,
  checkChanges,
  chosenJobs,
  firstMissing,
  refusal,
  withDomainPorts,
} from '#plan/stacks/service-changes.ts';
import { listeningPortsOf } from '#plan/stacks/running-ports.ts';

/** The input of `changeService`. */
export interface ChangeInput extends Changes, Consent, DryRun {
  service: string;
}

type ChangeContext = AgentsContext & SecretsContext;
type Changing = AsyncGenerator<ChangeEvent, Written[]>;

/**
 * Sets or removes environment variables, domains and databases of a service. For a service of compose files, the change
 * is a deployment that later ones keep, and only what was added in this way can be removed. Throws `not_found`,
 * `invalid_argument`, and as `deployStack`.
 * @role deployer for stacks, changes, secret
 */
export async function* changeService(context: ChangeContext, input: ChangeInput): Changing {
  const { databases = {}, domains = {}, service: name, variables = {}, ...options } = input;
  const changes = { databases, domains, variables };
  const orphanedOverrides = (await readOne(context, 'service', [name]))
    ? undefined
    : await findStackWithOverrides(context, name);
  if (orphanedOverrides) return yield* removeOrphanedOverrides(context, orphanedOverrides, name, changes, options);
  const { modRevision, record: service } = await readValid(context, 'service', [name]);
  for (const host of Object.keys(domains)) checkHostName(host);
  checkChanges(service, changes);
  const stack = service.stack === undefined ? undefined : await readStackRecord(context, service.stack);
  const lastDeployment = stack && currentNumber(stack) > 0 && (await readContent(context, stack));
  if (stack && lastDeployment && (await isInFiles(context, stack.stack, lastDeployment.content, service)))
    return yield* changeInStack(context, { record: stack, ...lastDeployment }, service, changes, options);
  const hosts = Object.keys(domains).filter((host) => domains[host]);
  const openHostEvents = openHostWarnings(service, hosts).map((message) => ({ type: 'warning', message }) as const);
  if (Object.values(variables).some((value) => value !== null))
    yield {
      type: 'warning',
      message: `Every viewer can read the environment variables of ${name}. For a password, use a secret`,
    };
  const record = changedRecord(service, changes);
  checkChange('service', [name], record);
  const records = {
    contents: [],
    manifests: [{ ...manifestOf(context, record, 'the change'), readAt: modRevision, isUnreviewed: true }],
  };
  if (hosts.length > 0) await refuseTakenRoutes(context, await planChanges(context, records.manifests));
  const { dryRun, showValues: _plain, ...consent } = options;
  const preview = { ...(await diffRecords(context, records, consent)), warnings: [] };
  const requestedJobs = chosenJobs(record, changes);
  const unrequestedJob = preview.changes.find(
    ({ action, id, kind }) => kind === 'service' && action === 'create' && !requestedJobs.includes(id),
  );
  if (unrequestedJob && service.stack !== undefined)
    throw refusal(
      service,
      `its record asks for a new database (${unrequestedJob.id}), which any deployer of its stack may have written`,
      'Detach that database, or attach it yourself',
    );
  if (dryRun) {
    yield* openHostEvents;
    yield { type: 'preview', preview };
    return [];
  }
  yield { type: 'planned', changes: preview.changes };
  const written = await applyRecords(context, records, consent);
  yield { type: 'written', records: written };
  if (isComplete(written)) yield* openHostEvents;
  return written;
}

async function findStackWithOverrides(context: ChangeContext, service: string): Promise<Stack | undefined> {
  return (await readRecords(context, 'stack')).find(({ overrides = {} }) => Object.hasOwn(overrides, service));
}

/** Removes domains and databases that the record of a stack keeps for a deleted service. */
async function* removeOrphanedOverrides(
  context: ChangeContext,
  stackRecord: Stack,
  name: string,
  changes: AllChanges,
  { dryRun }: DryRun,
): Changing {
  const before = stackRecord.overrides?.[name] ?? {};
  const isAdded = Object.values({ ...changes.variables, ...changes.domains, ...changes.databases }).some(
    (change) => change !== null,
  );
  if (isAdded || firstMissing(before, [], changes) !== undefined)
    throw refusal({ name }, 'it does not exist, so only the domains and databases that it had can be removed');
  const overrides = overridesWith(
    stackRecord.overrides,
    name,
    changedLists(undefined, before, changes) as ServiceOverrides,
  );
  if (!dryRun)
    await changeStackRecord(context, stackRecord.stack, (record) => {
      refuseChanged(record, stackRecord);
      return { ...record, overrides: Object.keys(overrides).length > 0 ? overrides : undefined };
    });
  yield {
    type: 'note',
    message: `A later service ${name} does not get ${Object.keys({ ...changes.domains, ...changes.databases }).join(', ')}`,
  };
  return [];
}

/**
 * Checks whether a service comes from the stack's compose files, and not from a manifest. If the files are refused, it
 * counts as one of theirs. Throws `invalid_argument` for a service whose profile is not enabled.
 */
async function isInFiles(
  context: ChangeContext,
  stack: string,
  { bundle, variables }: Content,
  service: Service,
): Promise<boolean> {
  const built = new Set(Object.keys(bundle.built ?? {}));
  const { findings, inactive, project } = await parse(context, 'compose', bundle, {
    stack,
    built,
    clusterVariables: variables,
  });
  if (inactive.includes(service.name))
    throw refusal(service, 'its profile was not enabled in the last deployment', 'Deploy it with --profile first');
  return project.services.has(service.name) || findings.some(({ effect }) => effect === 'refused');
}

/**
 * Stores changed environment variables, domains and databases of one service in its stack, and deploys the stack again.
 */
async function* changeInStack(
  context: ChangeContext,
  { content, deployment, record }: { record: Stack; content: Content; deployment: Deployment },
  service: Service,
  changes: AllChanges,
  options: Consent & DryRun,
): Changing {
  const { name } = service;
  const { overrides: allOverrides = {}, stack } = record;
  const before = overridesOf(allOverrides, name);
  const prefix = serviceVariable(name, '');
  const variableNames =
    record.variables?.names.flatMap((name) => (name.startsWith(prefix) ? name.slice(prefix.length) : [])) ?? [];
  const missing = firstMissing(before, variableNames, changes);
  if (missing !== undefined) throw refusal(service, `${missing} was not added in the cluster`, whereToChange(record));
  const listening = listeningPortsOf(await readRecords(context, 'instance', [name]));
  const domains = withDomainPorts(service, listening, changes.domains);
  const serviceOverrides = changedLists(service, before, { ...changes, domains }) as ServiceOverrides;
  const overrides = overridesWith(allOverrides, name, serviceOverrides);
  checkChange('stack', [stack], { ...record, overrides });
  // A database replaces an environment variable with its name.
  const replacedVariables = variableNames
    .filter((name) => ownField(changes.databases, name))
    .map((name) => [name, null] as const);
  const setVariables = Object.fromEntries(
    [...replacedVariables, ...Object.entries(changes.variables)].map(([key, value]) => [
      serviceVariable(name, key),
      value,
    ]),
  );
  const domainAndDatabaseChanges = [
    ...Object.entries(changes.domains).map(([host, domain]) => `${domain ? 'new' : 'removed'} domain ${host}`),
    ...Object.entries(changes.databases).map(([env, database]) => `${database ? 'new' : 'removed'} database in ${env}`),
  ];
  const origin = {
    type: domainAndDatabaseChanges.length > 0 ? 'overrides' : 'variables',
    subject: subjectOf([...domainAndDatabaseChanges, ...Object.keys(setVariables)]),
  } as const;
  const jobs = chosenJobs({ ...service, databases: serviceOverrides.databases ?? [] }, changes);
  const input = { ...options, stack, bundle: content.bundle, basedOn: deployment.number, origin, setVariables };
  const ports = new Map([[name, Object.values(domains).flatMap((domain) => domain?.port ?? [])]]);
  return yield* redeploy(context, content, input, { type: 'edit', seen: {}, changed: [], overrides, jobs, ports });
}

/** Says how to change what a service has from the source of its stack. */
function whereToChange({ source, stack }: Stack): Advice {
  if (source?.git)
    return advise`Change it in the repository, or with: ${commandFor('connectStack', { stack, url: source.git.url, routes: ['HOST'] })}`;
  const edit = advise`Change it in the compose files: ${commandFor('editStackFile', { stack })}`;
  return source?.template
    ? advise`${edit}. To change the host name of the app: ${commandFor('deployApp', { stack, hosts: ['HOST'] })}`
    : edit;
}

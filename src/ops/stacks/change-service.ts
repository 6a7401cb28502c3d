// Changes the environment variables, domains and databases of one service where the change lasts: in the record of its stack, which each
// deployment adds to the compose files, or else in its own record.
// Guarantees: no message has the value of a variable.
import { PhotonError } from '#model/core/errors.ts';
import type { Deployment, Service, ServiceOverrides, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { requestedDatabasesOf, shortNameOf, urlSecretOf } from '#model/databases/requests.ts';
import { isServiceVariable, serviceVariable } from '#model/stacks/rules.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { checkHostName } from '#ops/ingress/dns.ts';
import { applyRecords, diffRecords } from '#ops/records/apply.ts';
import type { ChangeEvent, DryRun } from './events.ts';
import { refuseChanged } from './claim.ts';
import { warnOfOpenHosts } from './overrides.ts';
import { changeStackRecord, type Content, readContent, readStackRecord } from './record.ts';
import { redeploy, subjectOf } from './redeploy.ts';
import { checkChange, readValid } from '#ops/store/change.ts';
import { readOne, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { parse } from '#ops/write/parsers.ts';
import { isOfDatabase, jobNameOf } from '#plan/databases/records.ts';

/** What changes. Null removes an entry. */
interface Changes {
  variables?: Record<string, string | null> | undefined;
  /** By host name. Default of `port`: that of the service's other domains, or its main one. */
  domains?: Record<string, { port?: number | undefined } | null> | undefined;
  /** By the environment variable that gets the URL. */
  databases?: Record<string, { server: string; name?: string | undefined } | null> | undefined;
}

/** The input of `changeService`. */
export interface ChangeInput extends Changes, Consent, DryRun {
  service: string;
}

type ChangeContext = AgentsContext & SecretsContext;
type Changing = AsyncGenerator<ChangeEvent, Written[]>;
type Route = NonNullable<Service['routes']>[number];

/**
 * Sets or removes environment variables, domains and databases of a service. For a service of compose files, the change is a deployment
 * that later ones keep, and only what was added in this way can be removed. Throws `not_found`, `invalid_argument`, and as `deployStack`.
 * @role deployer for stacks, changes, secret
 */
export async function* changeService(context: ChangeContext, input: ChangeInput): Changing {
  const { databases = {}, domains = {}, service: name, variables = {}, ...options } = input;
  const changes = { databases, domains, variables };
  const left = (await readOne(context, 'service', [name])) ? undefined : await findLeftOverrides(context, name);
  if (left) return yield* removeLeft(context, left, name, changes, options);
  const { modRevision, record: service } = await readValid(context, 'service', [name]);
  checkChanges(service, changes);
  const stack = service.stack === undefined ? undefined : await readStackRecord(context, service.stack);
  const kept = stack?.deployments && (await readContent(context, stack));
  if (stack && kept && (await isInFiles(context, stack.stack, kept.content, service)))
    return yield* changeInStack(context, { record: stack, ...kept }, service, changes, options);
  yield* warnOfOpenHosts(
    service,
    Object.keys(domains).filter((host) => domains[host]),
  );
  if (Object.values(variables).some((value) => value !== null))
    yield { type: 'warning', message: `Every viewer can read the environment variables of ${name}. For a password, use a secret` };
  const record = changedRecord(service, changes);
  checkChange('service', [name], record);
  const records = { contents: [], manifests: [{ ...manifestOf(context, record, 'the change'), readAt: modRevision, isStored: true }] };
  const { dryRun, ...consent } = options;
  const preview = { ...(await diffRecords(context, records, consent)), warnings: [] };
  const chosen = chosenJobs(record, changes);
  const planted = preview.changes.find(({ action, id, kind }) => kind === 'service' && action === 'create' && !chosen.includes(id));
  if (planted && service.stack !== undefined)
    throw refusal(
      service,
      `its record asks for a new database (${planted.id}), which any deployer of its stack may have written`,
      'Detach that database, or attach it yourself',
    );
  if (dryRun) {
    yield { type: 'preview', preview };
    return [];
  }
  yield { type: 'planned', changes: preview.changes };
  const written = await applyRecords(context, records, consent);
  yield { type: 'written', records: written };
  return written;
}

type AllChanges = { [Field in keyof Changes]-?: NonNullable<Changes[Field]> };

const removedIn = (changes: Readonly<Record<string, unknown>>): string[] => Object.keys(changes).filter((key) => changes[key] === null);
const isRoot = ({ path = '/' }: Route): boolean => path === '/';

/** Returns the jobs of the databases that the changes add. */
function chosenJobs(service: Service, { databases }: AllChanges): string[] {
  return requestedDatabasesOf(service).flatMap((one) => (ownField(databases, one.env) ? jobNameOf(one) : []));
}

function refusal({ name }: Pick<Service, 'name'>, problem: string, next?: string): PhotonError {
  return new PhotonError('invalid_argument', `${problem}; nothing was written`, { where: `service/${name}`, next });
}

function checkChanges(service: Service, { databases, domains, variables }: AllChanges): void {
  const { name, routes = [], run } = service;
  if (isOfDatabase(service)) throw refusal(service, 'it belongs to a managed database');
  if (!run && Object.keys({ ...variables, ...databases }).length > 0) throw refusal(service, 'it has no run, so no environment variables');
  if (!Object.keys(variables).every((one) => isServiceVariable(serviceVariable(name, one))))
    throw refusal(service, 'the name of a variable has only letters, digits, underscores, dots and hyphens');
  for (const { env = '', name: secret } of run?.secrets ?? [])
    if (typeof ownField(variables, env) === 'string' && ownField(databases, env) !== null)
      throw refusal(service, `${env} comes from the secret ${secret}`, 'Change that secret, or take the database from the service');
  for (const { env, name: present, server } of requestedDatabasesOf(service)) {
    const asked = ownField(databases, env) as AllChanges['databases'][string];
    if (asked && (asked.server !== server || (asked.name ?? shortNameOf(service)) !== present))
      throw refusal(
        service,
        `${env} has the database ${present} on ${server}, which the app would lose`,
        `Choose another environment variable, or first detach it: photoncloud-ctl db detach ${name} --env ${env}`,
      );
  }
  for (const [host, domain] of Object.entries(domains)) {
    checkHostName(host);
    if (domain && service.kind === 'job') throw refusal(service, 'a job has no domains');
    if (domain && routes.some((route) => route.host === host && isRoot(route))) throw refusal(service, `it has the domain ${host} already`);
  }
}

/** Returns the routes and databases of a record, or of its overrides, after the changes. */
function changedLists(service: Service | undefined, before: Pick<Service, 'databases' | 'routes'>, { databases, domains }: AllChanges) {
  const first = service?.routes?.find((route) => route.host !== undefined && isRoot(route));
  const usual = before.routes?.find(({ host }) => host === first?.host);
  const main = service?.ports[service.protocol];
  const lists = {
    routes: [
      ...(before.routes ?? []).filter(({ host = '' }) => ownField(domains, host) !== null),
      ...Object.entries(domains).flatMap(([host, one]) => {
        const port = one?.port ?? usual?.port;
        // In a record, a route names only an extra port.
        return one ? { host, ...(port !== undefined && (before !== service || port !== main) && { port }) } : [];
      }),
    ],
    databases: [
      ...(before.databases ?? []).filter(({ env }) => !Object.hasOwn(databases, env)),
      ...Object.entries(databases).flatMap(([env, one]) => (one ? { server: one.server, env, ...(one.name && { name: one.name }) } : [])),
    ],
  };
  return Object.fromEntries(Object.entries(lists).filter(([, list]) => list.length > 0)) as Partial<typeof lists>;
}

/** Returns the first entry that the changes remove, but that is not there. */
function firstMissing(
  { databases = [], routes = [] }: Pick<Service, 'databases' | 'routes'>,
  names: readonly string[],
  changes: AllChanges,
) {
  const missing = (what: string, removed: Readonly<Record<string, unknown>>, present: readonly unknown[]): string[] =>
    removedIn(removed).flatMap((key) => (present.includes(key) ? [] : `the ${what} ${key}`));
  return [
    ...missing('variable', changes.variables, names),
    ...missing(
      'domain',
      changes.domains,
      routes.map(({ host }) => host),
    ),
    ...missing(
      'database of',
      changes.databases,
      databases.map(({ env }) => env),
    ),
  ][0];
}

function changedRecord(service: Service, changes: AllChanges): Service {
  const { after = [], databases: _databases, routes: _routes, run, ...others } = service;
  const missing = firstMissing(service, Object.keys(run?.env ?? {}), changes);
  if (missing !== undefined) throw refusal(service, `it does not have ${missing}`);
  const { env, secrets, ...rest } = run ?? {};
  // `planDatabases` adds these again for the databases that stay.
  const requests = requestedDatabasesOf(service).filter((one) => Object.hasOwn(changes.databases, one.env));
  const uses = secrets?.filter((use) => !requests.some((one) => one.env === use.env && urlSecretOf(one).name === use.name)) ?? [];
  const jobs = after.filter((job) => !requests.some((one) => jobNameOf(one) === job));
  const values = Object.entries({ ...env, ...changes.variables }).filter(
    (one): one is [string, string] => one[1] !== null && !ownField(changes.databases, one[0]),
  );
  return {
    ...others,
    ...changedLists(service, service, changes),
    ...(jobs.length > 0 && { after: jobs }),
    ...(run && {
      run: { ...rest, ...(values.length > 0 && { env: Object.fromEntries(values) }), ...(uses.length > 0 && { secrets: uses }) },
    }),
  };
}

async function findLeftOverrides(context: ChangeContext, service: string): Promise<Stack | undefined> {
  return (await readRecords(context, 'stack')).find(({ overrides = {} }) => Object.hasOwn(overrides, service));
}

function overridesWith({ overrides }: Stack, service: string, own: object): NonNullable<Stack['overrides']> {
  return Object.fromEntries(Object.entries({ ...overrides, [service]: own }).filter(([, one]) => Object.keys(one).length > 0));
}

/** Removes domains and databases that the record of a stack keeps for a service that is gone. */
async function* removeLeft(context: ChangeContext, read: Stack, name: string, changes: AllChanges, { dryRun }: DryRun): Changing {
  const before = read.overrides?.[name] ?? {};
  const isAdded = Object.values({ ...changes.variables, ...changes.domains, ...changes.databases }).some((one) => one !== null);
  if (isAdded || firstMissing(before, [], changes) !== undefined)
    throw refusal({ name }, 'it does not exist, so only the domains and databases that it had can be removed');
  const overrides = overridesWith(read, name, changedLists(undefined, before, changes));
  if (!dryRun)
    await changeStackRecord(context, read.stack, (record) => {
      refuseChanged(context, record, read);
      return { ...record, overrides: Object.keys(overrides).length > 0 ? overrides : undefined };
    });
  yield {
    type: 'note',
    message: `A later service ${name} does not get ${Object.keys({ ...changes.domains, ...changes.databases }).join(', ')}`,
  };
  return [];
}

/**
 * Checks whether a deployment would replace the record of a service; manifests can add others to a stack. Throws `invalid_argument` for one
 * whose profile is not enabled.
 */
async function isInFiles(context: ChangeContext, stack: string, { bundle, variables }: Content, service: Service): Promise<boolean> {
  const built = new Set(Object.keys(bundle.built ?? {}));
  const { findings, inactive, project } = await parse(context, 'compose', bundle, { stack, built, clusterVariables: variables });
  if (inactive.includes(service.name))
    throw refusal(service, 'its profile was not enabled in the last deployment', 'Deploy it with --profile first');
  return project.services.has(service.name) || findings.some(({ effect }) => effect === 'refused');
}

async function* changeInStack(
  context: ChangeContext,
  { content, deployment, record }: { record: Stack; content: Content; deployment: Deployment },
  service: Service,
  changes: AllChanges,
  options: Consent & DryRun,
): Changing {
  const [{ name }, { overrides: all = {}, stack }] = [service, record];
  const before = (ownField(all, name) ?? {}) as ServiceOverrides;
  const prefix = serviceVariable(name, '');
  const names = record.variables?.names.flatMap((one) => (one.startsWith(prefix) ? one.slice(prefix.length) : [])) ?? [];
  const missing = firstMissing(before, names, changes);
  if (missing !== undefined) throw refusal(service, `${missing} was not added in the cluster`, whereToChange(record));
  const own = changedLists(service, before, changes) as ServiceOverrides;
  const overrides = overridesWith(record, name, own);
  checkChange('stack', [stack], { ...record, overrides });
  // A database replaces a variable with its name.
  const replaced = names.filter((one) => ownField(changes.databases, one)).map((one) => [one, null] as const);
  const setVariables = Object.fromEntries(
    [...replaced, ...Object.entries(changes.variables)].map(([one, value]) => [serviceVariable(name, one), value]),
  );
  const others = [
    ...Object.entries(changes.domains).map(([host, one]) => `${one ? 'new' : 'removed'} domain ${host}`),
    ...Object.entries(changes.databases).map(([env, one]) => `${one ? 'new' : 'removed'} database in ${env}`),
  ];
  const origin = {
    type: others.length > 0 ? 'overrides' : 'variables',
    subject: subjectOf([...others, ...Object.keys(setVariables)]),
  } as const;
  const jobs = chosenJobs({ ...service, databases: own.databases ?? [] }, changes);
  const input = { ...options, stack, bundle: content.bundle, basedOn: deployment.number, origin, setVariables };
  return yield* redeploy(context, content, input, { type: 'edit', seen: {}, changed: [], overrides, jobs });
}

/** Says how to change what a service has from the source of its stack. */
function whereToChange({ source, stack }: Stack): string {
  if (source?.git)
    return `Change it in the repository, or with: photoncloud-ctl stack deploy ${stack} --from ${source.git.url} --host HOST`;
  const edit = `Change it in the compose files: photoncloud-ctl stack edit ${stack}`;
  return source?.template ? `${edit}. To change the host name of the app: photoncloud-ctl app update ${stack} --host HOST` : edit;
}

// Converts compose files to records. Pure: all files are read through `files`.
// Guarantees: each key of the files is in the records or in the findings. Records are valid, and there are none if a
// key is refused.
import { commandLine } from '#model/core/advice.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { backupCommandsOf } from '#model/backups/backups.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { dataVolumes, hasCommonVolume } from '#model/volumes/mounts.ts';
import { isCalled } from '#model/network/ports.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { describeProblem } from '#model/core/problem.ts';
import { validateInput } from '#model/validation/input.ts';
import { type ComposeProject, type Taken, withExisting } from '#plan/stacks/existing-data.ts';
import type { Attachment, NamedNetwork } from '#plan/stacks/external-networks.ts';
import type { Place, RelativePath } from '#plan/stacks/paths.ts';
import type { PullPolicy } from '#plan/stacks/pulls.ts';
import type { TraefikRoutes } from '#plan/stacks/traefik-routes.ts';
import { buildsOf, type ImageBuild } from './build.ts';
import { checkFields, checkModel } from './check.ts';
import { pullPolicyOf } from './container-keys.ts';
import { join } from './deploy.ts';
import { collectFindings, type Finding, type Report, sortFindings } from './file/findings.ts';
import { ClusterVariables, overlay, type Variables } from './file/interpolate.ts';
import { type Files, Loader } from './file/load.ts';
import { fieldsOf, itemsOf, type Part, textOf, withFields } from './file/part.ts';
import { asHook, ownerOfHook, withPreStartJobs } from './hooks.ts';
import { shareOf } from './network-volumes.ts';
import { type ImageVolumes, withImpliedVolumes } from './implied-volumes.ts';
import { withJoined } from './joins.ts';
import { boundDirectoryOf, withConstraints } from './mounts.ts';
import { hasSchedule, withRestartPolicy } from './lifecycle.ts';
import { serviceNamesOf, recordInStack, type ServiceName } from './names.ts';
import { attachmentFieldsOf, namedNetworksOf } from './external-networks.ts';
import { networkFieldsOf } from './networks.ts';
import { joinRoutes, withOverrides } from './overrides.ts';
import { takesCalls, withPorts, withUdpPorts } from './ports.ts';
import { withRecover } from './recover.ts';
import { withRoutesAtServices } from './routes.ts';
import type { GivenSecret, Piece, Project, Scope } from './scope.ts';
import { piecesOf } from './service-keys.ts';
import { traefikRoutesOf } from './traefik.ts';

export interface ComposeInput {
  /** Later files override earlier ones. */
  names: readonly string[];
  /** The directory from which `names` and `envFiles` are relative. */
  from: string;
  /** Default: `.env` beside the first file, if it exists. */
  envFiles: readonly string[];
  /** The environment of the operator, which has precedence over env files. */
  variables: Variables;
  /**
   * They have precedence over all others, and count as the last lines of the project's `.env`. But all others have
   * precedence over those with an `inheritedName`.
   */
  clusterVariables?: Readonly<Record<string, string>>;
  /** The names of the stack's secrets in the cluster. An inherited default replaces only other external secrets. */
  ownSecrets?: readonly string[];
  overrides?: Stack['overrides'];
  backupOverrides?: Stack['backup_overrides'];
  profiles: readonly string[];
  files: Files;
  /** The places of relative paths, by absolute path. Without it, they stay paths of the machine. */
  places?: ReadonlyMap<string, Place>;
  /** The existing data of services, by the name of their record. */
  taken?: ReadonlyMap<string, Taken>;
  /** The networks of Docker that services are attached to, by the name of their record. */
  attached?: ReadonlyMap<string, Attachment>;
  /** The names of the records whose labels for Traefik become routes. */
  routedLabels?: ReadonlySet<string>;
  /** By image. One without an entry declares none. */
  imageVolumes?: ReadonlyMap<string, ImageVolumes>;
  /** Names of the images that were built. */
  built?: ReadonlySet<string>;
  /** The stack that all services belong to. Otherwise their names are those of the whole cluster. */
  stack?: string;
  /** The caller stores the secrets, so they get names that no user can use. */
  isDeployment?: boolean;
  /** The records that are jobs already. They get no note that they become one. */
  knownJobs?: ReadonlySet<string>;
}

export interface Conversion {
  services: Service[];
  /** Names of the stack's services that the files have, but whose profiles are not enabled. */
  inactive: readonly string[];
  findings: Finding[];
  /** In the order in which they must run. */
  builds: ImageBuild[];
  relative: RelativePath[];
  project: ComposeProject;
  /** By the name of the record. */
  pullPolicies: ReadonlyMap<string, PullPolicy | undefined>;
  /** By the name of the record. */
  namedNetworks: ReadonlyMap<string, NamedNetwork[]>;
  /** `run.secrets` names them without a version. Its other names are those of existing secrets. */
  secrets: GivenSecret[];
  /** For the services with labels for Traefik and no route in the files, by the name of the record. */
  traefik: ReadonlyMap<string, TraefikRoutes>;
  /** The names of the `clusterVariables` that the files use. */
  usedVariables: string[];
  /** The absolute paths of the files `.env` that `env_file` needs, and that the `clusterVariables` replace. */
  absentEnvFiles: string[];
  /** By absolute path: the names in each `.env` that `env_file` has read. */
  dotEnvNames: ReadonlyMap<string, string[]>;
  /** The absolute paths of all compose files, also of included ones. */
  sources: string[];
  /** For a deployment: the backup settings at the top of the files, without commands. The services do not have them. */
  backup?: Service['backup'];
}

interface Draft {
  scope: Scope;
  record: Service;
  /** The key that each field of the record comes from, by path: `run.env`. */
  origins: ReadonlyMap<string, { key: string; part: Part }>;
}

/**
 * Converts compose files to services and secrets, with findings. If one of these is a refusal, it returns no records.
 */
export function convertCompose(input: ComposeInput): Conversion {
  const collected = collectFindings();
  const { report } = collected;
  const cluster = new ClusterVariables(input.clusterVariables);
  const loader = new Loader(input.files, report, cluster.defaults);
  const project = loadProject(input, { loader, cluster }, collected);

  const topLevel = project ? fieldsOfStack(project.model, input, report) : {};
  const { backup, ofServices } = splitBackup(topLevel.backup, input);
  const maxAgeS = input.backupOverrides?.max_age_s;
  const recover = maxAgeS === undefined ? topLevel.recover : { max_age_s: maxAgeS };
  const drafts = project ? draftsOf(project, input, { backup: ofServices, recover }, report) : [];
  const builds = buildsOf(drafts.map(({ scope }) => scope));
  const traefik = traefikRoutesOf(drafts);
  for (const { record } of drafts.filter(({ origins }) => origins.has('routes'))) traefik.delete(record.name);
  const routed = drafts.map((draft) => withLabelRoutes(draft, traefik, input));
  const services = routed.map((draft) => checkedRecordOf(draft, input.stack, collected));
  const findings = sortFindings(collected.findings);

  const byRecordName = <T>(valueOf: (scope: Scope) => T): Map<string, T> =>
    new Map(drafts.map(({ record, scope }) => [record.name, valueOf(scope)]));
  const { directory = '/', inactive = [], ownName = '' } = project ?? {};
  const relative = [...(project?.relative.values() ?? [])];
  const facts = {
    project: { name: ownName, directory, services: byRecordName((scope) => scope.service) },
    pullPolicies: byRecordName(pullPolicyOf),
    namedNetworks: byRecordName(namedNetworksOf),
    inactive,
    relative,
    builds,
    findings,
    usedVariables: [...cluster.used].sort(),
    absentEnvFiles: [...(project?.absentEnvFiles ?? [])],
    dotEnvNames: project?.dotEnvNames ?? new Map<string, string[]>(),
    sources: [...loader.sources],
    backup,
  };

  const isRefused = findings.some(({ effect }) => effect === 'refused');
  if (isRefused) return { ...facts, services: [], secrets: [], traefik: new Map() };
  return { ...facts, services, secrets: [...(project?.secrets.values() ?? [])], traefik };
}

/** Gives a service the routes of its labels for Traefik, if the input asks for that. */
function withLabelRoutes(draft: Draft, traefik: Conversion['traefik'], { routedLabels }: ComposeInput): Draft {
  const { name, routes: ofCluster = [] } = draft.record;
  const routes = (routedLabels?.has(name) && traefik.get(name)?.routes) || [];
  return routes.length === 0 ? draft : { ...draft, record: { ...draft.record, routes: joinRoutes(routes, ofCluster) } };
}

/** Adds its ports to the record of a draft, and validates it, unless one of its keys is refused already. */
function checkedRecordOf(
  draft: ReturnType<typeof draftsOf>[number],
  stack: string | undefined,
  { findings, report }: ReturnType<typeof collectFindings>,
): Service {
  const { scope } = draft;
  const hasCallers = takesCalls(draft.record);
  const record = hasCallers ? withUdpPorts(withPorts(draft.record, scope), scope) : draft.record;
  if (hasCallers && stack === undefined && !isCalled(record))
    report(
      'note',
      scope.at,
      scope.service,
      'no port is known, so nothing can call it; add it as expose, or convert with --stack',
    );

  const isRefused = findings.some(({ effect, what }) => effect === 'refused' && what.startsWith(`${scope.service}: `));
  if (!isRefused) checkRecord({ ...draft, record });
  return record;
}

/**
 * Loads and merges the compose files into a project with the services of the enabled profiles. Reports their problems,
 * and returns undefined if they violate the Compose schema.
 */
function loadProject(
  input: ComposeInput,
  { cluster, loader }: { loader: Loader; cluster: ClusterVariables },
  { findings, report }: ReturnType<typeof collectFindings>,
): Project | undefined {
  const { envFiles, files, from, names, profiles, stack } = input;
  const directory = files.resolve(files.resolve(from, names[0] ?? ''), '..');
  const baseVariables = overlay(cluster, input.variables);
  const shellAndFileVariables =
    envFiles.length > 0
      ? loader.variables(envFiles, from, baseVariables)
      : loader.variables(['.env'], directory, baseVariables, false);

  // `ownName` is the name that Docker Compose would give the project.
  const application = { files: names, from, directory, variables: shellAndFileVariables };
  const rawName =
    shellAndFileVariables.get('COMPOSE_PROJECT_NAME') ||
    loader.projectName(application) ||
    (directory.split('/').at(-1) ?? '');
  const ownName = rawName.toLowerCase().replaceAll(/^[^a-z0-9]+|[^a-z0-9_-]/g, '') || 'default';
  const name = stack ?? ownName;

  const variables = overlay(new Map([['COMPOSE_PROJECT_NAME', name]]), shellAndFileVariables);
  const loaded = loader.load({ ...application, variables });
  const enabled = new Set(
    [...profiles, ...(shellAndFileVariables.get('COMPOSE_PROFILES') ?? '').split(',')].filter(Boolean),
  );
  if (!checkModel(withProfiles(loaded, enabled), report)) return undefined;

  const withAllProfiles = withPreStartJobs(loaded, name);
  const model = withRoutesAtServices(withProfiles(withAllProfiles, enabled), report);
  const services = fieldsOf(fieldsOf(model).get('services'));
  // A file that could not be read has no services either, and is refused already.
  if (services.size === 0 && !findings.some(({ effect }) => effect === 'refused'))
    report('refused', model, 'services', 'there are none, or their profiles are not enabled; add --profile');
  reportTopLevel(model, report);

  const jobs = findJobs(services);
  const declared = fieldsOf(fieldsOf(withAllProfiles).get('services'));
  const disabled = stack === undefined ? [] : [...declared.keys()].filter((service) => !services.has(service));
  return {
    name,
    ownName,
    stack,
    model,
    allServices: declared,
    variables: overlay(variables, cluster.defaults),
    ownVariables: variables,
    ownSecrets: input.ownSecrets ?? [],
    cluster,
    files,
    built: input.built ?? new Set(),
    directory,
    relative: new Map(),
    secrets: new Map(),
    absentEnvFiles: new Set(),
    dotEnvNames: new Map(),
    isDeployment: input.isDeployment === true,
    knownJobs: input.knownJobs,
    places: input.places,
    attached: input.attached ?? new Map(),
    names: serviceNamesOf(services, { all: declared, stack }, report),
    inactive: disabled.map((service) => recordInStack(stack ?? '', service, declared)),
    jobs,
  };
}

/** Returns the services that become jobs: those whose success another one awaits, and those with a schedule. */
function findJobs(services: ReturnType<typeof fieldsOf>): Set<string> {
  const dependencies = [...services.values()].flatMap((service) => [...fieldsOf(fieldsOf(service).get('depends_on'))]);
  const awaited = dependencies.filter(
    ([, part]) => textOf(fieldsOf(part).get('condition')) === 'service_completed_successfully',
  );
  const scheduled = [...services].filter(([, service]) => hasSchedule(service));
  return new Set([...awaited, ...scheduled].map(([name]) => name));
}

/** Returns the model without services whose profiles are not enabled. */
function withProfiles(model: Part, enabled: ReadonlySet<string>): Part {
  const services = fieldsOf(model).get('services');
  if (!services || !(services.value instanceof Map)) return model;
  const active = [...fieldsOf(services)].filter(([, service]) => {
    const profiles = itemsOf(fieldsOf(service).get('profiles')).map(textOf);
    return profiles.length === 0 || enabled.has('*') || profiles.some((profile) => enabled.has(profile));
  });
  return withFields(model, [...fieldsOf(model), ['services', withFields(services, active)]]);
}

const withoutSubnet =
  'only containers with an ipv4_address call from this subnet; the others have addresses of their node: get container-range lists them';

/** Reports the options of top-level networks and volumes that are ignored. */
function reportTopLevel(model: Part, report: Report): void {
  const why: Readonly<Record<string, string>> = {
    networks:
      'services call each other through the mesh, and reach other networks like their machine; see docs/guides/network-policies.md',
    volumes: 'to use it, create the volume on the machine before the app starts: docker volume create',
  };
  for (const [section, reason] of Object.entries(why))
    for (const [name, part] of fieldsOf(fieldsOf(model).get(section)))
      for (const [key, option] of fieldsOf(part)) {
        const isUsual =
          ['name', 'external', 'enable_ipv6', 'internal'].includes(key) ||
          (key === 'driver_opts' && (boundDirectoryOf(part) ?? shareOf(part)) !== undefined) ||
          (key === 'driver' && ['local', 'bridge', 'default'].includes(textOf(option)));
        if (!isUsual && !key.startsWith('x-'))
          report('ignored', option, `${section}.${name}.${key}`, key === 'ipam' ? withoutSubnet : reason);
      }
}

/** Converts each compose service to the draft of a record, which remembers from which key each field comes. */
function draftsOf(project: Project, input: ComposeInput, { backup, recover }: StackFields, report: Report): Draft[] {
  const { imageVolumes = new Map(), overrides, taken } = input;
  // First pass: the keys of each service, and the overrides that are set in the cluster.
  const drafts = [...fieldsOf(fieldsOf(project.model).get('services'))].map(([service, part]) => {
    const scope: Scope = {
      service,
      at: part,
      keys: fieldsOf(part),
      project,
      report: (effect, at, key, why) => report(effect, at, `${service}: ${key}`, why),
    };
    const pieces = piecesOf(scope);
    const origins = new Map(
      pieces.flatMap(({ piece, ...from }) => fieldsIn(piece).map((field) => [field, from] as const)),
    );
    const record = withOverrides(join([networkFieldsOf(scope), ...pieces.map(({ piece }) => piece)]), scope, overrides);
    return { scope, origins, record: join([record, attachmentFieldsOf(record, scope)]) };
  });
  // Second pass: mounts from images and other services, existing data, names, and the settings of the whole stack.
  const finished = drafts.map((draft) => {
    const { record, scope } = draft;
    const withMounts = withConstraints({ ...record, run: withImpliedVolumes(draft, drafts, imageVolumes) }, project);
    const name = project.names.get(scope.service) ?? { record: '', aliases: [] };
    // A hook has the anonymous volumes that its service has taken from Docker Compose.
    const hookOwnerData = taken?.get(ownerRecordOf(scope) ?? '');
    const completed = completeRecord(
      withExisting(withExisting(withMounts, taken?.get(name.record)), hookOwnerData),
      name,
      scope,
    );
    const withBackup =
      backup && completed.kind !== 'job' ? { ...completed, backup: { ...backup, ...completed.backup } } : completed;
    return { ...draft, record: withRecover(withBackup, recover) };
  });
  // Third pass: what needs the complete records of others, which is shared namespaces and `pre_start` hooks.
  const records = finished.map(({ record }) => record);
  return finished.map((draft) => {
    const record = withJoined(draft.record, records);
    const owner = ownerRecordOf(draft.scope);
    if (owner === undefined) return { ...draft, record };
    const group = finished.flatMap((converted) =>
      converted.record.name === owner || ownerRecordOf(converted.scope) === owner ? converted.record : [],
    );
    return { ...draft, record: asHook(record, owner, group) };
  });
}

/** Returns the record of the service whose `pre_start` has this job. */
function ownerRecordOf({ keys, project }: Scope): string | undefined {
  return project.names.get(ownerOfHook(keys) ?? '')?.record;
}

type StackFields = { [Field in 'backup' | 'recover']?: Service[Field] | undefined };

/** Returns the settings at the top of the file (`x-photoncloud`), which apply to each service. */
function fieldsOfStack(model: Part, { backupOverrides = {} }: ComposeInput, report: Report): StackFields {
  const part = fieldsOf(model).get('x-photoncloud');
  if (!part) return {};
  const { piece, problems } = checkFields(part);
  for (const [name, at] of fieldsOf(part))
    if (name !== 'backup' && name !== 'recover')
      report(
        'refused',
        at,
        `x-photoncloud.${name}`,
        'only backup and recover hold for a whole stack; move it to a service',
      );
  for (const { at, path, why } of problems) report('refused', at, `x-photoncloud${path}`, why);
  if (problems.length > 0) return {};

  const replaced = {
    'backup.schedule': piece.backup?.schedule && backupOverrides.schedule,
    'backup.enabled': piece.backup?.enabled === false && backupOverrides.schedule,
    recover: piece.recover && backupOverrides.max_age_s,
  };
  for (const [key, isReplaced] of Object.entries(replaced))
    if (isReplaced)
      report('note', part, `x-photoncloud.${key}`, 'what backup schedule has set in the cluster replaces it');
  return piece;
}

/**
 * Splits the top-level backup settings into those for the stack's record (`backup`) and those for each service. In a
 * deployment, the services get only the commands, which run in an image and need a grant. Otherwise they get all.
 */
function splitBackup(
  all: Service['backup'],
  { isDeployment }: ComposeInput,
): Record<'backup' | 'ofServices', Service['backup']> {
  if (!all || !isDeployment) return { backup: undefined, ofServices: all };
  const { after: _after, before: _before, dump: _dump, load: _load, ...backup } = all;
  return { backup, ofServices: backupCommandsOf({ backup: all }).backup };
}

/** Lists the paths of the fields that a piece sets, such as `replicas` and `run.env`. */
function fieldsIn({ resources = {}, run: { sandbox = {}, ...run } = {}, ...others }: Piece): string[] {
  const below = (path: string, fields: object): string[] => Object.keys(fields).map((field) => `${path}.${field}`);
  return [
    ...Object.keys(others),
    ...below('resources', resources),
    ...below('run', run),
    ...below('run.sandbox', sandbox),
  ];
}

/** Turns the converted keys of a compose service into the record of a job or a service. Reports keys without effect. */
function completeRecord(piece: Piece, { aliases, record: name }: ServiceName, scope: Scope): Service {
  const { health, mode, update, replicas, ...others } = piece;
  const { jobs, knownJobs, stack } = scope.project;
  const naming = { ...(stack !== undefined && { stack }), ...(aliases.length > 0 && { aliases: [...aliases] }) };
  const base = { name, protocol: 'tcp', ports: {}, ...naming } as const;

  if (jobs.has(scope.service)) {
    const hasReplicaSettings = [mode, update, replicas].some((field) => field !== undefined);
    const ignored = ['ports', 'expose', 'healthcheck', ...(hasReplicaSettings ? ['scale', 'deploy'] : [])].filter(
      (key) => scope.keys.has(key),
    );
    for (const key of ignored)
      scope.report('ignored', scope.keys.get(key) ?? scope.at, key, 'a job has no callers and one task');
    const start =
      stack === undefined ? `start it with ${commandLine('runJob', { job: name })}` : 'stack deploy starts it';
    if (!hasSchedule(scope.at) && !knownJobs?.has(name))
      scope.report('note', scope.at, 'the job', `other services wait until it has succeeded; ${start}`);
    return { ...base, kind: 'job', ...others };
  }

  const serviceOnlyFields = withoutUndefined<Pick<Service, 'mode' | 'replicas' | 'health'>>({
    mode,
    replicas,
    health: health ?? { type: 'image' },
  });
  const usableUpdate = feasibleUpdate(piece, scope);
  if ((replicas ?? 1) > 1 && hasCommonVolume(others.run))
    scope.report(
      'note',
      scope.at,
      'replicas',
      'on different machines they do not share a volume; to keep them together, set deploy.placement',
    );
  return withRestartPolicy({ ...base, ...serviceOnlyFields, ...(usableUpdate && { update: usableUpdate }), ...others });
}

/** Returns the update settings of a service, and reports if `start-first` cannot work with its volumes or ports. */
function feasibleUpdate({ run, update }: Piece, scope: Scope): Piece['update'] {
  if (update?.order !== 'start-first') return update;
  const ignore = (why: string): void =>
    scope.report('ignored', scope.keys.get('deploy') ?? scope.at, 'deploy.update_config.order', why);

  // With a writable volume, the previous instance always stops first.
  if (dataVolumes(run).length > 0 || run?.volume_paths !== undefined) {
    ignore('only one instance can use a volume');
    return withoutPace(update);
  }
  if (machinePortsOf(run).length > 0) ignore('only one instance can publish a port');
  return update;
}

/** Returns only `follow` and `canary` of `update`, for a service whose update order can't be kept. */
function withoutPace({ canary, follow }: Service['update'] = {}): Service['update'] {
  return follow || canary ? { ...(follow && { follow }), ...(canary && { canary }) } : undefined;
}

/** Validates a converted record, and refuses the values that Docker accepts and records do not. */
function checkRecord({ origins, record, scope }: Draft): void {
  const result = validateInput('service', record);
  for (const problem of result.ok ? [] : result.problems) {
    const path = problem.path.replace('$.', '');
    const [field, origin] =
      [...origins].find(([fieldPath]) => path.startsWith(fieldPath) && !/\w/.test(path.charAt(fieldPath.length))) ?? [];
    scope.report(
      'refused',
      origin?.part ?? scope.at,
      keyText(origin?.key, path, path === field),
      describeProblem({ ...problem, path: 'it' }),
    );
  }
}

/** Names a field of the record by its key in the file; also by its path, if the key has several values. */
function keyText(key: string | undefined, path: string, isWhole: boolean): string {
  if (key === undefined) return path;
  if (key === 'x-photoncloud') return `${key}.${path}`;
  return isWhole && key !== 'deploy' ? key : `${key} (${path})`;
}

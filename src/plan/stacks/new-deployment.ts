// Turns an authorized plan into its Deployment record, and decides what the stack's record becomes. Pure.
// Guarantees: a change of nothing takes no place in the history.
import { revisionOf } from '#model/apps/revision.ts';
import { PhotonError } from '#model/core/errors.ts';
import type {
  Deployment,
  DeploymentOrigin,
  JobRun,
  Secret,
  Service,
  ServiceRevision,
  Stack,
} from '#model/core/generated.ts';
import { ownField, sameJson } from '#model/core/json.ts';
import { isOfDeployment, type SecretVersionId } from '#model/secrets/secrets.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import { registryTagOf, requestedRecordOf, withPin } from '#plan/databases/kept-image.ts';
import type { GrantTerms } from '#plan/grants/request.ts';
import { pinnedDigestOf } from '#plan/images/reference.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { currentRun } from './deploy.ts';
import { type DeploymentPlan, policiesOf, type RecordChange, serviceChangesOf, servicesOf } from './deployment-plan.ts';
import { termsDigest, textsOf } from './deployment-records.ts';
import { backupAfter, hasDeployerInput, keepsFiles, type StackState } from './deployments.ts';
import { followerOf, sourceAfter } from './following.ts';
import type { Overrides } from './overrides.ts';
import { awaitsRehearsal } from './rehearsal.ts';
import { settingsText } from './settings.ts';
import type { PlannedTakeover } from './takeover.ts';
import type { PlannedVariables } from './variables.ts';

/** A deployment that is planned and authorized. */
export interface Draft {
  /** On which it was planned. */
  state: StackState;
  origin: DeploymentOrigin;
  changes: readonly RecordChange[];
  plan: DeploymentPlan;
  /** The grants that it writes, or deletes. */
  grants: readonly { service: string; after: GrantTerms | undefined }[];
  laterRevisions: boolean | undefined;
  /** The user has asked for a rehearsal. */
  rehearse?: boolean | undefined;
  /** The user has turned off the backup before it. */
  noBackup?: boolean | undefined;
  /** Absent if the files stay as they are. */
  files?: DraftFiles;
}

/** What only a deployment of files has. */
export interface DraftFiles {
  /** A deployer, a commit or a template has decided a part of them, which an edit or a rollback can deploy again. */
  isForeign: boolean;
  source: Stack['source'];
  /** The settings at their top. */
  backup: Stack['backup'];
  backupOverrides?: Stack['backup_overrides'];
  overrides: Overrides;
  traefikRoutes?: Stack['traefik_routes'];
  variables?: Pick<PlannedVariables, 'defaults'>;
  /** The ids of the built images that their services run. */
  builtImages: string[];
  secrets: readonly SecretVersionId[];
  takeover: PlannedTakeover | undefined;
}

/** What a record needs besides its draft. */
export interface RecordFacts {
  author: Pick<Deployment, 'uid' | 'created_at' | 'created_by' | 'roles'>;
  /** Of the secret with its files; undefined if they were not kept. */
  version: string | undefined;
  /** Those that the stack has with this deployment. */
  variables: Stack['variables'];
  /** By the name of each planned job. */
  runs: ReadonlyMap<string, readonly JobRun[]>;
  /** By the name of each of `outgoingServices`. */
  revisions: ReadonlyMap<string, readonly ServiceRevision[]>;
  /** Those of the stack. Only a deployment of files needs them. */
  secrets: readonly Secret[];
  /** The names of the services that have data on a node. Undefined if the cluster has no target for backups. */
  withData?: ReadonlySet<string> | undefined;
}

const namesOf = (records: readonly { name: string }[]): string[] => records.map(({ name }) => name);

const isEmpty = (fields: object): boolean => Object.keys(fields).length === 0;

/** Returns the record of a deployment; undefined if the stack has all that it asks for, or is about to get it. */
export function newDeployment(draft: Draft, facts: RecordFacts): Deployment | undefined {
  const deployment = buildRecord(draft, facts);
  return changesNothing(draft, deployment) ? undefined : deployment;
}

/** Builds the record of a new deployment from its draft. */
function buildRecord(draft: Draft, facts: RecordFacts): Deployment {
  const { changes, files, grants, origin, plan, state } = draft;
  const { history, lineage, record } = state;
  const { dropped, policies, replaced } = plan.deleted;
  const [current] = lineage;
  const changed = servicesOf(changes.filter(({ verdict }) => verdict !== 'unchanged'));
  const digests = grants.flatMap(({ after, service }) => (after ? [[service, termsDigest(after)] as const] : []));
  const secrets = planSecrets(draft, facts);
  const replacedImages = previousImages(draft, facts);

  const optional = {
    policies: textsOf(policiesOf(changes)),
    converted: textsOf(plan.conversions),
    changed: namesOf([...changed, ...replaced, ...dropped]),
    jobs: jobsToStart(draft, facts),
    replaced: namesOf(replaced),
    dropped: namesOf(dropped),
    dropped_policies: policies.map(({ policy_id: id }) => id),
    unused_secrets: secrets.unused,
    uses_data: plan.usesData,
    grants: Object.fromEntries(digests),
    built_images: files ? files.builtImages : (current?.built_images ?? []),
    defaults: (files ? files.variables?.defaults : current?.defaults) ?? {},
    previous_images: replacedImages,
    backs_up: updatedOnData(draft, facts, replacedImages),
  };
  const deployment: Deployment = {
    stack: record.stack,
    number: 1 + Math.max(history[0]?.number ?? 0, record.deployment ?? 0, record.cancelled ?? 0),
    ...facts.author,
    origin,
    services: textsOf([...servicesOf(changes), ...plan.unchanged]),
    ...Object.fromEntries(Object.entries(optional).filter(([, value]) => !isEmpty(value))),
  };

  if (facts.version !== undefined) deployment.version = facts.version;
  if (draft.laterRevisions) deployment.later_revisions = true;
  if (origin.type === 'scale') deployment.is_written = true;
  if ((draft.rehearse && mayChangeRecords(draft, deployment)) || buildsOnUnrehearsed(draft))
    deployment.rehearses = true;
  if (origin.type === 'commit') deployment.awaits_images = true;
  if (files ? files.backup : current?.sets_backup) deployment.sets_backup = true;
  deployment.previous = previousState(record, secrets.replaced);
  const stored = { deployment, variables: facts.variables, operator: facts.author.created_by };
  deployment.settings = settingsText(stackAfter(record, draft, stored));
  return deployment;
}

/** Checks whether there is something to rehearse. A deployment under way may still change the stored records. */
function mayChangeRecords({ changes, state: { history } }: Draft, deployment: Deployment): boolean {
  const hasChanges = changes.some(({ verdict }) => verdict !== 'unchanged');
  return hasChanges || hasWork(deployment) || !hasOutcome(history[0]?.status);
}

function hasWork({ changed, dropped_policies: droppedPolicies, jobs }: Deployment): boolean {
  return [changed, jobs, droppedPolicies].some((names) => names !== undefined);
}

/** Checks whether a deployment would bring files to the stack that still have to pass a rehearsal. */
function buildsOnUnrehearsed({
  origin,
  state: {
    lineage: [current],
  },
}: Draft): boolean {
  return current !== undefined && awaitsRehearsal(current) && (keepsFiles(origin) || origin.type === 'edit');
}

/** Returns the names of the planned jobs that need a new run: they are new, or have no current run. */
function jobsToStart({ changes, plan }: Draft, { runs }: RecordFacts): string[] {
  const planned = serviceChangesOf(changes).filter(({ record }) => plan.jobs.includes(record.name));
  // A new job may find the runs of a deleted one with its name.
  const due = planned.filter(
    ({ record, verdict }) => verdict === 'create' || !currentRun(record, runs.get(record.name) ?? []),
  );
  return namesOf(servicesOf(due));
}

/** Returns the secrets that the files change, with their current versions, and those that they no longer make. */
function planSecrets({ files, state }: Draft, facts: RecordFacts) {
  const replaced: [name: string, version: string][] = [];
  const unused: string[] = [];
  if (!files) return { replaced, unused };

  const own = files.secrets.filter(({ scope }) => scope === state.record.stack);
  const planned = new Map(own.map(({ name, version }) => [name, version]));
  for (const { name, versions } of facts.secrets.filter((secret) => isOfDeployment(secret.name))) {
    const [newest] = versions;
    if (!planned.has(name)) unused.push(name);
    else if (newest && newest.version !== planned.get(name)) replaced.push([name, newest.version]);
  }
  return { replaced, unused };
}

/** Returns what an automatic rollback restores besides the services. */
function previousState(record: Stack, secrets: readonly [name: string, version: string][]) {
  const previous: NonNullable<Deployment['previous']> = { settings: settingsText(record) };
  if (record.deployment !== undefined) previous.deployment = record.deployment;
  if (secrets.length > 0) previous.secrets = Object.fromEntries(secrets);
  return previous;
}

/** Returns the stored services with the tag of a registry that a deployment deletes, or gives another revision. */
export function outgoingServices({ changes, plan: { deleted } }: Draft): Service[] {
  const updated = serviceChangesOf(changes).flatMap(({ base, isValid, record, verdict }) =>
    base && isValid && verdict !== 'unchanged' && revisionOf(base) !== revisionOf(record) ? base : [],
  );
  const outgoing = [...updated, ...deleted.replaced, ...deleted.dropped];
  return outgoing.filter((service) => registryTagOf(service) !== undefined);
}

/** Returns, by service, the image as `TAG@DIGEST` that runs until the deployment replaces or deletes it. */
function previousImages(draft: Draft, { revisions }: RecordFacts): Record<string, string> {
  const images: Record<string, string> = {};
  for (const service of outgoingServices(draft)) {
    const revision = requestedRecordOf(service, revisions.get(service.name) ?? []);
    const digest = revision?.image_digest ?? pinnedDigestOf(service.run ?? {});
    const pin = withPin(service, digest).run?.pinned_image;
    if (pin !== undefined) images[service.name] = pin;
  }
  return images;
}

/** Returns the names of the services whose other image needs a backup first. `replacedImages`: as `previousImages`. */
function updatedOnData(
  { changes, noBackup, origin, plan, state }: Draft,
  { withData }: RecordFacts,
  replacedImages: Readonly<Record<string, string>>,
): string[] {
  if (noBackup || !withData) return [];

  const hasOtherImage = (before: Service, after: Service): boolean => {
    const { build, image, pinned_image: pin } = after.run ?? {};
    if (image !== before.run?.image || !sameJson(build, before.run?.build)) return true;
    if (pin !== undefined) return pin !== (ownField(replacedImages, after.name) ?? before.run?.pinned_image);
    // A node has built a local tag again.
    return after.restart !== before.restart && origin.type !== 'redeploy';
  };
  // A new service may be a deleted one under another name, and get its data.
  const deleted = [...plan.deleted.replaced, ...plan.deleted.dropped].filter(
    ({ name }) => withData.has(name) || state.lineage[0]?.uses_data?.includes(name),
  );
  const updated = serviceChangesOf(changes).filter(({ base, record, verdict }) => {
    if (isInternalJob(record)) return false;
    if (verdict === 'create') return deleted.some((before) => hasOtherImage(before, record));
    return base && verdict === 'update' && hasOtherImage(base, record);
  });
  return namesOf(servicesOf(updated)).filter((name) => plan.usesData.includes(name) || withData.has(name));
}

/** Checks whether a new deployment would repeat the current one, so that it need not be stored. */
function changesNothing({ changes, files, grants, noBackup, state }: Draft, deployment: Deployment): boolean {
  const { history, lineage, record } = state;
  const [current] = lineage;
  const isApplied =
    !hasWork(deployment) && grants.length === 0 && changes.every(({ verdict }) => verdict === 'unchanged');
  if (!files) return isApplied;
  if (!current || files.takeover || current.status?.failure || current.number <= (record.cancelled ?? 0)) return false;

  // A stack counts as failed until a later deployment succeeds, even after it has returned to the one before. If it
  // follows git, that is left to the next commit: a user's deployment would pause the commits.
  const followsGit = record.source?.git !== undefined && !record.source.git.paused;
  if (history[0]?.status?.failure && !followsGit) return false;

  const hasSameInput =
    (deployment.version ?? current.version) === current.version &&
    (deployment.origin.commit ?? current.origin.commit) === current.origin.commit &&
    sameJson(deployment.defaults, current.defaults) &&
    sameJson(backupAfter(record, current, files.backup), record.backup);
  if (!hasSameInput) return false;
  if (hasOutcome(current.status)) return isApplied && current.status?.state === 'succeeded';

  // The current deployment is under way, and may not have written its records yet.
  if (!sameJson(deployment.services, current.services)) return false;
  if (noBackup && current.backs_up && !isApplied) return false;
  if (deployment.rehearses !== current.rehearses && !isApplied) return false;
  const fields = ['policies', 'grants', 'replaced', 'dropped'] as const;
  return isApplied || fields.every((field) => sameJson(deployment[field], current[field]));
}

/**
 * Returns the record of a stack with its new deployment, if it has one. Undefined fields are to be removed. Throws
 * `conflict` for a commit of a repository that the stack no longer follows.
 */
export function stackAfter(
  record: Stack,
  { files, origin, state }: Draft,
  stored: { deployment: Deployment | undefined; variables: Stack['variables']; operator: string },
) {
  const { deployment, operator, variables } = stored;
  const git = record.source?.git;
  if (origin.type === 'commit' && operator === followerOf(record.stack) && (!git || git.paused))
    throw new PhotonError('conflict', 'a user has paused or disconnected the stack');

  const source = files?.source ?? (deployment ? sourceAfter(record, deployment) : record.source) ?? {};
  const overrides = files?.overrides ?? record.overrides ?? {};
  const backupOverrides = files?.backupOverrides ?? record.backup_overrides ?? {};
  const next = {
    ...record,
    variables,
    source: isEmpty(source) ? undefined : source,
    overrides: isEmpty(overrides) ? undefined : overrides,
    backup_overrides: isEmpty(backupOverrides) ? undefined : backupOverrides,
    traefik_routes: files ? files.traefikRoutes : record.traefik_routes,
    // A deployment copies from the history, which the deployer may delete afterwards.
    by_deployer: hasDeployerInput(state) || record.by_deployer,
  };
  if (!deployment) return next;
  if (!files) return { ...next, deployment: deployment.number };

  return {
    ...next,
    deployment: deployment.number,
    backup: backupAfter(record, state.lineage[0], files.backup),
    by_deployer: files.isForeign || next.by_deployer,
  };
}

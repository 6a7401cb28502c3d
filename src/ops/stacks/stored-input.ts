// The input of a deployment, and what it takes from the store instead of from its user: kept content, the variables of
// the cluster, and the stack's settings.
// Guarantees: a deployer who writes these gains nothing by the deployment of a user with more rights, unless that user
// grants it.
import type { ComposeBundle } from '#compose/bundle.ts';
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DeploymentOrigin, Service, Stack } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { deploymentSecretName } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { listKind } from '#ops/store/read.ts';
import type { Change } from '#ops/write/change.ts';
import { ownedKinds, Owners } from '#plan/access/owners.ts';
import { StackScope } from '#plan/access/stack-scope.ts';
import type { AccessRequest } from '#plan/grants/request.ts';
import { type DeploymentRequest, isKept } from '#plan/stacks/deployment-request.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import type { DataChoice } from '#plan/stacks/existing-data.ts';
import type { DryRun } from './events.ts';
import type { PlannedSecret } from './secrets.ts';

/** Who has written a bundle. Unlike the origin of a deployment, no user can choose it. `overrides` replace those of the stack. */
export type Basis =
  /** The user who deploys it. `isUnbuilt`: the images of this preview are placeholders. */
  | { type: 'own'; overrides?: Stack['overrides']; isUnbuilt?: boolean }
  /** A committer, even if an operator approves it. */
  | { type: 'commit'; overrides?: Stack['overrides'] }
  /** The owner of a catalog, even if an admin installs the app. */
  | { type: 'template' }
  /**
   * Any deployer, except for the files in `seen`, which a grant may cover, and the databases of `jobs`. `changed`: the
   * paths whose new content must take effect. `ports`: by service, those to
   * which the user has asked for routes. `traefikRoutes` and `backupOverrides` replace those settings of the stack.
   */
  | {
      type: 'edit';
      seen: ComposeBundle['files'];
      changed: readonly string[];
      jobs?: readonly string[];
      ports?: ReadonlyMap<string, readonly number[]>;
      overrides?: Stack['overrides'];
      backupOverrides?: Stack['backup_overrides'];
      traefikRoutes?: 'on' | 'off';
      /** By service: the value of `restart` that replaces its instances. */
      restarts?: ReadonlyMap<string, number | undefined>;
    }
  /** Any deployer. `images`: as `imagesAfter` returns them. */
  | { type: 'rollback'; images: ReadonlyMap<string, string>; overrides?: Stack['overrides'] };

/** The input of `deployStack` and `diffStack`. */
export interface DeployInput extends Consent, DataChoice, Pick<DryRun, 'showValues'> {
  stack: string;
  bundle: ComposeBundle;
  /** Also deletes the services that the compose files no longer have, when the others are ready. */
  prune?: boolean;
  /** Each service keeps the image that it has for its tag, whatever its `pull_policy` is. */
  keepImages?: boolean;
  /** No backup precedes it, even if a service with data gets another image. */
  noBackup?: boolean | undefined;
  /**
   * Replaces the containers that Docker Compose has for the files. They start again unless the stack is ready after
   * `timeoutMs`.
   */
  takeOver?: { timeoutMs: number } | undefined;
  /** Deploys to a clone with the stack's data first, and fails unless that deployment is verified. */
  rehearse?: boolean | undefined;
  /** What the history shows. Default: files. */
  origin?: DeploymentOrigin;
  /** The number of the deployment that this one changes; 0 for none. Another current one is a `conflict`. */
  basedOn?: number | undefined;
  /** They become variables of the cluster with this deployment; null removes one. */
  setVariables?: Record<string, string | null>;
  /** Replaces the source of the stack; an empty one removes it. */
  source?: Stack['source'];
}

/** The user's input, with what only the operation may set. */
export interface StackRequest extends DeployInput, Pick<DeploymentRequest, 'isPreview'> {
  basis: Basis;
}

/**
 * Throws `invalid_argument` if a service would get a volume, network, host name or database that a deployer of only
 * this stack could not give it. `variables`: those that a deployer may have set.
 */
export async function refuseBeyondStack(
  context: OpContext,
  stack: string,
  changes: readonly Change[],
  { basis, variables }: { basis: Basis; variables: readonly string[] },
): Promise<void> {
  // The jobs of its databases belong to the stack of their server.
  const services = changes.filter(
    ({ manifest, record, verdict }) =>
      manifest.kind === 'service' &&
      (verdict === 'create' || (verdict === 'update' && (record as Service).stack === stack)),
  );
  const owners = new Owners();
  for (const kind of services.length > 0 ? ownedKinds : [])
    for (const found of await listKind(context, kind)) owners.put(found);
  const scope = new StackScope([stack], owners);
  for (const { base, manifest, record } of services) {
    const refusal = scope.serviceRefusal(record as Service, base as Service | undefined);
    if (refusal === undefined) continue;
    throw new PhotonError('invalid_argument', `${refusal}; nothing was written`, {
      where: manifest.name,
      next: adviseOnRefusal(stack, basis, variables),
    });
  }
}

function adviseOnRefusal(stack: string, basis: Basis, variables: readonly string[]): string | Advice {
  if (basis.type === 'template')
    return 'An app of a catalog gets only what a deployer of its stack may use. Choose another --host or --as, or deploy a compose file that you have checked';
  if (isKept(basis))
    return advise`Any deployer of the stack may have written its kept files. Get them with ${commandFor('exportStack', { stack })}, check them, and run stack deploy`;
  if (variables.length > 0)
    return advise`A deployer may have set ${listed(variables)}. Set each yourself with ${commandFor('setStackVariable', { stack, name: 'NAME' })}, and run stack deploy`;
  return 'A deployer may have given the stack a domain or a database. Remove it with domain delete or db detach, and run stack deploy';
}

/**
 * Stores the new environment variables of the services that need a grant, without making them current, so that the
 * operator can review them before granting.
 */
export async function stageVariables(
  context: SecretsContext,
  secrets: readonly PlannedSecret[],
  requests: readonly AccessRequest[],
): Promise<void> {
  for (const secret of secrets.filter(({ name }) =>
    requests.some(({ service }) => name === deploymentSecretName('env', service)),
  ))
    await withSecrets(context, (port) => port.stage(secret));
}

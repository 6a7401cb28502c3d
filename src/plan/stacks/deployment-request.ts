// A request to deploy compose files: who may have written its input, and what its user should know about it. Pure.
// Guarantees: input that a deployer may have written never counts as the user's own.
import { type Advice, advise, commandFor, messageFields, type WithActions } from '#model/core/advice.ts';
import type { DeploymentOrigin, MTLSPolicy, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { listed } from '#model/core/phrases.ts';
import { defaultIn, inheritedName } from '#model/stacks/defaults.ts';
import { builtImagesOf } from './built-images.ts';
import { changedDefaults } from './defaults.ts';
import { hasDeployerInput, keepsFiles, type StackState } from './deployments.ts';
import { hasAddedDatabase, hasAddedPort, type Overrides, overridesOf, overrideWarnings } from './overrides.ts';
import { type PlannedVariables, setByDeployers } from './variables.ts';

/** What decisions need of the user's input. */
export interface DeploymentRequest {
  stack: string;
  /** Who has written the files. */
  basis: { type: 'own' | 'commit' | 'template' | 'edit' | 'rollback' };
  /** `built`: the ids of the images that were built for the files, by name. */
  bundle: { built?: Record<string, string> };
  origin?: DeploymentOrigin;
  prune?: boolean;
  /** A preview repeats the notes that only a first deployment has. */
  isPreview: boolean;
}

/** The stack before the deployment, with the variables and the overrides that the request gives it. */
export interface StackFacts {
  state: StackState;
  services: readonly Service[];
  policies: readonly MTLSPolicy[];
  variables: PlannedVariables;
  overrides: Overrides;
}

/** The stack, and what its compose files describe. */
export interface FileFacts extends StackFacts {
  conversion: {
    /** Their environment variables are not encrypted yet. */
    services: readonly Service[];
    /** The names of the services whose profiles are not enabled. */
    inactive: readonly string[];
    builds: readonly { image: string }[];
    /** The names of the cluster's variables that the files use. */
    usedVariables: readonly string[];
  };
}

export interface Message extends WithActions {
  type: 'warning' | 'note';
  message: string;
}

export const warning = (message: string | Advice): Message => ({ type: 'warning', ...messageFields(message) });
export const note = (message: string | Advice): Message => ({ type: 'note', ...messageFields(message) });

/** Checks whether the files are those that the history keeps. */
export const isKept = ({ type }: DeploymentRequest['basis']): boolean => type === 'edit' || type === 'rollback';

/** Checks whether a deployment brings the files of a commit or a template. `app update` has the basis of an edit. */
function hasForeignFiles({ basis: { type }, origin }: DeploymentRequest): boolean {
  return type === 'commit' || type === 'template' || (type === 'edit' && origin?.type === 'template');
}

/** Who, besides the user, may have written the input of a deployment. */
export interface Trust {
  /** Another deployer may have written part of it, so grants need a confirmation. */
  hasUntrustedInput: boolean;
  /** The services count as a deployer's, even if an operator deploys them. */
  isByDeployer: boolean;
  /** The names of the used variables that a deployer may have set. */
  deployerVariables: string[];
}

/** Decides how far the input is the user's own. `mayGrant`: the user is an operator. */
export function decideTrust(request: DeploymentRequest, facts: FileFacts, mayGrant: boolean): Trust {
  const { basis } = request;
  const { conversion, overrides, services, state, variables } = facts;
  const deployerVariables = setByDeployers(variables).filter((name) => conversion.usedVariables.includes(name));
  const usesStoredInput = isKept(basis) || deployerVariables.length > 0 || addsUncheckedDatabase(facts);
  // What is stored or restored can be a deployer's only if one has written to the stack.
  const usesDeployerInput = (usesStoredInput && hasDeployerInput(state)) || keepsDeployerImage(request, facts);
  const hasInputOfOthers =
    basis.type === 'commit' ||
    deployerVariables.length > 0 ||
    hasAddedDatabase(overrides, conversion.services) ||
    hasAddedPort(overrides, conversion.services, services);

  return {
    hasUntrustedInput: isKept(basis) || (hasInputOfOthers && mayGrant),
    isByDeployer: hasForeignFiles(request) || usesDeployerInput,
    deployerVariables,
  };
}

/** Checks whether the overrides give a service a database that it does not have in an operator's record already. */
function addsUncheckedDatabase({ conversion, overrides, services }: FileFacts): boolean {
  const byOperators = new Map(
    services.filter(({ run }) => !run?.by_deployer).map((service) => [service.name, service]),
  );
  return conversion.services.some(({ name }) => {
    const checked = byOperators.get(name)?.databases ?? [];
    const { databases = [] } = overridesOf(overrides, name);
    return databases.some((database) => !checked.some((other) => sameJson(other, database)));
  });
}

/** Checks whether an image that is not built now stays the one of a deployer's service. */
function keepsDeployerImage({ bundle }: DeploymentRequest, { conversion, services }: FileFacts): boolean {
  const deployerImages = builtImagesOf(services.filter(({ run }) => run?.by_deployer));
  return conversion.builds.some(({ image }) => deployerImages.has(image) && !Object.hasOwn(bundle.built ?? {}, image));
}

/** Says which variables of the cluster the deployment uses or changes, and which edit it replaces. */
export function describeStoredInput(request: DeploymentRequest, facts: FileFacts): Message[] {
  const { basis, isPreview, origin: { type } = { type: 'files' }, stack } = request;
  const { conversion, services, state, variables } = facts;
  const used = conversion.usedVariables.filter((name) => defaultIn(name) === undefined);
  const messages = describeDefaults(request, facts);

  // The user's own files may have other values, so each deployment of them has this note.
  if (used.length > 0 && (basis.type === 'own' || isPreview || services.length === 0))
    messages.push(
      note(`Uses variables that are set in the cluster, instead of those of .env and the shell: ${used.join(', ')}`),
    );

  const set = variables.changed.filter((name) => Object.hasOwn(variables.values, name));
  const removed = variables.changed.filter((name) => !set.includes(name));
  const unused = type === 'variables' ? set.filter((name) => !used.includes(name)) : [];
  if (removed.length > 0) messages.push(note(`Removes ${listed(removed)} from the variables of the cluster`));
  if (type === 'rollback' && set.length > 0) messages.push(note(`Restores the previous value of ${listed(set)}`));
  if (unused.length > 0)
    messages.push(
      warning(
        advise`No compose file uses ${listed(unused)}. To pass a variable to a service, add its name to environment, or add env_file: .env for all: ${commandFor('editStackFile', { stack })}`,
      ),
    );

  const lastWithNewFiles = state.lineage.find(({ origin }) => !keepsFiles(origin));
  if (type === 'files' && lastWithNewFiles?.origin.type === 'edit')
    messages.push(
      warning(
        advise`These files replace the edit of ${lastWithNewFiles.created_by} in deployment ${lastWithNewFiles.number}. To see what they change in it: ${commandFor('compareDeployments', { stack, from: lastWithNewFiles.number })}`,
      ),
    );
  return messages;
}

/** Says which defaults of the cluster are new to the stack or have changed, and which of these no service gets. */
function describeDefaults({ stack }: DeploymentRequest, facts: FileFacts): Message[] {
  const { conversion, services, state, variables } = facts;
  const { defaults = {} } = variables;
  // After a deletion, another app may get this name, and with it the defaults.
  const previous = services.length > 0 ? state.lineage[0]?.defaults : undefined;
  const changed = changedDefaults(previous, defaults).filter((name) => Object.hasOwn(defaults, name));
  const { used, unused } = Object.groupBy(changed, (name) =>
    conversion.usedVariables.includes(inheritedName(name)) ? 'used' : 'unused',
  );

  const messages: Message[] = [];
  if (used) messages.push(note(`Gets ${used.join(', ')} from the defaults of the cluster`));
  if (unused)
    messages.push(
      warning(
        advise`No service gets the cluster's default for ${listed(unused)}: the stack has its own value, or no compose file uses the name. To compare: ${commandFor('stackVariables', { stack })}`,
      ),
    );
  return messages;
}

/** Warns of overrides that no service gets, and of images that are not built again. Throws as `overrideWarnings`. */
export function describeOmissions(request: DeploymentRequest, facts: FileFacts): Message[] {
  const { conversion, overrides, services, variables } = facts;
  const unusedOverrides = overrideWarnings(
    { isRollback: request.basis.type === 'rollback', overrides, variables: Object.keys(variables.values) },
    { desired: conversion.services, inactive: conversion.inactive, present: services },
  );
  const unbuilt = unbuiltImages(request, facts).map(
    (image) => `${image} stays as it was last built. To deploy changes of its source files, add --build`,
  );
  return [...unusedOverrides, ...unbuilt].map(warning);
}

/** Returns the images that the user's files build, and that stay those of an earlier build. */
export function unbuiltImages({ basis, bundle }: DeploymentRequest, { conversion, services }: FileFacts): string[] {
  if (basis.type !== 'own') return [];

  const earlier = builtImagesOf(services);
  const images = new Set(conversion.builds.map(({ image }) => image));
  return [...images].filter((image) => earlier.has(image) && !Object.hasOwn(bundle.built ?? {}, image));
}

/** Returns the services of the stack whose profiles are not enabled. They stay as they are. */
export function inactiveServices({ conversion, services }: FileFacts): Service[] {
  return services.filter(({ name }) => conversion.inactive.includes(name));
}

/** Returns the services of the stack that the files do not deploy: the inactive ones, and those that they lack. */
export function unlistedServices({ conversion, services }: FileFacts): Service[] {
  return services.filter(({ name }) => !conversion.services.some((service) => service.name === name));
}

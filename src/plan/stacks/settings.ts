// The settings of a stack that a deployment changes besides its services, and what a rollback makes of them. Pure.
// Guarantees: a rollback undoes only what its deployment has changed. A deployer's deployment vouches for no variable.
import type { Deployment, Stack } from '#model/core/generated.ts';
import { parseJsonObject, sameJson } from '#model/core/json.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { isOfDeployer } from './deployments.ts';

export type Settings = {
  [Field in 'backup' | 'backup_overrides' | 'overrides' | 'source' | 'traefik_routes' | 'variables']?:
    | Stack[Field]
    | undefined;
};

/** Returns the settings as a deployment keeps them. Following a repository is no part of a deployment. */
export function settingsText(settings: Settings): string {
  const { backup, backup_overrides, overrides, traefik_routes, variables } = settings;
  const source = settings.source?.git ? undefined : settings.source;
  return JSON.stringify({ backup, backup_overrides, overrides, traefik_routes, variables, source });
}

/** Returns the settings that a deployment has found, and those that it has left. An invalid text has none. */
export function settingsOf(deployment: Deployment): { found: Settings; left: Settings } {
  const read = (text: string | undefined): Settings => {
    const record = { ...parseJsonObject(text), stack: deployment.stack };
    const checked = validateRecord('stack', record, { unknownFields: 'keep' });
    return checked.ok ? checked.record : {};
  };
  const found = read(deployment.previous?.settings);
  if (isOfDeployer(deployment) && found.variables) delete found.variables.of_operators;
  return { found, left: read(deployment.settings) };
}

/** Returns the settings without the changes of a deployment. A setting that has changed since stays as a whole. */
export function withoutDeployment(current: Settings, deployment: Deployment): Settings {
  const { found, left } = settingsOf(deployment);
  const restored = <Field extends keyof Settings>(field: Field): Settings[Field] =>
    sameJson(current[field], left[field]) ? found[field] : current[field];

  const isSameVersion = current.variables?.version === found.variables?.version;
  return {
    backup: restored('backup'),
    backup_overrides: restored('backup_overrides'),
    overrides: restored('overrides'),
    source: restored('source'),
    traefik_routes: restored('traefik_routes'),
    variables: isSameVersion ? current.variables : restored('variables'),
  };
}

type Values = Readonly<Record<string, string>>;

/** Returns the changes that undo those from `found` to `deployed`, except for variables that have changed again since. */
export function undoneVariables(current: Values, found: Values, deployed: Values): Record<string, string | null> {
  const valueIn = (values: Values, name: string) => (Object.hasOwn(values, name) ? values[name] : undefined);
  const names = Object.keys({ ...found, ...deployed });
  const undone = names.filter(
    (name) => valueIn(found, name) !== valueIn(deployed, name) && valueIn(current, name) === valueIn(deployed, name),
  );
  return Object.fromEntries(undone.map((name) => [name, valueIn(found, name) ?? null]));
}

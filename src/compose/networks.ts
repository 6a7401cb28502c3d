// Converts the networks of a compose service to fields of its record.
import { fieldsOf, isOn, type Part, textOf } from './file/part.ts';
import { composeNetworksOf } from './names.ts';
import type { Piece, Scope } from './scope.ts';

/** Returns the fields of a record that follow from the service's networks. With `network_mode`, a container joins no network. */
export function networkFieldsOf({ keys, project }: Scope): Piece {
  const declared = fieldsOf(fieldsOf(project.model).get('networks'));
  const joined = composeNetworksOf(keys);
  const has = (option: string) => (name: string) => isOn(fieldsOf(declared.get(name)).get(option));
  const names = [...new Set(joined.map((key) => dockerName(key, declared.get(key), project.name)))].sort();
  const isDefault = project.stack === undefined || names.join() === `${project.stack}_default`;
  return {
    ...(!isDefault && { networks: names }),
    run: { ...(joined.some(has('enable_ipv6')) && { ipv6: true }), ...(isInternal({ keys, project }) && { internal: true }) },
  };
}

/** Checks whether all networks of a service are `internal`. */
export function isInternal({ keys, project }: Pick<Scope, 'keys' | 'project'>): boolean {
  const declared = fieldsOf(fieldsOf(project.model).get('networks'));
  return !keys.has('network_mode') && composeNetworksOf(keys).every((name) => isOn(fieldsOf(declared.get(name)).get('internal')));
}

function dockerName(key: string, network: Part | undefined, project: string): string {
  const options = fieldsOf(network);
  const external = options.get('external');
  return textOf(options.get('name')) || textOf(fieldsOf(external).get('name')) || (isOn(external) ? key : `${project}_${key}`);
}

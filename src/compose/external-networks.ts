// Converts the networks that a compose service may share with containers outside of the cluster.
import type { Run } from '#model/core/generated.ts';
import type { NamedNetwork } from '#plan/stacks/external-networks.ts';
import { fieldsOf, isOn, itemsOf, textOf } from './file/part.ts';
import { composeNetworksOf } from './names.ts';
import { attachedNetworkOf, dockerName } from './networks.ts';
import type { Piece, Scope } from './scope.ts';

const traefikNetworkLabel = 'traefik.docker.network';

/** Returns the networks of a service that are external, or have a `name`. */
export function namedNetworksOf({ keys, project }: Scope): NamedNetwork[] {
  const declared = fieldsOf(fieldsOf(project.model).get('networks'));
  const named = (keys.has('network_mode') ? [] : composeNetworksOf(keys)).flatMap((key) => {
    const options = fieldsOf(declared.get(key));
    const isExternal = isOn(options.get('external')) || fieldsOf(options.get('external')).has('name');
    return isExternal || options.has('name')
      ? { name: dockerName(key, declared.get(key), project.name), isExternal }
      : [];
  });
  return [...new Map(named.map((network) => [network.name, network])).values()];
}

/**
 * Returns the fields that attach a service to networks of Docker, and keep it on their nodes. `record`: its other
 * fields.
 */
export function attachmentFieldsOf(record: Piece, scope: Scope): Piece {
  const { keys, project, service } = scope;
  const { constraint } = project.attached.get(project.names.get(service)?.record ?? '') ?? {};
  if (constraint === undefined) return {};
  // The agent adds the host name, and the name of each replica.
  const defaultAliases = [
    service,
    textOf(keys.get('container_name')) || ((record.replicas ?? 1) > 1 ? '' : `${project.name}-${service}-1`),
  ];
  const networks = composeNetworksOf(keys).flatMap((key): NonNullable<Run['external_networks']> => {
    const name = attachedNetworkOf(key, scope)?.name;
    const options = fieldsOf(fieldsOf(keys.get('networks')).get(key));
    const aliases = [...new Set([...defaultAliases, ...itemsOf(options.get('aliases')).map(textOf)])].filter(Boolean);
    const address = textOf(options.get('ipv4_address'));
    return name === undefined ? [] : [{ name, aliases, ...(address !== '' && { address }) }];
  });
  const labels = Object.keys(record.run?.labels ?? {});
  const onlyNetwork = composeNetworksOf(keys).length === 1 ? networks[0]?.name : undefined;
  // With Docker Compose, the container has one address. Of two, Traefik takes either, and does not reach the service's
  // bridge.
  const needsLabel =
    onlyNetwork !== undefined &&
    labels.some((label) => label.startsWith('traefik.')) &&
    !labels.includes(traefikNetworkLabel);
  return {
    ...(!record.placement?.constraints?.includes(constraint) && { placement: { constraints: [constraint] } }),
    run: {
      ...(networks.length > 0 && { external_networks: networks }),
      ...(needsLabel && { labels: { [traefikNetworkLabel]: onlyNetwork } }),
    },
  };
}

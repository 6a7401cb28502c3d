// Converts the networks of a compose service to fields of its record.
import type { Attachment } from '#plan/stacks/external-networks.ts';
import { fieldsOf, isOn, type Part, textOf } from './file/part.ts';
import { composeNetworksOf } from './names.ts';
import type { Piece, Scope } from './scope.ts';

/**
 * Returns the fields of a record that follow from the service's networks. With `network_mode`, a container joins no
 * network.
 */
export function networkFieldsOf(scope: Scope): Piece {
  const { keys, project } = scope;
  const fixed = fixedAddressesOf(scope);
  const declared = fieldsOf(fieldsOf(project.model).get('networks'));
  const joined = composeNetworksOf(keys);
  const hasIpv6 = (key: string): boolean =>
    isOn(fieldsOf(declared.get(key)).get('enable_ipv6')) || !!attachedNetworkOf(key, scope)?.has_ipv6;
  const names = [...new Set(joined.map((key) => dockerName(key, declared.get(key), project.name)))].sort();
  const isDefault = project.stack === undefined || names.join() === `${project.stack}_default`;
  return {
    ...(!isDefault && { networks: names }),
    ...(fixed.length > 0 && { fixed_addresses: Object.fromEntries(fixed) }),
    run: { ...(joined.some(hasIpv6) && { ipv6: true }), ...(isInternal(scope) && { internal: true }) },
  };
}

/** Returns the `ipv4_address` of the service by network, and refuses a fixed address that it cannot have. */
function fixedAddressesOf(scope: Scope): [network: string, address: string][] {
  const { keys, project, report } = scope;
  const declared = fieldsOf(fieldsOf(project.model).get('networks'));
  return [...fieldsOf(keys.get('networks'))].flatMap(([key, options]): [string, string][] => {
    const [ipv4, ipv6] = ['ipv4_address', 'ipv6_address'].map((name) => fieldsOf(options).get(name));
    if (ipv6 && textOf(ipv6))
      report('refused', ipv6, 'networks.ipv6_address', 'only IPv4 addresses can be fixed; remove it');
    const address = textOf(ipv4);
    const driver = textOf(fieldsOf(declared.get(key)).get('driver'));
    // On a network of Docker, the container has the address itself.
    if (!ipv4 || address === '' || attachedNetworkOf(key, scope)) return [];
    const refusal =
      ['macvlan', 'ipvlan'].includes(driver) && !isOn(fieldsOf(declared.get(key)).get('external'))
        ? `a stack creates no ${driver} network; create it with docker network create, and mark it external: true`
        : project.stack === undefined
          ? 'only a service of a stack can have a fixed address; add --stack'
          : undefined;
    const note = `the stack's services reach it at ${address}, and get its calls from there; the app must listen on 0.0.0.0`;
    report(refusal ? 'refused' : 'note', ipv4, 'networks.ipv4_address', refusal ?? note);
    return refusal ? [] : [[dockerName(key, declared.get(key), project.name), address]];
  });
}

/** Checks whether all networks of a service are `internal`. */
export function isInternal(scope: Scope): boolean {
  const declared = fieldsOf(fieldsOf(scope.project.model).get('networks'));
  const isInternalNetwork = (key: string): boolean =>
    isOn(fieldsOf(declared.get(key)).get('internal')) || !!attachedNetworkOf(key, scope)?.is_internal;
  return !scope.keys.has('network_mode') && composeNetworksOf(scope.keys).every(isInternalNetwork);
}

/**
 * Returns the network of Docker behind a key of the service's `networks`; undefined if the service is not attached to
 * one.
 */
export function attachedNetworkOf(
  key: string,
  { project, service }: Scope,
): Attachment['networks'][number] | undefined {
  const name = dockerName(key, fieldsOf(fieldsOf(project.model).get('networks')).get(key), project.name);
  return project.attached
    .get(project.names.get(service)?.record ?? '')
    ?.networks.find((network) => network.name === name);
}

/** Returns the name that Docker Compose gives a network. */
export function dockerName(key: string, network: Part | undefined, project: string): string {
  const options = fieldsOf(network);
  const external = options.get('external');
  return (
    textOf(options.get('name')) ||
    textOf(fieldsOf(external).get('name')) ||
    (isOn(external) ? key : `${project}_${key}`)
  );
}

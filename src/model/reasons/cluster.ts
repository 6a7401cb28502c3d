// Reasons that are about a cluster and its records.
import { bytesText } from '#model/bytes.ts';
import { row } from './row.ts';

export const clusterReasons = {
  /** Also of a failure, which has the problem alone. */
  invalid_record: row(
    { key: 'text?', path: 'text?', problem: 'text?' },
    ({ key = 'the record', path, problem = 'is invalid' }) =>
      `${key}: ${path === undefined ? '' : `${path} `}${problem}; nothing that it describes changes until it is fixed`,
  ),
  unknown_field: row(
    { path: 'text', nearest: 'text?' },
    ({ path, nearest }) =>
      `${path} is not a field of this record and has no effect${nearest === undefined ? '' : `; did you mean ${nearest}?`}`,
  ),
  /** `holder`: the service that the route leads to. */
  route_conflict: row(
    { host: 'text', path: 'text', service: 'text', holder: 'text' },
    ({ host, path, service, holder }) => `services ${holder} and ${service} both have a route for ${host}${path}, which leads to ${holder}`,
  ),
  tls_conflict: row(
    { host: 'text', holder: 'text', tls: 'text' },
    ({ host, holder, tls }) => `the older service ${holder} decides about the certificate of ${host}, with tls ${tls}`,
  ),
  /** `owned`: the name of `holder`, which is `host`, or matches it as a wildcard, or is matched by it. */
  host_taken: row(
    { host: 'text', service: 'text', holder: 'text', owned: 'text', stack: 'text?' },
    ({ host, service, holder, owned, stack }) =>
      `${service} gets no route for ${host}: ${owned} belongs to ${stack === undefined ? 'the services without a stack' : `the stack ${stack}`}, by a route of ${holder}`,
  ),
  host_reserved: row(
    { host: 'text', service: 'text', dashboard: 'text' },
    ({ host, service, dashboard }) => `${service} gets no route for ${host}: ${dashboard} is the host name of the dashboard`,
  ),
  routes_too_large: row(
    { service: 'text', bytes: 'number', most: 'number' },
    ({ bytes, most, service }) =>
      `${service} gets no routes: they take ${bytesText(bytes)}, and the routes of the cluster would exceed their limit of ${bytesText(most)}`,
  ),
  dashboard_unserved: row(
    { host: 'text' },
    ({ host }) => `no node serves the dashboard at ${host}: no ingress node has the address of a controller`,
  ),
  auth_refused: row(
    { service: 'text', target: 'text', problem: 'text' },
    ({ service, target, problem }) => `routes of ${service} with forward_auth answer 503, because it may not call ${target}: ${problem}`,
  ),
  /** A TCP or UDP route. `cause` chooses the advice; without `node`, it is closed on all. */
  route_closed: row(
    { listen: 'number', protocol: 'text', service: 'text', node: 'text?', cause: 'text', problem: 'text' },
    ({ listen, protocol, service, node, problem }) =>
      `the route of ${service} at :${listen}/${protocol} is closed${node === undefined ? '' : ` on ${node}`}: ${problem}`,
  ),
  addresses_used_up: row(
    { range: 'text' },
    ({ range }) => `all virtual addresses of ${range} are in use, so the name of this service does not resolve`,
  ),
  in_service_range: row(
    { address: 'text' },
    ({ address }) =>
      `its address ${address} is in service_range, the network of the services' virtual addresses: other nodes may not reach it`,
  ),
  address_unknown: row(
    { keys: 'texts' },
    ({ keys }) =>
      `one of these invalid records may have the virtual address of this service, so its name does not resolve: ${keys.join(', ')}`,
  ),
  routed: row({}, () => 'its routes are removed before its instances end'),
  ingress_behind: row({ node: 'text' }, ({ node }) => `the agent of node ${node} has not applied its current routes yet`),
  // What a rotation of the CA waits for. `holder`: `node/NODE`, or `service/SERVICE on NODE`.
  ca_signer_missing: row({}, () => 'no running controller has a CA directory'),
  ca_key_missing: row(
    { controller: 'text', ca: 'text' },
    ({ controller, ca }) => `the controller ${controller} lacks the directory ${ca} in its CA directory`,
  ),
  ca_store_distrusts: row(
    { ca: 'text' },
    ({ ca }) => `etcd takes no certificates of the CA ${ca} yet: run photoncloud-ctl control-plane sync, or store secure`,
  ),
  ca_store_outdated: row(
    { root: 'text' },
    ({ root }) => `etcd shows a certificate below the previous root ${root}: run photoncloud-ctl control-plane sync, or store secure`,
  ),
  ca_node_distrusts: row({ node: 'text', root: 'text' }, ({ node, root }) => `node ${node} does not trust the root ${root} yet`),
  ca_node_absent: row({ node: 'text' }, ({ node }) => `node ${node} is lost, and does not count as failed yet`),
  ca_certificate_pending: row(
    { holder: 'text', until: 'text' },
    ({ holder, until }) => `${holder} has not replaced its certificate yet, which is valid until ${until}`,
  ),
  ca_certificate_valid: row(
    { holder: 'text', until: 'text' },
    ({ holder, until }) => `${holder} has replaced its certificate, and the previous one is valid until ${until}`,
  ),
  /** `to`: id of the next CA. */
  ca_rotation: row({ to: 'text', problems: 'texts' }, ({ to, problems: [first, ...others] }) => {
    const more = others.length > 0 ? `, and ${others.length} more` : '';
    return `the rotation to the CA ${to} waits: ${first}${more}`;
  }),
} as const;

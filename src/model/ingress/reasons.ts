// Reasons that are about routes, Caddy, and the certificates and local names of hosts.
import { advise, commandFor } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { failure } from '#model/core/failures.ts';
import { nodeLogsCommand } from '#model/core/phrases.ts';
import { fact, row, unnamed } from '#model/core/reason-row.ts';
import { editCommand } from '#model/core/commands.ts';
import { docsDirectory } from '#model/install/installation.ts';

export const ingressReasons = {
  // Routes that keep failing.
  /** `routes`: results of `failingRouteText`. */
  route_errors: row(
    { routes: 'texts' },
    () => 'it passes on requests that an app keeps failing',
    advise`fix the apps of these routes. Each has a problem of its own: ${commandFor('listProblems')}`,
    'notice',
  ),
  route_fails: row(
    { host: 'text', path: 'text', instance: 'text?' },
    ({ host, path }) => `requests for ${host}${path} keep failing with a server error (5xx), although the app is ready`,
    ({ service }) =>
      advise`check the app's settings, and its database. Its output: ${commandFor('readLogs', { subjects: [service] })}`,
    'critical',
  ),
  // Routes that the controller refuses.
  /** `holder`: the service that the route leads to. */
  route_conflict: row(
    { host: 'text', path: 'text', service: 'text', holder: 'text' },
    ({ host, path, service, holder }) =>
      `services ${holder} and ${service} both have a route for ${host}${path}, which leads to ${holder}`,
    ({ edit }) => advise`remove the route from one of the services: ${edit}`,
  ),
  tls_conflict: row(
    { host: 'text', holder: 'text', tls: 'text' },
    ({ host, holder, tls }) => `the older service ${holder} decides about the certificate of ${host}, with tls ${tls}`,
    ({ edit }) => advise`remove tls from the route, or set the same in both services: ${edit}`,
  ),
  /** `owned`: the name of `holder`, which is `host`, or matches it as a wildcard, or is matched by it. */
  host_taken: row(
    { host: 'text', service: 'text', holder: 'text', owned: 'text', stack: 'text?' },
    ({ host, service, holder, owned, stack }) =>
      `${service} gets no route for ${host}: ${owned} belongs to ${stack === undefined ? 'the services without a stack' : `the stack ${stack}`}, by a route of ${holder}`,
    ({ edit }) => advise`first remove it from the other stack, or choose another host name: ${edit}`,
  ),
  host_reserved: row(
    { host: 'text', service: 'text', dashboard: 'text?' },
    ({ host, service, dashboard }) =>
      dashboard === undefined
        ? `${service} gets no route for ${host}: all stacks share the names below the base domain`
        : `${service} gets no route for ${host}: ${dashboard} is the host name of the dashboard`,
    ({ edit }) => advise`choose another host name: ${edit}`,
  ),
  routes_too_large: row(
    { service: 'text', bytes: 'number', most: 'number' },
    ({ bytes, most, service }) =>
      `${service} gets no new or changed routes: its routes take ${bytesText(bytes)}, and the routes of the cluster would exceed their limit of ${bytesText(most)}. Its domains with new access rules respond with 503`,
    ({ edit }) => advise`use fewer routes in its stack, or shorter headers, allow lists and pages: ${edit}`,
    'critical',
  ),
  auth_refused: row(
    { service: 'text', target: 'text', problem: 'text' },
    ({ service, target, problem }) =>
      `routes of ${service} with forward_auth answer 503, because it may not call ${target}: ${problem}`,
    'apply an MTLSPolicy with access: allow for these services, or name another service in forward_auth',
    'critical',
  ),
  /** A TCP or UDP route. `cause` chooses the advice; without `node`, it is closed on all. */
  route_closed: row(
    { listen: 'number', protocol: 'text', service: 'text', node: 'text?', cause: 'text', problem: 'text' },
    ({ listen, protocol, service, node, problem }) =>
      `the route of ${service} at :${listen}/${protocol} is closed${node === undefined ? '' : ` on ${node}`}: ${problem}`,
    (_, { cause, listen, node = unnamed.node, service }) => {
      if (cause === 'grant')
        return advise`an operator applies the service with --allow-host-access; ${commandFor('explainSubject', { subject: service })} shows its grant`;
      if (cause === 'limit') return 'remove another TCP or UDP route';
      if (cause === 'share')
        return "remove another TCP or UDP route of the stack, or set port_routes in the stack's quota";
      if (cause === 'sidecar') return advise`read the sidecar's log: ${nodeLogsCommand({ node })}`;
      const other = advise`another port for listen: ${editCommand('service', service)}`;
      if (cause === 'policy')
        return advise`change the policy in the agent's configuration and restart the agent, or choose ${other}`;
      return cause === 'program'
        ? advise`free the port (ss -ltunp 'sport = :${listen}' shows the process), or choose ${other}`
        : advise`choose ${other}`;
    },
    'critical',
  ),
  // Routes that are not served.
  no_ingress: row(
    { host: 'text', path: 'text' },
    ({ host, path }) => `no node serves ${host}${path}`,
    ({ edit }) =>
      advise`start a node with Caddy and the role ingress, or add the role to one: ${edit}. See docs/guides/add-machines.md#make-a-node-an-ingress-node. For ${commandFor('dev')}, install Caddy and start a new cluster with --dir`,
    'critical',
  ),
  dashboard_unserved: row(
    { host: 'text' },
    ({ host }) => `no node serves the dashboard at ${host}: no ingress node has the address of a controller`,
    advise`add the role ingress to the node of a control-plane machine: ${commandFor('readForEdit', { kind: 'node', id: 'NODE' })}`,
  ),
  /** `problem`: what keeps the node from serving the route. */
  routes_pending: row(
    { node: 'text', host: 'text', path: 'text', problem: 'text?' },
    ({ node, host, path, problem }) =>
      `node ${node} does not serve ${host}${path} yet${problem === undefined ? '' : `: ${problem}`}`,
    ({ node }) =>
      advise`wait a few seconds; if it stays, check that the agent and the Caddy of the node run: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  ingress_behind: row(
    { node: 'text' },
    ({ node }) => `the agent of node ${node} has not applied its current routes yet`,
    ({ node }) =>
      advise`wait a few seconds; if it stays, check that the agent and the Caddy of the node run: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  routed: row(
    {},
    () => 'its routes are removed before its instances end',
    'nothing: the controller continues by itself',
  ),
  invalid_ingress: row(
    { problem: 'text' },
    ({ problem }) => problem,
    'delete the ingress record: the controller writes it again',
  ),
  /** `others`: the ids of further routes of the node that answer 503 for such a reason. */
  accounts_unusable: row(
    { host: 'text', path: 'text', secret: 'text', problem: 'text', others: 'texts?' },
    ({ host, path, secret, problem }) =>
      `${host}${path} answers 503, because basic_auth cannot use ${secret}: ${problem}`,
    advise`set a user and a password: ${commandFor('setRoutePassword', { name: 'NAME', stack: 'STACK', user: 'USER' })}. If it has those, check that a controller runs`,
    'critical',
  ),
  /** For a route beyond those whose cause the node reports. */
  route_unusable: row(
    { host: 'text', path: 'text', problem: 'text' },
    ({ host, path, problem }) => `${host}${path} may lack its passwords or its certificate: ${problem}`,
    ({ node }) =>
      advise`check the secrets of this route, and fix the routes that the node names: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  ingress_unreachable: row(
    { node: 'text', address: 'text', problem: 'text' },
    ({ node, address, problem }) => `could not reach the Caddy of node ${node} at ${address}: ${problem}`,
    ({ node }) =>
      advise`check the firewalls between this machine and the node, then run ${commandFor('explainSubject', { subject: `node/${node}` })}`,
    'critical',
  ),
  route_failed: row(
    { node: 'text', host: 'text', path: 'text', service: 'text', problem: 'text' },
    ({ node, host, path, problem }) => `could not fetch ${host}${path} through node ${node}: ${problem}`,
    ({ node }, { service }) =>
      advise`check that the service is ready: ${commandFor('explainSubject', { subject: service })}, and that the node reaches it: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
    'critical',
  ),
  // Caddy.
  caddy_off: row(
    {},
    () => 'this node has the role ingress, but serves no domains: caddy.mode is off in the configuration of its agent',
    "set caddy.mode in the agent's configuration, or remove the role ingress from the node",
    'critical',
  ),
  caddy_unreachable: failure(
    "the agent restarts its own Caddy within a minute if that hangs. Otherwise check that Caddy is installed and runs on the node, and its admin address in the agent's configuration",
    'critical',
  ),
  caddy_refused: failure(
    "correct the route or the setting that the error names. Caddy's log on the node has the details",
    'critical',
  ),
  caddy_too_old: row(
    {},
    () => 'its Caddy lacks the PROXY protocol, and refuses connections that use it',
    advise`install Caddy 2.7 or newer on the node, or remove ingress.proxy_protocol: ${commandFor('readForEdit', { kind: 'cluster' })}`,
    'critical',
  ),
  caddy_outdated: row(
    { node: 'text' },
    ({ node }) =>
      `node ${node} runs Caddy 2.6, which compresses nothing, and closes the WebSockets of all apps when any route changes`,
    `install Caddy 2.11 there. On Debian 13, add the suite trixie-backports to the sources of apt, and run: sudo apt update && sudo apt install caddy/trixie-backports. Then kill the running caddy process, and the agent starts the new one. This warning stays until then. The exact commands are on the node, in ${docsDirectory}/getting-started/install.md#install-a-current-caddy`,
  ),
  connections_reset: row(
    {},
    () => 'net.ipv4.tcp_migrate_req is 0: each change of routes can reset a connection that waits at Caddy',
    'sysctl -w net.ipv4.tcp_migrate_req=1',
  ),
  // HTTPS.
  https_pending: row(
    { host: 'text' },
    ({ host }) => `${host} has no certificate yet`,
    (about) =>
      advise`wait a minute: until then, visitors get a page that says so. If it stays, check that the host name leads to the node, and that ports 80 and 443 are open. Caddy's log has each attempt: ${nodeLogsCommand(about)}`,
    'notice',
  ),
  https_failed: row(
    { host: 'text', problem: 'text' },
    ({ host, problem }) => `could not get a certificate for ${host}: ${problem}`,
    'fix that; the node retries by itself. An ACME server must reach port 80 of an ingress node, and the ingress nodes must reach that port of each other. Without a certificate, visitors get only a page that says so: in a private network, or behind a proxy that terminates TLS, set tls: off on the route',
  ),
  https_unusable: row(
    { host: 'text', problem: 'text' },
    ({ host, problem }) => `${host} lacks its current certificate: ${problem}`,
    'fix that; the node retries by itself, and keeps a previous certificate until then',
  ),
  https_expires: row(
    { host: 'text', expires_at: 'text' },
    ({ host, expires_at }) => `the certificate of ${host} expires ${expires_at}`,
    advise`get a new certificate, and store it in the secret of the route: ${commandFor('setSecret', { name: 'NAME' })}`,
  ),
  https_expired: row(
    { host: 'text', expired_at: 'text' },
    ({ host, expired_at }) => `the certificate of ${host} expired ${expired_at}`,
    (about) =>
      advise`check that the host name leads to the node, and that ports 80 and 443 are open; or store a new certificate if it is your own. Caddy's log has each attempt: ${nodeLogsCommand(about)}`,
    'critical',
  ),
  dns_order_failed: row(
    { domain: 'text', problem: 'text', expires_at: 'text?' },
    ({ domain, expires_at, problem }) =>
      expires_at === undefined
        ? `could not get the certificate for ${domain}: ${problem}`
        : `could not renew the certificate for ${domain}, which is valid until ${expires_at}: ${problem}`,
    ({ service }) =>
      advise`fix that; the cluster retries by itself. To change the credentials, add the certificate again. To retry now: ${commandFor('runJob', { job: service })}`,
  ),
  dns_renewal_late: row(
    { domain: 'text', expires_at: 'text' },
    ({ domain, expires_at }) =>
      `the certificate for ${domain} is valid until ${expires_at}, and its renewal has not begun or not ended`,
    (about) =>
      advise`check that the leading controller has the master key, and that the job can run: ${commandFor('explainSubject', { subject: `service/${about.service}` })}`,
  ),
  host_elsewhere: row(
    { host: 'text', addresses: 'texts' },
    ({ host, addresses }) =>
      addresses.length === 0
        ? `${host} does not resolve`
        : `${host} resolves to ${addresses.join(', ')}, not to an ingress node`,
    'point the name at the ingress nodes, or at a load balancer that passes ports 80 and 443 to them. Behind a proxy that terminates TLS, set tls: off on the route',
  ),
  // Names in `.local`.
  local_name_pending: row(
    { host: 'text' },
    ({ host }) => `${host} is not announced on the local network yet`,
    'wait a minute; if it stays, check that an ingress node is on that network, and that routes have at most 64 such names',
    'notice',
  ),
  local_name_taken: row(
    { host: 'text', node: 'text' },
    ({ host, node }) => `${node} could not announce ${host}: another device on its network has this name`,
    'rename the route or the device; the node retries by itself. Ingress nodes on one network need the same label site',
  ),
  local_name_reserved: row(
    { host: 'text', node: 'text' },
    ({ host, node }) =>
      `${host} is not announced: it is the name of ${node}, which serves no routes on a local network`,
    'rename the route, or give that node the role ingress',
  ),
  local_name_failed: row(
    { host: 'text', problem: 'text' },
    ({ host, problem }) => `could not announce ${host}: ${problem}`,
    'fix that, or use a name of your DNS server; the node retries by itself',
  ),
  // The floating address.
  floating_unheld: row(
    { address: 'text' },
    ({ address }) => `no node reports that it holds the floating address ${address}`,
    advise`wait some seconds; if it stays, check that a node with the role ingress runs, and run ${commandFor('explainSubject', { subject: 'node/NODE' })} for it`,
    'critical',
  ),
  floating_outside: row(
    { address: 'text' },
    ({ address }) => `no node can hold the floating address ${address}: it is in no subnet of an ingress node`,
    advise`choose a free address of their subnet: ${editCommand('cluster')}. Without a shared LAN, set floating.command in the configuration of their agents`,
    'critical',
  ),
  floating_of_node: row(
    { address: 'text', node: 'text' },
    ({ address, node }) => `no node takes the floating address ${address}: it is the own address of ${node}`,
    advise`choose a free address: ${editCommand('cluster')}`,
    'critical',
  ),
  floating_split: row(
    { address: 'text', nodes: 'texts' },
    ({ address, nodes }) =>
      `${nodes.join(' and ')} each hold the floating address ${address}, so clients lose connections`,
    'let the firewalls between these nodes pass VRRP, which is IP protocol 112',
    'critical',
  ),
  floating_unreachable: row(
    { address: 'text', problem: 'text' },
    ({ address, problem }) => `could not reach Caddy at the floating address ${address}: ${problem}`,
    "check that the network leads this address to its holder. A provider's network may need floating.command: docs/guides/floating-address.md",
    'critical',
  ),
  floating_waiting: row(
    { address: 'text', node: 'text' },
    ({ address, node }) => `node ${node} cannot take the floating address ${address} now`,
    ({ node }) =>
      advise`wait some seconds; if it stays, check that its Caddy responds, and read keepalived's log: ${nodeLogsCommand({ node })}`,
  ),
  floating_in_use: row(
    { address: 'text' },
    ({ address }) => `this node does not take the floating address ${address}: it is in use on its network`,
    advise`choose a free address outside the range of DHCP: ${editCommand('cluster')}`,
  ),
  floating_failed: row(
    { address: 'text', problem: 'text' },
    ({ address, problem }) => `this node cannot hold the floating address ${address}: ${problem}`,
    (about) =>
      advise`fix that; the node retries by itself. It needs the package keepalived, whose log is in: ${nodeLogsCommand(about)}`,
  ),
  floating_command_failed: row(
    { address: 'text', output: 'text' },
    ({ address, output }) => `floating.command could not move ${address} to this node: ${output}`,
    'fix the command, then restart the agent',
    'critical',
  ),
  floating_not_moved: row(
    {},
    () => 'waiting for another node to hold the floating address',
    advise`wait some seconds; if it stays, check that the other ingress nodes reach this one by VRRP and at port 80, and run ${commandFor('diagnoseCluster', { topics: ['ingress'] })}`,
  ),
  // Events.
  caddy_started: fact({}, () => 'Caddy started'),
  caddy_restarted: fact({}, () => 'Caddy had exited and was restarted'),
  caddy_stopped: fact({}, () => 'Caddy stopped'),
  routes_applied: fact({ revision: 'number' }, ({ revision }) => `Caddy serves the routes of table ${revision}`),
  routes_removed: fact({}, () => 'Caddy serves no routes of the cluster any more'),
  routes_published: fact(
    { revision: 'number', routes: 'number' },
    ({ revision, routes }) => `table ${revision} has ${routes} ${routes === 1 ? 'route' : 'routes'}`,
  ),
  routes_withdrawn: fact({}, () => 'it serves no routes any more'),
  keepalived_started: fact({}, () => 'keepalived started'),
  keepalived_stopped: fact({}, () => 'keepalived stopped'),
  floating_taken: fact({ address: 'text' }, ({ address }) => `it holds the floating address ${address}`),
} as const;

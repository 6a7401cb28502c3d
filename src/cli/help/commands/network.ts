// Help of the commands for domains, and for calls between services and machines.
import type { CommandTexts } from './text.ts';

const host = { host: 'the host name, such as shop.example.org' };
const device = { name: 'name of the device' };

export const networkTexts: CommandTexts = {
  domain: {
    summary: 'publish a service at a domain, with HTTPS',
    text: "The built-in reverse proxy serves each domain on all ingress nodes, and gets a certificate from Let's Encrypt for a public name. For paths, redirects and passwords, see `explain routes`.",
    guides: ['routes', 'https'],
  },
  'domain add': {
    summary: 'route a domain to a service, and check its DNS',
    text: 'Route a host name to a service, and check its DNS. Point the name at an ingress node; a public name then gets HTTPS by itself. In a stack, the domain stays for later deployments.',
    args: host,
    examples: {
      'Publish a service': 'domain add shop-web shop.example.org',
      'Choose one of several ports': 'domain add shop-web admin.example.org --port 9000',
    },
  },
  'domain remove': {
    summary: 'remove a domain from a service',
    args: host,
    examples: { 'Stop serving a domain': 'domain remove shop-web shop.example.org' },
  },
  'domain check': {
    summary: 'check that the DNS points a domain at the cluster',
    text: 'Check whether a host name resolves to a public address of the ingress nodes. The exit code is 1 if it does not.',
    args: host,
    examples: { 'Check a new DNS record': 'domain check shop.example.org' },
  },
  tls: {
    summary: 'list the domains with their HTTPS certificates',
    text: "A public name gets a certificate from Let's Encrypt by itself.\nTo use your own certificate, put it into one PEM file with its chain and its key, and store that: `secret set shop-tls --stack shop --from-file shop.pem`. Then give the route in the compose file `tls: secret` and `tls_secret: shop-tls`. That route replaces the one of `--host`; `explain routes` shows how to write it.",
    guides: ['https'],
  },
  'tls list': {
    summary: 'list each domain, and when its certificate expires',
    text: 'List each host name on each ingress node, with the state, the expiry and the issuer of its certificate.',
    examples: { 'See whether a domain has HTTPS': 'tls list' },
  },
  'tls root': {
    summary: 'print the root certificate for routes with `tls: internal`',
    examples: { 'Save it, so that clients can trust it': 'tls root > root.pem' },
  },
  policy: {
    summary: 'check which service may call which',
    text: 'Explain and suggest network policies. `explain network-policy` shows how to write one.',
    guides: ['network-policies'],
  },
  'policy explain': {
    summary: 'show whether a call is allowed, and by which rule',
    text: 'Show whether one service may call another, how the call is secured, and by which rules.',
    args: { source: 'the calling service, or * for a caller without an identity', target: 'the called service' },
    examples: { 'Find out why a call is refused': 'policy explain blog-web shop-db' },
  },
  'policy suggest': {
    summary: 'print policies that allow the calls of the last day',
    text: 'Print the policies that allow the calls of the last day, for `apply`. With them, `mesh_access: deny` refuses only other calls.',
    examples: { 'Save them for a review': 'policy suggest > calls.yaml' },
  },
  mesh: {
    summary: 'inspect calls between services on this node',
    text: 'Show what the service mesh does on this machine. Run these commands on a node.',
    guides: ['mesh'],
  },
  'mesh endpoints': {
    summary: 'show the instances that get the calls to a service',
    text: 'Show the instances of a service that can be called, with their protocol, latency and failures.',
    examples: { 'Check the load balancing': 'mesh endpoints shop-web' },
  },
  'mesh policies': {
    summary: 'show how the calls of a service are secured',
    text: 'Show how calls from and to a service are secured, and by which rule.',
    examples: { 'Check that calls use mTLS': 'mesh policies shop-web' },
  },
  'mesh connections': {
    summary: 'list the open connections from and to a service',
    examples: { 'See which services are connected': 'mesh connections shop-db' },
  },
  network: { summary: 'connect the containers of all nodes by WireGuard', guides: ['sites'] },
  'network enable': {
    summary: 'turn WireGuard on, and show the connected nodes',
    text: 'Connect the nodes by WireGuard, so that containers reach each other at their addresses, and show which nodes are connected. No app restarts.',
    examples: { 'Turn it on in an installed cluster': 'network enable' },
  },
  peer: {
    summary: 'give a laptop or phone VPN access by WireGuard',
    text: "Let a user's device reach routes and the dashboard through WireGuard.",
    guides: ['sites'],
  },
  'peer add': {
    summary: 'add a device, and print its WireGuard configuration',
    args: device,
    examples: { 'Save the configuration for a laptop': 'peer add laptop > photoncloud.conf' },
  },
  'peer list': { summary: 'list the nodes and devices of the WireGuard mesh', examples: { 'List them': 'peer list' } },
  'peer delete': {
    summary: 'revoke the access of a device',
    args: device,
    examples: { 'Remove a lost laptop': 'peer delete laptop' },
  },
};

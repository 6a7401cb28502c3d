// Help of the commands for domains, and for calls between services and machines.
import type { CommandTexts } from './text.ts';

const host = { host: 'the host name, such as shop.example.org' };
const device = { name: 'name of the device' };

export const networkTexts: CommandTexts = {
  domain: {
    summary: 'publish a service at a domain, with HTTPS',
    text: "The built-in reverse proxy serves each domain on all ingress nodes, and gets a certificate from Let's Encrypt for a public name. For paths, redirects and passwords, see `explain routes`.\nTo use your own certificate, put it into one PEM file with its chain and its key, and store that: `secret set shop-tls --stack shop --from-file shop.pem`. Then give the route in the compose file `tls: secret` and `tls_secret: shop-tls`. That route replaces the one of `--host`.",
    guides: ['routes', 'https'],
  },
  'domain add': {
    summary: 'route a domain to a service, and check its DNS',
    text: 'Route a host name to a service, and check its DNS. Point the name at an ingress node; a public name then gets HTTPS by itself. In a stack, the domain stays for later deployments.\nWithout a host name, the service gets one below the base domain: STACK.BASE, or SERVICE.BASE if another service has that.',
    args: host,
    examples: {
      'Publish a service': 'domain add shop-web shop.example.org',
      'Publish it below the base domain': 'domain add shop-web',
      'Choose one of several ports': 'domain add shop-web admin.example.org --port 9000',
    },
  },
  'domain delete': {
    summary: 'delete a domain of a service',
    args: host,
    examples: { 'Stop serving a domain': 'domain delete shop-web shop.example.org' },
  },
  'domain import-traefik': {
    summary: "turn a stack's labels for Traefik into routes",
    text: 'Show the routes that the labels for Traefik translate to, ask, and deploy them. Later deployments and commits get the routes of their labels without a question.\nA router becomes a route only with all its rules, and only if no Traefik shares a network with its service.',
    guides: ['docker-networks'],
    examples: {
      'Serve a stack without Traefik': 'domain import-traefik shop',
      'Ignore its labels from now on': 'domain import-traefik shop --off',
    },
  },
  'domain check': {
    summary: 'check that the DNS points a domain at the cluster',
    text: 'Check whether a host name resolves to a public address of the ingress nodes. The exit code is 1 if it does not.',
    args: host,
    examples: { 'Check a new DNS record': 'domain check shop.example.org' },
  },
  'domain list': {
    summary: 'list each domain, and when its certificate expires',
    text: 'List each host name on each ingress node, with the state, the expiry and the issuer of its certificate.',
    examples: { 'See whether a domain has HTTPS': 'domain list' },
  },
  'domain base': { summary: 'give each new web app a host name below one domain', guides: ['routes'] },
  'domain base set': {
    summary: 'set the base domain, and check its DNS',
    text: 'Set the domain below which new web apps get their host names, as NAME.BASE. Point the DNS record `*.BASE` at your ingress nodes. Existing apps keep their domains, and a compose file gets none by itself.',
    args: { domain: 'the domain, such as apps.example.org' },
    examples: { 'Serve new apps at NAME.apps.example.org': 'domain base set apps.example.org' },
  },
  'domain base show': {
    summary: 'print the base domain, if there is one',
    examples: { 'Print it': 'domain base show' },
  },
  'domain base unset': {
    summary: 'remove the base domain; existing apps keep their domains',
    examples: { 'Choose each host name yourself again': 'domain base unset' },
  },
  'domain cert': { summary: 'get wildcard certificates, and those for private networks', guides: ['https'] },
  'domain cert add': {
    summary: 'order a certificate with a DNS challenge, and keep it renewed',
    text: 'Order a certificate with a DNS challenge (DNS-01), and wait until the ingress nodes serve it. The cluster renews it, and each route without `tls` whose host it covers uses it. lego orders it in a job; https://go-acme.github.io/lego/dns/ lists the providers and their environment variables.\nTo change its credentials or its further domains, run the command again with the same first domain.',
    args: { domain: 'the names of the certificate; quote a wildcard' },
    examples: {
      'Get a wildcard certificate':
        "domain cert add '*.apps.example.org' --dns cloudflare --credentials cloudflare.env",
    },
  },
  'domain cert list': {
    summary: 'list these certificates, and why an order has failed',
    examples: { 'See when they are renewed': 'domain cert list' },
  },
  'domain cert delete': {
    summary: 'delete a certificate and the credentials of its provider',
    text: 'Delete a certificate, its job, and the credentials of its provider. Its public names get certificates of their own again. Wildcards and private names return to plain HTTP.',
    args: { domain: 'the first domain of the certificate' },
    examples: { 'Stop using one': "domain cert delete '*.apps.example.org'" },
  },
  'domain root-ca': {
    summary: 'print the root certificate for routes with `tls: internal`',
    examples: { 'Save it, so that clients can trust it': 'domain root-ca > root.pem' },
  },
  network: { summary: 'forward ports, check policies, use a WireGuard VPN' },
  'network policy': {
    summary: 'check which service may call which',
    text: 'Explain and suggest network policies. `explain network-policy` shows how to write one.',
    guides: ['network-policies'],
  },
  'network policy explain': {
    summary: 'show whether a call is allowed, and by which rule',
    text: 'Show whether one service may call another, how the call is secured, and by which rules.',
    args: { source: 'the calling service, or * for a caller without an identity', target: 'the called service' },
    examples: { 'Find out why a call is refused': 'network policy explain blog-web shop-db' },
  },
  'network policy suggest': {
    summary: 'print policies that allow the calls of the last day',
    text: 'Print the policies that allow the calls of the last day, for `apply`. With them, `mesh_access: deny` refuses only other calls.',
    examples: { 'Save them for a review': 'network policy suggest > calls.yaml' },
  },
  'network mesh': {
    summary: 'inspect calls between services on this node',
    text: 'Show what the service mesh does on this machine. Run these commands on a node.',
    guides: ['mesh'],
  },
  'network mesh endpoints': {
    summary: 'show the instances that get the calls to a service',
    text: 'Show the instances of a service that can be called, with their protocol, latency and failures.',
    examples: { 'Check the load balancing': 'network mesh endpoints shop-web' },
  },
  'network mesh policies': {
    summary: 'show how the calls of a service are secured',
    text: 'Show how calls from and to a service are secured, and by which rule.',
    examples: { 'Check that calls use mTLS': 'network mesh policies shop-web' },
  },
  'network mesh connections': {
    summary: 'list the open connections from and to a service',
    examples: { 'See which services are connected': 'network mesh connections shop-db' },
  },
  'network enable': {
    summary: 'turn on WireGuard, for containers and VPN devices',
    text: 'Connect the nodes by WireGuard, so that containers reach each other at their addresses, and show which nodes are connected. Laptops and phones can then join as VPN devices. No app restarts.',
    examples: { 'Turn it on in an installed cluster': 'network enable' },
    guides: ['sites'],
  },
  'network peer': {
    summary: 'give a laptop or phone VPN access by WireGuard',
    text: "Let a user's device reach routes and the dashboard through WireGuard.",
    guides: ['sites'],
  },
  'network peer add': {
    summary: 'add a device, and create its WireGuard configuration',
    args: device,
    examples: {
      'Save the configuration for a laptop': 'network peer add laptop --out photoncloud.conf',
      'Add a device that ends with the user anna': 'network peer add anna-phone --owner anna',
    },
  },
  'network peer list': {
    summary: 'list the nodes and devices of the WireGuard mesh',
    examples: { 'List them': 'network peer list' },
  },
  'network peer delete': {
    summary: 'revoke the access of a device',
    args: device,
    examples: { 'Remove a lost laptop': 'network peer delete laptop' },
  },
};

// Configurations of the proxies from Debian's packages for two hops with mTLS, as their documentation recommends: TLS
// 1.3, certificates of one CA on both sides, no session resumption (like our agent), one worker, and kept connections
// to the next hop if requests are read. nginx and Caddy don't verify the peer's certificate: they could only check DNS
// names, which SPIFFE certificates don't have.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, type Program, type Scratch, startProgram } from '#testing/scratch.ts';
import { type App, nginxBasics, nginxHttpBasics } from './app.ts';
import type { Identities } from './identities.ts';
import { isInstalled } from './missing-tools.ts';
import type { Hop, Path, Proxy } from './proxy.ts';

interface Peer {
  path: Path;
  command: string;
  /** Name of the Debian package. */
  package: string;
  /** Checks for parts that are needed in addition to the command. */
  isComplete?: () => boolean;
  /** Text of the configuration file. */
  config: (hop: Hop) => string;
  args: (file: string) => string[];
}

/** Plaintext HTTP/2 can't be negotiated, so that both sides are configured for it. */
export function haproxyConfig(
  path: Path,
  { side, from, to, identity }: Hop,
  { bind = '127.0.0.1', next = '127.0.0.1' } = {},
): string {
  const mode = path === 'tcp' ? 'tcp' : 'http';
  const [known, chosen] = path === 'grpc' ? ['proto h2', 'alpn h2'] : ['', ''];
  const tls = `ssl verify required ca-file ${identity.bundle} crt ${identity.combined} ssl-min-ver TLSv1.3`;
  return `
global
  nbthread 1
  maxconn 9000
defaults
  mode ${mode}
  timeout connect 5s
  timeout client 1h
  timeout server 1h
  ${mode === 'http' ? 'http-reuse always' : ''}
listen ${side}
  bind ${bind}:${from} ${side === 'far' ? `${tls} no-tls-tickets ${chosen}` : known}
  server next ${next}:${to} ${side === 'near' ? `${tls} no-ssl-reuse ${chosen}` : known}\n`;
}

function haproxy(path: Path): Peer {
  return {
    path,
    command: 'haproxy',
    package: 'haproxy',
    config: (hop) => haproxyConfig(path, hop),
    args: (file) => ['-db', '-f', file],
  };
}

function stunnel({ side, from, to, identity }: Hop): string {
  return `
foreground = yes
pid =
syslog = no
debug = err
socket = l:TCP_NODELAY=1
socket = r:TCP_NODELAY=1
[${side}]
client = ${side === 'near' ? 'yes' : 'no'}
accept = 127.0.0.1:${from}
connect = 127.0.0.1:${to}
cert = ${identity.cert}
key = ${identity.key}
CAfile = ${identity.bundle}
verifyChain = yes
sslVersionMin = TLSv1.3
sessionResume = no\n`;
}

/** TLS settings of a hop's server block. */
function nginxTls({ side, from, identity: { bundle, cert, key } }: Hop, module: 'proxy' | 'grpc' = 'proxy'): string {
  const http2 = module === 'grpc' ? 'http2' : '';
  return side === 'near'
    ? `listen 127.0.0.1:${from} ${http2} backlog=4096;
       ${module}_ssl_certificate ${cert}; ${module}_ssl_certificate_key ${key}; ${module}_ssl_protocols TLSv1.3; ${module}_ssl_session_reuse off;`
    : `listen 127.0.0.1:${from} ssl ${http2} backlog=4096;
       ssl_certificate ${cert}; ssl_certificate_key ${key}; ssl_protocols TLSv1.3; ssl_session_tickets off; ssl_session_cache off;
       ssl_client_certificate ${bundle}; ssl_verify_client on; ssl_verify_depth 2;`;
}

function nginxModules(): string {
  const version = execFileSync('sh', ['-c', 'nginx -V 2>&1'], { encoding: 'utf8' });
  return /--modules-path=(\S+)/.exec(version)?.[1] ?? '/usr/lib/nginx/modules';
}

const streamModule = (): string => join(nginxModules(), 'ngx_stream_module.so');

function nginxStream(hop: Hop): string {
  return `load_module ${streamModule()};${nginxBasics(hop.dir)}
stream { server { ${nginxTls(hop)} ${hop.side === 'near' ? 'proxy_ssl on;' : ''} proxy_timeout 1h; proxy_pass 127.0.0.1:${hop.to}; } }\n`;
}

function nginxHttp(hop: Hop): string {
  return nginxRequests(
    hop,
    `${nginxTls(hop)}
    location / {
      proxy_pass ${hop.side === 'near' ? 'https' : 'http'}://next; proxy_http_version 1.1;
      proxy_set_header Connection ""; proxy_set_header Host $host;
    }`,
  );
}

function nginxGrpc(hop: Hop): string {
  return nginxRequests(
    hop,
    `${nginxTls(hop, 'grpc')} location / { grpc_pass ${hop.side === 'near' ? 'grpcs' : 'grpc'}://next; }`,
  );
}

function nginxRequests({ dir, to }: Hop, server: string): string {
  return `${nginxBasics(dir)}
http {
  ${nginxHttpBasics(dir)}
  upstream next { server 127.0.0.1:${to}; keepalive 1024; keepalive_requests 1000000000; }
  server { ${server} }
}\n`;
}

function caddy(path: Path): Peer {
  const config = (hop: Hop): string => caddyConfig(hop, path === 'grpc');
  return { path, command: 'caddy', package: 'caddy', config, args: (file) => ['run', '--config', file] };
}

function caddyConfig({ side, from, to, identity: { bundle, cert, key } }: Hop, isHttp2: boolean): string {
  const keep_alive = { max_idle_conns_per_host: 1024 };
  const clientTls = { client_certificate_file: cert, client_certificate_key_file: key, insecure_skip_verify: true };
  const transport = {
    protocol: 'http',
    versions: [isHttp2 ? (side === 'near' ? '2' : 'h2c') : '1.1'],
    keep_alive,
    ...(side === 'near' && { tls: clientTls }),
  };
  const clients = { mode: 'require_and_verify', trusted_ca_certs_pem_files: [bundle] };
  const server = {
    listen: [`127.0.0.1:${from}`],
    automatic_https: { disable: true },
    protocols: isHttp2 ? ['h1', 'h2', 'h2c'] : ['h1'],
    routes: [{ handle: [{ handler: 'reverse_proxy', upstreams: [{ dial: `127.0.0.1:${to}` }], transport }] }],
    ...(side === 'far' && {
      strict_sni_host: false,
      tls_connection_policies: [{ certificate_selection: { any_tag: ['mesh'] }, client_authentication: clients }],
    }),
  };
  return JSON.stringify({
    admin: { disabled: true, config: { persist: false } },
    logging: { logs: { default: { level: 'ERROR' } } },
    apps: {
      http: { servers: { [side]: server } },
      tls: { certificates: { load_files: [{ certificate: cert, key, tags: ['mesh'] }] } },
    },
  });
}

const nginx = { command: 'nginx', args: (file: string) => ['-c', file] };

export const peers: Record<string, Peer> = {
  'haproxy-tcp': haproxy('tcp'),
  'nginx-stream': {
    ...nginx,
    path: 'tcp',
    package: 'libnginx-mod-stream',
    isComplete: () => existsSync(streamModule()),
    config: nginxStream,
  },
  // Shows the cost of Node.js streams, as a lower limit for a proxy that is built on them.
  'bare-node': {
    path: 'tcp',
    command: process.execPath,
    package: 'nodejs',
    config: (hop) => JSON.stringify(hop),
    args: (file) => [join(import.meta.dirname, 'bare-splice.ts'), file],
  },
  stunnel: { path: 'tcp', command: 'stunnel4', package: 'stunnel4', config: stunnel, args: (file) => [file] },
  'haproxy-http': haproxy('http'),
  'nginx-http': { ...nginx, path: 'http', package: 'nginx', config: nginxHttp },
  caddy: caddy('http'),
  'haproxy-grpc': haproxy('grpc'),
  'nginx-grpc': { ...nginx, path: 'grpc', package: 'nginx', config: nginxGrpc },
  'caddy-grpc': caddy('grpc'),
};

/** Debian package that must be installed for a peer, if any. */
export function missingPackage({ command, isComplete, package: name }: Peer): string | undefined {
  return isInstalled(command) && (isComplete?.() ?? true) ? undefined : name;
}

export async function startPeer(
  scratch: Scratch,
  name: string,
  peer: Peer,
  identities: Identities,
  app: App,
): Promise<Proxy> {
  const near = await freePort();
  const far = await freePort();
  const start = (side: Hop['side'], from: number, to: number): Program => {
    const dir = join(scratch.dir, `${name}-${side}`);
    mkdirSync(dir);
    const file = join(dir, 'config');
    writeFileSync(file, peer.config({ side, from, to, dir, identity: identities(`${name}-${side}`) }));
    const env = { HOME: dir, XDG_DATA_HOME: dir, XDG_CONFIG_HOME: dir };
    return startProgram(scratch, {
      name: `${name}-${side}`,
      command: peer.command,
      args: peer.args(file),
      env,
      logFile: join(dir, 'proxy.log'),
    });
  };
  const hops = [start('near', near, far), start('far', far, app.port)];
  return { name, path: peer.path, listeners: [{ port: near, host: 'app' }], hops, app };
}

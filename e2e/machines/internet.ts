// What a server finds on the internet: Debian's mirror, Docker Hub, Let's Encrypt and S3, each under its public name.
// Guarantees: the server needs no setting of PhotonCloud to use them. It only trusts two more CAs, and has the names in
// /etc/hosts, even after a reboot.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { entering, inNet, type Net } from '#testing/net.ts';
import { OpensslWorkshop, type Pair } from '#testing/openssl.ts';
import { type Scratch, startProgram, waitFor } from '#testing/scratch.ts';
import { startAcme } from '#testing/servers/acme.ts';
import { type PullGate, startPullGate } from '#testing/servers/pull-gate.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import { startS3 } from '#testing/servers/s3.ts';
import { hubHost } from '#plan/images/reference.ts';
import { addressOf } from '#registry/protocol.ts';
import { type Machine, onAll } from './machine.ts';
import { findBackports } from './systems.ts';

/** The host of the bucket `backups`, which accepts `s3Keys`. */
export const s3Host = 's3.example.com';
/** Caddy's default. */
const acmeHost = 'acme-v02.api.letsencrypt.org';
const hubApi = addressOf(hubHost, false)?.host ?? '';
const debianHost = 'deb.debian.org';
const publicNames = [hubApi, s3Host, acmeHost, debianHost];

export interface InternetOptions {
  net: Net;
  scratch: Scratch;
  /** From `createPublicCertificate`. */
  certificate: PublicCertificate;
  server: Machine;
  /** Further machines that use the public names and `domain`. */
  clients?: readonly Machine[];
  /** Leads to the server. */
  domain: string;
  /** S3 needs a program of e2e/conda.sh. */
  hasS3?: boolean;
  /** Debian's mirror then has Caddy of the backports, from backports.sh. */
  hasBackports?: boolean;
}

export interface Internet {
  /** `HOST:PORT` of Docker Hub for the test process, without TLS. It has no images at first. */
  registry: string;
  /** Delays Docker's downloads from Docker Hub. */
  pausePulls: PullGate['pause'];
  /** The CA of the certificate that the server gets for `domain`. */
  acmeRoot: string;
}

export interface PublicCertificate extends Pair {
  root: string;
}

/** Creates the certificate of the public names. A machine must `trust` its root before PhotonCloud starts there. */
export function createPublicCertificate(scratch: Scratch): PublicCertificate {
  const openssl = new OpensslWorkshop();
  scratch.onClose(() => openssl.close());
  const ca = openssl.certificate(undefined, {
    subject: '/CN=internet',
    extensions: ['basicConstraints = critical, CA:true'],
  });
  const names = publicNames.map((name) => `DNS:${name}`).join(', ');
  return { ...openssl.certificate(ca, { extensions: [`subjectAltName = ${names}`] }), root: ca.certPem };
}

/** Adds a CA to the machine. A Docker or a Caddy that has read its CAs already ignores it. */
export async function trust(machine: Machine, root: string): Promise<void> {
  const files = '/usr/local/share/ca-certificates/internet.crt /etc/ssl/certs/ca-certificates.crt';
  await machine.must(`tee --append ${files}`, { input: root });
}

/** Starts the servers, until the scratch directory closes. */
export async function startInternet(options: InternetOptions): Promise<Internet> {
  const { net, scratch, server, clients = [], domain, hasS3 = false, hasBackports = false } = options;
  const acme = await startAcme(scratch, server.ip, undefined, net.gateway);
  const registry = await startRegistry(scratch, 'hub', undefined, undefined, net.gateway);
  const gate = await startPullGate(scratch, net.gateway, registry);
  const sites: Record<string, string> = {
    [hubApi]: `reverse_proxy ${gate.address}`,
    [acmeHost]: `rewrite /directory /dir
      reverse_proxy ${new URL(acme.directory).origin} {
        header_up Host {host}
        transport http {
          tls_insecure_skip_verify
        }
      }`,
  };
  if (hasS3) {
    const s3 = await startS3(net.gateway);
    scratch.onClose(() => s3.stop());
    sites[s3Host] = `reverse_proxy ${new URL(s3.location).host}`;
  }
  if (hasBackports) {
    sites[`http://${debianHost}`] = `root * ${await findBackports()}\nfile_server`;
    // The copy of the index expires after a week, and has no translations.
    await server.write('/etc/apt/apt.conf.d/mirror', 'Acquire { Check-Valid-Until false; Languages none; };\n');
    // The index names further packages, such as curl, which the server's other source lacks.
    const pin = (name: string, priority: number): string =>
      `Package: ${name}\nPin: release n=trixie-backports\nPin-Priority: ${priority}\n\n`;
    await server.write('/etc/apt/preferences.d/mirror', pin('caddy', 100) + pin('*', -1));
  }

  const proxyIp = await startProxy(options, sites);
  await onAll([server, ...clients], async (machine) => {
    await trust(machine, acme.root);
    await machine.must('cat >>/etc/hosts', { input: `${proxyIp} ${publicNames.join(' ')}\n${server.ip} ${domain}\n` });
  });
  return { registry, pausePulls: gate.pause, acmeRoot: acme.root };
}

/** Serves the public names on a new host, and returns its address. `sites`: Caddy's directives by name. */
async function startProxy(
  { net, scratch, certificate }: InternetOptions,
  sites: Record<string, string>,
): Promise<string> {
  const { ip, netns } = await net.addHost('internet', 2);
  const tls = `tls ${certificate.certFile} ${certificate.keyFile}`;
  const blocks = Object.entries(sites).map(
    ([name, directives]) => `${name} {\n${name.startsWith('http:') ? '' : tls}\n${directives}\n}\n`,
  );
  const config = join(scratch.dir, 'Caddyfile');
  writeFileSync(config, blocks.join(''));

  const [enter, where] = entering(netns);
  startProgram(scratch, {
    name: 'internet',
    command: enter,
    args: [where, 'caddy', 'run', '--config', config],
    env: { XDG_CONFIG_HOME: scratch.dir, XDG_DATA_HOME: scratch.dir },
    logFile: join(scratch.dir, 'internet.log'),
  });
  await waitFor('the proxy of the public names', () => inNet(netns, 'ss', '-Hltn', 'sport = 443'));
  return ip;
}

/**
 * Removes Docker, Caddy and the other programs that PhotonCloud uses. The machine's only apt source then has their
 * packages, and any others that are in /srv/mirror.
 */
export async function emptyServer(server: Machine): Promise<void> {
  await server.must(`systemctl stop docker.socket docker containerd; rm /etc/docker/daemon.json; systemctl unmask caddy
    names=$(dpkg-query --show --showformat '\${db:Status-Abbrev}\${Package}\\n' | sed -n 's/^ii //p' |
      grep -xE 'docker(.io|-cli|-buildx)|caddy|nftables|restic|rclone|sqlite3|rsync|keepalived|podman')
    dpkg --purge $names
    mkdir -p /srv/mirror; cd /srv/mirror
    for name in $names; do mv /var/cache/apt/archives/"$name"_*.deb .; done
    for file in *.deb; do
      dpkg-deb --field "$file"
      printf 'Filename: ./%s\\nSize: %s\\nSHA256: %s\\n\\n' "$file" $(stat -c %s "$file") $(sha256sum <"$file" | cut -c-64)
    done >Packages
    echo 'deb [trusted=yes] file:/srv/mirror ./' >/etc/apt/sources.list
    for program in dockerd docker caddy nft restic rclone node photoncloud-ctl; do if command -v $program; then exit 1; fi; done`);
}

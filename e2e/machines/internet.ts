// What a new server finds on the internet: Debian's mirror, Docker Hub, Let's Encrypt and an S3 bucket, each under its
// public name.
// Guarantees: the server needs no setting of PhotonCloud to use them. It only trusts two more CAs, and has the names in
// /etc/hosts.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { databaseImages } from '#e2e/harness/database-images.ts';
import type { Net } from '#e2e/harness/net.ts';
import type { Scratch } from '#e2e/harness/scratch.ts';
import { startAcme } from '#e2e/harness/servers/acme.ts';
import { startRegistry } from '#e2e/harness/servers/registry.ts';
import { startS3 } from '#e2e/harness/servers/s3.ts';
import { hubHost } from '#plan/images/reference.ts';
import { addressOf } from '#registry/protocol.ts';
import { addBusyboxImage, addDatabaseImages, busyboxImage } from './images.ts';
import { type Machine, onAll } from './machine.ts';

/** The host of the bucket `backups`, which accepts `s3Keys`. */
export const s3Host = 's3.example.com';
/** Caddy's default. */
const acmeHost = 'acme-v02.api.letsencrypt.org';
const hubApi = addressOf(hubHost, false)?.host ?? '';
const rootsFile = '/usr/local/share/ca-certificates/internet.crt';

export interface Internet {
  net: Net;
  scratch: Scratch;
  server: Machine;
  /** Accepts HTTPS for the public names, and reaches `domain` as a client. */
  other: Machine;
  /** Leads to the server. */
  domain: string;
}

/**
 * Starts the servers, until the scratch directory closes. Docker Hub has `wordpress:6` and `mariadb:11`, built from
 * Debian's packages.
 */
export async function startInternet({ net, scratch, server, other, domain }: Internet): Promise<void> {
  const acme = await startAcme(scratch, server.ip, undefined, net.gateway);
  const registry = await startRegistry(scratch, 'hub', undefined, undefined, net.gateway);
  const s3 = await startS3(net.gateway);
  scratch.onClose(() => s3.stop());
  await other.write(
    '/srv/Caddyfile',
    `{
      local_certs
      skip_install_trust
      storage file_system /srv/caddy
    }
    ${hubApi} {
      reverse_proxy ${registry}
    }
    ${s3Host} {
      reverse_proxy ${new URL(s3.location).host}
    }
    ${acmeHost} {
      rewrite /directory /dir
      reverse_proxy ${new URL(acme.directory).origin} {
        header_up Host {host}
        transport http {
          tls_insecure_skip_verify
        }
      }
    }`,
  );
  await other.must('systemd-run --service-type=notify --setenv=HOME=/root caddy run --config /srv/Caddyfile');
  const root = await other.waitFor('the CA of the public names', () =>
    other.read('/srv/caddy/pki/authorities/local/root.crt'),
  );
  await onAll([server, other], async (machine) => {
    await machine.write(rootsFile, root + acme.root);
    await machine.must('cat >>/etc/hosts', {
      input: `${other.ip} ${hubApi} ${s3Host} ${acmeHost}\n${server.ip} ${domain}\n`,
    });
    // Node.js brings its own list of the public CAs.
    await machine.must(
      `cat ${rootsFile} >>/etc/ssl/certs/ca-certificates.crt; systemctl set-environment NODE_EXTRA_CA_CERTS=${rootsFile}`,
    );
  });
  await pushImages(other);
}

async function pushImages(machine: Machine): Promise<void> {
  const servers = join(import.meta.dirname, 'compose/servers');
  await machine.must('systemctl restart docker');
  await addBusyboxImage(machine);
  await addDatabaseImages([machine], ['mariadb']);
  await machine.write('/srv/image/entrypoint', readFileSync(join(servers, 'entrypoint')), 0o755);
  const [stage = ''] =
    /(?<=^FROM base AS wordpress\n).*?\n\n/ms.exec(readFileSync(join(servers, 'Dockerfile'), 'utf8')) ?? [];
  await machine.write(
    '/srv/image/Dockerfile',
    `FROM ${busyboxImage}\nADD files.tar /\nCOPY entrypoint /bin/\n${stage}`,
  );
  const files = spawn(join(servers, 'files.sh'), ['wordpress', 'php8.2-cli', 'php8.2-mysql', 'tzdata'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  await machine.must('cat >/srv/image/files.tar', { input: files.stdout });
  await machine.must(`docker build --quiet --tag wordpress:6 /srv/image; docker tag ${databaseImages.mariadb} mariadb:11
    docker push --quiet wordpress:6; docker push --quiet mariadb:11`);
}

/**
 * Removes Docker, Caddy and the other programs that PhotonCloud uses. The machine's only apt source then has their
 * packages.
 */
export async function emptyServer(server: Machine): Promise<void> {
  await server.must(`systemctl stop docker.socket docker containerd; rm /etc/docker/daemon.json; systemctl unmask caddy
    names=$(dpkg-query --show --showformat '\${db:Status-Abbrev}\${Package}\\n' | sed -n 's/^ii //p' |
      grep -xE 'docker(.io|-cli|-buildx)|caddy|nftables|restic|rclone|sqlite3|rsync|keepalived|podman')
    dpkg --purge $names
    mkdir /srv/mirror; cd /srv/mirror
    for name in $names; do mv /var/cache/apt/archives/"$name"_*.deb .; done
    for file in *.deb; do
      dpkg-deb --field "$file"
      printf 'Filename: ./%s\\nSize: %s\\nSHA256: %s\\n\\n' "$file" $(stat -c %s "$file") $(sha256sum <"$file" | cut -c-64)
    done >Packages
    echo 'deb [trusted=yes] file:/srv/mirror ./' >/etc/apt/sources.list
    for program in dockerd docker caddy nft restic rclone node photoncloud-ctl; do if command -v $program; then exit 1; fi; done`);
}

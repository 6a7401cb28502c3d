// Checks the members of etcd for `store secure`, and provides the files and flags that each member needs.
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { diskFiles } from '#platform/system/files.ts';
import type { Authorities } from '#pki/ca/authority.ts';
import { storeFiles } from '#plan/store/store-tls.ts';
import { type Handshake, testHandshake } from '#store/etcd/tls-handshake.ts';
import type { StoreCa } from './certificates.ts';

export interface Member {
  /** `https://HOST:PORT`. */
  endpoint: string;
  host: string;
  /** The handshake without a client certificate. */
  anonymous: Handshake;
  /** The handshakes with a certificate of each CA generation. */
  known: ReadonlyMap<Authorities, Handshake>;
}

/** Tests the TLS handshakes of a member. `ca`: roots to verify the server. */
export async function readMember(endpoint: string, storeCa: StoreCa, ca: string): Promise<Member> {
  const host = new URL(endpoint).hostname.replace(/^\[|\]$/g, '');
  const anonymous = await testHandshake(endpoint, { ca });
  const known = new Map<Authorities, Handshake>();
  const speaksTls = anonymous.answer === 'accepted' || anonymous.answer === 'refused';
  if (speaksTls)
    for (const generation of storeCa.current())
      known.set(generation, await testHandshake(endpoint, { ...storeCa.own(generation), ca }));
  return { endpoint, host, anonymous, known };
}

/** Returns a CA whose certificates all reachable members accept; undefined if there is none. */
export function commonCa(storeCa: StoreCa, members: readonly Member[]): Authorities | undefined {
  const asked = members.filter(({ anonymous }) => anonymous.answer !== 'none');
  if (asked.length === 0) return undefined;
  return storeCa
    .current()
    .find((generation) => asked.every(({ known }) => known.get(generation)?.answer === 'accepted'));
}

/** Returns what is wrong with a member's TLS setup; empty if nothing is. */
export function tlsProblems({ anonymous, known }: Member, storeCa: StoreCa): string[] {
  if (anonymous.answer === 'plain') return ['does not use TLS yet'];
  if (anonymous.answer === 'none') return [`does not respond (${anonymous.reason})`];
  const refusedCas = storeCa.current().filter((generation) => known.get(generation)?.answer !== 'accepted');
  const acceptedRetiredCas = [...known].filter(
    ([generation, { answer }]) => answer === 'accepted' && !storeCa.isTrusted(generation),
  );
  const [accepted] = [...known.values()].filter((handshake) => handshake.answer === 'accepted');
  const { distrust, server } = accepted ?? {};
  const certificateProblem =
    distrust === undefined
      ? server && storeCa.doubtAbout(server)
      : `uses a certificate that programs do not trust (${distrust})`;
  return [
    ...(anonymous.answer === 'accepted' ? ['accepts clients without a certificate'] : []),
    ...refusedCas.map(({ issuing }) => `does not accept certificates of the CA ${issuing.caId}`),
    ...acceptedRetiredCas.map(
      ([{ issuing }]) => `still accepts certificates of the CA ${issuing.caId}, which is no longer trusted`,
    ),
    ...(certificateProblem === undefined ? [] : [certificateProblem]),
  ];
}

/** Writes the files of a host into `dir`, readable by their owner, and by `group`. */
export async function writeMemberFiles(dir: string, host: string, storeCa: StoreCa, group?: number): Promise<void> {
  await diskFiles.write(join(dir, storeFiles.ca), storeCa.roots(), modeFor(group), group);
  await writeMemberCertificate(dir, host, storeCa, group);
}

const modeFor = (group: number | undefined): number => (group === undefined ? 0o600 : 0o640);

/**
 * Writes a member's key and certificate into `dir`. Keeps existing ones, unless the certificate expires soon, is for
 * another address, or is not from the signing CA.
 */
export async function writeMemberCertificate(
  dir: string,
  host: string,
  storeCa: StoreCa,
  group?: number,
): Promise<void> {
  const place = (name: string): string => join(dir, name);
  const write = (name: string, text: string): Promise<void> =>
    diskFiles.write(place(name), text, modeFor(group), group);
  const [cert, key] = await Promise.all([
    diskFiles.read(place(storeFiles.cert)),
    diskFiles.read(place(storeFiles.key)),
  ]);
  // The files that the operator has already copied are still valid.
  if (
    cert !== undefined &&
    key !== undefined &&
    storeCa.isFresh(cert) &&
    (!isIP(host) || new X509Certificate(cert).checkIP(host))
  )
    return;
  const issued = storeCa.member(host);
  await write(storeFiles.key, issued.key);
  await write(storeFiles.cert, issued.cert);
}

/**
 * Returns the flags for a member; `dir`: the directory of the files on its machine, if flags must name it. Does not add
 * http at the same address: etcd 3.4 accepts both, but then randomly serves only one of them.
 */
export function flagsFor({ endpoint, host }: Member, dir: string | undefined): string[] {
  const { port } = new URL(endpoint);
  const ip = isIP(host) === 6 ? `[${host}]` : isIP(host) === 4 ? host : '0.0.0.0';
  // Clients on the same machine can still use localhost.
  const ips = [...new Set(ip === '0.0.0.0' ? [ip] : [ip, '127.0.0.1'])];
  return [
    `--listen-client-urls=${ips.map((ip) => `https://${ip}:${port || 443}`).join()}`,
    `--advertise-client-urls=${endpoint}`,
    ...(dir === undefined ? [] : fileFlags(dir)),
  ];
}

const fileFlags = (dir: string): string[] => [
  `--cert-file=${join(dir, storeFiles.cert)}`,
  `--key-file=${join(dir, storeFiles.key)}`,
  `--trusted-ca-file=${join(dir, storeFiles.ca)}`,
  '--client-cert-auth',
];

// An authoritative name server that accepts signed updates (RFC 2136): BIND, on a host of a test network.
// Guarantees: it asks no other server, and ends with the scratch directory.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { entering, type HostNet } from '#testing/net.ts';
import { type Program, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';

export interface NameServer {
  /** The name and the secret of the key with which a client may change TXT records. */
  key: { name: string; secret: string };
  program: Program;
}

/** Serves a zone on port 53 of a host, with a new key. `addresses`: by the first label of a name. */
export async function startNameServer(
  scratch: Scratch,
  { ip, netns }: HostNet,
  zone: string,
  addresses: Record<string, string>,
): Promise<NameServer> {
  const dir = mkdtempSync(join(scratch.dir, 'named-'));
  const key = { name: 'acme', secret: randomBytes(32).toString('base64') };
  const records = Object.entries({ ...addresses, ns: ip }).map(([name, address]) => `${name} A ${address}\n`);
  writeFileSync(join(dir, 'zone'), `$TTL 1\n@ SOA ns root 1 3600 600 86400 1\n@ NS ns\n${records.join('')}`);
  writeFileSync(
    join(dir, 'named.conf'),
    `options {
      directory "${dir}"; pid-file none; session-keyfile none;
      listen-on { ${ip}; }; listen-on-v6 { none; }; recursion no; dnssec-validation no; notify no;
    };
    controls { };
    key "${key.name}" { algorithm hmac-sha256; secret "${key.secret}"; };
    zone "${zone}" { type primary; file "zone"; update-policy { grant ${key.name} zonesub TXT; }; };`,
  );

  const [enter, where] = entering(netns);
  const program = startProgram(scratch, {
    name: 'named',
    command: enter,
    args: [where, '/usr/sbin/named', '-g', '-n', '1', '-c', join(dir, 'named.conf')],
    logFile: `${dir}.log`,
  });
  await waitFor('the name server', () => {
    if (!program.running()) throw new Error(`named ended: ${program.log().slice(-2_000)}`);
    return / running\n/.test(program.log());
  });
  return { key, program };
}

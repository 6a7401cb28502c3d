// Command line definitions of `cert list`, `show`, `revoke`, `renew` and `verify`.
import { type Command, Option } from 'commander';
import { PhotonError } from '#model/errors.ts';
import { parseDuration } from '#model/duration.ts';
import { parseWholeIds } from '#ops/records/kinds.ts';
import type { Run } from '#cli/command.ts';
import { listCertificates, showCertificates } from './list.ts';
import { type CertificateSelector, renewCertificates, revokeCertificates } from './revoke.ts';
import { verifyCertificate } from './verify.ts';

function withinMs(text: string): number {
  // A number without a unit would mean seconds, which are useless here.
  if (/^[0-9.]+$/.test(text))
    throw new PhotonError('invalid_argument', `${text} has no unit`, { where: '--expiring', expected: 'such as 30d' });
  return parseDuration(text, '--expiring');
}

export function addCertificateVerbs(cert: Command, run: Run): void {
  cert
    .command('list [holder]')
    .description('list certificates and CAs, with holder and expiry')
    .option('--expiring <duration>', 'only certificates that expire within this time, such as 30d')
    .action(
      run((context, [name], { expiring }) =>
        listCertificates(context, {
          ...(name !== undefined && { name }),
          ...(typeof expiring === 'string' && { expiringMs: withinMs(expiring) }),
        }),
      ),
    );
  cert
    .command('show <certificate>')
    .description('show all details of certificates, previous ones included: service/NAME, node/ID, or a fingerprint')
    .action(run((context, [name = '']) => showCertificates(context, name)));
  cert
    .command('revoke [holder]')
    .description('revoke certificates; their owners get new ones')
    .option('--node <node>', 'only certificates on this node; without a holder, those of the node and all its services')
    .addOption(new Option('--fingerprint <sha256>', 'only this certificate').conflicts('node'))
    .addOption(new Option('--reason <text>', 'reason for the revocation').makeOptionMandatory())
    .option('--no-reissue', 'issue no new certificates to their owners')
    .action(
      run((context, [holder], { fingerprint, node, reason, reissue }) =>
        revokeCertificates(context, whoseOf(holder, { fingerprint, node }), { reason: String(reason), reissue: reissue !== false }),
      ),
    );
  cert
    .command('renew <holder>')
    .description('replace certificates, and revoke the old ones ten minutes later; undoes --no-reissue for services')
    .option('--node <node>', 'only on this node')
    .action(run((context, [holder], { node }) => renewCertificates(context, whoseOf(holder, { node }))));
  cert
    .command('verify <file>')
    .description('check a PEM certificate with its chain as a peer would; exit code 1 if it is refused')
    .option('--ca-file <bundle>', 'roots to trust instead of those of the cluster')
    .action(run((context, [file = ''], { caFile }) => verifyCertificate(context, file, { ...(typeof caFile === 'string' && { caFile }) })));
}

function whoseOf(holder: string | undefined, { fingerprint, node }: Record<string, unknown>): CertificateSelector {
  const [kind = '', id = '', ...more] = holder?.split('/') ?? [];
  const isHolder = (kind === 'service' || kind === 'node') && id !== '' && more.length === 0;
  const named = [holder, fingerprint].filter((one) => one !== undefined).length;
  if ((holder !== undefined && !isHolder) || named > 1 || (named === 0 && node === undefined)) {
    throw new PhotonError(
      'invalid_argument',
      holder === undefined ? 'no certificate was specified' : `${JSON.stringify(holder)} is not a holder`,
      {
        expected: 'service/NAME or node/ID, --node ID, or --fingerprint SHA256',
      },
    );
  }
  return {
    ...(holder !== undefined && { holder }),
    ...(typeof node === 'string' && { node: parseWholeIds('node', node)[0] ?? '' }),
    ...(typeof fingerprint === 'string' && { fingerprint }),
  };
}

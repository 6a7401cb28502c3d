// Command line definitions of `cert`.
import { type Command, Option } from '@commander-js/extra-typings';
import { parseDuration } from '#model/core/duration.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Environment } from '#cli/core/options.ts';
import { enforcementFlag } from '#cli/output/enforcement.ts';
import { finishRotation, initCa, rotateCa, showRotation } from './ca.ts';
import { caOptions, csrOption, readCaOptions, signedOption } from './ca-options.ts';
import { list, renew, revoke, root, show, verify } from './certificates.ts';

function withinMs(text: string): number {
  // A number without a unit would mean seconds, which are useless here.
  if (/^[0-9.]+$/.test(text))
    throw new PhotonError('invalid_argument', `${text} has no unit`, { where: '--expiring', expected: 'such as 30d' });
  return parseDuration(text, '--expiring');
}

/** Adds `cert` and its commands. */
export function addCertCommands(cluster: Command, env: Environment): void {
  const cert = cluster.command('cert');
  cert
    .command('list [holder]')
    .option('--expiring <duration>', 'only certificates that expire within this time, such as 30d', withinMs)
    .run((context, name, { expiring }) => list(context, { name, expiringMs: expiring }));
  cert.command('show <certificate>').run((context, name) => show(context, name));
  cert
    .command('revoke [holder]')
    .option('--node <node>', 'only certificates on this node; without a holder, those of the node and all its services')
    .addOption(new Option('--fingerprint <sha256>', 'only this certificate').conflicts('node'))
    .requiredOption('--reason <text>', 'reason for the revocation')
    .option('--no-reissue', 'issue no new certificates to their owners')
    .addOption(enforcementFlag())
    .run((context, holder, { wait, ...options }) => revoke(context, { holder, ...options }, wait));
  cert
    .command('renew <holder>')
    .option('--node <node>', 'only on this node')
    .run((context, holder, { node }) => renew(context, { holder, node }));
  cert.command('root').run((context) => root(context));
  cert
    .command('verify <file>')
    .option('--roots <file>', 'roots to trust instead of those of the cluster')
    .run((context, file, { roots }) => verify(context, file, roots));
  caOptions(cert.command('init')).runDirect(async (context, options) =>
    initCa(context, await readCaOptions(options, env)),
  );
  caOptions(cert.command('rotate-ca'))
    .addOption(csrOption().conflicts(['finish', 'rootOut', 'status']))
    .addOption(signedOption().conflicts(['finish', 'rootOut', 'status']))
    .addOption(
      new Option('--self-signed', 'replace an external CA with one that the cluster creates').conflicts([
        'caCsr',
        'finish',
        'signedCa',
        'status',
      ]),
    )
    .addOption(new Option('--status', 'only show the progress, and what the rotation waits for').conflicts('finish'))
    .option('--finish', 'start the next step without waiting for lost nodes')
    .run(async (context, options) => {
      if (options.status) return showRotation(context);
      return options.finish
        ? finishRotation(context)
        : rotateCa(context, { ...options, ...(await readCaOptions(options, env)) });
    });
}

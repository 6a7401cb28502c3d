// domain cert add|list|delete: manages the certificates that the cluster orders with a DNS challenge.
import type { Command } from '@commander-js/extra-typings';
import { untilOf } from '#cli/output/columns.ts';
import { printTable, printText, printWarnings } from '#cli/output/result.ts';
import type { TableRow } from '#cli/output/table.ts';
import { showWait } from '#cli/output/wait.ts';
import { readEnvFile } from '#cli/stacks/variable-input.ts';
import { parseDuration } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { ListedDnsCertificate } from '#ops/ingress/dns-certificates.ts';

/** Adds these commands below `domain`. */
export function addDnsCertificateCommands(domainGroup: Command, stdin: () => Promise<Uint8Array>): void {
  const group = domainGroup.command('cert');
  group
    .command('add <domain...>')
    .requiredOption('--dns <provider>', "lego's code of the DNS provider, such as cloudflare or rfc2136")
    .requiredOption('--credentials <file>', "the provider's environment variables, as lines NAME=VALUE; - for stdin")
    .option('--image <image>', 'image with lego 4 and a shell (default: goacme/lego:v4.35.2)')
    .option('--wait <timeout>', 'set the timeout of the wait', '15m')
    .option('--detach', 'do not wait for the certificate', false)
    .run(async (context, names, { credentials, detach, dns: provider, image, wait }) => {
      const timeoutMs = parseDuration(wait, '--wait');
      const domains = names.map((name) => name.toLowerCase());
      const [domain = ''] = domains;
      const variables = await readEnvFile(credentials, stdin);

      const added = await context.ops.addDnsCertificate({ domains, provider, variables, image });
      printWarnings(context, added);
      printText(context, added, ({ changed }) => `certificate ${domain} ${changed ? 'requested' : 'unchanged'}\n`);
      if (detach) return exitCodes.done;
      return showWait(context, context.ops.waitDnsCertificate({ domain, timeoutMs }), timeoutMs);
    });
  group.command('list').run(async (context) => {
    const header = ['DOMAINS', 'PROVIDER', 'EXPIRES', 'NEXT ORDER', 'JOB', 'PROBLEM'];
    printTable(context, await context.ops.listDnsCertificates(), header, (row) => cellsOf(row, context.clock.now()));
  });
  group.command('delete <domain>').run(async (context, name) => {
    const domain = name.toLowerCase();
    await context.ops.deleteDnsCertificate({ domain });
    printText(context, { domain }, () => `certificate ${domain} deleted\n`);
  });
}

function cellsOf({ domains, failure, issued, job, provider }: ListedDnsCertificate, nowMs: number): TableRow {
  const until = (time: string | undefined) => (time === undefined ? '' : untilOf(time, nowMs));
  const nextOrder = failure?.retry_at ?? issued?.renew_at;
  return [domains.join(','), provider, until(issued?.expires_at), until(nextOrder), job, failure?.problem ?? ''];
}

// domain list|root-ca: shows the certificates of routes.
import type { Command } from '@commander-js/extra-typings';
import type { HostCertificate } from '#plan/explain/findings/https.ts';
import { untilOf } from '#cli/output/columns.ts';
import { printTable, printText } from '#cli/output/result.ts';
import type { TableRow } from '#cli/output/table.ts';

/** Adds these commands below `domain`. */
export function addTlsCommands(domain: Command): void {
  domain.command('list').run(async (context) => {
    const header = ['HOST', 'NODE', 'TLS', 'STATE', 'EXPIRES', 'ISSUER', 'PROBLEM'];
    printTable(context, await context.ops.listHostCertificates(), header, (row) => cellsOf(row, context.clock.now()));
  });
  domain
    .command('root-ca')
    .run(async (context) => printText(context, await context.ops.readInternalRoot(), ({ root_pem: pem }) => pem));
}

/** Returns the table row of a host's certificate on one node. */
function cellsOf(
  { expires_at: expiresAt, host, issuer = '', node_id: node, problems, state, tls }: HostCertificate,
  nowMs: number,
): TableRow {
  const problem =
    state === 'http_only'
      ? 'caddy.listen of the node has no port 443'
      : state === 'pending'
        ? ''
        : (problems[0]?.message ?? '');
  const stateCell = state === 'expired' || state === 'failed' ? ({ text: state, tone: 'bad' } as const) : state;
  return [host, node, tls, stateCell, expiresAt === undefined ? '' : untilOf(expiresAt, nowMs), issuer, problem];
}

// tls list|root: shows the certificates of routes.
import type { Command } from '@commander-js/extra-typings';
import type { HostCertificate } from '#plan/explain/why/https.ts';
import type { Action } from '#cli/core/command.ts';
import { untilOf } from '#cli/output/columns.ts';
import { printResult } from '#cli/output/result.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';

export function addTlsCommands(program: Command, action: Action): void {
  const tls = program.command('tls').description('show the certificates of routes');
  tls
    .command('list')
    .description('list each host on each ingress node, with the expiry of its certificate')
    .action(
      action(async (context) => {
        const { clock, terminal } = context;
        printResult(context, await context.ops.listHostCertificates(), (rows) => {
          const cells = rows.map((row) => cellsOf(row, clock.now()));
          terminal.out(renderTable(['HOST', 'NODE', 'TLS', 'STATE', 'EXPIRES', 'PROBLEM'], cells, terminal.colour));
        });
      }),
    );
  tls
    .command('root')
    .description('print the root certificate for routes with tls: internal')
    .action(
      action(async (context) => {
        printResult(context, await context.ops.readInternalRoot(), ({ root_pem: pem }) => context.terminal.out(pem));
      }),
    );
}

function cellsOf({ expires_at: expiresAt, host, node_id: node, problems, state, tls }: HostCertificate, nowMs: number): Cell[] {
  return [
    ...[host, node, tls].map((text) => ({ text })),
    { text: state, ...((state === 'expired' || state === 'failed') && { tone: 'bad' }) },
    expiresAt === undefined ? { text: '' } : untilOf(expiresAt, nowMs),
    { text: state === 'http_only' ? 'caddy.listen of the node has no port 443' : state === 'pending' ? '' : (problems[0]?.message ?? '') },
  ];
}

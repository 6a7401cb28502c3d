// The text of the rescue page. Pure.
// Guarantees: the page has only the fixed texts of this file. It shows no log, setting, name or version.
import { commandLine } from '#model/core/advice.ts';
import { docsDirectory, unitPrograms } from '#model/install/installation.ts';
import type { CrashCause, Suspect } from './crash-loops.ts';

const daemons: Record<Suspect['program'], { title: string; effect: string }> = {
  'photoncloud-controller': {
    title: 'The controller',
    effect:
      'Running apps continue. Unless another machine has a controller, the dashboard is down, and no change is carried out.',
  },
  'photoncloud-agent': {
    title: 'The agent',
    effect: 'This machine starts and updates no apps, not even after a reboot.',
  },
};

/** Returns what has failed, and what to do after reading the log. */
function explain(cause: CrashCause, settings: string): { why: string; remedy: string } {
  switch (cause) {
    case 'settings':
      return {
        why: 'Its configuration is invalid, or names a file that it cannot use.',
        remedy: `Correct what the log names, usually in <code>${settings}</code>.`,
      };
    case 'conflict':
      return {
        why: 'Another process or machine uses its identity or its data.',
        remedy: 'Stop the other copy. If this machine is a clone, let it join as a new node.',
      };
    case 'memory':
      return { why: 'It runs out of memory.', remedy: 'Stop what uses the memory, or add some.' };
    case 'hang':
      return {
        why: 'It hangs, so systemd restarts it.',
        remedy: 'Check for a disk that hangs or is not mounted, and for an overloaded machine.',
      };
    case 'signal':
      return {
        why: 'A signal kills it, often because the machine is out of memory.',
        remedy: "Look for the cause in the kernel's log: <code>sudo journalctl -k</code>",
      };
    case 'error':
      return {
        why: 'It exits with an error.',
        remedy: 'Fix what the log names, such as a full disk or a port that is in use.',
      };
  }
}

function sectionOf({ cause, isRunning, program }: Suspect): string {
  const { effect, title } = daemons[program];
  const { remedy, why } = explain(cause, unitPrograms[program].settings);
  const hope = '<p>It has just started again. If it keeps running for a minute, this page disappears.</p>';

  return `<h2>${title} keeps crashing</h2>
<p>${why} ${effect}</p>
${isRunning ? hope : ''}
<ol>
<li>Log in to this machine, and read the log: <code>sudo journalctl -u ${program} -n 30</code></li>
<li>${remedy}</li>
</ol>`;
}

/** Returns the HTML of the page for the daemons that crash-loop. */
export function rescuePage(loops: readonly Suspect[]): string {
  return `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>PhotonCloud needs help</title>
<h1>PhotonCloud needs help on this machine</h1>
${loops.map(sectionOf).join('\n')}
<p>You need not restart anything: systemd retries every few seconds. This page disappears once the fault is fixed.</p>
<p>For more checks, run <code>sudo ${commandLine('diagnoseCluster')}</code>, and read
<code>${docsDirectory}/guides/troubleshooting.md</code>.</p>
</html>
`;
}

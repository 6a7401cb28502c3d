// Makes a man page for each program from its help, so that both always agree.
import { join } from 'node:path';
import type { CommandUnknownOpts } from '@commander-js/extra-typings';
import { connectionHelp } from '#cli/help/connection.ts';
import { describeProgram } from '#cli/program.ts';
import { runProgram } from '#platform/system/exec.ts';

const escape = (text: string): string =>
  text.replaceAll('…', '...').replaceAll('\\', '\\e').replaceAll('-', '\\-').replaceAll(/^[.']/gm, '\\&$&');
const verbatim = (text: string): string => `.nf\n${escape(text.trim())}\n.fi\n`;

/** Returns the page of a program, in roff. */
export async function manPage(programDir: string, name: string, version: string): Promise<string> {
  const helpOf = (...args: string[]): Promise<string> =>
    runProgram(process.execPath, [join(programDir, name), ...args, '--help']);
  const help = await helpOf();
  const summary = (help.split('\n\n')[1] ?? '').replaceAll('\n', ' ');
  const commands = name === 'photoncloud-ctl' ? commandsOf(describeProgram(), name) : [];
  if (name === 'photoncloud-ctl') commands.push(section('connection', connectionHelp));
  if (name === 'photoncloud-agent') commands.push(section(`${name} join`, await helpOf('join')));
  const head = `.TH ${name.toUpperCase()} 1 "" "PhotonCloud ${version}"\n.SH NAME\n${escape(`${name} - ${summary}`)}\n`;
  return `${head}.SH SYNOPSIS\n${verbatim(help)}${commands.length > 0 ? '.SH COMMANDS\n' : ''}${commands.join('')}`;
}

const section = (title: string, help: string): string => `.SS ${escape(title)}\n${verbatim(help)}`;

/** Returns a roff section with the help of each visible subcommand, at any depth. */
function commandsOf(parent: CommandUnknownOpts, path: string): string[] {
  const shown = parent.createHelp().visibleCommands(parent);
  return parent.commands
    .filter((command) => shown.includes(command))
    .flatMap((command) => [
      section(`${path} ${command.name()}`, command.helpInformation()),
      ...commandsOf(command, `${path} ${command.name()}`),
    ]);
}

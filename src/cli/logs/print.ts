// Prints the output of instances.
// Guarantees: output of an app can neither move the cursor nor change the terminal: only its colours are kept.
import { styleText } from 'node:util';
import { ownPrograms } from '#api/agent-protocol.ts';
import type { PlacedInstance } from '#ops/core/agents.ts';
import type { LogEvent, OutputEvent } from '#ops/logs/merger.ts';
import type { Context } from '#cli/core/context.ts';
import { printEvent } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import { printStoreEvent } from '#cli/output/wait.ts';

const colours = ['cyan', 'yellow', 'green', 'magenta', 'blue', 'greenBright', 'cyanBright', 'magentaBright'] as const;

/** Prints output on stdout, after the name of its instance if several are merged, and problems on stderr. */
export class LogPrinter {
  readonly #context: Context;
  readonly #colours = new Map<string, (typeof colours)[number]>();
  #hasPrefix = false;
  #width = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Prints a line of output or a message. An event about an instance only sets the width of the prefix. */
  print(event: LogEvent): void {
    const context = this.#context;
    switch (event.type) {
      case 'line':
      case 'dropped':
        return printEvent(context, event, () => context.terminal.out(this.#textOf(event)));
      case 'instance':
        this.#hasPrefix = event.merged;
        this.#width = Math.max(this.#width, nameOf(event).length);
        return;
      case 'store':
        return printStoreEvent(context, event);
      default:
        return context.terminal.err(`${event.message}\n`);
    }
  }

  #textOf(event: OutputEvent): string {
    const { output, terminal } = this.#context;
    const prefix = this.#prefix(nameOf(event));
    if (event.type === 'dropped') return `${prefix}… (lines are missing here)\n`;
    const time = output === 'wide' ? `${event.time} ` : '';
    return `${prefix}${time}${safe(event.text, terminal.colour)}${event.cut ? ' … (the rest of this line is missing)' : ''}\n`;
  }

  #prefix(name: string): string {
    if (!this.#hasPrefix) return '';
    const colour = this.#colours.get(name) ?? colours[this.#colours.size % colours.length] ?? 'cyan';
    this.#colours.set(name, colour);
    const text = `${name.padEnd(this.#width)} | `;
    return this.#context.terminal.colour ? styleText(colour, text, { validateStream: false }) : text;
  }
}

function nameOf({ instance_id: id, node_id: node, service }: PlacedInstance): string {
  return service === ownPrograms ? `${node}/${id}` : id;
}

// oxlint-disable-next-line no-control-regex -- the sequences that set colours
const colourSequence = /(\u001b\[[0-9;]{0,32}m)/;
/**
 * Each ends before the next one: `stripVTControlCharacters` of Node.js needs seconds for a line of incomplete
 * sequences.
 */
// oxlint-disable-next-line no-control-regex -- as above
const otherSequence = /\u001b(?:\[[0-?]*[ -/]*[@-~]|\][^\u0007\u001b]*(?:\u0007|\u001b\\))/g;

/** Keeps colours, if the terminal shows them, and tabs. Removes other sequences for terminals, and escapes the rest. */
export function safe(text: string, hasColour: boolean): string {
  const parts = text.split(colourSequence);
  const shown = parts.map((part, at) => {
    // `split` puts the captured colour sequences at the odd positions.
    if (at % 2 === 1) return hasColour ? part : '';
    return part.replaceAll(otherSequence, '').split('\t').map(visible).join('\t');
  });
  return shown.join('') + (hasColour && parts.length > 1 ? '\u001b[0m' : '');
}

// Prints the output of several instances, merged by time.
// Guarantees: output of an app can neither move the cursor nor change the terminal: only its colours are kept. A source is not read further
// until its last line is printed, so that memory is limited.
import { styleText } from 'node:util';
import { parseTimestamp } from '#model/time.ts';
import { type LogItem, ownPrograms } from '#api/agent-protocol.ts';
import { type LogSource, nextSource } from '#plan/logs/order.ts';
import type { Context } from '#cli/context.ts';
import { renderData, visibleInQuotes } from '#cli/output/result.ts';
import { visible } from '#cli/output/table.ts';
import type { LogOrigin } from '#cli/agents.ts';

const colours = ['cyan', 'yellow', 'green', 'magenta', 'blue', 'greenBright', 'cyanBright', 'magentaBright'] as const;
type Shown = Exclude<LogItem, { live: true }>;

interface Source extends LogSource {
  instance: LogOrigin;
  /** Its next line, and what to call when it is printed. */
  next: { item: Shown; printed: () => void } | undefined;
  /** Time of its last line: for marks without a time. */
  lastMs: number;
}

export class LogPrinter {
  readonly #context: Context;
  readonly #hasPrefix: boolean;
  readonly #sources = new Set<Source>();
  readonly #colours = new Map<string, (typeof colours)[number]>();
  #width = 0;

  constructor(context: Context, hasPrefix: boolean) {
    this.#context = context;
    this.#hasPrefix = hasPrefix;
  }

  /** Lines of other instances wait for the first line of this one, until it is live or closed. */
  open(instance: LogOrigin): { put: (item: LogItem) => Promise<void>; live: () => void; close: () => void } {
    const source: Source = { instance, next: undefined, nextMs: undefined, lastMs: 0, isLive: false };
    this.#sources.add(source);
    this.#width = Math.max(this.#width, nameOf(instance).length);
    const live = (): void => {
      source.isLive = true;
      this.#print();
    };
    const put = (item: LogItem): Promise<void> =>
      new Promise((printed) => {
        if ('live' in item) {
          live();
          return printed();
        }
        if ('time' in item) source.lastMs = parseTimestamp(item.time) ?? 0;
        source.next = { item, printed };
        source.nextMs = source.lastMs;
        this.#print();
      });
    const close = (): void => {
      this.#sources.delete(source);
      this.#print();
    };
    return { put, live, close };
  }

  #print(): void {
    for (let source = nextSource(this.#sources); source?.next; source = nextSource(this.#sources)) {
      const { item, printed } = source.next;
      source.next = source.nextMs = undefined;
      this.#context.terminal.out(this.#textOf(source.instance, item));
      printed();
    }
  }

  #textOf(instance: LogOrigin, item: Shown): string {
    const { instance_id, node_id, service } = instance;
    const { output, terminal } = this.#context;
    if (output === 'json' || output === 'yaml') {
      const { at: _at, ...rest } = 'text' in item ? item : { ...item, at: '' };
      const data = { service, instance_id, node_id, ...rest };
      return output === 'json' ? visibleInQuotes(`${JSON.stringify(data)}\n`) : `---\n${renderData('yaml', data)}`;
    }
    const text =
      'text' in item
        ? `${safe(item.text, terminal.colour)}${item.cut ? ' … (the rest of this line is missing)' : ''}`
        : '… (lines are missing here)';
    const time = output === 'wide' && 'time' in item ? `${item.time} ` : '';
    return `${this.#prefix(nameOf(instance))}${time}${text}\n`;
  }

  #prefix(name: string): string {
    if (!this.#hasPrefix) return '';
    const colour = this.#colours.get(name) ?? colours[this.#colours.size % colours.length] ?? 'cyan';
    this.#colours.set(name, colour);
    const text = `${name.padEnd(this.#width)} | `;
    return this.#context.terminal.colour ? styleText(colour, text, { validateStream: false }) : text;
  }
}

function nameOf({ instance_id: id, node_id: node, service }: LogOrigin): string {
  return service === ownPrograms ? `${node}/${id}` : id;
}

// oxlint-disable-next-line no-control-regex -- the sequences that set colours
const colourSequence = /(\u001b\[[0-9;]{0,32}m)/;
/** Each ends before the next one: `stripVTControlCharacters` of Node.js needs seconds for a line of incomplete sequences. */
// oxlint-disable-next-line no-control-regex -- as above
const otherSequence = /\u001b(?:\[[0-?]*[ -/]*[@-~]|\][^\u0007\u001b]*(?:\u0007|\u001b\\))/g;

/** Keeps colours, if the terminal shows them, and tabs. Removes other sequences for terminals, and escapes the rest. */
export function safe(text: string, hasColour: boolean): string {
  const parts = text.split(colourSequence);
  const shown = parts.map((part, at) => {
    if (at % 2 === 1) return hasColour ? part : '';
    return part.replaceAll(otherSequence, '').split('\t').map(visible).join('\t');
  });
  return shown.join('') + (hasColour && parts.length > 1 ? '\u001b[0m' : '');
}

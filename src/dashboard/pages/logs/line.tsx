// One line of output, with its colours.
// Guarantees: it stays text, and an app can neither hide a part of it nor make it unreadable: it chooses only hue and
// weight.
import Anser from 'anser';
import { memo } from 'react';
import { printable } from '#dashboard/ui/text.tsx';
import type { Line } from './lines.ts';

// oxlint-disable-next-line no-control-regex -- the sequences that set colours
const colourSequence = /(\u001b\[[0-9;]{0,64}m)/;
/** A line with more colours or matches is shown without them. */
const maxParts = 100;
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium', hourCycle: 'h23' });

/** Shows a text with each occurrence of `search` highlighted, unless there are too many. */
function Marked({ text, search }: { text: string; search: string }) {
  const parts = search ? text.split(search) : [text];
  return parts.length > maxParts
    ? text
    : parts.flatMap((part, at) => (at === 0 ? [part] : [<mark key={at}>{search}</mark>, part]));
}

/** Shows a log line with its ANSI colours, and marks the search text. A line with too many colours is shown plain. */
function Coloured({ text, search }: { text: string; search: string }) {
  const parts = text.split(colourSequence, 2 * maxParts + 1);
  if (parts.length === 1 || parts.length > 2 * maxParts) return <Marked text={printable(text)} search={search} />;
  // The odd parts are the colour sequences, which must stay.
  const clean = parts.map((part, at) => (at % 2 === 1 ? part : printable(part))).join('');
  return Anser.ansiToJson(clean, { remove_empty: true }).map(({ bg, content, decorations, fg }, at) => {
    const colour = bg || fg;
    const style = {
      '--ansi': colour ? `rgb(${colour})` : undefined,
      fontWeight: decorations.includes('bold') ? 700 : undefined,
    };
    return (
      <span key={at} className={colour ? 'ansi' : undefined} style={style}>
        <Marked text={content} search={search} />
      </span>
    );
  });
}

/** Shows a log line with its time and instance. `prefix` is left out of the instance's id. */
export const LogLine = memo(
  ({ line: { from, text }, prefix, search }: { line: Line; prefix: string; search: string }) => {
    if (!from) return <p className="muted">{printable(text)}</p>;
    const date = new Date(from.time);
    const day = date.toDateString() === new Date().toDateString() ? '' : `${date.toLocaleDateString()} `;
    return (
      <p>
        <time className="muted" dateTime={from.time} title={from.time}>
          {Number.isNaN(date.getTime()) ? '' : day + clock.format(date)}
        </time>
        <span className="muted">
          {from.instance.startsWith(prefix) ? from.instance.slice(prefix.length) : from.instance}
        </span>
        <span>
          <Coloured text={text} search={search} />
        </span>
      </p>
    );
  },
);

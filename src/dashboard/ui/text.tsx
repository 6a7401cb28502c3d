// Small pieces of text: states, times, commands and output. All of them show their content as text, never as markup.
import { type MouseEvent, type ReactNode, useState, useSyncExternalStore } from 'react';
import { Link } from 'wouter';
import type { AdviceAction } from '#model/core/advice.ts';
import { offerFor, splitText } from './advice.ts';

/** The only use of colour. */
export type Tone = 'good' | 'busy' | 'warn' | 'bad' | 'idle';

export function Status({ tone, children }: { tone: Tone; children: ReactNode }) {
  return <span className={`status ${tone}`}>{children}</span>;
}

export function count(number: number, noun: string): string {
  return `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;
}

/** Formats a code as words: `rolled_back` becomes `Rolled back`. */
export function wordsOf(code: string): string {
  return code.replaceAll('_', ' ').replace(/^./, (first) => first.toUpperCase());
}

/** Formats seconds as `45 s`, `3 min 20 s`, `10 min` or `2 h 5 min`. */
export function durationText(seconds: number): string {
  const minutes = Math.floor(seconds / 60);
  if (minutes === 0) return `${seconds} s`;
  const text = minutes < 60 ? `${minutes} min ${seconds % 60} s` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return text.replace(/ 0 \w+$/, '');
}

const units = [
  [86_400, 'd'],
  [3600, 'h'],
  [60, 'min'],
] as const;

/** Formats a time relative to now, such as `5 min ago` or `in 2 d`. Returns an invalid time unchanged. */
function distanceOf(at: string): string {
  const seconds = (Date.now() - Date.parse(at)) / 1000;
  const unit = units.find(([size]) => Math.abs(seconds) >= size);
  if (!unit) return Number.isNaN(seconds) ? at : seconds < -5 ? 'in under a minute' : 'just now';
  const amount = `${Math.floor(Math.abs(seconds) / unit[0])} ${unit[1]}`;
  return seconds < 0 ? `in ${amount}` : `${amount} ago`;
}

function everyFewSeconds(notify: () => void): () => void {
  const timer = setInterval(notify, 10_000);
  return () => clearInterval(timer);
}

/** Shows a time in the past or the future: `5 min ago`, `in 89 d`. */
export function Time({ at }: { at: string | undefined }) {
  const text = useSyncExternalStore(everyFewSeconds, () => at && distanceOf(at));
  if (at === undefined) return <span className="muted">–</span>;
  return (
    <time dateTime={at} title={new Date(at).toLocaleString()}>
      {text}
    </time>
  );
}

/** Shows a button that looks like text. */
export function QuietButton(props: { onClick: () => void; children: ReactNode }) {
  return <button type="button" className="quiet" {...props} />;
}

/** Shows text to copy, such as a command or a token. */
export function Command({ text }: { text: string }) {
  const [copied, setCopied] = useState<string>();
  return (
    <div className="command">
      <code>{text}</code>
      <QuietButton onClick={() => void navigator.clipboard.writeText(text).then(() => setCopied(text))}>
        {copied === text ? 'Copied' : 'Copy'}
      </QuietButton>
    </div>
  );
}

interface SentenceProps {
  text: string;
  /** The actions that came with the text. Each becomes a link, in the place of its command. */
  actions?: readonly AdviceAction[] | undefined;
}

/**
 * Shows a text of the API as a sentence. Words in backticks are code. Each command of `actions` becomes a link to its
 * equivalent in the dashboard, or is marked as needing a terminal.
 */
export function Sentence({ text, actions }: SentenceProps) {
  const parts = splitText(text, actions);
  const offers = parts.map(({ action }) => action && offerFor(action));
  // A link needs no "run" before it.
  const shown = parts.map((part, at) => printable(offers[at + 1] ? part.text.replace(/\b[Rr]un:? $/, '') : part.text));
  const capital = (words: string): string => words.replace(/^[a-z](?=[a-z]*,? )/, (first) => first.toUpperCase());
  return parts.map(({ action, isCode }, at) => {
    const words = shown[at] ?? '';
    if (!isCode) return withShortDigests(at === 0 ? capital(words) : words);

    const offer = offers[at];
    if (offer) {
      const startsSentence = /(^|\. )$/.test(shown[at - 1] ?? '');
      return (
        <Link key={at} href={offer.href} className="advice" onClick={keepDialog}>
          {printable(startsSentence ? capital(offer.label) : offer.label)}
        </Link>
      );
    }
    return (
      <span key={at}>
        <code>{words}</code>
        {action && ' (in a terminal)'}
      </span>
    );
  });
}

/** Keeps only so much of an image's digest that two of them differ. */
const withShortDigests = (text: string): string => text.replaceAll(/@sha256:([0-9a-f]{7})[0-9a-f]{57}/g, '@$1');

/** Opens a link of a dialog in a new tab, so that the dialog keeps its input. */
function keepDialog(event: MouseEvent<HTMLAnchorElement>): void {
  if (!event.currentTarget.closest('dialog')) return;
  event.preventDefault();
  open(event.currentTarget.href, '_blank', 'noopener');
}

/** Shows a `Sentence` as a paragraph of its own. */
export function Paragraph({ className, ...sentence }: SentenceProps & { className?: string }) {
  return (
    <p className={className}>
      <Sentence {...sentence} />
    </p>
  );
}

/** Removes the sequences that colour a terminal, and replaces the characters that hide or reorder text. */
export function printable(text: string): string {
  return (
    text
      // oxlint-disable-next-line no-control-regex
      .replaceAll(/\u001b\[[0-9;?]*[ -/]*[@-~]|\r$/gm, '')
      .replaceAll(/[^\P{Cc}\t\n]|\p{Bidi_Control}/gu, '\ufffd')
  );
}

/** Shows what a program wrote. */
export function Output({ label, text }: { label: string; text: string }) {
  return (
    <pre className="output" role="group" aria-label={label} tabIndex={0}>
      {printable(text)}
    </pre>
  );
}

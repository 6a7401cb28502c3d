// An editor for YAML, with findings at their lines. It is large, so pages load it with `lazy`.
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { yaml } from '@codemirror/lang-yaml';
import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { type Diagnostic, setDiagnostics } from '@codemirror/lint';
import { searchKeymap } from '@codemirror/search';
import { EditorView, keymap, lineNumbers, placeholder } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { useEffect, useEffectEvent, useRef } from 'react';
import type { Finding } from './review.tsx';

const underline = (colour: string) => ({
  backgroundImage: 'none',
  textDecoration: `underline wavy var(${colour})`,
  textUnderlineOffset: '0.25em',
});
const panel = { background: 'var(--sunken)', color: 'var(--ink)', borderColor: 'var(--line)' };

// The content security policy refuses the images with which CodeMirror underlines.
const look = [
  EditorView.theme({
    '&': { height: '100%' },
    '&.cm-focused': { outline: 'none' },
    '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.7' },
    '.cm-content': { caretColor: 'var(--ink)' },
    '.cm-gutters': {
      background: 'var(--surface)',
      color: 'var(--muted)',
      border: 'none',
      borderRadius: 'var(--radius)',
    },
    '.cm-placeholder': { color: 'var(--muted)' },
    '.cm-tooltip, .cm-panels, .cm-textfield, .cm-button': panel,
    '.cm-lintRange-error': { ...underline('--bad'), backgroundColor: 'color-mix(in srgb, var(--bad) 6%, transparent)' },
    '.cm-lintRange-warning': underline('--warn'),
    '.cm-lintRange-info': underline('--muted'),
  }),
  syntaxHighlighting(
    HighlightStyle.define([
      { tag: tags.propertyName, color: 'var(--busy)' },
      { tag: tags.string, color: 'var(--good)' },
      { tag: tags.comment, color: 'var(--muted)' },
    ]),
  ),
];

/**
 * Replaces selected text with typed text. Chromium would keep its colour with an inline style, which the policy
 * refuses.
 */
function replaceSelection(event: InputEvent, view: EditorView): boolean {
  // Only Chromium has it.
  const selected = (view.root as Partial<Document>).getSelection?.();
  if (
    event.inputType !== 'insertText' ||
    event.data === null ||
    !selected?.anchorNode ||
    !selected.focusNode ||
    selected.type !== 'Range'
  )
    return false;
  // The editor learns of a new selection a moment after the browser.
  if (view.state.selection.main.empty) {
    const anchor = view.posAtDOM(selected.anchorNode, selected.anchorOffset);
    const head = view.posAtDOM(selected.focusNode, selected.focusOffset);
    view.dispatch({ selection: { anchor, head } });
  }
  view.dispatch(view.state.replaceSelection(event.data), { userEvent: 'input.type', scrollIntoView: true });
  return true;
}

const severities = { refused: 'error', ignored: 'warning', note: 'info' } as const;

interface CodeProps {
  /** The accessible name. Like `example`, it is read only once. */
  label: string;
  example?: string;
  text: string;
  /** Undefined: the marks stay, and move with their lines. */
  findings: readonly Finding[] | undefined;
  onChange: (text: string) => void;
}

/** Shows a YAML editor that marks the lines with findings. */
export default function Code({ label, example = '', text, findings, onChange }: CodeProps) {
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<EditorView>(undefined);
  const report = useEffectEvent((changed: string) => changed !== text.replaceAll(/\r\n?/g, '\n') && onChange(changed));
  const create = useEffectEvent((element: HTMLElement) => {
    // Only in a shadow root does CodeMirror add its styles in a way that the content security policy allows.
    const root = element.attachShadow({ mode: 'open' });
    const extensions = [
      look,
      yaml(),
      lineNumbers(),
      history(),
      placeholder(example),
      keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
      EditorView.contentAttributes.of({ 'aria-label': label, tabindex: '0' }),
      EditorView.updateListener.of(({ docChanged, state }) => docChanged && report(state.doc.toString())),
      // The page takes dropped files.
      EditorView.domEventHandlers({
        beforeinput: replaceSelection,
        drop: ({ dataTransfer }) => (dataTransfer?.files.length ?? 0) > 0,
      }),
    ];
    return new EditorView({ root, parent: root, doc: text, extensions });
  });
  useEffect(() => {
    const view = (editor.current = host.current ? create(host.current) : undefined);
    return () => view?.destroy();
  }, []);
  useEffect(() => {
    const view = editor.current;
    if (view && !view.state.doc.eq(view.state.toText(text)))
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });
  }, [text]);
  const marks = findings && JSON.stringify(findings);
  useEffect(() => {
    const view = editor.current;
    if (!view || marks === undefined) return;
    const diagnostics = (JSON.parse(marks) as Finding[]).map(({ effect, line, what, why }): Diagnostic => {
      const { from, text: content, to } = view.state.doc.line(Math.max(1, Math.min(line, view.state.doc.lines)));
      return {
        from: from + Math.max(0, content.search(/\S/)),
        to,
        severity: severities[effect],
        message: `${what}: ${why}`,
      };
    });
    view.dispatch(setDiagnostics(view.state, diagnostics));
  }, [marks]);
  return <div ref={host} className="code" />;
}

// Connects xterm with the agent of an instance, through the controller's relay.
// Guarantees: the output, which a node chooses, opens no link and adds no markup.
import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import '@xterm/xterm/css/xterm.css';
import { relayPath } from '#api/agent-protocol.ts';
import { type DebugEnd, debugPath, type DebugRequest, parseDebugEnd } from '#api/debug-protocol.ts';
import { sessionKeyProtocol } from '#api/user-protocol.ts';
import { request as requestApi, sessionKey } from '#dashboard/api/client.ts';
import type { RecordOf } from '#dashboard/api/types.ts';

export interface Shell {
  instance: RecordOf<'instance'>;
  /** In the app's own container. */
  isInside: boolean;
}

// The content security policy refuses xterm's style attributes and elements, but not the same rules through the object
// model.
HTMLSpanElement.prototype.setAttribute = function (this: HTMLSpanElement, name, value) {
  if (name === 'style') this.style.cssText = value;
  else Element.prototype.setAttribute.call(this, name, value);
};

/**
 * Opens a terminal, and returns the style sheets that replace its style elements. xterm creates some of these without
 * its `documentOverride`.
 */
function openWithSheets(terminal: Terminal, parent: HTMLElement): CSSStyleSheet[] {
  const sheets: CSSStyleSheet[] = [];
  const create = document.createElement.bind(document);
  const createElement = (tag: string): HTMLElement => {
    if (tag !== 'style') return create(tag);
    const sheet = new CSSStyleSheet();
    sheets.push(sheet);
    document.adoptedStyleSheets.push(sheet);
    return Object.defineProperty(create('template'), 'textContent', { set: sheet.replaceSync.bind(sheet) });
  };
  Object.assign(document, { createElement });
  try {
    terminal.open(parent);
  } finally {
    Reflect.deleteProperty(document, 'createElement');
  }
  return sheets;
}

/** Finds out why a websocket was refused, which a browser hides. A plain request gets the same refusal. */
async function askWhyRefused(path: string): Promise<DebugEnd> {
  const answer = await requestApi(path).catch(() => undefined);
  const body = (await answer?.json().catch(() => undefined)) as
    | { detail?: unknown; message?: unknown }
    | null
    | undefined;
  const why = body?.detail ?? body?.message;
  return {
    message: `could not open a terminal: ${typeof why === 'string' ? why.slice(0, 500) : 'the controller does not respond'}`,
  };
}

/**
 * Opens a terminal in `parent`, and connects it to a shell in or beside the instance. Calls `onEnd` when the shell
 * exits or the connection fails. Returns the function that closes the shell and removes the terminal.
 */
export function openShell(
  parent: HTMLElement,
  { instance, isInside }: Shell,
  onEnd: (end: DebugEnd) => void,
): () => void {
  const { backgroundColor: background, color: foreground, fontFamily } = getComputedStyle(parent);
  const terminal = new Terminal({
    fontFamily,
    fontSize: 13,
    theme: { background, foreground },
    // In this mode xterm ignores text that arrives without keys, as from the keyboard of a phone.
    screenReaderMode: matchMedia('(pointer: fine)').matches,
    linkHandler: { activate: () => undefined },
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  const sheets = openWithSheets(terminal, parent);
  fit.fit();
  terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(shiftKey && key === 'Tab'));
  const observer = new ResizeObserver(() => fit.fit());
  observer.observe(parent);

  const path = relayPath(instance.node_id, debugPath(instance.service, instance.instance_id));
  const socket = new WebSocket(`wss://${location.host}${path}`, [
    'photoncloud',
    sessionKeyProtocol + sessionKey.read(),
  ]);
  socket.binaryType = 'arraybuffer';
  const send = (data: string | BufferSource) => socket.readyState === WebSocket.OPEN && socket.send(data);
  const size = () => ({ columns: terminal.cols, rows: terminal.rows });
  let end: DebugEnd | undefined;
  let isRemoved = false;
  socket.addEventListener('open', () => {
    const request: DebugRequest = {
      terminal: { ...size(), type: 'xterm-256color' },
      ...(isInside && { command: ['sh'], exec: {} }),
    };
    send(JSON.stringify(request));
    end = { message: 'the connection to the terminal closed' };
    terminal.focus();
  });
  socket.addEventListener('message', ({ data }: MessageEvent<string | ArrayBuffer>) => {
    if (typeof data === 'string') end = parseDebugEnd(data) ?? end;
    else terminal.write(new Uint8Array(data).subarray(1));
  });
  socket.addEventListener('close', () => {
    if (!isRemoved) void Promise.resolve(end ?? askWhyRefused(path)).then((ended) => isRemoved || onEnd(ended));
  });
  terminal.onData((text) => send(new TextEncoder().encode(text)));
  terminal.onResize(() => send(JSON.stringify(size())));
  return () => {
    isRemoved = true;
    socket.close();
    observer.disconnect();
    terminal.dispose();
    document.adoptedStyleSheets = document.adoptedStyleSheets.filter((sheet) => !sheets.includes(sheet));
  };
}
